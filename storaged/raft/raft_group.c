/* The life cycle of a group, its log and its snapshots. Steps are in
 * raft_step.c, messages in raft_receive.c, membership changes and reads in
 * raft_change.c. G1 to G22 are explained in raft_group_internal.h.
 *
 * One entry passes through the leader in these steps, each of which runs
 * between group_enter() and group_leave():
 *
 * 1. raft_group_submit() gives the entry to libraft. group_append() adds it to
 *    the log in memory, passes a write with the next serial number to
 *    `persist`, and passes the messages for the followers to `send`. The disk
 *    and the network work at the same time.
 * 2. raft_group_persisted() reports that the write is durable. Only now does
 *    report_entries() let libraft count the leader's own copy. A follower
 *    acknowledges its copy at the same point.
 * 3. raft_group_receive() delivers those acknowledgements. Once a majority has
 *    the entry, group_follow_up() passes it to `apply`, once and in order.
 * 4. raft_group_release() frees the data of the entry when memory is short.
 *    When the state machine is durable beyond it, raft_group_snapshot() records
 *    that, and drops all but the latest entries from the log.
 *
 * What can go wrong:
 *
 * - This replica is not the leader. The submission is refused with -EAGAIN, and
 *   nothing has changed.
 * - A message is lost. raft_group_tick() sends heartbeats, whose replies make
 *   the leader send the entries again. On a follower that receives nothing, it
 *   starts an election.
 * - The leader is deposed before the commit. Its successor either commits the
 *   entry or replaces it, so the submitter must compare the term of what is
 *   applied at that index. The write of a replaced entry may still complete;
 *   stored_here() does not count it for the replacement.
 * - A follower needs entries that have been dropped. `install` has it fetch a
 *   copy of the state machine, and raft_group_installed() records the copy. It
 *   applies nothing until that record is durable (finish_install()).
 * - Memory runs out within a step, or libraft and the log disagree. The replica
 *   fails, and group_enter() refuses all further work.
 * - The process stops, or the replica has failed. raft_group_new() continues
 *   from the disk, which has every vote and entry that was acknowledged. */
#include "storaged/raft/raft_group.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "storaged/raft/raft_group_internal.h"

constexpr unsigned ELECTION_MS = 500;
constexpr unsigned HEARTBEAT_MS = 50;
constexpr unsigned INSTALL_MS = 1000;
constexpr unsigned MESSAGE_BYTES = 1u << 20;

/* After so many terms without a leader, each doubles the election timeout. */
constexpr unsigned PROMPT_TERMS = 3;
constexpr unsigned ELECTION_FACTOR_MAX = 8;

int group_enter(struct raft_group *group, uint64_t now_ms)
{
    assert(!group->is_busy);
    if (group->failed != 0) {
        return group->failed;
    }
    group->is_busy = true;
    if (now_ms > group->now_ms) {
        group->now_ms = now_ms;
    }
    return 0;
}

/* G22. Pre-votes raise no term, so an outage does not lengthen the timeout. */
static void adapt_election_timeout(struct raft_group *group)
{
    struct raft *raft = &group->raft;
    const _Atomic uint32_t *round_trip_ms = group->config.round_trip_ms;
    unsigned base_ms = group->config.election_ms +
                       (round_trip_ms != nullptr ? 2 * *round_trip_ms : 0);
    unsigned ms = MAX(raft->election_timeout, base_ms);

    if (raft->state == RAFT_LEADER ||
        (raft->state == RAFT_FOLLOWER &&
         raft->follower_state.current_leader.id != 0)) {
        group->n_leaderless_terms = 0;
        ms = base_ms;
    } else if (raft->current_term != group->counted_term &&
               ++group->n_leaderless_terms > PROMPT_TERMS &&
               ms < base_ms * ELECTION_FACTOR_MAX) {
        ms *= 2;
    }
    group->counted_term = raft->current_term;
    if (ms != raft->election_timeout) {
        raft_set_election_timeout(raft, ms);
    }
}

int group_leave(struct raft_group *group, int rc)
{
    assert(group->is_busy);
    if (group->failed == 0 && GUARD(G22)) {
        adapt_election_timeout(group);
    }
    group_mark_commit(group);
    group->is_busy = false;
    return group->failed != 0 ? group->failed : rc;
}

