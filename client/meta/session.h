/* This mount's session with the metadata service: the session number, op
 * submission, and allocation of inode numbers and object ids.
 *
 * Shard 0 assigns the session number. The session *attaches* to each other
 * shard before the first call to it, including reads. Ops are numbered
 * separately for each shard, from 1, which is the attach op.
 *
 * A background worker sends heartbeats to the attached shards, one RPC per
 * node, learns which inodes have lost their last name, reports which of them
 * are open here, and prefetches inode numbers. A session that has become
 * dormant during a pause is woken. When any shard has ended the
 * session, a new one is opened for all shards. The mount continues, and keeps
 * its unlinked files if it returns within the shards' grace period
 * (storaged/meta/session/sessions.h). Thread-safe. */
#pragma once

#include <stdint.h>

#include "cluster/validate/validate.h"
#include "common/coarse_set.h"
#include "common/err.h"
#include "common/object_id.h"
#include "common/op_flags.h"
#include "proto/metadata.pb-c.h"

#include "client/ledger/handover_marks.h"
#include "client/meta/meta_client.h"

struct session;
struct unsaved;

struct session_config {
    struct meta_client *meta; /* borrowed for the life of the session, which
                                 sets its attach callback */
    const char *host;         /* for display; copied */
    int64_t open_deadline_ms; /* as in meta_submission, for session_open() */
    /* If not 0, session_open() asks no shard, and leaves the session as after
     * session_stand_by(). */
    uint64_t inherited_number;
    bool wants_grants; /* the client defers changes: session_promise.h */
    /* The session may become dormant when it times out. It is otherwise lost.
     */
    bool may_be_dormant;
    /* Complete Op.feed_flags. Must not call the session. May be NULL. */
    void (*qualify)(void *context, Gabion__Op *op);
    /* Whether an inode that has lost its last name is in use here. If not, it
     * must not be opened again. Called frequently by the worker. */
    bool (*is_open)(void *context, uint64_t ino);
    /* Whether the victim of a deferred unlink is still in use when the op is
     * sent. Must not call the session. May be NULL. */
    bool (*is_referenced)(void *context, uint64_t ino);
    /* Called when an op has been deferred, with the length of its queue. Must
     * not call the session. May be NULL. */
    void (*deferred)(void *context, size_t n_queued);
    /* Called when a shard rejects a deferred op with `rc` (a negative errno),
     * after the application's call has returned success. Must not call the
     * session. NULL if nothing is deferred. */
    void (*refused)(void *context, const Gabion__Op *op, int rc);
    /* Called when the name of a deferred Create or Link has been taken. Returns
     * whether the inode needs another name, to keep its pending data. Must not
     * call the session. May be NULL. */
    bool (*name_taken)(void *context, uint64_t parent, uint64_t ino);
    /* Called when a deferred op has its reply; for a rejected op, after
     * refused(). `inos` lists the affected inodes: at most `n`, terminated
     * early by 0. Must not call the session. NULL if nothing is deferred. */
    void (*arrived)(void *context, const uint64_t *inos, size_t n);
    /* Flush the deferred ops, and the file data that belongs to them, to the
     * shard of `ino` (0: all shards). Called before a read of an inode that a
     * deferred op affects, before an op on its locks, lease or atime, and by
     * session_flush_all(). NULL if nothing is deferred. */
    int (*flush_deferred)(void *context, uint64_t ino);
    /* Whether the file has promised data, and is below this data version
     * without it. NULL if nothing is deferred. */
    bool (*is_behind)(void *context, uint64_t ino, uint64_t version);
    /* Send all promises to their shard: see session_order.h. NULL if nothing is
     * deferred. */
    int (*keep_promises)(void *context);
    /* Called with each heartbeat: no shard expires the session before
     * `until_ms` (clock_boot_ms()). May be NULL. */
    void (*alive)(void *context, int64_t until_ms);
    /* Called when the session and its leases are lost, before the new session
     * `number` replaces it. May be NULL. */
    void (*lost)(void *context, uint64_t number);
    /* Called when a shard has woken the session. It has dropped the session's
     * waiting lock requests, and may have freed orphans. May be NULL. */
    void (*woken)(void *context);
    /* Called when the session has attached to the shard, which happened after
     * `since_ms` (clock_boot_ms()). Must not call the session. NULL: the
     * session takes no shared leases. */
    void (*attached)(void *context,
                     uint32_t shard,
                     uint64_t number,
                     int64_t since_ms);
    /* Called before each read from the shard. May be NULL. */
    void (*reading)(void *context, uint32_t shard);
    /* Add to `set` the inodes for which is_open() may become true without a
     * further request. May be NULL. */
    void (*list_known)(void *context, struct coarse_set *set);
    /* Called with the version of the cluster map that a node has reported in a
     * heartbeat reply. May be NULL. */
    void (*map_seen)(void *context, uint64_t version);
    /* Called when an op is abandoned without a reply. May be NULL. */
    void (*abandoned)(void *context, uint32_t shard);
    /* Whether the op must fail with -EIO because a lock has expired. Called
     * after the op has been given its session. May be NULL. */
    bool (*is_fenced)(void *context, const Gabion__Op *op);
    /* Return the report for a heartbeat of session `number` to shard 0,
     * borrowed until the next call. Calls are serialized. May be NULL. */
    Gabion__MountReport *(*report)(void *context, uint64_t number);
    /* Shard 0 has replied to that heartbeat. May be NULL. */
    void (*reported)(void *context, const Gabion__HeartbeatReply *reply);
    /* Whether an administrator has evicted session `number`. The worker calls
     * this before each heartbeat. May be NULL. */
    bool (*is_evicted)(void *context, uint64_t number);
    /* Whether the mount is idle and would lose nothing with its session. It
     * then sends fewer heartbeats. May be NULL. */
    bool (*is_at_rest)(void *context);
    void *context; /* borrowed, for all callbacks */
    /* Borrowed, atomic: the cluster's limit on this client's calls per second;
     * 0: unlimited. Also limits the deferred ops per shard, so that flushing
     * them takes about a second. May be NULL. */
    const uint32_t *ops_max;
    struct unsaved *unsaved; /* borrowed, for the deferred ops; may be NULL */
};

