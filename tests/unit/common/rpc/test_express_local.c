/* Nobody but the two holders of a ticket's key gets a local connection. */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include <check.h>

#include "common/rpc/express/express_local.h"
#include "tests/run_suite.h"

constexpr int PORT = 7700;

static struct express_ticket ticket;
static struct express_local_request request;
static int listener;

static void set_up(void)
{
    ck_assert_int_eq(getrandom(&ticket, sizeof ticket, 0), sizeof ticket);
    ticket.has_key = true;
    listener = express_local_listen(ticket.name.id, PORT);
    ck_assert_int_ge(listener, 0);
}

static void tear_down(void)
{
    ck_assert(!express_local_peek(listener, &request));
    (void)close(listener);
}

/* Returns the client's end, and leaves its request in `request`. */
static int dial(const struct express_ticket *own)
{
    int fd = express_local_dial(own, PORT);

    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(express_local_confirm(fd, own), -EAGAIN);
    ck_assert(express_local_peek(listener, &request));
    ck_assert_mem_eq(&request.name, &own->name, sizeof own->name);
    return fd;
}

static void expect_refusal(int client, const struct express_ticket *known)
{
    ck_assert_int_eq(express_local_take(listener, &request, known), -EACCES);
    ck_assert_int_eq(express_local_confirm(client, &ticket), -EACCES);
    (void)close(client);
}

START_TEST(both_ends_prove_the_key)
{
    int client = dial(&ticket);
    int server = express_local_take(listener, &request, &ticket);
    char byte;

    ck_assert_int_eq(express_local_confirm(client, &ticket), 0);
    ck_assert_int_eq(write(client, "x", 1), 1);
    ck_assert_int_eq(read(server, &byte, 1), 1);
    ck_assert_int_eq(byte, 'x');
    (void)close(client);
    (void)close(server);
}
END_TEST

START_TEST(a_name_without_the_key_is_refused)
{
    struct express_ticket guessed = ticket;

    guessed.key[0] ^= 1;
    expect_refusal(dial(&guessed), &ticket);
    expect_refusal(dial(&ticket), nullptr);
}
END_TEST

START_TEST(a_client_refuses_its_own_proof)
{
    int pair[2];

    expect_refusal(dial(&ticket), nullptr);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    ck_assert_int_eq(write(pair[1], request.proof, sizeof request.proof),
                     sizeof request.proof);
    ck_assert_int_eq(express_local_confirm(pair[0], &ticket), -EACCES);
    (void)close(pair[0]);
    (void)close(pair[1]);
}
END_TEST

START_TEST(the_socket_belongs_to_one_server_and_port)
{
    ck_assert_int_eq(express_local_listen(ticket.name.id, PORT), -EADDRINUSE);
    ck_assert_int_eq(express_local_dial(&ticket, PORT + 1), -ECONNREFUSED);
}
END_TEST

/* In another network namespace, take the server's name and a client's request.
 */
static void *intercept(void *ret_request)
{
    int impostor;
    int client;

    if (unshare(CLONE_NEWNET) != 0) {
        return nullptr;
    }
    impostor = express_local_listen(ticket.name.id, PORT);
    client = express_local_dial(&ticket, PORT);
    ck_assert(express_local_peek(impostor, ret_request));
    (void)close(client);
    (void)close(impostor);
    return ret_request;
}

START_TEST(a_relayed_proof_is_refused)
{
    struct express_local_request relayed;
    pthread_t thread;
    void *result;
    int client;

    ck_assert_int_eq(pthread_create(&thread, nullptr, intercept, &relayed), 0);
    ck_assert_int_eq(pthread_join(thread, &result), 0);
    ck_assert_ptr_nonnull(result);
    client = dial(&ticket);
    request = relayed;
    expect_refusal(client, &ticket);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("express_local");
    TCase *tc = tcase_create("proofs");

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_add_test(tc, both_ends_prove_the_key);
    tcase_add_test(tc, a_name_without_the_key_is_refused);
    tcase_add_test(tc, a_client_refuses_its_own_proof);
    tcase_add_test(tc, the_socket_belongs_to_one_server_and_port);
    if (geteuid() == 0) {
        tcase_add_test(tc, a_relayed_proof_is_refused);
    }
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
