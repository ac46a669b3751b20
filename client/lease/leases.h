/* What this mount does by itself in directories that it has leased.
 *
 * Names in such a directory, and inodes born under the lease, are nobody else's
 * business: they are made, renamed and removed here at once, and the ops are
 * deferred (session_defer()). Every function that changes names answers
 * -EREMOTE when the shard must do it; the caller then submits the op and tells
 * leases_note_name() what has come of it.
 *
 * What was done here reaches the shards within about a second, with the bytes
 * of the files concerned; at once by leases_settle(), and when somebody else
 * wants to know (a *recall*): then the lease is given back, too. Thread-safe.
 * `leases` may be NULL, but for leases_refused(): then nothing is leased. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/file/file.h"
#include "client/inode/dir_ahead.h"
#include "client/inode/inode.h"
#include "client/lease/own_dirs.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"

struct leases;

/* All borrowed. */
struct leases_config {
    struct meta_client *meta;
    struct session *session;
    struct inode_table *inodes;
    struct file_store *files;
    struct dir_ahead *listings; /* NULL: names are always fetched */
    uint64_t root; /* inode of the mounted directory, which is not leased */
    int64_t writeback_ms; /* how long a change may stay here */
    /* Before a lease that others want is given back: bring to the shard what
     * else is only known here of the inode. Errors: it stays with this mount.
     * NULL: there is nothing. */
    int (*recalled)(void *context, uint64_t ino);
    void *context;
};

/* Errors: -ENOMEM, -EAGAIN no thread */
MUST_CHECK int leases_new(const struct leases_config *config,
                          struct leases **ret_leases);

/* End the threads; from now on nothing is done here. What is deferred stays so.
 * NULL is allowed. */
void leases_stop(struct leases *leases);
void leases_free(struct leases *leases); /* stopped; NULL is allowed */

/* Before a shard changes something: bring to the shards all that has been done
 * here, bytes first, so that a crash of this mount leaves no change without
 * those before it. While too few nodes are there for new bytes names go alone,
 * and none to shards that do not answer. While one of these is away names go
 * alone to the others, too, where their bytes are about a second later.
 * Errors: those of file_store_commit() and session_flush() */
MUST_CHECK int leases_settle(struct leases *leases);

/* What a handle compares in order to tell each loss: see leases_sync(). */
uint64_t leases_losses_told(struct leases *leases);

/* For fsync(2) of any file or directory: as leases_settle(), and tell what has
 * been lost of it since programs were told that it is done. `told`, the
 * handle's, is leases_losses_told() as of its opening: each handle is told
 * once, and what nobody has been told yet also those that are opened later.
 * Errors: -EIO something was lost; those of leases_settle() */
MUST_CHECK int leases_sync(struct leases *leases, uint64_t *told);

/* As leases_settle(), but to the shard of the inode, if something has been done
 * that concerns it: due before that shard is asked about it. */
MUST_CHECK int leases_settle_inode(struct leases *leases, uint64_t ino);

/* Lease the locks of a file (file_locks.h), if they are used often and no other
 * mount has wanted one lately. `taken` is called when they are leased, before
 * they can be recalled, with the session that has them and what the shard said
 * of the file, asked at `asked`. */
typedef void leases_lock_taken(void *context,
                               uint64_t session,
                               inode_stamp asked,
                               const Gabion__Attr *attr);
void leases_take_locks(struct leases *leases,
                       uint64_t ino,
                       leases_lock_taken *taken,
                       void *context);

/* Give them back. If that fails they are recalled when somebody wants one. */
void leases_give_locks(struct leases *leases, uint64_t ino);

/* session_config.lost: nothing is leased any more. */
void leases_lost(struct leases *leases);

/* session_config.refused: what was done here is not so. */
void leases_refused(struct leases *leases, const Gabion__Op *op, int rc);

/* ------------------------------------------------------------------- names */

/* What the name stands for. Errors: -ENOENT, -EREMOTE */
MUST_CHECK int leases_find(struct leases *leases,
                           uint64_t parent,
                           const char *name,
                           uint64_t *ret_ino);

/* How many directories are leased now. */
size_t leases_count(struct leases *leases);

/* Whether a new directory in this one is best created in the same shard. */
bool leases_has(struct leases *leases, uint64_t directory);

/* Create as `body` says, whose parent is in the shard of its number. Errors:
 * -EEXIST, -EREMOTE, -ENOMEM */
MUST_CHECK int leases_create(struct leases *leases,
                             const Gabion__Create *body,
                             const char *name,
                             Gabion__Attr *ret_attr);

/* unlink(2), rmdir(2). Errors: -ENOENT, -ENOTDIR, -EISDIR, -ENOTEMPTY, -EREMOTE
 */
MUST_CHECK int leases_remove(struct leases *leases,
                             uint64_t parent,
                             const char *name,
                             bool is_directory);

/* link(2), of an inode that may be open. Errors: -EEXIST, -EREMOTE, -ENOMEM */
MUST_CHECK int leases_link(struct leases *leases,
                           uint64_t ino,
                           uint64_t parent,
                           const char *name,
                           Gabion__Attr *ret_attr);

/* rename(2) to a free name. Errors: -ENOENT, -EREMOTE, -ENOMEM */
MUST_CHECK int leases_rename(struct leases *leases,
                             uint64_t parent,
                             const char *name,
                             uint64_t new_parent,
                             const char *new_name);

/* chmod(2), chown(2), utimensat(2) of an inode that is this mount's own.
 * Errors: -EREMOTE */
MUST_CHECK int leases_set_attr(struct leases *leases,
                               const Gabion__SetAttr *body,
                               int64_t now_ns,
                               Gabion__Attr *ret_attr);

/* As file_hold(), of an inode's `file` that is this mount's own: also after its
 * close, as long as its first commit has not begun. */
bool leases_hold(struct leases *leases,
                 struct inode *inode,
                 struct file *file,
                 const struct file_set *set);

/* A shard has changed a name: it stands for `ino` now; 0: for nothing. */
void leases_note_name(struct leases *leases,
                      uint64_t parent,
                      const char *name,
                      uint64_t ino,
                      uint32_t type);

/* A shard was to change a name in the directory, of that inode if it is known
 * (else 0), and it is not known what has come of it: ask the shard from now on.
 */
void leases_doubt(struct leases *leases, uint64_t directory, uint64_t ino);

/* The inode is about to get a name in the directory, by the shard: if others
 * may see that, it is not this mount's own any more, and what programs have
 * written to it and closed is brought to its shard. Errors: those of
 * file_flush() */
MUST_CHECK int leases_expose(struct leases *leases,
                             uint64_t ino,
                             uint64_t directory);

/* A name has been created or removed in the directory by its shard. When that
 * happens often the directory is worth a lease, which is then taken. */
void leases_note_change(struct leases *leases, uint64_t directory);

/* A name is about to be removed from the directory by its shard. Who removes a
 * tree opens and empties one directory after the other: if this one is open, or
 * a lease was worth its while a moment ago and none has been wanted since, it
 * is taken beforehand. Returns whether it was. */
bool leases_take_ahead(struct leases *leases, uint64_t directory);

/* A directory is about to be removed: for a moment, leases of others around it
 * are taken along with those that are needed. */
void leases_note_rmdir(struct leases *leases);

/* A shard has made the directory for this mount, which will most likely fill
 * it: it is leased at once. */
void leases_note_new(struct leases *leases, uint64_t directory);
