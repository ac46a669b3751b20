#include "tests/lib/raft_nodes.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "storaged/raft/raft_message.h"

#define DEADLINE_MS 30000

/* ------------------------------------------------------------------- machine
 */

static int on_start(void *context, uint64_t *ret_applied, struct errmsg *msg)
{
    struct fake_machine *machine = context;
    int rc = 0;

    (void)pthread_mutex_lock(&machine->lock);
    machine->n_starts++;
    machine->has_gap |= machine->is_running;
    if (machine->refuse_starts > 0) {
        machine->refuse_starts--;
        errmsg_set(msg, "the machine does not want to start");
        rc = -EIO;
    } else {
        machine->is_running = true;
        machine->install = 0;
        *ret_applied = machine->applied;
    }
    (void)pthread_mutex_unlock(&machine->lock);
    return rc;
}

static void put(struct fake_machine *machine, const struct log_entry *entry)
{
    struct fake_entry *to;

    while (entry->index >= machine->capacity) {
        size_t capacity = 2 * machine->capacity + 64;

        machine->entries =
            realloc(machine->entries, capacity * sizeof machine->entries[0]);
        ck_assert_ptr_nonnull(machine->entries);
        memset(machine->entries + machine->capacity, 0,
               (capacity - machine->capacity) * sizeof machine->entries[0]);
        machine->capacity = capacity;
    }
    to = &machine->entries[entry->index];
    to->term = entry->term;
    if (entry->kind == ENTRY_OPS) {
        memcpy(&to->value, entry->data->data, sizeof to->value);
    }
}

/* What the node shows of the group just now. */
static int own_view(struct fake_node *node,
                    uint32_t group,
                    struct raft_view *ret_view)
{
    int rc = -ENOENT;

    (void)pthread_mutex_lock(&node->world->lock);
    if (node->raft != NULL) {
        rc = raft_node_view(node->raft, group, ret_view);
    }
    (void)pthread_mutex_unlock(&node->world->lock);
    return rc;
}

static void on_apply(void *context, const struct log_entry *entries, size_t n)
{
    struct fake_machine *machine = context;
    struct raft_view view;

    if (own_view(machine->node, machine->group, &view) == 0 && view.is_leader) {
        ck_assert_uint_ge(view.read_index, entries[n - 1].index);
    }
    (void)pthread_mutex_lock(&machine->lock);
    for (size_t i = 0; i < n; i++) {
        if (entries[i].index <= machine->applied) {
            continue;
        }
        machine->has_gap |= entries[i].index != machine->applied + 1 ||
                            machine->install != 0 || !machine->is_running;
        put(machine, &entries[i]);
        machine->applied = entries[i].index;
    }
    (void)pthread_mutex_unlock(&machine->lock);
}

static void on_install(void *context,
                       const struct raft_snapshot_ref *snapshot,
                       uint64_t from,
                       uint32_t node)
{
    struct fake_machine *machine = context;

    (void)pthread_mutex_lock(&machine->lock);
    machine->install = snapshot->index;
    machine->install_from = from;
    machine->install_node = node;
    (void)pthread_mutex_unlock(&machine->lock);
}

static void on_role(void *context, enum group_role role, uint64_t term)
{
    struct fake_machine *machine = context;

    (void)pthread_mutex_lock(&machine->lock);
    machine->role = role;
    machine->term = term;
    (void)pthread_mutex_unlock(&machine->lock);
}

static void on_failed(void *context, const char *why)
{
    struct fake_machine *machine = context;

    (void)pthread_mutex_lock(&machine->lock);
    machine->n_failed++;
    machine->is_running = false;
    machine->role = GROUP_FOLLOWER;
    errmsg_set(&machine->why, "%s", why);
    (void)pthread_mutex_unlock(&machine->lock);
}

static uint64_t get_backlog(void *context)
{
    const struct fake_machine *machine = context;

    return machine->backlog;
}

static void on_quiet(void *context, uint64_t trim_index)
{
    struct fake_machine *machine = context;

    if (trim_index != 0) {
        machine->trim_index = trim_index;
    }
    machine->n_quiet++;
}

