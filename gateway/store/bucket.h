/* Buckets and their settings. See gateway/store/store.h for the layout. */
#pragma once

#include <stdint.h>

#include "gateway/protocol/request.h"
#include "gateway/store/annotation.h"
#include "gateway/store/store.h"

/* A bucket at one moment. Everything is in an arena. */
struct bucket {
    const char *name;
    uint64_t parent;              /* the directory of the buckets */
    struct fs_info info;          /* of the bucket's directory */
    Gabion__S3__Bucket *settings; /* never NULL, nor is its `acl` */
};

/* Load a bucket, which normally costs no RPC. Its ACL lacks the public grants
 * that chmod has ended. Errors: S3_NO_SUCH_BUCKET */
MUST_CHECK enum s3_error bucket_load(struct s3_request *request,
                                     const char *name,
                                     struct bucket **ret_bucket);

/* Create a bucket whose directory has the mode and owner of `properties`. The
 * caller has validated the name. Sets `settings->created_ns`.
 * Errors: S3_BUCKET_ALREADY_EXISTS */
MUST_CHECK enum s3_error bucket_create(struct s3_request *request,
                                       const char *name,
                                       Gabion__S3__Bucket *settings,
                                       struct fs_properties properties);

/* Edit `bucket->settings`, and optionally the permissions in
 * `bucket->info.mode`. An error cancels the update. */
typedef enum s3_error bucket_edit_cb(struct s3_request *request,
                                     struct bucket *bucket,
                                     void *context);

/* Change the settings of `request->bucket` atomically. `edit` gets a fresh copy
 * of the bucket, and is called again if another change came first.
 * Errors: S3_NO_SUCH_BUCKET; S3_OPERATION_ABORTED too many conflicts */
MUST_CHECK enum s3_error bucket_update(struct s3_request *request,
                                       bucket_edit_cb *edit,
                                       void *context);

/* Whether versioning is enabled or suspended. */
bool bucket_has_versions(const struct bucket *bucket);

/* Get the present state of versioning, which may have changed since the bucket
 * was loaded. Normally costs no RPC. Errors: -ENOENT the bucket is gone */
MUST_CHECK int bucket_get_versioning(
    const struct store *store,
    const struct bucket *bucket,
    Gabion__S3__Bucket__Versioning *ret_versioning);

/* When the bucket was created. For a directory that a mount has created, this
 * is the earlier of its mtime and ctime. */
int64_t bucket_created_ns(const struct bucket *bucket);

/* What tells a bucket from all others, and survives renames, copies and
 * backups: the time at which a gateway created it. 0 for the directory of a
 * mount, whose times its owner can choose. */
int64_t bucket_identity(const struct bucket *bucket);

/* Find the directory .gabion-s3/`name` of the bucket whose directory is
 * `bucket_ino`. Errors: -ENOENT */
MUST_CHECK int bucket_find_reserved(const struct store *store,
                                    uint64_t bucket_ino,
                                    const char *name,
                                    uint64_t *ret_ino);

/* Find the directory .gabion-s3/`name`, and create it if it does not exist.
 * Errors: -ENOENT the bucket is gone, or a directory was removed meanwhile */
MUST_CHECK int bucket_make_reserved(const struct store *store,
                                    const struct bucket *bucket,
                                    const char *name,
                                    uint64_t *ret_ino);

/* Create the directory of the history if the bucket has versions. Mounts keep
 * the files that they remove only while it exists. Errors: as above */
MUST_CHECK int bucket_begin_history(const struct store *store,
                                    const struct bucket *bucket);

/* Remove the directory .gabion-s3/`name` if it is empty, and then .gabion-s3 if
 * that is. A failure is ignored, because it costs only an empty directory. */
void bucket_prune_reserved(const struct store *store,
                           uint64_t bucket_ino,
                           const char *name);
