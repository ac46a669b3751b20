/* The table of inodes that the kernel or this mount references: reference
 * counts, cached attributes and open files. Thread-safe.
 *
 * Attributes from a reply may be cached only if no change by this mount
 * overlapped the request. A table-wide logical clock ticks when a change begins
 * or ends, and for each request, which records the time (a *stamp*). A reply is
 * cached only if the inode has not been changed since its stamp and no reply to
 * a later request has arrived. Replies can be reordered, and some are
 * prefetched long before use (name_cache.h).
 *
 * Cached attributes are *fresh*, and are used without an RPC, while a lease
 * guarantees that no other mount has changed them. That is either a shared
 * lease, or the exclusive lease under which this mount *owns* the inode.
 *
 * No function of client/file/file.h is called with a lock of this module held,
 * because that layer calls back into this one when it commits. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/coarse_set.h"
#include "common/err.h"
#include "common/thread/worker.h"
#include "proto/metadata.pb-c.h"

#include "client/file/file.h"

struct inode_table;

/* A reference-counted inode. Its number never changes; all other state is
 * accessed through functions. */
struct inode;

/* When something happened, in ticks of the table's clock. */
typedef uint64_t inode_stamp;

/* `attr_ms` is the maximum time for which the kernel may cache anything.
 * `n_idle_files` is the number of closed files that keep their cached extents.
 * Errors: -ENOMEM */
MUST_CHECK int inode_table_new(int64_t attr_ms,
                               size_t n_idle_files,
                               struct inode_table **ret_table);

/* Set the store from which inode_open() gets files; it is borrowed. Call before
 * the first open. */
void inode_table_set_store(struct inode_table *table, struct file_store *store);

/* Free all inodes regardless of their reference counts, because the kernel
 * sends no FORGET at unmount. No call may be in progress. NULL is allowed. */
void inode_table_free(struct inode_table *table);

/* Return a unique stamp. Call before sending a request. */
inode_stamp inode_table_now(struct inode_table *table);

/* Get a reference to the inode, creating it on first use. Errors: -ENOMEM */
MUST_CHECK int inode_get(struct inode_table *table,
                         uint64_t ino,
                         struct inode **ret_inode);

/* Get a reference to the inode if it is in the table; otherwise return NULL. */
struct inode *inode_find(struct inode_table *table, uint64_t ino);
void inode_put(struct inode *inode);

uint64_t inode_number(const struct inode *inode);

/* What this mount knows about an inode at one moment. */
struct inode_info {
    /* From the last known attributes, however old; 0 if there are none. */
    uint64_t parent; /* of a directory */
    uint64_t data_version;
    uint64_t attr_version;
    uint32_t mode;
    uint32_t file_flags;
    uint32_t n_links;
    bool has_xattrs;
    bool may_be_replaced;

    bool is_owned;         /* see inode_own() */
    bool has_file_lease;   /* likewise */
    bool is_referenced;    /* it is open, or the kernel has not forgotten it */
    bool was_opened;       /* so the kernel may have pages of it */
    bool may_open_orphan;  /* inode_orphaned() has not released it */
    bool is_unlinked_here; /* this mount has removed its last name */
    bool is_draft;         /* see inode_begin_draft() */
    bool is_wal_index; /* it is named NAME-shm: see client/fs/fs_database.c */
    bool was_written;  /* this mount has committed data to it */
    uint32_t n_open;   /* handles */
    /* Raised when a directory comes back from the trash while the kernel still
     * has it. After rmdir(2) the kernel would keep its inode empty (S_DEAD). */
    uint32_t generation;
    uint64_t found_in;   /* the directory of the last inode_name_set() */
    uint64_t name_hash;  /* of that name */
    uint64_t append_end; /* see inode_pages_appended() */
    int64_t edited_ns;   /* the ctime of this mount's last op on it, or 0 */
    int64_t read_ns;     /* see atime_writer.c; void after a later change */
};

