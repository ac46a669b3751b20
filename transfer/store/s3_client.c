/* Requests carry AWS Signature Version 4, which covers the body. */
#include "transfer/store/s3_client.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/clock.h"
#include "common/crypto/digest.h"
#include "common/encoding.h"
#include "common/thread/backoff.h"

#include "transfer/store/s3_access.h"
#include "transfer/store/s3_document.h"

#define BUCKET_FIELD "{bucket}"

#define CONNECT_TIMEOUT_S 15L
#define STALL_TIMEOUT_S   60L
#define ERROR_SIZE_MAX    65536u

/* How long to retry. If no request has succeeded, the address is more likely
 * to be wrong. */
#define FIRST_RETRY_MS 3000
#define RETRY_MS       180000
#define PAUSE_MS       100
#define PAUSE_MS_MAX   10000

#define HASH_TEXT_SIZE ENCODING_HEX_SIZE(DIGEST_SHA256_SIZE)

struct s3_client {
    struct s3_access access;
    CURL *curl;       /* owned */
    char *url;        /* owned: of the bucket, without a final slash */
    char *host;       /* owned: with the port */
    const char *path; /* borrowed: the end of `url` */
    bool (*is_interrupted)(void);
    bool has_succeeded;
    int64_t skew_s; /* the server's clock minus ours, once it has objected */
};

