#include "storaged/meta/jobs/replica_compare.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "proto/stubs.pb-c.h"
#include "storaged/membership/replica_poll.h"
#include "storaged/meta/check/meta_digest.h"
#include "storaged/meta/shard/meta_reply.h"

constexpr int PERIOD_MIN_MS = 5000;
constexpr int64_t PERIOD_MAX_MS = (int64_t)24 * 3600 * 1000;

/* From the start to the first comparison. The shards of a node take turns. */
constexpr int FIRST_DELAY_MS = 60000;
constexpr int SHARD_STAGGER_MS = 15000;

constexpr int IDLE_MS = 5000; /* between checks whether a comparison is due */
constexpr int POLL_MS = 250;  /* between polls of the other replicas */

/* How long to wait for replicas that have not applied the op yet. */
constexpr int LAGGARD_WAIT_MS = 10000;

constexpr int NONE = GABION__COMPARE_STATE__COMPARE_NONE;
constexpr int DIGESTING = GABION__COMPARE_STATE__COMPARE_DIGESTING;
constexpr int WAITING = GABION__COMPARE_STATE__COMPARE_WAITING;
constexpr int EQUAL = GABION__COMPARE_STATE__COMPARE_EQUAL;
constexpr int DIFFERENT = GABION__COMPARE_STATE__COMPARE_DIFFERENT;
constexpr int UNDECIDED = GABION__COMPARE_STATE__COMPARE_UNDECIDED;

/* This replica's part in a comparison, as in CompareReplicasReply. */
struct outcome {
    uint64_t comparison;
    Gabion__CompareState state;
    uint64_t index;
    uint64_t digest;
    uint32_t differing[REPLICA_POLL_MAX];
    size_t n_differing;
};

struct replica_compare {
    struct shard_job job;

    /* Used by the worker only. */
    int64_t digested_ms;  /* when the last digest was finished; 0: never */
    int64_t requested_ms; /* when one was last requested, or the start */

    /* Guarded by the job's lock. */
    struct outcome outcome;
    struct meta_digest *captured; /* owned, with a hold on the shard's database;
                                     NULL once the worker has taken it */
    uint64_t wanted; /* the comparison to begin as the leader; 0: none */
};

/* The digests of one poll that cover the same log index as this replica's. */
struct tally {
    const struct cluster_shard *shard; /* borrowed */
    struct outcome *outcome;           /* borrowed */
    uint64_t digests[REPLICA_POLL_MAX];
    size_t n_digests;
    bool has_digesting; /* a replica is still computing its digest */
    bool has_laggard;   /* a replica has not applied the op */
};

static void release(struct replica_compare *compare, struct meta_digest *digest)
{
    if (digest != nullptr) {
        meta_digest_free(digest);
        shard_release(compare->job.shard);
    }
}

/* Whether to abort the work in hand: it must not delay a replacement of the
 * database, and a newer comparison supersedes it. */
static bool is_stopping(void *context)
{
    struct replica_compare *compare = context;
    bool is_superseded;

    (void)pthread_mutex_lock(&compare->job.lock);
    is_superseded = compare->captured != nullptr;
    (void)pthread_mutex_unlock(&compare->job.lock);
    return is_superseded || worker_is_stopping(&compare->job.worker) ||
           shard_must_release(compare->job.shard);
}

static void publish(struct replica_compare *compare,
                    const struct outcome *outcome)
{
    LOCK_GUARD(&compare->job.lock);
    if (compare->outcome.comparison == outcome->comparison &&
        compare->captured == nullptr) {
        compare->outcome = *outcome;
    }
}

static int poll_replicas(struct replica_compare *compare,
                         const struct cluster_map *map,
                         bool begin,
                         struct replica_poll poll)
{
    const struct replica_set set = { compare->job.host->rpc, map,
                                     shard_number(compare->job.shard),
                                     is_stopping, compare };
    Gabion__CompareReplicasRequest request =
        COMPARE_REPLICAS_REQUEST(.cluster = map->id, .shard = set.shard,
                                 .begin = begin);

    poll.method = &rpc_meta_compare_replicas;
    poll.request = &request.base;
    return replica_poll_run(&set, &poll);
}

/* ----------------------------------------------------------------- deciding */

static void compute(struct replica_compare *compare,
                    struct meta_digest *digest,
                    struct outcome *outcome)
{
    int rc =
        meta_digest_compute(digest, is_stopping, compare, &outcome->digest);

    release(compare, digest);
    outcome->state = rc == 0 ? WAITING : NONE;
    publish(compare, outcome);
    if (rc != -ECANCELED) {
        compare->digested_ms = clock_mono_ms();
    }
    if (rc == -EBADMSG) {
        shard_report_damage(compare->job.shard, "its tables are malformed");
    } else if (rc != 0 && rc != -ECANCELED) {
        log_warn("cannot compare the metadata replica shard=%" PRIu32
                 " error=\"%s\"",
                 shard_number(compare->job.shard), err_text(rc));
    }
}

