/* Changes of names, truncations and punched holes become durable in their
 * order, as on ext4 and XFS. A sync commits only as many as it must, and a
 * power cut undoes any number of the others. Nothing here waits. */
#pragma once

#include "tests/sim/cluster/disk/pages.h"

/* Give a new file the name, which must be free. Its own sync commits that. */
struct vnode *journal_create(const struct place *place, mode_t mode);

/* Let the name refer to `vnode`, or remove it if that is NULL. */
void journal_link(const struct place *place, struct vnode *vnode);

void journal_rename(const struct place *from, const struct place *to);

/* Takes over the pages of `cut`. */
void journal_cut(struct vnode *file, const struct cut *cut);

/* Commit the changes up to this version of the disk. UINT64_MAX syncs all
 * directories. */
void journal_commit(struct volume *volume, uint64_t version);

/* Lose a random part of all that is not durable, and empty the page cache. */
void journal_cut_power(struct volume *volume);
