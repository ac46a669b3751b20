/* The catalog of snapshots, as the leader of shard 0 reads and changes it. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "proto/snapshot.pb-c.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/state/cluster_view.h"

/* A copy of one version. Set `shard`, and release it with catalog_close(). */
struct catalog {
    struct shard *shard;              /* borrowed */
    Gabion__ListSnapshotsReply *list; /* owned: all snapshots and schedules */
};

/* Replace the copy by the replica's current version.
 * Errors: -EREMCHG, -EIO, -EBADMSG, -ENOMEM */
MUST_CHECK int catalog_load(struct catalog *catalog);

void catalog_close(struct catalog *catalog);

/* Borrowed until it or the copy is replaced, or NULL. */
Gabion__Snapshot *catalog_find(const struct catalog *catalog, uint64_t id);

/* Change the catalog and the copy, unless they differ. Other snapshots and
 * schedules keep their addresses. A full disk refuses no change.
 *
 * Errors: -EREMCHG another replica leads or has led, and the change may or may
 * not have been made; -ECANCELED; those of catalog_load() */
MUST_CHECK int catalog_put(struct catalog *catalog,
                           const Gabion__Snapshot *snapshot);
MUST_CHECK int catalog_put_schedule(struct catalog *catalog,
                                    const Gabion__SnapshotSchedule *schedule);
MUST_CHECK int catalog_remove(struct catalog *catalog,
                              bool is_schedule,
                              uint64_t key);
MUST_CHECK int catalog_put_backup(struct catalog *catalog,
                                  Gabion__BackupJob job);
MUST_CHECK int catalog_remove_backup(struct catalog *catalog, uint64_t key);

/* Only raise the version, so that no change based on an older copy can follow.
 * This replaces the copy. Errors: those of catalog_put() */
MUST_CHECK int catalog_fence(struct catalog *catalog);

/* Read a list with the backup jobs and the time, which the caller frees. Any
 * thread. Errors: those of catalog_load() */
MUST_CHECK int catalog_list_backups(struct shard *shard,
                                    Gabion__ListSnapshotsReply **ret_list);

/* Serve and consume a ListSnapshotsRequest. `view` is borrowed until then, and
 * may be NULL if no client is confined. Any thread. */
void catalog_serve_list(struct shard *shard,
                        const struct cluster_view *view,
                        struct rpc_request *rpc);

/* Set the catalog's figures in the statistics of a shard. After an error, which
 * is logged, they stay 0. */
void catalog_add_stats(struct meta_reader *reader,
                       Gabion__ShardStatsReply *stats);
