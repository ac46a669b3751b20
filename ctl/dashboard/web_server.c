/* The document has names from private directories. Without a login, which only
 * loopback allows, the server therefore sends it to root and to its own user,
 * who can read its identity anyway, and to other users only for a token.
 *
 * The browser of those two needs no secret, so the server must not answer a
 * page from another site whose name has been pointed at 127.0.0.1 (DNS
 * rebinding). The browser sends that name as the Host header, and the server
 * accepts only names of the loopback interface. */
#include "ctl/dashboard/web_server.h"

#include <assert.h>
#include <errno.h>
#include <microhttpd.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/text_file.h"
#include "common/log.h"
#include "common/rpc_address.h"
#include "common/thread/lock_guard.h"
#include "ctl/dashboard/assets.h"
#include "ctl/dashboard/login.h"
#include "ctl/dashboard/peer_user.h"

constexpr unsigned CONNECTIONS_MAX = 512;
constexpr unsigned CONNECTIONS_PER_PEER_MAX = 128;
constexpr unsigned IDLE_S = 30;
constexpr int LOG_PERIOD_MS = 10000;

/* A GnuTLS priority string. */
#define TLS_PRIORITIES "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1"

#define STATE_PATH "/api/state"

struct web_server {
    struct MHD_Daemon *daemon; /* owned */
    char *certificate, *key;   /* owned: PEM; NULL: no TLS */
    struct login login;        /* without users: no login */
    const char *token;         /* borrowed; NULL: there is a login */
    bool is_loopback;
    char url[RPC_TARGET_SIZE_MAX + 128];
    void (*on_read)(void *context);
    void *context; /* borrowed, for on_read */
    struct log_limit login_failures;

    pthread_mutex_t lock;
    char *state;          /* owned, guarded by `lock`; NULL: none yet */
    int64_t published_ms; /* guarded by `lock`: clock_mono_ms() */
};

/* ---------------------------------------------------------------- responses */

/* The page may load nothing from elsewhere, and run no inline script. */
static const char *const common_headers[][2] = {
    { "Content-Security-Policy",
      "default-src 'none'; script-src 'self'; style-src 'self'; img-src "
      "'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
      "frame-ancestors 'none'" },
    { "Cross-Origin-Resource-Policy", "same-origin" },
    { "X-Content-Type-Options", "nosniff" },
    { "Referrer-Policy", "no-referrer" },
    { "Cache-Control", "no-store" },
};

struct reply {
    unsigned status;
    const char *type;
    const void *body;
    size_t size;
    const char *header, *value; /* a further header, or NULL */
};

static enum MHD_Result send_reply(struct MHD_Connection *connection,
                                  const struct reply *reply)
{
    struct MHD_Response *response = MHD_create_response_from_buffer(
        reply->size, (void *)(uintptr_t)reply->body, /* NOLINT: it is copied */
        MHD_RESPMEM_MUST_COPY);
    bool is_complete =
        response != nullptr &&
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE,
                                reply->type) == MHD_YES &&
        (reply->header == nullptr ||
         MHD_add_response_header(response, reply->header, reply->value) ==
             MHD_YES);
    enum MHD_Result result = MHD_NO;

    for (size_t i = 0;
         is_complete && i < sizeof common_headers / sizeof *common_headers;
         i++) {
        is_complete = MHD_add_response_header(response, common_headers[i][0],
                                              common_headers[i][1]) == MHD_YES;
    }
    if (is_complete) {
        result = MHD_queue_response(connection, reply->status, response);
    }
    if (response != nullptr) {
        MHD_destroy_response(response);
    }
    return result;
}

