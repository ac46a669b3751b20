#include "client/inode/file_meta.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/feed_record.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/object_info.h"
#include "common/clock.h"
#include "common/crypto/inline_cipher.h"

#include "client/api/snapshot_id.h"
#include "client/data/fetch.h"
#include "client/inode/inode_pages.h"
#include "client/meta/borrow.h"

static struct file_meta_rpc *of(struct file_meta *meta)
{
    return (struct file_meta_rpc *)meta;
}

struct file_attr fs_data_attr(const Gabion__Attr *attr)
{
    if (attr == nullptr) {
        return (struct file_attr){ .is_nameless = true };
    }
    return (struct file_attr){ .size = attr->size,
                               .allocated = attr->allocated,
                               .unwritten = attr->unwritten,
                               .reserved = attr->reserved,
                               .preallocated_from = attr->preallocated_from,
                               .preallocated_to = attr->preallocated_to,
                               .preallocated_has_gaps =
                                   attr->preallocated_has_gaps,
                               .mtime_ns = attr->mtime_ns,
                               .ctime_ns = attr->ctime_ns,
                               .data_version = attr->data_version,
                               .attr_version = attr->attr_version,
                               .is_nameless = attr->nlink == 0 };
}

void file_meta_revalidate(struct file *file, const Gabion__Attr *attr)
{
    const struct file_attr data = fs_data_attr(attr);

    file_revalidate(file, &data);
}

static uint32_t pool_of(const struct file_meta *base, uint64_t ino)
{
    const struct file_meta_rpc *meta = (const struct file_meta_rpc *)base;

    return object_pool(meta_client_shard(meta->meta, ino), ino_realm(ino));
}

static int pack(struct file_meta *base, uint64_t ino, uint64_t end)
{
    return meta_client_pack_file(of(base)->meta, ino, end);
}

/* ------------------------------------------------------------------ layouts */

/* Add an extent of a validated reply to the map, decrypting inline data.
 * `sources` has a reference to each object that has been used so far. */
static int add_extent(struct key_ring *keys,
                      uint32_t realm,
                      const Gabion__GetLayoutReply *reply,
                      const Gabion__Extent *from,
                      struct source **sources,
                      struct extent_map *map)
{
    const struct inline_position place = { from->stream, from->object_offset };
    struct map_extent to = { .offset = from->offset, .length = from->length };
    int rc = from->stream != 0
                 ? inline_decrypt(keys, realm, &place, from->data.data,
                                  from->data.len, from->data.data)
                 : 0;

    if (from->object == 0) {
        to.source = source_new_inline(from->data.data, from->data.len);
    } else {
        struct source **shared = &sources[from->object - 1];
        const struct object_info object =
            object_info_decode(reply->object[from->object - 1]);

        *shared = *shared != nullptr ? *shared : source_new_object(&object);
        to.source = source_ref(*shared);
        to.source_offset = from->object_offset;
    }
    if (rc == 0) {
        rc = to.source != nullptr ? extent_map_put(map, &to) : -ENOMEM;
    }
    source_unref(to.source);
    return rc;
}

void file_meta_collect(const Gabion__GetLayoutReply *layout,
                       uint64_t start,
                       uint64_t end,
                       struct file_meta_ahead *ahead)
{
    for (size_t i = 0; i < layout->n_extent; i++) {
        const Gabion__Extent *extent = layout->extent[i];
        uint64_t from = MAX(start, extent->offset);
        uint64_t to = MIN(end, extent->offset + extent->length);

        if (extent->object != 0 && from < to) {
            struct fetch_piece range = {
                .object =
                    object_info_decode(layout->object[extent->object - 1]),
                .offset = extent->object_offset + (from - extent->offset),
                .length = (size_t)(to - from),
            };

            range.object.may_be_deleted = true;
            fetch_add_chunks(&range, &ahead->pieces, &ahead->n);
        }
    }
}

int file_meta_take_layout(const struct file_meta_rpc *meta,
                          uint64_t ino,
                          Gabion__GetLayoutReply *reply,
                          struct layout *ret_layout)
{
    struct source **sources =
        calloc(reply->n_object + 1, sizeof(struct source *));
    struct layout page = { .attr = fs_data_attr(reply->attr),
                           .n_extents = reply->n_extent };
    int rc = sources != nullptr ? 0 : -ENOMEM;

    for (size_t i = 0; rc == 0 && i < reply->n_extent; i++) {
        rc = add_extent(meta->keys, ino_realm(ino), reply, reply->extent[i],
                        sources, &page.extents);
        page.end = reply->extent[i]->offset + reply->extent[i]->length;
    }
    page.end = reply->end ? UINT64_MAX : page.end;
    if (rc == 0) {
        *ret_layout = page;
    } else {
        extent_map_clear(&page.extents);
    }
    for (size_t i = 0; sources != nullptr && i < reply->n_object; i++) {
        source_unref(sources[i]);
    }
    free(sources);
    gabion__get_layout_reply__free_unpacked(reply, nullptr);
    return rc;
}

static int get_layout(struct file_meta *base,
                      uint64_t ino,
                      uint64_t offset,
                      uint32_t limit,
                      struct layout *ret_layout)
{
    struct file_meta_rpc *meta = of(base);
    Gabion__GetLayoutReply *reply;
    int rc;

    if (fs_is_snapshot(ino)) {
        return meta->get_snapshot_layout(meta->context, ino, offset, limit,
                                         ret_layout);
    }
    rc = layout_cache_get(meta->ahead, ino, offset, limit, &reply);
    return rc != 0 ? rc : file_meta_take_layout(meta, ino, reply, ret_layout);
}

