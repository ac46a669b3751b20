/* Saves and loads a client, by calling each of its components. The invariants
 * H1 to H6 are in docs/design/handover.md.
 *
 * In an upgrade, the new process connects with a session of its own, and closes
 * that in fs_stand_by(). The old one makes most changes durable in
 * fs_prepare_save(), while it still serves. Once the front end has no call in
 * progress, fs_save() flushes the rest, freezes the session, and describes the
 * session, the handles with their locks, the leases and the inodes.
 *
 * fs_load() builds these in the new process: first the session, then the
 * inodes, then the handles that refer to them. The session stays frozen, so the
 * shards notice nothing. The old process now calls fs_abandon(). Only then does
 * fs_resume() take over the leases, thaw the session and start the workers.
 *
 * After a crash, recovery.c supplies the description. It also has deferred ops
 * and pending data, which fs_load_changes() queues and fs_write_back()
 * sends.
 *
 * What can go wrong:
 *
 * - Data is still pending, an op is in flight, or a lock or lease is changing.
 *   fs_save() thaws the session and returns -EAGAIN, and its caller retries.
 * - fs_load() fails, for example because the client's identity or the shards
 *   have changed. It undoes nothing, because its process exits. The old process
 *   goes on after fs_thaw() (H1). After a crash, another successor starts.
 * - fs_resume() fails. The old process cannot go on any more, so this counts as
 *   a crash of the new one.
 * - The session expires meanwhile. The successor learns that from a shard, and
 *   loses its locks and leases as any client would. */
#include "client/handover/handover.h"

#include <assert.h>

#include "common/clock.h"

#include "client/api/fs_handover.h"
#include "client/file/file_handover.h"
#include "client/inode/inode_handover.h"
#include "client/inode/inode_pages.h"
#include "client/lease/lease_handover.h"
#include "client/ledger/ledger_changes.h"
#include "client/lock/lock_handover.h"
#include "client/meta/session_handover.h"
#include "client/name/lost_creates.h"
#include "client/quota/quota_inherited.h"
#include "client/snapshot/snapshot_impl.h"

void fs_describe_origin(const struct client *client,
                        Gabion__MountOrigin *origin)
{
    origin->cluster = client->map->id;
    origin->root = client->root;
    origin->legacy_inode_numbers = client->config.legacy_inode_numbers;
}

Gabion__SavedNodes *fs_list_nodes(struct client *client, struct arena *arena)
{
    struct cluster_map *map = map_watch_newest(client->watch);
    Gabion__SavedNodes *nodes = client_list_nodes(map, arena);

    cluster_map_unref(map);
    return nodes;
}

Gabion__SavedIdentity *fs_save_identity(struct client *client,
                                        struct arena *arena)
{
    return map_watch_save_identity(client->watch, arena);
}

int fs_session_fd(const struct client *client)
{
    return session_marker_fd(client->mark);
}

/* -------------------------------------------------------------- the ledger */

void fs_record_session(struct client *client)
{
    session_set_ledger(client->session, client->config.ledger);
}

void fs_handle_record(struct client *client, const struct fs_handle *handle)
{
    Gabion__SavedHandle saved;

    assert(handle->number != 0); /* a lock with handle 0 gets released */
    if (!handle->is_directory && !fs_is_snapshot(handle->ino)) {
        struct fs_file *file = handle->object;

        file->locks.handle = handle->number;
        fs_record_handle(file, call_id());
        return;
    }
    if (!fs_is_snapshot(handle->ino)) {
        fs_dir_record(handle->object, handle->number, call_id());
        return;
    }
    gabion__saved_handle__init(&saved);
    saved.number = handle->number;
    saved.ino = handle->ino;
    saved.is_directory = handle->is_directory;
    saved.opened_by = call_id();
    ledger_put(client->config.ledger,
               LEDGER_KEY(LEDGER_HANDLES, handle->number, 0), &saved.base);
}

void fs_handle_erase(struct client *client, const struct fs_handle *handle)
{
    ledger_erase(client->config.ledger,
                 LEDGER_KEY(LEDGER_HANDLES, handle->number, 0));
}

/* --------------------------------------------------------- the old process */

int fs_prepare_save(struct client *client)
{
    int rc;

    atime_writer_wake(client->atimes);
    rc = file_store_try_sync(client->files);
    return rc != 0 ? rc : leases_sync(client->leases, nullptr);
}

