/* Transactions: the coordinators of a node's replicas, and what they ask of
 * each other over the network; as txn_runner.c and meta_service.c have it. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/validate/validate.h"
#include "common/container.h"
#include "storaged/meta/query/meta_read_txn.h"
#include "storaged/meta/txn/txn_internal.h"
#include "storaged/meta/txn/txn_serve.h"
#include "tests/sim/shard/shard_sim_world.h"

#define RETRY_MS 5u /* until a replica shows again that it leads */

static int64_t now_of(const struct sim_replica *replica)
{
    return (int64_t)sim_node_now(replica->node);
}

static void push_own(const struct sim_replica *replica,
                     enum sim_kind kind,
                     uint64_t delay)
{
    struct sim_event event = { .kind = kind,
                               .node = replica->node->number,
                               .life = replica->node->life,
                               .a = replica->number };

    sim_push(replica->node->world, delay, &event);
}

/* Over the network, or on the node itself, where nothing is lost. */
static void pass(const struct sim_replica *from, const struct sim_event *event)
{
    struct sim_node *node = from->node;
    struct sim_event own = *event;

    if (sim_node_dies(node)) {
        return;
    }
    if (event->node != node->number) {
        sim_send(node->world, node->number, event->node, event);
        return;
    }
    own.data = buf_ref(event->data);
    sim_push(node->world, 0, &own);
}

/* -------------------------------------------------------------------- serving
 */

/* A request of a coordinator. */
struct served {
    struct txn_job job;
    struct sim_replica *replica; /* borrowed */
    Gabion__TxnRequest *request; /* owned */
    struct sim_event answer;     /* without its data */
};

static void job_done(struct txn_job *job, const Gabion__TxnReply *reply)
{
    struct served *served = CONTAINER_OF(job, struct served, job);

    served->answer.data = sim_pack(&reply->base);
    pass(served->replica, &served->answer);
    buf_unref(served->answer.data);
    gabion__txn_request__free_unpacked(served->request, NULL);
    free(served);
}

void sim_txn_call(struct sim_node *node, const struct sim_event *event)
{
    struct served *served = sim_checked(calloc(1, sizeof *served));
    uint32_t from = (uint32_t)(event->b >> 32);
    struct errmsg msg = { "" };

    served->request = sim_checked(gabion__txn_request__unpack(
        NULL, event->data->size, event->data->data));
    if (from != node->number &&
        validate_txn_request(served->request, &msg) != 0) {
        sim_violate(node->world, "a coordinator sends nonsense: %s", msg.text);
    }
    if ((node->world->options.coordinator_plants & TXN_PLANT_WHOLE_BATCH) !=
            0 &&
        served->request->body_case == GABION__TXN_REQUEST__BODY_OP &&
        served->request->op->body_case == GABION__OP__BODY_TXN_FINISH) {
        served->request->op->txn_finish->n_ops = TXN_BATCH_OPS_MAX;
    }
    served->replica = &node->replicas[served->request->shard];
    served->answer = (struct sim_event){ .kind = EV_RETURN,
                                         .node = from,
                                         .life = event->c,
                                         .a = event->a,
                                         .b = event->b & UINT32_MAX,
                                         .c = served->request->shard };
    served->job.message = served->request;
    served->job.done = job_done;
    txn_serve(served->replica->shard, &served->job);
}

/* ------------------------------------------------------------ the coordinator
 */

/* The shard's leader has changed, or is silent: who is it now? */
static void look_for_leader(struct sim_replica *replica,
                            uint32_t shard,
                            uint32_t leader)
{
    struct sim_world *world = replica->node->world;

    replica->leaders[shard] =
        leader != 0 ? leader
                    : 1 + (uint32_t)sim_below(world, world->options.n_nodes);
}

/* Planted: a Commit that no log has. */
static bool skips_commit(struct sim_replica *replica,
                         const struct sim_event *call,
                         const Gabion__TxnRequest *request)
{
    struct sim_event event = { .kind = EV_RETURN,
                               .node = replica->node->number,
                               .life = replica->node->life,
                               .a = call->a,
                               .b = replica->number };
    Gabion__OpResult result;
    Gabion__TxnReply reply;

    if ((sim_world->options.plants & SIM_PLANT_NO_COMMIT) == 0 ||
        request->body_case != GABION__TXN_REQUEST__BODY_OP ||
        request->op->body_case != GABION__OP__BODY_TXN_COMMIT) {
        return false;
    }
    gabion__op_result__init(&result);
    gabion__txn_reply__init(&reply);
    reply.result = &result;
    event.data = sim_pack(&reply.base);
    sim_push(sim_world, 0, &event);
    return true;
}

/* Planted: each Prepare comes again when all is over; only tombstones are in
 * its way. */
static void repeat_late(const struct sim_event *call,
                        const Gabion__TxnRequest *request)
{
    struct sim_event twin = *call;

    if ((sim_world->options.plants & SIM_PLANT_NO_TOMBSTONE) != 0 &&
        request->body_case == GABION__TXN_REQUEST__BODY_OP &&
        request->op->body_case == GABION__OP__BODY_TXN_PREPARE) {
        twin.data = buf_ref(call->data);
        sim_push(sim_world, 800, &twin);
    }
}

