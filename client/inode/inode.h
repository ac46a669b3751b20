/* The inodes that the kernel or this mount holds: how often, what the shard
 * last said of them, and their open bytes.
 *
 * Thread-safe. Attributes may be kept only when nothing of this mount's own
 * doing overlapped with the question: a table-wide clock ticks whenever a
 * change begins or ends, and with each question, which remembers when that was
 * (a stamp). An answer is kept only if the inode was not touched since, and no
 * later question has been answered: answers may overtake each other, and some
 * are fetched long before they are of use (dir_ahead). What is kept is *fresh*,
 * and answers in place of the shard, as long as a lease says that no other
 * mount has changed it: a shared one, or that which makes the inode this
 * mount's own.
 *
 * No function of client/file/file.h is called with a lock of this module held,
 * since that layer calls back here when it commits. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/file/file.h"

struct inode_table;

/* One inode, counted. Its number never changes; all else is behind functions.
 */
struct inode;

/* When something happened, in ticks of the table's clock. */
typedef uint64_t inode_stamp;

/* `attr_ms`: the kernel is to keep nothing for longer. `n_idle_files`: how many
 * files that nobody has open keep their cached extents. Errors: -ENOMEM */
MUST_CHECK int inode_table_new(int64_t attr_ms,
                               size_t n_idle_files,
                               struct inode_table **ret_table);

/* Where inode_open() gets files from; borrowed. Before the first open. */
void inode_table_set_store(struct inode_table *table, struct file_store *store);

/* Lets go of everything, however often it is still held: the kernel does not
 * say goodbye when a mount ends. No call may be running. NULL is allowed. */
void inode_table_free(struct inode_table *table);

/* The time before a question is asked: no two are the same. */
inode_stamp inode_table_now(struct inode_table *table);

/* A reference to the inode, made on first use. Errors: -ENOMEM */
MUST_CHECK int inode_get(struct inode_table *table,
                         uint64_t ino,
                         struct inode **ret_inode);

/* A reference to the inode if it is known, else NULL. */
struct inode *inode_find(struct inode_table *table, uint64_t ino);
void inode_put(struct inode *inode);

uint64_t inode_number(const struct inode *inode);

/* The kernel was told of the inode, and has forgotten `n` such tellings. */
void inode_lookup_add(struct inode *inode);
void inode_forget(struct inode_table *table, uint64_t ino, uint64_t n);

/* The directory in which it has last been looked up; 0: none. */
void inode_set_found_in(struct inode *inode, uint64_t directory);
uint64_t inode_found_in(struct inode_table *table, uint64_t ino);

/* ------------------------------------------------------------- attributes */

/* The attributes if they are fresh; false when the shard must be asked. */
bool inode_attr(struct inode *inode, Gabion__Attr *ret_attr);

/* Let `attr`, which a shard has told of the inode, be what it has told later,
 * if the bytes have changed in between. */
void inode_later_attr(struct inode *inode, Gabion__Attr *attr);

/* Type and permissions as last heard, however long ago; 0 if never. */
uint32_t inode_mode(struct inode *inode);
uint32_t inode_n_links(struct inode *inode); /* likewise */

/* The directory's parent as last heard; 0 if never. */
uint64_t inode_parent(struct inode_table *table, uint64_t ino);

/* Whether it had extended attributes when last heard of. */
bool inode_has_xattrs(struct inode *inode);

/* Keep the answer to a question asked at `asked`, unless a change of this mount
 * has come in between, or the answer to a later question; it is then of no use
 * beyond its own request. Returns whether it was kept. */
bool inode_attr_answer(struct inode *inode,
                       inode_stamp asked,
                       const Gabion__Attr *attr);

/* Whether an answer asked at `asked`, of an inode which may be unknown here, is
 * still true as far as this mount knows. */
bool inode_is_untouched(struct inode_table *table,
                        uint64_t ino,
                        inode_stamp asked);

/* A change of this mount's own. `inode` may be NULL in a zeroed change: then
 * ending it does nothing. */
struct inode_change {
    struct inode *inode; /* counted while the change goes on */
    inode_stamp began;
    bool is_removal;   /* of a name */
    bool is_commit;    /* by inode_change_begin_before() */
    bool is_overtaken; /* see there */
    bool has_extents;  /* set by the caller: a commit that stores data */
};

