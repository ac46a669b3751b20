/* Batching of new entries for the followers that a commit does not wait for.
 *
 * A commit needs only a majority, but each follower that receives an entry
 * alone pays for a message, a sync and a reply. So under a steady stream of
 * entries, only the followers that took part in the last commit receive each
 * entry at once. For the others, the leader joins libraft's messages into one,
 * and sends it:
 *
 * - with the first new entry after config.batch_ms, or when it is large. All
 *   followers then receive that entry together, and the fastest ones take part
 *   in its commit. So a slow follower is replaced, and an isolated entry is
 *   never delayed;
 * - when no entry has been committed for half of that time although one is
 *   waiting, because a follower or the leader's own disk has stalled;
 * - after twice that time, when the stream has ended;
 * - before any other message to that follower.
 *
 * To the protocol this is a slow network that loses messages when the sender
 * stops leading, so it cannot affect safety. */
#include <stdio.h>
#include <string.h>

#include "storaged/raft/raft_group_internal.h"

/* libraft sends at most 32 entries ahead of a follower's acknowledgement. Half
 * of them may wait here while the other half is in flight. */
constexpr unsigned BATCH_ENTRIES_MAX = 16;

/* Beyond this size, batching saves little beside the cost of the bytes. */
constexpr unsigned BATCH_BYTES_MAX = 256u << 10;

/* The follower's slot. A new follower gets the empty slot that has been unused
 * for longest. Returns NULL if there is none. */
static struct follower_batch *find_batch(struct raft_group *group,
                                         uint64_t replica)
{
    struct follower_batch *oldest = nullptr;

    for (size_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
        struct follower_batch *batch = &group->batches[i];

        if (batch->replica == replica) {
            return batch;
        }
        if (batch->append.n_entries == 0 &&
            (oldest == nullptr || batch->replica == 0 ||
             (oldest->replica != 0 && batch->sent_ms < oldest->sent_ms))) {
            oldest = batch;
        }
    }
    if (oldest != nullptr) {
        *oldest = (struct follower_batch){ .replica = replica };
    }
    return oldest;
}

/* Send the follower's message, which may have no entries. */
static int send_batch(struct raft_group *group, struct follower_batch *batch)
{
    struct raft_message message = { .type = RAFT_APPEND_ENTRIES,
                                    .server_id = batch->replica,
                                    .server_address = batch->address,
                                    .append_entries = batch->append };

    if (batch->append.n_entries > 0) {
        batch->sent_ms = group->now_ms;
    }
    batch->append.n_entries = 0;
    batch->bytes = 0;
    return group_send(group, &message);
}

static bool continues(const struct follower_batch *batch,
                      const struct raft_message *message)
{
    return message->type == RAFT_APPEND_ENTRIES &&
           message->append_entries.prev_log_index ==
               batch->append.prev_log_index + batch->append.n_entries;
}

static void add_message(struct follower_batch *batch,
                        const struct raft_message *message)
{
    if (batch->append.n_entries > 0) {
        batch->append.n_entries += message->append_entries.n_entries;
        batch->append.leader_commit = message->append_entries.leader_commit;
        return;
    }
    batch->append = message->append_entries;
    (void)snprintf(batch->address, sizeof batch->address, "%s",
                   message->server_address);
}

/* Whether the message carries only the entry that is being submitted, and that
 * entry is for the state machine. */
static bool is_new_entry(const struct raft_group *group,
                         const struct raft_append_entries *append)
{
    uint64_t last = entry_list_last(&group->log);

    return group->submitting != nullptr && append->n_entries == 1 &&
           append->prev_log_index + 1 == last &&
           entry_list_get(&group->log, last)->kind == ENTRY_OPS;
}

static bool can_wait(const struct raft_group *group,
                     const struct follower_batch *batch)
{
    return batch->missed_commit &&
           group->now_ms < batch->sent_ms + group->config.batch_ms &&
           batch->append.n_entries < BATCH_ENTRIES_MAX &&
           batch->bytes < BATCH_BYTES_MAX;
}

int group_batch_message(struct raft_group *group, struct raft_message *message)
{
    struct follower_batch *batch = group->raft.state == RAFT_LEADER
                                       ? find_batch(group, message->server_id)
                                       : nullptr;

    if (batch != nullptr && batch->append.n_entries > 0 &&
        !continues(batch, message)) {
        int rc = send_batch(group, batch);

        if (rc != 0) {
            return rc;
        }
    }
    if (batch == nullptr || message->type != RAFT_APPEND_ENTRIES) {
        return group_send(group, message);
    }
    add_message(batch, message);
    if (!is_new_entry(group, &message->append_entries)) {
        return send_batch(group, batch);
    }
    batch->bytes += group->submitting->size;
    return can_wait(group, batch) ? 0 : send_batch(group, batch);
}

static void note_commit(struct raft_group *group, uint64_t commit)
{
    for (size_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
        struct follower_batch *batch = &group->batches[i];
        uint64_t match;

        batch->missed_commit =
            raft_group_get_match(group, batch->replica, &match) == 0 &&
            match < commit;
    }
}

void group_batch_update(struct raft_group *group,
                        const struct raft_update *update)
{
    uint64_t commit = raft_commit_index(&group->raft);

    if ((update->flags & (RAFT_UPDATE_STATE)) != 0) {
        memset(group->batches, 0, sizeof group->batches);
    }
    if (group->raft.state != RAFT_LEADER) {
        return;
    }
    if ((update->flags & (RAFT_UPDATE_COMMIT_INDEX)) != 0) {
        group->waiting_since_ms = group->now_ms;
        note_commit(group, commit);
    } else if (group->submitting != nullptr &&
               commit + 1 == entry_list_last(&group->log)) {
        group->waiting_since_ms = group->now_ms;
    }
}

static uint64_t due_ms_of(const struct raft_group *group,
                          const struct follower_batch *batch)
{
    uint64_t batch_ms = group->config.batch_ms;
    uint64_t ended_ms = batch->sent_ms + 2 * batch_ms;
    uint64_t stalled_ms = group->waiting_since_ms + batch_ms / 2;
    bool is_waiting =
        raft_commit_index(&group->raft) < entry_list_last(&group->log);

    if (batch->append.n_entries == 0) {
        return UINT64_MAX;
    }
    return is_waiting && stalled_ms < ended_ms ? stalled_ms : ended_ms;
}

uint64_t raft_group_batch_due_ms(const struct raft_group *group)
{
    uint64_t earliest_ms = UINT64_MAX;

    for (size_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
        uint64_t due_ms = due_ms_of(group, &group->batches[i]);

        earliest_ms = due_ms < earliest_ms ? due_ms : earliest_ms;
    }
    return earliest_ms;
}

int group_batch_flush(struct raft_group *group)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < RAFT_MEMBERS_MAX; i++) {
        struct follower_batch *batch = &group->batches[i];

        if (batch->append.n_entries > 0) {
            batch->append.leader_commit = raft_commit_index(&group->raft);
            rc = send_batch(group, batch);
        }
    }
    return rc;
}
