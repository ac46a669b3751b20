/* The queues of deferred ops, one per shard: insertion, removal and queries.
 * session_defer.c sends them. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/mix64.h"

#include "client/meta/session_impl.h"

/* Maximum number of deferred ops per shard. */
constexpr unsigned DEFERRED_MAX = 16384;

/* --------------------------------------------------------------- concerned */

/* An inode has this many counters, each chosen by 16 bits of its hash. A false
 * positive makes a read wait for write-back. With 2,000 inodes in the queues,
 * that happens to one other inode in 5,000. */
constexpr unsigned N_PROBES = 4;

static_assert(SESSION_DEFERRED_SLOTS == UINT16_MAX + 1, "see concern_of()");

static uint32_t *concern_of(struct session *session,
                            uint64_t ino,
                            unsigned probe)
{
    return &session->deferred_counts[(uint16_t)(mix64(ino) >> 16 * probe)];
}

static void count_concerns_locked(struct session *session,
                                  const struct deferred *deferred,
                                  bool comes)
{
    for (size_t i = 0; i < SESSION_OP_INODES_MAX; i++) {
        for (unsigned j = 0; j < N_PROBES && deferred->inos[i] != 0; j++) {
            *concern_of(session, deferred->inos[i], j) +=
                comes ? 1 : UINT32_MAX;
        }
    }
}

static bool may_have_deferred_locked(struct session *session, uint64_t ino)
{
    bool may_have = true;

    for (unsigned i = 0; i < N_PROBES && may_have; i++) {
        may_have = *concern_of(session, ino, i) != 0;
    }
    return may_have;
}

bool session_has_deferred(struct session *session, uint64_t ino)
{
    LOCK_GUARD(&session->lock);
    return may_have_deferred_locked(session, ino);
}

size_t session_n_deferred(struct session *session)
{
    size_t n = 0;

    LOCK_GUARD(&session->lock);
    for (size_t i = 0; i < session->n_shards; i++) {
        n += session->shards[i].n_deferred;
    }
    return n;
}

/* Returns the new length of the list. */
static size_t add_inodes(const struct deferred *deferred,
                         uint64_t *inos,
                         size_t n,
                         size_t max)
{
    for (size_t i = 0; i < SESSION_OP_INODES_MAX && n < max; i++) {
        bool is_new = deferred->inos[i] != 0;

        for (size_t j = 0; j < n && is_new; j++) {
            is_new = inos[j] != deferred->inos[i];
        }
        if (is_new) {
            inos[n++] = deferred->inos[i];
        }
    }
    return n;
}

size_t session_list_deferred(struct session *session,
                             uint64_t *ret_inos,
                             size_t max)
{
    const struct deferred *deferred;
    size_t n = 0;

    LOCK_GUARD(&session->lock);
    for (size_t i = 0; i < session->n_shards; i++) {
        TAILQ_FOREACH (deferred, &session->shards[i].queue, link) {
            n = add_inodes(deferred, ret_inos, n, max);
        }
    }
    assert(n <= max);
    return n;
}

uint64_t session_last_deferred(struct session *session)
{
    LOCK_GUARD(&session->lock);
    return session->last_order;
}

uint64_t session_n_lost(struct session *session)
{
    return session->n_lost;
}

/* --------------------------------------------------------------- the queue */

void session_deferred_free(struct deferred *deferred)
{
    deferred->op->n_seen = deferred->n_seen;
    gabion__op__free_unpacked(deferred->op, nullptr);
    free(deferred);
}

struct deferred *session_deferred_new(const Gabion__Op *op,
                                      const uint64_t *inos,
                                      size_t n_inos)
{
    struct deferred *deferred = calloc(1, sizeof *deferred);
    size_t size = gabion__op__get_packed_size(op);
    uint8_t *bytes = malloc(size + 1);

    if (deferred != nullptr && bytes != nullptr) {
        (void)gabion__op__pack(op, bytes);
        deferred->op = gabion__op__unpack(nullptr, size, bytes);
        deferred->size = size;
    }
    free(bytes);
    if (deferred == nullptr || deferred->op == nullptr) {
        free(deferred);
        return nullptr;
    }
    assert(n_inos > 0 && n_inos <= SESSION_OP_INODES_MAX);
    memcpy(deferred->inos, inos, n_inos * sizeof inos[0]);
    deferred->n_seen = op->n_seen;
    deferred->op->n_seen = 0;
    if (deferred->op->now_ns == 0) {
        deferred->op->now_ns = clock_real_ns();
    }
    return deferred;
}

