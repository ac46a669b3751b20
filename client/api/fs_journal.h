/* A front end's use of journals (client/ledger/ledger_journal.h): beginning its
 * own, and replaying those that earlier mounts have left. */
#pragma once

#include "client/api/fs.h"
#include "client/ledger/journal_dir.h"
#include "client/ledger/ledger_journal.h"

/* The folder for the journals of this user, which need not exist. NULL if the
 * user has no state directory. */
char *fs_journal_folder(struct arena *arena);

/* Begin the journal of client_config.ledger in `folder`, which is created.
 * Errors: -EPROTONOSUPPORT the cluster's feature level is still too low;
 * -EMEDIUMTYPE the folder is not on a local disk; those of
 * ledger_begin_journal() */
MUST_CHECK int fs_journal_begin(struct client *client,
                                const char *folder,
                                const char *mountpoint);

/* Whether this client has the cluster and the identity of the journal. */
bool fs_journal_is_own(struct client *client,
                       const Gabion__SavedJournal *about);

/* Save the changes of the journal that client_config.ledger has claimed, and
 * delete it. The process must then exit. Errors: described in `msg` */
MUST_CHECK int fs_journal_replay(struct client *client, struct errmsg *msg);

/* Commit what write-back would commit within its period. */
MUST_CHECK int fs_write_back(struct client *client);
