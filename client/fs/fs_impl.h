/* What the files that implement client/api/fs.h share. A file may use only the
 * sections above its own. */
#pragma once

#include <errno.h>
#include <fcntl.h>

#include "common/file_flags.h"

#include "client/api/call_step.h"
#include "client/fs/client.h"
#include "client/lock/lock_scope.h"

struct fs_file {
    struct client *client REBUILT;           /* borrowed */
    struct inode *inode;                     /* held by inode_open() */
    struct file *file REBUILT;               /* borrowed from inode */
    int flags SAVED_AS(flags);               /* of open(2) */
    uint64_t error_seq RECOVERED;            /* for leases_sync() */
    uint64_t file_losses SAVED_AS(has_loss); /* for file_check_losses() */
    /* Of an earlier process, for its next fsync. */
    _Atomic bool has_loss RECOVERED;
    _Atomic bool is_writer SAVED_AS(is_writer); /* see fs_note_writer() */
    _Atomic bool is_counted REBUILT;            /* by file_add_writer() */
    _Atomic bool is_broken SAVED_AS(is_broken); /* see fs_break_handle() */
    _Atomic bool is_unchecked REBUILT; /* inherited, and its file may be gone */
    /* The client's `n_lost` when the file was last known to exist. */
    _Atomic uint64_t n_sessions_lost REBUILT;
    struct file_lock_holder locks;
    struct lock_scope scope;
    pthread_mutex_t record_lock; /* orders the calls of fs_record_handle() */
    struct write_pattern pattern HINT; /* for struct leased_write */
    /* Since its last unlock: see fs_lock.c. */
    _Atomic bool was_synced RECOVERED;
    _Atomic int64_t *_Atomic closing_ms REBUILT; /* borrowed; NULL: no flock */
    int64_t first_charge_ms HINT;                /* atomic: see fs_quota.c */
    _Atomic bool has_written_back HINT;          /* pages of a mapping */
    _Atomic int64_t full_until_ms HINT;          /* see fs_cache.c */
    pthread_mutex_t conflict_lock;               /* guards conflict_ino */
    uint64_t conflict_ino HINT; /* the file for refused pages, or 0 */
    /* For the front end's cache; constant after fs_cache_open(). */
    uint64_t data_version HINT;     /* when it was opened, unless it is new */
    bool is_new HINT;               /* opened by fs_create() */
    bool was_protected HINT;        /* by chattr(1), when it was opened */
    bool has_changed HINT;          /* atomic: see fs_io.c */
    bool has_valid_pages TRANSIENT; /* when it was opened */
    bool has_cache REBUILT;         /* fs_cache_open() was called */
    bool bypasses_cache;
};

/* The byte that is locked to serialize appends. flock(2) locks cover only the
 * bytes after it. */
constexpr unsigned FS_APPEND_BYTE = 0;

#define FS_XATTR_CAPABILITY "security.capability"

/* Whether the handle exists for reads that update the access time. */
static inline bool fs_is_reader(const struct fs_file *handle)
{
    return (handle->flags & (O_ACCMODE | O_NOATIME)) == O_RDONLY;
}

static inline bool fs_is_writable(const struct fs_file *handle)
{
    return (handle->flags & O_ACCMODE) != O_RDONLY;
}

static inline bool fs_is_read_write(const struct fs_file *handle)
{
    return (handle->flags & O_ACCMODE) == O_RDWR;
}

/* The result of an operation on an inode that the caller has by number. If it
 * no longer exists, the caller must look up its name again. */
static inline int fs_stale_if_missing(int rc)
{
    return rc == -ENOENT ? -ESTALE : rc;
}

/* As fs_stale_if_missing(), for an inode that may be a directory. No lookup
 * replaces a working directory, so it counts as removed, unless the front end
 * caches names beyond their leases. */
static inline int fs_stale_unless_directory(const struct client *client,
                                            uint64_t ino,
                                            int rc)
{
    return rc == -ENOENT && client->config.entry_ms == 0 &&
                   S_ISDIR(inode_info_of(client->inodes, ino).mode)
               ? rc
               : fs_stale_if_missing(rc);
}

/* ----------------------------------------------------------- fs_front_end.c */

/* The caller with its IDs, if the front end can find them. */
struct fs_caller fs_identify(const struct fs_caller *caller);

/* Whether the caller is the superuser, or a member of the group. */
bool fs_is_privileged(const struct fs_caller *caller);

