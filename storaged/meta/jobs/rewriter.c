#include "storaged/meta/jobs/rewriter.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "common/thread/worker.h"
#include "proto/ino.h"
#include "storaged/meta/jobs/backoff_set.h"
#include "storaged/meta/jobs/busy_files.h"
#include "storaged/meta/jobs/inline_copy.h"
#include "storaged/meta/jobs/rate_meter.h"
#include "storaged/meta/jobs/sparse_objects.h"
#include "storaged/state/data_keys.h"

/* The minimum time between steps, and the polling interval. */
#define PERIOD_MS 1000
#define LOOK_MS   2000

/* Upper bound on the time between scans of the rewrite queue, and on the delay
 * before a sparse object is emptied. */
#define QUIET_MS_MAX 60000

/* After a failure. */
#define BACK_OFF_MS 10000

/* How long unreadable data is skipped. */
#define UNREADABLE_MS ((int64_t)600 * 1000)

/* Objects that are emptied together. */
#define OBJECTS_MAX 64u

struct rewriter {
    struct rewriter_config config;
    struct worker worker;
    struct cluster_map *map;   /* counted: of the current step */
    struct rewrite_plan *plan; /* owned: while a step runs */
    int64_t next_notes_ms;     /* next scan of the rewrite queue */
    struct sparse_objects sparse;
    struct busy_files busy;
    struct backoff_set unreadable; /* objects, and notes by ino and mark */
    struct rate_meter rate_meter;
};

static bool is_stopping(void *context)
{
    const struct rewriter *rewriter = context;

    return worker_is_stopping(&rewriter->worker) ||
           !rewriter->config.serves(rewriter->config.context);
}

/* ---------------------------------------------------------------------- ops */

static int run_op(struct rewriter *rewriter,
                  Gabion__Op__BodyCase which,
                  void *body)
{
    return shard_run_op(rewriter->config.shard, rewriter->config.real_ns(),
                        which, body);
}

/* Allocate an object id for files of the realm. Errors: -ESTALE another leader
 * was faster */
static int claim_object(struct rewriter *rewriter,
                        uint32_t realm,
                        struct object_id *ret_id)
{
    struct shard *shard = rewriter->config.shard;
    Gabion__ClaimObject body = GABION__CLAIM_OBJECT__INIT;
    struct meta_reader *reader;
    int rc = shard_reader_take(shard, &reader);

    if (rc == 0) {
        rc = meta_read_next_object(reader, &body.number);
        shard_reader_release(shard, reader);
    }
    if (rc == 0) {
        rc = run_op(rewriter, GABION__OP__BODY_CLAIM_OBJECT, &body);
    }
    *ret_id =
        (struct object_id){ OBJECT_SESSION_SHARD,
                            object_serial(shard_number(shard), body.number) };
    object_id_set_realm(ret_id, realm);
    return rc;
}

static int settle_note(struct rewriter *rewriter,
                       const struct meta_rewrite_item *note)
{
    Gabion__SettleFiles body = GABION__SETTLE_FILES__INIT;
    Gabion__NotedFile file = GABION__NOTED_FILE__INIT;
    Gabion__NotedFile *files = &file;

    file.ino = note->ino;
    file.mark = note->mark;
    body.n_file = 1;
    body.file = &files;
    return run_op(rewriter, GABION__OP__BODY_SETTLE_FILES, &body);
}

/* A MoveExtents op being built. */
struct moves {
    Gabion__MovedPiece pieces[REWRITE_PIECES_MAX];
    Gabion__MovedPiece *pointers[REWRITE_PIECES_MAX];
    ProtobufCBinaryData old[REWRITE_PIECES_MAX];
    uint8_t ids[REWRITE_PIECES_MAX][OBJECT_ID_SIZE];
    uint32_t n_old;
};

