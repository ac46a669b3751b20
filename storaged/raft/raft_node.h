/* All Raft replicas of a node at work: the threads around raft_group.
 *
 *     any thread ─ call, submit ─┐         ┌─► log thread: one transaction and
 *     pollers ──── receive ──────┤         │   one sync for all groups of a
 * turn log thread ─ persisted ────┼─► raft thread ─► send: frames by peer
 *     timers ────────────────────┘         └─► apply, install, role
 *
 * The raft thread is the only one that touches a raft_group. A *turn* takes all
 * that waits, lets the groups work, hands what they want written to the log
 * thread, and gives each peer its messages at once.
 *
 * A replica that fails (a full disk, a database that cannot be applied to) is
 * taken out, says so once, and is started again from the disk after
 * RAFT_NODE_RESTART_MS, over and over; the others go on. When the log itself
 * fails, that is all of them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/raft.pb-c.h"
#include "storaged/raft/raft_group.h"
#include "storaged/raft/raft_types.h"

#define RAFT_NODE_ELECTION_MS  500
#define RAFT_NODE_HEARTBEAT_MS 125
#define RAFT_NODE_RESTART_MS   5000
#define RAFT_NODE_FRAME_BYTES  (4u << 20)
#define RAFT_NODE_TRAILING     8192

struct raft_node;

/* A group's state machine. None is called any more once raft_node_remove() or
 * raft_node_stop() has returned; but for start() they are called on the raft
 * thread and must only queue. */
struct raft_machine {
    /* The replica starts, or starts again after a failure: forget what has been
     * handed over and say where the state machine, as it is on the disk, stands
     * (its applied index) in `*ret_applied`. May block: it is called by
     * raft_node_add(), and later on a thread for such work, never while another
     * function of the replica runs. Errors: -EIO, -EBADMSG, ..., told in `msg`:
     * tried again later, but for those that raft_node_add() has told.
     *
     * -EUCLEAN means that it is repairing itself: raft_node_add() succeeds, and
     * start() is called again soon. */
    int (*start)(void *context, uint64_t *ret_applied, struct errmsg *msg);

    /* As struct raft_group_ops. */
    void (*apply)(void *context, const struct log_entry *entries, size_t n);
    void (*install)(void *context,
                    const struct raft_pointer *snapshot,
                    uint64_t from,
                    uint32_t node);
    void (*role)(void *context, enum group_role role, uint64_t term);

    /* The replica has been taken out: nothing that was submitted and not
     * applied will be heard of again. Also called after a start() that said 0
     * when the replica could not run for another reason, unless
     * raft_node_add() tells of that. */
    void (*failed)(void *context, const char *why);

    /* Before each start(), on its thread: the log has a snapshot at `index`, so
     * an intact state machine has applied at least that. May be NULL. */
    void (*expect)(void *context, uint64_t index);
};

struct raft_node_config {
    const char *path; /* borrowed by raft_node_new(): the log, raft_log.h; made
                         when there is none and `create` says so */
    bool create;
    uint64_t cluster;
    uint32_t node;
    unsigned election_ms;  /* 0: RAFT_NODE_ELECTION_MS */
    unsigned heartbeat_ms; /* 0: RAFT_NODE_HEARTBEAT_MS */
    unsigned restart_ms;   /* 0: RAFT_NODE_RESTART_MS */
    uint64_t trailing;     /* entries that a snapshot leaves in the log for slow
                              followers; 0: RAFT_NODE_TRAILING */

    /* Send to another node, in order, or lose. Borrowed messages, as many as
     * make a frame: at most RAFT_FRAME_MESSAGES_MAX, and unless one alone has
     * more, RAFT_NODE_FRAME_BYTES in entries. On the raft thread; must not
     * block. */
    void (*send)(void *context,
                 uint32_t node,
                 Gabion__RaftMessage *const *messages,
                 size_t n);
    void *context; /* borrowed, for send */
};

/* Errors: those of raft_log_open() and raft_log_create(), told in `msg`. */
MUST_CHECK int raft_node_new(const struct raft_node_config *config,
                             struct raft_node **ret_node,
                             struct errmsg *msg);

/* Start the threads. Errors: -EAGAIN */
MUST_CHECK int raft_node_start(struct raft_node *node);

/* End the threads, having written what was in hand. Calls under way and later
 * ones end with -ECANCELED. */
void raft_node_stop(struct raft_node *node);
void raft_node_free(struct raft_node *node); /* NULL is allowed */

/* The groups that the log has replicas of. As raft_log_groups(). Before
 * raft_node_start(). */
MUST_CHECK int raft_node_groups(struct raft_node *node,
                                uint32_t **ret_groups,
                                size_t *ret_n);

