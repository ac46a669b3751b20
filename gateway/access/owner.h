/* Who owns a bucket, and which part of it a confined user reaches.
 *
 * In an Acl, the owner or grantee OWNER_OF_BUCKET stands for all users that
 * have the rights of the bucket's owner:
 * - a user with a path, for everything at or below that path;
 * - the user that `request->admin` names, which has the path "/" unless it has
 *   another one;
 * - the user that created the bucket through S3;
 * - for a directory that a mount created, the users that have its uid, unless
 *   unrelated users share that by default: see cluster/map/s3_owner.h. */
#pragma once

#include <stdint.h>

#include "gateway/protocol/request.h"
#include "gateway/store/bucket.h"

constexpr uint64_t OWNER_OF_BUCKET = 0;

/* The values are stored: see Bucket in gateway/store/annotation.proto. */
enum ownership {
    OWNERSHIP_NOT_SET = 0, /* acts like OWNERSHIP_OBJECT_WRITER */
    OWNERSHIP_OBJECT_WRITER = 1,
    OWNERSHIP_BUCKET_OWNER_PREFERRED = 2,
    OWNERSHIP_BUCKET_OWNER_ENFORCED = 3, /* ACLs are disabled */
};

/* Parse "ObjectWriter" and so on. Returns OWNERSHIP_NOT_SET if it is invalid.
 */
enum ownership ownership_parse(const char *name);

/* The name of a setting, or NULL if it is not set. */
const char *ownership_name(enum ownership ownership);

/* Whether the request's user has a path, or is the administrator. */
bool owner_is_confined(const struct s3_request *request);

/* Whether the path of a confined user contains all keys of a bucket that start
 * with `prefix`. NULL stands for the bucket itself. */
bool owner_path_contains(const struct s3_request *request,
                         const char *bucket_name,
                         const char *prefix);

/* Whether the path of a confined user is the bucket or a directory in it. */
bool owner_path_is_in(const struct s3_request *request,
                      const char *bucket_name);

/* A path gives rights by name, so the name must not pass to another user's
 * bucket. Check that the request's user may create a bucket of this name: no
 * user's path is in it, or it is the path of the request's user.
 * Errors: S3_BUCKET_ALREADY_EXISTS */
MUST_CHECK enum s3_error owner_check_name(struct s3_request *request,
                                          const char *bucket_name);

/* If a directory in the bucket, or the bucket itself, was created for the path
 * of the request's user, check that no other user's directory has replaced it.
 * Normally costs no RPC. Errors: S3_ACCESS_DENIED */
MUST_CHECK enum s3_error owner_check_path(struct s3_request *request,
                                          const struct bucket *bucket);

/* Whether the request's user has the rights of the bucket's owner for the keys
 * that start with `prefix`. NULL stands for the bucket itself. */
bool owner_has_rights(const struct s3_request *request,
                      const struct bucket *bucket,
                      const char *prefix);

/* The effective owner of an object whose Acl names `owner`. The bucket's owner
 * takes over if ACLs are disabled or the user has been removed. */
uint64_t owner_of_object(struct s3_request *request,
                         const struct bucket *bucket,
                         uint64_t owner);

/* The name of a user or of OWNER_OF_BUCKET, or NULL for a removed user. A
 * bucket that no user owns has the owner "uid:N". */
const char *owner_name(struct s3_request *request,
                       const struct bucket *bucket,
                       uint64_t owner);