/* ------------------------------------------------------------------ starting
 */

static int copy_log(struct raft_group *group, const struct raft_saved *saved)
{
    entry_list_init(&group->log, saved->n_entries > 0
                                     ? saved->entries[0].index
                                     : saved->snapshot.index + 1);
    for (size_t i = 0; i < saved->n_entries; i++) {
        struct log_entry entry = saved->entries[i];

        entry.serial = 0;
        assert(entry.data != nullptr || entry.index <= group->delivered);
        entry.data = entry.data != nullptr ? buf_ref(entry.data) : nullptr;
        if (entry_list_append(&group->log, &entry) != 0) {
            buf_unref(entry.data);
            return -ENOMEM;
        }
    }
    return 0;
}

/* Convert the log for RAFT_START. libraft needs one batch that it may free, and
 * reads only the data of membership changes. */
static int start_entries(const struct raft_group *group,
                         struct raft_entry **ret_entries)
{
    size_t n = group->log.n;
    const struct log_entry *in = entry_list_get(&group->log, group->log.first);
    struct raft_entry *out;
    void *batch;

    if (n == 0) {
        *ret_entries = nullptr;
        return 0;
    }
    out = raft_calloc(n, sizeof *out);
    batch = raft_malloc(8);
    if (out == nullptr || batch == nullptr) {
        raft_free(out);
        raft_free(batch);
        return -ENOMEM;
    }
    for (size_t i = 0; i < n; i++) {
        out[i].term = in[i].term;
        out[i].type = (enum raft_entry_type)in[i].kind;
        if (in[i].data != nullptr) {
            out[i].buf.base = in[i].data->data;
            out[i].buf.len = in[i].data->size;
        }
        out[i].batch = batch;
    }
    *ret_entries = out;
    return 0;
}

/* G17: persist the next term, with a vote for this replica. */
static void write_next_term(struct raft_group *group, uint64_t term)
{
    struct raft_write write = { .serial = ++group->serial,
                                .has_vote = true,
                                .term = term + 1,
                                .vote = group->replica };

    assert(group->is_busy);
    group->vote_serial = write.serial;
    group->config.ops->persist(group->config.context, &write);
}

/* Whether the saved state makes this replica the sole voter. */
static bool starts_alone(const struct raft_group *group,
                         const struct raft_saved *saved)
{
    const struct log_entry *change =
        entry_list_change(&group->log, entry_list_last(&group->log));
    struct raft_members members = saved->snapshot.members;

    if (change != nullptr &&
        raft_members_decode(change->data->data, change->data->size, &members) !=
            0) {
        return false;
    }
    return group_is_sole_voter(group, &members) && GUARD(G17);
}

/* Run the RAFT_START event. */
static int start(struct raft_group *group, const struct raft_saved *saved)
{
    struct raft_snapshot_metadata metadata = {
        .index = saved->snapshot.index,
        .term = saved->snapshot.term,
        .configuration_index = saved->snapshot.members_index,
    };
    struct raft_event event = { .type = RAFT_START };
    struct raft_entry *entries;
    int rc = start_entries(group, &entries);

    assert(group->is_busy && group->serial == 0);
    if (rc != 0) {
        return rc;
    }
    if (metadata.index > 0) {
        rc = raft_message_members(&saved->snapshot.members,
                                  &metadata.configuration);
        event.start.metadata = &metadata;
    }
    event.start.term = saved->term;
    event.start.voted_for = saved->vote;
    if (starts_alone(group, saved)) {
        write_next_term(group, saved->term);
        event.start.term = saved->term + 1;
        event.start.voted_for = group->replica;
    }
    event.start.start_index = group->log.first;
    event.start.entries = entries;
    event.start.n_entries = (unsigned)group->log.n;
    if (rc == 0) {
        rc = group_step(group, &event, false);
        if (rc != 0) {
            return rc; /* libraft has freed the entries */
        }
    }
    if (entries != nullptr) {
        raft_free(entries[0].batch);
        raft_free(entries);
    }
    return rc;
}

