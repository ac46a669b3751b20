#include "storaged/meta/feed/close_probe.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "cluster/map/id_list.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/feed/feed_service.h"
#include "storaged/meta/query/meta_read_internal.h"

/* A question is dropped if it has no answer after this time. */
constexpr int ANSWER_MS = 30000;

struct question {
    LIST_ENTRY(question) link;
    uint64_t session;
    uint64_t serial; /* of the heartbeat whose reply has asked it */
    int64_t asked_ms;
    bool is_answered; /* the files that are left have been closed */
    size_t n;
    uint64_t inos[CLOSE_PROBE_MAX]; /* ascending, as signed numbers */
    uint64_t versions[CLOSE_PROBE_MAX];
    bool is_asked[CLOSE_PROBE_MAX]; /* the others may be, at the next heartbeat
                                     */
};

struct close_probe {
    struct shard_job job;
    struct log_limit failures;
    pthread_mutex_t lock;            /* guards what follows */
    LIST_HEAD(, question) questions; /* owned */
};

static bool is_held(const Gabion__HeartbeatRequest *request, uint64_t ino)
{
    return id_list_has64(request->held, request->n_held, ino);
}

/* A file that the session holds stays in its heartbeats until it is closed. */
static int read_unheld(struct meta_reader *reader,
                       const Gabion__HeartbeatRequest *request,
                       struct question *question)
{
    sqlite3_stmt *rows = nullptr;
    int rc =
        meta_sql_query(&reader->sql,
                       "SELECT ino, version, NOT will_report FROM feed_writer"
                       " WHERE session = ? ORDER BY ino",
                       SQL_VALUES(request->session), &rows);

    SQL_FOR_ROWS_WHILE (rows, &rc, question->n < CLOSE_PROBE_MAX) {
        question->inos[question->n] = meta_sql_u64(rows, 0);
        question->versions[question->n] = meta_sql_u64(rows, 1);
        question->is_asked[question->n] = meta_sql_u64(rows, 2) != 0;
        question->n += !is_held(request, question->inos[question->n]);
    }
    return rc;
}

static struct question *find_open_locked(struct close_probe *probe,
                                         uint64_t session)
{
    struct question *question;

    LIST_FOREACH (question, &probe->questions, link) {
        if (question->session == session && !question->is_answered) {
            break;
        }
    }
    return question;
}

/* Neither a new process of the mount nor a delayed heartbeat has seen the
 * question, so their `held` says nothing about its files. */
static void take_answer(struct close_probe *probe,
                        const Gabion__HeartbeatRequest *request)
{
    LOCK_GUARD(&probe->lock);
    struct question *question = find_open_locked(probe, request->session);
    size_t n = 0;

    if (question == nullptr || request->serial != question->serial + 1) {
        return;
    }
    for (size_t i = 0; i < question->n; i++) {
        if (question->is_asked[i] && !is_held(request, question->inos[i])) {
            question->inos[n] = question->inos[i];
            question->versions[n++] = question->versions[i];
        }
    }
    question->n = n;
    question->is_answered = true;
    worker_wake(&probe->job.worker);
}

/* Also ask about the files that have not changed since the earlier question. */
static void add_unchanged(struct question *question,
                          const struct question *earlier)
{
    for (size_t i = 0, j = 0; i < question->n; i++) {
        while (j < earlier->n &&
               (int64_t)earlier->inos[j] < (int64_t)question->inos[i]) {
            j++;
        }
        question->is_asked[i] |= j < earlier->n &&
                                 earlier->inos[j] == question->inos[i] &&
                                 earlier->versions[j] == question->versions[i];
    }
}

/* Replace the session's open question, and consume the new one. */
static size_t ask(struct close_probe *probe,
                  struct question *question,
                  uint64_t ret_inos[CLOSE_PROBE_MAX])
{
    LOCK_GUARD(&probe->lock);
    struct question *earlier = find_open_locked(probe, question->session);
    size_t n = 0;

    if (earlier != nullptr) {
        add_unchanged(question, earlier);
        LIST_REMOVE(earlier, link);
        free(earlier);
    }
    if (question->n == 0) {
        free(question);
        return 0;
    }
    for (size_t i = 0; i < question->n; i++) {
        ret_inos[n] = question->inos[i];
        n += question->is_asked[i];
    }
    LIST_INSERT_HEAD(&probe->questions, question, link);
    worker_wake_in(&probe->job.worker, ANSWER_MS);
    return n;
}

size_t close_probe_heartbeat(struct close_probe *probe,
                             const Gabion__HeartbeatRequest *request,
                             uint64_t ret_inos[CLOSE_PROBE_MAX])
{
    struct shard *shard = probe->job.shard;
    struct question *question;

    if (request->known != nullptr) {
        take_answer(probe, request);
        return 0;
    }
    question =
        feed_service_is_on(shard) ? calloc(1, sizeof *question) : nullptr;
    if (question == nullptr) {
        return 0;
    }
    question->session = request->session;
    question->serial = request->serial;
    question->asked_ms = clock_mono_ms();
    if (SHARD_QUERY(shard, read_unheld, request, question) != 0) {
        question->n = 0;
    }
    return ask(probe, question, ret_inos);
}

/* --------------------------------------------------------------------- job */

/* Remove a question that is answered, or was asked before that time. */
static struct question *take_finished(struct close_probe *probe,
                                      int64_t before_ms)
{
    struct question *question;

    LOCK_GUARD(&probe->lock);
    LIST_FOREACH (question, &probe->questions, link) {
        if (question->is_answered || question->asked_ms <= before_ms) {
            LIST_REMOVE(question, link);
            break;
        }
    }
    return question;
}

static int confirm(struct close_probe *probe, struct question *question)
{
    Gabion__ConfirmCloses op = GABION__CONFIRM_CLOSES__INIT;

    assert(question->is_answered);
    op.session = question->session;
    op.ino = question->inos;
    op.version = question->versions;
    op.n_ino = op.n_version = question->n;
    return shard_run_op(probe->job.shard, GABION__OP__BODY_CONFIRM_CLOSES, &op);
}

/* After a failure the rows remain, so a later heartbeat asks again. */
static int64_t lead(void *context)
{
    struct close_probe *probe = context;
    struct question *question;

    while ((question = take_finished(probe, clock_mono_ms() - ANSWER_MS)) !=
           nullptr) {
        int rc = question->is_answered && question->n > 0
                     ? confirm(probe, question)
                     : 0;

        if (rc != 0) {
            shard_job_report(probe->job.shard, &probe->failures,
                             "cannot record closed files", rc);
        }
        free(question);
    }
    LOCK_GUARD(&probe->lock);
    return LIST_EMPTY(&probe->questions) ? WORKER_NO_TIMER : ANSWER_MS;
}

static void drop_all(struct close_probe *probe)
{
    struct question *question;

    while ((question = take_finished(probe, INT64_MAX)) != nullptr) {
        free(question);
    }
}

static int64_t follow(void *context)
{
    drop_all(context);
    return WORKER_NO_TIMER;
}

static int init_job(void *state)
{
    struct close_probe *probe = state;

    (void)pthread_mutex_init(&probe->lock, nullptr);
    LIST_INIT(&probe->questions);
    return 0;
}

static void close_job(void *state)
{
    struct close_probe *probe = state;

    drop_all(probe);
    (void)pthread_mutex_destroy(&probe->lock);
}

const struct shard_job_type close_probe_job = {
    .name = "close-probe",
    .size = sizeof(struct close_probe),
    .init = init_job,
    .lead = lead,
    .follow = follow,
    .close = close_job,
};
