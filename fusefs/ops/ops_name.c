/* Requests that look up, create and remove names. The kernel's lookup count of
 * a node is the number of references of client/api/fs.h. */
#include <errno.h>
#include <string.h>

#include "fusefs/ops/caller.h"
#include "fusefs/ops/echo_gate.h"
#include "fusefs/ops/history_guard.h"
#include "fusefs/ops/kept_entry.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/snapdir.h"

#include "client/api/fs_grants.h"
#include "client/api/fs_known.h"
#include "client/api/fs_versions.h"

static void forget(struct client *client, fuse_ino_t node, uint64_t n)
{
    ops_forget_ino(
        client, alias_is(node) ? alias_remove(node) : ops_ino(client, node), n);
}

/* Reply with the entry, or with the error `rc`. */
static void reply_entry(fuse_req_t req, int rc, const struct fs_entry *entry)
{
    struct client *client = ops_context(req)->client;
    struct fuse_entry_param param;

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    param = ops_entry(client, entry);
    if (fuse_reply_entry(ops_end(req), &param) != 0) {
        forget(client, param.ino, 1);
    }
}

/* Call with the result of a change of the name, before the reply. Returns `rc`.
 */
static int note_change(fuse_req_t req,
                       fuse_ino_t parent,
                       const char *name,
                       int rc)
{
    if (rc == 0) {
        echo_gate_note_own(ops_ino(ops_context(req)->client, parent), name);
    }
    return rc;
}

/* Errors: -ENOMEM, and the entry's reference is dropped */
static int make_alias(struct client *client, struct fs_entry *entry)
{
    int rc = alias_add(entry->ino, &entry->ino);

    if (rc != 0) {
        fs_forget(client, entry->ino, 1);
    }
    entry->cache_ms = 0;
    entry->attr.cache_ms = 0;
    return rc;
}

/* For open_by_handle_at(2) the kernel looks up "." in any number, such as an
 * alias that has ended, or the inode number of the root, whose id is 1. */
static bool is_valid_parent(const struct client *client,
                            fuse_ino_t node,
                            const char *name)
{
    return alias_is(node) ? strcmp(name, ".") != 0
                          : ops_node(client, ops_ino(client, node)) == node;
}

/* fs_cache_lookup(), with fusefs/ops/kept_entry.h. */
static int look_up(fuse_req_t req,
                   struct fs_cache_name name,
                   struct fs_entry *ret_entry,
                   bool *ret_is_alias)
{
    const struct ops_context *ops = ops_context(req);
    struct kept_entry kept = {
        .client = ops->client,
        .name = &name,
        .device = ops->device,
        .directory = fs_known_directory_at(ops->client, name.parent, name.name),
    };
    int rc;

    name.check = kept_entry_check;
    name.context = &kept;
    rc = fs_cache_lookup(ops->client, &name, ret_entry, ret_is_alias);
    return rc != 0 ? kept_entry_convert(&kept, ops_errno(rc), ret_entry) : 0;
}

void ops_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    const struct fs_caller caller = ops_begin_caller(req);
    struct client *client = caller.client;
    uint64_t ino = ops_ino(client, parent);
    const struct fs_cache_name wanted = {
        .parent = ino,
        .is_in_alias = alias_is(parent),
        .name = name,
        .thread = (uint32_t)fuse_req_ctx(req)->pid,
        .probe = caller_system_call,
    };
    struct fs_entry entry = { .cache_ms = 0 };
    bool is_alias = false;
    int rc = is_valid_parent(client, parent, name) ? 0 : -ESTALE;

    if (rc == 0 && !fs_is_snapshot(ino)) {
        rc = fs_versions_check_lookup(&caller, ino, name);
    }
    if (rc == 0) {
        rc = fs_is_snapshot(ino) ? -ENOENT
                                 : look_up(req, wanted, &entry, &is_alias);
    }
    if (wanted.is_in_alias || fs_versions_is_guarded_name(name)) {
        entry.cache_ms = 0;
    }
    if (rc == -ENOENT && !fs_is_snapshot(ino) && fs_is_snapdir(client, name) &&
        snapdir_gives_way(wanted.thread, ino, name)) {
        entry.cache_ms = 0; /* it still exists for other calls */
    } else if (rc == -ENOENT &&
               (fs_is_snapshot(ino) || fs_is_snapdir(client, name))) {
        rc = fs_snapshot_lookup(&caller, ino, name, &entry);
    }
    if (rc == -ENOENT && entry.cache_ms != 0) {
        const struct fuse_entry_param negative = { .entry_timeout = ops_seconds(
                                                       entry.cache_ms) };

        (void)fuse_reply_entry(ops_end(req), &negative);
    } else {
        reply_entry(req, is_alias ? make_alias(client, &entry) : rc, &entry);
    }
}

void ops_forget(fuse_req_t req, fuse_ino_t node, uint64_t n)
{
    struct client *client = ops_context(req)->client;

    forget(client, node, n);
    fuse_reply_none(req);
}