static int init_raft(struct raft_group *group)
{
    const struct raft_group_config *config = &group->config;
    char address[RAFT_ADDRESS_MAX];

    /* raft_init() leaves some fields uninitialised. */
    memset(&group->raft, 0, sizeof group->raft);
    raft_members_address(group->replica, config->node, address);
    if (raft_init(&group->raft, nullptr, nullptr, group->replica, address) !=
        0) {
        return -ENOMEM;
    }
    raft_seed(&group->raft, config->seed);
    raft_set_election_timeout(&group->raft, config->election_ms);
    raft_set_heartbeat_timeout(&group->raft, config->heartbeat_ms);
    raft_set_install_snapshot_timeout(&group->raft, config->install_ms);
    raft_set_pre_vote(&group->raft, true);
    return 0;
}

static void set_defaults(struct raft_group_config *config)
{
    if (config->election_ms == 0) {
        config->election_ms = ELECTION_MS;
    }
    if (config->heartbeat_ms == 0) {
        config->heartbeat_ms = HEARTBEAT_MS;
    }
    if (config->install_ms == 0) {
        config->install_ms = INSTALL_MS;
    }
    if (config->message_bytes == 0) {
        config->message_bytes = MESSAGE_BYTES;
    }
}

int raft_group_new(const struct raft_group_config *config,
                   const struct raft_saved *saved,
                   uint64_t applied,
                   uint64_t now_ms,
                   struct raft_group **ret_group)
{
    struct raft_group *group;
    int rc;

    if (raft_saved_check(saved, nullptr) != 0 ||
        applied < saved->snapshot.index) {
        return -EINVAL;
    }
    group = calloc(1, sizeof *group);
    if (group == nullptr) {
        return -ENOMEM;
    }
    group->config = *config;
    set_defaults(&group->config);
    group->replica = saved->replica;
    group->snapshot = saved->snapshot;
    group->committed_change = saved->snapshot.index;
    group->delivered = applied;
    group->catch_up_index = UINT64_MAX;
    group->now_ms = now_ms;
    rc = init_raft(group);
    if (rc != 0) {
        free(group);
        return rc;
    }
    rc = copy_log(group, saved);
    if (rc == 0) {
        group->is_busy = true;
        rc = start(group, saved);
        group->is_busy = false;
    }
    if (rc != 0) {
        raft_group_free(group);
        return rc;
    }
    *ret_group = group;
    return 0;
}

void raft_group_free(struct raft_group *group)
{
    if (group == nullptr) {
        return;
    }
    assert(!group->is_busy);
    raft_close(&group->raft, nullptr);
    entry_list_close(&group->log);
    for (size_t i = 0; i < group->n_held; i++) {
        gabion__raft_message__free_unpacked(group->held[i].message, nullptr);
    }
    free(group->held);
    free(group);
}

/* -------------------------------------------------------------------- events
 */

int raft_group_submit(struct raft_group *group,
                      uint64_t now_ms,
                      struct buf *data,
                      uint64_t *ret_index,
                      uint64_t *ret_term)
{
    uint64_t index;
    int rc;

    if (data->size > RAFT_DATA_MAX) {
        return -EINVAL;
    }
    rc = group_enter(group, now_ms);
    if (rc != 0) {
        return rc;
    }
    index = entry_list_last(&group->log) + 1;
    rc = group_append(group, ENTRY_OPS, data);
    if (rc == 0) {
        assert(entry_list_last(&group->log) == index);
        *ret_index = index;
        *ret_term = entry_list_term(&group->log, index);
        rc = group_follow_up(group);
    }
    return group_leave(group, rc);
}

/* When libraft needs a RAFT_TIMEOUT event. */
static uint64_t step_due_ms(const struct raft_group *group)
{
    uint64_t timeout = raft_timeout(&group->raft);

    assert(group->ticked_ms <= group->now_ms);
    if (timeout <= group->ticked_ms) { /* G11 */
        timeout = group->ticked_ms + group->config.heartbeat_ms;
    }
    return timeout;
}

