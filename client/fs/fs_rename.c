/* Renaming.
 *
 * Applications write a new file and rename it over the old one without
 * fsync(2). After a crash the name must lead to the old data or to the new
 * data, never to a file without its data. So the data of a file that replaces
 * another is made durable first. A rename to an unused name need not wait for
 * that. Unless the cache shows that the new name exists, the rename is first
 * tried with RENAME_NOREPLACE.
 *
 * Under leases, the commit of a small new file, with its bytes,
 * is deferred with the rename. A larger file that its close has promised stays
 * pending, and the deferred rename *awaits* its commit, so many such files
 * share one sync. Either way the shard refuses the rename unless the file has
 * the data version that the commit gives it. */
#include <assert.h>
#include <inttypes.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/property_table.h"
#include "common/clock.h"
#include "common/mix64.h"
#include "proto/wire.h"

#include "client/api/fs_whole.h"
#include "client/fs/fs_encryption.h"
#include "client/fs/fs_impl.h"
#include "client/inode/layout_cache.h"
#include "client/quota/quotas.h"

PROPERTY_ASSERT(VOLUME, RENAME, CONFINE);

static_assert(RENAME_NOREPLACE == 1 && RENAME_EXCHANGE == 2,
              "metadata.proto's Rename.flags has the bits of renameat2(2)");

/* The position of the replaced inode in the result of a Rename. */
constexpr unsigned RESULT_VICTIM = 3;

struct rename {
    uint32_t thread; /* that makes the call; 0: unknown */
    uint64_t parent;
    const char *name; /* borrowed */
    uint64_t new_parent;
    const char *new_name; /* borrowed */
    bool has_alias;       /* as in fs_caller.renames_in_alias */
    uint64_t source;      /* cached inode of the name; 0: unknown */
    uint64_t target;      /* cached inode of the new name; 0: none or unknown */
    bool is_regular;      /* the source; set by find_source() */
    uint32_t entered_policy; /* as in Op */
};

static Gabion__Rename encode(const struct rename *rename)
{
    Gabion__Rename body = GABION__RENAME__INIT;

    body.parent = rename->parent;
    body.name = wire_text(rename->name);
    body.new_parent = rename->new_parent;
    body.new_name = wire_text(rename->new_name);
    return body;
}

static void resolve_cached(struct client *client, struct rename *rename)
{
    rename->source =
        name_cache_hint(client->names, rename->parent, rename->name);
    rename->target =
        name_cache_hint(client->names, rename->new_parent, rename->new_name);
}

/* Attributes from the result; NULL if it has none, as for a directory that
 * other clients are changing too. */
static const Gabion__Attr *result_attr(const Gabion__OpResult *result,
                                       size_t index)
{
    return index < result->n_attr && result->attr[index]->ino != 0
               ? result->attr[index]
               : nullptr;
}

static void cache_result(struct client *client,
                         const struct rename *rename,
                         uint32_t flags,
                         const struct fs_submission *submission)
{
    const struct fs_effect *effects = submission->effects;
    const Gabion__OpResult *result = submission->result.op;
    bool is_within = rename->new_parent == rename->parent;
    const Gabion__Attr *moved = result_attr(result, 0);
    const Gabion__Attr *other = result_attr(result, RESULT_VICTIM);

    /* Without a victim, both names may be of one inode, and both remain. */
    if (moved == nullptr || (flags != RENAME_NOREPLACE && other == nullptr)) {
        fs_invalidate_names(client, submission, 0);
        return;
    }
    other = flags == RENAME_EXCHANGE ? other : nullptr;
    fs_note_name(client, rename->new_parent, rename->new_name, moved,
                 &effects[1].directory, !is_within);
    fs_note_name(client, rename->parent, rename->name, other,
                 &effects[is_within ? 1 : 0].directory, true);
}

/* Commit the data that the rename makes visible to other clients, and all
 * earlier local changes. */
static int flush_before(struct client *client,
                        const struct rename *rename,
                        uint32_t flags)
{
    int rc = leases_expose(client->leases, rename->source, rename->new_parent);

    if (rc == 0 && flags == RENAME_EXCHANGE) {
        rc = leases_expose(client->leases, rename->target, rename->parent);
    }
    if (rc != 0) {
        return rc;
    }
    return flags == 0 ? leases_flush_to_destroy(client->leases, rename->target)
                      : leases_flush(client->leases);
}

