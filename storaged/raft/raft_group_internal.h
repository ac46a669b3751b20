/* Internals shared by the files of raft_group: the group's state, and the
 * workarounds ("guards") around raft_step() of libraft 0.22.1, with the reason
 * for each. To *settle* a membership change is to report it to libraft as
 * committed (RAFT_CONFIGURATION).
 *
 * G1  An APPEND_ENTRIES is answered like a heartbeat if it starts below the
 *     compacted log, or directly after it when the term of the last compacted
 *     entry is no longer known. In the first case libraft treats compacted
 *     entries as new, appends them after its last entry, and reads past the
 *     end of the message. In the second it rejects them. (raft_receive.c)
 * G2  A membership change is delivered alone, because libraft records it under
 *     the index of the batch's first new entry. (raft_receive.c)
 * G3  An INSTALL_SNAPSHOT that arrives during an installation is dropped.
 *     libraft ignores it but leaks its members. (raft_receive.c)
 * G4  Before a change is delivered to a follower, the previous one is settled.
 *     A leader starts a change only when the previous one is committed, but
 *     libraft would keep the one before that as its rollback target.
 *     (raft_receive.c)
 * G5  A leader always appends an entry of its own term, and changes the
 *     membership only once that is committed. libraft appends one only when
 *     its log has uncommitted entries, and never waits for it. Changes before
 *     and after an election could then have disjoint majorities.
 *     (raft_step.c, raft_change.c)
 * G6  Entries are reported as persisted only if they are still in the log as
 *     written, are newer than those already reported, and no snapshot is being
 *     installed. libraft would count them without checking. Snapshots never
 *     run ahead of the persisted entries. (raft_group.c)
 * G7  Nothing is applied while a snapshot is being installed, although libraft
 *     still advances the commit index. (raft_step.c)
 * G8  Every committed membership change is settled, also after a restart.
 *     Until then libraft would reject any further change. (raft_step.c)
 * G9  A leader drops APPEND_ENTRIES and INSTALL_SNAPSHOT of its own term. Two
 *     leaders in one term result from a reused id, and libraft has only an
 *     assertion against that. (raft_receive.c)
 * G10 After each step, the log's last index must equal libraft's.
 *     (raft_step.c)
 * G11 A timeout in the past is postponed by one heartbeat interval, because
 *     the timeout of a member that became idle never advances.
 *     (raft_group.c)
 * G12 libraft leaves last_log_index uninitialised in the reply to a stale
 *     leader, so it is zeroed. (raft_step.c)
 * G13 A replica votes even if its own log does not yet list it as a voter (as
 *     in section 4.1 of the Raft thesis; the candidate knows which votes
 *     count), and forgets a leader that no longer sends to it. libraft refuses
 *     and waits, so a group could be stuck permanently if a leader dies after
 *     a promotion commits but before it reaches the promoted replica.
 *     (raft_step.c, raft_group.c)
 * G14 A vote denied to a candidate of a lower term carries the voter's own
 *     term. libraft hides it in pre-votes, so a replica with a higher term and
 *     an older log would keep rejecting the candidates that it should elect.
 *     (raft_step.c)
 * G15 A late or duplicate rejection of entries that the leader knows to be
 *     stored is dropped. libraft might move back before those entries, and an
 *     unsigned underflow would then stop it from sending anything to that
 *     follower for the rest of its leadership. (raft_receive.c)
 * G16 Votes that arrive when the replica is not a candidate are dropped,
 *     because libraft reads candidate-only state before it ignores them.
 *     (raft_receive.c)
 * G17 A sole voter starts a new term before it leads. libraft makes it leader
 *     of its current term, in which it (before a crash) or another replica may
 *     already have led. One term could then have two entries with one index.
 *     (raft_group.c, raft_receive.c)
 * G18 A leader sends each follower the index that the follower has
 *     acknowledged. A follower whose log ends earlier has been rolled back,
 *     and fails: it may have lost votes too, and by G15 it would never catch
 *     up. (raft_step.c, raft_receive.c)
 * G19 Messages are held back until the term and vote are durable. libraft asks
 *     for them to be sent in the same step. (raft_step.c)
 * G20 A leader sends TIMEOUT_NOW whenever its successor acknowledges the whole
 *     log, and chooses a successor by such a reply. libraft sends it once,
 *     after any acknowledgement, but ignores it while entries are unsynced. It
 *     may also choose a dead voter. (raft_transfer.c, raft_step.c)
 * G21 Only a successor's first election may depose a working leader. libraft
 *     allows that in all later ones, so a successor that has lost, and has been
 *     demoted since, would depose every leader. (raft_group.c)
 * G22 Failed elections lengthen the election timeout. An election takes two
 *     syncs in a row, so on crawling disks libraft's fixed timeout would end
 *     every one too early. (raft_group.c) */