static enum MHD_Result refuse(struct MHD_Connection *connection,
                              unsigned status,
                              const char *why)
{
    struct reply reply = { .status = status,
                           .type = "text/plain; charset=utf-8",
                           .body = why,
                           .size = strlen(why) };

    if (status == MHD_HTTP_METHOD_NOT_ALLOWED) {
        reply.header = MHD_HTTP_HEADER_ALLOW;
        reply.value = "GET, HEAD";
    } else if (status == MHD_HTTP_UNAUTHORIZED) {
        reply.header = MHD_HTTP_HEADER_WWW_AUTHENTICATE;
        reply.value = "Basic realm=\"Gabion\", charset=\"UTF-8\"";
    }
    return send_reply(connection, &reply);
}

/* The Age header lets the page recognize a stale document, whatever the
 * browser's clock shows. */
static enum MHD_Result send_state(struct web_server *server,
                                  struct MHD_Connection *connection)
{
    enum MHD_Result result;
    char age_s[24];

    (void)pthread_mutex_lock(&server->lock);
    if (server->state == nullptr) {
        result = refuse(connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                        "The dashboard is starting.\n");
    } else {
        (void)snprintf(age_s, sizeof age_s, "%lld",
                       (long long)(clock_mono_ms() - server->published_ms) /
                           1000);
        result = send_reply(
            connection, &(struct reply){ MHD_HTTP_OK, "application/json",
                                         server->state, strlen(server->state),
                                         MHD_HTTP_HEADER_AGE, age_s });
    }
    (void)pthread_mutex_unlock(&server->lock);
    if (MHD_lookup_connection_value(connection, MHD_HEADER_KIND,
                                    "Gabion-Hidden") == nullptr) {
        server->on_read(server->context);
    }
    return result;
}

static const char *content_type(const char *name)
{
    static const char *const types[][2] = {
        { ".html", "text/html; charset=utf-8" },
        { ".css", "text/css; charset=utf-8" },
        { ".js", "text/javascript; charset=utf-8" },
        { ".svg", "image/svg+xml" },
    };
    const char *suffix = strrchr(name, '.');

    for (size_t i = 0; suffix != nullptr && i < sizeof types / sizeof *types;
         i++) {
        if (strcmp(suffix, types[i][0]) == 0) {
            return types[i][1];
        }
    }
    return "application/octet-stream";
}

static enum MHD_Result send_asset(struct MHD_Connection *connection,
                                  const char *path)
{
    const char *name = strcmp(path, "/") == 0 ? "index.html"
                       : path[0] == '/'       ? path + 1
                                              : "";

    for (const struct asset *asset = assets; asset->name != nullptr; asset++) {
        if (strcmp(asset->name, name) == 0) {
            return send_reply(connection,
                              &(struct reply){ .status = MHD_HTTP_OK,
                                               .type = content_type(name),
                                               .body = asset->data,
                                               .size = asset->size });
        }
    }
    return refuse(connection, MHD_HTTP_NOT_FOUND, "Not found.\n");
}

/* ----------------------------------------------------------------- requests */

/* Whether a Host header names the loopback interface. Its port is not checked,
 * because a tunnel may change it. */
static bool is_loopback_host(const char *host)
{
    char address[RPC_TARGET_SIZE_MAX];
    const char *colon = host != nullptr ? strrchr(host, ':') : nullptr;
    bool has_port = colon != nullptr && strchr(colon, ']') == nullptr;

    return host != nullptr &&
           snprintf(address, sizeof address, "%s%s", host,
                    has_port ? "" : ":80") < (int)sizeof address &&
           strncmp(address, "unix:", 5) != 0 &&
           rpc_address_is_loopback(address);
}

static bool is_logged_in(struct web_server *server,
                         struct MHD_Connection *connection)
{
    const char *authorization = MHD_lookup_connection_value(
        connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_AUTHORIZATION);
    uint64_t n_dropped;

    if (server->login.n == 0 || login_accepts(&server->login, authorization)) {
        return true;
    }
    if (authorization != nullptr &&
        log_limit_allow(&server->login_failures, LOG_PERIOD_MS, &n_dropped)) {
        log_warn("wrong user name or password attempts=%llu",
                 (unsigned long long)n_dropped + 1);
    }
    return false;
}

