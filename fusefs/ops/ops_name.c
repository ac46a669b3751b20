/* Names: creating, linking, removing. */
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#include "fusefs/ops/ops.h"
#include "proto/ino.h"
#include "proto/root_only.h"
#include "proto/wire.h"

#include "client/inode/dir_slot.h"

/* This mount has changed what the name stands for; `ino` 0: it is gone. */
static void note_name(struct client *client,
                      uint64_t parent,
                      const char *name,
                      uint64_t ino)
{
    name_hints_set(client->hints, parent, name, ino,
                   inode_table_now(client->inodes));
}

/* ---------------------------------------------------------------- creating */

/* The directory's shard does not know the inode: ask its own. */
static int ask_elsewhere(struct client *client,
                         uint64_t ino,
                         Gabion__Attr *ret_attr)
{
    struct inode *inode;
    int rc = inode_get(client->inodes, ino, &inode);

    if (rc == 0) {
        rc = ops_get_attr(client, inode, true, ret_attr);
        inode_put(inode);
    }
    return rc;
}

/* Submit the op that gives `ino` a name in the directory, and take in what both
 * are afterwards. */
static int submit_name(struct client *client,
                       Gabion__Op *op,
                       uint64_t parent,
                       const char *name,
                       uint64_t ino,
                       Gabion__Attr *ret_attr)
{
    struct inode_change directory;
    struct inode_change child;
    struct session_result result;
    const Gabion__Attr *attr;
    int rc;

    rc = leases_settle(client->leases);
    if (rc != 0) {
        return rc;
    }
    inode_change_begin(client->inodes, parent, &directory);
    inode_change_begin(client->inodes, ino, &child);
    rc = session_submit(client->session, parent, op, &result);
    attr = session_result_attr(&result, ino);
    inode_change_end(&child, attr);
    inode_change_end(&directory, session_result_attr(&result, parent));
    if (rc == 0 && attr == NULL) {
        rc = ask_elsewhere(client, ino, ret_attr);
    } else if (rc == 0) {
        *ret_attr = *attr;
    }
    if (rc == 0) {
        note_name(client, parent, name, ino);
        leases_note_name(client->leases, parent, name, ino, ret_attr->mode);
    } else {
        ops_doubt_name(client, parent, name, ino);
    }
    session_result_clear(&result);
    return rc;
}

static unsigned choose_slot(const struct client *client,
                            const Gabion__Create *body,
                            const char *name)
{
    const struct dir_slot_tree tree = {
        .inodes = client->inodes,
        .top = client->root,
        .top_depth = client->root_depth,
        .n_shards = meta_client_n_shards(client->meta),
        .is_leased = leases_has(client->leases, body->parent),
    };

    return S_ISDIR(body->mode) ? dir_slot(&tree, body->parent, name)
                               : ino_slot(body->parent);
}

/* Create here if the directory is leased, else in its shard. */
static int create_name(struct client *client,
                       Gabion__Create *body,
                       const char *name,
                       Gabion__Attr *ret_attr)
{
    Gabion__Op op = GABION__OP__INIT;
    int rc = leases_create(client->leases, body, name, ret_attr);

    if (rc == 0) {
        note_name(client, body->parent, name, body->ino);
    }
    if (rc != -EREMOTE) {
        return rc;
    }
    op.body_case = GABION__OP__BODY_CREATE;
    op.create = body;
    rc = submit_name(client, &op, body->parent, name, body->ino, ret_attr);
    if (rc == 0) {
        leases_note_change(client->leases, body->parent);
    }
    if (rc == 0 && S_ISDIR(body->mode)) {
        leases_note_new(client->leases, body->ino);
    }
    return rc;
}

int ops_create(fuse_req_t req,
               Gabion__Create *body,
               const char *name,
               struct inode **ret_inode,
               Gabion__Attr *ret_attr)
{
    struct client *client = ops_context(req)->client;
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    int rc = ops_check_name(name);

    if (rc == 0) {
        rc = session_new_ino(client->session, choose_slot(client, body, name),
                             &body->ino);
        body->ino = ino_in_realm(body->ino, ino_realm(body->parent));
    }
    if (rc == 0) {
        rc = inode_get(client->inodes, body->ino, ret_inode);
    }
    if (rc != 0) {
        return rc;
    }
    body->name = wire_text(name);
    body->umask = ctx->umask & 0777u;
    body->uid = ctx->uid;
    body->gid = ctx->gid;
    body->exclusive = true;
    rc = create_name(client, body, name, ret_attr);
    if (rc != 0) {
        inode_put(*ret_inode);
        *ret_inode = NULL;
    }
    return rc;
}

/* All that do not open what they create. */
static void create_and_reply(fuse_req_t req,
                             Gabion__Create *body,
                             const char *name)
{
    Gabion__Attr attr;
    struct inode *inode;
    int rc = ops_create(req, body, name, &inode, &attr);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    ops_reply_entry(req, inode, &attr, 0);
    inode_put(inode);
}

void ops_mknod(fuse_req_t req,
               fuse_ino_t parent,
               const char *name,
               mode_t mode,
               dev_t rdev)
{
    const struct client *client = ops_begin(req);
    Gabion__Create body = GABION__CREATE__INIT;

    if (client->is_squashed && root_only_node(mode, rdev)) {
        ops_reply_error(req, -EPERM);
        return;
    }
    body.parent = ops_ino(client, parent);
    body.mode = mode;
    body.rdev = rdev;
    create_and_reply(req, &body, name);
}

void ops_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    Gabion__Create body = GABION__CREATE__INIT;

    body.parent = ops_ino(ops_begin(req), parent);
    body.mode = S_IFDIR | (mode & 07777u);
    create_and_reply(req, &body, name);
}

