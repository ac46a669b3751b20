/* The command line of `gabion node`. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/admin/cluster_time.h"
#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/local_cluster.h"
#include "cluster/map/cluster_settings.h"
#include "common/clock.h"
#include "common/config.h"
#include "ctl/node/join.h"
#include "ctl/node/maintenance.h"
#include "ctl/node/node.h"
#include "ctl/status/node_list.h"

constexpr int STATS_TIMEOUT_MS = 3000;

/* A longer operand without a dot is not a host name. */
constexpr unsigned LABEL_LENGTH_MAX = 63;

/* clang-format off */
static const char help[] =
    "gabion node list [--json]\n"
    "gabion node add ADDRESS [--disks N] [--zone ZONE] [--weight W]\n"
    "gabion node token ID[-LAST] [--valid TIME]\n"
    "gabion node join TOKEN HOST... [--data DIR,...] [--metadata DIR] [--dir DIR]\n"
    "gabion node zone ID|HOST... ZONE [--json]\n"
    "gabion node class ID|HOST... CLASS [--json]\n"
    "gabion node weight ID W [--json]\n"
    "gabion node drain ID [--cancel] [--yes] [--json]\n"
    "gabion node remove ID [--json]\n"
    "gabion node dead ID [--json]\n"
    "gabion node maintenance ID|HOST... [--for TIME | --cancel]\n"
    "\n"
    "Manage the storage nodes while the cluster stays online. Each disk is a node.\n"
    "Data moves in the background, and gabion rebalance waits for it. Nodes renew\n"
    "their certificates automatically, as long as one of them has authority.pem.\n"
    "\n"
    "Commands:\n"
    "  list    list the nodes with their usage and state: see gabion status --help\n"
    "  add     add a host's nodes to the cluster, and print how it joins, with a\n"
    "          token if authority.pem is at hand. See also gabion disk add\n"
    "  token   create a single-use token with which a machine joins as node ID, or as\n"
    "          the nodes ID to LAST. Using it invalidates their older tokens\n"
    "  join    set up this machine's nodes, or renew their certificates. HOST is the\n"
    "          node with authority.pem, usually node 1. It accepts joins on its port\n"
    "          plus 20000 (27700). The private keys never leave this machine\n"
    "  zone    put whole hosts into a zone, such as a rack: a name, a number, or none.\n"
    "          Blocks and replicas are spread over the zones, then over their hosts.\n"
    "          In a cluster on one host, it applies to single nodes\n"
    "  class   set the class of disks, which policies can name: hdd, ssd, nvme, or auto\n"
    "          to detect hdd or ssd again. Only the data of such policies moves\n"
    "  weight  set a node's proportion of the data: auto, which follows the size of\n"
    "          its disk; a size such as 4T; or a number, 100 for a typical disk\n"
    "  drain   move all data and metadata off a node, which keeps serving meanwhile.\n"
    "          Refused if the other nodes are too few or too full\n"
    "  remove  remove a node that is empty, or dead and replaced. Ids are not reused\n"
    "  dead    declare a down node dead now, instead of after `dead_after`\n"
    "          (gabion config). If it starts again, it rejoins the cluster\n"
    "  maintenance\n"
    "          do not declare these nodes, or all nodes of these hosts, dead while\n"
    "          they are down for a planned reboot, so that nothing is rebuilt\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION AUTHORITY_OPTION
    "  --disks N        add: this many nodes, on consecutive ports (default: 1)\n"
    "  --zone ZONE      add: their zone (default: that of their host, if it has one)\n"
    "  --weight W       add: their weight (default: auto)\n"
    "  --valid TIME     token: its lifetime (default: 1d)\n"
    "  --dir DIR        join: where to write the node's files (default: /etc/gabion)\n"
    "  --cancel         drain: stop draining, and move data back to the node.\n"
    "                   maintenance: end it now\n"
    "  --yes            drain: do not ask if the cluster will then survive less\n"
    "  --for TIME       maintenance: its time limit, at most 30d (default: 1h)\n"
    "\n"
    "Options of join:\n" DATA_OPTIONS
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion node add host4 --disks 4 --zone rack2\n"
    "  gabion node zone host1 host2 rack1\n"
    "  gabion node drain 3 --cluster host1 && gabion node list\n";