/* Run a group's replica with `machine` (borrowed, as `context`), from what the
 * log has of it or, when it has nothing, from `first`: a state made by
 * raft_saved_bootstrap(), or only an id, for a replica that joins its group.
 * Not on the raft thread; blocks for the disk. Before raft_node_start(), by one
 * thread at a time, or after. Errors: -ENOENT the log has nothing, and `first`
 * is NULL; -EEXIST it runs already; -ECANCELED stopped; -ENOMEM; others of
 * raft_log_load() and machine->start(), told in `msg`. */
MUST_CHECK int raft_node_add(struct raft_node *node,
                             uint32_t group,
                             const struct raft_saved *first,
                             const struct raft_machine *machine,
                             void *context,
                             struct errmsg *msg);

/* Take the replica out; with `forget` erase it from the log: it was removed
 * from its group. Not on the raft thread. Errors: -ENOENT; -ECANCELED stopped,
 * or not started; -EIO the log has failed: the replica is out, but not
 * forgotten */
MUST_CHECK int raft_node_remove(struct raft_node *node,
                                uint32_t group,
                                bool forget);

/* Take a frame that a peer has sent, checked (raft_frame_unpack()); consumed.
 * Any thread. Messages for groups that are not here are dropped. */
void raft_node_receive(struct raft_node *node, Gabion__RaftFrame *frame);

/* A submission. The caller's memory; kept until `done` has run. */
struct raft_submission {
    uint32_t group;
    struct buf *data; /* borrowed: of the entry */

    /* Once; must only queue. On the raft thread, or, when the node is stopped,
     * on that of raft_node_stop() or raft_node_submit(). rc as
     * raft_group_submit(), also -EREMCHG not the leader (for its -EAGAIN),
     * -ENOENT no such replica here, or it has failed, -ECANCELED stopped. It
     * runs before the entry is handed to machine->apply(), and before a loss of
     * the leadership is told. */
    void (*done)(struct raft_submission *submission);
    int rc;
    uint64_t index; /* of the entry */
    uint64_t term;
    struct raft_submission *next; /* private */
};

/* Any thread. Before raft_node_start() submissions wait for that. */
void raft_node_submit(struct raft_node *node,
                      struct raft_submission *submission);

/* What is known of a group from outside, without the raft thread's help. It is
 * published at the end of each step, before any of the step's messages leaves
 * and before anything is handed to apply: so a voter that has promised its vote
 * in a term shows at least that term, and an entry that anybody was told of is
 * not above the leader's `read_index`. */
struct raft_view {
    uint64_t replica;
    bool is_leader;
    uint64_t term;
    uint64_t committed;   /* highest index known to be so */
    uint64_t read_index;  /* of raft_group_read_begin(); leaders only */
    uint32_t leader_node; /* 0: not known */
    /* The other voters, for term checks, and how many of them must agree so
     * that, with this replica if it is a voter, they are a majority. */
    struct raft_member voters[RAFT_MEMBERS_MAX];
    size_t n_voters;
    size_t n_needed;
    struct raft_members members; /* the newest, of all roles */
    uint64_t catch_up_index;     /* as in struct raft_group_status */
    bool are_settled;            /* as in struct raft_group_status */
};

/* Any thread. Errors: -ENOENT no such replica here, or it has failed. */
MUST_CHECK int raft_node_view(struct raft_node *node,
                              uint32_t group,
                              struct raft_view *ret_view);

/* Run `function` on the raft thread with the group and the time, and wait for
 * its answer: for changes of members, transfers, snapshots, status. What it has
 * changed is published then. Not on the raft thread, and not before
 * raft_node_start(). Errors: -ENOENT no such replica here, or it has failed;
 * -ECANCELED stopped; else what the function says. */
typedef int raft_node_function(struct raft_group *group,
                               uint64_t now_ms,
                               void *context);
MUST_CHECK int raft_node_call(struct raft_node *node,
                              uint32_t group,
                              raft_node_function *function,
                              void *context);

/* How long it has taken to write to the log and to sync it. Borrowed. */
struct metric_calls;
const struct metric_calls *raft_node_syncs(const struct raft_node *node);

/* Before a stop: hand the lead of every group to another voter that has the
 * whole log, and wait until none is led here, but not after `deadline_ms`
 * (clock_mono_ms()): others then need not wait for an election timeout. Not on
 * the raft thread. */
void raft_node_resign(struct raft_node *node, int64_t deadline_ms);

/* The state machine cannot go on (a full or failing disk): take the replica out
 * and start it again later. Any thread. */
void raft_node_fail(struct raft_node *node, uint32_t group, const char *why);
