/* One real read_check, at a leader on node 1, and voters on other nodes that
 * are servers under the test's control. */
#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <check.h>

#include "common/clock.h"
#include "common/rpc/rpc_peer.h"
#include "proto/raft.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/raft/rpc/read_check.h"
#include "tests/run_suite.h"

#define N(array) (sizeof(array) / sizeof *(array))

#define CLUSTER     0x77u
#define TERM        5u
#define INDEX       42u
#define N_NODES_MAX 5u /* the leader's, and four more */
#define N_GROUPS    8u

/* Nothing takes this long when all is well. */
#define SOON_MS 20000

/* A node with voters, other than the leader's. */
struct voter_node {
    uint32_t id;
    struct rpc_server *server; /* owned; NULL: dead */
    struct rpc_peer *peer;
    bool is_silent;   /* keep questions, answer them when told to */
    bool is_stranger; /* its replicas are others than the members say */
    uint64_t term;    /* of all replicas here */
    struct rpc_request *held;
    uint64_t held_term; /* when it arrived */
    size_t n_asked;     /* questions so far */
    size_t n_groups;    /* of the last one */
};

static struct {
    struct rpc_client *client;
    struct rpc_server *server; /* the leader's */
    struct read_check *check;

    pthread_mutex_t lock; /* guards what follows, and nodes */
    pthread_cond_t changed;
    struct voter_node nodes[N_NODES_MAX + 1]; /* by id, from 2 */
    size_t n_nodes;                           /* in use */
    struct raft_view view;                    /* of all groups on node 1 */
    size_t n_ready;
} w;

static uint64_t replica_of(uint32_t node, uint32_t group)
{
    return node * 1000 + group;
}

/* ------------------------------------------------------------- voters' nodes
 */

static void answer(struct voter_node *node, struct rpc_request *rpc, uint64_t t)
{
    const Gabion__TermCheckRequest *request =
        (const void *)rpc_request_message(rpc);
    Gabion__TermCheckReply reply;
    uint64_t replicas[N_GROUPS];
    uint64_t terms[N_GROUPS];

    gabion__term_check_reply__init(&reply);
    for (size_t i = 0; i < request->n_group; i++) {
        replicas[i] = replica_of(node->id, request->group[i]) +
                      (node->is_stranger ? 500000 : 0);
        terms[i] = t;
    }
    reply.replica = replicas;
    reply.n_replica = request->n_group;
    reply.term = terms;
    reply.n_term = request->n_group;
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
}

static void on_question(struct rpc_request *rpc, void *context)
{
    const Gabion__TermCheckRequest *request =
        (const void *)rpc_request_message(rpc);
    struct voter_node *node = context;

    (void)pthread_mutex_lock(&w.lock);
    ck_assert_uint_eq(request->cluster, CLUSTER);
    ck_assert_uint_le(request->n_group, N_GROUPS);
    node->n_asked++;
    node->n_groups = request->n_group;
    if (node->is_silent) {
        if (node->held != NULL) {
            rpc_reject(node->held, -EAGAIN, "given up long ago");
        }
        node->held = rpc;
        node->held_term = node->term;
    } else {
        answer(node, rpc, node->term);
    }
    (void)pthread_cond_broadcast(&w.changed);
    (void)pthread_mutex_unlock(&w.lock);
}

/* Answer with what was so when the question arrived. */
static void release_locked(struct voter_node *node)
{
    struct rpc_request *held = node->held;

    node->held = NULL;
    if (held != NULL) {
        answer(node, held, node->held_term);
    }
}

static void release(uint32_t id)
{
    (void)pthread_mutex_lock(&w.lock);
    release_locked(&w.nodes[id]);
    (void)pthread_mutex_unlock(&w.lock);
}

static void set_silent(uint32_t id, bool is_silent)
{
    (void)pthread_mutex_lock(&w.lock);
    w.nodes[id].is_silent = is_silent;
    (void)pthread_mutex_unlock(&w.lock);
}