/* Register the mount and start the worker.
 * Errors: those of meta_client_submit(), -EAGAIN no thread; with the reason in
 * `msg` */
MUST_CHECK int session_open(const struct session_config *config,
                            struct session **ret_session,
                            struct errmsg *msg);

/* Stop the worker, and close the session at the shards. Returns the first error
 * from closing; the shards then expire the session. NULL is allowed. */
int session_end(struct session *session);

/* After session_end(). No call may be in progress. NULL is allowed. */
void session_free(struct session *session);

/* The current session number. */
uint64_t session_number(struct session *session);

/* The Op.writer of all ops, which outlasts a lost session. */
uint64_t session_writer(const struct session *session);

/* Whether `number` is the current session and is not being replaced. If true,
 * session_config.lost has not been called for it, and will be called before it
 * is replaced. */
bool session_is_current(struct session *session, uint64_t number);

/* Whether the shards keep removed files, whose data must then be committed. */
bool session_has_trash(struct session *session);

/* Whether a shard was recording its changes at its last reply. Takes no lock.
 */
bool session_has_feed(const struct session *session);

/* Whether the session has been evicted. If so, session_config.lost is called
 * once with its own number, and all requests fail with -EIO. Does not block. */
bool session_is_evicted(const struct session *session);

/* The time (clock_boot_ms()) before which no shard expires the session. */
int64_t session_alive_until(struct session *session);

/* The number of other sessions that keep the shard busy, as of the last
 * heartbeat; 0 if the session is not attached to the shard. */
uint32_t session_n_writers(struct session *session, uint32_t shard);

/* The shard's feature level (common/feature.h) at the last heartbeat, or 0
 * before the first. Ops of a level above the floor need this check. */
uint32_t session_feature_level(struct session *session, uint32_t shard);

/* Whether the cluster had quotas at the last heartbeat to shard 0. This sends
 * the first one if need be, and is otherwise cheap. */
bool session_has_quotas(struct session *session);

/* As session_has_quotas(), but false before the first heartbeat. Never blocks.
 */
bool session_knows_of_quotas(struct session *session);

