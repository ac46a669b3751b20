/* Continuing a front end's references and open files in another process
 * (docs/design/handover.md).
 *
 *     old process           new process            new process, after a crash
 *                           fs_connect()           fs_connect()
 *                           fs_stand_by()          fs_salvage()
 *     fs_prepare_save()
 *     fs_save()       ───►  fs_load()              fs_load()
 *     fs_abandon()    ───►  fs_cache_attach()      fs_cache_attach()
 *                           fs_resume()            fs_resume()
 *
 * Until fs_abandon(), the old process can go on with fs_thaw(). After
 * fs_stand_by() the new one must exit without fs_disconnect(), unless it gets
 * to fs_resume(). */
#pragma once

#include "client/fs.h"
#include "client/meta/ledger.h"
#include "client/meta/saved.h"

/* An open file or directory of the front end. */
struct fs_handle {
    uint64_t number; /* chosen by the front end; not 0 */
    uint64_t ino;
    bool is_directory;
    /* Borrowed: a struct fs_file or fs_dir, or their counterparts in
     * client/fs_snapshot.h. NULL: a snapshot's directory, after a crash. */
    void *object;
    struct ledger_handle *record; /* private */
};

/* Enter the handle in client_config.ledger, if there is one, and remove it
 * before it is closed. Errors: -ENFILE */
MUST_CHECK int fs_handle_record(struct client *client,
                                struct fs_handle *handle);
void fs_handle_erase(struct client *client, struct fs_handle *handle);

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

/* Connect to all shards, and close the client's own session. */
void fs_stand_by(struct client *client);

/* Describe what is left of a client that has crashed with this ledger. Changes
 * nothing. Waits for unreachable shards until the thread is interrupted. */
void fs_salvage(struct client *client,
                struct ledger *ledger,
                struct arena *arena,
                Gabion__SavedMount *saved);

/* Take over the references, and open the handles, without an RPC. `ret_handles`
 * has room for all of them. Errors: described in `msg` */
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
