/* The only calls of raft_step(), and the handling of the updates that it
 * returns. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "storaged/raft/raft_group_internal.h"

int group_errno(int code)
{
    switch (code) {
    case 0:
        return 0;
    case RAFT_NOMEM:
        return -ENOMEM;
    case RAFT_NOTLEADER:
        return -EAGAIN;
    case RAFT_CANTCHANGE:
        return -EBUSY;
    case RAFT_BADID:
    case RAFT_NOTFOUND:
        return -ENOENT;
    default:
        return -EBADMSG;
    }
}

int group_fail(struct raft_group *group, int rc, const char *what)
{
    assert(rc < 0);
    if (group->failed == 0) {
        group->failed = rc;
        errmsg_set(&group->why,
                   "replica %016" PRIx64 " of group %" PRIu32
                   " has failed: %s (%s; term %llu, log %" PRIu64 "..%" PRIu64
                   ", commit %llu)",
                   group->replica, group->config.group, what, err_text(rc),
                   raft_current_term(&group->raft), group->log.first,
                   entry_list_last(&group->log),
                   raft_commit_index(&group->raft));
    }
    return rc;
}

/* ------------------------------------------------------------------- sending
 */

static int hold(struct raft_group *group,
                uint32_t node,
                Gabion__RaftMessage *message)
{
    if (ARRAY_RESERVE(&group->held, &group->held_capacity, group->n_held + 1) !=
        0) {
        return -ENOMEM;
    }
    group->held[group->n_held++] =
        (struct held){ group->vote_serial, node, message };
    return 0;
}

void group_release_held(struct raft_group *group)
{
    size_t n = 0;

    while (n < group->n_held && group->held[n].serial <= group->persisted) {
        group->config.ops->send(group->config.context, group->held[n].node,
                                group->held[n].message);
        n++;
    }
    if (n > 0) {
        group->n_held -= n;
        memmove(group->held, group->held + n,
                group->n_held * sizeof group->held[0]);
    }
}

/* G14: report the voter's higher term to a rejected candidate. */
static void show_term(const struct raft_group *group,
                      struct raft_message *message)
{
    struct raft_request_vote_result *result = &message->request_vote_result;

    if (message->type == RAFT_REQUEST_VOTE_RESULT && result->pre_vote &&
        !result->vote_granted &&
        result->term < raft_current_term(&group->raft) && GUARD(G14)) {
        result->term = raft_current_term(&group->raft);
    }
}

/* Send a message, whose entries are in `log`. */
static int send_whole(struct raft_group *group,
                      const struct entry_list *log,
                      const struct raft_message *message)
{
    const struct raft_sender sender = {
        .group = group->config.group,
        .replica = group->replica,
        .node = group->config.node,
        .log = log,
        .snapshot = &group->snapshot,
    };
    Gabion__RaftMessage *out;
    raft_index match;
    uint32_t node;
    int rc;

    rc = raft_message_encode(&sender, message, &out, &node);
    if (rc != 0) {
        return group_fail(group, rc, "cannot encode a message");
    }
    if (message->type == RAFT_APPEND_ENTRIES &&
        raft_match_index(&group->raft, message->server_id, &match) == 0) {
        out->append_entries->match_index = match; /* G18 */
    }
    if (group->vote_serial <= group->persisted || !GUARD(G19)) {
        assert(group->n_held == 0);
        group->config.ops->send(group->config.context, node, out);
        return 0;
    }
    rc = hold(group, node, out);
    if (rc != 0) {
        gabion__raft_message__free_unpacked(out, nullptr);
        return group_fail(group, rc, "cannot queue a message");
    }
    return 0;
}

/* How many of the n entries from `index` on go into one message. */
static unsigned that_fit(const struct raft_group *group,
                         uint64_t index,
                         unsigned n)
{
    const struct log_entry *entry = entry_list_get(&group->log, index);
    uint64_t bytes = 0;
    unsigned fit = 0;

    while (fit < n && entry_list_get(&group->log, index + fit) != nullptr) {
        bytes += entry[fit].size;
        if (fit > 0 && bytes > group->config.message_bytes) {
            break;
        }
        fit++;
    }
    return fit > 0 ? fit : n; /* missing entries are detected when encoding */
}

/* Add the entry `index` of the group's log to `list`, with its data. */
static bool load_entry(struct raft_group *group,
                       uint64_t index,
                       struct entry_list *list)
{
    const struct log_entry *known = entry_list_get(&group->log, index);
    struct log_entry entry;

