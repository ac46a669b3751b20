#include "ctl/server/server.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/host/host_service.h"
#include "ctl/notify/notify.h"
#include "ctl/server/server_address.h"
#include "ctl/server/server_changes.h"
#include "ctl/server/server_chores.h"
#include "ctl/server/server_https.h"
#include "ctl/server/server_keys.h"
#include "ctl/server/server_pair.h"
#include "ctl/server/server_programs.h"
#include "ctl/server/server_state.h"
#include "ctl/server/server_welcome.h"

/* After this, a start shows all warnings, and no longer holds up the boot. */
constexpr int START_MS = 60000;

constexpr int LOCKED_RETRY_MS = 4000;

struct server {
    struct server_nodes nodes;
    struct child gateway, dashboard, notifier;
    struct server_https https;
    struct server_pair pair;
    struct server_chores chores;
    int control;        /* owned: see host_control.h; or negative */
    bool has_terminal;  /* whose hangup ends the server */
    int64_t late_ms;    /* when the start is late; INT64_MAX: it is over */
    unsigned n_changes; /* of the nodes, at the last search for removed ones */
};

/* ------------------------------------------------------------------ events */

static void handle_request(struct server *server)
{
    struct host_request request;
    struct errmsg msg = { "" };
    int connection = server->control >= 0
                         ? host_control_accept(server->control, &request)
                         : -EAGAIN;

    if (connection >= 0 && request.change == HOST_CONFIRM_KEY) {
        host_control_reply(
            connection, server_keys_confirm(&server->nodes.disks, &msg), &msg);
    } else if (connection >= 0) {
        int rc = server_changes_apply(&server->nodes, &request, &msg);

        (void)fprintf(stderr, "gabion disk: %s\n", msg.text);
        if (rc == 0 && (request.change & HOST_CHANGE_MASK) == HOST_DETACH) {
            server_pair_note_detached(&server->pair, &server->nodes);
        }
        host_control_reply(connection, rc, &msg);
    }
}

static void handle_hangup(struct server *server)
{
    const struct child *gateway = &server->gateway;

    server->nodes.children.has_hangup = false;
    if (server->has_terminal && !isatty(STDERR_FILENO)) {
        server->nodes.children.is_ending = true;
        return;
    }
    server_state_publish(&server->nodes.disks);
    server->nodes.hold_until_ms = 0;
    server_nodes_retry(&server->nodes);
    if (gateway->pid > 0 && gateway->is_ready && !gateway->is_down) {
        (void)kill(gateway->pid, SIGHUP);
    }
}

static void end_start(struct server *server)
{
    server->late_ms = INT64_MAX;
    server->nodes.children.is_quiet = false;
    host_service_report_ready();
}

/* Errors: -EINTR */
static int step(struct server *server)
{
    int rc = server_nodes_poll(&server->nodes);

    if (rc != 0) {
        return rc;
    }
    if (server->nodes.children.has_hangup) {
        handle_hangup(server);
    }
    server_state_follow(&server->nodes.disks);
    if (server_https_is_renewed(&server->https)) {
        (void)fputs(
            "restarting S3 and the dashboard with the new HTTPS certificate\n",
            stderr);
        children_restart(&server->gateway);
        children_restart(&server->dashboard);
    }
    if (clock_mono_ms() >= server->late_ms) {
        end_start(server);
    }
    handle_request(server);
    if (server->late_ms == INT64_MAX &&
        server->n_changes != server->nodes.n_changes) {
        server_changes_follow_removals(&server->nodes);
        server->n_changes = server->nodes.n_changes;
    }
    server_pair_follow(&server->pair, &server->nodes);
    server_chores_follow(&server->chores, &server->nodes,
                         server->late_ms == INT64_MAX);
    return 0;
}

/* ---------------------------------------------------------------- starting */

/* server_step_fn. Errors: -EINTR, -ECHILD */
static int step_starting(struct server_nodes *nodes, void *server)
{
    return server_nodes_have_failed(nodes) ? -ECHILD : step(server);
}

/* Add a child, and wait until it is ready. Errors: -EINTR, -ECHILD */
static int await(struct server *server, struct child *child)
{
    int rc = 0;

    children_add(&server->nodes.children, child);
    while (rc == 0 && !child->is_ready) {
        rc =
            child->n_ends > 0 ? -ECHILD : step_starting(&server->nodes, server);
    }
    return rc;
}

/* `address` may be NULL. Errors: -EADDRINUSE */
static int check_service_port(const char *option,
                              const char *address,
                              struct errmsg *msg)
{
    struct errmsg why = { "" };

    if (address != nullptr &&
        rpc_address_diagnose(address, &why) == -EADDRINUSE) {
        errmsg_set(msg, "%s: choose another with %s ADDRESS:PORT", why.text,
                   option);
        return -EADDRINUSE;
    }
    return 0;
}

