/* Removing names, creating directories, and changing annotations and policies.
 */
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "proto/wire.h"

#include "client/name/inspect_cache.h"
#include "client/whole/whole_impl.h"

Gabion__Condition whole_encode_condition(struct fs_condition condition)
{
    Gabion__Condition encoded = GABION__CONDITION__INIT;

    if (condition.kind == FS_IF_ABSENT) {
        encoded.kind = GABION__CONDITION_KIND__CONDITION_ABSENT;
    } else if (condition.kind == FS_IF_CONTENT) {
        encoded.kind = GABION__CONDITION_KIND__CONDITION_INODE;
        encoded.ino = condition.ino;
        encoded.content_version = condition.content_version;
    }
    return encoded;
}

/* ---------------------------------------------------------------- removing */

/* Errors: those of fs_check_name() */
static int encode_removal(struct fs_name name,
                          Gabion__Remove *ret_body,
                          Gabion__Op *op)
{
    gabion__remove__init(ret_body);
    ret_body->parent = name.parent;
    ret_body->name = wire_text(name.name);
    *op = session_op(&ret_body->base);
    op->held_open = true; /* a reader may need the file */
    return fs_check_name(name.name);
}

int fs_whole_remove(struct client *client,
                    struct fs_name name,
                    struct fs_condition condition,
                    bool *ret_has_siblings)
{
    Gabion__Condition encoded = whole_encode_condition(condition);
    Gabion__Op op;
    Gabion__Remove body;
    Gabion__Attr parent = { .ino = name.parent };
    int rc = encode_removal(name, &body, &op);

    if (rc != 0) {
        return rc;
    }
    body.condition = &encoded;
    rc = whole_submit(client, on_name(name, 0), &op, &parent);
    if (ret_has_siblings != nullptr && parent.size > 0) {
        *ret_has_siblings = true;
    }
    return rc;
}

/* One message of Remove ops. */
struct removals {
    struct whole_batch batch;
    Gabion__Remove bodies[WHOLE_BATCH_MAX];
};

/* The effect of a batch has only its first name. */
static int submit_removals(struct client *client,
                           uint64_t parent,
                           const char *const *names,
                           struct whole_batch *batch)
{
    size_t n_names = batch->n_ops;
    int rc;

    for (size_t i = 0; i < n_names; i++) {
        inspect_cache_begin_change(client->inspected, parent, names[i]);
    }
    rc = whole_batch_submit(
        client, on_name((struct fs_name){ parent, names[0] }, 0), batch);
    for (size_t i = 0; i < n_names; i++) {
        inspect_cache_end_change(client->inspected, parent, names[i]);
    }
    return rc;
}

/* Remove the first of the names; `batch.n_ops` is then their number. */
static int remove_some(struct client *client,
                       uint64_t parent,
                       const char *const *names,
                       size_t n_names,
                       struct removals *removals)
{
    struct whole_batch *batch = &removals->batch;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < n_names && i < WHOLE_BATCH_MAX; i++) {
        rc = encode_removal((struct fs_name){ parent, names[i] },
                            &removals->bodies[i], whole_batch_add(batch));
    }
    if (rc == 0) {
        rc = submit_removals(client, parent, names, batch);
    }
    for (size_t i = 0; rc == 0 && i < batch->n_ops; i++) {
        int error = whole_batch_result(batch, i)->error;

        rc = error == ENOENT ? 0 : -error;
    }
    return rc;
}

int fs_whole_remove_all(struct client *client,
                        uint64_t parent,
                        const char *const *names,
                        size_t n_names)
{
    struct removals *removals = calloc(1, sizeof *removals);
    int rc = removals != nullptr ? 0 : -ENOMEM;

    for (size_t done = 0; rc == 0 && done < n_names;) {
        rc =
            remove_some(client, parent, names + done, n_names - done, removals);
        done += removals->batch.n_ops;
        whole_batch_clear(&removals->batch);
    }
    free(removals);
    return rc;
}

/* ------------------------------------------------------------- directories */

/* `expected` is NULL if only the number matters. */
static int remove_directory(struct client *client,
                            struct fs_name name,
                            uint64_t ino,
                            const struct fs_info *expected)
{
    Gabion__Condition condition = whole_encode_condition(
        (struct fs_condition){ .kind = FS_IF_CONTENT, .ino = ino });
    Gabion__Op op;
    Gabion__Remove body;
    int rc = encode_removal(name, &body, &op);

    if (expected != nullptr) {
        condition.attr_version_below = expected->attr_version + 1;
        condition.checks_annotation = true;
        condition.annotation =
            wire_bytes(expected->annotation.data, expected->annotation.size);
    }
    op.held_open = false;
    body.directory = true;
    body.condition = &condition;
    return rc != 0 ? rc
                   : whole_submit(client, on_name(name, ino), &op, nullptr);
}

