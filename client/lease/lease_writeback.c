/* Metadata writeback. One worker flushes local changes to the shards in rounds,
 * once a second and on request. Other threads wait for a round instead of
 * flushing themselves, so that they can stop waiting while shards are
 * unreachable.
 *
 * An unreachable shard blocks this worker, and that of the file store, until
 * the timeout, or indefinitely with `hard`. A fallback worker then flushes to
 * the other shards, so that a crash loses no more there than usual. */
#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/file/file_writeback.h"
#include "client/lease/leases_internal.h"

/* Number of deferred ops that triggers a round before
 * leases_config.writeback_ms has passed. They fill two messages, which the
 * shard applies while the program goes on, so its next flush has little to wait
 * for. A short burst is faster without a round, so the first needs OPS_BURST,
 * unless the nodes are far. */
constexpr unsigned OPS_MANY = 512;
constexpr unsigned OPS_BURST = 2048;

/* Such a round is *partial*: it leaves out this many of the latest ops, and the
 * files that have been written since. Programs are still working on those, and
 * a rename of one would wait for the whole round and for a commit of its own.
 */
constexpr unsigned OPS_RECENT = 32;

/* The polling interval while there are deferred ops. */
constexpr int TICK_MS = 250;

/* How long a thread waits for a round if shards are unreachable or it needs
 * only one shard; and how often it checks that. */
constexpr int PATIENCE_MS = 500;
constexpr int LOOK_MS = 50;

/* Interval between fallback flushes. */
constexpr int FALLBACK_MS = 1000;

struct round {
    uint32_t shard; /* UINT32_MAX: all */
    bool is_partial;
};

/* Begin a round if a thread is waiting for one, or the deferred ops are many or
 * old. */
static bool begin_round(struct leases *leases, struct round *ret_round)
{
    struct flush_state *flush_state = &leases->flush_state;
    size_t n = session_n_deferred(leases->config.session);
    int64_t now_ms = clock_mono_ms();
    bool is_eager =
        now_ms < leases->busy_until_ms ||
        meta_client_round_trip_ms(leases->config.meta) >= META_FAR_MS;
    bool is_old =
        n > 0 && now_ms - leases->flushed_ms >= leases->config.writeback_ms;
    bool is_due = is_old || n >= (is_eager ? OPS_MANY : OPS_BURST);
    bool begins;

    if (is_due && n >= OPS_MANY) {
        leases->busy_until_ms = now_ms + leases->config.writeback_ms;
    }

    LOCK_GUARD(&leases->lock);
    ret_round->shard = is_due ? UINT32_MAX : flush_state->shard;
    ret_round->is_partial = !is_old && !flush_state->is_wanted;
    begins = is_due || flush_state->is_wanted;
    if (begins) {
        flush_state->n_begun++;
        flush_state->since_ms = now_ms;
        flush_state->is_wanted = false;
    }
    return begins;
}

static void end_round(struct leases *leases, int rc)
{
    LOCK_GUARD(&leases->lock);
    leases->flush_state.n_done = leases->flush_state.n_begun;
    leases->flush_state.rc = rc;
    (void)pthread_cond_broadcast(&leases->flush_state.done);
}

/* The ops that stay are younger than the previous partial round.
 * Errors: as leases_flush_shard() */
static int flush_part(struct leases *leases)
{
    uint64_t last = session_last_deferred(leases->config.session);
    int rc;

    leases->flushed_ms = MAX(leases->flushed_ms, leases->partial_ms);
    leases->partial_ms = clock_mono_ms();
    last -= MIN(last, OPS_RECENT);
    rc = file_store_commit_before(leases->config.files, last);
    return file_error_is_transient(rc)
               ? rc
               : session_flush(leases->config.session, UINT32_MAX, last);
}

/* A worker_step: run a round if one is due. */
static int64_t write_back(void *context)
{
    struct leases *leases = context;
    struct round round;

    if (leases->was_clean) { /* at most a tick ago */
        leases->flushed_ms = clock_mono_ms() - TICK_MS;
    }
    if (begin_round(leases, &round)) {
        int rc = round.is_partial ? flush_part(leases)
                                  : leases_flush_shard(leases, round.shard);

        end_round(leases, rc);
        if (rc != 0 && !session_is_evicted(leases->config.session)) {
            log_warn("metadata writeback failed, retrying ops=%zu error=%s",
                     session_n_deferred(leases->config.session), err_text(rc));
        }
        if (round.shard == UINT32_MAX && !round.is_partial) {
            leases->flushed_ms = clock_mono_ms();
        }
    }
    leases->was_clean = session_n_deferred(leases->config.session) == 0;
    return leases->was_clean ? WORKER_NO_TIMER : TICK_MS;
}

void leases_op_deferred(struct leases *leases, size_t n_queued)
{
    if (leases != nullptr) {
        worker_wake_in(&leases->writeback,
                       n_queued % OPS_MANY == 0 ? 0 : TICK_MS);
        lease_trim_schedule(leases); /* the op may have added a name */
    }
}

/* A worker_step: flush to the reachable shards while another is unreachable. */
static int64_t flush_reachable(void *context)
{
    struct leases *leases = context;
    uint32_t shards[SHARDS_MAX];
    size_t n = session_list_reachable(leases->config.session, shards);

    for (size_t i = 0; i < n; i++) {
        int rc = leases_flush_shard(leases, shards[i]);

        (void)rc; /* the next step retries */
    }
    return FALLBACK_MS;
}

static void want_round_locked(struct leases *leases, uint32_t shard)
{
    struct flush_state *flush_state = &leases->flush_state;

    flush_state->shard = flush_state->is_wanted && flush_state->shard != shard
                             ? UINT32_MAX
                             : shard;
    flush_state->is_wanted = true;
    worker_wake(&leases->writeback);
}

/* Whether to stop waiting for a slow round. */
static bool is_held_up(const struct leases *leases, bool is_patient)
{
    const struct flush_state *flush_state = &leases->flush_state;

    return flush_state->n_done != flush_state->n_begun &&
           clock_mono_ms() - flush_state->since_ms >= PATIENCE_MS &&
           (!is_patient || file_error_is_transient(flush_state->rc) ||
            session_has_unreachable_shard(leases->config.session));
}

int lease_writeback_flush(struct leases *leases,
                          uint32_t shard,
                          bool is_patient)
{
    struct flush_state *flush_state = &leases->flush_state;
    uint64_t round;

    if (worker_is_current(&leases->writeback)) {
        return -EAGAIN;
    }
    LOCK_GUARD(&leases->lock);
    want_round_locked(leases, shard);
    round = flush_state->n_begun + 1;
    while (flush_state->n_done < round) {
        if (leases->is_stopping || is_held_up(leases, is_patient)) {
            return -EAGAIN;
        }
        (void)clock_cond_wait(&flush_state->done, &leases->lock,
                              clock_mono_ms() + LOOK_MS);
    }
    return file_error_is_transient(flush_state->rc) ? -EAGAIN : flush_state->rc;
}

bool lease_writeback_is_stopped(struct leases *leases)
{
    LOCK_GUARD(&leases->lock);
    return leases->is_stopping;
}

int lease_writeback_start(struct leases *leases)
{
    int rc;

    leases->flushed_ms = clock_mono_ms();
    rc = worker_start(&leases->writeback, "meta-writeback", write_back, leases,
                      0);
    return rc != 0 ? rc
                   : worker_start(&leases->fallback, "meta-fallback",
                                  flush_reachable, leases, 0);
}
