#include "common/rpc/express/express_wire.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <grpc/byte_buffer.h>
#include <grpc/slice.h>

#include "common/rpc/rpc_message.h"

#define WIRES_MAX 512u

/* Wires get this fraction of RLIMIT_NOFILE. */
#define DESCRIPTOR_DIVISOR 8u

/* So much is encrypted or decrypted at a time, while it is in the processor's
 * cache. A small message with 64 KiB of data fits. */
#define CHUNK_SIZE (68u << 10)

/* A frame of up to this size takes one system call. */
#define START_SIZE 4608u

#define SIZE_SIZE sizeof(uint32_t)

/* The head of a frame, and the two slices of rpc_message_pack(). */
#define PIECES_MAX 3u

/* The beginning of a body. */
struct header {
    uint16_t text_size;
    uint16_t status;
};

#define BODY_SIZE_MAX \
    (sizeof(struct header) + EXPRESS_TEXT_MAX + RPC_STREAM_FRAME_MAX)

struct output {
    struct frame_seal *seal;         /* owned; NULL: plain text */
    grpc_byte_buffer *message;       /* owned; may be NULL */
    struct iovec pieces[PIECES_MAX]; /* what is left of `head` and `message` */
    size_t n_left;                   /* their bytes */
    uint8_t *backlog; /* owned: encrypted, but not sent; may be NULL */
    size_t backlog_size;
    uint8_t head[SIZE_SIZE + sizeof(struct header) + EXPRESS_TEXT_MAX];
};

struct input {
    struct frame_seal *seal; /* owned; NULL: plain text */
    size_t body_size;        /* 0: no frame has begun */
    grpc_slice frame;        /* owned: its body and tag */
    size_t n_received;       /* of `frame` */
    size_t start_size;
    char text[EXPRESS_TEXT_MAX + 1];
    uint8_t start[START_SIZE]; /* the first bytes of the next frames */
};

struct express_wire {
    int fd; /* owned */
    atomic_bool is_broken;
    struct output out;
    struct input in;
};

static atomic_uint n_wires; /* in the process */

static int note_result(struct express_wire *wire, int rc)
{
    if (rc == 0 || rc == -EAGAIN) {
        return rc;
    }
    express_wire_break(wire);
    return -ECONNRESET;
}

/* ------------------------------------------------------------------ sending */

static bool is_sending(const struct output *out)
{
    return out->n_left > 0 || out->backlog != NULL;
}

/* Drop the next `size` bytes, after encrypting them unless `ret_data` is NULL.
 */
static void consume(struct output *out, size_t size, uint8_t *ret_data)
{
    size_t at = 0;

    assert(size <= out->n_left);
    out->n_left -= size;
    for (struct iovec *piece = out->pieces; at < size; piece++) {
        size_t n = MIN(size - at, piece->iov_len);

        if (ret_data != NULL) {
            frame_seal_apply(out->seal, piece->iov_base, n, ret_data + at);
        }
        *piece = (struct iovec){ (uint8_t *)piece->iov_base + n,
                                 piece->iov_len - n };
        at += n;
    }
}

static int send_plain(struct express_wire *wire)
{
    const struct msghdr message = { .msg_iov = wire->out.pieces,
                                    .msg_iovlen = PIECES_MAX };
    ssize_t n = sendmsg(wire->fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL);

    if (n < 0) {
        return -errno;
    }
    consume(&wire->out, (size_t)n, NULL);
    return 0;
}

/* What the socket does not take becomes the backlog, which `data` may be. */
static int send_encrypted(struct express_wire *wire,
                          const uint8_t *data,
                          size_t size)
{
    struct output *out = &wire->out;
    ssize_t n =
        send(wire->fd, data, size,
             MSG_DONTWAIT | MSG_NOSIGNAL | (out->n_left > 0 ? MSG_MORE : 0));
    size_t n_sent = n > 0 ? (size_t)n : 0;

    assert(out->backlog == NULL || data == out->backlog);
    if (n < 0 && errno != EAGAIN) {
        return -ECONNRESET;
    }
    if (n_sent == size) {
        free(out->backlog);
        out->backlog = NULL;
        return 0;
    }
    out->backlog_size = size - n_sent;
    if (out->backlog == NULL) {
        out->backlog = malloc(out->backlog_size);
    }
    if (out->backlog == NULL) {
        return -ENOMEM;
    }
    memmove(out->backlog, data + n_sent, out->backlog_size);
    return -EAGAIN;
}

