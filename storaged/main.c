/* gabion-storaged: one storage node. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/buf.h"
#include "common/identity.h"
#include "common/log.h"
#include "common/metrics_http.h"
#include "proto/cluster_map.h"
#include "storaged/backup/backup_main.h"
#include "storaged/daemon_options.h"
#include "storaged/db_files.h"
#include "storaged/extract/extract.h"
#include "storaged/gate.h"
#include "storaged/identity_keeper.h"
#include "storaged/journal.h"
#include "storaged/membership/recover.h"
#include "storaged/node.h"
#include "storaged/notify.h"
#include "storaged/superblock.h"

/* Exit statuses, as --help tells them. */
enum {
    EXIT_STOPPED = 0,
    EXIT_CONFIG = 1,
    EXIT_NODE = 2,
};

static int fail(int status, const char *reason)
{
    (void)fprintf(stderr, "gabion-storaged: %s\n", reason);
    return status;
}

/* Keep the signals that end the daemon for sigwaitinfo(2); call before any
 * thread is made, for they all inherit it. */
static void hold_signals(sigset_t *ret_ending)
{
    const struct sigaction ignore = { .sa_handler = SIG_IGN };

    (void)sigemptyset(ret_ending);
    (void)sigaddset(ret_ending, SIGTERM);
    (void)sigaddset(ret_ending, SIGINT);
    (void)pthread_sigmask(SIG_BLOCK, ret_ending, NULL);
    (void)sigaction(SIGPIPE, &ignore, NULL);
}

/* metrics_http_config.write */
static void write_metrics(void *context, FILE *page)
{
    node_write_metrics(context, page);
}

/* A node without them is better than none: NULL after a warning, or when nobody
 * wants any. */
static struct metrics_http *start_metrics(struct node *node,
                                          const struct daemon_options *options)
{
    struct metrics_http_config config = { .write = write_metrics,
                                          .context = node };
    struct metrics_http *http = NULL;
    struct errmsg msg = { "out of memory" };
    char *address;
    int rc = daemon_metrics_address(options, node_port(node), &address);

    if (rc == 0 && address != NULL) {
        config.address = address;
        rc = metrics_http_start(&config, &http, &msg);
    }
    if (rc != 0) {
        log_warn("no metrics are served error=\"%s\"", msg.text);
    }
    free(address);
    return http;
}

/* A node that holds a lock for ever cannot say what it counts, and systemd, if
 * told to, starts it anew. */
static void give_sign_of_life(struct node *node)
{
    FILE *page = fopen("/dev/null", "we");

    if (page != NULL) {
        node_write_metrics(node, page);
        (void)fclose(page);
        notify_send("WATCHDOG=1");
    }
}

/* Returns the signal. */
static int wait_for_end(struct node *node, const sigset_t *ending)
{
    int64_t period_ms = notify_watchdog_ms();
    struct timespec period = { .tv_sec = period_ms / 1000,
                               .tv_nsec = period_ms % 1000 * 1000000 };
    int signo;

    do {
        signo = sigtimedwait(ending, NULL, period_ms > 0 ? &period : NULL);
        if (signo < 0 && errno == EAGAIN) {
            give_sign_of_life(node);
        }
    } while (signo < 0);
    return signo;
}

static int serve(struct node *node,
                 const struct daemon_options *options,
                 const struct cluster_map *map,
                 const sigset_t *ending)
{
    const char *address = options->listen != NULL
                              ? options->listen
                              : cluster_map_node(map, options->id)->address;
    struct errmsg msg = { "" };
    struct metrics_http *metrics;
    int signo;

    if (node_start(node, &msg) != 0) {
        node_stop(node);
        return fail(EXIT_NODE, msg.text);
    }
    metrics = start_metrics(node, options);
    log_info("ready node=%" PRIu32 " address=%s port=%d", options->id, address,
             node_port(node));
    notify_send("READY=1");
    signo = wait_for_end(node, ending);
    notify_send("STOPPING=1");
    log_info("stopping node=%" PRIu32 " signal=%d", options->id, signo);
    metrics_http_stop(metrics);
    node_stop(node);
    log_info("stopped node=%" PRIu32, options->id);
    return EXIT_STOPPED;
}

/* Find who this node is to the others; NULL if that has been waived. */
static int load_identity(const struct daemon_options *options,
                         struct identity **ret_identity,
                         struct errmsg *msg)
{
    *ret_identity = NULL;
    if (options->identity == NULL) {
        errmsg_set(msg, "storaged.conf has no identity: give the file that "
                        "'gabion cluster create' has made for this node, or "
                        "none for plain text on loopback");
        return options->has_identity ? 0 : -EINVAL;
    }
    return identity_keeper_load(options->identity, options->data, options->id,
                                ret_identity, msg);
}