/* Whether the op requires a data version that `before`, which may be NULL, does
 * not provide. */
static bool may_await(const struct deferred *deferred,
                      const struct deferred *before)
{
    const Gabion__Op *op = deferred->op;

    return op->body_case == GABION__OP__BODY_RENAME &&
           op->rename->data_version != 0 &&
           (before == nullptr ||
            before->op->body_case != GABION__OP__BODY_COMMIT_WRITES ||
            before->inos[0] != op->rename->ino);
}

void session_queue_link_locked(struct session *session,
                               struct session_shard *shard,
                               struct deferred *before,
                               struct deferred *deferred)
{
    if (before != nullptr) {
        TAILQ_INSERT_AFTER(&shard->queue, before, deferred, link);
    } else {
        TAILQ_INSERT_HEAD(&shard->queue, deferred, link);
    }
    deferred->may_await = may_await(deferred, before);
    shard->n_awaiting += deferred->may_await;
    shard->n_deferred++;
    count_concerns_locked(session, deferred, true);
}

/* Link a new op, and announce it. */
static void insert_locked(struct session *session,
                          struct session_shard *shard,
                          struct deferred *before,
                          struct deferred *deferred)
{
    deferred->number = session->number;
    deferred->order = before != nullptr ? before->order : 0;
    session_queue_link_locked(session, shard, before, deferred);
    if (session->config.deferred != nullptr) {
        session->config.deferred(session->config.context, shard->n_deferred);
    }
}

void session_queue_take_locked(struct session *session,
                               struct session_shard *shard)
{
    struct deferred *first = TAILQ_FIRST(&shard->queue);

    TAILQ_REMOVE(&shard->queue, first, link);
    shard->n_awaiting -= first->may_await;
    shard->n_deferred--;
    count_concerns_locked(session, first, false);
    session_divert_end_locked(session, (uint32_t)(shard - session->shards),
                              first);
    session_promise_end_locked(session, shard, first->promised);
    if (first->result == nullptr) {
        session_erase_op_locked(session, first);
        session_order_release_locked(session);
    }
}

/* Whether the current send has had no reply for this long. */
static bool awaits_reply_locked(const struct session_shard *shard,
                                int64_t for_ms)
{
    return shard->is_sending &&
           clock_mono_ms() - shard->sending_since_ms > for_ms;
}

bool session_queue_is_stuck_locked(const struct session_shard *shard)
{
    return shard->is_stuck || awaits_reply_locked(shard, SESSION_SLOW_MS);
}

static bool is_unreachable_locked(const struct session_shard *shard)
{
    return awaits_reply_locked(shard, SESSION_UNREACHABLE_MS) ||
           session_overdue_ms_locked(shard) > SESSION_UNREACHABLE_MS;
}

bool session_has_unreachable_shard(struct session *session)
{
    bool lacks = false;

    LOCK_GUARD(&session->lock);
    for (size_t i = 0; i < session->n_shards; i++) {
        const struct session_shard *shard = &session->shards[i];

        lacks = lacks || shard->is_stuck || is_unreachable_locked(shard);
    }
    return lacks;
}

static bool is_responsive_locked(const struct session_shard *shard)
{
    return session_overdue_ms_locked(shard) <= SESSION_SLOW_MS &&
           !awaits_reply_locked(shard, SESSION_SLOW_MS);
}

/* Whether all shards whose ops share a queue with this one's are responsive. */
static bool is_reachable_locked(const struct session *session, uint32_t index)
{
    uint32_t queue = session_divert_queue_locked(session, index);
    bool is = session->shards[index].number == session->number;

    for (uint32_t i = 0; is && i < session->n_shards; i++) {
        is = session_divert_queue_locked(session, i) != queue ||
             is_responsive_locked(&session->shards[i]);
    }
    return is;
}

