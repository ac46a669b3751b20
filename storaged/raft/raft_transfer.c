/* Leadership transfers (G20).
 *
 * libraft refuses entries during a transfer, and aborts it after an election
 * timeout. This file chooses the successor and decides when it is ready: a
 * voter that has just acknowledged the whole log is alive and has synced it.
 * Only one voter is sent TIMEOUT_NOW, because two could split the vote. */

#include "storaged/raft/raft_group_internal.h"

static uint64_t last_term(const struct raft_group *group)
{
    uint64_t last = entry_list_last(&group->log);

    return last == group->snapshot.index ? group->snapshot.term
                                         : entry_list_term(&group->log, last);
}

static bool is_eligible(const struct raft_group *group,
                        const struct raft_server *server)
{
    raft_index match;

    return server->role == RAFT_VOTER && server->id != group->replica &&
           raft_match_index(&group->raft, server->id, &match) == 0 &&
           match == entry_list_last(&group->log);
}

/* Send a heartbeat to the voters that have nothing left to acknowledge. */
static int request_replies(struct raft_group *group)
{
    const struct raft_configuration *members = &group->raft.configuration;
    struct raft_message message = {
        .type = RAFT_APPEND_ENTRIES,
        .append_entries = { .term = raft_current_term(&group->raft),
                            .prev_log_index = entry_list_last(&group->log),
                            .prev_log_term = last_term(group),
                            .leader_commit = raft_commit_index(&group->raft) },
    };
    int rc = 0;

    for (unsigned i = 0; rc == 0 && i < members->n; i++) {
        if (is_eligible(group, &members->servers[i])) {
            message.server_id = members->servers[i].id;
            message.server_address = members->servers[i].address;
            rc = group_send(group, &message);
        }
    }
    return rc;
}

static int appoint(struct raft_group *group, const struct raft_server *server)
{
    struct raft_message message = {
        .type = RAFT_TIMEOUT_NOW,
        .server_id = server->id,
        .server_address = server->address,
        .timeout_now = { .term = raft_current_term(&group->raft),
                         .last_log_index = entry_list_last(&group->log),
                         .last_log_term = last_term(group) },
    };

    group->successor = server->id;
    return group_send(group, &message);
}

int group_advance_transfer(struct raft_group *group,
                           const Gabion__RaftMessage *message)
{
    const struct raft_configuration *members = &group->raft.configuration;

    if (!raft_group_is_transferring(group) || !GUARD(G20) ||
        message->body_case !=
            GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES_RESULT ||
        (group->successor != 0 && group->successor != message->from)) {
        return 0;
    }
    for (unsigned i = 0; i < members->n; i++) {
        const struct raft_server *server = &members->servers[i];

        if (server->id == message->from && is_eligible(group, server)) {
            return appoint(group, server);
        }
    }
    return 0;
}

int raft_group_transfer(struct raft_group *group,
                        uint64_t now_ms,
                        uint64_t replica)
{
    struct raft_event event = { .type = RAFT_TRANSFER };
    int rc = group_enter(group, now_ms);

    if (rc != 0) {
        return rc;
    }
    if (!raft_group_is_transferring(group)) { /* or else libraft refuses */
        group->successor = replica;
    }
    event.transfer.server_id = replica;
    rc = group_batch_flush(group); /* the successor needs the whole log */
    if (rc == 0) {
        rc = group_step(group, &event, true);
    }
    if (rc == 0 && replica == 0 && GUARD(G20)) {
        rc = request_replies(group);
    }
    return group_leave(group, rc);
}

bool raft_group_is_transferring(const struct raft_group *group)
{
    return raft_transferee(&group->raft) != 0;
}
