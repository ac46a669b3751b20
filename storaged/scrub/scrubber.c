#include "storaged/scrub/scrubber.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

/* The most blocks that one step reads. */
constexpr unsigned STEP_BLOCKS = 256;

/* Even a small store has this many steps to spread over the period. */
constexpr unsigned PASS_STEPS_MIN = 16;

/* Limits of the wait for the next step, the interval at which progress is
 * saved, and the delay after an error. */
constexpr int WAIT_MS_MAX = 10000;
constexpr int WAIT_MS_MIN = 10;
constexpr int SAVE_MS = 5000;
constexpr int RETRY_MS = 10000;

/* The state of a pass. It is saved in the index, in this order. */
enum variable {
    VAR_NEXT, /* all blocks up to this place are done */
    VAR_END,  /* the pass ends below this place; 0: none is running */
    VAR_MANUAL,
    VAR_TOTAL, /* the rest as in struct scrub_state */
    VAR_DONE,
    VAR_STARTED,
    VAR_FINISHED,
    VAR_FOUND,
    N_VARS
};

struct scrubber {
    struct scrubber_config config;
    struct worker worker;
    uint64_t vars[N_VARS]; /* written by the worker thread; guard: lock */
    bool is_loaded;    /* worker thread: `vars` have been read from the index */
    int64_t saved_ms;  /* the worker thread: clock_mono_ms() */
    int64_t resume_ms; /* the worker thread: the end of the pause */
    bool is_requested; /* guard: lock. A pass is to begin now */
    uint64_t checked_bytes; /* guard: lock, as the next one */
    uint64_t n_damaged;
    struct disk_errors errors; /* written by the worker thread; guard: lock */
    struct disk_errors metadata_errors; /* like `errors` */
    struct disk_errors block_errors; /* the worker thread: a part of `errors` */
    uint64_t n_counted; /* the part of block_store_n_marked() in those */
    pthread_mutex_t lock;
};

static uint64_t now_s(void)
{
    return (uint64_t)(clock_real_ns() / 1000000000);
}

/* -------------------------------------------------------------- saved state */

static int load(struct scrubber *scrubber)
{
    struct disk_errors errors;
    uint64_t vars[N_VARS];
    int rc = block_store_get_variables(scrubber->config.store,
                                       BLOCK_VAR_SCRUBBER, N_VARS, vars);

    if (rc == 0) {
        rc = disk_errors_load(scrubber->config.store, &errors);
    }
    if (rc == 0 && scrubber->config.data != nullptr) {
        rc = disk_errors_follow_copy(scrubber->config.store,
                                     scrubber->config.data, &errors);
    }
    if (rc == 0) {
        (void)pthread_mutex_lock(&scrubber->lock);
        memcpy(scrubber->vars, vars, sizeof vars);
        scrubber->errors = scrubber->block_errors = errors;
        (void)pthread_mutex_unlock(&scrubber->lock);
        scrubber->is_loaded = true;
    }
    return rc;
}

/* Save the progress. After a crash, unsaved work is repeated. */
static int save(struct scrubber *scrubber)
{
    scrubber->saved_ms = clock_mono_ms();
    return block_store_set_variables(scrubber->config.store, BLOCK_VAR_SCRUBBER,
                                     scrubber->vars, N_VARS);
}

static void publish_errors(struct scrubber *scrubber)
{
    struct disk_errors errors = scrubber->block_errors;
    struct disk_errors metadata_errors = { 0 };

    if (scrubber->config.data != nullptr) {
        disk_errors_add_databases(scrubber->config.data,
                                  scrubber->vars[VAR_STARTED], &errors,
                                  &metadata_errors);
    }
    /* Neither restart a fast pass, nor repeat it because the clock was set
     * back. */
    if (scrubber->vars[VAR_MANUAL] != 0 || errors.last_s > now_s()) {
        errors.n_unscrubbed = scrubber->block_errors.n_unscrubbed;
    }
    if (disk_errors_is_failing(&errors) &&
        !disk_errors_is_failing(&scrubber->errors)) {
        log_warn("the disk of this node is failing, replace it "
                 "recent_errors=%" PRIu64,
                 errors.n_recent);
    }
    LOCK_GUARD(&scrubber->lock);
    scrubber->errors = errors;
    scrubber->metadata_errors = metadata_errors;
}

/* Add the blocks that have been marked since the last call. A pass at full
 * speed covers the errors that are found before it ends. */
static int count_errors(struct scrubber *scrubber)
{
    uint64_t n_marked = block_store_n_marked(scrubber->config.store);
    struct disk_errors *errors = &scrubber->block_errors;
    bool has_changed =
        disk_errors_update(errors, n_marked - scrubber->n_counted, now_s());

    if (scrubber->vars[VAR_MANUAL] != 0 && errors->n_unscrubbed > 0) {
        errors->n_unscrubbed = 0;
        has_changed = true;
    }
    scrubber->n_counted = n_marked;
    publish_errors(scrubber);
    return has_changed ? disk_errors_save(scrubber->config.store, errors) : 0;
}