    if (known == nullptr) {
        return false;
    }
    entry = *known;
    entry.data = known->data != nullptr
                     ? buf_ref(known->data)
                     : group->config.ops->load(group->config.context, known);
    if (entry.data == nullptr || entry_list_append(list, &entry) != 0) {
        buf_unref(entry.data);
        return false;
    }
    return true;
}

/* Send entries that fit one message. If released ones cannot be loaded now,
 * `part` is cut short before them. */
static int send_part(struct raft_group *group, struct raft_message *part)
{
    struct raft_append_entries *head = &part->append_entries;
    uint64_t first = head->prev_log_index + 1;
    struct entry_list loaded;
    int rc;

    if (first > group->log.released || first < group->log.first) {
        return send_whole(group, &group->log, part);
    }
    entry_list_init(&loaded, first);
    while (loaded.n < head->n_entries &&
           load_entry(group, first + loaded.n, &loaded)) {
    }
    head->n_entries = (unsigned)loaded.n;
    rc = send_whole(group, &loaded, part);
    entry_list_close(&loaded);
    return rc;
}

/* Split entries that exceed the size of one message into several messages, each
 * of which libraft might have sent. Entries that cannot be loaded count as
 * lost. */
static int send_entries(struct raft_group *group,
                        const struct raft_message *message)
{
    struct raft_message part = *message;
    struct raft_append_entries *head = &part.append_entries;
    unsigned left = head->n_entries;
    int rc;

    do {
        unsigned n = that_fit(group, head->prev_log_index + 1, left);

        head->n_entries = n;
        rc = send_part(group, &part);
        if (rc != 0 || head->n_entries < n) {
            return rc;
        }
        left -= head->n_entries;
        head->prev_log_index += head->n_entries;
        head->prev_log_term =
            entry_list_term(&group->log, head->prev_log_index);
    } while (left > 0);
    return 0;
}

int group_send(struct raft_group *group, struct raft_message *message)
{
    if (message->type == RAFT_APPEND_ENTRIES &&
        message->append_entries.n_entries > 0) {
        return send_entries(group, message);
    }
    if (message->type == RAFT_TIMEOUT_NOW &&
        message->server_id != group->successor && GUARD(G20)) {
        return 0; /* G20: libraft's own choice */
    }
    if (group->is_stale_message &&
        message->type == RAFT_APPEND_ENTRIES_RESULT) { /* G12 */
        message->append_entries_result.last_log_index = 0;
    }
    if (message->type == RAFT_INSTALL_SNAPSHOT) {
        group_note_offer(group, message->server_id);
    }
    show_term(group, message);
    return send_whole(group, &group->log, message);
}

/* ----------------------------------------------------------------- updates */

/* Put libraft's new entries into the log. */
static int take_entries(struct raft_group *group,
                        const struct raft_update *update)
{
    uint64_t index = update->entries.index;

    if (index < group->log.first || index > entry_list_last(&group->log) + 1) {
        return group_fail(group, -EBADMSG, "entries would leave a gap");
    }
    entry_list_truncate(&group->log, index);
    for (unsigned i = 0; i < update->entries.n; i++) {
        const struct raft_entry *in = &update->entries.batch[i];
        struct log_entry entry = { .index = index + i,
                                   .term = in->term,
                                   .kind = (enum entry_kind)in->type,
                                   .serial = group->serial + 1 };

        if (group->submitting != nullptr) {
            entry.data = buf_ref(group->submitting);
        } else {
            entry.data = buf_new(in->buf.len);
            if (entry.data != nullptr && in->buf.len > 0) {
                memcpy(entry.data->data, in->buf.base, in->buf.len);
            }
        }
        if (entry.data == nullptr ||
            entry_list_append(&group->log, &entry) != 0) {
            buf_unref(entry.data);
            return group_fail(group, -ENOMEM, "out of memory for entries");
        }
    }
    return 0;
}

/* Submit term, vote and entries for writing. */
static int write_update(struct raft_group *group,
                        const struct raft_update *update)
{
    struct raft_write write = { .serial = group->serial + 1 };
    uint64_t last = entry_list_last(&group->log);
    bool has_entries = (update->flags & (RAFT_UPDATE_ENTRIES)) != 0;
    int rc = 0;

    if ((update->flags &
         ((RAFT_UPDATE_CURRENT_TERM) | (RAFT_UPDATE_VOTED_FOR))) != 0) {
        write.has_vote = true;
        write.term = raft_current_term(&group->raft);
        write.vote = raft_voted_for(&group->raft);
        group->vote_serial = write.serial;
    }
    if (has_entries) {
        void *batch = update->entries.batch[0].batch;

        rc = take_entries(group, update);
        raft_free(batch);
        if (rc != 0) {
            return rc;
        }
        write.from = update->entries.index <= last ? update->entries.index : 0;
        write.entries = entry_list_get(&group->log, update->entries.index);
        write.n_entries = update->entries.n;
    }
    if (write.has_vote || has_entries) {
        group->serial = write.serial;
        group->config.ops->persist(group->config.context, &write);
    }
    return 0;
}