void ops_forget_multi(fuse_req_t req,
                      size_t n,
                      struct fuse_forget_data *forgets)
{
    struct client *client = ops_context(req)->client;

    for (size_t i = 0; i < n; i++) {
        forget(client, forgets[i].ino, forgets[i].nlookup);
    }
    fuse_reply_none(req);
}

void ops_mknod(fuse_req_t req,
               fuse_ino_t parent,
               const char *name,
               mode_t mode,
               dev_t rdev)
{
    const struct fs_caller caller = ops_begin_caller(req);
    struct fs_entry entry;
    int rc = ops_is_snapshot(req, parent)
                 ? -EROFS
                 : fs_mknod(&caller, ops_ino(caller.client, parent), name, mode,
                            rdev, &entry);

    reply_entry(req, note_change(req, parent, name, rc), &entry);
}

void ops_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    const struct fs_caller caller = ops_begin_caller(req);
    struct fs_entry entry;
    int rc = ops_is_snapshot(req, parent)
                 ? -EROFS
                 : fs_mkdir(&caller, ops_ino(caller.client, parent), name, mode,
                            &entry);

    if (note_change(req, parent, name, rc) == 0) {
        echo_gate_note_own(entry.ino, nullptr);
    }
    if (rc == 0 && alias_is(parent)) { /* or the kernel would have to move it */
        rc = make_alias(caller.client, &entry);
    }
    reply_entry(req, rc, &entry);
}

void ops_symlink(fuse_req_t req,
                 const char *target,
                 fuse_ino_t parent,
                 const char *name)
{
    const struct fs_caller caller = ops_begin_caller(req);
    struct fs_entry entry;
    int rc = ops_is_snapshot(req, parent)
                 ? -EROFS
                 : fs_symlink(&caller, ops_ino(caller.client, parent), name,
                              target, &entry);

    reply_entry(req, note_change(req, parent, name, rc), &entry);
}

void ops_readlink(fuse_req_t req, fuse_ino_t node)
{
    struct client *client = ops_begin(req);
    char target[PATH_MAX + 1];
    int rc = (ops_is_snapshot(req, node) ? fs_snapshot_readlink : fs_readlink)(
        client, ops_ino(client, node), target);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    (void)fuse_reply_readlink(ops_end(req), target);
}

void ops_link(fuse_req_t req,
              fuse_ino_t node,
              fuse_ino_t new_parent,
              const char *new_name)
{
    struct client *client = ops_begin(req);
    struct fs_entry entry;
    int rc;

    if (ops_end_in_snapshot(req, new_parent, -EROFS) ||
        ops_end_in_snapshot(req, node, -EXDEV)) {
        return;
    }
    rc = fs_link(client, ops_ino(client, node), ops_ino(client, new_parent),
                 new_name, &entry);

    /* The kernel accepts these attributes even if they have been invalidated in
     * the meantime, so it must not cache them. */
    entry.attr.cache_ms = 0;
    reply_entry(req, note_change(req, new_parent, new_name, rc), &entry);
}

static void remove_name(fuse_req_t req,
                        fuse_ino_t parent,
                        const char *name,
                        bool is_directory)
{
    struct client *client = ops_begin(req);
    const pid_t pid = fuse_req_ctx(req)->pid;
    const uint64_t ino = ops_ino(client, parent);
    const struct fs_name entry = { ino, name };
    const uint64_t linked = fs_grants_before_unlink(client, entry);
    int rc = ops_is_snapshot(req, parent)
                 ? -EROFS
                 : history_guard_check(client, (uint32_t)pid, ino, name);

    if (rc == 0 && is_directory) {
        rc = fs_grants_before_rmdir(client, entry);
    }
    if (rc == 0) {
        rc = is_directory ? fs_remove(client, pid, ino, name, true)
                          : fs_versions_unlink(client, pid, ino, name,
                                               history_guard_removes_trees);
    }
    fs_grants_after_unlink(client, ino, rc == 0 ? linked : 0);
    ops_reply_error(req, note_change(req, parent, name, rc));
}

void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    remove_name(req, parent, name, false);
}

void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    remove_name(req, parent, name, true);
}

void ops_rename(fuse_req_t req,
                fuse_ino_t parent,
                const char *name,
                fuse_ino_t new_parent,
                const char *new_name,
                unsigned flags)
{
    struct fs_caller caller = ops_begin_caller(req);
    const struct fs_name from = { ops_ino(caller.client, parent), name };
    const struct fs_name to = { ops_ino(caller.client, new_parent), new_name };
    int rc;

    caller.renames_in_alias = alias_is(parent) || alias_is(new_parent);
    rc = ops_is_snapshot(req, parent) || ops_is_snapshot(req, new_parent)
             ? -EROFS
             : fs_grants_rename(&caller, from, to, flags);

    if (note_change(req, parent, name, rc) ==
        0) { /* a directory has a new ctime */
        echo_gate_note_own(fs_known_at(caller.client,
                                       ops_ino(caller.client, new_parent),
                                       new_name),
                           nullptr);
    }
    ops_reply_error(req, note_change(req, new_parent, new_name, rc));
}