/* --------------------------------------------------------------------- pass */

static int begin_pass(struct scrubber *scrubber, bool is_manual)
{
    struct block_store_stats stats;
    int rc = block_store_stats(scrubber->config.store, &stats);

    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&scrubber->lock);
    scrubber->vars[VAR_NEXT] = 0;
    scrubber->vars[VAR_END] = block_store_next_place(scrubber->config.store);
    scrubber->vars[VAR_MANUAL] = is_manual;
    scrubber->vars[VAR_TOTAL] = stats.block_bytes;
    scrubber->vars[VAR_DONE] = 0;
    scrubber->vars[VAR_STARTED] = now_s();
    scrubber->vars[VAR_FOUND] = 0;
    scrubber->is_requested = false;
    (void)pthread_mutex_unlock(&scrubber->lock);
    return save(scrubber);
}

static int end_pass(struct scrubber *scrubber)
{
    log_info("scrub finished bytes=%" PRIu64 " damaged_blocks=%" PRIu64,
             scrubber->vars[VAR_DONE], scrubber->vars[VAR_FOUND]);
    (void)pthread_mutex_lock(&scrubber->lock);
    scrubber->vars[VAR_END] = 0;
    scrubber->vars[VAR_MANUAL] = 0;
    scrubber->vars[VAR_FINISHED] = now_s();
    (void)pthread_mutex_unlock(&scrubber->lock);
    return save(scrubber);
}

static void count_checked(struct scrubber *scrubber,
                          const struct block_info *block)
{
    LOCK_GUARD(&scrubber->lock);
    scrubber->vars[VAR_NEXT] = block->place;
    scrubber->vars[VAR_DONE] += block->length;
    scrubber->checked_bytes += block->length;
}

static void count_damaged(struct scrubber *scrubber)
{
    LOCK_GUARD(&scrubber->lock);
    scrubber->vars[VAR_FOUND]++;
    scrubber->n_damaged++;
}

/* Record any damage that `rc`, the result of a check, indicates. A block that
 * was deleted meanwhile is not an error. An error means that the state of the
 * block is unknown. */
