/* One HTTP request and its response, as a handler sees them.
 *
 * A handler is blocking code that runs on the thread of its connection. It
 * reads as much of the body as it wants, sets response headers and calls one of
 * the http_respond functions, once. "100 Continue" is sent by the first read,
 * so a request that is refused before that costs the client no upload. The
 * server disposes of a body that the handler has not read.
 *
 * All strings of a request are valid until its handler returns. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "common/err.h"
#include "common/memory/arena.h"

/* The size of a body that is sent with Transfer-Encoding: chunked. */
constexpr uint64_t HTTP_SIZE_UNKNOWN = UINT64_MAX;

/* Limits on the target and headers of a request together. */
constexpr unsigned HTTP_HEAD_SIZE_MAX = 32u << 10;
constexpr unsigned HTTP_HEADERS_MAX = 512;

/* Why a request must be refused. Its connection is closed afterwards. */
enum http_flaw {
    HTTP_FLAW_NONE,
    HTTP_FLAW_TOO_LARGE, /* a limit above is exceeded */
    HTTP_FLAW_TARGET,    /* the target contains a NUL byte */
    HTTP_FLAW_HEADER,    /* a header is malformed, or Host is repeated */
    HTTP_FLAW_FRAMING,   /* the size of the body is ambiguous */
};

struct http_header {
    const char *name;  /* of a request: in lower case */
    const char *value; /* without white space at either end; may be empty */
};

struct http_request {
    struct arena *arena; /* borrowed; closed when the response has been sent */
    const char *method;  /* "GET" */
    const char *path;    /* as sent: still percent-encoded */
    const char *query;   /* as sent, without the '?'; "" if there is none */
    const struct http_header *headers; /* in order; see head_join_lists() */
    size_t n_headers;
    uint64_t body_size;            /* 0 without a body; or HTTP_SIZE_UNKNOWN */
    struct connection *connection; /* borrowed; see gateway/http/connection.h */
    const struct sockaddr *peer;   /* AF_INET or AF_INET6 */
    const char *tls_version;       /* "1.2" or "1.3"; NULL without TLS */
    bool is_tls;
    enum http_flaw flaw;

    /* Progress, for the access log. */
    unsigned status; /* 0 until the handler responds */
    uint64_t n_received;
    uint64_t n_sent;
};

/* The value of the first header called `name`, which must be in lower case, or
 * NULL. */
const char *http_header(const struct http_request *request, const char *name);

/* Whether `name` is a valid header name in lower case. */
bool http_is_header_name(const char *name);

/* Wait for the next piece of the body, of 1 to `size_max` bytes, and lend it
 * until the next call. `*ret_size` is 0 at the end of the body.
 *
 * Errors: -ECONNRESET  The client has disconnected or was idle for too long, or
 *                      the server is stopping. No response will reach it. */
MUST_CHECK int http_read(struct http_request *request,
                         size_t size_max,
                         const void **ret_data,
                         size_t *ret_size);

/* Set a response header, replacing one of the same name. Both strings are
 * copied. Control characters in the value become spaces. The server adds Date
 * and Content-Length. */
void http_set_header(struct http_request *request,
                     const char *name,
                     const char *value);
void http_set_headerf(struct http_request *request,
                      const char *name,
                      const char *format,
                      ...) PRINTF_LIKE(3, 4);

void http_remove_header(struct http_request *request, const char *name);

/* Respond with a body in memory, which is sent after the handler returns. It
 * must therefore be static or belong to the arena (see also arena_defer()). */
void http_respond(struct http_request *request,
                  unsigned status,
                  const void *body,
                  size_t size);

/* Fill `buffer` with exactly `size` bytes of a body, from `offset` on. Offsets
 * are consecutive from 0. Returns 0 or a negative errno. */
typedef int http_body_cb(void *context,
                         uint64_t offset,
                         void *buffer,
                         size_t size);

/* Respond with `size` bytes from a callback, and return once they are sent, so
 * `context` may be on the caller's stack. For HEAD and status 304, `size` is
 * only announced and `read` may be NULL.
 *
 * Errors: -ECONNRESET, or that of the callback. If the first call of the
 * callback fails, nothing has been sent and `request->status` is still 0.
 * Otherwise the connection is cut, so that the client cannot take the body for
 * complete. */
int http_respond_stream(struct http_request *request,
                        unsigned status,
                        uint64_t size,
                        http_body_cb *read,
                        void *context);

/* Respond with a body of unknown size, which consists of what the handler
 * passes to http_write() until it returns. */
void http_respond_chunked(struct http_request *request, unsigned status);

/* Send a part of a chunked response. Errors: -ECONNRESET */
int http_write(struct http_request *request, const void *data, size_t size);
