/* The calls of meta_client.h that go to many shards at once: inode counts and
 * heartbeats. */
#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "proto/ino.h"

#include "client/meta/meta_client_internal.h"
#include "client/meta/node_heartbeat.h"

#define STATS_MS 2000 /* df(1) does not wait for longer */

/* Returns the first error. */
static int count_shards(struct meta_client *client,
                        uint32_t first,
                        size_t n,
                        int64_t deadline_ms,
                        uint64_t *ret_counts)
{
    Gabion__ShardStatsRequest requests[SHARDS_MAX];
    struct meta_scatter_call shots[SHARDS_MAX];
    int rc = 0;

    memset(shots, 0, n * sizeof shots[0]);
    for (size_t i = 0; i < n; i++) {
        gabion__shard_stats_request__init(&requests[i]);
        requests[i].cluster = client->cluster;
        requests[i].shard = first + (uint32_t)i;
        shots[i].call.shard = requests[i].shard;
        shots[i].call.method = "/gabion.Meta/ShardStats";
        shots[i].call.request = &requests[i].base;
        shots[i].call.reply_type = &gabion__shard_stats_reply__descriptor;
    }
    meta_call_scatter(&client->caller, shots, n, deadline_ms);
    for (size_t i = 0; i < n; i++) {
        rc = rc == 0 ? shots[i].rc : rc;
        ret_counts[i] = META_COUNT_UNKNOWN;
        if (shots[i].reply != NULL) {
            ret_counts[i] =
                ((Gabion__ShardStatsReply *)shots[i].reply)->n_inodes;
            protobuf_c_message_free_unpacked(shots[i].reply, NULL);
        }
    }
    return rc;
}

void meta_client_count_shards(struct meta_client *client,
                              uint32_t first,
                              size_t n,
                              int64_t deadline_ms,
                              uint64_t *ret_counts)
{
    (void)count_shards(client, first, n, deadline_ms, ret_counts);
}

int meta_client_count_inodes(struct meta_client *client, uint64_t *ret_n)
{
    size_t n = meta_client_n_shards(client);
    uint64_t counts[SHARDS_MAX];
    int rc = count_shards(client, 0, n, clock_mono_ms() + STATS_MS, counts);

    *ret_n = 0;
    for (size_t i = 0; i < n; i++) {
        *ret_n += counts[i] != META_COUNT_UNKNOWN ? counts[i] : 0;
    }
    return rc;
}

/* Send the heartbeats whose `rc` is -EAGAIN, each in an RPC of its own. */
static void send_singly(struct meta_client *client,
                        struct meta_heartbeat *beats,
                        size_t n,
                        int64_t deadline_ms)
{
    struct meta_scatter_call shots[SHARDS_MAX];
    struct meta_heartbeat *left[SHARDS_MAX];
    size_t n_left = 0;

    for (size_t i = 0; i < n; i++) {
        if (beats[i].rc == -EAGAIN) {
            left[n_left] = &beats[i];
            shots[n_left++] = (struct meta_scatter_call){
                .call = { .shard = beats[i].request.shard,
                          .method = "/gabion.Meta/Heartbeat",
                          .request = &beats[i].request.base,
                          .reply_type = &gabion__heartbeat_reply__descriptor },
            };
        }
    }
    if (n_left > 0) {
        meta_call_scatter(&client->caller, shots, n_left, deadline_ms);
    }
    for (size_t i = 0; i < n_left; i++) {
        left[i]->rc = shots[i].rc;
        left[i]->reply = (Gabion__HeartbeatReply *)shots[i].reply;
    }
}

void meta_client_heartbeat(struct meta_client *client,
                           struct meta_heartbeat *beats,
                           size_t n,
                           int64_t deadline_ms)
{
    bool may_combine = n > 1;

    for (size_t i = 0; i < n; i++) {
        beats[i].request.cluster = client->cluster;
        beats[i].rc = -EAGAIN;
        may_combine = may_combine && beats[i].may_combine;
    }
    if (may_combine) {
        node_heartbeat_send(&client->caller, beats, n, deadline_ms);
    }
    send_singly(client, beats, n, deadline_ms);
}