static int save_file(struct fs_file *file,
                     struct arena *arena,
                     Gabion__SavedHandle *saved)
{
    uint64_t losses = file->file_losses;
    int rc = fs_append_save(file, arena, saved);

    assert(saved->ino == inode_number(file->inode));
    assert(file->has_cache); /* load_file() assumes that */
    fs_describe_handle(file, arena, saved);
    saved->error_seq = file->error_seq;
    saved->has_loss = file->has_loss || file_check_losses(file->file, &losses);
    saved->was_synced = file->was_synced;
    return rc != 0 ? rc
                   : file_locks_save(file->client->locks, saved->ino,
                                     &file->locks, arena, &saved->locks);
}

static int save_handle(const struct fs_handle *handle,
                       struct arena *arena,
                       Gabion__SavedHandle *saved)
{
    saved->number = handle->number;
    saved->ino = handle->ino;
    saved->is_directory = handle->is_directory;
    if (fs_is_snapshot(handle->ino)) {
        return 0;
    }
    if (handle->is_directory) {
        fs_dir_save(handle->object, saved);
        return 0;
    }
    return save_file(handle->object, arena, saved);
}

static bool has_pending_data(struct client *client)
{
    uint64_t since[SHARDS_MAX];
    bool has = false;

    file_store_dirty_since(client->files, since);
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        has = has || since[i] != UINT64_MAX;
    }
    return has;
}

/* The session comes first. Whatever a background thread changes afterwards
 * cannot reach a shard. */
int fs_save(struct client *client,
            const struct fs_handle *handles,
            size_t n,
            struct arena *arena,
            Gabion__SavedMount *saved)
{
    int rc = file_store_try_sync(client->files); /* it limits the pause */

    assert(saved->session == nullptr && saved->n_handle == 0);
    rc = rc != 0 ? rc : fs_sync(client);
    if (rc == 0) {
        announcer_flush(&client->announcer);
        rc = has_pending_data(client)
                 ? -EAGAIN
                 : session_save(client->session, arena, saved);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = save_handle(&handles[i], arena,
                         SAVED_ADD(arena, saved, handle, saved_handle));
    }
    if (rc == 0) {
        rc = file_locks_are_settled(client->locks)
                 ? leases_save(client->leases, arena, saved)
                 : -EAGAIN;
    }
    if (rc != 0) {
        fs_thaw(client);
        return rc;
    }
    lease_renewer_save(client->renewer, saved->session);
    lost_creates_end_all(client->lost_creates); /* no FORGET covers them */
    inode_table_save(client->inodes, arena, saved);
    removal_series_save(&client->removals, arena, saved);
    snapshot_node_save_all(client, arena, saved);
    saved->n_lost_ino =
        unsaved_list_losses(&client->unsaved, arena, &saved->lost_ino);
    return 0;
}

void fs_thaw(struct client *client)
{
    session_thaw(client->session);
}

void fs_abandon(struct client *client)
{
    assert(session_n_deferred(client->session) == 0); /* H3 */
    session_abandon(client->session);
}

void fs_expect_disconnect(struct client *client)
{
    client->expects_disconnect = true;
    worker_wake(&client->drainer);
}

/* --------------------------------------------------------- the new process */

void fs_find_leaders(struct client *client)
{
    session_find_leaders(client->session);
}

void fs_stand_by(struct client *client)
{
    assert(session_n_deferred(client->session) == 0); /* they would be lost */
    session_stand_by(client->session);
    lease_renewer_session_lost(client->renewer);
    for (uint32_t i = 0; i < meta_client_n_shards(client->meta); i++) {
        inode_recall_all(client->inodes, i);
    }
}

static int load_file(struct client *client,
                     const Gabion__SavedHandle *saved,
                     void **ret_file)
{
    struct fs_file *file = nullptr;
    struct inode *inode;
    int rc = inode_get(client->inodes, saved->ino, &inode);

    rc = rc != 0 ? rc : fs_new_handle(client, inode, saved->flags, &file);
    inode_put(inode);
    if (rc != 0) {
        return rc;
    }
    *ret_file = file;
    if (saved->is_writer) {
        fs_note_writer(file);
    }
    file->locks.handle = saved->number;
    file->error_seq = saved->error_seq;
    file->has_loss = saved->has_loss;
    file->is_unchecked = inode_info(file->inode).n_links == 0;
    if (saved->is_broken) {
        fs_break_handle(file);
    }
    file->has_cache = true;
    file->bypasses_cache = saved->bypasses_cache;
    file->was_synced = saved->was_synced;
    file_set_policy(file->file, inode_name_origin(file->inode).policy);
    inode_pages_open(file->inode, file->flags);
    for (size_t i = 0; i < saved->n_scope; i++) {
        lock_scope_set(&file->scope, saved->scope[i],
                       file_store_writer(client->files, saved->scope_thread));
        if (saved->scope[i]->whole) {
            file->closing_ms = fs_closing_ms(client, saved->ino);
        }
    }
    rc = file_locks_load(client->locks, saved->ino, &file->locks, saved->locks);
    return rc != 0 ? rc : fs_append_load(file, saved);
}