uint64_t raft_group_timeout_ms(const struct raft_group *group)
{
    uint64_t step_ms = step_due_ms(group);
    uint64_t batch_ms = raft_group_batch_due_ms(group);

    return batch_ms < step_ms ? batch_ms : step_ms;
}

/* G13: a non-voter cannot start an election when its election timeout expires.
 * It forgets the leader instead, so that it may vote for another. */
static void forget_leader(struct raft_group *group)
{
    struct raft *raft = &group->raft;

    assert(raft->state == RAFT_FOLLOWER);
    if (raft->follower_state.current_leader.address != nullptr && GUARD(G13)) {
        raft_free(raft->follower_state.current_leader.address);
        raft->follower_state.current_leader.address = nullptr;
        raft->follower_state.current_leader.id = 0;
    }
}

/* G17: a sole voter is about to start an election. */
static void enter_next_term(struct raft_group *group)
{
    struct raft *raft = &group->raft;
    struct raft_members members;

    assert(raft->state == RAFT_FOLLOWER);
    group_members(group, &members);
    if (!group_is_sole_voter(group, &members) || group->installing ||
        raft->last_stored < entry_list_last(&group->log) || !GUARD(G17)) {
        return;
    }
    write_next_term(group, raft->current_term);
    raft->current_term++;
    raft->voted_for = group->replica;
    raft->follower_state.match = 0;
}

int raft_group_tick(struct raft_group *group, uint64_t now_ms)
{
    struct raft_event event = { .type = RAFT_TIMEOUT };
    bool was_follower = raft_state(&group->raft) == RAFT_FOLLOWER;
    int rc = group_enter(group, now_ms);

    if (rc != 0) {
        return rc;
    }
    if (group->now_ms >= raft_group_batch_due_ms(group)) {
        rc = group_batch_flush(group);
    }
    if (rc == 0 && group->now_ms >= step_due_ms(group)) {
        group->ticked_ms = group->now_ms;
        if (was_follower) {
            enter_next_term(group);
        } else if (group->raft.state == RAFT_CANDIDATE && GUARD(G21)) {
            group->raft.candidate_state.disrupt_leader = false;
        }
        rc = group_step(group, &event, false);
        if (rc == 0 && was_follower &&
            raft_state(&group->raft) == RAFT_FOLLOWER) {
            forget_leader(group);
        }
    }
    return group_leave(group, rc);
}

/* G6: the highest index up to which the log on disk equals the one in memory.
 * Serials never decrease as the index grows. */
static uint64_t stored_here(const struct raft_group *group)
{
    uint64_t index = entry_list_last(&group->log);

    assert(group->persisted <= group->serial);
    while (index >= group->log.first &&
           entry_list_get(&group->log, index)->serial > group->persisted) {
        index--;
    }
    return index;
}

/* Finish an installation once the snapshot record is durable. */
static int finish_install(struct raft_group *group)
{
    struct raft_snapshot_ref *install = &group->install;
    struct raft_event event = { .type = RAFT_PERSISTED_SNAPSHOT };
    struct raft_snapshot_metadata *metadata =
        &event.persisted_snapshot.metadata;
    int rc = raft_message_members(&install->members, &metadata->configuration);

    assert(group->installing && group->install_serial <= group->persisted);
    assert(group->install_applied >= install->index);
    if (rc != 0) {
        return group_fail(group, rc, "out of memory for a snapshot");
    }
    metadata->index = install->index;
    metadata->term = install->term;
    metadata->configuration_index = install->members_index;
    event.persisted_snapshot.last = true;
    group->snapshot = *install;
    group->committed_change = install->index;
    if (group->delivered < group->install_applied) {
        group->delivered = group->install_applied;
    }
    group->installing = false;
    group->install_serial = 0;
    return group_step(group, &event, false);
}

static int report_entries(struct raft_group *group)
{
    struct raft_event event = { .type = RAFT_PERSISTED_ENTRIES };
    uint64_t index = stored_here(group);

    assert(group->is_busy);
    if (group->installing || index < group->log.first ||
        index <= group->raft.last_stored) {
        return 0;
    }
    event.persisted_entries.index = index;
    return group_step(group, &event, false);
}

