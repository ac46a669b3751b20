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
#include <sys/socket.h>
#include <unistd.h>

#include <grpc/byte_buffer.h>
#include <grpc/slice.h>

#include "common/clock.h"
#include "common/rpc/express/express_payload.h"
#include "common/rpc/rpc_message.h"

/* A frame of up to this size takes one read. */
constexpr unsigned START_SIZE = 4608;

/* Only a request of this size is worth express_payload_place(). */
constexpr unsigned PLACED_SIZE_MIN = 64u << 10;

constexpr size_t SIZE_SIZE = sizeof(uint32_t);

/* The head of a frame, and the two slices of rpc_message_pack(). */
constexpr unsigned PIECES_MAX = 3;

constexpr unsigned HEARTBEAT_STATUS = 0xffff;

/* The beginning of a body. */
struct header {
    uint16_t text_size;
    uint16_t status;
};

constexpr size_t BODY_SIZE_MAX =
    sizeof(struct header) + EXPRESS_TEXT_MAX + RPC_STREAM_FRAME_MAX;

static_assert(sizeof(struct express_name) == PSK_STREAM_IDENTITY_SIZE,
              "a name is the identity of a key");

struct output {
    grpc_byte_buffer *message;       /* owned; may be NULL */
    struct iovec pieces[PIECES_MAX]; /* what is left of `head` and `message` */
    size_t n_left;                   /* their bytes */
    uint8_t head[SIZE_SIZE + sizeof(struct header) + EXPRESS_TEXT_MAX];
};

struct input {
    size_t body_size;  /* 0: no frame has begun */
    grpc_slice body;   /* owned */
    size_t n_received; /* of `body` */
    size_t start_size;
    char text[EXPRESS_TEXT_MAX + 1];
    uint8_t start[START_SIZE]; /* the first bytes of the next frames */
};

struct express_wire {
    int fd;                 /* owned */
    struct psk_stream *tls; /* owned; NULL: plain text */
    _Atomic enum express_fault fault;
    bool is_server;
    bool is_greeted; /* the handshake is over, or the name has passed */
    bool has_heard;
    int64_t progress_ms;
    struct output out;
    struct input in;
};

static struct {
    const struct rpc_method *_Atomic method; /* set last; NULL: there is none */
    express_payload_cb *_Atomic place;
} placing;

static int note_result(struct express_wire *wire, int rc)
{
    if (rc == 0 || rc == -EAGAIN) {
        return rc;
    }
    express_wire_break(wire, rc == -EBADMSG ? EXPRESS_DAMAGED : EXPRESS_LOST);
    return -ECONNRESET;
}

/* ---------------------------------------------------------------- receiving */

static ssize_t receive_some(struct express_wire *wire,
                            uint8_t *ret_data,
                            size_t size)
{
    ssize_t n;

    if (wire->tls != nullptr) {
        n = psk_stream_read(wire->tls, ret_data, size);
    } else {
        n = recv(wire->fd, ret_data, size, MSG_DONTWAIT);
        n = n > 0 ? n : n < 0 && errno == EAGAIN ? -EAGAIN : -ECONNRESET;
    }
    if (n > 0) {
        wire->has_heard = true;
        wire->progress_ms = clock_mono_ms();
    }
    return n;
}

static int fill_start(struct express_wire *wire, size_t size_min)
{
    struct input *in = &wire->in;

    while (in->start_size < size_min) {
        ssize_t n = receive_some(wire, in->start + in->start_size,
                                 sizeof in->start - in->start_size);

        if (n < 0) {
            return (int)n;
        }
        in->start_size += (size_t)n;
    }
    return 0;
}

static void drop_start(struct input *in, size_t size)
{
    assert(size <= in->start_size);
    in->start_size -= size;
    memmove(in->start, in->start + size, in->start_size);
}

void express_payload_place(const struct rpc_method *method,
                           express_payload_cb *place)
{
    assert(placing.method == nullptr || placing.method == method);
    placing.place = place;
    placing.method = method;
}