/* clang-format on */

static int parse_zone(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    struct node_request *request = call->request;

    return argument_parse_zone("--zone", text, &request->zone, msg);
}

static int parse_disks(struct tree_call *call,
                       const char *text,
                       struct errmsg *msg)
{
    struct node_request *request = call->request;

    return argument_parse_number("--disks", text, 1, HOST_DISKS_MAX,
                                 &request->n_disks, msg);
}

static int parse_data(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    struct node_request *request = call->request;

    return host_setup_add_disks(call, &request->disks, text, msg);
}

static int parse_valid(struct tree_call *call,
                       const char *text,
                       struct errmsg *msg)
{
    struct node_request *request = call->request;

    return argument_parse_seconds("--valid", text, JOIN_TOKEN_VALID_S_MAX,
                                  &request->duration_s, msg);
}

static int parse_for(struct tree_call *call,
                     const char *text,
                     struct errmsg *msg)
{
    struct node_request *request = call->request;

    return argument_parse_seconds("--for", text, CLUSTER_MAINTENANCE_S_MAX,
                                  &request->duration_s, msg);
}

static int parse_weight(struct tree_call *call,
                        const char *text,
                        struct errmsg *msg)
{
    struct node_request *request = call->request;
    struct errmsg why = { "" };
    int rc = weight_parse(text, &request->weight, &why);

    if (rc != 0) {
        errmsg_set(msg, "%s %s",
                   tree_call_is(call, "add") ? "--weight" : "weight", why.text);
    }
    return rc;
}

/* Parse the operands "ID [WEIGHT]". */
static int parse_id(struct tree_call *call,
                    const char *text,
                    struct errmsg *msg)
{
    struct node_request *request = call->request;

    if (call->n_operands > 0) {
        return parse_weight(call, text, msg);
    }
    return argument_parse_number("node id", text, 1, UINT16_MAX, &request->node,
                                 msg);
}

/* Parse "ID" or "FIRST-LAST". */
static int parse_range(struct tree_call *call,
                       const char *text,
                       struct errmsg *msg)
{
    struct node_request *request = call->request;
    const char *dash = text[0] != '\0' ? strchrnul(text + 1, '-') : text;
    const char *first = arena_copy(&call->arena, text, (size_t)(dash - text));
    int rc = parse_id(call, first, msg);
    uint32_t most = MIN(request->node + JOIN_TOKEN_NODES_MAX - 1, UINT16_MAX);
    uint32_t last = request->node;

    if (rc == 0 && *dash != '\0') {
        rc = argument_parse_number("last node id", dash + 1, request->node,
                                   most, &last, msg);
    }
    request->n_disks = last - request->node + 1;
    return rc;
}

static int parse_address(struct tree_call *call,
                         const char *text,
                         struct errmsg *msg)
{
    struct node_request *request = call->request;
    struct errmsg why = { "" };
    int rc = config_parse_address(text, &request->address, &why);

    if (rc != 0) {
        errmsg_set(msg, "node add: %s", why.text);
        return rc;
    }
    arena_defer(&call->arena, free, request->address);
    return 0;
}

/* The token and the addresses come in any order. */
static int parse_join(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    struct node_request *request = call->request;
    const char *clean = argument_clean_token(&call->arena, text);
    struct join_token token;

    if (request->token == nullptr && strlen(clean) > LABEL_LENGTH_MAX &&
        strpbrk(clean, ".:,") == nullptr) {
        request->token = clean;
        return join_token_parse(clean, &token, msg);
    }
    return argument_add_seeds(call, "node join", text, msg);
}

static int check_join(struct tree_call *call, struct errmsg *msg)
{
    struct node_request *request = call->request;

    if (request->token == nullptr || call->n_seeds == 0) {
        return argument_missing("a join token and the address of a node", msg);
    }
    return host_setup_parse(call, &request->disks, &request->setup, msg);
}

static int check_add(struct tree_call *call, struct errmsg *)
{
    local_cluster_find_authority(call);
    return 0;
}

static int check_maintenance(struct tree_call *call, struct errmsg *msg)
{
    if (tree_call_has(call, "for") && tree_call_has(call, "cancel")) {
        return argument_refuse("--for and --cancel cannot be combined", msg);
    }
    return 0;
}