/* Begin a change of the inode, known here or not: a question asked before must
 * not be believed after. Out of memory there is nothing to be believed either:
 * the change then stays zeroed. */
void inode_change_begin(struct inode_table *table,
                        uint64_t ino,
                        struct inode_change *ret_change);

/* Begin to remove a name of the inode. Until the end of the change nobody opens
 * it. */
void inode_removal_begin(struct inode_table *table,
                         uint64_t ino,
                         struct inode_change *ret_change);

/* The change is over; `attr` is what the shard says the inode is now, NULL when
 * it did not say. */
void inode_change_end(struct inode_change *change, const Gabion__Attr *attr);

/* As inode_change_begin(), for a commit that its shard gets before what has
 * been deferred after `last` (session_last_deferred()): if there is such a
 * change of the inode, what the shard will say of it is out of date. */
void inode_change_begin_before(struct inode_table *table,
                               uint64_t ino,
                               uint64_t last,
                               struct inode_change *ret_change);

/* Whether the kernel may have pages of the file. */
bool inode_has_pages(struct inode *inode);

/* ----------------------------------------------------------- shared leases */

/* Which shard serves the slot; 0 unless told. Before the table is used. */
void inode_table_set_shard(struct inode_table *table,
                           unsigned slot,
                           uint32_t shard);

/* The shared leases from the shard count until then (clock_boot_ms()). */
void inode_table_renew(struct inode_table *table,
                       uint32_t shard,
                       int64_t until_ms);

/* Whether an answer asked at `asked` that came with a shared lease of the
 * inode, which may be unknown here, is still true. */
bool inode_is_unchanged(struct inode_table *table,
                        uint64_t ino,
                        inode_stamp asked);

/* Has the kernel forget an inode's attributes, without waiting for any of its
 * calls. Errors: -ENOENT it does not know the inode */
typedef int inode_invalidate(void *context, uint64_t ino);

/* NULL: there is no kernel any more; the last call has ended on return. */
void inode_table_set_kernel(struct inode_table *table,
                            inode_invalidate *invalidate,
                            void *context);

/* The kernel is about to be told `*attr`, which fresh ones replace. Returns for
 * how many milliseconds it may keep them. */
int64_t inode_tell_attr(struct inode *inode, Gabion__Attr *attr);

/* The same for its name in the directory, as it was found out after `asked`:
 * under a shared lease if `is_shared`. */
int64_t inode_tell_name(struct inode *named,
                        uint64_t directory,
                        inode_stamp asked,
                        bool is_shared);

/* The shared lease of the inode ends: nothing that has been asked so far is
 * believed any more, by the kernel neither, but for names. */
void inode_recall(struct inode_table *table, uint64_t ino);

/* Whether that has happened within the last seconds, and the file, which has
 * this version now, had another before. */
bool inode_is_contended(struct inode *inode, uint64_t data_version);

/* Wait until the kernel believes in no name that it has been told in the
 * directory: a quarter of a second at most. */
void inode_await_names(struct inode_table *table, uint64_t directory);

/* A name of the inode, 0 if that is not known, is about to move. If the kernel
 * may keep it, who waits for the names in the new directory is to wait for it,
 * too; else the caller does. */
void inode_move_name(struct inode_table *table,
                     uint64_t ino,
                     uint64_t from,
                     uint64_t to);

/* inode_recall() and inode_await_names(), for all inodes of the shard. */
void inode_recall_all(struct inode_table *table, uint32_t shard);

/* ---------------------------------------------------- inodes of this mount */

/* Nobody else knows the inode, or may change it: what is known of it stays true
 * until inode_disown(), which tells whether it was so. `attr`: what it is now.
 */
void inode_own(struct inode *inode, const Gabion__Attr *attr);
bool inode_disown(struct inode_table *table, uint64_t ino);
void inode_disown_all(struct inode_table *table);
bool inode_is_own(struct inode *inode);

/* At the opening of a directory: whether the kernel may keep its names, which
 * it does until this mount changes them. `*ret_valid`: those that it has kept
 * are right. */
bool inode_may_list(struct inode *inode, bool *ret_valid);

