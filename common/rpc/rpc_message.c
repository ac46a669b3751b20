#include "common/rpc/rpc_message.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/byte_buffer.h>
#include <grpc/grpc.h>
#include <grpc/slice.h>

constexpr int BULK_FIELD = 15;
constexpr int BULK_TAG = (BULK_FIELD << 3) | 2;

/* Tag and length of the bulk: one byte, and a varint of at most five. */
constexpr int BULK_PREFIX_SIZE_MAX = 6;

/* Headers up to this size are gathered on the stack, even if they span
 * slices. */
constexpr int GATHER_SIZE = 4096;

static uint8_t *put_varint(uint8_t *p, uint64_t value)
{
    while (value >= 0x80) {
        *p++ = (uint8_t)(value | 0x80);
        value >>= 7;
    }
    *p++ = (uint8_t)value;
    return p;
}

void rpc_message_unref_buf(void *buf)
{
    buf_unref((struct buf *)buf);
}

int rpc_message_pack(const ProtobufCMessage *message,
                     struct buf *payload,
                     size_t offset,
                     size_t size,
                     grpc_byte_buffer **ret_bytes)
{
    size_t header_size = protobuf_c_message_get_packed_size(message);
    grpc_slice slices[2];
    size_t n_slices = 1;
    uint8_t *p;

    if (size > RPC_MESSAGE_SIZE_MAX || header_size > RPC_MESSAGE_SIZE_MAX ||
        header_size + BULK_PREFIX_SIZE_MAX + size > RPC_MESSAGE_SIZE_MAX) {
        return -EMSGSIZE;
    }
    if (size == 0) {
        slices[0] = grpc_slice_malloc(header_size);
        (void)protobuf_c_message_pack(message, GRPC_SLICE_START_PTR(slices[0]));
    } else {
        assert(payload != nullptr && offset <= payload->size &&
               size <= payload->size - offset);
        slices[0] = grpc_slice_malloc(header_size + BULK_PREFIX_SIZE_MAX);
        p = GRPC_SLICE_START_PTR(slices[0]);
        p += protobuf_c_message_pack(message, p);
        *p++ = BULK_TAG;
        p = put_varint(p, size);
        GRPC_SLICE_SET_LENGTH(slices[0],
                              (size_t)(p - GRPC_SLICE_START_PTR(slices[0])));
        slices[1] = grpc_slice_new_with_user_data(payload->data + offset, size,
                                                  rpc_message_unref_buf,
                                                  buf_ref(payload));
        n_slices = 2;
    }
    *ret_bytes = grpc_raw_byte_buffer_create(slices, n_slices);
    for (size_t i = 0; i < n_slices; i++) {
        grpc_slice_unref(slices[i]);
    }
    return 0;
}

/* ------------------------------------------------------------- finding bulk */

/* A window on the first bytes of a message. */
struct scan {
    const uint8_t *p;   /* next byte */
    const uint8_t *end; /* of the window */
};

/* Read a tag or a length; protobuf-c accepts at most five bytes for these. Like
 * the other scanners, it returns false if the input is malformed or the window
 * ends first. */
static bool scan_varint(struct scan *scan, uint64_t *ret_value)
{
    uint64_t value = 0;

    for (unsigned i = 0; i < 5 && scan->p < scan->end; i++) {
        value |= (uint64_t)(*scan->p & 0x7f) << (7 * i);
        if ((*scan->p++ & 0x80) == 0) {
            *ret_value = value;
            return true;
        }
    }
    return false;
}

static bool skip_bytes(struct scan *scan, uint64_t n)
{
    if (n > (uint64_t)(scan->end - scan->p)) {
        return false;
    }
    scan->p += n;
    return true;
}

static bool skip_long_varint(struct scan *scan)
{
    for (unsigned i = 0; i < 10 && scan->p < scan->end; i++) {
        if ((*scan->p++ & 0x80) == 0) {
            return true;
        }
    }
    return false;
}

static bool skip_value(struct scan *scan, unsigned wire_type)
{
    uint64_t n;

    switch (wire_type) {
    case PROTOBUF_C_WIRE_TYPE_VARINT:
        return skip_long_varint(scan);
    case PROTOBUF_C_WIRE_TYPE_64BIT:
        return skip_bytes(scan, 8);
    case PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED:
        return scan_varint(scan, &n) && skip_bytes(scan, n);
    case PROTOBUF_C_WIRE_TYPE_32BIT:
        return skip_bytes(scan, 4);
    default:
        return false;
    }
}

