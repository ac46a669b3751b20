/* Takes one snapshot: every shard begins a new epoch at one point in time, and
 * the snapshot then enters the catalog. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/map/cluster_reuse.h"
#include "cluster/snapshot/cluster_pause.h"
#include "cluster/snapshot/snapshot_client.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "cluster/snapshot/snapshot_series.h"
#include "common/clock.h"
#include "common/log.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

/* While shards or realms are added, or realms move. */
constexpr int ATTEMPTS = 3;

constexpr int DIRECTORY_MS = 10000;

struct taking {
    struct snapshotter *snapshotter; /* borrowed */
    Gabion__Snapshot snapshot;       /* owns only its realms */
    struct realm_place *places;      /* owned */
    struct cluster_pause pause;
    bool is_undo;
    unsigned n_captures; /* each may have left a snapshot in some shards */
};

static int check_catalog(const struct taking *taking, struct errmsg *msg)
{
    const Gabion__ListSnapshotsReply *list = taking->snapshotter->catalog.list;
    const Gabion__Snapshot *snapshot = &taking->snapshot;
    const Gabion__SnapshotSchedule *schedule = snapshot_find_schedule(
        taking->snapshotter->catalog.list, snapshot->directory);
    enum snapshot_rank rank =
        taking->is_undo ? SNAPSHOT_UNDOING : SNAPSHOT_MANUAL;
    int rc = 0;

    if (snapshot_list_find(list, snapshot->directory, snapshot->name) !=
        nullptr) {
        errmsg_set(msg, "snapshot '%s' of %s already exists", snapshot->name,
                   snapshot->path);
        return -EEXIST;
    }
    if (snapshot->is_scheduled && schedule != nullptr && !taking->is_undo) {
        rc = snapshot_series_rank(
            list, schedule, snapshotter_now_ms(taking->snapshotter), &rank);
    }
    return rc != 0 ? rc : snapshot_check_limits(list, rank, msg);
}

/* cluster_pause.prepare: choose a number that no shard has used. */
static int choose_number(struct cluster_pause *pause, struct errmsg *msg)
{
    struct taking *taking = pause->context;
    const Gabion__ListSnapshotsReply *list = taking->snapshotter->catalog.list;
    uint64_t number = taking->snapshot.number + 1;
    int rc;

    shard_lists_read(taking->snapshotter, true);
    rc = shard_calls_check(pause->calls, 0, msg);
    for (size_t i = 0; rc == 0 && i < pause->calls->map->n_shards; i++) {
        const Gabion__ReadHistoryReply *reply =
            (const Gabion__ReadHistoryReply *)pause->calls->results[i].reply;

        number = MAX(number, reply->epoch);
    }
    if (list->n_snapshot > 0) {
        number = MAX(number, list->snapshot[list->n_snapshot - 1]->number + 1);
    }
    taking->snapshot.number = number;
    return rc;
}

/* cluster_pause.capture. A lock follows later, because the attempt may fail. */
static int begin_epochs(struct cluster_pause *pause, struct errmsg *msg)
{
    struct taking *taking = pause->context;
    Gabion__ChangeHistory change = GABION__CHANGE_HISTORY__INIT;
    Gabion__ShardSnapshot listed = GABION__SHARD_SNAPSHOT__INIT;
    Gabion__ChangeHistory *changes = &change;
    Gabion__ChangeHistoryRequest request =
        CHANGE_HISTORY_REQUEST(.n_change = 1, .change = &changes,
                               .pause = pause->id, .is_undo = taking->is_undo);
    struct shard_round round = shard_lists_round();

    listed.number = taking->snapshot.number;
    listed.n_realm = taking->snapshot.n_realm;
    listed.realm = taking->snapshot.realm;
    change.action = GABION__HISTORY_ACTION__HISTORY_BEGIN_EPOCH;
    change.snapshot = &listed;
    round.request = &request.base;
    taking->n_captures++;
    shard_calls_run(pause->calls, &round);
    return shard_calls_check(pause->calls, 0, msg);
}

/* All that the cluster has ever had, so that a removal hides no addition. */
static size_t count_shards_and_realms(const struct cluster_map *map)
{
    size_t n = map->n_shards + cluster_reuse_count(map);

    for (size_t i = 0; i < map->n_clients; i++) {
        n += map->clients[i].confines.number != 0;
    }
    return n;
}

/* Errors: -EAGAIN a shard or realm has been added or a realm has moved, and may
 * have been missed. No move can fail the last attempt. */
