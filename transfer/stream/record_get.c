/* Decodes untrusted records. */
#include <endian.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/name_order.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "cluster/validate/validate.h"
#include "common/file_flags.h"
#include "proto/wire.h"

#include "transfer/stream/frame.h"
#include "transfer/stream/record.h"
#include "transfer/stream/stream_plan.h"

/* The end of the year 9999. */
constexpr uint64_t TIME_MS_MAX = 253402300799999;

static bool require(struct record_input *input, bool holds, const char *fault)
{
    if (!holds && input->fault == nullptr) {
        input->fault = fault;
    }
    return input->fault == nullptr;
}

static uint64_t get_number(struct record_input *input, uint64_t max)
{
    uint64_t number = 0;
    uint8_t byte = 0x80;

    for (unsigned shift = 0; byte >= 0x80; shift += 7) {
        if (!require(input, input->size > 0, "a record is incomplete") ||
            !require(input, shift < 63 || *input->next <= 1,
                     "a number has more than 64 bits")) {
            return 0;
        }
        byte = *input->next++;
        input->size--;
        number |= (uint64_t)(byte & 0x7f) << shift;
    }
    return require(input, number <= max, "a size or number exceeds its limit")
               ? number
               : 0;
}

static uint32_t get_u32(struct record_input *input, uint32_t max)
{
    return (uint32_t)get_number(input, max);
}

static ProtobufCBinaryData get_bytes(struct record_input *input, size_t max)
{
    size_t size = get_number(input, max);

    if (!require(input, size <= input->size, "a record is incomplete")) {
        return wire_text("");
    }
    input->next += size;
    input->size -= size;
    return wire_bytes(input->next - size, size);
}

static ProtobufCBinaryData get_text(struct record_input *input, size_t max)
{
    ProtobufCBinaryData text = get_bytes(input, max);

    (void)require(input, memchr(text.data, '\0', text.len) == nullptr,
                  "a name contains a NUL");
    return text;
}

static void get_string(struct record_input *input, char *ret_text, size_t size)
{
    ProtobufCBinaryData text = get_text(input, size - 1);

    memcpy(ret_text, text.data, text.len);
    ret_text[text.len] = '\0';
}

void record_get_header(struct record_input *input,
                       struct stream_header *ret_header)
{
    (void)get_bytes(input, FRAME_SALT_SIZE);
    ret_header->is_encrypted = get_number(input, 1) != 0;
    ret_header->origin = get_number(input, UINT64_MAX);
    ret_header->base_origin = get_number(input, UINT64_MAX);
    ret_header->created_ms = (int64_t)get_number(input, TIME_MS_MAX);
    ret_header->start.node = get_u32(input, STREAM_NAMES_MAX);
    ret_header->start.offset = get_number(input, INT64_MAX);
    get_string(input, ret_header->name, sizeof ret_header->name);
    get_string(input, ret_header->base_name, sizeof ret_header->base_name);
    get_string(input, ret_header->path, sizeof ret_header->path);
    ret_header->version = input->size > 0 ? get_u32(input, STREAM_VERSION) : 1;
    err_sanitize(ret_header->base_name);
    err_sanitize(ret_header->path);
    (void)require(input,
                  snapshot_check_name("", ret_header->name, nullptr) == 0,
                  "the name of the snapshot is invalid");
    (void)require(input,
                  ret_header->origin != 0 &&
                      ret_header->origin != ret_header->base_origin &&
                      input->size == 0,
                  "the header is invalid");
}

/* -------------------------------------------------------------------- plan */

static int get_node(struct record_input *input, struct stream_plan *plan)
{
    struct stream_node node = { .type =
                                    get_u32(input, S_IFMT >> RECORD_TYPE_SHIFT)
                                    << RECORD_TYPE_SHIFT };
    uint32_t flags = get_u32(input, RECORD_NODE_FLAGS);
    ProtobufCBinaryData target;

    node.is_volume = (flags & RECORD_NODE_IS_VOLUME) != 0;
    node.is_new = (flags & RECORD_NODE_IS_NEW) != 0;
    node.is_whole = (flags & RECORD_NODE_IS_WHOLE) != 0;
    node.has_contents = (flags & RECORD_NODE_HAS_CONTENTS) != 0;
    node.is_encrypted = (flags & RECORD_NODE_IS_ENCRYPTED) != 0;
    node.slot = (uint16_t)get_number(input, METADATA_SLOTS - 1);
    node.rdev = get_number(input, UINT64_MAX);
    target = get_text(input, SYMLINK_LENGTH_MAX);
    (void)require(input, plan->n_nodes <= plan->n_names + 1,
                  "a file has no name");
    if (target.len > 0 &&
        (node.target = stream_plan_keep(plan, target)) == nullptr) {
        return -ENOMEM;
    }
    return stream_plan_add_node(plan, node);
}

