/* Keeps revoked identities, S3 users and keys out of a cluster that is rebuilt
 * from backups. Whichever backup has the files, the newest has the users. */
#pragma once

#include "common/memory/arena.h"
#include "proto/carried.pb-c.h"

#include "transfer/backup/archive_command.h"

struct client;

/* The properties of a backup's root. */
struct backup_root {
    const Gabion__Carried *carried; /* NULL: they are unreadable */
    int64_t created_ms;
};

/* The caller sets `client`, zeroes the rest, and closes the arena. */
struct backup_access {
    struct client *client; /* borrowed */
    struct arena arena;    /* has the properties */
    struct backup_root newest;
    /* The newest whose S3 users can be copied, or else `newest`. */
    struct backup_root users;
};

/* Call this before restoring `backup` into the command's cluster. It reads the
 * newest backups, from that one on, and repeats their revocations: those of
 * administrators and clients only if they belong to this cluster's authority.
 * It warns of those that it cannot know. Errors are as in command.h. */
MUST_CHECK int backup_access_restore(const struct command_run *run,
                                     const struct command_archive *source,
                                     const struct backup *backup,
                                     struct backup_access *access);

/* Call this once the S3 users are copied. It reports their age.
 * Errors are as in command.h. */
MUST_CHECK int backup_access_finish(const struct command_run *run,
                                    const struct backup_access *access);
