/* Checked calls on names. Those that return bool return whether they have
 * succeeded. A name is used either for directories or for other inodes. */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

/* lstat(2), and readlink(2) for a symbolic link. NULL: it has failed. */
struct inode *names_stat(struct actor *actor,
                         const struct place *place,
                         struct stat *ret_stat);

/* `flags` must not have O_TRUNC. After a failure the handle is closed. */
bool names_open(struct actor *actor,
                const struct place *place,
                int flags,
                struct handle *ret_handle);

/* open(2) with O_TMPFILE, for reading and writing. */
bool names_open_draft(struct actor *actor,
                      const struct handle *directory,
                      struct handle *ret_handle);

/* Create a directory, a symbolic link or a FIFO. NULL: it has failed. */
struct inode *names_make(struct actor *actor,
                         const struct place *place,
                         mode_t type);

void names_link(struct actor *actor,
                struct handle *file,
                const struct place *place);
bool names_rename(struct actor *actor,
                  const struct place *from,
                  const struct place *to,
                  unsigned flags);

/* These two also work on a gateway. The list is as from sys_list(). */
bool names_remove(struct actor *actor,
                  const struct place *place,
                  bool is_directory);
int names_list(struct actor *actor,
               const struct handle *directory,
               struct sys_entry **ret_entries);

/* Whether a mount has made the name (durability.md, "Conflicts after a pause").
 */
bool names_is_conflict(const char *name);

/* End a link or rename, and return true, if it has failed because the
 * administrator has encrypted the new directory, but not the inode. */
bool names_refuse_plaintext(struct call *call, int rc);

/* actor_end() for a call on a name, which also checks -ENOENT and -EEXIST. */
bool names_end(struct actor *actor,
               struct call *call,
               const struct place *place,
               int rc);
