/* gabion-storaged: runs one storage node, and restarts it in place after a
 * fault of its data directory. Also the entry point of the offline tools. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/map/cluster_map.h"
#include "cluster/map/cluster_map_load.h"
#include "cluster/map/topology.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/disk_outages.h"
#include "common/log.h"
#include "common/metrics_http.h"
#include "common/rpc/express/express_accept.h"
#include "common/rpc/express/express_budget.h"
#include "common/rpc/grpc/rpc_accept.h"
#include "common/rpc/grpc/rpc_self_check.h"
#include "common/supervisor.h"
#include "common/thread/signal_set.h"
#include "common/thread/worker.h"
#include "common/tls/identity.h"
#include "storaged/access/connection_limit.h"
#include "storaged/access/identity_renewer.h"
#include "storaged/backup_main.h"
#include "storaged/daemon_options.h"
#include "storaged/extract/extract.h"
#include "storaged/health/disk_monitor.h"
#include "storaged/health/mount_record.h"
#include "storaged/health/restart.h"
#include "storaged/journal.h"
#include "storaged/memory_budget.h"
#include "storaged/node.h"
#include "storaged/notify_systemd.h"
#include "storaged/offline.h"
#include "storaged/raft/raft_library.h"
#include "storaged/server_step.h"
#include "storaged/sql/sql_self_check.h"
#include "storaged/state/data_dir.h"

/* Exit statuses, as listed in --help. */
enum {
    EXIT_STOPPED = 0,
    EXIT_CONFIG = 1,
    EXIT_NODE = 2,
};

/* How often the main thread checks the monitor, a failed disk and a clock. */
constexpr int MONITOR_POLL_MS = 250;
constexpr int DISK_RETRY_MS = 1000;
constexpr int CLOCK_RETRY_MS = 1000;

/* This run of the daemon. */
struct process {
    char *const *argv; /* borrowed */
    sigset_t ending;   /* the signals that stop it */
    struct restart restart;
    const char *local_nodes; /* borrowed; may be NULL */
};

static int fail(int status, const char *reason)
{
    (void)fprintf(stderr, "gabion-storaged: %s\n", reason);
    return status;
}

/* Block the termination signals, for sigtimedwait(2). Call this before any
 * thread is created, so that all threads inherit the mask. */
static void block_signals(sigset_t *ret_ending)
{
    const struct sigaction ignore = { .sa_handler = SIG_IGN };

    *ret_ending = SIGNAL_SET_BLOCKED(SIGTERM, SIGINT);
    (void)sigaction(SIGPIPE, &ignore, nullptr);
}

/* metrics_http_config.write */
static void write_metrics(void *context, FILE *page)
{
    node_write_metrics(context, page);
    node_write_cluster_metrics(context, page);
}

/* Returns NULL if metrics are disabled or cannot be served. The node runs
 * without them in either case. */
static struct metrics_http *start_metrics(struct node *node,
                                          const struct daemon_options *options)
{
    struct metrics_http_config config = { .write = write_metrics,
                                          .context = node };
    struct metrics_http *http = nullptr;
    struct errmsg msg = { "out of memory" };
    char *address;
    int rc = daemon_metrics_address(options, node_port(node), &address);

    if (rc == 0 && address != nullptr) {
        config.address = address;
        rc = metrics_http_start(&config, &http, &msg);
    }
    if (rc != 0) {
        log_warn("cannot serve metrics error=\"%s\"", msg.text);
    }
    free(address);
    return http;
}

/* worker_step. A deadlocked node cannot collect its metrics, so systemd's
 * watchdog, if enabled, restarts it. */
static int64_t ping_watchdog(void *context)
{
    int64_t period_ms = notify_watchdog_ms();
    FILE *page = period_ms > 0 ? fopen("/dev/null", "we") : nullptr;

    if (page != nullptr) {
        node_write_metrics(context, page);
        (void)fclose(page);
        notify_send("WATCHDOG=1");
    }
    return period_ms > 0 ? period_ms : WORKER_NO_TIMER;
}

