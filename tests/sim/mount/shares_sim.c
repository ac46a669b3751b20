#include "tests/sim/mount/shares_sim.h"

#include <assert.h>
#include <errno.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "proto/wire.h"
#include "storaged/meta/session/lease_rules.h"
#include "storaged/meta/shard/meta_reply.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#define LOOK_MS 20

static struct shared_leases *shared_leases[SHARDS_SIM_MAX];
static struct lease_queue *queues[SHARDS_SIM_MAX];
static uint32_t n_shares;

static struct shared_leases *of_inode(uint64_t ino)
{
    return shared_leases[ino_slot(ino) % n_shares];
}

static void op_reads(void *context, const Gabion__Op *op, uint64_t ino)
{
    (void)context;
    lease_rules_observer(NULL).reads(of_inode(ino), op, ino);
}

static void op_changes(void *context, const Gabion__Op *op, uint64_t ino)
{
    (void)context;
    lease_rules_observer(NULL).changes(of_inode(ino), op, ino);
}

static void op_is_done(void *context,
                       const Gabion__Op *op,
                       Gabion__OpResult *result)
{
    (void)context;
    for (uint32_t i = 0;
         op->body_case == GABION__OP__BODY_CLOSE_SESSION && i < n_shares; i++) {
        shared_leases_close(shared_leases[i], op->session);
    }
    for (size_t i = 0; i < result->n_attr; i++) {
        Gabion__OpResult part = { .attr = &result->attr[i], .n_attr = 1 };

        lease_rules_observer(NULL).is_done(of_inode(result->attr[i]->ino), op,
                                           &part);
    }
}

void shares_sim_open(struct meta_db *db, uint32_t n_shards)
{
    n_shares = n_shards;
    for (uint32_t i = 0; i < n_shares; i++) {
        int rc = shared_leases_new(clock_mono_ms, &shared_leases[i]);

        rc = rc != 0 ? rc : shared_leases_lead(shared_leases[i], 1, NULL, 0);
        rc = rc != 0 ? rc : lease_queue_new(clock_mono_ms, &queues[i]);
        assert(rc == 0);
        lease_queue_lead(queues[i], true);
    }
    meta_db_observe(db, &(struct meta_observer){ .reads = op_reads,
                                                 .changes = op_changes,
                                                 .is_done = op_is_done });
}

void shares_sim_close(void)
{
    for (uint32_t i = 0; i < n_shares; i++) {
        shared_leases_free(shared_leases[i]);
        lease_queue_free(queues[i]);
    }
}

struct shared_leases *shares_sim_of(uint32_t shard)
{
    return shared_leases[shard];
}

struct lease_queue *shares_sim_queue(uint32_t shard)
{
    return queues[shard];
}

void shares_sim_commit(const Gabion__Op *op)
{
    for (uint32_t i = 0; i < n_shares; i++) {
        shared_leases_commit(shared_leases[i]);
        (void)lease_queue_applied(queues[i], op);
    }
}

/* Who applies an op must find their locks free: it cannot wait. */
int shares_sim_await(uint32_t shard, uint64_t session)
{
    uint64_t ticket = 0;

    for (;;) {
        int rc;

        thread_sim_stay(true);
        rc = shared_leases_check(shared_leases[shard], session, &ticket);
        thread_sim_stay(false);
        if (rc != -EAGAIN) {
            return rc;
        }
        thread_sim_sleep_ms(LOOK_MS);
    }
}

int shares_sim_renew(const Gabion__RenewSharesRequest *request,
                     ProtobufCMessage **ret_reply)
{
    struct shared_leases *own = shared_leases[request->shard];
    int64_t until_ms = clock_mono_ms() + request->wait_ms;
    Gabion__RenewSharesReply reply;
    struct shared_leases_recalled recalled;
    struct lease_recalls exclusive;
    int rc;

    gabion__renew_shares_reply__init(&reply);
    thread_sim_stay(true);
    shared_leases_acknowledge(own, request->session, request->acked);
    reply.is_renewed = shared_leases_renew(own, request->session);
    while ((rc = shared_leases_list_recalled(own, request->session,
                                             &recalled)) == 0 &&
           !recalled.is_all && recalled.n_inos == 0 &&
           !lease_queue_has_recalls(queues[request->shard], request->session) &&
           clock_mono_ms() < until_ms) {
        thread_sim_stay(false);
        thread_sim_sleep_ms(LOOK_MS);
        thread_sim_stay(true);
    }
    lease_queue_take_recalls(queues[request->shard], request->session,
                             &exclusive);
    thread_sim_stay(false);
    if (rc == 0) {
        reply.exclusive = exclusive.inos;
        reply.n_exclusive = exclusive.n_inos;
        reply.turn_ms = exclusive.turn_ms;
        reply.number = recalled.number;
        reply.is_all = recalled.is_all;
        reply.ino = recalled.inos;
        reply.n_ino = recalled.n_inos;
        *ret_reply = wire_clone(&reply.base);
    }
    return rc;
}
