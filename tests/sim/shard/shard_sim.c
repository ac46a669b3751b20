/* The world: chance, time, the network. */
#include "tests/sim/shard/shard_sim.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "tests/sim/shard/shard_sim_world.h"

#define END_MS   120000u /* for the rest, after the last fault */
#define SKEW_MS  1000000 /* of all clocks at first, so that they can go back */
#define QUIET_MS 300u    /* nothing is under way: all replicas must be even */

struct sim_world *sim_world;

/* xorshift64* */
uint64_t sim_below(struct sim_world *world, uint64_t limit)
{
    world->random ^= world->random >> 12;
    world->random ^= world->random << 25;
    world->random ^= world->random >> 27;
    return ((world->random * 0x2545f4914f6cdd1du) >> 16) % limit;
}

bool sim_one_in(struct sim_world *world, uint64_t n)
{
    return sim_below(world, n) == 0;
}

/* The first violation counts. */
void sim_violate(struct sim_world *world, const char *format, ...)
{
    struct sim_result *result = world->result;
    va_list args;
    int n;

    if (result->violation[0] != '\0') {
        return;
    }
    n = snprintf(result->violation, sizeof result->violation,
                 "seed %" PRIu64 ", %" PRIu64 " ms: ", world->options.seed,
                 world->now);
    va_start(args, format);
    (void)vsnprintf(result->violation + n, sizeof result->violation - (size_t)n,
                    format, args);
    va_end(args);
    sim_tell(world, "%s", result->violation);
}

bool sim_is_over(const struct sim_world *world)
{
    return world->result->violation[0] != '\0';
}

void sim_tell(const struct sim_world *world, const char *format, ...)
{
    va_list args;

    if (!world->options.is_verbose) {
        return;
    }
    (void)fprintf(stderr, "%8" PRIu64 " ", world->now);
    va_start(args, format);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    (void)fputc('\n', stderr);
}

void *sim_checked(void *memory)
{
    if (memory == NULL) {
        abort();
    }
    return memory;
}

/* -------------------------------------------------------------------- events
 */

static bool is_before(const struct sim_event *a, const struct sim_event *b)
{
    return a->time != b->time ? a->time < b->time : a->number < b->number;
}

void sim_push(struct sim_world *world,
              uint64_t delay,
              const struct sim_event *event)
{
    struct sim_event new_event = *event;
    size_t i = world->n_heap;

    new_event.time = world->now + delay;
    new_event.number = world->n_numbers++;
    if (world->n_heap == world->heap_capacity) {
        world->heap_capacity = 2 * world->heap_capacity + 64;
        world->heap = sim_checked(reallocarray(
            world->heap, world->heap_capacity, sizeof *world->heap));
    }
    world->n_heap++;
    while (i > 0 && is_before(&new_event, &world->heap[(i - 1) / 2])) {
        world->heap[i] = world->heap[(i - 1) / 2];
        i = (i - 1) / 2;
    }
    world->heap[i] = new_event;
}

static struct sim_event pop(struct sim_world *world)
{
    struct sim_event top = world->heap[0];
    struct sim_event last = world->heap[--world->n_heap];
    size_t i = 0;

    while (2 * i + 1 < world->n_heap) {
        size_t child = 2 * i + 1;

        if (child + 1 < world->n_heap &&
            is_before(&world->heap[child + 1], &world->heap[child])) {
            child++;
        }
        if (!is_before(&world->heap[child], &last)) {
            break;
        }
        world->heap[i] = world->heap[child];
        i = child;
    }
    world->heap[i] = last;
    return top;
}

/* ------------------------------------------------------------------- network
 */

static bool happens(struct sim_world *world, unsigned per_10000)
{
    return !world->is_calm && sim_below(world, 10000) < per_10000;
}

static void send_copy(struct sim_world *world, const struct sim_event *event)
{
    uint64_t delay = sim_below(world, 4);
    struct sim_event copy = *event;

    if (happens(world, world->late)) {
        delay = sim_below(world, SIM_LATE_MS);
    } else if (sim_one_in(world, 20)) {
        delay += sim_below(world, 60);
    }
    if (copy.data != NULL) {
        copy.data = buf_ref(copy.data);
    }
    sim_push(world, delay, &copy);
}

