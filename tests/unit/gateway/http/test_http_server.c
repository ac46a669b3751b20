/* The HTTP server with test handlers, through raw sockets on loopback. */
#include <arpa/inet.h>
#include <errno.h>
#include <microhttpd.h>
#include <netinet/tcp.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "common/fd_io.h"
#include "tests/run_suite.h"

#include "gateway/http/connection.h"
#include "gateway/http/server.h"
#include "gateway/http/text.h"
#include "gateway/protocol/reply.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

constexpr int LONG_MS = 600000;
constexpr int SHORT_MS = 2500;
constexpr unsigned STREAM_SIZE = 1u << 20;

static struct arena arena;
static struct http_server *server;
static int64_t patience_ms; /* of the next server */
static int n_reset;         /* atomic: handlers that have seen -ECONNRESET */

static void count_reset(int rc)
{
    if (rc == -ECONNRESET) {
        (void)__atomic_fetch_add(&n_reset, 1, __ATOMIC_RELAXED);
    }
}

static void echo(struct http_request *request)
{
    struct text body = { .arena = request->arena };
    const void *data = nullptr;
    size_t size = 0;
    int rc;

    while ((rc = http_read(request, 3, &data, &size)) == 0 && size > 0) {
        text_add_bytes(&body, data, size);
    }
    count_reset(rc);
    http_respond(request, 200, body.data, body.size);
}

static void refuse_midway(struct http_request *request)
{
    const void *data;
    size_t size;

    count_reset(http_read(request, 1, &data, &size));
    http_respond(request, 403, "no.", 3);
}

/* An http_body_cb that fails at the offset `*context`. */
static int produce(void *context, uint64_t offset, void *buffer, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        ((char *)buffer)[i] = (char)('a' + (offset + i) % 23);
    }
    return offset + size > *(const uint64_t *)context ? -EIO : 0;
}

static void stream(struct http_request *request, uint64_t size, uint64_t n_good)
{
    count_reset(http_respond_stream(request, 200, size, produce, &n_good));
    if (request->status == 0) {
        http_respond(request, 500, nullptr, 0);
    }
}

static void fail_slowly(struct http_request *http)
{
    struct s3_request request = { .http = http, .arena = http->arena };

    for (int i = 0; i < 2; i++) {
        request.keep_alive_ms = 1; /* long ago */
        s3_keep_alive(&request);
    }
    s3_reply_error(&request, S3_INVALID_PART);
}

static void name_congestion_control(struct http_request *request)
{
    char *name = arena_alloc(request->arena, 16);

    (void)getsockopt(request->connection->fd, IPPROTO_TCP, TCP_CONGESTION, name,
                     &(socklen_t){ 15 });
    http_respond(request, 200, name, strlen(name));
}

static void handle(void *, struct http_request *request)
{
    const char *path = request->path;

    connection_set_state(request->connection, CONNECTION_SIGNED);
    if (request->flaw != HTTP_FLAW_NONE) {
        http_respond(request, 400, "flaw", 4);
    } else if (strcmp(path, "/echo") == 0) {
        echo(request);
    } else if (strcmp(path, "/busy") == 0) {
        (void)usleep((SHORT_MS + 1000) * 1000);
        echo(request);
    } else if (strcmp(path, "/midway") == 0) {
        refuse_midway(request);
    } else if (strcmp(path, "/stream") == 0) {
        stream(request, STREAM_SIZE, STREAM_SIZE);
    } else if (strcmp(path, "/endless") == 0) {
        stream(request, INT64_MAX, INT64_MAX);
    } else if (strcmp(path, "/torn") == 0) {
        stream(request, STREAM_SIZE, STREAM_SIZE - 1);
    } else if (strcmp(path, "/unreadable") == 0) {
        stream(request, STREAM_SIZE, 0);
    } else if (strcmp(path, "/congestion") == 0) {
        name_congestion_control(request);
    } else if (strcmp(path, "/slow") == 0) {
        fail_slowly(request);
    } else {
        http_set_header(request, "X-Text", "a\r\nb");
        http_respond(request, 403, "no.", 3);
    }
}

static void start(unsigned connections_max, int64_t idle_ms)
{
    const struct http_server_config config = {
        .address = "127.0.0.1:0",
        .connections_max = connections_max,
        .idle_ms = idle_ms,
        .patience_ms = patience_ms,
        .handle = handle,
    };
    struct errmsg msg = { "" };

    http_server_free(server);
    ck_assert_msg(http_server_new(&config, &server, &msg) == 0, "%s", msg.text);
}

static void setup(void)
{
    n_reset = 0;
    patience_ms = 0;
    start(16, LONG_MS);
}

static void teardown(void)
{
    http_server_free(server);
    server = nullptr;
    arena_close(&arena);
}