/* ------------------------------------------------------------ other changes */

static bool is_unfinished(struct file_meta_rpc *meta, uint64_t ino)
{
    struct inode *inode;
    struct file *file;
    bool is = false;

    if (inode_hold(meta->inodes, ino, &file, &inode) == 0) {
        is = file_is_unfinished(file);
        inode_close(inode);
    }
    return is;
}

/* Submit an op that changes the bytes of one file. */
static int submit_change(struct file_meta_rpc *meta,
                         uint64_t ino,
                         Gabion__Op *op,
                         uint64_t *ret_length,
                         struct file_attr *ret_attr)
{
    struct inode_change change = { .inode = nullptr };
    struct session_result result;
    const Gabion__Attr *attr;
    int rc;

    op->now_ns = clock_real_ns();
    op->feed_flags = is_unfinished(meta, ino) ? RECORD_IS_OPEN : 0;
    inode_note_edit(meta->inodes, ino, op->now_ns);
    inode_change_begin(meta->inodes, ino, &change);
    rc = session_submit(meta->session, ino, op, &result);
    attr = session_result_attr(&result, ino);
    change.sets_size = op->body_case == GABION__OP__BODY_SET_ATTR;
    inode_change_end(&change, attr);
    if (rc == 0) {
        *ret_attr = fs_data_attr(attr);
        if (ret_length != nullptr) {
            *ret_length = result.op->length;
        }
    }
    session_result_clear(&result);
    return rc;
}

static int set_size(struct file_meta *base,
                    uint64_t ino,
                    uint64_t size,
                    int64_t mtime_ns,
                    struct file_attr *ret_attr)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = session_op(&body.base);

    body.ino = ino;
    body.valid = SET_ATTR_SIZE | SET_ATTR_MTIME;
    body.size = size;
    body.mtime_ns = mtime_ns;
    return submit_change(of(base), ino, &op, nullptr, ret_attr);
}

static int allocate(struct file_meta *base,
                    uint64_t ino,
                    uint64_t offset,
                    uint64_t length,
                    unsigned how,
                    struct file_attr *ret_attr)
{
    Gabion__Allocate body = GABION__ALLOCATE__INIT;
    Gabion__Op op = session_op(&body.base);

    body.ino = ino;
    body.offset = offset;
    body.length = length;
    body.how = how;
    body.reserves = true;
    return submit_change(of(base), ino, &op, nullptr, ret_attr);
}

/* The op carries the extents, and the shards check that their objects are still
 * live. So it is safe even if the snapshot is deleted meanwhile. */
static int borrow_snapshot(struct file_meta_rpc *meta,
                           Gabion__Clone *op,
                           Gabion__GetLayoutReply **ret_page,
                           struct borrow **ret_borrow)
{
    int rc = meta->get_snapshot_source(meta->context, op->source,
                                       op->source_offset, ret_page);

    if (rc != 0) {
        return rc;
    }
    op->source = (*ret_page)->attr->ino;
    return borrow_layout(meta->meta, meta->session, *ret_page, op, ret_borrow);
}

static int clone_range(struct file_meta *base,
                       const struct file_clone_range *range,
                       uint64_t *ret_length,
                       struct file_attr *ret_attr)
{
    struct file_meta_rpc *meta = of(base);
    Gabion__Clone body = GABION__CLONE__INIT;
    Gabion__Op op = session_op(&body.base);
    Gabion__GetLayoutReply *page = nullptr;
    struct borrow *borrow = nullptr;
    int rc = 0;

    body.source = range->source;
    body.source_offset = range->source_offset;
    body.ino = range->ino;
    body.offset = range->offset;
    body.length = range->length;
    if (fs_is_snapshot(range->source)) {
        rc = borrow_snapshot(meta, &body, &page, &borrow);
    } else if (pool_of(base, range->source) != pool_of(base, range->ino)) {
        rc = borrow_extents(meta->meta, meta->session, &body, &borrow);
    }
    if (rc == 0) {
        rc = submit_change(meta, range->ino, &op, ret_length, ret_attr);
    }
    borrow_free(borrow);
    gabion__get_layout_reply__free_unpacked(page, nullptr);
    return rc == -ERR_MUST_COPY ? -EOPNOTSUPP : rc;
}

static void discarded(struct file_meta *base, uint64_t ino)
{
    struct inode *inode = inode_find(of(base)->inodes, ino);

    if (inode != nullptr) {
        inode_pages_mark_stale(inode, 0);
        inode_put(inode);
    }
}

static void new_object_id(struct file_meta *base,
                          uint32_t pool,
                          struct object_id *ret_id)
{
    session_new_object(of(base)->session, object_pool_shard(pool), ret_id);
    object_id_set_realm(ret_id, object_pool_realm(pool));
}

static int encrypt_bytes(struct file_meta *base,
                         uint64_t ino,
                         const uint8_t *from,
                         size_t length,
                         uint8_t *to,
                         struct inline_position *ret_place)
{
    return inline_encrypt(of(base)->keys, ino_realm(ino), from, length, to,
                          ret_place);
}

const struct file_meta file_meta_rpc_calls = {
    .pool = pool_of,
    .get_layout = get_layout,
    .commit = file_meta_commit,
    .commit_parts = file_meta_commit_parts,
    .give_up = file_meta_give_up,
    .pack = pack,
    .set_size = set_size,
    .allocate = allocate,
    .clone = clone_range,
    .discarded = discarded,
    .encrypt = encrypt_bytes,
    .new_object_id = new_object_id,
};
