/* Makes each shard's list of snapshots match the catalog. */
#include <errno.h>

#include "cluster/calls/leader_call.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

constexpr int READ_MS = 1000;
constexpr int CHANGE_MS = 5000;

/* The request for one shard. */
struct repair {
    const struct snapshotter *snapshotter; /* borrowed */
    Gabion__ChangeHistoryRequest request;
    Gabion__ChangeHistory *pointers[SNAPSHOT_CHANGES_MAX];
    Gabion__ChangeHistory changes[SNAPSHOT_CHANGES_MAX];
    Gabion__ShardSnapshot snapshots[SNAPSHOT_CHANGES_MAX];
};

void shard_lists_read(struct snapshotter *snapshotter, bool omits_list)
{
    Gabion__ReadHistoryRequest request =
        READ_HISTORY_REQUEST(.omits_list = omits_list);
    const struct shard_round round = {
        RPC_CALL(rpc_meta_read_history, &request), .attempt_ms = READ_MS,
        .search_ms = READ_MS * 3 / 2
    };

    shard_calls_run(&snapshotter->calls, &round);
}

struct shard_round shard_lists_round(void)
{
    return (struct shard_round){ .method = &rpc_meta_change_history,
                                 .attempt_ms = CHANGE_MS };
}

/* Lock the snapshot or, if `until_ms` is 0, drop it. */
static void add_change(struct repair *repair, uint64_t number, int64_t until_ms)
{
    size_t i = repair->request.n_change++;

    gabion__shard_snapshot__init(&repair->snapshots[i]);
    repair->snapshots[i].number = number;
    repair->snapshots[i].locked_until_ms = until_ms;
    gabion__change_history__init(&repair->changes[i]);
    repair->changes[i].action = until_ms != 0
                                    ? GABION__HISTORY_ACTION__HISTORY_LOCK
                                    : GABION__HISTORY_ACTION__HISTORY_DROP;
    repair->changes[i].snapshot = &repair->snapshots[i];
    repair->pointers[i] = &repair->changes[i];
}

/* Both lists are ascending. A snapshot that only the shard has locked, as after
 * the recovery of shard 0, stays until its lock ends. */
static void compare(struct repair *repair,
                    const Gabion__ReadHistoryReply *history)
{
    const Gabion__ListSnapshotsReply *list = repair->snapshotter->catalog.list;
    int64_t expiry_ms = snapshotter_expiry_ms(repair->snapshotter);
    size_t j = 0;

    for (size_t i = 0; i < history->n_snapshot &&
                       repair->request.n_change < SNAPSHOT_CHANGES_MAX;
         i++) {
        const Gabion__ShardSnapshot *listed = history->snapshot[i];
        bool is_known;

        while (j < list->n_snapshot &&
               list->snapshot[j]->number < listed->number) {
            j++;
        }
        is_known =
            j < list->n_snapshot && list->snapshot[j]->number == listed->number;
        if (!is_known && listed->locked_until_ms <= expiry_ms) {
            add_change(repair, listed->number, 0);
        } else if (is_known && listed->locked_until_ms <
                                   list->snapshot[j]->locked_until_ms) {
            add_change(repair, listed->number,
                       list->snapshot[j]->locked_until_ms);
        }
    }
}

/* shard_round.prepare */
static ProtobufCMessage *prepare(void *context, uint32_t shard)
{
    struct repair *repair = context;
    const struct shard_calls *calls = &repair->snapshotter->calls;

    repair->request = CHANGE_HISTORY_REQUEST(.change = repair->pointers);
    leader_call_address(&repair->request.base, calls->map, shard);
    if (calls->results[shard].rc == 0) {
        compare(repair,
                (const Gabion__ReadHistoryReply *)calls->results[shard].reply);
    }
    return repair->request.n_change > 0 ? &repair->request.base : nullptr;
}

int shard_lists_repair(struct snapshotter *snapshotter)
{
    struct repair repair = { .snapshotter = snapshotter };
    struct shard_round round = shard_lists_round();
    bool differs = false;
    int rc = snapshotter_load_map(snapshotter);

    if (rc != 0) {
        return rc;
    }
    shard_lists_read(snapshotter, false);
    for (uint32_t i = 0; i < snapshotter->map->n_shards && !differs; i++) {
        differs = prepare(&repair, i) != nullptr;
    }
    if (!differs) {
        return shard_calls_check(&snapshotter->calls, 0, nullptr) == 0
                   ? 0
                   : -EAGAIN;
    }
    rc = catalog_fence(&snapshotter->catalog); /* invariant 2 */
    if (rc != 0) {
        return rc;
    }
    round.prepare = prepare;
    round.context = &repair;
    shard_calls_run(&snapshotter->calls, &round);
    return -EAGAIN;
}
