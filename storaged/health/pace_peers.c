#include "storaged/health/pace_peers.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/rpc/path/path_watch.h"
#include "common/rpc_address.h"
#include "common/sorted.h"
#include "proto/services.pb-c.h"

constexpr int DISK_QUERY_MS = 500;
constexpr int LINK_QUERY_MS = 3000; /* it may queue behind much data */
constexpr int ECHO_MS = 1200;

/* A link fails its test after so many slow echoes, over at least this time. */
constexpr unsigned TEST_ECHOES = 3;
constexpr int TEST_MS = 1800;

/* In /proc/net/dev; the received ones are first. */
constexpr int SENT_BYTES_FIELD = 8;

/* ----------------------------------------------------------------- choosing */

/* Where another node is, in the order of preference. */
enum location {
    OWN_ZONE,
    OTHER_ZONE,
    OWN_HOST
};

static enum location locate(const struct cluster_node *node,
                            const struct cluster_node *own)
{
    if (rpc_address_is_loopback(node->address) ||
        rpc_address_host_key(node->address) ==
            rpc_address_host_key(own->address)) {
        return OWN_HOST;
    }
    return node->zone == own->zone ? OWN_ZONE : OTHER_ZONE;
}

static bool is_new_host(const struct pace_peers *peers, const char *address)
{
    uint64_t host = rpc_address_host_key(address);

    for (size_t i = 0; i < peers->n; i++) {
        if (rpc_address_host_key(rpc_peer_address(peers->list[i])) == host) {
            return false;
        }
    }
    return true;
}

static void consider(struct pace_peers *peers, const struct cluster_node *node)
{
    bool is_sound;
    struct rpc_peer *peer = path_watch_find(peers->rpc, node->id, &is_sound);

    if (is_sound && !node->is_dead &&
        (!peers->is_for_link || is_new_host(peers, node->address))) {
        uint32_t us = path_watch_distance_us(peers->rpc, node->id);

        peers->list[peers->n++] = peer;
        if (us != 0 && (peers->distance_us == 0 || us < peers->distance_us)) {
            peers->distance_us = us;
        }
    }
}

void pace_peers_choose(struct pace_peers *peers,
                       const struct cluster_map *map,
                       uint32_t self)
{
    const struct cluster_node *own = cluster_map_node(map, self);
    size_t n = map->n_nodes;

    peers->n = 0;
    if (own == nullptr ||
        rpc_client_node(peers->rpc, self, own->address, &peers->self) != 0) {
        return;
    }
    for (unsigned pass = OWN_ZONE; pass <= OWN_HOST; pass++) {
        if (pass == OWN_HOST && (peers->is_for_link || peers->n > 0)) {
            break;
        }
        for (size_t i = 1; i < n && peers->n < PACE_PEERS_MAX; i++) {
            size_t distance = i % 2 != 0 ? (i + 1) / 2 : n - i / 2;
            const struct cluster_node *node =
                &map->nodes[((size_t)(own - map->nodes) + distance) % n];

            /* A hard disk is not slow just because SSDs are faster. */
            if (locate(node, own) == pass &&
                (peers->is_for_link || node->disk_class == own->disk_class)) {
                consider(peers, node);
            }
        }
    }
}

/* ------------------------------------------------------------------ figures */

static struct rpc_call prepare(const Gabion__GaugeRequest *request,
                               int64_t timeout_ms)
{
    return (struct rpc_call){ RPC_CALL(rpc_block_gauge, request),
                              .deadline_ms = clock_mono_ms() + timeout_ms };
}