/* Allocate the body of a large request, which has filled `in->start`. */
static grpc_slice place_body(const struct input *in,
                             size_t size,
                             size_t text_size)
{
    const struct rpc_method *method = placing.method;
    size_t message_at = sizeof(struct header) + text_size;
    const uint8_t *body = in->start + SIZE_SIZE;
    struct buf *buf = nullptr;
    size_t payload_size = 0;
    size_t offset = 0;

    assert(in->start_size == START_SIZE && size >= START_SIZE);
    if (method != nullptr && strlen(method->path) == text_size &&
        memcmp(method->path, body + sizeof(struct header), text_size) == 0) {
        payload_size = rpc_message_peek_bulk(
            body + message_at, START_SIZE - SIZE_SIZE - message_at,
            size - message_at);
    }
    if (payload_size > 0) {
        buf = placing.place(payload_size, &offset);
    }
    if (buf == nullptr || offset < size - payload_size) {
        buf_unref(buf);
        return grpc_slice_malloc(size);
    }
    assert(offset + payload_size <= buf->size);
    return grpc_slice_new_with_user_data(buf->data + offset + payload_size -
                                             size,
                                         size, rpc_message_unref_buf, buf);
}

/* Receive the first bytes of a frame, and allocate its body. */
static int begin_frame(struct express_wire *wire, bool *ret_is_heartbeat)
{
    struct input *in = &wire->in;
    struct header header;
    uint32_t size;
    bool is_large;
    int rc = fill_start(wire, SIZE_SIZE + sizeof header);

    if (rc != 0) {
        return rc;
    }
    memcpy(&size, in->start, SIZE_SIZE);
    memcpy(&header, in->start + SIZE_SIZE, sizeof header);
    size = le32toh(size);
    if (size < sizeof header || size > BODY_SIZE_MAX ||
        le16toh(header.text_size) >
            MIN(EXPRESS_TEXT_MAX, size - sizeof header)) {
        return -EBADMSG;
    }
    is_large = wire->is_server && size >= PLACED_SIZE_MIN;
    rc = is_large ? fill_start(wire, START_SIZE) : 0;
    if (rc != 0) {
        return rc;
    }
    *ret_is_heartbeat =
        size == sizeof header && le16toh(header.status) == HEARTBEAT_STATUS;
    in->n_received = MIN(size, in->start_size - SIZE_SIZE);
    if (!*ret_is_heartbeat) {
        in->body_size = size;
        in->body = is_large ? place_body(in, size, le16toh(header.text_size))
                            : grpc_slice_malloc(size);
        memcpy(GRPC_SLICE_START_PTR(in->body), in->start + SIZE_SIZE,
               in->n_received);
    }
    drop_start(in, SIZE_SIZE + in->n_received);
    return 0;
}

static void end_frame(struct input *in, struct express_frame *ret_frame)
{
    const uint8_t *body = GRPC_SLICE_START_PTR(in->body);
    struct header header;
    grpc_slice message;
    size_t text_size;

    assert(in->body_size >= sizeof header && in->n_received == in->body_size);
    memcpy(&header, body, sizeof header);
    text_size = le16toh(header.text_size);
    memcpy(in->text, body + sizeof header, text_size);
    in->text[text_size] = '\0';
    message = grpc_slice_sub_no_ref(in->body, sizeof header + text_size,
                                    in->body_size);
    *ret_frame =
        (struct express_frame){ (grpc_status_code)le16toh(header.status),
                                in->text,
                                grpc_raw_byte_buffer_create(&message, 1) };
    grpc_slice_unref(in->body);
    in->body_size = 0;
}

int express_wire_receive(struct express_wire *wire,
                         struct express_frame *ret_frame)
{
    struct input *in = &wire->in;
    bool is_heartbeat;
    int rc = 0;

    assert(wire->is_greeted);
    while (rc == 0 && in->body_size == 0) {
        rc = begin_frame(wire, &is_heartbeat);
    }
    while (rc == 0 && in->n_received < in->body_size) {
        ssize_t n =
            receive_some(wire, GRPC_SLICE_START_PTR(in->body) + in->n_received,
                         in->body_size - in->n_received);

        rc = (int)MIN(n, 0);
        in->n_received += (size_t)MAX(n, 0);
    }
    if (rc == 0) {
        end_frame(in, ret_frame);
    }
    return note_result(wire, rc);
}