static int submit_rename(struct client *client,
                         const struct rename *rename,
                         uint32_t flags)
{
    Gabion__Rename body = encode(rename);
    Gabion__Op op = session_op(&body.base);
    struct fs_submission submission = {
        .op = &op,
        .effects = { { .parent = rename->parent,
                       .name = rename->name,
                       .ino = rename->source },
                     { .parent = rename->new_parent,
                       .name = rename->new_name,
                       .ino = rename->target,
                       .is_victim = flags != RENAME_EXCHANGE } },
    };
    int rc;

    assert(flags <= RENAME_EXCHANGE);
    assert(ino_realm(rename->parent) == ino_realm(rename->new_parent));
    body.flags = flags;
    op.entered_policy = rename->entered_policy;
    rc = flush_before(client, rename, flags);
    if (rc != 0) {
        return rc;
    }
    inode_move_name(client->inodes, rename->source, rename->parent,
                    rename->new_parent);
    if (flags == RENAME_EXCHANGE) {
        inode_move_name(client->inodes, rename->target, rename->new_parent,
                        rename->parent);
    }
    op.held_open = true; /* the front end may have a reference */
    rc = fs_submit(client, &submission);
    if (rc == 0) {
        cache_result(client, rename, flags, &submission);
    }
    session_result_clear(&submission.result);
    return rc;
}

/* Make the data of the renamed file durable, with file_prepare_name() if
 * `ret_version` is not NULL. */
static int sync_source(struct client *client,
                       uint64_t ino,
                       uint64_t *ret_version)
{
    struct inode *inode = nullptr;
    struct file *file;
    /* An earlier rename may have deferred its commit. */
    int rc =
        ret_version == nullptr ? leases_flush_inode(client->leases, ino) : 0;

    if (rc == 0) {
        rc = inode_hold(client->inodes, ino, &file, &inode);
    }
    if (rc == 0) {
        Gabion__Attr attr;

        (void)fs_attr_cached(inode, &attr); /* passes on the data version */
        rc = ret_version != nullptr ? file_prepare_name(file, true, ret_version)
                                    : file_fsync(file);
        file_compact(file, true);
        inode_close(inode);
    }
    return rc;
}

/* Find the old name's inode and its type, in the cache or at the shard. */
static int find_source(struct client *client, struct rename *rename)
{
    Gabion__Attr attr;
    uint32_t mode = inode_info_of(client->inodes, rename->source).mode;

    if (mode == 0) {
        int rc = meta_client_lookup(client->meta, rename->parent, rename->name,
                                    &attr);

        if (rc != 0) {
            return rc;
        }
        rename->source = attr.ino;
        mode = attr.mode;
    }
    rename->is_regular = S_ISREG(mode);
    return 0;
}

static int rename_and_replace(struct client *client, struct rename *rename)
{
    int rc = find_source(client, rename);

    if (rc != 0) {
        return rc;
    }
    if (rename->target == 0) {
        rc = submit_rename(client, rename, RENAME_NOREPLACE);
        if (rc != -EEXIST) {
            return rc;
        }
        rc = 0;
    }
    if (rename->is_regular) {
        rc = sync_source(client, rename->source, nullptr);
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
        rc = find_source(client, both[i]);
        if (rc == 0 && both[i]->is_regular) {
            rc = sync_source(client, both[i]->source, nullptr);
        }
    }
    rename->target = back.source;
    return rc != 0 ? rc : submit_rename(client, rename, RENAME_EXCHANGE);
}

/* Unless the shards check the data version, the file's commit is not deferred.
 * Errors: as leases_apply() and file_prepare_name() */
static int prepare_replace(struct client *client,
                           struct rename *rename,
                           Gabion__Rename *body)
{
    int rc = leases_can_rename(client->leases, body)
                 ? find_source(client, rename)
                 : -ERR_NEEDS_SHARD;

    assert(rename->target != 0);
    if (rc == 0 && rename->is_regular) {
        const uint64_t inos[] = { rename->parent, rename->new_parent,
                                  rename->source, rename->target };

        rc = sync_source(client, body->ino,
                         leases_can_check_version(client->leases, inos,
                                                  sizeof inos / sizeof *inos)
                             ? &body->data_version
                             : nullptr);
    }
    return rc;
}

/* The moved inode if it is outside the new directory's shard; otherwise the old
 * directory. Either may make the rename cross shards. */
static uint64_t find_origin(const struct client *client,
                            const struct rename *rename)
{
    return meta_client_shard(client->meta, rename->source) !=
                   meta_client_shard(client->meta, rename->new_parent)
               ? rename->source
               : rename->parent;
}

/* Rename under leases, taking them first if that is likely to pay off.
 * Errors: -ERR_NEEDS_SHARD the shard must do it; those of rename(2) */
