#include "storaged/meta/txn/txn_runner.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "cluster/calls/leader_search.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/rpc/rpc_distance.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "proto/services.pb-c.h"
#include "proto/wire.h"
#include "storaged/meta/session/lease_rules.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/txn/txn_coordinator.h"
#include "storaged/meta/txn/txn_serve.h"

/* After this timeout the next replica is tried. All requests are idempotent. */
constexpr int CALL_MS = 1000;

/* How often a local part checks whether its recalls have completed. */
constexpr int RECALL_POLL_MS = 2;

enum event_kind {
    EVENT_ADD,    /* a new shard */
    EVENT_START,  /* ops for its coordinator */
    EVENT_REPLY,  /* the reply to a coordinator's call */
    EVENT_LEAD,   /* leadership was gained or lost */
    EVENT_LATER,  /* a timer to schedule */
    EVENT_WAKE,   /* a lease has ended */
    EVENT_REMOVE, /* the shard is being removed */
    EVENT_GONE,   /* the shard's last event */
};

/* An event in the runner's queue, which owns it. */
struct event {
    enum event_kind kind;
    struct txn_shard *shard; /* borrowed */
    STAILQ_ENTRY(event) link;
    Gabion__Op **ops;        /* START: borrowed */
    size_t n_ops;            /* START */
    int was_refused;         /* START */
    void *cookie;            /* START */
    uint64_t tag;            /* REPLY */
    int rc;                  /* REPLY: of the call */
    Gabion__TxnReply *reply; /* REPLY: owned, or NULL */
    bool leads;              /* LEAD */
    struct txn_timer *timer; /* LATER: the caller's */
};

struct txn_shard {
    struct txn_runner *runner;           /* borrowed */
    struct shard *shard;                 /* borrowed */
    struct shared_leases *shared_leases; /* borrowed */
    struct txn_coordinator *coordinator; /* owned; the thread's, when it runs */
    txn_answer_cb *answer;
    LIST_ENTRY(txn_shard) link; /* in the runner's list */
    size_t n_calls;  /* under lock: the coordinator's calls in flight */
    bool is_removed; /* under lock: unlinked by the thread */
    bool is_gone;    /* under lock: nothing refers to it any more */
};

struct txn_runner {
    struct txn_runner_config config; /* map counted */
    struct rpc_queue *queue;         /* owned; when started */
    struct worker worker;
    uint16_t slot_shard[METADATA_SLOTS]; /* atomic: that of `map` */

    pthread_mutex_t lock;        /* guards what follows */
    pthread_cond_t idle;         /* a call has ended, or a shard is removed */
    STAILQ_HEAD(, event) events; /* owned, in order */
    struct cluster_map *map;     /* counted: the newest */
    struct leader_search leaders[SHARDS_MAX]; /* where the next call begins */

    /* Used by the worker only. */
    LIST_HEAD(, txn_shard) shards; /* borrowed */
    struct txn_timer *timers;      /* borrowed, by due_ms */
};

/* A call of a coordinator to the leader of a shard. */
struct call {
    struct txn_shard *shard; /* borrowed: the caller's */
    uint64_t tag;
    Gabion__TxnRequest *request; /* owned */
    unsigned attempts;           /* so far */
    struct leader_search search;
    struct rpc_call rpc;     /* to another node */
    struct txn_job job;      /* here */
    Gabion__TxnReply *reply; /* owned: of the job */
    struct txn_timer timer;  /* while that waits for recalls */
    uint64_t ticket;         /* for shared_leases_check() */
};

/* ------------------------------------------------------------------- events */

static void push(struct txn_runner *runner, const struct event *event)
{
    struct event *copy = malloc(sizeof *copy);

    /* A lost event would leave a request waiting forever. */
    assert(copy != nullptr);
    *copy = *event;
    LOCK_GUARD(&runner->lock);
    STAILQ_INSERT_TAIL(&runner->events, copy, link);
    worker_wake(&runner->worker);
}

void txn_shard_start(struct txn_shard *shard,
                     Gabion__Op **ops,
                     size_t n_ops,
                     int was_refused,
                     void *cookie)
{
    push(shard->runner, &(struct event){ .kind = EVENT_START,
                                         .shard = shard,
                                         .ops = ops,
                                         .n_ops = n_ops,
                                         .was_refused = was_refused,
                                         .cookie = cookie });
}

