/* What raft_node.h offers, on one thread: the replicas' groups, and the log of
 * their node. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/shard/shard_sim_world.h"

uint64_t sim_node_now(const struct sim_node *node)
{
    return node->world->now + node->skew_ms;
}

bool sim_node_dies(struct sim_node *node)
{
    if (!node->is_dying && node->crash_in > 0 && --node->crash_in == 0) {
        node->is_dying = true;
    }
    return node->is_dying;
}

static void push_own(struct sim_node *node,
                     enum sim_kind kind,
                     uint64_t delay,
                     uint64_t a)
{
    struct sim_event event = {
        .kind = kind, .node = node->number, .life = node->life, .a = a
    };

    sim_push(node->world, delay, &event);
}

/* ---------------------------------------------------------------------- disk
 */

static struct log_entry *copy_entries(const struct log_entry *entries, size_t n)
{
    struct log_entry *copy = sim_checked(calloc(n > 0 ? n : 1, sizeof *copy));

    for (size_t i = 0; i < n; i++) {
        copy[i] = entries[i];
        copy[i].data = buf_ref(entries[i].data);
    }
    return copy;
}

static void write_close(struct sim_write *pending)
{
    for (size_t i = 0; i < pending->write.n_entries; i++) {
        buf_unref(pending->entries[i].data);
    }
    free(pending->entries);
}

/* The write reaches the platter. */
static void store(struct sim_write *pending)
{
    struct sim_replica *replica = pending->replica;
    struct sim_world *world = replica->node->world;
    const struct raft_write *write = &pending->write;
    struct sim_disk *disk = &replica->disk;

    if (write->has_vote) {
        disk->term = write->term;
        disk->vote = write->vote;
    }
    if (write->from != 0) {
        entry_list_truncate(&disk->log, write->from);
    }
    for (size_t i = 0; i < write->n_entries; i++) {
        struct log_entry entry = pending->entries[i];

        if (entry.index != entry_list_last(&disk->log) + 1) {
            sim_violate(world, "node %u writes a log with a gap",
                        replica->node->number);
            return;
        }
        entry.data = buf_ref(entry.data);
        if (entry_list_append(&disk->log, &entry) != 0) {
            abort();
        }
    }
    if (write->snapshot != NULL) {
        disk->snapshot = pending->snapshot;
        if (write->drop_to == RAFT_WHOLE_LOG) {
            entry_list_restart(&disk->log, disk->snapshot.index + 1);
        } else {
            entry_list_drop_to(&disk->log, write->drop_to);
        }
    }
    replica->stored = write->serial;
}

static void drop_first(struct sim_node *node, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        write_close(&node->pending[i]);
    }
    node->n_pending -= n;
    if (n > 0) {
        memmove(node->pending, node->pending + n,
                node->n_pending * sizeof *node->pending);
    }
}

void sim_raft_settle(struct sim_node *node, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        store(&node->pending[i]);
    }
    drop_first(node, node->n_pending);
    node->has_sync = false;
}

static uint64_t sync_delay(struct sim_node *node)
{
    struct sim_world *world = node->world;

    if ((world->options.plants & SIM_PLANT_LYING_SYNC) != 0) {
        return 500 + sim_below(world, 3000);
    }
    if (world->now < node->slow_until) {
        return 50 + sim_below(world, 500);
    }
    if (world->is_harsh && !world->is_calm) {
        return 5 + sim_below(world, 60);
    }
    return sim_one_in(world, 50) ? sim_below(world, 300) : sim_below(world, 4);
}

static void begin_sync(struct sim_node *node)
{
    node->has_sync = true;
    push_own(node, EV_SYNC, sync_delay(node), node->n_pending);
}

/* ------------------------------------------------------- the group's wishes */

static struct sim_handover *add_handover(struct sim_replica *replica)
{
    struct sim_handover *handover;

    replica->handovers =
        sim_checked(reallocarray(replica->handovers, replica->n_handovers + 1,
                                 sizeof *replica->handovers));
    handover = &replica->handovers[replica->n_handovers++];
    memset(handover, 0, sizeof *handover);
    return handover;
}

