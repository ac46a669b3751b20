#include "ctl/fsck/fsck_data.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "cli/admin/newest_map.h"
#include "cluster/calls/block_client.h"
#include "cluster/calls/routes.h"
#include "cluster/validate/validate.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/terminal/progress.h"
#include "common/text/size_text.h"
#include "ctl/fsck/find_files.h"
#include "ctl/fsck/loan_check.h"
#include "ctl/fsck/object_states.h"
#include "ctl/fsck/page_check.h"
#include "ctl/fsck/quick_check.h"
#include "ctl/status/status.h"

/* Objects that are checked together; at most FIND_MAX. */
constexpr unsigned PAGE = 1024;

/* How many checks must find damage, and the pause between them. */
constexpr int N_CHECKS = 3;
constexpr int PAUSE_NS = 200000000;

constexpr int CALL_TIMEOUT_MS = 10000;

/* The most objects whose files are listed; the worst come first. */
constexpr unsigned NAMED_MAX = 10000;

struct fsck {
    struct rpc_client *rpc;             /* borrowed */
    struct cluster_map *map;            /* counted: the newest */
    const struct fsck_options *options; /* borrowed */
    struct block_client *client;        /* owned */
    uint64_t client_version;            /* of the map that `client` has */
    struct errmsg msg;                  /* why the check is incomplete */
    struct progress progress;
    uint64_t n_all;          /* objects there were at the start */
    uint64_t n_seen;         /* objects checked, for the bar */
    uint64_t bytes;          /* of these */
    uint64_t n[DATA_STATES]; /* objects in each state */
    struct checked_object objects[PAGE];
    size_t n_objects;                            /* in the page */
    struct damaged_object *damaged[DATA_STATES]; /* owned, each with its
                                                    damages */
    size_t n_damaged[DATA_STATES];
    struct damaged_files files;
    struct loan_check loans;
};

static uint64_t count_objects(const struct fsck *fsck)
{
    uint64_t n = 0;

    for (size_t i = 0; i < DATA_STATES; i++) {
        n += fsck->n[i];
    }
    return n;
}

static bool is_clean(const struct fsck *fsck)
{
    return fsck->n[DATA_INTACT] == count_objects(fsck) &&
           fsck->loans.n_restored == 0;
}

/* page_check.advanced */
static void show_progress(void *context, uint64_t bytes)
{
    struct fsck *fsck = context;
    struct errmsg words;

    fsck->n_seen++;
    fsck->bytes += bytes;
    errmsg_set(&words, "%" PRIu64 " objects, %s", fsck->n_seen,
               size_text(fsck->bytes).text);
    progress_show(&fsck->progress, fsck->n_seen, fsck->n_all, words.text);
}

/* ------------------------------------------------------------------- pages */

static struct object_info to_info(const Gabion__ObjectInfo *message)
{
    struct object_info info = { .size = message->size,
                                .k = message->k,
                                .m = message->m,
                                .unit = message->unit };

    object_id_decode(message->id.data, &info.id);
    return info;
}

/* List the objects after `after`, or from the start if that is NULL. */
static int list_page(struct fsck *fsck,
                     uint32_t shard,
                     const struct object_id *after,
                     bool *ret_is_end)
{
    Gabion__ListObjectsRequest request =
        LIST_OBJECTS_REQUEST(.limit = PAGE, .with_borrowed = true);
    Gabion__ListObjectsReply *reply;
    uint8_t id[OBJECT_ID_SIZE];
    struct errmsg why = { "" };
    int rc;

    if (after != nullptr) {
        object_id_encode(after, id);
        request.after = (ProtobufCBinaryData){ sizeof id, id };
    }
    rc = call_list_objects(TO_SHARD(fsck->rpc, fsck->map, shard, &fsck->msg),
                           &request, &reply);
    if (rc != 0) {
        return rc;
    }
    if (validate_objects_list(reply, after, &why) != 0 ||
        reply->n_object > PAGE) {
        errmsg_set(&fsck->msg, "shard %" PRIu32 ": invalid reply: %s", shard,
                   why.text);
        rc = -EPROTO;
    }
    fsck->n_objects = rc == 0 ? reply->n_object : 0;
    for (size_t i = 0; i < fsck->n_objects; i++) {
        fsck->objects[i] = (struct checked_object){
            .info = to_info(reply->object[i]),
            .needs_check = true,
            .is_marked = reply->marked[i] != 0,
        };
    }
    *ret_is_end = reply->end;
    gabion__list_objects_reply__free_unpacked(reply, nullptr);
    return rc;
}

