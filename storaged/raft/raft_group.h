/* One replica of one Raft group: the protocol state machine, without disk,
 * network, clock or threads.
 *
 *   submit, receive, tick ─► raft_group ─► persist ─► (log thread, one sync)
 *                              │  ▲                     │
 *          send, apply, role ◄─┘  └─────── persisted ◄──┘
 *
 * This module is the only caller of libraft's raft_step(). It contains the
 * workarounds ("guards") that libraft 0.22 needs, which raft_group_internal.h
 * lists. Only the thread that owns the group may call its functions. The caller
 * passes the time in milliseconds. Time must not go backwards; if it does, the
 * clock is treated as stopped.
 *
 * The group performs I/O through the callbacks in struct raft_group_ops, which
 * run inside the functions here. Callbacks must not call back into the group;
 * they only enqueue work.
 *
 * Durability order: writes have serial numbers and become durable in that
 * order, which the caller reports with raft_group_persisted(). The group holds
 * back messages that depend on a term or vote until that is durable, so a
 * message passed to `send` may be sent immediately. A follower acknowledges
 * entries, and a leader counts its own, only once they are durable.
 *
 * Each function lists its non-fatal errors as "Refusals". Any other negative
 * errno is fatal: the replica has *failed*, and every function returns that
 * errno from then on. The caller then stops the replica, reports the reason to
 * the operator (raft_group_error()), and may restart it from the disk. */
#pragma once

#include "proto/raft.pb-c.h"
#include "storaged/raft/log/raft_types.h"

struct raft_group;

enum group_role {
    GROUP_FOLLOWER,
    GROUP_CANDIDATE,
    GROUP_LEADER,
};

struct raft_group_ops {
    /* Write to the disk. `write` and everything it points to are valid only
     * during the call. The callee may keep an entry by taking a reference to
     * its data. */
    void (*persist)(void *context, const struct raft_write *write);

    /* Send a message to the replica's node, in order. The callee owns the
     * message and frees it with gabion__raft_message__free_unpacked(). The
     * message may be lost, and must be dropped rather than delivered after a
     * reconnect. */
    void (*send)(void *context, uint32_t node, Gabion__RaftMessage *message);

    /* Apply committed entries, each index once and in order. Kinds other than
     * ENTRY_OPS only advance the applied index. The entries are durable on a
     * majority, but perhaps not yet locally. The state machine may therefore
     * get ahead of the local on-disk log, and must skip entries that it has
     * already applied. The entries are borrowed; the callee may take a
     * reference to their data. */
    void (*apply)(void *context, const struct log_entry *entries, size_t n);

    /* Replace the state machine with a copy that has applied at least
     * snapshot->index, then call raft_group_installed(). The copy may come from
     * the leader (replica `from` on `node`) or from any other replica. Nothing
     * is applied in the meantime. An installation cannot be aborted: the callee
     * must retry or restart the replica. */
    void (*install)(void *context,
                    const struct raft_snapshot_ref *snapshot,
                    uint64_t from,
                    uint32_t node);

    /* The role, or the term of a leadership, has changed. When leadership is
     * lost, the outcome of entries that were submitted but not applied is
     * unknown. */
    void (*role)(void *context, enum group_role role, uint64_t term);

    /* Read the data of a durable entry that raft_group_release() has freed. The
     * caller owns the reference. With NULL the entry is sent
     * later. Needed only with raft_group_release(). */
    struct buf *(*load)(void *context, const struct log_entry *entry);
};

struct raft_group_config {
    uint32_t group;
    uint32_t node; /* the node that hosts this replica */
    /* must differ between replicas to avoid split votes */
    unsigned seed;
    /* Borrowed: the round trip between nodes, two of which lengthen the
     * election timeout. NULL: it is negligible. */
    const _Atomic uint32_t *round_trip_ms;
    unsigned election_ms;  /* 0: 500 */
    unsigned heartbeat_ms; /* 0: 50 */
    unsigned install_ms;   /* until a snapshot is offered again; 0: 1000 */
    /* Entries that a snapshot leaves in the log for slow followers, bounded by
     * the bytes of their data. */
    uint64_t trailing;
    uint64_t trailing_bytes; /* 0: no bound */
    /* Maximum size of the log in bytes while the leader retains it for a
     * follower that was sent a snapshot (raft_lag.c). 0: the log is not
     * retained. */
    uint64_t retained_bytes;
    /* Maximum bytes of data per message, unless a single entry is larger.
     * 0: 1 MiB */
    uint64_t message_bytes;
    /* How long a leader collects new entries for a follower that commits do not
     * wait for (raft_batch.c). 0: all followers get each entry at once. */
    unsigned batch_ms;
    const struct raft_group_ops *ops; /* borrowed for the group's life */
    void *context;                    /* borrowed, for ops */
};

