#include "tests/sim/mount/shards_sim.h"

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/meta/ino.h"
#include "common/err.h"
#include "common/feature.h"
#include "proto/services.pb-c.h"
#include "proto/wire.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/check/meta_check.h"
#include "storaged/meta/query/meta_read_names.h"
#include "storaged/meta/session/lease_rules.h"
#include "storaged/meta/shard/meta_reply.h"
#include "tests/sim/mount/results_sim.h"
#include "tests/sim/mount/shares_sim.h"
#include "tests/sim/mount/space_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/meta/meta_call.h"

static bool is_next_commit_moved;

#define CLUSTER      77u
#define SESSIONS_MAX 64u
#define HELD_MAX     64u
#define LATE_MAX     16u
#define NS_PER_MS    INT64_C(1000000)

/* As the product's: see sessions.h and meta_reads.c. */
#define EXPIRY_MS    15000
#define LOCK_WAIT_MS 2000

/* A session at one shard. */
struct place {
    bool is_known;
    int64_t heard_ns;
    struct results_sim results;
    uint64_t orphans_seen;
    uint64_t held[HELD_MAX];
    size_t n_held;
};

struct known_session {
    uint64_t number;
    bool is_gone;
    uint64_t sequence; /* of its last op in the database */
    struct place places[SHARDS_SIM_MAX];
};

/* A Submit that its mount does not wait for any longer. */
struct late {
    uint32_t shard;
    Gabion__SubmitRequest *request; /* owned */
};

static struct {
    char path[128];
    struct meta_db *db;         /* owned */
    struct meta_reader *reader; /* owned */
    uint64_t index;             /* of the last entry */
    uint32_t n_shards;
    int64_t down_until_ns[SHARDS_SIM_MAX];
    uint64_t terms[SHARDS_SIM_MAX]; /* go up when a leader dies */
    struct known_session sessions[SESSIONS_MAX];
    size_t n_sessions;
    struct late late[LATE_MAX];
    size_t n_late;
    unsigned lost; /* of 1024 answers */
    bool forgets;  /* see shards_sim_forget_receipts() */
} service;

static uint32_t shard_of(uint64_t ino)
{
    return ino_slot(ino) % service.n_shards;
}

/* ---------------------------------------------------------------- sessions */

/* NULL: not known there, or not any more. */
static struct place *find_place(uint64_t session,
                                uint32_t shard,
                                struct known_session **ret_known)
{
    for (size_t i = 0; i < service.n_sessions; i++) {
        struct known_session *known = &service.sessions[i];

        if (known->number == session && !known->is_gone &&
            (known->places[shard].is_known || ret_known != NULL)) {
            if (ret_known != NULL) {
                *ret_known = known;
            }
            return &known->places[shard];
        }
    }
    return NULL;
}

/* --------------------------------------------------------------------- ops */

static Gabion__OpResult *new_result(int error)
{
    Gabion__OpResult result = GABION__OP_RESULT__INIT;
    Gabion__OpResult *copy;

    result.error = error;
    copy = wire_clone(&result.base);
    assert(copy != nullptr);
    return copy;
}

/* An entry of its own. */
static Gabion__OpResult *apply(Gabion__Op *op)
{
    Gabion__Batch batch = GABION__BATCH__INIT;
    struct apply_results results = { NULL, 0 };
    Gabion__OpResult *result;
    int rc = meta_db_begin(service.db);

    batch.version = 1;
    batch.n_op = 1;
    batch.op = &op;
    rc = rc != 0 ? rc
                 : apply_entry(service.db, ++service.index, &batch, &results);
    rc = rc != 0 ? rc : meta_db_commit(service.db);
    assert(rc == 0);
    shares_sim_commit(op);
    result = wire_clone(&results.results[0]->base);
    apply_results_free(&results);
    return result;
}

static Gabion__OpResult *open_session(uint32_t shard, const Gabion__Op *op)
{
    struct known_session *known = NULL;
    struct place *place = find_place(op->session, shard, &known);
    Gabion__OpResult *result;
    Gabion__Op copy = *op;

    if (op->session != 0 && place == NULL) {
        return new_result(ESTALE);
    }
    if (op->session == 0) {
        assert(service.n_sessions < SESSIONS_MAX);
        result = apply(&copy);
        if (result->error == EEXIST) {
            return result; /* a repetition, which gets the same number */
        }
        assert(result->error == 0);
        known = &service.sessions[service.n_sessions++];
        *known = (struct known_session){ .number = result->ino, .sequence = 1 };
        place = &known->places[shard];
    } else {
        result = new_result(place->is_known ? EEXIST : 0);
        result->ino = known->number;
    }
    shared_leases_open(shares_sim_of(shard), known->number);
    place->is_known = true;
    place->heard_ns = thread_sim_now_ns();
    return result;
}