static void close_socket(void *fd)
{
    (void)close(*(int *)fd);
}

static void put(int fd, const char *text)
{
    ck_assert_int_eq(fd_write_all(fd, text, strlen(text)), 0);
}

/* Connect and send `text`. The socket is closed with the arena. */
static int open_with(const char *text)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET,
        .sin_port = htons((uint16_t)http_server_port(server)),
        .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
    };
    int *fd = ARENA_NEW(&arena, int, 1);

    *fd = socket(AF_INET, SOCK_STREAM, 0);
    arena_defer(&arena, close_socket, fd);
    ck_assert_int_eq(
        connect(*fd, (const struct sockaddr *)&address, sizeof address), 0);
    put(*fd, text);
    return *fd;
}

/* Read until the input ends with `end`, or to its end if that is NULL. */
static const char *get(int fd, const char *end)
{
    struct text text = { .arena = &arena };
    char buffer[4096];
    ssize_t size;

    while ((size = read(fd, buffer, end != nullptr ? 1 : sizeof buffer)) > 0) {
        text_add_bytes(&text, buffer, (size_t)size);
        if (end != nullptr && strstr(text.data, end) != nullptr) {
            return text.data;
        }
    }
    ck_assert_msg(end == nullptr, "got only '%s'", text_get(&text));
    ck_assert_int_eq(size, 0);
    return text_get(&text);
}

static const char *expect(int fd, const char *status, const char *end)
{
    const char *response = get(fd, end);

    ck_assert_msg(strncmp(response, "HTTP/1.1 ", 9) == 0 &&
                      strncmp(response + 9, status, 3) == 0,
                  "%.200s", response);
    return response;
}

static void wait_for_resets(int n)
{
    while (__atomic_load_n(&n_reset, __ATOMIC_RELAXED) < n) {
        (void)usleep(1000);
    }
}

#define ECHO_HEAD "PUT /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n"
#define CHUNKED_HEAD \
    "PUT /echo HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
#define EXPECT "Expect: 100-continue\r\n\r\n"

START_TEST(one_connection_carries_bodies_of_every_kind)
{
    int fd = open_with(
        ECHO_HEAD
        "\r\nfirst" CHUNKED_HEAD "4\r\nseco\r\n2\r\nnd\r\n0\r\n\r\n"
        "PUT /refuse HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nthird"
        "PUT /midway HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\n\r\nfourth"
        "GET /refuse HTTP/1.1\r\nHost: a\r\n\r\n" ECHO_HEAD "\r\nsixth");

    (void)expect(fd, "200", "\r\n\r\nfirst");
    (void)expect(fd, "200", "\r\n\r\nsecond");
    (void)expect(fd, "403", "no.");
    (void)expect(fd, "403", "no.");
    ck_assert_ptr_nonnull(strstr(expect(fd, "403", "no."), "X-Text: a  b\r\n"));
    (void)expect(fd, "200", "\r\n\r\nsixth");
}
END_TEST

START_TEST(only_a_handler_that_reads_sends_100_continue)
{
    int fd = open_with(ECHO_HEAD EXPECT);

    (void)expect(fd, "100", "\r\n\r\n");
    put(fd, "hello");
    (void)expect(fd, "200", "hello");
    put(fd, "PUT /refuse HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n" EXPECT);
    (void)expect(fd, "403", nullptr);
}
END_TEST

static const char *const refusing_paths[] = { "/refuse", "/midway" };

START_TEST(a_refusal_reaches_a_client_that_sends_everything_first)
{
    const size_t size = 32u << 20;
    int fd = open_with(arena_printf(
        &arena, "PUT %s HTTP/1.1\r\nHost: a\r\nContent-Length: %zu\r\n\r\n",
        refusing_paths[_i], size));

    ck_assert_int_eq(fd_write_all(fd, arena_alloc(&arena, size), size), 0);
    (void)expect(fd, "403", "no.");
}
END_TEST

static const char *const flawed_headers[] = {
    "Content-Length: 5\r\nTransfer-Encoding: chunked",
    "Content-Length: 0\r\nContent-Length: 5",
    "Transfer-Encoding: gzip, chunked",
    "Content-Length : 5",
    "Host: b",
    "X: a\rb",
#if MHD_VERSION < 0x01000000 /* later ones unfold lines, as RFC 9112 allows */
    "X: a,\r\n b",
    "Content-: 5\r\n\tLength",
#endif
};

START_TEST(an_ambiguous_request_ends_its_connection)
{
    int fd = open_with(arena_printf(
        &arena,
        "PUT /echo HTTP/1.1\r\nHost: a\r\n%s\r\n\r\n0\r\n\r\n" ECHO_HEAD
        "\r\nhello",
        flawed_headers[_i]));

    ck_assert_ptr_null(strstr(expect(fd, "400", nullptr), "hello"));
}
END_TEST

