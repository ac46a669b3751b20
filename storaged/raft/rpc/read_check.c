/* Why a confirmed read is linearizable.
 *
 * Let the read be submitted at t0. Let this replica's view, taken after t0,
 * show it as the leader in term T, with `read_index` R and the other voters V.
 * `ready` reports 0 only after a majority of V and this replica, each
 * identified by its replica id, has shown a term not above T: this replica in
 * its view, the others in replies to requests sent after t0.
 * - No leader of a term above T was elected before t0. Suppose the first one
 *   was elected in T' > T. The majority that elected it shares a voter with
 *   ours: its membership equals ours or differs by one change, because a leader
 *   starts a change only when the previous one and an entry of its own term are
 *   committed, and majorities of such memberships intersect. That voter's term
 *   was at least T' before it sent its vote, before t0. Terms never decrease,
 *   not even across restarts; a view shows a term before the vote is sent; and
 *   a replica that has lost its disk returns with another id, which does not
 *   count. So the voter cannot have shown T or less after t0, a contradiction.
 * - Hence every change acknowledged before t0 was committed by this leader or
 *   was in its log at its election, and is not above R (struct raft_view).
 *
 * The argument depends on *sent after t0*. Each read gets a serial after its
 * view was taken. A request records the last serial when it is built, and its
 * reply does not count for later reads. Those wait for the next request: at
 * most one is in flight per node, whatever the number of reads.
 *
 * The choice of voters affects only the cost. Just enough are queried at first,
 * preferring the nodes that follow this one in id order, which spreads the
 * load, and avoiding unresponsive ones. All are queried after
 * READ_CHECK_FALLBACK_MS. */
#include "storaged/raft/rpc/read_check.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/validate/validate.h"
#include "common/bisect.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/rpc/rpc_distance.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "proto/stubs.pb-c.h"

/* The delay before a failed query to a node is retried. */
constexpr int RETRY_MS = 20;

/* A node that failed or was slow is probed again after this time, in addition
 * to the voters that the reads depend on. */
constexpr int PROBE_MS = 1000;

/* The worker keeps its timer for this many rounds without reads, because that
 * costs less than waking it for each read. */
constexpr int IDLE_ROUNDS = 20;

/* Another node. Never freed before the check. */
struct node {
    struct read_check *check; /* borrowed */
    struct node *next;        /* owned */
    uint32_t id;
    bool is_wanted;       /* a read has chosen it: query when possible */
    bool is_in_flight;    /* `call` is in flight */
    bool is_slow;         /* its last query failed or is overdue */
    int64_t sent_ms;      /* when the last query was sent */
    int64_t retry_ms;     /* earliest time of the next query */
    uint64_t sent_serial; /* the last read that the query covers */
    struct rpc_call call;
    uint32_t groups[TERM_CHECK_GROUPS_MAX]; /* of the query, ascending */
    size_t n_groups;
};

struct read_check {
    struct read_check_config config;
    struct worker worker; /* handles timeouts */

    pthread_mutex_t lock; /* guards what follows; taken before the queue's */
    bool is_running;
    unsigned
        n_idle; /* rounds without reads; at IDLE_ROUNDS the worker sleeps */
    struct rpc_queue *queue;      /* owned; on a poller of the server */
    uint64_t serial;              /* last one given */
    struct node *nodes;           /* owned */
    struct read_request *waiting; /* borrowed, by ascending serial */
    struct read_request **waiting_end;
};

/* ------------------------------------------------------------------- results
 */

/* Reads to complete once the lock is released. */
struct results {
    struct read_request *first;
    struct read_request **end;
};

static void results_init(struct results *results)
{
    results->first = nullptr;
    results->end = &results->first;
}

/* Move the waiting read at `place` to `results`. */
static void complete_locked(struct read_check *check,
                            struct read_request **place,
                            int rc,
                            struct results *results)
{
    struct read_request *request = *place;

    *place = request->next;
    if (request->next == nullptr) {
        check->waiting_end = place;
    }
    request->next = nullptr;
    request->rc = rc;
    *results->end = request;
    results->end = &request->next;
}

