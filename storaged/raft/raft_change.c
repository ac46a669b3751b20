/* Membership changes and the start of linearizable reads. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/raft/raft_group_internal.h"

void group_members(const struct raft_group *group,
                   struct raft_members *ret_members)
{
    const struct raft_configuration *conf = &group->raft.configuration;

    ret_members->n = 0;
    for (unsigned i = 0; i < conf->n && i < RAFT_MEMBERS_MAX; i++) {
        ret_members->member[ret_members->n++] = (struct raft_member){
            .id = conf->servers[i].id,
            .node = (uint32_t)strtoul(conf->servers[i].address, nullptr, 10),
            .role = (enum member_role)conf->servers[i].role,
        };
    }
}

/* ------------------------------------------------------------------- members
 */

bool group_is_sole_voter(const struct raft_group *group,
                         const struct raft_members *members)
{
    const struct raft_member *self = raft_members_find(members, group->replica);

    return self != nullptr && self->role == MEMBER_VOTER &&
           raft_members_voters(members) == 1;
}

int raft_group_get_match(const struct raft_group *group,
                         uint64_t replica,
                         uint64_t *ret_index)
{
    raft_index index = 0;
    int rc = group_errno(raft_match_index(&group->raft, replica, &index));

    if (rc == 0) {
        *ret_index = index;
    }
    return rc;
}

/* Check that the membership may be changed now. */
static int check_changeable(const struct raft_group *group)
{
    uint64_t commit = raft_commit_index(&group->raft);

    if (group->raft.state != RAFT_LEADER) {
        return -EAGAIN;
    }
    if (GUARD(G5) &&
        entry_list_term(&group->log, commit) !=
            raft_current_term(&group->raft) &&
        !(commit == group->snapshot.index &&
          group->snapshot.term == raft_current_term(&group->raft))) {
        return -EBUSY;
    }
    return 0;
}

bool group_can_change_members(const struct raft_group *group)
{
    return check_changeable(group) == 0 &&
           group->raft.configuration_uncommitted_index == 0;
}

static int append_change(struct raft_group *group,
                         const struct raft_members *members,
                         uint64_t *ret_index,
                         uint64_t *ret_term)
{
    uint64_t index = entry_list_last(&group->log) + 1;
    struct buf *data;
    int rc;

    if (raft_members_voters(members) == 0) {
        return -EINVAL;
    }
    rc = raft_members_encode(members, &data);
    if (rc != 0) {
        return rc;
    }
    rc = group_append(group, ENTRY_CHANGE, data);
    buf_unref(data);
    if (rc == 0) {
        *ret_index = index;
        *ret_term = entry_list_term(&group->log, index);
        rc = group_follow_up(group);
    }
    return rc;
}

/* Add `member` to `members`, or update it. */
static int set_member(struct raft_members *members,
                      const struct raft_member *member)
{
    for (size_t i = 0; i < members->n; i++) {
        struct raft_member *old = &members->member[i];

        if (old->id != member->id) {
            continue;
        }
        if (old->node != member->node) {
            return -EINVAL;
        }
        if (old->role == member->role) {
            return -EEXIST;
        }
        if (old->role == MEMBER_VOTER) {
            return -EINVAL;
        }
        old->role = member->role;
        return 0;
    }
    if (members->n == RAFT_MEMBERS_MAX) {
        return -EINVAL;
    }
    members->member[members->n++] = *member;
    return 0;
}

int raft_group_set_member(struct raft_group *group,
                          uint64_t now_ms,
                          const struct raft_member *member,
                          uint64_t *ret_index,
                          uint64_t *ret_term)
{
    struct raft_members members;
    int rc = group_enter(group, now_ms);

    if (rc != 0) {
        return rc;
    }
    group_members(group, &members);
    rc = member->id != 0 && (unsigned)member->role <= MEMBER_IDLE
             ? check_changeable(group)
             : -EINVAL;
    if (rc == 0) {
        rc = set_member(&members, member);
    }
    if (rc == 0) {
        rc = append_change(group, &members, ret_index, ret_term);
    }
    return group_leave(group, rc);
}

int raft_group_remove_member(struct raft_group *group,
                             uint64_t now_ms,
                             uint64_t replica,
                             uint64_t *ret_index,
                             uint64_t *ret_term)
{
    struct raft_members members;
    struct raft_member *end;
    struct raft_member *at;
    int rc = group_enter(group, now_ms);

    if (rc != 0) {
        return rc;
    }
    group_members(group, &members);
    rc = check_changeable(group);
    end = members.member + members.n;
    for (at = members.member; at < end && at->id != replica; at++) {
    }
    if (rc == 0 && at == end) {
        rc = -ENOENT;
    }
    if (rc == 0 && replica == group->replica) {
        rc = -EINVAL;
    }
    if (rc == 0) {
        memmove(at, at + 1, (size_t)(end - at - 1) * sizeof *at);
        members.n--;
        rc = append_change(group, &members, ret_index, ret_term);
    }
    return group_leave(group, rc);
}

/* --------------------------------------------------------------------- reads
 */

int raft_group_read_begin(const struct raft_group *group,
                          struct raft_read *ret_read)
{
    uint64_t commit = raft_commit_index(&group->raft);

    if (!raft_group_is_leader(group)) {
        return -EAGAIN;
    }
    ret_read->term = raft_current_term(&group->raft);
    ret_read->index = commit > group->floor ? commit : group->floor;
    return 0;
}
