/* Consistency check of cross-shard references ("crossings").
 *
 * Each shard checks its own contents. This module checks the directory entries
 * that refer to an inode of another shard, and those inodes, as the shards list
 * them (ListCrossings):
 *
 *   - an entry refers to an existing inode of the type that the entry records;
 *   - a non-directory has as many entries as its nlink;
 *   - a directory has one entry, in its parent;
 *   - the chain of parents of each directory ends at the root.
 *
 * The lists are taken one after another while the cluster runs, so together
 * they may show a state that never existed. They are therefore compared in
 * rounds. An inconsistency in one round is only a suspicion. It becomes a
 * finding if the next round shows it with all its inputs unchanged, because it
 * then existed at a moment between the rounds. A change that is undone cannot
 * go unnoticed: an inode whose entries change gets a new ctime, and a recreated
 * entry gets a new cookie. Items that pending transactions will change are
 * skipped, because they are in an intermediate state. An item that keeps
 * changing becomes a finding after it has been suspected in CROSSINGS_ROUNDS
 * consecutive rounds, which chance cannot explain. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

constexpr unsigned CROSSINGS_ROUNDS = 50;

/* Maximum entries and inodes in a round: half a gigabyte of memory. */
constexpr unsigned CROSSINGS_MAX = 10u << 20;

struct crossings;

/* Errors: -ENOMEM */
MUST_CHECK int crossings_new(struct crossings **ret_crossings);
void crossings_free(struct crossings *crossings); /* NULL is allowed */

/* Begin or restart a round, with no entries added. */
void crossings_begin(struct crossings *crossings);

/* Add a validated page of a shard's list to the round. Errors: -ENOMEM; -EFBIG
 * more than CROSSINGS_MAX entries */
MUST_CHECK int crossings_add(struct crossings *crossings,
                             const Gabion__ListCrossingsReply *page);

/* Call this after adding the lists of all shards. Returns, in ascending order,
 * the inodes that entries refer to but no shard has listed. The caller frees
 * the array with free(3). It must query those inodes now and pass the ones that
 * exist to crossings_add_attr(). Errors: -ENOMEM */
MUST_CHECK int crossings_unlisted(struct crossings *crossings,
                                  uint64_t **ret_inos,
                                  size_t *ret_n);
MUST_CHECK int crossings_add_attr(struct crossings *crossings,
                                  const Gabion__Attr *attr);

/* End the round. `*ret_is_final` is true if every suspicion has been
 * confirmed or cleared; otherwise another round is needed. Errors: -ENOMEM */
MUST_CHECK int crossings_end_round(struct crossings *crossings,
                                   bool *ret_is_final);

/* After the final round: count the findings; describe the one at index
 * `place`. */
size_t crossings_n_findings(const struct crossings *crossings);
void crossings_describe(const struct crossings *crossings,
                        size_t place,
                        struct errmsg *ret_text);