/* If the id has been lost, calls on the handle fail. */
static int load_in_snapshot(struct client *client, struct fs_handle *handle)
{
    struct fs_snapshot_dir *dir = nullptr;
    struct file *file = nullptr;
    bool unused;
    int rc;

    if (handle->is_directory) {
        rc = fs_snapshot_opendir(client, handle->ino, &dir, &unused);
        handle->object = dir;
    } else {
        rc = fs_snapshot_open(client, handle->ino, &file);
        rc = rc != 0 ? rc : fs_snapshot_hold(client, handle->ino);
        handle->object = file;
    }
    return rc == -ESTALE ? 0 : rc;
}

static int load_handle(struct client *client,
                       const Gabion__SavedHandle *saved,
                       struct fs_handle *ret_handle)
{
    *ret_handle = (struct fs_handle){ .number = saved->number,
                                      .ino = saved->ino,
                                      .is_directory = saved->is_directory };
    if (fs_is_snapshot(saved->ino)) {
        return load_in_snapshot(client, ret_handle);
    }
    return (saved->is_directory ? fs_dir_load : load_file)(client, saved,
                                                           &ret_handle->object);
}

static int load_session(struct client *client,
                        const Gabion__SavedMount *saved,
                        struct errmsg *msg)
{
    int rc;

    if (saved->n_lease > 0 && client->leases == nullptr) {
        errmsg_set(
            msg,
            "the mount holds leases, but is now configured with leases=no");
        return -EINVAL;
    }
    client->report.message.id = saved->session->writer; /* its first session */
    rc = session_load(client->session, saved->session);
    if (rc == 0 &&
        session_marker_share(client->mark, saved->session->number) != 0) {
        log_warn("cannot lock the record of the session, so a new mount on "
                 "this machine may close it");
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot continue the session: %s",
                   rc == -EPERM ? "the identity is now that of another client"
                   : rc == -ESTALE ? "the shards have just changed; try again"
                                   : err_text(rc));
    }
    return rc;
}

static int load_op(struct client *client, const Gabion__SavedOp *saved)
{
    int rc = inode_defer(client->inodes, saved->ino, saved->n_ino);

    if (rc != 0) {
        return rc;
    }
    inode_deferred(client->inodes, saved->ino, saved->n_ino, saved->order);
    return session_load_op(client->session, saved);
}

int fs_load_changes(struct client *client, const Gabion__SavedMount *saved)
{
    int rc = 0;

    /* The loaded changes must be the oldest. */
    assert(session_n_deferred(client->session) == 0 &&
           !has_pending_data(client));
    for (size_t i = 0; rc == 0 && i < saved->n_op; i++) {
        rc = load_op(client, saved->op[i]);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_outcome; i++) {
        const Gabion__SavedOutcome *outcome = saved->outcome[i];

        if (outcome->step == STEP_REPORT) {
            unsaved_inherit_loss(&client->unsaved, outcome->value);
        } else if (outcome->step != STEP_NONE) {
            rc = call_step_load(client->session, outcome);
        }
        if (rc == 0 && outcome->step == STEP_CREATE && outcome->value != 0) {
            rc = inode_load_creation(client->inodes, outcome->value);
        }
    }
    return rc != 0 ? rc : file_store_load(client->files, saved);
}

static int load_handles(struct client *client,
                        const Gabion__SavedMount *saved,
                        struct fs_handle *ret_handles)
{
    int rc;

    file_locks_pause(client->locks);
    rc = file_locks_load_places(client->locks, saved);
    for (size_t i = 0; rc == 0 && i < saved->n_handle; i++) {
        rc = load_handle(client, saved->handle[i], &ret_handles[i]);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_file_locks; i++) {
        rc = file_locks_load_closed(client->locks, saved->file_locks[i]);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_handle; i++) {
        file_locks_record(client->locks, saved->handle[i]->ino);
    }
    return rc;
}

int fs_load(struct client *client,
            const Gabion__SavedMount *saved,
            struct fs_handle *ret_handles,
            struct errmsg *msg)
{
    int rc;