int raft_group_persisted(struct raft_group *group,
                         uint64_t now_ms,
                         uint64_t serial)
{
    int rc = group_enter(group, now_ms);

    if (rc != 0) {
        return rc;
    }
    assert(serial <= group->serial);
    if (serial > group->persisted) {
        group->persisted = serial;
        group_release_held(group);
        if (group->install_serial != 0 && group->install_serial <= serial) {
            rc = finish_install(group);
        }
        if (rc == 0) {
            rc = report_entries(group);
        }
    }
    return group_leave(group, rc);
}

/* ----------------------------------------------------------------- snapshots
 */

/* How many entries up to `index` to keep in the log. */
static uint64_t trailing_of(const struct raft_group *group,
                            uint64_t index,
                            uint64_t n_max)
{
    const struct raft_group_config *config = &group->config;
    uint64_t retained = group_retained_index(group);
    uint64_t bytes = 0;
    uint64_t n = 0;

    assert(index >= group->log.first && index <= entry_list_last(&group->log));
    while (n < n_max && index - n >= group->log.first) {
        bytes += entry_list_get(&group->log, index - n)->size;
        if (config->trailing_bytes > 0 && bytes > config->trailing_bytes) {
            break;
        }
        n++;
    }
    /* The entry at the match index stays, because the leader needs its term. */
    return retained <= index - n ? index - retained + 1 : n;
}

/* Build the record of a snapshot at `index`. It has the membership at that
 * index, which may not be the newest. */
static int make_pointer(const struct raft_group *group,
                        uint64_t index,
                        struct raft_snapshot_ref *ret_pointer)
{
    const struct log_entry *change = entry_list_change(&group->log, index);

    assert(index >= group->snapshot.index);
    *ret_pointer = group->snapshot;
    ret_pointer->index = index;
    ret_pointer->term = entry_list_term(&group->log, index);
    if (change == nullptr) {
        return group->snapshot.index > 0 ? 0 : -EBADMSG;
    }
    ret_pointer->members_index = change->index;
    return raft_members_decode(change->data->data, change->data->size,
                               &ret_pointer->members);
}

static int take_snapshot(struct raft_group *group,
                         uint64_t index,
                         uint64_t trailing_max)
{
    uint64_t trailing = trailing_of(group, index, trailing_max);
    struct raft_event event = { .type = RAFT_SNAPSHOT };
    struct raft_snapshot_metadata *metadata = &event.snapshot.metadata;
    struct raft_write write = { .serial = group->serial + 1 };
    struct raft_snapshot_ref pointer;
    int rc = group_batch_flush(group); /* its entries may be trimmed */

    assert(!group->installing && index <= group->delivered);
    assert(index <= group->raft.last_stored);
    if (rc == 0) {
        rc = make_pointer(group, index, &pointer);
    }
    if (rc == 0) {
        rc = raft_message_members(&pointer.members, &metadata->configuration);
    }
    if (rc != 0) {
        return group_fail(group, rc, "cannot take a snapshot");
    }
    metadata->index = index;
    metadata->term = pointer.term;
    metadata->configuration_index = pointer.members_index;
    event.snapshot.trailing = (unsigned)trailing;
    group->snapshot = pointer;
    /* Like libraft, trim only if the first entry to keep is in the log. */
    if (index - trailing >= group->log.first) {
        write.drop_to = index - trailing;
        entry_list_drop_to(&group->log, write.drop_to);
    }
    write.snapshot = &group->snapshot;
    group->serial = write.serial;
    group->config.ops->persist(group->config.context, &write);
    return group_step(group, &event, false);
}

static int snapshot_if_allowed(struct raft_group *group,
                               uint64_t now_ms,
                               uint64_t index,
                               uint64_t trailing_max)
{
    int rc = group_enter(group, now_ms);

    if (rc != 0) {
        return rc;
    }
    if (group->installing || group_retained_index(group) < group->log.first) {
        rc = -EBUSY;
    } else if (index < group->snapshot.index || index > group->delivered ||
               index > raft_commit_index(&group->raft) ||
               index > group->raft.last_stored ||
               entry_list_get(&group->log, index) == nullptr) {
        rc = -EINVAL;
    } else {
        rc = take_snapshot(group, index, trailing_max);
    }
    return group_leave(group, rc);
}

