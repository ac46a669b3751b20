/* Creating, linking and removing names. A change is made locally if the
 * directory is leased (client/lease/leases.h), and otherwise by its shard. */

#include <assert.h>

#include "cluster/meta/feed_record.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/property_table.h"
#include "cluster/meta/root_only.h"
#include "common/clock.h"
#include "proto/wire.h"

#include "client/fs/fs_confined.h"
#include "client/fs/fs_encryption.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode_handover.h"
#include "client/inode/layout_cache.h"
#include "client/quota/quotas.h"

PROPERTY_ASSERT(VOLUME, LINK, CONFINE);

/* Stands for a draft's name where the client records an inode's directory. */
#define DRAFT_NAME "#tmpfile"

/* ------------------------------------------------------------ cached names */

void fs_note_name(struct client *client,
                  uint64_t parent,
                  const char *name,
                  const Gabion__Attr *attr,
                  const struct inode_change *change,
                  bool is_last)
{
    struct name_target target = { 0 };

    if (attr != nullptr) {
        target = (struct name_target){ attr->ino, attr->mode & S_IFMT };
    }
    name_cache_note(client->names, parent, name, target, change, is_last);
    leases_note_name(client->leases, parent, name, target.ino, target.type);
}

/* ---------------------------------------------------------------- creating */

/* Submit the op that gives the inode a name in the directory, and cache the new
 * attributes of both. */
static int submit_name(struct client *client,
                       Gabion__Op *op,
                       uint64_t parent,
                       const char *name,
                       struct inode *inode,
                       Gabion__Attr *ret_attr)
{
    uint64_t ino = inode_number(inode);
    struct fs_submission submission = {
        .op = op, .effects[0] = { .parent = parent, .name = name, .ino = ino }
    };
    const Gabion__Attr *attr;
    int rc = leases_flush(client->leases);

    if (rc == 0) {
        rc = fs_submit(client, &submission);
    }
    if (rc != 0) {
        return rc;
    }
    attr = session_result_attr(&submission.result, ino);
    if (attr == nullptr) { /* it is in another shard than its directory */
        rc = fs_attr_fetch(client, inode, ret_attr);
    } else {
        *ret_attr = *attr;
    }
    if (rc == 0) {
        fs_note_name(client, parent, name, ret_attr,
                     &submission.effects[0].directory, true);
        leases_note_change(client->leases, parent);
    } else {
        fs_invalidate_names(client, &submission, rc);
    }
    session_result_clear(&submission.result);
    return rc;
}

static unsigned choose_slot(struct client *client,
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

    if (client->config.dir_placement == DIR_PLACEMENT_AUTO) {
        return dir_placement_slot(&client->placement, &tree, body->parent,
                                  body->mode);
    }
    return S_ISDIR(body->mode) ? dir_slot(&tree, body->parent, name)
                               : ino_slot(body->parent);
}

/* Another client may remove a new file before the reply to its creation has
 * arrived. It counts as open meanwhile, so that the shard does not free it. */
static int get_new(struct client *client,
                   uint64_t ino,
                   uint32_t mode,
                   struct inode **ret_inode)
{
    return S_ISREG(mode) ? inode_hold(client->inodes, ino, nullptr, ret_inode)
                         : inode_get(client->inodes, ino, ret_inode);
}

static void put_new(struct inode *inode, uint32_t mode)
{
    if (S_ISREG(mode)) {
        inode_close(inode);
    } else {
        inode_put(inode);
    }
}

static int create_draft(struct client *client,
                        Gabion__Op *op,
                        struct inode *inode,
                        Gabion__Attr *ret_attr)
{
    const Gabion__Create *body = op->create;
    struct fs_submission submission = {
        .op = op, .effects = { { .ino = body->parent }, { .ino = body->ino } }
    };
    const Gabion__Attr *attr;
    int rc;

    assert(body->is_draft);
    (void)leases_acquire_early(client->leases, body->parent);
    rc = leases_apply(client->leases, *op, ret_attr);
    if (rc != -ERR_NEEDS_SHARD) {
        return rc;
    }
    rc = leases_flush(client->leases);
    rc = rc != 0 ? rc : fs_submit(client, &submission);
    if (rc != 0) {
        return rc;
    }
    attr = session_result_attr(&submission.result, body->ino);
    if (attr != nullptr) {
        *ret_attr = *attr;
    } else { /* the reply was lost with the session */
        rc = fs_attr_fetch(client, inode, ret_attr);
    }
    session_result_clear(&submission.result);
    leases_note_change(client->leases, body->parent);
    return rc;
}

