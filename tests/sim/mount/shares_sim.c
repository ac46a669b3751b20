#include "tests/sim/mount/shares_sim.h"

#include <assert.h>
#include <errno.h>

#include "common/clock.h"
#include "proto/ino.h"
#include "storaged/meta/session/share_rules.h"
#include "storaged/meta/shard/meta_reply.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#define LOOK_MS 20

static struct shares *shares[SHARDS_SIM_MAX];
static uint32_t n_shares;

static struct shares *of_inode(uint64_t ino)
{
    return shares[ino_slot(ino) % n_shares];
}

static void op_reads(void *context, const Gabion__Op *op, uint64_t ino)
{
    (void)context;
    share_rules_observer(NULL).reads(of_inode(ino), op, ino);
}

static void op_changes(void *context, const Gabion__Op *op, uint64_t ino)
{
    (void)context;
    share_rules_observer(NULL).changes(of_inode(ino), op, ino);
}

static void op_is_done(void *context,
                       const Gabion__Op *op,
                       Gabion__OpResult *result)
{
    (void)context;
    for (uint32_t i = 0;
         op->body_case == GABION__OP__BODY_CLOSE_SESSION && i < n_shares; i++) {
        shares_close(shares[i], op->session);
    }
    for (size_t i = 0; i < result->n_attr; i++) {
        Gabion__OpResult part = { .attr = &result->attr[i], .n_attr = 1 };

        share_rules_observer(NULL).is_done(of_inode(result->attr[i]->ino), op,
                                           &part);
    }
}

void shares_sim_open(struct meta_db *db, uint32_t n_shards)
{
    n_shares = n_shards;
    for (uint32_t i = 0; i < n_shares; i++) {
        int rc = shares_new(clock_mono_ms, &shares[i]);

        rc = rc != 0 ? rc : shares_lead(shares[i], 1, NULL, 0);
        assert(rc == 0);
    }
    meta_db_observe(db, &(struct meta_observer){ .reads = op_reads,
                                                 .changes = op_changes,
                                                 .is_done = op_is_done });
}

void shares_sim_close(void)
{
    for (uint32_t i = 0; i < n_shares; i++) {
        shares_free(shares[i]);
    }
}

struct shares *shares_sim_of(uint32_t shard)
{
    return shares[shard];
}

void shares_sim_commit(void)
{
    for (uint32_t i = 0; i < n_shares; i++) {
        shares_commit(shares[i]);
    }
}

/* Who applies an op must find their locks free: it cannot wait. */
int shares_sim_await(uint32_t shard, uint64_t session)
{
    uint64_t ticket = 0;

    for (;;) {
        int rc;

        thread_sim_stay(true);
        rc = shares_check(shares[shard], session, &ticket);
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
    struct shares *own = shares[request->shard];
    int64_t until_ms = clock_mono_ms() + request->wait_ms;
    Gabion__RenewSharesReply reply;
    struct shares_recalled recalled;
    int rc;

    gabion__renew_shares_reply__init(&reply);
    thread_sim_stay(true);
    shares_acknowledge(own, request->session, request->acked);
    reply.is_renewed = shares_renew(own, request->session);
    while ((rc = shares_list_recalled(own, request->session, &recalled)) == 0 &&
           !recalled.is_all && recalled.n_inos == 0 &&
           clock_mono_ms() < until_ms) {
        thread_sim_stay(false);
        thread_sim_sleep_ms(LOOK_MS);
        thread_sim_stay(true);
    }
    thread_sim_stay(false);
    if (rc == 0) {
        reply.number = recalled.number;
        reply.is_all = recalled.is_all;
        reply.ino = recalled.inos;
        reply.n_ino = recalled.n_inos;
        *ret_reply = meta_reply_copy(&reply.base);
    }
    return rc;
}
