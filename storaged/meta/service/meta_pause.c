#include "storaged/meta/service/meta_pause.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/snapshot/cluster_pause.h"
#include "common/container.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/query/meta_read_txn.h"
#include "storaged/meta/service/lease_flush.h"
#include "storaged/meta/shard/meta_reply.h"

struct meta_pause {
    struct shard *shard;    /* borrowed */
    struct txn_shard *txns; /* borrowed */
    pthread_mutex_t lock;   /* guards what follows; the shard's come after it */
    uint64_t id;            /* of the current pause; 0: none */
};

/* The timeout of a pause. */
struct alarm {
    struct txn_timer timer;
    struct meta_pause *pause; /* borrowed */
    uint64_t id;
};

/* A request that waits for the leadership check. */
struct question {
    struct shard_read read;
    struct meta_pause *pause; /* borrowed */
    struct rpc_request *rpc;  /* owned */
    uint64_t
        late[CLUSTER_PAUSE_LATE_MAX]; /* sessions that a flush has missed */
    size_t n_late;
};

/* `request` may be NULL here. */
int meta_pause_end_with(struct meta_pause *pause,
                        uint64_t id,
                        struct shard_request *request)
{
    bool is_own;

    (void)pthread_mutex_lock(&pause->lock);
    is_own = id != 0 && pause->id == id;
    if (is_own) {
        pause->id = 0;
        if (request != nullptr) {
            shard_resume_with(pause->shard, request);
        } else {
            shard_pause(pause->shard, false);
        }
    }
    (void)pthread_mutex_unlock(&pause->lock);
    return is_own ? 0 : -ESTALE;
}

void meta_pause_end(struct meta_pause *pause)
{
    LOCK_GUARD(&pause->lock);
    pause->id = 0;
    shard_pause(pause->shard, false);
}

static bool is_paused_by(struct meta_pause *pause, uint64_t id)
{
    LOCK_GUARD(&pause->lock);
    return pause->id == id;
}

/* txn_timer.run */
static void ring(struct txn_timer *timer)
{
    struct alarm *alarm = CONTAINER_OF(timer, struct alarm, timer);

    if (meta_pause_end_with(alarm->pause, alarm->id, nullptr) == 0) {
        log_warn("the pause for a snapshot or backup timed out, shard resumed "
                 "shard=%u",
                 shard_number(alarm->pause->shard));
    }
    free(alarm);
}

/* Begin the pause, unless it has begun. Errors: -EBUSY another one is active;
 * -ENOMEM */
