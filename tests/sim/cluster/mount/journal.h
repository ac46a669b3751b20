/* Journals. The files of a real one are not simulated, so a copy of the ledger
 * stands for what the mount's disk has at that moment. */
#pragma once

#include "tests/sim/cluster/mount/mount.h"

struct journal_copy;

/* NULL if the mount has no ledger. The caller frees the copy. */
struct journal_copy *journal_copy_new(const struct mount *mount);
void journal_copy_free(struct journal_copy *copy);

/* Replay it on another machine, in a process that is killed at `until_ns`.
 * Returns whether fs_replay() has succeeded. */
bool journal_copy_replay(const struct journal_copy *copy, int64_t until_ns);
