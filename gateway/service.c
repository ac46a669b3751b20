#include "gateway/service.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/text_file.h"
#include "common/metrics_http.h"
#include "common/mix64.h"
#include "common/tls/identity.h"

#include "client/api/fs.h"
#include "gateway/access/cors.h"
#include "gateway/access_log.h"
#include "gateway/dispatch.h"
#include "gateway/events/webhook_notifier.h"
#include "gateway/http/server.h"
#include "gateway/minio.h"
#include "gateway/protocol/proxy.h"
#include "gateway/protocol/reply.h"
#include "gateway/protocol/route.h"
#include "gateway/request_metrics.h"

#define DEFAULT_REGION "us-east-1"

constexpr int FAILURE_LOG_PERIOD_MS = 1000;

/* See gateway/http/connection.h. */
constexpr int PATIENCE_MS = 1000;

struct service {
    const struct gateway_options *options; /* borrowed */
    const struct backend *backend;         /* atomic, borrowed; may be NULL */
    int64_t healthy_until_ms;              /* atomic */
    uint64_t next_request_number;          /* atomic */
    struct arena arena;                    /* for the TLS files and `address` */
    const char *address;      /* in `arena`: see service_address() */
    const char *default_cors; /* in `arena`; may be NULL */
    int64_t https_ends_s;
    struct quota connections;
    struct memory_pool memory;
    struct memory_trimmer trimmer;
    struct access_log access_log;
    struct request_metrics metrics;
    struct log_limit failures;
    struct http_server *server;          /* owned */
    struct metrics_http *metrics_server; /* owned; may be NULL */
};

/* An S3 request and what is needed to account for it. */
struct call {
    struct s3_request request;
    struct service *service; /* borrowed */
    int64_t start_ns;
    enum s3_error error;
};

static const struct backend *get_backend(const struct service *service)
{
    return __atomic_load_n(&service->backend, __ATOMIC_ACQUIRE);
}

static bool is_healthy(const struct service *service)
{
    return get_backend(service) != nullptr &&
           clock_mono_ms() <
               __atomic_load_n(&service->healthy_until_ms, __ATOMIC_RELAXED);
}

/* ----------------------------------------------------------------- requests */

static void log_failure(const struct call *call)
{
    const struct s3_request *request = &call->request;
    uint64_t n_dropped;

    if (log_limit_allow(&call->service->failures, FAILURE_LOG_PERIOD_MS,
                        &n_dropped)) {
        log_warn("request failed request=%s operation=%s error=\"%s\" "
                 "suppressed=%" PRIu64,
                 request->id, s3_operation_name(request->operation),
                 s3_error_message(request, call->error), n_dropped);
    }
}

/* Runs when the response has been sent, or the connection is lost. */
static void end_call(void *context)
{
    struct call *call = context;
    struct service *service = call->service;
    const struct backend *backend = get_backend(service);
    int64_t duration_ns = clock_mono_ns() - call->start_ns;

    if (backend != nullptr) {
        client_load_add(backend->load, call->request.http->n_sent,
                        call->request.http->n_received);
    }
    if (call->error == S3_INTERNAL_ERROR ||
        call->error == S3_SERVICE_UNAVAILABLE ||
        call->error == S3_INSUFFICIENT_STORAGE) {
        log_failure(call);
    }
    request_metrics_end(&service->metrics, &call->request, call->error,
                        duration_ns);
    access_log_write(&service->access_log, &call->request, call->error,
                     duration_ns);
}

static void begin_call(struct call *call)
{
    struct service *service = call->service;
    struct s3_request *request = &call->request;
    uint64_t number =
        __atomic_fetch_add(&service->next_request_number, 1, __ATOMIC_RELAXED);

    call->start_ns = clock_mono_ns();
    request->id = arena_printf(request->arena, "%016" PRIX64, mix64(number));
    request->time_ns = clock_real_ns();
    http_set_header(request->http, "x-amz-request-id", request->id);
    http_set_header(request->http, "Server", "Gabion");
    request_metrics_begin(&service->metrics);
    arena_defer(request->arena, end_call, call);
}

