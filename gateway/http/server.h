/* An HTTP/1.1 server with a thread for each connection, optionally with TLS. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "gateway/http/http.h"

/* The memory of a connection with an ordinary request: the
 * buffers for input, output and TLS, two stacks and the arena. */
constexpr unsigned HTTP_CONNECTION_MEMORY = 384u << 10;

struct http_server;

/* All strings are borrowed until http_server_free(). */
struct http_server_config {
    const char *address;         /* "host:port"; port 0 picks a free one */
    const char *tls_certificate; /* a chain in PEM format; NULL: no TLS */
    const char *tls_key;         /* in PEM format; NULL: no TLS */
    unsigned connections_max;    /* further clients wait to be accepted */
    int64_t idle_ms;             /* see gateway/http/connection.h */
    int64_t patience_ms;         /* see there, too; 0: `idle_ms` */

    /* Serve a request, and respond to it even if it has a flaw. Runs on many
     * threads at once. */
    void (*handle)(void *context, struct http_request *request);
    void *context; /* borrowed */
};

/* Start listening. Errors, described in `msg`: -EINVAL an invalid address,
 * certificate or key; -EADDRINUSE and others of bind(2); -ENOMEM, -EAGAIN */
MUST_CHECK int http_server_new(const struct http_server_config *config,
                               struct http_server **ret_server,
                               struct errmsg *msg);

/* Cut all connections and wait for their handlers. NULL is allowed. */
void http_server_free(struct http_server *server);

/* Refuse new connections, and close each open one after its current request.
 * Does not wait for the requests. */
void http_server_drain(struct http_server *server);

/* The port, until the server is drained. */
int http_server_port(const struct http_server *server);

/* The number of open connections. Thread-safe. */
unsigned http_server_count_connections(struct http_server *server);
