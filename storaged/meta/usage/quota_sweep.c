#include "storaged/meta/usage/quota_sweep.h"

#include <errno.h>
#include <inttypes.h>

#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_client.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "cluster/usage/quota.h"
#include "common/clock.h"
#include "common/log.h"

constexpr int SWEEP_MS = 1000;
constexpr unsigned BATCH = 4;

struct sweep {
    struct shard_job *job;                 /* borrowed */
    struct cluster_map *map;               /* counted */
    Gabion__ListSnapshotsReply *snapshots; /* owned; NULL until needed */
    int64_t deadline_ms;
};

/* Whether the inode is known not to exist in a snapshot or, with 0, now. */
static bool is_absent(const struct sweep *sweep,
                      uint64_t ino,
                      uint64_t snapshot)
{
    struct stub_route leader =
        TO_LEADER(sweep->job->host->rpc, sweep->map,
                  .shard = sweep->map->slot_shard[ino_slot(ino)],
                  .deadline_ms = sweep->deadline_ms);

    return CALL_GET_ATTR(leader, nullptr, .ino = ino, .snapshot = snapshot) ==
           -ENOENT;
}

static bool is_successor(const Gabion__Snapshot *snapshot, uint64_t ino)
{
    bool is_found = snapshot->successor == ino;

    for (size_t i = 0; i < snapshot->n_succession && !is_found; i++) {
        is_found = snapshot->succession[i]->successor == ino;
    }
    return is_found;
}

static bool may_return(struct sweep *sweep, uint64_t ino)
{
    const struct snapshot_client client = { .rpc = sweep->job->host->rpc,
                                            .map = sweep->map,
                                            .timeout_ms = SWEEP_MS };
    struct errmsg msg = { "" };

    if (sweep->snapshots == nullptr &&
        snapshot_client_list(&client, false, &sweep->snapshots, &msg) != 0) {
        return true;
    }
    for (size_t i = 0; i < sweep->snapshots->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = sweep->snapshots->snapshot[i];

        if (is_successor(snapshot, ino) ||
            (snapshot_covers(snapshot, ino_realm(ino)) &&
             !is_absent(sweep, ino, snapshot->number))) {
            return true;
        }
    }
    return false;
}

static int end_quota(const struct sweep *sweep, uint64_t ino)
{
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    Gabion__Quota quota = GABION__QUOTA__INIT;

    log_info("ending the quota of a removed directory directory=%" PRIu64, ino);
    quota.id = ino;
    op.action = GABION__USAGE_ACTION__USAGE_SET_QUOTA;
    op.quota = &quota;
    return shard_run_op(sweep->job->shard, GABION__OP__BODY_CHANGE_USAGE, &op);
}

void quota_sweep(struct shard_job *job,
                 const uint64_t *keys,
                 size_t n,
                 uint64_t *last)
{
    struct sweep sweep = { .job = job,
                           .map = shard_job_map(job),
                           .deadline_ms = clock_mono_ms() + SWEEP_MS };
    bool is_full = n >= QUOTAS_MAX;
    size_t n_examined = 0;
    size_t first = 0;

    while (first < n && keys[first] <= *last) {
        first++;
    }
    for (size_t i = 0; i < n && (is_full || n_examined < BATCH) &&
                       clock_mono_ms() < sweep.deadline_ms;
         i++) {
        uint64_t key = keys[(first + i) % n];

        if (!quota_key_is_directory(key)) {
            continue;
        }
        n_examined++;
        *last = key;
        if (is_absent(&sweep, key, 0) &&
            (is_full || !may_return(&sweep, key)) &&
            end_quota(&sweep, key) == 0) {
            is_full = false;
        }
    }
    snapshot_list_free(sweep.snapshots);
    cluster_map_unref(sweep.map);
}