#pragma once

#include <raft.h>

#include "common/log.h"
#include "storaged/raft/entry_list.h"
#include "storaged/raft/log/raft_members.h"
#include "storaged/raft/raft_group.h"
#include "storaged/raft/raft_message.h"

/* Marks the condition of a guard. It is the constant true in the programs.
 * Tests compile the sources again with their own definition, to disable a guard
 * and show that they detect the resulting bug. */
#ifndef GUARD
#define GUARD(name) true
#endif

/* A message that waits for a vote to be durable. */
struct held {
    uint64_t serial; /* of the write that it waits for */
    uint32_t node;
    Gabion__RaftMessage *message; /* owned */
};

/* A follower that the leader has sent a snapshot and that has not caught up. */
struct lagging_follower {
    uint64_t replica;    /* 0: the slot is free */
    uint64_t replied_ms; /* when it last replied */
};

/* The entries that the leader has not sent to a follower yet (raft_batch.c). */
struct follower_batch {
    uint64_t replica; /* 0: the slot is free */
    char address[RAFT_ADDRESS_MAX];
    bool missed_commit; /* the last commit did not wait for the follower */
    uint64_t sent_ms;   /* when it was last sent entries */
    struct raft_append_entries append; /* n_entries 0: nothing is waiting */
    uint64_t bytes;                    /* of the data of those entries */
};

struct raft_group {
    struct raft raft; /* libraft's */
    struct raft_group_config config;
    uint64_t replica;
    struct entry_list log;             /* mirrors libraft's view of the log */
    struct raft_snapshot_ref snapshot; /* index 0: none */

    uint64_t serial;      /* of the last write */
    uint64_t persisted;   /* all up to here are durable */
    uint64_t vote_serial; /* of the last write of term and vote */
    struct held *held;    /* owned, held_capacity; in order */
    size_t n_held;
    size_t held_capacity;

    uint64_t counted_term;
    unsigned n_leaderless_terms; /* in a row, up to that one */

    bool installing;
    struct raft_snapshot_ref install; /* what is being installed */
    uint64_t install_applied;         /* applied index of the installed copy */
    uint64_t install_serial; /* of the write that records it; 0: none yet */

    struct lagging_follower
        lagging[RAFT_MEMBERS_MAX]; /* of the present leadership */
    /* A leader's commit index at `marked_ms`, and at the mark before that. */
    uint64_t commit_marks[2];
    uint64_t marked_ms;
    uint64_t catch_up_index; /* as in struct raft_group_status */

    /* of the present leadership */
    struct follower_batch batches[RAFT_MEMBERS_MAX];
    /* as leader: since when the next commit has been awaited */
    uint64_t waiting_since_ms;
    uint64_t successor; /* G20: of the transfer in progress; 0: not chosen */

    /* libraft knows that changes up to here are committed */
    uint64_t committed_change;
    uint64_t delivered;    /* entries up to here have been given to apply */
    uint64_t floor;        /* last index when leadership began */
    bool wants_noop;       /* G5 */
    bool is_stale_message; /* G12: the current message is of a lower term */
    bool is_vote_request;  /* G13: the current message requests a vote */

