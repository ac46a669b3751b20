#include "storaged/meta/service/lease_service.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/thread/lock_guard.h"
#include "proto/wire.h"
#include "storaged/meta/service/lease_service_impl.h"
#include "storaged/meta/session/running_programs.h"
#include "storaged/meta/session/session_dormancy.h"
#include "storaged/meta/shard/meta_reply.h"

/* How often held requests are checked for timeouts. */
constexpr int TICK_MS = 125;

/* A reply that is held until its session's waits have ended. */
struct held_reply {
    LIST_ENTRY(held_reply) link;
    struct rpc_request *rpc; /* owned */
    ProtobufCMessage *reply; /* owned */
    uint64_t session;
    uint64_t ticket; /* for shared_leases_check() */
};

/* A RenewShares request that waits for the check of the leadership. */
struct renewal {
    struct shard_read read;
    struct lease_service *service; /* borrowed */
    struct rpc_request *rpc;       /* owned */
    uint64_t session;
    int64_t until_ms;
};

/* ------------------------------------------------------------ shared leases */

/* The request, if it is a session's query for running programs; or NULL. */
static const Gabion__GetAttrRequest *program_query(
    const struct rpc_request *rpc)
{
    const ProtobufCMessage *message = rpc_request_message(rpc);
    const Gabion__GetAttrRequest *request = (const void *)message;

    return message->descriptor == &gabion__get_attr_request__descriptor &&
                   request->finds_programs && request->session != 0
               ? request
               : nullptr;
}

/* `rc`: of shared_leases_check() */
static void send_reply(const struct lease_service *service,
                       struct rpc_request *rpc,
                       const ProtobufCMessage *reply,
                       int rc)
{
    const Gabion__GetAttrRequest *query = program_query(rpc);

    if (rc != 0) {
        recall_channel_refuse(rpc, rc);
    } else if (query != nullptr) {
        Gabion__AttrReply completed = *(const Gabion__AttrReply *)reply;

        running_programs_find(service->source.shared_leases, query, &completed);
        rpc_reply(rpc, &completed.base, nullptr, 0, 0);
    } else {
        rpc_reply(rpc, reply, nullptr, 0, 0);
    }
}

/* Send the reply and free it, if it is due. Sending does not block. */
static void try_reply_locked(struct lease_service *service,
                             struct held_reply *held)
{
    int rc = shared_leases_check(service->source.shared_leases, held->session,
                                 &held->ticket);

    if (rc != -EAGAIN) {
        send_reply(service, held->rpc, held->reply, rc);
        protobuf_c_message_free_unpacked(held->reply, nullptr);
        LIST_REMOVE(held, link);
        free(held);
    }
}

/* Runs after each commit, so it visits only the channels that have news. */
static void flush_locked(struct lease_service *service)
{
    struct held_reply *next = LIST_FIRST(&service->replies);
    uint64_t session;

    while (shared_leases_take_news(service->source.shared_leases, &session) ==
           0) {
        recall_channel_notify(&service->source, session);
    }
    while (next != nullptr) {
        struct held_reply *held = next;

        next = LIST_NEXT(held, link);
        try_reply_locked(service, held);
    }
}

static void flush(struct lease_service *service)
{
    LOCK_GUARD(&service->lock);
    flush_locked(service);
}

static void keep_ticking_locked(struct lease_service *service)
{
    if (!service->is_ticking && (recall_channel_expire(&service->source) ||
                                 !LIST_EMPTY(&service->replies))) {
        service->is_ticking = true;
        txn_shard_schedule(service->timer, &service->tick, TICK_MS);
    }
}

static void tick(struct txn_timer *timer)
{
    struct lease_service *service =
        CONTAINER_OF(timer, struct lease_service, tick);

    LOCK_GUARD(&service->lock);
    service->is_ticking = false;
    flush_locked(service);
    keep_ticking_locked(service);
}

static void reply_after_waits(struct lease_service *service,
                              uint64_t session,
                              struct rpc_request *rpc,
                              const ProtobufCMessage *reply)
{
    uint64_t ticket = 0;
    int rc = session != 0 ? shared_leases_check(service->source.shared_leases,
                                                session, &ticket)
                          : 0;
    struct held_reply *held = rc == -EAGAIN ? malloc(sizeof *held) : nullptr;
    ProtobufCMessage *copy = held != nullptr ? wire_clone(reply) : nullptr;

    if (copy == nullptr) {
        free(held);
        send_reply(service, rpc, reply, rc);
        return;
    }
    *held = (struct held_reply){
        .rpc = rpc, .session = session, .reply = copy, .ticket = ticket
    };
    LOCK_GUARD(&service->lock);
    LIST_INSERT_HEAD(&service->replies, held, link);
    try_reply_locked(service, held);
    keep_ticking_locked(service);
}

