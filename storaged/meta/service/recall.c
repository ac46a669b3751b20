#include "storaged/meta/service/recall.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/container.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/shard/meta_reply.h"

#define BUCKETS 1024u

/* Told in one answer; the others by the next. */
#define INOS_MAX 512u

/* A lease that somebody has met. */
struct wanted {
    struct meta_leased leased;
    int64_t met_ms; /* last */
    bool is_told;   /* since then */
    struct wanted *next;
};

/* A request that is held, and then the memory of it until its time is over. */
struct held {
    struct txn_later later;
    struct recall *recall;   /* borrowed */
    struct rpc_request *rpc; /* owned, under lock; NULL: answered */
    uint64_t session;
    struct held *next; /* under lock, as long as it is not answered */
};

struct recall {
    pthread_mutex_t lock; /* guards all below */
    bool is_leading;
    struct wanted *buckets[BUCKETS]; /* owned, by inode */
    size_t n_untold;                 /* of them */
    struct held *helds;              /* the newest first */
};

/* ------------------------------------------------------------------- wanted */

static struct wanted **bucket_of(struct recall *recall, uint64_t ino)
{
    return &recall->buckets[(ino * 0x9e3779b97f4a7c15u >> 32) % BUCKETS];
}

static struct wanted *find_locked(struct recall *recall, uint64_t ino)
{
    struct wanted *wanted = *bucket_of(recall, ino);

    while (wanted != NULL && wanted->leased.ino != ino) {
        wanted = wanted->next;
    }
    return wanted;
}

/* Forget those of a bucket that were last met before `until_ms`. */
static void drop_old_locked(struct recall *recall,
                            struct wanted **link,
                            int64_t until_ms)
{
    while (*link != NULL) {
        struct wanted *wanted = *link;

        if (wanted->met_ms < until_ms) {
            *link = wanted->next;
            recall->n_untold -= !wanted->is_told;
            free(wanted);
        } else {
            link = &wanted->next;
        }
    }
}

static void note_locked(struct recall *recall, const struct meta_leased *leased)
{
    struct wanted **bucket = bucket_of(recall, leased->ino);
    struct wanted *wanted = find_locked(recall, leased->ino);
    int64_t now_ms = clock_mono_ms();

    if (wanted == NULL) {
        drop_old_locked(recall, bucket, now_ms - RECALL_REST_MS);
        wanted = malloc(sizeof *wanted);
        if (wanted == NULL) {
            return; /* who waits meets it again */
        }
        *wanted = (struct wanted){ .is_told = true, .next = *bucket };
        *bucket = wanted;
    }
    recall->n_untold += wanted->is_told;
    wanted->is_told = false;
    wanted->leased = *leased;
    wanted->met_ms = now_ms;
}

/* The session's directories that it has not been told of, which it is now. */
static size_t take_untold_locked(struct recall *recall,
                                 uint64_t session,
                                 uint64_t ret_inos[INOS_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < BUCKETS && recall->n_untold > 0; i++) {
        for (struct wanted *wanted = recall->buckets[i];
             wanted != NULL && n < INOS_MAX; wanted = wanted->next) {
            if (!wanted->is_told && wanted->leased.holder == session) {
                wanted->is_told = true;
                recall->n_untold--;
                ret_inos[n++] = wanted->leased.ino;
            }
        }
    }
    return n;
}

/* --------------------------------------------------------------------- held */

/* What is to be answered once the lock is free. */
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

/* Take the request out of those that are held. */
static struct rpc_request *release_locked(struct recall *recall,
                                          struct held *held)
{
    struct held **link = &recall->helds;
    struct rpc_request *rpc = held->rpc;

    while (*link != held) {
        link = &(*link)->next;
    }
    *link = held->next;
    held->rpc = NULL;
    return rpc;
}

/* Answer the newest request of the session, if it has something to hear. */
static void tell_locked(struct recall *recall,
                        uint64_t session,
                        struct answer *answer)
{
    struct held *held = recall->helds;

    while (held != NULL && held->session != session) {
        held = held->next;
    }
    if (held == NULL) {
        return;
    }
    answer->n = take_untold_locked(recall, session, answer->inos);
    if (answer->n > 0) {
        answer->rpc = release_locked(recall, held);
    }
}

/* txn_later.run: the time is over. */
static void time_over(struct txn_later *later)
{
    struct held *held = CONTAINER_OF(later, struct held, later);
    struct recall *recall = held->recall;
    struct answer answer;

    answer.rpc = NULL;
    answer.error = 0;
    answer.n = 0;
    (void)pthread_mutex_lock(&recall->lock);
    if (held->rpc != NULL) {
        answer.rpc = release_locked(recall, held);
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
    *held = (struct held){ .later.run = time_over,
                           .recall = recall,
                           .rpc = rpc,
                           .session = request->session };
    answer.rpc = NULL;
    answer.error = 0;
    (void)pthread_mutex_lock(&recall->lock);
    held->next = recall->helds;
    recall->helds = held;
    if (recall->is_leading) {
        tell_locked(recall, held->session, &answer);
    } else {
        answer.error = EREMCHG;
        answer.rpc = release_locked(recall, held);
    }
    (void)pthread_mutex_unlock(&recall->lock);
    reply(&answer);
    txn_shard_later(txns, &held->later, wait_ms);
}

/* ------------------------------------------------------------------ outside */

void recall_meet(struct recall *recall, const struct meta_leased *leased)
{
    struct answer answer;

    answer.rpc = NULL;
    answer.error = 0;
    (void)pthread_mutex_lock(&recall->lock);
    if (recall->is_leading) {
        note_locked(recall, leased);
        tell_locked(recall, leased->holder, &answer);
    }
    (void)pthread_mutex_unlock(&recall->lock);
    reply(&answer);
}

bool recall_is_wanted(struct recall *recall, uint64_t ino)
{
    const struct wanted *wanted;
    bool is_wanted;

    (void)pthread_mutex_lock(&recall->lock);
    wanted = find_locked(recall, ino);
    is_wanted =
        wanted != NULL && clock_mono_ms() - wanted->met_ms < RECALL_REST_MS;
    (void)pthread_mutex_unlock(&recall->lock);
    return is_wanted;
}

void recall_lead(struct recall *recall, bool leads)
{
    struct answer answer;

    answer.error = EREMCHG;
    (void)pthread_mutex_lock(&recall->lock);
    recall->is_leading = leads;
    for (size_t i = 0; i < BUCKETS; i++) {
        drop_old_locked(recall, &recall->buckets[i], INT64_MAX);
    }
    while (recall->helds != NULL) {
        answer.rpc = release_locked(recall, recall->helds);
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