/* Shards that fail together are detected within one heartbeat period. When the
 * first counts as unreachable, none of them has replied recently. */
size_t session_list_reachable(struct session *session,
                              uint32_t ret_shards[SHARDS_MAX])
{
    bool is_any_unreachable = false;
    size_t n = 0;

    LOCK_GUARD(&session->lock);
    for (uint32_t i = 0; i < session->n_shards; i++) {
        const struct session_shard *shard = &session->shards[i];

        is_any_unreachable = is_any_unreachable || is_unreachable_locked(shard);
        if (is_reachable_locked(session, i)) {
            ret_shards[n++] = i;
        }
    }
    return is_any_unreachable ? n : 0;
}

/* Ops that may wait at one shard. */
static size_t deferred_max(const struct session *session)
{
    uint32_t ops_max =
        session->config.ops_max != nullptr
            ? __atomic_load_n(session->config.ops_max, __ATOMIC_RELAXED)
            : 0;

    return ops_max != 0 && ops_max < DEFERRED_MAX ? ops_max : DEFERRED_MAX;
}

/* Whether the op has been sent, or is among those that the sender has counted.
 */
static bool is_taken_locked(const struct session_shard *shard,
                            const struct deferred *deferred)
{
    return deferred->op->sequence != 0 ||
           (shard->is_sending && deferred->order <= shard->sending_last);
}

/* Queue the op before those that were deferred after `last`.
 * Errors: -EAGAIN as in session_defer() */
static int enqueue_locked(struct session *session,
                          struct session_shard *shard,
                          struct deferred *deferred,
                          uint64_t last)
{
    struct deferred *before = TAILQ_LAST(&shard->queue, deferred_queue);
    uint32_t index = (uint32_t)(shard - session->shards);
    const struct deferred *next = nullptr;

    while (before != nullptr && before->order > last) {
        next = before;
        before = TAILQ_PREV(before, deferred_queue, link);
    }
    if (last == 0 || shard->n_deferred >= deferred_max(session) ||
        (next != nullptr && is_taken_locked(shard, next)) ||
        !session_order_admits_locked(session, index) ||
        !session_promise_op_locked(session, shard, deferred)) {
        return -EAGAIN;
    }
    assert(shard->diversion.n_ops == 0);
    session_order_hold_locked(session, index);
    insert_locked(session, shard, before, deferred);
    deferred->order = last != UINT64_MAX ? last : ++session->last_order;
    session_record_op_locked(session, deferred);
    return 0;
}

int session_defer(struct session *session,
                  const Gabion__Op *op,
                  const uint64_t *inos,
                  size_t n_inos,
                  uint64_t last,
                  const uint64_t *dirty_since)
{
    uint32_t index = meta_client_shard(session->config.meta, inos[0]);
    struct deferred *deferred = session_deferred_new(op, inos, n_inos);
    int rc;

    if (deferred == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; dirty_since != nullptr && i < n_inos; i++) {
        deferred->shards[deferred->n_shards++] =
            meta_client_shard(session->config.meta, inos[i]);
    }
    (void)pthread_mutex_lock(&session->lock);
    rc = dirty_since != nullptr ? session_divert_choose_locked(
                                      session, deferred, dirty_since, &index)
                                : 0;
    if (rc == 0) {
        rc = enqueue_locked(session, &session->shards[index], deferred, last);
    }
    if (rc == 0) {
        session_divert_begin_locked(session, index, deferred);
    }
    (void)pthread_mutex_unlock(&session->lock);
    if (rc != 0) {
        session_deferred_free(deferred);
    }
    return rc;
}

/* ------------------------------------------------------------------ places */

size_t session_queue_count_locked(const struct session_shard *shard,
                                  uint64_t last)
{
    const struct deferred *next = TAILQ_FIRST(&shard->queue);
    size_t n = 0;

    while (next != nullptr && next->order <= last) {
        next = TAILQ_NEXT(next, link);
        n++;
    }
    return n;
}

