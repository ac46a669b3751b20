/* The parts of the snapshotter. They run on its worker. Their errors are those
 * of ChangeSnapshotReply and of catalog_put(), and are described in `msg`.
 *
 * Invariants:
 * 1. A snapshot enters the catalog only after all shards list it, and only if
 *    the catalog's version is still the one from before the first of them did.
 * 2. A shard drops a snapshot only if the catalog has lacked it at a change of
 *    its version that followed the shard's listing it. So no leader, current or
 *    deposed, drops a snapshot that is or will be in the catalog. What a failed
 *    attempt leaves in the shards has no name, and is dropped like a deleted
 *    snapshot. */
#pragma once

#include <stdatomic.h>

#include "cluster/calls/leader_call.h"
#include "storaged/meta/snapshot/catalog.h"
#include "storaged/meta/snapshot/snapshotter.h"

/* A value of SnapshotSchedule.failure. */
#define SNAPSHOT_DIRECTORY_REMOVED "the directory has been removed"

struct snapshotter {
    struct shard_job job;
    atomic_bool may_differ; /* the shards' lists, from the catalog */

    /* Used by the worker only. */
    struct catalog catalog;
    struct cluster_map *map;  /* counted: that of `calls` */
    struct shard_calls calls; /* remembers the leaders */
    int64_t compare_ms;       /* when to compare the lists in any case */
};

/* Replace `map` by the one in the replica's database. */
MUST_CHECK int snapshotter_load_map(struct snapshotter *snapshotter);

/* The time by which locks and graces end; 0 while the nodes agree on none. */
int64_t snapshotter_expiry_ms(const struct snapshotter *snapshotter);

/* The agreed time or else the local one, because a recovery must also work
 * while the nodes agree on none. */
int64_t snapshotter_now_ms(const struct snapshotter *snapshotter);

/* The end of a lock that begins now. Errors: -ERR_NO_AGREED_TIME */
MUST_CHECK int snapshotter_lock_end(const struct snapshotter *snapshotter,
                                    uint32_t lock_s,
                                    int64_t *ret_until_ms,
                                    struct errmsg *msg);

/* snapshot_change.c: validate and execute a request. */
MUST_CHECK int snapshot_change(struct snapshotter *snapshotter,
                               const Gabion__ChangeSnapshotRequest *request,
                               struct errmsg *msg);

/* If clients may set and release a hold with this name, the prefix of its kind.
 * Otherwise NULL. */
const char *snapshot_open_hold_prefix(const char *name);

/* snapshot_change.c: delete a snapshot that is neither held nor locked. */
MUST_CHECK int snapshot_delete(struct snapshotter *snapshotter,
                               const Gabion__Snapshot *snapshot);

/* snapshot_take.c: take a snapshot with the id, name, directory, path and
 * `is_scheduled` of `wanted`. `is_undo` is as in ChangeSnapshotRequest. */
MUST_CHECK int snapshot_take(struct snapshotter *snapshotter,
                             const Gabion__Snapshot *wanted,
                             uint32_t lock_s,
                             bool is_undo,
                             struct errmsg *msg);

/* snapshot_readers.c: execute SNAPSHOT_SET_READER. */
MUST_CHECK int snapshot_readers_set(
    struct snapshotter *snapshotter,
    const Gabion__ChangeSnapshotRequest *request,
    struct errmsg *msg);

/* snapshot_readers.c: check that no reader prevents the deletion by a schedule
 * or by a command. `msg` may be NULL. Errors: -EPERM */
MUST_CHECK int snapshot_readers_check(const struct snapshotter *snapshotter,
                                      const Gabion__Snapshot *snapshot,
                                      bool is_by_schedule,
                                      struct errmsg *msg);

/* backup_jobs.c: execute SNAPSHOT_REPORT_BACKUP or SNAPSHOT_FORGET_BACKUP. */
MUST_CHECK int backup_jobs_change(struct catalog *catalog,
                                  const Gabion__ChangeSnapshotRequest *request,
                                  struct errmsg *msg);

/* What the attempts at one snapshot know of a realm. It begins as zeros. */
struct realm_place {
    bool is_needed; /* an attempt may have missed it, so later ones cover it */
    uint64_t
        root; /* 0 unless this attempt has found it outside the directory */
    uint64_t parent;    /* of that root; 0: it has no name */
    int64_t arrived_ns; /* of that root, as in Attr */
};

/* snapshot_realms.c: set the realms that a snapshot of its directory must
 * cover. The caller frees `snapshot->realm`. `places` has MAP_CLIENTS_MAX + 1
 * elements, one for each realm. With `covers_all`, no realm within that of the
 * directory is left out. */
MUST_CHECK int snapshot_realms_find(struct snapshotter *snapshotter,
                                    Gabion__Snapshot *snapshot,
                                    struct realm_place *places,
                                    bool covers_all);

/* snapshot_realms.c: whether the realms that were left out are outside the
 * directory in the snapshot, which the shards have now taken. */
bool snapshot_realms_confirm(struct snapshotter *snapshotter,
                             const Gabion__Snapshot *snapshot,
                             struct realm_place *places);

/* snapshot_realms.c: read the parent of a directory in the snapshot `number`,
 * or now if that is 0. Errors: -ENOENT there is no such directory, and
 * `*ret_parent` is set to 0 if its inode remains, as in the trash; others */
MUST_CHECK int snapshot_read_parent(struct snapshotter *snapshotter,
                                    uint64_t directory,
                                    uint64_t number,
                                    int64_t deadline_ms,
                                    uint64_t *ret_parent);

/* snapshot_nodes.c: check that the cluster is not full. */
MUST_CHECK int snapshot_nodes_check_space(struct snapshotter *snapshotter,
                                          struct errmsg *msg);

/* snapshot_nodes.c: make the blocks on the nodes durable, because mounts commit
 * new files before they sync them. */
MUST_CHECK int snapshot_nodes_sync(struct snapshotter *snapshotter,
                                   struct errmsg *msg);

/* shard_lists.c: put each shard's ReadHistoryReply into `calls`. */
void shard_lists_read(struct snapshotter *snapshotter, bool omits_list);

/* shard_lists.c: a round of ChangeHistory calls, without its request. */
struct shard_round shard_lists_round(void);

/* shard_lists.c: have the shards drop the snapshots that the catalog lacks, and
 * adopt its locks. Errors: -EAGAIN some had to, or did not reply */
MUST_CHECK int shard_lists_repair(struct snapshotter *snapshotter);

/* schedule_run.c: end the schedule whose directory was removed first. Errors:
 * also -EDQUOT there is none */
MUST_CHECK int schedule_make_room(struct snapshotter *snapshotter);

/* schedule_run.c: take one snapshot that is due, and delete some that are no
 * longer kept. `*ret_wait_ms` is the time until there is more to do. */
MUST_CHECK int schedule_run(struct snapshotter *snapshotter,
                            int64_t *ret_wait_ms);
