/* Taking leases of any kind: waiting for this mount's turn, the request, and
 * the local state that a grant allows. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "proto/stubs.pb-c.h"

#include "client/inode/file_meta.h"
#include "client/lease/leases_internal.h"

/* One message of TakeLease ops: the wanted lease, and those taken ahead. */
struct request {
    size_t n;
    struct lease *leases[LEASE_REQUEST_MAX];
    Gabion__TakeLease bodies[LEASE_REQUEST_MAX];
    Gabion__Op ops[LEASE_REQUEST_MAX];
};

/* ---------------------------------------------------------------- accepting */

/* Nothing revalidates the cached data of an owned inode, so do it now. */
static void revalidate(const struct leases *leases, const Gabion__Attr *attr)
{
    struct file *file = file_find(leases->config.files, attr->ino);

    if (file != nullptr) {
        file_set_policy(file, attr->policy);
        file_meta_revalidate(file, attr);
        file_put(file);
    }
}

/* Errors: -EAGAIN the grant is no longer valid; -ENOMEM */
static int own_file(struct leases *leases,
                    struct lease *lease,
                    const struct lease_grant *grant)
{
    int rc = lease->inode == nullptr
                 ? inode_get(leases->config.inodes, lease->ino, &lease->inode)
                 : 0;

    if (rc != 0) {
        return rc;
    }
    revalidate(leases, &grant->attr);
    LOCK_GUARD(&leases->change_lock);
    rc = lease_grant_is_valid(leases, grant) ? 0 : -EAGAIN;
    if (rc == 0) {
        leases->file_granted_ms = clock_mono_ms();
        inode_own(lease->inode, &grant->attr, true);
    }
    return rc;
}

/* A directory that is leased ahead has no local state until it is needed.
 * Errors: those of own_file() and lease_names_load() */
static int accept_grant(struct leases *leases,
                        const struct lease_wish *wish,
                        struct lease *lease,
                        const struct lease_grant *grant)
{
    int rc;

    assert(grant->attr.ino == lease->ino);
    if (wish->kind == LEASE_NOTHING) {
        lease->has_locks = true;
        lease->had_locks = true;
        wish->locks_taken(wish->context, grant->session, grant->request_stamp,
                          &grant->attr);
        return 0;
    }
    if (wish->kind == LEASE_DIRECTORY && lease->ino != wish->ino) {
        lease->grant = malloc(sizeof *lease->grant);
        if (lease->grant != nullptr) {
            *lease->grant = *grant;
        }
        return 0;
    }
    rc = wish->kind == LEASE_FILE ? own_file(leases, lease, grant)
                                  : lease_names_load(leases, grant);
    lease->kind = rc == 0 ? wish->kind : LEASE_UNUSED;
    return rc;
}

/* --------------------------------------------------------------- requesting */

/* If an inode moves to another shard meanwhile, no lease is granted. */
static void fill_request(struct leases *leases,
                         const struct lease_wish *wish,
                         struct request *request)
{
    uint64_t slots_version = meta_client_slots_version(leases->config.meta);

    request->n = 1 + lease_ahead_choose(leases, wish, request->leases + 1);
    for (size_t i = 0; i < request->n; i++) {
        gabion__take_lease__init(&request->bodies[i]);
        request->bodies[i].ino = request->leases[i]->ino;
        request->bodies[i].is_file_lease = wish->kind == LEASE_FILE;
        request->ops[i] = session_op(&request->bodies[i].base);
        request->ops[i].slots_version = slots_version + 1;
    }
}

/* Whether the reply grants its lease number `index`, on the inode `ino`. If so,
 * set the attributes of `grant`. `reply` may be NULL. */
static bool is_granted(const Gabion__SubmitReply *reply,
                       size_t index,
                       uint64_t ino,
                       struct lease_grant *grant)
{
    const Gabion__OpResult *result = reply != nullptr && index < reply->n_result
                                         ? reply->result[index]
                                         : nullptr;

