#include "gateway/protocol/address.h"

#include <string.h>
#include <strings.h>

#include "gateway/http/head.h"
#include "gateway/http/text.h"
#include "gateway/protocol/encoding.h"

constexpr unsigned PARAMS_MAX = 256;

#define VERSION_QUERY "?versionId="

/* The bucket that the Host header names, or NULL. */
static const char *bucket_of_host(struct s3_request *request,
                                  const char *domain)
{
    const char *host = http_header(request->http, "host");
    size_t host_size;
    size_t size;

    if (host == nullptr || domain == nullptr) {
        return nullptr;
    }
    host_size = strcspn(host, ":");
    if (host_size < strlen(domain) + 2) {
        return nullptr;
    }
    size = host_size - strlen(domain) - 1;
    if (host[size] != '.' ||
        strncasecmp(host + size + 1, domain, strlen(domain)) != 0) {
        return nullptr;
    }
    return text_lower(request->arena, arena_copy(request->arena, host, size));
}

/* Decode a part of the path. Returns NULL unless the result is UTF-8. */
static const char *decode(struct arena *arena, const char *text, size_t size)
{
    const char *decoded = url_decode(arena, text, size);

    return decoded != nullptr && utf8_is_valid(decoded) ? decoded : nullptr;
}

const char *address_trim_key(const char *key)
{
    const char *rest = key + strspn(key, "/");

    return *rest != '\0' ? rest : key;
}

static enum s3_error parse_path(struct s3_request *request)
{
    const char *rest = request->http->path;
    const char *key;

    if (*rest++ != '/') {
        return S3_INVALID_URI;
    }
    if (!request->is_virtual_host && *rest != '\0') {
        size_t size = strcspn(rest, "/");

        request->bucket_name = decode(request->arena, rest, size);
        if (request->bucket_name == nullptr || size == 0) {
            return S3_INVALID_URI;
        }
        rest += size + (rest[size] == '/');
    }
    if (request->bucket_name != nullptr &&
        strchr(request->bucket_name, '/') != nullptr) {
        return S3_INVALID_BUCKET_NAME;
    }
    if (*rest == '\0') {
        return S3_OK;
    }
    key = decode(request->arena, rest, strlen(rest));
    if (key == nullptr) {
        return s3_fail(request, S3_INVALID_URI,
                       "A key must be percent-encoded UTF-8 without NUL.");
    }
    if (strlen(key) > S3_KEY_SIZE_MAX) {
        return S3_KEY_TOO_LONG;
    }
    request->key = address_trim_key(key);
    return S3_OK;
}

bool address_parse_param(struct arena *arena,
                         const char *text,
                         size_t size,
                         struct s3_param *ret_param)
{
    size_t name_size = strcspn(text, "=&");
    size_t value_index = name_size + (name_size < size);

    ret_param->name = url_decode_query(arena, text, name_size);
    ret_param->value =
        url_decode_query(arena, text + value_index, size - value_index);
    return ret_param->name != nullptr && ret_param->value != nullptr;
}

static enum s3_error parse_query(struct s3_request *request)
{
    const char *rest = request->http->query;
    struct s3_param *params;
    size_t n_max = 1;

    for (const char *c = rest; *c != '\0'; c++) {
        n_max += *c == '&';
    }
    if (n_max > PARAMS_MAX) {
        return s3_fail(request, S3_INVALID_URI,
                       "A query may have at most %u parameters.", PARAMS_MAX);
    }
    params = ARENA_NEW(request->arena, struct s3_param, n_max);
    request->params = params;
    for (rest += strspn(rest, "&"); *rest != '\0'; rest += strspn(rest, "&")) {
        size_t size = strcspn(rest, "&");

        if (!address_parse_param(request->arena, rest, size,
                                 &params[request->n_params])) {
            return S3_INVALID_URI;
        }
        request->n_params++;
        rest += size;
    }
    return S3_OK;
}

/* SDKs put signed headers into a presigned URL, and its users often send them
 * as headers too. */
static bool is_also_sent(const struct http_request *http,
                         const struct http_header *header)
{
    const char *value = http_header(http, header->name);

    return value != nullptr && strcmp(value, header->value) == 0;
}

static enum s3_error add_query_headers(struct s3_request *request)
{
    struct http_header *headers =
        ARENA_NEW(request->arena, struct http_header,
                  request->n_headers + request->n_params);

    for (size_t i = 0; i < request->n_headers; i++) {
        headers[i] = request->headers[i];
    }
    request->headers = headers;
    for (size_t i = 0; i < request->n_params; i++) {
        const struct s3_param *param = &request->params[i];
        struct http_header header;

        if (strncasecmp(param->name, "x-amz-", 6) != 0) {
            continue;
        }
        header = head_make_header(request->arena, param->name, param->value);
        if (!http_is_header_name(header.name)) {
            return s3_fail(request, S3_INVALID_ARGUMENT,
                           "'%s' is not a valid header name.", param->name);
        }
        if (!is_also_sent(request->http, &header)) {
            headers[request->n_headers++] = header;
        }
    }
    return S3_OK;
}

enum s3_error address_parse(struct s3_request *request, const char *domain)
{
    enum s3_error error;

    request->headers = request->http->headers;
    request->n_headers = request->http->n_headers;
    request->bucket_name = bucket_of_host(request, domain);
    request->is_virtual_host = request->bucket_name != nullptr;
    error = parse_path(request);
    if (error == S3_OK) {
        error = parse_query(request);
    }
    return error == S3_OK ? add_query_headers(request) : error;
}

bool address_parse_source(struct arena *arena,
                          const char *header,
                          struct source_address *ret_source)
{
    const char *query = strstr(header, VERSION_QUERY);
    size_t length =
        query != nullptr ? (size_t)(query - header) : strlen(header);
    char *path = url_decode_query(arena, header, length);
    char *slash;

    if (path == nullptr) {
        return false;
    }
    path += path[0] == '/' ? 1 : 0;
    slash = strchr(path, '/');
    if (slash == nullptr || slash == path || slash[1] == '\0') {
        return false;
    }
    *slash = '\0';
    *ret_source = (struct source_address){
        .bucket_name = path,
        .key = address_trim_key(slash + 1),
        .version_id =
            query != nullptr ? query + strlen(VERSION_QUERY) : nullptr,
    };
    return true;
}
