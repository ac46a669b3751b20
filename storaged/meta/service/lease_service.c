#include "storaged/meta/service/lease_service.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/hash_table.h"
#include "storaged/meta/shard/meta_reply.h"

/* How often held requests are checked for timeouts. */
#define TICK_MS 125

/* A held request. With a reply it waits for its session's debts, otherwise for
 * a recall. */
struct held {
    LIST_ENTRY(held) in_list;
    struct lease_service *service; /* borrowed */
    struct rpc_request *rpc;       /* owned */
    uint64_t session;
    ProtobufCMessage *reply; /* owned, or NULL */
    uint64_t ticket;         /* with a reply: for shared_leases_check() */
    struct shard_read read;  /* without: confirms the leadership */
    bool is_renewed;         /* then: by shared_leases_renew() */
    int64_t until_ms;        /* then: when it times out */
    struct hash_link link;   /* then: in lease_service.by_session */
};

LIST_HEAD(held_list, held);

struct lease_service {
    struct shard *shard;                 /* borrowed */
    struct shared_leases *shared_leases; /* borrowed */
    struct txn_shard *timer;             /* borrowed */
    pthread_mutex_t lock;     /* guards all below; before shared_leases' lock */
    struct held_list replies; /* owned */
    struct held_list renewals;    /* owned, at most one per session */
    struct hash_table by_session; /* borrowed: the renewals */
    struct txn_timer tick;
    bool is_ticking; /* the timer has `tick` */
};

/* ---------------------------------------------------------------- replying */

static void refuse(struct rpc_request *rpc,
                   const ProtobufCMessageDescriptor *type,
                   int rc)
{
    if (rc == -ESTALE) {
        meta_reply_error(rpc, type, ESTALE,
                         "the session is unknown to this shard's leader");
    } else { /* the client retries */
        meta_reply_not_leader(rpc, type, 0);
    }
}

/* `rc`: of shared_leases_check() */
static void send_reply(struct rpc_request *rpc,
                       const ProtobufCMessage *reply,
                       int rc)
{
    if (rc == 0) {
        rpc_reply(rpc, reply, NULL, 0, 0);
    } else {
        refuse(rpc, reply->descriptor, rc);
    }
}

static bool try_reply(struct held *held)
{
    int rc = shared_leases_check(held->service->shared_leases, held->session,
                                 &held->ticket);

    if (rc != -EAGAIN) {
        send_reply(held->rpc, held->reply, rc);
        protobuf_c_message_free_unpacked(held->reply, NULL);
    }
    return rc != -EAGAIN;
}

static bool try_renewal(const struct held *held)
{
    Gabion__RenewSharesReply reply;
    struct shared_leases_recalled recalled;
    int rc = shared_leases_list_recalled(held->service->shared_leases,
                                         held->session, &recalled);

    if (rc != 0) {
        refuse(held->rpc, &gabion__renew_shares_reply__descriptor, rc);
        return true;
    }
    if (!recalled.is_all && recalled.n_inos == 0 &&
        clock_mono_ms() < held->until_ms) {
        return false;
    }
    gabion__renew_shares_reply__init(&reply);
    reply.number = recalled.number;
    reply.is_all = recalled.is_all;
    reply.ino = recalled.inos;
    reply.n_ino = recalled.n_inos;
    reply.is_renewed = held->is_renewed;
    rpc_reply(held->rpc, &reply.base, NULL, 0, 0);
    return true;
}

/* Reply to the request and free it, if it is due. Sending does not block. */
static void try_held_locked(struct held *held)
{
    bool is_renewal = held->reply == NULL;

    if (is_renewal ? try_renewal(held) : try_reply(held)) {
        if (is_renewal) {
            hash_table_remove(&held->service->by_session, &held->link);
        }
        LIST_REMOVE(held, in_list);
        free(held);
    }
}

static void try_all_locked(struct held_list *list)
{
    struct held *next = LIST_FIRST(list);

    while (next != NULL) {
        struct held *held = next;

        next = LIST_NEXT(held, in_list);
        try_held_locked(held);
    }
}

static struct held *find_renewal_locked(const struct lease_service *service,
                                        uint64_t session)
{
    return HASH_ENTRY(hash_table_find(&service->by_session, hash_u64(session)),
                      struct held, link);
}

/* Runs after each commit, so it visits only the renewals that have news. */
static void flush_locked(struct lease_service *service)
{
    uint64_t session;
    int rc;

    while ((rc = shared_leases_take_news(service->shared_leases, &session)) ==
           0) {
        struct held *held = find_renewal_locked(service, session);

        if (held != NULL) {
            try_held_locked(held);
        }
    }
    if (rc == -EREMCHG) {
        try_all_locked(&service->renewals);
    }
    try_all_locked(&service->replies);
}