void lease_service_reply(struct lease_service *service,
                         uint64_t session,
                         struct rpc_request *rpc,
                         const ProtobufCMessage *reply)
{
    const Gabion__GetAttrRequest *query = program_query(rpc);

    if (query != nullptr) {
        running_programs_poll(service->source.shared_leases, query);
        flush(service);
    }
    reply_after_waits(service, session, rpc, reply);
}

/* A deposed leader must not renew leases, because its successor waits for only
 * one lease term. */
static void renew_if_leading(struct shard_read *read, int rc)
{
    struct renewal *renewal = CONTAINER_OF(read, struct renewal, read);
    struct lease_service *service = renewal->service;

    (void)pthread_mutex_lock(&service->lock);
    if (rc != 0 || !service->is_leading) {
        recall_channel_refuse(renewal->rpc, rc);
    } else {
        recall_channel_hold(&service->source, renewal->rpc,
                            shared_leases_renew(service->source.shared_leases,
                                                renewal->session),
                            renewal->until_ms);
        keep_ticking_locked(service);
    }
    (void)pthread_mutex_unlock(&service->lock);
    free(renewal);
}

void lease_service_renew(struct lease_service *service, struct rpc_request *rpc)
{
    const Gabion__RenewSharesRequest *request =
        (const Gabion__RenewSharesRequest *)rpc_request_message(rpc);
    struct renewal *renewal = malloc(sizeof *renewal);

    running_programs_report(service->source.shared_leases, request);
    shared_leases_acknowledge(service->source.shared_leases, request->session,
                              request->acked);
    flush(service);
    if (renewal == nullptr) {
        recall_channel_refuse(rpc, -ENOMEM);
        return;
    }
    *renewal = (struct renewal){
        .read.ready = renew_if_leading,
        .service = service,
        .rpc = rpc,
        .session = request->session,
        .until_ms =
            clock_mono_ms() + MIN(request->wait_ms, SHARED_LEASE_TERM_MS),
    };
    shard_read(service->shard, &renewal->read);
}

/* --------------------------------------------------------- exclusive leases */

void lease_service_notify(struct lease_service *service, uint64_t session)
{
    if (lease_queue_has_recalls(service->source.queue, session)) {
        recall_channel_notify(&service->source, session);
    }
}

bool lease_service_claim(struct lease_service *service, uint64_t holder)
{
    return sessions_claim(service->sessions, holder);
}

void lease_service_block(struct lease_service *service,
                         const struct meta_lease_conflict *conflict)
{
    lease_queue_block(service->source.queue, conflict);
    if (!conflict->can_wait) {
        (void)sessions_claim(service->sessions, conflict->holder);
    }
    lease_service_notify(service, conflict->holder);
}

int lease_service_await_turn(struct lease_service *service,
                             const Gabion__GetAttrRequest *request,
                             uint64_t holder,
                             int64_t *pause_ms)
{
    int rc = lease_queue_await_turn(service->source.queue, request->ino,
                                    request->session, holder, pause_ms);

    (void)sessions_claim(service->sessions, holder);
    lease_service_notify(service, holder);
    return rc;
}

struct lease_queue *lease_service_queue(struct lease_service *service)
{
    return service->source.queue;
}

/* ---------------------------------------------------------------- lifecycle */

void lease_service_applied(struct lease_service *service,
                           const Gabion__Batch *batch)
{
    bool has_new_turn = false;

    shared_leases_commit(service->source.shared_leases);
    for (size_t i = 0; i < batch->n_op; i++) {
        has_new_turn |=
            lease_queue_applied(service->source.queue, batch->op[i]);
    }
    flush(service);
    if (has_new_turn) {
        txn_shard_wake(service->timer);
    }
}

void lease_service_lead(struct lease_service *service, bool leads)
{
    LOCK_GUARD(&service->lock);
    if (!leads) {
        shared_leases_resign(service->source.shared_leases);
    }
    lease_queue_lead(service->source.queue, leads);
    if (service->is_leading && !leads) {
        recall_channel_notify_all(&service->source);
    }
    service->is_leading = leads;
    flush_locked(service);
}

int lease_service_new(struct shard *shard,
                      struct sessions *sessions,
                      struct shared_leases *shared_leases,
                      struct recall_channels *channels,
                      struct lease_service **ret_service)
{
    struct lease_service *service = calloc(1, sizeof *service);

    if (service == nullptr ||
        lease_queue_new(clock_mono_ms, &service->source.queue) != 0) {
        free(service);
        return -ENOMEM;
    }
    service->shard = shard;
    service->sessions = sessions;
    service->source.channels = channels;
    service->source.shard = shard_number(shard);
    service->source.shared_leases = shared_leases;
    service->tick.run = tick;
    (void)pthread_mutex_init(&service->lock, nullptr);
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
    if (service != nullptr) {
        assert(LIST_EMPTY(&service->source.held) &&
               LIST_EMPTY(&service->replies));
        lease_queue_free(service->source.queue);
        (void)pthread_mutex_destroy(&service->lock);
        free(service);
    }
}
