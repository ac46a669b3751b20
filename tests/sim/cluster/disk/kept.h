/* What is *kept*: that which a power cut at this instant would certainly leave.
 *
 * Data is kept once it has been written back. A name is kept once its directory
 * or the whole filesystem has been synced. That is all that POSIX promises, and
 * less than a simulated power cut leaves (journal.h).
 *
 * Nothing here waits or changes a run. */
#pragma once

#include "tests/sim/cluster/disk/vnode.h"

/* Read the kept content, without the injected damage. Bytes beyond the kept
 * size are zeros. */
void kept_read(const struct vnode *file,
               void *ret_bytes,
               size_t size,
               uint64_t offset);

/* Whether the bytes from..end-1, as far as the file has them, are kept as a
 * process would read them. */
bool kept_is_current(const struct vnode *file, uint64_t from, uint64_t end);

/* Whether a directory's changes up to this version of its disk are kept. */
bool kept_has_version(const struct vnode *dir, uint64_t version);

/* Whether the file's latest name is kept, and those of all directories above
 * it. After a rename over another file, the name may still lead to that one. */
bool kept_has_name(const struct vnode *file);