static int run_checks(struct fsck *fsck, bool is_first)
{
    struct page_check check = {
        .io = block_client_io(fsck->client),
        .placement = fsck->map->placement,
        .on_checked = is_first ? show_progress : nullptr,
        .context = fsck,
    };

    return page_check(&check, fsck->objects, fsck->n_objects);
}

/* -------------------------------------------------------------- rechecking */

static bool is_suspect(const struct checked_object *object)
{
    return object->state > DATA_UNCHECKED || object->n_bad > 0;
}

static int update_client(struct fsck *fsck)
{
    if (fsck->client_version == fsck->map->version) {
        return 0;
    }
    fsck->client_version = fsck->map->version;
    return block_client_set_map(fsck->client, fsck->map);
}

/* Blocks may have moved. */
static int follow_map(struct fsck *fsck)
{
    int rc = newest_map(fsck->rpc, &fsck->map);

    return rc != 0 ? rc : update_client(fsck);
}

/* Run the query, and clear those of its objects that have been deleted. */
static int query_states(struct fsck *fsck, struct object_states *query)
{
    int rc;

    query->rpc = fsck->rpc;
    query->map = fsck->map;
    rc = object_states_query(query, &fsck->msg);
    for (size_t i = 0; i < query->n && rc == 0; i++) {
        if (!query->objects[i]->is_referenced) {
            checked_object_clear(query->objects[i]);
        }
    }
    return rc;
}

/* Clear the suspect objects that were deleted after they were listed.
 * `*ret_any`: some suspects remain. */
static int drop_deleted(struct fsck *fsck, uint32_t shard, bool *ret_any)
{
    struct object_states query = { .shard = shard };
    int rc;

    for (size_t i = 0; i < fsck->n_objects; i++) {
        if (is_suspect(&fsck->objects[i])) {
            query.objects[query.n++] = &fsck->objects[i];
        }
    }
    rc = query_states(fsck, &query);
    *ret_any = false;
    for (size_t i = 0; i < fsck->n_objects; i++) {
        *ret_any = *ret_any || is_suspect(&fsck->objects[i]);
    }
    return rc;
}

/* Check the suspect objects again until each is cleared or confirmed. */
static int recheck(struct fsck *fsck, uint32_t shard, bool *ret_any)
{
    const struct timespec pause = { .tv_nsec = PAUSE_NS };
    int rc = drop_deleted(fsck, shard, ret_any);

    for (int attempt = 1; attempt < N_CHECKS && rc == 0 && *ret_any;
         attempt++) {
        (void)nanosleep(&pause, nullptr);
        rc = follow_map(fsck);
        for (size_t i = 0; i < fsck->n_objects; i++) {
            fsck->objects[i].needs_check = is_suspect(&fsck->objects[i]);
        }
        if (rc == 0) {
            rc = run_checks(fsck, false);
        }
        if (rc == 0) {
            rc = drop_deleted(fsck, shard, ret_any);
        }
    }
    return rc;
}

/* --------------------------------------------------------------- reporting */

/* Report a damaged block to its node. If that fails, the node's own scrub will
 * find it. */
