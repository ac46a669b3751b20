#include "gateway/http/head.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/http/text.h"

/* The characters of a header name in lower case (RFC 9110, 5.6.2). */
#define TOKEN_CHARS "abcdefghijklmnopqrstuvwxyz-0123456789!#$%&'*+.^_`|~"

/* A proxy may send the scheme and the host, too (RFC 9112, 3.2.2). */
static const char *skip_origin(const char *target)
{
    if (strncasecmp(target, "http://", 7) == 0 ||
        strncasecmp(target, "https://", 8) == 0) {
        target = strchr(target, '/') + 2;
        target += strcspn(target, "/?");
    }
    return target;
}

void head_set_target(struct http_request *request, const char *target)
{
    char *path = arena_strdup(request->arena, skip_origin(target));
    char *query = strchrnul(path, '?');

    if (*query == '?') {
        *query++ = '\0';
    }
    request->path = path[0] != '\0' ? path : "/";
    request->query = query;
}

struct http_header head_make_header(struct arena *arena,
                                    const char *name,
                                    const char *value)
{
    return (struct http_header){ text_lower(arena, name),
                                 text_trim(arena, value, " \t") };
}

const char *http_header(const struct http_request *request, const char *name)
{
    for (size_t i = 0; i < request->n_headers; i++) {
        if (strcmp(request->headers[i].name, name) == 0) {
            return request->headers[i].value;
        }
    }
    return nullptr;
}

bool http_is_header_name(const char *name)
{
    return name[0] != '\0' && name[strspn(name, TOKEN_CHARS)] == '\0';
}

static bool is_framing_header(const char *name)
{
    return strcmp(name, "content-length") == 0 ||
           strcmp(name, "transfer-encoding") == 0;
}

static enum http_flaw check_headers(const struct http_request *request)
{
    size_t size = strlen(request->path) + strlen(request->query);
    unsigned n_framing = 0;
    unsigned n_hosts = 0;

    for (size_t i = 0; i < request->n_headers; i++) {
        const struct http_header *header = &request->headers[i];

        if (!http_is_header_name(header->name) ||
            strchr(header->value, '\r') != nullptr) {
            return HTTP_FLAW_HEADER;
        }
        size += strlen(header->name) + strlen(header->value) + strlen(": \r\n");
        n_framing += is_framing_header(header->name);
        n_hosts += strcmp(header->name, "host") == 0;
    }
    if (size > HTTP_HEAD_SIZE_MAX || request->n_headers > HTTP_HEADERS_MAX) {
        return HTTP_FLAW_TOO_LARGE;
    }
    if (n_hosts > 1) {
        return HTTP_FLAW_HEADER;
    }
    return n_framing > 1 ? HTTP_FLAW_FRAMING : HTTP_FLAW_NONE;
}

static bool is_length(const char *text)
{
    size_t n_digits = strspn(text, "0123456789");

    return n_digits > 0 && n_digits < 20 && text[n_digits] == '\0';
}

void head_check(struct http_request *request)
{
    const char *encoding = http_header(request, "transfer-encoding");
    const char *length = http_header(request, "content-length");

    request->flaw = check_headers(request);
    request->body_size = 0;
    if (request->flaw != HTTP_FLAW_NONE) {
        return;
    }
    if (encoding != nullptr && strcasecmp(encoding, "chunked") == 0) {
        request->body_size = HTTP_SIZE_UNKNOWN;
    } else if (length != nullptr && is_length(length)) {
        request->body_size = strtoull(length, nullptr, 10);
    } else if (encoding != nullptr || length != nullptr) {
        request->flaw = HTTP_FLAW_FRAMING;
    }
}

/* The headers that are read as one list. */
static const char *const list_headers[] = {
    "access-control-request-headers",
    "content-encoding",
    "if-match",
    "if-none-match",
    "x-amz-copy-source-if-match",
    "x-amz-copy-source-if-none-match",
    "x-amz-grant-full-control",
    "x-amz-grant-read",
    "x-amz-grant-read-acp",
    "x-amz-grant-write",
    "x-amz-grant-write-acp",
    "x-forwarded-for",
    "x-forwarded-proto",
    nullptr,
};

/* Join the repeats of the first header to it, and return the new count. */
static size_t join_repeats(struct arena *arena,
                           struct http_header *headers,
                           size_t n)
{
    struct text value = { .arena = arena };
    size_t n_kept = 1;

    text_add(&value, headers[0].value);
    for (size_t i = 1; i < n; i++) {
        if (strcmp(headers[i].name, headers[0].name) == 0) {
            text_add_char(&value, ',');
            text_add(&value, headers[i].value);
        } else {
            headers[n_kept++] = headers[i];
        }
    }
    headers[0].value = text_get(&value);
    return n_kept;
}

size_t head_join_lists(struct arena *arena,
                       struct http_header *headers,
                       size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (text_is_among(headers[i].name, list_headers)) {
            n = i + join_repeats(arena, headers + i, n - i);
        }
    }
    return n;
}
