/* Buckets and objects as directories and files.
 *
 *     ROOT/BUCKET/                      annotation: the bucket's settings
 *     ROOT/BUCKET/a/b                   the latest version of the key "a/b"
 *     ROOT/BUCKET/a/                    the key "a/", if it was PUT
 *     ROOT/BUCKET/.gabion-s3/versions/  other versions: see history.h
 *     ROOT/BUCKET/.gabion-s3/uploads/   multipart uploads
 *     ROOT/BUCKET/.gabion-s3/intents/   changes in progress: see intent.h
 *     ROOT/.gabion-s3/webhooks/         see gateway/events/progress.h
 *     ROOT/.gabion-s3/queues/           see gateway/events/queue.h
 *
 * The store keeps only hints, and checks no permissions. Its functions are
 * thread-safe. Those that take a request allocate from its arena, and may
 * return any error of s3_fail_errno(). */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "client/api/fs_whole.h"

/* The name in each bucket that no key may start with. */
#define STORE_RESERVED_NAME ".gabion-s3"

/* How often a change is attempted while other clients' changes defeat it. */
constexpr unsigned STORE_ATTEMPTS_MAX = 100;

struct store {
    struct client *client; /* borrowed */
    /* Owned: the directory of the buckets, without a slash at either end. It is
     * looked up for each request, because a mount may replace it. */
    char *path;
    struct prefix_load *prefixes; /* owned */
    struct md5_cache *md5s;       /* owned */
};

/* Create a store whose buckets are the directories in `path`, an absolute path
 * in the filesystem, which need not exist yet. Makes no RPC.
 * Errors: -EINVAL, -ENOMEM, described in `msg` */
MUST_CHECK int store_new(struct client *client,
                         const char *path,
                         struct store **ret_store,
                         struct errmsg *msg);
void store_free(struct store *store); /* NULL is allowed */

/* Find the directory of the buckets. Errors: -ENOENT, -ENOTDIR */
MUST_CHECK int store_find_root(const struct store *store, uint64_t *ret_ino);

/* Find the directory of the buckets, and create it if it does not exist.
 * Errors: -ENOTDIR */
MUST_CHECK int store_make_root(const struct store *store, uint64_t *ret_ino);

/* Whether the inode is in the read-only target of a mirror. Makes no RPC. */
bool store_is_mirrored(const struct store *store, uint64_t ino);

/* Whether an error of client/api/fs_whole.h means that another client has
 * changed or removed what the call relied on, so that another attempt makes
 * sense. */
bool store_is_conflict(int rc);
