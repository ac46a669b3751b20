/* Keeps writers from a file that runs as a program on another mount. */
#include "common/clock.h"
#include "common/thread/backoff.h"
#include "proto/stubs.pb-c.h"

#include "client/fs/fs_impl.h"
#include "client/inode/inode_program.h"

/* A mount learns of a program's end a little later than the program's parent. A
 * refusal is therefore checked again for this long. */
constexpr int RELEASE_MS = 250;
constexpr int PAUSE_MS = 25;

/* Errors: -ETXTBSY; those of the RPC */
static int query(struct client *client,
                 struct inode *inode,
                 struct stub_route route)
{
    Gabion__ByteSet none = GABION__BYTE_SET__INIT;
    inode_stamp stamp = inode_table_now(client->inodes);
    Gabion__AttrReply *reply;
    int rc = CALL_GET_ATTR(route, &reply, .ino = inode_number(inode),
                           .awaited = &none, .finds_programs = true);

    if (rc != 0) {
        return rc;
    }
    if (reply->is_running) {
        rc = -ETXTBSY;
    } else {
        inode_program_note_none(inode, stamp, !reply->has_programs);
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc;
}

/* The route to the shard does not wait for deferred ops, which matter only if
 * they create the file. */
static int check_once(struct client *client, struct inode *inode)
{
    uint64_t ino = inode_number(inode);
    int rc = query(
        client, inode,
        meta_to_shard(client->meta, meta_client_shard(client->meta, ino)));

    return rc == -ERR_SLOT_MOVED || rc == -ENOENT
               ? query(client, inode, meta_to_inode(client->meta, ino))
               : rc;
}

/* The front end has just fetched the mode, to check the permissions. */
int fs_check_not_running(struct client *client, struct inode *inode)
{
    struct backoff backoff;
    uint32_t mode = inode_info(inode).mode; /* 0: unknown */
    int rc;

    if (!inode_program_may_run_elsewhere(inode) ||
        (mode != 0 && (mode & (S_IXUSR | S_IXGRP | S_IXOTH)) == 0)) {
        return 0;
    }
    rc = check_once(client, inode);
    backoff = backoff_until(clock_mono_ms() + RELEASE_MS, PAUSE_MS);
    while (rc == -ETXTBSY && backoff_wait(&backoff) == 0) {
        rc = check_once(client, inode);
    }
    return fs_stale_if_missing(rc);
}
