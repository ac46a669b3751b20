/* Locked versions, as retained files (client/api/fs_whole.h).
 *
 * A locked version has an entry in the history from the start, whose directory
 * is the file's anchor. A gateway can thus replace the file at the key's path,
 * but no client can remove the version. All directories from the root of the
 * filesystem to both names are pinned first, under the key's mutex.
 * gateway/lifecycle/unpin.h ends the pins.
 *
 * Where the entry is a copy, because the key is in another realm or in a
 * private directory, both files are retained, and the one at the key's path has
 * no anchor. */
#pragma once

#include "gateway/store/put.h"

/* Change the lock of a version of `request->key`.
 * Errors: S3_ACCESS_DENIED the lock would be weakened; S3_NO_SUCH_VERSION;
 *         S3_INVALID_REQUEST it is a folder, or has other hard links */
MUST_CHECK enum s3_error retention_change(struct s3_request *request,
                                          const struct object *object,
                                          const struct fs_retain *change);

bool retention_has_default(const Gabion__S3__Bucket *settings);

/* Set the mode and the end of the default retention of `request->bucket`, which
 * has one, for a period that begins now.
 * Errors: S3_SERVICE_UNAVAILABLE the nodes do not agree on the time */
MUST_CHECK enum s3_error retention_get_default(struct s3_request *request,
                                               struct fs_retention *retention);

/* The rest is private to gateway/store/. */
struct change;

/* Give the put the bucket's default retention, unless it has its own.
 * Errors: S3_INVALID_REQUEST a folder would need a lock;
 *         S3_SERVICE_UNAVAILABLE the nodes do not agree on the time */
MUST_CHECK enum s3_error retention_complete_put(struct s3_request *request,
                                                struct put *put);

/* Pin the directories down to that of the last name in `path`, which is below
 * the bucket. Costs no RPC if they are pinned and cached.
 * Errors: -ENOENT the path no longer leads to `directory` */
MUST_CHECK int retention_pin(struct change *change,
                             const char *path,
                             uint64_t directory);

/* End the retention of a file, if it has one, so that it can be removed.
 * Errors: -EPERM it is locked */
MUST_CHECK int retention_release(const struct change *change,
                                 const struct fs_info *file);
