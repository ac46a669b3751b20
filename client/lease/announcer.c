#include "client/lease/announcer.h"

#include <errno.h>
#include <sys/param.h>

#include "cluster/meta/feed_record.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"

#include "client/meta/session_closes.h"

/* The period of write-backs, as a multiple of their duration, and its limits.
 */
#define PERIOD_FACTOR 10
#define PERIOD_MS_MIN 20
#define PERIOD_MS_MAX 400

/* This many changes are a burst, which waits for the longest period. A program
 * would otherwise wait for the commits of files that it is working on. */
#define BURST_CHANGES 16u

/* The shortest period for open files, whose stripes a commit cuts short. */
#define OPEN_PERIOD_MS 100

static bool is_needed(const struct announcer *announcer)
{
    struct session *session = announcer->session;

    return session != NULL && session_has_feed(session);
}

void announcer_note_change(struct announcer *announcer)
{
    if (is_needed(announcer) && announcer->n_changes++ == 0) {
        announcer->first_ms = clock_mono_ms();
        worker_wake_in(&announcer->worker, PERIOD_MS_MIN);
    }
}

static void add_closed(struct announcer *announcer,
                       uint64_t ino,
                       int64_t delay_ms)
{
    LOCK_GUARD(&announcer->lock);
    if (ARRAY_GROW(&announcer->closed, announcer->n_closed) == 0) {
        announcer->closed[announcer->n_closed++] = ino;
    }
    worker_wake_in(&announcer->worker, delay_ms);
}

void announcer_note_close(struct announcer *announcer, uint64_t ino)
{
    if (is_needed(announcer)) {
        add_closed(announcer, ino, PERIOD_MS_MIN);
    }
}

/* Returns the number of distinct inodes, which the caller frees. They are
 * ascending, and so in the order of their slots. */
static size_t take_closed(struct announcer *announcer, uint64_t **ret_inos)
{
    LOCK_GUARD(&announcer->lock);
    uint64_t *inos = announcer->closed;
    size_t n = 0;

    SORT(inos, announcer->n_closed, by_u64);
    for (size_t i = 0; i < announcer->n_closed; i++) {
        if (n == 0 || inos[n - 1] != inos[i]) {
            inos[n++] = inos[i];
        }
    }
    announcer->closed = NULL;
    announcer->n_closed = 0;
    *ret_inos = inos;
    return n;
}

/* The number of the first inodes that go in one op. They have one slot, so no
 * move of slots divides them. */
static size_t count_run(const uint64_t *inos, size_t n)
{
    size_t length = 1;

    while (length < MIN(n, FEED_INODES_MAX) &&
           ino_slot(inos[length]) == ino_slot(inos[0])) {
        length++;
    }
    return length;
}

void announcer_flush(struct announcer *announcer)
{
    uint64_t *inos = NULL;
    size_t n;
    int flush_rc;

    if (!is_needed(announcer)) {
        return;
    }
    n = take_closed(announcer, &inos);
    flush_rc = leases_flush(announcer->leases); /* a close follows its data */
    for (size_t i = 0, length; i < n; i += length) {
        int rc = flush_rc;

        length = count_run(&inos[i], n - i);
        if (!file_error_is_transient(rc)) {
            rc = session_note_closes(announcer->session, &inos[i], length);
        }
        for (size_t j = 0; file_error_is_transient(rc) && j < length; j++) {
            add_closed(announcer, inos[i + j], PERIOD_MS_MAX);
        }
    }
    free(inos);
}

/* A worker_step. */
static int64_t announce(void *context)
{
    struct announcer *announcer = context;
    int64_t start_ms = clock_mono_ms();
    bool includes_open = start_ms >= announcer->open_due_ms;
    /* Their flush commits the open files too. */
    bool has_ops = session_n_deferred(announcer->session) > 0;
    int64_t due_ms = announcer->n_changes >= BURST_CHANGES
                         ? announcer->first_ms + PERIOD_MS_MAX
                         : announcer->due_ms;
    int64_t now_ms;

    if (start_ms < due_ms) {
        return due_ms - start_ms;
    }
    announcer->n_changes = 0;
    announcer_flush(announcer);
    if (includes_open && !has_ops && is_needed(announcer) &&
        !session_has_unreachable_shard(announcer->session)) {
        int rc = file_store_commit(announcer->files, UINT32_MAX);

        (void)rc; /* the files' own write-back retries */
        announcer->open_due_ms = start_ms + OPEN_PERIOD_MS;
    }
    now_ms = clock_mono_ms();
    announcer->due_ms =
        start_ms + MIN(PERIOD_FACTOR * (now_ms - start_ms), PERIOD_MS_MAX);
    return includes_open && !has_ops ? WORKER_NO_TIMER
                                     : MAX(announcer->open_due_ms - now_ms, 1);
}

int announcer_start(struct announcer *announcer,
                    struct session *session,
                    struct leases *leases,
                    struct file_store *files)
{
    (void)pthread_mutex_init(&announcer->lock, NULL);
    announcer->leases = leases;
    announcer->files = files;
    announcer->session = session;
    return worker_start(&announcer->worker, "announcer", announce, announcer,
                        PERIOD_MS_MIN);
}

void announcer_stop(struct announcer *announcer, bool may_flush)
{
    if (announcer->session == NULL) {
        return;
    }
    worker_stop(&announcer->worker);
    if (may_flush) {
        announcer_flush(announcer);
    }
    announcer->session = NULL;
    free(announcer->closed);
    (void)pthread_mutex_destroy(&announcer->lock);
}
