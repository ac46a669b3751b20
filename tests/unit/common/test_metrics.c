#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <check.h>

#include "common/metrics.h"
#include "common/metrics_http.h"
#include "tests/lib/loopback.h"
#include "tests/run_suite.h"

#define US 1000
#define S  1000000000

/* ------------------------------------------------------------------- pages */

static char *page_text;
static size_t page_size;
static FILE *page;

static void begin_page(void)
{
    page = open_memstream(&page_text, &page_size);
    ck_assert_ptr_nonnull(page);
}

static void check_page(const char *wanted)
{
    ck_assert_int_eq(fclose(page), 0);
    ck_assert_str_eq(page_text, wanted);
    free(page_text);
}

/* How often the page has the text. */
static unsigned count_text(const char *text)
{
    unsigned n = 0;

    ck_assert_int_eq(fflush(page), 0);
    for (const char *at = page_text; (at = strstr(at, text)) != NULL; at++) {
        n++;
    }
    return n;
}

static void end_page(void)
{
    ck_assert_int_eq(fclose(page), 0);
    free(page_text);
}

START_TEST(what_would_end_a_text_is_escaped)
{
    const struct metric_label labels[] = { { "path", "C:\\a \"b\"\nc" },
                                           { "empty", "" } };

    begin_page();
    metric_begin(page, "x_total", METRIC_COUNTER, "a \\ \"b\"\nc");
    metric_sample(page, "x_total", labels, 2, 3);
    check_page("# HELP x_total a \\\\ \"b\"\\nc\n"
               "# TYPE x_total counter\n"
               "x_total{path=\"C:\\\\a \\\"b\\\"\\nc\",empty=\"\"} 3\n");
}
END_TEST

START_TEST(numbers_are_exact)
{
    begin_page();
    metric_write(page, "x_bytes", METRIC_GAUGE, "x", 123456789012345.0);
    metric_sample(page, "x_bytes", NULL, 0, 0.1);
    metric_sample(page, "x_bytes", NULL, 0, -1);
    check_page("# HELP x_bytes x\n# TYPE x_bytes gauge\n"
               "x_bytes 123456789012345\nx_bytes 0.1\nx_bytes -1\n");
}
END_TEST

START_TEST(buckets_hold_what_is_not_slower)
{
    struct metric_calls calls = { 0 };

    metric_calls_add(&calls, 0, 25 * US);
    metric_calls_add(&calls, 0, 25 * US + 1);
    metric_calls_add(&calls, 0, 100 * US);
    metric_calls_add(&calls, 0, (int64_t)S);
    metric_calls_add(&calls, -EIO, 100 * (int64_t)S);
    begin_page();
    metric_write_calls(page, "x_seconds", "x", &calls);
    check_page("# HELP x_seconds x\n# TYPE x_seconds histogram\n"
               "x_seconds_bucket{le=\"0.000025\"} 1\n"
               "x_seconds_bucket{le=\"0.0001\"} 3\n"
               "x_seconds_bucket{le=\"0.00025\"} 3\n"
               "x_seconds_bucket{le=\"0.0005\"} 3\n"
               "x_seconds_bucket{le=\"0.001\"} 3\n"
               "x_seconds_bucket{le=\"0.0025\"} 3\n"
               "x_seconds_bucket{le=\"0.005\"} 3\n"
               "x_seconds_bucket{le=\"0.01\"} 3\n"
               "x_seconds_bucket{le=\"0.025\"} 3\n"
               "x_seconds_bucket{le=\"0.1\"} 3\n"
               "x_seconds_bucket{le=\"0.25\"} 3\n"
               "x_seconds_bucket{le=\"1\"} 4\n"
               "x_seconds_bucket{le=\"5\"} 4\n"
               "x_seconds_bucket{le=\"30\"} 4\n"
               "x_seconds_bucket{le=\"+Inf\"} 5\n"
               "x_seconds_sum 101.000150001\n"
               "x_seconds_count 5\n");
}
END_TEST

/* ------------------------------------------------------------------- tables */

static const struct metric_table_names names = { "x_seconds", "x_errors_total",
                                                 "op", "things done" };

#define N_THREADS 4
#define N_ADDS    200000

static void *count_much(void *context)
{
    static const char *const ops[] = { "read", "write", "stat" };

    for (int i = 0; i < N_ADDS; i++) {
        metric_table_add(context, ops[i % 3], i % 2 == 0 ? 0 : 1 + i % 8, 0);
    }
    return NULL;
}