static void on_persist(void *context, const struct raft_write *write)
{
    struct sim_replica *replica = context;
    struct sim_node *node = replica->node;
    struct sim_write *pending;

    if (sim_node_dies(node)) {
        return;
    }
    node->pending = sim_checked(reallocarray(node->pending, node->n_pending + 1,
                                             sizeof *node->pending));
    pending = &node->pending[node->n_pending++];
    *pending = (struct sim_write){ .replica = replica, .write = *write };
    pending->entries = copy_entries(write->entries, write->n_entries);
    if (write->snapshot != NULL) {
        pending->snapshot = *write->snapshot;
    }
    if ((node->world->options.plants & SIM_PLANT_LYING_SYNC) != 0) {
        struct sim_event event = { .kind = EV_SYNC,
                                   .node = node->number,
                                   .life = node->life,
                                   .b = 1 + write->serial,
                                   .c = replica->number };

        sim_push(node->world, 0, &event);
    }
    if (!node->has_sync) {
        begin_sync(node);
    }
}

static void on_send(void *context, uint32_t to, Gabion__RaftMessage *message)
{
    struct sim_replica *replica = context;
    struct sim_node *node = replica->node;
    struct sim_event event = { .kind = EV_MESSAGE, .node = to };

    if (!sim_node_dies(node)) {
        if (raft_frame_pack(SIM_CLUSTER, &message, 1, &event.data) != 0) {
            abort();
        }
        sim_send(node->world, node->number, to, &event);
        buf_unref(event.data);
    }
    gabion__raft_message__free_unpacked(message, NULL);
}

static void on_apply(void *context, const struct log_entry *entries, size_t n)
{
    struct sim_replica *replica = context;

    for (size_t i = 0; i < n; i++) {
        struct sim_handover *handover = add_handover(replica);

        handover->kind = TELL_APPLY;
        handover->entry = entries[i];
        handover->entry.data = buf_ref(entries[i].data);
    }
}

static void on_install(void *context,
                       const struct raft_snapshot_ref *snapshot,
                       uint64_t from,
                       uint32_t from_node)
{
    struct sim_handover *handover = add_handover(context);

    handover->kind = TELL_INSTALL;
    handover->pointer = *snapshot;
    handover->from = from;
    handover->node = from_node;
}

/* Another one has led and does not know better yet. */
static bool has_rival(const struct sim_replica *replica)
{
    const struct sim_world *world = replica->node->world;

    for (uint32_t i = 1; i <= world->options.n_nodes; i++) {
        const struct sim_node *other = &world->node[i];

        if (other != replica->node && other->is_up &&
            sim_leads(&other->replicas[replica->number])) {
            return true;
        }
    }
    return false;
}

static void on_role(void *context, enum group_role role, uint64_t term)
{
    struct sim_replica *replica = context;
    struct sim_handover *handover = add_handover(context);

    handover->kind = TELL_ROLE;
    handover->role = role;
    handover->term = term;
    sim_tell(replica->node->world, "node %u takes role %d in term %" PRIu64,
             replica->node->number, (int)role, term);
    if (role == GROUP_LEADER) {
        replica->node->world->has_new_leader[replica->number] = true;
        replica->node->world->result->n_leaders++;
        replica->node->world->result->n_overlaps += has_rival(replica);
    }
}

static const struct raft_group_ops group_ops = {
    .persist = on_persist,
    .send = on_send,
    .apply = on_apply,
    .install = on_install,
    .role = on_role,
};

static void drop_handovers(struct sim_replica *replica)
{
    for (size_t i = 0; i < replica->n_handovers; i++) {
        buf_unref(replica->handovers[i].entry.data);
    }
    free(replica->handovers);
    replica->handovers = NULL;
    replica->n_handovers = 0;
}

/* As replica_deliver(): in the order in which it was said. */
static void hand_over(struct sim_replica *replica)
{
    const struct raft_machine *machine = replica->machine;

    for (size_t i = 0; i < replica->n_handovers; i++) {
        const struct sim_handover *handover = &replica->handovers[i];

        if (sim_node_dies(replica->node)) {
            break;
        }
        switch (handover->kind) {
        case TELL_APPLY:
            machine->apply(replica->context, &handover->entry, 1);
            break;
        case TELL_INSTALL:
            machine->install(replica->context, &handover->pointer,
                             handover->from, handover->node);
            break;
        case TELL_ROLE:
            machine->role(replica->context, handover->role, handover->term);
            break;
        }
    }
    drop_handovers(replica);
}

