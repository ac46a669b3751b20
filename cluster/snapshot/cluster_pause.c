#include "cluster/snapshot/cluster_pause.h"

#include <errno.h>
#include <sys/param.h>
#include <time.h>

#include "cluster/calls/leader_call.h"
#include "cluster/map/id_list.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/random.h"
#include "common/rpc/rpc_distance.h"
#include "proto/stubs.pb-c.h"

constexpr int CALL_MS = 1000;
constexpr int LEADER_MS = 6000; /* longer than an election */
constexpr int FLUSH_MS = 5000;
constexpr int RETRY_MS = 30000; /* no attempt begins later */

/* A pause ends after this time, in case its owner or a leader has failed. The
 * time doubles after each attempt for which it was too short. */
constexpr unsigned PAUSE_MS_MIN = 500;
constexpr unsigned PAUSE_MS_MAX = 4000;

/* A pause lasts about so many round trips between distant nodes. */
constexpr unsigned PAUSE_ROUND_TRIPS = 6;

/* Step 3. */
struct polling {
    const struct shard_calls *calls; /* borrowed */
    Gabion__PauseRequest request;
    bool is_wanted[SHARDS_MAX];
};

static void rest(uint64_t time_ms)
{
    const struct timespec time = { .tv_nsec = (long)time_ms * 1000000L };

    (void)nanosleep(&time, nullptr);
}

static struct shard_round round_of(ProtobufCMessage *request,
                                   int64_t attempt_ms)
{
    return (struct shard_round){ .method = &rpc_meta_pause,
                                 .request = request,
                                 .attempt_ms = attempt_ms };
}

static const Gabion__PauseReply *reply_of(const struct shard_calls *calls,
                                          size_t shard)
{
    return (const Gabion__PauseReply *)calls->results[shard].reply;
}

/* Send a request that begins no pause. A confirmed leader replies, with ESTALE
 * if it finds nothing to do. */
static void call_all(struct cluster_pause *pause,
                     uint32_t flush_ms,
                     int64_t search_ms)
{
    Gabion__PauseRequest request =
        PAUSE_REQUEST(.pause = pause->id, .flush_ms = flush_ms);
    struct shard_round round = round_of(&request.base, flush_ms + CALL_MS);

    round.search_ms = search_ms;
    shard_calls_run(pause->calls, &round);
}

int cluster_pause_end(struct cluster_pause *pause)
{
    call_all(pause, 0, 0);
    return shard_calls_check(pause->calls, 0, nullptr) == 0 ? 0 : -EAGAIN;
}

static void add_late(struct cluster_pause *pause, uint64_t session)
{
    if (!id_list_has64(pause->late, pause->n_late, session) &&
        pause->n_late < CLUSTER_PAUSE_LATE_MAX) {
        pause->late[pause->n_late++] = session;
    }
}

static int flush(struct cluster_pause *pause,
                 int64_t search_ms,
                 struct errmsg *msg)
{
    int rc;

    call_all(pause, FLUSH_MS, search_ms);
    rc = shard_calls_check(pause->calls, -ESTALE, msg);
    pause->n_late = 0;
    for (size_t i = 0; rc == 0 && i < pause->calls->map->n_shards; i++) {
        const Gabion__PauseReply *reply = reply_of(pause->calls, i);

        for (size_t j = 0; j < reply->n_late_session; j++) {
            add_late(pause, reply->late_session[j]);
        }
    }
    return rc;
}

static int find_leaders(struct cluster_pause *pause, struct errmsg *msg)
{
    pause->id = random_id();
    call_all(pause, 0, LEADER_MS);
    return shard_calls_check(pause->calls, -ESTALE, msg);
}

int cluster_pause_flush(struct rpc_client *rpc,
                        const struct cluster_map *map,
                        struct errmsg *msg)
{
    struct shard_calls calls = { .rpc = rpc, .map = map };
    struct cluster_pause pause = { .calls = &calls };
    int rc;

    /* The short calls only get past unresponsive nodes quickly. No attempt
     * follows this one, so the flush itself waits for a shard that is still
     * new, or whose leader resigns or fails meanwhile. */
    (void)find_leaders(&pause, nullptr);
    rc = flush(&pause, FLUSH_MS + CALL_MS + LEADER_MS, msg);
    shard_calls_close(&calls);
    return rc;
}

static bool is_committed(const struct shard_calls *calls,
                         const Gabion__PreparedTxn *txn)
{
    const Gabion__PauseReply *reply;

    if (txn->coordinator >= calls->map->n_shards) {
        return false; /* the caller finds that shards have been added */
    }
    reply = reply_of(calls, txn->coordinator);
    return id_list_has64(reply->committed, reply->n_committed, txn->number);
}