/* All is zero for an inode that is not in the table. */
struct inode_info inode_info(struct inode *inode);
struct inode_info inode_info_of(struct inode_table *table, uint64_t ino);

/* List all inodes. The caller frees `*ret_inos`. Errors: -ENOMEM */
MUST_CHECK int inode_table_copy_numbers(struct inode_table *table,
                                        uint64_t **ret_inos,
                                        size_t *ret_n);

/* Increment the kernel's lookup count; decrement it by `n` on FORGET. */
void inode_lookup_add(struct inode *inode);
void inode_forget(struct inode_table *table, uint64_t ino, uint64_t n);

/* Keep the kernel's references to about `n_inodes`, by having
 * inode_lookup_add() call the prune callback for the least recent. The default
 * is no limit. */
void inode_table_limit_lookups(struct inode_table *table, size_t n_inodes);

/* Close to that limit, make room before a listing begins. Doing so in its
 * middle makes the kernel request the attributes of each entry again. */
void inode_table_expect_lookups(struct inode_table *table);

/* ------------------------------------------------------------- attributes */

/* Get the cached attributes if they are fresh. Returns false if the caller must
 * query the shard. */
bool inode_attr(struct inode *inode, Gabion__Attr *ret_attr);

/* The last known attributes, however old; zeros if there are none. */
Gabion__Attr inode_last_attr(struct inode *inode);

/* Whether the attributes are not fresh, and a reply with them could be cached.
 * The inode need not be in the table. */
bool inode_needs_attr(struct inode_table *table, uint64_t ino);

/* Replace `*attr`, which came from a shard, with the cached attributes if those
 * have a later data version. */
void inode_later_attr(struct inode *inode, Gabion__Attr *attr);

/* Cache the reply to the request of `request_stamp`, unless a change by this
 * mount or the reply to a later request has intervened. In that case the reply
 * is valid only for its own request. Returns whether it was cached. */
bool inode_cache_attr(struct inode *inode,
                      inode_stamp request_stamp,
                      const Gabion__Attr *attr);

/* The same, if `attr` is not NULL and its inode is in the table and not owned.
 */
void inode_table_cache_attr(struct inode_table *table,
                            inode_stamp request_stamp,
                            const Gabion__Attr *attr);

/* Whether no change by this mount has invalidated the reply to the request of
 * `request_stamp`. The inode need not be in the table. */
bool inode_is_untouched(struct inode_table *table,
                        uint64_t ino,
                        inode_stamp request_stamp);

/* A change in progress by this mount. In a zeroed struct `inode` is NULL, and
 * ending the change does nothing. */
struct inode_change {
    struct inode *inode; /* counted for the duration of the change */
    inode_stamp began;
    /* When the previous change ended; UINT64_MAX if one was in progress. */
    inode_stamp previous;
    /* Set by inode_change_end(); 0 if another change overlapped this one. */
    inode_stamp ended;
    bool is_removal;   /* removes a name */
    bool is_commit;    /* begun by inode_change_begin_before() */
    bool is_overtaken; /* see inode_change_begin_before() */
    bool has_extents;  /* set by the caller: a commit that stores data */
    bool sets_size;    /* likewise: a truncation, or a commit with one */
};

/* Begin a change of the inode, which need not be in the table. Replies to
 * earlier requests are not cached afterwards. When out of memory, nothing is
 * cached for the inode either, and the change stays zeroed. */
void inode_change_begin(struct inode_table *table,
                        uint64_t ino,
                        struct inode_change *ret_change);

/* Begin removing a name of the inode. Opens block until the change ends. */
void inode_removal_begin(struct inode_table *table,
                         uint64_t ino,
                         struct inode_change *ret_change);

/* End the change. `attr` is the inode's new attributes from the shard, or NULL
 * if the shard returned none. */
void inode_change_end(struct inode_change *change, const Gabion__Attr *attr);

/* As inode_change_begin(), for a commit that reaches its shard before the ops
 * deferred after `last` (session_last_deferred()). If one of those ops changes
 * the inode, the attributes in the commit's reply are out of date
 * (`is_overtaken`). */
