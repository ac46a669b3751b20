/* Keeps revoked identities out of a cluster that is rebuilt from backups. */
#pragma once

#include "transfer/backup/archive_command.h"

/* Call this before restoring `backup` into the command's cluster. It applies
 * the revocations of the newest readable backup, from that one on, if they
 * belong to this cluster's authority, and warns of those that it cannot know.
 * Errors are as in command.h. */
MUST_CHECK int backup_access_restore(const struct command_run *run,
                                     const struct command_archive *source,
                                     const struct backup *backup);