/* Check that the caller may search a live directory. Errors: -EACCES */
MUST_CHECK int fs_check_search(const struct fs_caller *caller,
                               uint64_t directory);
bool fs_is_in_group(const struct fs_caller *caller, gid_t gid);

/* The callback of file_locks_acquire() for a struct fs_caller: bind the thread
 * to the call and return whether that was interrupted, or else unbind it. */
bool fs_wait_is_cancelled(const void *context, bool is_over);

/* Invalidate the attributes in the front end's cache, if it has one. */
void fs_cache_invalidate_attr(const struct client *client, uint64_t ino);

/* Invalidate its pages from `offset` on, or its listing of a directory.
 * `context` is the client. */
void fs_cache_invalidate_data(void *context,
                              uint64_t ino,
                              uint64_t offset,
                              uint64_t length);
void fs_cache_raise_size(void *context, uint64_t ino, uint64_t size);

/* The reply to the current request will raise the cache's size. It changes no
 * bytes before `offset`. */
void fs_cache_expect_growth(const struct client *client,
                            struct inode *inode,
                            uint64_t offset);

/* ---------------------------------------------------------------- fs_attr.c */

/* The inode number that applications see, in st_ino and d_ino. */
ino_t fs_st_ino(const struct client *client, uint64_t ino);

/* Convert the attributes, except for the inode number. */
void fs_fill_stat(const Gabion__Attr *attr, struct stat *ret_stat);

/* As inode_attr(), and also revalidate the inode's cached data against the
 * attributes. */
bool fs_attr_cached(struct inode *inode, Gabion__Attr *ret_attr);

/* Update the inode's caches with `attr`, the shard's reply to a request stamped
 * `stamp`. `*ret_attr` receives the attributes to use. */
void fs_attr_update(struct inode *inode,
                    inode_stamp stamp,
                    const Gabion__Attr *attr,
                    Gabion__Attr *ret_attr);

/* As fs_attr_cached(), or else use the attributes that the query has found,
 * unless a change by this client has outdated them. */
bool fs_attr_found(struct client *client,
                   struct inode *inode,
                   const struct name_query *query,
                   Gabion__Attr *ret_attr);

/* Get the inode's attributes from its shard. */
MUST_CHECK int fs_attr_fetch(struct client *client,
                             struct inode *inode,
                             Gabion__Attr *ret_attr);

/* Get the inode's attributes from the cache if they are fresh, otherwise from
 * its shard. */
MUST_CHECK int fs_attr_get(struct client *client,
                           struct inode *inode,
                           Gabion__Attr *ret_attr);

/* inode_get() and fs_attr_get(). Call inode_put(), also after an error. */
MUST_CHECK int fs_get_inode(struct client *client,
                            uint64_t ino,
                            struct inode **ret_inode,
                            Gabion__Attr *ret_attr);

/* Get the attributes with the pending changes, for the library's own use. */
MUST_CHECK int fs_attr_pending(struct client *client,
                               uint64_t ino,
                               Gabion__Attr *ret_attr);

/* Apply the inode's pending changes to `attr`. */
void fs_attr_overlay(struct inode *inode, Gabion__Attr *attr);

/* The last known attributes, with those changes. */
Gabion__Attr fs_attr_last(struct inode *inode);

/* Whether a front end's cache needs no refresh to agree with the attributes. */
bool fs_attr_is_in_cache(struct inode *inode, const Gabion__Attr *attr);
uint32_t fs_current_mode(struct inode *inode, const Gabion__Attr *attr);

/* fs_attr_get(), and file_drop_overtaken() if the inode is a regular file. */
MUST_CHECK int fs_revalidate(struct client *client,
                             struct inode *inode,
                             bool waits_for_nodes,
                             Gabion__Attr *ret_attr);

/* What the front end needs attributes for. */
enum attr_use {
    ATTR_INCIDENTAL, /* they come with the reply to another request */
    ATTR_FOR_READ,   /* the size, before a read from its cache */
    ATTR_FOR_STAT,   /* programs see them, so they are worth an RPC */
};

/* Combine `attr` with the pending local changes, for the front end. It may not
 * cache them if they could differ from those for stat(2). */
void fs_fill_attr(const struct client *client,
                  struct inode *inode,
                  const Gabion__Attr *attr,
                  enum attr_use use,
                  struct fs_attr *ret_attr);

