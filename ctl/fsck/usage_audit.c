#include "ctl/fsck/usage_audit.h"

#include "cluster/usage/usage_client.h"
#include "proto/stubs.pb-c.h"

constexpr int TIMEOUT_MS = 3000;

/* Sums over all shards. */
struct audit {
    uint64_t applied;
    uint64_t balance;
};

/* Returns whether every shard has replied, and has nothing to deliver. */
static bool run_round(struct usage_client *client, struct audit *audit)
{
    bool is_at_rest = true;

    for (uint32_t shard = 0; is_at_rest && shard < client->map->n_shards;
         shard++) {
        Gabion__UsageReply *reply = nullptr;

        if (usage_client_read(client, shard, &USAGE_REQUEST(.audits = true),
                              &reply) != 0) {
            return false;
        }
        is_at_rest = reply->applied != 0;
        audit->applied += reply->applied;
        audit->balance += reply->balance;
        gabion__usage_reply__free_unpacked(reply, nullptr);
    }
    return is_at_rest;
}

bool usage_audit_finds_mismatch(struct rpc_client *rpc,
                                const struct cluster_map *map)
{
    struct usage_client client = { .rpc = rpc,
                                   .map = map,
                                   .timeout_ms = TIMEOUT_MS };
    struct audit first = { 0 };
    struct audit second = { 0 };

    return run_round(&client, &first) && first.balance != 0 &&
           run_round(&client, &second) && second.applied == first.applied;
}
