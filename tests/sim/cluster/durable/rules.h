/* The rules for each kind of file, among which hooks.c chooses. Each function
 * is called before the change. */
#pragma once

#include "tests/sim/cluster/disk/kept.h"

/* Whether the file's latest name ends with `suffix`. */
bool file_has_suffix(const struct vnode *file, const char *suffix);

/* The file in the same directory whose name has `suffix` in place of the last
 * `n_dropped` characters, or NULL. */
struct vnode *file_beside(const struct vnode *file,
                          size_t n_dropped,
                          const char *suffix);

/* blocks.c */
void segment_check_erasure(struct vnode *file, uint64_t from, uint64_t end);
void segment_check_unlink(struct vnode *file);

/* databases.c: these ignore files that belong to no database. */
void database_check_write(struct vnode *file,
                          const uint8_t *bytes,
                          size_t size,
                          uint64_t offset);
void database_check_truncate(struct vnode *file, uint64_t size);
void database_check_unlink(struct vnode *file);
void database_check_replacement(const struct vnode *file);

/* names.c */
void names_check_rename(const struct place *from, const struct place *to);

/* The current thread goes on to something that may rely on its renames. */
void names_check_kept(void);