static void report_block(const struct fsck *fsck, const struct bad_block *block)
{
    Gabion__BlockKey key = GABION__BLOCK_KEY__INIT;
    uint8_t id[OBJECT_ID_SIZE];
    const struct cluster_node *node = cluster_map_node(fsck->map, block->node);

    object_id_encode(&block->key.object, id);
    key.object = (ProtobufCBinaryData){ sizeof id, id };
    key.stripe = block->key.stripe;
    key.index = block->key.index;
    if (node != nullptr) {
        int rc = CALL_VERIFY_BLOCK(
            TO_NODE(fsck->rpc, fsck->map->id, node, ROUTE_COMMAND_MS), nullptr,
            .key = &key);

        (void)rc; /* the next scrub finds the block anyway */
    }
}

/* Start repair: the nodes first drop the damaged blocks, then the shard marks
 * the objects that it has not marked yet. */
static int report(struct fsck *fsck, uint32_t shard)
{
    struct object_states query = { .shard = shard, .reports_missing = true };

    for (size_t i = 0; i < fsck->n_objects; i++) {
        struct checked_object *object = &fsck->objects[i];

        for (size_t j = 0; j < object->n_bad; j++) {
            report_block(fsck, &object->bad[j]);
        }
        if (object->n_missing > 0 && !object->is_marked) {
            query.objects[query.n++] = object;
        }
    }
    return query_states(fsck, &query);
}

/* Keep the damage of an object for the final report. */
static int record_damage(struct fsck *fsck, struct checked_object *object)
{
    enum data_state state = object->state;
    size_t n = fsck->n_damaged[state];

    if (state <= DATA_UNCHECKED || n == NAMED_MAX) {
        return 0;
    }
    if (ARRAY_GROW(&fsck->damaged[state], n) != 0) {
        return -ENOMEM;
    }
    fsck->damaged[state][fsck->n_damaged[state]++] =
        (struct damaged_object){ object->info.id, object->damages,
                                 object->n_damages };
    object->damages = nullptr;
    return 0;
}

/* Several shards may list one abandoned object. */
static bool is_recorded(const struct fsck *fsck, const struct object_id *id)
{
    for (size_t state = 0; state < DATA_STATES; state++) {
        for (size_t i = 0; i < fsck->n_damaged[state]; i++) {
            if (object_id_compare(&fsck->damaged[state][i].id, id) == 0) {
                return true;
            }
        }
    }
    return false;
}

static int record(struct fsck *fsck,
                  uint32_t shard,
                  struct checked_object *object)
{
    bool is_abandoned =
        object_id_shard(&object->info.id) != shard && object->is_referenced;
    int rc = is_abandoned ? loan_check_mark_abandoned(object) : 0;

    if (rc != 0 || (object->state > DATA_UNCHECKED &&
                    is_recorded(fsck, &object->info.id))) {
        return rc;
    }
    fsck->n[object->state]++;
    return record_damage(fsck, object);
}

/* ------------------------------------------------------------------ shards */

static int check_loans(struct fsck *fsck, uint32_t shard)
{
    size_t n_listed = fsck->n_objects;

    loan_check_page(&fsck->loans, shard, fsck->objects, &fsck->n_objects);
    fsck->n_seen += n_listed - fsck->n_objects;
    return update_client(fsck);
}

static int fsck_page(struct fsck *fsck, uint32_t shard)
{
    bool any;
    int report_rc = 0; /* findings are printed even if this fails */
    int rc = check_loans(fsck, shard);

    if (rc != 0 || fsck->n_objects == 0) {
        return rc;
    }
    if (fsck->options->quick) {
        quick_check_objects(fsck->rpc, fsck->map, fsck->objects,
                            fsck->n_objects);
    }
    for (size_t i = 0; i < fsck->n_objects; i++) {
        if (!fsck->objects[i].needs_check) {
            show_progress(fsck, 0);
        }
    }
    rc = run_checks(fsck, true);
    if (rc == 0) {
        rc = recheck(fsck, shard, &any);
    }
    if (rc == 0 && any) {
        report_rc = report(fsck, shard);
    }
    for (size_t i = 0; i < fsck->n_objects; i++) {
        if (rc == 0) {
            rc = record(fsck, shard, &fsck->objects[i]);
        }
        checked_object_clear(&fsck->objects[i]);
    }
    return rc != 0 ? rc : report_rc;
}