static int create_named(struct client *client,
                        Gabion__Op *op,
                        const char *name,
                        struct inode *inode,
                        Gabion__Attr *ret_attr)
{
    const Gabion__Create *body = op->create;
    int rc = leases_prepare(client->leases, body->parent, name);

    assert(!body->is_draft);
    if (rc == 0) {
        rc = leases_apply(client->leases, *op, ret_attr);
    }
    if (rc == -ERR_NEEDS_SHARD) {
        rc = submit_name(client, op, body->parent, name, inode, ret_attr);
        if (rc == 0 && S_ISDIR(body->mode)) {
            leases_note_new(client->leases, body->ino);
        }
    }
    return rc;
}

static int create_inode(const struct fs_caller *caller,
                        Gabion__Create *body,
                        const char *name,
                        struct inode **ret_inode,
                        Gabion__Attr *ret_attr)
{
    struct client *client = caller->client;
    Gabion__Op op = session_op(&body->base);
    struct quota_charge charge = { 0 };
    int rc = body->is_draft ? 0 : fs_check_name(name);

    assert(!body->is_draft || (S_ISREG(body->mode) && name[0] == '\0'));
    if (rc == 0) {
        rc = session_new_ino(client->session, choose_slot(client, body, name),
                             &body->ino);
        body->ino = ino_in_realm(body->ino, ino_realm(body->parent));
    }
    if (rc == 0) {
        rc = get_new(client, body->ino, body->mode, ret_inode);
    }
    if (rc != 0) {
        return rc;
    }
    removal_series_end(&client->removals, caller->pid);
    inode_name_set(*ret_inode, body->parent, name);
    body->name = wire_text(name);
    body->umask = caller->umask & 0777u;
    body->uid = caller->uid;
    body->gid = caller->gid;
    body->exclusive = true;
    op.feed_flags = caller->opens_to_write ? RECORD_IS_OPEN : 0;
    rc = fs_charge_create(client, body, &charge);
    if (rc == 0) {
        rc = body->is_draft
                 ? create_draft(client, &op, *ret_inode, ret_attr)
                 : create_named(client, &op, name, *ret_inode, ret_attr);
    }
    quota_charge_end(&charge);
    if (rc != 0) {
        put_new(*ret_inode, body->mode);
        *ret_inode = nullptr;
    }
    return rc;
}

/* Get the inode that the call has named before a crash. `mode` is 0 unless the
 * call has created it. */
static int find_named(struct client *client,
                      uint64_t ino,
                      uint32_t mode,
                      struct inode **ret_inode,
                      Gabion__Attr *ret_attr)
{
    int rc = get_new(client, ino, mode, ret_inode);

    if (rc != 0) {
        return rc;
    }
    rc = fs_attr_fetch(client, *ret_inode, ret_attr);
    if (rc != 0) {
        put_new(*ret_inode, mode);
    }
    return rc;
}

int fs_create_inode(const struct fs_caller *caller,
                    Gabion__Create *body,
                    const char *name,
                    struct inode **ret_inode,
                    Gabion__Attr *ret_attr)
{
    uint64_t inherited =
        call_step_inherited_value(caller->client->session, STEP_CREATE);
    int rc = call_step_begin(caller->client->session, STEP_CREATE);

    if (rc == 0) {
        rc = create_inode(caller, body, name, ret_inode, ret_attr);
    } else if (rc == STEP_WAS_DONE) {
        rc = find_named(caller->client, call_step_value(), body->mode,
                        ret_inode, ret_attr);
        if (rc == 0) {
            inode_name_set(*ret_inode, body->parent, name);
        }
    }
    if (rc == 0 && body->is_draft) {
        inode_name_set(*ret_inode, body->parent, DRAFT_NAME);
        inode_begin_draft(*ret_inode);
        quotas_note_nameless(caller->client->quotas, ret_attr->ino);
    }
    if (inherited != 0) {
        inode_end_creation(caller->client->inodes, inherited);
    }
    call_step_set(STEP_NONE);
    return rc;
}

