/* An ACL as a request spells it: canned, in x-amz-grant-* headers or in XML.
 * Users are still names here; s3_acl.h turns them into a stored ACL. Pure. */
#pragma once

#include <stddef.h>

#include "gateway/access/action.h"
#include "gateway/protocol/request.h"
#include "gateway/protocol/xml_reader.h"

constexpr unsigned GRANTS_MAX = 100;

/* The first three values are stored: see Grant in annotation.proto. */
enum grantee {
    GRANTEE_USER = 0,
    GRANTEE_ALL_USERS = 1,
    GRANTEE_AUTHENTICATED_USERS = 2,
    GRANTEE_OWNER, /* of the bucket or object that gets the ACL */
    GRANTEE_BUCKET_OWNER,
};

struct grant {
    enum grantee grantee;
    const char *name; /* of a GRANTEE_USER */
    enum permission permission;
};

/* Everything is in the request's arena. */
struct grants {
    bool is_given;     /* false: the request has no ACL, which means private */
    const char *owner; /* the Owner in XML, or NULL */
    struct grant *items;
    size_t n_items;
};

/* Read the headers x-amz-acl and x-amz-grant-*.
 *
 * Errors: S3_INVALID_ARGUMENT; S3_INVALID_REQUEST both kinds are present;
 *         S3_UNRESOLVABLE_GRANT_BY_EMAIL_ADDRESS users have no such address */
MUST_CHECK enum s3_error grants_from_headers(struct s3_request *request,
                                             struct grants *ret_grants);

/* Read an AccessControlPolicy. `root` is NULL if the XML was malformed.
 *
 * Errors: S3_MALFORMED_ACL, S3_INVALID_ARGUMENT,
 *         S3_UNRESOLVABLE_GRANT_BY_EMAIL_ADDRESS */
MUST_CHECK enum s3_error grants_from_xml(struct s3_request *request,
                                         const struct xml_node *root,
                                         struct grants *ret_grants);

/* The URI of a group, or NULL if `grantee` is not a group. */
const char *grants_group_uri(enum grantee grantee);

/* "READ" and so on, or NULL if `permission` has no name. */
const char *grants_permission_name(enum permission permission);