/* Index of the piece's object; consecutive pieces often share one. */
static uint32_t add_old(struct moves *moves, const struct object_id *id)
{
    uint8_t *bytes = moves->ids[moves->n_old];

    object_id_encode(id, bytes);
    if (moves->n_old == 0 ||
        memcmp(bytes - OBJECT_ID_SIZE, bytes, OBJECT_ID_SIZE) != 0) {
        moves->old[moves->n_old++] =
            (ProtobufCBinaryData){ OBJECT_ID_SIZE, bytes };
    }
    return moves->n_old - 1;
}

static void add_pieces(struct moves *moves, const struct rewrite_plan *plan)
{
    for (size_t i = 0; i < plan->n; i++) {
        const struct meta_piece *piece = &plan->pieces[i];
        Gabion__MovedPiece *moved = &moves->pieces[i];

        gabion__moved_piece__init(moved);
        moved->ino = piece->ino;
        moved->offset = piece->offset;
        moved->length = piece->length;
        moved->old = add_old(moves, &piece->object.id);
        moved->old_offset = piece->object_offset;
        moves->pointers[i] = moved;
    }
}

/* Point the plan's extents to the copy. With a NULL plan the object becomes
 * garbage. */
static int commit(struct rewriter *rewriter,
                  const struct object_info *info,
                  const struct rewrite_plan *plan)
{
    Gabion__MoveExtents body = GABION__MOVE_EXTENTS__INIT;
    Gabion__ObjectInfo object = GABION__OBJECT_INFO__INIT;
    struct moves *moves = calloc(1, sizeof *moves);
    uint8_t id[OBJECT_ID_SIZE];
    int rc;

    if (moves == NULL) {
        return -ENOMEM;
    }
    if (plan != NULL) {
        add_pieces(moves, plan);
        body.n_piece = plan->n;
    }
    object_id_encode(&info->id, id);
    object.id = (ProtobufCBinaryData){ sizeof id, id };
    object.size = info->size;
    object.k = info->k;
    object.m = info->m;
    object.unit = info->unit;
    object.missing = info->missing;
    object.layout = info->layout;
    body.object = &object;
    body.n_old = moves->n_old;
    body.old = moves->old;
    body.piece = moves->pointers;
    rc = run_op(rewriter, GABION__OP__BODY_MOVE_EXTENTS, &body);
    free(moves);
    return rc;
}

/* Delete the blocks of an aborted copy. If that fails, they are collected like
 * those of a dead mount. */
static void discard(struct rewriter *rewriter, const struct object_id *id)
{
    const struct rewrite_plan *plan = rewriter->plan;
    struct object_info info = { .id = *id,
                                .size = plan->bytes,
                                .k = plan->policy.k,
                                .m = plan->policy.m,
                                .unit = plan->policy.unit };
    int rc = is_stopping(rewriter) ? 0 : commit(rewriter, &info, NULL);

    (void)rc;
}

/* Carry out the plan. */
static int move(struct rewriter *rewriter, bool makes_room)
{
    struct object_copy copy = { .plan = rewriter->plan,
                                .makes_room = makes_room,
                                .is_stopping = is_stopping,
                                .context = rewriter };
    struct object_info info;
    int rc = claim_object(rewriter, ino_realm(rewriter->plan->pieces[0].ino),
                          &copy.id);

    if (rc != 0) {
        return rc;
    }
    rc = object_copier_run(rewriter->config.copier, &copy, &info);
    if (rc != 0) {
        discard(rewriter, &copy.id);
        return rc;
    }
    rc = commit(rewriter, &info, rewriter->plan);
    if (rc == 0) {
        rate_meter_count(&rewriter->rate_meter, info.size, 1);
        log_debug("file data rewritten shard=%" PRIu32 " pieces=%zu"
                  " bytes=%" PRIu64,
                  shard_number(rewriter->config.shard), rewriter->plan->n,
                  info.size);
    }
    return rc;
}

/* ----------------------------------------------------------- sparse objects */

/* See which objects are sparse by now. */
static int look_at_objects(struct rewriter *rewriter)
{
    struct shard *shard = rewriter->config.shard;
    struct meta_reader *reader;
    int rc = shard_reader_take(shard, &reader);

    if (rc == 0) {
        rc = sparse_objects_update(&rewriter->sparse, reader, clock_mono_ms());
        shard_reader_release(shard, reader);
    }
    return rc;
}

