/* Computes the next step that moves a Raft group's membership towards the list
 * in the cluster map. It is a pure function of the leader's view, so a new
 * leader continues from the group's current state.
 *
 * A leader that is not listed first hands over to one that is.
 * Additions precede removals, so that the group never has fewer voters than
 * necessary. The exceptions are replicas that are lost anyway: one whose node
 * has another, listed replica (its disk was wiped), and unresponsive ones.
 * Removing such a voter does not make a quorum harder to reach, whereas adding
 * another voter first would. No step leaves the group without a majority of
 * voters that are up and have nearly the whole log. No step waits for a node
 * that is down. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "storaged/raft/log/raft_types.h"

/* The leader's view of the group. */
struct group_view {
    uint64_t self;               /* the leader: a voter */
    struct raft_members members; /* committed */
    /* by index in `members`: the member is up and has nearly the whole log */
    bool is_caught_up[RAFT_MEMBERS_MAX];
    bool is_up[15]; /* by index in the map's list: the node is connected */
};

enum group_step_kind {
    GROUP_STEP_NONE,    /* done, or no step is possible now */
    GROUP_STEP_ADD,     /* add `member` as a standby */
    GROUP_STEP_PROMOTE, /* make `member` a voter */
    GROUP_STEP_REMOVE,
    GROUP_STEP_TRANSFER /* transfer leadership to `member` */
};

struct group_step {
    enum group_step_kind kind;
    struct raft_member member; /* with its new role; ADD and PROMOTE: as for
                                  raft_group_set_member() */
};

/* Return the next step. `shard` must include the ids of its replicas. */
struct group_step group_step_next(const struct group_view *view,
                                  const struct cluster_shard *shard);

/* Whether the members are those that the map lists, all of them voters. */
bool group_step_is_done(const struct raft_members *members,
                        const struct cluster_shard *shard);
