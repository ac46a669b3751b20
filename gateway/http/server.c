#include "gateway/http/server.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <microhttpd.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"

#include "gateway/http/connection.h"
#include "gateway/http/exchange.h"
#include "gateway/http/listener.h"

/* The buffer of a connection, half of which receives input. The library clears
 * it after every request, so a larger one would slow small requests. */
constexpr unsigned BUFFER_SIZE = 128u << 10;

/* Handlers do not run on this stack. */
constexpr unsigned THREAD_STACK_SIZE = 1u << 20;

/* A GnuTLS priority string. */
#define TLS_PRIORITIES "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1"

struct http_server {
    struct http_server_config config;
    struct connection_set connections;
    struct MHD_Daemon *daemon; /* owned */
    struct listener listener;
};

/* An MHD_NotifyConnectionCallback. */
static void on_connection(void *context,
                          struct MHD_Connection *mhd,
                          void **state,
                          enum MHD_ConnectionNotificationCode event)
{
    struct http_server *server = context;
    const union MHD_ConnectionInfo *info;
    struct connection *connection = nullptr;

    if (event == MHD_CONNECTION_NOTIFY_CLOSED) {
        connection_free(*state);
        return;
    }
    info = MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_CONNECTION_FD);
    assert(info != nullptr);
    if (connection_new(&server->connections, info->connect_fd, &connection) !=
        0) {
        (void)shutdown(info->connect_fd, SHUT_RDWR);
    }
    *state = connection;
}

/* The callback of MHD_OPTION_URI_LOG_CALLBACK, which alone gets the target
 * before it is decoded. Returns the state of the request. */
static void *on_request_line(void *context,
                             const char *target,
                             struct MHD_Connection *mhd)
{
    const struct http_server *server = context;
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_SOCKET_CONTEXT);

    if (info == nullptr || info->socket_context == nullptr ||
        target == nullptr) {
        return nullptr;
    }
    return exchange_new(&server->config, mhd, info->socket_context, target);
}

/* An MHD_AccessHandlerCallback.
 * NOLINTNEXTLINE(readability-function-size) */
static enum MHD_Result on_input(void *,
                                struct MHD_Connection *,
                                const char *,
                                const char *method,
                                const char *version,
                                const char *data,
                                size_t *data_size,
                                void **state)
{
    size_t size = *data_size;

    *data_size = 0;
    return *state != nullptr &&
                   exchange_advance(*state, method, version, data, size)
               ? MHD_YES
               : MHD_NO;
}

/* An MHD_RequestCompletedCallback. */
static void on_request_end(void *,
                           struct MHD_Connection *,
                           void **state,
                           enum MHD_RequestTerminationCode reason)
{
    if (*state != nullptr) {
        exchange_finish(*state, reason == MHD_REQUEST_TERMINATED_COMPLETED_OK);
        *state = nullptr;
    }
}

/* An MHD_LogCallback. Only the format is logged, because an argument may be a
 * URL with a signature. */
static void on_log(void *, const char *format, va_list)
{
    log_debug("libmicrohttpd: %.*s", (int)strcspn(format, "\n"), format);
}

/* A listener_accept_cb. The library closes the socket if it fails. */
static void on_accept(void *context,
                      int fd,
                      const struct sockaddr *peer,
                      socklen_t peer_size)
{
    const struct http_server *server = context;

    (void)MHD_add_connection(server->daemon, fd, peer, peer_size);
}

static int start_daemon(struct http_server *server, struct errmsg *msg)
{
    const struct http_server_config *config = &server->config;
    bool has_tls = config->tls_key != nullptr;
    unsigned flags = MHD_USE_THREAD_PER_CONNECTION |
                     MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC |
                     MHD_USE_NO_LISTEN_SOCKET | MHD_USE_ERROR_LOG |
                     (has_tls ? MHD_USE_TLS : 0);

    /* Without TLS, the list of options ends before the key. */
    server->daemon = MHD_start_daemon(
        flags, 0, nullptr, nullptr, on_input, nullptr,
        /* clang-format off */
        MHD_OPTION_EXTERNAL_LOGGER, on_log, nullptr,
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, server,
        MHD_OPTION_URI_LOG_CALLBACK, on_request_line, server,
        MHD_OPTION_NOTIFY_COMPLETED, on_request_end, nullptr,
        MHD_OPTION_CONNECTION_LIMIT, UINT_MAX, /* the listener applies it */
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)BUFFER_SIZE,
        MHD_OPTION_THREAD_STACK_SIZE, (size_t)THREAD_STACK_SIZE,
        has_tls ? MHD_OPTION_HTTPS_MEM_KEY : MHD_OPTION_END, config->tls_key,
        MHD_OPTION_HTTPS_MEM_CERT, config->tls_certificate,
        MHD_OPTION_HTTPS_PRIORITIES, TLS_PRIORITIES,
        /* clang-format on */
        MHD_OPTION_END);
    if (server->daemon != nullptr) {
        return 0;
    }
    errmsg_set(msg, "cannot start the HTTP server%s",
               has_tls ? ": the TLS certificate and key must be in PEM format, "
                         "unencrypted, and belong together"
                       : "");
    return has_tls ? -EINVAL : -EAGAIN;
}

int http_server_new(const struct http_server_config *config,
                    struct http_server **ret_server,
                    struct errmsg *msg)
{
    struct http_server *server = calloc(1, sizeof *server);
    int rc;

    if (server == nullptr) {
        errmsg_set(msg, "%s", err_text(ENOMEM));
        return -ENOMEM;
    }
    server->config = *config;
    server->listener = (struct listener){ .connections = &server->connections,
                                          .on_accept = on_accept,
                                          .context = server };
    rc = connection_set_init(
        &server->connections, config->connections_max, config->idle_ms,
        config->patience_ms > 0 ? config->patience_ms : config->idle_ms);
    if (rc != 0) {
        errmsg_set(msg, "cannot start a thread: %s", err_text(rc));
        goto fail;
    }
    rc = start_daemon(server, msg);
    if (rc == 0) {
        rc = listener_start(&server->listener, config->address, msg);
    }
    if (rc != 0) {
        goto fail;
    }
    *ret_server = server;
    return 0;
fail:
    http_server_free(server);
    return rc;
}

void http_server_free(struct http_server *server)
{
    if (server == nullptr) {
        return;
    }
    http_server_drain(server);
    if (server->daemon != nullptr) {
        MHD_stop_daemon(server->daemon);
    }
    connection_set_close(&server->connections);
    free(server);
}

void http_server_drain(struct http_server *server)
{
    connection_set_drain(&server->connections);
    listener_stop(&server->listener);
}

int http_server_port(const struct http_server *server)
{
    return server->listener.port;
}

unsigned http_server_count_connections(struct http_server *server)
{
    return connection_set_count(&server->connections);
}