void inode_change_begin_before(struct inode_table *table,
                               uint64_t ino,
                               uint64_t last,
                               struct inode_change *ret_change);

/* ----------------------------------------------------------- shared leases */

/* Set the shard that serves the slot; the default is 0. Returns whether that is
 * a change. Nothing that was cached from the shard is valid then, because the
 * slot's inodes were not covered by its term. */
bool inode_table_set_shard(struct inode_table *table,
                           unsigned slot,
                           uint32_t shard);

/* Extend the shared leases from the shard to `until_ms` (clock_boot_ms()). */
void inode_table_renew(struct inode_table *table,
                       uint32_t shard,
                       int64_t until_ms);

/* Record a use of the shared leases from the shard, or a need for them. Each
 * check of a lease counts as a use. */
void inode_table_use_term(struct inode_table *table, uint32_t shard);

/* End the shard's term if it has not been used for `unused_ms`, and return
 * whether that is so. The next use then wakes `waiter`, which is borrowed until
 * that use. */
bool inode_table_suspend_term(struct inode_table *table,
                              uint32_t shard,
                              int64_t unused_ms,
                              struct worker *waiter);

/* Add the numbers of all inodes in the table to `set`. */
void inode_table_list(struct inode_table *table, struct coarse_set *set);

/* Whether the reply to the request of `request_stamp`, which granted a shared
 * lease on the inode, is still valid. Ignores the changes by this mount that
 * had ended at `own_stamp`. The inode need not be in the table. */
bool inode_is_unchanged(struct inode_table *table,
                        uint64_t ino,
                        inode_stamp request_stamp,
                        inode_stamp own_stamp);

/* Whether another mount may have changed the last known attributes. */
enum inode_cover {
    INODE_COVERED, /* no: a lease covers them */
    INODE_UNCOVERED,
    INODE_OVERDUE, /* uncovered, and the shard has not renewed the term in time
                    */
};

enum inode_cover inode_cover(struct inode *inode);

/* Callback that invalidates the kernel's cached attributes of an inode, without
 * waiting for any kernel request. Errors: -ENOENT the kernel does not know the
 * inode */
typedef int inode_invalidate(void *context, uint64_t ino);

/* Callback that requests the kernel to forget the inodes that are unused,
 * without waiting for any kernel request. Errors: any, if it cannot */
typedef int inode_prune(void *context, const uint64_t *inos, size_t n);

/* Set the callbacks. Pass NULL when the kernel connection ends; no callback is
 * running on return. */
void inode_table_set_kernel(struct inode_table *table,
                            inode_invalidate *invalidate,
                            inode_prune *prune,
                            void *context);

/* Call before passing `*attr` to the kernel. Replaces it with the cached
 * attributes if those are fresh. Returns for how many milliseconds the kernel
 * may cache them. */
int64_t inode_export_attr(struct inode *inode, Gabion__Attr *attr);

/* Call before passing the kernel a name of `named` in `directory`. The name was
 * resolved after `request_stamp`, under a shared lease if `is_shared`. Returns
 * for how many milliseconds the kernel may cache the name. */
int64_t inode_export_name(struct inode *named,
                          uint64_t directory,
                          inode_stamp request_stamp,
                          bool is_shared);

/* Whether the inode is owned, and nothing has had to wait for the kernel's
 * names lately. Caching its name then saves more time than it risks. */
bool inode_is_used_alone(struct inode *inode);

/* End the shared lease on the inode. Invalidates the replies to all requests so
 * far, and the kernel's cached attributes, but not its cached names. */
void inode_recall(struct inode_table *table, uint64_t ino);

/* Wake `watcher`, which is borrowed, at each recall. NULL ends that. */
void inode_table_watch_recalls(struct inode_table *table,
                               struct worker *watcher);

/* Another client was making changes at `changed_ns`. It will probably return to
 * the directories that changed around then, so export none of their names. */
