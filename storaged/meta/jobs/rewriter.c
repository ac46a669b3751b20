#include "storaged/meta/jobs/rewriter.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/cluster_classes.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "common/thread/backoff.h"
#include "storaged/meta/db/meta_slots.h"
#include "storaged/meta/jobs/backoff_set.h"
#include "storaged/meta/jobs/busy_files.h"
#include "storaged/meta/jobs/extent_mover.h"
#include "storaged/meta/jobs/inline_copy.h"
#include "storaged/meta/jobs/packer.h"
#include "storaged/meta/jobs/rate_meter.h"
#include "storaged/meta/jobs/shared_move.h"
#include "storaged/meta/jobs/tier_scan.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/state/data_keys.h"

/* The minimum time between steps, and the polling interval. */
constexpr int PERIOD_MS = 1000;
constexpr int LOOK_MS = 2000;

/* Upper bound on the time between scans of the rewrite queue. */
constexpr int QUIET_MS_MAX = 60000;

/* The time that a step spends on tiers before files get their turn. */
constexpr int EMPTYING_MS = 20000;

/* The time that a scan spends on the sweep of one file. */
constexpr int SWEEP_MS = 20000;

/* After a failure. A copy that some nodes refuse leaves orphans on the others,
 * so the pause grows while that lasts. */
constexpr int BACK_OFF_MS = 10000;
constexpr int BACK_OFF_MS_MAX = 600000;

/* How long unreadable data is skipped. */
constexpr int64_t UNREADABLE_MS = (int64_t)600 * 1000;

/* Scans that skip the files for which no pack could be stored. */
constexpr int UNPACKABLE_SCANS = 3;

/* How long PackFile requests are refused for a realm and policy whose pack
 * could not be stored. */
constexpr int REFUSAL_MS = 5000;

struct rewriter {
    struct shard_job job;
    struct cluster_map *map;   /* counted: see refresh_map() */
    struct rewrite_plan *plan; /* owned: while a step runs */
    int64_t scanned_ms;        /* end of the last scan for files */
    atomic_bool is_urged;      /* the next scan does not wait for its time */
    /* Of this scan, by rewrite_plan_is_unused(): rewrite_plan_small_files() */
    uint64_t last_small[2];
    struct busy_files busy;
    struct tier_scan tiers;
    int64_t
        resume_ms; /* of the other work, while the tiers cause earlier steps */
    int64_t refused_ms; /* the last pause for a refused copy; 0: none */
    struct backoff_set unreadable; /* notes, by ino and mark */
    struct backoff_set unpackable; /* packer_scan.failed */
    struct rate_meter rate_meter;
    struct extent_mover mover;

    struct shard_job packer;    /* serves PackFile requests */
    struct backoff_set refused; /* its packer_scan.failed */

    struct shard_job lender;     /* serves LendCopy requests */
    pthread_mutex_t family_lock; /* held to find or make a whole copy */
    struct extent_claims claims;
};

/* The database then has files that the shard does not serve. */
static bool is_moving_slots(const struct rewriter *rewriter)
{
    const struct meta_db *db = shard_hold(rewriter->job.shard);
    bool is_moving = db != nullptr && meta_slots_is_moving(db);

    if (db != nullptr) {
        shard_release(rewriter->job.shard);
    }
    return is_moving;
}

static bool is_stopping(void *rewriter)
{
    return shard_job_should_abort(rewriter) || is_moving_slots(rewriter);
}

/* A step can take hours, during which a hot tier may fill up. */
static void refresh_map(struct rewriter *rewriter)
{
    cluster_map_unref(rewriter->map);
    rewriter->map = shard_job_map(&rewriter->job);
}

/* ---------------------------------------------------------------------- ops */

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
    return shard_run_op(rewriter->job.shard, GABION__OP__BODY_SETTLE_FILES,
                        &body);
}

/* ----------------------------------------------------------- rewrite queue */

/* Whether the file has been unchanged for `rewrite_after`, if that is set. A
 * time in the future comes from a wrong clock. */
