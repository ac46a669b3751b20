/* Runs all Raft replicas of a node: the threads around raft_group.
 *
 *   any thread ─ call, submit ─┐        ┌─► log thread: one transaction and one
 *   pollers ──── receive ──────┤        │   sync for all groups of a turn
 *   log thread ─ persisted ────┼─► raft thread ─► send: frames by peer
 *   timers ────────────────────┘        └─► apply, install, role
 *
 * Only the raft thread accesses a raft_group. In each *turn* it takes all
 * queued input, steps the groups, passes their writes to the log thread, and
 * sends each peer its messages in one batch.
 *
 * Waking a thread costs more than a turn. So a thread that brings input may
 * *claim* the next turn and run it in place of the raft thread, as the pollers
 * and the log thread do. Turns never overlap, and "the raft thread" in these
 * files includes any thread while it runs a turn.
 *
 * A replica that fails (a full disk, a database that cannot apply entries) is
 * stopped, and the failure is logged once. It is restarted from the disk every
 * RAFT_NODE_RESTART_MS until that succeeds, while the other replicas continue.
 * If the log itself fails, all replicas fail. */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/raft.pb-c.h"
#include "storaged/raft/log/raft_purge.h"
#include "storaged/raft/log/raft_types.h"
#include "storaged/raft/raft_group.h"

constexpr int RAFT_NODE_ELECTION_MS = 500;
constexpr int RAFT_NODE_HEARTBEAT_MS = 125;
constexpr int RAFT_NODE_RESTART_MS = 5000;
constexpr unsigned RAFT_NODE_FRAME_BYTES = 4u << 20;
constexpr int RAFT_NODE_TRAILING = 8192;
constexpr unsigned RAFT_NODE_MEMORY = 16u << 20;
constexpr int RAFT_NODE_QUIET_MS = 10000;

struct raft_node;

/* The callbacks of a group's state machine. None is called after
 * raft_node_remove() or raft_node_stop() has returned. Except for start() and
 * expect(), they run on the raft thread and must only enqueue work. */
struct raft_machine {
    /* The replica is starting, or restarting after a failure. Discard all work
     * passed in earlier, and return the applied index of the on-disk state
     * machine in `*ret_applied`. May block. It is called by raft_node_add() and
     * later on the restart thread, never concurrently with another callback of
     * the replica.
     *
     * Errors, described in `msg`: -EIO, -EBADMSG and others. The start is
     * retried later unless raft_node_add() has returned the error. -EUCLEAN
     * means that the state machine is repairing itself: raft_node_add()
     * succeeds, and start() is called again soon. */
    int (*start)(void *context, uint64_t *ret_applied, struct errmsg *msg);

    /* apply, install and role work as in struct raft_group_ops. */
    void (*apply)(void *context, const struct log_entry *entries, size_t n);
    void (*install)(void *context,
                    const struct raft_snapshot_ref *snapshot,
                    uint64_t from,
                    uint32_t node);
    void (*role)(void *context, enum group_role role, uint64_t term);

    /* The replica has been stopped. No result will be reported for entries that
     * were submitted but not applied. Also called when start() returned 0 but
     * the replica could not run for another reason, unless raft_node_add()
     * returns that error. */
    void (*failed)(void *context, const char *why);

    /* Before each start(), on its thread: the log has a snapshot at `index`, so
     * an intact state machine has applied at least that. May be NULL. */
    void (*expect)(void *context, uint64_t index);

    /* Return the bytes of entries that wait to be applied. May be NULL. */
    uint64_t (*backlog)(void *context);

    /* The group has committed little or nothing for config.quiet_ms. If
     * `trim_index` is not 0, all members have the entries up to it, and they
     * are worth a raft_group_trim(). May be NULL. */
    void (*quiet)(void *context, uint64_t trim_index);
};

