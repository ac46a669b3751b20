#include "storaged/meta/snapshot/catalog.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "cluster/snapshot/backup_job.h"
#include "cluster/snapshot/snapshot_client.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/rpc/rpc_caller.h"
#include "storaged/access/access.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/snapshot/rows/catalog_table.h"

constexpr unsigned PAGE_ROWS = 256;

/* ------------------------------------------------------------------ reading */

/* reader_body */
static int read_rows(struct meta_reader *reader,
                     const void *request,
                     void *reply)
{
    const Gabion__ListSnapshotsRequest *page = request;
    int rc = page == nullptr || (page->lists_schedules && page->after == 0)
                 ? catalog_table_read_backups(&reader->sql, reply)
                 : 0;

    if (rc != 0) {
        return rc;
    }
    if (page != nullptr) {
        return catalog_table_read(&reader->sql, page->lists_schedules,
                                  page->after, PAGE_ROWS, reply);
    }
    rc = catalog_table_read(&reader->sql, false, 0, SIZE_MAX, reply);
    return rc != 0 ? rc
                   : catalog_table_read(&reader->sql, true, 0, SIZE_MAX, reply);
}

/* Read a page or, if `page` is NULL, everything. */
static int read_list(struct shard *shard,
                     const Gabion__ListSnapshotsRequest *page,
                     Gabion__ListSnapshotsReply **ret_list)
{
    Gabion__ListSnapshotsReply *list = malloc(sizeof *list);
    struct meta_reader *reader;
    int rc;

    if (list == nullptr) {
        return -ENOMEM;
    }
    gabion__list_snapshots_reply__init(list);
    rc = shard_reader_take(shard, &reader);
    if (rc == 0) {
        rc = reader->db->id.shard == 0
                 ? meta_reader_run(reader, read_rows, nullptr, page, list)
                 : 0;
        shard_reader_release(shard, reader);
    }
    if (rc != 0) {
        snapshot_list_free(list);
        return rc;
    }
    *ret_list = list;
    return 0;
}

static bool is_current(const struct catalog *catalog)
{
    const Gabion__ListSnapshotsRequest empty = { .after = INT64_MAX };
    Gabion__ListSnapshotsReply *page = nullptr;
    bool is_same = catalog->list != nullptr &&
                   read_list(catalog->shard, &empty, &page) == 0 &&
                   page->version == catalog->list->version;

    snapshot_list_free(page);
    return is_same;
}

int catalog_load(struct catalog *catalog)
{
    Gabion__ListSnapshotsReply *old = catalog->list;
    int rc;

    if (is_current(catalog)) {
        return 0;
    }
    rc = read_list(catalog->shard, nullptr, &catalog->list);
    if (rc == 0) {
        snapshot_list_free(old);
    }
    return rc;
}

int catalog_list_backups(struct shard *shard,
                         Gabion__ListSnapshotsReply **ret_list)
{
    const Gabion__ListSnapshotsRequest page = { .lists_schedules = true };
    int rc = read_list(shard, &page, ret_list);

    if (rc == 0) {
        (*ret_list)->now_ms = clock_real_ns() / 1000000;
    }
    return rc;
}

void catalog_close(struct catalog *catalog)
{
    snapshot_list_free(catalog->list);
    catalog->list = nullptr;
}

Gabion__Snapshot *catalog_find(const struct catalog *catalog, uint64_t id)
{
    for (size_t i = 0; i < catalog->list->n_snapshot; i++) {
        if (catalog->list->snapshot[i]->id == id) {
            return catalog->list->snapshot[i];
        }
    }
    return nullptr;
}

void catalog_add_stats(struct meta_reader *reader,
                       Gabion__ShardStatsReply *stats)
{
    if (reader->db->id.shard == 0) {
        (void)catalog_table_count(&reader->sql, clock_real_ns() / 1000000,
                                  stats);
    }
}

/* ----------------------------------------------------------------- changing */

/* `row` may be NULL. */
static int submit(const struct catalog *catalog, Gabion__CatalogRow *row)
{
    Gabion__ChangeCatalog op = GABION__CHANGE_CATALOG__INIT;
    int rc;

    op.version = catalog->list->version;
    op.n_row = row != nullptr;
    op.row = &row;
    rc = shard_run_op(catalog->shard, GABION__OP__BODY_CHANGE_CATALOG, &op);
    return rc == -ESTALE ? -EREMCHG : rc;
}

/* Submit the change, and load the whole catalog again. */
static int change(struct catalog *catalog, Gabion__CatalogRow *row)
{
    uint64_t version = catalog->list->version + 1;
    int rc = submit(catalog, row);

    if (rc == 0) {
        rc = catalog_load(catalog);
    }
    return rc == 0 && catalog->list->version != version ? -EREMCHG : rc;
}

