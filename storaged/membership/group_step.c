#include "storaged/membership/group_step.h"

#include <assert.h>
#include <stddef.h>

#include "cluster/map/id_list.h"
#include "storaged/raft/log/raft_members.h"

/* --------------------------------------------------------------- predicates */

/* Whether the map lists the replica. */
static bool is_listed(const struct cluster_shard *shard, uint64_t id)
{
    return id_list_has64(shard->replica_ids, shard->n_replicas, id);
}

/* Whether the map lists another replica on this one's node. */
static bool is_replaced(const struct cluster_shard *shard,
                        const struct raft_member *member)
{
    uint64_t id = cluster_shard_replica_on(shard, member->node);

    return id != 0 && id != member->id;
}

static bool are_listed_all_voters(const struct raft_members *members,
                                  const struct cluster_shard *shard)
{
    for (size_t i = 0; i < shard->n_replicas; i++) {
        const struct raft_member *member =
            raft_members_find(members, shard->replica_ids[i]);

        if (member == nullptr || member->role != MEMBER_VOTER) {
            return false;
        }
    }
    return true;
}

bool group_step_is_done(const struct raft_members *members,
                        const struct cluster_shard *shard)
{
    return members->n == shard->n_replicas &&
           are_listed_all_voters(members, shard);
}

/* Whether a majority of the voters is up to date after the member at `place` is
 * promoted (`becomes`) or removed. */
static bool is_safe(const struct group_view *view, size_t place, bool becomes)
{
    size_t n_voters = 0;
    size_t n_good = 0;

    for (size_t i = 0; i < view->members.n; i++) {
        bool votes =
            i == place ? becomes : view->members.member[i].role == MEMBER_VOTER;

        n_voters += votes;
        n_good += votes && view->is_caught_up[i];
    }
    return n_good > n_voters / 2;
}

/* ----------------------------------------------------------------- steps */

static const struct group_step none = { .kind = GROUP_STEP_NONE };

static struct group_step step(enum group_step_kind kind,
                              const struct raft_member *member)
{
    return (struct group_step){ .kind = kind, .member = *member };
}

/* Transfer leadership to an up-to-date voter, if there is one. Voters that the
 * map lists are preferred, in the map's order. */
static struct group_step hand_over(const struct group_view *view,
                                   const struct cluster_shard *shard)
{
    const struct raft_member *best = nullptr;
    size_t best_rank = SIZE_MAX;

    for (size_t i = 0; i < view->members.n; i++) {
        const struct raft_member *member = &view->members.member[i];
        size_t rank = 0;

        if (member->id == view->self || member->role != MEMBER_VOTER ||
            !view->is_caught_up[i]) {
            continue;
        }
        while (rank < shard->n_replicas &&
               shard->replica_ids[rank] != member->id) {
            rank++;
        }
        if (rank < best_rank) {
            best_rank = rank;
            best = member;
        }
    }
    return best == nullptr ? none : step(GROUP_STEP_TRANSFER, best);
}

/* Whether the group can spare a working voter for its successor on the same
 * node. One at a time, or all but the leader could go at once. */
static bool can_spare_one(const struct group_view *view,
                          const struct cluster_shard *shard)
{
    size_t n_good = 0;
    size_t n_wanted = 0;

    for (size_t i = 0; i < view->members.n; i++) {
        n_good += view->members.member[i].role == MEMBER_VOTER &&
                  view->is_caught_up[i];
    }
    for (size_t i = 0; i < shard->n_replicas; i++) {
        n_wanted += view->is_up[i];
    }
    return n_good >= n_wanted;
}

/* Remove an unlisted member that is not a voter, is unresponsive, or has been
 * replaced by another replica on its node. */
static struct group_step remove_lost(const struct group_view *view,
                                     const struct cluster_shard *shard)
{
    for (size_t i = 0; i < view->members.n; i++) {
        const struct raft_member *member = &view->members.member[i];
        bool is_voter = member->role == MEMBER_VOTER;
        bool is_lost = !view->is_caught_up[i] || (is_replaced(shard, member) &&
                                                  can_spare_one(view, shard));

        if (is_listed(shard, member->id) || (is_voter && !is_lost)) {
            continue;
        }
        if (member->id == view->self) {
            return hand_over(view, shard);
        }
        if (!is_voter || is_safe(view, i, false)) {
            return step(GROUP_STEP_REMOVE, member);
        }
    }
    return none;
}

/* Add a listed replica that is not a member, if its node is up. */
static struct group_step add(const struct group_view *view,
                             const struct cluster_shard *shard)
{
    for (size_t i = 0; i < shard->n_replicas; i++) {
        struct raft_member member = { .id = shard->replica_ids[i],
                                      .node = shard->replicas[i],
                                      .role = MEMBER_STANDBY };

        if (view->is_up[i] && view->members.n < RAFT_MEMBERS_MAX &&
            raft_members_find(&view->members, member.id) == nullptr) {
            return step(GROUP_STEP_ADD, &member);
        }
    }
    return none;
}

/* Promote a listed standby that has caught up. */
static struct group_step promote(const struct group_view *view,
                                 const struct cluster_shard *shard)
{
    for (size_t i = 0; i < view->members.n; i++) {
        struct raft_member member = view->members.member[i];

        if (member.role != MEMBER_VOTER && view->is_caught_up[i] &&
            is_listed(shard, member.id) && is_safe(view, i, true)) {
            member.role = MEMBER_VOTER;
            return step(GROUP_STEP_PROMOTE, &member);
        }
    }
    return none;
}

/* Once all listed replicas are voters, remove the other members, this one last.
 */
static struct group_step remove_rest(const struct group_view *view,
                                     const struct cluster_shard *shard)
{
    if (!are_listed_all_voters(&view->members, shard)) {
        return none;
    }
    for (size_t i = 0; i < view->members.n; i++) {
        const struct raft_member *member = &view->members.member[i];

        if (!is_listed(shard, member->id) && member->id != view->self &&
            is_safe(view, i, false)) {
            return step(GROUP_STEP_REMOVE, member);
        }
    }
    return is_listed(shard, view->self) ? none : hand_over(view, shard);
}

/* Clients find a leader sooner among the replicas that the map lists. */
static struct group_step give_way(const struct group_view *view,
                                  const struct cluster_shard *shard)
{
    struct group_step next =
        is_listed(shard, view->self) ? none : hand_over(view, shard);

    return next.kind != GROUP_STEP_NONE && is_listed(shard, next.member.id)
               ? next
               : none;
}

struct group_step group_step_next(const struct group_view *view,
                                  const struct cluster_shard *shard)
{
    struct group_step next = give_way(view, shard);

    assert(cluster_shard_has_ids(shard));
    if (next.kind == GROUP_STEP_NONE) {
        next = remove_lost(view, shard);
    }
    if (next.kind == GROUP_STEP_NONE) {
        next = add(view, shard);
    }
    if (next.kind == GROUP_STEP_NONE) {
        next = promote(view, shard);
    }
    if (next.kind == GROUP_STEP_NONE) {
        next = remove_rest(view, shard);
    }
    return next;
}
