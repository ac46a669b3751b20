/* Continuing a front end's references and open files in another process
 * (docs/design/handover.md).
 *
 *     old process           new process            new process, after a crash
 *                           fs_connect()           fs_connect(), offline
 *                           fs_find_leaders()      fs_recover()
 *     fs_prepare_save()     fs_stand_by()          fs_stand_by()
 *     fs_save()       ───►  fs_load()              fs_load()
 *     fs_abandon()    ───►  fs_cache_attach()      fs_cache_attach()
 *                           fs_resume()            fs_resume()
 *
 * Until fs_abandon(), the old process can go on with fs_thaw(). After
 * fs_stand_by() the new one must exit without fs_disconnect(), unless it gets
 * to fs_resume(). */
#pragma once

#include "client/api/call_step.h"
#include "client/api/fs.h"
#include "client/ledger/ledger.h"
#include "client/ledger/saved.h"

/* An open file or directory of the front end. */
struct fs_handle {
    uint64_t number; /* chosen by the front end; not 0 */
    uint64_t ino;
    bool is_directory;
    /* Borrowed: a struct fs_file or fs_dir, or their counterparts in
     * client/api/fs_snapshot.h. NULL: a snapshot's directory whose id is lost.
     */
    void *object;
};

/* Enter the handle in client_config.ledger, if there is one, and remove it
 * before it is closed. */
void fs_handle_record(struct client *client, const struct fs_handle *handle);
void fs_handle_erase(struct client *client, const struct fs_handle *handle);

/* The part of fs_handle_record() for a directory outside the snapshots. */
void fs_dir_record(struct fs_dir *dir, uint64_t number, uint64_t opened_by);

/* Enter the client's own session there. For the first process of a mount. */
void fs_record_session(struct client *client);

/* While any process has a copy of this descriptor, no other mount of the
 * machine closes the session as that of a dead one. -1: there is none. */
int fs_session_fd(const struct client *client);

/* The addresses that a successor tries beside the configured ones. */
Gabion__SavedNodes *fs_list_nodes(struct client *client, struct arena *arena);

/* For a successor that cannot read the identity file. NULL: there is none. */
Gabion__SavedIdentity *fs_save_identity(struct client *client,
                                        struct arena *arena);

/* Set what the successors need for their client_config. */
void fs_describe_origin(const struct client *client,
                        Gabion__MountOrigin *origin);

/* fs_sync(), and start to write the access times. Calls may be in progress.
 * Additional error: -EAGAIN too few nodes respond */
MUST_CHECK int fs_prepare_save(struct client *client);

/* Make all changes durable, send no further ones until fs_thaw(), and describe
 * the client with its `n` handles. No call may be in progress.
 * Errors, after which the client is thawed: -EAGAIN background work is in
 * progress; those of fs_prepare_save() */
MUST_CHECK int fs_save(struct client *client,
                       const struct fs_handle *handles,
                       size_t n,
                       struct arena *arena,
                       Gabion__SavedMount *saved);
void fs_thaw(struct client *client);

/* Leave the session to the new process. This one must exit without a further
 * call. */
void fs_abandon(struct client *client);

/* The front end has ended without a successor, and nothing awaits the results
 * of its calls in progress. Once all changes are saved, those calls no longer
 * retry, because the end of the session releases its leases and locks. */
void fs_expect_disconnect(struct client *client);

/* Connect to all shards, so that the pause of an upgrade need not. */
void fs_find_leaders(struct client *client);

/* Close the client's own session, to make way for the saved one. */
void fs_stand_by(struct client *client);

/* The next three prepare the result of ledger_read() for fs_load(). */

/* Drop the steps of calls that have ended, and the handles of opens that have
 * not, also from the ledger. */
void fs_recover_calls(struct ledger *ledger,
                      Gabion__SavedMount *saved,
                      bool (*is_repeated)(const Gabion__SavedMount *saved,
                                          uint64_t call));

/* If records may be missing: give up the session, with its locks and unsaved
 * changes. The client keeps its own session, and the front end must refuse all
 * changes. */
void fs_drop_changes(struct arena *arena, Gabion__SavedMount *saved);

/* Complete the description. Call this last. */
void fs_recover(struct arena *arena, Gabion__SavedMount *saved);

/* Take over the references, handles and unsaved changes. This needs no shard.
 * `ret_handles` has room for all of them. Errors: described in `msg` */
MUST_CHECK int fs_load(struct client *client,
                       const Gabion__SavedMount *saved,
                       struct fs_handle *ret_handles,
                       struct errmsg *msg);

/* Begin to use what was loaded. Errors: -EAGAIN no thread */
MUST_CHECK int fs_resume(struct client *client,
                         const Gabion__SavedMount *saved);

/* The front end has a reference to the inode, of which a crash may have left no
 * record. */
void fs_adopt(struct client *client, uint64_t ino);

/* Apply the changes of a journal, which may be older than what the cluster has
 * (docs/design/handover.md). The client must be new, and its ledger must have
 * the journal's records and id. `saved` is from ledger_read(), and is modified.
 * The changes below `settled` are done.
 *
 * On success, each change has been applied, now or earlier, or has conflicted
 * with another client's. After an error, which `msg` describes, the replay may
 * be repeated by another client. This one only serves to be disconnected.
 * Errors: -ENOTRECOVERABLE a shard has forgotten what it has applied; -EPERM
 * the journal is another client's; those of committing data */
MUST_CHECK int fs_replay(struct client *client,
                         Gabion__SavedMount *saved,
                         uint64_t settled,
                         struct errmsg *msg);

/* Whether the inode has lost changes that no fsync(2) has reported. */
bool fs_has_loss(struct client *client, uint64_t ino);
