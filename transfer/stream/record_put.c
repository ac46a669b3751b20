/* Encodes records. */
#include <assert.h>
#include <endian.h>
#include <string.h>

#include "cluster/snapshot/snapshot_client.h"
#include "common/array.h"
#include "common/random.h"
#include "proto/wire.h"

#include "transfer/stream/frame.h"
#include "transfer/stream/record.h"

void record_put_raw(struct stream_frame *frame, const void *data, size_t size)
{
    size_t start = frame->size > 0 ? frame->size : sizeof(struct frame_head);

    assert(frame->plain_size == 0);
    if (ARRAY_RESERVE(&frame->bytes, &frame->capacity, start + size) != 0) {
        frame->has_failed = true;
        return;
    }
    if (data != nullptr) {
        memcpy(frame->bytes + start, data, size);
    }
    frame->size = start + size;
}

/* Unsigned LEB128. */
static void put_number(struct stream_frame *frame, uint64_t number)
{
    uint8_t bytes[10];
    size_t n = 0;

    for (; number >= 0x80; number >>= 7) {
        bytes[n++] = (uint8_t)(number | 0x80);
    }
    bytes[n++] = (uint8_t)number;
    record_put_raw(frame, bytes, n);
}

static void put_bytes(struct stream_frame *frame, ProtobufCBinaryData bytes)
{
    put_number(frame, bytes.len);
    record_put_raw(frame, bytes.data, bytes.len);
}

/* The random numbers give each stream its own links and key. */
void record_put_header(struct stream_frame *frame,
                       const struct stream_header *header)
{
    const uint64_t salt[] = { random_id(), random_id() };

    static_assert(sizeof salt == FRAME_SALT_SIZE, "as the reader expects");
    put_bytes(frame, wire_bytes(salt, sizeof salt));
    put_number(frame, header->is_encrypted);
    put_number(frame, header->origin);
    put_number(frame, header->base_origin);
    put_number(frame, (uint64_t)header->created_ms);
    put_number(frame, header->start.node);
    put_number(frame, header->start.offset);
    put_bytes(frame, wire_text(header->name));
    put_bytes(frame, wire_text(header->base_name));
    put_bytes(frame, wire_text(header->path));
    put_number(frame, header->version);
}

void record_put_node(struct stream_frame *frame, const struct stream_node *node)
{
    put_number(frame, RECORD_NODE);
    put_number(frame, node->type >> RECORD_TYPE_SHIFT);
    put_number(frame, (node->is_new ? RECORD_NODE_IS_NEW : 0u) |
                          (node->is_volume ? RECORD_NODE_IS_VOLUME : 0u) |
                          (node->is_whole ? RECORD_NODE_IS_WHOLE : 0u) |
                          (node->has_contents ? RECORD_NODE_HAS_CONTENTS : 0u) |
                          (node->is_encrypted ? RECORD_NODE_IS_ENCRYPTED : 0u));
    put_number(frame, node->slot);
    put_number(frame, node->rdev);
    put_bytes(frame, wire_text(node->target != nullptr ? node->target : ""));
}

void record_put_name(struct stream_frame *frame, const struct stream_name *name)
{
    unsigned flags = name->is_replaced ? RECORD_NAME_IS_REPLACED : 0;

    for (enum stream_side side = 0; side < STREAM_SIDES; side++) {
        flags |= name->text[side] != nullptr ? 1u << side : 0;
    }
    if (name->stays) {
        flags = RECORD_NAME_STAYS | 1u << STREAM_BASE;
    }
    put_number(frame, RECORD_NAME);
    put_number(frame, flags);
    for (enum stream_side side = 0; side < STREAM_SIDES; side++) {
        if (name->text[side] != nullptr && (flags & 1u << side) != 0) {
            put_number(frame, name->parent[side]);
            put_bytes(frame, wire_text(name->text[side]));
        }
    }
}

void record_put_plan_end(struct stream_frame *frame,
                         const struct stream_plan *plan)
{
    put_number(frame, RECORD_PLAN_END);
    put_number(frame, plan->numbering);
    put_number(frame, plan->data_size);
    put_number(frame,
               plan->has_encrypted_files ? RECORD_PLAN_HAS_ENCRYPTED : 0u);
}

static void put_inode(struct stream_frame *frame,
                      const struct stream_inode *inode)
{
    const uint64_t birth = htole64((uint64_t)inode->birth_ns);

    put_number(frame,
               inode->mode | inode->file_flags << RECORD_FILE_FLAGS_SHIFT);
    put_number(frame, inode->uid);
    put_number(frame, inode->gid);
    put_number(frame, inode->policy);
    put_number(frame, inode->size);
    put_number(frame, (uint64_t)inode->mtime_ns);
    put_bytes(frame, inode->annotation);
    put_number(frame, inode->n_xattrs + (birth != 0));
    if (birth != 0) {
        put_bytes(frame, wire_text(RECORD_BIRTH_XATTR));
        put_bytes(frame, wire_bytes(&birth, sizeof birth));
    }
    for (size_t i = 0; i < inode->n_xattrs; i++) {
        put_bytes(frame, inode->xattrs[i].name);
        put_bytes(frame, inode->xattrs[i].value);
    }
}

void stream_frame_add(struct stream_frame *frame,
                      const struct stream_record *record)
{
    static const enum record_tag tags[] = { [STREAM_INODE] = RECORD_INODE,
                                            [STREAM_DATA] = RECORD_DATA,
                                            [STREAM_HOLE] = RECORD_HOLE,
                                            [STREAM_LOST] = RECORD_LOST };

    assert(record->kind < STREAM_END);
    if (frame->size == 0) {
        frame->place = frame_place(record->node, stream_is_range(record));
    }
    if (record->kind == STREAM_INODE && record->inode.carried.len > 0) {
        put_number(frame, RECORD_CARRIED);
        put_bytes(frame, record->inode.carried);
    }
    put_number(frame, tags[record->kind]);
    put_number(frame, record->node);
    if (record->kind == STREAM_INODE) {
        put_inode(frame, &record->inode);
    }
    if (!stream_is_range(record)) {
        return;
    }
    put_number(frame, record->offset);
    put_number(frame, record->length);
    if (record->kind == STREAM_DATA) {
        record_put_raw(frame, record->data, record->length);
    }
}
