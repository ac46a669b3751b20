#include "storaged/meta/service/recall.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/hash_table.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/session/lease_waits.h"
#include "storaged/meta/shard/meta_reply.h"

/* Maximum number of inodes in one reply; the next reply has the rest. */
#define INOS_MAX 512u

/* A lease that has blocked a request. */
struct conflict {
    struct hash_link link;
    TAILQ_ENTRY(conflict) by_age;
    struct meta_lease_conflict leased;
    int64_t last_ms;  /* when it last blocked a request */
    bool is_notified; /* its holder has been notified since then */
};

/* An AwaitRecall request. It is freed when its timer expires, even if it has
 * been replied to earlier. */
struct held {
    struct txn_timer timer;
    struct recall *recall;   /* borrowed */
    struct rpc_request *rpc; /* owned, under lock; NULL: replied to */
    uint64_t session;
    LIST_ENTRY(held) link; /* under lock, while `rpc` is set */
};

struct recall {
    pthread_mutex_t lock; /* guards all below */
    bool is_leading;
    struct hash_table conflicts;   /* owned, by inode */
    TAILQ_HEAD(, conflict) by_age; /* the same, oldest first */
    size_t n_pending;              /* conflicts that are not notified */
    LIST_HEAD(, held) helds;       /* newest first */
    struct lease_waits waits;
};

/* ---------------------------------------------------------------- conflicts */

static struct conflict *find_locked(struct recall *recall, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&recall->conflicts, hash_u64(ino)),
                      struct conflict, link);
}

/* Drop the conflicts that last occurred before `until_ms`. */
static void drop_old_locked(struct recall *recall, int64_t until_ms)
{
    struct conflict *oldest = TAILQ_FIRST(&recall->by_age);

    while (oldest != NULL && oldest->last_ms < until_ms) {
        struct conflict *next = TAILQ_NEXT(oldest, by_age);

        TAILQ_REMOVE(&recall->by_age, oldest, by_age);
        hash_table_remove(&recall->conflicts, &oldest->link);
        recall->n_pending -= !oldest->is_notified;
        free(oldest);
        oldest = next;
    }
}

static void note_locked(struct recall *recall,
                        const struct meta_lease_conflict *leased)
{
    int64_t now_ms = clock_mono_ms();
    struct conflict *conflict;

    drop_old_locked(recall, now_ms - RECALL_COOLDOWN_MS);
    conflict = find_locked(recall, leased->ino);
    if (conflict != NULL) {
        TAILQ_REMOVE(&recall->by_age, conflict, by_age);
        recall->n_pending += conflict->is_notified;
    } else {
        conflict = malloc(sizeof *conflict);
        if (conflict == NULL) {
            return; /* the blocked request reports it again */
        }
        hash_table_insert(&recall->conflicts, &conflict->link,
                          hash_u64(leased->ino));
        recall->n_pending++;
    }
    TAILQ_INSERT_TAIL(&recall->by_age, conflict, by_age);
    conflict->is_notified = false;
    conflict->leased = *leased;
    conflict->last_ms = now_ms;
}

/* List the session's pending conflicts, and mark them as notified. */
static size_t take_pending_locked(struct recall *recall,
                                  uint64_t session,
                                  uint64_t ret_inos[INOS_MAX])
{
    struct conflict *conflict;
    size_t n = 0;

    TAILQ_FOREACH (conflict, &recall->by_age, by_age) {
        if (recall->n_pending == 0 || n == INOS_MAX) {
            break;
        }
        if (!conflict->is_notified && conflict->leased.holder == session) {
            conflict->is_notified = true;
            recall->n_pending--;
            ret_inos[n++] = conflict->leased.ino;
        }
    }
    return n;
}

/* --------------------------------------------------------------------- held */

/* A reply to send after the lock has been released. */
struct answer {
    struct rpc_request *rpc; /* owned; NULL: nothing */
    int error;
    size_t n;
    uint64_t inos[INOS_MAX];
};

static void reply(struct answer *answer)
{
    Gabion__AwaitRecallReply message;

    if (answer->rpc == NULL) {
        return;
    }
    if (answer->error != 0) {
        meta_reply_not_leader(answer->rpc,
                              &gabion__await_recall_reply__descriptor, 0);
        return;
    }
    gabion__await_recall_reply__init(&message);
    message.n_ino = answer->n;
    message.ino = answer->inos;
    rpc_reply(answer->rpc, &message.base, NULL, 0, 0);
}

/* Remove a held request from the list, and return its RPC. */
static struct rpc_request *release_locked(struct held *held)
{
    struct rpc_request *rpc = held->rpc;

    LIST_REMOVE(held, link);
    held->rpc = NULL;
    return rpc;
}

/* Prepare the reply to the session's newest request, if it has conflicts. */
static void notify_locked(struct recall *recall,
                          uint64_t session,
                          struct answer *answer)
{
    struct held *held = LIST_FIRST(&recall->helds);

    while (held != NULL && held->session != session) {
        held = LIST_NEXT(held, link);
    }
    if (held == NULL) {
        return;
    }
    answer->n = take_pending_locked(recall, session, answer->inos);
    if (answer->n > 0) {
        answer->rpc = release_locked(held);
    }
}