/* Whether the replica leads as it did when the read was submitted. */
static bool still_leads(const struct read_check *check,
                        const struct read_request *request)
{
    struct raft_view view;

    return check->config.view(check->config.view_context, request->group,
                              &view) == 0 &&
           view.is_leader && view.term == request->term &&
           view.replica == request->view.replica;
}

static void run_ready(const struct read_check *check, struct results *results)
{
    struct read_request *request = results->first;

    while (request != nullptr) {
        struct read_request *next = request->next;

        if (request->rc == 0 && !still_leads(check, request)) {
            request->rc = -EREMCHG;
        }
        request->ready(request);
        request = next;
    }
}

/* ------------------------------------------------------------------- choosing
 */

/* How many of the other voters make a majority together with the leader. */
static size_t n_needed(const struct raft_view *view)
{
    return (view->n_voters + 1) / 2;
}

static uint16_t bit(size_t i)
{
    return (uint16_t)(1u << i);
}

static struct node *find_node_locked(struct read_check *check, uint32_t id)
{
    struct node *node = check->nodes;

    while (node != nullptr && node->id != id) {
        node = node->next;
    }
    if (node == nullptr) {
        node = calloc(1, sizeof *node);
        if (node != nullptr) {
            node->check = check;
            node->id = id;
            node->next = check->nodes;
            check->nodes = node;
        }
    }
    return node;
}

/* Nodes with a lower rank are queried first. */
static uint64_t rank(const struct read_check *check, const struct node *node)
{
    const struct rpc_peer *peer =
        check->config.peer(check->config.peer_context, node->id);
    uint64_t trouble =
        (peer == nullptr || !rpc_peer_is_up(peer) ? 2u : 0u) + node->is_slow;

    return trouble << 32 | (uint32_t)(node->id - check->config.node);
}

/* Choose the best voter that has neither been chosen nor replied. */
static bool choose_one_locked(struct read_check *check,
                              struct read_request *request)
{
    struct node *best = nullptr;
    uint64_t best_rank = UINT64_MAX;
    size_t best_index = 0;

    for (size_t i = 0; i < request->view.n_voters; i++) {
        struct node *node;
        uint64_t node_rank;

        if (((request->chosen | request->replied) & bit(i)) != 0) {
            continue;
        }
        node = find_node_locked(check, request->view.voters[i].node);
        node_rank = node != nullptr ? rank(check, node) : UINT64_MAX;
        if (node_rank < best_rank) {
            best = node;
            best_rank = node_rank;
            best_index = i;
        }
    }
    if (best == nullptr) {
        return false;
    }
    best->is_wanted = true;
    request->chosen |= bit(best_index);
    return true;
}

/* Choose until `n` are chosen or have confirmed. */
static void choose_locked(struct read_check *check,
                          struct read_request *request,
                          size_t n)
{
    uint16_t open = (uint16_t)(request->chosen & ~request->replied);
    size_t n_expected = request->n_confirmed + (size_t)__builtin_popcount(open);

    request->chosen_ms = clock_mono_ms();
    while (n_expected < n && choose_one_locked(check, request)) {
        n_expected++;
    }
}

/* ---------------------------------------------------------------- querying */

/* The index in view.voters of the node's voter if it has not replied yet,
 * otherwise n_voters. */
static size_t find_voter(const struct read_request *request, uint32_t node)
{
    size_t i = 0;

    while (i < request->view.n_voters &&
           (request->view.voters[i].node != node ||
            (request->replied & bit(i)) != 0)) {
        i++;
    }
    return i;
}

static bool has_group(const struct node *node,
                      uint32_t group,
                      size_t *ret_place)
{
    *ret_place = BISECT(0, node->n_groups, i, node->groups[i] < group);
    return *ret_place < node->n_groups && node->groups[*ret_place] == group;
}

static void collect_groups_locked(const struct read_check *check,
                                  struct node *node)
{
    const struct read_request *request = check->waiting;
    size_t place;

    node->n_groups = 0;
    for (; request != nullptr && node->n_groups < TERM_CHECK_GROUPS_MAX;
         request = request->next) {
        if (find_voter(request, node->id) < request->view.n_voters &&
            !has_group(node, request->group, &place)) {
            memmove(&node->groups[place + 1], &node->groups[place],
                    (node->n_groups - place) * sizeof *node->groups);
            node->groups[place] = request->group;
            node->n_groups++;
        }
    }
}

