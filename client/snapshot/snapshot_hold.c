/* Keeps schedules from deleting the snapshots in which files are open. A worker
 * renews a SnapshotReader for each, so the holds of a dead mount expire. */
#include <assert.h>

#include "common/array.h"
#include "common/clock.h"
#include "proto/stubs.pb-c.h"

#include "client/snapshot/snapshot_impl.h"

constexpr int TICK_MS = 1000; /* a shorter use gets no hold */
constexpr int IDLE_MS = 5000; /* before a hold ends */
constexpr int RENEW_MS = 30000;
constexpr unsigned KEEP_S = 120;

/* A forgotten process must not keep a snapshot's space for ever. */
constexpr int64_t HOLD_MS_MAX = 86400 * INT64_C(1000);

/* Only the worker removes one. */
struct snapshot_hold {
    uint64_t snapshot REBUILT;
    size_t n_open REBUILT;
    int64_t began_ms REBUILT;
    int64_t closed_ms REBUILT;
    int64_t renew_ms REBUILT; /* 0: the cluster has no hold yet */
};

/* A `keep_s` of 0 ends the hold. Returns false if that is worth a retry. */
static bool set_reader(struct client *client,
                       uint64_t snapshot,
                       uint32_t keep_s)
{
    Gabion__SnapshotReader reader;
    char command[] = "read";
    int rc;

    if (client->snapshots->is_hold_denied) {
        return true;
    }
    gabion__snapshot_reader__init(&reader);
    reader.id = hash_u64(session_number(client->session)) + snapshot;
    reader.command = command;
    reader.keep_s = keep_s;
    rc = CALL_CHANGE_SNAPSHOT(meta_to_shard(client->meta, 0), nullptr,
                              .action =
                                  GABION__SNAPSHOT_ACTION__SNAPSHOT_SET_READER,
                              .number = snapshot, .reader = &reader);
    client->snapshots->is_hold_denied = rc == -EACCES;
    return rc == 0 || rc == -ENOENT;
}

/* Renew or remove a hold. The lock is released meanwhile. */
static void update_locked(struct client *client, size_t index)
{
    struct fs_snapshots *all = client->snapshots;
    const struct snapshot_hold hold = all->holds[index];
    int64_t now_ms = clock_mono_ms();
    bool is_held = hold.renew_ms != 0;
    bool ends = hold.n_open == 0 &&
                now_ms >= hold.closed_ms + (is_held ? IDLE_MS : TICK_MS / 2);
    bool is_due = now_ms >= hold.renew_ms &&
                  now_ms >= hold.began_ms + TICK_MS &&
                  now_ms < hold.began_ms + HOLD_MS_MAX;
    bool is_done;

    if (ends) {
        all->holds[index] = all->holds[--all->n_holds];
    }
    if (ends ? !is_held : !is_due) {
        return;
    }
    (void)pthread_mutex_unlock(&all->lock);
    is_done = set_reader(client, hold.snapshot, ends ? 0 : KEEP_S);
    (void)pthread_mutex_lock(&all->lock);
    if (!ends) {
        all->holds[index].renew_ms = now_ms + (is_done ? RENEW_MS : IDLE_MS);
    }
}

static int64_t step(void *context)
{
    struct client *client = context;
    struct fs_snapshots *all = client->snapshots;

    LOCK_GUARD(&all->lock);
    for (size_t i = all->n_holds; i-- > 0;) {
        update_locked(client, i);
    }
    return all->n_holds > 0 ? TICK_MS : WORKER_NO_TIMER;
}

/* Returns `n_holds` if there is none. */
static size_t find_locked(const struct fs_snapshots *all, uint64_t snapshot)
{
    size_t i = 0;

    while (i < all->n_holds && all->holds[i].snapshot != snapshot) {
        i++;
    }
    return i;
}

int fs_snapshot_hold(struct client *client, uint64_t id)
{
    struct fs_snapshots *all = client->snapshots;
    struct snapshot_node node;
    size_t index;
    int rc = snapshot_node_get(client, id, &node);

    LOCK_GUARD(&all->lock);
    if (rc == 0 && !all->has_holder) {
        rc = worker_start(&all->holder, "snapshot-holds", step, client, 0);
        all->has_holder = rc == 0;
    }
    if (rc == 0) {
        rc = ARRAY_GROW(&all->holds, all->n_holds);
    }
    if (rc != 0) {
        return rc;
    }
    index = find_locked(all, node.inode.snapshot);
    if (index == all->n_holds) {
        all->holds[all->n_holds++] =
            (struct snapshot_hold){ .snapshot = node.inode.snapshot,
                                    .began_ms = clock_mono_ms() };
        worker_wake_in(&all->holder, TICK_MS);
    }
    all->holds[index].n_open++;
    return 0;
}

void fs_snapshot_release(struct client *client, uint64_t id)
{
    struct fs_snapshots *all = client->snapshots;
    struct snapshot_node node;
    size_t index;

    if (snapshot_node_get(client, id, &node) != 0) {
        return;
    }
    LOCK_GUARD(&all->lock);
    index = find_locked(all, node.inode.snapshot);
    assert(index < all->n_holds && all->holds[index].n_open > 0);
    all->holds[index].n_open--;
    all->holds[index].closed_ms = clock_mono_ms();
}

void fs_snapshots_stop(struct fs_snapshots *all)
{
    if (all != nullptr) {
        worker_stop(&all->holder);
    }
}
