#include "storaged/access/throttle.h"

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/thread/keeper.h"
#include "storaged/access/allowance.h"

#define MS_NS 1000000

/* A client that has called a moment ago. */
struct account {
    uint64_t client;
    struct allowance allowances[N_CALL_KINDS];
    unsigned n_held;
    struct account *next;
};

struct held {
    struct throttle_call call;
    struct account *account; /* borrowed */
    int64_t due_ms;
    struct held *next;
};

struct throttle {
    struct keeper *keeper;    /* owned: serves what has been held */
    pthread_mutex_t lock;     /* guards what follows */
    struct account *accounts; /* owned */
    struct held *held;        /* owned, by due_ms */
    unsigned n_held;
    bool is_over;
};

/* Whether there is nothing to remember of the client. */
static bool is_idle(const struct account *account, int64_t now_ns)
{
    bool is_idle = account->n_held == 0;

    for (size_t i = 0; i < N_CALL_KINDS; i++) {
        is_idle = is_idle && allowance_is_full(&account->allowances[i], now_ns);
    }
    return is_idle;
}

/* Forgets others that are idle on the way. NULL when out of memory.
 */
static struct account *find_account_locked(struct throttle *throttle,
                                           uint64_t client,
                                           int64_t now_ns)
{
    struct account **link = &throttle->accounts;

    while (*link != NULL && (*link)->client != client) {
        struct account *account = *link;

        if (is_idle(account, now_ns)) {
            *link = account->next;
            free(account);
        } else {
            link = &account->next;
        }
    }
    if (*link == NULL) {
        *link = calloc(1, sizeof **link);
    }
    if (*link != NULL) {
        (*link)->client = client;
    }
    return *link;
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
    if (held == NULL) {
        return -ENOMEM;
    }
    while (*link != NULL && (*link)->due_ms <= due_ms) {
        link = &(*link)->next;
    }
    *held = (struct held){ *call, account, due_ms, *link };
    *link = held;
    account->n_held++;
    throttle->n_held++;
    return 0;
}

/* Take the call's price, if it is not refused. `*ret_is_held`: it is served
 * later. Errors: as hold_locked() */
static int charge_locked(struct throttle *throttle,
                         const struct throttle_call *call,
                         const struct call_price *price,
                         bool *ret_is_held)
{
    int64_t now_ns = clock_mono_ns();
    struct account *account =
        find_account_locked(throttle, call->client, now_ns);
    int64_t wait_ms_max =
        price->kind == CALL_WRITE ? THROTTLE_WRITE_MS : THROTTLE_MS;
    struct allowance *allowance;
    int64_t wait_ns;
    int rc = 0;

    if (account == NULL) {
        return -ENOMEM;
    }
    allowance = &account->allowances[price->kind];
    wait_ns = allowance_wait_ns(allowance, price, now_ns);
    if (wait_ns > wait_ms_max * MS_NS) {
        return -EAGAIN;
    }
    if (wait_ns > 0) {
        rc = hold_locked(throttle, account, call,
                         (now_ns + wait_ns) / MS_NS + 1);
        *ret_is_held = rc == 0;
    }
    if (rc == 0) {
        allowance_take(allowance, &call->limits, price, now_ns);
    }
    return rc;
}

void throttle_pass(struct throttle *throttle, const struct throttle_call *call)
{
    struct call_price price = { .ops = 0 };
    bool is_held = false;
    int rc = 0;

    if (call->limits.ops != 0 || call->limits.bytes != 0) {
        price = call_price_of(rpc_request_message(call->request),
                              rpc_request_payload_size(call->request), call->k);
    }
    if (price.ops != 0) {
        (void)pthread_mutex_lock(&throttle->lock);
        rc = throttle->is_over
                 ? 0
                 : charge_locked(throttle, call, &price, &is_held);
        (void)pthread_mutex_unlock(&throttle->lock);
    }
    if (is_held) {
        keeper_wake(throttle->keeper);
    } else if (rc != 0) {
        rpc_refuse(call->request, rc, "beyond the limits of this client");
    } else {
        call->handler(call->request, call->context);
    }
}

/* The next one that is due, owned by the caller; NULL: none is, and
 * `*ret_wait_ms` tells when one will be, or -1. */
static struct held *take_due(struct throttle *throttle, int64_t *ret_wait_ms)
{
    struct held *first;

    (void)pthread_mutex_lock(&throttle->lock);
    first = throttle->held;
    *ret_wait_ms = first != NULL ? first->due_ms - clock_mono_ms() : -1;
    if (*ret_wait_ms > 0 && !throttle->is_over) {
        first = NULL;
    }
    if (first != NULL) {
        throttle->held = first->next;
        throttle->n_held--;
        first->account->n_held--;
    }
    (void)pthread_mutex_unlock(&throttle->lock);
    return first;
}

/* keeper_step */
static int64_t serve_due(void *context)
{
    struct throttle *throttle = context;
    struct held *held;
    int64_t wait_ms;

    while ((held = take_due(throttle, &wait_ms)) != NULL) {
        held->call.handler(held->call.request, held->call.context);
        free(held);
    }
    return wait_ms;
}

int throttle_new(struct throttle **ret_throttle)
{
    struct throttle *throttle = calloc(1, sizeof *throttle);
    int rc;

    if (throttle == NULL) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&throttle->lock, NULL);
    rc = keeper_new(serve_due, throttle, 0, &throttle->keeper);
    if (rc != 0) {
        throttle_free(throttle);
        return rc;
    }
    *ret_throttle = throttle;
    return 0;
}

int throttle_start(struct throttle *throttle)
{
    return keeper_start(throttle->keeper);
}

void throttle_stop(struct throttle *throttle)
{
    (void)pthread_mutex_lock(&throttle->lock);
    throttle->is_over = true;
    (void)pthread_mutex_unlock(&throttle->lock);
    keeper_stop(throttle->keeper);
    (void)serve_due(throttle);
}

void throttle_free(struct throttle *throttle)
{
    if (throttle == NULL) {
        return;
    }
    while (throttle->accounts != NULL) {
        struct account *account = throttle->accounts;

        throttle->accounts = account->next;
        free(account);
    }
    keeper_free(throttle->keeper);
    (void)pthread_mutex_destroy(&throttle->lock);
    free(throttle);
}