static void on_reply(struct rpc_call *call);

static int send_locked(struct read_check *check, struct node *node)
{
    struct rpc_peer *peer =
        check->config.peer(check->config.peer_context, node->id);
    Gabion__TermCheckRequest request;

    if (peer == nullptr) {
        return -EHOSTUNREACH;
    }
    request =
        TERM_CHECK_REQUEST(.cluster = check->config.cluster,
                           .group = node->groups, .n_group = node->n_groups);
    node->call = (struct rpc_call){
        RPC_CALL(rpc_raft_term_check, &request),
        .lane = RPC_CONTROL,
        .deadline_ms = node->sent_ms + check->config.timeout_ms,
        .done = on_reply,
        .context = node,
    };
    return rpc_call_post(check->queue, peer, &node->call);
}

static void note_failure(struct node *node)
{
    node->is_slow = true;
    node->retry_ms = clock_mono_ms() + RETRY_MS;
}

/* Send one query for all waiting reads. */
static void query_locked(struct read_check *check, struct node *node)
{
    collect_groups_locked(check, node);
    node->is_wanted = false;
    if (node->n_groups == 0) {
        return;
    }
    node->sent_ms = clock_mono_ms();
    node->sent_serial = check->serial;
    node->is_in_flight = send_locked(check, node) == 0;
    if (!node->is_in_flight) {
        note_failure(node);
        node->is_wanted = true;
    }
}

static bool is_due(const struct node *node, int64_t now_ms)
{
    return !node->is_in_flight && now_ms >= node->retry_ms &&
           (node->is_wanted ||
            (node->is_slow && now_ms >= node->retry_ms + PROBE_MS));
}

/* Query all nodes that are due. */
static void query_wanted_locked(struct read_check *check)
{
    int64_t now_ms = clock_mono_ms();

    for (struct node *node = check->nodes; node != nullptr && check->is_running;
         node = node->next) {
        if (is_due(node, now_ms)) {
            query_locked(check, node);
        }
    }
}

/* ----------------------------------------------------------------- replies */

/* Count the reply of voter `i`. Returns whether that decides the read, whose
 * result is then `*ret_rc`. */
static bool count_reply(struct read_request *request,
                        size_t i,
                        uint64_t replica,
                        uint64_t term,
                        int *ret_rc)
{
    const struct raft_view *view = &request->view;
    size_t n_left;

    request->replied |= bit(i);
    if (replica == view->voters[i].id) {
        if (term > view->term) {
            *ret_rc = -EREMCHG;
            return true;
        }
        request->n_confirmed++;
    }
    if (request->n_confirmed >= n_needed(view)) {
        *ret_rc = 0;
        return true;
    }
    n_left = view->n_voters - (size_t)__builtin_popcount(request->replied);
    *ret_rc = -EREMCHG;
    return request->n_confirmed + n_left < n_needed(view);
}

/* Apply a reply, or a failure (`reply` is NULL), to the read at `place`.
 * Returns whether the read is complete. */
static bool take_reply_locked(struct read_check *check,
                              struct node *node,
                              const Gabion__TermCheckReply *reply,
                              struct read_request **place,
                              struct results *results)
{
    struct read_request *request = *place;
    size_t i = find_voter(request, node->id);
    size_t group;
    int rc;

    if (i == request->view.n_voters) {
        return false;
    }
    if (request->serial > node->sent_serial ||
        !has_group(node, request->group, &group)) {
        node->is_wanted |= (request->chosen & bit(i)) != 0;
        /* Otherwise the timeout would have to cover two round trips. */
        if (reply != nullptr && request->serial > node->sent_serial) {
            request->submitted_ms = clock_mono_ms();
        }
        return false;
    }
    if (reply == nullptr) {
        request->chosen &= (uint16_t)~bit(i);
    } else if (count_reply(request, i, reply->replica[group],
                           reply->term[group], &rc)) {
        complete_locked(check, place, rc, results);
        return true;
    }
    choose_locked(check, request, n_needed(&request->view));
    return false;
}