static int begin(struct meta_pause *pause, const Gabion__PauseRequest *request)
{
    uint64_t id = request->pause;
    uint32_t ms = request->ms;
    struct alarm *alarm = calloc(1, sizeof *alarm);
    bool is_new;
    int rc;

    if (alarm == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_lock(&pause->lock);
    is_new = pause->id == 0;
    rc = is_new || pause->id == id ? 0 : -EBUSY;
    if (is_new) {
        pause->id = id;
        shard_pause(pause->shard, true);
    } else if (rc == 0 && request->passes_finishes) {
        shard_pass_finishes(pause->shard);
    }
    (void)pthread_mutex_unlock(&pause->lock);
    if (is_new) {
        *alarm = (struct alarm){ .timer.run = ring, .pause = pause, .id = id };
        txn_shard_schedule(pause->txns, &alarm->timer,
                           ms < META_PAUSE_MS_MAX ? ms : META_PAUSE_MS_MAX);
    } else {
        free(alarm);
    }
    return rc;
}

/* The reply's error code, once the leadership is confirmed. */
static int decide_reply(struct meta_pause *pause,
                        const Gabion__PauseRequest *request)
{
    if (request->ms == 0 && request->flush_ms > 0) {
        return 0;
    }
    if (request->ms == 0) {
        return -meta_pause_end_with(pause, request->pause, nullptr);
    }
    return is_paused_by(pause, request->pause) && shard_is_idle(pause->shard)
               ? 0
               : EAGAIN;
}

/* Send `reply` with the transactions. Errors: -ENOMEM, and nothing is sent */
static int reply_with(struct rpc_request *rpc,
                      Gabion__PauseReply reply,
                      const struct txn_records *records)
{
    Gabion__PreparedTxn *parts = calloc(records->n_intents + 1, sizeof *parts);
    int rc = -ENOMEM;

    reply.prepared = calloc(records->n_intents + 1, sizeof(void *));
    reply.committed = calloc(records->n_txns + 1, sizeof *reply.committed);
    if (parts != nullptr && reply.prepared != nullptr &&
        reply.committed != nullptr) {
        for (size_t i = 0; i < records->n_intents; i++) {
            gabion__prepared_txn__init(&parts[i]);
            parts[i].coordinator = records->intents[i].coordinator;
            parts[i].number = records->intents[i].number;
            reply.prepared[reply.n_prepared++] = &parts[i];
        }
        for (size_t i = 0; i < records->n_txns; i++) {
            if (records->txns[i].state == META_TXN_COMMITTED) {
                reply.committed[reply.n_committed++] = records->txns[i].number;
            }
        }
        rpc_reply(rpc, &reply.base, nullptr, 0, 0);
        rc = 0;
    }
    free(reply.committed);
    free(reply.prepared);
    free(parts);
    return rc;
}

/* Errors, after which nothing is sent: -EREMCHG, -EIO, -EBADMSG, -ENOMEM */
static int reply_as_leader(struct question *question)
{
    struct meta_pause *pause = question->pause;
    struct rpc_request *rpc = question->rpc;
    const Gabion__PauseRequest *request =
        (const Gabion__PauseRequest *)rpc_request_message(rpc);
    struct txn_records records = { 0 };
    Gabion__PauseReply reply;
    int rc = 0;

    gabion__pause_reply__init(&reply);
    reply.error = decide_reply(pause, request);
    reply.leader = shard_leader_node(pause->shard);
    reply.applied = shard_applied(pause->shard);
    reply.late_session = question->late;
    reply.n_late_session = question->n_late;
    if (reply.error == 0 && request->ms > 0) {
        rc = SHARD_QUERY(pause->shard, meta_read_txns, &records);
    }
    if (rc == 0) {
        rc = reply_with(rpc, reply, &records);
        txn_records_close(&records);
    }
    return rc;
}

/* shard_read.ready */
static void answer(struct shard_read *read, int rc)
{
    struct question *question = CONTAINER_OF(read, struct question, read);
    struct shard *shard = question->pause->shard;

    if (rc != 0 || reply_as_leader(question) != 0) {
        meta_reply_not_leader(question->rpc, shard_leader_node(shard));
    }
    free(question);
}

/* lease_flush_done */
static void flushed(void *context, int rc, const uint64_t *late, size_t n)
{
    struct question *question = context;

    if (rc != 0) {
        answer(&question->read, rc);
        return;
    }
    question->n_late = MIN(n, CLUSTER_PAUSE_LATE_MAX);
    for (size_t i = 0; i < question->n_late; i++) {
        question->late[i] = late[i];
    }
    shard_read(question->pause->shard, &question->read);
}

void meta_pause_serve(struct meta_pause *pause,
                      struct lease_service *leases,
                      struct rpc_request *rpc)
{
    const Gabion__PauseRequest *request =
        (const Gabion__PauseRequest *)rpc_request_message(rpc);
    struct question *question = nullptr;
    int rc = request->pause != 0 ? 0 : -EINVAL;

    if (rc == 0 && request->ms > 0) {
        rc = begin(pause, request);
    }
    if (rc == 0) {
        question = calloc(1, sizeof *question);
        rc = question != nullptr ? 0 : -ENOMEM;
    }
    if (rc != 0) {
        meta_reply_error(rpc, -rc,
                         rc == -EBUSY
                             ? "a backup or snapshot has paused the shard"
                             : nullptr);
        return;
    }
    question->pause = pause;
    question->rpc = rpc;
    question->read.ready = answer;
    if (request->ms == 0 && request->flush_ms > 0) {
        lease_flush_start(leases, MIN(request->flush_ms, META_PAUSE_MS_MAX),
                          flushed, question);
    } else {
        shard_read(pause->shard, &question->read);
    }
}

int meta_pause_new(struct shard *shard,
                   struct txn_shard *txns,
                   struct meta_pause **ret_pause)
{
    struct meta_pause *pause = calloc(1, sizeof *pause);

    if (pause == nullptr) {
        return -ENOMEM;
    }
    pause->shard = shard;
    pause->txns = txns;
    (void)pthread_mutex_init(&pause->lock, nullptr);
    *ret_pause = pause;
    return 0;
}

void meta_pause_free(struct meta_pause *pause)
{
    if (pause != nullptr) {
        (void)pthread_mutex_destroy(&pause->lock);
        free(pause);
    }
}