static bool concerns(const struct deferred *deferred, uint64_t ino)
{
    for (size_t i = 0; i < SESSION_OP_INODES_MAX; i++) {
        if (deferred->inos[i] == ino) {
            return true;
        }
    }
    return false;
}

uint64_t session_last_deferred_on(struct session *session,
                                  uint64_t ino,
                                  uint64_t last)
{
    const struct deferred *next = nullptr;
    uint64_t found = 0;

    LOCK_GUARD(&session->lock);
    if (may_have_deferred_locked(session, ino)) {
        next =
            TAILQ_FIRST(&session->shards[session->turn.shard].queue); /* W5 */
    }
    for (; next != nullptr && next->order <= last;
         next = TAILQ_NEXT(next, link)) {
        found = concerns(next, ino) ? next->order : found;
    }
    return found;
}

uint64_t session_awaiting(struct session *session,
                          uint64_t ino,
                          uint64_t version)
{
    LOCK_GUARD(&session->lock);
    const struct session_shard *shard = &session->shards[session->turn.shard];
    const struct deferred *next =
        shard->n_awaiting > 0 && may_have_deferred_locked(session, ino)
            ? TAILQ_FIRST(&shard->queue)
            : nullptr;

    while (next != nullptr &&
           (!next->may_await || next->op->rename->ino != ino ||
            next->op->rename->data_version <= version)) {
        next = TAILQ_NEXT(next, link);
    }
    return next != nullptr ? next->order : 0;
}

uint32_t session_queue_of(struct session *session, uint64_t ino)
{
    uint32_t index = meta_client_shard(session->config.meta, ino);
    uint32_t open;
    bool is_foreign;

    (void)pthread_mutex_lock(&session->lock);
    open = session->turn.shard;
    is_foreign = session_divert_queue_locked(session, index) != open;
    (void)pthread_mutex_unlock(&session->lock);
    return is_foreign && session_last_deferred_on(session, ino, UINT64_MAX) != 0
               ? open
               : index;
}

void session_queue_put_locked(struct session *session,
                              struct session_shard *shard,
                              uint64_t last,
                              struct deferred *op)
{
    struct deferred *next = TAILQ_FIRST(&shard->queue);
    struct deferred *before = nullptr;

    while (next != nullptr &&
           (next->order <= last ||
            (next->op->sequence != 0 && next->number == session->number))) {
        before = next;
        next = TAILQ_NEXT(next, link);
    }
    insert_locked(session, shard, before, op);
    if (op->op->session != 0) {
        op->number = op->op->session; /* see session_submit_writes() */
        shard->queue_number = 0;
    }
}

/* Whether the op needs the result of a commit of older data. */
static bool awaits_commit_locked(const struct session *session,
                                 const struct deferred *deferred,
                                 bool is_interleaved)
{
    return (deferred->number != session->number || deferred->op->is_late) &&
           (!is_interleaved || session_op_victim(deferred->op) != 0);
}

uint64_t session_message_limit(struct session *session,
                               uint64_t ino,
                               uint64_t first,
                               bool is_interleaved)
{
    uint32_t index = session_queue_of(session, ino);
    size_t n = 0;
    LOCK_GUARD(&session->lock);
    const struct deferred *next = TAILQ_FIRST(&session->shards[index].queue);

    for (; next != nullptr && next->order < first;
         next = TAILQ_NEXT(next, link)) {
        n += 1u + next->may_await;
    }
    /* A few older ops do not justify a separate message. */
    n = n < SESSION_MESSAGE_OPS / 2 ? n : 0;
    for (; next != nullptr && n + next->may_await < SESSION_MESSAGE_OPS - 1 &&
           !(next->order > first &&
             awaits_commit_locked(session, next, is_interleaved));
         next = TAILQ_NEXT(next, link)) {
        n += 1u + next->may_await;
    }
    return next != nullptr ? next->order - 1 : session->last_order;
}

void session_queue_withdraw_locked(struct session_shard *shard,
                                   struct deferred *op)
{
    assert(op->result != nullptr); /* a deferred op is a promise (W1) */
    TAILQ_REMOVE(&shard->queue, op, link);
    shard->n_deferred--;
    session_end_op_locked(shard, op->op, false);
}
