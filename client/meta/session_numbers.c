/* Allocation of inode numbers and object ids. */
#include <errno.h>

#include "cluster/meta/ino.h"
#include "common/random.h"

#include "client/meta/session_impl.h"

/* A restore or a recovery advances session numbers at least this far. */
constexpr uint64_t SESSION_AFTER_RESTORE = UINT64_C(1) << 32;

static int reserve_range(struct session *session,
                         uint32_t index,
                         int64_t deadline_ms,
                         struct ino_range *ret_range)
{
    Gabion__ReserveInodes body = GABION__RESERVE_INODES__INIT;
    Gabion__Op op = session_op(&body.base);
    struct session_result result;
    int rc;

    ret_range->slots_version = meta_client_slots_version(session->config.meta);
    body.count = INO_RANGE;
    op.slots_version = ret_range->slots_version + 1;
    rc = session_submit_to(session, index, &op, deadline_ms, &result);
    if (rc == 0) {
        ret_range->next = ino_sequence(result.op->ino);
        ret_range->end = ret_range->next + INO_RANGE;
    }
    session_result_clear(&result);
    return rc == 0 && ret_range->next == 0 ? -EPROTO : rc;
}

int session_refill_locked(struct session *session,
                          uint32_t index,
                          int64_t deadline_ms)
{
    struct session_shard *shard = &session->shards[index];
    struct ino_range range = { 0 };
    uint64_t number = shard->number;
    int rc;

    shard->is_refilling = true;
    (void)pthread_mutex_unlock(&session->lock);
    rc = reserve_range(session, index, deadline_ms, &range);
    (void)pthread_mutex_lock(&session->lock);
    shard->is_refilling = false;
    if (rc == 0 && shard->number == number) {
        shard->prefetched = range;
    }
    (void)pthread_cond_broadcast(&session->changed);
    return rc;
}

/* Have the worker fetch the next range before this one runs out. */
static void want_refill_locked(struct session *session,
                               struct session_shard *shard)
{
    if (shard->numbers.end - shard->numbers.next < INO_RANGE / 2 &&
        shard->prefetched.next == shard->prefetched.end &&
        !shard->is_refilling && !shard->wants_refill) {
        shard->wants_refill = true;
        worker_wake(&session->heartbeat);
    }
}

static bool is_usable(const struct ino_range *range, uint64_t slots_version)
{
    return range->next != range->end && range->slots_version >= slots_version;
}

/* Take a sequence from a range that was reserved under `slots_version` or
 * later. */
static int take_sequence(struct session *session,
                         uint32_t index,
                         uint64_t slots_version,
                         uint64_t *ret_sequence)
{
    struct session_shard *shard = &session->shards[index];
    struct ino_range *numbers = &shard->numbers;
    int rc = session_attach(session, index, 0);

    if (rc != 0) {
        return rc;
    }
    LOCK_GUARD(&session->lock);
    while (rc == 0 && !is_usable(numbers, slots_version)) {
        if (shard->prefetched.next != shard->prefetched.end) {
            *numbers = shard->prefetched;
            shard->prefetched = (struct ino_range){ 0 };
        } else if (shard->is_refilling) {
            (void)pthread_cond_wait(&session->changed, &session->lock);
        } else {
            rc = session_refill_locked(session, index, 0);
        }
    }
    if (rc == 0) {
        /* Under a later version the slot may be in another shard. */
        rc = numbers->slots_version == slots_version ? 0 : -ERR_SLOT_MOVED;
        *ret_sequence = numbers->next++;
        want_refill_locked(session, shard);
    }
    return rc;
}

/* A number is unique if its range was reserved while the shard served the slot.
 * It stays so after a move, because the new shard continues the old one's
 * count.
 */
int session_new_ino(struct session *session, unsigned slot, uint64_t *ret_ino)
{
    const struct meta_client *meta = session->config.meta;
    int64_t deadline_ms = meta_client_deadline_ms(meta);

    for (;;) {
        uint64_t version = meta_client_slots_version(meta);
        uint32_t index = meta_client_slot_shard(meta, slot);
        uint64_t sequence = 0;
        int rc = version == meta_client_slots_version(meta)
                     ? take_sequence(session, index, version, &sequence)
                     : -ERR_SLOT_MOVED;

        if (rc == 0) {
            *ret_ino = ino_make(slot, sequence);
        }
        if (rc != -ERR_SLOT_MOVED) {
            return rc;
        }
        rc = meta_client_await_slots(meta, version, deadline_ms);
        if (rc != 0) {
            return rc;
        }
    }
}

/* The value from which a session counts its objects. After a restore, session
 * numbers are unique only with high probability. The count then starts at a
 * random value, because a repeated object id repeats an AES-CTR key stream. */
static uint64_t first_serial(uint64_t number)
{
    uint64_t random = number >= SESSION_AFTER_RESTORE ? random_id() : 0;

    /* The upper half of the range is left for counting. */
    return random >> (OBJECT_SHARD_BITS + 1);
}

void session_new_object(struct session *session,
                        uint32_t shard,
                        struct object_id *ret_id)
{
    LOCK_GUARD(&session->lock);
    if (session->serial == 0) {
        session->serial = first_serial(session->number);
        session->n_reserved = 1; /* the record has no serial yet */
    }
    ret_id->session = session->number;
    ret_id->serial = object_serial(shard, ++session->serial);
    session_use_number_locked(session);
}