/* The op always specifies the inode, so that the cache is invalidated for the
 * directory that is in fact removed. */
int fs_whole_rmdir(struct client *client,
                   struct fs_name name,
                   const struct fs_info *expected)
{
    int rc;

    if (expected != nullptr) {
        return remove_directory(client, name, expected->ino, expected);
    }
    do {
        struct fs_info found;

        rc = fs_whole_lookup(client, name, &found);
        if (rc == 0) {
            rc = remove_directory(client, name, found.ino, nullptr);
        }
        fs_info_clear(&found);
    } while (rc == FS_CONDITION_FAILED);
    return rc;
}

/* The directory's depth in the filesystem; above DIR_SLOT_DEPTH_MAX if it is
 * greater than that, or unknown. */
static unsigned depth_of(struct client *client, uint64_t ino)
{
    Gabion__Attr attr = { .parent = ino };
    unsigned depth = client->root_depth;

    for (; attr.parent != client->root && depth <= DIR_SLOT_DEPTH_MAX;
         depth++) {
        if (whole_directory_attr(client, attr.parent, &attr) != 0) {
            return DIR_SLOT_DEPTH_MAX + 1;
        }
    }
    return depth;
}

/* The slot that a mount would choose. */
static unsigned default_slot(struct client *client, struct fs_name name)
{
    const struct dir_slot_tree tree = {
        .inodes = client->inodes,
        .top = name.parent,
        .top_depth = depth_of(client, name.parent),
        .n_shards = meta_client_n_shards(client->meta),
    };

    return dir_slot(&tree, name.parent, name.name);
}

unsigned fs_whole_choose_slot(struct client *client,
                              uint64_t parent,
                              enum fs_spread spread,
                              uint64_t turn)
{
    uint32_t shard = meta_client_shard(client->meta, parent);

    if (spread != FS_SPREAD_NEVER) {
        shard = dir_placement_rotate(&client->placement, shard,
                                     spread == FS_SPREAD_IF_LARGE, turn);
    }
    return dir_placement_find_slot(client->meta, shard, turn, ino_slot(parent));
}

int fs_whole_mkdir(struct client *client,
                   struct fs_name name,
                   const struct fs_properties *properties,
                   const struct fs_placement *placement,
                   struct fs_info *ret_info)
{
    Gabion__DirectoryPresets presets = GABION__DIRECTORY_PRESETS__INIT;
    Gabion__Create body = GABION__CREATE__INIT;
    Gabion__Op op = session_op(&body.base);
    unsigned slot = 0;
    int rc = properties->annotation.size > FS_ANNOTATION_MAX
                 ? -E2BIG
                 : fs_check_name(name.name);

    if (ret_info != nullptr) {
        memset(ret_info, 0, sizeof *ret_info);
    }
    if (rc == 0 && placement != nullptr) {
        presets.sets_policy = true;
        presets.policy = placement->policy;
        slot = placement->slot;
        rc = slot < METADATA_SLOTS ? 0 : -EINVAL;
    } else if (rc == 0) {
        slot = default_slot(client, name);
    }
    if (rc == 0) {
        rc = whole_new_ino(client, name.parent, slot, &body.ino);
    }
    presets.annotation =
        wire_bytes(properties->annotation.data, properties->annotation.size);
    body.parent = name.parent;
    body.name = wire_text(name.name);
    body.mode = S_IFDIR | (properties->mode & ALLPERMS);
    body.uid = properties->uid;
    body.gid = properties->gid;
    body.exclusive = true;
    body.presets = &presets;
    return rc != 0
               ? rc
               : whole_submit_creation(client, name, &op, body.ino, ret_info);
}

/* ------------------------------------------------------------- annotations */

int fs_whole_annotate(struct client *client,
                      uint64_t ino,
                      const struct fs_annotate *change)
{
    const struct fs_properties *properties = &change->properties;
    Gabion__Annotate body = GABION__ANNOTATE__INIT;
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    Gabion__Op op = session_op(&body.base);

    if (properties->annotation.size > FS_ANNOTATION_MAX ||
        change->expected.size > FS_ANNOTATION_MAX) {
        return -E2BIG;
    }
    set.ino = ino;
    set.valid = change->valid & (FS_SET_MODE | FS_SET_UID | FS_SET_GID);
    set.mode = properties->mode & ALLPERMS;
    set.uid = properties->uid;
    set.gid = properties->gid;
    body.ino = ino;
    body.expected = wire_bytes(change->expected.data, change->expected.size);
    body.annotation =
        wire_bytes(properties->annotation.data, properties->annotation.size);
    body.set = set.valid != 0 ? &set : nullptr;
    body.keeps_ctime = change->keeps_ctime;
    return whole_submit(client, on_inode(ino), &op, nullptr);
}

