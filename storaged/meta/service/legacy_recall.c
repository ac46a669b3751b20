#include "storaged/meta/service/legacy_recall.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/container.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/shard/meta_reply.h"

#define WAIT_MS_MAX 60000u

/* It is freed when its timer expires, even if it has had its reply earlier. */
struct legacy_poll {
    struct txn_timer timer;
    struct legacy_recall *recall; /* borrowed */
    struct rpc_request *rpc;      /* owned, under lock; NULL: replied to */
    uint64_t session;
    LIST_ENTRY(legacy_poll) link; /* while `rpc` is set */
};

/* Reply if there is news, or else if `is_due`. Sending does not block. */
static void try_reply_locked(struct legacy_poll *poll, bool is_due)
{
    Gabion__AwaitRecallReply reply;
    struct lease_recalls recalls;

    gabion__await_recall_reply__init(&reply);
    lease_queue_take_recalls(poll->recall->queue, poll->session, &recalls);
    reply.ino = recalls.inos;
    reply.n_ino = recalls.n_inos;
    if (!poll->recall->is_leading) {
        meta_reply_not_leader(poll->rpc, 0);
    } else if (is_due || reply.n_ino > 0) {
        rpc_reply(poll->rpc, &reply.base, NULL, 0, 0);
    } else {
        return;
    }
    LIST_REMOVE(poll, link);
    poll->rpc = NULL;
}

static void time_out(struct txn_timer *timer)
{
    struct legacy_poll *poll = CONTAINER_OF(timer, struct legacy_poll, timer);

    (void)pthread_mutex_lock(&poll->recall->lock);
    if (poll->rpc != NULL) {
        try_reply_locked(poll, true);
    }
    (void)pthread_mutex_unlock(&poll->recall->lock);
    free(poll);
}

void legacy_recall_serve(struct legacy_recall *recall,
                         struct txn_shard *timer,
                         struct rpc_request *rpc)
{
    const Gabion__AwaitRecallRequest *request =
        (const Gabion__AwaitRecallRequest *)rpc_request_message(rpc);
    uint32_t wait_ms = MIN(request->wait_ms, WAIT_MS_MAX);
    struct legacy_poll *poll = malloc(sizeof *poll);

    if (poll == NULL) {
        meta_reply_error(rpc, ENOMEM, NULL);
        return;
    }
    *poll = (struct legacy_poll){ .timer.run = time_out,
                                  .recall = recall,
                                  .rpc = rpc,
                                  .session = request->session };
    (void)pthread_mutex_lock(&recall->lock);
    LIST_INSERT_HEAD(&recall->polls, poll, link);
    try_reply_locked(poll, false);
    (void)pthread_mutex_unlock(&recall->lock);
    txn_shard_schedule(timer, &poll->timer, wait_ms);
}

void legacy_recall_notify(struct legacy_recall *recall, uint64_t session)
{
    struct legacy_poll *poll;

    LOCK_GUARD(&recall->lock);
    poll = LIST_FIRST(&recall->polls);
    while (poll != NULL && poll->session != session) {
        poll = LIST_NEXT(poll, link);
    }
    if (poll != NULL) {
        try_reply_locked(poll, false);
    }
}

void legacy_recall_lead(struct legacy_recall *recall, bool leads)
{
    LOCK_GUARD(&recall->lock);
    recall->is_leading = leads;
    while (!LIST_EMPTY(&recall->polls)) {
        try_reply_locked(LIST_FIRST(&recall->polls), true);
    }
}

void legacy_recall_init(struct legacy_recall *recall, struct lease_queue *queue)
{
    *recall = (struct legacy_recall){ .queue = queue };
    (void)pthread_mutex_init(&recall->lock, NULL);
}

void legacy_recall_close(struct legacy_recall *recall)
{
    assert(LIST_EMPTY(&recall->polls));
    (void)pthread_mutex_destroy(&recall->lock);
}
