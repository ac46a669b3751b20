/* The *former rules* of a webhook: copies of rules that were replaced, or whose
 * bucket is gone. They apply to the changes before their end, which may still
 * wait in the feed. Each is an empty directory in that of the Progress, whose
 * annotation has the settings, and a Progress with the cursor and generation of
 * the end.
 *
 * A mount removes or renames a bucket without notice. Each subscriber therefore
 * has a *spare* copy without an end, which is loaded once the bucket is gone.
 *
 * Errors are those of progress.h. */
#pragma once

#include "common/hash_table.h"

#include "client/api/feed.h"
#include "gateway/events/subscribers.h"

/* Store a copy of a bucket's rules that ends now, if the webhook is in use. */
MUST_CHECK int former_rules_store(const struct store *store,
                                  char *webhook,
                                  const struct bucket *bucket);

/* Create, update or remove the spare copy of a bucket, so that it has the
 * present rules. This does nothing if the bucket is gone. */
MUST_CHECK int former_rules_keep(const struct store *store,
                                 const char *webhook,
                                 const char *bucket_name);

/* Set the first three members, which are borrowed, and zero the table. */
struct former_rules {
    const struct store *store;
    const struct webhook *webhook;
    uint64_t directory;      /* of the Progress */
    struct hash_table table; /* owns its entries */
};

void former_rules_close(struct former_rules *set);

/* Read the new copies. They are stored before a bucket changes, so call this
 * after reading the buckets. */
MUST_CHECK int former_rules_load(struct former_rules *set);

/* Choose the rules for a change of "BUCKET[/...]": former ones, or else
 * `present`, which may be NULL. */
const struct subscriber *former_rules_choose(const struct former_rules *set,
                                             const struct feed *feed,
                                             const struct feed_event *change,
                                             const char *path,
                                             const struct subscriber *present);

/* End the rules of the bucket `ino`: the feed shows it losing this name. */
void former_rules_end(struct former_rules *set, const char *name, uint64_t ino);

/* Whether some copy applies to no further change. */
bool former_rules_has_ended(const struct former_rules *set,
                            const struct feed *feed);

/* Try to remove those copies. The feed's cursor must have been saved. */
void former_rules_prune(struct former_rules *set, const struct feed *feed);