static int plan_objects(struct rewriter *rewriter,
                        const struct object_id *ids,
                        size_t n,
                        size_t *ret_n)
{
    struct shard *shard = rewriter->config.shard;
    struct meta_reader *reader;
    int rc = shard_reader_take(shard, &reader);

    if (rc == 0) {
        rc = rewrite_plan_objects(reader, &rewriter->map->policy, ids, n,
                                  rewriter->plan, ret_n);
        shard_reader_release(shard, reader);
    }
    return rc;
}

/* Empty these objects. If a group is unreadable or does not fit, they are
 * retried one by one, and an unreadable one is skipped. */
static int empty_these(struct rewriter *rewriter,
                       const struct object_id *ids,
                       size_t n)
{
    size_t n_together = n;
    size_t i = 0;
    int rc = 0;

    while (i < n && rc == 0) {
        size_t n_planned;

        rc = plan_objects(rewriter, &ids[i],
                          n_together < n - i ? n_together : n - i, &n_planned);
        if (rc != 0) {
            return rc;
        }
        rc = rewriter->plan->n > 0 ? move(rewriter, true) : 0;
        if ((rc == -EIO || rc == -ENOSPC) && n_planned > 1) {
            n_together = 1;
            rc = 0;
            continue;
        }
        if (rc == -EIO) {
            backoff_set_add(&rewriter->unreadable, ids[i].session,
                            ids[i].serial, clock_mono_ms() + UNREADABLE_MS);
            rc = 0;
        }
        i += n_planned;
    }
    return rc;
}

/* Take out of the `n` objects those that could not be read lately. */
static size_t drop_unreadable(const struct rewriter *rewriter,
                              struct object_id *ids,
                              size_t n)
{
    int64_t now_ms = clock_mono_ms();
    size_t n_left = 0;

    for (size_t i = 0; i < n; i++) {
        if (!backoff_set_has(&rewriter->unreadable, ids[i].session,
                             ids[i].serial, now_ms)) {
            ids[n_left++] = ids[i];
        }
    }
    return n_left;
}

/* Empty all objects that have been sparse for long enough. */
static int empty_objects(struct rewriter *rewriter, int64_t quiet_ms)
{
    int64_t since_ms = clock_mono_ms() - quiet_ms;
    struct object_id ids[OBJECTS_MAX];
    size_t index = 0;
    size_t n = 1;
    int rc = look_at_objects(rewriter);

    while (rc == 0 && n > 0) {
        n = sparse_objects_pick(&rewriter->sparse, since_ms, OBJECTS_MAX,
                                &index, ids);
        rc = empty_these(rewriter, ids, drop_unreadable(rewriter, ids, n));
    }
    return rc;
}

/* ----------------------------------------------------------- rewrite queue */

/* Whether the file has been unchanged for `rewrite_after`, if that is set. A
 * time in the future comes from a wrong clock. */
static bool is_quiet(const struct rewriter *rewriter,
                     const struct meta_rewrite_item *note)
{
    int64_t after_ns = (int64_t)rewriter->map->rewrite_after_s * 1000000000;
    int64_t now_ns = rewriter->config.real_ns();

    return after_ns > 0 && (note->changed_ns < now_ns - after_ns ||
                            note->changed_ns > now_ns + after_ns);
}

static int plan_file(struct rewriter *rewriter,
                     const struct meta_rewrite_item *note,
                     uint64_t *offset)
{
    struct objio_policy policy =
        policy_to_objio(note->policy, &rewriter->map->policy);
    struct shard *shard = rewriter->config.shard;
    struct meta_reader *reader;
    int rc = shard_reader_take(shard, &reader);

    if (rc == 0) {
        rc = rewrite_plan_file(reader, &policy, note, offset, rewriter->plan);
        shard_reader_release(shard, reader);
    }
    return rc;
}