/* Returns the signal that ends the daemon, or 0 after `ms` without one. */
static int wait_for_signal(const struct process *process, int64_t ms)
{
    struct timespec period = { .tv_sec = ms / 1000,
                               .tv_nsec = ms % 1000 * 1000000 };
    int signo = sigtimedwait(&process->ending, nullptr, &period);

    return signo > 0 ? signo : 0;
}

static const char *describe_fault(enum data_fault fault)
{
    switch (fault) {
    case DATA_FAULT_PERMISSION:
        return "permission denied in the data directory, the node is down "
               "until that is corrected";
    case DATA_FAULT_DAMAGE:
        return "the data directory is damaged, the node restarts to repair it";
    default:
        return "the disk has failed, the node is down until it works again";
    }
}

/* Leave the cluster and start over. The log may be on the failed disk, so the
 * sockets come first. */
[[noreturn]] static void restart(const struct process *process,
                                 enum data_fault fault,
                                 const char *reason)
{
    struct restart next =
        restart_plan(&process->restart, fault, clock_mono_ms());
    int rc;

    restart_disconnect();
    log_error("%s error=\"%s\" delay_ms=%" PRId64, describe_fault(fault),
              reason, next.delay_ms);
    (void)supervisor_report(SUPERVISOR_DOWN);
    rc = restart_exec(&next, process->argv);
    log_error("cannot restart error=\"%s\"", err_text(rc));
    _exit(EXIT_NODE);
}

/* Serve until a signal, which is stored in `*ret_signo`. A fault of the data
 * directory restarts the process. Errors: those of node_check_certificate() */
static int wait_for_end(const struct process *process,
                        struct node *node,
                        struct disk_monitor *monitor,
                        int *ret_signo,
                        struct errmsg *msg)
{
    int rc = 0;

    while (rc == 0 &&
           (*ret_signo = wait_for_signal(process, MONITOR_POLL_MS)) == 0) {
        struct errmsg why = { "" };
        enum data_fault fault =
            disk_monitor_poll(monitor, MONITOR_POLL_MS, &why);

        if (fault != DATA_FAULT_NONE) {
            restart(process, fault, why.text);
        }
        rc = node_check_certificate(node, msg);
    }
    return rc;
}

/* disk_monitor_config.check */
static enum data_fault check_node(void *context, struct errmsg *msg)
{
    return node_check(context, msg);
}

/* Run a started node. Errors: -ENOMEM, -EAGAIN, those of wait_for_end() */
static int supervise(const struct process *process,
                     struct node *node,
                     const struct daemon_options *options,
                     const char *address,
                     struct errmsg *msg)
{
    const struct disk_monitor_config config = { check_node, node,
                                                options->disk_timeout_ms };
    struct disk_monitor *monitor = nullptr;
    struct worker watchdog = { 0 };
    int rc = disk_monitor_new(&config, &monitor);

    if (rc == 0) {
        int signo = 0;

        log_info("ready node=%" PRIu32 " address=%s port=%d", options->id,
                 address, node_port(node));
        notify_send("READY=1");
        (void)supervisor_report(SUPERVISOR_READY);
        rc = worker_start(&watchdog, "watchdog", ping_watchdog, node, 0);
        if (rc == 0) {
            rc = wait_for_end(process, node, monitor, &signo, msg);
        }
        notify_send("STOPPING=1");
        log_info("stopping node=%" PRIu32 " signal=%d", options->id, signo);
        worker_stop(&watchdog);
    }
    disk_monitor_free(monitor);
    return rc;
}

/* A restart in place happens while systemd's watchdog runs, and may rebuild the
 * block index for hours. Like the first start, it has no time limit. */
static int open_node(const struct node_config *config,
                     struct node **ret_node,
                     struct errmsg *msg)
{
    struct worker pinger = { 0 };
    int rc = notify_keep_alive(&pinger);