static void keep_ticking_locked(struct lease_service *service)
{
    if (!service->is_ticking &&
        (!LIST_EMPTY(&service->replies) || !LIST_EMPTY(&service->renewals))) {
        service->is_ticking = true;
        txn_shard_schedule(service->timer, &service->tick, TICK_MS);
    }
}

void lease_service_flush(struct lease_service *service)
{
    (void)pthread_mutex_lock(&service->lock);
    flush_locked(service);
    (void)pthread_mutex_unlock(&service->lock);
}

static void tick(struct txn_timer *later)
{
    struct lease_service *service =
        CONTAINER_OF(later, struct lease_service, tick);

    (void)pthread_mutex_lock(&service->lock);
    service->is_ticking = false;
    try_all_locked(&service->renewals);
    flush_locked(service);
    keep_ticking_locked(service);
    (void)pthread_mutex_unlock(&service->lock);
}

/* ----------------------------------------------------------------- holding */

/* A session has one RenewShares request waiting; a new one ends the previous
 * one. */
static void add_renewal_locked(struct lease_service *service, struct held *held)
{
    struct held *previous = find_renewal_locked(service, held->session);

    if (previous != NULL) {
        previous->until_ms = 0;
        try_held_locked(previous);
    }
    hash_table_insert(&service->by_session, &held->link,
                      hash_u64(held->session));
    LIST_INSERT_HEAD(&service->renewals, held, in_list);
}

static void hold(struct held *held)
{
    struct lease_service *service = held->service;

    (void)pthread_mutex_lock(&service->lock);
    if (held->reply != NULL) {
        LIST_INSERT_HEAD(&service->replies, held, in_list);
    } else {
        add_renewal_locked(service, held);
    }
    try_held_locked(held);
    keep_ticking_locked(service);
    (void)pthread_mutex_unlock(&service->lock);
}

void lease_service_reply(struct lease_service *service,
                         uint64_t session,
                         struct rpc_request *rpc,
                         const ProtobufCMessage *reply)
{
    uint64_t ticket = 0;
    int rc = session != 0
                 ? shared_leases_check(service->shared_leases, session, &ticket)
                 : 0;
    struct held *held = rc == -EAGAIN ? malloc(sizeof *held) : NULL;
    ProtobufCMessage *copy = held != NULL ? meta_reply_copy(reply) : NULL;

    if (copy == NULL) {
        free(held);
        send_reply(rpc, reply, rc);
        return;
    }
    *held = (struct held){ .service = service,
                           .rpc = rpc,
                           .session = session,
                           .reply = copy,
                           .ticket = ticket };
    hold(held);
}

/* A deposed leader must not renew leases, because its successor waits for only
 * one lease term. */
static void renew_if_leading(struct shard_read *read, int rc)
{
    struct held *held = CONTAINER_OF(read, struct held, read);

    if (rc != 0) {
        refuse(held->rpc, &gabion__renew_shares_reply__descriptor, rc);
        free(held);
        return;
    }
    held->is_renewed =
        shared_leases_renew(held->service->shared_leases, held->session);
    hold(held);
}

void lease_service_renew(struct lease_service *service, struct rpc_request *rpc)
{
    const Gabion__RenewSharesRequest *request =
        (const Gabion__RenewSharesRequest *)rpc_request_message(rpc);
    uint32_t wait_ms = request->wait_ms < SHARED_LEASE_TERM_MS
                           ? request->wait_ms
                           : SHARED_LEASE_TERM_MS;
    struct held *held = malloc(sizeof *held);

    shared_leases_acknowledge(service->shared_leases, request->session,
                              request->acked);
    lease_service_flush(service);
    if (held == NULL) {
        refuse(rpc, &gabion__renew_shares_reply__descriptor, -ENOMEM);
        return;
    }
    *held = (struct held){ .service = service,
                           .rpc = rpc,
                           .session = request->session,
                           .read.ready = renew_if_leading,
                           .until_ms = clock_mono_ms() + wait_ms };
    shard_read(service->shard, &held->read);
}

/* --------------------------------------------------------------- lifecycle */

int lease_service_new(struct shard *shard,
                      struct shared_leases *shared_leases,
                      struct lease_service **ret_service)
{
    struct lease_service *service = calloc(1, sizeof *service);

    if (service == NULL) {
        return -ENOMEM;
    }
    service->shard = shard;
    service->shared_leases = shared_leases;
    service->tick.run = tick;
    (void)pthread_mutex_init(&service->lock, NULL);
    *ret_service = service;
    return 0;
}

void lease_service_set_timer(struct lease_service *service,
                             struct txn_shard *timer)
{
    service->timer = timer;
}

void lease_service_free(struct lease_service *service)
{
    if (service != NULL) {
        hash_table_close(&service->by_session);
        (void)pthread_mutex_destroy(&service->lock);
        free(service);
    }
}
