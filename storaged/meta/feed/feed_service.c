/* A leader's applied entries are committed, so these reads need no check of its
 * leadership. One that has been deposed merely has no news. */
#include "storaged/meta/feed/feed_service.h"

#include <assert.h>
#include <sys/param.h>

#include "cluster/map/cluster_reuse.h"
#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "common/random.h"
#include "proto/services.pb-c.h"
#include "proto/wire.h"
#include "storaged/meta/feed/feed_read.h"
#include "storaged/meta/shard/meta_reply.h"

/* How long the recording lasts after the last request, at least and at most. */
constexpr int64_t KEEP_MS_MIN = 60000;
constexpr int64_t KEEP_MS_MAX = INT64_C(7) * 86400000;

constexpr unsigned WAIT_MS_MAX = 5000;
constexpr unsigned POLLS_MAX = 4096;

/* The table's size. On a full disk it grows no further than the minimum. */
constexpr uint64_t TABLE_BYTES_MAX = UINT64_C(32) << 20;
constexpr uint64_t TABLE_BYTES_MIN = UINT64_C(256) << 10;

/* How often a recording shard checks its time and space. */
constexpr int TICK_MS = 2000;

struct poll {
    struct rpc_request *rpc;   /* owned */
    Gabion__FeedPosition from; /* it passes the records of other realms */
    int64_t deadline_ms;
};

struct feed_service {
    struct shard_job job;   /* for ReadFeed */
    struct shard_job names; /* for ReadFeedNames, whose scans take longer */
    _Atomic bool has_polls;

    /* The first job's. */
    struct poll *polls; /* owned */
    size_t n_polls;
    struct meta_feed_state state;
    uint64_t term;       /* in which `state` was read */
    int64_t listened_ms; /* of the last request, as far as this leader knows */
    struct log_limit failures;
};

static const void *message_of(const struct rpc_request *rpc)
{
    return rpc_request_message(rpc);
}

/* --------------------------------------------------------------- recording */

static int read_state(struct feed_service *service)
{
    uint64_t epoch = service->state.epoch;
    uint64_t term = service->job.host->term;
    int rc = SHARD_QUERY(service->job.shard, feed_read_state, &service->state);

    if (service->n_polls > 0 || service->term != term ||
        service->state.epoch != epoch) {
        service->listened_ms = clock_mono_ms();
    }
    service->term = term;
    return rc;
}

/* The margin saves a log entry for each request. */
static int64_t wanted_until_ms(const struct feed_service *service,
                               int64_t now_ms)
{
    int64_t until_ms = service->state.until_ms;

    for (size_t i = 0; i < service->n_polls; i++) {
        const Gabion__ReadFeedRequest *request =
            message_of(service->polls[i].rpc);
        int64_t keep_ms = MIN(request->keep_s * INT64_C(1000), KEEP_MS_MAX);

        if (keep_ms > KEEP_MS_MIN && until_ms < now_ms + keep_ms) {
            until_ms = now_ms + keep_ms + KEEP_MS_MIN + keep_ms / 16;
        }
    }
    return until_ms;
}

static uint64_t wanted_size(const struct feed_service *service)
{
    const struct meta_feed_state *state = &service->state;
    const struct shard_jobs *host = service->job.host;

    if (host->has_room(host->context, 1)) {
        return TABLE_BYTES_MAX;
    }
    return MAX(MIN(state->end - state->first, state->size_max),
               TABLE_BYTES_MIN);
}

/* A time beyond every limit is from a wrong clock. */
static bool is_kept(const struct meta_feed_state *state,
                    struct expiry_time time)
{
    return state->until_ms > time.due_ms &&
           (time.agreed_ms == 0 ||
            state->until_ms - time.agreed_ms < 2 * KEEP_MS_MAX);
}