static enum s3_error serve_s3(struct service *service,
                              struct s3_request *request)
{
    const struct backend *backend = get_backend(service);
    const struct gateway_options *options = service->options;

    if (backend == nullptr) {
        return s3_fail(request, S3_SERVICE_UNAVAILABLE,
                       "The gateway is waiting for the cluster.");
    }
    request->region =
        options->region != nullptr ? options->region : DEFAULT_REGION;
    request->admin = options->admin;
    request->users = backend->users;
    request->store = backend->store;
    request->lifecycle = backend->lifecycle;
    request->notifier = backend->notifier;
    request->issuers = backend->issuers;
    return dispatch(request, options, &service->connections, &service->memory);
}

/* With a virtual host, the path is a key like any other. */
static bool is_health_check(const struct s3_request *request)
{
    return (request->operation == S3_OP_GET_OBJECT ||
            request->operation == S3_OP_HEAD_OBJECT) &&
           !request->is_virtual_host &&
           (strcmp(request->http->path, SERVICE_HEALTH_PATH) == 0 ||
            minio_find_check(request) != MINIO_CHECK_NONE);
}

static void serve_health(const struct service *service,
                         const struct s3_request *request)
{
    struct http_request *http = request->http;
    bool is_up =
        is_healthy(service) || minio_find_check(request) == MINIO_CHECK_LIVE;
    const char *text = is_up ? "ok\n" : "the cluster is unreachable\n";

    http_set_header(http, "Content-Type", "text/plain");
    http_set_header(http, "Cache-Control", "no-store");
    http_respond(http, is_up ? 200 : 503, text, strlen(text));
}

/* http_server_config.handle */
static void handle_request(void *context, struct http_request *http)
{
    struct call *call = ARENA_NEW(http->arena, struct call, 1);
    struct s3_request *request = &call->request;

    call->service = context;
    request->http = http;
    request->arena = http->arena;
    request->default_cors = call->service->default_cors;
    proxy_find_client(request, call->service->options->trusted_proxies);
    call->error = s3_route(request, call->service->options->domain);
    if (is_health_check(request)) {
        serve_health(call->service, request);
        return;
    }
    begin_call(call);
    if (call->error == S3_OK && !minio_is_admin_call(request, S3_OK)) {
        call->error = serve_s3(call->service, request);
    }
    if (http->status == 0 && minio_is_admin_call(request, call->error)) {
        call->error = S3_NOT_IMPLEMENTED;
        minio_refuse_admin_call(request);
    }
    if (call->error == S3_OK && http->status == 0) {
        call->error = S3_INTERNAL_ERROR;
    }
    if (call->error != S3_OK) {
        s3_reply_error(request, call->error);
    }
}

/* metrics_http_config.write */
static void write_metrics(void *context, FILE *page)
{
    struct service *service = context;
    const struct backend *backend = get_backend(service);

    metric_write(page, "gabion_s3_healthy", METRIC_GAUGE,
                 "Whether the gateway reaches the cluster",
                 is_healthy(service));
    metric_write(page, "gabion_s3_connections", METRIC_GAUGE,
                 "Open connections of S3 clients",
                 http_server_count_connections(service->server));
    request_metrics_write(&service->metrics, page);
    if (backend != nullptr) {
        notifier_write_metrics(backend->notifier, page);
        fs_write_metrics(backend->client, page);
    }
}

/* --------------------------------------------------------------- life cycle */

/* Read a PEM file into the arena. Does nothing if `path` is NULL. */
static int read_pem(struct arena *arena,
                    const char *path,
                    const char **ret_text,
                    struct errmsg *msg)
{
    struct text_file file;
    int rc;

    if (path == nullptr) {
        return 0;
    }
    rc = text_file_read(path, &file);
    if (rc != 0) {
        errmsg_set(msg, "cannot read %s: %s", path, err_text(rc));
        return rc;
    }
    *ret_text = arena_strdup(arena, file.text);
    text_file_close(&file);
    return 0;
}