/* A directory of another shard is not in the answer, now and then: others may
 * be changing it. */
static void hide_far(uint32_t shard, Gabion__OpResult *result)
{
    for (size_t i = 0; i < result->n_attr; i++) {
        Gabion__Attr *attr = result->attr[i];

        if (attr->ino != 0 && shard_of(attr->ino) != shard &&
            (attr->mode & 0170000) == 0040000 && thread_sim_random(2) == 0) {
            gabion__attr__init(attr);
        }
    }
}

/* The results of a session that is gone serve as its receipts. */
static Gabion__OpResult *read_receipt(uint32_t shard, const Gabion__Op *probe)
{
    for (size_t i = 0; i < service.n_sessions && !service.forgets; i++) {
        const struct known_session *known = &service.sessions[i];
        const struct results_sim *results = &known->places[shard].results;

        if (known->number == probe->session &&
            probe->sequence > results->acked) {
            return results_sim_has_succeeded(results, probe->sequence)
                       ? results_sim_repeat(results, probe->sequence)
                       : new_result(0);
        }
    }
    return new_result(ESTALE);
}

/* What CrossShard.takes_lease adds to an op that has succeeded. */
static void add_lease(struct known_session *known, const Gabion__Op *op)
{
    Gabion__TakeLease body = GABION__TAKE_LEASE__INIT;
    Gabion__Op take = GABION__OP__INIT;
    Gabion__OpResult *result;

    body.ino = op->body_case == GABION__OP__BODY_LINK ? op->link->ino
                                                      : op->rename->ino;
    body.is_file_lease = true;
    take.session = op->session;
    take.acked = known->sequence++;
    take.sequence = known->sequence;
    take.body_case = GABION__OP__BODY_TAKE_LEASE;
    take.take_lease = &body;
    result = apply(&take);
    assert(result->error == 0);
    gabion__op_result__free_unpacked(result, NULL);
}

static Gabion__OpResult *submit_now(uint32_t shard, const Gabion__Op *op)
{
    struct known_session *known = NULL;
    struct place *place = find_place(op->session, shard, &known);
    Gabion__OpResult *result;
    Gabion__Op copy = *op;

    if (place == NULL || !place->is_known) {
        return apply_is_probe(op) ? read_receipt(shard, op)
                                  : new_result(ESTALE);
    }
    results_sim_forget(&place->results, op->acked);
    for (size_t i = 0; i < op->n_given_up; i++) {
        result = results_sim_repeat(&place->results, op->given_up[i]);
        if (result == NULL) {
            result = new_result(ESTALE);
            results_sim_keep(&place->results, op->given_up[i], result);
        }
        gabion__op_result__free_unpacked(result, NULL);
    }
    result = results_sim_repeat(&place->results, op->sequence);
    if (result != NULL || op->sequence <= place->results.acked) {
        return result != NULL ? result : new_result(ESTALE);
    }
    copy.sequence = known->sequence + 1;
    copy.acked = known->sequence;
    copy.n_given_up = 0;
    copy.cross_shard = NULL; /* one database has all shards */
    copy.depends_on = 0;
    if (op->depends_on != 0 &&
        !results_sim_has_succeeded(&place->results, op->depends_on)) {
        result = new_result(ECANCELED);
    } else if (is_next_commit_moved &&
               op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
        is_next_commit_moved = false;
        result = new_result(ERR_SLOT_MOVED);
    } else {
        result = space_sim_refuses_op(op) ? new_result(ENOSPC) : apply(&copy);
    }
    if (result->error == EINPROGRESS) {
        return result;
    }
    known->sequence++;
    if (result->error == 0 && op->cross_shard != NULL &&
        op->cross_shard->takes_lease && !op->is_late) {
        add_lease(known, op);
    }
    hide_far(shard, result);
    results_sim_keep(&place->results, op->sequence, result);
    known->is_gone = op->body_case == GABION__OP__BODY_CLOSE_SESSION;
    return result;
}

