/* Keeping the S3 versions that a mount replaces.
 *
 * Before a file in a bucket with versioning is changed or loses its key, the
 * client copies it into the bucket's history (gateway/store/history.h). The
 * copy shares the file's data, and has its version id and record. Gateways hide
 * it for as long as the key has that version, so a change that fails or never
 * comes adds no version. No gateway takes part.
 *
 * fs_open() does this for each open for writing, which covers all changes
 * through the handle, and through its mappings. A file outside all buckets
 * costs no RPC, unless it has hard links and the cluster has S3 users. Renaming
 * a directory in such a bucket reads its whole tree.
 *
 * If the copy fails, so does the call. Additional errors: -EDQUOT a change that
 * frees nothing; -EPERM the file is an upload, and the client is confined to a
 * directory below its bucket; those of client/api/fs_whole.h */
#pragma once

#include "client/api/fs.h"

/* Call before the file is written through a new handle, or truncated by its
 * name. Errors: -ESTALE a gateway has replaced it: look up the name again */
MUST_CHECK int fs_versions_keep(struct client *client,
                                uint64_t ino,
                                bool is_emptied);

/* fs_remove() of a non-directory, and fs_rename(). A thread that
 * `removes_trees` gives a bucket no history if it has none. */
MUST_CHECK int fs_versions_unlink(struct client *client,
                                  pid_t pid,
                                  uint64_t parent,
                                  const char *name,
                                  bool (*removes_trees)(uint32_t thread));
MUST_CHECK int fs_versions_rename(const struct fs_caller *caller,
                                  uint64_t parent,
                                  const char *name,
                                  uint64_t new_parent,
                                  const char *new_name,
                                  unsigned flags);

/* ------------------------------------------------------------- the history */

/* Errors: -EPERM the name is an entry of a history, or a history's directory */
MUST_CHECK int fs_versions_check_erasure(struct client *client,
                                         uint64_t parent,
                                         const char *name);

/* Call before a rename. Errors: -EPERM the new name is an entry of a history,
 * and the file is another version */
MUST_CHECK int fs_versions_check_replacement(struct client *client,
                                             uint64_t parent,
                                             const char *name,
                                             uint64_t new_parent,
                                             const char *new_name);

/* Call before fs_versions_keep(). Errors: -EPERM the write would change an
 * entry of a history; only then are the outputs set, to those of the entry */
MUST_CHECK int fs_versions_check_write(struct client *client,
                                       uint64_t ino,
                                       uint64_t *ret_size,
                                       int64_t *ret_mtime_ns);

/* Call before a lookup. Errors: -EACCES the name is an entry of a history, and
 * the caller may not search a directory of its key */
MUST_CHECK int fs_versions_check_lookup(const struct fs_caller *caller,
                                        uint64_t parent,
                                        const char *name);

/* Whether that check concerns the name, so the front end must not cache it. */
bool fs_versions_is_guarded_name(const char *name);

/* Whether this is the name of the gateways' directory in a bucket. */
bool fs_versions_is_reserved_name(const char *name);

/* Whether the directory had an annotation when the client last saw it. */
bool fs_versions_may_be_bucket(struct client *client, uint64_t ino);