static int rename_locally(struct client *client,
                          struct rename *rename,
                          unsigned flags)
{
    struct leases *leases = client->leases;
    Gabion__Rename body = encode(rename);
    Gabion__Op op = session_op(&body.base);
    int rc = leases_prepare(leases, rename->parent, rename->name);

    assert(flags == 0 || flags == RENAME_NOREPLACE);
    if (rc == 0) {
        rc = leases_prepare(leases, rename->new_parent, rename->new_name);
    }
    if (rc != 0) {
        return rc;
    }
    resolve_cached(client, rename);
    leases_prepare_inode(leases, rename->source, rename->parent,
                         rename->new_parent);
    leases_prepare_inode(leases, rename->target, rename->new_parent,
                         find_origin(client, rename));
    inode_move_name(client->inodes, rename->source, rename->parent,
                    rename->new_parent);
    if (flags == 0 && rename->target != 0) {
        body.ino = rename->source;
        rc = prepare_replace(client, rename, &body);
    }
    op.entered_policy = rename->entered_policy;
    return rc != 0 ? rc : leases_apply(leases, op, nullptr);
}

static int rename_at_shard(struct client *client,
                           struct rename *rename,
                           unsigned flags)
{
    int rc;

    resolve_cached(client, rename);
    if (flags == RENAME_EXCHANGE) {
        return exchange(client, rename);
    }
    rc = flags == 0 ? rename_and_replace(client, rename)
                    : submit_rename(client, rename, flags);
    if (rc == 0) {
        leases_note_change(client->leases, rename->parent);
    }
    if (rc == 0 && rename->new_parent != rename->parent) {
        leases_note_change(client->leases, rename->new_parent);
    }
    return rc;
}

static int rename_within_quotas(struct client *client,
                                struct rename *rename,
                                unsigned flags)
{
    struct quota_arrival there = { 0 };
    struct quota_arrival back = { 0 };
    struct quota_charge kept = { 0 };
    int rc = fs_charge_rename(client, rename->parent, rename->name,
                              rename->new_parent, &there);

    if (rc == 0 && flags == RENAME_EXCHANGE) {
        rc = fs_charge_rename(client, rename->new_parent, rename->new_name,
                              rename->parent, &back);
    }
    if (rc == 0 && flags == 0) {
        rc = quotas_keep_if_open(client->quotas,
                                 name_cache_hint(client->names,
                                                 rename->new_parent,
                                                 rename->new_name),
                                 &kept);
    }
    if (rc == 0) {
        rc = flags != RENAME_EXCHANGE ? rename_locally(client, rename, flags)
                                      : -ERR_NEEDS_SHARD;
    }
    if (rc == -ERR_NEEDS_SHARD) {
        rc = rename_at_shard(client, rename, flags);
    }
    quotas_note_move(client->quotas, rename->source);
    quotas_note_move(client->quotas, rename->target);
    fs_end_arrival(client, &there, rc);
    fs_end_arrival(client, &back, rc);
    quotas_note_nameless(client->quotas, rename->target);
    quota_charge_end(&kept);
    return rc;
}

/* The kernel has yet to move a directory from an alias to the real parent. */
static void move_entry(struct client *client,
                       const struct rename *rename,
                       uint64_t ino,
                       struct fs_name to)
{
    inode_name_move(client->inodes, ino, to.parent, to.name);
    if (rename->has_alias && S_ISDIR(inode_info_of(client->inodes, ino).mode)) {
        inode_name_set_moving(client->inodes, ino, true);
    }
}

/* Record the names that the kernel has for the inodes after the rename. */
static void move_entries(struct client *client,
                         const struct rename *rename,
                         unsigned flags)
{
    uint64_t ino =
        rename_guard_find_moved(client->renames, rename->thread, rename->parent,
                                rename->name, rename->source);

    if (flags == RENAME_EXCHANGE) {
        uint64_t other = rename_guard_find_moved(
            client->renames, rename->thread, rename->new_parent,
            rename->new_name, rename->target);

        /* After an exchange by another mount, the kernel may have had either
         * inode under either name. */
        if (ino != rename->source || other != rename->target) {
            inode_name_set_moving(client->inodes, rename->source, true);
            inode_name_set_moving(client->inodes, rename->target, true);
        }
        move_entry(client, rename, other,
                   (struct fs_name){ rename->parent, rename->name });
    }
    move_entry(client, rename, ino,
               (struct fs_name){ rename->new_parent, rename->new_name });
}