/* As fs_fill_attr(), for a name that a lease covers for `name_ms`. The caller
 * adds the front end's reference with inode_lookup_add(). */
void fs_fill_entry(const struct client *client,
                   struct inode *inode,
                   const Gabion__Attr *attr,
                   int64_t name_ms,
                   struct fs_entry *ret_entry);

/* ------------------------------------------------------------- fs_cut_off.c */

/* Whether the shard of this inode is down. */
bool fs_is_cut_off(const struct client *client, uint64_t ino);

/* Between these calls, the thread waits only while that is false. `client` may
 * be NULL, and it then waits as usual. */
void fs_cut_off_begin(const struct client *client, uint64_t ino);
void fs_cut_off_end(void);

/* The last known attributes, for a reply that no lease covers. */
Gabion__Attr fs_take_last_attr(struct inode *inode);

/* fs_attr_get() of a directory that may be mounted, or else those while it is
 * cut off. */
MUST_CHECK int fs_mounted_attr_get(struct client *client,
                                   struct inode *dir,
                                   Gabion__Attr *ret_attr);

/* -------------------------------------------------------------- fs_handle.c */

/* A handle for the inode, without any check. Errors: -ENOMEM */
MUST_CHECK int fs_new_handle(struct client *client,
                             struct inode *inode,
                             int flags,
                             struct fs_file **ret_handle);
void fs_free_handle(struct fs_file *handle);

/* The file is changed through the handle, so the feed is to report its close.
 */
void fs_note_writer(struct fs_file *handle);

/* Report the close of a handle for writing, unless that has been done. */
void fs_end_writer(struct fs_file *handle);

/* A crash has lost the handle's data, locks or file: all calls fail. */
void fs_break_handle(struct fs_file *handle);

/* Call before each use of a handle.
 * Errors: -EIO it is broken; those of fs_attr_get() */
MUST_CHECK int fs_check_handle(struct fs_file *handle);

/* Errors: -EIO the locks taken through the file have expired, or the mount has
 * been evicted; those of fs_check_handle() */
MUST_CHECK int fs_check_locks(struct fs_file *handle);

/* Log, rate-limited, that the operation `what` has failed, unless `rc` is 0.
 * Returns `rc`. */
int fs_log_failure(const struct fs_file *handle, const char *what, int rc);

/* Describe the handle, without its locks and errors. */
void fs_describe_handle(struct fs_file *handle,
                        struct arena *arena,
                        Gabion__SavedHandle *saved);

/* Update the handle's record in the ledger, if it has one. `opened_by` is the
 * call that opens it, or 0 later. */
void fs_record_handle(struct fs_file *handle, uint64_t opened_by);

/* -------------------------------------------------------------- fs_change.c */

/* Begin a call that changes the inode (file_begin_change()). `handle` is
 * the open file of the call, or NULL. On success the caller passes `*ret_file`,
 * which may be NULL, to fs_change_end().
 * Errors: -EIO the file is fenced because a lock on it has expired */
MUST_CHECK int fs_change_begin(struct client *client,
                               uint64_t ino,
                               struct fs_file *handle,
                               struct file **ret_file);
void fs_change_end(struct file *file);

/* As fs_change_begin(), for a change through an open file. It ends with
 * file_end_change(). For `is_writeback`, see struct fs_io. */
MUST_CHECK int fs_change_begin_open(struct fs_file *handle, bool is_writeback);

/* Commit the attributes that file_defer_attr() has buffered for the inode. Call
 * before an op that changes the inode or gives it a name. */
MUST_CHECK int fs_commit_deferred_attr(struct inode *inode);

/* Call before changing the inode's attributes or xattrs, with no lock held.
 * Takes its lease if that is likely to pay off. Returns whether the inode is
 * owned, with fresh attributes. */
bool fs_acquire_attr(struct client *client, struct inode *inode);

/* An inode that an op changes, and the name that it gains or loses. */
struct fs_effect {
    uint64_t parent;               /* 0: no name changes */
    const char *name;              /* borrowed */
    uint64_t ino;                  /* 0: none, or not known */
    bool is_victim;                /* the name may be the inode's last */
    struct inode_change directory; /* result, for fs_note_name() */
    struct inode_change change;    /* private */
};

/* Ops for the shard of the first effect's directory, or else of its inode. */
struct fs_submission {
    Gabion__Op *op; /* borrowed */
    size_t n_more;  /* ops that follow it: see session_submit_batch() */
    /* The second may be zeroed. If both have one parent, only the second gets a
     * `directory`. */
    struct fs_effect effects[2];
    struct session_result result; /* the caller clears it */
};