/* Locate the bulk field in the first `size` bytes of a message. */
static bool find_bulk(const uint8_t *data,
                      size_t size,
                      size_t *ret_header_size,
                      size_t *ret_bulk_offset,
                      uint64_t *ret_bulk_size)
{
    struct scan scan = { .p = data, .end = data + size };
    uint64_t tag;

    do {
        *ret_header_size = (size_t)(scan.p - data);
        if (!scan_varint(&scan, &tag)) {
            return false;
        }
    } while (tag != BULK_TAG && skip_value(&scan, (unsigned)(tag & 7)));
    if (tag != BULK_TAG || !scan_varint(&scan, ret_bulk_size)) {
        return false;
    }
    *ret_bulk_offset = (size_t)(scan.p - data);
    return true;
}

size_t rpc_message_peek_bulk(const uint8_t *start,
                             size_t start_size,
                             size_t size)
{
    size_t header_size;
    size_t offset;
    uint64_t bulk_size;

    assert(start_size <= size);
    return find_bulk(start, start_size, &header_size, &offset, &bulk_size) &&
                   bulk_size == size - offset
               ? size - offset
               : 0;
}

/* ----------------------------------------------------------------- decoding */

static size_t slice_count(const grpc_byte_buffer *bytes)
{
    return bytes->data.raw.slice_buffer.count;
}

static struct iovec slice_bytes(const grpc_byte_buffer *bytes, size_t i)
{
    grpc_slice *slice = &bytes->data.raw.slice_buffer.slices[i];

    return (struct iovec){ GRPC_SLICE_START_PTR(*slice),
                           GRPC_SLICE_LENGTH(*slice) };
}

/* Copy up to `size` of the message's first bytes. */
static size_t gather(const grpc_byte_buffer *bytes,
                     uint8_t *target,
                     size_t size)
{
    size_t n = 0;

    for (size_t i = 0; i < slice_count(bytes) && n < size; i++) {
        struct iovec part = slice_bytes(bytes, i);
        size_t take = part.iov_len < size - n ? part.iov_len : size - n;

        memcpy(target + n, part.iov_base, take);
        n += take;
    }
    return n;
}

static const ProtobufCFieldDescriptor *bulk_field(
    const ProtobufCMessageDescriptor *type)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(type, BULK_FIELD);

    if (field == nullptr || field->type != PROTOBUF_C_TYPE_BYTES ||
        field->label == PROTOBUF_C_LABEL_REPEATED ||
        field->default_value != nullptr ||
        (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        return nullptr;
    }
    return field;
}

static void point_at_one(struct rpc_message *message, struct iovec whole)
{
    message->iov = message->iov_inline;
    message->iov[0] = whole;
    message->n_iov = 1;
    message->payload_size = whole.iov_len;
}

/* A peer may send any number of tiny frames; then one copy is better. */
static int flatten_payload(struct rpc_message *message, size_t offset)
{
    const grpc_byte_buffer *bytes = message->bytes;
    size_t total = bytes->data.raw.slice_buffer.length;

    message->flat = malloc(total);
    if (message->flat == nullptr) {
        return -ENOMEM;
    }
    (void)gather(bytes, message->flat, total);
    point_at_one(message,
                 (struct iovec){ message->flat + offset, total - offset });
    return 0;
}

/* Point the iovec at the bytes from `offset` on. */
static int point_at_slices(struct rpc_message *message, size_t offset)
{
    const grpc_byte_buffer *bytes = message->bytes;
    size_t n = slice_count(bytes);

    message->iov = message->iov_inline;
    if (n > RPC_PAYLOAD_IOV_MAX) {
        return flatten_payload(message, offset);
    }
    if (n > RPC_MESSAGE_IOV_INLINE) {
        message->iov = malloc(n * sizeof *message->iov);
        if (message->iov == nullptr) {
            message->iov = message->iov_inline;
            return -ENOMEM;
        }
    }
    for (size_t i = 0; i < n; i++) {
        struct iovec part = slice_bytes(bytes, i);
        size_t skip = part.iov_len < offset ? part.iov_len : offset;

        offset -= skip;
        if (part.iov_len == skip) {
            continue;
        }
        message->iov[message->n_iov++] =
            (struct iovec){ (uint8_t *)part.iov_base + skip,
                            part.iov_len - skip };
        message->payload_size += part.iov_len - skip;
    }
    return 0;
}

/* Split the message if everything after the header in `data` is bulk, and set
 * `*ret_split` accordingly. Errors: those of rpc_message_unpack() */
