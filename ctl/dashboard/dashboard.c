/* A worker thread takes samples of the cluster, turns each into a JSON document
 * and publishes it. The web server's thread sends the last document to every
 * browser that asks, so the load on the cluster does not grow with the number
 * of viewers. The main thread waits for a signal. */
#include "ctl/dashboard/dashboard.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "common/clock.h"
#include "common/config.h"
#include "common/encoding.h"
#include "common/log.h"
#include "common/supervisor.h"
#include "common/thread/signal_set.h"
#include "common/thread/worker.h"
#include "ctl/dashboard/events.h"
#include "ctl/dashboard/view.h"
#include "ctl/dashboard/web_server.h"

/* The pause between samples while a browser reads them, and otherwise. */
constexpr int WATCHED_PAUSE_MS = 1900;
constexpr int IDLE_PAUSE_MS = 10000;

/* The least pause for each node, which matters from a thousand on. */
constexpr int NODE_PAUSE_MS = 2;

constexpr int SAVE_PERIOD_MS = 60000;

/* After start-up, only the worker accesses the members below `worker`. */
struct dashboard {
    const struct dashboard_options *options; /* borrowed */
    struct web_server *server;               /* owned */
    atomic_bool is_watched;                  /* since the last sample began */
    struct worker worker;
    struct sampler sampler;
    struct sample *last; /* owned; NULL: none yet */
    struct history history;
    uint64_t history_cluster; /* id of the history's cluster; 0: none yet */
    int64_t save_due_ms;      /* clock_mono_ms() */
    bool has_save_error;      /* the last attempt has failed and was logged */
};

/* Takes over the reference to `view`. Without memory the previous document
 * stays, and the page reports its age. */
static void publish(struct dashboard *dashboard, json_t *view)
{
    char *text = json_format(view);

    if (text != nullptr) {
        web_server_publish(dashboard->server, text);
    }
}

static int save_history(struct dashboard *dashboard, struct errmsg *msg)
{
    dashboard->save_due_ms = clock_mono_ms() + SAVE_PERIOD_MS;
    return dashboard->options->history != nullptr
               ? history_save(&dashboard->history, dashboard->options->history,
                              dashboard->history_cluster, msg)
               : 0;
}

/* The figures of one cluster must not continue those of another. */
static int check_cluster(struct dashboard *dashboard,
                         uint64_t cluster,
                         struct errmsg *msg)
{
    if (dashboard->history_cluster != 0 &&
        dashboard->history_cluster != cluster) {
        errmsg_set(
            msg,
            "%s is the history of cluster %016" PRIx64 ", not of %016" PRIx64
            ": give --history another path, or remove the file",
            dashboard->options->history, dashboard->history_cluster, cluster);
        return -ESTALE;
    }
    dashboard->history_cluster = cluster;
    return 0;
}

/* Take a sample and publish it, or the reason why there is none. */
static int refresh(struct dashboard *dashboard, struct errmsg *msg)
{
    struct history *history = &dashboard->history;
    struct sample *now = nullptr;
    int rc = sample_take(&dashboard->sampler, dashboard->last, &now, msg);

    if (rc == 0) {
        rc = check_cluster(dashboard, now->status.map->id, msg);
    }
    if (rc != 0) {
        publish(dashboard, view_unreachable(msg->text, history));
        sample_free(now);
        return rc;
    }
    history_add_sample(history, dashboard->last, now);
    events_record(history, dashboard->last, now);
    publish(dashboard, view_cluster(dashboard->last, now, history));
    sample_free(dashboard->last);
    dashboard->last = now;
    return 0;
}

/* The first step follows the first sample too closely to measure rates. */
static int64_t least_pause_ms(const struct sample *last)
{
    return MAX(WATCHED_PAUSE_MS / 2,
               (int64_t)last->status.map->n_nodes * NODE_PAUSE_MS);
}

/* A worker_step. Each request of a browser wakes the worker. */
static int64_t step(void *context)
{
    struct dashboard *dashboard = context;
    struct errmsg msg = { "" };

    if (dashboard->last != nullptr &&
        clock_mono_ms() <
            dashboard->last->mono_ms + least_pause_ms(dashboard->last)) {
        return 0;
    }
    dashboard->sampler.cache.is_watched =
        atomic_exchange(&dashboard->is_watched, false);
    if (refresh(dashboard, &msg) == 0 &&
        clock_mono_ms() >= dashboard->save_due_ms) {
        bool has_failed = save_history(dashboard, &msg) != 0;

        if (has_failed && !dashboard->has_save_error) {
            log_warn("%s", msg.text);
        }
        dashboard->has_save_error = has_failed;
    }
    return IDLE_PAUSE_MS;
}