    if (rc != 0) {
        errmsg_set(msg, "cannot start: %s", err_text(rc));
        return rc;
    }
    rc = node_new(config, ret_node, msg);
    worker_stop(&pinger);
    return rc;
}

/* Checking the databases of the shards can take long too. */
static int start_node(struct node *node, struct errmsg *msg)
{
    struct worker pinger = { 0 };
    int rc = notify_keep_alive(&pinger);

    if (rc == 0) {
        rc = node_start(node, msg);
    }
    worker_stop(&pinger);
    return rc;
}

static int serve(const struct process *process,
                 struct node *node,
                 const struct daemon_options *options,
                 const struct cluster_map *map,
                 struct errmsg *msg)
{
    const char *address = options->listen != nullptr
                              ? options->listen
                              : cluster_map_node(map, options->id)->address;
    struct metrics_http *metrics = nullptr;
    int rc = start_node(node, msg);

    if (rc == 0) {
        rpc_self_check_warn(node_port(node), options->identity != nullptr);
        metrics = start_metrics(node, options);
        if (process->restart.delay_ms > 0) {
            log_info("the node has started again node=%" PRIu32, options->id);
        }
        rc = supervise(process, node, options, address, msg);
    }
    if (rc != 0 && msg->text[0] == '\0') {
        errmsg_set(msg, "cannot start: %s", err_text(rc));
    }
    metrics_http_stop(metrics);
    node_stop(node);
    if (rc == 0) {
        log_info("stopped node=%" PRIu32, options->id);
    }
    return rc;
}

/* Errors: those of mount_record_check() */
static int check_mounts(const struct daemon_options *options,
                        struct errmsg *msg)
{
    int rc = mount_record_check(options->mount_record, options->data, msg);

    return rc == 0 && options->metadata != nullptr
               ? mount_record_check(options->metadata_record, options->metadata,
                                    msg)
               : rc;
}

/* A new filesystem belongs to root. The unit gives it to the node's user, but
 * only when systemd starts the service. */
static bool needs_service_restart(const char *data)
{
    return getenv("NOTIFY_SOCKET") != nullptr && /* NOLINT: nothing sets it */
           data_dir_is_empty(data);
}

/* After a restart: stay down until the delay is over and the disk is mounted,
 * is accessible and works.
 *
 * Errors: -EINTR a signal ends the daemon; -EACCES see needs_service_restart()
 */
static int wait_for_disk(const struct process *process,
                         const struct daemon_options *options)
{
    struct errmsg logged = { "" };

    while (wait_for_signal(process, DISK_RETRY_MS) == 0) {
        struct errmsg msg = { "" };
        int rc;

        notify_send("WATCHDOG=1");
        if (clock_mono_ms() < process->restart.not_before_ms) {
            continue;
        }
        rc = check_mounts(options, &msg);
        if (rc == 0) {
            rc = data_dir_check_access(options->data, true, &msg);
        }
        if (rc == 0) {
            rc = data_watch_probe(options->data, &msg);
        }
        if (rc == 0 ||
            (rc == -EACCES && needs_service_restart(options->data))) {
            return rc;
        }
        if (strcmp(msg.text, logged.text) != 0) {
            log_error("%s error=\"%s\"",
                      rc == -EACCES ? "waiting for access to the data directory"
                                    : "waiting for the disk",
                      msg.text);
            logged = msg;
        }
    }
    return -EINTR;
}

static void record_mount(const struct daemon_options *options)
{
    struct errmsg msg = { "" };

    if (mount_record_update(options->mount_record, options->data, &msg) != 0 ||
        (options->metadata != nullptr &&
         mount_record_update(options->metadata_record, options->metadata,
                             &msg) != 0)) {
        log_warn("cannot record the disk of the data directory, so the node "
                 "would also start without it: set GABION_MOUNT_RECORD to a "
                 "writable path error=\"%s\"",
                 msg.text);
    }
}