static int create_entry(const struct fs_caller *caller,
                        Gabion__Create *body,
                        const char *name,
                        struct fs_entry *ret_entry)
{
    Gabion__Attr attr;
    struct inode *inode;
    int rc = fs_create_inode(caller, body, name, &inode, &attr);

    if (rc == 0) {
        fs_fill_entry(caller->client, inode, &attr, 0, ret_entry);
        inode_lookup_add(inode);
        put_new(inode, body->mode);
    }
    return rc;
}

int fs_mknod(const struct fs_caller *caller,
             uint64_t parent,
             const char *name,
             mode_t mode,
             dev_t rdev,
             struct fs_entry *ret_entry)
{
    Gabion__Create body = GABION__CREATE__INIT;

    if (fs_confined_applies(caller->client) && root_only_node(mode, rdev)) {
        return -EPERM;
    }
    body.parent = parent;
    body.mode = mode;
    body.rdev = rdev;
    return create_entry(caller, &body, name, ret_entry);
}

int fs_mkdir(const struct fs_caller *caller,
             uint64_t parent,
             const char *name,
             mode_t mode,
             struct fs_entry *ret_entry)
{
    return fs_mknod(caller, parent, name, S_IFDIR | (mode & 07777u), 0,
                    ret_entry);
}

int fs_symlink(const struct fs_caller *caller,
               uint64_t parent,
               const char *name,
               const char *target,
               struct fs_entry *ret_entry)
{
    Gabion__Create body = GABION__CREATE__INIT;

    body.parent = parent;
    body.mode = S_IFLNK | 0777u;
    body.target = wire_text(target);
    return create_entry(caller, &body, name, ret_entry);
}

int fs_readlink(struct client *client,
                uint64_t ino,
                char ret_target[PATH_MAX + 1])
{
    int rc = meta_client_read_link(client->meta, 0, ino, ret_target);
    struct inode *inode = rc == 0 ? inode_find(client->inodes, ino) : nullptr;

    if (inode != nullptr) {
        (void)atime_writer_record(client->atimes, inode);
        inode_put(inode);
    }
    return rc;
}

/* ----------------------------------------------------------------- linking */

static int submit_link(struct client *client,
                       Gabion__Op *op,
                       struct inode *inode,
                       Gabion__Attr *ret_attr)
{
    const Gabion__Link *body = op->link;
    int rc = leases_expose(client->leases, body->ino, body->parent);

    assert(body->ino == inode_number(inode));
    assert(ino_realm(body->ino) == ino_realm(body->parent));
    if (rc == 0) {
        rc = fs_commit_deferred_attr(inode);
    }
    return rc != 0
               ? rc
               : submit_name(client, op, body->parent,
                             (const char *)body->name.data, inode, ret_attr);
}

static int link_named(struct client *client,
                      Gabion__Op *op,
                      struct inode *inode,
                      Gabion__Attr *ret_attr)
{
    int rc = leases_prepare(client->leases, op->link->parent,
                            (const char *)op->link->name.data);

    if (rc == 0) {
        (void)leases_acquire_inode(client->leases, op->link->ino);
        rc = leases_apply(client->leases, *op, ret_attr);
    }
    return rc == -ERR_NEEDS_SHARD ? submit_link(client, op, inode, ret_attr)
                                  : rc;
}

/* A draft that the shard already has would be freed during a long outage, so
 * its name cannot be promised (W1). */
static bool may_defer_link(struct client *client, const Gabion__Link *body)
{
    return leases_can_check_version(
               client->leases, (const uint64_t[]){ body->parent, body->ino },
               2) &&
           session_last_deferred_on(client->session, body->ino, UINT64_MAX) !=
               0;
}

/* The shard's totals take the file over from this client's reports. Its room
 * stays reserved in between. */
static void note_first_name(struct client *client,
                            const Gabion__Link *body,
                            struct inode *inode)
{
    struct quota_charge kept = { 0 };
    int rc = quotas_keep_if_open(client->quotas, body->ino, &kept);

    (void)rc; /* the name exists, so the call has succeeded */
    quota_charge_end(&kept);
    quotas_note_move(client->quotas, body->ino);
    inode_name_set(inode, body->parent, (const char *)body->name.data);
}

static int save_draft(struct client *client, uint64_t ino, struct file *file)
{
    int rc = leases_flush_inode(client->leases, ino);

    return rc != 0 ? rc : file_fsync(file);
}