static int run_node(const struct daemon_options *options,
                    struct cluster_map *map,
                    const sigset_t *ending)
{
    struct node_config config = { .id = options->id,
                                  .data = options->data,
                                  .listen = options->listen,
                                  .reserve = options->reserve,
                                  .map = map,
                                  .identity_path = options->identity,
                                  .authority = options->authority,
                                  .conf = options->cluster,
                                  .keys = options->keys };
    struct node *node = NULL;
    struct errmsg msg = { "" };
    int status = EXIT_NODE;

    if (load_identity(options, &config.identity, &msg) != 0) {
        return fail(EXIT_CONFIG, msg.text);
    }
    if (node_new(&config, &node, &msg) == 0) {
        status = serve(node, options, map, ending);
        node_free(node);
    } else {
        (void)fail(status, msg.text);
    }
    identity_unref(config.identity);
    return status;
}

/* The node must not run: its superblock is held meanwhile. */
static int recover_node(const struct daemon_options *options,
                        const struct cluster_map *map,
                        const char *shards)
{
    struct recover recover = { .cluster = map->id,
                               .node = options->id,
                               .shards = shards,
                               .file = stdout };
    struct superblock *superblock = NULL;
    struct errmsg msg = { "" };
    char *dir = NULL;
    int rc =
        superblock_open(options->data, map->id, options->id, &superblock, &msg);

    if (rc == 0) {
        rc = db_files_convert(options->data, superblock, &msg);
    }
    if (rc == 0 && asprintf(&dir, "%s/meta", options->data) < 0) {
        dir = NULL;
        rc = -ENOMEM;
    }
    if (rc == 0) {
        recover.dir = dir;
        rc = recover_run(&recover, &msg);
    }
    free(dir);
    superblock_close(superblock);
    return rc == 0
               ? EXIT_STOPPED
               : fail(EXIT_NODE, msg.text[0] != '\0' ? msg.text : err_text(rc));
}

static int run(const struct daemon_command *command, const sigset_t *ending)
{
    const char *config = command->config;
    struct daemon_options options;
    struct cluster_map *map = NULL;
    struct errmsg msg = { "" };
    int status;

    if (daemon_options_read(config, &options, &msg) != 0 ||
        cluster_map_load(options.cluster, &map, &msg) != 0) {
        status = fail(EXIT_CONFIG, msg.text);
    } else if (cluster_map_node(map, options.id) == NULL) {
        errmsg_set(&msg, "%s: node %" PRIu32 " is not in %s", config,
                   options.id, options.cluster);
        status = fail(EXIT_CONFIG, msg.text);
    } else {
        log_set_level(options.log_level);
        status = command->action == DAEMON_RECOVER
                     ? recover_node(&options, map, command->shards)
                     : run_node(&options, map, ending);
    }
    cluster_map_unref(map);
    daemon_options_clear(&options);
    return status;
}

/* To the libraries of this program, this is accept4(2). gRPC 1.51 has no bound
 * on connections and no way to refuse one, and after a single EMFILE it never
 * accepts again (its issue 20418). */
int accept_at_gate(int listener,
                   struct sockaddr *ret_address,
                   socklen_t *address_size,
                   int flags) __asm__("accept4");

int accept_at_gate(int listener,
                   struct sockaddr *ret_address,
                   socklen_t *address_size,
                   int flags)
{
    int fd = gate_accept(listener, ret_address, address_size, flags);

    if (fd < 0) {
        errno = -fd;
        return -1;
    }
    return fd;
}

int main(int argc, char **argv)
{
    struct daemon_command command;
    struct errmsg msg = { "" };
    sigset_t ending;

    mem_tune();
    if (argc > 1 && strcmp(argv[1], "--extract") == 0) {
        return extract_main(argc - 2, argv + 2);
    }
    if (argc > 1 && strcmp(argv[1], "--backup") == 0) {
        return backup_main(argc - 2, argv + 2);
    }
    if (argc > 1 && strcmp(argv[1], "--restore") == 0) {
        return restore_main(argc - 2, argv + 2);
    }
    if (daemon_command_parse(argc, argv, &command, &msg) != 0) {
        return fail(EXIT_CONFIG, msg.text);
    }
    switch (command.action) {
    case DAEMON_HELP:
        (void)fputs(daemon_usage(), stdout);
        return EXIT_STOPPED;
    case DAEMON_RECOVER_HELP:
        (void)fputs(daemon_recover_usage(), stdout);
        return EXIT_STOPPED;
    case DAEMON_VERSION:
        (void)puts("gabion-storaged " GABION_VERSION);
        return EXIT_STOPPED;
    default:
        log_heed_journal(journal_send);
        hold_signals(&ending);
        return run(&command, &ending);
    }
}
