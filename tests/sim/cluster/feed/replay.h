/* A listener's copy of the tree, which it scans once and then keeps up to date
 * from its notices. Each function ends the run if a check fails. */
#pragma once

#include "tests/sim/cluster/feed/notice.h"
#include "tests/sim/cluster/mount/mount.h"

struct replay;

/* Scan `root`, which is borrowed, and must not be changing. */
struct replay *replay_new(struct mount *mount, const char *root);

/* Apply all notices. Each must fit the tree that those before it have left, and
 * the result must be the tree of `scanned`. */
void replay_check(struct replay *replay,
                  const struct notices *notices,
                  const struct replay *scanned);

bool replay_has_inode(const struct replay *replay, ino_t ino);
