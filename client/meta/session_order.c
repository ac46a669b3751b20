#include "client/meta/session_order.h"

#include <assert.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/backoff.h"

#include "client/meta/session_impl.h"

/* A turn outlasts the flush that ends it, unless its programs pause. */
constexpr int TURN_MIN_MS = 20;
constexpr int TURN_ROUND_TRIPS = 4;
constexpr int PAUSE_MS = 3;

/* One program that alternates between shards would wait for a pause in vain. So
 * after a wait in which no other made a promise, so many calls do not wait. */
constexpr unsigned IMPATIENT_CALLS = 15;

/* After waiting for this many turns, a call makes its change synchronously. */
constexpr int TURNS_MAX = 16;

/* With the timeout of a heartbeat, this is longer than an election takes. */
constexpr int DOWN_MS = 4000;

/* ----------------------------------------------------------------- promises */

struct session_order session_order_get(struct session *session)
{
    const struct session_turn *turn = &session->turn;

    LOCK_GUARD(&session->lock);
    const struct session_shard *shard = &session->shards[turn->shard];

    return (struct session_order){
        .shard = turn->n_holds > 0 ? turn->shard : SESSION_NO_SHARD,
        .first = turn->n_holds > 0 ? turn->first : turn->last + 1,
        .last = turn->last,
        .op_position = session->last_order,
        .has_few_ops =
            shard->n_deferred + shard->n_awaiting < SESSION_MESSAGE_OPS - 1,
    };
}

bool session_order_admits_locked(const struct session *session, uint32_t shard)
{
    const struct session_turn *turn = &session->turn;

    return (turn->n_holds == 0 || turn->shard == shard) &&
           (turn->next == shard || clock_mono_ms() >= turn->reserved_until_ms);
}

void session_order_hold_locked(struct session *session, uint32_t shard)
{
    struct session_turn *turn = &session->turn;

    assert(turn->n_holds == 0 || turn->shard == shard); /* W5 */
    turn->used_ms = clock_mono_ms();
    turn->reserved_until_ms = 0;
    turn->last++;
    if (turn->n_holds++ == 0) {
        turn->first = turn->last;
    }
    if (turn->shard != shard) {
        turn->shard = shard;
        turn->since_ms = turn->used_ms;
    }
}

bool session_order_hold(struct session *session, uint32_t shard)
{
    LOCK_GUARD(&session->lock);
    bool admits = session_order_admits_locked(session, shard);

    if (admits) {
        session_order_hold_locked(session, shard);
    }
    return admits;
}

void session_order_release_locked(struct session *session)
{
    assert(session->turn.n_holds > 0);
    session->turn.n_holds--;
}

void session_order_release(struct session *session)
{
    LOCK_GUARD(&session->lock);
    session_order_release_locked(session);
}

int session_order_flush(struct session *session)
{
    return session->config.keep_promises != nullptr
               ? session->config.keep_promises(session->config.context)
               : 0;
}

/* -------------------------------------------------------------------- turns */

static bool admits(struct session *session, uint32_t shard)
{
    LOCK_GUARD(&session->lock);
    return session_order_admits_locked(session, shard);
}

/* Whether the call is to flush at once. `*ret_last`: the latest promise. */
static bool is_impatient(struct session *session, uint64_t *ret_last)
{
    struct session_turn *turn = &session->turn;
    LOCK_GUARD(&session->lock);
    bool is = turn->n_impatient > 0;

    turn->n_impatient -= is;
    *ret_last = turn->last;
    return is;
}

/* Reserve the next turn if the current one is over, which stops further
 * promises for other shards. The wait began after the promise `last`. */
static bool reserve(struct session *session,
                    uint32_t shard,
                    uint64_t last,
                    int64_t turn_ms)
{
    struct session_turn *turn = &session->turn;
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&session->lock);
    if (now_ms < turn->reserved_until_ms ||
        now_ms < MIN(turn->since_ms + turn_ms, turn->used_ms + PAUSE_MS)) {
        return false;
    }
    turn->next = shard;
    turn->reserved_until_ms = INT64_MAX;
    turn->n_impatient = turn->last == last ? IMPATIENT_CALLS : 0;
    return true;
}

/* The reservation lapses if the caller then makes no promise after all. */
static int begin_turn(struct session *session, uint32_t shard)
{
    struct session_turn *turn = &session->turn;
    int rc = session_order_flush(session);

    LOCK_GUARD(&session->lock);
    if (turn->next == shard && turn->reserved_until_ms == INT64_MAX) {
        turn->reserved_until_ms = clock_mono_ms() + PAUSE_MS;
    }
    return rc;
}

int session_order_await_turn(struct session *session, uint32_t shard)
{
    struct backoff backoff;
    int64_t turn_ms;
    uint64_t last;
    int rc;

    if (admits(session, shard)) {
        return 0;
    }
    rc = is_impatient(session, &last) ? session_order_flush(session) : 0;
    turn_ms = MAX(TURN_MIN_MS,
                  TURN_ROUND_TRIPS *
                      (int64_t)meta_client_round_trip_ms(session->config.meta));
    backoff = backoff_until(clock_mono_ms() + TURNS_MAX * turn_ms, 1);
    while (rc == 0 && !admits(session, shard)) {
        if (reserve(session, shard, last, turn_ms)) {
            return begin_turn(session, shard);
        }
        if (backoff_wait(&backoff) != 0) {
            break;
        }
    }
    return rc;
}

/* ------------------------------------------------------ shards that are down
 */

void session_order_note_beat_locked(struct session_shard *shard, bool has_reply)
{
    struct session_beats *beats = &shard->beats;

    beats->last_ms = clock_mono_ms();
    if (beats->are_missed == has_reply) {
        beats->are_missed = !has_reply;
        beats->first_ms = beats->last_ms;
    }
}

/* A mount that is paused or cut off reaches no shard, and must keep the order
 * when it returns. So only the time in which another shard replied counts. */
static enum session_reach reach_locked(const struct session *session,
                                       const struct session_beats *beats)
{
    for (size_t i = 0; beats->are_missed && i < session->n_shards; i++) {
        const struct session_beats *other = &session->shards[i].beats;

        if (!other->are_missed &&
            MIN(beats->last_ms, other->last_ms) >=
                MAX(beats->first_ms, other->first_ms) + DOWN_MS) {
            return SESSION_IS_DOWN;
        }
    }
    return beats->are_missed ? SESSION_MISSES : SESSION_REACHES;
}

enum session_reach session_order_reach(struct session *session, uint32_t shard)
{
    enum session_reach worst = SESSION_REACHES;

    LOCK_GUARD(&session->lock);
    for (uint32_t i = 0; i < session->n_shards; i++) {
        if (i == shard || session_divert_queue_locked(session, i) == shard) {
            enum session_reach reach =
                reach_locked(session, &session->shards[i].beats);

            worst = MAX(worst, reach);
        }
    }
    return worst;
}
