#include "storaged/scrub/scrubber.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/keeper.h"

/* Blocks that are checked in one step, and for how long at most. */
#define STEP_BLOCKS 32u
#define STEP_MS     50

/* Rest after a step: so many times what it took while others use the store, and
 * this part of it else. */
#define BUSY_REST_FACTOR  8
#define IDLE_REST_DIVISOR 4

/* How often one looks whether it is time, and notes how far the pass is. */
#define WAIT_MS_MAX  60000
#define WAIT_MS_MIN  10
#define SAVE_MS      5000
#define AFTER_ERR_MS 10000

/* The pass, as it is noted in the index. */
enum note {
    NOTE_NEXT = 1, /* all blocks up to this place are done */
    NOTE_END,      /* it ends below this one; 0: none is under way */
    NOTE_HURRIED,
    NOTE_TOTAL, /* the rest as in struct scrub_state */
    NOTE_DONE,
    NOTE_STARTED,
    NOTE_FINISHED,
    NOTE_FOUND,
    N_NOTES
};

struct scrubber {
    struct scrubber_config config;
    struct keeper *keeper;   /* owned */
    uint64_t notes[N_NOTES]; /* written by the keeper's thread; guard: lock */
    bool is_loaded;          /* the keeper's thread: notes are those of the
                                index */
    int64_t saved_ms;        /* the keeper's thread: clock_mono_ms() */
    bool is_wanted;          /* guard: lock. A pass is to begin now */
    uint64_t checked_bytes;  /* guard: lock, as the next one */
    uint64_t n_damaged;
    pthread_mutex_t lock;
};

static uint64_t now_s(void)
{
    return (uint64_t)(clock_real_ns() / 1000000000);
}

/* --------------------------------------------------------------------- notes
 */

static void set_note(struct scrubber *scrubber, enum note note, uint64_t value)
{
    (void)pthread_mutex_lock(&scrubber->lock);
    scrubber->notes[note] = value;
    (void)pthread_mutex_unlock(&scrubber->lock);
}

static int load(struct scrubber *scrubber)
{
    for (uint32_t i = 1; i < N_NOTES; i++) {
        uint64_t value;
        int rc = block_store_get_note(scrubber->config.store, i, &value);

        if (rc != 0) {
            return rc;
        }
        set_note(scrubber, i, value);
    }
    scrubber->is_loaded = true;
    return 0;
}

/* Note how far the pass is. What is lost of it is done again. */
static int save(struct scrubber *scrubber)
{
    int rc = 0;

    for (uint32_t i = 1; i < N_NOTES && rc == 0; i++) {
        rc =
            block_store_put_note(scrubber->config.store, i, scrubber->notes[i]);
    }
    scrubber->saved_ms = clock_mono_ms();
    return rc;
}

/* ---------------------------------------------------------------------- pass
 */

static int begin_pass(struct scrubber *scrubber, bool is_hurried)
{
    struct block_store_stats stats;
    int rc = block_store_stats(scrubber->config.store, &stats);

    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&scrubber->lock);
    scrubber->notes[NOTE_NEXT] = 0;
    scrubber->notes[NOTE_END] = block_store_next_place(scrubber->config.store);
    scrubber->notes[NOTE_HURRIED] = is_hurried;
    scrubber->notes[NOTE_TOTAL] = stats.block_bytes;
    scrubber->notes[NOTE_DONE] = 0;
    scrubber->notes[NOTE_STARTED] = now_s();
    scrubber->notes[NOTE_FOUND] = 0;
    scrubber->is_wanted = false;
    (void)pthread_mutex_unlock(&scrubber->lock);
    return save(scrubber);
}

static int end_pass(struct scrubber *scrubber)
{
    log_info("scrub finished bytes=%" PRIu64 " damaged_blocks=%" PRIu64,
             scrubber->notes[NOTE_DONE], scrubber->notes[NOTE_FOUND]);
    (void)pthread_mutex_lock(&scrubber->lock);
    scrubber->notes[NOTE_END] = 0;
    scrubber->notes[NOTE_HURRIED] = 0;
    scrubber->notes[NOTE_FINISHED] = now_s();
    (void)pthread_mutex_unlock(&scrubber->lock);
    return save(scrubber);
}