static void set_term(uint32_t id, uint64_t term)
{
    (void)pthread_mutex_lock(&w.lock);
    w.nodes[id].term = term;
    (void)pthread_mutex_unlock(&w.lock);
}

static size_t n_asked(uint32_t id)
{
    size_t n;

    (void)pthread_mutex_lock(&w.lock);
    n = w.nodes[id].n_asked;
    (void)pthread_mutex_unlock(&w.lock);
    return n;
}

/* Wait for a change of what w.lock guards. */
static void wait_locked(void)
{
    const int64_t end_ms = clock_mono_ms() + 2 * SOON_MS;
    const struct timespec end = { .tv_sec = (time_t)(end_ms / 1000) };

    ck_assert_int_eq(
        pthread_cond_clockwait(&w.changed, &w.lock, CLOCK_MONOTONIC, &end), 0);
}

static void await_held(uint32_t id)
{
    (void)pthread_mutex_lock(&w.lock);
    while (w.nodes[id].held == NULL) {
        wait_locked();
    }
    (void)pthread_mutex_unlock(&w.lock);
}

/* Nobody listens there any more. */
static void kill_node(uint32_t id)
{
    rpc_server_stop(w.nodes[id].server, 0);
    rpc_server_free(w.nodes[id].server);
    w.nodes[id].server = NULL;
}

/* ---------------------------------------------------------------- the leader
 */

static int get_view(void *context, uint32_t group, struct raft_view *ret_view)
{
    (void)context;
    if (group >= N_GROUPS) {
        return -ENOENT;
    }
    (void)pthread_mutex_lock(&w.lock);
    *ret_view = w.view;
    (void)pthread_mutex_unlock(&w.lock);
    ret_view->replica += group;
    for (size_t i = 0; i < ret_view->n_voters; i++) {
        ret_view->voters[i].id += group;
    }
    return 0;
}

static struct rpc_peer *get_peer(void *context, uint32_t node)
{
    (void)context;
    return w.nodes[node].peer;
}

static void start_server(const struct rpc_binding *method,
                         const char *listen,
                         struct rpc_server **ret_server)
{
    struct errmsg msg = { "" };
    int rc = rpc_server_new(&(struct rpc_guard){ .listen = listen }, method, 1,
                            1, ret_server, &msg);

    ck_assert_msg(rc == 0, "%s", msg.text);
}

static void start_node(uint32_t id, const char *listen)
{
    struct voter_node *node = &w.nodes[id];
    const struct rpc_binding method = { &rpc_raft_term_check, on_question,
                                        node };

    start_server(&method, listen, &node->server);
    ck_assert_int_eq(rpc_server_start(node->server), 0);
}

static void open_node(uint32_t id)
{
    struct voter_node *node = &w.nodes[id];
    char address[32];

    node->id = id;
    node->term = TERM;
    start_node(id, "127.0.0.1:0");
    (void)snprintf(address, sizeof address, "127.0.0.1:%d",
                   rpc_server_port(node->server));
    ck_assert_int_eq(rpc_client_peer(w.client, address, &node->peer), 0);
    w.view.voters[w.view.n_voters++] =
        (struct raft_member){ replica_of(id, 0), id, MEMBER_VOTER };
    w.n_nodes = id;
}

/* The leader and `n_voters` more; 0 ms: the defaults. */
static void open_world(size_t n_voters, int64_t fallback_ms, int64_t timeout_ms)
{
    struct rpc_bindings bindings = { .n = 0 };
    struct read_check_config config = { .cluster = CLUSTER,
                                        .node = 1,
                                        .fallback_ms = fallback_ms,
                                        .timeout_ms = timeout_ms,
                                        .view = get_view,
                                        .peer = get_peer };

    memset(&w, 0, sizeof w);
    (void)pthread_mutex_init(&w.lock, NULL);
    (void)pthread_cond_init(&w.changed, NULL);
    ck_assert_int_eq(rpc_client_new(false, &w.client), 0);
    w.view.replica = replica_of(1, 0);
    w.view.is_leader = true;
    w.view.term = TERM;
    w.view.read_index = INDEX;
    for (uint32_t id = 2; id < 2 + n_voters; id++) {
        open_node(id);
    }
    config.rpc = w.client;
    ck_assert_int_eq(read_check_new(&config, &w.check), 0);
    read_check_bind(w.check, &bindings);
    start_server(bindings.items, "127.0.0.1:0", &w.server);
    ck_assert_int_eq(rpc_server_start(w.server), 0);
    ck_assert_int_eq(read_check_start(w.check, w.server), 0);
}