/* txn_timer.run: the request has timed out. */
static void time_out(struct txn_timer *timer)
{
    struct held *held = CONTAINER_OF(timer, struct held, timer);
    struct recall *recall = held->recall;
    struct answer answer;

    answer.rpc = NULL;
    answer.error = 0;
    answer.n = 0;
    (void)pthread_mutex_lock(&recall->lock);
    if (held->rpc != NULL) {
        answer.rpc = release_locked(held);
    }
    (void)pthread_mutex_unlock(&recall->lock);
    reply(&answer);
    free(held);
}

void recall_serve(struct recall *recall,
                  struct txn_shard *txns,
                  struct rpc_request *rpc)
{
    const Gabion__AwaitRecallRequest *request =
        (const Gabion__AwaitRecallRequest *)rpc_request_message(rpc);
    uint32_t wait_ms = request->wait_ms < RECALL_WAIT_MS_MAX
                           ? request->wait_ms
                           : RECALL_WAIT_MS_MAX;
    struct held *held = malloc(sizeof *held);
    struct answer answer;

    if (held == NULL) {
        meta_reply_error(rpc, &gabion__await_recall_reply__descriptor, ENOMEM,
                         NULL);
        return;
    }
    *held = (struct held){ .timer.run = time_out,
                           .recall = recall,
                           .rpc = rpc,
                           .session = request->session };
    answer.rpc = NULL;
    answer.error = 0;
    (void)pthread_mutex_lock(&recall->lock);
    LIST_INSERT_HEAD(&recall->helds, held, link);
    if (recall->is_leading) {
        notify_locked(recall, held->session, &answer);
    } else {
        answer.error = EREMCHG;
        answer.rpc = release_locked(held);
    }
    (void)pthread_mutex_unlock(&recall->lock);
    reply(&answer);
    txn_shard_schedule(txns, &held->timer, wait_ms);
}

/* --------------------------------------------------------------- interface */

void recall_report_conflict(struct recall *recall,
                            const struct meta_lease_conflict *leased)
{
    struct answer answer;

    answer.rpc = NULL;
    answer.error = 0;
    (void)pthread_mutex_lock(&recall->lock);
    if (recall->is_leading) {
        note_locked(recall, leased);
        if (leased->waiter != 0) {
            lease_waits_add(&recall->waits, leased->waiter, leased->holder,
                            clock_mono_ms());
        }
        notify_locked(recall, leased->holder, &answer);
    }
    (void)pthread_mutex_unlock(&recall->lock);
    reply(&answer);
}

bool recall_is_contended(struct recall *recall, uint64_t ino)
{
    const struct conflict *conflict;
    bool is_wanted;

    (void)pthread_mutex_lock(&recall->lock);
    conflict = find_locked(recall, ino);
    is_wanted = conflict != NULL &&
                clock_mono_ms() - conflict->last_ms < RECALL_COOLDOWN_MS;
    (void)pthread_mutex_unlock(&recall->lock);
    return is_wanted;
}

/* Whether a mount defers or queues such an op without owning its file, so that
 * it can hold up the release of that mount's leases. */
static bool is_queued(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_COMMIT_WRITES ||
           (op->body_case == GABION__OP__BODY_UNLINK && op->unlink->ino != 0) ||
           (op->body_case == GABION__OP__BODY_RENAME && op->rename->ino != 0);
}

void recall_break_deadlock(struct recall *recall,
                           Gabion__Op *const *ops,
                           size_t n_ops)
{
    int64_t now_ms = clock_mono_ms();
    uint64_t in_cycle;
    uint64_t overdue;

    if (n_ops == 0) {
        return;
    }
    (void)pthread_mutex_lock(&recall->lock);
    in_cycle = lease_waits_break(&recall->waits, ops[0]->session, now_ms);
    overdue = lease_waits_overdue(&recall->waits, ops[0]->session, now_ms);
    (void)pthread_mutex_unlock(&recall->lock);
    for (size_t i = 0; i < n_ops; i++) {
        ops[i]->overrides =
            in_cycle == 0 && is_queued(ops[i]) ? overdue : in_cycle;
    }
}

void recall_lead(struct recall *recall, bool leads)
{
    struct answer answer;

    answer.error = EREMCHG;
    (void)pthread_mutex_lock(&recall->lock);
    recall->is_leading = leads;
    drop_old_locked(recall, INT64_MAX);
    hash_table_close(&recall->conflicts);
    while (!LIST_EMPTY(&recall->helds)) {
        answer.rpc = release_locked(LIST_FIRST(&recall->helds));
        reply(&answer); /* only queues */
    }
    (void)pthread_mutex_unlock(&recall->lock);
}

int recall_new(struct recall **ret_recall)
{
    struct recall *recall = calloc(1, sizeof *recall);

    if (recall == NULL) {
        return -ENOMEM;
    }
    TAILQ_INIT(&recall->by_age);
    (void)pthread_mutex_init(&recall->lock, NULL);
    *ret_recall = recall;
    return 0;
}

void recall_free(struct recall *recall)
{
    if (recall == NULL) {
        return;
    }
    recall_lead(recall, false);
    (void)pthread_mutex_destroy(&recall->lock);
    free(recall);
}
