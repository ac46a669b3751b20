/* Requests carry AWS Signature Version 4, which covers the body. */
#include "transfer/store/s3_client.h"

#include <curl/curl.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/crypto/digest.h"
#include "common/encoding.h"
#include "common/text/match.h"
#include "common/text/time_text.h"
#include "common/thread/backoff.h"
#include "common/tls/ca_bundle.h"

#include "transfer/store/s3_access.h"
#include "transfer/store/s3_document.h"

#define BUCKET_FIELD "{bucket}"

constexpr long CONNECT_TIMEOUT_S = 15;
constexpr long STALL_TIMEOUT_S = 60;
constexpr unsigned REDIRECTIONS_MAX = 5;
constexpr unsigned ERROR_SIZE_MAX = 65536;

/* How long to retry. Until the server has replied as S3 does, the address is
 * more likely to be wrong. Once a call has used up the longer time, the shorter
 * one applies until the next success. */
constexpr int SHORT_RETRY_MS = 3000;
constexpr int RETRY_MS = 180000;
constexpr int PAUSE_MS = 100;
constexpr int PAUSE_MS_MAX = 10000;

constexpr size_t HASH_TEXT_SIZE = ENCODING_HEX_SIZE(DIGEST_SHA256_SIZE);

enum server_state {
    SERVER_UNKNOWN,
    SERVER_FOUND,
    SERVER_FAILING
};

struct s3_client {
    struct s3_access access;
    CURL *curl; /* owned */
    char *url;  /* owned: of the bucket, without a final slash */
    bool (*is_interrupted)(void);
    enum server_state server;
    int64_t skew_s; /* the server's clock minus ours, once it has objected */
};

/* Where a request goes. Amazon forbids using a redirection for later ones. */
struct target {
    char *url; /* owned: with a path, and without the query */
    char region[64];
};

/* One attempt at a call. */
struct exchange {
    struct s3_client *client;   /* borrowed */
    const struct s3_call *call; /* borrowed */
    struct target *target;      /* borrowed */
    char host[320];             /* of the target, with the port */
    struct curl_slist *headers; /* owned: "name:value", sorted */
    char signed_headers[160];   /* their names */
    int rc;                     /* of building it, or of storing the reply */
    struct time_text date;
    char body_hash[HASH_TEXT_SIZE];
    char failure[CURL_ERROR_SIZE];
    char code[64]; /* of an error reply */
    char message[200];
};

/* ----------------------------------------------------------------- signing */

static int hash_text(const void *data, size_t size, char *ret_text)
{
    uint8_t hash[DIGEST_SHA256_SIZE] = { 0 };
    int rc = digest_compute(DIGEST_SHA256, data, size, hash);

    encoding_to_hex(hash, sizeof hash, ret_text);
    return rc;
}

static const char *host_of(const char *url)
{
    return url + strcspn(url, ":") + strlen("://");
}

static const char *path_of(const char *url)
{
    return strchrnul(host_of(url), '/');
}

/* The signature covers all headers that the exchange has. */
static int hash_request(struct exchange *exchange, char *ret_text)
{
    char *names = exchange->signed_headers;
    char *text = nullptr;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);
    int rc;

    if (file == nullptr) {
        return -ENOMEM;
    }
    (void)fprintf(file, "%s\n%s\n%s\n", exchange->call->method,
                  path_of(exchange->target->url), exchange->call->query);
    for (const struct curl_slist *header = exchange->headers; header != nullptr;
         header = header->next) {
        size_t length = strlen(names);

        (void)fprintf(file, "%s\n", header->data);
        (void)snprintf(names + length, sizeof exchange->signed_headers - length,
                       "%s%.*s", length > 0 ? ";" : "",
                       (int)strcspn(header->data, ":"), header->data);
    }
    (void)fprintf(file, "\n%s\n%s", names, exchange->body_hash);
    rc = fclose(file) == 0 && text != nullptr ? hash_text(text, size, ret_text)
                                              : -ENOMEM;
    free(text);
    return rc;
}

static int sign_text(const struct exchange *exchange,
                     const char *text,
                     char *ret_signature)
{
    char *const *values = exchange->client->access.values;
    const char *steps[] = { exchange->target->region, "s3", "aws4_request",
                            text };
    uint8_t key[DIGEST_SHA256_SIZE] = { 0 };
    char *secret;
    int rc;

    if (asprintf(&secret, "AWS4%s", values[S3_SETTING_SECRET_KEY]) < 0) {
        return -ENOMEM;
    }
    rc = digest_hmac(DIGEST_SHA256, secret, strlen(secret), exchange->date.text,
                     strcspn(exchange->date.text, "T"), key);
    explicit_bzero(secret, strlen(secret));
    free(secret);
    for (size_t i = 0; rc == 0 && i < sizeof steps / sizeof *steps; i++) {
        rc = digest_hmac(DIGEST_SHA256, key, sizeof key, steps[i],
                         strlen(steps[i]), key);
    }
    encoding_to_hex(key, sizeof key, ret_signature);
    return rc;
}

