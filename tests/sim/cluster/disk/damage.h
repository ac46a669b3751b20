/* Follows what becomes of each damage. Ranges are in bytes, from..end-1. */
#pragma once

#include "tests/sim/cluster/disk/vnode.h"

enum file_kind file_kind_of(const char *path);

/* The product reads the range. */
void damage_note_read(const struct vnode *file, uint64_t from, uint64_t end);

/* The range is about to be overwritten or freed. */
void damage_note_write(const struct vnode *file, uint64_t from, uint64_t end);
