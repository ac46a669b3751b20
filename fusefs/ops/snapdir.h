/* When the virtual directory of snapshots gives way to a real entry of its
 * name.
 *
 * The kernel looks a name up before it creates it, and its request does not say
 * why. Programs that copy also check their destination first, and would take
 * the virtual directory for an earlier copy. So the name does not exist
 *
 * - for a system call that is about to create it, in any program, and
 * - for cp, mv, ln, install, rsync, rclone, unzip and git, where it ends the
 *   path of a destination. For rclone, and for what tar creates, it may be
 * anywhere in that path.
 *
 * Both depend on what /proc shows of the calling thread. Thread-safe. */
#pragma once

#include <stdint.h>

/* `thread` waits for the lookup of `name`, which has no real entry in the
 * directory `parent`. */
bool snapdir_gives_way(uint32_t thread, uint64_t parent, const char *name);

/* Whether the thread is known to be the receiving side of an rsync, and has no
 * destination that involves `name`. */
bool snapdir_is_rsync_receiving(uint32_t thread, const char *name);