static bool is_quiet(const struct rewriter *rewriter,
                     const struct meta_rewrite_item *note)
{
    int64_t after_ns = (int64_t)rewriter->map->rewrite_after_s * 1000000000;
    int64_t now_ns = clock_real_ns();

    return after_ns > 0 && (note->changed_ns < now_ns - after_ns ||
                            note->changed_ns > now_ns + after_ns);
}

/* Choose how to store the file's data. Old data that gets a policy with tiers
 * goes directly to the cold one. A request for a hot tier that spills is taken
 * out of the note. */
static struct objio_policy choose_tier(struct rewriter *rewriter,
                                       struct meta_rewrite_item *note)
{
    bool is_unused = rewrite_plan_is_unused(note, clock_real_ns());
    uint32_t tier;

    refresh_map(rewriter);
    tier = policy_for_writes(note->policy,
                             cluster_classes_spilling(rewriter->map));
    if (tier != policy_hot(note->policy)) {
        note->why &= ~(uint32_t)META_REWRITE_HOT;
    }
    if ((note->why & META_REWRITE_COLD) != 0 ||
        (is_unused && (note->why & META_REWRITE_HOT) == 0)) {
        tier = policy_cold(note->policy);
    }
    return policy_to_objio(tier, &rewriter->map->policy);
}

static int plan_file(struct rewriter *rewriter,
                     const struct meta_rewrite_item *note,
                     uint64_t *offset)
{
    struct meta_rewrite_item wanted = *note;
    struct objio_policy policy = choose_tier(rewriter, &wanted);

    return SHARD_QUERY(rewriter->job.shard, rewrite_plan_file, &policy, &wanted,
                       offset, rewriter->plan);
}

static int plan_inline(struct rewriter *rewriter,
                       const struct meta_rewrite_item *note,
                       uint64_t *offset,
                       Gabion__CommitWrites **ret_commit)
{
    struct data_keys *keys = rewriter->job.host->keys;

    return SHARD_QUERY(rewriter->job.shard, inline_copy_make, note,
                       keys != nullptr ? data_keys_ring(keys) : nullptr, offset,
                       ret_commit);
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
            rc = shard_run_op(rewriter->job.shard,
                              GABION__OP__BODY_COMMIT_WRITES, commit);
            gabion__commit_writes__free_unpacked(commit, nullptr);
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
            rc = shared_move_run(&rewriter->mover, rewriter->plan, false);
        }
    } while (rc == 0 && rewriter->plan->n > 0 && offset < end);
    return rc;
}

/* Re-encode the small file together with the next ones. If that fails, each is
 * tried alone at its turn. */
static int rewrite_small_files(struct rewriter *rewriter,
                               const struct meta_rewrite_item *note)
{
    struct meta_rewrite_item wanted = *note;
    struct objio_policy policy = choose_tier(rewriter, &wanted);
    int64_t now_ns = clock_real_ns();
    uint64_t *last =
        &rewriter->last_small[rewrite_plan_is_unused(note, now_ns)];
    int rc;

    if (note->ino <= *last) {
        return 0;
    }
    rc = SHARD_QUERY(rewriter->job.shard, rewrite_plan_small_files, &policy,
                     &wanted, now_ns, rewriter->plan, last);
    if (rc == 0 && rewriter->plan->n > 0) {
        rc = shared_move_run(&rewriter->mover, rewriter->plan, false);
    }
    return rc == -EIO ? 0 : rc;
}

static int rewrite_file(struct rewriter *rewriter,
                        const struct meta_rewrite_item *note)
{
    int rc = (note->why & META_REWRITE_CODING) != 0
                 ? rewrite_inline(rewriter, note)
                 : 0;

    if (rc == 0 && rewrite_plan_is_small(note)) {
        rc = rewrite_small_files(rewriter, note);
    }
    if (rc == 0) {
        rc = rewrite_range(rewriter, note, 0, note->size);
    }
    /* A return to the hot tier does not wait for room. Clients request it again
     * while the file is in use. */
    if (rc == -EAGAIN && (note->why & META_REWRITE_HOT) != 0) {
        struct meta_rewrite_item rest = *note;

        rest.why &= ~(uint32_t)META_REWRITE_HOT;
        return rewrite_file(rewriter, &rest);
    }
    return rc != 0 ? rc : settle_note(rewriter, note);
}

