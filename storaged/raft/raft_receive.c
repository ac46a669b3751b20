/* Passes messages from other replicas to libraft, after filtering or splitting
 * those that it would mishandle. */
#include <errno.h>
#include <inttypes.h>

#include "common/log.h"
#include "storaged/raft/raft_group_internal.h"

constexpr int COMPLAINT_PERIOD_MS = 60000;

/* The term of the entry or snapshot at `index`; 0 if unknown. */
static uint64_t known_term(const struct raft_group *group, uint64_t index)
{
    if (index == group->snapshot.index && index > 0) {
        return group->snapshot.term;
    }
    return entry_list_term(&group->log, index);
}

/* G4. A membership change is about to be delivered after prev_log_index. If it
 * is new and extends the log, the previous change in the log is committed,
 * because no leader would have started this one otherwise. */
static int settle_before(struct raft_group *group,
                         const struct raft_append_entries *append)
{
    uint64_t pending = group->raft.configuration_uncommitted_index;
    uint64_t index = append->prev_log_index + 1;

    if (!GUARD(G4) || append->n_entries == 0 ||
        append->entries[0].type != RAFT_CHANGE ||
        append->term < raft_current_term(&group->raft) || pending == 0 ||
        pending >= index || group->installing ||
        known_term(group, append->prev_log_index) != append->prev_log_term ||
        entry_list_term(&group->log, index) == append->entries[0].term ||
        entry_list_get(&group->log, pending) == nullptr) {
        return 0;
    }
    return group_commit_change(group, pending);
}

/* G15: whether a rejection of entries can be current. A follower does not
 * reject entries that it has stored in this term, and its log does not end
 * before them. */
static bool is_fresh(const struct raft_group *group,
                     uint64_t from,
                     struct raft_append_entries_result *result)
{
    raft_index match;

    if (result->rejected == 0 ||
        result->term != raft_current_term(&group->raft) || !GUARD(G15) ||
        raft_match_index(&group->raft, from, &match) != 0) {
        return true;
    }
    if (result->last_log_index < match) {
        result->last_log_index = match;
    }
    return result->rejected > match;
}

/* Pass a message to libraft, with `n` of its entries from `skip`. */
static int deliver(struct raft_group *group,
                   const Gabion__RaftMessage *message,
                   size_t skip,
                   size_t n)
{
    struct raft_incoming incoming;
    struct raft_event event = { .type = RAFT_RECEIVE };
    int rc = raft_message_decode(message, skip, n, &incoming);

    if (rc != 0) {
        return group_fail(group, rc, "cannot decode a message");
    }
    if (incoming.message.type == RAFT_APPEND_ENTRIES) {
        rc = settle_before(group, &incoming.message.append_entries);
        if (rc != 0) {
            raft_incoming_discard(&incoming);
            return rc;
        }
    }
    if (incoming.message.type == RAFT_APPEND_ENTRIES_RESULT &&
        !is_fresh(group, message->from,
                  &incoming.message.append_entries_result)) {
        return 0;
    }
    event.receive.message = &incoming.message;
    rc = group_step(group, &event, false);
    raft_incoming_close(&incoming);
    return rc;
}

/* How many entries from `skip` on can be delivered together. A membership
 * change is delivered alone (G2). */
static size_t part_of(const Gabion__RaftAppendEntries *append, size_t skip)
{
    size_t end = skip;

    while (end < append->n_entry && append->entry[end]->kind != ENTRY_CHANGE) {
        end++;
    }
    if (end == skip && end < append->n_entry) {
        end++;
    }
    return end - skip;
}

/* G1: the first entries are compacted, hence committed, so every later leader
 * has them. Reply as to a heartbeat, which reports the state of this log: the
 * leader may have missed the earlier replies, and would resend indefinitely. */
static int answer_compacted(struct raft_group *group,
                            const Gabion__RaftMessage *message)
{
    Gabion__RaftMessage heartbeat = *message;
    Gabion__RaftAppendEntries append = *message->append_entries;

    if (group->installing || append.term < raft_current_term(&group->raft)) {
        return 0;
    }
    append.prev_log_index = group->snapshot.index;
    append.prev_log_term = group->snapshot.term;
    append.n_entry = 0;
    append.entry = nullptr;
    if (append.leader_commit > append.prev_log_index) {
        append.leader_commit = append.prev_log_index;
    }
    heartbeat.append_entries = &append;
    return deliver(group, &heartbeat, 0, 0);
}