static uint64_t key_at(const Gabion__ListSnapshotsReply *list,
                       bool is_schedule,
                       size_t i)
{
    return is_schedule ? list->schedule[i]->directory
                       : list->snapshot[i]->number;
}

/* Replace the row's entry by `entry`, which the list takes over, or with NULL
 * remove it. The array has room for one more. */
static void replace_entry(Gabion__ListSnapshotsReply *list,
                          const Gabion__CatalogRow *row,
                          void *entry)
{
    void **entries =
        row->is_schedule ? (void **)list->schedule : (void **)list->snapshot;
    size_t *n = row->is_schedule ? &list->n_schedule : &list->n_snapshot;
    size_t i = *n;

    while (i > 0 && key_at(list, row->is_schedule, i - 1) >= row->key) {
        i--;
    }
    if (i < *n && key_at(list, row->is_schedule, i) == row->key) {
        protobuf_c_message_free_unpacked(entries[i], nullptr);
        memmove(&entries[i], &entries[i + 1], (--*n - i) * sizeof entry);
    }
    if (entry != nullptr) {
        memmove(&entries[i + 1], &entries[i], ((*n)++ - i) * sizeof entry);
        memcpy(&entries[i], &entry, sizeof entry);
    }
}

/* Submit the change of a snapshot or schedule, and make it in the copy too. */
static int change_entry(struct catalog *catalog, Gabion__CatalogRow *row)
{
    Gabion__ListSnapshotsReply *list = catalog->list;
    ProtobufCMessage *entry = nullptr;
    int rc = row->is_schedule ? ARRAY_GROW(&list->schedule, list->n_schedule)
                              : ARRAY_GROW(&list->snapshot, list->n_snapshot);

    if (rc == 0 && row->value.len > 0) {
        entry = protobuf_c_message_unpack(
            row->is_schedule ? &gabion__snapshot_schedule__descriptor
                             : &gabion__snapshot__descriptor,
            nullptr, row->value.len, row->value.data);
        rc = entry != nullptr ? 0 : -ENOMEM;
    }
    if (rc == 0) {
        rc = submit(catalog, row);
    }
    if (rc != 0) {
        protobuf_c_message_free_unpacked(entry, nullptr);
        return rc;
    }
    replace_entry(list, row, entry);
    list->version++;
    return 0;
}

static int put(struct catalog *catalog,
               uint64_t key,
               int64_t time_ms,
               const ProtobufCMessage *message)
{
    Gabion__CatalogRow row = GABION__CATALOG_ROW__INIT;
    int rc;

    row.is_schedule =
        message->descriptor == &gabion__snapshot_schedule__descriptor;
    row.is_backup = message->descriptor == &gabion__backup_job__descriptor;
    row.key = key;
    row.time_ms = time_ms;
    row.value.data = malloc(protobuf_c_message_get_packed_size(message));
    if (row.value.data == nullptr) {
        return -ENOMEM;
    }
    row.value.len = protobuf_c_message_pack(message, row.value.data);
    rc = row.is_schedule || message->descriptor == &gabion__snapshot__descriptor
             ? change_entry(catalog, &row)
             : change(catalog, &row);
    free(row.value.data);
    return rc;
}

int catalog_put(struct catalog *catalog, const Gabion__Snapshot *snapshot)
{
    return put(catalog, snapshot->number, snapshot->created_ms,
               &snapshot->base);
}

int catalog_put_schedule(struct catalog *catalog,
                         const Gabion__SnapshotSchedule *schedule)
{
    return put(catalog, schedule->directory,
               snapshot_schedule_deadline(schedule), &schedule->base);
}

int catalog_remove(struct catalog *catalog, bool is_schedule, uint64_t key)
{
    Gabion__CatalogRow row = GABION__CATALOG_ROW__INIT;

    row.is_schedule = is_schedule;
    row.key = key;
    return change_entry(catalog, &row);
}

int catalog_put_backup(struct catalog *catalog, Gabion__BackupJob job)
{
    if (job.added_ms == 0) {
        job.added_ms = clock_real_ns() / 1000000;
    }
    return put(catalog, job.key, job.added_ms, &job.base);
}

int catalog_remove_backup(struct catalog *catalog, uint64_t key)
{
    Gabion__CatalogRow row = GABION__CATALOG_ROW__INIT;

    row.is_backup = true;
    row.key = key;
    return change(catalog, &row);
}

int catalog_fence(struct catalog *catalog)
{
    return change(catalog, nullptr);
}

/* ------------------------------------------------------------------ listing */

/* A request that waits for the leadership check. */
struct listing {
    struct shard_read read;
    struct shard *shard;             /* borrowed */
    const struct cluster_view *view; /* borrowed */
    struct rpc_request *rpc;         /* owned */
};