static int capture(struct taking *taking, bool is_last, struct errmsg *msg)
{
    struct snapshotter *snapshotter = taking->snapshotter;
    size_t n_before = count_shards_and_realms(snapshotter->map);
    int rc;

    free(taking->snapshot.realm);
    rc = snapshot_realms_find(snapshotter, &taking->snapshot, taking->places,
                              is_last);
    if (rc == 0) {
        rc = check_catalog(taking, msg);
    }
    if (rc == 0) {
        rc = cluster_pause_run(&taking->pause, msg);
    }
    if (rc == 0) {
        rc = snapshotter_load_map(snapshotter);
    }
    if (rc == 0 && count_shards_and_realms(snapshotter->map) != n_before) {
        errmsg_set(msg, "shards or volumes keep being added: try again");
        rc = -EAGAIN;
    }
    if (rc == 0 && !snapshot_realms_confirm(snapshotter, &taking->snapshot,
                                            taking->places)) {
        rc = -EAGAIN;
    }
    return rc;
}

static int check_directory(const struct taking *taking, struct errmsg *msg)
{
    const Gabion__Snapshot *snapshot = &taking->snapshot;
    uint64_t parent;
    int rc = snapshot_read_parent(taking->snapshotter, snapshot->directory,
                                  snapshot->number,
                                  clock_mono_ms() + DIRECTORY_MS, &parent);

    if (rc != 0) {
        errmsg_set(
            msg, "%s",
            rc == -ENOENT ? SNAPSHOT_DIRECTORY_REMOVED
            : rc == -EHOSTUNREACH
                ? "the directory's shard has no leader: see gabion status"
                : err_text(rc));
    }
    return rc;
}

static int publish(struct taking *taking, uint32_t lock_s, struct errmsg *msg)
{
    struct catalog *catalog = &taking->snapshotter->catalog;
    Gabion__Snapshot snapshot = taking->snapshot;
    struct snapshot_text name;
    int rc = lock_s != 0 ? snapshotter_lock_end(taking->snapshotter, lock_s,
                                                &snapshot.locked_until_ms, msg)
                         : 0;

    snapshot.created_ms = taking->pause.taken_ns / 1000000;
    snapshot.pause_ms = taking->pause.length_ms;
    snapshot.late_session = taking->pause.late;
    snapshot.n_late_session = taking->pause.n_late;
    /* Programs parse these names, so a later second takes the place of a
     * suffix. */
    for (int64_t time_ms = snapshot.created_ms; snapshot.name[0] == '\0';
         time_ms += 1000) {
        name = snapshot_time_name(snapshot.is_scheduled ? "auto" : "manual",
                                  time_ms);
        if (snapshot_list_find(catalog->list, snapshot.directory, name.text) ==
            nullptr) {
            snapshot.name = name.text;
        }
    }
    if (rc == 0) {
        rc = catalog_put(catalog, &snapshot);
    }
    if (rc == 0) {
        log_info("snapshot taken number=%" PRIu64
                 " name=\"%s\" pause_ms=%" PRIu32 " late_mounts=%zu",
                 snapshot.number, snapshot.name, snapshot.pause_ms,
                 snapshot.n_late_session);
    }
    return rc;
}

static int take(struct taking *taking, uint32_t lock_s, struct errmsg *msg)
{
    int rc = -EAGAIN;

    for (int i = 0; i < ATTEMPTS && rc == -EAGAIN; i++) {
        rc = capture(taking, i == ATTEMPTS - 1, msg);
    }
    if (rc == 0) {
        rc = check_directory(taking, msg);
    }
    if (rc == 0) {
        rc = snapshot_nodes_sync(taking->snapshotter, msg);
    }
    return rc != 0 ? rc : publish(taking, lock_s, msg);
}

int snapshot_take(struct snapshotter *snapshotter,
                  const Gabion__Snapshot *wanted,
                  uint32_t lock_s,
                  bool is_undo,
                  struct errmsg *msg)
{
    struct taking taking = {
        .snapshotter = snapshotter,
        .snapshot = *wanted,
        .places = calloc(MAP_CLIENTS_MAX + 1, sizeof *taking.places),
        .is_undo = is_undo,
        .pause = { .calls = &snapshotter->calls,
                   .prepare = choose_number,
                   .capture = begin_epochs,
                   .context = &taking },
    };
    int rc =
        taking.places != nullptr ? snapshotter_load_map(snapshotter) : -ENOMEM;

    if (rc == 0 && !is_undo) {
        rc = snapshot_nodes_check_space(snapshotter, msg);
    }
    if (rc == 0 && snapshotter->catalog.list->version == 0) {
        rc = catalog_fence(&snapshotter->catalog); /* later leaders clean up */
    }
    if (rc == 0) {
        taking.snapshot.has_locks = wanted->origin == 0 || wanted->has_locks;
        taking.snapshot.numbers_locks = true;
        rc = take(&taking, lock_s, msg);
    }
    if (taking.n_captures > (rc == 0 && lock_s == 0 ? 1u : 0u)) {
        atomic_store(&snapshotter->may_differ, true);
    }
    free(taking.snapshot.realm);
    free(taking.places);
    return rc;
}