void inode_table_expect_recalls(struct inode_table *table, int64_t changed_ns);

/* Whether the kernel may have cached names in the directory. */
bool inode_has_exported_names(struct inode_table *table, uint64_t directory);

/* Whether they expire within the shared lease that the request of
 * `request_stamp` has obtained. */
bool inode_lease_outlasts_names(struct inode_table *table,
                                uint64_t directory,
                                inode_stamp request_stamp);

/* Wait until all the kernel's cached names in the directory have expired, which
 * takes at most a quarter of a second. */
void inode_await_names(struct inode_table *table, uint64_t directory);

/* Call before a name of `ino` (0 if unknown) moves between directories. If the
 * kernel may have the name cached, inode_await_names() on `to` is extended to
 * cover it. If that is not possible, this call waits for the name to expire. */
void inode_move_name(struct inode_table *table,
                     uint64_t ino,
                     uint64_t from,
                     uint64_t to);

/* inode_recall() and inode_await_names(), for all inodes of the shard. */
void inode_recall_all(struct inode_table *table, uint32_t shard);

/* ------------------------------------------------------------ owned inodes */

/* Mark the inode as *owned*: no other mount knows it or may change it. Its
 * cached state, starting with `attr`, stays valid until inode_disown(), which
 * returns whether the inode was owned. With a file lease, other mounts may know
 * it, but it stays owned whatever names it has. */
void inode_own(struct inode *inode,
               const Gabion__Attr *attr,
               bool has_file_lease);
bool inode_disown(struct inode_table *table, uint64_t ino);
void inode_disown_all(struct inode_table *table);

/* The inode has got a file lease. If it is owned, it keeps its cached state. */
void inode_add_file_lease(struct inode *inode);

/* Begin a local change of the inode's data, if it is owned. Returns whether it
 * is; the caller must then call inode_end_owned(). */
bool inode_begin_owned(struct inode *inode);
void inode_end_owned(struct inode *inode);

/* Wait until those changes have ended on the shard's disowned inodes. Returns
 * false if some are left at `until_ms`. */
bool inode_await_disowned(struct inode_table *table,
                          uint32_t shard,
                          int64_t until_ms);

/* Disown the inode, for a caller that cannot wait. Returns false if such a
 * change is still in progress. */
bool inode_try_disown(struct inode_table *table, uint64_t ino);

/* Ownership is valid until `until_ms` (clock_boot_ms()), unless a later call
 * extends it. After that, the shards may have declared this mount dead. */
void inode_table_extend_ownership(struct inode_table *table, int64_t until_ms);
bool inode_table_ownership_is_valid(struct inode_table *table);

/* The effect of a deferred op on the attributes of one inode. */
struct inode_edit {
    int64_t ctime_ns;
    Gabion__SetAttr set; /* only the mode, owner and times */
    int n_links;         /* added */
    int n_names;         /* added to a directory */
    uint64_t moved_to;   /* the directory, for a rename of the inode; or 0 */
};

void inode_edit_apply(const struct inode_edit *edit, Gabion__Attr *attr);

/* Apply the edit to the cached attributes of an owned inode. For a rename a
 * shared lease is enough, which the mount's own op does not end. In any other
 * case, or if they are not fresh, the cached state is invalidated instead. */
void inode_edit(struct inode_table *table,
                uint64_t ino,
                const struct inode_edit *edit);

/* Call before deferring a change of these inodes. No shard reply about them is
 * cached until the change has reached its shard and inode_deferred_done() is
 * called. Errors: -ENOMEM */
MUST_CHECK int inode_defer(struct inode_table *table,
                           const uint64_t *inos,
                           size_t n);

/* An op of this mount is about to set the inode's ctime: see
 * inode_info.edited_ns. */
void inode_note_edit(struct inode_table *table, uint64_t ino, int64_t ctime_ns);

/* Record that the change has been deferred, at position `order` or earlier (see
 * session_last_deferred()). */
