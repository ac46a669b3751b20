/* The stored ACL of a bucket or an object. */
#pragma once

#include <sys/types.h>

#include "gateway/access/grants.h"
#include "gateway/store/bucket.h"

/* The bits are stored: see Bucket in gateway/store/annotation.proto. */
enum public_access_block {
    BLOCK_PUBLIC_ACLS = 1,
    IGNORE_PUBLIC_ACLS = 2,
    BLOCK_PUBLIC_POLICY = 4,
    RESTRICT_PUBLIC_BUCKETS = 8,
};

/* "BlockPublicAcls" and so on, in the order of the bits. Ends with NULL. */
extern const char *const s3_acl_block_names[];

/* Replace the grants of `acl`, which belongs to `bucket` or to an object in it.
 * The owner stays: for an object, `acl->owner` must be its effective owner.
 *
 * Errors: S3_INVALID_ARGUMENT  A grantee is not a user.
 *         S3_ACCESS_DENIED     The grants name another owner, or are public
 *                              although the bucket blocks that. */
MUST_CHECK enum s3_error s3_acl_set(struct s3_request *request,
                                    const struct bucket *bucket,
                                    const struct grants *grants,
                                    Gabion__S3__Acl *acl);

/* Whether a grant gives `permission` to the request's user. `is_bucket_owner`
 * is whether that user has the rights of the bucket's owner. */
bool s3_acl_grants(const struct s3_request *request,
                   const struct bucket *bucket,
                   const Gabion__S3__Acl *acl,
                   bool is_bucket_owner,
                   enum permission permission);

/* Whether a grant names all users or all authenticated users. */
bool s3_acl_is_public(const Gabion__S3__Acl *acl);

/* Whether a grant names anyone but the bucket's owner. */
bool s3_acl_is_shared(const Gabion__S3__Acl *acl);

/* Whether an object's ACL has a grantee besides its and the bucket's owner. */
bool s3_acl_shares_with_others(const Gabion__S3__Acl *acl);

/* The permissions of a file or a bucket's directory: everything for the owner,
 * and for the group and others what the ACL grants to all users. */
mode_t s3_acl_file_mode(const Gabion__S3__Acl *acl);
mode_t s3_acl_bucket_mode(const Gabion__S3__Acl *acl);

/* Call before an object of the request's bucket gets this ACL. If that has
 * grants, ensure that the bucket has settings, by which mounts recognize it
 * (client/api/fs_grants.h). Errors: those of bucket_update() */
MUST_CHECK enum s3_error s3_acl_mark_bucket(struct s3_request *request,
                                            const Gabion__S3__Acl *acl);