void sim_send(struct sim_world *world,
              uint32_t from,
              uint32_t to,
              const struct sim_event *event)
{
    if (world->cut[from][to] || happens(world, world->loss)) {
        return;
    }
    send_copy(world, event);
    if (happens(world, world->dup)) {
        send_copy(world, event);
    }
}

struct buf *sim_pack(const ProtobufCMessage *message)
{
    struct buf *data =
        sim_checked(buf_new(protobuf_c_message_get_packed_size(message)));

    (void)protobuf_c_message_pack(message, data->data);
    return data;
}

/* ------------------------------------------------------------------- running
 */

static void happen_on(struct sim_node *node, const struct sim_event *event)
{
    if (event->kind == EV_RESTART) {
        if (!node->is_up) {
            sim_node_boot(node);
        }
        return;
    }
    if (!node->is_up || (event->life != 0 && event->life != node->life)) {
        return;
    }
    switch (event->kind) {
    case EV_MESSAGE:
        sim_raft_message(node, event);
        break;
    case EV_SYNC:
        sim_raft_sync(node, event);
        break;
    case EV_TICK:
        sim_raft_tick(&node->replicas[event->a]);
        break;
    case EV_SUBMIT:
        sim_raft_submit(node);
        break;
    case EV_TASK:
        sim_host_task(node, event);
        break;
    case EV_REQUEST:
        sim_host_request(node, event);
        break;
    case EV_QUESTION:
        sim_host_question(node, event);
        break;
    case EV_TERM:
        sim_host_term(node, event);
        break;
    case EV_LEAD:
        sim_txn_begin(&node->replicas[event->a]);
        break;
    case EV_CALL:
        sim_txn_call(node, event);
        break;
    case EV_RETURN:
        sim_txn_return(node, event);
        break;
    case EV_CLOCK:
        sim_txn_clock(&node->replicas[event->a]);
        break;
    default:
        sim_host_timeout(node, event);
        break;
    }
    if (node->is_dying) {
        sim_node_crash(node);
    } else {
        sim_txn_watch(node);
    }
}

static void happen(struct sim_world *world, const struct sim_event *event)
{
    switch (event->kind) {
    case EV_ANSWER:
        sim_client_answer(&world->clients[event->a], event);
        break;
    case EV_NEXT:
        sim_client_next(&world->clients[event->a]);
        break;
    case EV_PATIENCE:
        sim_client_patience(&world->clients[event->a], event);
        break;
    case EV_REAP:
        sim_client_reap(world);
        break;
    case EV_PLAN:
        sim_moves_plan(world);
        break;
    case EV_SNAPSHOT:
        sim_snapshots_step(world);
        break;
    case EV_NEMESIS:
        sim_nemesis(world);
        break;
    default:
        happen_on(&world->node[event->node], event);
        break;
    }
}

/* The first replica that has not applied all, or where a transaction is left;
 * NULL: there is none. */
static const struct sim_replica *find_uneven(const struct sim_world *world)
{
    for (unsigned i = 1; i <= world->options.n_nodes; i++) {
        const struct sim_node *node = &world->node[i];

        for (uint32_t k = 0; k < world->options.n_shards; k++) {
            if (!node->is_up ||
                shard_applied(node->replicas[k].shard) <
                    sim_check_last(world, k) ||
                !sim_txn_rests(&node->replicas[k])) {
                return &node->replicas[k];
            }
        }
    }
    return NULL;
}

static void complain(struct sim_world *world)
{
    const struct sim_replica *replica = find_uneven(world);

    if (!sim_clients_rest(world)) {
        sim_violate(world, "no rest after all faults have ended: calls are "
                           "under way");
        return;
    }
    sim_violate(world,
                "no rest after all faults have ended: node %u has applied "
                "%" PRIu64 " of %" PRIu64 " entries of shard %u%s",
                replica->node->number, shard_applied(replica->shard),
                sim_check_last(world, replica->number), replica->number,
                sim_txn_rests(replica) ? ""
                                       : ", a transaction or move is left");
}