/* Load the node's certificate and key. `*ret_identity` is NULL if TLS is
 * turned off. */
static int load_identity(const struct daemon_options *options,
                         struct identity **ret_identity,
                         struct errmsg *msg)
{
    *ret_identity = nullptr;
    if (options->identity == nullptr) {
        errmsg_set(msg,
                   "storaged.conf has no identity: set identity to the file "
                   "that 'gabion cluster create' generated for this node, or "
                   "to none for unencrypted connections on loopback");
        return options->has_identity ? 0 : -EINVAL;
    }
    return identity_renewer_load(options->identity, options->authority,
                                 options->data, options->id, ret_identity, msg);
}

/* Like load_identity(), but wait while the clock is earlier than the
 * certificate. Readiness is reported to systemd first, because the rest of
 * the boot, which may be what sets the clock, would wait too.
 *
 * Errors: -EINTR a signal ends the daemon; those of load_identity() */
static int await_identity(const struct process *process,
                          const struct daemon_options *options,
                          struct identity **ret_identity,
                          struct errmsg *msg)
{
    int rc = load_identity(options, ret_identity, msg);

    if (rc != -ERR_NOT_YET_VALID) {
        return rc;
    }
    log_error("waiting for the clock to be set error=\"%s\"", msg->text);
    notify_send("READY=1\nSTATUS=Waiting for the clock to be set");
    while (rc == -ERR_NOT_YET_VALID) {
        notify_send("WATCHDOG=1");
        msg->text[0] = '\0';
        rc = wait_for_signal(process, CLOCK_RETRY_MS) == 0
                 ? load_identity(options, ret_identity, msg)
                 : -EINTR;
    }
    notify_send("STATUS=");
    return rc;
}

static int run_node(const struct process *process,
                    const struct daemon_options *options,
                    struct cluster_map *map)
{
    struct node_config config = { .id = options->id,
                                  .data = options->data,
                                  .metadata = options->metadata,
                                  .listen = options->listen,
                                  .reserve = options->reserve,
                                  .reserve_ppm = options->reserve_ppm,
                                  .raft_memory =
                                      memory_budget_for_raft(options->memory),
                                  .map = map,
                                  .identity_path = options->identity,
                                  .authority = options->authority,
                                  .conf = options->cluster,
                                  .local_nodes = process->local_nodes,
                                  .keys = options->keys };
    struct node *node = nullptr;
    struct errmsg msg = { "" };
    bool is_restart = process->restart.delay_ms > 0;
    int rc = is_restart ? wait_for_disk(process, options) : 0;

    if (rc != 0) {
        return rc == -EINTR
                   ? EXIT_STOPPED
                   : fail(EXIT_NODE,
                          "the service must restart to take over the new disk");
    }
    if (check_mounts(options, &msg) != 0) {
        return fail(EXIT_NODE, msg.text);
    }
    rc = await_identity(process, options, &config.identity, &msg);
    if (rc == -EINTR) {
        return EXIT_STOPPED;
    }
    if (rc != 0) { /* a clock that is ahead looks like an expiry */
        return fail(rc == -EKEYEXPIRED ? EXIT_NODE : EXIT_CONFIG, msg.text);
    }
    if (process->restart.is_outage) {
        disk_outages_add(options->data);
    }
    rc = open_node(&config, &node, &msg);
    if (rc == 0) {
        record_mount(options);
        rc = serve(process, node, options, map, &msg);
        node_free(node);
    }
    identity_unref(config.identity);
    if (rc != 0 && is_restart) {
        restart(process, DATA_FAULT_SPORADIC, msg.text);
    }
    return rc == 0 ? EXIT_STOPPED : fail(EXIT_NODE, msg.text);
}

static int run_within_budget(const struct process *process,
                             const struct daemon_options *options,
                             struct cluster_map *map)
{
    struct memory_budget budget;
    struct errmsg msg = { "" };
    int rc = memory_budget_start(&budget, options->memory);
    int status;

