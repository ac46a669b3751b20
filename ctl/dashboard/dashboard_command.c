/* The command line of `gabion dashboard`. */
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "ctl/dashboard/dashboard.h"

/* clang-format off */
static const char help[] =
    "gabion dashboard [--listen ADDRESS:PORT] [--history FILE]\n"
    "\n"
    "Serve a read-only web page that shows the cluster's health and what to do about\n"
    "it, capacity, hosts and disks, repairs, load, clients and recent events. It runs\n"
    "until it is interrupted, also while the cluster is unreachable. An address other\n"
    "than loopback needs --tls-certificate, --tls-key and --login. Without --login,\n"
    "users other than root and the command's own need the address that it prints.\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --listen ADDRESS:PORT\n"
    "                   where to serve the page (default: 127.0.0.1:7600)\n"
    "  --tls-certificate FILE\n"
    "                   serve HTTPS with this certificate chain, in PEM format\n"
    "  --tls-key FILE   the certificate's private key, in PEM format\n"
    "  --login FILE     admit only the users in FILE, which has one USER:PASSWORD per\n"
    "                   line. A password has at least 12 characters\n"
    "  --history FILE   keep the capacity trend and the events across restarts\n"
    "\n"
    "Exit status: 0 stopped by SIGINT or SIGTERM; 1 failure; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion dashboard --cluster host1,host2\n"
    "  gabion dashboard --listen :7600 --login users \\\n"
    "      --tls-certificate web.crt --tls-key web.key\n";
/* clang-format on */

static int check(struct tree_call *call, struct errmsg *msg)
{
    struct dashboard_options *options = call->request;

    options->listen = tree_call_option(call, "listen");
    options->tls_certificate = tree_call_option(call, "tls-certificate");
    options->tls_key = tree_call_option(call, "tls-key");
    options->login = tree_call_option(call, "login");
    options->history = tree_call_option(call, "history");
    return dashboard_check(options, msg);
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    struct dashboard_options *options = call->request;
    int rc = dashboard_choose_token(options, msg);

    options->seeds = (const char *const *)call->seeds;
    options->n_seeds = call->n_seeds;
    options->identity = call->identity;
    return rc != 0 ? rc : dashboard_run(options, call->file, msg);
}

const struct tree_group dashboard_group = {
    .name = "dashboard",
    .summary = "serve a web page with health, capacity, load and events",
    .help = help,
    .flags = TREE_SEEDS_REQUIRED | TREE_NO_JSON | TREE_PRECHECKED,
    .command = { .options = { "listen=", "tls-certificate=", "tls-key=",
                              "login=", "history=" },
                 .check = check,
                 .run = run },
    .request_size = sizeof(struct dashboard_options),
};