/* A block has been checked. */
static void note_checked(struct scrubber *scrubber,
                         const struct block_info *block)
{
    (void)pthread_mutex_lock(&scrubber->lock);
    scrubber->notes[NOTE_NEXT] = block->place;
    scrubber->notes[NOTE_DONE] += block->length;
    scrubber->checked_bytes += block->length;
    (void)pthread_mutex_unlock(&scrubber->lock);
}

static void note_damaged(struct scrubber *scrubber)
{
    (void)pthread_mutex_lock(&scrubber->lock);
    scrubber->notes[NOTE_FOUND]++;
    scrubber->n_damaged++;
    (void)pthread_mutex_unlock(&scrubber->lock);
}

/* Verify a block and record any damage. A block that was deleted meanwhile is
 * not an error. An error means that the state of the block is unknown. */
static int check_block(struct scrubber *scrubber,
                       const struct block_info *block)
{
    int rc;

    if (block->damage == DAMAGE_UNREFERENCED) {
        return 0;
    }
    rc = block_store_check(scrubber->config.store, block);
    if (rc == -EBADMSG || rc == -EIO) {
        rc = block->damage == DAMAGE_NONE
                 ? block_store_mark_damaged(scrubber->config.store, block)
                 : 0;
        if (rc == 0) {
            note_damaged(scrubber);
            scrubber->config.found(scrubber->config.context);
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Check the next blocks. */
static int check_some(struct scrubber *scrubber)
{
    struct block_info blocks[STEP_BLOCKS];
    int64_t until_ms = clock_mono_ms() + STEP_MS;
    size_t n = 0;
    int rc =
        block_store_walk(scrubber->config.store, scrubber->notes[NOTE_NEXT],
                         false, STEP_BLOCKS, blocks, &n);

    for (size_t i = 0; i < n && rc == 0 && clock_mono_ms() < until_ms; i++) {
        if (blocks[i].place >= scrubber->notes[NOTE_END]) {
            n = 0;
            break;
        }
        rc = check_block(scrubber, &blocks[i]);
        if (rc == 0) {
            note_checked(scrubber, &blocks[i]);
        }
    }
    return rc == 0 && n == 0 ? end_pass(scrubber) : rc;
}

/* Milliseconds until the pass is behind its time; 0: it is. */
static int64_t wait_ms(const struct scrubber *scrubber, uint64_t period_s)
{
    const uint64_t *notes = scrubber->notes;
    uint64_t elapsed_s = now_s() - notes[NOTE_STARTED];
    double due_s = (double)period_s * (double)notes[NOTE_DONE] /
                   (double)(notes[NOTE_TOTAL] + 1);
    double left_ms = (due_s - (double)elapsed_s) * 1000;

    if (notes[NOTE_HURRIED] != 0 || elapsed_s > period_s || left_ms <= 0) {
        return 0;
    }
    return left_ms < WAIT_MS_MAX ? (int64_t)left_ms + WAIT_MS_MIN : WAIT_MS_MAX;
}

/* Do some of the pass, then rest for a while. */
static int64_t go_on(struct scrubber *scrubber, int *ret_rc)
{
    struct block_store *store = scrubber->config.store;
    uint64_t activity = block_store_activity(store);
    int64_t start_ms = clock_mono_ms();
    int64_t took_ms;

    *ret_rc = check_some(scrubber);
    took_ms = clock_mono_ms() - start_ms + 1;
    if (*ret_rc == 0 && clock_mono_ms() - scrubber->saved_ms >= SAVE_MS) {
        *ret_rc = save(scrubber);
    }
    return block_store_activity(store) != activity
               ? took_ms * BUSY_REST_FACTOR
               : took_ms / IDLE_REST_DIVISOR;
}

static bool is_wanted(struct scrubber *scrubber)
{
    bool wanted;

    (void)pthread_mutex_lock(&scrubber->lock);
    wanted = scrubber->is_wanted;
    (void)pthread_mutex_unlock(&scrubber->lock);
    return wanted;
}

static int run(struct scrubber *scrubber, uint64_t period_s, int64_t *ret_wait)
{
    const uint64_t *notes = scrubber->notes;
    int rc = scrubber->is_loaded ? 0 : load(scrubber);

    *ret_wait = WAIT_MS_MAX;
    if (rc == 0 && is_wanted(scrubber)) {
        rc = begin_pass(scrubber, true);
    }
    if (rc == 0 && notes[NOTE_END] == 0 && period_s > 0 &&
        now_s() - notes[NOTE_STARTED] >= period_s) {
        rc = begin_pass(scrubber, false);
    }
    if (rc != 0 || notes[NOTE_END] == 0 ||
        (period_s == 0 && notes[NOTE_HURRIED] == 0)) {
        return rc;
    }
    *ret_wait = wait_ms(scrubber, period_s);
    if (*ret_wait == 0) {
        *ret_wait = go_on(scrubber, &rc);
    }
    return rc;
}

/* As keeper_step. */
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
    if (log_limit_pass(&limit, 60000, &dropped)) {
        log_warn("scrub interrupted, trying again error=\"%s\"", err_text(rc));
    }
    return AFTER_ERR_MS;
}

/* ---------------------------------------------------------------------- life
 */

int scrubber_new(const struct scrubber_config *config,
                 struct scrubber **ret_scrubber)
{
    struct scrubber *scrubber = calloc(1, sizeof *scrubber);
    int rc;

    if (scrubber == NULL) {
        return -ENOMEM;
    }
    scrubber->config = *config;
    (void)pthread_mutex_init(&scrubber->lock, NULL);
    rc = keeper_new(scrubber_step, scrubber, 0, &scrubber->keeper);
    if (rc != 0) {
        scrubber_free(scrubber);
        return rc;
    }
    *ret_scrubber = scrubber;
    return 0;
}

void scrubber_free(struct scrubber *scrubber)
{
    if (scrubber != NULL) {
        keeper_free(scrubber->keeper);
        (void)pthread_mutex_destroy(&scrubber->lock);
        free(scrubber);
    }
}

int scrubber_start(struct scrubber *scrubber)
{
    return keeper_start(scrubber->keeper);
}

void scrubber_stop(struct scrubber *scrubber)
{
    keeper_stop(scrubber->keeper);
    if (scrubber->is_loaded && scrubber->notes[NOTE_END] != 0 &&
        save(scrubber) != 0) {
        log_warn("progress of the scrub not saved, some of it is done again");
    }
    scrubber->is_loaded = false;
}

void scrubber_hurry(struct scrubber *scrubber)
{
    (void)pthread_mutex_lock(&scrubber->lock);
    scrubber->is_wanted = true;
    (void)pthread_mutex_unlock(&scrubber->lock);
    keeper_wake(scrubber->keeper);
}

void scrubber_get_state(struct scrubber *scrubber,
                        struct scrub_state *ret_state)
{
    const uint64_t *notes = scrubber->notes;

    (void)pthread_mutex_lock(&scrubber->lock);
    *ret_state = (struct scrub_state){
        .is_running = notes[NOTE_END] != 0 || scrubber->is_wanted,
        .is_hurried = notes[NOTE_HURRIED] != 0 || scrubber->is_wanted,
        .total = notes[NOTE_TOTAL],
        .done = notes[NOTE_DONE],
        .started_s = notes[NOTE_STARTED],
        .finished_s = notes[NOTE_FINISHED],
        .n_found = notes[NOTE_FOUND],
        .checked_bytes = scrubber->checked_bytes,
        .n_damaged = scrubber->n_damaged,
    };
    (void)pthread_mutex_unlock(&scrubber->lock);
}
