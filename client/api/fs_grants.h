/* Ending the S3 grants of the files that a mount takes out of their bucket, or
 * closes with chmod.
 *
 * A gateway ignores such grants (gateway/access/admission.h), but cannot notice
 * a change that has been undone. The client therefore removes them from the
 * record, after the change, so that a call that fails ends none. If that
 * removal fails, the call still succeeds. */
#pragma once

#include "client/api/fs_whole.h"

/* fs_versions_rename(). A directory that leaves a bucket is read with its whole
 * tree. Additional errors: -EXDEV grants would end, but the client is squashed
 * and so cannot change records */
MUST_CHECK int fs_grants_rename(const struct fs_caller *caller,
                                struct fs_name from,
                                struct fs_name to,
                                unsigned flags);

/* A file also leaves its bucket if it loses its last name there, and has a hard
 * link elsewhere. Before a name is removed, get its inode if that may happen,
 * and otherwise 0. Pass that on once the name is gone. */
uint64_t fs_grants_before_unlink(struct client *client, struct fs_name name);
void fs_grants_after_unlink(struct client *client,
                            uint64_t parent,
                            uint64_t ino);

/* Call before a directory is removed: client/version/version_seal.h has the
 * reason and the errors. */
MUST_CHECK int fs_grants_before_rmdir(struct client *client,
                                      struct fs_name name);

/* fs_setattr(). */
MUST_CHECK int fs_grants_setattr(const struct fs_caller *caller,
                                 uint64_t ino,
                                 const struct fs_setattr *set,
                                 struct fs_attr *ret_attr);