void txn_shard_lead(struct txn_shard *shard, bool leads)
{
    push(shard->runner,
         &(struct event){ .kind = EVENT_LEAD, .shard = shard, .leads = leads });
}

void txn_shard_wake(struct txn_shard *shard)
{
    push(shard->runner, &(struct event){ .kind = EVENT_WAKE, .shard = shard });
}

void txn_shard_schedule(struct txn_shard *shard,
                        struct txn_timer *timer,
                        int64_t delay_ms)
{
    timer->shard = shard;
    timer->due_ms = clock_mono_ms() + delay_ms;
    push(
        shard->runner,
        &(struct event){ .kind = EVENT_LATER, .shard = shard, .timer = timer });
}

/* -------------------------------------------------------------------- calls */

static void call_send(struct call *call);

/* Pass the result to the coordinator. Consumes the call and the reply. */
static void call_end(struct call *call, int rc, Gabion__TxnReply *reply)
{
    struct txn_shard *shard = call->shard;
    struct txn_runner *runner = shard->runner;

    push(runner, &(struct event){ .kind = EVENT_REPLY,
                                  .shard = shard,
                                  .tag = call->tag,
                                  .rc = rc,
                                  .reply = reply });
    gabion__txn_request__free_unpacked(call->request, nullptr);
    free(call);
    LOCK_GUARD(&runner->lock);
    shard->n_calls--;
    (void)pthread_cond_broadcast(&runner->idle);
}

/* The target is not the leader or is unreachable: try `leader`, or else the
 * next replica. Returns false once all have been tried; the coordinator then
 * retries later. */
static bool call_retry(struct call *call, uint32_t leader)
{
    struct txn_runner *runner = call->shard->runner;
    const struct cluster_shard *place;
    bool is_over;

    (void)pthread_mutex_lock(&runner->lock);
    place = &runner->map->shards[call->request->shard];
    (void)leader_search_advance(&call->search, place, leader);
    runner->leaders[call->request->shard] = call->search;
    is_over = call->attempts > place->n_replicas;
    (void)pthread_mutex_unlock(&runner->lock);
    if (is_over) {
        return false;
    }
    call_send(call);
    return true;
}

/* On the server's poller. */
static void call_done(struct rpc_call *rpc)
{
    struct call *call = CONTAINER_OF(rpc, struct call, rpc);
    Gabion__TxnReply *reply = nullptr;
    int rc = rpc->rc;
    bool is_lost = rc == -EHOSTUNREACH || rc == -ETIMEDOUT;
    uint32_t leader = 0;

    if (rc == 0) {
        reply = (Gabion__TxnReply *)rpc_call_take_reply(rpc);
        /* A node that has missed the upgrade rejects the requests that it does
         * not know, although it does not lead. */
        is_lost = reply->error == EREMCHG || reply->error == EINVAL;
        leader = reply->leader;
    }
    rpc_call_clear(rpc);
    if (is_lost) {
        if (reply != nullptr) {
            gabion__txn_reply__free_unpacked(reply, nullptr);
            reply = nullptr;
        }
        if (call_retry(call, leader)) {
            return;
        }
        rc = -EREMCHG;
    }
    call_end(call, rc, reply);
}

/* The node has left the cluster, so stop assuming that it is the leader. */
static void forget_leader(const struct call *call)
{
    struct txn_runner *runner = call->shard->runner;
    uint32_t *leader = &runner->leaders[call->request->shard].node;

    LOCK_GUARD(&runner->lock);
    if (*leader == call->search.node) {
        *leader = 0;
    }
}

static void call_send(struct call *call)
{
    struct txn_runner *runner = call->shard->runner;
    struct rpc_peer *peer =
        runner->config.peer(runner->config.context, call->search.node);
    int rc = -EHOSTUNREACH;

    call->attempts++;
    call->rpc = (struct rpc_call){
        RPC_CALL(rpc_meta_txn, call->request),
        .lane = RPC_CONTROL,
        .deadline_ms = clock_mono_ms() + CALL_MS,
        .done = call_done,
    };
    if (peer != nullptr) {
        rc = rpc_call_post(runner->queue, peer, &call->rpc);
    } else {
        forget_leader(call);
    }
    if (rc != 0) {
        call_end(call, rc, nullptr);
    }
}

