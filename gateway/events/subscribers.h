/* The *subscribers* of a webhook: the buckets that have rules for it.
 *
 * The feed has the paths of the past. A bucket that has lost its name therefore
 * stays in the set until the feed shows that, so its last events are still
 * sent. Errors are those of client/api/fs_whole.h. */
#pragma once

#include "common/hash_table.h"

#include "gateway/events/webhook.h"
#include "gateway/store/bucket.h"

struct subscriber {
    struct hash_link link;
    struct arena arena; /* has all that the next two refer to */
    struct bucket bucket;
    const Gabion__S3__NotificationStart *start;
};

/* Set the first two members, which are borrowed, and zero the table. */
struct subscribers {
    const struct store *store;
    const struct webhook *webhook;
    struct hash_table table; /* owns its entries */
};

/* Empty the set, which stays usable. */
void subscribers_close(struct subscribers *set);

/* Read the settings of all buckets, or of the one with this name. */
MUST_CHECK int subscribers_load_all(struct subscribers *set);
MUST_CHECK int subscribers_load(struct subscribers *set, const char *name);

/* Remove the bucket of this name if its directory is `ino`. */
void subscribers_forget(struct subscribers *set,
                        const char *name,
                        uint64_t ino);

/* Find the bucket of the first name in `path`, or return NULL. The result is
 * valid until the set changes. */
struct subscriber *subscribers_find(const struct subscribers *set,
                                    const char *path);

/* The key in "BUCKET/KEY", or "" if the path has only one name. */
const char *subscribers_key(const char *path);
