/* gabion-s3: serves a Gabion filesystem over the S3 protocol. The main thread
 * connects to the cluster, checks that it stays reachable and handles signals.
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "common/buf.h"
#include "common/clock.h"
#include "common/clock_pause.h"
#include "common/fd_io.h"
#include "common/log.h"
#include "common/rpc/express/express_budget.h"
#include "common/supervisor.h"
#include "common/thread/signal_set.h"

#include "gateway/backend.h"
#include "gateway/options.h"
#include "gateway/service.h"

/* Exit statuses, as listed in --help. */
enum {
    EXIT_STOPPED = 0,
    EXIT_CONFIG = 1,
    EXIT_START = 2,
};

constexpr int CONNECT_RETRY_MS = 500;
constexpr int PROBE_PERIOD_MS = SERVICE_HEALTH_MS / 5;
constexpr int DRAIN_POLL_MS = 20;

/* Atomic. Makes the calls to the cluster of all threads fail. */
static bool is_aborting;

/* Set on the main thread while a signal to stop may interrupt its calls. */
static thread_local bool obeys_signals;

static bool is_stop_pending(void)
{
    sigset_t pending;

    (void)sigpending(&pending);
    return sigismember(&pending, SIGTERM) == 1 ||
           sigismember(&pending, SIGINT) == 1;
}

/* See fs_connect(). */
static bool is_interrupted(void)
{
    return obeys_signals ? is_stop_pending()
                         : __atomic_load_n(&is_aborting, __ATOMIC_RELAXED);
}

static sigset_t handled_signals(void)
{
    return SIGNAL_SET(SIGTERM, SIGINT, SIGHUP);
}

/* Call this before any thread is created, so that all inherit the mask. */
static void block_signals(void)
{
    const struct sigaction ignore = { .sa_handler = SIG_IGN };
    const sigset_t set = handled_signals();

    (void)pthread_sigmask(SIG_BLOCK, &set, nullptr);
    (void)sigaction(SIGPIPE, &ignore, nullptr);
}

/* Sleep for up to `ms`. Returns false if a signal requests a stop. */
static bool sleep_unless_stopped(struct service *service, int64_t ms)
{
    const struct timespec period = { ms / 1000, ms % 1000 * 1000000 };
    const sigset_t set = handled_signals();
    int signo = sigtimedwait(&set, nullptr, &period);

    if (signo == SIGHUP) {
        service_reopen_log(service);
    }
    return signo != SIGTERM && signo != SIGINT;
}

/* Whether the error may only mean that the nodes are not up or have no quorum,
 * that the clock is not set yet, or that a signal is pending. */
static bool is_transient(int rc)
{
    return rc == -EHOSTUNREACH || rc == -ETIMEDOUT || rc == -EAGAIN ||
           rc == -ERR_NOT_YET_VALID || is_stop_pending();
}

/* Returns 0 without a backend if a signal requests a stop first. */
static int wait_for_cluster(const struct gateway_options *options,
                            struct service *service,
                            struct backend **ret_backend,
                            struct errmsg *msg)
{
    const struct client_description description = {
        .version = GABION_VERSION,
        .location = service_address(service),
        .is_gateway = true,
        .https_ends_s = service_https_ends_s(service),
    };
    struct errmsg logged = { "" };

    do {
        int rc = backend_new(options, &description, is_interrupted, ret_backend,
                             msg);

        if (rc == 0 || !is_transient(rc)) {
            return rc;
        }
        if (strcmp(msg->text, logged.text) != 0 && !is_stop_pending()) {
            logged = *msg;
            log_warn("waiting for the cluster error=\"%s\"", msg->text);
        }
    } while (sleep_unless_stopped(service, CONNECT_RETRY_MS));
    return 0;
}

static void monitor_until_stopped(struct service *service,
                                  const struct backend *backend)
{
    bool was_reachable = true;

    while (sleep_unless_stopped(service, PROBE_PERIOD_MS)) {
        int rc = backend_probe(backend);

        if (rc == 0) {
            service_confirm_health(service);
        }
        if (rc == 0 && !was_reachable) {
            log_info("the cluster is reachable again");
        } else if (rc != 0 && was_reachable && !is_stop_pending()) {
            log_error("the cluster is unreachable error=\"%s\"", err_text(rc));
        }
        was_reachable = rc == 0;
    }
}

/* Let the requests in progress finish, unless that takes too long or a second
 * signal arrives. */
static void drain(struct service *service, int64_t timeout_ms)
{
    int64_t until_ms = clock_mono_ms() + timeout_ms;

    service_drain(service);
    log_info("stopping");
    while (!service_is_drained(service)) {
        if (clock_mono_ms() >= until_ms ||
            !sleep_unless_stopped(service, DRAIN_POLL_MS)) {
            log_warn("aborting the requests in progress");
            return;
        }
    }
}

static int serve(const struct gateway_options *options, struct errmsg *msg)
{
    struct service *service = nullptr;
    struct backend *backend = nullptr;
    int rc = service_new(options, &service, msg);

    obeys_signals = true;
    if (rc == 0) {
        rc = wait_for_cluster(options, service, &backend, msg);
    }
    if (backend != nullptr) {
        service_attach(service, backend);
        log_info("ready buckets=%s", options->buckets);
        (void)supervisor_report(SUPERVISOR_READY);
        monitor_until_stopped(service, backend);
        drain(service, options->shutdown_timeout_ms);
    }
    __atomic_store_n(&is_aborting, true, __ATOMIC_RELAXED);
    service_free(service);
    backend_free(backend);
    return rc;
}

static int fail(int status, const struct errmsg *msg)
{
    (void)fprintf(stderr, "gabion-s3: %s\n", msg->text);
    return status;
}

static int run(const struct gateway_options *options)
{
    struct errmsg msg = { "cannot start a thread" };

    if (options->wants_help) {
        gateway_print_usage(stdout);
        return EXIT_STOPPED;
    }
    if (options->wants_version) {
        (void)puts("gabion-s3 " GABION_VERSION);
        return EXIT_STOPPED;
    }
    log_set_level(options->log_level);
    express_budget_enable(options->express);
    block_signals();
    fd_raise_limit(UINT64_MAX);
    if (clock_skip_pauses() != 0 || serve(options, &msg) != 0) {
        return fail(EXIT_START, &msg);
    }
    log_info("stopped");
    return EXIT_STOPPED;
}

int main(int argc, char **argv)
{
    struct gateway_options options;
    struct errmsg msg = { "" };
    int status;

    buf_tune_malloc();
    status = gateway_options_parse(&options, argc, argv, &msg) == 0
                 ? run(&options)
                 : fail(EXIT_CONFIG, &msg);
    gateway_options_clear(&options);
    return status;
}