static int sign(struct exchange *exchange, char *ret_signature)
{
    char hash[HASH_TEXT_SIZE];
    char *text;
    int rc;

    if (hash_request(exchange, hash) != 0 ||
        asprintf(&text, "AWS4-HMAC-SHA256\n%s\n%.8s/%s/s3/aws4_request\n%s",
                 exchange->date.text, exchange->date.text,
                 exchange->target->region, hash) < 0) {
        return -ENOMEM;
    }
    rc = sign_text(exchange, text, ret_signature);
    free(text);
    return rc;
}

PRINTF_LIKE(2, 3)
static void add_header(struct exchange *exchange, const char *format, ...)
{
    struct curl_slist *longer = nullptr;
    va_list arguments;
    char *line;

    va_start(arguments, format);
    if (vasprintf(&line, format, arguments) >= 0) {
        longer = curl_slist_append(exchange->headers, line);
        free(line);
    }
    va_end(arguments);
    if (longer != nullptr) {
        exchange->headers = longer;
    } else {
        exchange->rc = -ENOMEM;
    }
}

/* The headers are added in the canonical form and order. */
static void add_headers(struct exchange *exchange)
{
    char *const *values = exchange->client->access.values;
    const struct s3_call *call = exchange->call;
    char text[HASH_TEXT_SIZE] = "";

    exchange->date =
        time_text("%Y%m%dT%H%M%SZ", clock_real_s() + exchange->client->skew_s);
    exchange->rc = hash_text(call->body, call->body_size, exchange->body_hash);
    if (exchange->rc == 0 && call->body != nullptr) {
        uint8_t md5[DIGEST_MD5_SIZE] = { 0 }; /* object lock requires it */

        exchange->rc =
            digest_compute(DIGEST_MD5, call->body, call->body_size, md5);
        encoding_to_base64(md5, sizeof md5, text);
        add_header(exchange, "content-md5:%s", text);
        add_header(exchange, "content-type:application/octet-stream");
    }
    add_header(exchange, "host:%s", exchange->host);
    if (call->is_exclusive) {
        add_header(exchange, "if-none-match:*");
    }
    if (call->range != nullptr) {
        add_header(exchange, "range:bytes=%" PRIu64 "-%" PRIu64,
                   call->range->offset,
                   call->range->offset + call->range->size - 1);
    }
    add_header(exchange, "x-amz-content-sha256:%s", exchange->body_hash);
    add_header(exchange, "x-amz-date:%s", exchange->date.text);
    if (values[S3_SETTING_TOKEN] != nullptr) {
        add_header(exchange, "x-amz-security-token:%s",
                   values[S3_SETTING_TOKEN]);
    }
    if (exchange->rc == 0) {
        exchange->rc = sign(exchange, text);
    }
    add_header(
        exchange,
        "Authorization: AWS4-HMAC-SHA256 "
        "Credential=%s/%.8s/%s/s3/aws4_request, SignedHeaders=%s, Signature=%s",
        values[S3_SETTING_ACCESS_KEY], exchange->date.text,
        exchange->target->region, exchange->signed_headers, text);
}

/* ---------------------------------------------------------------- requests */

static size_t on_data(char *data, size_t size, size_t n, void *context)
{
    struct exchange *exchange = context;
    const struct s3_call *call = exchange->call;

    exchange->rc =
        call->reply->size + size * n > call->reply_size_max + ERROR_SIZE_MAX
            ? -EFBIG
            : store_buffer_add(call->reply, data, size * n);
    return exchange->rc == 0 ? size * n : 0;
}

static int on_progress(void *context,
                       curl_off_t,
                       curl_off_t,
                       curl_off_t,
                       curl_off_t)
{
    const struct s3_client *client = context;

    return client->is_interrupted != nullptr && client->is_interrupted();
}

/* The file of trusted authorities; NULL: libcurl's default. */
static const char *find_ca_file(const struct s3_client *client)
{
    const char *chosen = client->access.values[S3_SETTING_CA_FILE];

    return chosen != nullptr
               ? chosen
               : ca_bundle_find(curl_version_info(CURLVERSION_NOW)->cainfo);
}