/* Continue the sweep of a file in use. A part that fails is left to the next.
 */
static int sweep(struct rewriter *rewriter,
                 struct meta_rewrite_item note,
                 uint64_t *offset)
{
    int64_t end_ms = clock_mono_ms() + SWEEP_MS;
    int rc = 0;

    note.why |= META_REWRITE_SWEEP;
    while (rc == 0 && *offset != UINT64_MAX && clock_mono_ms() < end_ms) {
        rc = plan_file(rewriter, &note, offset);
        if (rc == 0 && rewriter->plan->n > 0) {
            rc = shared_move_run(&rewriter->mover, rewriter->plan, false);
        } else if (rc == 0) {
            *offset = UINT64_MAX;
        }
    }
    return rc;
}

/* Compact the parts of a file in use that are due. Its note stays. */
static int rewrite_busy(struct rewriter *rewriter,
                        const struct meta_rewrite_item *note)
{
    int64_t period_ms = (int64_t)rewriter->map->rewrite_after_s * 1000;
    uint64_t *sweep_offset;
    uint64_t offset;

    if (period_ms == 0) {
        return 0;
    }
    if (busy_files_visit(&rewriter->busy, note, clock_mono_ms(), period_ms,
                         &offset)) {
        int rc = rewrite_range(rewriter, note, offset, note->size);

        if (rc != 0) {
            return rc;
        }
        busy_files_advance(&rewriter->busy, note);
    }
    sweep_offset = busy_files_sweep(&rewriter->busy, note->ino);
    return sweep_offset != nullptr ? sweep(rewriter, *note, sweep_offset) : 0;
}

static int process_note(struct rewriter *rewriter,
                        const struct meta_rewrite_item *note)
{
    /* A file that was removed while it was being read has no size any more. */
    if (note->size > 0 && backoff_set_has(&rewriter->unreadable, note->ino,
                                          note->mark, clock_mono_ms())) {
        return 0;
    }
    return (note->why & META_REWRITE_CODING) != 0 || is_quiet(rewriter, note)
               ? rewrite_file(rewriter, note)
               : rewrite_busy(rewriter, note);
}