static void close_world(void)
{
    read_check_stop(w.check);
    rpc_server_stop(w.server, 0);
    rpc_server_free(w.server);
    read_check_free(w.check);
    for (uint32_t id = 2; id <= w.n_nodes; id++) {
        release(id);
        if (w.nodes[id].server != NULL) {
            kill_node(id);
        }
    }
    rpc_client_free(w.client);
    (void)pthread_cond_destroy(&w.changed);
    (void)pthread_mutex_destroy(&w.lock);
}

/* -------------------------------------------------------------------- reads */

struct read {
    struct read_request request;
    bool is_ready;
};

static void on_ready(struct read_request *request)
{
    struct read *r = (struct read *)request;

    (void)pthread_mutex_lock(&w.lock);
    ck_assert(!r->is_ready);
    r->is_ready = true;
    w.n_ready++;
    (void)pthread_cond_broadcast(&w.changed);
    (void)pthread_mutex_unlock(&w.lock);
}

static void submit(struct read *r, uint32_t group)
{
    memset(r, 0x5a, sizeof *r); /* no need to zero it */
    r->is_ready = false;
    r->request.group = group;
    r->request.ready = on_ready;
    read_check_submit(w.check, &r->request);
}

static bool is_ready(struct read *r)
{
    bool is;

    (void)pthread_mutex_lock(&w.lock);
    is = r->is_ready;
    (void)pthread_mutex_unlock(&w.lock);
    return is;
}

static int await(struct read *r)
{
    (void)pthread_mutex_lock(&w.lock);
    while (!r->is_ready) {
        wait_locked();
    }
    (void)pthread_mutex_unlock(&w.lock);
    return r->request.rc;
}

static int read_once(uint32_t group)
{
    struct read r;

    submit(&r, group);
    return await(&r);
}

static void expect_at_once(uint32_t group, int rc)
{
    struct read r;

    submit(&r, group);
    ck_assert(r.is_ready);
    ck_assert_int_eq(r.request.rc, rc);
}

/* -------------------------------------------------------------------- tests */

START_TEST(a_majority_is_enough)
{
    size_t n_voters = (size_t)_i;
    struct read r;

    open_world(n_voters, 0, SOON_MS);
    for (uint32_t id = 2; id < 2 + n_voters / 2; id++) {
        set_silent(id, true); /* of 1 + n_voters, not a majority */
    }
    submit(&r, 3);
    ck_assert_int_eq(await(&r), 0);
    ck_assert_uint_eq(r.request.index, INDEX);
    ck_assert_uint_eq(r.request.term, TERM);
    close_world();
}
END_TEST

START_TEST(less_than_a_majority_is_not)
{
    size_t n_voters = (size_t)_i;
    size_t n_needed = (n_voters + 1) / 2;

    open_world(n_voters, 0, 100);
    for (uint32_t id = (uint32_t)(1 + n_needed); id < 2 + n_voters; id++) {
        set_silent(id, true);
    }
    ck_assert_int_eq(read_once(3), -EREMCHG);
    close_world();
}
END_TEST