double pace_peers_median(const struct pace_peers *peers)
{
    struct rpc_queue *queue = rpc_client_thread_queue(peers->rpc);
    size_t n_calls = queue != nullptr ? peers->n : 0;
    struct rpc_call calls[PACE_PEERS_MAX];
    double figures[PACE_PEERS_MAX];
    size_t n = 0;

    for (size_t i = 0; i < n_calls; i++) {
        calls[i] = prepare(&peers->request,
                           peers->is_for_link ? LINK_QUERY_MS : DISK_QUERY_MS);
        rpc_call_start(queue, peers->list[i], &calls[i]);
    }
    for (size_t i = 0; i < n_calls; i++) {
        const Gabion__GaugeReply *reply;

        while (!calls[i].is_finished) {
            (void)rpc_queue_wait(queue, INT64_MAX);
        }
        reply = (const void *)calls[i].reply;
        if (calls[i].rc == 0 && reply->error == 0) {
            figures[n] = peers->is_for_link ? reply->echo_ms : reply->slowness;
            n += figures[n] >= 0;
        }
        rpc_call_clear(&calls[i]);
    }
    SORT(figures, n, by_double);
    return n > 0 ? figures[n / 2] : PACE_UNKNOWN;
}

/* ------------------------------------------------------------------- echoes */

/* The bytes that all interfaces but the loopback have received and sent. */
static double count_traffic(void)
{
    FILE *file = fopen("/proc/self/net/dev", "re");
    char line[512];
    double bytes = 0;

    if (file == nullptr) {
        return 0;
    }
    while (fgets(line, sizeof line, file) != nullptr) {
        char *next =
            strstr(line, " lo:") == nullptr ? strchr(line, ':') : nullptr;

        for (int i = 0;
             next != nullptr && *next != '\0' && i <= SENT_BYTES_FIELD; i++) {
            double number = (double)strtoull(next + 1, &next, 10);

            bytes += i == 0 || i == SENT_BYTES_FIELD ? number : 0;
        }
    }
    (void)fclose(file);
    return bytes;
}

/* Returns PACE_UNKNOWN if the call fails before its deadline. */
static double time_echo(const struct pace_peers *peers,
                        struct rpc_peer *peer,
                        struct buf *ballast,
                        bool is_first)
{
    Gabion__GaugeRequest request = peers->request;
    struct rpc_call call = prepare(&request, ECHO_MS);
    int64_t begin_ns = clock_mono_ns();
    int rc;

    request.echo = true;
    request.wants_link &= !is_first && peer != peers->self;
    call.lane = RPC_DATA;
    call.payload = ballast;
    call.payload_size = PACE_ECHO_SIZE;
    rc = rpc_call_sync(peers->rpc, peer, &call);
    rpc_call_clear(&call);
    return rc == 0 || rc == -ETIMEDOUT
               ? (double)(clock_mono_ns() - begin_ns) / 1e6
               : PACE_UNKNOWN;
}

struct link_sample pace_peers_test_link(const struct pace_peers *peers,
                                        struct buf *ballast)
{
    struct link_sample sample = { PACE_UNKNOWN, 0, PACE_UNKNOWN, 0,
                                  peers->distance_us / 1e3 };
    int64_t begin_ms = clock_mono_ms();
    double bytes = peers->n > 0 ? count_traffic() : 0;
    size_t n = 0;

    for (size_t i = 0; n < TEST_ECHOES || clock_mono_ms() < begin_ms + TEST_MS;
         i++) {
        double took_ms;

        if (peers->n == 0 || i >= peers->n * (n + 1)) {
            sample.echo_ms = PACE_UNKNOWN;
            return sample;
        }
        took_ms = time_echo(peers, peers->list[i % peers->n], ballast, n == 0);
        if (took_ms < 0) {
            continue;
        }
        sample.echo_ms = n++ == 0 ? took_ms : MIN(sample.echo_ms, took_ms);
        if (!pace_rules_is_echo_poor(&sample)) {
            return sample;
        }
        sample.local_ms += time_echo(peers, peers->self, ballast, false);
    }
    sample.local_ms /= (double)n;
    sample.bytes_per_ms =
        (count_traffic() - bytes) / (double)(clock_mono_ms() - begin_ms);
    return sample;
}
