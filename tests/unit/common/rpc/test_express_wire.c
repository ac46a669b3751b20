/* The frames of express connections, over a pair of sockets. */
#include <errno.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <check.h>
#include <grpc/byte_buffer.h>

#include "common/rpc/express/express_wire.h"
#include "common/rpc/rpc_args.h"
#include "tests/run_suite.h"

constexpr int STEPS_MAX = 100000;

static int fds[2];
static struct express_wire *sender;
static struct express_wire *receiver;
static char bytes[300000];

static unsigned n_sends;

typeof(send) __real_send, __wrap_send;

ssize_t __wrap_send(int fd, const void *data, size_t size, int flags)
{
    n_sends++;
    return __real_send(fd, data, size, flags);
}

static int open_wires(void)
{
    int server_rc = -EAGAIN;
    int client_rc = -EAGAIN;

    for (int i = 0; i < STEPS_MAX && client_rc == -EAGAIN; i++) {
        client_rc = express_wire_open(receiver);
        server_rc =
            server_rc == -EAGAIN ? express_wire_open(sender) : server_rc;
    }
    ck_assert_int_eq(server_rc, client_rc);
    return client_rc;
}

/* A key of 0 stands for plain text. */
static void make_wires(uint8_t sender_key, uint8_t receiver_key)
{
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    ck_assert_int_eq(
        setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &(int){ 5000 }, sizeof(int)),
        0);
    sender = express_wire_new(fds[0],
                              &(struct express_ticket){ .has_key = sender_key,
                                                        .key = { sender_key } },
                              true);
    receiver =
        express_wire_new(fds[1],
                         &(struct express_ticket){ .has_key = receiver_key,
                                                   .key = { receiver_key } },
                         false);
}

static void connect_wires(uint8_t key)
{
    make_wires(key, key);
    ck_assert_int_eq(open_wires(), 0);
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (char)(i * 7 + i / 251);
    }
}

static void tear_down(void)
{
    express_wire_free(sender);
    express_wire_free(receiver);
    rpc_grpc_unref();
}

static int start_frame(size_t size)
{
    grpc_slice slices[] = { grpc_slice_from_copied_buffer(bytes, size / 9),
                            grpc_slice_from_copied_buffer(bytes + size / 9,
                                                          size - size / 9) };
    const struct express_frame frame = {
        GRPC_STATUS_ABORTED, "a secret", grpc_raw_byte_buffer_create(slices, 2)
    };

    grpc_slice_unref(slices[0]);
    grpc_slice_unref(slices[1]);
    return express_wire_send(sender, &frame);
}

static int finish_frame(size_t size)
{
    struct express_frame frame;
    int rc = -EAGAIN;

    for (int i = 0; i < STEPS_MAX && rc == -EAGAIN; i++) {
        (void)express_wire_flush(sender);
        rc = express_wire_receive(receiver, &frame);
    }
    if (rc == 0) {
        const grpc_slice *slice = frame.message->data.raw.slice_buffer.slices;

        ck_assert_int_eq(frame.status, GRPC_STATUS_ABORTED);
        ck_assert_str_eq(frame.text, "a secret");
        ck_assert_uint_eq(GRPC_SLICE_LENGTH(*slice), size);
        ck_assert_int_eq(memcmp(GRPC_SLICE_START_PTR(*slice), bytes, size), 0);
        grpc_byte_buffer_destroy(frame.message);
    }
    return rc;
}

static int pass_frame(size_t size)
{
    (void)start_frame(size);
    return finish_frame(size);
}

START_TEST(frames_of_any_size_pass_a_small_socket)
{
    static const size_t bases[] = { 0, 4570, (16 << 10) - 30, (260 << 10) - 30,
                                    sizeof bytes - 40 };

    connect_wires((uint8_t)_i);
    for (size_t i = 0; i < 200; i++) {
        ck_assert_int_eq(pass_frame(bases[i % 5] + i / 5), 0);
    }
}
END_TEST

START_TEST(the_records_of_a_block_take_one_system_call)
{
    const int size = (256 << 10) + 400;

    connect_wires(1);
    ck_assert_int_eq(
        setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &size, sizeof size), 0);
    n_sends = 0;
    ck_assert_int_eq(pass_frame(size), 0);
    ck_assert_uint_eq(n_sends, 1);
}
END_TEST

START_TEST(a_frame_that_was_read_ahead_is_reported)
{
    connect_wires((uint8_t)_i);
    ck_assert_int_eq(pass_frame(0), 0);
    ck_assert_int_eq(start_frame(30), 0);
    ck_assert_int_eq(start_frame(40), 0);
    ck_assert_int_eq(finish_frame(30), 0);
    ck_assert(express_wire_has_input(receiver));
    ck_assert_int_eq(finish_frame(40), 0);
    ck_assert(!express_wire_has_input(receiver));
}
END_TEST

/* The list of ciphers follows a random number and a session id of 32 bytes each
 * (RFC 8446, section 4.1.2). With `_i` 0, the ticket names no cipher. */
START_TEST(the_client_offers_a_cipher_that_the_ticket_names)
{
    const size_t first_cipher = 5 + 4 + 2 + 32 + 1 + 32 + 2;
    uint8_t has_key = (uint8_t)(1 | 1 << _i);
    uint8_t seen[2000];

    ck_assert_uint_eq(psk_stream_ciphers() & 0xf, 0xe);
    make_wires(has_key, has_key);
    ck_assert_int_eq(express_wire_open(receiver), -EAGAIN);
    ck_assert_int_gt(recv(fds[0], seen, sizeof seen, MSG_PEEK), 100);
    ck_assert_int_eq(seen[first_cipher] << 8 | seen[first_cipher + 1],
                     0x1300 + (_i != 0 ? _i : 1));
    ck_assert_int_eq(open_wires(), 0);
    ck_assert_int_eq(pass_frame(100), 0);
}
END_TEST