static int plan_inline(struct rewriter *rewriter,
                       const struct meta_rewrite_item *note,
                       uint64_t *offset,
                       Gabion__CommitWrites **ret_commit)
{
    struct data_keys *keys = rewriter->config.keys;
    struct shard *shard = rewriter->config.shard;
    struct meta_reader *reader;
    int rc = shard_reader_take(shard, &reader);

    if (rc == 0) {
        rc = inline_copy_make(reader, note,
                              keys != NULL ? data_keys_ring(keys) : NULL,
                              offset, ret_commit);
        shard_reader_release(shard, reader);
    }
    return rc;
}

/* Encrypt or decrypt the file's inline data. Errors: -EAGAIN the file is being
 * changed; -EIO a key is missing */
static int rewrite_inline(struct rewriter *rewriter,
                          const struct meta_rewrite_item *note)
{
    Gabion__CommitWrites *commit;
    uint64_t offset = 0;
    int rc = 0;

    while (rc == 0) {
        rc = plan_inline(rewriter, note, &offset, &commit);
        if (rc == 0) {
            rc = run_op(rewriter, GABION__OP__BODY_COMMIT_WRITES, commit);
            gabion__commit_writes__free_unpacked(commit, NULL);
        }
    }
    return rc == -ENOENT                         ? 0
           : rc == -ESTALE || rc == -EINPROGRESS ? -EAGAIN
           : rc == -ENOKEY                       ? -EIO
                                                 : rc;
}

/* Rewrite from `offset` until the plans have passed `end`. */
static int rewrite_range(struct rewriter *rewriter,
                         const struct meta_rewrite_item *note,
                         uint64_t offset,
                         uint64_t end)
{
    int rc;

    do {
        rc = plan_file(rewriter, note, &offset);
        if (rc == 0 && rewriter->plan->n > 0) {
            rc = move(rewriter, false);
        }
    } while (rc == 0 && rewriter->plan->n > 0 && offset < end);
    return rc;
}

static int rewrite_file(struct rewriter *rewriter,
                        const struct meta_rewrite_item *note)
{
    int rc = (note->why & META_REWRITE_CODING) != 0
                 ? rewrite_inline(rewriter, note)
                 : 0;

    if (rc == 0) {
        rc = rewrite_range(rewriter, note, 0, UINT64_MAX);
    }
    return rc != 0 ? rc : settle_note(rewriter, note);
}

/* Compact what a file in use has gained, if that is due. Its note stays. */
static int rewrite_growth(struct rewriter *rewriter,
                          const struct meta_rewrite_item *note)
{
    int64_t period_ms = (int64_t)rewriter->map->rewrite_after_s * 1000;
    uint64_t offset;
    int rc;

    if (period_ms == 0 ||
        !busy_files_visit(&rewriter->busy, note, clock_mono_ms(), period_ms,
                          &offset)) {
        return 0;
    }
    rc = rewrite_range(rewriter, note, offset, note->size);
    if (rc == 0) {
        busy_files_advance(&rewriter->busy, note);
    }
    return rc;
}

static int read_note(struct rewriter *rewriter,
                     uint64_t ino,
                     struct meta_rewrite_item *ret_note)
{
    struct shard *shard = rewriter->config.shard;
    struct meta_reader *reader;
    int rc = shard_reader_take(shard, &reader);

    if (rc == 0) {
        rc = meta_read_rewrite_item(reader, ino, ret_note);
        shard_reader_release(shard, reader);
    }
    return rc;
}

static int process_note(struct rewriter *rewriter,
                        const struct meta_rewrite_item *note)
{
    if (backoff_set_has(&rewriter->unreadable, note->ino, note->mark,
                        clock_mono_ms())) {
        return 0;
    }
    return (note->why & META_REWRITE_CODING) != 0 || is_quiet(rewriter, note)
               ? rewrite_file(rewriter, note)
               : rewrite_growth(rewriter, note);
}