static bool may_read_state(const struct web_server *server,
                           struct MHD_Connection *connection)
{
    const char *token =
        MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "token");
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    uid_t uid;

    assert((server->token == nullptr) == (server->login.n > 0));
    if (server->token == nullptr ||
        (token != nullptr && strlen(token) == strlen(server->token) &&
         digest_is_equal(token, server->token, strlen(token)))) {
        return true;
    }
    return info != nullptr && peer_user_get(info->connect_fd, &uid) == 0 &&
           (uid == 0 || uid == geteuid());
}

/* An MHD_AccessHandlerCallback. The first call has the headers. A response that
 * is queued then closes the connection, so a valid request is answered by the
 * last call.
 * NOLINTNEXTLINE(readability-function-size) */
static enum MHD_Result serve(void *context,
                             struct MHD_Connection *connection,
                             const char *path,
                             const char *method,
                             const char *,
                             const char *,
                             size_t *data_size, /* NOLINT */
                             void **request_state)
{
    struct web_server *server = context;

    if (*request_state != nullptr) {
        if (*data_size != 0) {
            return MHD_NO; /* GET and HEAD have no body */
        }
        return strcmp(path, STATE_PATH) == 0 ? send_state(server, connection)
                                             : send_asset(connection, path);
    }
    if (server->is_loopback &&
        !is_loopback_host(MHD_lookup_connection_value(
            connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_HOST))) {
        return refuse(connection, MHD_HTTP_FORBIDDEN,
                      "Invalid Host header. Use localhost or 127.0.0.1.\n");
    }
    if (!is_logged_in(server, connection)) {
        return refuse(connection, MHD_HTTP_UNAUTHORIZED, "Login required.\n");
    }
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 &&
        strcmp(method, MHD_HTTP_METHOD_HEAD) != 0) {
        return refuse(connection, MHD_HTTP_METHOD_NOT_ALLOWED,
                      "The dashboard is read-only. Use GET or HEAD.\n");
    }
    if (strcmp(path, STATE_PATH) == 0 && !may_read_state(server, connection)) {
        return refuse(connection, MHD_HTTP_FORBIDDEN,
                      "Open the address with the token that Gabion has printed "
                      "at its last start.\n");
    }
    *request_state = server;
    return MHD_YES;
}

/* --------------------------------------------------------------- life cycle */

int web_server_check(const struct web_server_config *config, struct errmsg *msg)
{
    if ((config->tls_certificate == nullptr) != (config->tls_key == nullptr)) {
        errmsg_set(msg, "give both --tls-certificate and --tls-key");
    } else if (!rpc_address_is_loopback(config->listen) &&
               (config->tls_key == nullptr || config->login == nullptr)) {
        errmsg_set(msg,
                   "%s is not a loopback address, so the dashboard needs TLS "
                   "and a login: give --tls-certificate, --tls-key and --login",
                   config->listen);
    } else {
        return 0;
    }
    return -EINVAL;
}

/* The caller frees `*ret_text`. */
static int read_pem(const char *path, char **ret_text, struct errmsg *msg)
{
    struct text_file file;
    int rc = text_file_read(path, &file);

    if (rc != 0) {
        errmsg_set(msg, "cannot read %s: %s", path, err_text(rc));
        return rc;
    }
    *ret_text = file.text;
    return 0;
}

static int read_secrets(struct web_server *server,
                        const struct web_server_config *config,
                        struct errmsg *msg)
{
    int rc = config->login != nullptr
                 ? login_load(&server->login, config->login, msg)
                 : 0;

    if (rc == 0 && config->tls_key != nullptr) {
        rc = read_pem(config->tls_certificate, &server->certificate, msg);
    }
    if (rc == 0 && config->tls_key != nullptr) {
        rc = read_pem(config->tls_key, &server->key, msg);
    }
    return rc;
}

