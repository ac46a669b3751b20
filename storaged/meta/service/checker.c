#include "storaged/meta/service/checker.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/check/meta_check.h"
#include "storaged/meta/check/meta_crossings.h"
#include "storaged/meta/shard/meta_reply.h"

/* How long a list is kept for its client before another client may replace it.
 */
constexpr int LIST_KEPT_MS = 10000;

struct checker {
    struct shard_job job;

    /* Guarded by the job's lock. */
    uint64_t check;                /* number of the latest; 0: none yet */
    bool is_running;               /* the latest is not done */
    int rc;                        /* its result */
    struct meta_findings findings; /* of it */
    uint64_t listing;              /* number of the latest list; 0: none yet */
    bool is_listing;               /* the latest is not done */
    int list_rc;                   /* its result */
    struct meta_crossings *list;   /* owned, or NULL */
    int64_t kept_until_ms;         /* set until it is fully fetched */
};

static bool is_stopping(void *context)
{
    const struct checker *checker = context;

    return worker_is_stopping(&checker->job.worker) ||
           shard_must_release(checker->job.shard);
}

static void log_findings(const struct meta_findings *findings)
{
    for (size_t i = 0; i < findings->n_texts; i++) {
        log_error("metadata is inconsistent finding=\"%s\"",
                  findings->texts[i]);
    }
    if (findings->n > findings->n_texts) {
        log_error("metadata is inconsistent more=%" PRIu64,
                  findings->n - findings->n_texts);
    }
}

static void run_check(struct checker *checker)
{
    struct meta_findings findings = { 0 };
    struct meta_db *db;
    int rc = -EAGAIN;

    db = shard_hold(checker->job.shard);
    if (db != nullptr) {
        rc = meta_check(db, is_stopping, checker, &findings);
        shard_release(checker->job.shard);
    }
    if (rc == 0) {
        log_findings(&findings);
    }
    LOCK_GUARD(&checker->job.lock);
    checker->rc = rc;
    checker->findings = findings;
    checker->is_running = false;
}

static void run_listing(struct checker *checker)
{
    struct meta_crossings *list = nullptr;
    struct meta_db *db = shard_hold(checker->job.shard);
    int rc = -EAGAIN;

    if (db != nullptr) {
        rc = meta_crossings_new(db, is_stopping, checker, &list);
        shard_release(checker->job.shard);
    }
    LOCK_GUARD(&checker->job.lock);
    checker->list_rc = rc;
    checker->list = list;
    checker->kept_until_ms = rc == 0 ? clock_mono_ms() + LIST_KEPT_MS : 0;
    checker->is_listing = false;
}

/* worker_step: run the requested scans. */
static int64_t run(void *context)
{
    struct checker *checker = context;
    bool is_check_wanted;
    bool is_list_wanted;

    (void)pthread_mutex_lock(&checker->job.lock);
    is_check_wanted = checker->is_running;
    is_list_wanted = checker->is_listing;
    (void)pthread_mutex_unlock(&checker->job.lock);
    if (is_check_wanted) {
        run_check(checker);
    }
    if (is_list_wanted) {
        run_listing(checker);
    }
    return -1;
}

/* ---------------------------------------------------------- check requests */

static void begin_locked(struct checker *checker)
{
    if (checker->is_running) {
        return;
    }
    meta_findings_clear(&checker->findings);
    checker->check++;
    checker->is_running = true;
    worker_wake(&checker->job.worker);
}

static void answer_locked(const struct checker *checker,
                          struct rpc_request *rpc)
{
    Gabion__CheckShardReply reply;
    char *texts[META_FINDINGS_MAX];