struct raft_node_config {
    /* borrowed by raft_node_new(): the log (raft_log.h); created if it is
     * missing and `create` is set */
    const char *path;
    bool create;
    uint64_t cluster;
    uint32_t node;
    const _Atomic uint32_t *round_trip_ms; /* as in struct raft_group_config */
    unsigned election_ms;                  /* 0: RAFT_NODE_ELECTION_MS */
    unsigned heartbeat_ms;                 /* 0: RAFT_NODE_HEARTBEAT_MS */
    unsigned restart_ms;                   /* 0: RAFT_NODE_RESTART_MS */
    uint64_t trailing; /* entries that a snapshot leaves in the log for slow
                          followers; 0: RAFT_NODE_TRAILING */
    /* Bytes for the applied entries of all groups, and as many for those that
     * wait to be applied; 0: RAFT_NODE_MEMORY */
    uint64_t memory;
    uint64_t wal_limit; /* see raft_log_limit_wal() */
    unsigned quiet_ms;  /* see raft_machine.quiet; 0: RAFT_NODE_QUIET_MS */

    /* Send messages to another node in order; they may be dropped. The messages
     * are borrowed and fit one frame: at most RAFT_FRAME_MESSAGES_MAX, with at
     * most RAFT_NODE_FRAME_BYTES of entries unless a single message is larger.
     * Runs on the raft thread and must not block. */
    void (*send)(void *context,
                 uint32_t node,
                 Gabion__RaftMessage *const *messages,
                 size_t n);
    void *context; /* borrowed, for send */
};

/* Errors, described in `msg`: those of raft_log_open() and raft_log_create() */
MUST_CHECK int raft_node_new(const struct raft_node_config *config,
                             struct raft_node **ret_node,
                             struct errmsg *msg);

/* Start the threads. Errors: -EAGAIN */
MUST_CHECK int raft_node_start(struct raft_node *node);

/* Finish the pending writes and stop the threads. Calls in progress and later
 * calls fail with -ECANCELED. */
void raft_node_stop(struct raft_node *node);
void raft_node_free(struct raft_node *node); /* NULL is allowed */

/* Return the groups that have a replica in the log, like raft_log_groups().
 * Call before raft_node_start(). */
MUST_CHECK int raft_node_groups(struct raft_node *node,
                                uint32_t **ret_groups,
                                size_t *ret_n);

/* Run a group's replica with `machine` and `context`, which are borrowed. The
 * replica starts from its state in the log or, if there is none, from `first`.
 * That is a state from raft_saved_bootstrap(), or only an id for a replica that
 * joins its group.
 *
 * Blocks on the disk; must not be called on the raft thread. May be called
 * before raft_node_start(), by one thread at a time, or after it.
 * Errors: -ENOENT the log has no state and `first` is NULL; -EEXIST the replica
 *         is already running; -ECANCELED the node is stopped; -ENOMEM; others
 *         of raft_log_load() and machine->start(), described in `msg`. */
MUST_CHECK int raft_node_add(struct raft_node *node,
                             uint32_t group,
                             const struct raft_saved *first,
                             const struct raft_machine *machine,
                             void *context,
                             struct errmsg *msg);

/* Stop the replica. With `forget`, for a replica that was removed from its
 * group, also delete it from the log. Must not be called on the raft thread.
 * Errors: -ENOENT; -ECANCELED the node is stopped or not started; -EIO the log
 *         has failed: the replica is stopped but not deleted */
MUST_CHECK int raft_node_remove(struct raft_node *node,
                                uint32_t group,
                                bool forget);

/* Claim the next turn, so that input does not wake the raft thread. Returns
 * false if a turn is running or claimed, or if the node is not running.
 * Otherwise the caller enqueues its input, without blocking, and then calls
 * raft_node_run_turn(). Any callback of the node may run inside that call, so
 * the caller must not hold a lock that one of them takes. */
bool raft_node_claim_turn(struct raft_node *node);
void raft_node_run_turn(struct raft_node *node);

/* Enqueue a peer's frame, validated by raft_frame_unpack(), and take ownership
 * of it. Messages for groups without a local replica are dropped. Callable from
 * any thread. */
void raft_node_receive(struct raft_node *node, Gabion__RaftFrame *frame);

/* A request to append an entry. The caller provides the memory and keeps it
 * valid until `done` has run. */
struct raft_submission {
    uint32_t group;
    struct buf *data; /* borrowed: of the entry */

