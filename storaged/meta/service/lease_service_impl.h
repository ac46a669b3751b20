/* Private to lease_service.c and lease_flush.c. */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include "storaged/meta/service/lease_service.h"

struct lease_service {
    struct shard *shard;         /* borrowed */
    struct sessions *sessions;   /* borrowed */
    struct txn_shard *timer;     /* borrowed */
    struct recall_source source; /* its queue is owned */
    pthread_mutex_t lock;        /* guards all below; before the other locks */
    LIST_HEAD(, held_reply) replies; /* owned */
    struct txn_timer tick;
    bool is_ticking; /* the timer has `tick` */
    bool is_leading;
};

/* Send the session its recalls of exclusive leases, if it has any. */
void lease_service_notify(struct lease_service *service, uint64_t session);
