/* The stored Progress of a webhook: the annotation of the directory
 * ROOT/.gabion-s3/webhooks/NAME, beside the buckets. Errors are those of
 * client/api/fs_whole.h. */
#pragma once

#include "gateway/events/webhook.h"
#include "gateway/store/annotation.h"
#include "gateway/store/store.h"

/* A mutex of the bucket. A PUT holds it from before it stores the rules until
 * after progress_note_rules(), so that they are not taken for copied ones. */
constexpr uint64_t PROGRESS_RULES_MUTEX = 0x72756c6573;

/* Everything is in an arena. */
struct progress {
    struct fs_info info;
    Gabion__S3__Progress *stored; /* never NULL */
};

/* Read the progress, which normally costs no RPC. Errors: -ENOENT */
MUST_CHECK int progress_load(struct arena *arena,
                             const struct store *store,
                             const char *webhook,
                             struct progress *ret_progress);

/* As progress_load(), for the annotation of any path below ROOT. */
MUST_CHECK int progress_load_path(struct arena *arena,
                                  const struct store *store,
                                  const char *path,
                                  struct progress *ret_progress);

/* Store `progress->stored`. Errors: FS_CONDITION_FAILED it has changed since it
 * was loaded */
MUST_CHECK int progress_store(const struct store *store,
                              const struct progress *progress);

/* Find or create a private directory below ROOT, whose path ends with a slash.
 * It belongs to the owner of ROOT, who may be the only user of a mount. */
MUST_CHECK int progress_make_directory(const struct store *store,
                                       const char *path,
                                       struct fs_properties *ret_properties,
                                       uint64_t *ret_ino);

/* Make all shards record their changes, and get the present place in the feed.
 * Errors: those of feed_read(); -ETIMEDOUT */
MUST_CHECK int progress_find_start(struct arena *arena,
                                   const struct store *store,
                                   const struct webhook *webhook,
                                   Gabion__S3__NotificationStart **ret_start);

/* Record that a bucket's rules for the webhook have changed. Unless `start` is
 * NULL, a webhook that is not in use begins there, and with a scan if it
 * `has_gap`. */
MUST_CHECK int progress_note_rules(const struct store *store,
                                   const char *webhook,
                                   const Gabion__S3__NotificationStart *start,
                                   bool has_gap);
