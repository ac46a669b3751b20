/* One replica on the raft thread. The callbacks of its group are queued during
 * a step, and delivered after the new view has been published. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/bisect.h"
#include "common/clock.h"
#include "common/random.h"
#include "common/thread/lock_guard.h"
#include "storaged/raft/raft_node_internal.h"
#include "storaged/sql/page_scrub.h"

constexpr unsigned TRAILING_BYTES = 16u << 20;
constexpr uint64_t RETAINED_BYTES = (uint64_t)2 << 30;
constexpr unsigned BATCH_MS = 20;
constexpr int COMPLAINT_PERIOD_MS = 60000;

struct node_replica *node_find(struct raft_node *node, uint32_t group)
{
    size_t at =
        BISECT(0, node->n_replicas, i, node->replicas[i]->group < group);

    return at < node->n_replicas && node->replicas[at]->group == group
               ? node->replicas[at]
               : nullptr;
}

/* --------------------------------------------------------- group callbacks */

static void on_persist(void *context, const struct raft_write *write)
{
    struct node_replica *replica = context;

    /* A follower that trims its log must not expect a heartbeat any sooner. */
    if (replica->raft != nullptr && raft_group_is_leader(replica->raft)) {
        raft_idle_wake(&replica->idle, replica->node->now_ms);
    }
    if (replica->broken == 0) {
        replica->broken = writer_add(replica, write);
    }
}

static void on_send(void *context, uint32_t node, Gabion__RaftMessage *message)
{
    struct node_replica *replica = context;

    raft_idle_send(&replica->idle, replica->node->now_ms,
                   replica->view.members.n, message);
    node_queue_message(replica->node, node, message);
}

/* Append a handover. Without memory, mark the replica broken and return
 * NULL. */
static struct handover *add_handover(struct node_replica *replica,
                                     enum handover_kind kind)
{
    struct handover *handover;

    if (replica->broken != 0 ||
        ARRAY_RESERVE(&replica->handovers, &replica->handovers_capacity,
                      replica->n_handovers + 1) != 0) {
        replica->broken = -ENOMEM;
        return nullptr;
    }
    handover = &replica->handovers[replica->n_handovers++];
    *handover = (struct handover){ .kind = kind };
    return handover;
}

static void on_apply(void *context, const struct log_entry *entries, size_t n)
{
    struct node_replica *replica = context;
    struct handover *last = replica->n_handovers > 0 && replica->broken == 0
                                ? &replica->handovers[replica->n_handovers - 1]
                                : nullptr;

    if (last == nullptr || last->kind != HANDOVER_APPLY) {
        last = add_handover(replica, HANDOVER_APPLY);
    }
    for (size_t i = 0; i < n && last != nullptr; i++) {
        struct log_entry *entry;

        if (ARRAY_RESERVE(&replica->entries, &replica->entries_capacity,
                          replica->n_entries + 1) != 0) {
            replica->broken = -ENOMEM;
            return;
        }
        entry = &replica->entries[replica->n_entries++];
        *entry = entries[i];
        entry->data = buf_ref(entry->data);
        last->n_entries++;
        replica_count_commit(replica, entry);
    }
}

static void on_install(void *context,
                       const struct raft_snapshot_ref *snapshot,
                       uint64_t from,
                       uint32_t node)
{
    struct node_replica *replica = context;
    struct handover *handover = add_handover(replica, HANDOVER_INSTALL);

    if (handover == nullptr) {
        return;
    }
    handover->pointer = malloc(sizeof *handover->pointer);
    if (handover->pointer == nullptr) {
        replica->broken = -ENOMEM;
        return;
    }
    *handover->pointer = *snapshot;
    handover->from = from;
    handover->node = node;
}

static void on_role(void *context, enum group_role role, uint64_t term)
{
    struct handover *handover = add_handover(context, HANDOVER_ROLE);

    if (handover != nullptr) {
        handover->role = role;
        handover->term = term;
    }
}

static const struct raft_group_ops group_ops = {
    .persist = on_persist,
    .send = on_send,
    .apply = on_apply,
    .install = on_install,
    .role = on_role,
    .load = replica_load,
};