/* Have the shard make a change, and update the cached attributes. The caller
 * flushes the local changes first, and after success reports the names with
 * fs_note_name() or fs_invalidate_names(). Errors: those of session_submit() */
MUST_CHECK int fs_submit(struct client *client,
                         struct fs_submission *submission);

/* Invalidate what is cached about the names. `rc` is the result of the op: some
 * errors show that nothing has changed. */
void fs_invalidate_names(struct client *client,
                         const struct fs_submission *submission,
                         int rc);

/* Submit an op that changes only this inode, and cache the new attributes. */
MUST_CHECK int fs_submit_change(struct client *client,
                                struct inode *inode,
                                Gabion__Op *op,
                                Gabion__Attr *ret_attr);

/* inode_end_owned() after a change of the file's data, which may have waited
 * for nodes until its lease has ended. */
void fs_end_owned(struct inode *inode, struct file *file);

/* truncate(2) and fallocate(2) of the inode's file: deferred if the inode is
 * owned, otherwise by its shard. For `how`, see file_allocate(). */
MUST_CHECK int fs_truncate_data(struct client *client,
                                struct inode *inode,
                                struct file *file,
                                uint64_t size);
MUST_CHECK int fs_allocate_data(const struct fs_file *handle,
                                uint64_t offset,
                                uint64_t length,
                                unsigned how);

/* Call after buffering a write: commit it, unless a lease covers it (W6).
 * Errors: those of file_flush() */
MUST_CHECK int fs_commit_unleased(const struct fs_file *handle,
                                  const struct leased_write *write);

/* --------------------------------------------------------------- fs_flags.c */

/* Refuse a change early if the inode is known to have one of these FILE_FLAG_*.
 * A flag that another client has just set is left to the shard.
 * Errors: -EPERM; those of fs_attr_get() */
MUST_CHECK int fs_check_flags(struct client *client,
                              uint64_t ino,
                              uint32_t forbidden);

/* Call after leases_begin_write(), before the data is buffered.
 * Errors: -EPERM; those of fs_attr_get() */
MUST_CHECK int fs_check_write_flags(const struct fs_file *handle,
                                    const struct leased_write *write,
                                    bool is_append);

/* --------------------------------------------------------- fs_xattr_fetch.c */

/* The buffer of getxattr(2) or listxattr(2). */
struct xattr_output {
    const struct fs_caller *caller; /* borrowed; only for names */
    char *data;                     /* borrowed: `size` bytes */
    size_t size;
    size_t length; /* also counts the bytes that do not fit */
};

void fs_xattr_add(struct xattr_output *output, const void *data, size_t length);

/* Add the value of a stored xattr. Errors: -ENODATA; those of fs_attr_get() */
MUST_CHECK int fs_xattr_get(struct client *client,
                            struct inode *inode,
                            const char *name,
                            struct xattr_output *output);

/* If the inode has xattrs that are not cached, try to cache all of them, and
 * those of its siblings. Errors: those of fs_attr_get() */
MUST_CHECK int fs_xattr_prefetch(struct client *client, struct inode *inode);

/* ------------------------------------------------------------- fs_program.c */

/* Call before a file is opened for writing, or truncated by its name. The front
 * end checks its own programs. Errors: -ETXTBSY it runs as a program on another
 * client */
MUST_CHECK int fs_check_not_running(struct client *client, struct inode *inode);

/* ---------------------------------------------------------- fs_privileges.c */

/* Clear these bits of the inode's mode. */
MUST_CHECK int fs_clear_mode(struct client *client,
                             struct inode *inode,
                             uint32_t bits);

/* Remove the file capabilities, which must not survive a change of the inode's
 * data or owner. With `setid`, also clear set-user-ID and set-group-ID. The
 * latter is kept if the file is not group-executable and the caller is in the
 * group (Linux's setattr_should_drop_sgid()). */
MUST_CHECK int fs_drop_privileges(const struct fs_caller *caller,
                                  struct inode *inode,
                                  bool setid);

/* fs_drop_privileges() for a call that has no fs_caller.keeps_setid. Only the
 * superuser keeps the set-ID bits. */
MUST_CHECK int fs_drop_privileges_by_user(const struct fs_caller *caller,
                                          struct inode *inode);