int raft_group_snapshot(struct raft_group *group,
                        uint64_t now_ms,
                        uint64_t index)
{
    /* Index 0 is in no log, so it is refused. */
    return snapshot_if_allowed(group, now_ms,
                               index != group->snapshot.index ? index : 0,
                               group->config.trailing);
}

int raft_group_shorten(struct raft_group *group,
                       uint64_t now_ms,
                       uint64_t index,
                       uint64_t size)
{
    uint64_t needed = group_needed_index(group);
    const struct log_entry *entry;
    uint64_t bytes = 0;
    uint64_t n = 0;

    while (n < group->config.trailing &&
           (entry = entry_list_get(&group->log, index - n)) != nullptr) {
        bytes += entry->size;
        if (bytes > size && index - n < needed) {
            break;
        }
        n++;
    }
    return snapshot_if_allowed(group, now_ms, index, n);
}

int raft_group_trim(struct raft_group *group, uint64_t now_ms, uint64_t index)
{
    return snapshot_if_allowed(group, now_ms, index, 0);
}

uint64_t raft_group_release(struct raft_group *group, uint64_t bytes)
{
    struct entry_list *log = &group->log;

    while (log->memory > bytes) {
        const struct log_entry *entry = entry_list_get(log, log->released + 1);

        if (entry == nullptr || entry->index > group->delivered ||
            entry->serial > group->persisted) {
            break;
        }
        entry_list_release(log);
    }
    return log->memory;
}

int raft_group_installed(struct raft_group *group,
                         uint64_t now_ms,
                         uint64_t applied)
{
    struct raft_write write = { .drop_to = RAFT_WHOLE_LOG };
    int rc = group_enter(group, now_ms);

    if (rc != 0) {
        return rc;
    }
    if (!group->installing || group->install_serial != 0 ||
        applied < group->install.index) {
        return group_leave(group, -EINVAL);
    }
    group->install_applied = applied;
    write.serial = ++group->serial;
    write.snapshot = &group->install;
    group->install_serial = write.serial;
    group->config.ops->persist(group->config.context, &write);
    return group_leave(group, 0);
}

/* -------------------------------------------------------------------- status
 */

bool raft_group_is_leader(const struct raft_group *group)
{
    return group->failed == 0 && group->raft.state == RAFT_LEADER;
}

const char *raft_group_error(const struct raft_group *group)
{
    return group->why.text;
}

bool raft_group_is_rolled_back(const struct raft_group *group)
{
    return group->failed == -ENOTRECOVERABLE;
}

static void get_leader(const struct raft_group *group,
                       struct raft_group_status *status)
{
    if (status->role == GROUP_LEADER) {
        status->leader = group->replica;
        status->leader_node = group->config.node;
    } else if (status->role == GROUP_FOLLOWER) {
        const char *address = group->raft.follower_state.current_leader.address;

        status->leader = group->raft.follower_state.current_leader.id;
        status->leader_node =
            address != nullptr ? (uint32_t)strtoul(address, nullptr, 10) : 0;
    }
}

void raft_group_get_status(const struct raft_group *group,
                           struct raft_group_status *ret_status)
{
    const struct raft_member *self;
    struct raft_group_status status = {
        .replica = group->replica,
        .role = group->raft.state == RAFT_LEADER      ? GROUP_LEADER
                : group->raft.state == RAFT_CANDIDATE ? GROUP_CANDIDATE
                                                      : GROUP_FOLLOWER,
        .term = raft_current_term(&group->raft),
        .commit = raft_commit_index(&group->raft),
        .first = group->log.first,
        .last = entry_list_last(&group->log),
        .log_bytes = group->log.bytes,
        .snapshot = group->snapshot.index,
        .is_installing = group->installing,
        .catch_up_index = group->catch_up_index,
    };

    get_leader(group, &status);
    group_members(group, &status.members);
    self = raft_members_find(&status.members, group->replica);
    status.is_voter = self != nullptr && self->role == MEMBER_VOTER;
    status.behind = group_find_behind(group, &status.members);
    status.can_change_members = group_can_change_members(group);
    *ret_status = status;
}