/* All this holds until `until_ms` (clock_boot_ms()): after that others may have
 * been told that this mount is dead, unless a later call says otherwise. */
void inode_table_trust(struct inode_table *table, int64_t until_ms);
bool inode_table_is_trusted(struct inode_table *table);

/* Change the attributes of an inode of this mount, where they are known:
 * `change` is called with the table locked. Returns whether it was. */
bool inode_edit_own(struct inode_table *table,
                    uint64_t ino,
                    void (*change)(Gabion__Attr *attr, const void *context),
                    const void *context);

/* A change of these inodes is about to be deferred. Until its shard has it, and
 * inode_arrived() is called, no answer of a shard about them is kept. Errors:
 * -ENOMEM */
MUST_CHECK int inode_defer(struct inode_table *table,
                           const uint64_t *inos,
                           size_t n);

/* It has been deferred, as `order` or before, in terms of
 * session_last_deferred(). */
void inode_deferred(struct inode_table *table,
                    const uint64_t *inos,
                    size_t n,
                    uint64_t order);

/* At most `n` inodes: the first 0 ends them. */
void inode_arrived(struct inode_table *table, const uint64_t *inos, size_t n);

/* ------------------------------------------------------------------- reads */

/* A program reads the inode, at `now_ns` (clock_real_ns()). Returns whether
 * that counts: `always`, or because nobody has read it since its last change or
 * for a day. `*ret_unsaved`: an earlier read that counts waits for
 * inode_save_read(), which tells its time, or that of the latest. */
bool inode_read(struct inode *inode,
                int64_t now_ns,
                bool always,
                bool *ret_unsaved);
int64_t inode_save_read(struct inode *inode);

/* When the latest read that counts was; 0: never. A later change of the inode
 * makes it void. */
int64_t inode_last_read(struct inode *inode);

/* ------------------------------------------------------------------ xattrs */

/* Extended attributes short enough to keep along with the attributes. */
#define INODE_XATTR_VALUE_MAX 128u

/* A cached answer for `name`: -ENODATA, or 0 with the value (`value` has room
 * for INODE_XATTR_VALUE_MAX bytes), or -EAGAIN when the shard must be asked. */
int inode_xattr(struct inode *inode,
                const char *name,
                uint8_t *value,
                size_t *ret_size);

/* Keep an answer asked for at `asked`; `value` NULL: there is no such. */
void inode_xattr_answer(struct inode *inode,
                        inode_stamp asked,
                        const char *name,
                        const uint8_t *value,
                        size_t size);

/* ------------------------------------------------------------- open files */

/* One more handle, once no name is being removed. Regular files get their bytes
 * (`file`), others NULL: the handle borrows it until inode_close(). Errors:
 * those of file_get() */
MUST_CHECK int inode_open(struct inode *inode,
                          bool with_file,
                          struct file **ret_file);
void inode_close(struct inode *inode);

/* How many handles the inode has. */
uint32_t inode_n_open(struct inode *inode);

/* The inode's bytes if they are known here, pinned until inode_file_unpin();
 * else NULL. */
struct file *inode_file_pin(struct inode *inode);
void inode_file_unpin(struct inode *inode);

/* ----------------------------------------------------------------- orphans */

/* Asks the kernel to forget the inode if nothing uses it, without waiting for
 * any of its calls. Errors: any, if the kernel does not support that */
typedef int inode_prune(void *context, uint64_t ino);

/* NULL: there is no kernel any more; the last call has ended on return. */
void inode_table_set_prune(struct inode_table *table,
                           inode_prune *prune,
                           void *context);

/* Whether the inode is open here, or the kernel has not forgotten it. */
bool inode_is_referenced(struct inode_table *table, uint64_t ino);

/* The shard reports that the inode has no name. Returns whether this mount
 * still needs it; call again until it does not. The inode is then *released*:
 * the shard may free it, and its cached attributes are dropped. */
bool inode_orphaned(struct inode_table *table, uint64_t ino);

/* Whether an inode without a name may be opened: it has not been released. */
bool inode_may_open_orphan(struct inode *inode);

/* The file has lost its last name and no other mount knows it. If it is
 * referenced, returns true and calls file_store_discard() once the kernel has
 * forgotten it. */
bool inode_discard_on_forget(struct inode_table *table, uint64_t ino);