    if (result == nullptr || result->error != 0 || result->n_attr == 0 ||
        result->attr[0]->ino != ino) {
        return false;
    }
    grant->attr = attr_copy(result->attr[0]);
    return true;
}

/* Errors: -EBUSY, -EPROTO; those of session_submit() and accept_grant() */
static int send_request(struct leases *leases,
                        const struct lease_wish *wish,
                        struct request *request)
{
    struct lease_grant grant = { .request_stamp =
                                     inode_table_now(leases->config.inodes) };
    struct session_result result;
    int rc = session_submit_batch(leases->config.session, wish->ino,
                                  request->ops, request->n, &result);

    grant.session = request->ops[0].session;
    for (size_t i = 1; i < request->n; i++) {
        struct lease *lease = request->leases[i];

        lease->kind = LEASE_UNUSED;
        if (is_granted(result.reply, i, lease->ino, &grant)) {
            (void)accept_grant(leases, wish, lease, &grant);
        }
        lease_settle(leases, lease);
    }
    if (rc == 0) {
        rc = is_granted(result.reply, 0, wish->ino, &grant)
                 ? accept_grant(leases, wish, request->leases[0], &grant)
                 : -EPROTO;
    }
    session_result_clear(&result);
    return rc;
}

/* Errors: -ENOMEM; those of leases_flush_inode() and send_request() */
static int request_lease(struct leases *leases,
                         const struct lease_wish *wish,
                         struct lease *lease)
{
    struct request *request = malloc(sizeof *request);
    int rc =
        request != nullptr ? leases_flush_inode(leases, wish->ino) : -ENOMEM;

    if (rc == 0) {
        request->leases[0] = lease;
        fill_request(leases, wish, request);
        rc = send_request(leases, wish, request);
        if (rc != 0 && rc != -EBUSY && lease->kind == LEASE_NOTHING) {
            lease->kind = LEASE_UNUSED;
        }
    }
    free(request);
    return rc;
}

/* With other writers, the grant is the only source of the file's attributes.
 * Errors: -EPROTO, -ENOMEM; those of session_submit() */
static int request_range(struct leases *leases,
                         const struct lease_wish *wish,
                         struct lease *lease)
{
    Gabion__ByteSet wanted = byte_set_encode(wish->bytes);
    Gabion__TakeLease body = GABION__TAKE_LEASE__INIT;
    Gabion__Op op = session_op(&body.base);
    struct byte_set granted = wish->bytes;
    struct session_result result;
    struct inode_change change;
    const Gabion__Attr *attr;
    int rc;

    assert(lease->ino == wish->ino);
    body.ino = wish->ino;
    body.bytes = &wanted;
    op.slots_version = meta_client_slots_version(leases->config.meta) + 1;
    inode_change_begin(leases->config.inodes, wish->ino, &change);
    rc = session_submit_batch(leases->config.session, wish->ino, &op, 1,
                              &result);
    attr = session_result_attr(&result, wish->ino);
    inode_change_end(&change, attr);
    if (rc == 0 && (attr == nullptr || result.op->length < granted.end)) {
        rc = -EPROTO;
    }
    if (rc == 0) {
        revalidate(leases, attr);
        granted.end = result.op->length;
        lease->is_brief = wish->is_brief;
        rc = lease_table_add_range(leases->table, lease, op.session, granted);
    }
    if (rc != -EBUSY && lease->inode == nullptr) {
        lease->kind = LEASE_RANGES;
    }
    session_result_clear(&result);
    return rc;
}

/* ------------------------------------------------------------------- taking */

/* Whether the wish is fulfilled. If the kernel has forgotten the inode of a
 * directory, the rest of its local state is dropped too. */