/* The node's reply, or NULL if the query failed or the reply is invalid. */
static const Gabion__TermCheckReply *valid_reply(const struct node *node)
{
    const Gabion__TermCheckReply *reply = (const void *)node->call.reply;
    struct errmsg msg = { "" };

    if (node->call.rc != 0) {
        return nullptr;
    }
    if (validate_term_check_reply(reply, node->n_groups, &msg) != 0 ||
        reply->error != 0) {
        log_debug("term check refused node=%u error=%d detail=\"%s\"",
                  (unsigned)node->id, (int)reply->error, msg.text);
        return nullptr;
    }
    return reply;
}

/* On the poller. */
static void on_reply(struct rpc_call *call)
{
    struct node *node = call->context;
    struct read_check *check = node->check;
    struct read_request **place = &check->waiting;
    const Gabion__TermCheckReply *reply = valid_reply(node);
    struct results results;

    results_init(&results);
    (void)pthread_mutex_lock(&check->lock);
    node->is_in_flight = false;
    node->is_slow = false;
    if (reply == nullptr) {
        note_failure(node);
    }
    while (*place != nullptr) {
        if (!take_reply_locked(check, node, reply, place, &results)) {
            place = &(*place)->next;
        }
    }
    rpc_call_clear(call);
    query_wanted_locked(check);
    (void)pthread_mutex_unlock(&check->lock);
    run_ready(check, &results);
}

/* ------------------------------------------------------------------- worker */

/* Fail the reads that have timed out, and query all voters for slow ones. */
static void check_timeouts_locked(struct read_check *check,
                                  struct results *results)
{
    struct read_request **place = &check->waiting;
    int64_t now_ms = clock_mono_ms();
    int64_t timeout_ms = check->config.timeout_ms +
                         INT64_C(2) * *rpc_client_round_trip(check->config.rpc);

    for (struct node *node = check->nodes; node != nullptr; node = node->next) {
        node->is_slow |= node->is_in_flight &&
                         now_ms - node->sent_ms >= check->config.fallback_ms;
    }
    while (*place != nullptr) {
        struct read_request *request = *place;

        if (now_ms - request->submitted_ms >= timeout_ms) {
            complete_locked(check, place, -EREMCHG, results);
            continue;
        }
        if (now_ms - request->chosen_ms >= check->config.fallback_ms) {
            choose_locked(check, request, request->view.n_voters);
        }
        place = &request->next;
    }
    query_wanted_locked(check);
}

/* worker_step */
static int64_t watch_reads(void *context)
{
    struct read_check *check = context;
    struct results results;
    bool sleeps;

    results_init(&results);
    (void)pthread_mutex_lock(&check->lock);
    check_timeouts_locked(check, &results);
    check->n_idle = check->waiting == nullptr ? check->n_idle + 1 : 0;
    sleeps = check->n_idle >= IDLE_ROUNDS;
    (void)pthread_mutex_unlock(&check->lock);
    run_ready(check, &results);
    return sleeps ? WORKER_NO_TIMER : READ_CHECK_FALLBACK_MS;
}

/* --------------------------------------------------------------- submissions
 */

static void append_locked(struct read_check *check,
                          struct read_request *request)
{
    request->serial = ++check->serial;
    *check->waiting_end = request;
    check->waiting_end = &request->next;
    if (check->n_idle >= IDLE_ROUNDS) {
        check->n_idle = 0;
        worker_wake(&check->worker);
    }
}

/* Returns whether the read waits now. */
static bool try_wait(struct read_check *check, struct read_request *request)
{
    bool is_running;

    LOCK_GUARD(&check->lock);
    is_running = check->is_running;
    if (is_running) {
        append_locked(check, request);
        choose_locked(check, request, n_needed(&request->view));
        query_wanted_locked(check);
    }
    return is_running;
}

