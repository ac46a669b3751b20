/* Reading snapshots through a mount (docs/design/reading-snapshots.md).
 *
 * The inodes of snapshots, and the directories that list snapshots, have *ids*
 * for which fs_is_snapshot() holds. A front end passes them to these functions
 * instead of those of client/api/fs.h, whose conventions apply, and refuses all
 * changes. An id is valid until its snapshot is deleted, but one that is not
 * referenced costs an RPC at each use.
 *
 * Errors: also -ESTALE the snapshot has been deleted */
#pragma once

#include <linux/limits.h>

#include "client/api/fs.h"
#include "client/api/read_view.h"
#include "client/api/snapshot_id.h"

struct file;            /* an open regular file */
struct fs_snapshot_dir; /* an open directory */

/* Make ids valid in later processes on this machine that pass the same
 * `number`. A failure is logged. */
void fs_snapshot_keep_ids(struct client *client, unsigned number);

/* Whether a missing name in a live directory leads to its snapshots. */
bool fs_is_snapdir(const struct client *client, const char *name);

/* The st_ino of that name in the live directory; 0 when out of memory. */
ino_t fs_snapdir_st_ino(struct client *client, uint64_t directory);

/* `parent` is an id or, for a name of fs_is_snapdir(), a live directory.
 * A result that the front end may not cache is valid only for this caller.
 * Errors: -EACCES the caller could not reach the directory in that snapshot */
MUST_CHECK int fs_snapshot_lookup(const struct fs_caller *caller,
                                  uint64_t parent,
                                  const char *name,
                                  struct fs_entry *ret_entry);

/* Get a reference to an inode by the numbers that the cluster uses. */
MUST_CHECK int fs_snapshot_get(struct client *client,
                               uint64_t snapshot,
                               uint64_t ino,
                               struct fs_entry *ret_entry);
void fs_snapshot_forget(struct client *client, uint64_t id, uint64_t n);

MUST_CHECK int fs_snapshot_getattr(struct client *client,
                                   uint64_t id,
                                   struct fs_attr *ret_attr);
MUST_CHECK int fs_snapshot_readlink(struct client *client,
                                    uint64_t id,
                                    char ret_target[PATH_MAX + 1]);

/* getxattr(2) or, if `name` is NULL, listxattr(2). */
MUST_CHECK int fs_snapshot_getxattr(const struct fs_caller *caller,
                                    uint64_t id,
                                    const char *name,
                                    char ret_value[XATTR_SIZE_MAX],
                                    size_t *ret_length);

/* `*ret_is_constant`: the front end may cache the listing. One thread at a time
 * uses an open directory. */
MUST_CHECK int fs_snapshot_opendir(struct client *client,
                                   uint64_t id,
                                   struct fs_snapshot_dir **ret_dir,
                                   bool *ret_is_constant);
void fs_snapshot_closedir(struct fs_snapshot_dir *dir);
MUST_CHECK int fs_snapshot_readdir(struct fs_snapshot_dir *dir,
                                   uint64_t offset,
                                   bool with_attr,
                                   fs_dirent_cb *add,
                                   void *context);

/* Open a regular file. The id must stay referenced until it is closed. */
MUST_CHECK int fs_snapshot_open(struct client *client,
                                uint64_t id,
                                struct file **ret_file);
void fs_snapshot_close(struct file *file); /* NULL is allowed */

/* As fs_cache_read() and fs_seek(). */
MUST_CHECK int fs_snapshot_read(struct file *file,
                                uint64_t offset,
                                size_t size,
                                void *buffer,
                                struct read_view *view);
MUST_CHECK int fs_snapshot_seek(struct file *file,
                                uint64_t offset,
                                int whence,
                                uint64_t *ret_offset);

struct fs_snapshot_place {
    uint64_t id;
    struct file *file; /* borrowed: of fs_snapshot_open() */
    uint64_t offset;
};

/* As fs_copy_range(). The copy outlives the snapshot.
 * Errors: also -EXDEV no extents can be shared, so the caller copies the bytes
 */
MUST_CHECK int fs_snapshot_copy_range(const struct fs_caller *caller,
                                      struct fs_snapshot_place source,
                                      struct fs_file *target,
                                      uint64_t target_offset,
                                      uint64_t *length);

/* Errors: -EACCES the program would give the caller other privileges */
MUST_CHECK int fs_snapshot_check_exec(const struct fs_caller *caller,
                                      uint64_t id);

/* Between these calls, schedules keep the snapshot of `id`, if this client may
 * hold snapshots. They do not block. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int fs_snapshot_hold(struct client *client, uint64_t id);
void fs_snapshot_release(struct client *client, uint64_t id);
