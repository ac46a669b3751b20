/* rename(2).
 *
 * Programs write a new file and rename it over the old one without fsync(2);
 * after a crash the name must lead to the old bytes or to the new ones, never
 * to a file without its bytes. So the bytes of a file that takes over a name
 * are made durable first; a rename to a free name need not wait for that. What
 * the name stands for is known by a hint; if it is not, the rename is tried
 * without replacing first. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "fusefs/ops/ops.h"
#include "proto/ino.h"
#include "proto/wire.h"

#define FLAG_NOREPLACE 1u
#define FLAG_EXCHANGE  2u
#define FLAG_WHITEOUT  4u /* not for shards, which know no such op */

struct rename {
    uint64_t parent;
    const char *name;
    uint64_t new_parent;
    const char *new_name;
    uint64_t source; /* inode that the name stands for, as far as is known; 0 */
    uint64_t target; /* inode of the new name; 0: free or not known */
};

/* It is not known what the names stand for now. */
static void doubt(struct client *client, const struct rename *rename)
{
    ops_doubt_name(client, rename->parent, rename->name, rename->source);
    ops_doubt_name(client, rename->new_parent, rename->new_name,
                   rename->target);
}

/* What the result says of an inode; NULL: nothing, as of a directory that
 * others are changing, too. */
static const Gabion__Attr *told_of(const Gabion__OpResult *result, size_t index)
{
    return index < result->n_attr && result->attr[index]->ino != 0
               ? result->attr[index]
               : NULL;
}

static void renamed(struct client *client,
                    const struct rename *rename,
                    uint32_t flags,
                    const Gabion__OpResult *result)
{
    inode_stamp now = inode_table_now(client->inodes);
    const Gabion__Attr *moved = told_of(result, 0);
    const Gabion__Attr *other =
        flags == FLAG_EXCHANGE ? told_of(result, result->n_attr - 1) : NULL;

    if (moved == NULL || (flags == FLAG_EXCHANGE && other == NULL)) {
        doubt(client, rename);
        return;
    }
    if (moved->ino == rename->target) {
        return; /* two names of one inode: nothing has happened */
    }
    leases_note_name(client->leases, rename->new_parent, rename->new_name,
                     moved->ino, moved->mode);
    leases_note_name(client->leases, rename->parent, rename->name,
                     other != NULL ? other->ino : 0,
                     other != NULL ? other->mode : 0);
    name_hints_set(client->hints, rename->new_parent, rename->new_name,
                   moved->ino, now);
    name_hints_set(client->hints, rename->parent, rename->name,
                   other != NULL ? other->ino : 0, now);
}

/* What changes with a rename. */
struct rename_changes {
    struct inode_change parent;
    struct inode_change new_parent; /* unless it is the same */
    struct inode_change source;
    struct inode_change target;
};

static void begin_changes(struct client *client,
                          const struct rename *rename,
                          uint32_t flags,
                          struct rename_changes *changes)
{
    *changes = (struct rename_changes){ .parent = { .inode = NULL } };
    if (rename->target != 0 && flags != FLAG_EXCHANGE) {
        inode_removal_begin(client->inodes, rename->target, &changes->target);
    } else if (rename->target != 0) {
        inode_change_begin(client->inodes, rename->target, &changes->target);
    }
    if (rename->source != 0 && rename->source != rename->target) {
        inode_change_begin(client->inodes, rename->source, &changes->source);
    }
    inode_change_begin(client->inodes, rename->parent, &changes->parent);
    if (rename->new_parent != rename->parent) {
        inode_change_begin(client->inodes, rename->new_parent,
                           &changes->new_parent);
    }
}

static void end_change(struct inode_change *change,
                       const struct session_result *result)
{
    if (change->inode != NULL) {
        uint64_t ino = inode_number(change->inode);

        inode_change_end(change, session_result_attr(result, ino));
    }
}