static int record_result(struct scrubber *scrubber,
                         const struct block_info *block,
                         int rc)
{
    if (rc == -EBADMSG || rc == -EIO) {
        rc = block->damage == DAMAGE_NONE
                 ? block_store_mark_damaged(scrubber->config.store, block)
                 : 0;
        if (rc == 0) {
            count_damaged(scrubber);
            scrubber->config.found(scrubber->config.context);
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Check the next run of blocks, or skip a block that no file needs. */
static int check_some(struct scrubber *scrubber)
{
    struct block_store *store = scrubber->config.store;
    uint64_t end = scrubber->vars[VAR_END];
    struct block_info blocks[STEP_BLOCKS];
    int results[STEP_BLOCKS] = { 0 };
    uint64_t bytes = 0;
    size_t n_listed = 0;
    size_t n = 0;
    int rc = block_store_walk(store, scrubber->vars[VAR_NEXT], false,
                              STEP_BLOCKS, blocks, &n_listed);

    if (rc != 0) {
        return rc;
    }
    if (n_listed == 0 || blocks[0].place >= end) {
        return end_pass(scrubber);
    }
    while (n < n_listed && blocks[n].place < end &&
           blocks[n].damage != DAMAGE_UNREFERENCED &&
           bytes <= scrubber->vars[VAR_TOTAL] / PASS_STEPS_MIN) {
        bytes += blocks[n++].length;
    }
    n = n > 0 ? block_store_check_run(store, blocks, n, results) : 1;
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = record_result(scrubber, &blocks[i], results[i]);
        if (rc == 0) {
            count_checked(scrubber, &blocks[i]);
        }
    }
    return rc;
}

/* Milliseconds until the pass falls behind its schedule; 0: it is behind. */
static int64_t wait_ms(const struct scrubber *scrubber, uint64_t period_s)
{
    const uint64_t *vars = scrubber->vars;
    uint64_t elapsed_s = now_s() - vars[VAR_STARTED];
    double due_s = (double)period_s * (double)vars[VAR_DONE] /
                   (double)(vars[VAR_TOTAL] + 1);
    double left_ms = (due_s - (double)elapsed_s) * 1000;

    if (vars[VAR_MANUAL] != 0 || elapsed_s > period_s || left_ms <= 0) {
        return 0;
    }
    return left_ms < WAIT_MS_MAX ? (int64_t)left_ms + WAIT_MS_MIN : WAIT_MS_MAX;
}

/* Run one step of the pass. Returns the pause before the next one. */
static int64_t continue_pass(struct scrubber *scrubber, int *ret_rc)
{
    struct disk_scheduler *scheduler =
        block_store_scheduler(scrubber->config.store);
    int64_t delay_ms = scrubber->resume_ms - clock_mono_ms();
    struct disk_turn turn;

    if (delay_ms > 0) {
        return delay_ms; /* new damage has woken the worker early */
    }
    turn = disk_scheduler_begin(scheduler, DISK_SCRUB);
    *ret_rc = check_some(scrubber);
    disk_scheduler_end(&turn);
    if (*ret_rc == 0 && clock_mono_ms() - scrubber->saved_ms >= SAVE_MS) {
        *ret_rc = save(scrubber);
    }
    delay_ms = disk_scheduler_delay_ms(scheduler, DISK_SCRUB);
    scrubber->resume_ms = clock_mono_ms() + delay_ms;
    return delay_ms;
}

static bool is_requested(struct scrubber *scrubber)
{
    LOCK_GUARD(&scrubber->lock);
    return scrubber->is_requested;
}

static int run(struct scrubber *scrubber, uint64_t period_s, int64_t *ret_wait)
{
    const uint64_t *vars = scrubber->vars;
    int rc = scrubber->is_loaded ? 0 : load(scrubber);

    *ret_wait = WAIT_MS_MAX;
    if (rc == 0 && is_requested(scrubber)) {
        rc = begin_pass(scrubber, true);
    }
    if (rc == 0) {
        rc = count_errors(scrubber);
    }
    if (rc == 0 && period_s > 0 &&
        scrubber->errors.n_unscrubbed >= DISK_ERRORS_TO_SCRUB) {
        log_warn("errors of the disk accumulate, scrubbing it now "
                 "recent_errors=%" PRIu64,
                 scrubber->errors.n_recent);
        *ret_wait = 0;
        return begin_pass(scrubber, true);
    }
    if (rc == 0 && vars[VAR_END] == 0 && period_s > 0 &&
        now_s() - vars[VAR_STARTED] >= period_s) {
        rc = begin_pass(scrubber, false);
    }
    if (rc != 0 || vars[VAR_END] == 0 ||
        (period_s == 0 && vars[VAR_MANUAL] == 0)) {
        return rc;
    }
    *ret_wait = wait_ms(scrubber, period_s);
    if (*ret_wait == 0) {
        *ret_wait = continue_pass(scrubber, &rc);
    }
    return rc;
}

/* worker_step */
static int64_t scrubber_step(void *context)
{
    static struct log_limit limit;
    struct scrubber *scrubber = context;
    const struct cluster_view *view = scrubber->config.view;
    struct cluster_map *map = view->map(view->context);
    uint64_t period_s = map->scrub_period_s;
    uint64_t dropped;
    int64_t wait;
    int rc;

    cluster_map_unref(map);
    rc = run(scrubber, period_s, &wait);
    if (rc == 0) {
        return wait;
    }
    if (log_limit_allow(&limit, 60000, &dropped)) {
        log_warn("scrub interrupted, retrying error=\"%s\"", err_text(rc));
    }
    return RETRY_MS;
}

/* ---------------------------------------------------------------- lifecycle */

int scrubber_new(const struct scrubber_config *config,
                 struct scrubber **ret_scrubber)
{
    struct scrubber *scrubber = calloc(1, sizeof *scrubber);

    if (scrubber == nullptr) {
        return -ENOMEM;
    }
    scrubber->config = *config;
    (void)pthread_mutex_init(&scrubber->lock, nullptr);
    *ret_scrubber = scrubber;
    return 0;
}

void scrubber_free(struct scrubber *scrubber)
{
    if (scrubber != nullptr) {
        (void)pthread_mutex_destroy(&scrubber->lock);
        free(scrubber);
    }
}

int scrubber_start(struct scrubber *scrubber)
{
    return worker_start_shared(&scrubber->worker, "scrub", scrubber_step,
                               scrubber, 0);
}

void scrubber_stop(struct scrubber *scrubber)
{
    worker_stop(&scrubber->worker);
    if (scrubber->is_loaded && scrubber->vars[VAR_END] != 0 &&
        save(scrubber) != 0) {
        log_warn("cannot save the scrub progress, some blocks will be checked "
                 "again");
    }
}

void scrubber_request_pass(struct scrubber *scrubber)
{
    (void)pthread_mutex_lock(&scrubber->lock);
    scrubber->is_requested = true;
    (void)pthread_mutex_unlock(&scrubber->lock);
    worker_wake(&scrubber->worker);
}

void scrubber_wake(struct scrubber *scrubber)
{
    worker_wake(&scrubber->worker);
}

void scrubber_get_state(struct scrubber *scrubber,
                        struct scrub_state *ret_state)
{
    const uint64_t *vars = scrubber->vars;

    LOCK_GUARD(&scrubber->lock);
    *ret_state = (struct scrub_state){
        .is_running = vars[VAR_END] != 0 || scrubber->is_requested,
        .is_manual = vars[VAR_MANUAL] != 0 || scrubber->is_requested,
        .total = vars[VAR_TOTAL],
        .done = vars[VAR_DONE],
        .started_s = vars[VAR_STARTED],
        .finished_s = vars[VAR_FINISHED],
        .n_found = vars[VAR_FOUND],
        .errors = scrubber->errors,
        .metadata_errors = scrubber->metadata_errors,
        .checked_bytes = scrubber->checked_bytes,
        .n_damaged = scrubber->n_damaged,
    };
}