static Gabion__OpResult *submit_one(uint32_t shard, const Gabion__Op *op)
{
    Gabion__OpResult *result;

    thread_sim_stay(true);
    result = op->body_case == GABION__OP__BODY_OPEN_SESSION
                 ? open_session(shard, op)
                 : submit_now(shard, op);
    thread_sim_stay(false);
    return result;
}

/* ----------------------------------------------------------------- serving */

/* A leader at work: it is gone when another term has come. */
struct leader {
    uint32_t shard;
    uint64_t term;
    int64_t until_ns; /* when it sends away who still waits for a lease */
};

static bool leads(const struct leader *leader)
{
    return service.terms[leader->shard] == leader->term &&
           thread_sim_now_ns() >= service.down_until_ns[leader->shard];
}

/* Wait until the next entry at most, as if that woke the request. `conflict` is
 * reported if it has an inode. Errors: -EREMCHG */
static int wait_for_lease(const struct leader *leader,
                          const struct meta_lease_conflict *conflict)
{
    uint64_t index = service.index;

    thread_sim_stay(true);
    if (conflict->ino != 0) {
        lease_queue_block(shares_sim_queue(shard_of(conflict->ino)), conflict);
    }
    thread_sim_stay(false);
    for (uint64_t n = 1 + thread_sim_random(15);
         n > 0 && service.index == index; n--) {
        thread_sim_sleep_ms(2);
    }
    return leads(leader) && thread_sim_now_ns() < leader->until_ns ? 0
                                                                   : -EREMCHG;
}

static int submit(const struct leader *leader,
                  const Gabion__SubmitRequest *request,
                  ProtobufCMessage **ret_reply)
{
    Gabion__SubmitReply *reply = calloc(1, sizeof *reply);
    int rc = 0;

    assert(reply != NULL);
    gabion__submit_reply__init(reply);
    reply->grant = space_sim_grant(request->wants_grant);
    reply->result = calloc(request->n_op + 1, sizeof *reply->result);
    thread_sim_stay(true);
    lease_queue_decide(shares_sim_queue(leader->shard), request->op,
                       request->n_op);
    thread_sim_stay(false);
    while (rc == 0 && reply->n_result < request->n_op) {
        Gabion__Op *op = request->op[reply->n_result];
        Gabion__OpResult *result;

        result = submit_one(leader->shard, op);
        if (result->error == EINPROGRESS) {
            const struct meta_lease_conflict conflict = {
                .ino = result->leased,
                .holder = result->holder,
                .waiter = op->session,
                .is_woken = shard_of(result->leased) == leader->shard
            };

            rc = wait_for_lease(leader, &conflict);
            gabion__op_result__free_unpacked(result, NULL);
        } else {
            reply->result[reply->n_result++] = result;
        }
        if (thread_sim_random(4096) < service.lost) {
            rc = -EREMCHG; /* killed in the middle */
        }
    }
    for (uint32_t i = 0; rc == 0 && i < service.n_shards; i++) {
        rc = shares_sim_await(i, request->op[0]->session);
    }
    if (rc != 0) {
        gabion__submit_reply__free_unpacked(reply, NULL);
        return rc;
    }
    *ret_reply = &reply->base;
    return 0;
}

static int beat(uint32_t shard,
                const Gabion__HeartbeatRequest *request,
                ProtobufCMessage **ret_reply)
{
    struct place *place = find_place(request->session, shard, NULL);
    Gabion__HeartbeatReply *reply;
    struct meta_orphan orphans[HELD_MAX];
    size_t n;

    if (place == NULL) {
        return -ESTALE;
    }
    reply = calloc(1, sizeof *reply);
    assert(reply != NULL && request->n_held <= HELD_MAX);
    place->heard_ns = thread_sim_now_ns();
    place->orphans_seen = request->orphans_seen;
    place->n_held = request->n_held;
    for (size_t i = 0; i < request->n_held; i++) {
        place->held[i] = request->held[i];
    }
    gabion__heartbeat_reply__init(reply);
    reply->expiry_ms = EXPIRY_MS;
    reply->feature_level = FEATURE_LEVEL_MAX;
    reply->grant = space_sim_grant(request->wants_grant);
    reply->orphan = calloc(HELD_MAX, sizeof *reply->orphan);
    thread_sim_stay(true);
    reply->has_recalls =
        lease_queue_has_recalls(shares_sim_queue(shard), request->session);
    (void)!meta_read_orphans(service.reader, request->orphans_seen, HELD_MAX,
                             orphans, &n);
    thread_sim_stay(false);
    for (size_t i = 0; i < n; i++) {
        if (shard_of(orphans[i].ino) == shard) {
            Gabion__Orphan *orphan = calloc(1, sizeof *orphan);

            assert(orphan != NULL);
            gabion__orphan__init(orphan);
            orphan->number = orphans[i].number;
            orphan->ino = orphans[i].ino;
            reply->orphan[reply->n_orphan++] = orphan;
        }
    }
    *ret_reply = &reply->base;
    return 0;
}