/* The name must never appear without the data, as in a rename over a file. The
 * shard refuses a file that has lost its names. */
static int link_draft(struct client *client,
                      Gabion__Op *op,
                      struct inode *inode,
                      Gabion__Attr *ret_attr)
{
    Gabion__Link *body = op->link;
    bool defers = inode_end_draft(inode);
    uint64_t version = 0;
    struct file *file;
    int rc = inode_open(inode, &file);

    if (rc != 0) {
        return rc;
    }
    op->feed_flags = file_is_unfinished(file) ? RECORD_IS_OPEN : 0;
    rc = leases_prepare(client->leases, body->parent,
                        (const char *)body->name.data);
    defers = defers && rc == 0 && may_defer_link(client, body);
    if (!defers && (rc == 0 || rc == -ERR_NEEDS_SHARD)) {
        rc = save_draft(client, body->ino, file);
    } else if (rc == 0) {
        rc = file_prepare_name(file, false, &version);
    }
    body->draft_version = version != 0 ? version : 1;
    if (rc == 0) {
        rc = defers && may_defer_link(client, body)
                 ? leases_apply(client->leases, *op, ret_attr)
                 : -ERR_NEEDS_SHARD;
    }
    if (rc == -ERR_NEEDS_SHARD) {
        /* A link across shards that is not deferred checks no version. */
        rc = defers ? save_draft(client, body->ino, file) : 0;
        rc = rc != 0 ? rc : submit_link(client, op, inode, ret_attr);
    }
    if (rc == 0) {
        note_first_name(client, body, inode);
    }
    inode_close(inode);
    return rc == -EUCLEAN ? -EIO : rc;
}

static int add_link(struct client *client,
                    uint64_t ino,
                    uint64_t parent,
                    const char *name,
                    struct fs_entry *ret_entry)
{
    Gabion__Link body = GABION__LINK__INIT;
    Gabion__Op op = session_op(&body.base);
    Gabion__Attr attr = GABION__ATTR__INIT;
    struct quota_arrival arrival = { 0 };
    struct inode *inode;
    int rc = fs_check_name(name);

    if (rc == 0 && ino_realm(ino) != ino_realm(parent)) {
        rc = -EXDEV;
    }
    if (rc == 0) {
        rc = fs_confined_check(client, ino);
    }
    if (rc == 0) {
        rc = fs_encryption_check_link(client, ino, parent, &op.entered_policy);
    }
    if (rc == 0) {
        rc = fs_charge_link(client, ino, parent, &arrival);
    }
    if (rc == 0) {
        rc = inode_get(client->inodes, ino, &inode);
    }
    if (rc != 0) {
        fs_end_arrival(client, &arrival, rc);
        return rc;
    }
    layout_cache_prepare_rename(client->file_meta.ahead, ino);
    body.ino = ino;
    body.parent = parent;
    body.name = wire_text(name);
    /* After a crash, the number of links is unknown. */
    rc = inode_info(inode).n_links == 0 ? fs_attr_get(client, inode, &attr) : 0;
    if (rc == 0) {
        rc = attr.nlink == 0 && S_ISREG(attr.mode)
                 ? link_draft(client, &op, inode, &attr)
                 : link_named(client, &op, inode, &attr);
    }
    fs_end_arrival(client, &arrival, rc);
    if (rc == 0) {
        fs_fill_entry(client, inode, &attr, 0, ret_entry);
        inode_lookup_add(inode);
    }
    inode_put(inode);
    return rc;
}

int fs_link(struct client *client,
            uint64_t ino,
            uint64_t parent,
            const char *name,
            struct fs_entry *ret_entry)
{
    int rc = call_step_begin(client->session, STEP_LINK);
    struct inode *inode;
    Gabion__Attr attr;

    if (rc == 0) {
        announcer_before_name_change(&client->announcer, ino);
        rc = add_link(client, ino, parent, name, ret_entry);
    } else if (rc == STEP_WAS_DONE) {
        rc = find_named(client, ino, 0, &inode, &attr);
        if (rc == 0) {
            fs_fill_entry(client, inode, &attr, 0, ret_entry);
            inode_lookup_add(inode);
            inode_put(inode);
        }
    }
    return call_step_end(rc);
}

