/* The durable log of all Raft groups of a node: one SQLite database.
 *
 * The writes of all groups are batched into a *turn*, which is atomic and takes
 * one sync. A turn that only appends a few entries is one record of the redo
 * log (redo_log.h), if that is allowed. Any other turn commits the database,
 * together with the recorded turns before it. Anything that depends on a turn's
 * writes (messages that carry a vote, PERSISTED events) must wait until
 * raft_log_commit() has returned 0.
 *
 * Every write error is fatal: it is logged, and all later calls except
 * raft_log_close() return -EIO. The node must then stop its replicas and
 * restart them from the disk. Nothing is retried, because the disk's content is
 * unknown after a failed sync.
 *
 * Every row has a checksum, and raft_log_load() also checks the consistency of
 * the whole state, so a damaged log is rejected. A replica that has lost its
 * log must rejoin with a new id, because it may have voted.
 *
 * For one thread at a time. The process has exclusive use of the database.
 * Never open its file by other means: that would drop its POSIX locks. */
#pragma once

#include "storaged/raft/log/raft_purge.h"
#include "storaged/raft/log/raft_types.h"

struct raft_log;

/* Create the database `path`. Leftovers of an interrupted creation are removed.
 * Errors, described in `msg`: -EEXIST; -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int raft_log_create(const char *path,
                               uint64_t cluster,
                               struct errmsg *msg);

/* Open the log. This never creates it, because a missing log must not be
 * mistaken for an empty one.
 * Errors, described in `msg`: -ENOENT it does not exist; -EBADMSG it is damaged
 * or not a Raft log; -EINVAL it has a newer format; -ESTALE it is of another
 * cluster; -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int raft_log_open(const char *path,
                             uint64_t cluster,
                             struct raft_log **ret_log,
                             struct errmsg *msg);

/* Let turns use a redo log from now on, which raises the format to 2. */
void raft_log_allow_redo(struct raft_log *log);

/* Checkpoint after at most `size` bytes; 0: when the WAL is full. The WAL is
 * preallocated, so its content takes disk space only at the checkpoint. */
void raft_log_limit_wal(struct raft_log *log, uint64_t size);

/* Whether the log has failed. That can also follow from an error of a read,
 * after which SQLite rolls back the open transaction. */
bool raft_log_has_failed(struct raft_log *log);

/* Close the log, discarding the writes of an unfinished turn. NULL is allowed.
 */
void raft_log_close(struct raft_log *log);

/* Return the groups that have a replica in the log, in ascending order. The
 * caller frees `*ret_groups`, which is NULL if there are none.
 * Errors: -EIO, -EBADMSG, -ENOMEM */
MUST_CHECK int raft_log_groups(struct raft_log *log,
                               uint32_t **ret_groups,
                               size_t *ret_n);

/* Load the whole state of one group. The caller releases `*ret_saved` with
 * raft_saved_close(). Must not be called during a turn.
 * Errors: -ENOENT the log has no replica of the group; -EBADMSG it is damaged,
 *         described in `msg`; -EIO, -ENOMEM */
MUST_CHECK int raft_log_load(struct raft_log *log,
                             uint32_t group,
                             struct raft_saved *ret_saved,
                             struct errmsg *msg);

/* As raft_log_load(), but only membership changes keep their data, so a long
 * log takes little memory. raft_log_read() reads the data of the others. */
MUST_CHECK int raft_log_load_outline(struct raft_log *log,
                                     uint32_t group,
                                     struct raft_saved *ret_saved,
                                     struct errmsg *msg);

/* Read the data of a stored entry, which must have the index and the term of
 * `entry`. Must not be called during a turn. Errors, which are not fatal:
 * -EBADMSG it is missing or damaged; -EIO, -ENOMEM */
MUST_CHECK int raft_log_read(struct raft_log *log,
                             uint32_t group,
                             const struct log_entry *entry,
                             struct buf **ret_data);

/* Begin a turn. Errors of this function and those below, all fatal: -EIO,
 * -ENOSPC, -EBADMSG, -ENOMEM. */
MUST_CHECK int raft_log_begin(struct raft_log *log);

/* Add a replica with its initial state: that of raft_saved_bootstrap(), or only
 * an id for a replica that joins a group.
 * Errors: also -EEXIST the log already has a replica of the group. */
MUST_CHECK int raft_log_add(struct raft_log *log,
                            uint32_t group,
                            const struct raft_saved *saved);

/* Delete the group's replica, because it was removed from the group or will
 * rejoin with a new id. Also returns 0 if there is none. */
MUST_CHECK int raft_log_remove(struct raft_log *log, uint32_t group);

/* Give the group's replica a new id and the term `term`, with no vote cast.
 * Only for manual recovery. Errors: also -ENOENT */
MUST_CHECK int raft_log_renumber(struct raft_log *log,
                                 uint32_t group,
                                 uint64_t replica,
                                 uint64_t term);

/* Add `write` to the current turn.
 * Errors: also -EINVAL the entries do not continue the stored ones, or the
 *         group has no replica; the log does not guess a repair. */
MUST_CHECK int raft_log_write(struct raft_log *log,
                              uint32_t group,
                              const struct raft_write *write);

/* Commit the turn and sync. With -EIO it is unknown whether the turn is on
 * disk. */
MUST_CHECK int raft_log_commit(struct raft_log *log);

/* Whether the database lacks turns that the redo log has. */
bool raft_log_can_flush(const struct raft_log *log);

/* Commit those turns to the database, where scrubs verify them. Must not be
 * called during a turn. */
MUST_CHECK int raft_log_flush(struct raft_log *log);

/* Checkpoint SQLite's write-ahead log when it has grown, so that commits need
 * not. Call after the result of a commit has been reported. */
MUST_CHECK int raft_log_checkpoint(struct raft_log *log);

/* Whether raft_log_shrink() may have work. */
bool raft_log_can_shrink(const struct raft_log *log);

/* Take one short step of returning the space of dropped entries to the
 * filesystem. Must not be called during a turn. */
MUST_CHECK int raft_log_shrink(struct raft_log *log);

/* See raft_node_purge(). Must not be called during a turn. */
MUST_CHECK int raft_log_purge(struct raft_log *log,
                              const struct raft_purge *purge);
