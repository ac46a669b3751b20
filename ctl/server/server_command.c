/* The command line of `gabion server`. */
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "common/config.h"
#include "common/rpc_address.h"
#include "ctl/host/host_container.h"
#include "ctl/identity/s3_user.h"
#include "ctl/notify/notify.h"
#include "ctl/policy/nines.h"
#include "ctl/server/server.h"

constexpr int S3_PORT = 9000;

/* clang-format off */
static const char help[] =
    "gabion server DIR... [--address HOST[:PORT]] [--s3 ADDRESS:PORT] [OPTIONS]\n"
    "\n"
    "Run a cluster on this machine, with a node for each directory, the S3 gateway\n"
    "and the dashboard, until it is interrupted. Each DIR should be a disk of its\n"
    "own. If all are empty, the cluster is created. Otherwise their order does not\n"
    "matter, and an empty one is left alone, because its disk may not be mounted.\n"
    "Disks that are mounted later are taken into use, and 'gabion disk' replaces or\n"
    "adds one without a restart.\n"
    "\n"
    "The first start adds the S3 user admin, with a generated key pair or the one in\n"
    "GABION_S3_ACCESS_KEY and GABION_S3_SECRET_KEY. Later starts change no user.\n"
    "That user reaches all buckets. The variables GABION_S3_CREATE_BUCKETS,\n"
    "GABION_S3_DEFAULT_ORIGINS and GABION_S3_TRUSTED_PROXIES are lists for the\n"
    "gateway's options of those names: see gabion-s3 --help.\n"
    "\n"
    "Options:\n"
    "  --address HOST[:PORT]\n"
    "                   this machine's name, for mounts and nodes on others. The\n"
    "                   nodes then listen on all interfaces, also at later starts. A\n"
    "                   new cluster gets the ports from PORT on (default:\n"
    "                   127.0.0.1:7700)\n"
    "  --s3 ADDRESS:PORT\n"
    "                   where to serve S3, or no (default: 127.0.0.1:9000)\n"
    "  --s3-config FILE\n"
    "                   further settings of the gateway: see gabion-s3 --help\n"
    "  --dashboard ADDRESS:PORT\n"
    "                   where to serve the dashboard, or no (default:\n"
    "                   127.0.0.1:7600). Off loopback it needs HTTPS and --login\n"
    "  --tls-certificate FILE\n"
    "                   serve S3 and the dashboard over HTTPS with this PEM chain\n"
    "  --tls-key FILE   the certificate's private key\n"
    "  --login FILE     the dashboard's users, one USER:PASSWORD per line\n"
    "  --policy POLICY  of a new cluster: ec:K+M or copies:N (default: ec:4+2 with\n"
    "                   six disks or more, otherwise up to three copies)\n"
    "  --nines N        choose the cheapest policy with this durability, such as 11:\n"
    "                   see gabion durability. A later start chooses again only if N\n"
    "                   is higher than the setting min_nines\n"
    "  --metadata DIR   keep the metadata of new nodes there, on a mirrored SSD\n"
    "  --dir DIR        keep the keys and settings there, and no copy on the disks\n"
    "  --recovery-key FILE\n"
    "                   for a start with one disk on a machine that lacks the keys:\n"
    "                   see gabion keys --help\n"
    "  --replace [ID=]DIR\n"
    "                   rebuild the node whose disk is missing on this empty one\n"
    "  --add DIR        add this empty disk to the cluster\n"
    "  --notify COMMAND\n"
    "                   run this shell command when the health changes or a backup\n"
    "                   fails: see gabion notify --help. 'no' runs none (default:\n"
    "                   mail to root, if sendmail or mail is installed)\n"
    "  --verbose        also log routine events\n"
    "\n"
    "Exit status: 0 stopped by a signal; 1 failure; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion server ~/gabion\n"
    "  gabion server /srv/disk{1..6} --address host1 --s3 :9000\n"
    "  gabion server /srv/disk{1..6} --replace /srv/disk2\n";
/* clang-format on */

/* Like --data of other commands, `dir.path` may be a list. */
static int add_dirs(struct tree_call *call,
                    struct server_dir dir,
                    struct errmsg *msg)
{
    struct server_options *options = call->request;
    struct host_disks list = { 0 };
    int rc = host_disks_add(&list, dir.path, msg);

    if (rc == 0 && options->n_dirs + list.n > HOST_DISKS_MAX) {
        errmsg_set(msg, "a server has at most %u disks", HOST_DISKS_MAX);
        rc = -EINVAL;
    }
    for (size_t i = 0; i < list.n && rc == 0; i++) {
        dir.path = arena_strdup(&call->arena, list.data[i]);
        options->dirs[options->n_dirs++] = dir;
    }
    host_disks_clear(&list);
    return rc;
}

/* Whether an operand is one of `words`, and no directory of that name exists.
 */
static bool is_word(const char *text, const char *words)
{
    return fnmatch(words, text, FNM_EXTMATCH) == 0 && access(text, F_OK) != 0;
}

static int parse_dir(struct tree_call *call,
                     const char *text,
                     struct errmsg *msg)
{
    struct server_options *options = call->request;