/* One attempt at a call. */
struct exchange {
    struct s3_client *client;   /* borrowed */
    const struct s3_call *call; /* borrowed */
    struct curl_slist *headers; /* owned */
    int rc;                     /* of building it, or of storing the reply */
    char date[sizeof "20270131T235900Z"];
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

static const char *signed_headers(const struct s3_client *client)
{
    return client->access.values[S3_SETTING_TOKEN] != NULL
               ? "host;x-amz-content-sha256;x-amz-date;x-amz-security-token"
               : "host;x-amz-content-sha256;x-amz-date";
}

static int hash_request(const struct exchange *exchange, char *ret_text)
{
    const struct s3_client *client = exchange->client;
    const struct s3_call *call = exchange->call;
    const char *token = client->access.values[S3_SETTING_TOKEN];
    char *text;
    int rc = asprintf(
        &text,
        "%s\n%s%s\n%s\n"
        "host:%s\nx-amz-content-sha256:%s\nx-amz-date:%s%s%s\n"
        "\n%s\n%s",
        call->method, client->path,
        *client->path == '\0' && *call->path == '\0' ? "/" : call->path,
        call->query, client->host, exchange->body_hash, exchange->date,
        token != NULL ? "\nx-amz-security-token:" : "",
        token != NULL ? token : "", signed_headers(client),
        exchange->body_hash);

    if (rc < 0) {
        return -ENOMEM;
    }
    rc = hash_text(text, strlen(text), ret_text);
    free(text);
    return rc;
}

static int sign_text(const struct exchange *exchange,
                     const char *text,
                     char *ret_signature)
{
    char *const *values = exchange->client->access.values;
    const char *steps[] = { values[S3_SETTING_REGION], "s3", "aws4_request",
                            text };
    uint8_t key[DIGEST_SHA256_SIZE] = { 0 };
    char *secret;
    int rc;

    if (asprintf(&secret, "AWS4%s", values[S3_SETTING_SECRET_KEY]) < 0) {
        return -ENOMEM;
    }
    rc = digest_hmac(DIGEST_SHA256, secret, strlen(secret), exchange->date,
                     strcspn(exchange->date, "T"), key);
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
    const struct s3_client *client = exchange->client;
    time_t now = time(NULL) + client->skew_s;
    char hash[HASH_TEXT_SIZE];
    struct tm parts = { 0 };
    char *text;
    int rc;

    (void)gmtime_r(&now, &parts);
    (void)strftime(exchange->date, sizeof exchange->date, "%Y%m%dT%H%M%SZ",
                   &parts);
    if (hash_text(exchange->call->body, exchange->call->body_size,
                  exchange->body_hash) != 0 ||
        hash_request(exchange, hash) != 0 ||
        asprintf(&text, "AWS4-HMAC-SHA256\n%s\n%.8s/%s/s3/aws4_request\n%s",
                 exchange->date, exchange->date,
                 client->access.values[S3_SETTING_REGION], hash) < 0) {
        return -ENOMEM;
    }
    rc = sign_text(exchange, text, ret_signature);
    free(text);
    return rc;
}

PRINTF_LIKE(2, 3)
static void add_header(struct exchange *exchange, const char *format, ...)
{
    struct curl_slist *longer = NULL;
    va_list arguments;
    char *line;

    va_start(arguments, format);
    if (vasprintf(&line, format, arguments) >= 0) {
        longer = curl_slist_append(exchange->headers, line);
        free(line);
    }
    va_end(arguments);
    if (longer != NULL) {
        exchange->headers = longer;
    } else {
        exchange->rc = -ENOMEM;
    }
}

static void add_headers(struct exchange *exchange)
{
    char *const *values = exchange->client->access.values;
    const struct s3_call *call = exchange->call;
    char text[HASH_TEXT_SIZE] = "";

    exchange->rc = sign(exchange, text);
    add_header(exchange, "Host: %s", exchange->client->host);
    add_header(exchange, "x-amz-content-sha256: %s", exchange->body_hash);
    add_header(exchange, "x-amz-date: %s", exchange->date);
    if (values[S3_SETTING_TOKEN] != NULL) {
        add_header(exchange, "x-amz-security-token: %s",
                   values[S3_SETTING_TOKEN]);
    }
    add_header(
        exchange,
        "Authorization: AWS4-HMAC-SHA256 "
        "Credential=%s/%.8s/%s/s3/aws4_request, SignedHeaders=%s, Signature=%s",
        values[S3_SETTING_ACCESS_KEY], exchange->date,
        values[S3_SETTING_REGION], signed_headers(exchange->client), text);
    if (exchange->rc == 0 && call->body != NULL) {
        uint8_t md5[DIGEST_MD5_SIZE] = { 0 }; /* object lock requires it */

        exchange->rc =
            digest_compute(DIGEST_MD5, call->body, call->body_size, md5);
        encoding_to_base64(md5, sizeof md5, text);
        add_header(exchange, "Content-MD5: %s", text);
        add_header(exchange, "Content-Type: application/octet-stream");
    }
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
                       curl_off_t to_receive,
                       curl_off_t received,
                       curl_off_t to_send,
                       curl_off_t sent)
{
    const struct s3_client *client = context;

    (void)to_receive;
    (void)received;
    (void)to_send;
    (void)sent;
    return client->is_interrupted != NULL && client->is_interrupted();
}

static CURLcode perform(struct exchange *exchange, const char *url)
{
    const char *ca_file = exchange->client->access.values[S3_SETTING_CA_FILE];
    const struct s3_call *call = exchange->call;
    CURL *curl = exchange->client->curl;

    /* Only the options that copy a string can fail. */
    if (curl_easy_setopt(curl, CURLOPT_URL, url) != CURLE_OK ||
        curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, call->method) !=
            CURLE_OK ||
        curl_easy_setopt(curl, CURLOPT_USERAGENT, "gabion") != CURLE_OK ||
        (ca_file != NULL &&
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
    if (call->body != NULL) {
        (void)curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE,
                               (curl_off_t)call->body_size);
        (void)curl_easy_setopt(curl, CURLOPT_POSTFIELDS, call->body);
    }
    call->reply->size = 0;
    return curl_easy_perform(curl);
}

/* The functions below return -EAGAIN or -EHOSTUNREACH to have a call retried.
 */
static int explain_failure(const struct exchange *exchange,
                           CURLcode result,
                           struct errmsg *msg)
{
    errmsg_set(msg, "%s: %s%s", exchange->client->host,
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

static bool adopt_server_time(struct s3_client *client)
{
    struct curl_header *date;
    time_t then = curl_easy_header(client->curl, "Date", 0, CURLH_HEADER, -1,
                                   &date) == CURLHE_OK
                      ? curl_getdate(date->value, NULL)
                      : -1;

    if (then > 0) {
        client->skew_s = then - time(NULL);
    }
    return then > 0;
}

static int check_reply(struct exchange *exchange, struct errmsg *msg)
{
    const struct s3_call *call = exchange->call;
    const char *code = exchange->code;
    long status = 0;

    (void)curl_easy_getinfo(exchange->client->curl, CURLINFO_RESPONSE_CODE,
                            &status);
    if (status / 100 == 2) {
        exchange->client->has_succeeded = true;
        return call->reply->size > call->reply_size_max ? -EFBIG : 0;
    }
    if (s3_document_read(call->reply, note_error, exchange) == -ENOMEM) {
        return -ENOMEM;
    }
    errmsg_set(msg, "%s replies %ld %s%s%s", exchange->client->host, status,
               code, exchange->message,
               status / 100 == 3 ? " (check --endpoint and --region)" : "");
    if (status == 408 || status == 429 || status == 500 ||
        (status >= 502 && status <= 504) ||
        strcmp(code, "RequestTimeout") == 0 ||
        strcmp(code, "OperationAborted") == 0 ||
        (strcmp(code, "RequestTimeTooSkewed") == 0 &&
         adopt_server_time(exchange->client))) {
        return -EAGAIN;
    }
    if (status == 404 && strcmp(code, "NoSuchBucket") != 0) {
        return -ENOENT;
    }
    return status == 401 || status == 403 ? -EACCES : -EIO;
}

static int attempt(struct s3_client *client,
                   const struct s3_call *call,
                   const char *url,
                   struct errmsg *msg)
{
    struct exchange exchange = { .client = client, .call = call };
    CURLcode result = CURLE_OK;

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
    return exchange.rc;
}

int s3_client_call(struct s3_client *client,
                   const struct s3_call *call,
                   struct errmsg *msg)
{
    struct backoff backoff = { .pause_ms = PAUSE_MS,
                               .pause_ms_max = PAUSE_MS_MAX,
                               .is_interrupted = client->is_interrupted };
    char *url;
    int rc;

    if (asprintf(&url, "%s%s%s%s", client->url, call->path,
                 *call->query != '\0' ? "?" : "", call->query) < 0) {
        return -ENOMEM;
    }
    rc = attempt(client, call, url, msg);
    backoff.deadline_ms =
        clock_mono_ms() + (client->has_succeeded ? RETRY_MS : FIRST_RETRY_MS);
    while ((rc == -EAGAIN || rc == -EHOSTUNREACH) &&
           backoff_wait(&backoff) == 0) {
        rc = attempt(client, call, url, msg);
    }
    free(url);
    if (rc == -EINTR || rc == -EFBIG || rc == -ENOMEM) {
        errmsg_set(msg, "%s", rc == -EINTR ? "interrupted" : err_text(rc));
    }
    return rc == -EAGAIN ? -EIO : rc;
}

/* ------------------------------------------------------------------ client */

static int locate_bucket(struct s3_client *client,
                         const char *bucket,
                         struct errmsg *msg)
{
    char *endpoint = client->access.values[S3_SETTING_ENDPOINT];
    const char *field = strstr(endpoint, BUCKET_FIELD);
    const char *host;
    char *url;
    int rc;

    for (size_t n = strlen(endpoint); n > 0 && endpoint[n - 1] == '/'; n--) {
        endpoint[n - 1] = '\0';
    }
    if ((strncmp(endpoint, "https://", strlen("https://")) != 0 &&
         strncmp(endpoint, "http://", strlen("http://")) != 0) ||
        strpbrk(endpoint, "@?# ") != NULL || strstr(endpoint, "///") != NULL) {
        errmsg_set(msg, "invalid S3 endpoint: write https://HOST[:PORT] or "
                        "http://HOST[:PORT]");
        return -EINVAL;
    }
    rc = field != NULL
             ? asprintf(&url, "%.*s%s%s", (int)(field - endpoint), endpoint,
                        bucket, field + strlen(BUCKET_FIELD))
             : asprintf(&url, "%s/%s", endpoint, bucket);
    if (rc < 0) {
        return -ENOMEM;
    }
    host = url + strcspn(url, ":") + strlen("://");
    client->url = url;
    client->path = strchrnul(host, '/');
    client->host = strndup(host, (size_t)(client->path - host));
    return client->host != NULL ? 0 : -ENOMEM;
}

int s3_client_new(const struct store_config *config,
                  const char *bucket,
                  struct s3_client **ret_client,
                  struct errmsg *msg)
{
    struct s3_client *client = calloc(1, sizeof *client);
    int rc;

    if (client == NULL || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        free(client);
        return -ENOMEM;
    }
    client->is_interrupted = config->is_interrupted;
    client->curl = curl_easy_init();
    rc = client->curl != NULL ? s3_access_init(&client->access, config, msg)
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
    if (client != NULL) {
        curl_easy_cleanup(client->curl);
        curl_global_cleanup();
        s3_access_close(&client->access);
        free(client->url);
        free(client->host);
        free(client);
    }
}
