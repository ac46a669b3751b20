#include "storaged/access/throttle.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "common/token_bucket.h"
#include "storaged/access/call_cost.h"

constexpr int MS_NS = 1000000;

/* The rate limit state of one client. */
struct account {
    struct hash_link link; /* by client id */
    struct token_bucket buckets[N_CALL_KINDS];
    unsigned n_held;
};

struct held {
    struct throttle_call call;
    struct account *account; /* borrowed */
    int64_t due_ms;
    struct held *next;
};

struct throttle {
    struct worker worker;       /* serves the delayed calls */
    pthread_mutex_t lock;       /* guards what follows */
    struct hash_table accounts; /* owns its entries */
    struct held *held;          /* owned, by due_ms */
    unsigned n_held;
    bool is_stopped;
};

/* An account whose buckets are full equals a new one. */
static bool is_idle(const struct account *account, int64_t now_ns)
{
    bool is_full = true;

    for (size_t i = 0; i < N_CALL_KINDS; i++) {
        is_full = is_full && account->buckets[i].ops_full_ns <= now_ns &&
                  account->buckets[i].bytes_full_ns <= now_ns;
    }
    return is_full && account->n_held == 0;
}

/* Free the idle accounts, once most must be those of removed clients. */
static void prune_locked(struct throttle *throttle)
{
    int64_t now_ns = clock_mono_ns();

    if (throttle->accounts.n_entries < 2 * (size_t)MAP_CLIENTS_MAX) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &throttle->accounts) {
        struct account *account = HASH_ENTRY(link, struct account, link);

        if (is_idle(account, now_ns)) {
            hash_table_remove(&throttle->accounts, link);
            free(account);
        }
    }
}

/* Find or create the client's account. Returns NULL when out of memory. */
static struct account *find_account_locked(struct throttle *throttle,
                                           uint64_t client)
{
    uint64_t hash = hash_u64(client);
    struct account *account = HASH_ENTRY(
        hash_table_find(&throttle->accounts, hash), struct account, link);

    if (account == nullptr) {
        prune_locked(throttle);
        account = calloc(1, sizeof *account);
        if (account != nullptr) {
            hash_table_insert(&throttle->accounts, &account->link, hash);
        }
    }
    return account;
}

/* Errors: -EAGAIN too many are held; -ENOMEM */
static int hold_locked(struct throttle *throttle,
                       struct account *account,
                       const struct throttle_call *call,
                       int64_t due_ms)
{
    struct held **link = &throttle->held;
    struct held *held;

    if (account->n_held >= THROTTLE_CLIENT_MAX ||
        throttle->n_held >= THROTTLE_HELD_MAX) {
        return -EAGAIN;
    }
    held = malloc(sizeof *held);
    if (held == nullptr) {
        return -ENOMEM;
    }
    while (*link != nullptr && (*link)->due_ms <= due_ms) {
        link = &(*link)->next;
    }
    *held = (struct held){ *call, account, due_ms, *link };
    *link = held;
    account->n_held++;
    throttle->n_held++;
    return 0;
}

/* Charge the call's cost, unless the call is rejected. `*ret_is_held` means
 * that it was queued to be served later. Errors: as hold_locked() */
static int charge_locked(struct throttle *throttle,
                         const struct throttle_call *call,
                         const struct call_cost *cost,
                         bool *ret_is_held)
{
    int64_t now_ns = clock_mono_ns();
    struct account *account = find_account_locked(throttle, call->client);
    int64_t wait_ms_max =
        cost->kind == CALL_WRITE ? THROTTLE_WRITE_MS : THROTTLE_MS;
    const struct token_count limits = { call->limits.ops, call->limits.bytes };
    const struct token_count tokens = { cost->ops, cost->bytes };
    struct token_bucket *token_bucket;
    int64_t wait_ns;
    int rc = 0;

    if (account == nullptr) {
        return -ENOMEM;
    }
    token_bucket = &account->buckets[cost->kind];
    wait_ns = token_bucket_wait_ns(token_bucket, &tokens, now_ns);
    if (wait_ns > wait_ms_max * MS_NS) {
        return -EAGAIN;
    }
    if (wait_ns > 0) {
        rc = hold_locked(throttle, account, call,
                         (now_ns + wait_ns) / MS_NS + 1);
        *ret_is_held = rc == 0;
    }
    if (rc == 0) {
        token_bucket_take(token_bucket, &limits, &tokens, now_ns);
    }
    return rc;
}

void throttle_submit(struct throttle *throttle,
                     const struct throttle_call *call)
{
    struct call_cost cost = { .ops = 0 };
    bool is_held = false;
    int rc = 0;

    if (call->limits.ops != 0 || call->limits.bytes != 0) {
        cost = call_cost_of(rpc_request_method(call->request),
                            rpc_request_message(call->request),
                            rpc_request_payload_size(call->request), call->k);
    }
    if (cost.ops != 0) {
        (void)pthread_mutex_lock(&throttle->lock);
        rc = throttle->is_stopped
                 ? 0
                 : charge_locked(throttle, call, &cost, &is_held);
        (void)pthread_mutex_unlock(&throttle->lock);
    }
    if (is_held) {
        worker_wake(&throttle->worker);
    } else if (rc != 0) {
        rpc_reject(call->request, rc, "the client's rate limit is exceeded");
    } else {
        call->handler(call->request, call->context);
    }
}

/* Dequeue the next call that is due; the caller owns it. If none is due, return
 * NULL and set `*ret_wait_ms` to the time until the next one, or to -1. */
static struct held *take_due(struct throttle *throttle, int64_t *ret_wait_ms)
{
    struct held *first;

    LOCK_GUARD(&throttle->lock);
    first = throttle->held;
    *ret_wait_ms = first != nullptr ? first->due_ms - clock_mono_ms() : -1;
    if (*ret_wait_ms > 0 && !throttle->is_stopped) {
        first = nullptr;
    }
    if (first != nullptr) {
        throttle->held = first->next;
        throttle->n_held--;
        first->account->n_held--;
    }
    return first;
}

/* worker_step */
static int64_t serve_due(void *context)
{
    struct throttle *throttle = context;
    struct held *held;
    int64_t wait_ms;

    while ((held = take_due(throttle, &wait_ms)) != nullptr) {
        held->call.handler(held->call.request, held->call.context);
        free(held);
    }
    return wait_ms;
}

int throttle_new(struct throttle **ret_throttle)
{
    struct throttle *throttle = calloc(1, sizeof *throttle);

    if (throttle == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&throttle->lock, nullptr);
    *ret_throttle = throttle;
    return 0;
}

int throttle_start(struct throttle *throttle)
{
    return worker_start_shared(&throttle->worker, "throttle", serve_due,
                               throttle, 0);
}

void throttle_stop(struct throttle *throttle)
{
    (void)pthread_mutex_lock(&throttle->lock);
    throttle->is_stopped = true;
    (void)pthread_mutex_unlock(&throttle->lock);
    worker_stop(&throttle->worker);
    (void)serve_due(throttle);
}

void throttle_free(struct throttle *throttle)
{
    if (throttle == nullptr) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &throttle->accounts) {
        free(HASH_ENTRY(link, struct account, link));
    }
    hash_table_close(&throttle->accounts);
    (void)pthread_mutex_destroy(&throttle->lock);
    free(throttle);
}
