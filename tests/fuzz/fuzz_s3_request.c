/* Mutated request heads against routing and the parsers of dates:
 * `fuzz_s3_request SEED SECONDS`.
 *
 * An input is a line "METHOD TARGET" followed by lines "NAME:VALUE". A routed
 * request must keep the promises of `struct s3_request`, and a date must
 * survive being formatted and parsed again. */
#include <netinet/in.h>
#include <string.h>

#include "tests/fuzz/fuzz.h"

#include "gateway/http/head.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"
#include "gateway/protocol/network.h"
#include "gateway/protocol/proxy.h"
#include "gateway/protocol/route.h"

constexpr unsigned HEADERS_MAX = 16;

static const char *const words[] = {
    "/",
    "?",
    "&",
    "=",
    "%",
    "%00",
    "%2F",
    "%c3%a4",
    "%ed%a0%80",
    "+",
    "acl",
    "uploads",
    "list-type=2",
    "lifecycle",
    "x-amz-meta-a",
    "http://",
    ".s3.test",
    "\n",
    "DELETE ",
    "\ncontent-length:",
    "\ntransfer-encoding:chunked",
    "\nx-amz-copy-source:b/k",
    "+0100",
    ".5",
};

/* Modifies `text`. */
static void split_head(struct http_request *http, char *text)
{
    struct http_header *headers =
        ARENA_NEW(http->arena, struct http_header, HEADERS_MAX);
    char *line = strsep(&text, "\n");

    http->method = strsep(&line, " ");
    head_set_target(http, line != nullptr ? line : "");
    http->headers = headers;
    while (http->n_headers < HEADERS_MAX &&
           (line = strsep(&text, "\n")) != nullptr) {
        const char *name = strsep(&line, ":");

        if (line != nullptr) {
            headers[http->n_headers++] =
                head_make_header(http->arena, name, line);
        }
    }
    head_check(http);
}

static bool check_date(struct arena *arena, const char *text)
{
    int64_t time_s, http_s, iso_s;

    if (!date_parse_http(text, &time_s) && !date_parse_iso(text, &time_s)) {
        return true;
    }
    if (time_s > INT64_MAX / NS_PER_S || time_s < INT64_MIN / NS_PER_S) {
        return true;
    }
    return date_parse_http(date_format_http(arena, time_s * NS_PER_S),
                           &http_s) &&
           date_parse_iso(date_format_iso(arena, time_s * NS_PER_S), &iso_s) &&
           http_s == time_s && iso_s == time_s;
}

static bool check_key(struct arena *arena, const char *key)
{
    const char *encoded = url_encode_path(arena, key);
    const char *decoded = url_decode(arena, encoded, strlen(encoded));

    return key[0] != '\0' && strlen(key) <= S3_KEY_SIZE_MAX &&
           utf8_is_valid(key) && decoded != nullptr &&
           strcmp(decoded, key) == 0;
}

static bool check_routed(const struct s3_request *request)
{
    const char *bucket = request->bucket_name;
    bool is_on_object = request->operation >= S3_OP_PUT_OBJECT;

    if (request->operation == S3_OP_UNKNOWN ||
        (bucket == nullptr) != (request->operation == S3_OP_LIST_BUCKETS) ||
        (request->operation != S3_OP_PREFLIGHT &&
         is_on_object != (request->key != nullptr))) {
        return fuzz_fail("%s does not fit the address",
                         s3_operation_name(request->operation));
    }
    if (bucket != nullptr &&
        (bucket[0] == '\0' || strchr(bucket, '/') != nullptr)) {
        return fuzz_fail("bucket '%s'", bucket);
    }
    if (request->key != nullptr && !check_key(request->arena, request->key)) {
        return fuzz_fail("key '%s'", request->key);
    }
    for (size_t i = 0; i < request->n_headers; i++) {
        const struct http_header *header = &request->headers[i];

        if (!http_is_header_name(header->name) ||
            !check_date(request->arena, header->value)) {
            return fuzz_fail("header '%s: %s'", header->name, header->value);
        }
    }
    return true;
}

/* No header changes what is known of a peer that is not listed. */
static bool check_client(struct s3_request *request)
{
    static const struct sockaddr_in6 peer = { .sin6_family = AF_INET6 };
    static const char *const proxies[] = { "::", "10.0.0.0/8", nullptr };
    struct network client;

    request->http->peer = (const struct sockaddr *)&peer;
    proxy_find_client(request, proxies + 1);
    if (strcmp(request->client_address, "::") != 0 || request->is_secure) {
        return fuzz_fail("an unlisted peer is trusted");
    }
    proxy_find_client(request, proxies);
    return network_parse(request->client_address, &client) ||
           fuzz_fail("client '%s'", request->client_address);
}

static bool check(char *text, bool is_sound)
{
    struct arena arena = { 0 };
    struct http_request http = { .arena = &arena };
    struct s3_request request = { .http = &http, .arena = &arena };
    bool is_ok;

    split_head(&http, text);
    is_ok = s3_route(&request, "s3.test") == S3_OK
                ? check_routed(&request)
                : !is_sound || fuzz_fail("sound, but refused");
    is_ok = is_ok && check_client(&request);
    arena_close(&arena);
    return is_ok;
}

static bool run_round(void)
{
    char text[1024] = "PUT /bucket/a%20key?partNumber=1&uploadId=u\n"
                      "host:s3.test\n"
                      "x-forwarded-for:[fd00::1]:80, 10.0.0.2:80,10.0.0.1\n"
                      "x-forwarded-proto:https\n"
                      "date:Sun, 06 Nov 1994 08:49:37 GMT\n"
                      "x-amz-date:19941106T084937Z";
    size_t n_mutations = fuzz_below(6);

    for (size_t i = 0; i < n_mutations; i++) {
        fuzz_mutate_text(text, sizeof text, words,
                         sizeof words / sizeof *words);
    }
    return check(text, n_mutations == 0);
}

static bool replay(const struct fuzz_input *input)
{
    return check(input->text, input->is_sound);
}

static const struct fuzz_corpus corpora[] = {
    { "s3_request/*", replay },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}