/* The move comes first: a caller repeats both until the annotation has changed.
 */
int fs_whole_make_cold(struct client *client,
                       const struct fs_info *info,
                       struct fs_annotation annotation)
{
    Gabion__NoteReads move = GABION__NOTE_READS__INIT;
    Gabion__Annotate label = GABION__ANNOTATE__INIT;
    Gabion__Op op = session_op(&move.base);
    struct session_result result;
    uint64_t ino = info->ino;
    int64_t no_time_ns = INT64_MIN;
    int rc;

    if (annotation.size > FS_ANNOTATION_MAX) {
        return -E2BIG;
    }
    move.n_ino = move.n_atime_ns = 1;
    move.ino = &ino;
    move.atime_ns = &no_time_ns;
    move.tier = GABION__TIER__TIER_COLD;
    rc = session_submit(client->session, ino, &op, &result);
    session_result_clear(&result);
    label.ino = ino;
    label.expected = wire_bytes(info->annotation.data, info->annotation.size);
    label.annotation = wire_bytes(annotation.data, annotation.size);
    label.keeps_ctime = true;
    op = session_op(&label.base);
    return rc != 0 ? rc : whole_submit(client, on_inode(ino), &op, nullptr);
}

/* --------------------------------------------------------------- retention */

Gabion__Retention whole_encode_retention(const struct fs_retention *retention)
{
    Gabion__Retention encoded = GABION__RETENTION__INIT;

    encoded.mode = (Gabion__RetentionMode)retention->mode;
    encoded.until_ms = retention->until_ms;
    encoded.hold = (Gabion__LegalHold)retention->hold;
    encoded.anchor = retention->anchor;
    return encoded;
}

int fs_whole_retain(struct client *client,
                    const struct fs_info *file,
                    const struct fs_retain *change)
{
    Gabion__Retention retention = whole_encode_retention(&change->retention);
    Gabion__SetRetention body = GABION__SET_RETENTION__INIT;
    Gabion__Op op = session_op(&body.base);
    int rc;

    body.ino = file->ino;
    body.content_version = file->content_version;
    body.retention = &retention;
    body.sets_period = change->sets_period;
    body.bypasses_governance = change->bypasses_governance;
    rc = whole_submit(client, on_inode(file->ino), &op, nullptr);
    return rc == -EIDRM || rc == -ENOENT ? -ESTALE : rc;
}

static int change_pin(struct client *client,
                      uint64_t directory,
                      Gabion__PinChange change,
                      uint32_t loose_pin)
{
    Gabion__SetRetention body = GABION__SET_RETENTION__INIT;
    Gabion__Op op = session_op(&body.base);

    body.ino = directory;
    body.pin = change;
    body.loose_pin = loose_pin;
    return whole_submit(client, on_inode(directory), &op, nullptr);
}

int fs_whole_pin(struct client *client, uint64_t directory)
{
    return change_pin(client, directory, GABION__PIN_CHANGE__PIN_SET, 0);
}

int fs_whole_loosen_pin(struct client *client, uint64_t directory)
{
    return change_pin(client, directory, GABION__PIN_CHANGE__PIN_LOOSEN, 0);
}

int fs_whole_end_pin(struct client *client,
                     uint64_t directory,
                     uint32_t loose_pin)
{
    return change_pin(client, directory, GABION__PIN_CHANGE__PIN_END,
                      loose_pin);
}

/* ---------------------------------------------------------------- policies */

int fs_whole_admit_encryption(struct client *client, struct errmsg *msg)
{
    struct cluster_map *map = fs_whole_map(client);
    bool has_key = map->n_keys > 0;

    cluster_map_unref(map);
    return has_key ? 0
                   : policies_admit(&client->policies,
                                    fs_whole_encrypted_policy(client, 0), msg);
}

uint32_t fs_whole_encrypted_policy(struct client *client, uint32_t policy)
{
    return policies_encrypt(&client->policies, policy);
}

int fs_whole_set_policy(struct client *client, uint64_t ino, uint32_t policy)
{
    struct inode *inode;
    int rc = inode_get(client->inodes, ino, &inode);

    rc = rc != 0 ? rc : fs_submit_policy(client, inode, policy);
    inode_put(inode);
    return rc;
}