static bool is_ready(struct leases *leases, const struct lease_wish *wish)
{
    bool is = wish->kind != LEASE_NOTHING &&
              inode_info_of(leases->config.inodes, wish->ino).is_owned;

    if (wish->kind == LEASE_DIRECTORY) {
        LOCK_GUARD(&leases->change_lock);
        is = is && name_cache_is_leased(leases->config.names, wish->ino);
        if (!is) {
            leases_forget_locked(leases, wish->ino);
        }
    }
    return is;
}

/* Errors: -ETIMEDOUT; those of request_lease() */
static int try_take(struct leases *leases, const struct lease_wish *wish)
{
    uint32_t shard = meta_client_shard(leases->config.meta, wish->ino);
    struct lease *lease = lease_table_begin_take(
        leases->table, wish->ino, shard, clock_mono_ms() + LEASE_SETTLE_MS);
    int rc = 0;

    if (lease == nullptr) {
        return -ETIMEDOUT;
    }
    inode_table_use_term(leases->config.inodes, shard); /* L6 */
    if (!is_ready(leases, wish)) {
        rc = lease->grant != nullptr &&
                     lease_grant_is_valid(leases, lease->grant)
                 ? accept_grant(leases, wish, lease, lease->grant)
                 : request_lease(leases, wish, lease);
    }
    /* A write under a lock must not wait for the end of this turn, which waits
     * for the unlock. After an error, the write asks again. */
    if (rc == 0 && wish->will_write) {
        (void)request_range(
            leases,
            &(struct lease_wish){ .ino = wish->ino, .bytes = BYTE_SET_ALL },
            lease);
    }
    free(lease->grant);
    lease->grant = nullptr;
    lease_settle(leases, lease);
    return rc;
}

/* Errors: -EBUSY work without the lease; those of the RPC */
static int await_turn(struct leases *leases, const struct lease_wish *wish)
{
    Gabion__ByteSet bytes = byte_set_encode(wish->bytes);

    return CALL_GET_ATTR(meta_to_inode(leases->config.meta, wish->ino), nullptr,
                         .ino = wish->ino, .awaits_turn = true,
                         .awaited =
                             wish->kind == LEASE_RANGES ? &bytes : nullptr);
}

/* Errors: those of await_turn() and try_take() */
static int take_in_turn(struct leases *leases, const struct lease_wish *wish)
{
    int rc = lease_table_await_return(leases->table, wish->ino,
                                      clock_mono_ms() + LEASE_SETTLE_MS)
                 ? 0
                 : await_turn(leases, wish);

    return rc != 0 ? rc : try_take(leases, wish);
}

int lease_take(struct leases *leases,
               const struct lease_wish *wish,
               bool is_contended)
{
    int rc;

    if (leases->config.is_for_writes_only) {
        return -EAGAIN;
    }
    rc = is_contended ? -EBUSY : try_take(leases, wish);
    return rc == -EBUSY ? take_in_turn(leases, wish) : rc;
}

int lease_take_range(struct leases *leases,
                     const struct lease_wish *wish,
                     bool awaits_turn)
{
    uint32_t shard = meta_client_shard(leases->config.meta, wish->ino);
    int rc = awaits_turn ? await_turn(leases, wish) : 0;
    struct lease *lease =
        rc == 0 ? lease_table_begin_take(leases->table, wish->ino, shard,
                                         clock_mono_ms() + LEASE_SETTLE_MS)
                : nullptr;

    assert(wish->kind == LEASE_RANGES && byte_set_is_valid(wish->bytes));
    if (lease == nullptr) {
        return rc == 0 || rc == -EBUSY ? -EAGAIN : rc;
    }
    inode_table_use_term(leases->config.inodes, shard); /* L6 */
    if (!is_ready(leases, wish) &&
        !lease_table_covers(leases->table, wish->ino,
                            session_number(leases->config.session),
                            wish->bytes)) {
        rc = leases_flush_inode(leases, wish->ino);
        rc = rc != 0 ? rc : request_range(leases, wish, lease);
    }
    lease_settle(leases, lease);
    return rc;
}