#define PADDED_REQUEST "GET /echo HTTP/1.1\r\nHost: a\r\nX: %0*d\r\n\r\n"

START_TEST(headers_are_limited)
{
    int fd = open_with(
        arena_printf(&arena, PADDED_REQUEST, HTTP_HEAD_SIZE_MAX - 19, 0));

    (void)expect(fd, "200", "\r\n\r\n");
    put(fd, arena_printf(&arena, PADDED_REQUEST, HTTP_HEAD_SIZE_MAX - 18, 0));
    (void)expect(fd, "400", "flaw");
}
END_TEST

static const char *const incomplete_requests[] = {
    ECHO_HEAD "\r\nhel",
    CHUNKED_HEAD "3\r\nhel\r\n",
    CHUNKED_HEAD "3\r\nhel\r\nzz\r\n0\r\n\r\n",
};

START_TEST(a_truncated_body_is_an_error_for_the_handler)
{
    int fd = open_with(incomplete_requests[_i]);

    ck_assert_int_eq(shutdown(fd, SHUT_WR), 0);
    wait_for_resets(1);
}
END_TEST

START_TEST(a_stream_arrives_whole)
{
    int fd = open_with(
        "HEAD /stream HTTP/1.1\r\nHost: a\r\n\r\nGET /stream HTTP/1.0\r\n\r\n");
    char *expected = arena_alloc(&arena, STREAM_SIZE + 1);

    (void)produce(&(uint64_t){ 0 }, 0, expected, STREAM_SIZE);
    ck_assert_ptr_nonnull(
        strstr(expect(fd, "200", "\r\n\r\n"), "Content-Length: 1048576\r\n"));
    (void)expect(fd, "200", "\r\n\r\n");
    ck_assert(strcmp(get(fd, nullptr), expected) == 0);
}
END_TEST

START_TEST(a_failed_stream_never_looks_complete)
{
    int fd = open_with("GET /unreadable HTTP/1.1\r\nHost: a\r\n\r\nGET /torn "
                       "HTTP/1.1\r\nHost: a\r\n\r\n");

    (void)expect(fd, "500", "\r\n\r\n");
    (void)expect(fd, "200", "\r\n\r\n");
    ck_assert_uint_lt(strlen(get(fd, nullptr)), STREAM_SIZE);
}
END_TEST

START_TEST(a_slow_reply_may_end_in_an_error)
{
    int fd = open_with("POST /slow HTTP/1.0\r\n\r\n");

    ck_assert_ptr_nonnull(strstr(expect(fd, "200", nullptr),
                                 "\r\n\r\n" XML_DECLARATION
                                 " <Error><Code>InvalidPart<"));
    fd = open_with("POST /slow HTTP/1.1\r\nHost: a\r\n\r\n" ECHO_HEAD
                   "\r\nhello");
    (void)expect(fd, "200", "</Error>\r\n0\r\n\r\n");
    (void)expect(fd, "200", "hello");
}
END_TEST

START_TEST(stalled_clients_are_cut_off)
{
    start(16, SHORT_MS);
    (void)open_with(ECHO_HEAD "\r\nhel");
    (void)open_with("GET /endless HTTP/1.1\r\nHost: a\r\n\r\n");
    ck_assert_str_eq(get(open_with(""), nullptr), "");
    wait_for_resets(2);
}
END_TEST

START_TEST(slow_headers_do_not_extend_the_deadline)
{
    int fd;

    start(16, SHORT_MS);
    fd = open_with("GET /echo HTTP/1.1\r\nHost: a\r\n");
    while (send(fd, "X", 1, MSG_NOSIGNAL) == 1) {
        (void)usleep(50000);
    }
    ck_assert(errno == EPIPE || errno == ECONNRESET);
}
END_TEST

START_TEST(a_busy_handler_is_not_idle)
{
    start(16, SHORT_MS);
    (void)expect(
        open_with(
            "PUT /busy HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nok"),
        "200", "\r\n\r\nok");
}
END_TEST

START_TEST(an_idle_connection_makes_room)
{
    int active, stalled;

    start(2, LONG_MS);
    active = open_with(ECHO_HEAD EXPECT);
    (void)expect(active, "100", "\r\n\r\n");
    stalled = open_with(ECHO_HEAD);
    (void)expect(open_with(ECHO_HEAD "\r\nthird"), "200", "third");
    ck_assert_str_eq(get(stalled, nullptr), "");
    put(active, "hello");
    (void)expect(active, "200", "hello");
}
END_TEST

