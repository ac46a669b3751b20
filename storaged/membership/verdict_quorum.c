#include "storaged/membership/verdict_quorum.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cluster/map/pair.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "proto/stubs.pb-c.h"

constexpr int RETRY_FOR_MS = 1000;
constexpr int RETRY_PAUSE_MS = 100;
constexpr int LOG_PERIOD_MS = 60000;

/* Bit i of a mask stands for the replica at place i of the map's list. */
struct ballot {
    struct verdict_claim *claims; /* borrowed */
    size_t n;
    size_t n_unconfirmed;
    size_t n_replicas;
    unsigned votes[CLASSIFY_OBJECTS_MAX]; /* masks: replicas that agree */

    Gabion__JudgeObjectsRequest request;
    Gabion__HeldObject objects[CLASSIFY_OBJECTS_MAX];
    Gabion__HeldObject *pointers[CLASSIFY_OBJECTS_MAX];
    uint8_t ids[CLASSIFY_OBJECTS_MAX][OBJECT_ID_SIZE];
};

static void fill_request(struct ballot *ballot, const struct replica_set *set)
{
    ballot->request =
        JUDGE_OBJECTS_REQUEST(.cluster = set->map->id, .shard = set->shard,
                              .n_object = ballot->n,
                              .object = ballot->pointers);
    for (size_t i = 0; i < ballot->n; i++) {
        gabion__held_object__init(&ballot->objects[i]);
        object_id_encode(&ballot->claims[i].id, ballot->ids[i]);
        ballot->objects[i].id =
            (ProtobufCBinaryData){ OBJECT_ID_SIZE, ballot->ids[i] };
        ballot->objects[i].loan = ballot->claims[i].loan;
        ballot->pointers[i] = &ballot->objects[i];
    }
}

static void add_votes(struct ballot *ballot,
                      size_t place,
                      const Gabion__JudgeObjectsReply *reply)
{
    struct errmsg msg;

    if (reply->error != 0 ||
        validate_classify_reply(reply, ballot->n, &msg) != 0) {
        return;
    }
    for (size_t i = 0; i < ballot->n; i++) {
        const struct verdict_claim *claim = &ballot->claims[i];

        if (reply->verdict[i] == claim->verdict &&
            (claim->verdict != OBJECT_HEALTHY ||
             reply->layout == claim->layout)) {
            ballot->votes[i] |= 1u << place;
        }
    }
}

/* The verdict of the leader stands if it is the only replica. */
static void count_votes(struct ballot *ballot)
{
    int n_needed = ballot->n_replicas > 1 ? (int)ballot->n_replicas / 2 + 1 : 0;

    ballot->n_unconfirmed = 0;
    for (size_t i = 0; i < ballot->n; i++) {
        ballot->claims[i].is_confirmed =
            __builtin_popcount(ballot->votes[i]) >= n_needed;
        ballot->n_unconfirmed += !ballot->claims[i].is_confirmed;
    }
}

/* replica_poll.receive */
static bool receive(void *context, size_t place, const struct rpc_call *call)
{
    struct ballot *ballot = context;

    if (call->rc == 0) {
        add_votes(ballot, place,
                  (const Gabion__JudgeObjectsReply *)call->reply);
    }
    count_votes(ballot);
    return ballot->n_unconfirmed == 0;
}

static int hold_ballot(struct ballot *ballot, const struct replica_set *set)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + RETRY_FOR_MS, RETRY_PAUSE_MS);
    const struct replica_poll poll = {
        RPC_CALL(rpc_meta_read_verdicts, &ballot->request),
        .receive = receive,
        .context = ballot,
    };
    int rc = replica_poll_run(set, &poll);

    while (rc == 0 && ballot->n_unconfirmed > 0 &&
           backoff_wait(&backoff) == 0) {
        rc = replica_poll_run(set, &poll);
    }
    return rc;
}

int verdict_quorum_confirm(const struct replica_set *set,
                           struct verdict_claim *claims,
                           size_t n)
{
    static struct log_limit limit;
    struct ballot *ballot = calloc(1, sizeof *ballot);
    uint64_t n_dropped;
    int rc = 0;

    assert(n <= CLASSIFY_OBJECTS_MAX);
    if (ballot == nullptr) {
        return -ENOMEM;
    }
    ballot->claims = claims;
    ballot->n = n;
    ballot->n_replicas = pair_is_detached(set->map)
                             ? 1
                             : set->map->shards[set->shard].n_replicas;
    count_votes(ballot);
    if (ballot->n_unconfirmed > 0) {
        fill_request(ballot, set);
        rc = hold_ballot(ballot, set);
    }
    if (rc == 0 && ballot->n_unconfirmed > 0 &&
        log_limit_allow(&limit, LOG_PERIOD_MS, &n_dropped)) {
        log_info("deletion postponed until a majority of the replicas confirms "
                 "it shard=%" PRIu32 " objects=%zu",
                 set->shard, ballot->n_unconfirmed);
    }
    free(ballot);
    return rc;
}