const struct raft_machine fake_machine_functions = {
    .start = on_start,
    .apply = on_apply,
    .install = on_install,
    .role = on_role,
    .failed = on_failed,
    .backlog = get_backlog,
    .quiet = on_quiet,
};

uint64_t fake_find(struct fake_machine *machine, uint64_t value)
{
    uint64_t found = 0;

    (void)pthread_mutex_lock(&machine->lock);
    for (uint64_t i = 1; i <= machine->applied && found == 0; i++) {
        if (machine->entries[i].value == value) {
            found = i;
        }
    }
    (void)pthread_mutex_unlock(&machine->lock);
    return found;
}

void fake_check(struct fake_world *world, uint32_t group)
{
    for (uint32_t a = 1; a <= world->n_nodes; a++) {
        struct fake_machine *one = &world->node[a].machine[group];

        (void)pthread_mutex_lock(&one->lock);
        ck_assert_msg(!one->has_gap, "node %u was handed a gap", a);
        for (uint32_t b = a + 1; b <= world->n_nodes; b++) {
            struct fake_machine *other = &world->node[b].machine[group];

            (void)pthread_mutex_lock(&other->lock);
            for (uint64_t i = 1; i <= one->applied && i <= other->applied;
                 i++) {
                ck_assert_msg(one->entries[i].term == other->entries[i].term &&
                                  one->entries[i].value ==
                                      other->entries[i].value,
                              "nodes %u and %u differ", a, b);
            }
            (void)pthread_mutex_unlock(&other->lock);
        }
        (void)pthread_mutex_unlock(&one->lock);
    }
}

/* ------------------------------------------------------------------- network
 */

/* A term that others get to know of must be shown by then. */
static uint64_t reported_term(const Gabion__RaftMessage *message)
{
    switch (message->body_case) {
    case GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE:
        return message->request_vote->pre_vote ? 0
                                               : message->request_vote->term;
    case GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE_RESULT:
        return message->request_vote_result->pre_vote
                   ? 0
                   : message->request_vote_result->term;
    case GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES:
        return message->append_entries->term;
    case GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES_RESULT:
        return message->append_entries_result->term;
    default:
        return 0;
    }
}

static void check_messages(struct fake_node *node,
                           Gabion__RaftMessage *const *messages,
                           size_t n)
{
    size_t bytes = 0;

    for (size_t i = 0; i < n; i++) {
        struct raft_view view;

        if (own_view(node, messages[i]->group, &view) == 0) {
            ck_assert_uint_ge(view.term, reported_term(messages[i]));
        }
        if (messages[i]->body_case ==
            GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES) {
            for (size_t k = 0; k < messages[i]->append_entries->n_entry; k++) {
                bytes += messages[i]->append_entries->entry[k]->data.len;
            }
        }
    }
    ck_assert(n == 1 || bytes <= RAFT_NODE_FRAME_BYTES);
}

static void on_send(void *context,
                    uint32_t to,
                    Gabion__RaftMessage *const *messages,
                    size_t n)
{
    struct fake_node *node = context;
    struct fake_world *world = node->world;
    struct errmsg msg = { "" };
    Gabion__RaftFrame *frame;
    struct buf *data;

    check_messages(node, messages, n);
    ck_assert_int_eq(raft_frame_pack(NODES_CLUSTER, messages, n, &data), 0);
    ck_assert_int_eq(
        raft_frame_unpack(data->data, data->size, NODES_CLUSTER, &frame, &msg),
        0);
    buf_unref(data);
    (void)pthread_mutex_lock(&world->lock);
    world->n_frames++;
    world->random = world->random * 1103515245u + 12345u;
    if (to <= world->n_nodes && world->node[to].raft != NULL &&
        !world->cut[node->number][to] &&
        (world->random >> 16) % 100 >= world->loss) {
        raft_node_receive(world->node[to].raft, frame);
    } else {
        gabion__raft_frame__free_unpacked(frame, NULL);
    }
    (void)pthread_mutex_unlock(&world->lock);
}

