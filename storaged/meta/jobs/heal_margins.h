/* The nodes on which the margins of a shard's marked objects depend.
 *
 * A recorded margin does not specify which blocks are lost. A reader that
 * subtracts the nodes that are down would count a node twice if the lost block
 * is that node's. So the leader reports the objects in groups (MarginGroup):
 *
 * - Those that the healer's last round has located: the *survey*. Their margin
 *   counts only the blocks that were found, and the group lists their holders.
 * - Those marked since, by the assigned nodes that their writers had to skip.
 *   Until the first round of a layout or a leader has ended, that is all marked
 *   objects, and their blocks may be on any nodes. So they may once a writer
 *   has committed one under another layout, until the next round has ended.
 *
 * The survey is kept in memory. Thread-safe. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/jobs/heal_work.h"
#include "storaged/meta/shard/shard.h"

struct heal_margins;

/* Errors: -ENOMEM */
MUST_CHECK int heal_margins_new(struct heal_margins **ret_margins);
void heal_margins_free(struct heal_margins *margins); /* NULL is allowed */

/* The map for the next rounds, or NULL on a follower. No round is in progress.
 */
void heal_margins_set_map(struct heal_margins *margins,
                          const struct cluster_map *map);

/* Whether the margins may still include the blocks of a node that has died
 * while it was being drained. Such a death changes no layout. */
bool heal_margins_include_dead(struct heal_margins *margins,
                               const struct cluster_map *map);

/* Discard the survey, because the layout or the leader has changed. */
void heal_margins_reset(struct heal_margins *margins);

/* Begin a round over the objects whose marks are below `next_mark`. */
void heal_margins_begin_round(struct heal_margins *margins, uint64_t next_mark);

/* The round has located an object that stays marked. */
void heal_margins_add(struct heal_margins *margins,
                      const struct heal_object *object);

/* The round is complete, and replaces the survey. */
void heal_margins_end_round(struct heal_margins *margins);

/* A pass has recorded new margins for all marked objects. */
void heal_margins_end_pass(struct heal_margins *margins);

/* A pass has located a marked object, which may have lost blocks since the
 * survey. */
void heal_margins_amend(struct heal_margins *margins,
                        const struct heal_object *object);

/* Add the groups to a reply from meta_read_stats(), which then owns them. Adds
 * none after an error, or if too many objects are newer than the survey. */
void heal_margins_report(struct heal_margins *margins,
                         struct meta_reader *reader,
                         const struct cluster_map *map,
                         Gabion__ShardStatsReply *reply);