/* An op that borrows this initialized body. */
Gabion__Op session_op(ProtobufCMessage *body);

/* The inode of an op that changes its attributes or a range; otherwise 0. */
uint64_t session_op_changed_ino(const Gabion__Op *op);

/* The result of an op. */
struct session_result {
    Gabion__SubmitReply *reply TRANSIENT; /* owned; NULL after an error */
    /* Borrowed from reply; NULL after an error. */
    const Gabion__OpResult *op TRANSIENT;
};

/* Submit one op to the shard of `ino`. The op is applied exactly once, and is
 * durable when the shard replies. Deferred ops are sent first only if they
 * affect that inode; a caller that needs stronger ordering must flush them.
 *
 * Fills in the op's session, sequence, acked and (if it is 0) time.
 * `ret_result` is always set. The caller releases it with
 * session_result_clear(), which is also safe after an error.
 * Errors: those of meta_client_submit() and of the op; -EIO the session was
 *         lost while the op was in flight, and lost_reply.c cannot find out
 *         whether it was applied. If it can, the result may be empty. */
MUST_CHECK int session_submit(struct session *session,
                              uint64_t ino,
                              Gabion__Op *op,
                              struct session_result *ret_result);
void session_result_clear(struct session_result *result);

/* As session_submit() for the first of `n` ops. As many of the other ops as fit
 * are sent in the same message; their results are in the result's reply. No
 * deferred op may affect those other ops. */
MUST_CHECK int session_submit_batch(struct session *session,
                                    uint64_t ino,
                                    Gabion__Op *ops,
                                    size_t n,
                                    struct session_result *ret_result);

/* A CommitWrites op. */
struct session_commit {
    Gabion__Op *op; /* borrowed */
    uint64_t last;  /* it follows the deferred ops up to this one */
    uint64_t
        losses_max; /* -ECANCELED if session_n_data_losses() exceeds this */
    int rc;         /* set by session_submit_writes(), like the next */
    struct session_result
        result; /* may borrow from an earlier commit's reply */
};

/* As session_submit(), for `n` commits of files of one shard, in the order of
 * their `last`. They are placed among the shard's deferred ops up to `last`,
 * and the last of those share their message: see session_message_limit().
 *
 * Each op is sent under one session only, which is `op->session` unless that is
 * 0. If that session is lost, it fails with -EIO. Its sequence stays 0 if it
 * was never sent. After -ERR_SLOT_MOVED a file has moved to another shard, and
 * after -ECANCELED another commit must come first; the op has then had no
 * effect. */
void session_submit_writes(struct session *session,
                           uint32_t shard,
                           uint64_t last,
                           struct session_commit *commits,
                           size_t n);

/* The deferred rename that *awaits* the file's pending data, because it
 * requires a data version above `version`; 0 if there is none. The commit of
 * that data must precede it. */
uint64_t session_awaiting(struct session *session,
                          uint64_t ino,
                          uint64_t version);

/* Record at the shard that the session `number` has become idle there, or that
 * it no longer is (Idleness in metadata.proto). Waits a few seconds at most.
 * After an error the op may have been applied, but never later than that of the
 * next call.
 * Errors: those of meta_client_submit(); -EIO the session has been replaced */
MUST_CHECK int session_set_idle(struct session *session,
                                uint32_t shard,
                                uint64_t number,
                                bool is_idle);

/* Submit a commit that has only objects, and so frees them. Waits a few seconds
 * at most, and is not ordered with other ops.
 * Errors: those of meta_client_submit() and of the op */
MUST_CHECK int session_give_up(struct session *session,
                               uint32_t shard,
                               Gabion__CommitWrites *body);

/* Maximum number of inodes that a deferred op may affect. */
constexpr unsigned SESSION_OP_INODES_MAX = 4;

/* The greatest `last` for which session_submit_writes() to the inode's shard
 * sends all deferred ops from `first` on in one message. That excludes ops
 * that are replayed, because the shard may refuse the commit before them.
 * If the commit `is_interleaved` with the ops, it excludes only removals. */
uint64_t session_message_limit(struct session *session,
                               uint64_t ino,
                               uint64_t first,
                               bool is_interleaved);

/* The latest op up to `last` that affects the inode and is still deferred; 0 if
 * there is none. */