bool express_wire_has_input(const struct express_wire *wire)
{
    return wire->in.start_size > 0 ||
           (wire->tls != nullptr && psk_stream_has_input(wire->tls));
}

/* ------------------------------------------------------------------ sending */

bool express_wire_is_sending(const struct express_wire *wire)
{
    return wire->out.n_left > 0 ||
           (wire->tls != nullptr && psk_stream_has_backlog(wire->tls));
}

static void drop_sent(struct output *out, size_t size)
{
    assert(size <= out->n_left);
    out->n_left -= size;
    for (struct iovec *piece = out->pieces; size > 0; piece++) {
        size_t n = MIN(size, piece->iov_len);

        *piece = (struct iovec){ (uint8_t *)piece->iov_base + n,
                                 piece->iov_len - n };
        size -= n;
    }
}

static int send_some(struct express_wire *wire)
{
    const struct msghdr message = { .msg_iov = wire->out.pieces,
                                    .msg_iovlen = PIECES_MAX };
    ssize_t n;

    if (wire->tls == nullptr) {
        n = sendmsg(wire->fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
        n = n >= 0 ? n : errno == EAGAIN ? -EAGAIN : -ECONNRESET;
    } else if (psk_stream_has_backlog(wire->tls)) {
        n = psk_stream_flush(wire->tls);
    } else {
        n = psk_stream_write(wire->tls, wire->out.pieces, PIECES_MAX);
    }
    if (n < 0) {
        return (int)n;
    }
    drop_sent(&wire->out, (size_t)n);
    wire->progress_ms = clock_mono_ms();
    return 0;
}

/* A peer that has received a damaged record says so before it closes. */
static int find_send_error(struct express_wire *wire)
{
    uint8_t ignored[START_SIZE];
    ssize_t n = 1;

    while (n > 0 && wire->tls != nullptr && wire->fault == EXPRESS_SOUND) {
        n = psk_stream_read(wire->tls, ignored, sizeof ignored);
    }
    return n == -EBADMSG ? -EBADMSG : -ECONNRESET;
}

static void release_message(struct output *out)
{
    if (out->message != nullptr) {
        grpc_byte_buffer_destroy(out->message);
        out->message = nullptr;
    }
}

int express_wire_flush(struct express_wire *wire)
{
    int rc = 0;

    while (rc == 0 && express_wire_is_sending(wire)) {
        rc = wire->fault == EXPRESS_SOUND ? send_some(wire) : -ECONNRESET;
    }
    if (rc == 0) {
        release_message(&wire->out);
    }
    return note_result(wire, rc == -ECONNRESET ? find_send_error(wire) : rc);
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

/* A broken wire may still have a part of its last frame. */
static int send_frame(struct express_wire *wire,
                      unsigned status,
                      const char *text,
                      grpc_byte_buffer *message)
{
    struct output *out = &wire->out;
    size_t text_size = strnlen(text, EXPRESS_TEXT_MAX);
    const struct header header = { htole16((uint16_t)text_size),
                                   htole16((uint16_t)status) };
    uint32_t size;

    assert(wire->fault != EXPRESS_SOUND ||
           (wire->is_greeted && out->n_left == 0 && out->message == nullptr));
    release_message(out);
    out->n_left = SIZE_SIZE + sizeof header + text_size;
    out->pieces[0] = (struct iovec){ out->head, out->n_left };
    if (message != nullptr) {
        add_message(out, message);
    }
    size = htole32((uint32_t)(out->n_left - SIZE_SIZE));
    memcpy(out->head, &size, SIZE_SIZE);
    memcpy(out->head + SIZE_SIZE, &header, sizeof header);
    memcpy(out->head + SIZE_SIZE + sizeof header, text, text_size);
    wire->has_heard = false;
    return express_wire_flush(wire);
}

int express_wire_send(struct express_wire *wire,
                      const struct express_frame *frame)
{
    return send_frame(wire, frame->status,
                      frame->text != nullptr ? frame->text : "",
                      frame->message);
}

void express_wire_send_heartbeat(struct express_wire *wire)
{
    assert(wire->is_server);
    if (send_frame(wire, HEARTBEAT_STATUS, "", nullptr) != 0) {
        express_wire_break(wire, EXPRESS_STALLED);
    }
}

/* ------------------------------------------------------------------ opening */

static int greet(struct express_wire *wire)
{
    int rc;

    if (wire->tls != nullptr) {
        return psk_stream_handshake(wire->tls);
    }
    if (!wire->is_server) {
        return express_wire_flush(wire);
    }
    rc = fill_start(wire, sizeof(struct express_name));
    if (rc == 0) {
        drop_start(&wire->in, sizeof(struct express_name));
    }
    return rc;
}

int express_wire_open(struct express_wire *wire)
{
    bool is_heartbeat = false;
    int rc = wire->is_greeted ? 0 : greet(wire);

    wire->is_greeted = rc == 0;
    if (rc == 0 && wire->is_server) {
        express_wire_send_heartbeat(wire);
        rc = wire->fault == EXPRESS_SOUND ? 0 : -ECONNRESET;
    } else if (rc == 0) {
        rc = begin_frame(wire, &is_heartbeat);
        rc = rc == 0 && !is_heartbeat ? -ECONNRESET : rc;
    }
    return note_result(wire, rc);
}

/* -------------------------------------------------------------------- state */

bool express_wire_take_heard(struct express_wire *wire)
{
    bool has_heard = wire->has_heard;

    wire->has_heard = false;
    return has_heard;
}

int64_t express_wire_progress_ms(const struct express_wire *wire)
{
    return wire->progress_ms;
}

/* A client also gets heartbeats while it sends. */
struct pollfd express_wire_pollfd(const struct express_wire *wire)
{
    struct pollfd wanted = { wire->fd, POLLIN, 0 };

    if (express_wire_is_sending(wire)) {
        wanted.events = wire->is_server ? POLLOUT : POLLOUT | POLLIN;
    }
    return wanted;
}

void express_wire_break(struct express_wire *wire, enum express_fault fault)
{
    enum express_fault sound = EXPRESS_SOUND;

    assert(fault != EXPRESS_SOUND);
    if (atomic_compare_exchange_strong(&wire->fault, &sound, fault)) {
        (void)shutdown(wire->fd, SHUT_RDWR);
    }
}

enum express_fault express_wire_fault(const struct express_wire *wire)
{
    return wire->fault;
}

bool express_wire_has_ended(const struct express_wire *wire)
{
    return poll(&(struct pollfd){ wire->fd, POLLIN, 0 }, 1, 0) > 0;
}

/* --------------------------------------------------------------- life cycle */

struct express_wire *express_wire_new(int fd,
                                      const struct express_ticket *ticket,
                                      bool is_server)
{
    struct express_wire *wire = calloc(1, sizeof *wire);

    if (wire == nullptr) {
        (void)close(fd);
        return nullptr;
    }
    express_budget_take();
    wire->fd = fd;
    wire->is_server = is_server;
    wire->progress_ms = clock_mono_ms();
    if (ticket->has_key) {
        wire->tls = psk_stream_new(fd, (const uint8_t *)&ticket->name,
                                   ticket->key, ticket->has_key, is_server);
    } else if (!is_server) {
        memcpy(wire->out.head, &ticket->name, sizeof ticket->name);
        wire->out.n_left = sizeof ticket->name;
        wire->out.pieces[0] =
            (struct iovec){ wire->out.head, wire->out.n_left };
    }
    if (ticket->has_key && wire->tls == nullptr) {
        express_wire_free(wire);
        return nullptr;
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
    return wire;
}

void express_wire_free(struct express_wire *wire)
{
    if (wire == nullptr) {
        return;
    }
    release_message(&wire->out);
    if (wire->in.body_size > 0) {
        grpc_slice_unref(wire->in.body);
    }
    psk_stream_free(wire->tls);
    (void)close(wire->fd);
    free(wire);
    express_budget_return();
}