/* Like a remote part, the coordinator's own counts as prepared only once the
 * shared leases on what it has locked have been released. A status waits for
 * those that a new leader recalls, which delay the replies to all sessions. */
static void end_when_recalled(struct txn_timer *timer)
{
    struct call *call = CONTAINER_OF(timer, struct call, timer);
    uint64_t session =
        call->reply->result != nullptr ? lease_rules_session(call->job.op) : 0;
    bool waits = session != 0 ||
                 call->request->body_case == GABION__TXN_REQUEST__BODY_STATUS;
    int rc = waits ? shared_leases_check(call->shard->shared_leases, session,
                                         &call->ticket)
                   : 0;

    if (rc == -EAGAIN) {
        txn_shard_schedule(call->shard, timer, RECALL_POLL_MS);
    } else {
        call->reply->error = rc != 0 ? -rc : call->reply->error;
        call_end(call, 0, call->reply);
    }
}

static void job_done(struct txn_job *job, const Gabion__TxnReply *reply)
{
    struct call *call = CONTAINER_OF(job, struct call, job);

    call->reply = wire_clone(&reply->base);
    if (call->reply == nullptr) {
        call_end(call, -ENOMEM, nullptr);
        return;
    }
    call->timer.run = end_when_recalled;
    end_when_recalled(&call->timer);
}

/* --------------------------------------------------- the coordinator's host */

/* A record may name a shard that was added after this node's newest map. */
static bool is_known(struct txn_runner *runner, uint32_t shard)
{
    LOCK_GUARD(&runner->lock);
    return shard < runner->map->n_shards;
}

static void host_call(void *context,
                      uint64_t tag,
                      uint32_t number,
                      const Gabion__TxnRequest *request)
{
    struct txn_shard *shard = context;
    struct txn_runner *runner = shard->runner;
    struct call *call =
        is_known(runner, number) ? calloc(1, sizeof *call) : nullptr;

    if (call == nullptr) {
        return; /* the coordinator calls again */
    }
    call->shard = shard;
    call->tag = tag;
    call->request = wire_clone(&request->base);
    if (call->request == nullptr) {
        free(call);
        return;
    }
    call->request->cluster = runner->config.map->id;
    call->request->shard = number;
    (void)pthread_mutex_lock(&runner->lock);
    shard->n_calls++;
    call->search = runner->leaders[number];
    (void)leader_search_node(&call->search, &runner->map->shards[number]);
    (void)pthread_mutex_unlock(&runner->lock);
    if (number == shard_number(shard->shard)) {
        call->job.message = call->request;
        call->job.done = job_done;
        txn_serve(shard->shard, &call->job);
        return;
    }
    call_send(call);
}

static void host_answer(void *context,
                        void *cookie,
                        int rc,
                        Gabion__OpResult *const *results,
                        size_t n)
{
    const struct txn_shard *shard = context;

    shard->answer(cookie, rc, results, n);
}

static int host_list(void *context, struct txn_records *ret_records)
{
    const struct txn_shard *shard = context;

    return SHARD_QUERY(shard->shard, meta_read_txns, ret_records);
}

static uint32_t host_shard_of(void *context, uint64_t ino)
{
    const struct txn_shard *shard = context;

    return __atomic_load_n(&shard->runner->slot_shard[ino_slot(ino)],
                           __ATOMIC_ACQUIRE);
}

static bool host_find_move(void *context, struct txn_move *ret_move)
{
    const struct txn_shard *shard = context;
    struct txn_runner *runner = shard->runner;
    bool is_found = false;

    LOCK_GUARD(&runner->lock);
    for (size_t i = 0; i < runner->map->n_moves; i++) {
        const struct cluster_move *move = &runner->map->moves[i];

        if (move->from == shard_number(shard->shard)) {
            *ret_move =
                (struct txn_move){ move->number, move->to, move->slots };
            is_found = true;
        }
    }
    return is_found;
}

static uint32_t host_round_trip_ms(void *context)
{
    const struct txn_shard *shard = context;

    return *rpc_client_round_trip(shard->runner->config.rpc);
}

static const struct txn_host host = { .call = host_call,
                                      .answer = host_answer,
                                      .list = host_list,
                                      .shard_of = host_shard_of,
                                      .find_move = host_find_move,
                                      .round_trip_ms = host_round_trip_ms };

/* -------------------------------------------------------------- the thread */

