/* The command line of `gabion cluster`. */
#include <errno.h>
#include <string.h>

#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "common/config.h"
#include "ctl/cluster/confirm_time.h"
#include "ctl/cluster/create.h"
#include "ctl/node/node.h"
#include "ctl/policy/nines.h"

/* clang-format off */
static const char help[] =
    "gabion cluster create DIR HOST... [--data DIR,...] [--metadata DIR]\n"
    "                      [--policy POLICY | --nines N] [--disks N] [--zone ZONE]\n"
    "gabion cluster spread [--json]\n"
    "gabion cluster confirm-time [--yes]\n"
    "\n"
    "Nodes, clients and administrators authenticate with TLS 1.3. Each needs an\n"
    "identity: a file with a private key and a certificate that is signed by the\n"
    "cluster's certificate authority, authority.pem.\n"
    "\n"
    "Commands:\n"
    "  cluster create  create a cluster with a node for each disk of these hosts, of\n"
    "                  which the first is this machine. A HOST is written as\n"
    "                  NAME[:PORT][,disks=N][,zone=ZONE], and its disks get the ports\n"
    "                  from PORT (7700) on. Writes cluster.conf, authority.pem,\n"
    "                  admin.pem, data.key and the nodes' files to DIR, usually\n"
    "                  /etc/gabion. Prints the capacity, the failures that the\n"
    "                  cluster survives, and a join command for each other host\n"
    "  cluster spread  spread blocks and metadata replicas over the hosts, online.\n"
    "                  This is needed only if gabion status warns about it\n"
    "  cluster confirm-time\n"
    "                  let the trash, locks and other periods expire by the nodes'\n"
    "                  date now, and not a day after a shutdown or a jump of the\n"
    "                  clocks. It shows that date and asks, unless --yes is given\n"
    "\n"
    "Options of cluster create:\n"
    DATA_OPTIONS
    "  --policy POLICY  ec:K+M or copies:N: see gabion policy (default: ec:4+2 with\n"
    "                   six disks or more, otherwise up to three copies)\n"
    "  --nines N        choose the cheapest policy with this durability, such as 11,\n"
    "                   that accepts writes with a host down: see gabion durability\n"
    "  --disks N        the disks of each other host (default: as many as --data has)\n"
    "  --zone ZONE      the zone of hosts that name none: see gabion node\n"
    "\n"
    "Keep authority.pem secret: it can issue any identity. Node 1 uses it to admit\n"
    "nodes and to renew certificates. To keep it offline instead, move it away,\n"
    "delete the `authority` line in storaged-1.conf, and issue identities manually.\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion cluster create /etc/gabion host1 host2 host3 host4 host5 host6\n"
    "  gabion cluster create /etc/gabion host1 host2 host3,disks=3 \\\n"
    "      --data /srv/disk1,/srv/disk2\n";
/* clang-format on */

/* The hosts of one operand: the seeds from `first` to before `end`. */
struct host_range {
    size_t first, end;
    struct create_host properties;
    const struct host_range *next; /* in the call's arena */
};

struct request {
    struct create_plan plan; /* first, so that tests can read it */
    struct host_setup setup;
    struct host_disks disks;
    const struct host_range *ranges; /* in the call's arena */
    struct zone zone;                /* the default */
    uint32_t n_disks;                /* the default; 0: not given */
};

static int parse_zone(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    struct request *request = call->request;

    return argument_parse_zone("--zone", text, &request->zone, msg);
}

static int parse_disks(struct tree_call *call,
                       const char *text,
                       struct errmsg *msg)
{
    struct request *request = call->request;

    return argument_parse_number("--disks", text, 1, HOST_DISKS_MAX,
                                 &request->n_disks, msg);
}

static int parse_data(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    struct request *request = call->request;

    return host_setup_add_disks(call, &request->disks, text, msg);
}

static int take_host_word(struct tree_call *call,
                          char *word,
                          struct create_host *host,
                          struct errmsg *msg)
{
    char *value = strchr(word, '=');