static int send_chunk(struct express_wire *wire)
{
    uint8_t space[SIZE_SIZE + CHUNK_SIZE + FRAME_SEAL_TAG_SIZE];
    struct output *out = &wire->out;
    size_t size = out->pieces[0].iov_base == out->head ? SIZE_SIZE : 0;
    size_t n = MIN(out->n_left - size, CHUNK_SIZE);
    uint8_t *chunk = space + CHUNK_SIZE - n; /* where the stack is in use */

    assert(n > 0 && out->backlog == NULL);
    memcpy(chunk, out->head, size);
    consume(out, size, NULL);
    consume(out, n, chunk + size);
    size += n;
    if (out->n_left == 0) {
        if (frame_seal_end(out->seal, chunk + size) != 0) {
            return -EBADMSG;
        }
        size += FRAME_SEAL_TAG_SIZE;
    }
    return send_encrypted(wire, chunk, size);
}

static void release_message(struct output *out)
{
    if (out->message != NULL) {
        grpc_byte_buffer_destroy(out->message);
        out->message = NULL;
    }
}

int express_wire_flush(struct express_wire *wire)
{
    struct output *out = &wire->out;
    int rc = 0;

    while (rc == 0 && is_sending(out)) {
        if (wire->is_broken) {
            rc = -ECONNRESET;
        } else if (out->backlog != NULL) {
            rc = send_encrypted(wire, out->backlog, out->backlog_size);
        } else {
            rc = out->seal != NULL ? send_chunk(wire) : send_plain(wire);
        }
    }
    if (rc == 0) {
        release_message(out);
    }
    return note_result(wire, rc);
}

static void add_message(struct output *out, grpc_byte_buffer *message)
{
    const grpc_slice_buffer *slices = &message->data.raw.slice_buffer;

    assert(slices->count < PIECES_MAX &&
           slices->length <= RPC_STREAM_FRAME_MAX);
    for (size_t i = 0; i < slices->count; i++) {
        out->pieces[1 + i] =
            (struct iovec){ GRPC_SLICE_START_PTR(slices->slices[i]),
                            GRPC_SLICE_LENGTH(slices->slices[i]) };
    }
    out->message = message;
    out->n_left += slices->length;
}

int express_wire_send(struct express_wire *wire,
                      const struct express_frame *frame)
{
    struct output *out = &wire->out;
    const char *text = frame->text != NULL ? frame->text : "";
    size_t text_size = strnlen(text, EXPRESS_TEXT_MAX);
    const struct header header = { htole16((uint16_t)text_size),
                                   htole16((uint16_t)frame->status) };
    uint32_t body_size;

    assert(!is_sending(out) && out->message == NULL);
    out->n_left = SIZE_SIZE + sizeof header + text_size;
    out->pieces[0] = (struct iovec){ out->head, out->n_left };
    if (frame->message != NULL) {
        add_message(out, frame->message);
    }
    body_size = (uint32_t)(out->n_left - SIZE_SIZE);
    memcpy(out->head, &(uint32_t){ htole32(body_size) }, SIZE_SIZE);
    memcpy(out->head + SIZE_SIZE, &header, sizeof header);
    memcpy(out->head + SIZE_SIZE + sizeof header, text, text_size);
    if (out->seal != NULL) {
        frame_seal_begin(out->seal, body_size);
    }
    return express_wire_flush(wire);
}

/* ---------------------------------------------------------------- receiving */

static ssize_t receive_some(int fd, uint8_t *ret_data, size_t size)
{
    ssize_t n = recv(fd, ret_data, size, MSG_DONTWAIT);

    if (n > 0) {
        return n;
    }
    return n < 0 && errno == EAGAIN ? -EAGAIN : -ECONNRESET;
}

static uint8_t *next_byte(struct input *in)
{
    return GRPC_SLICE_START_PTR(in->frame) + in->n_received;
}

/* Count the bytes that have arrived at next_byte(), and decrypt them. */
static void note_received(struct input *in, size_t size)
{
    assert(size <= GRPC_SLICE_LENGTH(in->frame) - in->n_received);
    if (in->seal != NULL && in->n_received < in->body_size) {
        frame_seal_apply(in->seal, next_byte(in),
                         MIN(size, in->body_size - in->n_received),
                         next_byte(in));
    }
    in->n_received += size;
}

static int begin_frame(struct input *in, int fd)
{
    uint32_t size;
    size_t n_here;

    while (in->start_size < SIZE_SIZE) {
        ssize_t n = receive_some(fd, in->start + in->start_size,
                                 sizeof in->start - in->start_size);

        if (n < 0) {
            return (int)n;
        }
        in->start_size += (size_t)n;
    }
    memcpy(&size, in->start, SIZE_SIZE);
    size = le32toh(size);
    if (size < sizeof(struct header) || size > BODY_SIZE_MAX) {
        return -EBADMSG;
    }
    in->body_size = size;
    if (in->seal != NULL) {
        frame_seal_begin(in->seal, size);
        size += FRAME_SEAL_TAG_SIZE;
    }
    in->frame = grpc_slice_malloc(size);
    in->n_received = 0;
    n_here = MIN(size, in->start_size - SIZE_SIZE);
    memcpy(next_byte(in), in->start + SIZE_SIZE, n_here);
    note_received(in, n_here);
    in->start_size -= SIZE_SIZE + n_here;
    memmove(in->start, in->start + SIZE_SIZE + n_here, in->start_size);
    return 0;
}

