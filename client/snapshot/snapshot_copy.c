/* Copying a file out of a snapshot by sharing its extents. */
#include <sys/param.h>

#include "cluster/meta/object_info.h"
#include "cluster/validate/validate.h"
#include "common/object/policy.h"
#include "proto/stubs.pb-c.h"

#include "client/fs/fs_copy.h"
#include "client/meta/borrow.h"
#include "client/snapshot/snapshot_impl.h"

/* Whether the extent is stored as `policy`, which is not 0, requires. */
static bool is_of_policy(const Gabion__GetLayoutReply *page,
                         const Gabion__Extent *extent,
                         uint32_t policy)
{
    struct object_info object;
    uint32_t stored;

    if (extent->object == 0) {
        return (extent->stream != 0) == policy_is_encrypted(policy);
    }
    object = object_info_decode(page->object[extent->object - 1]);
    stored = policy_of_object(&object.id, object.k, object.m, object.unit);
    return object.is_narrow
               ? policy_is_encrypted(stored) == policy_is_encrypted(policy)
               : stored == policy_hot(policy) || stored == policy_cold(policy);
}

/* The data of a snapshot may have another coding than its policy: if the file
 * was being converted, or has got another policy since. It may then be
 * plaintext, or less redundant, so a new file must not refer to it. */
static bool may_share_page(struct client *client,
                           const Gabion__GetLayoutReply *page)
{
    uint32_t policy = page->attr->policy != 0
                          ? page->attr->policy
                          : policies_get_default(&client->policies);
    bool may = true;

    for (size_t i = 0; may && i < page->n_extent; i++) {
        may = is_of_policy(page, page->extent[i], policy);
    }
    return may;
}

int snapshot_copy_source(void *context,
                         uint64_t id,
                         uint64_t offset,
                         Gabion__GetLayoutReply **ret_page)
{
    struct client *client = context;
    Gabion__GetLayoutReply *page = nullptr;
    struct snapshot_node node;
    int rc = snapshot_node_get(client, id, &node);

    if (rc == 0) { /* not from the cache, because data moves */
        rc = meta_client_get_layout(
            client->meta,
            &GET_LAYOUT_REQUEST(.snapshot = node.inode.snapshot,
                                .ino = node.inode.attr.ino, .offset = offset,
                                .limit = LOAN_OBJECTS_MAX),
            &page);
    }
    if (rc != 0) {
        return rc;
    }
    if (page->attr->ino != node.inode.attr.ino ||
        !may_share_page(client, page)) {
        gabion__get_layout_reply__free_unpacked(page, nullptr);
        return -EOPNOTSUPP;
    }
    *ret_page = page;
    return 0;
}

/* The conditions are those of live files: see file_clone(). */
static bool should_share(const struct client *client,
                         const struct copy_source *source,
                         const Gabion__Attr *target,
                         uint64_t length)
{
    const Gabion__Attr *attr = source->attr;

    return attr->size >= BORROW_LENGTH_MIN && source->offset < attr->size &&
           ino_realm(attr->ino) == ino_realm(target->ino) &&
           attr->policy == target->policy &&
           (MIN(length, attr->size - source->offset) >= BORROW_LENGTH_MIN ||
            meta_client_shard(client->meta, attr->ino) ==
                meta_client_shard(client->meta, target->ino));
}

int fs_snapshot_copy_range(const struct fs_caller *caller,
                           struct fs_snapshot_place source,
                           struct fs_file *target,
                           uint64_t target_offset,
                           uint64_t *length)
{
    struct client *client = caller->client;
    struct snapshot_node node;
    const struct copy_source from = { .file = source.file,
                                      .offset = source.offset,
                                      .attr = &node.inode.attr };
    const Gabion__Attr attr = fs_attr_last(target->inode);
    int rc = snapshot_node_get(client, source.id, &node);

    if (rc != 0) {
        return rc;
    }
    if (!should_share(client, &from, &attr, *length)) {
        return -EXDEV;
    }
    file_meta_revalidate(source.file, from.attr); /* for its size */
    return fs_copy_from(caller, &from, target, target_offset, length);
}
