#include "ctl/status/status.h"

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "ctl/status/status_clocks.h"
#include "ctl/status/status_links.h"

constexpr int RETRY_MS = 100; /* between queries during an election */

int status_collect(struct rpc_client *rpc,
                   struct cluster_map *map,
                   int64_t deadline_ms,
                   struct cluster_status *ret_status)
{
    int rc = status_query(rpc, map, deadline_ms, ret_status);

    if (rc == 0) {
        status_clocks_adopt(ret_status);
    }
    return rc;
}

static bool has_election(const struct cluster_status *status)
{
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        if (shard->leader == nullptr && shard->n_up > shard->n_replicas / 2) {
            return true;
        }
        /* After a start or an election this lasts only for a moment. */
        for (size_t j = 0; shard->leader != nullptr && j < shard->n_replicas;
             j++) {
            if (shard->replicas[j].is_catching_up) {
                return true;
            }
        }
    }
    return false;
}

/* A faulty link of this machine must not make a node look down. */
static int collect_with_relays(struct rpc_client *rpc,
                               struct cluster_map *map,
                               int64_t timeout_ms,
                               struct cluster_status *ret_status)
{
    int rc = status_collect(rpc, map, clock_mono_ms() + timeout_ms, ret_status);

    if (rc != 0 || !status_links_await_relays(ret_status, rpc,
                                              clock_mono_ms() + timeout_ms)) {
        return rc;
    }
    status_clear(ret_status);
    return status_collect(rpc, map, clock_mono_ms() + timeout_ms, ret_status);
}

int status_collect_stable(struct rpc_client *rpc,
                          struct cluster_map *map,
                          int64_t timeout_ms,
                          int64_t patience_ms,
                          struct cluster_status *ret_status)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + patience_ms, RETRY_MS);

    for (;;) {
        int rc = collect_with_relays(rpc, map, timeout_ms, ret_status);

        if (rc != 0 ||
            (!has_election(ret_status) &&
             ret_status->repair.n_unverified == 0) ||
            backoff_wait(&backoff) != 0) {
            return rc;
        }
        status_clear(ret_status);
    }
}

struct mirror_figures status_mirrors(const struct cluster_status *status)
{
    const struct replica_status *leader =
        status->n_shards > 0 ? status->shards[0].leader : nullptr;

    if (leader == nullptr || leader->reply == nullptr) {
        return (struct mirror_figures){ 0 };
    }
    return (struct mirror_figures){ leader->reply->n_mirrors,
                                    leader->reply->n_late_mirrors,
                                    leader->reply->mirror_age_ms };
}