static int move_name(struct client *client,
                     struct rename *rename,
                     unsigned flags)
{
    int rc = fs_check_name(rename->name);

    if (rc == 0) {
        rc = fs_check_name(rename->new_name);
    }
    if (rc != 0) {
        return rc;
    }
    if (flags > RENAME_EXCHANGE) {
        return -EINVAL;
    }
    if (ino_realm(rename->parent) != ino_realm(rename->new_parent)) {
        return -EXDEV; /* applications copy, as between filesystems */
    }
    rc = fs_encryption_check_rename(
        client, (struct fs_name){ rename->parent, rename->name },
        rename->new_parent, &rename->entered_policy);
    if (rc == 0 && flags == RENAME_EXCHANGE) {
        uint32_t other; /* the coordinator finds it out */

        rc = fs_encryption_check_rename(
            client, (struct fs_name){ rename->new_parent, rename->new_name },
            rename->parent, &other);
    }
    if (rc != 0) {
        return rc;
    }
    resolve_cached(client, rename);
    announcer_before_name_change(&client->announcer, rename->source);
    announcer_before_name_change(&client->announcer, rename->target);
    layout_cache_prepare_rename(client->file_meta.ahead, rename->source);
    rc = rename_within_quotas(client, rename, flags);
    if (rc == 0) {
        move_entries(client, rename, flags);
    }
    rename_guard_note_removal(client->renames, rename->parent, rename->name);
    rename_guard_note_removal(client->renames, rename->new_parent,
                              rename->new_name);
    return rc;
}

static int move_once(struct client *client,
                     struct rename *rename,
                     unsigned flags,
                     enum call_step step)
{
    int rc = call_step_begin(client->session, step);

    if (rc == STEP_WAS_DONE && flags != RENAME_EXCHANGE) {
        inode_name_move(
            client->inodes,
            inode_name_find(client->inodes, rename->parent, rename->name),
            rename->new_parent, rename->new_name);
    }
    rc = call_step_end(rc != 0 ? rc : move_name(client, rename, flags));
    if (rc == 0 && rename->parent != rename->new_parent) {
        uint64_t hash = inode_name_hash(rename->parent, rename->name);

        inode_name_doubt_inherited(
            client->inodes, hash,
            flags == RENAME_EXCHANGE
                ? inode_name_hash(rename->new_parent, rename->new_name)
                : hash);
    }
    return rc;
}

/* overlayfs requests RENAME_WHITEOUT when it moves a name that its lower layers
 * have too. The old name must then refer to a *whiteout*, a device 0:0 that
 * hides theirs. Shards have no such op, so the whiteout is created under a
 * temporary name first; a lack of space then shows before anything has moved.
 * If the client dies between the two renames, or the second fails, the file has
 * its new name, the lower layers' file is visible at the old one, and the
 * whiteout keeps its temporary name. */
static int rename_with_whiteout(const struct fs_caller *caller,
                                struct rename *rename,
                                unsigned flags)
{
    struct client *client = caller->client;
    char name[sizeof ".whiteout-" + 16];
    struct rename cover = { .parent = rename->parent,
                            .name = name,
                            .new_parent = rename->parent,
                            .new_name = rename->name };
    Gabion__Create whiteout = GABION__CREATE__INIT;
    Gabion__Attr attr;
    struct inode *inode;
    int rc;

    /* A repeated call must choose the same name. */
    (void)snprintf(name, sizeof name, ".whiteout-%016" PRIx64,
                   call_id() != 0 ? mix64(client->report.message.id) + call_id()
                                  : (uint64_t)clock_real_ns());
    whiteout.parent = rename->parent;
    whiteout.mode = S_IFCHR;
    rc = fs_create_inode(caller, &whiteout, name, &inode, &attr);
    if (rc != 0) {
        return rc;
    }
    inode_put(inode);
    rc = move_once(client, rename, flags, STEP_RENAME);
    if (rc != 0) {
        int cleanup_rc = fs_unlink(client, rename->parent, name);

        (void)cleanup_rc; /* the first error is the one to report */
        return rc;
    }
    return move_once(client, &cover, 0, STEP_COVER);
}

int fs_rename(const struct fs_caller *caller,
              uint64_t parent,
              const char *name,
              uint64_t new_parent,
              const char *new_name,
              unsigned flags)
{
    struct rename rename = { .thread = (uint32_t)caller->pid,
                             .parent = parent,
                             .name = name,
                             .new_parent = new_parent,
                             .new_name = new_name,
                             .has_alias = caller->renames_in_alias };
    unsigned others = flags & ~(unsigned)RENAME_WHITEOUT;

    removal_series_end(&caller->client->removals, caller->pid);
    return flags != others
               ? rename_with_whiteout(caller, &rename, others)
               : move_once(caller->client, &rename, flags, STEP_RENAME);
}