/* After each call of the group. */
static void after(struct sim_replica *replica, int rc)
{
    struct sim_node *node = replica->node;
    uint64_t at = raft_group_timeout_ms(replica->group);
    uint64_t now = sim_node_now(node);

    hand_over(replica);
    if ((rc != 0 || raft_group_error(replica->group)[0] != '\0') &&
        !node->is_dying) {
        sim_violate(node->world, "node %u: rc %d, %s", node->number, rc,
                    raft_group_error(replica->group));
        return;
    }
    at = node->world->now + (at > now ? at - now : 0);
    if (at != replica->tick_at) {
        replica->tick_at = at;
        push_own(node, EV_TICK, at - node->world->now, replica->number);
    }
}

/* -------------------------------------------------------------------- events
 */

void sim_raft_message(struct sim_node *node, const struct sim_event *event)
{
    Gabion__RaftFrame *frame;
    int rc = raft_frame_unpack(event->data->data, event->data->size,
                               SIM_CLUSTER, &frame, NULL);

    if (rc != 0) {
        sim_violate(node->world, "node %u gets a frame that is not valid",
                    node->number);
        return;
    }
    if (frame->message[0]->group < node->world->options.n_shards) {
        struct sim_replica *replica = &node->replicas[frame->message[0]->group];

        rc = raft_group_receive(replica->group, sim_node_now(node),
                                frame->message[0]);
        after(replica, rc);
    }
    gabion__raft_frame__free_unpacked(frame, NULL);
}

static void tell_persisted(struct sim_replica *replica, uint64_t serial)
{
    after(replica, raft_group_persisted(replica->group,
                                        sim_node_now(replica->node), serial));
}

void sim_raft_sync(struct sim_node *node, const struct sim_event *event)
{
    uint64_t stored[SIM_SHARDS_MAX];

    if (event->b != 0) { /* a lie */
        tell_persisted(&node->replicas[event->c], event->b - 1);
        return;
    }
    for (uint32_t i = 0; i < node->world->options.n_shards; i++) {
        stored[i] = node->replicas[i].stored;
    }
    for (size_t i = 0; i < event->a; i++) {
        store(&node->pending[i]);
    }
    drop_first(node, event->a);
    node->has_sync = false;
    if (node->n_pending > 0) {
        begin_sync(node);
    }
    for (uint32_t i = 0; i < node->world->options.n_shards; i++) {
        if (node->replicas[i].stored > stored[i] && !node->is_dying &&
            (node->world->options.plants & SIM_PLANT_LYING_SYNC) == 0) {
            tell_persisted(&node->replicas[i], node->replicas[i].stored);
        }
    }
}

void sim_raft_tick(struct sim_replica *replica)
{
    struct sim_node *node = replica->node;

    if (replica->tick_at == node->world->now) {
        replica->tick_at = 0;
        after(replica, raft_group_tick(replica->group, sim_node_now(node)));
    }
}

/* As submit() of raft_turn.c. */
static void submit(struct sim_node *node, struct raft_submission *submission)
{
    struct sim_replica *replica = &node->replicas[submission->group];

    hand_over(replica);
    submission->rc =
        raft_group_submit(replica->group, sim_node_now(node), submission->data,
                          &submission->index, &submission->term);
    if (submission->rc == -EAGAIN) {
        submission->rc = -EREMCHG;
    }
    submission->done(submission);
    after(replica, 0);
}

void sim_raft_submit(struct sim_node *node)
{
    struct raft_submission *submissions = node->submissions;

    node->submissions = NULL;
    while (submissions != NULL) {
        struct raft_submission *next = submissions->next;

        submit(node, submissions);
        submissions = next;
    }
}

/* --------------------------------------------------------- life of a replica
 */

void sim_raft_bootstrap(struct sim_replica *replica, unsigned n_nodes)
{
    struct raft_members members = { .n = n_nodes };
    struct sim_disk *disk = &replica->disk;
    struct raft_saved saved;

    for (uint32_t i = 0; i < n_nodes; i++) {
        members.member[i] =
            (struct raft_member){ 100 + i, i + 1, MEMBER_VOTER };
    }
    if (raft_saved_bootstrap(99 + replica->node->number, &members, &saved) !=
        0) {
        abort();
    }
    disk->replica = saved.replica;
    disk->term = saved.term;
    entry_list_init(&disk->log, 1);
    for (size_t i = 0; i < saved.n_entries; i++) {
        struct log_entry entry = saved.entries[i];

        entry.data = buf_ref(entry.data);
        if (entry_list_append(&disk->log, &entry) != 0) {
            abort();
        }
    }
    raft_saved_close(&saved);
}