/* Start installing a snapshot. The log in memory is emptied now; the one on
 * disk stays until the snapshot has been recorded. */
static int start_install(struct raft_group *group, struct raft_update *update)
{
    struct raft_snapshot_metadata *metadata = &update->snapshot.metadata;
    struct raft_buffer encoded = { nullptr, 0 };
    struct raft_snapshot_ref *install = &group->install;
    int code = raft_configuration_encode(&metadata->configuration, &encoded);
    raft_id leader = 0;
    const char *address = nullptr;
    int rc;

    raft_configuration_close(&metadata->configuration);
    raft_free(update->snapshot.chunk.base);
    if (code != 0) {
        return group_fail(group, -ENOMEM, "out of memory for a snapshot");
    }
    install->index = metadata->index;
    install->term = metadata->term;
    install->members_index = metadata->configuration_index;
    rc = raft_members_decode(encoded.base, encoded.len, &install->members);
    raft_free(encoded.base);
    if (rc != 0) {
        return group_fail(group, rc, "a snapshot has an invalid membership");
    }
    entry_list_restart(&group->log, install->index + 1);
    group->installing = true;
    group->catch_up_index = UINT64_MAX;
    group->install_serial = 0;
    raft_leader(&group->raft, &leader, &address);
    group->config.ops->install(
        group->config.context, install, leader,
        address != nullptr ? (uint32_t)strtoul(address, nullptr, 10) : 0);
    return 0;
}

static void change_role(struct raft_group *group)
{
    enum group_role role = GROUP_FOLLOWER;

    switch (raft_state(&group->raft)) {
    case RAFT_LEADER:
        role = GROUP_LEADER;
        group->catch_up_index = 0;
        group->floor = entry_list_last(&group->log);
        /* G5 */
        group->wants_noop = entry_list_term(&group->log, group->floor) !=
                            raft_current_term(&group->raft);
        break;
    case RAFT_CANDIDATE:
        role = GROUP_CANDIDATE;
        break;
    default:
        break;
    }
    if (role != GROUP_LEADER) {
        group->wants_noop = false;
        memset(group->lagging, 0, sizeof group->lagging);
    }
    group->config.ops->role(group->config.context, role,
                            raft_current_term(&group->raft));
}

/* The highest committed index that is in this log. */
static uint64_t committed_here(const struct raft_group *group)
{
    uint64_t commit = raft_commit_index(&group->raft);
    uint64_t last = entry_list_last(&group->log);

    return commit < last ? commit : last;
}

/* Pass the newly committed entries to the `apply` callback. */
static int deliver(struct raft_group *group)
{
    uint64_t commit = raft_commit_index(&group->raft);
    uint64_t end = committed_here(group);
    const struct log_entry *entries;

    if (group->installing && GUARD(G7)) {
        return 0;
    }
    if (commit <= group->delivered) {
        return 0;
    }
    entries = entry_list_get(&group->log, group->delivered + 1);
    if (entries == nullptr || end <= group->delivered) {
        return group_fail(group, -EBADMSG, "a committed entry is missing");
    }
    group->config.ops->apply(group->config.context, entries,
                             (size_t)(end - group->delivered));
    group->delivered = end;
    return 0;
}

/* Safety requires this order: persist, then send, then apply. */
static int handle_update(struct raft_group *group, struct raft_update *update)
{
    int rc = write_update(group, update);

    if (rc == 0 && (update->flags & (RAFT_UPDATE_SNAPSHOT)) != 0) {
        rc = start_install(group, update);
    }
    if (rc == 0 && raft_last_index(&group->raft) !=
                       entry_list_last(&group->log)) { /* G10 */
        rc = group_fail(group, -EBADMSG,
                        "the last log index differs from libraft's");
    }
    group_batch_update(group, update);
    for (unsigned i = 0; rc == 0 && i < update->messages.n &&
                         (update->flags & (RAFT_UPDATE_MESSAGES)) != 0;
         i++) {
        rc = group_batch_message(group, &update->messages.batch[i]);
    }
    if (rc == 0 && (update->flags & (RAFT_UPDATE_STATE)) != 0) {
        change_role(group);
    }
    return rc;
}