/* Start, prolong or end the recording. */
static int adjust(struct feed_service *service, const struct cluster_map *map)
{
    const struct meta_feed_state *state = &service->state;
    Gabion__ChangeFeed op = GABION__CHANGE_FEED__INIT;
    struct expiry_time time = agreed_time_get_expiry(service->job.host->time);
    int64_t now_ms =
        time.agreed_ms != 0 ? time.agreed_ms : clock_real_ns() / 1000000;
    int rc;

    if (clock_mono_ms() < service->listened_ms + KEEP_MS_MIN ||
        is_kept(state, time)) {
        op.until_ms = wanted_until_ms(service, now_ms);
        op.size_max = wanted_size(service);
        op.n_reuses = cluster_reuse_count(map);
        if (state->epoch != 0 && op.until_ms == state->until_ms &&
            op.size_max == state->size_max && op.n_reuses <= state->n_reuses) {
            return 0;
        }
        op.epoch = random_id() | 2; /* 0 and 1 are reserved */
    }
    rc = shard_run_op(service->job.shard, GABION__OP__BODY_CHANGE_FEED, &op);
    return rc != 0 ? rc : read_state(service);
}

/* ------------------------------------------------------------------- polls */

static void take_polls(struct feed_service *service)
{
    struct shard_job_request taken;

    assert(service->has_polls == (service->n_polls > 0));
    while (shard_job_take(&service->job, 1, &taken) > 0) {
        const Gabion__ReadFeedRequest *request = message_of(taken.rpc);
        struct poll poll = { taken.rpc, GABION__FEED_POSITION__INIT, 0 };

        if (request->from != nullptr) {
            poll.from = *request->from;
            poll.deadline_ms =
                taken.arrived_ms + MIN(request->wait_ms, WAIT_MS_MAX);
        }
        if (service->n_polls < POLLS_MAX &&
            ARRAY_GROW(&service->polls, service->n_polls) == 0) {
            service->polls[service->n_polls++] = poll;
        } else {
            meta_reply_error(taken.rpc, EAGAIN, "too many listeners");
        }
    }
    service->has_polls = service->n_polls > 0;
}

/* A program may act on a record, a gap or a first position through any mount,
 * so these wait until no mount caches the old state (L2). A listener takes a
 * long poll without a reply for a sign that the shard has no news, and would
 * let other shards' records overtake. It therefore first learns that it is
 * behind, and then asks again without `wait_ms`. */
static void send_page(const struct shard_jobs *host,
                      struct poll *poll,
                      const Gabion__ReadFeedReply *page)
{
    const Gabion__ReadFeedRequest *request = message_of(poll->rpc);
    const Gabion__ReadFeedReply notice = {
        .base.descriptor = &gabion__read_feed_reply__descriptor,
        .next = &poll->from,
        .has_more = true,
        .map_version = page->map_version,
    };

    if (request->from != nullptr && page->n_record == 0 && !page->has_gap) {
        rpc_reply(poll->rpc, &page->base, nullptr, 0, 0);
    } else if (request->wait_ms > 0 && poll->from.epoch == page->next->epoch &&
               host->is_recalling(host->context)) {
        rpc_reply(poll->rpc, &notice.base, nullptr, 0, 0);
    } else {
        host->reply_after_recalls(host->context, poll->rpc, &page->base);
    }
}

/* Returns whether the poll has got its reply. */
static bool serve_poll(const struct feed_service *service,
                       const struct cluster_map *map,
                       struct poll *poll)
{
    const Gabion__ReadFeedRequest *request = message_of(poll->rpc);
    const struct feed_scope scope = { map, request->realm };
    bool is_due = clock_mono_ms() >= poll->deadline_ms;
    Gabion__ReadFeedReply *reply;
    int rc;

    assert(is_due || request->from != nullptr);
    if (!is_due && poll->from.epoch == service->state.epoch &&
        poll->from.offset == service->state.end) {
        return false;
    }
    reply = wire_new(&gabion__read_feed_reply__descriptor);
    rc = reply != nullptr
             ? SHARD_QUERY(service->job.shard, feed_read_page, &scope,
                           request->from != nullptr ? &poll->from : nullptr,
                           reply)
             : -ENOMEM;
    is_due = is_due || rc != 0 || reply->n_record > 0 || reply->has_gap ||
             reply->has_more;
    if (rc != 0) {
        meta_reply_result(poll->rpc, service->job.shard, rc, nullptr);
    } else if (is_due) {
        reply->map_version = map->version;
        send_page(service->job.host, poll, reply);
    } else {
        poll->from = *reply->next;
    }
    gabion__read_feed_reply__free_unpacked(reply, nullptr);
    return is_due;
}

