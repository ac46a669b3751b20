#include "storaged/scrub/db_scrubber.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/checksum.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/worker.h"
#include "storaged/block/index_place.h"
#include "storaged/scrub/db_files.h"
#include "storaged/sql/page_scrub.h"
#include "storaged/sql/page_watch.h"

constexpr int PROBE_MS = 1000;
constexpr int SAVE_MS = 5000;

/* A pass pauses for this many times the duration of its last step. */
constexpr int PAUSE_FACTOR = 8;
constexpr int MANUAL_PAUSE_FACTOR = 1;

/* The progress of the complete pass. It is saved in the index, in this order.
 */
enum variable {
    VAR_STARTED, /* seconds since the epoch; 0: never */
    VAR_FILE,    /* file_id() of the current database; 0: the pass has ended */
    VAR_PAGES,   /* checked in that database */
    N_VARS
};

struct db_scrubber {
    char *data;               /* owned */
    struct page_watch *log;   /* owned */
    struct page_watch *index; /* owned */
    struct worker worker;
    const struct cluster_view *view; /* borrowed */
    struct block_store *store;       /* borrowed; NULL: not started */
    atomic_bool needs_restart;
    atomic_uint n_requested; /* calls of db_scrubber_request_pass() */
    atomic_uint n_served;    /* of them, those whose pass has finished */

    /* The rest belongs to the thread. */
    glob_t paths;            /* owned: the databases of the pass */
    size_t path_index;       /* the current one; gl_pathc: no pass is running */
    struct page_scrub scrub; /* of the current one */
    unsigned n_serving;      /* n_requested when the pass started */
    bool is_short;           /* it is the pass that follows the start */
    uint64_t vars[N_VARS];
    int64_t saved_ms; /* clock_mono_ms(), like the next one */
    int64_t probed_ms;
};

/* page_watch_cb */
static void on_damage(void *context, const char *)
{
    struct db_scrubber *scrubber = context;

    atomic_store(&scrubber->needs_restart, true);
}

/* Damage reaches the owner of a database through its watch. A database that is
 * closed now is checked when it is opened. */
static void log_failure(const char *path, int rc)
{
    static struct log_limit limit;
    uint64_t n_dropped;

    if (rc != 0 && rc != -ENOENT && rc != -EBADMSG &&
        log_limit_allow(&limit, 60000, &n_dropped)) {
        log_warn("cannot check a database file=%s error=\"%s\"", path,
                 err_text(rc));
    }
}

static uint64_t now_s(void)
{
    return (uint64_t)(clock_real_ns() / 1000000000);
}

static bool is_passing(const struct db_scrubber *scrubber)
{
    return scrubber->path_index < scrubber->paths.gl_pathc;
}

/* A number for the current database that is not 0 and survives a restart. */
static uint64_t file_id(const struct db_scrubber *scrubber)
{
    const char *name =
        strrchr(scrubber->paths.gl_pathv[scrubber->path_index], '/');

    return (uint64_t)checksum_crc32c(name, strlen(name)) + 1;
}

/* Progress that cannot be saved is repeated after a restart. */
static void save(struct db_scrubber *scrubber)
{
    scrubber->vars[VAR_FILE] = is_passing(scrubber) ? file_id(scrubber) : 0;
    scrubber->vars[VAR_PAGES] = scrubber->scrub.n_pages;
    scrubber->saved_ms = clock_mono_ms();
    log_failure(INDEX_PLACE_NAME, block_store_set_variables(
                                      scrubber->store, BLOCK_VAR_DB_SCRUBBER,
                                      scrubber->vars, N_VARS));
}

static void start_pass(struct db_scrubber *scrubber, bool is_short)
{
    globfree(&scrubber->paths);
    log_failure(scrubber->data,
                db_files_list(scrubber->data, &scrubber->paths));
    scrubber->path_index = 0;
    scrubber->scrub = (struct page_scrub){ 0 };
    scrubber->is_short = is_short;
}

/* Continue the saved pass, or repeat it if its database no longer exists. */
static void resume_pass(struct db_scrubber *scrubber)
{
    start_pass(scrubber, false);
    while (is_passing(scrubber) &&
           file_id(scrubber) != scrubber->vars[VAR_FILE]) {
        scrubber->path_index++;
    }
    if (is_passing(scrubber)) {
        scrubber->scrub.n_pages = (uint32_t)scrubber->vars[VAR_PAGES];
    } else {
        scrubber->path_index = 0;
    }
}

static bool is_period_over(struct db_scrubber *scrubber)
{
    struct cluster_map *map = scrubber->view->map(scrubber->view->context);
    uint64_t period_s = map->scrub_period_s;

    cluster_map_unref(map);
    return period_s > 0 && now_s() - scrubber->vars[VAR_STARTED] >= period_s;
}