static void run_later(struct txn_timer **place)
{
    struct txn_timer *timer = *place;

    *place = timer->next;
    timer->run(timer);
}

static void do_start(const struct event *event)
{
    struct txn_shard *shard = event->shard;
    int rc =
        txn_coordinator_start(shard->coordinator, clock_mono_ms(), event->ops,
                              event->n_ops, event->was_refused, event->cookie);

    if (rc != 0) {
        shard->answer(event->cookie, rc, nullptr, 0);
    }
}

static void do_lead(const struct event *event)
{
    if (event->leads) {
        txn_coordinator_lead(event->shard->coordinator, clock_mono_ms());
    } else {
        txn_coordinator_resign(event->shard->coordinator);
    }
}

static void do_later(struct txn_runner *runner, struct txn_timer *timer)
{
    struct txn_timer **place = &runner->timers;

    while (*place != nullptr && (*place)->due_ms <= timer->due_ms) {
        place = &(*place)->next;
    }
    timer->next = *place;
    *place = timer;
}

/* Run the shard's timers now; with `is_woken`, only those that can be woken. */
static void run_laters(struct txn_runner *runner,
                       const struct txn_shard *shard,
                       bool is_woken)
{
    struct txn_timer **timer = &runner->timers;

    while (*timer != nullptr) {
        if ((*timer)->shard == shard && (!is_woken || (*timer)->is_woken)) {
            run_later(timer);
        } else {
            timer = &(*timer)->next;
        }
    }
}

static void set_and_signal(struct txn_runner *runner, bool *flag)
{
    LOCK_GUARD(&runner->lock);
    *flag = true;
    (void)pthread_cond_broadcast(&runner->idle);
}

static void do_remove(struct txn_runner *runner, struct txn_shard *shard)
{
    txn_coordinator_resign(shard->coordinator);
    run_laters(runner, shard, false);
    LIST_REMOVE(shard, link);
    set_and_signal(runner, &shard->is_removed);
}

static void do_event(struct txn_runner *runner, const struct event *event)
{
    switch (event->kind) {
    case EVENT_ADD:
        LIST_INSERT_HEAD(&runner->shards, event->shard, link);
        break;
    case EVENT_START:
        do_start(event);
        break;
    case EVENT_REPLY:
        txn_coordinator_reply(event->shard->coordinator, clock_mono_ms(),
                              event->tag, event->rc, event->reply);
        gabion__txn_reply__free_unpacked(event->reply, nullptr);
        break;
    case EVENT_LEAD:
        do_lead(event);
        break;
    case EVENT_LATER:
        do_later(runner, event->timer);
        break;
    case EVENT_WAKE:
        txn_coordinator_wake(event->shard->coordinator, clock_mono_ms());
        run_laters(runner, event->shard, true);
        break;
    case EVENT_REMOVE:
        do_remove(runner, event->shard);
        break;
    case EVENT_GONE:
        set_and_signal(runner, &event->shard->is_gone);
        break;
    }
}

/* Run the timers that are due. Returns the time of the next one. */
static int64_t do_timers(struct txn_runner *runner)
{
    int64_t now_ms = clock_mono_ms();
    int64_t next_ms = INT64_MAX;
    struct txn_shard *s;

    while (runner->timers != nullptr && runner->timers->due_ms <= now_ms) {
        run_later(&runner->timers);
    }
    if (runner->timers != nullptr) {
        next_ms = runner->timers->due_ms;
    }
    LIST_FOREACH (s, &runner->shards, link) {
        int64_t due_ms = txn_coordinator_due(s->coordinator);

        if (due_ms <= now_ms) {
            txn_coordinator_tick(s->coordinator, now_ms);
            due_ms = txn_coordinator_due(s->coordinator);
        }
        next_ms = due_ms < next_ms ? due_ms : next_ms;
    }
    return next_ms;
}

/* worker_step: handle the queued events, then the timers. */
static int64_t run(void *context)
{
    struct txn_runner *runner = context;
    struct event *event;
    int64_t next_ms;
    int64_t now_ms;

    (void)pthread_mutex_lock(&runner->lock);
    event = STAILQ_FIRST(&runner->events);
    STAILQ_INIT(&runner->events);
    (void)pthread_mutex_unlock(&runner->lock);
    while (event != nullptr) {
        struct event *next = STAILQ_NEXT(event, link);

        do_event(runner, event);
        free(event);
        event = next;
    }
    next_ms = do_timers(runner);
    now_ms = clock_mono_ms();
    return next_ms > now_ms ? next_ms - now_ms : 0;
}

