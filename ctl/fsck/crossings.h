/* Whether what the shards say of one another fits together.
 *
 * What lies within a shard is checked there. Here are the names that lead from
 * one shard to an inode of another, and these inodes, as the shards list them
 * (ListCrossings):
 *   - a name leads to an inode that is there, of the type that the name says;
 *   - what is no directory has as many names as its nlink;
 *   - a directory has one name, where its parent is;
 *   - from each directory the way up leads to the root.
 *
 * The lists are made one after another while the cluster goes on, so that
 * together they may show what never was. Therefore they are compared in rounds.
 * What contradicts itself in one is only suspected; it is a finding when the
 * next round shows it with all that it rests on unchanged: then it was so at
 * the moment between the two. An inode whose names change gets another ctime,
 * and a name that comes back another cookie, so nothing can change to and fro
 * unseen. What transactions are about to change is passed over: it is half of
 * one thing, half of the other. What never rests is a finding when it has been
 * suspected in CROSSINGS_ROUNDS rounds on end, more than chance can do. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#define CROSSINGS_ROUNDS 50u

/* Names and inodes of a round at most: half a gigabyte of memory. */
#define CROSSINGS_MAX (10u << 20)

struct crossings;

/* Errors: -ENOMEM */
MUST_CHECK int crossings_new(struct crossings **ret_crossings);
void crossings_free(struct crossings *crossings); /* NULL is allowed */

/* Begin a round, or begin it anew: nothing has been added. */
void crossings_begin(struct crossings *crossings);

/* Add a page of a shard's list, valid in form, to the round. Errors: -ENOMEM;
 * -EFBIG more than CROSSINGS_MAX */
MUST_CHECK int crossings_add(struct crossings *crossings,
                             const Gabion__ListCrossingsReply *page);

/* After the lists of all shards: the inodes that names lead to and no shard has
 * listed, ascending, for free(3). Whoever is asked for them is to be asked now,
 * and those that are there are added. Errors: -ENOMEM */
MUST_CHECK int crossings_unlisted(struct crossings *crossings,
                                  uint64_t **ret_inos,
                                  size_t *ret_n);
MUST_CHECK int crossings_add_attr(struct crossings *crossings,
                                  const Gabion__Attr *attr);

/* End the round. `*ret_is_settled`: all that was suspected is either a finding
 * or was none; else another round is due. Errors: -ENOMEM */
MUST_CHECK int crossings_judge(struct crossings *crossings,
                               bool *ret_is_settled);

/* The findings, once it is settled, and one of them in words. */
size_t crossings_n_findings(const struct crossings *crossings);
void crossings_tell(const struct crossings *crossings,
                    size_t place,
                    struct errmsg *ret_text);