START_TEST(no_more_are_asked_than_needed)
{
    open_world(4, SOON_MS, SOON_MS);
    ck_assert_int_eq(read_once(0), 0);
    ck_assert_int_eq(read_once(1), 0);
    ck_assert_uint_eq(n_asked(2), 2);
    ck_assert_uint_eq(n_asked(3), 2);
    ck_assert_uint_eq(n_asked(4), 0);
    ck_assert_uint_eq(n_asked(5), 0);
    close_world();
}
END_TEST

START_TEST(an_old_leader_is_refused)
{
    open_world(2, 0, SOON_MS);
    set_term(2, TERM + 1);
    set_term(3, TERM + 1);
    ck_assert_int_eq(read_once(0), -EREMCHG);
    close_world();
}
END_TEST

START_TEST(an_isolated_leader_is_refused_in_time)
{
    int64_t start_ms = clock_mono_ms();

    open_world(2, 0, 0);
    if (_i == 0) {
        set_silent(2, true);
        set_silent(3, true);
    } else {
        kill_node(2);
        kill_node(3);
    }
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(read_once(0), -EREMCHG);
    }
    ck_assert_int_ge(clock_mono_ms() - start_ms, 3 * READ_CHECK_TIMEOUT_MS);
    close_world();
}
END_TEST

START_TEST(a_voter_behind_the_leader_confirms)
{
    open_world(2, 0, SOON_MS);
    set_term(2, TERM - 1);
    set_silent(3, true);
    ck_assert_int_eq(read_once(0), 0);
    close_world();
}
END_TEST

START_TEST(another_replica_in_a_voters_place_does_not_count)
{
    open_world(2, SOON_MS, SOON_MS);
    w.nodes[2].is_stranger = true;
    ck_assert_int_eq(read_once(0), 0); /* by 3, asked at once */
    ck_assert_uint_eq(n_asked(3), 1);
    close_world();

    open_world(2, SOON_MS, SOON_MS);
    w.nodes[2].is_stranger = true;
    w.nodes[3].is_stranger = true;
    ck_assert_int_eq(read_once(0), -EREMCHG);
    close_world();
}
END_TEST

START_TEST(who_stops_leading_while_he_asks_is_refused)
{
    struct read r;

    open_world(2, 0, SOON_MS);
    set_silent(2, true);
    set_silent(3, true);
    submit(&r, 0);
    await_held(2);
    (void)pthread_mutex_lock(&w.lock);
    w.view.is_leader = _i != 0;
    w.view.term = TERM + (_i == 1);
    w.view.replica += _i == 2 ? 500000 : 0;
    (void)pthread_mutex_unlock(&w.lock);
    ck_assert(!is_ready(&r));
    release(2);
    ck_assert_int_eq(await(&r), -EREMCHG);
    close_world();
}
END_TEST

START_TEST(waiting_for_an_earlier_question_does_not_use_up_the_timeout)
{
    const int64_t timeout_ms = 5000;
    struct read early;
    struct read late;
    int64_t released_ms;

    open_world(1, SOON_MS, timeout_ms);
    set_silent(2, true);
    submit(&early, 0);
    await_held(2);
    submit(&late, 0);
    (void)nanosleep(&(struct timespec){ .tv_nsec = 300000000 },
                    NULL); /* a slow link */
    released_ms = clock_mono_ms();
    release(2);
    ck_assert_int_eq(await(&early), 0);
    ck_assert_int_eq(await(&late), -EREMCHG);
    ck_assert_int_ge(clock_mono_ms() - released_ms, timeout_ms);
    close_world();
}
END_TEST

/* The answer to a question that left before the read arrived proves nothing. */
START_TEST(a_read_waits_for_a_question_of_its_own)
{
    struct read early;
    struct read late;

    open_world(2, SOON_MS, SOON_MS);
    set_silent(2, true);
    set_silent(3, true);
    submit(&early, 0);
    await_held(2);
    set_term(2, TERM + 1); /* another leader is elected */
    set_term(3, TERM + 1);
    submit(&late, 0);
    release(2); /* with TERM */
    ck_assert_int_eq(await(&early), 0);
    await_held(2);
    ck_assert(!is_ready(&late));
    release(2);
    ck_assert_int_eq(await(&late), -EREMCHG);
    close_world();
}
END_TEST