    if (value == nullptr) {
        return argument_add_seeds(call, "cluster create", word, msg);
    }
    *value++ = '\0';
    if (config_is_word(word, "disks")) {
        return argument_parse_number("number of disks", value, 1,
                                     HOST_DISKS_MAX, &host->n_disks, msg);
    }
    if (config_is_word(word, "zone")) {
        return argument_parse_zone("zone", value, &host->zone, msg);
    }
    errmsg_set(msg,
               "unknown property '%s' of a host: expected disks=N or zone=NAME",
               word);
    return -EINVAL;
}

/* Each operand after the directory is
 * "ADDRESS[,ADDRESS...][,disks=N][,zone=NAME]". */
static int parse_hosts(struct tree_call *call,
                       const char *text,
                       struct errmsg *msg)
{
    struct request *request = call->request;
    struct host_range *range = ARENA_NEW(&call->arena, struct host_range, 1);
    char *rest = arena_strdup(&call->arena, text);
    int rc = 0;

    if (call->n_operands == 0) {
        return 0;
    }
    if (strchr(text, '=') == nullptr) {
        return argument_add_seeds(call, "cluster create", text, msg);
    }
    range->first = call->n_seeds;
    while (rc == 0 && rest != nullptr) {
        rc = take_host_word(call, strsep(&rest, ","), &range->properties, msg);
    }
    range->end = call->n_seeds;
    range->next = request->ranges;
    request->ranges = range;
    if (rc == 0 && range->first == range->end) {
        errmsg_set(msg, "'%s' has no address: write it as host1,%s", text,
                   text);
        rc = -EINVAL;
    }
    return rc;
}

/* The disks and the zone of the seed at `index`. */
static struct create_host describe_host(const struct request *request,
                                        size_t index)
{
    const struct host_range *range = request->ranges;
    uint32_t n_local = (uint32_t)request->disks.n;
    uint32_t n_usual = request->n_disks != 0 ? request->n_disks
                       : n_local != 0        ? n_local
                                             : 1;
    struct create_host host = { 0 };

    for (; range != nullptr; range = range->next) {
        if (range->first <= index && index < range->end) {
            host = range->properties;
        }
    }
    if (host.n_disks == 0) {
        host.n_disks = index == 0 && n_local != 0 ? n_local : n_usual;
    }
    if (host.zone.number == 0) {
        host.zone = request->zone;
    }
    return host;
}

/* --cluster can supply hosts too. */
static int check_create(struct tree_call *call, struct errmsg *msg)
{
    struct request *request = call->request;
    struct create_host *hosts =
        ARENA_NEW(&call->arena, struct create_host, call->n_seeds);
    int rc = call->n_seeds > 0
                 ? host_setup_parse(call, &request->disks, &request->setup, msg)
                 : argument_missing("the addresses of all nodes", msg);

    for (size_t i = 0; i < call->n_seeds; i++) {
        hosts[i] = describe_host(request, i);
        hosts[i].address = call->seeds[i];
    }
    request->plan =
        (struct create_plan){ .hosts = hosts,
                              .n_hosts = call->n_seeds,
                              .policy = tree_call_option(call, "policy") };
    request->setup.dir = call->operands[0];
    return rc == 0 ? nines_parse(call, &request->plan.nines, msg) : rc;
}

static int run_create(const struct tree_call *call, struct errmsg *msg)
{
    const struct request *request = call->request;

    return create_cluster(&request->plan, &request->setup, msg);
}

static const struct tree_parser parsers[] = {
    { "zone", parse_zone },
    { "disks", parse_disks },
    { "data", parse_data },
    { "policy", argument_check_policy },
    { 0 },
};

static const struct tree_command subcommands[] = {
    { "create", .required = { "the name of the directory to create" },
      .n_optional = TREE_ANY_NUMBER,
      .options = { "zone=", "disks=", "policy=", "nines=", "data=", "metadata=",
                   "no-start" },
      .flags = TREE_LOCAL, .parse_operand = parse_hosts, .check = check_create,
      .run = run_create },
    { "spread", .run = node_spread },
    { "confirm-time", .options = { "yes" }, .flags = TREE_NO_JSON,
      .run = confirm_time_run },
    { 0 },
};

const struct tree_group cluster_group = {
    .name = "cluster",
    .summary = "create a cluster, or spread its data over hosts",
    .help = help,
    .flags = TREE_PRECHECKED,
    .subcommands = subcommands,
    .parsers = parsers,
    .request_size = sizeof(struct request),
};