/* How long nothing may happen: what is late may still ask for locks. */
static uint64_t quiet_ms(const struct sim_world *world)
{
    return world->options.n_shards > 1 ? SIM_LATE_MS : QUIET_MS;
}

/* Faults go on until the clients have made their calls; then the rest must come
 * to an end by itself. */
static void run(struct sim_world *world)
{
    uint64_t end = UINT64_MAX;
    uint64_t quiet = UINT64_MAX;

    while (!sim_is_over(world) && world->now < quiet) {
        struct sim_event event = pop(world);

        world->now = event.time;
        world->result->n_events++;
        world->result->hash =
            (world->result->hash ^ event.time ^ (uint64_t)event.kind << 48 ^
             (uint64_t)event.node << 56) *
            0x100000001b3u;
        happen(world, &event);
        buf_unref(event.data);
        if (!world->is_calm && world->n_calls >= world->options.n_calls) {
            sim_heal(world);
            end = world->now + END_MS;
        }
        if (!world->is_calm || !sim_clients_rest(world) ||
            find_uneven(world) != NULL) {
            quiet = UINT64_MAX;
        } else if (quiet == UINT64_MAX) {
            quiet = world->now + quiet_ms(world);
        }
        if (world->now >= end) {
            complain(world);
        }
    }
}

static void open_world(struct sim_world *world)
{
    world->random = (world->options.seed + 1) * 0x9e3779b97f4a7c15u;
    world->loss = (unsigned)sim_below(world, 4) * 100;
    world->dup = (unsigned)sim_below(world, 4) * 100;
    world->late = (unsigned)sim_below(world, 3) * 50;
    world->is_harsh = sim_one_in(world, 4);
    world->is_cut_up = !world->is_harsh && sim_one_in(world, 2);
    world->fault_every_ms = world->is_harsh    ? 400
                            : world->is_cut_up ? 1600
                                               : 200 + sim_below(world, 1500);
    world->call_every_ms = world->is_cut_up       ? 200
                           : sim_one_in(world, 3) ? 10
                                                  : 60;
    world->snapshot_entries = 5 + sim_below(world, 60);
    world->wal_pages_max = 20 + sim_below(world, 400);
    world->next_call = 1;
    world->next_check = 1;
    world->now_ns = SIM_CREATED_NS;
    sim_check_init(world);
    sim_moves_init(world);
    sim_snapshots_init(world);
    for (uint32_t i = 1; i <= world->options.n_nodes; i++) {
        struct sim_node *node = &world->node[i];

        node->world = world;
        node->number = i;
        node->skew_ms = SKEW_MS;
        for (uint32_t k = 0; k < world->options.n_shards; k++) {
            node->replicas[k].node = node;
            node->replicas[k].number = k;
            sim_raft_bootstrap(&node->replicas[k], world->options.n_nodes);
        }
        sim_node_boot(node);
    }
    sim_client_init(world);
    sim_push(world, 1, &(struct sim_event){ .kind = EV_NEMESIS });
    sim_push(world, 1, &(struct sim_event){ .kind = EV_REAP });
}

static void close_world(struct sim_world *world)
{
    for (uint32_t i = 1; i <= world->options.n_nodes; i++) {
        sim_node_free(&world->node[i]);
    }
    while (world->n_heap > 0) {
        struct sim_event event = pop(world);

        buf_unref(event.data);
    }
    sim_client_free(world);
    sim_check_free(world);
    sim_snapshots_free(world);
    free(world->heap);
}

void sim_run(const struct sim_options *options, struct sim_result *ret_result)
{
    struct sim_world *world = sim_checked(calloc(1, sizeof *world));

    log_set_level(LOG_WARN);
    memset(ret_result, 0, sizeof *ret_result);
    world->options = *options;
    world->result = ret_result;
    sim_world = world;
    open_world(world);
    run(world);
    if (!sim_is_over(world)) {
        sim_snapshots_check(world);
        sim_check_end(world);
    }
    close_world(world);
    sim_world = NULL;
    free(world);
}