/* Start a replica from the result of raft_log_load(). That is the state of an
 * earlier run, a state from raft_saved_bootstrap(), or only an id. With only an
 * id, the replica joins a group and waits until a leader contacts it. The
 * caller keeps ownership of `saved`; the data of its entries is shared.
 * `applied` is the state machine's applied index, at least snapshot.index.
 *
 * Callbacks may run before the function returns.
 * Errors: -EINVAL `saved` is inconsistent, or applied < snapshot.index;
 *         -ENOMEM; -EBADMSG libraft rejects the state. */
MUST_CHECK int raft_group_new(const struct raft_group_config *config,
                              const struct raft_saved *saved,
                              uint64_t applied,
                              uint64_t now_ms,
                              struct raft_group **ret_group);

/* Free the group without running any callback. NULL is allowed. */
void raft_group_free(struct raft_group *group);

/* As leader, append an entry with `data` for the state machine. On success the
 * group holds its own reference to the data, and `*ret_index` and `*ret_term`
 * identify the entry. The entry may have been lost if an entry with that index
 * and another term is applied, or if another leader installs a snapshot beyond
 * it.
 *
 * Refusals: -EAGAIN not the leader, or a leadership transfer is in progress;
 * -EINVAL more than RAFT_DATA_MAX bytes; -ENOMEM */
MUST_CHECK int raft_group_submit(struct raft_group *group,
                                 uint64_t now_ms,
                                 struct buf *data,
                                 uint64_t *ret_index,
                                 uint64_t *ret_term);

/* Process a message, which must have passed raft_message_validate(). A message
 * for another group or replica, such as a predecessor of this replica, is
 * ignored. */
MUST_CHECK int raft_group_receive(struct raft_group *group,
                                  uint64_t now_ms,
                                  const Gabion__RaftMessage *message);

/* Report that all writes with serials up to `serial` are on stable storage. */
MUST_CHECK int raft_group_persisted(struct raft_group *group,
                                    uint64_t now_ms,
                                    uint64_t serial);

/* Return when raft_group_tick() is due. Any other call may change that time. An
 * early tick does nothing. */
uint64_t raft_group_timeout_ms(const struct raft_group *group);
MUST_CHECK int raft_group_tick(struct raft_group *group, uint64_t now_ms);

/* Return when batched entries must be sent, or UINT64_MAX if there are none.
 * raft_group_timeout_ms() is never later. A caller that rounds timeouts must
 * not round this one, because a commit may be waiting for it. */
uint64_t raft_group_batch_due_ms(const struct raft_group *group);

/* Record a snapshot at `index`, up to which the state machine is durable, and
 * compact the log.
 * Refusals: -EINVAL `index` is not applied, not durable in this replica's log,
 * or not newer than the last snapshot; -EBUSY a snapshot is being installed,
 * here or on a follower for which the log is retained; -ENOMEM */
MUST_CHECK int raft_group_snapshot(struct raft_group *group,
                                   uint64_t now_ms,
                                   uint64_t index);

/* As raft_group_snapshot(), but keep at most `size` bytes for slow followers. A
 * leader also keeps the entries that a follower lacks, unless that has been
 * behind for seconds. */
MUST_CHECK int raft_group_shorten(struct raft_group *group,
                                  uint64_t now_ms,
                                  uint64_t index,
                                  uint64_t size);

/* As raft_group_snapshot(), but keep no entry up to `index` for slow followers.
 * `index` may be that of the last snapshot. */
MUST_CHECK int raft_group_trim(struct raft_group *group,
                               uint64_t now_ms,
                               uint64_t index);

/* Free the data of the oldest entries that are applied and durable, until the
 * log occupies at most `bytes` of memory. Returns what it then occupies. */
uint64_t raft_group_release(struct raft_group *group, uint64_t bytes);

/* Report that the installation requested by `install` is complete and durable,
 * and that the state machine has applied up to `applied`.
 * Refusals: -EINVAL no installation was requested, or `applied` is too low. */
MUST_CHECK int raft_group_installed(struct raft_group *group,
                                    uint64_t now_ms,
                                    uint64_t applied);