/* ---------------------------------------------------------- published view */

static void make_view(const struct node_replica *replica,
                      struct raft_view *ret_view)
{
    struct raft_group_status status;
    struct raft_read read = { 0 };

    memset(ret_view, 0, sizeof *ret_view);
    raft_group_get_status(replica->raft, &status);
    ret_view->replica = status.replica;
    ret_view->is_leader = raft_group_read_begin(replica->raft, &read) == 0;
    ret_view->term = status.term;
    ret_view->committed = status.commit;
    ret_view->last = status.last;
    ret_view->catch_up_index = status.catch_up_index;
    ret_view->behind = status.behind;
    ret_view->read_index = read.index;
    ret_view->leader_node = status.leader_node;
    ret_view->can_change_members = status.can_change_members;
    ret_view->members.n = status.members.n;
    for (size_t i = 0; i < status.members.n; i++) {
        const struct raft_member *member = &status.members.member[i];

        ret_view->members.member[i] = *member;
        if (member->role == MEMBER_VOTER && member->id != status.replica) {
            ret_view->voters[ret_view->n_voters++] = *member;
        }
    }
    /* A majority of all voters, minus this one. */
    ret_view->n_needed = status.is_voter ? (ret_view->n_voters + 1) / 2
                                         : ret_view->n_voters / 2 + 1;
}

static void publish(struct node_replica *replica)
{
    struct raft_node *node = replica->node;
    struct raft_view view;

    make_view(replica, &view);
    LOCK_GUARD(&node->table_lock);
    replica->view = view;
    replica->has_view = true;
    (void)pthread_cond_broadcast(&node->view_changed);
}

static void withdraw(struct node_replica *replica)
{
    LOCK_GUARD(&replica->node->table_lock);
    replica->has_view = false;
    replica->wants_fail = false;
}

static void drop_handovers(struct node_replica *replica)
{
    for (size_t i = 0; i < replica->n_handovers; i++) {
        free(replica->handovers[i].pointer);
    }
    replica->n_handovers = 0;
    for (size_t i = 0; i < replica->n_entries; i++) {
        buf_unref(replica->entries[i].data);
    }
    replica->n_entries = 0;
}

void replica_deliver(struct node_replica *replica)
{
    const struct raft_machine *machine = replica->machine;
    const struct log_entry *entries = replica->entries;

    replica->is_touched = false;
    if (replica->state != REPLICA_RUNNING) {
        return;
    }
    publish(replica);
    for (size_t i = 0; i < replica->n_handovers; i++) {
        const struct handover *handover = &replica->handovers[i];

        switch (handover->kind) {
        case HANDOVER_APPLY:
            machine->apply(replica->context, entries, handover->n_entries);
            entries += handover->n_entries;
            break;
        case HANDOVER_INSTALL:
            machine->install(replica->context, handover->pointer,
                             handover->from, handover->node);
            break;
        case HANDOVER_ROLE:
            machine->role(replica->context, handover->role, handover->term);
            break;
        }
    }
    drop_handovers(replica);
    replica_report_quiet(replica);
}

/* -------------------------------------------------------------- life cycle */

static unsigned make_seed(void)
{
    unsigned seed;

    random_fill(&seed, sizeof seed);
    return seed;
}

int replica_begin(struct node_replica *replica,
                  const struct raft_saved *saved,
                  uint64_t applied,
                  struct errmsg *msg)
{
    struct raft_node *node = replica->node;
    const struct raft_group_config config = {
        .group = replica->group,
        .node = node->config.node,
        .seed = make_seed(),
        .round_trip_ms = node->config.round_trip_ms,
        .election_ms = node->config.election_ms,
        /* Rounded up to the grid, this gives the node's heartbeat interval. */
        .heartbeat_ms = (unsigned)(node->leader_grid_ms - node->grid_ms),
        .trailing = node->config.trailing,
        .trailing_bytes = TRAILING_BYTES,
        .retained_bytes = RETAINED_BYTES,
        .batch_ms = BATCH_MS,
        .ops = &group_ops,
        .context = replica,
    };
    int rc;