static int fsck_shard(struct fsck *fsck, uint32_t shard)
{
    struct object_id last;
    bool is_first = true;
    bool is_end = false;
    int rc = 0;

    while (rc == 0 && !is_end) {
        rc = list_page(fsck, shard, is_first ? nullptr : &last, &is_end);
        if (rc == 0 && fsck->n_objects > 0) {
            last = fsck->objects[fsck->n_objects - 1].info.id;
            is_first = false;
            rc = fsck_page(fsck, shard);
        }
    }
    return rc;
}

/* Count the objects, for the progress bar. */
static void count_all(struct fsck *fsck)
{
    struct cluster_status status;

    if (status_collect(fsck->rpc, fsck->map, clock_mono_ms() + CALL_TIMEOUT_MS,
                       &status) != 0) {
        return;
    }
    for (size_t i = 0; i < status.n_shards; i++) {
        fsck->n_all += status.shards[i].leader != nullptr
                           ? status.shards[i].leader->n_objects
                           : 0;
    }
    status_clear(&status);
}

/* Find the files of the damaged objects, worst first. */
static int name_files(struct fsck *fsck)
{
    struct damaged_object *all = calloc(NAMED_MAX, sizeof *all);
    size_t n = 0;
    int rc = all != nullptr ? 0 : -ENOMEM;

    for (int state = DATA_LOST; state > DATA_UNCHECKED && rc == 0; state--) {
        for (size_t i = 0; i < fsck->n_damaged[state] && n < NAMED_MAX; i++) {
            all[n++] = fsck->damaged[state][i];
        }
    }
    if (rc == 0 && n > 0) {
        rc = find_files(fsck->rpc, fsck->map, all, n, &fsck->files, &fsck->msg);
    }
    free(all);
    return rc;
}

static int run(struct fsck *fsck)
{
    int rc = block_client_new(fsck->rpc, fsck->map, &fsck->client);
    int files_rc;

    if (rc != 0) {
        return rc;
    }
    fsck->client_version = fsck->map->version;
    block_client_set_background(fsck->client);
    block_client_disable_reports(fsck->client); /* see report() */
    count_all(fsck);
    for (size_t i = 0; i < fsck->map->n_shards; i++) {
        int shard_rc = fsck_shard(fsck, (uint32_t)i);

        rc = rc != 0 ? rc : shard_rc;
    }
    rc = rc != 0 ? rc : fsck->loans.rc;
    files_rc = name_files(fsck);
    return rc != 0 ? rc : files_rc;
}

/* ---------------------------------------------------------------- printing */

static void print_count(uint64_t n, const char *what, FILE *file)
{
    if (n > 0) {
        (void)fprintf(file, "  %" PRIu64 " object%s %s\n", n, n > 1 ? "s" : "",
                      what);
    }
}

static void print(const struct fsck *fsck, int rc, FILE *file)
{
    uint64_t n = count_objects(fsck);

    (void)fprintf(file, "data: %" PRIu64 " objects%s%s", n,
                  fsck->options->quick ? ", quick check" : ", ",
                  fsck->options->quick ? "" : size_text(fsck->bytes).text);
    if (rc != 0) {
        (void)fprintf(file, ", check incomplete: %s\n", fsck->msg.text);
    } else {
        (void)fprintf(file, "%s\n", is_clean(fsck) ? ": clean" : ":");
    }
    print_count(fsck->n[DATA_LOST], "lost: too few blocks are left", file);
    print_count(fsck->n[DATA_UNAVAILABLE],
                "unavailable until unreachable nodes return", file);
    print_count(fsck->n[DATA_ABANDONED],
                "abandoned: copy the files now with cp --reflink=never, and "
                "delete the originals",
                file);
    print_count(
        fsck->n[DATA_PARITY_MISMATCH],
        "with a parity mismatch: copy the files and delete the originals",
        file);
    print_count(fsck->n[DATA_DEGRADED],
                "degraded: readable, being repaired (see gabion repair)", file);
    print_count(fsck->n[DATA_UNCHECKED],
                "partly checked: some blocks are on unreachable nodes", file);
    print_count(fsck->loans.n_restored,
                "of clones could have been freed too early: repaired", file);
    damaged_files_print(&fsck->files, file);
    if (n - fsck->n[DATA_INTACT] - fsck->n[DATA_UNCHECKED] > NAMED_MAX) {
        (void)fprintf(file,
                      "  only the files of the worst %u objects are listed\n",
                      NAMED_MAX);
    }
}

