#include "storaged/meta/jobs/reservations.h"

#include <assert.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/map/write_needs.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "common/thread/backoff.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/db/meta_prealloc.h"
#include "storaged/meta/jobs/instance_poll.h"
#include "storaged/meta/query/meta_read_accounts.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/state/set_aside.h"

/* A claim that its mount has not ended lasts this long. */
constexpr int CLAIM_MS = 20000;
constexpr unsigned CLAIMS_MAX = 64;

/* The time between rounds that no request causes grows with the nodes. */
constexpr int PAUSE_NODE_MS = 4;
constexpr int PAUSE_MIN_MS = 200;
constexpr int PAUSE_MAX_MS = 20000;

/* The first retry for a node that lacks its figure. */
constexpr int RETRY_MS = 1000;

/* Reading the reservations takes at most this fraction of the time. */
constexpr int READ_DIVISOR = 20;

constexpr int CALL_MS = 500;

struct claim {
    uint64_t session;
    uint64_t ino;
    struct meta_reserved amount;
    int64_t until_ms;
};

/* A node of the map. */
struct target {
    uint32_t node;
    uint64_t filesystem; /* 0: not known */
    uint64_t share;      /* the bytes of the blocks that it would get */
    uint64_t size;       /* of the last request */
    uint64_t instance;   /* of its block store, as polled before that request */
    bool has_confirmed;  /* it has replied to that request */
    bool is_overdrawn;
    struct rpc_call call; /* without a method: not started */
};

DEFINE_ORDER(by_node, struct target, target, target->node);

struct reservations {
    struct shard_job job;
    struct claim claims[CLAIMS_MAX];
    size_t n_claims;
    struct target *targets; /* owned: of the last round, by node */
    size_t n_targets;
    bool has_shares;  /* any of `targets` may have one */
    uint64_t term;    /* in which `targets` were called */
    uint64_t serial;  /* of the last round */
    int64_t next_ms;  /* only a request causes an earlier round */
    int64_t retry_ms; /* the last pause before a retry; 0: none is needed */
    /* The shard may have reservations, which any op may change or end. */
    atomic_bool is_watching;
    _Atomic uint64_t published; /* see reservations_published() */
    struct log_limit failures;
};

/* ------------------------------------------------------------------- shares */

/* List the nodes of the map, and keep what is known of them in this term.
 * Errors: -ENOMEM */
static int list_targets(struct reservations *state,
                        const struct cluster_map *map)
{
    struct target *targets = calloc(map->n_nodes, sizeof *targets);
    uint64_t term = state->job.host->term;

    if (targets == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct target *old = SEARCH(state->targets, state->n_targets,
                                          by_node, .node = map->nodes[i].id);

        if (old != nullptr && term == state->term) {
            targets[i] = *old;
        }
        targets[i].node = map->nodes[i].id;
        targets[i].share = 0;
    }
    SORT(targets, map->n_nodes, by_node);
    free(state->targets);
    state->targets = targets;
    state->n_targets = map->n_nodes;
    state->term = term;
    return 0;
}

/* Divide the blocks of the amount as the placement table does. A full hot tier
 * spills, so the space must be in the cold one. */
static void add_shares(struct reservations *state,
                       const struct cluster_map *map,
                       struct meta_reserved amount)
{
    uint32_t tier = policy_cold(amount.policy);
    const struct objio_policy coding = policy_to_objio(tier, &map->policy);
    const struct placement *placement =
        placement_of_class(map->placement, policy_class(tier));
    const uint32_t *list = placement_table(placement);
    uint32_t n_lists = placement_n_partitions(placement);
    uint32_t width = placement_width(placement);
    uint64_t size = howmany(amount.size, (uint64_t)coding.k * n_lists);

    for (uint32_t row = 0; row < n_lists; row++, list += width) {
        for (uint32_t i = 0; i < MIN(width, coding.k + coding.m); i++) {
            struct target *target = SEARCH(state->targets, state->n_targets,
                                           by_node, .node = list[i]);

            if (target != nullptr) {
                target->share = MIN(target->share + size, SET_ASIDE_MAX);
            }
        }
    }
}

/* Nodes on one filesystem have the same free space. */
static uint64_t sum_on_filesystem(const struct reservations *state,
                                  const struct target *target)
{
    uint64_t size = 0;

    for (size_t i = 0; i < state->n_targets; i++) {
        const struct target *other = &state->targets[i];

        if (other == target || (target->filesystem != 0 &&
                                other->filesystem == target->filesystem)) {
            size = MIN(size + other->share, SET_ASIDE_MAX);
        }
    }
    return size;
}

/* ------------------------------------------------------------------- rounds */

/* Update the target, and return whether to call it. A node that the healer
 * cannot reach is tried only once for each figure. */