/* replica_poll.receive */
static bool add_digest(void *context, size_t place, const struct rpc_call *call)
{
    const Gabion__CompareReplicasReply *reply =
        (const Gabion__CompareReplicasReply *)call->reply;
    struct tally *tally = context;
    struct outcome *outcome = tally->outcome;

    if (call->rc != 0 || reply->error != 0) {
        return false;
    }
    if (reply->comparison != outcome->comparison) {
        tally->has_laggard |= reply->index < outcome->index;
    } else if (reply->state == DIGESTING) {
        tally->has_digesting = true;
    } else if (reply->state != NONE && reply->index == outcome->index) {
        tally->digests[tally->n_digests++] = reply->digest;
        if (reply->digest != outcome->digest) {
            outcome->differing[outcome->n_differing++] =
                tally->shard->replicas[place];
        }
    }
    return false;
}

static Gabion__CompareState decide(const struct tally *tally)
{
    for (size_t i = 0; i < tally->n_digests; i++) {
        size_t n_equal = 0;

        for (size_t j = 0; j < tally->n_digests; j++) {
            n_equal += tally->digests[j] == tally->digests[i];
        }
        if (n_equal > tally->shard->n_replicas / 2) {
            return tally->digests[i] == tally->outcome->digest ? EQUAL
                                                               : DIFFERENT;
        }
    }
    return UNDECIDED;
}

static void report(struct replica_compare *compare,
                   const struct outcome *outcome)
{
    struct errmsg why;

    if (outcome->state == DIFFERENT) {
        errmsg_set(&why,
                   "its content differs from that of the majority at log "
                   "index %" PRIu64,
                   outcome->index);
        shard_report_damage(compare->job.shard, why.text);
        /* The replacement is compared soon, as after a start. */
        compare->digested_ms = 0;
        compare->requested_ms = clock_mono_ms();
    } else if (outcome->state == UNDECIDED && outcome->n_differing > 0) {
        log_error("metadata replicas differ and no majority agrees "
                  "shard=%" PRIu32 " index=%" PRIu64 " differing=%zu",
                  shard_number(compare->job.shard), outcome->index,
                  outcome->n_differing);
    }
}

/* Fetch the digests of all replicas, and leave WAITING unless more are to come.
 */
static void collect(struct replica_compare *compare,
                    const struct cluster_map *map,
                    struct outcome *outcome)
{
    struct tally tally = {
        .shard = &map->shards[shard_number(compare->job.shard)],
        .outcome = outcome,
    };
    const struct replica_poll poll = { .receive = add_digest,
                                       .context = &tally };
    bool is_early = clock_mono_ms() - compare->digested_ms < LAGGARD_WAIT_MS;
    Gabion__CompareState state;

    outcome->n_differing = 0;
    if (poll_replicas(compare, map, false, poll) != 0) {
        return;
    }
    state = decide(&tally);
    if (state == DIFFERENT ||
        !(tally.has_digesting || (tally.has_laggard && is_early))) {
        outcome->state = state;
        publish(compare, outcome);
        report(compare, outcome);
    }
}

/* ---------------------------------------------------------------- beginning */

static bool is_leader(struct replica_compare *compare)
{
    struct raft_view view;

    return shard_view(compare->job.shard, &view) == 0 && view.is_leader;
}

/* The op's result does not matter: applying it has no effect. */
static void submit(struct replica_compare *compare, uint64_t comparison)
{
    Gabion__TakeDigest body = GABION__TAKE_DIGEST__INIT;
    int rc;

    body.comparison = comparison;
    rc = shard_run_op(compare->job.shard, GABION__OP__BODY_TAKE_DIGEST, &body);
    if (rc != 0) {
        log_debug("cannot start a replica comparison error=\"%s\"",
                  err_text(rc));
    }
    LOCK_GUARD(&compare->job.lock);
    compare->wanted = 0;
}

/* Followers wait for twice the period, so that normally only the leader
 * requests the periodic comparison. */
static bool is_due(struct replica_compare *compare,
                   const struct cluster_map *map)
{
    uint32_t shard = shard_number(compare->job.shard);
    int64_t first_ms = FIRST_DELAY_MS + (int64_t)shard * SHARD_STAGGER_MS;
    int64_t period_ms = (int64_t)map->scrub_period_s * 1000;
    int64_t now_ms = clock_mono_ms();

    if (period_ms == 0 || map->shards[shard].n_replicas == 1) {
        return false;
    }
    period_ms = period_ms < PERIOD_MIN_MS   ? PERIOD_MIN_MS
                : period_ms > PERIOD_MAX_MS ? PERIOD_MAX_MS
                                            : period_ms;
    first_ms = first_ms < period_ms ? first_ms : period_ms;
    if (now_ms - compare->requested_ms < first_ms) {
        return false;
    }
    return compare->digested_ms == 0 ||
           now_ms - compare->digested_ms >=
               (is_leader(compare) ? period_ms : 2 * period_ms);
}