static int start_daemon(struct web_server *server,
                        const struct web_server_config *config,
                        struct errmsg *msg)
{
    bool has_tls = server->key != nullptr;
    unsigned flags = MHD_USE_AUTO_INTERNAL_THREAD | (has_tls ? MHD_USE_TLS : 0);
    struct sockaddr_storage address;
    int rc = rpc_address_resolve(config->listen, &address, msg);

    if (rc != 0) {
        return rc;
    }
    flags |= address.ss_family == AF_INET6 ? MHD_USE_DUAL_STACK : 0;
    /* Without TLS, the list of options ends before the key. */
    server->daemon = MHD_start_daemon(
        flags, 0, nullptr, nullptr, serve, server,
        /* clang-format off */
        MHD_OPTION_SOCK_ADDR, (struct sockaddr *)&address,
        MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX,
        MHD_OPTION_PER_IP_CONNECTION_LIMIT, CONNECTIONS_PER_PEER_MAX,
        MHD_OPTION_CONNECTION_TIMEOUT, IDLE_S,
        has_tls ? MHD_OPTION_HTTPS_MEM_KEY : MHD_OPTION_END, server->key,
        MHD_OPTION_HTTPS_MEM_CERT, server->certificate,
        MHD_OPTION_HTTPS_PRIORITIES, TLS_PRIORITIES,
        /* clang-format on */
        MHD_OPTION_END);
    if (server->daemon != nullptr) {
        return 0;
    }
    rc = rpc_address_diagnose(config->listen, msg);
    if (rc == -EIO && has_tls) {
        errmsg_set(msg,
                   "cannot use %s and %s: the TLS certificate and key must be "
                   "in PEM format, unencrypted, and belong together",
                   config->tls_certificate, config->tls_key);
        rc = -EINVAL;
    }
    return rc;
}

static void set_url(struct web_server *server, const char *listen)
{
    const union MHD_DaemonInfo *info =
        MHD_get_daemon_info(server->daemon, MHD_DAEMON_INFO_BIND_PORT);

    (void)snprintf(server->url, sizeof server->url, "%s://%.*s:%u/%s%s",
                   server->key != nullptr ? "https" : "http",
                   (int)(strrchr(listen, ':') - listen), listen,
                   info != nullptr ? info->port : 0u,
                   server->token != nullptr ? "?token=" : "",
                   server->token != nullptr ? server->token : "");
}

int web_server_start(const struct web_server_config *config,
                     struct web_server **ret_server,
                     struct errmsg *msg)
{
    struct web_server *server;
    int rc = web_server_check(config, msg);

    if (rc != 0) {
        return rc;
    }
    server = calloc(1, sizeof *server);
    if (server == nullptr) {
        errmsg_set(msg, "%s", err_text(ENOMEM));
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&server->lock, nullptr);
    server->is_loopback = rpc_address_is_loopback(config->listen);
    server->token = config->login == nullptr ? config->token : nullptr;
    assert(server->token == nullptr || server->token[0] != '\0');
    server->on_read = config->on_read;
    server->context = config->context;
    rc = read_secrets(server, config, msg);
    if (rc == 0) {
        rc = start_daemon(server, config, msg);
    }
    if (rc != 0) {
        web_server_stop(server);
        return rc;
    }
    set_url(server, config->listen);
    *ret_server = server;
    return 0;
}

const char *web_server_url(const struct web_server *server)
{
    return server->url;
}

void web_server_publish(struct web_server *server, char *json)
{
    LOCK_GUARD(&server->lock);
    free(server->state);
    server->state = json;
    server->published_ms = clock_mono_ms();
}

void web_server_stop(struct web_server *server)
{
    if (server == nullptr) {
        return;
    }
    if (server->daemon != nullptr) {
        MHD_stop_daemon(server->daemon);
    }
    (void)pthread_mutex_destroy(&server->lock);
    login_clear(&server->login);
    free(server->certificate);
    free(server->key);
    free(server->state);
    free(server);
}