START_TEST(counting_by_many_threads_loses_nothing)
{
    const int total = N_THREADS * N_ADDS;
    pthread_t threads[N_THREADS];
    struct metric_table *table;
    unsigned long long sum = 0;
    unsigned long long errors = 0;

    ck_assert_int_eq(metric_table_new(&table), 0);
    for (int i = 0; i < N_THREADS; i++) {
        ck_assert_int_eq(pthread_create(&threads[i], NULL, count_much, table),
                         0);
    }
    for (int i = 0; i < N_THREADS; i++) {
        ck_assert_int_eq(pthread_join(threads[i], NULL), 0);
    }
    begin_page();
    metric_write_table(page, &names, table);
    ck_assert_uint_eq(count_text("x_seconds_count{"), 3);
    for (char *line = strtok(page_text, "\n"); line != NULL;
         line = strtok(NULL, "\n")) {
        unsigned long long n = strtoull(strrchr(line, ' ') + 1, NULL, 10);

        sum += strncmp(line, "x_seconds_count{", 16) == 0 ? n : 0;
        errors += strncmp(line, "x_errors_total{", 15) == 0 ? n : 0;
    }
    ck_assert_uint_eq(sum, total);
    ck_assert_uint_eq(errors, total / 2);
    end_page();
    metric_table_free(table);
}
END_TEST

START_TEST(any_number_of_errors_makes_a_valid_page)
{
    static const int odd[] = { INT_MIN, INT_MAX, -4096, 4000, -4000 };
    struct metric_table *table;

    ck_assert_int_eq(metric_table_new(&table), 0);
    for (size_t i = 0; i < sizeof odd / sizeof *odd; i++) {
        metric_table_add(table, "read", odd[i], 0);
    }
    for (int error = 1; error <= 30; error++) {
        metric_table_add(table, "read", -error, 0);
    }
    begin_page();
    metric_write_table(page, &names, table);
    ck_assert_uint_eq(count_text("\nx_errors_total{op=\"read\",error="),
                      METRIC_ERRORS);
    ck_assert_uint_eq(count_text("{op=\"read\",error=\"ENOENT\"} 1\n"), 1);
    ck_assert_uint_eq(count_text("{op=\"read\",error=\"other\"} 24\n"), 1);
    end_page();
    metric_table_free(table);
}
END_TEST

START_TEST(a_full_table_takes_no_more_names)
{
    static char texts[METRIC_TABLE_SIZE + 1][8];
    struct metric_table *table;

    ck_assert_int_eq(metric_table_new(&table), 0);
    for (unsigned i = 0; i <= METRIC_TABLE_SIZE; i++) {
        (void)snprintf(texts[i], sizeof texts[i], "m%u", i);
        ck_assert_int_eq(metric_table_get(table, texts[i]) != NULL,
                         i < METRIC_TABLE_SIZE);
    }
    metric_table_add(table, texts[METRIC_TABLE_SIZE], 0, 1);
    ck_assert_ptr_eq(metric_table_get(table, "m0"),
                     metric_table_get(table, texts[0]));
    metric_table_free(table);
}
END_TEST

/* --------------------------------------------------------------------- HTTP */

static struct metrics_http *http;
static char address[64];

static void write_page(void *context, FILE *file)
{
    metric_write(file, "x", METRIC_GAUGE, context, 1);
}

static void start_http(void)
{
    static char help[] = "help";
    const struct metrics_http_config config = { address, write_page, help, 1 };
    struct errmsg msg = { "" };

    (void)snprintf(address, sizeof address, "%s:0", loopback_host());
    ck_assert_msg(metrics_http_start(&config, &http, &msg) == 0, "%s",
                  msg.text);
    (void)snprintf(address, sizeof address, "%s:%d", loopback_host(),
                   metrics_http_port(http));
}

static void stop_http(void)
{
    metrics_http_stop(http);
}

static int dial(const char *request)
{
    struct sockaddr_in to = { .sin_family = AF_INET,
                              .sin_port =
                                  htons((uint16_t)metrics_http_port(http)),
                              .sin_addr = loopback_address() };
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    ck_assert_int_eq(write(fd, request, strlen(request)), strlen(request));
    return fd;
}

/* Ask, and read the answer to its end. */
static const char *ask(const char *request)
{
    static char answer[4096];
    int fd = dial(request);
    size_t size = 0;
    ssize_t n;

    while ((n = read(fd, answer + size, sizeof answer - 1 - size)) > 0) {
        size += (size_t)n;
    }
    ck_assert_int_eq(n, 0);
    answer[size] = '\0';
    (void)close(fd);
    return answer;
}

#define CLOSE " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n"