static bool is_due(struct reservations *state, struct target *target)
{
    uint64_t size = state->has_shares ? sum_on_filesystem(state, target) : 0;
    uint64_t instance =
        instance_poll_get(state->job.host->instances, target->node).current;
    bool has_changed =
        size != target->size || (instance != 0 && instance != target->instance);

    target->size = size;
    target->instance = instance != 0 ? instance : target->instance;
    target->has_confirmed &= !has_changed;
    return has_changed || (!target->has_confirmed && instance != 0);
}

static void start_call(struct reservations *state,
                       struct rpc_queue *queue,
                       const struct cluster_map *map,
                       struct target *target)
{
    const struct cluster_node *node = cluster_map_node(map, target->node);
    Gabion__SetAsideRequest request =
        SET_ASIDE_REQUEST(.cluster = map->id,
                          .owner = shard_number(state->job.shard),
                          .term = state->term, .serial = state->serial,
                          .size = target->size);
    struct rpc_peer *peer;

    if (!node->is_dead && rpc_client_node(state->job.host->rpc, node->id,
                                          node->address, &peer) == 0) {
        target->call = (struct rpc_call){
            RPC_CALL(rpc_block_set_aside, &request),
            .lane = RPC_CONTROL,
            .deadline_ms = clock_mono_ms() + CALL_MS,
        };
        rpc_call_start(queue, peer, &target->call);
    }
}

/* Send the shares. Returns whether a node has reported another filesystem. */
static bool call_nodes(struct reservations *state,
                       struct rpc_queue *queue,
                       const struct cluster_map *map,
                       bool calls_all)
{
    bool has_news = false;

    state->serial++;
    for (size_t i = 0; i < state->n_targets; i++) {
        struct target *target = &state->targets[i];

        target->call = (struct rpc_call){ .method = nullptr };
        if (is_due(state, target) || calls_all) {
            start_call(state, queue, map, target);
        }
    }
    for (size_t i = 0; i < state->n_targets; i++) {
        struct target *target = &state->targets[i];
        const Gabion__SetAsideReply *reply;

        if (target->call.method == nullptr) {
            continue;
        }
        while (!target->call.is_finished) {
            (void)rpc_queue_wait(queue, INT64_MAX);
        }
        reply = (const void *)target->call.reply;
        if (target->call.rc == 0 && reply->error == 0) {
            has_news |= target->filesystem != reply->filesystem;
            target->filesystem = reply->filesystem;
            target->is_overdrawn = reply->is_overdrawn;
            target->has_confirmed = true;
        }
        rpc_call_clear(&target->call);
    }
    return has_news;
}

/* Send the nodes their shares: all if `is_urgent`, else those that lack them.
 * Errors: -ENOMEM */
static int send_amounts(struct reservations *state,
                        const struct cluster_map *map,
                        const struct meta_reserved *amounts,
                        size_t n,
                        bool is_urgent)
{
    struct rpc_queue *queue = rpc_client_thread_queue(state->job.host->rpc);

    if (queue == nullptr || list_targets(state, map) != 0) {
        return -ENOMEM;
    }
    state->has_shares = n > 0;
    for (size_t i = 0; i < n; i++) {
        add_shares(state, map, amounts[i]);
    }
    if (call_nodes(state, queue, map, is_urgent)) {
        (void)call_nodes(state, queue, map, is_urgent);
    }
    return 0;
}

/* `*ret_read_ms` is the duration of the query.
 * Errors: -ENOMEM; those of shard_reader_take() and meta_read_reserved() */
static int publish(struct reservations *state,
                   const struct cluster_map *map,
                   bool is_urgent,
                   int64_t *ret_read_ms)
{
    struct meta_reserved amounts[META_RESERVED_POLICIES_MAX + CLAIMS_MAX];
    int64_t now_ms = clock_mono_ms();
    uint64_t size = 0;
    size_t n = 0;
    int rc;

    state->is_watching = true;
    rc = SHARD_QUERY(state->job.shard, meta_read_reserved, amounts, &n);
    state->is_watching = rc != 0 || n > 0;
    *ret_read_ms = clock_mono_ms() - now_ms;
    for (size_t i = 0; i < n; i++) {
        size += amounts[i].size;
    }
    for (size_t i = state->n_claims; i-- > 0;) {
        if (now_ms >= state->claims[i].until_ms) {
            state->claims[i] = state->claims[--state->n_claims];
        } else {
            amounts[n++] = state->claims[i].amount;
        }
    }
    rc = rc != 0 ? rc : send_amounts(state, map, amounts, n, is_urgent);
    state->published = size;
    return rc;
}

uint64_t reservations_published(struct shard_job *job)
{
    return CONTAINER_OF(job, struct reservations, job)->published;
}

/* ------------------------------------------------------------------- claims */

/* Errors: -EAGAIN there are too many claims */
static int set_claim(struct reservations *state,
                     const Gabion__ReserveRequest *request,
                     uint64_t size)
{
    for (size_t i = state->n_claims; i-- > 0;) {
        if (state->claims[i].session == request->session &&
            state->claims[i].ino == request->ino) {
            state->claims[i] = state->claims[--state->n_claims];
        }
    }
    if (size > 0 && state->n_claims == CLAIMS_MAX) {
        return -EAGAIN;
    }
    if (size > 0) {
        state->claims[state->n_claims++] =
            (struct claim){ request->session,
                            request->ino,
                            { request->policy, size },
                            clock_mono_ms() + CLAIM_MS };
    }
    return 0;
}