/* --------------------------------------------------------------- lifecycle */

int txn_runner_new(const struct txn_runner_config *config,
                   struct txn_runner **ret_runner)
{
    struct txn_runner *runner = calloc(1, sizeof *runner);

    if (runner == nullptr) {
        return -ENOMEM;
    }
    runner->config = *config;
    runner->config.map = cluster_map_ref(config->map);
    STAILQ_INIT(&runner->events);
    (void)pthread_mutex_init(&runner->lock, nullptr);
    (void)pthread_cond_init(&runner->idle, nullptr);
    txn_runner_set_map(runner, config->map);
    *ret_runner = runner;
    return 0;
}

void txn_runner_set_map(struct txn_runner *runner, struct cluster_map *map)
{
    struct cluster_map *old;

    (void)pthread_mutex_lock(&runner->lock);
    old = runner->map;
    runner->map = cluster_map_ref(map);
    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        __atomic_store_n(&runner->slot_shard[slot], map->slot_shard[slot],
                         __ATOMIC_RELEASE);
    }
    (void)pthread_mutex_unlock(&runner->lock);
    cluster_map_unref(old);
}

void txn_runner_free(struct txn_runner *runner)
{
    if (runner == nullptr) {
        return;
    }
    assert(runner->queue == nullptr && LIST_EMPTY(&runner->shards));
    cluster_map_unref(runner->map);
    cluster_map_unref(runner->config.map);
    (void)pthread_cond_destroy(&runner->idle);
    (void)pthread_mutex_destroy(&runner->lock);
    free(runner);
}

int txn_runner_start(struct txn_runner *runner, struct rpc_server *server)
{
    int rc = rpc_server_queue(server, runner->config.rpc, &runner->queue);

    if (rc == 0) {
        rc = worker_start(&runner->worker, "txn_runner", run, runner, 0);
    }
    if (rc != 0 && runner->queue != nullptr) {
        rpc_queue_free(runner->queue);
        runner->queue = nullptr;
    }
    return rc;
}

void txn_runner_stop(struct txn_runner *runner)
{
    if (runner->queue == nullptr) {
        return;
    }
    worker_stop(&runner->worker);
    rpc_queue_free(runner->queue);
    runner->queue = nullptr;
}

int txn_runner_add(struct txn_runner *runner,
                   struct shard *shard,
                   struct shared_leases *shared_leases,
                   txn_answer_cb *answer,
                   struct txn_shard **ret_shard)
{
    struct txn_shard *added = calloc(1, sizeof *added);
    int rc = -ENOMEM;

    if (added != nullptr) {
        added->runner = runner;
        added->shard = shard;
        added->shared_leases = shared_leases;
        added->answer = answer;
        rc = txn_coordinator_new(shard_number(shard), &host, added,
                                 &added->coordinator);
    }
    if (rc != 0) {
        free(added);
        return rc;
    }
    push(runner, &(struct event){ .kind = EVENT_ADD, .shard = added });
    *ret_shard = added;
    return 0;
}

void txn_runner_remove(struct txn_shard *shard)
{
    struct txn_runner *runner = shard->runner;

    push(runner, &(struct event){ .kind = EVENT_REMOVE, .shard = shard });
    (void)pthread_mutex_lock(&runner->lock);
    while (!shard->is_removed || shard->n_calls > 0) {
        (void)pthread_cond_wait(&runner->idle, &runner->lock);
    }
    (void)pthread_mutex_unlock(&runner->lock);
    /* Replies to its last calls may still be queued. */
    push(runner, &(struct event){ .kind = EVENT_GONE, .shard = shard });
    (void)pthread_mutex_lock(&runner->lock);
    while (!shard->is_gone) {
        (void)pthread_cond_wait(&runner->idle, &runner->lock);
    }
    (void)pthread_mutex_unlock(&runner->lock);
    txn_coordinator_free(shard->coordinator);
    free(shard);
}

bool txn_shard_is_cross_shard(const struct txn_shard *shard,
                              Gabion__Op *const *ops,
                              size_t n_ops)
{
    return txn_coordinator_is_cross_shard(shard->coordinator, ops, n_ops);
}
