/* Fewer heartbeats for a group that has nothing to do.
 *
 * Once a group has been without entries for a while and all its followers are
 * up to date, the leader stops the group's clock after each heartbeat, and the
 * heartbeat tells the followers to stop theirs for as long. No timer expires
 * meanwhile, so heartbeats go out at RAFT_IDLE_BEATS times the usual interval.
 * Any other message, or a write of the leader, starts the clock again. A lost
 * leader is detected later by at most one pause.
 *
 * Raft's safety does not depend on clocks. A follower that misses the message
 * polls for votes, which the others refuse and which wakes the leader.
 *
 * All times are real time unless they are called group time. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "proto/raft.pb-c.h"

constexpr unsigned RAFT_IDLE_BEATS = 8;

/* The state of one replica. All fields are private. */
struct raft_idle {
    uint64_t period_ms;    /* between the heartbeats of an idle group */
    uint64_t pause_ms_max; /* that, less one usual interval */
    uint64_t busy_ms;      /* the last activity */
    uint64_t paused_ms;    /* the sum of all earlier pauses */
    uint64_t begin_ms;     /* of the last pause */
    uint64_t end_ms;
    uint64_t round_ms; /* leader: when it last sent heartbeats */
    size_t n_answers;  /* to those, from followers that can pause */
};

void raft_idle_init(struct raft_idle *idle,
                    uint64_t heartbeat_ms,
                    uint64_t now_ms);

/* The group time at `now_ms`. */
uint64_t raft_idle_group_ms(const struct raft_idle *idle, uint64_t now_ms);

/* When the group time passes `group_ms`, unless the pause ends early. */
uint64_t raft_idle_real_ms(const struct raft_idle *idle, uint64_t group_ms);

/* The group has work: end its pause, and let none begin for a while. */
void raft_idle_wake(struct raft_idle *idle, uint64_t now_ms);

/* Whether the group has paused since its last work. All its members then have
 * all entries. */
bool raft_idle_has_paused(const struct raft_idle *idle);

/* Call for each message of a group with `n_members`, which this may change. */
void raft_idle_send(struct raft_idle *idle,
                    uint64_t now_ms,
                    size_t n_members,
                    Gabion__RaftMessage *message);

/* Call before the group, whose commit index is `committed`, gets a message. */
void raft_idle_receive(struct raft_idle *idle,
                       uint64_t now_ms,
                       uint64_t committed,
                       const Gabion__RaftMessage *message);
