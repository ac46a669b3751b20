/* Followers that are far behind.
 *
 * A follower that installs a snapshot needs all entries after it. If the leader
 * trimmed them meanwhile, the follower would need another snapshot, and under
 * steady writes it would never catch up. So the leader keeps its log for each
 * follower that it has offered a snapshot, until that follower has all
 * committed entries. While the follower installs, the leader takes no snapshot
 * at all: libraft repeats its offer, and a newer one would start another
 * install. Afterwards snapshots trim the log up to the follower's match index.
 *
 * The log is not kept for a follower that has stopped replying, nor beyond
 * config.retained_bytes. */
#include "storaged/raft/raft_group_internal.h"

/* Long enough for a follower whose disk is busy with the copy. */
constexpr unsigned UNRESPONSIVE_MS = 30000;

/* A follower counts as behind after one to two such periods. */
constexpr unsigned MARK_MS = 5000;

static struct lagging_follower *find_laggard(struct raft_group *group,
                                             uint64_t replica)
{
    for (size_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
        if (group->lagging[i].replica == replica) {
            return &group->lagging[i];
        }
    }
    return nullptr;
}

/* A free slot, or else that of the follower that replied longest ago, which has
 * left the group. */
static struct lagging_follower *find_slot(struct raft_group *group)
{
    struct lagging_follower *oldest = &group->lagging[0];

    for (size_t i = 1; i < RAFT_MEMBERS_MAX; i++) {
        if (group->lagging[i].replied_ms < oldest->replied_ms) {
            oldest = &group->lagging[i];
        }
    }
    return oldest;
}

void group_note_offer(struct raft_group *group, uint64_t replica)
{
    if (find_laggard(group, replica) == nullptr) {
        *find_slot(group) = (struct lagging_follower){ replica, group->now_ms };
    }
}

static void note_reply(struct raft_group *group, uint64_t replica)
{
    struct lagging_follower *lagging_follower = find_laggard(group, replica);
    uint64_t match;

    if (lagging_follower == nullptr) {
        return;
    }
    lagging_follower->replied_ms = group->now_ms;
    if (raft_group_get_match(group, replica, &match) != 0 ||
        match >= raft_commit_index(&group->raft)) {
        *lagging_follower = (struct lagging_follower){ 0 };
    }
}

/* A follower has caught up when it has all entries that the leader had
 * committed when it sent a message. */
static void note_append(struct raft_group *group,
                        const Gabion__RaftAppendEntries *append)
{
    if (group->catch_up_index == UINT64_MAX && !group->installing &&
        append->term == raft_current_term(&group->raft) &&
        append->leader_commit <= raft_commit_index(&group->raft)) {
        group->catch_up_index = append->leader_commit;
    }
}

void group_note_progress(struct raft_group *group,
                         const Gabion__RaftMessage *message)
{
    if (message->body_case == GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES) {
        note_append(group, message->append_entries);
    } else if (message->body_case ==
               GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES_RESULT) {
        note_reply(group, message->from);
    }
}

uint64_t group_retained_index(const struct raft_group *group)
{
    uint64_t lowest = UINT64_MAX;

    if (group->log.bytes >= group->config.retained_bytes) {
        return UINT64_MAX;
    }
    for (size_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
        const struct lagging_follower *lagging_follower = &group->lagging[i];
        uint64_t match;

        if (lagging_follower->replica != 0 &&
            group->now_ms - lagging_follower->replied_ms < UNRESPONSIVE_MS &&
            raft_group_get_match(group, lagging_follower->replica, &match) ==
                0 &&
            match < lowest) {
            lowest = match;
        }
    }
    return lowest;
}

void group_mark_commit(struct raft_group *group)
{
    if (group->raft.state != RAFT_LEADER) {
        group->commit_marks[0] = group->commit_marks[1] = 0;
    } else if (group->now_ms >= group->marked_ms + MARK_MS) {
        group->commit_marks[1] = group->commit_marks[0];
        group->commit_marks[0] = raft_commit_index(&group->raft);
        group->marked_ms = group->now_ms;
    }
}

uint32_t group_find_behind(const struct raft_group *group,
                           const struct raft_members *members)
{
    uint32_t bits = 0;

    for (size_t i = 0; i < members->n && group->commit_marks[1] > 0; i++) {
        const struct raft_member *member = &members->member[i];
        uint64_t match;

        if (member->role == MEMBER_VOTER && member->id != group->replica &&
            raft_group_get_match(group, member->id, &match) == 0 &&
            match < group->commit_marks[1]) {
            bits |= 1u << i;
        }
    }
    return bits;
}

uint64_t group_needed_index(const struct raft_group *group)
{
    const struct raft_configuration *members = &group->raft.configuration;
    uint64_t lowest = UINT64_MAX;

    for (unsigned i = 0; i < members->n; i++) {
        uint64_t id = members->servers[i].id;
        uint64_t match;

        if (id != group->replica &&
            raft_group_get_match(group, id, &match) == 0 &&
            match >= group->commit_marks[1] && match < lowest) {
            lowest = match;
        }
    }
    return lowest;
}