static void host_call(void *context,
                      uint64_t tag,
                      uint32_t shard,
                      const Gabion__TxnRequest *request)
{
    struct sim_replica *replica = context;
    struct sim_node *node = replica->node;
    struct sim_event event = { .kind = EV_CALL,
                               .node = node->number,
                               .a = tag,
                               .b = (uint64_t)node->number << 32 |
                                    replica->number,
                               .c = node->life };

    if (skips_commit(replica, &event, request)) {
        return;
    }
    if (shard != replica->number) {
        if (replica->leaders[shard] == 0 || sim_one_in(node->world, 10)) {
            look_for_leader(replica, shard, 0);
        }
        event.node = replica->leaders[shard];
    }
    event.data = sim_pack(&request->base);
    repeat_late(&event, request);
    pass(replica, &event);
    buf_unref(event.data);
}

static void host_answer(void *context,
                        void *cookie,
                        int rc,
                        Gabion__OpResult *const *results,
                        size_t n)
{
    (void)context;
    if (cookie != NULL) { /* a planted bug has none */
        sim_host_answer(cookie, rc, results, n);
    }
}

static int host_list(void *context, struct txn_records *ret_records)
{
    const struct sim_replica *replica = context;
    struct meta_reader *reader;
    int rc = shard_reader_take(replica->shard, &reader);

    if (rc == 0) {
        rc = meta_read_txns(reader, ret_records);
        shard_reader_release(replica->shard, reader);
    }
    return rc;
}

static uint32_t host_shard_of(void *context, uint64_t ino)
{
    const struct sim_replica *replica = context;

    return sim_map_shard(replica->node->world, &replica->node->map, ino);
}

static bool host_find_move(void *context, struct txn_move *ret_move)
{
    const struct sim_replica *replica = context;
    const struct sim_map *map = &replica->node->map;

    *ret_move = map->move;
    return map->move.number != 0 && map->from == replica->number;
}

void sim_txn_return(struct sim_node *node, const struct sim_event *event)
{
    struct sim_replica *replica = &node->replicas[event->b];
    Gabion__TxnReply *reply = sim_checked(
        gabion__txn_reply__unpack(NULL, event->data->size, event->data->data));
    int rc = 0;

    if (reply->error == EREMCHG && event->c != replica->number) {
        look_for_leader(replica, (uint32_t)event->c, reply->leader);
        rc = -EREMCHG;
    }
    txn_coordinator_reply(replica->coordinator, now_of(replica), event->a, rc,
                          rc == 0 ? reply : NULL);
    gabion__txn_reply__free_unpacked(reply, NULL);
}

void sim_txn_clock(struct sim_replica *replica)
{
    replica->clock_at = UINT64_MAX;
    txn_coordinator_tick(replica->coordinator, now_of(replica));
}

void sim_txn_watch(struct sim_node *node)
{
    uint64_t now = node->world->now;

    for (uint32_t i = 0; node->is_up && i < node->world->options.n_shards;
         i++) {
        struct sim_replica *replica = &node->replicas[i];
        int64_t due = txn_coordinator_due(replica->coordinator);
        uint64_t delay =
            due > now_of(replica) ? (uint64_t)(due - now_of(replica)) : 0;

        if (due != INT64_MAX && now + delay < replica->clock_at) {
            replica->clock_at = now + delay;
            push_own(replica, EV_CLOCK, delay);
        }
    }
}

/* ----------------------------------------------------------------- leadership
 */

static void begin_ready(struct shard_read *read, int rc)
{
    struct sim_replica *replica = read->context;
    uint64_t term = replica->begin_term;

    replica->begin_term = 0;
    if (replica->node->is_dying || replica->leads == 0) {
        return;
    }
    if (rc != 0 || replica->leads != term) {
        push_own(replica, EV_LEAD, RETRY_MS);
        return;
    }
    txn_coordinator_lead(replica->coordinator, now_of(replica));
}

/* A linearizable read shows that it leads and has applied all there is. */
void sim_txn_begin(struct sim_replica *replica)
{
    if (replica->leads != 0 && replica->begin_term == 0) {
        replica->begin_term = replica->leads;
        replica->begin =
            (struct shard_read){ .ready = begin_ready, .context = replica };
        shard_read(replica->shard, &replica->begin);
    }
}

void sim_txn_led(void *context, bool leads, uint64_t term)
{
    struct sim_replica *replica = context;

    replica->leads = leads ? term : 0;
    txn_coordinator_resign(replica->coordinator);
    if (leads) {
        push_own(replica, EV_LEAD, 0);
    }
}

void sim_txn_open(struct sim_replica *replica)
{
    static struct txn_host host = { .call = host_call,
                                    .answer = host_answer,
                                    .list = host_list,
                                    .shard_of = host_shard_of,
                                    .find_move = host_find_move };

    host.move_rows_max = 2u << sim_world->options.seed / 2 % 4;
    replica->clock_at = UINT64_MAX;
    replica->leads = 0;
    replica->begin_term = 0;
    if (txn_coordinator_new(replica->number, &host, replica,
                            &replica->coordinator) != 0) {
        abort();
    }
}

bool sim_txn_rests(const struct sim_replica *replica)
{
    return replica->coordinator->client_ops == NULL &&
           replica->coordinator->txns == NULL &&
           replica->shard->db->locks.n == 0 &&
           replica->shard->db->n_txns == 0 &&
           !meta_slots_is_moving(replica->shard->db) &&
           sim_world->map.move.number == 0;
}