    gabion__check_shard_reply__init(&reply);
    reply.check = checker->check;
    reply.done = !checker->is_running;
    if (reply.done) {
        reply.n_findings = checker->findings.n;
        reply.n_finding = checker->findings.n_texts;
        reply.finding = texts;
        for (size_t i = 0; i < reply.n_finding; i++) {
            texts[i] = checker->findings.texts[i];
        }
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

void checker_serve(struct checker *checker, struct rpc_request *rpc)
{
    const Gabion__CheckShardRequest *request =
        (const Gabion__CheckShardRequest *)rpc_request_message(rpc);

    LOCK_GUARD(&checker->job.lock);
    if (request->check == 0) {
        begin_locked(checker);
    }
    if (request->check != 0 && request->check != checker->check) {
        meta_reply_error(rpc, ESTALE,
                         "unknown check id; start the check again");
    } else if (!checker->is_running && checker->rc != 0) {
        meta_reply_error(rpc, -checker->rc, nullptr);
    } else {
        answer_locked(checker, rpc);
    }
}

/* ----------------------------------------------------------- list requests */

/* A request that waits for the leadership check. */
struct pending {
    struct shard_read read;
    struct rpc_request *rpc; /* owned */
    struct checker *checker; /* borrowed */
};

static void begin_list_locked(struct checker *checker, uint64_t listing)
{
    meta_crossings_free(checker->list);
    checker->list = nullptr;
    checker->listing = listing;
    checker->is_listing = true;
    worker_wake(&checker->job.worker);
}

/* Send an empty reply; the client polls again. */
static void answer_later(struct rpc_request *rpc)
{
    Gabion__ListCrossingsReply reply;

    gabion__list_crossings_reply__init(&reply);
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

/* On failure, no reply has been sent. */
static int answer_page_locked(struct checker *checker, struct rpc_request *rpc)
{
    const Gabion__ListCrossingsRequest *request =
        (const Gabion__ListCrossingsRequest *)rpc_request_message(rpc);
    Gabion__ListCrossingsReply *reply;
    int rc = checker->list_rc;

    if (rc == 0) {
        rc = meta_crossings_page(checker->list, request->after, &reply);
    }
    if (rc == 0) {
        checker->kept_until_ms =
            reply->next != 0 ? clock_mono_ms() + LIST_KEPT_MS : 0;
        rpc_reply(rpc, &reply->base, nullptr, 0, 0);
        gabion__list_crossings_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

/* Only one list exists at a time. Another client's is not reused, because it
 * may predate this request. */
static void list_locked(struct checker *checker, struct rpc_request *rpc)
{
    const Gabion__ListCrossingsRequest *request =
        (const Gabion__ListCrossingsRequest *)rpc_request_message(rpc);
    bool is_new = request->listing != checker->listing;
    int rc = 0;

    if (request->listing == 0 || request->after > INT64_MAX) {
        rc = -EINVAL;
    } else if (is_new && request->after != 0) {
        rc = -ESTALE;
    } else if (is_new && !checker->is_listing &&
               clock_mono_ms() >= checker->kept_until_ms) {
        begin_list_locked(checker, request->listing);
        answer_later(rpc);
    } else if (is_new || checker->is_listing) {
        answer_later(rpc);
    } else {
        rc = answer_page_locked(checker, rpc);
    }
    if (rc != 0) {
        meta_reply_error(rpc, -rc,
                         rc == -ESTALE
                             ? "unknown listing id; start the listing again"
                             : nullptr);
    }
}

static void leads(struct shard_read *read, int rc)
{
    struct pending *pending = CONTAINER_OF(read, struct pending, read);
    struct checker *checker = pending->checker;

    if (rc != 0) {
        meta_reply_not_leader(pending->rpc,
                              shard_leader_node(checker->job.shard));
    } else {
        (void)pthread_mutex_lock(&checker->job.lock);
        list_locked(checker, pending->rpc);
        (void)pthread_mutex_unlock(&checker->job.lock);
    }
    free(pending);
}

void checker_serve_list(struct checker *checker, struct rpc_request *rpc)
{
    struct pending *pending = calloc(1, sizeof *pending);

    if (pending == nullptr) {
        meta_reply_error(rpc, ENOMEM, nullptr);
        return;
    }
    pending->rpc = rpc;
    pending->checker = checker;
    pending->read.ready = leads;
    shard_read(checker->job.shard, &pending->read);
}

/* --------------------------------------------------------------- lifecycle */

static void close_job(void *state)
{
    struct checker *checker = state;

    meta_findings_clear(&checker->findings);
    meta_crossings_free(checker->list);
}

const struct shard_job_type checker_job = {
    .name = "checker",
    .size = sizeof(struct checker),
    .lead = run,
    .follow = run,
    .close = close_job,
};