/* G13: whether the event is a vote request to a follower whose own log does not
 * list it as a voter. */
static bool is_unwitting_voter(struct raft_group *group,
                               const struct raft_event *event)
{
    return event->type == RAFT_RECEIVE && group->is_vote_request &&
           raft_state(&group->raft) == RAFT_FOLLOWER &&
           raft_role(&group->raft) != RAFT_VOTER && GUARD(G13);
}

/* Run raft_step() with a temporary membership in which this replica is a voter.
 * A follower that handles a vote request reads nothing else from it. */
static int vote_unwittingly(struct raft_group *group,
                            struct raft_event *event,
                            struct raft_update *update)
{
    struct raft_configuration kept = group->raft.configuration;
    struct raft_server self = { group->replica, group->raft.address,
                                RAFT_VOTER };
    int code;

    group->raft.configuration = (struct raft_configuration){ &self, 1 };
    code = raft_step(&group->raft, event, update);
    group->raft.configuration = kept;
    return code;
}

/* A single raft_step(). */
static int step_once(struct raft_group *group,
                     struct raft_event *event,
                     bool refusable)
{
    struct raft_update update = { 0 };
    int code;

    event->time = group->now_ms;
    if (is_unwitting_voter(group, event)) {
        code = vote_unwittingly(group, event, &update);
    } else {
        code = raft_step(&group->raft, event, &update);
    }
    if (code != 0) {
        int rc = group_errno(code);

        return refusable ? rc : group_fail(group, rc, raft_strerror(code));
    }
    return handle_update(group, &update);
}

int group_commit_change(struct raft_group *group, uint64_t index)
{
    const struct log_entry *entry = entry_list_get(&group->log, index);
    struct raft_event event = { .type = RAFT_CONFIGURATION };
    struct raft_members members;
    int rc;

    assert(entry != nullptr && entry->kind == ENTRY_CHANGE);
    rc = raft_members_decode(entry->data->data, entry->data->size, &members);
    if (rc == 0) {
        rc = raft_message_members(&members, &event.configuration.conf);
    }
    if (rc != 0) {
        return group_fail(group, rc, "cannot commit a membership change");
    }
    event.configuration.index = index;
    return step_once(group, &event, false);
}

/* G8: report the committed membership changes to libraft. */
static int settle_all(struct raft_group *group)
{
    uint64_t end = committed_here(group);
    int rc = 0;

    while (rc == 0 && !group->installing && group->committed_change < end) {
        const struct log_entry *entry =
            entry_list_get(&group->log, group->committed_change + 1);

        group->committed_change++;
        if (entry != nullptr && entry->kind == ENTRY_CHANGE) {
            rc = group_commit_change(group, group->committed_change);
            end = committed_here(group);
        }
    }
    return rc;
}

int group_append(struct raft_group *group,
                 enum entry_kind kind,
                 struct buf *data)
{
    struct raft_entry entry = { .term = raft_current_term(&group->raft),
                                .type = (enum raft_entry_type)kind,
                                .buf = { data->data, data->size } };
    struct raft_event event = { .type = RAFT_SUBMIT };
    int rc;

    /* A dummy, freed by libraft or here. The payload is in `data`. */
    entry.batch = raft_malloc(8);
    if (entry.batch == nullptr) {
        return -ENOMEM;
    }
    event.submit.entries = &entry;
    event.submit.n = 1;
    group->submitting = data;
    rc = step_once(group, &event, true);
    group->submitting = nullptr;
    if (rc != 0 && group->failed == 0) {
        raft_free(entry.batch);
    }
    return rc;
}

static int append_noop(struct raft_group *group)
{
    struct buf *data = buf_new(8);
    int rc;

    group->wants_noop = false;
    if (data == nullptr) {
        return group_fail(group, -ENOMEM, "out of memory for a no-op");
    }
    memset(data->data, 0, data->size);
    rc = group_append(group, ENTRY_NOOP, data);
    buf_unref(data);
    if (rc != 0 && group->failed == 0) {
        rc = group_fail(group, rc, "cannot append a no-op");
    }
    return rc;
}

int group_follow_up(struct raft_group *group)
{
    int rc = settle_all(group);

    if (rc == 0 && group->wants_noop) {
        rc = append_noop(group);
        if (rc == 0) {
            rc = settle_all(group);
        }
    }
    return rc == 0 ? deliver(group) : rc;
}

int group_step(struct raft_group *group,
               struct raft_event *event,
               bool refusable)
{
    int rc = step_once(group, event, refusable);

    return rc == 0 ? group_follow_up(group) : rc;
}