    replica->start_id = ++node->next_start_id;
    replica->stored = replica->persisted = 0;
    replica->broken = 0;
    replica->period_begin_ms = (uint64_t)clock_mono_ms();
    raft_idle_init(&replica->idle, node->leader_grid_ms, node->now_ms);
    rc = raft_group_new(&config, saved, applied, node->now_ms, &replica->raft);
    if (rc == 0 && replica->broken != 0) {
        rc = replica->broken;
    }
    if (rc != 0) {
        replica_halt(replica);
        errmsg_set(msg,
                   "replica %016" PRIx64 " of group %" PRIu32
                   ", whose state machine has applied %" PRIu64
                   ", cannot start: %s",
                   saved->replica, replica->group, applied, err_text(rc));
        return rc;
    }
    replica->state = REPLICA_RUNNING;
    replica_after(replica, 0);
    node_release_entries(node);
    return 0;
}

uint64_t replica_now_ms(const struct node_replica *replica)
{
    return raft_idle_group_ms(&replica->idle, replica->node->now_ms);
}

void replica_after(struct node_replica *replica, int rc)
{
    struct raft_node *node = replica->node;
    const char *why = raft_group_error(replica->raft);
    uint64_t timeout_ms;
    uint64_t batch_ms;
    uint64_t grid;

    if (rc == 0) {
        rc = replica->broken;
    }
    if (raft_group_is_rolled_back(replica->raft)) {
        (void)page_scrub_mark_damaged(node->path, why);
    }
    if (why[0] != '\0' || rc != 0) {
        replica_fail(replica, why[0] != '\0' ? why : err_text(rc));
        return;
    }
    grid = raft_group_is_leader(replica->raft) ? node->leader_grid_ms
                                               : node->grid_ms;
    timeout_ms =
        raft_idle_real_ms(&replica->idle, raft_group_timeout_ms(replica->raft));
    batch_ms = raft_idle_real_ms(&replica->idle,
                                 raft_group_batch_due_ms(replica->raft));
    replica->due_ms = MIN((timeout_ms + grid - 1) / grid * grid, batch_ms);
    replica->is_touched = true;
    node_note_due(replica);
}

void replica_halt(struct node_replica *replica)
{
    withdraw(replica);
    writer_purge(replica->node, replica->start_id);
    raft_group_free(replica->raft);
    replica->raft = nullptr;
    replica->is_touched = false;
    drop_handovers(replica);
}

/* Log why the replica has failed. Repeats are rate-limited. */
static void complain(struct node_replica *replica, const char *why)
{
    bool is_new = strcmp(why, replica->last_logged.text) != 0;
    uint64_t n_dropped;

    if (strcmp(why, NODE_LOG_HAS_FAILED) == 0) {
        return;
    }
    if (log_limit_allow(&replica->warning_limit, COMPLAINT_PERIOD_MS,
                        &n_dropped) ||
        is_new) {
        errmsg_set(&replica->last_logged, "%s", why);
        log_error("Raft replica is out of service and will be restarted"
                  " group=%" PRIu32 " error=\"%s\"",
                  replica->group, why);
    }
}

void replica_wait(struct node_replica *replica, const char *why)
{
    struct raft_node *node = replica->node;

    replica->state = REPLICA_FAILED;
    replica->due_ms = node->now_ms + node->config.restart_ms;
    /* It must not be reloaded while its writes are in flight. */
    replica->barrier = node->is_writing ? node->n_batches : 0;
    node_note_due(replica);
    complain(replica, why);
}

void replica_fail(struct node_replica *replica, const char *why)
{
    struct errmsg copy;

    errmsg_set(&copy, "%s", why); /* replica_halt() may free `why` */
    replica_halt(replica);
    replica_wait(replica, copy.text);
    replica->machine->failed(replica->context, copy.text);
}

void replica_free(struct node_replica *replica)
{
    if (replica->raft != nullptr) {
        replica_halt(replica);
    }
    raft_saved_close(&replica->saved);
    free(replica->handovers);
    free(replica->entries);
    free(replica);
}
