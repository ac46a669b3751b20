#include "client/meta/meta_reclaim.h"

#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"
#include "proto/stubs.pb-c.h"

#include "client/meta/meta_client_internal.h"

constexpr int RECLAIM_MS = 3000;

/* Send the requests, and add the replies to `*outlook`. Returns the request
 * whose shard has the best object, or NULL if there is none or a shard is
 * emptying objects already. One that cleans without a worth moves slots. */
static Gabion__MakeRoomRequest *send_all(struct meta_client *client,
                                         Gabion__MakeRoomRequest *requests,
                                         size_t n,
                                         struct meta_outlook *outlook)
{
    struct meta_scatter_call shots[SHARDS_MAX] = {};
    Gabion__MakeRoomRequest *best = nullptr;
    uint32_t best_worth = 0;
    bool is_copying = false;

    for (size_t i = 0; i < n; i++) {
        shots[i].call = (struct meta_call){
            .shard = requests[i].shard,
            RPC_CALL(rpc_meta_make_room, &requests[i]),
        };
    }
    meta_call_scatter(&client->caller, shots, n, clock_mono_ms() + RECLAIM_MS);
    for (size_t i = 0; i < n; i++) {
        const Gabion__MakeRoomReply *reply = (const void *)shots[i].reply;

        if (reply == nullptr) {
            int rc = shots[i].rc;

            outlook->has_garbage |= rc == -EBUSY;
            outlook->lacks_shard |=
                (rc == -EBUSY || rc == -ETIMEDOUT || rc == -EHOSTUNREACH) &&
                !client->caller.stopping;
            continue;
        }
        outlook->is_cleaning |= reply->is_cleaning;
        is_copying |= reply->is_cleaning && reply->worth > 0;
        outlook->has_garbage |= reply->has_garbage;
        outlook->working_size = MAX(outlook->working_size,
                                    MIN(reply->working_size, OBJECT_SIZE_MAX));
        if (reply->worth > best_worth) {
            best = &requests[i];
            best_worth = reply->worth;
        }
        protobuf_c_message_free_unpacked(shots[i].reply, nullptr);
    }
    return is_copying ? nullptr : best;
}

struct meta_outlook meta_reclaim(struct meta_client *client,
                                 uint32_t disk_class,
                                 uint64_t wanted)
{
    Gabion__MakeRoomRequest requests[SHARDS_MAX];
    size_t n = meta_client_n_shards(client);
    struct meta_outlook outlook = {};
    Gabion__MakeRoomRequest *best;

    for (size_t i = 0; i < n; i++) {
        requests[i] =
            MAKE_ROOM_REQUEST(.cluster = client->cluster, .shard = (uint32_t)i,
                              .disk_class = disk_class);
    }
    best = send_all(client, requests, n, &outlook);
    if (best != nullptr && wanted > 0) {
        best->wanted = wanted;
        (void)send_all(client, best, 1, &outlook);
    }
    return outlook;
}
