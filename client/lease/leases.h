/* Local changes of the directories and files that this mount has leased.
 *
 * No other mount can access the names in a leased directory, the inodes created
 * under that lease, or an inode with a file lease. Those *owned* inodes and the
 * names are changed locally, and the ops are deferred (session_defer()). Every
 * function that changes names returns -ERR_NEEDS_SHARD if the shard must make
 * the change. The caller then submits the op and passes the result to
 * leases_note_name().
 *
 * Local changes reach the shards within about a second, with the data of the
 * affected files. They are sent immediately by leases_flush(), and when
 * another mount needs access (a *recall*), which ends its turn. A function that
 * takes a lease may wait for that of another mount.
 *
 * Thread-safe. `leases` may be NULL, except in leases_op_rejected(); nothing is
 * leased then. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/file/file.h"
#include "client/inode/inode.h"
#include "client/lease/write_pattern.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"
#include "client/name/name_cache.h"

struct leases;

/* All borrowed. */
struct leases_config {
    struct ledger *ledger; /* may be NULL */
    struct meta_client *meta;
    struct session *session;
    struct inode_table *inodes;
    struct file_store *files;
    struct name_cache *names;
    uint64_t root;           /* inode of the mounted directory */
    int64_t writeback_ms;    /* maximum time that a change stays local */
    bool is_for_writes_only; /* take no leases but range leases */
    /* Called before a recalled lease is released, to send any other local state
     * of the inode to the shard. On error the mount keeps the lease. May be
     * NULL. */
    int (*recalled)(void *context, uint64_t ino);
    void *context;
};

/* Errors: -ENOMEM, -EAGAIN no thread */
MUST_CHECK int leases_new(const struct leases_config *config,
                          struct leases **ret_leases);

/* Stop the threads and make no further local changes. Deferred ops stay
 * deferred. NULL is allowed. */
void leases_stop(struct leases *leases);
void leases_free(struct leases *leases); /* stop first; NULL is allowed */

/* Flush all local changes to the shards, file data first. Call before a shard
 * makes a change, so that a crash of this mount never preserves a change
 * without the earlier ones.
 *
 * Data that no close has promised is left behind if it cannot be stored.
 * So are the promises for a shard that is down (SESSION_IS_DOWN).
 * Errors: those of file_store_commit() and session_flush() */
MUST_CHECK int leases_flush(struct leases *leases);

/* The session_config.keep_promises callback: as leases_flush(), but only for
 * the shard that has promises. */
MUST_CHECK int leases_keep_promises(struct leases *leases);

/* As leases_flush(), before a shard removes a name or data of the inode
 * `victim` (0: not known). That must wait until all promises have been kept,
 * unless the inode has no committed data. Errors: those of leases_flush() and
 * session_check_destroy() */
MUST_CHECK int leases_flush_to_destroy(struct leases *leases, uint64_t victim);

/* The number of lost changes reported so far: the initial value of a handle's
 * counter for leases_sync(). */
uint64_t leases_error_seq(struct leases *leases);

/* For fsync(2) of any file or directory: flush as leases_flush() does, and
 * report the loss of changes that had already returned success to applications.
 * `seq` is the handle's counter, set to leases_error_seq() at open. Each
 * loss is reported once per handle. A loss that has not been reported yet is
 * also reported to handles opened later. If `seq` is NULL, none is reported.
 * Errors: -EIO a change was lost; those of leases_flush() and
 * file_store_refusal() */
MUST_CHECK int leases_sync(struct leases *leases, uint64_t *seq);

/* As leases_flush(), but only for the inode's shard, and only if a local
 * change affects the inode. Call before querying that shard about the inode. */
MUST_CHECK int leases_flush_inode(struct leases *leases, uint64_t ino);

/* Lease the locks of a file (file_locks.h) if they are used often. `taken` is
 * called once the lease is granted, before it can be recalled. It receives the
 * holding session and the file's attributes, which were requested at
 * `request_stamp`. */
typedef void leases_lock_acquired(void *context,
                                  uint64_t session,
                                  inode_stamp request_stamp,
                                  const Gabion__Attr *attr);
void leases_acquire_locks(struct leases *leases,
                          uint64_t ino,
                          leases_lock_acquired *taken,
                          void *context);

/* Release the lease on the file's locks, after file_store_hand_over(). After a
 * failure, or unless `is_urgent`, that happens once it is idle or recalled. */
void leases_release_locks(struct leases *leases, uint64_t ino, bool is_urgent);

/* The callbacks of lease_renewer_config. */
void leases_recall(struct leases *leases,
                   uint32_t shard,
                   uint64_t ino,
                   uint32_t turn_ms);
bool leases_any_from(struct leases *leases, uint32_t shard);

/* The session_config.lost callback: drop all leases. */
void leases_session_lost(struct leases *leases);

/* The session_config.deferred callback: schedule the writeback. */
void leases_op_deferred(struct leases *leases, size_t n_queued);

/* The session_config.refused callback: the shard has rejected a deferred op, so
 * drop the local state that depends on it. */
void leases_op_rejected(struct leases *leases, const Gabion__Op *op, int rc);

/* ------------------------------------------------------------------ inodes */

/* Whether the client takes file leases. */
bool leases_cover_files(const struct leases *leases);

/* Call before changing an existing inode, with no lock held. During a run of
 * such changes, this takes the file lease of a non-directory, and those of its
 * siblings in the directory where it was looked up. Returns whether the inode
 * is owned, so that the change may be deferred. */
bool leases_acquire_inode(struct leases *leases, uint64_t ino);

/* ------------------------------------------------------------------ writes */