void ops_symlink(fuse_req_t req,
                 const char *target,
                 fuse_ino_t parent,
                 const char *name)
{
    Gabion__Create body = GABION__CREATE__INIT;

    body.parent = ops_ino(ops_begin(req), parent);
    body.mode = S_IFLNK | 0777u;
    body.target = wire_text(target);
    create_and_reply(req, &body, name);
}

void ops_readlink(fuse_req_t req, fuse_ino_t node)
{
    struct client *client = ops_begin(req);
    char target[PATH_MAX + 1];
    Gabion__ReadLinkReply *reply;
    struct inode *inode;
    int rc = meta_client_read_link(client->meta, ops_ino(client, node), &reply);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    memcpy(target, reply->target.data, reply->target.len);
    target[reply->target.len] = '\0';
    gabion__read_link_reply__free_unpacked(reply, NULL);
    inode = inode_find(client->inodes, ops_ino(client, node));
    if (inode != NULL) {
        (void)read_times_note(client->reads, inode);
        inode_put(inode);
    }
    (void)fuse_reply_readlink(ops_end(req), target);
}

/* The kernel takes these attributes even if they have been invalidated
 * meanwhile: they are not to be kept. */
static void reply_link(fuse_req_t req,
                       struct inode *inode,
                       const Gabion__Attr *attr)
{
    struct fuse_entry_param entry;

    ops_fill_entry(ops_context(req)->client, inode, attr, 0, &entry);
    entry.attr_timeout = 0;
    ops_send_entry(req, inode, &entry);
}

void ops_link(fuse_req_t req,
              fuse_ino_t node,
              fuse_ino_t new_parent,
              const char *new_name)
{
    struct client *client = ops_begin(req);
    uint64_t ino = ops_ino(client, node);
    Gabion__Link body = GABION__LINK__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Attr attr;
    struct inode *inode;
    int rc = ops_check_name(new_name);

    body.ino = ino;
    body.parent = ops_ino(client, new_parent);
    if (rc == 0 && ino_realm(ino) != ino_realm(body.parent)) {
        rc = -EXDEV;
    }
    if (rc == 0) {
        rc = inode_get(client->inodes, ino, &inode);
    }
    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    body.name = wire_text(new_name);
    op.body_case = GABION__OP__BODY_LINK;
    op.link = &body;
    rc = leases_link(client->leases, ino, body.parent, new_name, &attr);
    if (rc == 0) {
        note_name(client, body.parent, new_name, ino);
    } else if (rc == -EREMOTE) {
        rc = leases_expose(client->leases, ino, body.parent);
        if (rc == 0) {
            rc = ops_settle(inode);
        }
        if (rc == 0) {
            rc = submit_name(client, &op, body.parent, new_name, ino, &attr);
        }
    }
    if (rc == 0) {
        reply_link(req, inode, &attr);
    } else {
        ops_reply_error(req, rc);
    }
    inode_put(inode);
}

/* ---------------------------------------------------------------- removing */

/* Under leases, which may have to be taken first. Errors: as leases_remove() */
static int remove_here(struct client *client,
                       uint64_t parent,
                       const char *name,
                       bool is_directory)
{
    struct leases *leases = client->leases;
    int rc = leases_remove(leases, parent, name, is_directory);
    uint64_t ino;

    if (is_directory) {
        leases_note_rmdir(leases);
    }
    if (rc == -EREMOTE && leases_take_ahead(leases, parent)) {
        rc = leases_remove(leases, parent, name, is_directory);
    }
    if (rc == -EREMOTE && is_directory &&
        leases_find(leases, parent, name, &ino) == 0 &&
        leases_take_ahead(leases, ino)) {
        rc = leases_remove(leases, parent, name, is_directory);
    }
    return rc;
}

int ops_remove(struct client *client,
               uint64_t parent,
               const char *name,
               bool is_directory)
{
    Gabion__Unlink body = GABION__UNLINK__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct inode_change directory;
    struct inode_change victim = { .inode = NULL };
    struct session_result result;
    uint64_t ino;
    int rc = ops_check_name(name);

    if (rc == 0) {
        rc = remove_here(client, parent, name, is_directory);
    }
    if (rc == 0) {
        note_name(client, parent, name, 0);
    }
    if (rc != -EREMOTE) {
        return rc;
    }
    rc = leases_settle(client->leases);
    if (rc != 0) {
        return rc;
    }
    ino = ops_known_ino(client, parent, name);
    if (ino != 0) {
        inode_removal_begin(client->inodes, ino, &victim);
    }
    inode_change_begin(client->inodes, parent, &directory);
    body.parent = parent;
    body.name = wire_text(name);
    body.directory = is_directory;
    op.held_open = true; /* by the kernel, which has just looked it up */
    op.body_case = GABION__OP__BODY_UNLINK;
    op.unlink = &body;
    rc = session_submit(client->session, parent, &op, &result);
    inode_change_end(&victim, session_result_attr(&result, ino));
    inode_change_end(&directory, session_result_attr(&result, parent));
    if (rc == 0) {
        ops_doubt_others(client, result.op, (uint64_t[]){ parent, ino }, 2);
        note_name(client, parent, name, 0);
        leases_note_name(client->leases, parent, name, 0, 0);
    } else {
        ops_doubt_name(client, parent, name, ino);
    }
    session_result_clear(&result);
    if (rc == 0) {
        leases_note_change(client->leases, parent);
    }
    return rc;
}

void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct client *client = ops_begin(req);

    ops_reply_error(req,
                    ops_remove(client, ops_ino(client, parent), name, false));
}

void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct client *client = ops_begin(req);

    ops_reply_error(req,
                    ops_remove(client, ops_ino(client, parent), name, true));
}
