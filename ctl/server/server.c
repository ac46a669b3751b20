#include "ctl/server/server.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "ctl/server/server_copies.h"
#include "ctl/server/server_disks.h"
#include "ctl/server/server_tasks.h"
#include "ctl/util/program.h"

#define DESCRIPTORS_MAX 65536u /* as in gabion-storaged@.service */
#define WORDS_MAX       16u
#define SEEDS_MAX       3u /* in the printed mount command */

struct server {
    struct server_disks disks;
    /* The nodes come first, because the others need them until they end. */
    struct children children;
    size_t n_nodes;
    struct child nodes[HOST_DISKS_MAX]; /* by the index of the disk */
    struct child gateway, dashboard;
};

/* ---------------------------------------------------------------- programs */

struct command {
    struct arena arena;
    char *words[WORDS_MAX]; /* in the arena */
    size_t n;
};

/* Append `prefix` and `value` as one word, unless `value` is NULL. */
static void add_word(struct command *command,
                     const char *prefix,
                     const char *value)
{
    assert(command->n < WORDS_MAX - 1);
    if (value != NULL) {
        command->words[command->n++] =
            arena_printf(&command->arena, "%s%s", prefix, value);
    }
}

static int execute(struct command *command, const char *folder)
{
    static const char *const withheld[] = { "GABION_S3_SECRET_KEY",
                                            "GABION_MOUNT_RECORD",
                                            "NOTIFY_SOCKET" };
    struct rlimit limit;

    for (size_t i = 0; i < sizeof withheld / sizeof *withheld; i++) {
        (void)unsetenv(withheld[i]); /* NOLINT: one thread */
    }
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur =
            limit.rlim_max < DESCRIPTORS_MAX ? limit.rlim_max : DESCRIPTORS_MAX;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
    program_exec(folder, command->words[0], command->words);
    (void)fprintf(
        stderr, "cannot run %s: install it beside gabion, or add it to PATH\n",
        command->words[0]);
    arena_close(&command->arena);
    return EXIT_FAILURE;
}

static const char *list_seeds(struct server_disks *disks, size_t n_max)
{
    const char *list = NULL;

    for (size_t i = 0; i < disks->n && n_max > 0; i++) {
        const char *address = disks->list[i].address;

        if (address != NULL) {
            list = list == NULL
                       ? address
                       : arena_printf(&disks->arena, "%s,%s", list, address);
            n_max--;
        }
    }
    assert(list != NULL);
    return list;
}

static void add_service_words(struct command *command,
                              struct server_disks *disks,
                              const char *listen)
{
    const struct dashboard_options *web = &disks->options->dashboard;

    add_word(command, "--listen=", listen);
    add_word(command, "--cluster=", list_seeds(disks, HOST_DISKS_MAX));
    add_word(command, "--identity=",
             arena_printf(&command->arena, "%s/admin.pem",
                          server_copies_dir(disks)));
    add_word(command, "--tls-certificate=", web->tls_certificate);
    add_word(command, "--tls-key=", web->tls_key);
}

static int run_node(const struct child *child)
{
    const struct server_disk *disk = child->context;
    struct command command = { 0 };

    add_word(&command, "", "gabion-storaged");
    add_word(&command, "--config=",
             arena_printf(&command.arena, "%s/storaged-%" PRIu32 ".conf",
                          disk->config, disk->node));
    return execute(&command, "storaged");
}

static int run_gateway(const struct child *child)
{
    struct server_disks *disks = child->context;
    struct command command = { 0 };

    add_word(&command, "", "gabion-s3");
    add_service_words(&command, disks, disks->options->s3);
    add_word(&command, "--config=", disks->options->s3_config);
    add_word(&command, "--log-level=", "info"); /* for the ready_text */
    return execute(&command, "gateway");
}

static int run_dashboard(const struct child *child)
{
    struct server_disks *disks = child->context;
    struct command command = { 0 };

    add_word(&command, "", "gabion");
    add_word(&command, "", "dashboard");
    add_service_words(&command, disks, disks->options->dashboard.listen);
    add_word(&command, "--login=", disks->options->dashboard.login);
    return execute(&command, "ctl");
}

/* ---------------------------------------------------------------- starting */

/* Errors: -EADDRINUSE */
static int add_nodes(struct server *server, struct errmsg *msg)
{
    struct server_disks *disks = &server->disks;
    int rc = 0;

    assert(server->children.n == 0 && server->n_nodes == 0);
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        struct server_disk *disk = &disks->list[i];

        if (disk->address != NULL) {
            server->nodes[i] = (struct child){
                .name = arena_printf(&disks->arena, "node %" PRIu32 " %s",
                                     disk->node, disk->dir.path),
                .main = run_node,
                .context = disk,
                .ready_text = " ready node=",
            };
            children_add(&server->children, &server->nodes[i]);
            server->n_nodes++;
            rc = server_disks_check_port(disks, disk->address, msg);
        }
    }
    return rc;
}

static bool have_nodes_failed(const struct server *server)
{
    for (size_t i = 0; i < server->n_nodes; i++) {
        if (server->children.list[i]->n_ends == 0 ||
            server->children.list[i]->is_ready) {
            return false;
        }
    }
    return true;
}

