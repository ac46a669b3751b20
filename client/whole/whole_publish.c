/* Giving a name to a complete file: a draft, or a file that has a name. */
#include <stdlib.h>

#include "cluster/meta/ino.h"
#include "common/object/policy.h"
#include "proto/wire.h"

#include "client/whole/whole_impl.h"

/* A Publish op and its parts. It points into itself. */
struct publication {
    struct fs_name name;
    Gabion__Op op;
    Gabion__Publish body;
    Gabion__Condition condition;
    Gabion__FileProperties properties;
    Gabion__Retention retention;
};

/* `properties` may be NULL. The caller sets the source. */
static int publication_init(struct publication *publication,
                            struct fs_name name,
                            struct fs_condition condition,
                            const struct fs_properties *properties)
{
    Gabion__FileProperties *encoded = &publication->properties;

    *publication = (struct publication){
        .name = name,
        .body = GABION__PUBLISH__INIT,
        .condition = whole_encode_condition(condition),
        .properties = GABION__FILE_PROPERTIES__INIT,
    };
    publication->op = session_op(&publication->body.base);
    publication->op.held_open = true; /* a reader may need the replaced file */
    publication->body.parent = name.parent;
    publication->body.name = wire_text(name.name);
    publication->body.condition = &publication->condition;
    if (properties != nullptr) {
        encoded->mode = properties->mode & ALLPERMS;
        encoded->uid = properties->uid;
        encoded->gid = properties->gid;
        encoded->annotation = wire_bytes(properties->annotation.data,
                                         properties->annotation.size);
        publication->body.properties = encoded;
        if (fs_retention_is_set(&properties->retention)) {
            publication->retention =
                whole_encode_retention(&properties->retention);
            encoded->retention = &publication->retention;
        }
    }
    return encoded->annotation.len > FS_ANNOTATION_MAX
               ? -E2BIG
               : fs_check_name(name.name);
}

/* -------------------------------------------------------- drafts in memory */

/* Submit the op with the draft's data: inline, or as its stored object. */
static int submit_with_content(const struct fs_draft *draft,
                               struct publication *publication)
{
    bool is_inline = draft->size <= FILE_INLINE_MAX;
    const struct extent extent = {
        .length = draft->size,
        .data =
            is_inline && draft->size > 0 ? draft->memory.buf->data : nullptr,
    };
    const struct file_write write = {
        .ino = publication->body.ino,
        .extents = &extent,
        .n_extents = 1,
        .end = draft->size,
        .is_encrypted = policy_is_encrypted(draft->memory.policy),
        .has_default_policy = draft->memory.policy == 0,
    };
    const struct file_commit commit = { .objects = &draft->stored,
                                        .n_objects = is_inline ? 0 : 1,
                                        .writes = &write,
                                        .n_writes = 1 };
    struct client *client = draft->client;
    Gabion__Publish *body = &publication->body;
    int rc = draft->size > 0 ? file_meta_encode_commit(&client->file_meta,
                                                       &commit, &body->content)
                             : 0;

    if (rc == 0) {
        rc = whole_submit_creation(client, publication->name, &publication->op,
                                   body->ino, nullptr);
    }
    free(body->content);
    body->content = nullptr;
    return rc;
}

/* Store the data for the file `ino`, unless an earlier attempt to publish has
 * done so in the same shard. */
static int store_object(struct fs_draft *draft, uint64_t ino)
{
    uint32_t shard = meta_client_shard(draft->client->meta, ino);
    int rc = 0;

    if (draft->stored.size == 0 ||
        object_id_shard(&draft->stored.id) != shard) {
        rc = short_object_store(&draft->memory, ino, &draft->stored);
    }
    if (rc != 0) {
        draft->stored.size = 0;
    }
    return rc;
}

/* The data is still in memory, so it is stored again if a node fails before the
 * sync, or if the shard refuses the object for its age or its session. */
static int publish_object(struct fs_draft *draft,
                          struct publication *publication)
{
    uint64_t ino = publication->body.ino;
    int rc = store_object(draft, ino);

    if (rc == 0) {
        rc = submit_with_content(draft, publication);
        if (rc != -ESTALE && rc != -EINVAL) {
            return rc;
        }
        draft->stored.size = 0;
    } else if (rc != -EIO) {
        return rc;
    }
    rc = store_object(draft, ino);
    return rc != 0 ? rc : submit_with_content(draft, publication);
}

static int publish_new(struct fs_draft *draft, struct publication *publication)
{
    Gabion__Publish *body = &publication->body;
    int rc = whole_new_ino(draft->client, body->parent, ino_slot(body->parent),
                           &body->ino);

    body->source = GABION__PUBLISH_SOURCE__PUBLISH_NEW;
    if (rc != 0) {
        return rc;
    }
    return draft->size <= FILE_INLINE_MAX
               ? submit_with_content(draft, publication)
               : publish_object(draft, publication);
}