static CURLcode perform(struct exchange *exchange, const char *url)
{
    const char *ca_file = find_ca_file(exchange->client);
    const struct s3_call *call = exchange->call;
    CURL *curl = exchange->client->curl;

    /* Only the options that copy a string can fail. */
    if (curl_easy_setopt(curl, CURLOPT_URL, url) != CURLE_OK ||
        curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, call->method) !=
            CURLE_OK ||
        curl_easy_setopt(curl, CURLOPT_USERAGENT, "gabion") != CURLE_OK ||
        (ca_file != nullptr &&
         curl_easy_setopt(curl, CURLOPT_CAINFO, ca_file) != CURLE_OK)) {
        return CURLE_OUT_OF_MEMORY;
    }
    (void)curl_easy_setopt(curl, CURLOPT_HTTPHEADER, exchange->headers);
    (void)curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, CONNECT_TIMEOUT_S);
    (void)curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, STALL_TIMEOUT_S);
    (void)curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, exchange->failure);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_data);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, exchange);
    (void)curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    (void)curl_easy_setopt(curl, CURLOPT_XFERINFODATA, exchange->client);
    (void)curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    if (call->body != nullptr) {
        (void)curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE,
                               (curl_off_t)call->body_size);
        (void)curl_easy_setopt(curl, CURLOPT_POSTFIELDS, call->body);
    }
    call->reply->size = 0;
    return curl_easy_perform(curl);
}

/* The functions below return -EAGAIN or -EHOSTUNREACH to have a call retried,
 * and -ERR_REDIRECTED if it has a new target. */
static int explain_failure(const struct exchange *exchange,
                           CURLcode result,
                           struct errmsg *msg)
{
    errmsg_set(msg, "%s: %s%s", exchange->host,
               *exchange->failure != '\0' ? exchange->failure
                                          : curl_easy_strerror(result),
               result == CURLE_PEER_FAILED_VERIFICATION
                   ? " (AWS_CA_BUNDLE names a private authority)"
                   : "");
    switch (result) {
    case CURLE_ABORTED_BY_CALLBACK:
        return -EINTR;
    case CURLE_URL_MALFORMAT:
        return -EINVAL;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
        return -EACCES;
    default:
        return -EHOSTUNREACH;
    }
}

static int note_error(void *context, const char *path, const char *text)
{
    struct exchange *exchange = context;

    if (strcmp(path, "/Error/Code") == 0) {
        (void)snprintf(exchange->code, sizeof exchange->code, "%s", text);
    } else if (strcmp(path, "/Error/Message") == 0) {
        (void)snprintf(exchange->message, sizeof exchange->message, ": %s",
                       text);
    }
    return 0;
}

/* The value of a header of the last reply, or "". */
static const char *reply_header(struct s3_client *client, const char *name)
{
    struct curl_header *header;

    return curl_easy_header(client->curl, name, 0, CURLH_HEADER, -1, &header) ==
                   CURLHE_OK
               ? header->value
               : "";
}

static bool adopt_server_time(struct s3_client *client)
{
    time_t then = curl_getdate(reply_header(client, "Date"), nullptr);

    if (then > 0) {
        client->skew_s = then - clock_real_s();
    }
    return then > 0;
}

/* The request keeps its query, and is signed again for the new target. */
static int redirect(struct exchange *exchange, struct errmsg *msg)
{
    const char *region = reply_header(exchange->client, "x-amz-bucket-region");
    struct target *target = exchange->target;
    char path[PATH_MAX];
    char encoded[ENCODING_PERCENT_SIZE(PATH_MAX)];
    const char *location = nullptr;
    const char *rest;
    char *url;

    (void)curl_easy_getinfo(exchange->client->curl, CURLINFO_REDIRECT_URL,
                            &location);
    if (location == nullptr || strlen(location) >= sizeof path) {
        return -EREMOTEIO;
    }
    if (!text_starts_with(location, "https://") &&
        !(text_starts_with(location, "http://") &&
          text_starts_with(target->url, "http://"))) {
        errmsg_set(msg, "%s redirects to %s, which does not use HTTPS",
                   exchange->host, location);
        return -EREMOTEIO;
    }
    rest = host_of(location) + strcspn(host_of(location), "/?#");
    if (encoding_from_percent(rest, strcspn(rest, "?#"), '+', path) != 0) {
        return -EREMOTEIO;
    }
    encoding_to_percent(*path != '\0' ? path : "/", true, encoded);
    if (asprintf(&url, "%.*s%s", (int)(rest - location), location, encoded) <
        0) {
        return -ENOMEM;
    }
    free(target->url);
    target->url = url;
    if (*region != '\0') {
        (void)snprintf(target->region, sizeof target->region, "%s", region);
    }
    return -ERR_REDIRECTED;
}

