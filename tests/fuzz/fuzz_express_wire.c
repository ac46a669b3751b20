/* Mutated frames against the receiver of an express connection:
 * `fuzz_express_wire SEED SECONDS`.
 *
 * However the bytes are cut into pieces, sound frames must arrive, and a frame
 * must have the text and the message that its bytes have. The frames are the
 * same with TLS, whose records OpenSSL parses. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include <grpc/byte_buffer.h>

#include "common/rpc/express/express_wire.h"
#include "tests/fuzz/fuzz.h"

constexpr unsigned HEAD_SIZE = 8;
constexpr unsigned MESSAGE_SIZE_MAX = 6000;

/* A wire, and the socket at its other end. */
struct pair {
    struct express_wire *wire; /* owned */
    int fd;                    /* owned */
};

/* The wire is a server's, and is open. */
static struct pair open_pair(void)
{
    const struct express_ticket ticket = { .has_key = false };
    uint8_t heartbeat[HEAD_SIZE];
    struct pair pair;
    int fds[2];

    if (socketpair(AF_UNIX, SOCK_STREAM, 0, fds) != 0) {
        abort();
    }
    pair = (struct pair){ express_wire_new(fds[0], &ticket, true), fds[1] };
    if (send(pair.fd, &ticket.name, sizeof ticket.name, 0) < 0 ||
        express_wire_open(pair.wire) != 0 ||
        recv(pair.fd, heartbeat, sizeof heartbeat, 0) != HEAD_SIZE) {
        abort();
    }
    return pair;
}

static void close_pair(const struct pair *pair)
{
    express_wire_free(pair->wire);
    (void)close(pair->fd);
}

static size_t make_frames(uint8_t *ret_data)
{
    static const char bytes[MESSAGE_SIZE_MAX] = "the beginning of a message";
    const struct pair pair = open_pair();
    ssize_t size;

    for (size_t n = 1 + fuzz_below(4); n > 0; n--) {
        grpc_slice slice = grpc_slice_from_copied_buffer(
            bytes, fuzz_below(fuzz_one_in(4) ? sizeof bytes : 40));
        const struct express_frame frame = {
            GRPC_STATUS_OK, fuzz_one_in(2) ? "/a/method" : nullptr,
            grpc_raw_byte_buffer_create(&slice, 1)
        };

        grpc_slice_unref(slice);
        if (fuzz_one_in(4)) {
            express_wire_send_heartbeat(pair.wire);
        }
        (void)express_wire_send(pair.wire, &frame);
    }
    size = recv(pair.fd, ret_data, FUZZ_INPUT_SIZE_MAX, 0);
    close_pair(&pair);
    return (size_t)MAX(size, 0);
}

/* Returns the bytes that the frame at `data` occupies, or 0 if it was received
 * wrongly. */
static size_t measure(const struct express_frame *frame, const uint8_t *data)
{
    const grpc_slice *slice = frame->message->data.raw.slice_buffer.slices;
    size_t size = grpc_byte_buffer_length(frame->message);
    size_t start = 0;
    size_t text_size;

    while (memcmp(data + start, "\4\0\0\0\0\0\xff\xff", HEAD_SIZE) == 0) {
        start += HEAD_SIZE; /* a heartbeat */
    }
    text_size = data[start + 4] | (size_t)data[start + 5] << 8;
    data += start + HEAD_SIZE;
    return text_size <= EXPRESS_TEXT_MAX &&
                   memcmp(frame->text, data, text_size) == 0 &&
                   memcmp(GRPC_SLICE_START_PTR(*slice), data + text_size,
                          size) == 0
               ? start + HEAD_SIZE + text_size + size
               : 0;
}

/* Returns how many bytes belong to frames that have arrived, or SIZE_MAX if one
 * was wrong. */
static size_t feed(const uint8_t *data, size_t size)
{
    const struct pair pair = open_pair();
    size_t n_accepted = 0;
    size_t n_sent = 0;
    int rc = -EAGAIN;

    while (n_accepted <= n_sent &&
           (rc == 0 || (rc == -EAGAIN && n_sent < size))) {
        struct express_frame frame;

        if (rc != 0) {
            size_t n = 1 + fuzz_below(fuzz_one_in(4) ? size : 9);

            n_sent +=
                (size_t)send(pair.fd, data + n_sent, MIN(n, size - n_sent), 0);
        }
        rc = express_wire_receive(pair.wire, &frame);
        if (rc == 0) {
            size_t n = measure(&frame, data + n_accepted);

            n_accepted = n > 0 ? n_accepted + n : SIZE_MAX;
            grpc_byte_buffer_destroy(frame.message);
        }
    }
    close_pair(&pair);
    return n_accepted;
}

static bool run_round(void)
{
    static uint8_t data[FUZZ_INPUT_SIZE_MAX];
    size_t size = make_frames(data);

    if (feed(data, size) != size) {
        return fuzz_fail("a sound frame was lost");
    }
    for (size_t n = 1 + fuzz_below(3); n > 0; n--) {
        size = fuzz_mutate(data, size, sizeof data, HEAD_SIZE);
    }
    return feed(data, size) <= size ||
           fuzz_fail("a frame differs from its bytes");
}

static bool replay_frames(const struct fuzz_input *input)
{
    size_t n_accepted = feed(input->data, input->size);

    return input->is_sound ? n_accepted == input->size
                           : n_accepted <= input->size;
}

static const struct fuzz_corpus corpora[] = {
    { "express_wire/*", replay_frames },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}