static int get_name(struct record_input *input, struct stream_plan *plan)
{
    uint32_t flags = get_u32(input, RECORD_NAME_FLAGS);
    struct stream_name name = { .stays = (flags & RECORD_NAME_STAYS) != 0,
                                .is_replaced =
                                    (flags & RECORD_NAME_IS_REPLACED) != 0 };

    for (enum stream_side side = 0; side < STREAM_SIDES; side++) {
        if ((flags & 1u << side) != 0) {
            name.parent[side] = get_u32(input, STREAM_NAMES_MAX);
            name.text[side] =
                stream_plan_keep(plan, get_text(input, NAME_LENGTH_MAX));
            if (name.text[side] == nullptr) {
                return -ENOMEM;
            }
        }
    }
    if (name.stays) {
        (void)require(input, flags == (RECORD_NAME_STAYS | 1u << STREAM_BASE),
                      "a name has invalid flags");
        name.parent[STREAM_GOAL] = name.parent[STREAM_BASE];
        name.text[STREAM_GOAL] = name.text[STREAM_BASE];
    }
    (void)require(input, plan->n_names < STREAM_NAMES_MAX,
                  "it has too many names");
    return require(input, plan->n_nodes > 0, "a record is out of order")
               ? stream_plan_add_name(plan, name)
               : 0;
}

int record_get_plan(struct record_input *input,
                    struct stream_plan *plan,
                    bool *ret_is_complete)
{
    uint64_t tag = get_number(input, UINT64_MAX);
    uint32_t flags;

    *ret_is_complete = tag == RECORD_PLAN_END;
    if (tag == RECORD_NODE) {
        return get_node(input, plan);
    }
    if (tag == RECORD_NAME) {
        return get_name(input, plan);
    }
    (void)require(input, tag == RECORD_PLAN_END,
                  "a record is unknown or out of order");
    plan->numbering = get_number(input, UINT64_MAX);
    plan->data_size = get_number(input, INT64_MAX);
    flags =
        get_u32(input, RECORD_PLAN_HAS_ENCRYPTED | RECORD_PLAN_HAS_MANY_XATTRS);
    plan->has_encrypted_files = (flags & RECORD_PLAN_HAS_ENCRYPTED) != 0;
    return 0;
}

/* ---------------------------------------------------------------- contents */

static void get_xattrs(struct record_input *input,
                       struct stream_xattr *xattrs,
                       struct stream_inode *inode)
{
    const ProtobufCBinaryData birth_name = wire_text(RECORD_BIRTH_XATTR);
    uint64_t birth = 0;

    inode->xattrs = xattrs;
    for (size_t n = get_number(input, STREAM_XATTRS_MAX + 1); n > 0; n--) {
        struct stream_xattr xattr = { .name =
                                          get_text(input, NAME_LENGTH_MAX) };

        xattr.value = get_bytes(input, XATTR_VALUE_MAX);
        (void)require(input, xattr.name.len > 0, "an xattr has no name");
        if (xattr.value.len == sizeof birth &&
            name_order_compare(&xattr.name, &birth_name) == 0) {
            memcpy(&birth, xattr.value.data, sizeof birth);
        } else if (require(input, inode->n_xattrs < STREAM_XATTRS_MAX,
                           "a size or number exceeds its limit")) {
            xattrs[inode->n_xattrs++] = xattr;
        }
    }
    inode->birth_ns = (int64_t)le64toh(birth);
}

static void get_inode(struct record_input *input,
                      struct stream_xattr *xattrs,
                      struct stream_inode *ret_inode)
{
    uint32_t mode = get_u32(input, UINT32_MAX);

    (void)require(
        input,
        (mode & ~(ALLPERMS | FILE_FLAGS_ALL << RECORD_FILE_FLAGS_SHIFT)) == 0,
        "a size or number exceeds its limit");
    ret_inode->mode = mode & ALLPERMS;
    ret_inode->file_flags = mode >> RECORD_FILE_FLAGS_SHIFT;
    ret_inode->uid = get_u32(input, UINT32_MAX);
    ret_inode->gid = get_u32(input, UINT32_MAX);
    ret_inode->policy = get_u32(input, UINT32_MAX);
    ret_inode->size = get_number(input, INT64_MAX);
    ret_inode->mtime_ns = (int64_t)get_number(input, UINT64_MAX);
    ret_inode->annotation = get_bytes(input, ANNOTATION_SIZE_MAX);
    get_xattrs(input, xattrs, ret_inode);
}

void record_get_contents(struct record_input *input,
                         struct stream_xattr xattrs[STREAM_XATTRS_MAX],
                         struct stream_record *ret_record)
{
    uint64_t tag = get_number(input, UINT64_MAX);
    ProtobufCBinaryData carried = { 0 };

    if (tag == RECORD_CARRIED) {
        carried = get_bytes(input, STREAM_CARRIED_MAX);
        tag = get_number(input, RECORD_INODE);
    }
    (void)require(input, tag >= RECORD_INODE && tag <= RECORD_LOST,
                  "a record is unknown or out of order");
    *ret_record =
        (struct stream_record){ .kind = STREAM_INODE,
                                .node = get_u32(input, STREAM_NAMES_MAX) };
    if (tag == RECORD_INODE) {
        get_inode(input, xattrs, &ret_record->inode);
        ret_record->inode.carried = carried;
        return;
    }
    if (tag == RECORD_LOST) {
        ret_record->kind = STREAM_LOST;
        return;
    }
    ret_record->offset = get_number(input, INT64_MAX);
    if (tag == RECORD_DATA) {
        ProtobufCBinaryData data = get_bytes(input, STREAM_FRAME_MAX);

        ret_record->kind = STREAM_DATA;
        ret_record->length = data.len;
        ret_record->data = data.data;
    } else {
        ret_record->kind = STREAM_HOLE;
        ret_record->length = get_number(input, INT64_MAX);
    }
    (void)require(input, ret_record->length > 0, "a range is empty");
}