static int classify_error(long status, const char *code)
{
    static const struct {
        const char *code;
        int rc;
    } errors[] = {
        { "BadDigest", -EAGAIN },
        { "ConditionalRequestConflict", -EAGAIN },
        { "ExpiredToken", -EKEYEXPIRED },
        { "IncompleteBody", -EAGAIN },
        { "InternalError", -EAGAIN },
        { "InvalidAccessKeyId", -EKEYEXPIRED },
        { "InvalidObjectState", -ENOMEDIUM },
        { "InvalidToken", -EKEYEXPIRED },
        { "KMS.ThrottlingException", -EAGAIN },
        { "NoSuchBucket", -EREMOTEIO },
        { "OperationAborted", -EAGAIN },
        { "RequestTimeout", -EAGAIN },
        { "ServiceUnavailable", -EAGAIN },
        { "SlowDown", -EAGAIN },
        { "TokenRefreshRequired", -EKEYEXPIRED },
        { "XAmzContentSHA256Mismatch", -EAGAIN },
    };

    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        if (strcmp(code, errors[i].code) == 0) {
            return errors[i].rc;
        }
    }
    if (status == 408 || status == 429 || status == 500 ||
        (status >= 502 && status <= 504)) {
        return -EAGAIN;
    }
    if (status == 409 || status == 412) {
        return -EEXIST;
    }
    if (status == 401 || status == 403 || status == 405) {
        return -EACCES;
    }
    return status == 404 ? -ENOENT : -EREMOTEIO;
}

static int check_reply(struct exchange *exchange, struct errmsg *msg)
{
    struct s3_client *client = exchange->client;
    const struct s3_call *call = exchange->call;
    const char *code = exchange->code;
    long status = 0;
    int rc;

    (void)curl_easy_getinfo(client->curl, CURLINFO_RESPONSE_CODE, &status);
    if (call->range != nullptr && (status == 206 || status == 416)) {
        call->reply->size = status == 206 ? call->reply->size : 0;
        return 0;
    }
    /* A server may fail after it has sent the status 200. */
    rc = call->reply->size <= ERROR_SIZE_MAX
             ? s3_document_read(call->reply, note_error, exchange)
             : -EPROTO;
    if (rc == -ENOMEM) {
        return rc;
    }
    if (status / 100 == 2 && (rc != 0 || *code == '\0')) {
        client->server = SERVER_FOUND;
        if (call->range != nullptr) {
            call->range->offset = 0;
        }
        return call->reply->size > call->reply_size_max ? -EFBIG : 0;
    }
    if (client->server == SERVER_UNKNOWN &&
        (*code != '\0' || status == 429 || status == 503)) {
        client->server = SERVER_FOUND;
    }
    errmsg_set(msg, "%s replies %ld %s%s%s", exchange->host, status, code,
               exchange->message,
               status / 100 == 3 ? " (check --endpoint and --region)" : "");
    if (status == 302 || status == 307) {
        return redirect(exchange, msg);
    }
    rc = classify_error(status, code);
    if ((rc == -EKEYEXPIRED && s3_access_renew(&client->access)) ||
        (strcmp(code, "RequestTimeTooSkewed") == 0 &&
         adopt_server_time(client))) {
        return -EAGAIN;
    }
    return rc;
}

static int attempt_at(struct s3_client *client,
                      const struct s3_call *call,
                      struct target *target,
                      struct errmsg *msg)
{
    struct exchange exchange = { .client = client,
                                 .call = call,
                                 .target = target };
    const char *host = host_of(target->url);
    CURLcode result = CURLE_OK;
    char *url;

    if (asprintf(&url, "%s%s%s", target->url, *call->query != '\0' ? "?" : "",
                 call->query) < 0) {
        return -ENOMEM;
    }
    (void)snprintf(exchange.host, sizeof exchange.host, "%.*s",
                   (int)strcspn(host, "/"), host);
    add_headers(&exchange);
    if (exchange.rc == 0) {
        result = perform(&exchange, url);
    }
    if (exchange.rc == 0) {
        exchange.rc = result == CURLE_OK
                          ? check_reply(&exchange, msg)
                          : explain_failure(&exchange, result, msg);
    }
    curl_easy_reset(client->curl); /* keeps the connection */
    curl_slist_free_all(exchange.headers);
    free(url);
    return exchange.rc;
}