START_TEST(one_question_is_for_all_reads_of_all_groups)
{
    struct read first;
    struct read more[4 * N_GROUPS];

    open_world(2, SOON_MS, SOON_MS);
    set_silent(2, true);
    submit(&first, 0);
    await_held(2);
    for (uint32_t i = 0; i < N(more); i++) {
        submit(&more[i], i % N_GROUPS);
    }
    set_silent(2, false);
    release(2);
    ck_assert_int_eq(await(&first), 0);
    for (size_t i = 0; i < N(more); i++) {
        ck_assert_int_eq(await(&more[i]), 0);
    }
    ck_assert_uint_eq(n_asked(2), 2);
    ck_assert_uint_eq(w.nodes[2].n_groups, N_GROUPS);
    ck_assert_uint_eq(n_asked(3), 0);
    close_world();
}
END_TEST

START_TEST(a_lone_voter_asks_nobody)
{
    open_world(0, 0, SOON_MS);
    expect_at_once(0, 0);
    close_world();
}
END_TEST

START_TEST(who_does_not_lead_is_refused_at_once)
{
    open_world(2, 0, SOON_MS);
    expect_at_once(N_GROUPS, -EREMCHG); /* no such replica */
    w.view.is_leader = false;
    expect_at_once(0, -EREMCHG);
    ck_assert_uint_eq(n_asked(2) + n_asked(3), 0);
    close_world();
}
END_TEST

START_TEST(stopping_refuses_what_waits)
{
    struct read reads[3];

    open_world(2, 0, SOON_MS);
    set_silent(2, true);
    set_silent(3, true);
    for (uint32_t i = 0; i < N(reads); i++) {
        submit(&reads[i], i);
    }
    await_held(2);
    read_check_stop(w.check);
    for (size_t i = 0; i < N(reads); i++) {
        ck_assert(reads[i].is_ready);
        ck_assert_int_eq(reads[i].request.rc, -EREMCHG);
    }
    expect_at_once(0, -EREMCHG);
    close_world();
}
END_TEST

/* It delays the reads that asked it, and no later ones, even if all voters
 * are avoided. */
START_TEST(a_silent_node_delays_reads_once)
{
    int64_t fallback_ms = 300;
    unsigned n_slow = 0; /* reads that a busy machine has made fall back */

    open_world(2, fallback_ms, SOON_MS);
    rpc_peer_route(w.nodes[2].peer, _i == 1, NULL);
    rpc_peer_route(w.nodes[3].peer, _i == 1, NULL);
    set_silent(2, true);
    ck_assert_int_eq(read_once(0), 0);
    for (int i = 0; i < 20; i++) {
        int64_t start_ms = clock_mono_ms();

        ck_assert_int_eq(read_once(0), 0);
        n_slow += clock_mono_ms() - start_ms >= fallback_ms;
    }
    ck_assert_uint_lt(n_slow, 10);
    ck_assert_uint_ge(n_asked(2), 1);
    ck_assert_uint_le(n_asked(2), 1 + n_slow);
    close_world();
}
END_TEST

START_TEST(a_dead_node_delays_no_read)
{
    int64_t start_ms;

    open_world(2, SOON_MS, 2 * SOON_MS);
    kill_node(2);
    start_ms = clock_mono_ms();
    for (int i = 0; i < 20; i++) {
        ck_assert_int_eq(read_once(0), 0);
    }
    ck_assert_int_lt(clock_mono_ms() - start_ms, SOON_MS);
    close_world();
}
END_TEST

START_TEST(a_node_that_answers_again_is_asked_again)
{
    open_world(2, 0, SOON_MS);
    set_silent(2, true);
    ck_assert_int_eq(read_once(0), 0);
    set_silent(2, false);
    release(2);
    for (int64_t end_ms = clock_mono_ms() + SOON_MS; n_asked(2) < 3;) {
        ck_assert_int_eq(read_once(0), 0);
        ck_assert_int_lt(clock_mono_ms(), end_ms);
    }
    close_world();
}
END_TEST

