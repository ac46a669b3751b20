/* Protobuf messages whose bulk travels without being copied.
 *
 * A message may have one bulk field: `bytes`, number 15, not repeated. Being
 * the highest-numbered field it comes last on the wire, so that a message is
 *
 *     the other fields, as protobuf-c packs them | 0x7a | length | bulk
 *
 * which is what any protobuf encoder makes of it. Here the bulk is sent as a
 * slice of its own and received as an iovec over gRPC's slices; only what comes
 * before it goes through protobuf-c. Encodings in another order are legal and
 * decoded too, with a copy. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include <protobuf-c/protobuf-c.h>

#include "common/buf.h"
#include "common/err.h"

struct grpc_byte_buffer;

/* Longest message, bulk included, that is sent or accepted. */
constexpr unsigned RPC_MESSAGE_SIZE_MAX = 8u << 20;

/* Longest frame of a stream (common/rpc/rpc_stream.h): one entry of a Raft log
 * has up to 16 MiB. */
constexpr unsigned RPC_STREAM_FRAME_MAX = 17u << 20;

/* A received payload has at most this many pieces (IOV_MAX: one pwritev). */
constexpr int RPC_PAYLOAD_IOV_MAX = 1024;

constexpr int RPC_MESSAGE_IOV_INLINE = 20;

/* A received message. A zeroed struct is an empty message. Do not move it,
 * because `iov` may point into it. */
struct rpc_message {
    ProtobufCMessage *header; /* owned; its bulk field is empty */
    size_t payload_size;      /* bytes of bulk */
    struct iovec *iov;        /* the bulk: iov_inline or owned; no empty ones */
    size_t n_iov;
    struct iovec iov_inline[RPC_MESSAGE_IOV_INLINE];
    struct grpc_byte_buffer *bytes; /* owned or NULL: backs the iovec */
    uint8_t *flat;                  /* owned or NULL: backs the iovec */
};

/* Encode `message`, whose bulk field must be empty, with `size` bytes of
 * `payload` from `offset` as its bulk. If `size` is 0 there is no bulk, and
 * `payload` may be NULL. The buffer is referenced until gRPC releases the
 * bytes. The caller owns `*ret_bytes`.
 *
 * Errors: -EMSGSIZE  The message is longer than RPC_MESSAGE_SIZE_MAX. */
MUST_CHECK int rpc_message_pack(const ProtobufCMessage *message,
                                struct buf *payload,
                                size_t offset,
                                size_t size,
                                struct grpc_byte_buffer **ret_bytes);

/* buf_unref(), as the destructor of a slice. */
void rpc_message_unref_buf(void *buf);

/* The size of the bulk that ends a message of `size` bytes, or 0 if its first
 * `start_size` bytes show none. */
size_t rpc_message_peek_bulk(const uint8_t *start,
                             size_t start_size,
                             size_t size);

/* Decode a message. Takes ownership of `bytes`, also on failure; NULL counts as
 * malformed. On success the caller releases `message` with rpc_message_close();
 * on failure it is left zeroed.
 *
 * Errors: -EBADMSG malformed; -ENOMEM. */
MUST_CHECK int rpc_message_unpack(const ProtobufCMessageDescriptor *type,
                                  struct grpc_byte_buffer *bytes,
                                  struct rpc_message *message);

/* Copy the bulk, all of it, to `target`. */
void rpc_message_copy_payload(const struct rpc_message *message, void *target);

/* Release everything and zero `message`. */
void rpc_message_close(struct rpc_message *message);