static int attempt(struct s3_client *client,
                   const struct s3_call *call,
                   struct errmsg *msg)
{
    bool has_path = *path_of(client->url) != '\0' || *call->path != '\0';
    struct target target;
    int rc = -ERR_REDIRECTED;

    if (asprintf(&target.url, "%s%s", client->url,
                 has_path ? call->path : "/") < 0) {
        return -ENOMEM;
    }
    (void)snprintf(target.region, sizeof target.region, "%s",
                   client->access.values[S3_SETTING_REGION]);
    for (unsigned i = 0; rc == -ERR_REDIRECTED && i <= REDIRECTIONS_MAX; i++) {
        rc = attempt_at(client, call, &target, msg);
    }
    free(target.url);
    return rc == -ERR_REDIRECTED ? -EREMOTEIO : rc;
}

int s3_client_call(struct s3_client *client,
                   const struct s3_call *call,
                   struct errmsg *msg)
{
    struct backoff backoff = { .pause_ms = PAUSE_MS,
                               .pause_ms_max = PAUSE_MS_MAX,
                               .is_interrupted = client->is_interrupted };
    int rc = attempt(client, call, msg);
    const int64_t failed_ms = clock_mono_ms();

    while (rc == -EAGAIN || rc == -EHOSTUNREACH) {
        backoff.deadline_ms =
            failed_ms +
            (client->server == SERVER_FOUND ? RETRY_MS : SHORT_RETRY_MS);
        if (backoff_wait(&backoff) != 0) {
            client->server = SERVER_FAILING;
            rc = client->is_interrupted != nullptr && client->is_interrupted()
                     ? -EINTR
                     : rc;
            break;
        }
        rc = attempt(client, call, msg);
    }
    if (rc == -EINTR || rc == -EFBIG || rc == -ENOMEM) {
        errmsg_set(msg, "%s", rc == -EINTR ? "interrupted" : err_text(rc));
    }
    return rc == -EAGAIN ? -EREMOTEIO : rc;
}

/* ------------------------------------------------------------------ client */

static int locate_bucket(struct s3_client *client,
                         const char *bucket,
                         struct errmsg *msg)
{
    char *endpoint = client->access.values[S3_SETTING_ENDPOINT];
    const char *field = strstr(endpoint, BUCKET_FIELD);
    char *url;
    int rc;

    for (size_t n = strlen(endpoint); n > 0 && endpoint[n - 1] == '/'; n--) {
        endpoint[n - 1] = '\0';
    }
    if ((!text_starts_with(endpoint, "https://") &&
         !text_starts_with(endpoint, "http://")) ||
        strpbrk(endpoint, "@?# ") != nullptr ||
        strstr(endpoint, "///") != nullptr) {
        errmsg_set(msg, "invalid S3 endpoint: write https://HOST[:PORT] or "
                        "http://HOST[:PORT]");
        return -EINVAL;
    }
    rc = field != nullptr
             ? asprintf(&url, "%.*s%s%s", (int)(field - endpoint), endpoint,
                        bucket, field + strlen(BUCKET_FIELD))
             : asprintf(&url, "%s/%s", endpoint, bucket);
    if (rc < 0) {
        return -ENOMEM;
    }
    client->url = url;
    return 0;
}

const char *s3_client_endpoint(const struct s3_client *client)
{
    return client->access.values[S3_SETTING_ENDPOINT];
}

const char *s3_client_access_key(const struct s3_client *client)
{
    return client->access.values[S3_SETTING_ACCESS_KEY];
}

int s3_client_new(const struct store_config *config,
                  const char *bucket,
                  struct s3_client **ret_client,
                  struct errmsg *msg)
{
    struct s3_client *client = calloc(1, sizeof *client);
    int rc;

    if (client == nullptr ||
        curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        free(client);
        return -ENOMEM;
    }
    client->is_interrupted = config->is_interrupted;
    client->curl = curl_easy_init();
    rc = client->curl != nullptr ? s3_access_init(&client->access, config, msg)
                                 : -ENOMEM;
    if (rc == 0) {
        rc = locate_bucket(client, bucket, msg);
    }
    if (rc != 0) {
        s3_client_free(client);
        return rc;
    }
    *ret_client = client;
    return 0;
}

void s3_client_free(struct s3_client *client)
{
    if (client != nullptr) {
        curl_easy_cleanup(client->curl);
        curl_global_cleanup();
        s3_access_close(&client->access);
        free(client->url);
        free(client);
    }
}