static void start_due_pass(struct db_scrubber *scrubber)
{
    unsigned n_requested = atomic_load(&scrubber->n_requested);

    if (!is_passing(scrubber) && scrubber->is_short &&
        scrubber->vars[VAR_FILE] != 0) {
        resume_pass(scrubber);
    }
    if (scrubber->n_serving != n_requested ||
        (!is_passing(scrubber) && is_period_over(scrubber))) {
        scrubber->n_serving = n_requested;
        scrubber->vars[VAR_STARTED] = now_s();
        start_pass(scrubber, false);
        save(scrubber);
    }
}

/* Verify some pages. Returns the delay before the next step. */
static int64_t continue_pass(struct db_scrubber *scrubber)
{
    const char *path = scrubber->paths.gl_pathv[scrubber->path_index];
    int64_t start_ms = clock_mono_ms();
    int rc = page_scrub_step(path, &scrubber->scrub);

    log_failure(path, rc);
    if (rc != 0 || scrubber->scrub.is_done ||
        (scrubber->is_short &&
         scrubber->scrub.n_pages >= DB_SCRUB_START_PAGES)) {
        scrubber->path_index++;
        scrubber->scrub = (struct page_scrub){ 0 };
    }
    if (!scrubber->is_short &&
        (!is_passing(scrubber) || start_ms - scrubber->saved_ms >= SAVE_MS)) {
        save(scrubber);
    }
    return (clock_mono_ms() - start_ms + 1) * (db_scrubber_has_request(scrubber)
                                                   ? MANUAL_PAUSE_FACTOR
                                                   : PAUSE_FACTOR);
}

/* worker_step */
static int64_t step(void *context)
{
    struct db_scrubber *scrubber = context;
    int64_t pause_ms;

    if (clock_mono_ms() - scrubber->probed_ms >= PROBE_MS) {
        log_failure(scrubber->data, page_scrub_probe_all(scrubber->data));
        scrubber->probed_ms = clock_mono_ms();
    }
    start_due_pass(scrubber);
    if (!is_passing(scrubber)) {
        atomic_store(&scrubber->n_served, scrubber->n_serving);
        return PROBE_MS;
    }
    pause_ms = continue_pass(scrubber);
    return pause_ms < PROBE_MS ? pause_ms : PROBE_MS;
}

static int watch(struct db_scrubber *scrubber,
                 const char *name,
                 struct page_watch **ret_watch)
{
    char *path;
    int rc;

    if (asprintf(&path, "%s/%s", scrubber->data, name) < 0) {
        return -ENOMEM;
    }
    rc = page_watch_new(path, on_damage, scrubber, ret_watch);
    free(path);
    return rc;
}

int db_scrubber_new(const char *data, struct db_scrubber **ret_scrubber)
{
    struct db_scrubber *scrubber = calloc(1, sizeof *scrubber);
    int rc;

    if (scrubber == nullptr) {
        return -ENOMEM;
    }
    scrubber->data = strdup(data);
    rc = scrubber->data != nullptr
             ? watch(scrubber, DB_FILES_LOG, &scrubber->log)
             : -ENOMEM;
    if (rc == 0) {
        rc = watch(scrubber, index_place_find(data), &scrubber->index);
    }
    if (rc != 0) {
        db_scrubber_free(scrubber);
        return rc;
    }
    *ret_scrubber = scrubber;
    return 0;
}

void db_scrubber_free(struct db_scrubber *scrubber)
{
    if (scrubber == nullptr) {
        return;
    }
    page_watch_free(scrubber->index);
    page_watch_free(scrubber->log);
    globfree(&scrubber->paths);
    free(scrubber->data);
    free(scrubber);
}

/* Damage that was found before now has been repaired by the start of the node.
 * If not, the first probe reports it again. */
int db_scrubber_start(struct db_scrubber *scrubber,
                      const struct cluster_view *view,
                      struct block_store *store)
{
    atomic_store(&scrubber->needs_restart, false);
    scrubber->view = view;
    scrubber->store = store;
    log_failure(INDEX_PLACE_NAME,
                block_store_get_variables(store, BLOCK_VAR_DB_SCRUBBER, N_VARS,
                                          scrubber->vars));
    start_pass(scrubber, true);
    return worker_start_shared(&scrubber->worker, "db-scrub", step, scrubber,
                               0);
}

void db_scrubber_stop(struct db_scrubber *scrubber)
{
    worker_stop(&scrubber->worker);
    if (scrubber->store != nullptr && !scrubber->is_short &&
        is_passing(scrubber)) {
        save(scrubber);
    }
    scrubber->store = nullptr;
}

void db_scrubber_request_pass(struct db_scrubber *scrubber)
{
    (void)atomic_fetch_add(&scrubber->n_requested, 1);
    worker_wake(&scrubber->worker);
}

bool db_scrubber_has_request(struct db_scrubber *scrubber)
{
    return atomic_load(&scrubber->n_served) !=
           atomic_load(&scrubber->n_requested);
}

bool db_scrubber_needs_restart(struct db_scrubber *scrubber)
{
    return atomic_load(&scrubber->needs_restart);
}
