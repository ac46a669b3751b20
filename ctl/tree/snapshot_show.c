/* `gabion snapshot list`, and the output of snapshots. */
#include <errno.h>
#include <stdlib.h>

#include "cli/admin/tree_path.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/terminal/path_print.h"
#include "common/text/path.h"
#include "common/text/size_text.h"
#include "ctl/tree/snapshot.h"
#include "proto/stubs.pb-c.h"

constexpr int CALL_MS = 1000;
constexpr int LEADER_MS = 4000;
constexpr int SIZES_MS = 120000;

#define COLUMNS "%-23s  %10s  "

struct listing {
    const struct tree_call *call; /* borrowed */
    struct tree_path top;
    Gabion__ListSnapshotsReply *list; /* owned */
    struct shard_calls sizes;
    bool is_degraded; /* some shard does not reply */
    json_t *json;     /* owned: the array of snapshots */
    size_t n_shown;

    /* Of the current directory. */
    char path[PATH_MAX];
    bool is_removed;
};

/* -------------------------------------------------------------------- space */

int snapshot_space_read(const struct tree_call *call,
                        struct shard_calls *ret_calls,
                        struct errmsg *msg)
{
    Gabion__ReadHistoryRequest request = READ_HISTORY_REQUEST();
    struct shard_round round = { RPC_CALL(rpc_meta_read_history, &request),
                                 .attempt_ms = CALL_MS,
                                 .search_ms = LEADER_MS };

    *ret_calls = (struct shard_calls){ .rpc = call->rpc, .map = call->map };
    shard_calls_run(ret_calls, &round); /* finds the leaders quickly */
    if (shard_calls_check(ret_calls, -EOPNOTSUPP, nullptr) == 0) {
        request.with_sizes = true;
        round.attempt_ms = SIZES_MS;
        shard_calls_run(ret_calls, &round);
    }
    return shard_calls_check(ret_calls, -EOPNOTSUPP, msg); /* a new shard */
}

struct snapshot_space snapshot_space_sum(const struct shard_calls *calls,
                                         uint64_t number)
{
    struct snapshot_space space = {
        .is_known = shard_calls_check(calls, -EOPNOTSUPP, nullptr) == 0
    };

    for (size_t i = 0; space.is_known && i < calls->map->n_shards; i++) {
        const Gabion__ReadHistoryReply *reply =
            (const Gabion__ReadHistoryReply *)calls->results[i].reply;

        if (number == 0) {
            space.size += reply->freed_size;
            space.raw_size += reply->freed_raw_size;
        }
        for (size_t j = 0; j < reply->n_snapshot; j++) {
            if (reply->snapshot[j]->number == number) {
                space.size += reply->snapshot[j]->freed_size;
                space.raw_size += reply->snapshot[j]->freed_raw_size;
            }
        }
    }
    return space;
}

/* ------------------------------------------------------------- one snapshot */

static void put_space(json_t **object, const struct snapshot_space *space)
{
    json_put(object, "freed_bytes",
             space->is_known ? json_uint(space->size) : json_null());
    json_put(object, "freed_raw_bytes",
             space->is_known ? json_uint(space->raw_size) : json_null());
}

json_t *snapshot_json(const Gabion__Snapshot *snapshot,
                      const char *path,
                      const struct snapshot_space *space)
{
    json_t *object = json_object();
    json_t *holds = json_array();

    for (size_t i = 0; i < snapshot->n_hold; i++) {
        json_append(&holds, json_text(snapshot->hold[i]));
    }
    json_put(&object, "path", json_text(path));
    json_put(&object, "original_path", json_text(snapshot->path));
    json_put(&object, "name", json_text(snapshot->name));
    json_put(&object, "number", json_uint(snapshot->number));
    json_put(&object, "created_ms", json_integer(snapshot->created_ms));
    json_put(&object, "scheduled", json_boolean(snapshot->is_scheduled));
    json_put(&object, "holds", holds);
    json_put(&object, "locked_until_ms",
             json_integer(snapshot->locked_until_ms));
    json_put(&object, "pause_ms", json_uint(snapshot->pause_ms));
    json_put(&object, "late_mounts", json_uint(snapshot->n_late_session));
    if (space != nullptr) {
        put_space(&object, space);
    }
    return object;
}

void snapshot_print_name(const Gabion__Snapshot *snapshot,
                         const char *path,
                         FILE *file)
{
    path_print(path, file);
    (void)fputc('@', file);
    path_print(snapshot->name, file);
}

static void print_notes(const struct listing *listing,
                        const Gabion__Snapshot *snapshot,
                        FILE *file)
{
    if (snapshot->locked_until_ms > listing->list->now_ms) {
        (void)fprintf(file, "  (locked until %s)",
                      snapshot_time_text(snapshot->locked_until_ms).text);
    }
    for (size_t i = 0; i < snapshot->n_hold; i++) {
        (void)fprintf(file, "  (hold: %s)", snapshot->hold[i]);
    }
    for (size_t i = 0; i < snapshot->n_reader; i++) {
        if (snapshot_reader_holds(snapshot->reader[i], listing->list->now_ms,
                                  true)) {
            (void)fprintf(file, "  (unfinished %s)",
                          snapshot->reader[i]->command);
        }
    }
    (void)fprintf(file, "%s%s\n",
                  snapshot->n_late_session > 0 ? "  (a mount was not flushed)"
                                               : "",
                  listing->is_removed ? "  (directory removed)" : "");
}