START_TEST(clients_beyond_the_limit_wait_for_their_turn)
{
    int clients[8];

    start(3, LONG_MS);
    for (size_t i = 0; i < COUNT(clients); i++) {
        clients[i] = open_with(ECHO_HEAD EXPECT);
    }
    for (size_t i = 0; i < COUNT(clients); i++) {
        (void)expect(clients[i], "100", "\r\n\r\n");
        ck_assert_uint_le(http_server_count_connections(server), 3);
        put(clients[i], "hello");
        (void)expect(clients[i], "200", "hello");
    }
}
END_TEST

START_TEST(draining_lets_a_request_finish)
{
    int idle = open_with(ECHO_HEAD "\r\nfirst");
    int active = open_with(ECHO_HEAD EXPECT);

    (void)expect(idle, "200", "first");
    (void)expect(active, "100", "\r\n\r\n");
    http_server_drain(server);
    ck_assert_str_eq(get(idle, nullptr), "");
    put(active, "hello");
    ck_assert_ptr_nonnull(strstr(expect(active, "200", nullptr), "hello"));
    while (http_server_count_connections(server) > 0) {
        (void)usleep(1000);
    }
}
END_TEST

START_TEST(stopping_ends_paused_handlers)
{
    (void)expect(open_with(ECHO_HEAD EXPECT), "100", "\r\n\r\n");
    (void)expect(open_with("GET /endless HTTP/1.1\r\nHost: a\r\n\r\n"), "200",
                 "\r\n\r\n");
    http_server_free(server);
    server = nullptr;
    ck_assert_int_eq(n_reset, 2);
}
END_TEST

START_TEST(only_a_refused_request_is_cut_while_there_is_room)
{
    int admitted, refused;

    patience_ms = 50;
    start(16, LONG_MS);
    admitted = open_with(ECHO_HEAD EXPECT);
    (void)expect(admitted, "100", "\r\n\r\n");
    refused = open_with(
        "PUT /refuse HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n");
    ck_assert_str_eq(get(refused, nullptr), "");
    put(admitted, "hello");
    (void)expect(admitted, "200", "hello");
}
END_TEST

START_TEST(a_trickling_body_makes_room)
{
    int slow, next;

    patience_ms = 50;
    start(1, LONG_MS);
    slow = open_with(
        "PUT /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 99999\r\n" EXPECT);
    (void)expect(slow, "100", "\r\n\r\n");
    next = open_with(ECHO_HEAD "\r\nhello");
    while (send(slow, "X", 1, MSG_NOSIGNAL) == 1) {
        (void)usleep(10000);
    }
    (void)expect(next, "200", "hello");
}
END_TEST

START_TEST(an_unread_download_makes_room)
{
    patience_ms = 50;
    start(1, LONG_MS);
    (void)expect(open_with("GET /endless HTTP/1.1\r\nHost: a\r\n\r\n"), "200",
                 "\r\n\r\n");
    (void)expect(open_with(ECHO_HEAD "\r\nhello"), "200", "hello");
}
END_TEST

START_TEST(a_connection_on_loopback_is_not_paced)
{
    (void)expect(open_with("GET /congestion HTTP/1.1\r\nHost: a\r\n"
                           "Connection: close\r\n\r\n"),
                 "200", "reno");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("http_server");
    TCase *tcase = tcase_create("http_server");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, one_connection_carries_bodies_of_every_kind);
    tcase_add_test(tcase, only_a_handler_that_reads_sends_100_continue);
    tcase_add_loop_test(tcase,
                        a_refusal_reaches_a_client_that_sends_everything_first,
                        0, COUNT(refusing_paths));
    tcase_add_loop_test(tcase, an_ambiguous_request_ends_its_connection, 0,
                        COUNT(flawed_headers));
    tcase_add_test(tcase, headers_are_limited);
    tcase_add_loop_test(tcase, a_truncated_body_is_an_error_for_the_handler, 0,
                        COUNT(incomplete_requests));
    tcase_add_test(tcase, a_stream_arrives_whole);
    tcase_add_test(tcase, a_failed_stream_never_looks_complete);
    tcase_add_test(tcase, a_slow_reply_may_end_in_an_error);
    tcase_add_test(tcase, stalled_clients_are_cut_off);
    tcase_add_test(tcase, slow_headers_do_not_extend_the_deadline);
    tcase_add_test(tcase, a_busy_handler_is_not_idle);
    tcase_add_test(tcase, an_idle_connection_makes_room);
    tcase_add_test(tcase, clients_beyond_the_limit_wait_for_their_turn);
    tcase_add_test(tcase, draining_lets_a_request_finish);
    tcase_add_test(tcase, stopping_ends_paused_handlers);
    tcase_add_test(tcase, only_a_refused_request_is_cut_while_there_is_room);
    tcase_add_test(tcase, a_trickling_body_makes_room);
    tcase_add_test(tcase, an_unread_download_makes_room);
    tcase_add_test(tcase, a_connection_on_loopback_is_not_paced);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