static json_t *result_json(const struct fsck *fsck, int rc)
{
    json_t *result = json_pack("{s:b}", "checked", rc == 0);
    json_t *counts = json_object();

    for (int i = 0; i < DATA_STATES; i++) {
        json_put(&counts, data_state_name((enum data_state)i),
                 json_uint(fsck->n[i]));
    }
    if (rc != 0) {
        json_put(&result, "error", json_text(fsck->msg.text));
    }
    json_put(&result, "quick", json_boolean(fsck->options->quick));
    json_put(&result, "bytes", json_uint(fsck->bytes));
    json_put(&result, "objects", counts);
    json_put(&result, "restored_loans", json_uint(fsck->loans.n_restored));
    json_put(&result, "files", damaged_files_json(&fsck->files));
    if (fsck->files.n_snapshots > 0) {
        json_put(&result, "snapshots",
                 damaged_files_snapshots_json(&fsck->files));
    }
    return result;
}

static void fsck_free(struct fsck *fsck)
{
    for (size_t i = 0; i < DATA_STATES; i++) {
        for (size_t j = 0; j < fsck->n_damaged[i]; j++) {
            free(fsck->damaged[i][j].damages);
        }
        free(fsck->damaged[i]);
    }
    damaged_files_clear(&fsck->files);
    if (fsck->client != nullptr) {
        block_client_free(fsck->client);
    }
    cluster_map_unref(fsck->map);
    free(fsck);
}

static enum fsck_result result_of(const struct fsck *fsck, int rc)
{
    if (fsck->n[DATA_LOST] > 0) {
        return FSCK_LOST;
    }
    if (rc != 0 || fsck->n[DATA_UNAVAILABLE] + fsck->n[DATA_UNCHECKED] > 0) {
        return FSCK_INCOMPLETE;
    }
    return is_clean(fsck) ? FSCK_CLEAN : FSCK_ERRORS;
}

enum fsck_result fsck_data(struct rpc_client *rpc,
                           struct cluster_map *map,
                           const struct fsck_options *options,
                           FILE *progress,
                           FILE *file,
                           json_t **json)
{
    struct fsck *fsck = calloc(1, sizeof *fsck);
    enum fsck_result result;
    int rc;

    if (fsck == nullptr) {
        (void)fputs("gabion: out of memory\n", stderr);
        json_put(json, "data", json_null());
        return FSCK_INCOMPLETE;
    }
    fsck->rpc = rpc;
    fsck->map = cluster_map_ref(map);
    fsck->options = options;
    fsck->loans =
        (struct loan_check){ .rpc = rpc, .map = &fsck->map, .msg = &fsck->msg };
    progress_init(&fsck->progress, progress);
    rc = run(fsck);
    if (rc != 0 && fsck->msg.text[0] == '\0') {
        errmsg_set(&fsck->msg, "%s", err_text(rc));
    }
    progress_clear(&fsck->progress);
    if (options->json) {
        json_put(json, "data", result_json(fsck, rc));
    } else {
        print(fsck, rc, file);
    }
    result = result_of(fsck, rc);
    fsck_free(fsck);
    return result;
}