uint64_t session_last_deferred_on(struct session *session,
                                  uint64_t ino,
                                  uint64_t last);

/* Queue the op for session_flush(), which submits ops in call order. The op is
 * copied and stamped with the current time. `inos` lists the affected inodes;
 * the first one selects the shard. Unless `last` is UINT64_MAX, the op counts
 * as deferred at that earlier position (session_last_deferred()), so it
 * precedes the ops deferred since. Does not block.
 *
 * `dirty_since` is NULL unless the op has Op.cross_shard. Such an op joins the
 * queue of one shard, the *carrier*, to which its other shards are diverted
 * meanwhile. With CrossShard.takes_lease, that is the shard of its file.
 * `dirty_since` has, by shard, the position of the oldest uncommitted data, or
 * UINT64_MAX if there is none.
 *
 * Errors: -EAGAIN submit the op directly instead: the queue is full; the op
 * cannot be promised (session_promise.h, session_order.h); the ops after `last`
 * may be in flight, or it is 0; more than one of the shards has pending work,
 * or one has too low a feature level. -ENOMEM */
MUST_CHECK int session_defer(struct session *session,
                             const Gabion__Op *op,
                             const uint64_t *inos,
                             size_t n_inos,
                             uint64_t last,
                             const uint64_t *dirty_since);

/* The latest op that has diverted the shard, and in `*ret_carrier` its queue;
 * 0 if there was none. The carrier's older data belongs to that op. */
uint64_t session_last_diversion(struct session *session,
                                uint32_t shard,
                                uint32_t *ret_carrier);

/* The position up to which the deferred ops on the file precede a commit by
 * session_submit_writes() with this `last`. Those in a carrier's queue do not.
 */
uint64_t session_commit_position(struct session *session,
                                 uint64_t ino,
                                 uint64_t last);

/* The number of deferred ops that have not reached their shards. */
size_t session_n_deferred(struct session *session);

/* List up to `max` different inodes that those ops affect. Returns their
 * number. */
size_t session_list_deferred(struct session *session,
                             uint64_t *ret_inos,
                             size_t max);

/* Whether any shard is unreachable: it has not replied to heartbeats or
 * deferred ops for longer than an election takes, or the last attempt to send
 * its deferred ops failed, even if only by interruption. */
bool session_has_unreachable_shard(struct session *session);

/* Whether the latest heartbeat has found no leader of the shard, and none has
 * done so for longer than an election takes. Takes no lock. */
bool session_is_down(const struct session *session, uint32_t shard);

/* If any shard has been unresponsive for longer than an election takes, list
 * the shards that have replied recently, which can be flushed without delay.
 * Returns their number, or 0 if no shard is unresponsive. */
size_t session_list_reachable(struct session *session,
                              uint32_t ret_shards[SHARDS_MAX]);

/* The total number of promises (session_promise.h) that have been lost. */
uint64_t session_n_lost(struct session *session);

/* Whether a deferred op affects the inode. False positives are possible. */
bool session_has_deferred(struct session *session, uint64_t ino);

/* Call session_config.flush_deferred for all shards. */
MUST_CHECK int session_flush_all(struct session *session);

/* The latest op that has been deferred, for session_flush(). */
uint64_t session_last_deferred(struct session *session);

/* Submit the deferred ops up to `last` to `shard` (UINT32_MAX: all shards). On
 * success they are durable, except those that session_n_lost() counts.
 * Errors: those of meta_client_submit(); the next call retries the remaining
 *         ops. */
MUST_CHECK int session_flush(struct session *session,
                             uint32_t shard,
                             uint64_t last);

/* The inode's attributes in the op's result, or NULL. Borrowed. */
const Gabion__Attr *session_result_attr(const struct session_result *result,
                                        uint64_t ino);

/* Allocate a number for a new inode in the slot. Errors: those of
 * session_submit(), if the reserved numbers have run out. */
MUST_CHECK int session_new_ino(struct session *session,
                               unsigned slot,
                               uint64_t *ret_ino);

/* Allocate an id for a new object of the shard's files. Never blocks or
 * fails. */
void session_new_object(struct session *session,
                        uint32_t shard,
                        struct object_id *ret_id);