struct raft_group_status {
    uint64_t replica;
    enum group_role role;
    uint64_t term;
    uint64_t leader; /* replica, 0: not known */
    uint32_t leader_node;
    uint64_t commit; /* highest index known to be committed */
    uint64_t first;  /* of the log in memory; first > last: it is empty */
    uint64_t last;
    uint64_t log_bytes; /* data of first..last */
    uint64_t snapshot;  /* its index, 0: none */
    bool is_installing;
    /* The replica has caught up with its leader once its state machine has
     * applied this index. UINT64_MAX while its log is behind, after a start or
     * after a snapshot was installed. */
    uint64_t catch_up_index;
    bool is_voter;               /* by the newest members */
    struct raft_members members; /* the newest, maybe not yet committed */
    /* leaders only: a bit for each of `members` that is a voter, and lacks
     * entries that were committed several seconds ago */
    uint32_t behind;
    /* leaders only: the membership and the term's first entry are committed, so
     * the membership may be changed */
    bool can_change_members;
};
void raft_group_get_status(const struct raft_group *group,
                           struct raft_group_status *ret_status);

/* As leader, return a member's match index: the highest index known to be
 * durable on it. The member may be the leader itself. The index shows how far
 * the member lags and which entries a snapshot should keep for it.
 * Refusals: -EAGAIN not the leader; -ENOENT no such member. */
MUST_CHECK int raft_group_get_match(const struct raft_group *group,
                                    uint64_t replica,
                                    uint64_t *ret_index);

bool raft_group_is_leader(const struct raft_group *group);

/* Why the replica has failed; "" if it has not. Borrowed. */
const char *raft_group_error(const struct raft_group *group);

/* Whether it has failed because its log on the disk is an older copy. It must
 * not be started from that log again. */
bool raft_group_is_rolled_back(const struct raft_group *group);

/* ------------------------------------------------- reading without the log */

/* A linearizable read has three steps:
 * 1. Call raft_group_read_begin() after the read has arrived.
 * 2. Then request the terms of the other voters. One request can cover all
 *    waiting reads of all groups.
 * 3. When a quorum has replied with no higher term (read_check.h), wait until
 *    the state machine has applied `index`, then read.
 *
 * This is safe because no voter's term was above `term` when it replied. So no
 * leader of a higher term was elected before step 1, and every change
 * acknowledged by then is at or below `index`. */
struct raft_read {
    uint64_t term;
    uint64_t index;
};

/* Refusals: -EAGAIN not the leader. */
MUST_CHECK int raft_group_read_begin(const struct raft_group *group,
                                     struct raft_read *ret_read);

/* ------------------------------------------------------ changing the members
 */

/* Membership changes are log entries and affect one member at a time. To add a
 * replica, set it as a standby with an id that was never used, wait until
 * raft_group_get_match() shows that it has caught up, and set it as a voter. To
 * remove one, call raft_group_remove_member().
 *
 * A voter cannot be demoted to standby, and a leader must transfer leadership
 * before it is removed. Otherwise a replica that stores the entry revoking its
 * own vote could have the longest log yet not stand for election. libraft would
 * make it, and the others with it, wait for the old leader.
 *
 * `*ret_index` and `*ret_term` identify the entry.
 * Refusals: -EAGAIN not the leader; -EBUSY another change or the first entry of
 * the leader's term is not yet committed; -EEXIST
 * nothing would change; -ENOENT no such member; -EINVAL the id is 0, there are
 * too many members, or the change affects a member's node, a voter's role or
 * this replica itself; -ENOMEM */
MUST_CHECK int raft_group_set_member(struct raft_group *group,
                                     uint64_t now_ms,
                                     const struct raft_member *member,
                                     uint64_t *ret_index,
                                     uint64_t *ret_term);
MUST_CHECK int raft_group_remove_member(struct raft_group *group,
                                        uint64_t now_ms,
                                        uint64_t replica,
                                        uint64_t *ret_index,
                                        uint64_t *ret_term);

/* Transfer leadership to the voter `replica`. With 0, choose the first voter
 * that acknowledges the whole log from now on. Submissions are refused until
 * the transfer succeeds or an election timeout has passed. Refusals: -EAGAIN
 * not the leader, or a transfer is in progress; -ENOENT no such voter, or it is
 * this replica; -ENOMEM */
MUST_CHECK int raft_group_transfer(struct raft_group *group,
                                   uint64_t now_ms,
                                   uint64_t replica);
bool raft_group_is_transferring(const struct raft_group *group);