/* Remove the file capabilities, if any. That is never deferred, so that no data
 * precedes it. */
MUST_CHECK int fs_remove_capability(struct client *client, struct inode *inode);

/* ------------------------------------------------------------- fs_mapping.c */

/* Mark the pages stale if the file has changed. Errors: as fs_attr_get() */
MUST_CHECK int fs_cache_revalidate(struct client *client, struct inode *inode);

/* inode_pages_hooks.prefetch, whose context is the client. */
void fs_cache_prefetch_attrs(void *context, uint64_t *inos, size_t n);

/* If the cache may have a larger size than the file, lower it before `thread`
 * reads. Returns whether that is left to a reply with attributes. */
bool fs_cache_lower_size(const struct client *client,
                         struct inode *inode,
                         uint32_t thread);

/* Call `done` with 0 once the cache has no stale page of `locked`, nor of any
 * file that the thread's process has mapped. `thread` may be 0. */
void fs_cache_refresh_mapped(struct client *client,
                             struct inode *locked,
                             pid_t thread,
                             fs_done_cb *done,
                             void *context);

/* Make the next refresh drop the inode's pages, unless they are current. */
void fs_cache_check_pages(struct client *client, struct inode *inode);

/* ----------------------------------------------------------------- fs_dir.c */

/* Check the directory with these attributes (docs/design/client.md).
 * Errors: -ESTALE it has been replaced; those of fs_attr_get() */
MUST_CHECK int fs_dir_check_replaced(struct client *client, Gabion__Attr attr);

/* Pass an open directory to another process. Errors: -ENOMEM */
void fs_dir_save(const struct fs_dir *dir, Gabion__SavedHandle *saved);
MUST_CHECK int fs_dir_load(struct client *client,
                           const Gabion__SavedHandle *saved,
                           void **ret_dir);

/* -------------------------------------------------------------- fs_lookup.c */

bool fs_is_dots(const char *name); /* "." or ".." */

/* Errors: -ENAMETOOLONG; -EINVAL empty, with a slash, "." or ".." */
MUST_CHECK int fs_check_name(const char *name);

/* One lookup, and its result. */
struct fs_lookup {
    struct client *client; /* borrowed */
    struct name_query query;
    struct inode *inode; /* counted */
    Gabion__Attr attr;   /* of the inode */
};

/* After success, pass the result to the front end with fs_lookup_finish(), or
 * call inode_put(). Errors: those of fs_lookup() */
MUST_CHECK int fs_lookup_begin(struct client *client,
                               uint64_t parent,
                               const char *name,
                               struct fs_lookup *ret_lookup);
void fs_lookup_finish(const struct fs_lookup *lookup,
                      struct fs_entry *ret_entry);

/* --------------------------------------------------------------- fs_quota.c */

/* What each call adds to the usage. The functions begin a zeroed charge
 * (client/quota/quotas.h), which the caller ends after the change, also after
 * an error. Without quotas they return at once. Errors: -EDQUOT */
struct quota_charge;

MUST_CHECK int fs_charge_create(struct client *client,
                                const Gabion__Create *body,
                                struct quota_charge *charge);

/* Data that fills the holes in a range, but at most `size_max` bytes of them.
 * An `offset` of UINT64_MAX is the end of the file. */
MUST_CHECK int fs_charge_write(struct fs_file *handle,
                               uint64_t offset,
                               uint64_t length,
                               uint64_t size_max,
                               struct quota_charge *charge);

/* The inode's policy, if possible without an RPC; 0 if it is not known. */
uint32_t fs_last_known_policy(struct client *client, uint64_t ino);

MUST_CHECK int fs_charge_copy(struct fs_file *source,
                              uint64_t source_offset,
                              struct fs_file *target,
                              uint64_t target_offset,
                              uint64_t length,
                              struct quota_charge *charge);

MUST_CHECK int fs_charge_chown(struct client *client,
                               uint64_t ino,
                               const struct fs_setattr *set,
                               struct quota_charge *charge);

MUST_CHECK int fs_charge_xattr(struct client *client,
                               struct inode *inode,
                               const Gabion__SetXattr *body,
                               struct quota_charge *charge);

/* These two begin a zeroed arrival, which fs_end_arrival() ends with the result
 * of the call. Additional errors: those of quotas_find_links() */
struct quota_arrival;

MUST_CHECK int fs_charge_link(struct client *client,
                              uint64_t ino,
                              uint64_t parent,
                              struct quota_arrival *arrival);