START_TEST(another_key_is_refused)
{
    make_wires(2, 1);
    ck_assert_int_eq(open_wires(), -ECONNRESET);
}
END_TEST

/* RFC 8446, sections 4.1.2 and 4.2.1. The name must be within the first packet.
 */
START_TEST(a_connection_begins_with_a_hello_of_tls_13)
{
    static const char only_13[] = "\x00\x2b\x00\x03\x02\x03\x04";
    uint8_t seen[2000];
    ssize_t n;

    make_wires(1, 1);
    ck_assert_int_eq(express_wire_open(receiver), -EAGAIN);
    n = recv(fds[0], seen, sizeof seen, MSG_PEEK);
    ck_assert(n > 5 && n < 1000);
    ck_assert(seen[0] == 0x16 && seen[5] == 1 &&
              n == 5 + (seen[3] << 8 | seen[4]));
    ck_assert_ptr_nonnull(memmem(seen, (size_t)n, only_13, sizeof only_13 - 1));
}
END_TEST

START_TEST(a_heartbeat_is_heard_but_is_no_frame)
{
    connect_wires((uint8_t)_i);
    (void)express_wire_take_heard(receiver);
    ck_assert_int_eq(finish_frame(0), -EAGAIN);
    ck_assert(!express_wire_take_heard(receiver));
    express_wire_send_heartbeat(sender);
    express_wire_send_heartbeat(sender);
    ck_assert_int_eq(finish_frame(0), -EAGAIN);
    ck_assert(express_wire_take_heard(receiver));
    ck_assert_int_eq(pass_frame(10), 0);
}
END_TEST

/* Pass a heartbeat, and return its bytes in the socket. */
static int measure_heartbeat(void)
{
    struct express_frame frame;
    int size = 0;

    express_wire_send_heartbeat(sender);
    return ioctl(fds[1], FIONREAD, &size) == 0 &&
                   express_wire_receive(receiver, &frame) == -EAGAIN
               ? size
               : -1;
}

/* A key update is a record of its own, which precedes a frame. */
START_TEST(the_key_is_updated)
{
    unsigned n = 1;
    int usual;

    connect_wires(1);
    usual = measure_heartbeat();
    while (n <= PSK_STREAM_KEY_RECORDS && measure_heartbeat() == usual) {
        n++;
    }
    ck_assert_uint_eq(n, PSK_STREAM_KEY_RECORDS - 1);
    ck_assert_int_eq(pass_frame(sizeof bytes), 0);
}
END_TEST

START_TEST(a_frame_is_encrypted_and_cannot_be_changed_or_repeated)
{
    char seen[200];
    ssize_t n;

    connect_wires(1);
    ck_assert_int_eq(pass_frame(0), 0);
    ck_assert_int_eq(start_frame(50), 0);
    n = recv(fds[1], seen, sizeof seen, _i == 0 ? 0 : MSG_PEEK);
    ck_assert_int_gt(n, 50);
    ck_assert_ptr_null(memmem(seen, (size_t)n, "secret", 6));
    if (_i == 0) {
        seen[40] ^= 1;
    } else {
        ck_assert_int_eq(finish_frame(50), 0);
    }
    ck_assert_int_eq(send(fds[0], seen, (size_t)n, 0), n);
    ck_assert_int_eq(finish_frame(50), -ECONNRESET);
    ck_assert_int_eq(express_wire_fault(receiver), EXPRESS_DAMAGED);
    ck_assert_int_eq(start_frame(50), -ECONNRESET);
    ck_assert_int_eq(express_wire_fault(sender), EXPRESS_DAMAGED);
}
END_TEST

START_TEST(a_size_past_its_limit_breaks_the_wire)
{
    uint8_t header[8] = { 4 };

    connect_wires(0);
    header[_i == 0 ? 3 : 5] = 2;
    ck_assert_int_eq(send(fds[0], header, sizeof header, 0), sizeof header);
    ck_assert_int_eq(finish_frame(0), -ECONNRESET);
    ck_assert(express_wire_has_ended(sender));
    ck_assert_int_eq(start_frame(10), -ECONNRESET);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("express_wire");
    TCase *tc = tcase_create("frames");

    tcase_add_checked_fixture(tc, rpc_grpc_ref, tear_down);
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, frames_of_any_size_pass_a_small_socket, 0, 2);
    tcase_add_test(tc, the_records_of_a_block_take_one_system_call);
    tcase_add_loop_test(tc, a_frame_that_was_read_ahead_is_reported, 0, 2);
    tcase_add_loop_test(tc, the_client_offers_a_cipher_that_the_ticket_names, 0,
                        4);
    tcase_add_test(tc, another_key_is_refused);
    tcase_add_test(tc, a_connection_begins_with_a_hello_of_tls_13);
    tcase_add_loop_test(tc, a_heartbeat_is_heard_but_is_no_frame, 0, 2);
    tcase_add_test(tc, the_key_is_updated);
    tcase_add_loop_test(
        tc, a_frame_is_encrypted_and_cannot_be_changed_or_repeated, 0, 2);
    tcase_add_loop_test(tc, a_size_past_its_limit_breaks_the_wire, 0, 2);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