    /* Called once; must only enqueue work. It runs on the raft thread or, if
     * the node is stopped, inside raft_node_stop() or raft_node_submit(). It
     * runs before the entry is passed to machine->apply() and before a loss of
     * leadership is reported.
     *
     * `rc` is the result of raft_group_submit(), with -EREMCHG (not the leader)
     * in place of -EAGAIN; or -ENOENT the replica is not here or has failed; or
     * -ECANCELED the node is stopped. */
    void (*done)(struct raft_submission *submission);
    int rc;
    uint64_t index; /* of the entry */
    uint64_t term;
    struct raft_submission *next; /* private */
};

/* Enqueue a submission. One made before raft_node_start() waits for the start.
 * Callable from any thread. */
void raft_node_submit(struct raft_node *node,
                      struct raft_submission *submission);

/* A group's state as other threads can read it, without involving the raft
 * thread. It is published at the end of each step, before the step's messages
 * are sent and before any entry is passed to apply. So a voter that has granted
 * its vote in a term shows at least that term, and no acknowledged entry is
 * above the leader's `read_index`. */
struct raft_view {
    uint64_t replica;
    bool is_leader;
    uint64_t term;
    uint64_t committed;   /* highest index known to be committed */
    uint64_t last;        /* index of the last entry of the log */
    uint64_t read_index;  /* of raft_group_read_begin(); leaders only */
    uint32_t leader_node; /* 0: not known */
    /* The other voters, for term checks, and how many of them must agree to
     * form a quorum, counting this replica if it is a voter. */
    struct raft_member voters[RAFT_MEMBERS_MAX];
    size_t n_voters;
    size_t n_needed;
    struct raft_members members; /* the newest, of all roles */
    uint64_t catch_up_index;     /* as in struct raft_group_status */
    uint32_t behind;             /* as in struct raft_group_status */
    bool can_change_members;     /* as in struct raft_group_status */
};

/* Return the group's published view. Callable from any thread.
 * Errors: -ENOENT the replica is not here or has failed. */
MUST_CHECK int raft_node_view(struct raft_node *node,
                              uint32_t group,
                              struct raft_view *ret_view);

/* The node that has just sent entries or a snapshot to a replica which does not
 * run here or knows no leader, or 0. Callable from any thread. */
uint32_t raft_node_heard_leader(struct raft_node *node, uint32_t group);

/* Run `function` on the raft thread with the group and the current time, and
 * wait for its result. Use it for membership changes, transfers, snapshots and
 * status. Its changes are then published in the view. Must not be called on the
 * raft thread or before raft_node_start().
 * Errors: -ENOENT the replica is not here or has failed; -ECANCELED the node is
 *         stopped; otherwise the result of `function`. */
typedef int raft_node_function(struct raft_group *group,
                               uint64_t now_ms,
                               void *context);
MUST_CHECK int raft_node_call(struct raft_node *node,
                              uint32_t group,
                              raft_node_function *function,
                              void *context);

/* Purge the node's log, unless that is done. All its writes wait meanwhile.
 * Must not be called on the raft thread. After a crash or an error the call can
 * be repeated. Errors: -EAGAIN the log still has the entries; -ENOSPC, -EIO,
 * -EBADMSG, -ENOMEM */
MUST_CHECK int raft_node_purge(struct raft_node *node,
                               const struct raft_purge *purge);

/* Return the latency metrics of writing and syncing the log; borrowed. */
struct metric_calls;
const struct metric_calls *raft_node_syncs(const struct raft_node *node);

/* Before a shutdown, transfer the leadership of every group to another voter
 * that has the whole log, so that the groups need not wait for an election
 * timeout. Waits until this node leads no group, or until `deadline_ms`
 * (clock_mono_ms()). Must not be called on the raft thread. */
void raft_node_resign(struct raft_node *node, int64_t deadline_ms);

/* Report that the state machine cannot continue (a full or failing disk). The
 * replica is stopped and restarted later. Callable from any thread. */
void raft_node_fail(struct raft_node *node, uint32_t group, const char *why);
