#include "client/lease/announcer.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/feed_record.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"

#include "client/meta/session_closes.h"

/* The period of write-backs, as a multiple of their duration, and its limits.
 */
constexpr int PERIOD_FACTOR = 10;
constexpr int PERIOD_MS_MIN = 20;
constexpr int PERIOD_MS_MAX = 400;

/* This many changes are a burst, which waits for the longest period. A program
 * would otherwise wait for the commits of files that it is working on. */
constexpr unsigned BURST_CHANGES = 16;

/* The shortest period for open files, whose stripes a commit cuts short. */
constexpr int OPEN_PERIOD_MS = 100;

/* How long a change waits for a release after a flush, and for a close that is
 * in flight. */
constexpr int RELEASE_MS = 20;
constexpr int SENDING_MS = 5000;

static bool is_needed(const struct announcer *announcer)
{
    struct session *session = announcer->session;

    return session != nullptr && session_has_feed(session);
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

/* Returns whether the file had a close. */
static bool remove_closed_locked(struct announcer *announcer, uint64_t ino)
{
    const size_t n_closed = announcer->n_closed;
    const size_t n_ready = announcer->n_ready;
    uint64_t *closed = announcer->closed;
    size_t n = 0;

    for (size_t i = 0; i < n_closed; i++) {
        if (closed[i] != ino) {
            closed[n++] = closed[i];
        } else {
            announcer->n_ready -= i < n_ready;
        }
    }
    announcer->n_closed = n;
    assert(announcer->n_ready <= announcer->n_closed);
    return n < n_closed;
}

void announcer_note_writer(struct announcer *announcer, uint64_t ino)
{
    if (is_needed(announcer)) {
        LOCK_GUARD(&announcer->lock);
        (void)remove_closed_locked(announcer, ino);
    }
}

static void expect_release(struct announcer *announcer,
                           uint64_t ino,
                           int64_t until_ms)
{
    const size_t i = ino % ANNOUNCER_FLUSHES;

    LOCK_GUARD(&announcer->lock);
    announcer->flushes[i].ino = ino;
    announcer->flushes[i].until_ms = until_ms;
    (void)pthread_cond_broadcast(&announcer->changed);
}

void announcer_note_flush(struct announcer *announcer, uint64_t ino)
{
    if (is_needed(announcer)) {
        expect_release(announcer, ino, clock_mono_ms() + RELEASE_MS);
    }
}

void announcer_note_close(struct announcer *announcer,
                          uint64_t ino,
                          bool must_report)
{
    if (!is_needed(announcer)) {
        return;
    }
    if (must_report) {
        add_closed(announcer, ino, PERIOD_MS_MIN);
    }
    expect_release(announcer, ino, 0);
}

/* Report the closes, or keep them for later. They follow their data, whose
 * flush has returned `rc`. */
static void report(struct announcer *announcer,
                   uint64_t *inos,
                   size_t n,
                   int rc)
{
    assert(n > 0 && n <= FEED_INODES_MAX);
    if (!file_error_is_transient(rc)) {
        rc = session_note_closes(announcer->session, inos, n);
    }
    for (size_t i = 0; file_error_is_transient(rc) && i < n; i++) {
        add_closed(announcer, inos[i], PERIOD_MS_MAX);
    }
}

static bool is_sending_locked(const struct announcer *announcer, uint64_t ino)
{
    bool is_sending = false;

    for (size_t i = 0; i < announcer->n_sending; i++) {
        is_sending |= announcer->sending[i] == ino;
    }
    return is_sending;
}

/* Returns whether the file has a close, which the caller must then report. */
static bool take_close(struct announcer *announcer, uint64_t ino)
{
    const int64_t until_ms = clock_mono_ms() + SENDING_MS;

    LOCK_GUARD(&announcer->lock);
    while (is_sending_locked(announcer, ino) && clock_mono_ms() < until_ms) {
        (void)clock_cond_wait(&announcer->changed, &announcer->lock, until_ms);
    }
    return remove_closed_locked(announcer, ino);
}

void announcer_before_change(struct announcer *announcer, uint64_t ino)
{
    Gabion__NoteCloses body = GABION__NOTE_CLOSES__INIT;

    body.ino = &ino;
    body.n_ino = 1;
    if (is_needed(announcer) && take_close(announcer, ino) &&
        leases_apply(announcer->leases, session_op(&body.base), nullptr) != 0) {
        report(announcer, &ino, 1, leases_flush(announcer->leases));
    }
}

void announcer_before_name_change(struct announcer *announcer, uint64_t ino)
{
    const size_t i = ino % ANNOUNCER_FLUSHES;

    if (is_needed(announcer)) {
        LOCK_GUARD(&announcer->lock);
        const int64_t until_ms = announcer->flushes[i].until_ms;

        while (announcer->flushes[i].ino == ino &&
               announcer->flushes[i].until_ms != 0 &&
               clock_mono_ms() < until_ms) {
            (void)clock_cond_wait(&announcer->changed, &announcer->lock,
                                  until_ms);
        }
    }
    announcer_before_change(announcer, ino);
}

/* End the op in flight, and take the inodes for the next. They have one slot,
 * so no move of slots divides them. Returns their number. */
static size_t take_ready(struct announcer *announcer,
                         uint64_t ret_inos[FEED_INODES_MAX])
{
    LOCK_GUARD(&announcer->lock);
    uint64_t *closed = announcer->closed;
    size_t n = 0;

    for (size_t i = 0; i < announcer->n_closed; i++) {
        if (i < announcer->n_ready && n < FEED_INODES_MAX &&
            (n == 0 || ino_slot(closed[i]) == ino_slot(ret_inos[0]))) {
            ret_inos[n++] = closed[i];
        } else {
            closed[i - n] = closed[i];
        }
    }
    assert(n <= announcer->n_ready && (n == 0) == (announcer->n_ready == 0));
    announcer->n_closed -= n;
    announcer->n_ready -= n;
    announcer->sending = n > 0 ? ret_inos : nullptr;
    announcer->n_sending = n;
    (void)pthread_cond_broadcast(&announcer->changed);
    return n;
}

void announcer_flush(struct announcer *announcer)
{
    uint64_t inos[FEED_INODES_MAX];
    size_t n;
    int rc;

    if (!is_needed(announcer)) {
        return;
    }
    (void)pthread_mutex_lock(&announcer->lock);
    announcer->n_ready = announcer->n_closed;
    (void)pthread_mutex_unlock(&announcer->lock);
    rc = leases_flush(announcer->leases);
    LOCK_GUARD(&announcer->flush_lock);
    while ((n = take_ready(announcer, inos)) > 0) {
        report(announcer, inos, n, rc);
    }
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
    (void)pthread_mutex_init(&announcer->lock, nullptr);
    (void)pthread_mutex_init(&announcer->flush_lock, nullptr);
    clock_cond_init(&announcer->changed);
    announcer->leases = leases;
    announcer->files = files;
    announcer->session = session;
    return worker_start(&announcer->worker, "announcer", announce, announcer,
                        PERIOD_MS_MIN);
}

void announcer_stop(struct announcer *announcer, bool may_flush)
{
    if (announcer->session == nullptr) {
        return;
    }
    worker_stop(&announcer->worker);
    if (may_flush) {
        announcer_flush(announcer);
    }
    announcer->session = nullptr;
    free(announcer->closed);
    (void)pthread_cond_destroy(&announcer->changed);
    (void)pthread_mutex_destroy(&announcer->flush_lock);
    (void)pthread_mutex_destroy(&announcer->lock);
}