/* The mount has found room. This detects that others have taken it since: of
 * two claims that overlap in time, a node sees both before it replies to one.
 */
static bool has_room(const struct reservations *state,
                     const struct cluster_map *map,
                     uint32_t policy)
{
    uint32_t tier = policy_cold(policy);
    uint32_t n_overdrawn = 0;
    uint32_t n_others = 0;

    assert(state->n_targets == map->n_nodes);
    for (size_t i = 0; i < state->n_targets; i++) {
        const struct target *target = &state->targets[i];
        const struct cluster_node *node = cluster_map_node(map, target->node);

        if (!node->is_dead && (policy_class(tier) == DISK_CLASS_ANY ||
                               policy_class(tier) == node->disk_class)) {
            n_overdrawn += target->is_overdrawn;
            n_others += !target->is_overdrawn;
        }
    }
    return n_overdrawn == 0 ||
           n_others >= write_needs_blocks(map, tier, UINT32_MAX);
}

/* Errors: -EINVAL, -ENOSPC; those of set_claim() and publish() */
static int serve(struct reservations *state,
                 const struct cluster_map *map,
                 const Gabion__ReserveRequest *request)
{
    int64_t read_ms;
    int rc = !policy_is_valid(request->policy) ? -EINVAL
             : request->size > META_RESERVED_MAX
                 ? -ENOSPC
                 : set_claim(state, request, request->size);

    if (rc == 0) {
        rc = publish(state, map, true, &read_ms);
    }
    if (rc == 0 && request->size > 0 &&
        !has_room(state, map, request->policy)) {
        (void)set_claim(state, request, 0);
        (void)publish(state, map, true, &read_ms);
        rc = -ENOSPC;
    }
    return rc;
}

static bool lacks_confirmation(const struct reservations *state,
                               const struct cluster_map *map)
{
    for (size_t i = 0; i < state->n_targets; i++) {
        if (!state->targets[i].has_confirmed &&
            !cluster_map_node(map, state->targets[i].node)->is_dead) {
            return true;
        }
    }
    return false;
}

/* Returns the delay until the next step. */
static int64_t refresh(struct reservations *state,
                       const struct cluster_map *map)
{
    int64_t pause_ms = MAX((int64_t)map->n_nodes * PAUSE_NODE_MS, PAUSE_MIN_MS);
    int64_t read_ms = 0;
    int rc;

    if (map->feature_level < FEATURE_LEVEL_DORMANCY) {
        return WORKER_NO_TIMER;
    }
    if (clock_mono_ms() < state->next_ms) {
        return MAX(state->next_ms - clock_mono_ms(), 0);
    }
    rc = publish(state, map, false, &read_ms);
    shard_job_report(state->job.shard, &state->failures,
                     "cannot set space aside", rc);
    state->next_ms = clock_mono_ms() +
                     MIN(MAX(pause_ms, read_ms * READ_DIVISOR), PAUSE_MAX_MS);
    state->retry_ms =
        rc != 0 || lacks_confirmation(state, map)
            ? backoff_next(state->retry_ms, RETRY_MS, PAUSE_MAX_MS)
            : 0;
    if (state->n_claims > 0) {
        return RETRY_MS; /* they may expire */
    }
    return state->retry_ms != 0 ? state->retry_ms : WORKER_NO_TIMER;
}

static int64_t lead(void *context)
{
    struct reservations *state = context;
    struct cluster_map *map = shard_job_map(&state->job);
    struct shard_job_request request;
    int64_t pause_ms = 0;

    if (shard_job_take(&state->job, 1, &request) == 1) {
        meta_reply_result(
            request.rpc, state->job.shard,
            serve(state, map, (const void *)rpc_request_message(request.rpc)),
            nullptr);
    } else {
        pause_ms = refresh(state, map);
    }
    cluster_map_unref(map);
    return pause_ms;
}

void reservations_applied(struct shard_job *job)
{
    struct reservations *state = CONTAINER_OF(job, struct reservations, job);
    struct meta_db *db = shard_hold(job->shard);

    if (db != nullptr) {
        if (meta_prealloc_take_news(db) && job->host->term != 0) {
            worker_wake(&job->worker);
        } else if (state->is_watching && job->host->term != 0) {
            worker_wake_in(&job->worker, PAUSE_MIN_MS);
        }
        shard_release(job->shard);
    }
}

static int64_t follow(void *context)
{
    struct reservations *state = context;

    state->n_claims = 0;
    return WORKER_NO_TIMER;
}

static void close_job(void *context)
{
    struct reservations *state = context;

    free(state->targets);
}

const struct shard_job_type reservations_job = {
    .name = "reservations",
    .size = sizeof(struct reservations),
    .lead = lead,
    .follow = follow,
    .close = close_job,
};