    if (rc != 0) {
        status = fail(EXIT_NODE, err_text(rc));
    } else if (raft_library_check(&msg) != 0 || sql_self_check(&msg) != 0) {
        status = fail(EXIT_CONFIG, msg.text);
    } else {
        status = run_node(process, options, map);
    }
    memory_budget_stop(&budget);
    return status;
}

static int recover_node(const struct daemon_options *options,
                        const struct cluster_map *map,
                        const struct daemon_command *command)
{
    struct errmsg msg = { "" };
    int rc = command->remedy != REMEDY_NONE
                 ? offline_remedy(options, map, command->remedy, &msg)
                 : offline_recover(options, map, command->shards, &msg);

    return rc == 0
               ? EXIT_STOPPED
               : fail(EXIT_NODE, msg.text[0] != '\0' ? msg.text : err_text(rc));
}

static bool has_file(const char *dir, const char *name)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof path, "%s/%s", dir, name) < PATH_MAX &&
           access(path, F_OK) == 0;
}

/* A node saves a map only once the cluster has formed. */
static int load_conf(const struct daemon_options *options,
                     struct cluster_map **ret_map,
                     struct errmsg *msg)
{
    int rc = cluster_map_load_unplaced(options->cluster, ret_map, msg);

    if (rc != 0 || !topology_is_large(*ret_map) ||
        (has_file(options->data, "formation") &&
         has_file(options->data, "map"))) {
        return rc;
    }
    cluster_map_unref(*ret_map);
    *ret_map = nullptr;
    return cluster_map_load(options->cluster, ret_map, msg);
}

static int run(const struct process *process,
               const struct daemon_command *command)
{
    const char *config = command->config;
    struct daemon_options options;
    struct cluster_map *map = nullptr;
    struct errmsg msg = { "" };
    int status;

    if (daemon_options_read(config, &options, &msg) != 0 ||
        load_conf(&options, &map, &msg) != 0) {
        status = fail(EXIT_CONFIG, msg.text);
    } else if (cluster_map_node(map, options.id) == nullptr) {
        errmsg_set(&msg, "%s: node %" PRIu32 " is not in %s", config,
                   options.id, options.cluster);
        status = fail(EXIT_CONFIG, msg.text);
    } else {
        log_set_level(options.log_level);
        express_budget_enable(options.express);
        express_accept_locally(true);
        status = command->action == DAEMON_RECOVER
                     ? recover_node(&options, map, command)
                     : run_within_budget(process, &options, map);
    }
    cluster_map_unref(map);
    daemon_options_clear(&options);
    return status;
}

int main(int argc, char **argv)
{
    struct daemon_command command;
    struct errmsg msg = { "" };
    struct process process = { .argv = argv, .restart = restart_inherit() };

    buf_tune_malloc();
    if (argc > 1 && strcmp(argv[1], "--extract") == 0) {
        return extract_main(argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "--backup") == 0) {
        return backup_main(argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "--restore") == 0) {
        return restore_main(argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "--server-step") == 0) {
        return server_step_main(argc - 1, argv + 1);
    }
    if (daemon_command_parse(argc, argv, &command, &msg) != 0) {
        return fail(EXIT_CONFIG, msg.text);
    }
    switch (command.action) {
    case DAEMON_HELP:
        daemon_print_usage(stdout);
        return EXIT_STOPPED;
    case DAEMON_RECOVER_HELP:
        (void)fputs(daemon_recover_usage(), stdout);
        return EXIT_STOPPED;
    case DAEMON_VERSION:
        (void)puts("gabion-storaged " GABION_VERSION);
        return EXIT_STOPPED;
    default:
        process.local_nodes = command.local_nodes;
        rpc_accept_replace(connection_limit_accept);
        log_use_journal(journal_send);
        block_signals(&process.ending);
        return run(&process, &command);
    }
}
