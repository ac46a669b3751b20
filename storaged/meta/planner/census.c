#include "storaged/meta/planner/census.h"

#include <errno.h>
#include <string.h>

#include "cluster/calls/leader_call.h"
#include "cluster/map/cluster_slots.h"
#include "common/clock.h"
#include "proto/stubs.pb-c.h"

constexpr int PORTION_MS = 300;
constexpr int ATTEMPT_MS = 2000;

/* Enough to get past one node that does not reply. */
constexpr int SEARCH_MS = 2500;

constexpr int EXPIRY_MS = 600000;

struct portion {
    struct census *census; /* borrowed */
    struct shard_calls calls;
    Gabion__CensusRequest request;
};

/* shard_round.prepare */
static ProtobufCMessage *prepare(void *context, uint32_t shard)
{
    struct portion *portion = context;
    struct census *census = portion->census;
    const struct census_cursor *cursor = &census->cursors[shard];
    Gabion__CensusRequest *request = &portion->request;

    *request = CENSUS_REQUEST(.cluster = portion->calls.map->id, .shard = shard,
                              .table = cursor->table, .from = cursor->from,
                              .width_max = census->width_max,
                              .disk_class = census->disk_class);
    if (census->width_max == 0) {
        request->realms = (ProtobufCBinaryData){ sizeof census->unused.bits,
                                                 census->unused.bits };
    }
    return cursor->has_ended ? nullptr : &request->base;
}

static void take_reply(struct census *census,
                       size_t shard,
                       const Gabion__CensusReply *reply)
{
    census->cursors[shard] =
        (struct census_cursor){ reply->table, reply->from, reply->end };
    for (size_t i = 0; i < sizeof census->unused.bits; i++) {
        census->unused.bits[i] &=
            i < reply->realms.len ? reply->realms.data[i] : 0;
    }
    if (reply->policy != 0) {
        census->policy = reply->policy;
        census->ino = reply->ino;
    }
}

static int run_round(struct portion *portion, struct errmsg *msg)
{
    const struct shard_round round = {
        .method = &rpc_meta_census,
        .attempt_ms = ATTEMPT_MS,
        .search_ms = SEARCH_MS,
        .prepare = prepare,
        .context = portion,
    };
    struct census *census = portion->census;
    bool has_ended = true;

    shard_calls_run(&portion->calls, &round);
    if (shard_calls_check(&portion->calls, 0, msg) != 0) {
        return -EAGAIN;
    }
    for (size_t i = 0; i < portion->calls.map->n_shards; i++) {
        if (!census->cursors[i].has_ended) {
            take_reply(
                census, i,
                (const Gabion__CensusReply *)portion->calls.results[i].reply);
        }
        has_ended = has_ended && census->cursors[i].has_ended;
    }
    return has_ended || census->policy != 0 ? 0 : -EINPROGRESS;
}

int census_continue(struct census *census,
                    struct rpc_client *rpc,
                    const struct cluster_map *map,
                    struct errmsg *msg)
{
    struct portion portion = { .census = census,
                               .calls = { .rpc = rpc, .map = map } };
    int64_t now_ms = clock_mono_ms();
    int rc;

    if (map->n_moves > 0) {
        errmsg_set(msg, CLUSTER_SLOTS_MOVING);
        return -EAGAIN;
    }
    if (now_ms >= census->expires_ms ||
        map->slots_version != census->slots_version) {
        memset(census->cursors, 0, sizeof census->cursors);
        census->slots_version = map->slots_version;
        census->policy = 0;
    }
    do {
        rc = run_round(&portion, msg);
    } while (rc == -EINPROGRESS && clock_mono_ms() < now_ms + PORTION_MS);
    shard_calls_close(&portion.calls);
    census->expires_ms = rc == 0 ? 0 : now_ms + EXPIRY_MS;
    if (rc == -EINPROGRESS) {
        errmsg_set(msg, "the search of the metadata is not finished: run the "
                        "command again to continue it");
    }
    return rc;
}
