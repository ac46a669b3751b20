#include "client/meta/session_freeing.h"

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"

#include "client/meta/session_impl.h"

/* Heartbeats are hastened to at most this rate. */
constexpr int HASTENED_MS = 100;

constexpr int REPORT_MS = 500;
constexpr int REPORT_POLL_MS = 5;

/* An older removal may be waiting for the very data that lacks room. */
constexpr int REMOVAL_MS = 5000;

/* Hasten the heartbeat to each shard whose last successful one was sent before
 * `since_ms` (clock_boot_ms()). Returns whether there is any. */
static bool hasten(struct session *session, int64_t since_ms, bool only_holding)
{
    bool has_any = false;

    LOCK_GUARD(&session->lock);
    for (size_t i = 0; i < session->n_shards; i++) {
        struct session_shard *shard = &session->shards[i];

        if (shard->number == session->number && !shard->is_down &&
            (shard->holds_orphans || !only_holding) &&
            shard->alive_until_ms < session_valid_until(shard, since_ms)) {
            shard->next_beat_ms = clock_mono_ms();
            has_any = true;
        }
    }
    if (has_any) {
        worker_wake(&session->heartbeat);
    }
    return has_any;
}

void session_hasten_heartbeats(struct session *session)
{
    (void)hasten(session, clock_boot_ms() - HASTENED_MS, false);
}

void session_report_closed(struct session *session)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + REPORT_MS, REPORT_POLL_MS);
    int64_t since_ms = clock_boot_ms();

    while (hasten(session, since_ms, true) && backoff_wait(&backoff) == 0) {
    }
}

bool session_is_removing(struct session *session)
{
    int64_t since_ns = clock_real_ns() - REMOVAL_MS * INT64_C(1000000);
    const struct deferred *deferred;

    LOCK_GUARD(&session->lock);
    for (size_t i = 0; i < session->n_shards; i++) {
        TAILQ_FOREACH (deferred, &session->shards[i].queue, link) {
            const Gabion__Op *op = deferred->op;

            if (op->now_ns > since_ns &&
                (op->body_case == GABION__OP__BODY_UNLINK ||
                 (op->body_case == GABION__OP__BODY_RENAME &&
                  op->rename->replaces != 0))) {
                return true;
            }
        }
    }
    return false;
}
