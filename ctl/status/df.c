#include "ctl/status/df.h"

#include <sys/param.h>

#include "cli/output/json.h"
#include "cli/output/usage_text.h"
#include "cluster/health/bottleneck.h"
#include "cluster/map/cluster_space.h"
#include "common/config.h"
#include "common/text/size_text.h"
#include "ctl/status/accounts_print.h"
#include "ctl/status/space_use.h"
#include "ctl/status/status.h"
#include "ctl/status/status_classes.h"

constexpr int STATS_TIMEOUT_MS = 2000;
constexpr int ACCOUNTS_MS = 10000;
constexpr int ELECTION_MS = 3000;

/* The data that only backups need. */
struct kept {
    uint64_t size; /* net of the default policy's parity, like all figures */
    uint64_t left_s;
};

/* Each shard's figures are those of its most advanced replica that replies.
 * They ignore compression, so the sum is limited to `used`. */
static struct kept sum_kept(const struct cluster_status *status, uint64_t used)
{
    const struct objio_policy *policy = &status->map->policy;
    struct kept kept = { 0 };

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct replica_status *best =
            status_newest_replica(&status->shards[i]);

        kept.size += best->kept_size;
        kept.left_s = MAX(kept.left_s, howmany(best->kept_ms, 1000));
    }
    kept.size = MIN(kept.size * policy->k / (policy->k + policy->m), used);
    return kept;
}

static void print_kept(const struct kept *kept, FILE *file)
{
    uint64_t unit_s = kept->left_s > 3600 ? 3600 : 60;
    uint64_t left_s = MIN(roundup(kept->left_s, unit_s), UINT32_MAX);

    if (kept->size > 0 && left_s > 0) {
        (void)fprintf(file,
                      "%s of the used space is kept for a backup, until the "
                      "next one or for %s.\n"
                      "To free it now: gabion backup --release\n",
                      size_text(kept->size).text,
                      config_print_seconds((uint32_t)left_s).text);
    }
}

static void print(uint64_t total, uint64_t available, FILE *file)
{
    uint64_t used = total - available;

    (void)fprintf(file, "%10s %10s %10s %5s\n", "size", "used", "available",
                  "use%");
    (void)fprintf(file, "%10s %10s %10s %5s\n", size_text(total).text,
                  size_text(used).text, size_text(available).text,
                  percent_text((double)used / (double)MAX(total, 1)).text);
}

static int show(struct rpc_client *rpc,
                const struct cluster_status *status,
                bool json,
                FILE *file,
                struct errmsg *msg)
{
    struct cluster_space space = { 0 };
    const struct cluster_map *map = status->map;
    struct errmsg warning;
    struct space_use use;
    struct space_accounts accounts;
    struct kept kept;
    uint64_t total;
    uint64_t available;
    bool has_accounts;
    int rc = cluster_space_query(rpc, map, &space);

    if (rc != 0) {
        errmsg_set(msg, "cannot get the free space of any node: %s",
                   err_text(rc));
        cluster_space_clear(&space);
        return rc;
    }
    cluster_space_sum(&space, &map->policy, &total, &available);
    if (!json && bottleneck_describe(&space, map, &warning)) {
        (void)fprintf(stderr, "warning: %s\n", warning.text);
    }
    cluster_space_clear(&space);
    available = available < total ? available : total;
    kept = sum_kept(status, total - available);
    use = space_use_query(rpc, status);
    has_accounts =
        space_accounts_query(rpc, status, ACCOUNTS_MS, &accounts) == 0;
    if (json) {
        json_t *object = json_pack(
            "{s:o, s:o, s:o, s:o, s:o}", "total", json_uint(total), "used",
            json_uint(total - available), "available", json_uint(available),
            "kept_for_backup", json_uint(kept.size), "kept_for_backup_seconds",
            json_uint(kept.left_s));

        space_use_put(&use, &object);
        status_classes_put(status, &object);
        if (has_accounts) {
            accounts_put(&accounts, &object);
        }
        json_print(object, file);
    } else {
        print(total, available, file);
        print_kept(&kept, file);
        status_classes_print(status, file);
        if (has_accounts) {
            accounts_print(&accounts, file);
        }
        space_use_print(&use, file);
    }
    space_use_close(&use);
    return 0;
}

/* The status comes first, because it paces the connections to many nodes. */
int df_show(struct rpc_client *rpc,
            struct cluster_map *map,
            bool json,
            FILE *file,
            struct errmsg *msg)
{
    struct cluster_status status;
    int rc =
        status_collect_stable(rpc, map, STATS_TIMEOUT_MS, ELECTION_MS, &status);

    if (rc != 0) {
        errmsg_set(msg, "cannot query the shards: %s", err_text(rc));
        return rc;
    }
    rc = show(rpc, &status, json, file, msg);
    status_clear(&status);
    return rc;
}