    /* The kernel's caches are still those of the old process. */
    assert(client->cache.invalidate_attr == nullptr);
    rc = saved->session != nullptr ? load_session(client, saved, msg) : 0;
    if (rc != 0) {
        return rc;
    }
    if (saved->dead_session != 0) {
        session_close_dead(client->meta, saved->dead_session);
    }
    fs_record_session(client);
    leases_load_error_seq(client->leases, saved->error_seq);
    for (size_t i = 0; i < saved->n_removals; i++) {
        removal_series_load(&client->removals, saved->removals[i]);
    }
    for (size_t i = 0; i < saved->n_lost_ino; i++) {
        unsaved_inherit_loss(&client->unsaved, saved->lost_ino[i]);
    }
    rc = saved->snapshots != nullptr
             ? snapshot_node_load_all(client, saved->snapshots)
             : snapshot_node_recover_all(client, saved);
    for (size_t i = 0; rc == 0 && i < saved->n_inode; i++) {
        rc = inode_load(client->inodes, saved->inode[i]);
    }
    for (size_t i = 0; i < saved->n_lease; i++) { /* until fs_resume() */
        ledger_put(client->config.ledger,
                   LEDGER_KEY(LEDGER_LEASES, saved->lease[i]->ino, 0),
                   &saved->lease[i]->base);
    }
    client_record_root(client); /* that of a snapshot has its old id again */
    rc = rc != 0 ? rc : load_handles(client, saved, ret_handles);
    rc = rc != 0 ? rc : fs_load_changes(client, saved);
    if (rc != 0) {
        errmsg_set(msg, "cannot take over the open files: %s", err_text(rc));
        return rc;
    }
    ledger_end_loading(client->config.ledger);
    return 0;
}

/* No shared lease covers the attributes that the kernel has of an inode that
 * was owned, so they go before its exclusive lease can. */
static void resume_cache(struct client *client, const Gabion__SavedMount *saved)
{
    for (size_t i = 0; i < saved->n_inode; i++) {
        const Gabion__SavedInode *inode = saved->inode[i];
        int rc = inode->was_owned && inode->attr_ms > 0 &&
                         client->cache.invalidate_attr != nullptr
                     ? client->cache.invalidate_attr(client->cache.context,
                                                     inode->ino)
                     : 0;

        /* The crash has lost a FORGET, or the reply to a lookup. */
        if (rc == -ENOENT && saved->is_after_crash) {
            inode_forget(client->inodes, inode->ino, 1);
        }
    }
    for (size_t i = 0; i < saved->n_handle; i++) {
        struct inode *inode = inode_find(client->inodes, saved->handle[i]->ino);

        if (inode != nullptr && !saved->handle[i]->is_directory) {
            inode_pages_watch(inode);
            atime_writer_follow(client->atimes, inode,
                                (struct file_access){ .counts = false });
        }
        inode_put(inode);
    }
}

static int resume_session(struct client *client,
                          const Gabion__SavedMount *saved)
{
    assert(saved->n_lease == 0 ||
           client->leases != nullptr); /* load_session() */
    leases_load_files(client->leases, saved);
    for (size_t i = 0; i < saved->n_lease; i++) {
        leases_load(client->leases, saved->lease[i]);
    }
    fs_appends_resume(client->appends);
    lease_renewer_resume(client->renewer, saved->session);
    leases_op_deferred(client->leases, saved->n_op);
    return session_resume(client->session);
}

int fs_resume(struct client *client, const Gabion__SavedMount *saved)
{
    int rc;

    resume_cache(client, saved);
    lost_creates_note_gap(client->lost_creates);
    client->refresh_until_ms = clock_mono_ms() + PAGES_REFRESH_MS;
    rc = saved->session != nullptr ? resume_session(client, saved) : 0;
    client->drained_version = 0; /* it has not covered the mapped pages */
    worker_wake(&client->drainer);
    rc = rc != 0 ? rc : file_store_start(client->files);
    if (rc == 0 && saved->n_file > 0) {
        quotas_note_inherited(client->quotas);
    }
    return rc != 0 ? rc : file_locks_resume(client->locks);
}

void fs_adopt(struct client *client, uint64_t ino)
{
    if (!fs_is_snapshot(ino)) {
        inode_adopt(client->inodes, ino);
    }
}

bool fs_has_loss(struct client *client, uint64_t ino)
{
    return unsaved_has_loss(&client->unsaved, ino);
}