static int try_split(const ProtobufCMessageDescriptor *type,
                     const uint8_t *data,
                     size_t size,
                     struct rpc_message *message,
                     bool *ret_split)
{
    size_t total = message->bytes->data.raw.slice_buffer.length;
    size_t header_size;
    size_t offset;
    uint64_t bulk_size;

    *ret_split = find_bulk(data, size, &header_size, &offset, &bulk_size) &&
                 bulk_size == total - offset;
    if (!*ret_split) {
        return 0;
    }
    message->header =
        protobuf_c_message_unpack(type, nullptr, header_size, data);
    if (message->header == nullptr) {
        return -EBADMSG;
    }
    return point_at_slices(message, offset);
}

/* Take the bulk out of the unpacked message. */
static void detach_bulk(const ProtobufCFieldDescriptor *field,
                        struct rpc_message *message)
{
    ProtobufCBinaryData *bulk =
        (ProtobufCBinaryData *)(void *)((uint8_t *)message->header +
                                        field->offset);

    if (bulk->len > 0) {
        message->flat = bulk->data;
        point_at_one(message, (struct iovec){ bulk->data, bulk->len });
        *bulk = (ProtobufCBinaryData){ 0 };
    }
}

static int unpack_flat(const ProtobufCMessageDescriptor *type,
                       const uint8_t *data,
                       size_t size,
                       struct rpc_message *message)
{
    const ProtobufCFieldDescriptor *field = bulk_field(type);

    message->header = protobuf_c_message_unpack(type, nullptr, size, data);
    if (message->header == nullptr) {
        return -EBADMSG;
    }
    if (field != nullptr) {
        detach_bulk(field, message);
    }
    return 0;
}

static int unpack_gathered(const ProtobufCMessageDescriptor *type,
                           struct rpc_message *message)
{
    size_t total = message->bytes->data.raw.slice_buffer.length;
    uint8_t *data = malloc(total);
    int rc;

    if (data == nullptr) {
        return -ENOMEM;
    }
    (void)gather(message->bytes, data, total);
    rc = unpack_flat(type, data, total, message);
    free(data);
    return rc;
}

static int unpack(const ProtobufCMessageDescriptor *type,
                  struct rpc_message *message)
{
    const grpc_byte_buffer *bytes = message->bytes;
    size_t total = bytes->data.raw.slice_buffer.length;
    bool has_bulk = bulk_field(type) != nullptr;
    bool is_split = false;
    uint8_t start[GATHER_SIZE];
    struct iovec first = { start, 0 };
    size_t n;
    int rc = 0;

    if (slice_count(bytes) > 0) {
        first = slice_bytes(bytes, 0);
    }
    if (has_bulk && first.iov_len > 0) {
        rc = try_split(type, first.iov_base, first.iov_len, message, &is_split);
        if (rc != 0 || is_split) {
            return rc;
        }
    }
    if (first.iov_len == total) {
        return unpack_flat(type, first.iov_base, total, message);
    }
    n = gather(bytes, start, sizeof start);
    if (n == total) {
        return unpack_flat(type, start, total, message);
    }
    if (has_bulk) {
        rc = try_split(type, start, n, message, &is_split);
        if (rc != 0 || is_split) {
            return rc;
        }
    }
    return unpack_gathered(type, message);
}

static void release_bytes(struct rpc_message *message)
{
    if (message->bytes != nullptr) {
        grpc_byte_buffer_destroy(message->bytes);
        message->bytes = nullptr;
    }
}

int rpc_message_unpack(const ProtobufCMessageDescriptor *type,
                       grpc_byte_buffer *bytes,
                       struct rpc_message *message)
{
    int rc = -EBADMSG;

    message->header = nullptr;
    message->payload_size = 0;
    message->iov = nullptr;
    message->n_iov = 0;
    message->bytes = bytes;
    message->flat = nullptr;
    if (bytes != nullptr && bytes->type == GRPC_BB_RAW &&
        bytes->data.raw.compression == GRPC_COMPRESS_NONE) {
        rc = unpack(type, message);
    }
    if (rc != 0) {
        rpc_message_close(message);
        return rc;
    }
    if (message->payload_size == 0 || message->flat != nullptr) {
        release_bytes(message);
    }
    return 0;
}

void rpc_message_copy_payload(const struct rpc_message *message, void *target)
{
    uint8_t *p = target;

    for (size_t i = 0; i < message->n_iov; i++) {
        memcpy(p, message->iov[i].iov_base, message->iov[i].iov_len);
        p += message->iov[i].iov_len;
    }
}

void rpc_message_close(struct rpc_message *message)
{
    if (message->header != nullptr) {
        protobuf_c_message_free_unpacked(message->header, nullptr);
        message->header = nullptr;
    }
    if (message->iov != message->iov_inline) {
        free(message->iov);
    }
    message->iov = nullptr;
    message->n_iov = 0;
    message->payload_size = 0;
    free(message->flat);
    message->flat = nullptr;
    release_bytes(message);
}