START_TEST(a_node_that_comes_back_is_asked_again)
{
    open_world(2, SOON_MS, 2 * SOON_MS);
    kill_node(2);
    ck_assert_int_eq(read_once(0), 0);
    start_node(2, rpc_peer_address(w.nodes[2].peer));
    for (int64_t end_ms = clock_mono_ms() + SOON_MS; n_asked(2) < 3;) {
        ck_assert_int_eq(read_once(0), 0);
        ck_assert_int_lt(clock_mono_ms(), end_ms);
    }
    close_world();
}
END_TEST

/* ------------------------------------------------------------- what it answers
 */

static int ask(struct rpc_peer *peer,
               uint64_t cluster,
               size_t n_groups,
               struct rpc_call *call)
{
    static uint32_t groups[1025];
    Gabion__TermCheckRequest request = GABION__TERM_CHECK_REQUEST__INIT;

    for (uint32_t i = 0; i < n_groups; i++) {
        groups[i] = i;
    }
    request.cluster = cluster;
    request.group = groups;
    request.n_group = n_groups;
    *call = (struct rpc_call){ RPC_CALL(rpc_raft_term_check, &request),
                               .deadline_ms = clock_mono_ms() + SOON_MS };
    return rpc_call_sync(w.client, peer, call);
}

START_TEST(a_question_is_answered_from_the_views)
{
    const Gabion__TermCheckReply *reply;
    struct rpc_peer *peer;
    struct rpc_call call;
    char address[32];

    open_world(2, 0, 0);
    (void)snprintf(address, sizeof address, "127.0.0.1:%d",
                   rpc_server_port(w.server));
    ck_assert_int_eq(rpc_client_peer(w.client, address, &peer), 0);
    ck_assert_int_eq(ask(peer, CLUSTER, 1024, &call), 0);
    reply = (const void *)call.reply;
    ck_assert_int_eq(reply->error, 0);
    ck_assert_uint_eq(reply->n_replica, 1024);
    ck_assert_uint_eq(reply->n_term, 1024);
    for (uint32_t i = 0; i < 1024; i++) {
        ck_assert_uint_eq(reply->replica[i],
                          i < N_GROUPS ? replica_of(1, i) : 0);
        ck_assert_uint_eq(reply->term[i], i < N_GROUPS ? TERM : 0);
    }
    rpc_call_clear(&call);
    ck_assert_int_eq(ask(peer, CLUSTER, 1025, &call), -EINVAL);
    rpc_call_clear(&call);
    ck_assert_int_eq(ask(peer, CLUSTER + 1, 2, &call), 0);
    reply = (const void *)call.reply;
    ck_assert_int_eq(reply->error, ESTALE);
    ck_assert_uint_eq(reply->n_replica + reply->n_term, 0);
    rpc_call_clear(&call);
    close_world();
}
END_TEST

/* ------------------------------------------------------------------- stress */

#define N_THREADS   4u
#define N_READS     300u
#define N_ELECTIONS 60u

static uint64_t deposed; /* atomic: no later read may be served in this term */
static bool is_over;     /* atomic */

static void *read_on(void *context)
{
    size_t *n_ok = context;

    for (uint32_t i = 0;
         i < N_READS || !__atomic_load_n(&is_over, __ATOMIC_RELAXED); i++) {
        uint64_t deposed_before = __atomic_load_n(&deposed, __ATOMIC_SEQ_CST);
        struct read r;

        submit(&r, i % N_GROUPS);
        if (await(&r) == 0) {
            ck_assert_uint_gt(r.request.term, deposed_before);
            ++*n_ok;
        }
    }
    return NULL;
}

/* The others elect somebody else; then the leader learns of it, and is elected
 * again. Meanwhile a voter may be silent. */