/* Process the rewrite queue once. An unreadable file stays queued. */
static int rewrite_files(struct rewriter *rewriter)
{
    struct meta_rewrite_item note = { .ino = 0 };
    struct shard_job_round round;
    int rc = shard_job_round_begin(&round, rewriter->job.shard);

    memset(rewriter->last_small, 0, sizeof rewriter->last_small);
    while (rc == 0 && !is_stopping(rewriter)) {
        rc = SHARD_QUERY(rewriter->job.shard, meta_read_rewrite_item, note.ino,
                         &note);
        if (rc == -ENOENT) {
            busy_files_end_scan(&rewriter->busy);
        }
        if (rc != 0) {
            break;
        }
        /* Writes can renew the mark of a file in use during every round. */
        if (note.mark < round.next_mark ||
            busy_files_track(&rewriter->busy, &note, clock_mono_ms())) {
            rc = process_note(rewriter, &note);
        }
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

static int pack_files(struct rewriter *rewriter, int64_t scan_period_ms)
{
    int64_t after_ns = (int64_t)rewriter->map->rewrite_after_s * 1000000000;
    int64_t now_ns = clock_real_ns();
    struct data_keys *keys = rewriter->job.host->keys;
    const struct packer_scan scan = {
        .mover = &rewriter->mover,
        .plan = rewriter->plan,
        .keys = keys != nullptr ? data_keys_ring(keys) : nullptr,
        .defaults = &rewriter->map->policy,
        .spilling = cluster_classes_spilling(rewriter->map),
        .busy_from_ns = now_ns - after_ns,
        .busy_to_ns = now_ns + after_ns, /* as in is_quiet() */
        .failed = &rewriter->unpackable,
        .retry_ms = UNPACKABLE_SCANS * scan_period_ms,
    };
    int rc = packer_upgrade(&rewriter->mover);

    return rc != 0 || after_ns == 0 ? rc : packer_run(&scan);
}

static int work(struct rewriter *rewriter)
{
    int64_t after_ms = (int64_t)rewriter->map->rewrite_after_s * 1000;
    int64_t quiet_ms =
        after_ms > 0 && after_ms < QUIET_MS_MAX ? after_ms : QUIET_MS_MAX;
    int pack_rc;
    int rc;

    if (!atomic_exchange(&rewriter->is_urged, false) &&
        clock_mono_ms() < rewriter->scanned_ms + quiet_ms) {
        return 0;
    }
    rc = rewrite_files(rewriter);
    pack_rc = pack_files(rewriter, quiet_ms);
    rewriter->scanned_ms = clock_mono_ms();
    return rc != 0 ? rc : pack_rc;
}

/* Returns the delay until more of that work is due. */
static int64_t work_and_report(struct rewriter *rewriter)
{
    static struct log_limit limit;
    int rc = rewriter->plan != nullptr ? work(rewriter) : -ENOMEM;

    shard_job_report(rewriter->job.shard, &limit, "cannot rewrite objects",
                     rc != -ESTALE ? rc : 0);
    if (rc == -ENOSPC || rc == -ETIMEDOUT || rc == -EHOSTUNREACH) {
        rewriter->refused_ms =
            backoff_next(rewriter->refused_ms, BACK_OFF_MS, BACK_OFF_MS_MAX);
        return rewriter->refused_ms;
    }
    rewriter->refused_ms = 0;
    return rc != 0 ? BACK_OFF_MS : LOOK_MS;
}

static void move_unused(struct rewriter *rewriter)
{
    static struct log_limit limit;
    int64_t end_ms = clock_mono_ms() + EMPTYING_MS;
    int rc = rewriter->plan != nullptr ? 0 : -ENOMEM;

    while (rc == 0 && clock_mono_ms() < end_ms && !is_stopping(rewriter)) {
        rc = tier_scan_step(&rewriter->tiers, rewriter->map, &rewriter->mover,
                            rewriter->plan, clock_real_ns());
        refresh_map(rewriter);
    }
    shard_job_report(rewriter->job.shard, &limit,
                     "cannot move data to its cold tier or full code",
                     rc != -ESTALE && rc != -EALREADY ? rc : 0);
}

/* A full hot tier makes the other work back off, but must still be emptied. */
static int64_t rewriter_step(void *context)
{
    struct rewriter *rewriter = context;

    if (rewriter->job.host->copier == nullptr) {
        return -1;
    }
    if (is_moving_slots(rewriter)) {
        return LOOK_MS;
    }
    refresh_map(rewriter);
    rewriter->plan = malloc(sizeof *rewriter->plan);
    move_unused(rewriter);
    if (clock_mono_ms() >= rewriter->resume_ms) {
        int64_t delay_ms = work_and_report(rewriter);

        rewriter->resume_ms = clock_mono_ms() + delay_ms - LOOK_MS;
    }
    free(rewriter->plan);
    rewriter->plan = nullptr;
    return LOOK_MS;
}

/* ----------------------------------------------------------------- requests */

static void pack_requested(struct rewriter *rewriter,
                           struct packer_file *files,
                           size_t n)
{
    struct data_keys *keys = rewriter->job.host->keys;
    struct cluster_map *map = shard_job_map(&rewriter->job);
    struct extent_mover mover = rewriter->mover;
    const struct packer_scan scan = {
        .mover = &mover,
        .plan = malloc(sizeof *scan.plan),
        .keys = keys != nullptr ? data_keys_ring(keys) : nullptr,
        .defaults = &map->policy,
        .spilling = cluster_classes_spilling(map),
        .failed = &rewriter->refused,
        .retry_ms = REFUSAL_MS,
    };

    mover.is_awaited = true;
    if (scan.plan != nullptr) {
        packer_run_files(&scan, files, n);
    }
    free(scan.plan);
    cluster_map_unref(map);
}

/* Serve all waiting requests together. */
static int64_t request_step(void *context)
{
    struct rewriter *rewriter = context;
    struct packer_file files[SHARD_JOB_REQUESTS_MAX] = { { 0 } };
    struct shard_job_request taken[SHARD_JOB_REQUESTS_MAX];
    size_t n = shard_job_take(&rewriter->packer, SHARD_JOB_REQUESTS_MAX, taken);

    for (size_t i = 0; i < n; i++) {
        const Gabion__PackFileRequest *request =
            (const void *)rpc_request_message(taken[i].rpc);

        files[i] = (struct packer_file){ request->ino, request->end, -EBUSY };
    }
    if (n > 0 && !is_stopping(rewriter)) {
        pack_requested(rewriter, files, n);
    }
    for (size_t i = 0; i < n; i++) {
        meta_reply_error(taken[i].rpc, -files[i].rc, nullptr);
    }
    return WORKER_NO_TIMER;
}

void rewriter_serve_pack(struct rewriter *rewriter, struct rpc_request *rpc)
{
    if (rewriter->mover.copier == nullptr ||
        shard_job_enqueue(&rewriter->packer, rpc) != 0) {
        meta_reply_error(rpc, EBUSY, nullptr);
    }
}

static const struct shard_job_type packer_job = { .name = "packer",
                                                  .lead = request_step };

static int64_t lender_step(void *context)
{
    struct rewriter *rewriter = context;
    struct shard_job_request request;

    if (shard_job_take(&rewriter->lender, 1, &request) == 0) {
        return WORKER_NO_TIMER;
    }
    shared_move_serve(&rewriter->mover, &request);
    return 0;
}

void rewriter_serve_copy(struct rewriter *rewriter, struct rpc_request *rpc)
{
    if (rewriter->mover.copier == nullptr ||
        shard_job_enqueue(&rewriter->lender, rpc) != 0) {
        meta_reply_error(rpc, EBUSY, nullptr);
    }
}

static const struct shard_job_type lender_job = { .name = "lender",
                                                  .lead = lender_step };

/* --------------------------------------------------------------- lifecycle */

void rewriter_wake(struct rewriter *rewriter)
{
    worker_wake(&rewriter->job.worker);
}

void rewriter_urge(struct rewriter *rewriter)
{
    rewriter->is_urged = true;
}

const struct extent_mover *rewriter_get_mover(const struct rewriter *rewriter)
{
    return &rewriter->mover;
}

uint64_t rewriter_get_rate(struct rewriter *rewriter)
{
    uint64_t bytes_per_s;
    uint64_t objects_per_hour;

    rate_meter_get(&rewriter->rate_meter, &bytes_per_s, &objects_per_hour);
    return bytes_per_s;
}

static int init_job(void *state)
{
    struct rewriter *rewriter = state;

    shard_job_add(&rewriter->job, &rewriter->packer, &packer_job);
    shard_job_add(&rewriter->job, &rewriter->lender, &lender_job);
    (void)pthread_mutex_init(&rewriter->family_lock, nullptr);
    (void)pthread_mutex_init(&rewriter->claims.lock, nullptr);
    rate_meter_init(&rewriter->rate_meter);
    rewriter->scanned_ms = clock_mono_ms() - QUIET_MS_MAX;
    rewriter->mover =
        (struct extent_mover){ .shard = rewriter->job.shard,
                               .job = &rewriter->job,
                               .copier = rewriter->job.host->copier,
                               .rate_meter = &rewriter->rate_meter,
                               .family_lock = &rewriter->family_lock,
                               .claims = &rewriter->claims,
                               .is_stopping = is_stopping,
                               .context = rewriter };
    return 0;
}

static void close_job(void *state)
{
    struct rewriter *rewriter = state;

    (void)pthread_mutex_destroy(&rewriter->family_lock);
    (void)pthread_mutex_destroy(&rewriter->claims.lock);
    busy_files_close(&rewriter->busy);
    cluster_map_unref(rewriter->map);
    rate_meter_close(&rewriter->rate_meter);
}

const struct shard_job_type rewriter_job = {
    .name = "rewriter",
    .size = sizeof(struct rewriter),
    .pause_ms = PERIOD_MS,
    .lead = rewriter_step,
    .init = init_job,
    .close = close_job,
};
