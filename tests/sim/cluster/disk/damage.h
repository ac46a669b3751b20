/* Follows what becomes of each damage. Ranges are in bytes, from..end-1. */
#pragma once

#include "tests/sim/cluster/disk/vnode.h"

enum file_kind file_kind_of(const char *path);

/* End the run if this line of the current process's log reports damage that no
 * fault has caused. */
void damage_check_log(const char *line, size_t size);

/* The product reads the range. */
void damage_note_read(const struct vnode *file, uint64_t from, uint64_t end);

/* The range is about to be overwritten or freed. */
void damage_note_write(const struct vnode *file, uint64_t from, uint64_t end);