static int start_server(struct service *service, struct errmsg *msg)
{
    const struct gateway_options *options = service->options;
    struct http_server_config config = {
        .address = options->listen,
        .connections_max = options->max_connections,
        .idle_ms = options->idle_timeout_ms,
        .patience_ms = PATIENCE_MS,
        .handle = handle_request,
        .context = service,
    };
    int rc = read_pem(&service->arena, options->tls_certificate,
                      &config.tls_certificate, msg);

    if (rc == 0) {
        rc = read_pem(&service->arena, options->tls_key, &config.tls_key, msg);
    }
    if (rc == 0 && config.tls_certificate != nullptr) {
        service->https_ends_s = identity_pem_expires_s(config.tls_certificate);
    }
    return rc != 0 ? rc : http_server_new(&config, &service->server, msg);
}

static int start_metrics(struct service *service, struct errmsg *msg)
{
    const struct metrics_http_config config = {
        .address = service->options->metrics,
        .write = write_metrics,
        .context = service,
    };
    int rc;

    if (config.address == nullptr) {
        return 0;
    }
    rc = metrics_http_start(&config, &service->metrics_server, msg);
    if (rc == 0) {
        log_info("serving metrics address=%s port=%d", config.address,
                 metrics_http_port(service->metrics_server));
    }
    return rc;
}

int service_new(const struct gateway_options *options,
                struct service **ret_service,
                struct errmsg *msg)
{
    struct service *service = calloc(1, sizeof *service);
    int rc;

    errmsg_set(msg, "%s", err_text(ENOMEM));
    if (service == nullptr) {
        return -ENOMEM;
    }
    service->options = options;
    if (options->default_origins != nullptr) {
        service->default_cors =
            cors_allow_origins(&service->arena, options->default_origins);
    }
    /* Request ids of different gateways and runs then practically never meet.
     */
    service->next_request_number = mix64((uint64_t)clock_real_ns());
    quota_init(&service->connections, options->max_connections,
               options->timeout_ms);
    memory_pool_init(&service->memory,
                     memory_divide(options->memory).documents_size,
                     options->timeout_ms);
    rc = access_log_init(&service->access_log, options->access_log, msg);
    if (rc == 0) {
        rc = request_metrics_init(&service->metrics);
    }
    if (rc == 0) {
        rc = memory_trimmer_start(&service->trimmer, options->memory);
    }
    if (rc == 0) {
        rc = start_server(service, msg);
    }
    if (rc == 0) {
        rc = start_metrics(service, msg);
    }
    if (rc != 0) {
        service_free(service);
        return rc;
    }
    service->address =
        arena_printf(&service->arena, "%.*s:%d",
                     (int)(strrchr(options->listen, ':') - options->listen),
                     options->listen, http_server_port(service->server));
    log_info("listening address=%s port=%d", options->listen,
             http_server_port(service->server));
    *ret_service = service;
    return 0;
}

void service_free(struct service *service)
{
    if (service != nullptr) {
        metrics_http_stop(service->metrics_server);
        http_server_free(service->server);
        request_metrics_close(&service->metrics);
        access_log_close(&service->access_log);
        memory_trimmer_stop(&service->trimmer);
        memory_pool_close(&service->memory);
        quota_close(&service->connections);
        arena_close(&service->arena);
        free(service);
    }
}

int64_t service_https_ends_s(const struct service *service)
{
    return service->https_ends_s;
}

const char *service_address(const struct service *service)
{
    return service->address;
}

void service_attach(struct service *service, const struct backend *backend)
{
    service_confirm_health(service);
    __atomic_store_n(&service->backend, backend, __ATOMIC_RELEASE);
}

void service_confirm_health(struct service *service)
{
    __atomic_store_n(&service->healthy_until_ms,
                     clock_mono_ms() + SERVICE_HEALTH_MS, __ATOMIC_RELAXED);
}

void service_reopen_log(struct service *service)
{
    access_log_reopen(&service->access_log);
}

void service_drain(struct service *service)
{
    http_server_drain(service->server);
}

bool service_is_drained(struct service *service)
{
    return http_server_count_connections(service->server) == 0;
}