/* ---------------------------------------------------------------- removing */

/* Remove under leases, taking them first if that is likely to pay off.
 * Errors: those of leases_apply() */
static int remove_locally(struct client *client,
                          Gabion__Op op,
                          const char *name)
{
    uint64_t parent = op.unlink->parent;
    bool is_directory = op.unlink->directory;
    struct leases *leases = client->leases;
    uint64_t ino;
    int rc;

    if (is_directory) {
        leases_note_rmdir(leases);
    }
    rc = leases_prepare(leases, parent, name);
    if (rc != 0) {
        return rc;
    }
    leases_prepare_inode(leases, name_cache_hint(client->names, parent, name),
                         parent, parent);
    rc = leases_apply(leases, op, nullptr);
    if (rc == -ERR_NEEDS_SHARD && is_directory &&
        leases_find(leases, parent, name, &ino) == 0 &&
        leases_acquire_early(leases, ino)) {
        rc = leases_apply(leases, op, nullptr);
    }
    return rc;
}

/* If the file has lost its last name, stop retrying data that could not be
 * stored. `attr` may be NULL. */
static void discard_failed(struct client *client, const Gabion__Attr *attr)
{
    struct file *file = attr != nullptr && attr->nlink == 0
                            ? file_find(client->files, attr->ino)
                            : nullptr;

    if (file == nullptr) {
        return;
    }
    if (file_has_failed(file) &&
        !inode_discard_on_forget(client->inodes, attr->ino)) {
        file_store_discard(client->files, attr->ino);
    }
    file_put(file);
}

static int remove_name(struct client *client,
                       pid_t pid,
                       uint64_t parent,
                       const char *name,
                       bool is_directory)
{
    Gabion__Unlink body = GABION__UNLINK__INIT;
    Gabion__Op op = session_op(&body.base);
    struct fs_submission submission = {
        .op = &op,
        .effects[0] = { .parent = parent, .name = name, .is_victim = true }
    };
    struct fs_effect *removal = &submission.effects[0];
    int rc = fs_check_name(name);

    body.parent = parent;
    body.name = wire_text(name);
    body.directory = is_directory;
    if (session_has_trash(client->session)) {
        body.series_ns =
            removal_series_extend(&client->removals, pid, clock_real_ns());
    }
    if (!is_directory) {
        rename_guard_note_removal(client->renames, parent, name);
    }
    if (rc == 0) {
        rc = file_locks_is_fenced(client->locks, &op)
                 ? -EIO
                 : remove_locally(client, op, name);
    }
    if (rc != -ERR_NEEDS_SHARD) {
        return rc;
    }
    rc = is_directory ? leases_flush(client->leases)
                      : leases_flush_to_destroy(
                            client->leases,
                            name_cache_hint(client->names, parent, name));
    if (rc != 0) {
        return rc;
    }
    removal->ino = name_cache_hint(client->names, parent, name);
    op.held_open = true; /* the front end may have a reference */
    rc = fs_submit(client, &submission);
    if (rc == 0) {
        fs_note_name(client, parent, name, nullptr, &removal->directory, true);
        discard_failed(client,
                       session_result_attr(&submission.result, removal->ino));
        session_result_clear(&submission.result);
        leases_note_change(client->leases, parent);
    }
    return rc;
}

int fs_remove(struct client *client,
              pid_t pid,
              uint64_t parent,
              const char *name,
              bool is_directory)
{
    uint64_t ino = name_cache_hint(client->names, parent, name);
    struct quota_charge kept = { 0 };
    int rc = call_step_begin(client->session, STEP_UNLINK);

    if (rc == 0) {
        announcer_before_name_change(&client->announcer, ino);
        rc = quotas_keep_if_open(client->quotas, ino, &kept);
    }
    rc = call_step_end(
        rc != 0 ? rc : remove_name(client, pid, parent, name, is_directory));
    if (rc == 0) {
        inode_name_drop(client->inodes, parent, name);
    }
    quotas_note_nameless(client->quotas, ino);
    quota_charge_end(&kept);
    return rc;
}

int fs_unlink(struct client *client, uint64_t parent, const char *name)
{
    return fs_remove(client, 0, parent, name, false);
}

int fs_rmdir(struct client *client, uint64_t parent, const char *name)
{
    return fs_remove(client, 0, parent, name, true);
}