/* Process the rewrite queue once. An unreadable file stays queued. */
static int rewrite_files(struct rewriter *rewriter)
{
    struct meta_rewrite_item note = { .ino = 0 };
    int rc = 0;

    while (rc == 0 && !is_stopping(rewriter)) {
        rc = read_note(rewriter, note.ino, &note);
        if (rc == -ENOENT) {
            busy_files_end_scan(&rewriter->busy);
        }
        if (rc != 0) {
            break;
        }
        rc = process_note(rewriter, &note);
        if (rc == -EIO) {
            backoff_set_add(&rewriter->unreadable, note.ino, note.mark,
                            clock_mono_ms() + UNREADABLE_MS);
            rc = 0;
        }
        rc = rc == -EAGAIN ? 0 : rc; /* another time */
    }
    return rc == -ENOENT ? 0 : rc;
}

/* -------------------------------------------------------------------- steps */

static int work(struct rewriter *rewriter)
{
    int64_t after_ms = (int64_t)rewriter->map->rewrite_after_s * 1000;
    int64_t quiet_ms =
        after_ms > 0 && after_ms < QUIET_MS_MAX ? after_ms : QUIET_MS_MAX;
    int rc = after_ms > 0 ? empty_objects(rewriter, quiet_ms) : 0;

    if (rc != 0 || clock_mono_ms() < rewriter->next_notes_ms) {
        return rc;
    }
    rc = rewrite_files(rewriter);
    rewriter->next_notes_ms = clock_mono_ms() + quiet_ms;
    return rc;
}

static void take_map(struct rewriter *rewriter)
{
    const struct cluster_view *view = rewriter->config.view;

    cluster_map_unref(rewriter->map);
    rewriter->map = view != NULL ? view->map(view->context)
                                 : cluster_map_ref(rewriter->config.map);
}

static int64_t rewriter_step(void *context)
{
    static struct log_limit limit;
    struct rewriter *rewriter = context;
    uint64_t dropped;
    int rc = 0;

    if (!rewriter->config.serves(rewriter->config.context) ||
        rewriter->config.copier == NULL) {
        return -1;
    }
    take_map(rewriter);
    rewriter->plan = malloc(sizeof *rewriter->plan);
    rc = rewriter->plan != NULL ? work(rewriter) : -ENOMEM;
    free(rewriter->plan);
    rewriter->plan = NULL;
    if (rc != 0 && rc != -EREMCHG && rc != -ECANCELED && rc != -ESTALE &&
        log_limit_allow(&limit, 60000, &dropped)) {
        log_warn("cannot rewrite objects, will retry error=\"%s\"",
                 err_text(rc));
    }
    return rc != 0 ? BACK_OFF_MS : LOOK_MS;
}

/* --------------------------------------------------------------- lifecycle */

int rewriter_new(const struct rewriter_config *config,
                 struct rewriter **ret_rewriter)
{
    struct rewriter *rewriter = calloc(1, sizeof *rewriter);

    if (rewriter == NULL) {
        return -ENOMEM;
    }
    rate_meter_init(&rewriter->rate_meter);
    rewriter->config = *config;
    rewriter->config.map = cluster_map_ref(config->map);
    *ret_rewriter = rewriter;
    return 0;
}

void rewriter_free(struct rewriter *rewriter)
{
    if (rewriter == NULL) {
        return;
    }
    sparse_objects_close(&rewriter->sparse);
    busy_files_close(&rewriter->busy);
    cluster_map_unref(rewriter->map);
    cluster_map_unref(rewriter->config.map);
    rate_meter_close(&rewriter->rate_meter);
    free(rewriter);
}

int rewriter_start(struct rewriter *rewriter)
{
    return worker_start_shared(&rewriter->worker, "rewriter", rewriter_step,
                               rewriter, PERIOD_MS);
}

void rewriter_stop(struct rewriter *rewriter)
{
    worker_stop(&rewriter->worker);
}

void rewriter_wake(struct rewriter *rewriter)
{
    worker_wake(&rewriter->worker);
}

uint64_t rewriter_get_rate(struct rewriter *rewriter)
{
    uint64_t bytes_per_s;
    uint64_t objects_per_hour;

    rate_meter_get(&rewriter->rate_meter, &bytes_per_s, &objects_per_hour);
    return bytes_per_s;
}