/* A write in progress. The caller sets the members before `cover`. */
struct leased_write {
    struct inode *inode;   /* borrowed */
    struct byte_set bytes; /* one range */
    /* Borrowed from the handle, and guarded by `leases`. NULL: lease the whole
     * file. */
    struct write_pattern *pattern;
    enum {
        WRITE_UNLEASED,
        WRITE_OWNED,
        WRITE_IN_RANGE
    } cover;
    bool is_refused; /* the shard has refused a lease */
};

/* Call before buffering a write, with no lock held. Waits for a lease on its
 * bytes, whose return then waits for leases_end_write(). It also succeeds if
 * the shard grants no lease.
 * Errors: those that file_error_is_transient() matches */
MUST_CHECK int leases_begin_write(struct leases *leases,
                                  struct leased_write *write);
void leases_end_write(struct leases *leases, const struct leased_write *write);

/* Call after buffering the write. If the result is false, it must be committed
 * before the call returns (W6). */
bool leases_may_buffer(struct leases *leases, const struct leased_write *write);

/* Whether the mount has range leases on the file. No other client can then
 * change its mode or xattrs. */
bool leases_has_ranges(struct leases *leases, uint64_t ino);

/* Whether other mounts probably write other parts of the file. */
bool leases_is_divided(struct leases *leases, uint64_t ino);

/* Record a query of the inode, which has recalled all other writers. */
void leases_note_read(struct leases *leases, uint64_t ino);

/* Return the file's range leases, if all its writes have been committed. */
void leases_release_ranges(struct leases *leases, uint64_t ino);

/* ------------------------------------------------------------------- names */

/* Look up a name in a leased directory, without an RPC.
 * Errors: -ENOENT, -ERR_NEEDS_SHARD */
MUST_CHECK int leases_find(struct leases *leases,
                           uint64_t parent,
                           const char *name,
                           uint64_t *ret_ino);

/* Record a use of the inode's lease: a lookup in a directory, or a lock that is
 * granted under the lease, which counts as a change. */
void leases_note_use(struct leases *leases, uint64_t ino, bool is_change);

/* Call before changing a name: lease its directory if that is likely to pay
 * off, and resolve the name.
 * Errors: -ERR_NEEDS_SHARD; those that file_error_is_transient() matches */
MUST_CHECK int leases_prepare(struct leases *leases,
                              uint64_t parent,
                              const char *name);

/* Call after leases_prepare() has succeeded, before the inode loses the name or
 * moves. `new_parent` is the op's other end, if any, or else `parent`. Calls
 * leases_acquire_inode() if the change can be deferred only for an owned inode.
 * `ino` may be 0. */
void leases_prepare_inode(struct leases *leases,
                          uint64_t ino,
                          uint64_t parent,
                          uint64_t new_parent);

/* Whether the directory is leased. If so, a new subdirectory is best created in
 * the same shard. */
bool leases_has(struct leases *leases, uint64_t directory);

/* Apply the op locally and defer it. Its names must be valid and come from
 * wire_text(). A Create, Link or SetAttr returns the inode's attributes; for an
 * Unlink, Rename, SetXattr, RemoveXattr or the NoteCloses of one file,
 * `ret_attr` is unused.
 *
 * A SetAttr changes only the mode, owner and times. A Rename replaces a name
 * only if its `ino` is set, and its `data_version` is then that of
 * file_prepare_name(), or 0.
 * Errors: -ERR_NEEDS_SHARD, -ENOMEM; those of the system call and of
 * leases_flush() */
MUST_CHECK int leases_apply(struct leases *leases,
                            Gabion__Op op,
                            Gabion__Attr *ret_attr);

/* Whether a deferred op on these inodes can require a data version. */
bool leases_can_check_version(const struct leases *leases,
                              const uint64_t *inos,
                              size_t n_inos);

/* Whether leases_apply() would succeed now. Ignores `data_version`. */
bool leases_can_rename(struct leases *leases, const Gabion__Rename *rename);

/* Record a change made by a shard: the name now refers to `ino`, or does not
 * exist if `ino` is 0. */
void leases_note_name(struct leases *leases,
                      uint64_t parent,
                      const char *name,
                      uint64_t ino,
                      uint32_t type);

/* A shard was sent a change of a name in the directory, and the outcome is
 * unknown. Drop the local state of the directory and of the name's inode `ino`
 * (0 if unknown), so that later requests go to the shard. */
void leases_invalidate(struct leases *leases, uint64_t directory, uint64_t ino);

/* Call before a shard gives the inode a name in the directory. If other mounts
 * can see that name, the inode stops being owned, and data that applications
 * have written to it is committed.
 * Errors: those of file_flush() */
MUST_CHECK int leases_expose(struct leases *leases,
                             uint64_t ino,
                             uint64_t directory);

/* Record that the shard has created or removed a name in the directory. If that
 * happens often, lease the directory. */
void leases_note_change(struct leases *leases, uint64_t directory);

/* Call before the shard changes a name in the directory. Programs such as rsync
 * and `rm -r` work through one directory after another. So the directory is
 * leased in advance if it is open, or if a lease was just useful and none has
 * been wasted since. So is one that mounts take in turns. Returns whether the
 * lease was taken. */
bool leases_acquire_early(struct leases *leases, uint64_t directory);

/* Call before a directory is removed. For a short time, lease requests then
 * also include nearby directories. */
void leases_note_rmdir(struct leases *leases);

/* A shard has removed the directory, and with it any lease on it. */
void leases_note_removed(struct leases *leases, uint64_t directory);

/* Lease a directory that a shard has just created for this mount, which will
 * probably fill it. */
void leases_note_new(struct leases *leases, uint64_t directory);