void read_check_submit(struct read_check *check, struct read_request *request)
{
    struct raft_view *view = &request->view;
    int rc =
        check->config.view(check->config.view_context, request->group, view);

    request->next = nullptr;
    request->chosen = 0;
    request->replied = 0;
    request->n_confirmed = 0;
    request->submitted_ms = clock_mono_ms();
    if (rc != 0 || !view->is_leader) {
        request->rc = -EREMCHG;
        request->ready(request);
        return;
    }
    assert(view->n_voters <= RAFT_MEMBERS_MAX);
    request->term = view->term;
    request->index = view->read_index;
    request->rc = 0;
    if (view->n_voters == 0) {
        request->ready(request);
    } else if (!try_wait(check, request)) {
        request->rc = -EREMCHG;
        request->ready(request);
    }
}

/* ------------------------------------------------------------------- serving
 */

static void answer(const struct read_check *check,
                   const Gabion__TermCheckRequest *request,
                   Gabion__TermCheckReply *reply)
{
    for (size_t i = 0; i < request->n_group; i++) {
        struct raft_view view;

        if (check->config.view(check->config.view_context, request->group[i],
                               &view) == 0) {
            reply->replica[i] = view.replica;
            reply->term[i] = view.term;
        }
    }
    reply->n_replica = request->n_group;
    reply->n_term = request->n_group;
}

static void handle_term_check(struct rpc_request *rpc, void *context)
{
    const Gabion__TermCheckRequest *request =
        (const Gabion__TermCheckRequest *)rpc_request_message(rpc);
    const struct read_check *check = context;
    uint64_t replicas[TERM_CHECK_GROUPS_MAX];
    uint64_t terms[TERM_CHECK_GROUPS_MAX];
    Gabion__TermCheckReply reply;
    struct errmsg msg = { "" };

    if (validate_term_check(request, &msg) != 0) {
        rpc_reject(rpc, -EINVAL, msg.text);
        return;
    }
    gabion__term_check_reply__init(&reply);
    if (request->cluster != check->config.cluster) {
        reply.error = ESTALE;
    } else {
        memset(replicas, 0, request->n_group * sizeof *replicas);
        memset(terms, 0, request->n_group * sizeof *terms);
        reply.replica = replicas;
        reply.term = terms;
        answer(check, request, &reply);
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

/* ---------------------------------------------------------------- life cycle
 */

int read_check_new(const struct read_check_config *config,
                   struct read_check **ret_check)
{
    struct read_check *check = calloc(1, sizeof *check);

    if (check == nullptr) {
        return -ENOMEM;
    }
    check->config = *config;
    if (config->fallback_ms == 0) {
        check->config.fallback_ms = READ_CHECK_FALLBACK_MS;
    }
    if (config->timeout_ms == 0) {
        check->config.timeout_ms = READ_CHECK_TIMEOUT_MS;
    }
    check->waiting_end = &check->waiting;
    (void)pthread_mutex_init(&check->lock, nullptr);
    *ret_check = check;
    return 0;
}

void read_check_bind(struct read_check *check, struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_READ_CHECK, check);
}

int read_check_start(struct read_check *check, struct rpc_server *server)
{
    int rc = rpc_server_queue(server, check->config.rpc, &check->queue);

    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&check->lock);
    rc = worker_start(&check->worker, "read_check", watch_reads, check, 0);
    check->is_running = rc == 0;
    (void)pthread_mutex_unlock(&check->lock);
    if (rc != 0) {
        rpc_queue_free(check->queue);
        check->queue = nullptr;
    }
    return rc;
}

void read_check_stop(struct read_check *check)
{
    struct results results;
    bool was_running;

    results_init(&results);
    (void)pthread_mutex_lock(&check->lock);
    was_running = check->is_running;
    check->is_running = false;
    while (check->waiting != nullptr) {
        complete_locked(check, &check->waiting, -EREMCHG, &results);
    }
    (void)pthread_mutex_unlock(&check->lock);
    run_ready(check, &results);
    if (was_running) {
        worker_stop(&check->worker);
        rpc_queue_free(check->queue);
        check->queue = nullptr;
    }
}

void read_check_free(struct read_check *check)
{
    struct node *node;

    if (check == nullptr) {
        return;
    }
    assert(!check->is_running);
    while ((node = check->nodes) != nullptr) {
        check->nodes = node->next;
        free(node);
    }
    (void)pthread_mutex_destroy(&check->lock);
    free(check);
}