static int check_ports(const struct server_disks *disks, struct errmsg *msg)
{
    const struct server_options *options = disks->options;
    int rc = check_service_port("--s3", options->s3, msg);

    if (rc == 0) {
        rc = check_service_port("--dashboard", options->dashboard.listen, msg);
    }
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        if (disks->list[i].state == DISK_ACTIVE) {
            rc = server_address_check_port(disks, disks->list[i].address, msg);
        }
    }
    return rc;
}

static void open_control(struct server *server)
{
    const struct server_disks *disks = &server->nodes.disks;

    server->control = disks->record_lock >= 0
                          ? host_control_listen(disks->record->dir)
                          : -EACCES;
    if (server->control < 0) {
        (void)fprintf(stderr,
                      "warning: 'gabion disk' cannot reach this server: %s\n",
                      err_text(server->control));
    }
}

static int finish(struct server *server, struct errmsg *msg)
{
    struct server_nodes *nodes = &server->nodes;
    struct server_task task = { .kind = TASK_FINISH, .deadline_ms = INT64_MAX };
    int rc = server_nodes_run_task(nodes, &task, step_starting, server, msg);

    server_changes_drop_removed(nodes, &task);
    return rc;
}

/* The notifier and the dashboard start early, to show why a cluster does not
 * become ready. */
static int start(struct server *server, struct errmsg *msg)
{
    struct server_nodes *nodes = &server->nodes;
    const struct server_options *options = nodes->disks.options;
    int rc = 0;

    server_nodes_sync(nodes);
    if (options->notify != nullptr) {
        children_add(&nodes->children, &server->notifier);
    }
    while (rc == 0 && !server_nodes_have_started(nodes)) {
        rc = step_starting(nodes, server);
    }
    if (rc == 0 && options->dashboard.listen != nullptr) {
        rc = await(server, &server->dashboard);
    }
    if (rc == 0) {
        rc = server_changes_apply_options(nodes, msg);
        if (rc != 0) {
            return rc;
        }
        rc = finish(server, msg);
    }
    if (rc == 0 && options->s3 != nullptr) {
        rc = await(server, &server->gateway);
    }
    if (rc == -ECHILD) {
        errmsg_set(msg, "the server cannot start: see the messages above");
    }
    return rc;
}

static int serve(struct server *server, struct errmsg *msg)
{
    struct server_disks *disks = &server->nodes.disks;
    const struct dashboard_options *web = &disks->options->dashboard;
    struct child *const services[] = { &server->gateway, &server->dashboard,
                                       &server->notifier };
    int rc;

    server->gateway = server_programs_gateway(disks);
    server->dashboard = server_programs_dashboard(disks);
    server->notifier = server_programs_notifier(disks);
    server->has_terminal = isatty(STDERR_FILENO);
    server->late_ms = clock_mono_ms() + START_MS;
    server->nodes.children.is_quiet = disks->is_new;
    server_https_init(&server->https, web->tls_certificate, web->tls_key);
    open_control(server);
    rc = start(server, msg);
    if (rc == 0) {
        server_welcome_print_ready(disks);
        end_start(server);
    }
    while (rc == 0) {
        rc = step(server);
    }
    if (server->control >= 0) {
        (void)close(server->control);
    }
    server_chores_stop(&server->chores, &server->nodes);
    /* They need the nodes until they have ended. */
    children_stop(&server->nodes.children, services,
                  sizeof services / sizeof(struct child *));
    return rc;
}

/* Errors: those of server_disks_open(); -EINTR */
static int open_disks(struct server_nodes *nodes,
                      const struct server_options *options,
                      struct errmsg *msg)
{
    int64_t until_ms = clock_mono_ms() + START_MS;
    int rc = server_disks_open(&nodes->disks, options, msg);

    while (rc == -EAGAIN && clock_mono_ms() < until_ms) {
        int64_t retry_ms = clock_mono_ms() + LOCKED_RETRY_MS;

        while (clock_mono_ms() < retry_ms) {
            if (children_poll(&nodes->children) != 0) {
                return -EINTR;
            }
        }
        server_disks_close(&nodes->disks);
        rc = server_disks_open(&nodes->disks, options, msg);
    }
    return rc;
}

int server_run(const struct server_options *options, struct errmsg *msg)
{
    struct server *server = calloc(1, sizeof *server);
    int rc = server != nullptr
                 ? children_init(&server->nodes.children, options->is_verbose)
                 : -ENOMEM;

    if (rc == 0) {
        struct server_disks *disks = &server->nodes.disks;

        (void)umask(S_IRWXG | S_IRWXO); /* the copies of keys rely on it */
        rc = open_disks(&server->nodes, options, msg);
        if (rc == 0) {
            rc = check_ports(disks, msg);
        }
        if (rc == 0) {
            rc = serve(server, msg);
        }
        children_close(&server->nodes.children);
        rc = rc == -EINTR ? 0 : rc;
        if (rc != 0 && rc != -EBUSY && options->notify != nullptr) {
            notify_failure(options->notify, server_state_notified(disks),
                           msg->text);
        }
        server_disks_close(disks);
    }
    free(server);
    return rc;
}