void fake_cut(struct fake_world *world, uint32_t number, bool is_cut)
{
    (void)pthread_mutex_lock(&world->lock);
    for (uint32_t i = 1; i <= NODES_MAX; i++) {
        world->cut[number][i] = world->cut[i][number] = is_cut;
    }
    (void)pthread_mutex_unlock(&world->lock);
}

/* ---------------------------------------------------------------- life, death
 */

static void members_of(const struct fake_world *world,
                       uint32_t group,
                       struct raft_members *ret_members)
{
    *ret_members = (struct raft_members){ .n = world->n_voters };
    for (uint32_t i = 1; i <= world->n_voters; i++) {
        ret_members->member[i - 1] =
            (struct raft_member){ world->node[i].machine[group].replica, i,
                                  MEMBER_VOTER };
    }
}

static void add_replica(struct fake_node *node,
                        struct raft_node *raft,
                        uint32_t group)
{
    struct fake_machine *machine = &node->machine[group];
    struct errmsg msg = { "" };
    struct raft_members members;
    struct raft_saved first;
    int rc;

    members_of(node->world, group, &members);
    ck_assert_int_eq(raft_saved_bootstrap(machine->replica, &members, &first),
                     0);
    (void)pthread_mutex_lock(&machine->lock);
    machine->is_running = false;
    (void)pthread_mutex_unlock(&machine->lock);
    rc = raft_node_add(raft, group, &first, &fake_machine_functions, machine,
                       &msg);
    ck_assert_msg(rc == 0, "%s", msg.text);
    raft_saved_close(&first);
}

void fake_start(struct fake_world *world, uint32_t number)
{
    struct fake_node *node = &world->node[number];
    struct raft_node_config config = {
        .path = node->path,
        .create = true,
        .cluster = NODES_CLUSTER,
        .node = number,
        .election_ms = ELECTION_MS,
        .heartbeat_ms = HEARTBEAT_MS,
        .restart_ms = RESTART_MS,
        .memory = FAKE_MEMORY,
        .quiet_ms = QUIET_MS,
        .send = on_send,
        .context = node,
    };
    struct errmsg msg = { "" };
    struct raft_node *raft;
    int rc = raft_node_new(&config, &raft, &msg);

    ck_assert_msg(rc == 0, "%s", msg.text);
    for (uint32_t group = 1;
         group <= world->n_groups && number <= world->n_voters; group++) {
        add_replica(node, raft, group);
    }
    ck_assert_int_eq(raft_node_start(raft), 0);
    (void)pthread_mutex_lock(&world->lock);
    node->raft = raft;
    (void)pthread_mutex_unlock(&world->lock);
}

void fake_stop(struct fake_world *world, uint32_t number)
{
    struct raft_node *raft;

    (void)pthread_mutex_lock(&world->lock);
    raft = world->node[number].raft;
    world->node[number].raft = NULL;
    (void)pthread_mutex_unlock(&world->lock);
    if (raft != NULL) {
        raft_node_stop(raft);
        raft_node_free(raft);
    }
}

