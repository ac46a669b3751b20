/* The holds of commands that read snapshots. They are in the catalog, so they
 * outlast a change of leaders, and they expire, because a command can be
 * killed. */
#include <errno.h>
#include <inttypes.h>

#include "cluster/snapshot/snapshot_rules.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

constexpr unsigned READERS_MAX = 128; /* of one snapshot */
constexpr unsigned HOLD_S_MAX = 600; /* no command can release another's hold */

static bool has_reader(const Gabion__Snapshot *snapshot, uint64_t id)
{
    for (size_t i = 0; i < snapshot->n_reader; i++) {
        if (snapshot->reader[i]->id == id) {
            return true;
        }
    }
    return false;
}

/* Add or replace the reader, and drop those that have expired. In a full list,
 * it displaces the one that was renewed first. */
static int put_reader(struct catalog *catalog,
                      Gabion__Snapshot snapshot,
                      Gabion__SnapshotReader *reader)
{
    Gabion__SnapshotReader *readers[READERS_MAX];
    size_t n = 0;

    if (snapshot_reader_holds(reader, reader->renewed_ms, true)) {
        readers[n++] = reader;
    }
    for (size_t i = 0; i < snapshot.n_reader && n < READERS_MAX; i++) {
        if (snapshot.reader[i]->id != reader->id &&
            snapshot_reader_holds(snapshot.reader[i], reader->renewed_ms,
                                  true)) {
            readers[n++] = snapshot.reader[i];
        }
    }
    snapshot.reader = readers;
    snapshot.n_reader = n;
    return catalog_put(catalog, &snapshot);
}

int snapshot_readers_set(struct snapshotter *snapshotter,
                         const Gabion__ChangeSnapshotRequest *request,
                         struct errmsg *msg)
{
    struct catalog *catalog = &snapshotter->catalog;
    bool is_found = request->number == 0;
    Gabion__SnapshotReader reader;
    int rc;

    if (request->reader == nullptr || request->reader->hold_s > HOLD_S_MAX) {
        return -EINVAL;
    }
    reader = *request->reader;
    reader.base.n_unknown_fields = 0;
    reader.renewed_ms = snapshotter_now_ms(snapshotter);
    rc = snapshot_check_name("reader", reader.command, msg);
    for (size_t i = 0; rc == 0 && i < catalog->list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = catalog->list->snapshot[i];

        is_found |= snapshot->number == request->number;
        if (snapshot->number == request->number ||
            has_reader(snapshot, reader.id)) {
            rc = put_reader(catalog, *snapshot, &reader);
        }
    }
    if (rc == 0 && !is_found) {
        errmsg_set(msg, "the snapshot has been deleted");
        rc = -ENOENT;
    }
    return rc;
}

int snapshot_readers_check(const struct snapshotter *snapshotter,
                           const Gabion__Snapshot *snapshot,
                           bool is_by_schedule,
                           struct errmsg *msg)
{
    for (size_t i = 0; i < snapshot->n_reader; i++) {
        const Gabion__SnapshotReader *reader = snapshot->reader[i];

        if (snapshot_reader_holds(reader, snapshotter_now_ms(snapshotter),
                                  is_by_schedule)) {
            errmsg_set(msg,
                       "snapshot '%s' is held by a %s: wait until that ends, "
                       "or for %" PRIu32 " s if it was killed",
                       snapshot->name, reader->command, reader->hold_s);
            return -EPERM;
        }
    }
    return 0;
}
