#include "storaged/meta/service/pin_guard.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "cluster/validate/validate.h"
#include "common/rpc/rpc_caller.h"
#include "common/thread/lock_guard.h"
#include "common/thread/thread_pool.h"
#include "storaged/meta/shard/meta_reply.h"

constexpr int CALL_MS = 5000;
constexpr unsigned PAGE_ENTRIES = 1024;

struct pin_guard {
    struct pin_guard_config config;
    pthread_mutex_t lock; /* orders new jobs and the stop */
    atomic_bool is_stopping;
    struct thread_pool *pool; /* owned */
};

struct check {
    struct pool_job job;
    struct pin_guard *guard; /* borrowed */
    struct rpc_request *rpc; /* owned */
    struct cluster_map *map; /* counted */
};

static bool is_stopping(void *guard)
{
    return ((struct pin_guard *)guard)->is_stopping;
}

/* A call to the shard of an inode. */
static struct leader_call call_of(const struct check *check, uint64_t ino)
{
    return (struct leader_call){ .rpc = check->guard->config.rpc,
                                 .map = check->map,
                                 .shard = check->map->slot_shard[ino_slot(ino)],
                                 .timeout_ms = CALL_MS,
                                 .should_abort = is_stopping,
                                 .context = check->guard };
}

/* An inode that is gone has all zeros. */
static int read_attr(const struct check *check,
                     uint64_t ino,
                     Gabion__Attr *ret_attr)
{
    struct leader_call call = call_of(check, ino);
    Gabion__AttrReply *reply;
    int rc = CALL_GET_ATTR(to_leader(&call), &reply, .ino = ino);

    gabion__attr__init(ret_attr);
    if (rc == 0 && reply->attr != nullptr) {
        *ret_attr = *reply->attr;
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc == -ENOENT ? 0 : rc;
}

static int check_entry(const struct check *check,
                       const Gabion__InodeInfo *entry)
{
    Gabion__Attr attr;
    int rc;

    if (entry->attr == nullptr || validate_name(&entry->name, nullptr) != 0) {
        return -EPROTO;
    }
    attr = *entry->attr;
    rc = attr.data_version == 0 ? read_attr(check, attr.ino, &attr) : 0;
    return attr.is_retained || attr.loose_pin != 0 ? -EPERM : rc;
}

static int check_entries(const struct check *check, uint64_t directory)
{
    struct leader_call call = call_of(check, directory);
    uint8_t from[NAME_LENGTH_MAX + 1];
    bool is_end = false;
    Gabion__ListByNameRequest request =
        LIST_BY_NAME_REQUEST(.ino = directory, .from.data = from,
                             .limit = PAGE_ENTRIES, .annotation_max = 1);
    int rc = 0;

    while (rc == 0 && !is_end) {
        Gabion__ListByNameReply *page;

        rc = call_list_by_name(to_leader(&call), &request, &page);
        for (size_t i = 0; rc == 0 && i < page->n_entry; i++) {
            rc = check_entry(check, page->entry[i]);
        }
        is_end = rc != 0 || page->end || page->n_entry == 0;
        if (!is_end) {
            ProtobufCBinaryData last = page->entry[page->n_entry - 1]->name;

            memcpy(from, last.data, last.len);
            from[last.len] = 0;
            request.from.len = last.len + 1;
        }
        gabion__list_by_name_reply__free_unpacked(page, nullptr);
    }
    return rc == -ENOENT ? 0 : rc;
}

static bool may_end(const struct check *check, const Gabion__SetRetention *op)
{
    Gabion__Attr attr;

    return read_attr(check, op->ino, &attr) == 0 && attr.loose_pin != 0 &&
           attr.loose_pin == op->loose_pin &&
           check_entries(check, op->ino) == 0;
}

static bool ends_pin(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_SET_RETENTION &&
           op->set_retention->pin == GABION__PIN_CHANGE__PIN_END;
}

static void run_check(struct pool_job *job)
{
    struct check *check = (struct check *)job;
    const struct pin_guard_config *config = &check->guard->config;
    const Gabion__SubmitRequest *request =
        (const Gabion__SubmitRequest *)rpc_request_message(check->rpc);

    check->map = config->view->map(config->view->context);
    for (size_t i = 0; i < request->n_op; i++) {
        const Gabion__Op *op = request->op[i];

        if (ends_pin(op) && !may_end(check, op->set_retention)) {
            op->set_retention->loose_pin = 0; /* no pin has this number */
        }
    }
    config->admit(config->context, check->rpc);
    cluster_map_unref(check->map);
    free(check);
}

bool pin_guard_take(struct pin_guard *guard, struct rpc_request *rpc)
{
    const Gabion__SubmitRequest *request =
        (const Gabion__SubmitRequest *)rpc_request_message(rpc);
    struct check *check;
    struct rpc_caller caller;
    bool is_taken = false;

    for (size_t i = 0; i < request->n_op; i++) {
        is_taken |= ends_pin(request->op[i]);
    }
    /* meta_submit_serve() refuses an invalid request, and that of a client. */
    if (!is_taken || validate_submit(request, nullptr) != 0 ||
        (rpc_request_caller(rpc, &caller) == 0 &&
         caller.role.kind == ROLE_CLIENT)) {
        return false;
    }
    LOCK_GUARD(&guard->lock);
    check = guard->is_stopping ? nullptr : malloc(sizeof *check);
    if (check != nullptr) {
        *check =
            (struct check){ .job.run = run_check, .guard = guard, .rpc = rpc };
        thread_pool_submit(guard->pool, &check->job);
    } else {
        meta_reply_error(rpc, EAGAIN, nullptr);
    }
    return true;
}

int pin_guard_new(const struct pin_guard_config *config,
                  struct pin_guard **ret_guard)
{
    struct pin_guard *guard = calloc(1, sizeof *guard);
    int rc = guard != nullptr ? thread_pool_new_shared("pins", 1, &guard->pool)
                              : -ENOMEM;

    if (rc != 0) {
        free(guard);
        return rc;
    }
    guard->config = *config;
    (void)pthread_mutex_init(&guard->lock, nullptr);
    *ret_guard = guard;
    return 0;
}

void pin_guard_stop(struct pin_guard *guard)
{
    (void)pthread_mutex_lock(&guard->lock);
    guard->is_stopping = true;
    (void)pthread_mutex_unlock(&guard->lock);
    thread_pool_free(guard->pool);
    guard->pool = nullptr;
}

void pin_guard_free(struct pin_guard *guard)
{
    if (guard != nullptr) {
        pin_guard_stop(guard);
        (void)pthread_mutex_destroy(&guard->lock);
        free(guard);
    }
}