/* replica_poll.receive: only the leader accepts a request to begin. */
static bool is_accepted(void *, size_t, const struct rpc_call *call)
{
    return call->rc == 0 && meta_reply_get_error(call->reply) == 0;
}

static int64_t step(void *context)
{
    struct replica_compare *compare = context;
    struct cluster_map *map = shard_job_map(&compare->job);
    struct meta_digest *digest;
    struct outcome outcome;
    uint64_t wanted;

    (void)pthread_mutex_lock(&compare->job.lock);
    digest = compare->captured;
    compare->captured = nullptr;
    outcome = compare->outcome;
    wanted = compare->wanted;
    (void)pthread_mutex_unlock(&compare->job.lock);
    if (digest != nullptr) {
        compute(compare, digest, &outcome);
    }
    if (wanted != 0) {
        submit(compare, wanted);
    } else if (outcome.state == WAITING) {
        collect(compare, map, &outcome);
    } else if (is_due(compare, map)) {
        const struct replica_poll poll = { .receive = is_accepted };

        if (poll_replicas(compare, map, true, poll) == 0) {
            compare->requested_ms = clock_mono_ms();
        }
    }
    cluster_map_unref(map);
    return outcome.state == WAITING ? POLL_MS : IDLE_MS;
}

/* ---------------------------------------------------------------- interface */

void replica_compare_capture(struct replica_compare *compare,
                             uint64_t comparison)
{
    struct meta_db *db = shard_hold(compare->job.shard);
    struct outcome outcome = { .comparison = comparison, .state = NONE };
    struct meta_digest *digest = nullptr;

    if (db != nullptr && meta_digest_new(db, &digest) == 0) {
        outcome.state = DIGESTING;
        outcome.index = meta_digest_index(digest);
    } else if (db != nullptr) {
        shard_release(compare->job.shard);
    }
    (void)pthread_mutex_lock(&compare->job.lock);
    if (!worker_is_stopping(&compare->job.worker)) {
        struct meta_digest *older = compare->captured;

        compare->captured = digest;
        compare->outcome = outcome;
        digest = older;
    }
    (void)pthread_mutex_unlock(&compare->job.lock);
    release(compare, digest);
    worker_wake(&compare->job.worker);
}

/* The time serves as the id, which only has to differ from recent ones. */
static void begin_locked(struct replica_compare *compare,
                         struct outcome *outcome)
{
    if (outcome->state == DIGESTING) {
        return;
    }
    if (compare->wanted == 0) {
        compare->wanted = (uint64_t)clock_real_ns() | 1;
        worker_wake(&compare->job.worker);
    }
    *outcome =
        (struct outcome){ .comparison = compare->wanted, .state = DIGESTING };
}

void replica_compare_serve(struct replica_compare *compare,
                           struct rpc_request *rpc)
{
    const Gabion__CompareReplicasRequest *request =
        (const Gabion__CompareReplicasRequest *)rpc_request_message(rpc);
    Gabion__CompareReplicasReply reply;
    struct outcome outcome;

    gabion__compare_replicas_reply__init(&reply);
    if (request->begin && !is_leader(compare)) {
        meta_reply_not_leader(rpc, shard_leader_node(compare->job.shard));
        return;
    }
    (void)pthread_mutex_lock(&compare->job.lock);
    outcome = compare->outcome;
    if (request->begin) {
        begin_locked(compare, &outcome);
    }
    (void)pthread_mutex_unlock(&compare->job.lock);
    reply.comparison = outcome.comparison;
    reply.state = outcome.state;
    reply.index = outcome.index;
    reply.digest = outcome.digest;
    reply.n_differing = outcome.n_differing;
    reply.differing = outcome.differing;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

static int init_job(void *state)
{
    struct replica_compare *compare = state;

    compare->requested_ms = clock_mono_ms();
    return 0;
}

static void stop_job(void *state)
{
    struct replica_compare *compare = state;
    struct meta_digest *digest;

    (void)pthread_mutex_lock(&compare->job.lock);
    digest = compare->captured;
    compare->captured = nullptr;
    (void)pthread_mutex_unlock(&compare->job.lock);
    release(compare, digest);
}

const struct shard_job_type replica_compare_job = {
    .name = "replica_compare",
    .size = sizeof(struct replica_compare),
    .lead = step,
    .follow = step,
    .init = init_job,
    .stop = stop_job,
};