/* Snapshot.distance: a nearer directory has a longer path. */
static uint32_t distance_of(const Gabion__Snapshot *snapshot)
{
    uint32_t distance = UINT16_MAX;

    for (const char *c = snapshot->path; *c != '\0'; c++) {
        distance -= c[0] == '/' && c[1] != '\0';
    }
    return distance;
}

/* Move the jobs of clients to the front, and return their number. */
static size_t select_client_jobs(Gabion__BackupJob **jobs, size_t n_jobs)
{
    size_t n = 0;

    for (size_t i = 0; i < n_jobs; i++) {
        Gabion__BackupJob *job = jobs[i];

        if (backup_job_is_of_client(job)) {
            jobs[i] = jobs[n];
            jobs[n++] = job;
        }
    }
    return n;
}

static bool is_from_mirror(struct rpc_request *rpc,
                           const struct cluster_map *map)
{
    struct rpc_caller caller;

    return rpc_request_caller(rpc, &caller) == 0 &&
           access_can_mirror(cluster_map_client(map, caller.role.id));
}

/* Reply with what a client that is confined to `root` may see of the page. */
static void reply_confined(const struct listing *listing,
                           const Gabion__ListSnapshotsReply *page,
                           uint64_t root)
{
    struct cluster_map *map = listing->view->map(listing->view->context);
    Gabion__ListSnapshotsReply reply = *page;
    Gabion__Snapshot copies[PAGE_ROWS];
    Gabion__Snapshot *pointers[PAGE_ROWS];

    reply.n_snapshot = 0;
    reply.n_backup = root == META_ROOT_INO
                         ? select_client_jobs(page->backup, page->n_backup)
                         : 0;
    if (page->n_schedule > 0 && !is_from_mirror(listing->rpc, map)) {
        reply.n_schedule = 0;
        reply.next = 0;
    }
    reply.snapshot = pointers;
    for (size_t i = 0; i < page->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = page->snapshot[i];
        bool is_inside = cluster_map_is_within(
            map, ino_realm(snapshot->directory), ino_realm(root));
        /* It may list an earlier realm with the same number. */
        bool is_around = cluster_map_is_within(map, ino_realm(root),
                                               ino_realm(snapshot->directory));

        if (is_inside ||
            (is_around && snapshot_covers(snapshot, ino_realm(root)))) {
            gabion__snapshot__init(&copies[i]);
            copies[i].number = snapshot->number;
            copies[i].id = snapshot->id;
            copies[i].name = snapshot->name;
            copies[i].directory = is_inside ? snapshot->directory : root;
            copies[i].successor = is_inside ? snapshot->successor : 0;
            copies[i].distance = is_inside ? 0 : distance_of(snapshot);
            copies[i].created_ms = snapshot->created_ms;
            if (root == META_ROOT_INO) {
                copies[i].origin = snapshot->origin;
                copies[i].origin_ms = snapshot->origin_ms;
                copies[i].has_locks = snapshot->has_locks;
                copies[i].hold = snapshot->hold;
                copies[i].n_hold = snapshot->n_hold;
            }
            pointers[reply.n_snapshot++] = &copies[i];
        }
    }
    cluster_map_unref(map);
    rpc_reply(listing->rpc, &reply.base, nullptr, 0, 0);
}

/* shard_read.ready */
static void list_ready(struct shard_read *read, int rc)
{
    struct listing *listing = CONTAINER_OF(read, struct listing, read);
    const Gabion__ListSnapshotsRequest *request =
        (const Gabion__ListSnapshotsRequest *)rpc_request_message(listing->rpc);
    uint32_t leader = shard_leader_node(listing->shard);
    Gabion__ListSnapshotsReply *page = nullptr;

    if (rc == 0) {
        rc = read_list(listing->shard, request, &page);
    }
    if (rc == 0) {
        page->leader = leader;
        page->now_ms = clock_real_ns() / 1000000;
    }
    if (rc != 0) {
        meta_reply_result(listing->rpc, listing->shard, rc, nullptr);
    } else if (request->confined_to != 0 && listing->view != nullptr) {
        reply_confined(listing, page, request->confined_to);
    } else {
        rpc_reply(listing->rpc, &page->base, nullptr, 0, 0);
    }
    snapshot_list_free(page);
    free(listing);
}

void catalog_serve_list(struct shard *shard,
                        const struct cluster_view *view,
                        struct rpc_request *rpc)
{
    struct listing *listing = malloc(sizeof *listing);

    if (listing == nullptr) {
        meta_reply_error(rpc, ENOMEM, nullptr);
        return;
    }
    *listing = (struct listing){
        .read.ready = list_ready, .shard = shard, .view = view, .rpc = rpc
    };
    shard_read(shard, &listing->read);
}
