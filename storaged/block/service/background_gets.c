#include "storaged/block/service/background_gets.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "proto/block.pb-c.h"
#include "storaged/block/block_prefetch.h"
#include "storaged/block/disk_scheduler.h"
#include "storaged/block/service/request_job.h"

/* A get that has waited for OVERDUE_MS skips the pause, lest its caller time
 * out. After EXPIRED_MS the caller has, or soon will. */
constexpr int OVERDUE_MS = 2000;
constexpr int EXPIRED_MS = 10000;

struct background_gets {
    struct block_store *store; /* borrowed */
    struct thread_pool *pool;  /* owned */
    void (*serve)(struct rpc_request *request, void *context);
    void *context; /* borrowed */
};

struct get {
    struct pool_job job;          /* first */
    struct background_gets *gets; /* borrowed */
    struct rpc_request *request;  /* owned */
    int64_t arrival_ms;
};

static void serve_in_turn(const struct get *get, bool is_overdue)
{
    const Gabion__GetBlockRequest *message =
        (const void *)rpc_request_message(get->request);
    struct background_gets *gets = get->gets;
    struct disk_scheduler *scheduler = block_store_scheduler(gets->store);
    struct disk_turn turn = is_overdue
                                ? disk_scheduler_begin(scheduler, DISK_REPAIR)
                                : disk_scheduler_wait(scheduler, DISK_REPAIR);
    struct block_key key;

    if (validate_block_key(message->key, &key, nullptr) == 0) {
        block_prefetch(gets->store, &key, message->length,
                       disk_scheduler_has_requests(scheduler));
    }
    gets->serve(get->request, gets->context);
    disk_scheduler_end(&turn);
}

static void run(struct pool_job *job)
{
    struct get *get = (struct get *)job;
    int64_t waited_ms = clock_mono_ms() - get->arrival_ms;

    if (waited_ms >= EXPIRED_MS) {
        rpc_reject(get->request, -EAGAIN, "the disk is too busy");
    } else {
        serve_in_turn(get, waited_ms >= OVERDUE_MS);
    }
    free(get);
}

void background_gets_submit(struct background_gets *gets,
                            struct rpc_request *request)
{
    struct get *get = malloc(sizeof *get);

    if (get == nullptr) {
        rpc_reject(request, -ENOMEM, "out of memory");
        return;
    }
    *get = (struct get){ { .run = run }, gets, request, clock_mono_ms() };
    thread_pool_submit(gets->pool, &get->job);
}

int background_gets_new(struct block_store *store,
                        void (*serve)(struct rpc_request *request,
                                      void *context),
                        void *context,
                        struct background_gets **ret_gets)
{
    struct background_gets *gets = malloc(sizeof *gets);
    int rc;

    if (gets == nullptr) {
        return -ENOMEM;
    }
    *gets = (struct background_gets){ store, nullptr, serve, context };
    rc = thread_pool_new_shared("repair-read", 1, &gets->pool);
    if (rc != 0) {
        free(gets);
        return rc;
    }
    *ret_gets = gets;
    return 0;
}

void background_gets_free(struct background_gets *gets)
{
    if (gets != nullptr) {
        thread_pool_free(gets->pool);
        free(gets);
    }
}
