/* The hold of a running backup on the objects that it refers to (meta_hold.h).
 *
 * A thread renews the open hold, so it ends a minute after the process is
 * killed. The holds of earlier backups stay until this one is complete. */
#pragma once

#include "common/err.h"
#include "storaged/backup/backup.h"

struct backup_hold;

/* Open the hold, before the databases are copied. `backup` is borrowed. Errors:
 * -ENOMEM, -EAGAIN, -EIO; those of hold_client_change(), described in `msg` */
MUST_CHECK int backup_hold_new(const struct backup *backup,
                               struct backup_hold **ret_hold,
                               struct errmsg *msg);

/* Seal the hold for backup.keep_s, before the backup is published. Success
 * proves that it has lasted without interruption. Errors: those of
 * hold_client_change() */
MUST_CHECK int backup_hold_seal(struct backup_hold *hold, struct errmsg *msg);

/* Let the sealed hold outlast backup_hold_free(). With `supersedes`, also end
 * the holds of earlier backups. A shard that misses this lets them expire. */
void backup_hold_commit(struct backup_hold *hold, bool supersedes);

/* End the hold unless it was committed. NULL is allowed. */
void backup_hold_free(struct backup_hold *hold);