static void wake(void *context)
{
    struct dashboard *dashboard = context;

    atomic_store(&dashboard->is_watched, true);
    worker_wake(&dashboard->worker);
}

/* Check the server's settings. Start it too, unless `dashboard` is NULL. */
static int set_up_server(const struct dashboard_options *options,
                         struct dashboard *dashboard,
                         struct errmsg *msg)
{
    struct web_server_config config = {
        .tls_certificate = options->tls_certificate,
        .tls_key = options->tls_key,
        .login = options->login,
        .token = options->token,
        .on_read = wake,
    };
    struct errmsg why = { "out of memory" };
    char *address = nullptr;
    int rc = config_parse_listen(options->listen != nullptr ? options->listen
                                                            : "127.0.0.1",
                                 DASHBOARD_PORT, &address, &why);

    config.listen = address;
    if (rc != 0) {
        errmsg_set(msg, "--listen: %s", why.text);
    } else if (dashboard == nullptr) {
        rc = web_server_check(&config, msg);
    } else {
        config.context = dashboard;
        rc = web_server_start(&config, &dashboard->server, msg);
    }
    free(address);
    return rc;
}

int dashboard_check(const struct dashboard_options *options, struct errmsg *msg)
{
    return set_up_server(options, nullptr, msg);
}

int dashboard_choose_token(struct dashboard_options *options,
                           struct errmsg *msg)
{
    const char *given =
        getenv(DASHBOARD_TOKEN_VARIABLE); /* NOLINT: one thread */
    uint8_t bytes[DASHBOARD_TOKEN_LENGTH / 2];

    if ((given == nullptr || strlen(given) != DASHBOARD_TOKEN_LENGTH ||
         encoding_from_hex(given, sizeof bytes, bytes) != 0) &&
        getrandom(bytes, sizeof bytes, 0) != sizeof bytes) {
        errmsg_set(msg, "cannot create the dashboard's token: %s",
                   err_text(errno));
        return -EIO;
    }
    encoding_to_hex(bytes, sizeof bytes, options->token);
    return 0;
}

/* Take the first sample in the foreground, to report a wrong identity or an
 * unusable history file at once. */
static int start(struct dashboard *dashboard, struct errmsg *msg)
{
    const struct dashboard_options *options = dashboard->options;
    int rc = history_init(&dashboard->history);

    if (rc == 0 && options->history != nullptr) {
        rc = history_read(&dashboard->history, options->history,
                          &dashboard->history_cluster, msg);
    }
    if (rc == 0) {
        rc = set_up_server(options, dashboard, msg);
    }
    if (rc == 0) {
        rc = refresh(dashboard, msg);
    }
    if (rc == -EHOSTUNREACH || rc == -ETIMEDOUT) {
        log_warn("%s", msg->text);
        rc = 0;
    }
    if (rc == 0) {
        rc = save_history(dashboard, msg);
    }
    return rc != 0 ? rc
                   : worker_start(&dashboard->worker, "dashboard", step,
                                  dashboard, WATCHED_PAUSE_MS);
}

int dashboard_run(const struct dashboard_options *options,
                  FILE *file,
                  struct errmsg *msg)
{
    struct dashboard dashboard = {
        .options = options,
        .sampler = { .seeds = options->seeds,
                     .n_seeds = options->n_seeds,
                     .identity = options->identity },
    };
    const sigset_t signals = SIGNAL_SET_BLOCKED(SIGINT, SIGTERM);
    int signal_number;
    int rc;

    (void)signal(SIGPIPE, SIG_IGN);
    rc = start(&dashboard, msg);
    if (rc == 0) {
        if (!supervisor_report(SUPERVISOR_READY)) {
            (void)fprintf(file, "dashboard at %s\n",
                          web_server_url(dashboard.server));
            (void)fflush(file);
        }
        (void)sigwait(&signals, &signal_number);
        worker_stop(&dashboard.worker);
        rc = save_history(&dashboard, msg);
    }
    web_server_stop(dashboard.server);
    sample_free(dashboard.last);
    sampler_close(&dashboard.sampler);
    history_close(&dashboard.history);
    return rc;
}