MUST_CHECK int fs_charge_rename(struct client *client,
                                uint64_t parent,
                                const char *name,
                                uint64_t new_parent,
                                struct quota_arrival *arrival);
void fs_end_arrival(struct client *client,
                    struct quota_arrival *arrival,
                    int rc);

/* ---------------------------------------------------------------- fs_name.c */

/* Create the inode and name. The caller fills in the parent, mode, device and
 * link target of `body`. On success it owns a reference to `*ret_inode`, which
 * for a regular file it releases with inode_close(). A draft has the name "".
 */
MUST_CHECK int fs_create_inode(const struct fs_caller *caller,
                               Gabion__Create *body,
                               const char *name,
                               struct inode **ret_inode,
                               Gabion__Attr *ret_attr);

/* Record that a shard has made the name refer to the inode of `attr`, or has
 * removed it if that is NULL. For the rest, see name_cache_note(). */
void fs_note_name(struct client *client,
                  uint64_t parent,
                  const char *name,
                  const Gabion__Attr *attr,
                  const struct inode_change *change,
                  bool is_last);

/* ------------------------------------------------------------- fs_setattr.c */

/* Turn the attributes that file_defer_attr() has buffered for an owned inode
 * into a deferred op, and buffer no more. Call before deferring an op that sets
 * the mode, owner or atime. Errors: -ERR_NEEDS_SHARD; those of file_flush() */
MUST_CHECK int fs_unbuffer_attr(struct client *client, struct inode *inode);

/* chmod(2), within a change that has begun. */
MUST_CHECK int fs_chmod(const struct fs_caller *caller,
                        struct inode *inode,
                        mode_t mode);

/* -------------------------------------------------------------- fs_policy.c */

#define FS_XATTR_POLICY "gabion.policy"

/* Test for the extended attributes of the storage policy, set one and get one.
 */
bool fs_is_policy_xattr(const char *name);
MUST_CHECK int fs_set_policy_xattr(const struct fs_caller *caller,
                                   uint64_t ino,
                                   const char *name,
                                   const char *value,
                                   size_t size);
MUST_CHECK int fs_get_policy_xattr(const struct fs_caller *caller,
                                   uint64_t ino,
                                   const char *name,
                                   struct errmsg *ret_text);

/* Set a policy that has been admitted. Errors: those of fs_submit_change() */
MUST_CHECK int fs_submit_policy(struct client *client,
                                struct inode *inode,
                                uint32_t policy);

/* ---------------------------------------------------------- fs_annotation.c */

/* Whether the caller sees PORTABLE_XATTR on the inode. */
bool fs_shows_annotation(const struct fs_caller *caller,
                         const Gabion__Attr *attr);

/* Get its value, which the caller frees. Errors: -ENODATA */
MUST_CHECK int fs_get_annotation(const struct fs_caller *caller,
                                 uint64_t ino,
                                 ProtobufCBinaryData *ret_value);

/* Compute that value for an inspected inode, whose data `file` has. */
MUST_CHECK int fs_export_annotation(const Gabion__InodeInfo *info,
                                    struct file *file,
                                    ProtobufCBinaryData *ret_value);

/* Set it, with the flags of setxattr(2). Errors: -EPERM the caller is not root,
 * or the inode is retained; -EINVAL, -EEXIST, -ENODATA; -EAGAIN a gateway has
 * changed the annotation meanwhile; those of policies_admit() */
MUST_CHECK int fs_set_annotation(const struct fs_caller *caller,
                                 uint64_t ino,
                                 ProtobufCBinaryData value,
                                 int flags);

/* --------------------------------------------------------------- fs_xattr.c */

/* Add those of `n` stored names that listxattr(2) shows to the caller. */
void fs_xattr_add_names(struct xattr_output *output,
                        const ProtobufCBinaryData *names,
                        size_t n);

/* -------------------------------------------------------------- fs_append.c */

/* Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int fs_appends_new(struct client *client,
                              struct fs_appends **ret_appends);

/* Stop the timer and release the retained append locks. No append may be in
 * progress or follow. Call before file_locks_stop(); may be repeated. */
void fs_appends_stop(struct fs_appends *appends); /* NULL is allowed */
void fs_appends_free(struct fs_appends *appends); /* stop first; may be NULL */

/* Write at the current end of the file, even if other clients have moved it.
 * Errors: those of file_write() and file_locks_set(); -EINTR */
