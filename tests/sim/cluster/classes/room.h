/* The free space of the nodes' disks, and what the manual promises with it. */
#pragma once

#include "tests/sim/cluster/audit/claim.h"

enum level {
    LEVEL_ROOMY,
    LEVEL_TIGHT, /* blocks fit, but a hot tier counts as full */
    LEVEL_FULL,  /* only a part of the reserve is left */
};

/* One tier of a policy. */
struct tier {
    unsigned k;
    unsigned m;
    enum sim_class class;
};

/* From the best to the worst. */
enum prospect {
    PROSPECT_SUCCESS,
    PROSPECT_NO_SPACE, /* a call may fail with ENOSPC */
    PROSPECT_NO_NODES, /* a call may time out */
};

/* Form the cluster, and assign the classes. */
void room_form_cluster(void);

unsigned room_count_nodes(enum sim_class class);
enum sim_class room_class_of(const struct sim_node *node);

/* The `reserve` of each node, in bytes. */
uint64_t room_reserve(void);

/* Another program fills or frees all disks of the class. It never takes the
 * half of the reserve that keeps deletion working. */
void room_set_level(enum sim_class class, enum level level, struct rng *rng);

/* Whether a running node of the class or a slower one may refuse blocks. */
bool room_has_full_node(enum sim_class class);

/* Whether a follower has all but filled its disk, and may be out of service. */
bool room_is_exhausted(void);

/* Whether enough nodes are up for a write in the tier's own code. */
bool room_has_nodes(const struct tier *tier);

/* Whether enough of them have any space beyond their reserve. */
bool room_may_suffice(const struct tier *tier);

/* For a write of blocks in the tier's own code, and in any allowed code. */
enum prospect room_for_code(const struct tier *tier);
enum prospect room_for_blocks(const struct tier *tier);

/* For a change that adds metadata. */
enum prospect room_for_metadata(void);

/* Take the space that deleted replicas have freed on disks that are to be tight
 * or full. */
void room_refill(void);
