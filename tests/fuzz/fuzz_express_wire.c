/* Mutated frames against the receiver of an express connection:
 * `fuzz_express_wire SEED SECONDS`.
 *
 * However the bytes are cut into pieces, sound frames must arrive. A plain
 * frame must have the text and the message that its bytes have. With keys, no
 * frame may arrive from the first changed byte on. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include <grpc/byte_buffer.h>

#include "common/rpc/express/express_wire.h"
#include "tests/fuzz/fuzz.h"

#define HEAD_SIZE        8u
#define MESSAGE_SIZE_MAX 6000u

/* A wire, and the socket at its other end. */
struct pair {
    struct express_wire *wire; /* owned */
    int fd;                    /* owned */
};

static struct pair open_pair(bool has_keys, bool is_server)
{
    const struct express_ticket ticket = { .has_keys = has_keys,
                                           .keys = { { 1 }, { 2 } } };
    int fds[2];

    if (socketpair(AF_UNIX, SOCK_STREAM, 0, fds) != 0) {
        abort();
    }
    return (struct pair){ express_wire_new(fds[0], &ticket, is_server),
                          fds[1] };
}

static void close_pair(const struct pair *pair)
{
    express_wire_free(pair->wire);
    (void)close(pair->fd);
}

static size_t make_frames(bool has_keys, uint8_t *ret_data)
{
    static const char bytes[MESSAGE_SIZE_MAX] = "the beginning of a message";
    const struct pair pair = open_pair(has_keys, false);
    ssize_t size;

    for (size_t n = 1 + fuzz_below(4); n > 0; n--) {
        grpc_slice slice = grpc_slice_from_copied_buffer(
            bytes, fuzz_below(fuzz_one_in(4) ? sizeof bytes : 40));
        const struct express_frame frame = {
            GRPC_STATUS_OK, fuzz_one_in(2) ? "/a/method" : NULL,
            grpc_raw_byte_buffer_create(&slice, 1)
        };

        grpc_slice_unref(slice);
        (void)express_wire_send(pair.wire, &frame);
    }
    size = recv(pair.fd, ret_data, FUZZ_INPUT_SIZE_MAX, 0);
    close_pair(&pair);
    return (size_t)MAX(size, 0);
}

/* Returns the bytes that the frame at `data` occupies, or 0 if it was received
 * wrongly. */
static size_t measure(const struct express_frame *frame,
                      const uint8_t *data,
                      bool has_keys)
{
    const grpc_slice *slice = frame->message->data.raw.slice_buffer.slices;
    size_t size = grpc_byte_buffer_length(frame->message);
    size_t text_size = data[4] | (size_t)data[5] << 8;

    if (has_keys) {
        return HEAD_SIZE + strlen(frame->text) + size + FRAME_SEAL_TAG_SIZE;
    }
    data += HEAD_SIZE;
    return text_size <= EXPRESS_TEXT_MAX &&
                   memcmp(frame->text, data, text_size) == 0 &&
                   memcmp(GRPC_SLICE_START_PTR(*slice), data + text_size,
                          size) == 0
               ? HEAD_SIZE + text_size + size
               : 0;
}

/* Returns how many bytes belong to frames that have arrived, or SIZE_MAX if one
 * was wrong. */
static size_t feed(const uint8_t *data, size_t size, bool has_keys)
{
    const struct pair pair = open_pair(has_keys, true);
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
            size_t n = measure(&frame, data + n_accepted, has_keys);

            n_accepted = n > 0 ? n_accepted + n : SIZE_MAX;
            grpc_byte_buffer_destroy(frame.message);
        }
    }
    close_pair(&pair);
    return n_accepted;
}

static bool run_round(void)
{
    static uint8_t sound[FUZZ_INPUT_SIZE_MAX];
    static uint8_t data[FUZZ_INPUT_SIZE_MAX];
    const bool has_keys = fuzz_one_in(2);
    const size_t sound_size = make_frames(has_keys, sound);
    size_t size = sound_size;
    size_t n_accepted;

    memcpy(data, sound, size);
    if (feed(data, size, has_keys) != size) {
        return fuzz_fail("a sound frame was lost");
    }
    for (size_t n = 1 + fuzz_below(3); n > 0; n--) {
        size = fuzz_mutate(data, size, sizeof data, HEAD_SIZE);
    }
    n_accepted = feed(data, size, has_keys);
    if (n_accepted > size) {
        return fuzz_fail("a frame differs from its bytes");
    }
    return !has_keys ||
           (n_accepted <= sound_size && memcmp(data, sound, n_accepted) == 0) ||
           fuzz_fail("a changed frame was accepted");
}

static bool replay_frames(const struct fuzz_input *input)
{
    size_t n_accepted = feed(input->data, input->size, false);

    return input->is_sound ? n_accepted == input->size
                           : n_accepted <= input->size;
}

static const struct fuzz_corpus corpora[] = {
    { "express_wire/*", replay_frames },
    { NULL, NULL },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}
