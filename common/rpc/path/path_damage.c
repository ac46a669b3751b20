#include "common/rpc/path/path_damage.h"

#include <inttypes.h>

#include "common/clock.h"
#include "common/metrics.h"
#include "common/rpc/grpc/rpc_texts.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_peer.h"

constexpr int REPORT_MS = 3600000;

#define METRIC "gabion_link_damaged_messages_total"

size_t path_damage_list(struct rpc_client *client,
                        struct path_report *ret_reports,
                        size_t n_max)
{
    int64_t now_ms = clock_mono_ms();
    size_t n = 0;

    for (const struct rpc_peer *peer = rpc_client_peers(client);
         peer != nullptr && n < n_max; peer = peer->next) {
        if (peer->node != RPC_ANY_NODE && peer->n_damaged > 0 &&
            now_ms < peer->damaged_ms + REPORT_MS) {
            ret_reports[n++] = (struct path_report){ .node = peer->node,
                                                     .fault = PATH_DAMAGE,
                                                     .is_certain = true };
        }
    }
    return n;
}

/* A node that has had several addresses is several peers, but one series. */
static uint64_t count_of(const struct rpc_peer *first,
                         const struct rpc_peer *peer)
{
    bool is_first = false;
    uint64_t n = 0;

    for (const struct rpc_peer *other = first; other != nullptr;
         other = other->next) {
        if (other->node == peer->node && other->n_damaged > 0) {
            is_first = is_first || (n == 0 && other == peer);
            n += other->n_damaged;
        }
    }
    return is_first ? n : 0;
}

void path_damage_write_metrics(struct rpc_client *client, FILE *page)
{
    const struct rpc_peer *first = rpc_client_peers(client);
    char node[16] = "all";
    const struct metric_label label = { "peer", node };
    size_t n_series = 0;

    metric_begin(
        page, METRIC, METRIC_COUNTER,
        "Messages to or from a node that have failed their integrity check");
    for (const struct rpc_peer *peer = first; peer != nullptr;
         peer = peer->next) {
        uint64_t n = peer->n_damaged > 0 ? count_of(first, peer) : 0;

        if (n > 0) {
            (void)snprintf(node, sizeof node, "%" PRIu32, peer->node);
            metric_sample(page, METRIC, &label, 1, (double)n);
            n_series++;
        }
    }
    if (rpc_texts_count_damaged() > 0) {
        (void)snprintf(node, sizeof node, "unknown");
        metric_sample(page, METRIC, &label, 1,
                      (double)rpc_texts_count_damaged());
    } else if (n_series == 0) {
        metric_sample(page, METRIC, &label, 1, 0);
    }
}