static void hold_election(uint32_t i)
{
    uint64_t term = TERM + 2 * i + 1;
    size_t n_ready;

    (void)pthread_mutex_lock(&w.lock);
    for (uint32_t id = 2; id <= w.n_nodes; id++) {
        w.nodes[id].is_silent = id == 2 + i % 8;
        release_locked(&w.nodes[id]);
    }
    for (uint32_t id = 3; id <= w.n_nodes; id++) {
        w.nodes[2 + (id + i) % 4].term = term;
    }
    __atomic_store_n(&deposed, term - 1, __ATOMIC_SEQ_CST);
    for (n_ready = w.n_ready; w.n_ready < n_ready + 20;) {
        wait_locked();
    }
    for (uint32_t id = 2; id <= w.n_nodes; id++) {
        w.nodes[id].term = term + 1;
    }
    w.view.term = term + 1;
    for (n_ready = w.n_ready; w.n_ready < n_ready + 20;) {
        wait_locked();
    }
    (void)pthread_mutex_unlock(&w.lock);
}

START_TEST(no_thread_reads_in_a_deposed_leaders_term)
{
    pthread_t threads[N_THREADS];
    size_t n_ok[N_THREADS] = { 0 };

    __atomic_store_n(&deposed, 0, __ATOMIC_SEQ_CST);
    __atomic_store_n(&is_over, false, __ATOMIC_RELAXED);
    open_world(4, 0, 0);
    for (size_t i = 0; i < N_THREADS; i++) {
        ck_assert_int_eq(pthread_create(&threads[i], NULL, read_on, &n_ok[i]),
                         0);
    }
    for (uint32_t i = 0; i < N_ELECTIONS; i++) {
        hold_election(i);
    }
    __atomic_store_n(&is_over, true, __ATOMIC_RELAXED);
    for (size_t i = 0; i < N_THREADS; i++) {
        (void)pthread_join(threads[i], NULL);
        ck_assert_uint_gt(n_ok[i], 0);
    }
    close_world();
}
END_TEST

static Suite *suite(void)
{
    Suite *s = suite_create("read_check");
    TCase *tc = tcase_create("read_check");

    tcase_set_timeout(tc, 100);
    tcase_add_loop_test(tc, a_majority_is_enough, 1, 5);
    tcase_add_loop_test(tc, less_than_a_majority_is_not, 1, 5);
    tcase_add_test(tc, no_more_are_asked_than_needed);
    tcase_add_test(tc, an_old_leader_is_refused);
    tcase_add_loop_test(tc, an_isolated_leader_is_refused_in_time, 0, 2);
    tcase_add_test(tc, a_voter_behind_the_leader_confirms);
    tcase_add_test(tc, another_replica_in_a_voters_place_does_not_count);
    tcase_add_loop_test(tc, who_stops_leading_while_he_asks_is_refused, 0, 3);
    tcase_add_test(tc, a_read_waits_for_a_question_of_its_own);
    tcase_add_test(tc,
                   waiting_for_an_earlier_question_does_not_use_up_the_timeout);
    tcase_add_test(tc, one_question_is_for_all_reads_of_all_groups);
    tcase_add_test(tc, a_lone_voter_asks_nobody);
    tcase_add_test(tc, who_does_not_lead_is_refused_at_once);
    tcase_add_test(tc, stopping_refuses_what_waits);
    tcase_add_loop_test(tc, a_silent_node_delays_reads_once, 0, 2);
    tcase_add_test(tc, a_dead_node_delays_no_read);
    tcase_add_test(tc, a_node_that_answers_again_is_asked_again);
    tcase_add_test(tc, a_node_that_comes_back_is_asked_again);
    tcase_add_test(tc, a_question_is_answered_from_the_views);
    tcase_add_test(tc, no_thread_reads_in_a_deposed_leaders_term);
    suite_add_tcase(s, tc);
    return s;
}

int main(void)
{
    return run_suite(suite());
}