/* ----------------------------------------------------------- staged drafts */

static int publish_staged(struct fs_draft *draft,
                          struct publication *publication)
{
    Gabion__Publish *body = &publication->body;
    int rc = file_fsync(draft->file);

    if (rc != 0) {
        return rc == -ENOENT ? -EIO : rc;
    }
    file_compact(draft->file, true);
    body->source = GABION__PUBLISH_SOURCE__PUBLISH_DRAFT;
    body->ino = inode_number(draft->inode);
    return whole_submit(draft->client, on_name(publication->name, body->ino),
                        &publication->op, nullptr);
}

static struct fs_info describe(const struct fs_draft *draft,
                               const struct publication *publication)
{
    uint64_t ino = publication->body.ino;

    return (struct fs_info){
        .ino = ino,
        .content_version = FS_CONTENT_PUBLISHED,
        .size = draft->size,
        .mtime_ns = publication->op.now_ns,
        .ctime_ns = publication->op.now_ns,
        .mode = S_IFREG | publication->properties.mode,
        .uid = publication->properties.uid,
        .gid = publication->properties.gid,
        .n_links = 1,
        .shard = meta_client_shard(draft->client->meta, ino),
        .policy = draft->memory.policy,
    };
}

static int publish_draft(struct fs_draft *draft,
                         struct publication *publication)
{
    int rc = draft->inode != nullptr ? publish_staged(draft, publication)
                                     : publish_new(draft, publication);

    /* The map is outdated. The flush of a file waits for the new one. */
    if (rc == -ERR_MUST_COPY && draft->inode == nullptr) {
        rc = whole_draft_stage(draft);
        rc = rc != 0 ? rc : publish_staged(draft, publication);
    }
    draft->is_complete = true;

    /* The shard has freed the data, because the client was cut off. */
    rc = rc == -EIDRM || rc == -ESTALE ? -EIO : rc;
    if (rc != -ENOENT && rc != -ENOTDIR && rc != -EISDIR &&
        rc != FS_CONDITION_FAILED) {
        draft->error = rc != 0 ? rc : -EINVAL;
    }
    return rc;
}

int fs_draft_publish(struct fs_draft *draft,
                     struct fs_name name,
                     struct fs_condition condition,
                     const struct fs_properties *properties,
                     struct fs_info *ret_info)
{
    struct publication publication;
    int rc = publication_init(&publication, name, condition, properties);

    if (rc == 0 && ino_realm(name.parent) != ino_realm(draft->directory)) {
        rc = -EXDEV;
    }
    if (rc == 0) {
        publication.properties.access_acl =
            wire_bytes(properties->acl.data, properties->acl.size);
        publication.properties.policy =
            draft->has_own_policy ? draft->memory.policy : 0;
        rc = draft->error != 0 ? draft->error
                               : publish_draft(draft, &publication);
    }
    if (ret_info != nullptr) {
        *ret_info =
            rc == 0 ? describe(draft, &publication) : (struct fs_info){ 0 };
    }
    return rc;
}

/* --------------------------------------------------------- files with names */

static bool holds_for(struct fs_condition condition, const struct fs_info *info)
{
    return condition.kind == FS_IF_ANY ||
           (condition.kind == FS_IF_CONTENT && condition.ino == info->ino &&
            condition.content_version == info->content_version);
}

static int link_file(struct client *client,
                     const struct fs_info *source,
                     struct fs_name name,
                     struct fs_condition condition,
                     bool arrives)
{
    struct publication publication;
    int rc = publication_init(&publication, name, condition, nullptr);

    if (rc != 0 || ino_realm(source->ino) != ino_realm(name.parent)) {
        return rc != 0 ? rc : -EXDEV;
    }
    publication.body.source = GABION__PUBLISH_SOURCE__PUBLISH_LINKED;
    publication.body.ino = source->ino;
    publication.body.arrives = arrives;
    publication.body.content_version = source->content_version;
    rc = whole_submit(client, on_name(name, source->ino), &publication.op,
                      nullptr);
    if (rc == -EEXIST) { /* the name refers to the source already */
        return holds_for(condition, source) ? 0 : FS_CONDITION_FAILED;
    }
    return rc == -EIDRM ? -ESTALE : rc;
}

int fs_whole_link(struct client *client,
                  const struct fs_info *source,
                  struct fs_name name,
                  struct fs_condition condition)
{
    return link_file(client, source, name, condition, false);
}

int fs_whole_relink(struct client *client,
                    const struct fs_info *source,
                    struct fs_name name,
                    struct fs_condition condition)
{
    return link_file(client, source, name, condition, true);
}
