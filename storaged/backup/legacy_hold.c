#include "storaged/backup/legacy_hold.h"

#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/thread/worker.h"
#include "proto/stubs.pb-c.h"

#define HOLD_MS  15000
#define RENEW_MS 3000
#define CALL_MS  2000

struct legacy_hold {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    struct worker worker;
    uint32_t hold_ms; /* to request */
    size_t n_in_flight;
    struct rpc_call calls[]; /* one per replica */
};

/* rpc_call.done */
static void end_call(struct rpc_call *call)
{
    struct legacy_hold *hold = call->context;

    hold->n_in_flight--;
}

static void start_calls(struct legacy_hold *hold,
                        struct rpc_queue *queue,
                        const struct cluster_shard *shard)
{
    Gabion__PauseRequest request =
        PAUSE_REQUEST(.cluster = hold->map->id, .shard = shard->id,
                      .hold_garbage_ms = hold->hold_ms);

    for (size_t i = 0; i < shard->n_replicas; i++) {
        const struct cluster_node *node =
            cluster_map_node(hold->map, shard->replicas[i]);
        struct rpc_call *call = &hold->calls[hold->n_in_flight];
        struct rpc_peer *peer;

        if (node == NULL ||
            rpc_client_node(hold->rpc, node->id, node->address, &peer) != 0) {
            continue;
        }
        *call = (struct rpc_call){ RPC_CALL(rpc_meta_pause, &request),
                                   .lane = RPC_CONTROL,
                                   .deadline_ms = clock_mono_ms() + CALL_MS,
                                   .done = end_call, .context = hold };
        hold->n_in_flight++;
        rpc_call_start(queue, peer, call);
    }
}

/* worker_step */
static int64_t renew(void *context)
{
    struct legacy_hold *hold = context;
    struct rpc_queue *queue = rpc_client_thread_queue(hold->rpc);
    size_t n_calls;

    for (size_t i = 0; queue != NULL && i < hold->map->n_shards; i++) {
        start_calls(hold, queue, &hold->map->shards[i]);
    }
    n_calls = hold->n_in_flight;
    while (hold->n_in_flight > 0) {
        (void)rpc_queue_wait(queue, clock_mono_ms() + CALL_MS);
    }
    for (size_t i = 0; i < n_calls; i++) {
        rpc_call_clear(&hold->calls[i]);
    }
    return RENEW_MS;
}

int legacy_hold_new(struct rpc_client *rpc,
                    const struct cluster_map *map,
                    struct legacy_hold **ret_hold)
{
    struct legacy_hold *hold;
    size_t n_replicas = 0;
    int rc;

    for (size_t i = 0; i < map->n_shards; i++) {
        n_replicas += map->shards[i].n_replicas;
    }
    hold = calloc(1, sizeof *hold + n_replicas * sizeof hold->calls[0]);
    if (hold == NULL) {
        return -ENOMEM;
    }
    hold->rpc = rpc;
    hold->map = map;
    hold->hold_ms = HOLD_MS;
    (void)renew(hold);
    rc = worker_start(&hold->worker, "garbage hold", renew, hold, RENEW_MS);
    if (rc != 0) {
        free(hold);
        return rc;
    }
    *ret_hold = hold;
    return 0;
}

void legacy_hold_free(struct legacy_hold *hold)
{
    if (hold != NULL) {
        worker_stop(&hold->worker);
        hold->hold_ms = 1;
        (void)renew(hold);
        free(hold);
    }
}
