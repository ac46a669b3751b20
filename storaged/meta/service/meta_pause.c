#include "storaged/meta/service/meta_pause.h"

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

#include "common/container.h"
#include "common/log.h"
#include "proto/metadata.pb-c.h"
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
};

/* End the current pause if its id is `id`. */
static bool end(struct meta_pause *pause, uint64_t id)
{
    bool is_own;

    (void)pthread_mutex_lock(&pause->lock);
    is_own = id != 0 && pause->id == id;
    if (is_own) {
        pause->id = 0;
        shard_pause(pause->shard, false);
    }
    (void)pthread_mutex_unlock(&pause->lock);
    return is_own;
}

void meta_pause_end(struct meta_pause *pause)
{
    (void)pthread_mutex_lock(&pause->lock);
    pause->id = 0;
    shard_pause(pause->shard, false);
    (void)pthread_mutex_unlock(&pause->lock);
}

static bool is_paused_by(struct meta_pause *pause, uint64_t id)
{
    bool is_own;

    (void)pthread_mutex_lock(&pause->lock);
    is_own = pause->id == id;
    (void)pthread_mutex_unlock(&pause->lock);
    return is_own;
}

/* txn_timer.run */
static void ring(struct txn_timer *timer)
{
    struct alarm *alarm = CONTAINER_OF(timer, struct alarm, timer);

    if (end(alarm->pause, alarm->id)) {
        log_warn("backup pause timed out, shard resumed shard=%u",
                 shard_number(alarm->pause->shard));
    }
    free(alarm);
}

/* Begin the pause, unless it has begun. Errors: -EBUSY another one is active;
 * -ENOMEM */
static int begin(struct meta_pause *pause, uint64_t id, uint32_t ms)
{
    struct alarm *alarm = calloc(1, sizeof *alarm);
    bool is_new;
    int rc;

    if (alarm == NULL) {
        return -ENOMEM;
    }
    (void)pthread_mutex_lock(&pause->lock);
    is_new = pause->id == 0;
    rc = is_new || pause->id == id ? 0 : -EBUSY;
    if (is_new) {
        pause->id = id;
        shard_pause(pause->shard, true);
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
static int judge(struct meta_pause *pause, const Gabion__PauseRequest *request)
{
    if (request->ms == 0) {
        return end(pause, request->pause) ? 0 : ESTALE;
    }
    return is_paused_by(pause, request->pause) && shard_is_idle(pause->shard)
               ? 0
               : EAGAIN;
}

/* shard_read.ready */
static void answer(struct shard_read *read, int rc)
{
    struct question *question = CONTAINER_OF(read, struct question, read);
    struct shard *shard = question->pause->shard;
    Gabion__PauseReply reply;

    if (rc != 0) {
        meta_reply_not_leader(question->rpc, &gabion__pause_reply__descriptor,
                              shard_leader_node(shard));
    } else {
        gabion__pause_reply__init(&reply);
        reply.error = judge(
            question->pause,
            (const Gabion__PauseRequest *)rpc_request_message(question->rpc));
        reply.leader = shard_leader_node(shard);
        reply.applied = shard_applied(shard);
        rpc_reply(question->rpc, &reply.base, NULL, 0, 0);
    }
    free(question);
}

void meta_pause_serve(struct meta_pause *pause, struct rpc_request *rpc)
{
    const Gabion__PauseRequest *request =
        (const Gabion__PauseRequest *)rpc_request_message(rpc);
    struct question *question = NULL;
    int rc = request->pause != 0 ? 0 : -EINVAL;

    if (rc == 0 && request->ms > 0) {
        rc = begin(pause, request->pause, request->ms);
    }
    if (rc == 0) {
        question = calloc(1, sizeof *question);
        rc = question != NULL ? 0 : -ENOMEM;
    }
    if (rc != 0) {
        meta_reply_error(rpc, &gabion__pause_reply__descriptor, -rc,
                         rc == -EBUSY ? "another backup is in progress" : NULL);
        return;
    }
    question->pause = pause;
    question->rpc = rpc;
    question->read.ready = answer;
    shard_read(pause->shard, &question->read);
}

int meta_pause_new(struct shard *shard,
                   struct txn_shard *txns,
                   struct meta_pause **ret_pause)
{
    struct meta_pause *pause = calloc(1, sizeof *pause);

    if (pause == NULL) {
        return -ENOMEM;
    }
    pause->shard = shard;
    pause->txns = txns;
    (void)pthread_mutex_init(&pause->lock, NULL);
    *ret_pause = pause;
    return 0;
}

void meta_pause_free(struct meta_pause *pause)
{
    if (pause != NULL) {
        (void)pthread_mutex_destroy(&pause->lock);
        free(pause);
    }
}