/* Bring to the shards what others will see, and what was done before. */
static int settle(struct client *client,
                  const struct rename *rename,
                  uint32_t flags)
{
    int rc = leases_expose(client->leases, rename->source, rename->new_parent);

    if (rc == 0 && flags == FLAG_EXCHANGE) {
        rc = leases_expose(client->leases, rename->target, rename->parent);
    }
    return rc != 0 ? rc : leases_settle(client->leases);
}

static int submit_rename(struct client *client,
                         const struct rename *rename,
                         uint32_t flags)
{
    Gabion__Rename body = GABION__RENAME__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct rename_changes changes;
    struct session_result result;
    int rc;

    body.parent = rename->parent;
    body.name = wire_text(rename->name);
    body.new_parent = rename->new_parent;
    body.new_name = wire_text(rename->new_name);
    body.flags = flags;
    rc = settle(client, rename, flags);
    if (rc != 0) {
        return rc;
    }
    inode_move_name(client->inodes, rename->source, rename->parent,
                    rename->new_parent);
    if (flags == FLAG_EXCHANGE) {
        inode_move_name(client->inodes, rename->target, rename->new_parent,
                        rename->parent);
    }
    op.held_open = true; /* by the kernel, which has just looked it up */
    begin_changes(client, rename, flags, &changes);
    op.body_case = GABION__OP__BODY_RENAME;
    op.rename = &body;
    rc = session_submit(client->session, rename->parent, &op, &result);
    end_change(&changes.source, &result);
    end_change(&changes.target, &result);
    end_change(&changes.parent, &result);
    end_change(&changes.new_parent, &result);
    if (rc == 0) {
        ops_doubt_others(client, result.op,
                         (uint64_t[]){ rename->parent, rename->new_parent,
                                       rename->source, rename->target },
                         4);
        renamed(client, rename, flags, result.op);
    } else {
        doubt(client, rename);
    }
    session_result_clear(&result);
    return rc;
}

/* Make the bytes of the file that is renamed durable. */
static int sync_source(struct client *client, uint64_t ino)
{
    struct inode *inode;
    struct file *file;
    int rc = inode_get(client->inodes, ino, &inode);

    if (rc != 0) {
        return rc;
    }
    rc = inode_open(inode, true, &file);
    if (rc == 0) {
        rc = file_sync_to_replace(file);
        file_fold(file, true);
        inode_close(inode);
    }
    inode_put(inode);
    return rc;
}

/* The inode that a name stands for, by hint or from the shard. */
static int find_source(struct client *client,
                       struct rename *rename,
                       bool *ret_regular)
{
    inode_stamp asked = inode_table_now(client->inodes);
    Gabion__Attr attr;
    struct inode *inode;
    uint32_t mode = 0;
    int rc;

    if (rename->source != 0) {
        inode = inode_find(client->inodes, rename->source);
        mode = inode != NULL ? inode_mode(inode) : 0;
        inode_put(inode);
    }
    if (mode == 0) {
        rc = meta_client_lookup(client->meta, rename->parent, rename->name,
                                &attr);
        if (rc != 0) {
            return rc;
        }
        rename->source = attr.ino;
        mode = attr.mode;
        name_hints_set(client->hints, rename->parent, rename->name, attr.ino,
                       asked);
    }
    *ret_regular = S_ISREG(mode);
    return 0;
}

static int rename_and_replace(struct client *client, struct rename *rename)
{
    bool is_regular;
    int rc = find_source(client, rename, &is_regular);

    if (rc != 0) {
        return rc;
    }
    if (is_regular && rename->target == 0) {
        rc = submit_rename(client, rename, FLAG_NOREPLACE);
        if (rc != -EEXIST) {
            return rc;
        }
        rc = 0;
    }
    if (is_regular) {
        rc = sync_source(client, rename->source);
    }
    return rc != 0 ? rc : submit_rename(client, rename, 0);
}