/* The shards' figures cover all snapshots, so clients do not get them. */
static struct snapshot_space space_of(const struct listing *listing,
                                      uint64_t number)
{
    return tree_path_is_client(listing->call->rpc)
               ? (struct snapshot_space){ .is_known = false }
               : snapshot_space_sum(&listing->sizes, number);
}

static void show(struct listing *listing, const Gabion__Snapshot *snapshot)
{
    struct snapshot_space space = space_of(listing, snapshot->number);
    const char *path =
        listing->path[0] != '\0' ? listing->path : snapshot->path;
    FILE *file = listing->call->file;

    if (!path_is_within(path, listing->top.path)) {
        return;
    }
    if (listing->call->json) {
        json_t *object = snapshot_json(snapshot, path, &space);

        json_put(&object, "directory_removed",
                 json_boolean(listing->is_removed));
        json_append(&listing->json, object);
        return;
    }
    if (listing->n_shown++ == 0) {
        (void)fprintf(file, COLUMNS "snapshot\n", "taken", "frees");
    }
    (void)fprintf(file, COLUMNS, snapshot_time_text(snapshot->created_ms).text,
                  space.is_known ? size_text(space.size).text : "?");
    snapshot_print_name(snapshot, path, file);
    print_notes(listing, snapshot, file);
}

/* ----------------------------------------------------------------- the list */

static int by_directory(const void *left, const void *right)
{
    const Gabion__Snapshot *a = *(Gabion__Snapshot *const *)left;
    const Gabion__Snapshot *b = *(Gabion__Snapshot *const *)right;

    if (snapshot_owner(a) != snapshot_owner(b)) {
        return snapshot_owner(a) < snapshot_owner(b) ? -1 : 1;
    }
    return (a->number > b->number) - (a->number < b->number);
}

/* Find the current path of the snapshot's directory, or leave it empty. */
static void enter_directory(struct listing *listing,
                            const Gabion__Snapshot *snapshot)
{
    int rc = listing->is_degraded
                 ? -EHOSTUNREACH
                 : tree_path_of(listing->call->rpc, listing->call->map,
                                snapshot_owner(snapshot), snapshot->path,
                                listing->path, nullptr);

    listing->is_removed = rc == -ENOENT;
    listing->is_degraded = rc == -EHOSTUNREACH;
    if (rc != 0) {
        listing->path[0] = '\0';
    }
}

/* Show the snapshots, of which there are some, and return the space of all. */
static struct snapshot_space show_all(struct listing *listing)
{
    Gabion__Snapshot **snapshots = listing->list->snapshot;
    struct errmsg why;
    int rc = tree_path_is_client(listing->call->rpc)
                 ? 0
                 : snapshot_space_read(listing->call, &listing->sizes, &why);

    if (rc != 0) {
        (void)fprintf(stderr, "gabion: sizes are unknown: %s\n", why.text);
    }
    listing->is_degraded = rc == -EHOSTUNREACH;
    qsort(snapshots, listing->list->n_snapshot, sizeof(void *), by_directory);
    for (size_t i = 0; i < listing->list->n_snapshot; i++) {
        if (i == 0 ||
            snapshot_owner(snapshots[i]) != snapshot_owner(snapshots[i - 1])) {
            enter_directory(listing, snapshots[i]);
        }
        show(listing, snapshots[i]);
    }
    return space_of(listing, 0);
}

int snapshot_run_list(const struct tree_call *call, struct errmsg *msg)
{
    const struct snapshot_client client = { .rpc = call->rpc,
                                            .map = call->map };
    struct listing listing = { .call = call };
    struct snapshot_space total = { .is_known = true };
    int rc = tree_path_find_listed(call->rpc, call->map, call->operands[0],
                                   &listing.top, msg);

    if (rc == 0) {
        rc = snapshot_client_list(&client, false, &listing.list, msg);
    }
    if (rc != 0) {
        return rc;
    }
    listing.json = call->json ? json_array() : nullptr;
    if (listing.list->n_snapshot > 0) {
        total = show_all(&listing);
    }
    if (call->json) {
        json_t *object = json_pack("{s:o}", "snapshots", listing.json);

        put_space(&object, &total);
        json_print(object, call->file);
    } else if (listing.n_shown == 0) {
        (void)fputs("no snapshots\n", call->file);
    } else if (total.is_known) {
        (void)fprintf(call->file,
                      "deleting all snapshots of the cluster would free %s of "
                      "file data\n",
                      size_text(total.size).text);
    }
    shard_calls_close(&listing.sizes);
    snapshot_list_free(listing.list);
    return 0;
}