/* Errors: -ENOSYS it is none of them; those of the reads */
static int read_once(const struct rpc_method *method,
                     const ProtobufCMessage *request,
                     ProtobufCMessage **ret_reply)
{
#define READ(name, function)                                   \
    if (method == &(name)) {                                   \
        return function(service.reader, (const void *)request, \
                        (name##_REPLY **)(void *)ret_reply);   \
    }
    READ(rpc_meta_lookup, meta_read_lookup)
    READ(rpc_meta_get_attr, meta_read_attr)
    READ(rpc_meta_read_dir, meta_read_names)
    READ(rpc_meta_read_link, meta_read_link)
    READ(rpc_meta_get_xattr, meta_read_xattr)
    READ(rpc_meta_get_layout, meta_read_layout)
    READ(rpc_meta_find_lock, meta_read_file_lock)
#undef READ
    return -ENOSYS;
}

/* All replies begin so. */
static int error_of(const ProtobufCMessage *reply)
{
    return ((const Gabion__AttrReply *)reply)->error;
}

/* As enqueue() of meta_reads.c. Clears a conflict that it has reported. */
static void await_turn(const struct leader *leader,
                       const Gabion__GetAttrRequest *request,
                       Gabion__AttrReply *reply,
                       struct meta_lease_conflict *conflict)
{
    int64_t pause_ms = 50;

    if (request->base.descriptor != &gabion__get_attr_request__descriptor) {
        return;
    }
    if (!request->awaits_turn) {
        return;
    }
    if (thread_sim_now_ns() + pause_ms * NS_PER_MS >= leader->until_ns) {
        reply->error = EBUSY;
    } else if (reply->error == 0 || conflict->ino != 0) {
        reply->error = -lease_queue_await_turn(shares_sim_queue(leader->shard),
                                               request->ino, request->session,
                                               conflict->holder, &pause_ms);
    }
    conflict->ino = 0;
}

static int read_it(const struct leader *leader,
                   const struct meta_call *call,
                   ProtobufCMessage **ret_reply)
{
    for (;;) {
        struct meta_lease_conflict leased;
        uint64_t session;
        int rc;

        thread_sim_stay(true);
        rc = read_once(call->method, call->request, ret_reply);
        assert(rc == 0);
        session =
            lease_rules_read(shares_sim_of(leader->shard), SHARED_LEASES_NOW,
                             call->request, *ret_reply);
        leased = meta_reader_take_conflict(service.reader);
        leased.waiter = session;
        leased.is_read = true;
        leased.is_woken = true;
        await_turn(leader, (const void *)call->request, (void *)*ret_reply,
                   &leased);
        thread_sim_stay(false);
        rc = shares_sim_await(leader->shard, session);
        rc = rc != 0 ? rc : -error_of(*ret_reply);
        if (rc != 0) {
            protobuf_c_message_free_unpacked(*ret_reply, NULL);
        }
        if (rc != -EINPROGRESS) {
            return rc;
        }
        rc = wait_for_lease(leader, &leased);
        if (rc != 0) {
            return rc;
        }
    }
}

int shards_sim_serve(const struct meta_call *call, ProtobufCMessage **ret_reply)
{
    struct leader leader = { .shard = call->shard,
                             .term = service.terms[call->shard],
                             .until_ns = thread_sim_now_ns() +
                                         LOCK_WAIT_MS * NS_PER_MS };
    const void *request = call->request;

    if (!leads(&leader)) {
        return -EREMCHG;
    }
    if (call->method == &rpc_meta_submit) {
        return space_sim_refuses(request) ? -ENOSPC
                                          : submit(&leader, request, ret_reply);
    }
    if (call->method == &rpc_meta_pack_file) {
        return -EBUSY; /* the shards run no jobs */
    }
    if (call->method == &rpc_meta_reserve) { /* an empty reply grants it */
        *ret_reply =
            protobuf_c_message_unpack(call->method->reply_type, NULL, 0, NULL);
        return *ret_reply != NULL ? 0 : -ENOMEM;
    }
    if (call->method == &rpc_meta_heartbeat) {
        return beat(call->shard, request, ret_reply);
    }
    if (call->method == &rpc_meta_renew_shares) {
        return shares_sim_renew(request, ret_reply);
    }
    return read_it(&leader, call, ret_reply);
}

/* The request may be on its way for a long time. */
static void copy_late(const struct meta_call *call)
{
    const Gabion__SubmitRequest *request = (const void *)call->request;
    size_t size = protobuf_c_message_get_packed_size(call->request);
    uint8_t *packed;

    if (call->method != &rpc_meta_submit || service.n_late == LATE_MAX ||
        request->n_op == 0 ||
        request->op[0]->body_case == GABION__OP__BODY_OPEN_SESSION) {
        return;
    }
    packed = malloc(size + 1);
    assert(packed != NULL);
    (void)protobuf_c_message_pack(call->request, packed);
    service.late[service.n_late++] = (struct late){
        .shard = call->shard,
        .request = gabion__submit_request__unpack(NULL, size, packed),
    };
    free(packed);
}

bool shards_sim_loses(const struct meta_call *call)
{
    bool is_lost = thread_sim_random(1024) < service.lost;

    if (is_lost) {
        copy_late(call);
    }
    return is_lost;
}

bool shards_sim_serves(uint64_t ino)
{
    return thread_sim_now_ns() >= service.down_until_ns[shard_of(ino)];
}

uint32_t shards_sim_count(void)
{
    return service.n_shards;
}

/* ----------------------------------------------------------------- keepers */

static void expire(void)
{
    for (size_t i = 0; i < service.n_sessions; i++) {
        struct known_session *known = &service.sessions[i];
        Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
        Gabion__Op op = GABION__OP__INIT;
        bool is_unresponsive = false;

        for (uint32_t j = 0; j < service.n_shards; j++) {
            const struct place *place = &known->places[j];
            int64_t since_ns = place->heard_ns > service.down_until_ns[j]
                                   ? place->heard_ns
                                   : service.down_until_ns[j];

            is_unresponsive =
                is_unresponsive ||
                (place->is_known &&
                 thread_sim_now_ns() - since_ns > EXPIRY_MS * NS_PER_MS);
        }
        if (is_unresponsive && !known->is_gone) {
            body.expired = true;
            op.session = known->number;
            op.body_case = GABION__OP__BODY_CLOSE_SESSION;
            op.close_session = &body;
            op.sequence = known->sequence + 1;
            gabion__op_result__free_unpacked(apply(&op), NULL);
            known->is_gone = true;
        }
    }
}

/* Whether all sessions that the orphan's shard knows have been told of it, and
 * none has it open. */
static bool is_nobodys(const struct meta_orphan *orphan)
{
    for (size_t i = 0; i < service.n_sessions; i++) {
        const struct known_session *known = &service.sessions[i];
        const struct place *place = &known->places[shard_of(orphan->ino)];

        if (known->is_gone || !place->is_known) {
            continue;
        }
        if (place->orphans_seen < orphan->number) {
            return false;
        }
        for (size_t j = 0; j < place->n_held; j++) {
            if (place->held[j] == orphan->ino) {
                return false;
            }
        }
    }
    return true;
}

static void reap(void)
{
    struct meta_orphan orphans[HELD_MAX];
    Gabion__ReapOrphans body = GABION__REAP_ORPHANS__INIT;
    Gabion__Op op = GABION__OP__INIT;
    uint64_t inos[HELD_MAX];
    size_t n;
    int rc = meta_read_orphans(service.reader, 0, HELD_MAX, orphans, &n);

    assert(rc == 0);
    body.ino = inos;
    for (size_t i = 0; i < n; i++) {
        if (is_nobodys(&orphans[i])) {
            inos[body.n_ino++] = orphans[i].ino;
        }
    }
    if (body.n_ino > 0) {
        op.body_case = GABION__OP__BODY_REAP_ORPHANS;
        op.reap_orphans = &body;
        gabion__op_result__free_unpacked(apply(&op), NULL);
    }
}

static void deliver_late(void)
{
    while (service.n_late > 0 && thread_sim_random(4) > 0) {
        struct late late = service.late[--service.n_late];

        for (size_t i = 0; i < late.request->n_op; i++) {
            Gabion__OpResult *result =
                submit_one(late.shard, late.request->op[i]);
            bool is_stuck = result->error == EINPROGRESS;

            gabion__op_result__free_unpacked(result, NULL);
            if (is_stuck) {
                break;
            }
        }
        gabion__submit_request__free_unpacked(late.request, NULL);
    }
}

void shards_sim_keep(void)
{
    thread_sim_stay(true);
    expire();
    reap();
    thread_sim_stay(false);
    deliver_late();
}

/* At once: ops of other shards may go on to change its inodes. */
static void hand_shares_over(uint32_t shard)
{
    uint64_t sessions[SESSIONS_MAX];
    size_t n = 0;
    int rc;

    for (size_t i = 0; i < service.n_sessions; i++) {
        sessions[n] = service.sessions[i].number;
        n += find_place(sessions[n], shard, NULL) != NULL;
    }
    thread_sim_stay(true);
    rc = shared_leases_lead(shares_sim_of(shard), service.terms[shard] + 1,
                            sessions, n);
    lease_queue_lead(shares_sim_queue(shard), true);
    thread_sim_stay(false);
    assert(rc == 0);
}

void shards_sim_kill(uint32_t shard, int64_t ms)
{
    service.terms[shard]++;
    service.down_until_ns[shard] = thread_sim_now_ns() + ms * NS_PER_MS;
    hand_shares_over(shard);
}

void shards_sim_refuse_objects(const struct object_id *last)
{
    Gabion__RefuseObjects body = GABION__REFUSE_OBJECTS__INIT;
    Gabion__Op op = GABION__OP__INIT;
    uint8_t id[OBJECT_ID_SIZE];

    object_id_encode(last, id);
    body.id = &(ProtobufCBinaryData){ sizeof id, id };
    body.n_id = 1;
    op.body_case = GABION__OP__BODY_REFUSE_OBJECTS;
    op.refuse_objects = &body;
    thread_sim_stay(true);
    gabion__op_result__free_unpacked(apply(&op), NULL);
    thread_sim_stay(false);
}

void shards_sim_forget_receipts(void)
{
    service.forgets = true;
}

void shards_sim_lose(unsigned of_1024)
{
    service.lost = of_1024;
}

/* -------------------------------------------------------------------- life */

static void migrate(void)
{
    Gabion__Migrate body = GABION__MIGRATE__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.feature_level = FEATURE_LEVEL_MAX;
    op.body_case = GABION__OP__BODY_MIGRATE;
    op.migrate = &body;
    gabion__op_result__free_unpacked(apply(&op), NULL);
}

void shards_sim_open(const char *folder, uint32_t n_shards)
{
    const struct meta_shard_id id = { 0, 0, 1023 };
    struct errmsg msg = { "" };
    int rc;

    memset(&service, 0, sizeof service);
    service.n_shards = n_shards;
    (void)snprintf(service.path, sizeof service.path, "%s/shard.db", folder);
    rc = meta_db_create(service.path, CLUSTER, &id, 1, NULL, &msg);
    if (rc == 0) {
        rc = meta_db_open(service.path, CLUSTER, &id, &service.db, &msg);
    }
    if (rc == 0) {
        shares_sim_open(service.db, n_shards);
        migrate();
        rc = meta_reader_open(service.db, &service.reader);
    }
    if (rc != 0) {
        (void)fprintf(stderr, "%s\n", msg.text);
        abort();
    }
}

void shards_sim_close(void)
{
    static const char *const suffixes[] = { "", "-wal", "-shm", "-journal" };
    struct meta_findings findings;
    int rc = meta_check(service.db, NULL, NULL, &findings);

    if (rc != 0 || findings.n > 0) {
        (void)fprintf(stderr, "contradiction: %s\n", findings.texts[0]);
        abort();
    }
    meta_findings_clear(&findings);
    while (service.n_late > 0) {
        gabion__submit_request__free_unpacked(
            service.late[--service.n_late].request, NULL);
    }
    for (size_t i = 0; i < service.n_sessions; i++) {
        for (uint32_t j = 0; j < service.n_shards; j++) {
            results_sim_forget(&service.sessions[i].places[j].results,
                               UINT64_MAX);
        }
    }
    meta_reader_close(service.reader);
    meta_db_close(service.db);
    shares_sim_close();
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        char name[160];

        (void)snprintf(name, sizeof name, "%s%s", service.path, suffixes[i]);
        (void)unlink(name);
    }
}

void shards_sim_move_next_commit(void)
{
    is_next_commit_moved = true;
}