/* Choose the shards to poll again, and return whether there are any. */
static bool choose_busy(struct polling *polling)
{
    const struct shard_calls *calls = polling->calls;
    bool is_any = false;

    for (size_t i = 0; i < calls->map->n_shards; i++) {
        const Gabion__PauseReply *reply = reply_of(calls, i);
        bool is_busy = reply->error != 0;

        for (size_t j = 0; j < reply->n_prepared && !is_busy; j++) {
            is_busy = is_committed(calls, reply->prepared[j]);
        }
        polling->is_wanted[i] = is_busy;
        is_any |= is_busy;
    }
    return is_any;
}

/* shard_round.prepare */
static ProtobufCMessage *prepare_poll(void *context, uint32_t shard)
{
    struct polling *polling = context;

    leader_call_address(&polling->request.base, polling->calls->map, shard);
    return polling->is_wanted[shard] ? &polling->request.base : nullptr;
}

static int pause_all(struct cluster_pause *pause,
                     uint32_t limit_ms,
                     struct errmsg *msg)
{
    struct polling polling = {
        .calls = pause->calls,
        .request = PAUSE_REQUEST(.pause = pause->id, .ms = limit_ms,
                                 .passes_finishes = true)
    };
    struct shard_round round = round_of(&polling.request.base, limit_ms);
    int64_t end_ms = clock_mono_ms() + limit_ms;

    round.prepare = prepare_poll;
    round.context = &polling;
    while (round.attempt_ms > 0) {
        int rc;

        shard_calls_run(pause->calls, &round);
        rc = shard_calls_check(pause->calls, -EAGAIN, msg);
        if (rc != 0 || !choose_busy(&polling)) {
            return rc;
        }
        rest(1);
        round.request = nullptr;
        round.attempt_ms = end_ms - clock_mono_ms();
    }
    return -EAGAIN;
}

static int pause_and_capture(struct cluster_pause *pause,
                             uint32_t limit_ms,
                             struct errmsg *msg)
{
    int64_t begin_ms = clock_mono_ms();
    int rc = pause_all(pause, limit_ms, msg);

    pause->taken_ns = clock_real_ns();
    if (rc == 0) {
        rc = pause->capture(pause, msg);
    }
    pause->length_ms = (uint32_t)(clock_mono_ms() - begin_ms);
    if (rc != 0) {
        (void)cluster_pause_end(pause);
        log_info("an attempt to pause all shards has failed ms=%u error=\"%s\"",
                 pause->length_ms, err_text(rc));
    }
    return rc;
}

/* Errors: -EAGAIN; others are final */
static int attempt(struct cluster_pause *pause,
                   uint32_t limit_ms,
                   bool *is_flushed,
                   struct errmsg *msg)
{
    int rc = find_leaders(pause, msg);

    pause->length_ms = 0;
    if (rc != 0) {
        return rc;
    }
    if (!*is_flushed) {
        rc = flush(pause, 0, msg);
        *is_flushed = rc == 0;
    }
    if (rc == 0 && pause->prepare != nullptr) {
        rc = pause->prepare(pause, msg);
    }
    if (rc == 0) {
        rc = pause_and_capture(pause, limit_ms, msg);
    }
    return rc == -EHOSTUNREACH || rc == -EBUSY || rc == -ESTALE ? -EAGAIN : rc;
}

int cluster_pause_run(struct cluster_pause *pause, struct errmsg *msg)
{
    const struct shard_calls *calls = pause->calls;
    int64_t end_ms = clock_mono_ms() + RETRY_MS;
    uint32_t allowance_ms =
        PAUSE_ROUND_TRIPS * *rpc_client_round_trip(calls->rpc);
    uint32_t limit_ms = MIN(PAUSE_MS_MIN + allowance_ms, PAUSE_MS_MAX);
    bool is_flushed = false;

    while (clock_mono_ms() < end_ms) {
        int rc = attempt(pause, limit_ms, &is_flushed, msg);

        if (rc != -EAGAIN) {
            return rc;
        }
        errmsg_set(msg, "%s", "");
        if (calls->should_abort != nullptr &&
            calls->should_abort(calls->context)) {
            return -ECANCELED;
        }
        if (pause->length_ms >= limit_ms) {
            limit_ms = MIN(2 * limit_ms, PAUSE_MS_MAX);
        }
        /* A random time separates two owners that have blocked each other. */
        rest(100 + pause->id % 400);
    }
    errmsg_set(msg, "timed out pausing all shards: the cluster is overloaded "
                    "or its leaders keep changing; try again");
    return -ETIMEDOUT;
}