static int end_frame(struct input *in, struct express_frame *ret_frame)
{
    uint8_t *body = GRPC_SLICE_START_PTR(in->frame);
    struct header header;
    grpc_slice message;
    size_t text_size;

    assert(in->body_size >= sizeof header &&
           in->n_received == GRPC_SLICE_LENGTH(in->frame));
    if (in->seal != NULL &&
        frame_seal_end(in->seal, body + in->body_size) != 0) {
        return -EBADMSG;
    }
    memcpy(&header, body, sizeof header);
    text_size = le16toh(header.text_size);
    if (text_size > MIN(EXPRESS_TEXT_MAX, in->body_size - sizeof header)) {
        return -EBADMSG;
    }
    memcpy(in->text, body + sizeof header, text_size);
    in->text[text_size] = '\0';
    message = grpc_slice_sub_no_ref(in->frame, sizeof header + text_size,
                                    in->body_size);
    *ret_frame =
        (struct express_frame){ (grpc_status_code)le16toh(header.status),
                                in->text,
                                grpc_raw_byte_buffer_create(&message, 1) };
    grpc_slice_unref(in->frame);
    in->body_size = 0;
    return 0;
}

int express_wire_receive(struct express_wire *wire,
                         struct express_frame *ret_frame)
{
    struct input *in = &wire->in;
    int rc = in->body_size == 0 ? begin_frame(in, wire->fd) : 0;

    while (rc == 0 && in->n_received < GRPC_SLICE_LENGTH(in->frame)) {
        size_t n_left = GRPC_SLICE_LENGTH(in->frame) - in->n_received;
        ssize_t n = receive_some(
            wire->fd, next_byte(in),
            in->seal != NULL ? MIN(n_left, 2 * (size_t)CHUNK_SIZE) : n_left);

        if (n < 0) {
            return note_result(wire, (int)n);
        }
        note_received(in, (size_t)n);
    }
    return note_result(wire, rc == 0 ? end_frame(in, ret_frame) : rc);
}

bool express_wire_has_input(const struct express_wire *wire)
{
    return wire->in.start_size > 0;
}

/* --------------------------------------------------------------- life cycle */

struct pollfd express_wire_pollfd(const struct express_wire *wire)
{
    return (struct pollfd){ wire->fd, is_sending(&wire->out) ? POLLOUT : POLLIN,
                            0 };
}

void express_wire_break(struct express_wire *wire)
{
    wire->is_broken = true;
    (void)shutdown(wire->fd, SHUT_RDWR);
}

bool express_wire_is_broken(const struct express_wire *wire)
{
    return wire->is_broken;
}

bool express_wire_has_ended(const struct express_wire *wire)
{
    return poll(&(struct pollfd){ wire->fd, POLLIN, 0 }, 1, 0) > 0;
}

bool express_wire_is_affordable(void)
{
    struct rlimit limit;

    return getrlimit(RLIMIT_NOFILE, &limit) == 0 &&
           n_wires < MIN(limit.rlim_cur / DESCRIPTOR_DIVISOR, WIRES_MAX);
}

struct express_wire *express_wire_new(int fd,
                                      const struct express_ticket *ticket,
                                      bool is_server)
{
    struct express_wire *wire = calloc(1, sizeof *wire);

    if (wire == NULL) {
        (void)close(fd);
        return NULL;
    }
    n_wires++;
    wire->fd = fd;
    if (ticket->has_keys) {
        wire->out.seal = frame_seal_new(ticket->keys[is_server], true);
        wire->in.seal = frame_seal_new(ticket->keys[!is_server], false);
    }
    if (ticket->has_keys && (wire->out.seal == NULL || wire->in.seal == NULL)) {
        express_wire_free(wire);
        return NULL;
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
    return wire;
}

void express_wire_free(struct express_wire *wire)
{
    if (wire == NULL) {
        return;
    }
    assert(n_wires > 0);
    release_message(&wire->out);
    free(wire->out.backlog);
    if (wire->in.body_size > 0) {
        grpc_slice_unref(wire->in.frame);
    }
    frame_seal_free(wire->out.seal);
    frame_seal_free(wire->in.seal);
    (void)close(wire->fd);
    free(wire);
    n_wires--;
}