MUST_CHECK int fs_append_data(const struct fs_caller *caller,
                              struct fs_file *handle,
                              const struct fs_io *io,
                              const void *data);

/* Whether a write through a descriptor with O_APPEND has RWF_NOAPPEND. */
bool fs_append_is_overruled(const struct fs_caller *caller,
                            const struct fs_file *handle,
                            const struct fs_io *io);

/* Whether any other write has RWF_APPEND. Call under the lease of its bytes, so
 * that no other client moves the end unnoticed. */
bool fs_append_is_requested(const struct fs_caller *caller,
                            const struct fs_file *handle,
                            const struct fs_io *io);

/* Call before a write is reported as complete. Returns whether it has retained
 * a lock. Its timeout then starts with fs_append_end_reply(), because the reply
 * may be held up. */
bool fs_append_begin_reply(const struct fs_file *handle);
void fs_append_end_reply(struct fs_appends *appends);

/* Release a lock that the handle's last append has retained, because the write
 * has failed or the file is being closed. */
void fs_append_release(const struct fs_file *handle);

/* Pass such a lock to another process, where its timeout starts with
 * fs_appends_resume(). Errors: those of file_locks_save() and file_locks_load()
 */
MUST_CHECK int fs_append_save(const struct fs_file *handle,
                              struct arena *arena,
                              Gabion__SavedHandle *saved);
MUST_CHECK int fs_append_load(const struct fs_file *handle,
                              const Gabion__SavedHandle *saved);
void fs_appends_resume(struct fs_appends *appends);

/* ------------------------------------------------------------ fs_database.c */

/* Whether this is the lock that each user of a SQLite WAL index or of LMDB's
 * lock file holds. */
bool fs_database_is_presence(const struct fs_file *handle,
                             const Gabion__LockFile *lock);

/* Check the result of file_locks_find() for such a lock.
 * Errors: -ENOLCK, which is logged: another mount uses the database */
MUST_CHECK int fs_database_check_holder(const struct fs_file *handle,
                                        const Gabion__LockFile *found);

/* Call when such a lock has been granted. After an error it is released.
 * Errors: -EBUSY try again; those of file_locks_find() and
 * fs_database_check_holder() */
MUST_CHECK int fs_database_admit(struct fs_file *handle,
                                 const Gabion__LockFile *lock);

/* Call before any lock is set. Errors: those of fs_check_locks(), if it begins
 * a transaction on a database that another mount may have taken over */
MUST_CHECK int fs_database_check_lock(struct fs_file *handle,
                                      const Gabion__LockFile *lock);

/* ---------------------------------------------------------------- fs_lock.c */

/* The inode's element of client.closing_ms. */
_Atomic int64_t *fs_closing_ms(struct client *client, uint64_t ino);

/* Before a close releases the fcntl(2) locks of `*owner`, or all locks of the
 * handle if that is NULL: secure what was written under them. `passes_on`: the
 * shard has them. Errors: those of file_store_guard() */
MUST_CHECK int fs_lock_before_close(struct fs_file *handle,
                                    const uint64_t *owner,
                                    bool passes_on);

/* ---------------------------------------------------------------- fs_file.c */

/* fs_fsync() without logging. */
MUST_CHECK int fs_sync_file(struct fs_file *handle);

/* ------------------------------------------------------------------ fs_io.c */

/* The write that fs_write() and fs_cache_write() share. */
MUST_CHECK int fs_write_io(const struct fs_caller *caller,
                           struct fs_file *handle,
                           const struct fs_io *io,
                           const void *data);

/* ------------------------------------------------ snapshot/snapshot_node.c */

/* Set `client->snapshots`. If a snapshot is to be mounted, find `path` below
 * the directory `start` in it. With a `path` of NULL, that is left to
 * snapshot_node_recover_all(). Errors: those of snapshot_find_path() */
MUST_CHECK int fs_snapshots_init(struct client *client,
                                 uint64_t start,
                                 const char *path,
                                 struct errmsg *msg);
void fs_snapshots_stop(struct fs_snapshots *all); /* NULL is allowed */
void fs_snapshots_free(struct fs_snapshots *all); /* NULL is allowed */

/* fs_cache_stat(). Returns false, without calling `done`, if
 * fs_outage_ends_wait() has ended it. */
bool fs_cache_try_stat(struct client *client,
                       uint32_t thread,
                       uint64_t ino,
                       fs_attr_cb *done,
                       void *context);