void fake_open(struct fake_world *world,
               unsigned n_nodes,
               unsigned n_groups,
               unsigned n_voters)
{
    memset(world, 0, sizeof *world);
    world->n_nodes = n_nodes;
    world->n_groups = n_groups;
    world->n_voters = n_voters;
    world->random = 1;
    (void)pthread_mutex_init(&world->lock, NULL);
    (void)snprintf(world->folder, sizeof world->folder, "%s",
                   "/tmp/raft-nodes-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(world->folder));
    for (uint32_t i = 1; i <= n_nodes; i++) {
        struct fake_node *node = &world->node[i];

        node->world = world;
        node->number = i;
        (void)snprintf(node->path, sizeof node->path, "%s/log%u", world->folder,
                       i);
        for (uint32_t group = 1; group <= n_groups; group++) {
            node->machine[group].node = node;
            node->machine[group].group = group;
            node->machine[group].replica = 1000u * group + i;
            (void)pthread_mutex_init(&node->machine[group].lock, NULL);
        }
    }
    for (uint32_t i = 1; i <= n_nodes; i++) {
        fake_start(world, i);
    }
}

void fake_close(struct fake_world *world)
{
    char command[100];

    for (uint32_t i = 1; i <= world->n_nodes; i++) {
        fake_stop(world, i);
        for (uint32_t group = 1; group <= world->n_groups; group++) {
            free(world->node[i].machine[group].entries);
            (void)pthread_mutex_destroy(&world->node[i].machine[group].lock);
        }
    }
    (void)pthread_mutex_destroy(&world->lock);
    (void)snprintf(command, sizeof command, "rm -rf %s", world->folder);
    ck_assert_int_eq(system(command), 0);
}

/* ------------------------------------------------------------------- waiting
 */

static void doze(void)
{
    const struct timespec pause = { .tv_nsec = 1000000 };

    (void)nanosleep(&pause, NULL);
}

void fake_wait(struct fake_world *world,
               fake_condition *holds,
               uint32_t number,
               uint64_t value,
               const char *what)
{
    int64_t end = clock_mono_ms() + DEADLINE_MS;

    while (!holds(world, number, value)) {
        ck_assert_msg(clock_mono_ms() < end, "waited in vain: %s", what);
        doze();
    }
}

uint32_t fake_leader(struct fake_world *world, uint32_t group, uint32_t except)
{
    int64_t end = clock_mono_ms() + DEADLINE_MS;

    while (true) {
        for (uint32_t i = 1; i <= world->n_nodes; i++) {
            struct raft_view view;

            if (i != except && world->node[i].raft != NULL &&
                raft_node_view(world->node[i].raft, group, &view) == 0 &&
                view.is_leader) {
                return i;
            }
        }
        ck_assert_msg(clock_mono_ms() < end, "no leader of group %u", group);
        doze();
    }
}

/* ---------------------------------------------------------------- submitting
 */

struct waiting {
    struct raft_submission submission; /* the first */
    pthread_mutex_t lock;
    pthread_cond_t done;
    bool is_done;
};

static void on_done(struct raft_submission *submission)
{
    struct waiting *waiting = (struct waiting *)submission;

    (void)pthread_mutex_lock(&waiting->lock);
    waiting->is_done = true;
    (void)pthread_cond_signal(&waiting->done);
    (void)pthread_mutex_unlock(&waiting->lock);
}

int fake_submit(struct fake_world *world,
                uint32_t number,
                uint32_t group,
                uint64_t value,
                size_t size)
{
    struct waiting waiting = { .submission = { .group = group,
                                               .done = on_done } };

    (void)pthread_mutex_init(&waiting.lock, NULL);
    (void)pthread_cond_init(&waiting.done, NULL);
    waiting.submission.data = buf_new(size);
    ck_assert_ptr_nonnull(waiting.submission.data);
    memset(waiting.submission.data->data, 0x5a, size);
    memcpy(waiting.submission.data->data, &value, sizeof value);
    raft_node_submit(world->node[number].raft, &waiting.submission);
    (void)pthread_mutex_lock(&waiting.lock);
    while (!waiting.is_done) {
        (void)pthread_cond_wait(&waiting.done, &waiting.lock);
    }
    (void)pthread_mutex_unlock(&waiting.lock);
    buf_unref(waiting.submission.data);
    (void)pthread_mutex_destroy(&waiting.lock);
    (void)pthread_cond_destroy(&waiting.done);
    return waiting.submission.rc;
}

void fake_commit(struct fake_world *world, uint32_t group, uint64_t value)
{
    fake_commit_bytes(world, group, value, 64);
}

void fake_commit_bytes(struct fake_world *world,
                       uint32_t group,
                       uint64_t value,
                       size_t size)
{
    int64_t end = clock_mono_ms() + DEADLINE_MS;
    uint32_t leader = 0;

    while (true) {
        int64_t again = clock_mono_ms() + 2000;

        leader = fake_leader(world, group, 0);
        if (fake_submit(world, leader, group, value, size) != 0) {
            again = 0;
        }
        while (clock_mono_ms() < again) {
            if (fake_find(&world->node[leader].machine[group], value) != 0) {
                return;
            }
            doze();
        }
        ck_assert_msg(clock_mono_ms() < end, "value cannot be committed");
        doze();
    }
}
