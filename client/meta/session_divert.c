/* Choosing the queue of a deferred op with Op.cross_shard.
 *
 * Each shard must get the mount's changes in call order, and queues are sent
 * independently of each other. So such an op joins one queue, the *carrier*.
 * Its other shards are *diverted* to that queue until the op has its reply:
 *
 * 1. A shard is diverted only while it has no ops and no dirty data of its own,
 *    and to one queue at a time.
 * 2. No op joins the queue of a diverted shard, which is not the open one.
 * 3. Flushing a diverted shard flushes the ops of its carrier.
 *
 * An op that these rules exclude is submitted directly, after a flush that ends
 * all diversions. */
#include <errno.h>
#include <sys/param.h>

#include "cluster/meta/op.h"
#include "common/feature.h"

#include "client/meta/session_impl.h"

constexpr uint32_t NO_QUEUE = UINT32_MAX;

/* Ops that went ahead of their data, for lack of nodes, keep the diversion open
 * until that data is committed. */
static bool is_diverted(const struct session_diversion *diversion,
                        const uint64_t *dirty_since)
{
    return diversion->n_ops > 0 ||
           dirty_since[diversion->carrier] < diversion->last;
}

/* Note that the op must join this queue. Returns false on a conflict. */
static bool require(uint32_t *queue, uint32_t required)
{
    bool is_possible = *queue == NO_QUEUE || *queue == required;

    *queue = required;
    return is_possible;
}

/* A program goes on in the shard that had the last turn, so the op stays there
 * if it can. While that shard is open, no other may take it. */
static uint32_t prefer_locked(const struct session *session,
                              const struct deferred *deferred)
{
    uint32_t last = session->turn.shard;
    bool stays = session->turn.n_holds > 0;

    for (size_t i = 0; i < deferred->n_shards; i++) {
        stays = stays || deferred->shards[i] == last;
    }
    return stays && session_order_admits_locked(session, last)
               ? last
               : deferred->shards[0];
}

/* A lease must exist when its op has the reply, so that its return cannot
 * overtake it. Only the carrier has executed its part by then. */
static uint32_t queue_for_lease(const struct session *session,
                                const Gabion__Op *op)
{
    if (!op->cross_shard->takes_lease) {
        return NO_QUEUE;
    }
    return meta_client_shard(session->config.meta,
                             op->body_case == GABION__OP__BODY_LINK
                                 ? op->link->ino
                                 : op->rename->ino);
}

static bool has_level(const struct session_shard *shard, const Gabion__Op *op)
{
    return op_cross_shard_level(op) <=
           MAX(shard->feature_level, FEATURE_LEVEL_FLOOR);
}

int session_divert_choose_locked(const struct session *session,
                                 const struct deferred *deferred,
                                 const uint64_t *dirty_since,
                                 uint32_t *ret_index)
{
    uint32_t queue = queue_for_lease(session, deferred->op);
    bool is_possible = true;

    for (size_t at = 0; is_possible && at < deferred->n_shards; at++) {
        uint32_t i = deferred->shards[at];
        const struct session_shard *shard = &session->shards[i];

        if (session_queue_is_stuck_locked(shard) ||
            session_overdue_ms_locked(shard) > SESSION_SLOW_MS ||
            !has_level(shard, deferred->op)) {
            return -EAGAIN;
        }
        if (shard->n_deferred > 0 || shard->is_sending ||
            dirty_since[i] != UINT64_MAX) {
            is_possible = require(&queue, i);
        }
        if (is_possible && is_diverted(&shard->diversion, dirty_since)) {
            is_possible = require(&queue, shard->diversion.carrier);
        }
    }
    *ret_index = queue != NO_QUEUE ? queue : prefer_locked(session, deferred);
    return is_possible && has_level(&session->shards[*ret_index], deferred->op)
               ? 0
               : -EAGAIN;
}

void session_divert_begin_locked(struct session *session,
                                 uint32_t index,
                                 const struct deferred *deferred)
{
    for (size_t i = 0; i < deferred->n_shards; i++) {
        struct session_diversion *diversion =
            &session->shards[deferred->shards[i]].diversion;

        if (deferred->shards[i] != index) {
            diversion->first =
                diversion->n_ops == 0 ? deferred->order : diversion->first;
            diversion->last = deferred->order;
            diversion->carrier = index;
            diversion->n_ops++;
        }
    }
}

void session_divert_end_locked(struct session *session,
                               uint32_t index,
                               const struct deferred *deferred)
{
    for (size_t i = 0; i < deferred->n_shards; i++) {
        session->shards[deferred->shards[i]].diversion.n_ops -=
            deferred->shards[i] != index;
    }
}

uint32_t session_divert_queue_locked(const struct session *session,
                                     uint32_t index)
{
    const struct session_diversion *diversion =
        &session->shards[index].diversion;

    return diversion->n_ops > 0 ? diversion->carrier : index;
}

uint64_t session_last_diversion(struct session *session,
                                uint32_t shard,
                                uint32_t *ret_carrier)
{
    LOCK_GUARD(&session->lock);
    *ret_carrier = session->shards[shard].diversion.carrier;
    return session->shards[shard].diversion.last;
}

uint64_t session_commit_position(struct session *session,
                                 uint64_t ino,
                                 uint64_t last)
{
    uint32_t index = meta_client_shard(session->config.meta, ino);
    const struct session_diversion *diversion =
        &session->shards[index].diversion;

    LOCK_GUARD(&session->lock);
    return diversion->n_ops > 0 && diversion->first <= last
               ? diversion->first - 1
               : last;
}