static int new_group(struct sim_replica *replica,
                     uint64_t applied,
                     struct errmsg *msg)
{
    struct sim_node *node = replica->node;
    struct sim_world *world = node->world;
    const struct sim_disk *disk = &replica->disk;
    struct raft_saved saved = {
        .replica = disk->replica,
        .term = disk->term,
        .vote = disk->vote,
        .snapshot = disk->snapshot,
        .n_entries = disk->log.n,
    };
    struct raft_group_config config = {
        .group = replica->number,
        .node = node->number,
        .seed = (unsigned)sim_below(world, 1u << 30) + 1,
        .trailing = sim_below(world, 30),
        .trailing_bytes = sim_one_in(world, 2) ? 2000 : 0,
        .batch_ms = world->options.batch_ms,
        .ops = &group_ops,
        .context = replica,
    };
    int rc;

    saved.entries =
        copy_entries(entry_list_get(&disk->log, disk->log.first), disk->log.n);
    rc = raft_saved_check(&saved, msg);
    if (rc == 0) {
        rc = raft_group_new(&config, &saved, applied, sim_node_now(node),
                            &replica->group);
    }
    raft_saved_close(&saved);
    return rc;
}

int raft_node_add(struct raft_node *raft,
                  uint32_t group,
                  const struct raft_saved *first,
                  const struct raft_machine *machine,
                  void *context,
                  struct errmsg *msg)
{
    struct sim_replica *replica = &raft->node->replicas[group];
    uint64_t applied;
    int rc;

    (void)first;
    replica->machine = machine;
    replica->context = context;
    replica->tick_at = 0;
    replica->stored = 0;
    rc = machine->start(context, &applied, msg);
    if (rc == 0) {
        rc = new_group(replica, applied, msg);
    }
    if (rc == 0) {
        after(replica, 0);
    }
    return rc;
}

/* At a crash only. */
int raft_node_remove(struct raft_node *raft, uint32_t group, bool forget)
{
    struct sim_node *node = raft->node;
    struct sim_replica *replica = &node->replicas[group];

    (void)forget;
    while (node->submissions != NULL) {
        struct raft_submission *submission = node->submissions;

        node->submissions = submission->next;
        submission->rc = -ECANCELED;
        submission->done(submission);
    }
    drop_handovers(replica);
    raft_group_free(replica->group);
    replica->group = NULL;
    return 0;
}

void raft_node_submit(struct raft_node *raft,
                      struct raft_submission *submission)
{
    struct sim_node *node = raft->node;
    struct raft_submission **end = &node->submissions;

    if (node->submissions == NULL) {
        push_own(node, EV_SUBMIT, 0, 0);
    }
    while (*end != NULL) {
        end = &(*end)->next;
    }
    submission->next = NULL;
    *end = submission;
}

/* Turns are events of the simulation, which no caller can claim. */
bool raft_node_claim_turn(struct raft_node *raft)
{
    (void)raft;
    return false;
}

void raft_node_run_turn(struct raft_node *raft)
{
    (void)raft;
    abort();
}

int raft_node_view(struct raft_node *raft,
                   uint32_t group,
                   struct raft_view *ret_view)
{
    struct raft_group_status status;

    memset(ret_view, 0, sizeof *ret_view);
    if (raft->node->replicas[group].group == NULL) {
        return -ENOENT;
    }
    raft_group_get_status(raft->node->replicas[group].group, &status);
    ret_view->leader_node = status.leader_node;
    return 0;
}

int raft_node_call(struct raft_node *raft,
                   uint32_t group,
                   raft_node_function *function,
                   void *context)
{
    struct sim_node *node = raft->node;
    struct sim_replica *replica = &node->replicas[group];
    int rc;

    if (replica->group == NULL || sim_node_dies(node)) {
        return -ENOENT;
    }
    rc = function(replica->group, sim_node_now(node), context);
    after(replica, 0);
    return rc;
}

void raft_node_fail(struct raft_node *raft, uint32_t group, const char *why)
{
    struct sim_node *node = raft->node;

    if (!node->is_dying) {
        sim_violate(node->world, "node %u: shard %" PRIu32 " fails: %s",
                    node->number, group, why);
    }
}