/* Each of the two files replaces the other. */
static int exchange(struct client *client, struct rename *rename)
{
    struct rename back = { .parent = rename->new_parent,
                           .name = rename->new_name,
                           .source = rename->target };
    struct rename *both[] = { rename, &back };
    int rc = 0;

    for (size_t i = 0; i < 2 && rc == 0; i++) {
        bool is_regular = false;

        rc = find_source(client, both[i], &is_regular);
        if (rc == 0 && is_regular) {
            rc = sync_source(client, both[i]->source);
        }
    }
    rename->target = back.source;
    return rc != 0 ? rc : submit_rename(client, rename, FLAG_EXCHANGE);
}

static int do_rename(struct client *client,
                     struct rename *rename,
                     unsigned flags)
{
    int rc = ops_check_name(rename->name);

    if (rc == 0) {
        rc = ops_check_name(rename->new_name);
    }
    if (rc != 0) {
        return rc;
    }
    if (flags > FLAG_EXCHANGE) {
        return -EINVAL;
    }
    if (ino_realm(rename->parent) != ino_realm(rename->new_parent)) {
        return -EXDEV; /* programs copy, as between filesystems */
    }
    inode_move_name(client->inodes,
                    ops_known_ino(client, rename->parent, rename->name),
                    rename->parent, rename->new_parent);
    rc = flags <= FLAG_NOREPLACE
             ? leases_rename(client->leases, rename->parent, rename->name,
                             rename->new_parent, rename->new_name)
             : -EREMOTE;
    if (rc == 0) { /* 0 goes for "not known", too */
        inode_stamp now = inode_table_now(client->inodes);

        name_hints_set(client->hints, rename->parent, rename->name, 0, now);
        name_hints_set(client->hints, rename->new_parent, rename->new_name, 0,
                       now);
    }
    if (rc != -EREMOTE) {
        return rc;
    }
    rename->target =
        ops_known_ino(client, rename->new_parent, rename->new_name);
    rename->source = ops_known_ino(client, rename->parent, rename->name);
    if (flags == 0) {
        return rename_and_replace(client, rename);
    }
    return flags == FLAG_EXCHANGE ? exchange(client, rename)
                                  : submit_rename(client, rename, flags);
}

/* overlayfs asks for this when it moves what its lower layers have, too: from
 * then on the old name is to stand for a "whiteout", a device 0:0, which hides
 * that. It is made under a name of its own first, so that want of room shows
 * before anything has moved. A mount that dies between the renames, or an error
 * of the second one, leaves the file at its new name, the lower layers' one to
 * be seen at the old one, and the whiteout under its own name. */
static int rename_and_cover(fuse_req_t req,
                            struct rename *rename,
                            unsigned flags)
{
    struct client *client = ops_context(req)->client;
    char name[sizeof ".whiteout-" + 16];
    struct rename cover = { .parent = rename->parent,
                            .name = name,
                            .new_parent = rename->parent,
                            .new_name = rename->name };
    Gabion__Create whiteout = GABION__CREATE__INIT;
    Gabion__Attr attr;
    struct inode *inode;
    int rc;

    (void)snprintf(name, sizeof name, ".whiteout-%016" PRIx64,
                   (uint64_t)clock_real_ns());
    whiteout.parent = rename->parent;
    whiteout.mode = S_IFCHR;
    rc = ops_create(req, &whiteout, name, &inode, &attr);
    if (rc != 0) {
        return rc;
    }
    inode_put(inode);
    rc = do_rename(client, rename, flags);
    if (rc != 0) {
        (void)ops_remove(client, rename->parent, name, false);
        return rc;
    }
    return do_rename(client, &cover, 0);
}

void ops_rename(fuse_req_t req,
                fuse_ino_t parent,
                const char *name,
                fuse_ino_t new_parent,
                const char *new_name,
                unsigned flags)
{
    struct client *client = ops_begin(req);
    struct rename rename = {
        .parent = ops_ino(client, parent),
        .name = name,
        .new_parent = ops_ino(client, new_parent),
        .new_name = new_name,
    };

    ops_reply_error(req,
                    (flags & FLAG_WHITEOUT) != 0
                        ? rename_and_cover(req, &rename, flags & ~FLAG_WHITEOUT)
                        : do_rename(client, &rename, flags));
}