static int check_class(struct tree_call *call, struct errmsg *msg)
{
    const char *name = call->operands[call->n_operands - 1];

    if (disk_class_find(name) == DISK_CLASS_ANY &&
        !config_is_word(name, "auto")) {
        errmsg_set(msg, "unknown class '%s': expected hdd, ssd, nvme or auto",
                   name);
        return -EINVAL;
    }
    return 0;
}

static int run_list(const struct tree_call *call, struct errmsg *msg)
{
    struct cluster_status status;
    int rc = status_collect(call->rpc, call->map,
                            clock_mono_ms() + STATS_TIMEOUT_MS, &status);

    if (rc != 0) {
        errmsg_set(msg, "%s", err_text(rc));
        return rc;
    }
    node_list(&status, call->json, call->file);
    status_clear(&status);
    return 0;
}

static int run_token(const struct tree_call *call, struct errmsg *msg)
{
    const struct node_request *request = call->request;
    uint32_t valid_s =
        request->duration_s != 0 ? request->duration_s : JOIN_VALID_S;
    char token[JOIN_TOKEN_SIZE];
    int rc;

    cluster_time_try(call->identity, call->seeds, call->n_seeds);
    rc = join_make_token(call->authority, request->node, request->n_disks,
                         valid_s, token, msg);
    if (rc == 0) {
        (void)fprintf(call->file, "%s\n", token);
    }
    return rc;
}

static int run_join(const struct tree_call *call, struct errmsg *msg)
{
    const struct node_request *request = call->request;

    return join_cluster(request->token, call->seeds, call->n_seeds,
                        &request->setup, msg);
}

static const struct tree_parser parsers[] = {
    { "zone", parse_zone },
    { "disks", parse_disks },
    { "data", parse_data },
    { "valid", parse_valid },
    { "for", parse_for },
    { "weight", parse_weight },
    { 0 },
};

static const struct tree_command subcommands[] = {
    { "list", .flags = TREE_PRECHECKED, .run = run_list },
    { "token", .required = { "the node id, or a range such as 5-8" },
      .options = { "authority=", "valid=" },
      .flags = TREE_SEEDS_OPTIONAL | TREE_PRECHECKED,
      .parse_operand = parse_range, .check = local_cluster_require_authority,
      .run = run_token },
    { "join", .n_optional = TREE_ANY_NUMBER,
      .options = { "data=", "metadata=", "no-start", "dir=" },
      .flags = TREE_LOCAL | TREE_PRECHECKED, .parse_operand = parse_join,
      .check = check_join, .run = run_join },
    { "add", .required = { "the address of the new node" },
      .options = { "authority=", "zone=", "disks=", "weight=" },
      .parse_operand = parse_address, .check = check_add, .run = node_add },
    { "class",
      .required = { "a node id or a host",
                    "the class: hdd, ssd, nvme or auto" },
      .n_optional = TREE_ANY_NUMBER, .check = check_class, .run = node_class },
    { "dead", .required = { "the node id" }, .flags = TREE_PRECHECKED,
      .parse_operand = parse_id, .run = node_dead },
    { "drain", .required = { "the node id" }, .options = { "cancel", "yes" },
      .flags = TREE_PRECHECKED, .parse_operand = parse_id, .run = node_drain },
    { "maintenance", .required = { "a node id or a host" },
      .n_optional = TREE_ANY_NUMBER, .options = { "cancel", "for=" },
      .check = check_maintenance, .run = maintenance_set },
    { "remove", .required = { "the node id" }, .flags = TREE_PRECHECKED,
      .parse_operand = parse_id, .run = node_remove },
    { "weight", .required = { "the node id", "the weight" },
      .flags = TREE_PRECHECKED, .parse_operand = parse_id, .run = node_weight },
    { "zone", .required = { "a node id or a host", "the zone, or none" },
      .n_optional = TREE_ANY_NUMBER, .run = node_zone },
    { 0 },
};

const struct tree_group node_group = {
    .name = "node",
    .summary = "list, add, drain and remove storage nodes",
    .help = help,
    .subcommands = subcommands,
    .parsers = parsers,
    .request_size = sizeof(struct node_request),
};