static void redirect_polls(void *context)
{
    struct feed_service *service = context;

    while (service->n_polls > 0) {
        meta_reply_not_leader(service->polls[--service->n_polls].rpc,
                              shard_leader_node(service->job.shard));
    }
    service->has_polls = false;
}

static int64_t lead(void *context)
{
    struct feed_service *service = context;
    struct cluster_map *map;
    int64_t wait_ms = TICK_MS;
    int rc;

    take_polls(service);
    if (service->n_polls == 0 && !feed_service_is_on(service->job.shard)) {
        return WORKER_NO_TIMER;
    }
    map = shard_job_map(&service->job);
    rc = read_state(service);
    rc = rc != 0 ? rc : adjust(service, map);
    if (rc != 0) {
        shard_job_report(service->job.shard, &service->failures,
                         "cannot serve the feed of changes", rc);
        redirect_polls(service);
    }
    for (size_t i = service->n_polls; i-- > 0;) {
        struct poll *poll = &service->polls[i];

        if (serve_poll(service, map, poll)) {
            *poll = service->polls[--service->n_polls];
        } else {
            wait_ms = MIN(wait_ms, poll->deadline_ms - clock_mono_ms());
        }
    }
    service->has_polls = service->n_polls > 0;
    cluster_map_unref(map);
    return MAX(wait_ms, 0);
}

static int64_t follow(void *context)
{
    redirect_polls(context);
    return WORKER_NO_TIMER;
}

/* ------------------------------------------------------------------- names */

static int64_t serve_names(void *context)
{
    struct feed_service *service = context;
    struct shard_job_request taken;

    while (shard_job_take(&service->names, 1, &taken) > 0) {
        const Gabion__ReadFeedNamesRequest *request = message_of(taken.rpc);
        struct cluster_map *map = shard_job_map(&service->job);
        const struct feed_scope scope = { map, request->realm };
        Gabion__ReadFeedNamesReply *reply =
            wire_new(&gabion__read_feed_names_reply__descriptor);
        int rc = reply != nullptr
                     ? SHARD_QUERY(service->job.shard, feed_read_names, &scope,
                                   request, reply)
                     : -ENOMEM;

        if (rc == 0) {
            rpc_reply(taken.rpc, &reply->base, nullptr, 0, 0);
        } else {
            meta_reply_result(taken.rpc, service->job.shard, rc, nullptr);
        }
        gabion__read_feed_names_reply__free_unpacked(reply, nullptr);
        cluster_map_unref(map);
    }
    return WORKER_NO_TIMER;
}

/* --------------------------------------------------------------- lifecycle */

void feed_service_serve(struct feed_service *service, struct rpc_request *rpc)
{
    struct shard_job *job = rpc_request_method(rpc) == &rpc_meta_read_feed
                                ? &service->job
                                : &service->names;
    int rc = job->host->term != 0 ? shard_job_enqueue(job, rpc) : -EREMCHG;

    if (rc != 0) {
        meta_reply_result(rpc, job->shard, rc, nullptr);
    }
}

void feed_service_wake(struct feed_service *service)
{
    worker_wake(&service->job.worker);
}

void feed_service_applied(struct feed_service *service)
{
    if (service->has_polls) {
        feed_service_wake(service);
    }
}

bool feed_service_is_on(struct shard *shard)
{
    const struct meta_db *db = shard_hold(shard);
    bool is_on = db != nullptr && meta_feed_is_on(db);

    if (db != nullptr) {
        shard_release(shard);
    }
    return is_on;
}

static const struct shard_job_type names_job = { .name = "feed-names",
                                                 .lead = serve_names };

static int init_job(void *state)
{
    struct feed_service *service = state;

    shard_job_add(&service->job, &service->names, &names_job);
    return 0;
}

static void close_job(void *state)
{
    struct feed_service *service = state;

    assert(service->n_polls == 0);
    free(service->polls);
}

const struct shard_job_type feed_service_job = {
    .name = "feed",
    .pause_ms = 2,
    .size = sizeof(struct feed_service),
    .init = init_job,
    .lead = lead,
    .follow = follow,
    .stop = redirect_polls,
    .close = close_job,
};