    struct buf *submitting; /* borrowed: data of the entry being submitted */
    uint64_t now_ms;
    uint64_t ticked_ms; /* last time of raft_group_tick() */
    bool is_busy;       /* inside a function: callbacks must not call */
    int failed;         /* negative errno, 0: no */
    struct errmsg why;  /* reason for the failure */
    struct log_limit warning_limit;
};

/* Convert a libraft error code to an errno. */
int group_errno(int code);

/* Mark the group as failed and record the reason. Returns `rc`. */
int group_fail(struct raft_group *group, int rc, const char *what);

/* Called on entry to and exit from each public function. group_enter() returns
 * the stored error if the group has failed. */
MUST_CHECK int group_enter(struct raft_group *group, uint64_t now_ms);
int group_leave(struct raft_group *group, int rc);

/* Run one raft_step() and process its updates. With `refusable`, an error of
 * the step itself is only returned and does not fail the group. */
MUST_CHECK int group_step(struct raft_group *group,
                          struct raft_event *event,
                          bool refusable);

/* Report to libraft that the membership change at `index`, which must be in the
 * log, is committed. */
MUST_CHECK int group_commit_change(struct raft_group *group, uint64_t index);

/* Do the work that earlier steps have deferred, each item in further steps. */
MUST_CHECK int group_follow_up(struct raft_group *group);

/* As leader, append an entry without calling group_follow_up(). Refusals: those
 * of raft_group_submit(). */
MUST_CHECK int group_append(struct raft_group *group,
                            enum entry_kind kind,
                            struct buf *data);

/* Encode one of libraft's messages and pass it to `send`, or hold it (G19). */
MUST_CHECK int group_send(struct raft_group *group,
                          struct raft_message *message);

/* Pass to `send` the held messages whose term and vote are now durable. */
void group_release_held(struct raft_group *group);

/* Whether the newest membership is committed and may be changed. */
bool group_can_change_members(const struct raft_group *group);

/* Whether this replica is the only voter among `members`. */
bool group_is_sole_voter(const struct raft_group *group,
                         const struct raft_members *members);

/* Return the membership that libraft uses: the newest in the log or
 * snapshot. */
void group_members(const struct raft_group *group,
                   struct raft_members *ret_members);

/* ---- raft_batch.c ---- */

/* Record the commit and the role change of a step, before its messages are
 * sent. A role change drops all batches. */
void group_batch_update(struct raft_group *group,
                        const struct raft_update *update);

/* Like group_send(), but new entries may wait in the follower's batch. */
MUST_CHECK int group_batch_message(struct raft_group *group,
                                   struct raft_message *message);

/* Send all entries that wait in batches. */
MUST_CHECK int group_batch_flush(struct raft_group *group);

/* ---- raft_transfer.c ---- */

/* Continue a transfer, if any, after `message` has been processed. */
MUST_CHECK int group_advance_transfer(struct raft_group *group,
                                      const Gabion__RaftMessage *message);

/* ---- raft_lag.c ---- */

/* As leader, record that a snapshot is being offered to `replica`. */
void group_note_offer(struct raft_group *group, uint64_t replica);

/* After each step: mark the commit index now and then. */
void group_mark_commit(struct raft_group *group);

/* Return a bit for each of the members that is a voter, and lacks entries that
 * this leader committed several seconds ago. */
uint32_t group_find_behind(const struct raft_group *group,
                           const struct raft_members *members);

/* Update the state of lagging followers after `message` has been processed. */
void group_note_progress(struct raft_group *group,
                         const Gabion__RaftMessage *message);

/* The lowest match index of the members that are not behind in the sense of
 * group_find_behind(); UINT64_MAX unless this replica leads such members. */
uint64_t group_needed_index(const struct raft_group *group);

/* The lowest match index of the followers for which the log is kept;
 * UINT64_MAX when there is none. */
uint64_t group_retained_index(const struct raft_group *group);