void inode_deferred(struct inode_table *table,
                    const uint64_t *inos,
                    size_t n,
                    uint64_t order);

/* Record that a deferred change has reached its shard. `inos` has at most `n`
 * entries and is terminated early by 0. */
void inode_deferred_done(struct inode_table *table,
                         const uint64_t *inos,
                         size_t n);

/* ------------------------------------------------------------------ xattrs */

/* Maximum size of an extended attribute value that is cached with the inode. */
constexpr unsigned INODE_XATTR_VALUE_MAX = 4096;

/* Look up `name` in the cache. `value` must have room for INODE_XATTR_VALUE_MAX
 * bytes. Returns 0 with the value, -ENODATA if the attribute does not exist, or
 * -EAGAIN if the caller must query the shard. */
int inode_xattr(struct inode *inode,
                const char *name,
                uint8_t *value,
                size_t *ret_size);

/* Cache the reply to the request of `request_stamp`. A NULL `value` means that
 * the attribute does not exist. */
void inode_cache_xattr(struct inode *inode,
                       inode_stamp request_stamp,
                       const char *name,
                       const uint8_t *value,
                       size_t size);

/* Whether the cached attributes show xattrs whose names are not cached. */
bool inode_lacks_xattrs(struct inode *inode);

/* As inode_cache_xattr(), for all xattrs of the inode. `values` may be NULL. */
void inode_cache_xattrs(struct inode *inode,
                        inode_stamp request_stamp,
                        const ProtobufCBinaryData *names,
                        const ProtobufCBinaryData *values,
                        size_t n);

/* Send a GetXattrRequest for the inode, and also cache the outcome. If
 * `name` is NULL, it lists the names. `ret_reply` may be NULL. */
struct meta_client;
int inode_fetch_xattr(struct inode *inode,
                      struct meta_client *meta,
                      const char *name,
                      Gabion__GetXattrReply **ret_reply);

/* If all names are cached, call `visit`, unless NULL, for each with the table
 * locked. Returns whether they are. */
bool inode_list_xattrs(struct inode *inode,
                       void (*visit)(void *context, const char *name),
                       void *context);

/* Apply a deferred change of an owned inode, for which inode_list_xattrs()
 * succeeds. A NULL `value` removes the attribute. */
void inode_edit_xattr(struct inode *inode,
                      const char *name,
                      const uint8_t *value,
                      size_t size);

/* ------------------------------------------------------------- open files */

/* Add an open handle, after waiting for any removal of a name to finish. It
 * keeps the inode, also at its shard, and borrows `*ret_file` until
 * inode_close(). `ret_file` is NULL if no file is needed, as for a directory.
 * Errors: those of file_get() */
MUST_CHECK int inode_open(struct inode *inode, struct file **ret_file);
void inode_close(struct inode *inode);

/* inode_open() by number. After an error `*ret_inode` is NULL. */
MUST_CHECK int inode_hold(struct inode_table *table,
                          uint64_t ino,
                          struct file **ret_file,
                          struct inode **ret_inode);

/* Return the inode's file for file_put(), or NULL if the store has none. */
struct file *inode_find_file(struct inode *inode);

/* ----------------------------------------------------------------- orphans */

/* The shard reports that the inode has no name. Returns whether this mount
 * still needs it; call again until it does not. The inode is then *released*:
 * the shard may free it, and its cached attributes are dropped. */
bool inode_orphaned(struct inode_table *table, uint64_t ino);

/* The owned file has lost its last name. Returns whether its data may still be
 * read. Unless other mounts may know the file, file_store_discard() is then
 * called once the kernel has forgotten it. */
bool inode_discard_on_forget(struct inode_table *table, uint64_t ino);

/* This mount has created the file without a name. No other mount can reach it,
 * so its pending data is discarded once the kernel has forgotten it. */
void inode_begin_draft(struct inode *inode);

/* Call before the file may get a name. Returns whether it was such a draft. */
bool inode_end_draft(struct inode *inode);
