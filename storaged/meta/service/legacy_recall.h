/* "AwaitRecall", with which mounts of releases 0.1 and 0.2 wait for
 * the recalls of their exclusive leases at one shard. Thread-safe; nothing
 * blocks. */
#pragma once

#include <pthread.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/rpc/rpc_server.h"
#include "storaged/meta/session/lease_queue.h"
#include "storaged/meta/txn/txn_runner.h"

/* All members are private. */
struct legacy_recall {
    struct lease_queue *queue; /* borrowed */
    pthread_mutex_t lock;      /* guards all below; before the queue's */
    bool is_leading;
    LIST_HEAD(, legacy_poll) polls; /* newest first */
};

void legacy_recall_init(struct legacy_recall *recall,
                        struct lease_queue *queue);

/* The timer must have been removed, so that no request is still held. */
void legacy_recall_close(struct legacy_recall *recall);

/* The replica has gained or lost the leadership. Held requests fail. */
void legacy_recall_lead(struct legacy_recall *recall, bool leads);

/* Report that the queue has recalls for the session. */
void legacy_recall_notify(struct legacy_recall *recall, uint64_t session);

/* Serve and consume the request of a live session. */
void legacy_recall_serve(struct legacy_recall *recall,
                         struct txn_shard *timer,
                         struct rpc_request *rpc);
