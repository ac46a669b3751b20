#include "storaged/raft/raft_idle.h"

#include <sys/param.h>

/* Periods without activity after which a group is idle. */
constexpr unsigned QUIET_PERIODS = 3;

void raft_idle_init(struct raft_idle *idle,
                    uint64_t heartbeat_ms,
                    uint64_t now_ms)
{
    *idle = (struct raft_idle){
        .period_ms = heartbeat_ms * RAFT_IDLE_BEATS,
        .pause_ms_max = heartbeat_ms * (RAFT_IDLE_BEATS - 1),
        .busy_ms = now_ms,
    };
}

uint64_t raft_idle_group_ms(const struct raft_idle *idle, uint64_t now_ms)
{
    return now_ms - idle->paused_ms -
           (MIN(now_ms, idle->end_ms) - idle->begin_ms);
}

uint64_t raft_idle_real_ms(const struct raft_idle *idle, uint64_t group_ms)
{
    uint64_t paused_ms = idle->paused_ms + (idle->end_ms - idle->begin_ms);

    return group_ms < UINT64_MAX - paused_ms ? group_ms + paused_ms
                                             : UINT64_MAX;
}

/* End the last pause, and begin one of `pause_ms`, which may be 0. */
static void pause_for(struct raft_idle *idle,
                      uint64_t now_ms,
                      uint64_t pause_ms)
{
    idle->paused_ms = now_ms - raft_idle_group_ms(idle, now_ms);
    idle->begin_ms = now_ms;
    idle->end_ms = now_ms + MIN(pause_ms, idle->pause_ms_max);
}

void raft_idle_wake(struct raft_idle *idle, uint64_t now_ms)
{
    idle->busy_ms = now_ms;
    pause_for(idle, now_ms, 0);
}

bool raft_idle_has_paused(const struct raft_idle *idle)
{
    return idle->end_ms > idle->begin_ms;
}

static bool is_heartbeat(const Gabion__RaftMessage *message)
{
    return message->body_case == GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES &&
           message->append_entries->n_entry == 0;
}

static bool is_answer(const Gabion__RaftMessage *message)
{
    return message->body_case ==
           GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES_RESULT;
}

/* Pauses end on a grid, so that the heartbeats of all idle groups of a node
 * share their frames. */
static void begin_round(struct raft_idle *idle,
                        uint64_t now_ms,
                        size_t n_members)
{
    uint64_t phase_ms = MIN(now_ms % idle->period_ms, idle->pause_ms_max);
    bool is_idle = idle->n_answers + 1 == n_members &&
                   now_ms >= idle->busy_ms + QUIET_PERIODS * idle->period_ms;

    pause_for(idle, now_ms, is_idle ? idle->pause_ms_max - phase_ms : 0);
    idle->round_ms = now_ms;
    idle->n_answers = 0;
}

void raft_idle_send(struct raft_idle *idle,
                    uint64_t now_ms,
                    size_t n_members,
                    Gabion__RaftMessage *message)
{
    if (is_answer(message)) {
        message->append_entries_result->can_pause = true; /* for 0.6.0 */
    } else if (is_heartbeat(message)) {
        if (now_ms != idle->round_ms) {
            begin_round(idle, now_ms, n_members);
        }
        message->append_entries->pause_ms =
            (uint32_t)(idle->end_ms - idle->begin_ms);
    } else {
        raft_idle_wake(idle, now_ms);
    }
}

static bool allows_pause(const Gabion__RaftAppendEntriesResult *answer,
                         uint64_t committed)
{
    return answer->rejected == 0 && answer->last_log_index == committed;
}

void raft_idle_receive(struct raft_idle *idle,
                       uint64_t now_ms,
                       uint64_t committed,
                       const Gabion__RaftMessage *message)
{
    if (is_heartbeat(message)) {
        pause_for(idle, now_ms, message->append_entries->pause_ms);
    } else if (is_answer(message) &&
               allows_pause(message->append_entries_result, committed)) {
        idle->n_answers++;
    } else {
        raft_idle_wake(idle, now_ms);
    }
}
