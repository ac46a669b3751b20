/* The ops that take and give leases of any kind. The caller holds the shard's
 * exchange mutex. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"

#include "client/lease/leases_internal.h"

/* For each thread, the struct lease_exchange that it holds. */
static pthread_key_t held_key;

static void create_key(void)
{
    if (pthread_key_create(&held_key, NULL) != 0) {
        abort();
    }
}

static struct lease_exchange *get_held(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, create_key);
    return pthread_getspecific(held_key);
}

static void set_held(struct lease_exchange *exchange)
{
    if (pthread_setspecific(held_key, exchange) != 0) {
        abort();
    }
}

bool lease_exchange_lock(struct leases *leases,
                         uint64_t ino,
                         int64_t deadline_ms)
{
    uint64_t version = meta_client_slots_version(leases->config.meta);
    struct lease_exchange *exchange =
        &leases->exchanges[meta_client_shard(leases->config.meta, ino)];
    pthread_mutex_t *mutex = &exchange->mutex;
    const struct lease_exchange *held = get_held();
    bool is_locked = deadline_ms == 0 ? pthread_mutex_trylock(mutex) == 0
                     : deadline_ms == INT64_MAX
                         ? pthread_mutex_lock(mutex) == 0
                         : clock_mutex_lock(mutex, deadline_ms);

    if (is_locked) {
        assert(held == NULL);
        exchange->slots_version = version;
        set_held(exchange);
    }
    return is_locked;
}

void lease_exchange_unlock(void)
{
    struct lease_exchange *held = get_held();

    set_held(NULL);
    (void)pthread_mutex_unlock(&held->mutex);
}

/* One message of TakeLease ops. */
struct request {
    Gabion__TakeLease bodies[LEASE_REQUEST_MAX];
    Gabion__Op ops[LEASE_REQUEST_MAX];
};

static void fill_request(struct request *request,
                         const struct lease_grant *grants,
                         size_t n,
                         bool is_file_lease)
{
    for (size_t i = 0; i < n; i++) {
        gabion__take_lease__init(&request->bodies[i]);
        request->bodies[i].ino = grants[i].attr.ino;
        request->bodies[i].is_file_lease = is_file_lease;
        gabion__op__init(&request->ops[i]);
        request->ops[i].body_case = GABION__OP__BODY_TAKE_LEASE;
        request->ops[i].slots_version = get_held()->slots_version + 1;
        request->ops[i].take_lease = &request->bodies[i];
    }
}

/* The attributes with which the reply grants its lease number `index`, on the
 * inode `ino`; NULL if it does not. */
static const Gabion__Attr *find_granted(const Gabion__SubmitReply *reply,
                                        size_t index,
                                        uint64_t ino)
{
    const Gabion__OpResult *result =
        index < reply->n_result ? reply->result[index] : NULL;

    return result != NULL && result->error == 0 && result->n_attr > 0 &&
                   result->attr[0]->ino == ino
               ? result->attr[0]
               : NULL;
}

int lease_request(struct leases *leases,
                  struct lease_grant *grants,
                  size_t n,
                  bool is_file_lease)
{
    uint64_t first = grants[0].attr.ino;
    inode_stamp request_stamp = inode_table_now(leases->config.inodes);
    struct session_result result;
    struct request *request;
    int rc;

    if (!lease_watch_shard(leases,
                           meta_client_shard(leases->config.meta, first))) {
        return -EAGAIN;
    }
    request = malloc(sizeof *request);
    if (request == NULL) {
        return -ENOMEM;
    }
    fill_request(request, grants, n, is_file_lease);
    rc = session_submit_batch(leases->config.session, first, request->ops, n,
                              &result);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        const Gabion__Attr *attr =
            find_granted(result.reply, i, grants[i].attr.ino);

        grants[i] = (struct lease_grant){ .request_stamp = request_stamp,
                                          .session = request->ops[0].session };
        if (attr != NULL) {
            grants[i].attr = *attr;
            grants[i].attr.base.n_unknown_fields = 0;
            grants[i].attr.base.unknown_fields = NULL;
        }
    }
    session_result_clear(&result);
    free(request);
    return rc == 0 && grants[0].attr.ino == 0 ? -EPROTO : rc;
}

int lease_give(struct leases *leases,
               uint64_t *inos,
               size_t n,
               Gabion__LeaseKinds kinds)
{
    Gabion__GiveLeases body = GABION__GIVE_LEASES__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct session_result result;
    int rc;

    body.ino = inos;
    body.n_ino = n;
    body.kinds = kinds;
    op.body_case = GABION__OP__BODY_GIVE_LEASES;
    op.give_leases = &body;
    rc = session_submit(leases->config.session, inos[0], &op, &result);
    session_result_clear(&result);
    return rc;
}
