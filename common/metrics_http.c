#include "common/metrics_http.h"

#include <assert.h>
#include <errno.h>
#include <microhttpd.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "common/rpc_address.h"

/* The size limit of a request, including its headers. */
constexpr unsigned REQUEST_SIZE_MAX = 16384;

#define PAGE_PATH "/metrics"
#define PAGE_TYPE "text/plain; version=0.0.4; charset=utf-8"

struct metrics_http {
    struct metrics_http_config config; /* without its address */
    struct MHD_Daemon *daemon;         /* owned */
};

/* Reply with `text`, which the response frees. */
static enum MHD_Result answer(struct MHD_Connection *connection,
                              unsigned status,
                              char *text,
                              size_t size,
                              const char *type)
{
    struct MHD_Response *response =
        MHD_create_response_from_buffer(size, text, MHD_RESPMEM_MUST_FREE);
    enum MHD_Result result;

    if (response == nullptr) {
        free(text);
        return MHD_NO;
    }
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    if (status == MHD_HTTP_METHOD_NOT_ALLOWED) {
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW,
                                      "GET, HEAD");
    }
    result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

/* Reply with a one-line error message. */
static enum MHD_Result refuse(struct MHD_Connection *connection,
                              unsigned status,
                              const char *why)
{
    char *text = strdup(why);

    return text != nullptr ? answer(connection, status, text, strlen(text),
                                    "text/plain; charset=utf-8")
                           : MHD_NO;
}

static enum MHD_Result send_page(struct metrics_http *http,
                                 struct MHD_Connection *connection)
{
    char *text = nullptr;
    size_t size = 0;
    FILE *page = open_memstream(&text, &size);

    if (page == nullptr) {
        return MHD_NO;
    }
    http->config.write(http->config.context, page);
    if (fclose(page) != 0) { /* out of memory: send no partial page */
        free(text);
        return MHD_NO;
    }
    return answer(connection, MHD_HTTP_OK, text, size, PAGE_TYPE);
}

/* An MHD_AccessHandlerCallback. Replies once the headers have arrived, and
 * ignores any request body.
 * NOLINTNEXTLINE(readability-function-size) */
static enum MHD_Result serve(void *context,
                             struct MHD_Connection *connection,
                             const char *url,
                             const char *method,
                             const char *,
                             const char *,
                             size_t *, /* NOLINT */
                             void **)
{
    if (strcmp(url, PAGE_PATH) != 0) {
        return refuse(connection, MHD_HTTP_NOT_FOUND,
                      "Not found. Metrics are at " PAGE_PATH ".\n");
    }
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 &&
        strcmp(method, MHD_HTTP_METHOD_HEAD) != 0) {
        return refuse(connection, MHD_HTTP_METHOD_NOT_ALLOWED,
                      "Method not allowed. Use GET or HEAD.\n");
    }
    return send_page(context, connection);
}

/* MHD_LogCallback */
PRINTF_LIKE(2, 0)
static void log_http(void *, const char *format, va_list args)
{
    char line[256];

    /* The format is the library's own. */
    (void)vsnprintf(line, sizeof line, format, args); /* NOLINT */
    line[strcspn(line, "\n")] = '\0';
    log_debug("metrics: %s", line);
}

int metrics_http_start(const struct metrics_http_config *config,
                       struct metrics_http **ret_http,
                       struct errmsg *msg)
{
    struct sockaddr_storage address;
    unsigned flags = MHD_USE_AUTO_INTERNAL_THREAD | MHD_USE_ERROR_LOG;
    struct metrics_http *http;
    int rc = rpc_address_resolve(config->address, &address, msg);

    if (rc != 0) {
        return rc;
    }
    http = calloc(1, sizeof *http);
    if (http == nullptr) {
        errmsg_set(msg, "%s", err_text(ENOMEM));
        return -ENOMEM;
    }
    http->config = *config;
    http->config.address = nullptr;
    flags |= address.ss_family == AF_INET6 ? MHD_USE_IPv6 : 0;
    http->daemon = MHD_start_daemon(
        flags, 0, nullptr, nullptr, serve, http, MHD_OPTION_EXTERNAL_LOGGER,
        log_http, nullptr, MHD_OPTION_SOCK_ADDR, (struct sockaddr *)&address,
        MHD_OPTION_CONNECTION_LIMIT, METRICS_HTTP_CLIENTS_MAX,
        MHD_OPTION_CONNECTION_TIMEOUT,
        config->idle_s != 0 ? config->idle_s : METRICS_HTTP_IDLE_S,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)REQUEST_SIZE_MAX,
        MHD_OPTION_END);
    if (http->daemon == nullptr) {
        free(http);
        return rpc_address_diagnose(config->address, msg);
    }
    *ret_http = http;
    return 0;
}

int metrics_http_port(const struct metrics_http *http)
{
    const union MHD_DaemonInfo *info =
        MHD_get_daemon_info(http->daemon, MHD_DAEMON_INFO_BIND_PORT);

    assert(info != nullptr);
    return info->port;
}

void metrics_http_stop(struct metrics_http *http)
{
    if (http != nullptr) {
        MHD_stop_daemon(http->daemon);
        free(http);
    }
}
