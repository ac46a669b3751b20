/* Checked calls on the attributes and xattrs of an open file or directory. */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

/* Check what `call` has got from stat(2). */
void attributes_expect(struct inode *inode,
                       struct call *call,
                       const struct stat *stat);

void attributes_stat(struct actor *actor, struct handle *handle);
void attributes_statx(struct actor *actor, struct handle *handle);

/* Read the flags of chattr(1), and change them. */
void attributes_use_flags(struct actor *actor, struct handle *file);

/* Set the mode, the owner or the mtime. */
void attributes_change(struct actor *actor, struct handle *handle);

/* Set or remove one xattr; list and read all. */
void attributes_change_xattr(struct actor *actor, struct handle *handle);
void attributes_read_xattrs(struct actor *actor, struct handle *handle);