/* Wait until any node listens or has ended. Errors: -EINTR */
static int await_first_node(struct server *server)
{
    int rc = 0;

    while (rc == 0) {
        for (size_t i = 0; i < server->n_nodes; i++) {
            const struct child *node = server->children.list[i];

            if (node->is_ready || node->n_ends > 0) {
                return 0;
            }
        }
        rc = children_poll(&server->children);
    }
    return rc;
}

/* Add a child, and wait until it is ready or, if it is a task, has succeeded.
 * Errors: -EINTR, -ECHILD */
static int await(struct server *server, struct child *child, struct errmsg *msg)
{
    int rc = 0;

    child->context = &server->disks;
    children_add(&server->children, child);
    while (rc == 0 && !child->is_ready && child->n_ends == 0) {
        rc = have_nodes_failed(server) ? -ECHILD
                                       : children_poll(&server->children);
    }
    if (rc == -ECHILD || (rc == 0 && child->status != 0)) {
        errmsg_set(msg, "the server cannot start: see the messages above");
        return -ECHILD;
    }
    return rc;
}

static int run_task(struct server *server,
                    child_main_fn *function,
                    struct errmsg *msg)
{
    struct child task = { .main = function };
    int rc = await(server, &task, msg);

    children_stop(&server->children, server->children.n - 1);
    return rc;
}

static int start_nodes(struct server *server, struct errmsg *msg)
{
    struct server_disks *disks = &server->disks;
    bool has_new = false;
    int rc = add_nodes(server, msg);

    for (size_t i = 0; i < disks->n; i++) {
        has_new |=
            disks->list[i].node == 0 && disks->list[i].dir.use != SERVER_IGNORE;
    }
    if (rc != 0 || !has_new) {
        return rc;
    }
    rc = run_task(server, server_tasks_change_disks, msg);
    if (rc != 0) {
        return rc;
    }
    /* Start over, because a replaced node may be the issuer. */
    children_stop(&server->children, 0);
    server->n_nodes = 0;
    server_disks_close(disks);
    *disks = (struct server_disks){ .options = disks->options };
    rc = server_disks_open(disks, msg);
    return rc == 0 ? add_nodes(server, msg) : rc;
}

static void print_ready(struct server_disks *disks)
{
    const struct server_options *options = disks->options;
    const char *scheme = options->dashboard.tls_key != NULL ? "https" : "http";
    const char *config = server_copies_dir(disks);

    (void)printf(
        "\nGabion is ready.\n\n"
        "mount:     gabion-fusefs %s:/ MOUNTPOINT -o identity=%s/admin.pem\n"
        "commands:  export GABION_CONFIG_DIR=%s; gabion status\n",
        list_seeds(disks, SEEDS_MAX), config, config);
    if (options->s3 != NULL) {
        (void)printf("S3:        %s://%s\n"
                     "S3 keys:   gabion s3 user show " SERVER_S3_USER "\n",
                     scheme, options->s3);
    }
    if (options->dashboard.listen != NULL) {
        (void)printf("dashboard: %s://%s/\n", scheme,
                     options->dashboard.listen);
    }
    (void)fflush(stdout);
}

/* `address` may be NULL. Errors: -EADDRINUSE */
static int check_service_port(const char *option,
                              const char *address,
                              struct errmsg *msg)
{
    struct errmsg why = { "" };

    if (address != NULL && rpc_address_diagnose(address, &why) == -EADDRINUSE) {
        errmsg_set(msg, "%s: choose another with %s ADDRESS:PORT", why.text,
                   option);
        return -EADDRINUSE;
    }
    return 0;
}

/* The dashboard starts early, to show why a cluster does not become ready. */
static int serve(struct server *server, struct errmsg *msg)
{
    const struct server_options *options = server->disks.options;
    int rc = check_service_port("--s3", options->s3, msg);

    if (rc == 0) {
        rc = check_service_port("--dashboard", options->dashboard.listen, msg);
    }
    if (rc == 0) {
        rc = start_nodes(server, msg);
    }
    if (rc == 0) {
        rc = await_first_node(server);
    }
    server->dashboard = (struct child){ .name = "dashboard",
                                        .main = run_dashboard,
                                        .ready_text = "dashboard at " };
    server->gateway = (struct child){ .name = "s3",
                                      .main = run_gateway,
                                      .ready_text = " ready buckets=" };
    if (rc == 0 && options->dashboard.listen != NULL) {
        rc = await(server, &server->dashboard, msg);
    }
    if (rc == 0) {
        rc = run_task(server, server_tasks_finish, msg);
    }
    if (rc == 0 && options->s3 != NULL) {
        rc = await(server, &server->gateway, msg);
    }
    if (rc == 0) {
        print_ready(&server->disks);
    }
    while (rc == 0) {
        rc = children_poll(&server->children);
    }
    children_stop(&server->children, server->n_nodes);
    return rc == -EINTR ? 0 : rc;
}

int server_run(const struct server_options *options, struct errmsg *msg)
{
    struct server *server = calloc(1, sizeof *server);
    int rc = server != NULL
                 ? children_init(&server->children, options->is_verbose)
                 : -ENOMEM;

    if (rc == 0) {
        (void)umask(S_IRWXG | S_IRWXO); /* the copies of keys rely on it */
        server->disks.options = options;
        rc = server_disks_open(&server->disks, msg);
        if (rc == 0) {
            rc = serve(server, msg);
        }
        children_close(&server->children);
        server_disks_close(&server->disks);
    }
    free(server);
    return rc;
}