static const struct {
    const char *request;
    const char *status;
    const char *has; /* also in the answer */
    const char *end; /* of the answer */
} questions[] = {
    { "GET /metrics" CLOSE "\r\n", "HTTP/1.1 200 ",
      "Content-Type: text/plain; version=0.0.4", "# TYPE x gauge\nx 1\n" },
    { "GET /metrics?x=1" CLOSE "\r\n", "HTTP/1.1 200 ", "", "\nx 1\n" },
    { "HEAD /metrics" CLOSE "\r\n", "HTTP/1.1 200 ", "", "\r\n\r\n" },
    { "GET /" CLOSE "\r\n", "HTTP/1.1 404 ", "", "at /metrics.\n" },
    { "GET /metrics/x" CLOSE "\r\n", "HTTP/1.1 404 ", "", "\n" },
    { "DELETE /metrics" CLOSE "\r\n", "HTTP/1.1 405 ", "Allow: GET, HEAD\r\n",
      "\n" },
    { "POST /metrics" CLOSE "Content-Length: 3\r\n\r\nabc", "HTTP/1.1 405 ", "",
      "\n" },
};

START_TEST(requests_are_answered)
{
    const char *answer = ask(questions[_i].request);
    size_t size = strlen(answer);
    size_t end_size = strlen(questions[_i].end);

    ck_assert_msg(strncmp(answer, questions[_i].status,
                          strlen(questions[_i].status)) == 0,
                  "%s", answer);
    ck_assert_ptr_nonnull(strstr(answer, questions[_i].has));
    ck_assert_uint_ge(size, end_size);
    ck_assert_str_eq(answer + size - end_size, questions[_i].end);
}
END_TEST

START_TEST(stuck_clients_do_not_keep_others_out)
{
    static const char get[] = "GET /metrics" CLOSE "\r\n";
    int stuck[METRICS_HTTP_CLIENTS_MAX + 1];

    stuck[0] = dial("GET /met");
    ck_assert_ptr_nonnull(strstr(ask(get), " 200 "));
    for (unsigned i = 1; i <= METRICS_HTTP_CLIENTS_MAX; i++) {
        stuck[i] = dial(i % 2 == 0 ? "" : "POST /x HTTP/1.1\r\nHost:");
    }
    ck_assert_ptr_nonnull(strstr(ask(get), " 200 "));
    for (unsigned i = 0; i <= METRICS_HTTP_CLIENTS_MAX; i++) {
        (void)close(stuck[i]);
    }
}
END_TEST

START_TEST(a_stop_does_not_wait_for_clients)
{
    int fd = dial("GET /metrics HTTP/1.1\r\n");

    stop_http();
    http = NULL;
    (void)close(fd);
}
END_TEST

START_TEST(a_taken_port_and_a_wrong_address_are_told)
{
    struct metrics_http_config config = { address, write_page, NULL, 0 };
    struct metrics_http *second = NULL;
    struct errmsg msg = { "" };

    ck_assert_int_eq(metrics_http_start(&config, &second, &msg), -EADDRINUSE);
    ck_assert_ptr_nonnull(strstr(msg.text, address));
    config.address = "nonsense";
    ck_assert_int_eq(metrics_http_start(&config, &second, &msg), -EINVAL);
    ck_assert_ptr_nonnull(strstr(msg.text, "nonsense"));
    ck_assert_ptr_null(second);
}
END_TEST

static Suite *suite(void)
{
    Suite *s = suite_create("metrics");
    TCase *text = tcase_create("text");
    TCase *table = tcase_create("table");
    TCase *web = tcase_create("http");

    tcase_add_test(text, what_would_end_a_text_is_escaped);
    tcase_add_test(text, numbers_are_exact);
    tcase_add_test(text, buckets_hold_what_is_not_slower);
    suite_add_tcase(s, text);
    tcase_add_test(table, counting_by_many_threads_loses_nothing);
    tcase_add_test(table, any_number_of_errors_makes_a_valid_page);
    tcase_add_test(table, a_full_table_takes_no_more_names);
    suite_add_tcase(s, table);
    tcase_add_checked_fixture(web, start_http, stop_http);
    tcase_set_timeout(web, 60);
    tcase_add_loop_test(web, requests_are_answered, 0,
                        sizeof questions / sizeof *questions);
    tcase_add_test(web, stuck_clients_do_not_keep_others_out);
    tcase_add_test(web, a_stop_does_not_wait_for_clients);
    tcase_add_test(web, a_taken_port_and_a_wrong_address_are_told);
    suite_add_tcase(s, web);
    return s;
}

int main(void)
{
    return run_suite(suite());
}