/* Whether the entries after `index` start in the compacted part of the log, or
 * so soon after it that the term at `index` is no longer known. libraft would
 * reject them, and the leader would ignore the rejection (G15). */
static bool is_compacted_at(const struct raft_group *group, uint64_t index)
{
    uint64_t next = index + 1;

    return next < group->log.first || (next == group->log.first && index > 0 &&
                                       index != group->snapshot.index);
}

static int receive_entries(struct raft_group *group,
                           const Gabion__RaftMessage *message)
{
    const Gabion__RaftAppendEntries *append = message->append_entries;
    bool is_compacted = true;
    size_t skip = 0;
    int rc = 0;

    do {
        size_t n = part_of(append, skip);

        if (is_compacted_at(group, append->prev_log_index + skip) &&
            GUARD(G1)) {
            skip += n;
            continue;
        }
        is_compacted = false;
        rc = deliver(group, message, skip, n);
        skip += n;
        /* If this part was rejected, the rest would be too. */
        if (rc != 0 || (skip < append->n_entry &&
                        known_term(group, append->prev_log_index + skip) !=
                            append->entry[skip - 1]->term)) {
            break;
        }
    } while (skip < append->n_entry);
    return is_compacted ? answer_compacted(group, message) : rc;
}

/* The term of the message, 0 when it is not from a leader to a follower. */
static uint64_t leader_term(const Gabion__RaftMessage *message)
{
    if (message->body_case == GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES) {
        return message->append_entries->term;
    }
    if (message->body_case == GABION__RAFT_MESSAGE__BODY_INSTALL_SNAPSHOT) {
        return message->install_snapshot->term;
    }
    return 0;
}

static void complain_of_leader(struct raft_group *group,
                               const Gabion__RaftMessage *message,
                               uint64_t term)
{
    uint64_t n_dropped;

    if (log_limit_allow(&group->warning_limit, COMPLAINT_PERIOD_MS,
                        &n_dropped)) {
        log_warn("two Raft leaders in one term group=%" PRIu32 " term=%" PRIu64
                 " other=%016" PRIx64 " node=%" PRIu32 " more=%" PRIu64,
                 group->config.group, term, message->from, message->from_node,
                 n_dropped);
    }
}

static int receive(struct raft_group *group, const Gabion__RaftMessage *message)
{
    uint64_t term = leader_term(message);
    uint64_t current = raft_current_term(&group->raft);
    int rc;

    if (term != 0 && term == current && group->raft.state == RAFT_LEADER) {
        complain_of_leader(group, message, term);
        return 0; /* G9 */
    }
    if (message->body_case == GABION__RAFT_MESSAGE__BODY_INSTALL_SNAPSHOT &&
        group->installing) {
        return 0; /* G3 */
    }
    if (message->body_case == GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE_RESULT &&
        group->raft.state != RAFT_CANDIDATE) {
        return 0; /* G16 */
    }
    if (message->body_case == GABION__RAFT_MESSAGE__BODY_TIMEOUT_NOW) {
        struct raft_members members;

        group_members(group, &members);
        if (group_is_sole_voter(group, &members)) {
            return 0; /* G17: its own timeout starts the election */
        }
    }
    if (message->body_case == GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES &&
        term >= current && !group->installing &&
        message->append_entries->match_index > entry_list_last(&group->log)) {
        return group_fail(group, -ENOTRECOVERABLE, /* G18 */
                          "its log lacks entries that it has acknowledged");
    }
    group->is_stale_message = term != 0 && term < current;
    group->is_vote_request =
        message->body_case == GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE;
    if (message->body_case == GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES) {
        rc = receive_entries(group, message);
    } else {
        rc = deliver(group, message, 0, 0);
    }
    group->is_stale_message = false;
    group->is_vote_request = false;
    group_note_progress(group, message);
    return rc == 0 ? group_advance_transfer(group, message) : rc;
}

int raft_group_receive(struct raft_group *group,
                       uint64_t now_ms,
                       const Gabion__RaftMessage *message)
{
    int rc = group_enter(group, now_ms);

    if (rc != 0) {
        return rc;
    }
    if (message->group == group->config.group &&
        message->to == group->replica && message->from != group->replica) {
        rc = receive(group, message);
    }
    return group_leave(group, rc);
}