    /* The image's entry point has the words "gabion server" already. */
    if (is_word(text, "server") &&
        (options->n_dirs == 0 ||
         (options->n_dirs == 1 && is_word(options->dirs[0].path, "gabion")))) {
        options->n_dirs = 0;
        return 0;
    }
    if (is_word(text, "@(version|status|start|stop|restart|reload|run|"
                      "init|create|add|replace)")) {
        errmsg_set(msg,
                   "gabion server has no subcommand '%s': see gabion server "
                   "--help, or write ./%s for a directory",
                   text, text);
        return -EINVAL;
    }
    if (strpbrk(text, "{*") != nullptr) {
        errmsg_set(msg,
                   "the shell has not expanded '%s': list the directories, in "
                   "bash as /srv/disk{1..6}",
                   text);
        return -EINVAL;
    }
    return add_dirs(call, (struct server_dir){ text, SERVER_IGNORE, 0 }, msg);
}

static int parse_add(struct tree_call *call,
                     const char *text,
                     struct errmsg *msg)
{
    return add_dirs(call, (struct server_dir){ text, SERVER_ADD, 0 }, msg);
}

static int parse_replace(struct tree_call *call,
                         const char *text,
                         struct errmsg *msg)
{
    struct server_dir dir = { text, SERVER_REPLACE, 0 };
    size_t length = strspn(text, "0123456789");
    int rc = 0;

    if (text[length] == '=') {
        dir.path += length + 1;
        rc = argument_parse_number("node id",
                                   arena_copy(&call->arena, text, length), 1,
                                   UINT16_MAX, &dir.replaced, msg);
    }
    return rc == 0 ? add_dirs(call, dir, msg) : rc;
}

static int parse_address(struct tree_call *call,
                         const char *text,
                         struct errmsg *msg)
{
    struct server_options *options = call->request;
    char *address = nullptr;
    int rc = config_parse_address(text, &address, msg);

    arena_defer(&call->arena, free, address);
    options->address = address;
    return rc;
}

/* `*ret_address` is NULL if the option turns the service off. */
static int read_listen(struct tree_call *call,
                       const char *option,
                       const char *host,
                       uint16_t port,
                       const char **ret_address,
                       struct errmsg *msg)
{
    const char *text = tree_call_option(call, option);
    char *address = nullptr;
    int rc = 0;

    if (text == nullptr || !config_is_off(text)) {
        rc = config_parse_listen(text != nullptr ? text : host, port, &address,
                                 msg);
    }
    if (address != nullptr && rpc_address_port(address) == 0) {
        errmsg_set(msg, "--%s needs a port other than 0", option);
        rc = -EINVAL;
    }
    arena_defer(&call->arena, free, address);
    *ret_address = address;
    return rc;
}

static const char *choose_notify(const char *option)
{
    if (option == nullptr) {
        return notify_find_mailer();
    }
    return is_word(option, "no") ? nullptr : option;
}

static int check(struct tree_call *call, struct errmsg *msg)
{
    struct server_options *options = call->request;
    struct dashboard_options *web = &options->dashboard;
    const char *host =
        host_container_listen(tree_call_option(call, "tls-key") != nullptr);
    int rc = read_listen(call, "s3", host, S3_PORT, &options->s3, msg);

    options->config = tree_call_option(call, "dir");
    options->recovery_key = tree_call_option(call, "recovery-key");
    options->metadata = tree_call_option(call, "metadata");
    options->policy = tree_call_option(call, "policy");
    options->s3_config = tree_call_option(call, "s3-config");
    options->is_verbose = tree_call_has(call, "verbose");
    web->tls_certificate = tree_call_option(call, "tls-certificate");
    web->tls_key = tree_call_option(call, "tls-key");
    web->login = tree_call_option(call, "login");
    options->notify = choose_notify(tree_call_option(call, "notify"));
    if (rc == 0 && options->n_dirs == 0) {
        rc = argument_refuse(
            "missing a directory for the data: see gabion server --help", msg);
    }
    if (rc == 0) {
        rc = nines_parse(call, &options->nines, msg);
    }
    if (rc == 0 && options->notify != nullptr) {
        rc = notify_check_shell(msg);
    }
    if (rc == 0) {
        rc = read_listen(call, "dashboard", "127.0.0.1", DASHBOARD_PORT,
                         &web->listen, msg);
    }
    if (rc == 0) {
        rc = dashboard_check(web, msg);
    }
    if (rc == 0 && web->listen != nullptr) {
        rc = dashboard_choose_token(web, msg);
    }
    return rc == 0 ? s3_user_read_pair(&options->pair, msg) : rc;
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    const struct server_options *options = call->request;

    for (size_t i = 0; i < call->n_operands; i++) {
        if (is_word(call->operands[i], "help")) {
            (void)fputs(help, call->file);
            return 0;
        }
    }
    if (options->notify != nullptr) {
        notify_warn_if_missing(options->notify);
    }
    return server_run(options, msg);
}

static const struct tree_parser parsers[] = {
    { "add", parse_add },
    { "replace", parse_replace },
    { "address", parse_address },
    { "policy", argument_check_policy },
    { 0 },
};

const struct tree_group server_group = {
    .name = "server",
    .summary = "run a cluster on this machine, with S3 and the dashboard",
    .help = help,
    .flags =
        TREE_LOCAL | TREE_NO_CLUSTER_OPTIONS | TREE_NO_JSON | TREE_PRECHECKED,
    .command = { .required = { "a directory for the data" },
                 .n_optional = TREE_ANY_NUMBER,
                 .options = { "address=", "s3=", "s3-config=", "dashboard=",
                              "tls-certificate=", "tls-key=", "login=",
                              "policy=", "nines=", "metadata=", "dir=",
                              "replace=", "add=", "notify=", "verbose",
                              "recovery-key=" },
                 .parse_operand = parse_dir,
                 .check = check,
                 .run = run },
    .parsers = parsers,
    .request_size = sizeof(struct server_options),
};
