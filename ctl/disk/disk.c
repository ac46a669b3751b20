/* `gabion disk`: adding and replacing the disks of this machine, which already
 * has a node. The commands authenticate as one of its nodes, or leave the work
 * to the `gabion server` that runs them. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/local_cluster.h"
#include "cli/node_files.h"
#include "cluster/calls/cluster_client.h"
#include "cluster/identity/renewal.h"
#include "common/clock.h"
#include "common/config.h"
#include "common/rpc_address.h"
#include "common/thread/backoff.h"
#include "ctl/disk/disk_change.h"
#include "ctl/disk/disk_server.h"
#include "ctl/host/host_copy.h"
#include "ctl/host/host_service.h"
#include "ctl/node/host_setup.h"
#include "ctl/node/node.h"
#include "ctl/policy/cluster_policy.h"

#define MAP_TIMEOUT_MS 4000

/* How long a new node may take to join, before it becomes a mirror. */
#define MIRROR_MS       120000
#define MIRROR_PAUSE_MS 200

/* This machine and its cluster. */
struct machine {
    const struct tree_call *call;    /* borrowed */
    const struct host_setup *setup;  /* borrowed */
    struct node_files_list nodes;    /* owned */
    struct cluster_map *conf;        /* counted: the local cluster.conf */
    struct rpc_client *rpc;          /* owned: authenticates as `self` */
    struct cluster_map *map;         /* counted: the current one */
    const struct cluster_node *self; /* borrowed from `map` */
};

/* ----------------------------------------------------------------- machine */

static void machine_close(struct machine *machine)
{
    cluster_map_unref(machine->map);
    rpc_client_free(machine->rpc);
    cluster_map_unref(machine->conf);
    node_files_list_clear(&machine->nodes);
}

static int machine_open(struct machine *machine, struct errmsg *msg)
{
    const char *dir = machine->setup->dir;
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_list(dir, &machine->nodes, msg);

    if (rc == 0 && machine->nodes.n == 0) {
        errmsg_set(msg,
                   "%s has no storaged-ID.conf, so this machine has no node: "
                   "see 'gabion node add', or start gabion server as this user",
                   dir);
        rc = -ENOENT;
    }
    if (rc == 0) {
        rc = node_files_path(dir, "cluster.conf", path, msg);
    }
    return rc == 0 ? cluster_map_load(path, &machine->conf, msg) : rc;
}

/* Get the map as the node `id`, whose identity may be in the file `path`. */
static int connect_as(struct machine *machine,
                      uint32_t id,
                      const char *path,
                      struct errmsg *msg)
{
    struct cluster_node *nodes = calloc(machine->conf->n_nodes, sizeof *nodes);
    struct cluster_query query = { .nodes = nodes,
                                   .cluster = machine->conf->id,
                                   .deadline_ms =
                                       clock_mono_ms() + MAP_TIMEOUT_MS };
    int rc;

    if (nodes == NULL) {
        errmsg_set(msg, "out of memory");
        return -ENOMEM;
    }
    /* Local nodes reply at once, or refuse the connection at once. */
    for (int is_local = 1; is_local >= 0; is_local--) {
        for (size_t i = 0; i < machine->conf->n_nodes; i++) {
            const struct cluster_node *node = &machine->conf->nodes[i];

            if ((node_files_find(&machine->nodes, node->id) != NULL) ==
                is_local) {
                nodes[query.n_seeds++] = *node;
            }
        }
    }
    rpc_client_free(machine->rpc);
    cluster_map_unref(machine->map);
    machine->rpc = NULL;
    machine->map = NULL;
    rc = cluster_client_new(path, &machine->rpc, msg);
    if (rc == 0) {
        rc = cluster_client_get_map(machine->rpc, &query, &machine->map, msg);
    }
    free(nodes);
    machine->self = rc == 0 ? cluster_map_node(machine->map, id) : NULL;
    if (rc == 0 && machine->self == NULL) {
        errmsg_set(msg, "node %" PRIu32 " is no longer in the cluster", id);
        rc = -ENOENT;
    }
    return rc;
}

static bool is_unreachable(int rc)
{
    return rc == -EHOSTUNREACH || rc == -ETIMEDOUT;
}

/* Try the configured identity of a node, and then the renewed one on its disk.
 */
static int connect_as_node(struct machine *machine,
                           const struct node_files_conf *conf,
                           struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_identity(machine->setup->dir, conf->id, path, msg);

    if (rc == 0) {
        rc = connect_as(machine, conf->id, path, msg);
    }
    if (rc != 0 && !is_unreachable(rc) &&
        node_files_path(conf->data, "identity.pem", path, NULL) == 0 &&
        access(path, R_OK) == 0) {
        rc = connect_as(machine, conf->id, path, msg);
    }
    return rc;
}

/* Connect as any node that is still in the cluster. */
static int machine_connect(struct machine *machine, struct errmsg *msg)
{
    int rc = -ENOENT;

    for (size_t i = 0; i < machine->nodes.n && rc != 0 && !is_unreachable(rc);
         i++) {
        rc = connect_as_node(machine, &machine->nodes.confs[i], msg);
    }
    return rc;
}

/* ---------------------------------------------------------------- identity */

struct saving {
    const char *dir; /* borrowed */
    uint32_t node;
    struct errmsg why;
};

/* renewal.keep */
static int save_identity(void *context,
                         const struct key_request *key,
                         const char *certificates)
{
    struct saving *saving = context;

    return node_files_put_identity(saving->dir, saving->node, key, certificates,
                                   &saving->why);
}

/* Have the certificate authority issue an identity for a node on this host. */
static int fetch_identity(const struct machine *machine,
                          uint32_t node,
                          struct errmsg *msg)
{
    struct saving saving = { machine->setup->dir, node, { "" } };
    const struct renewal renewal = { .rpc = machine->rpc,
                                     .node = node,
                                     .keep = save_identity,
                                     .context = &saving };
    int rc = renewal_request(&renewal, machine->map);

    if (rc != 0 && saving.why.text[0] != '\0') {
        *msg = saving.why;
    } else if (rc != 0) {
        errmsg_set(msg,
                   "no node has issued a certificate for node %" PRIu32
                   ": start or upgrade the node with authority.pem, usually "
                   "node 1, and run this command again",
                   node);
        rc = -EHOSTUNREACH;
    }
    return rc;
}

/* --------------------------------------------------------------------- add */

static bool is_here(const struct machine *machine,
                    const struct cluster_node *node)
{
    return rpc_address_host_key(node->address) ==
           rpc_address_host_key(machine->self->address);
}

static uint32_t highest_port(const struct machine *machine,
                             const struct cluster_map *map,
                             uint32_t port)
{
    for (size_t i = 0; i < map->n_nodes; i++) {
        uint32_t other = rpc_address_port(map->nodes[i].address);

        port = is_here(machine, &map->nodes[i]) && other > port ? other : port;
    }
    return port;
}

/* A node of this host after `after` that was added but never set up, as by a
 * command that then failed; or NULL. */
static const struct cluster_node *find_unused(const struct machine *machine,
                                              uint32_t after)
{
    for (size_t i = 0; i < machine->map->n_nodes; i++) {
        const struct cluster_node *node = &machine->map->nodes[i];

        if (node->id > after && node->incarnation == 0 &&
            is_here(machine, node) &&
            node_files_find(&machine->nodes, node->id) == NULL) {
            return node;
        }
    }
    return NULL;
}

/* Find or add the next node. `*node` is the previous one, or 0, and `*port` the
 * highest port in use. */
static int next_node(const struct machine *machine,
                     uint32_t *node,
                     uint32_t *port,
                     struct errmsg *msg)
{
    const struct cluster_node *unused = find_unused(machine, *node);
    struct node_new new = { .zone.number = machine->self->zone };
    char address[RPC_TARGET_SIZE_MAX];
    int rc = 0;

    if (unused != NULL) {
        *node = unused->id;
        new.address = unused->address;
    } else {
        memcpy(new.zone.name, machine->self->zone_name, sizeof new.zone.name);
        new.address = address;
        rc = node_address_at(machine->self->address, ++*port, address, msg);
    }
    if (rc == 0 && unused == NULL) {
        rc = node_add_one(machine->rpc, machine->map, &new, node, msg);
    }
    return rc == 0 ? node_files_add_node(machine->setup->dir, *node,
                                         new.address, msg)
                   : rc;
}

static int add_nodes(const struct machine *machine, struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    uint32_t port = highest_port(machine, machine->conf,
                                 highest_port(machine, machine->map, 0));
    uint32_t node = 0;
    int rc = 0;

    for (uint32_t i = 0; i < setup->disks->n && rc == 0; i++) {
        rc = next_node(machine, &node, &port, msg);
        if (rc == 0) {
            rc = fetch_identity(machine, node, msg);
        }
        if (rc == 0) {
            rc = host_setup_put_node(setup, node, i, false, msg);
        }
        if (rc == 0) {
            (void)fprintf(setup->file, "%s is added as node %" PRIu32 ".\n",
                          setup->disks->data[i], node);
            rc = host_setup_join(setup, node, 1, msg);
        }
    }
    return rc;
}

static bool has_two_nodes(const struct cluster_map *map)
{
    return change_check_count_usable(map, 0) > 1;
}

static bool has_redundant_default(const struct cluster_map *map)
{
    return map->policy.m > 0;
}

static int await_map(struct machine *machine,
                     bool (*is_met)(const struct cluster_map *map),
                     struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + MIRROR_MS, MIRROR_PAUSE_MS);

    while (machine_connect(machine, msg) != 0 || !is_met(machine->map)) {
        if (backoff_wait(&backoff) != 0) {
            errmsg_set(msg, "the disk is added, but is no mirror yet: when its "
                            "node is up, run 'gabion config set policy "
                            "copies:2' and 'gabion policy / copies:2 -R'");
            return -ETIMEDOUT;
        }
    }
    return 0;
}

/* Give all data two copies. */
static int make_mirror(struct machine *machine, struct errmsg *msg)
{
    struct tree_call call = *machine->call;
    int rc = await_map(machine, has_two_nodes, msg);

    if (rc == 0) {
        rc = cluster_policy_default_to_mirror(machine->rpc, machine->map, msg);
    }
    if (rc == 0) {
        rc = await_map(machine, has_redundant_default, msg);
    }
    call.rpc = machine->rpc;
    call.map = machine->map;
    return rc == 0 ? cluster_policy_protect(&call, false, msg) : rc;
}

/* Add a node for each data directory, in the zone of this host and on its next
 * free port, and start it. Unless `setup` has a metadata directory, the nodes
 * get that of the machine's last node. A command that has failed can be run
 * again.
 *
 * Errors, described in `msg`: -ENOENT this machine has no node; -EHOSTUNREACH
 * the cluster, or its certificate authority, is unreachable; those of
 * host_setup.h and of the cluster */
static int disk_add(const struct tree_call *call,
                    const struct host_setup *setup,
                    struct errmsg *msg)
{
    struct machine machine = { .call = call, .setup = setup };
    struct host_disks *disks = setup->disks;
    /* A mirror needs the new node to run. */
    struct disk_change change = { .call = call,
                                  .kind = host_setup_starts_services(setup)
                                              ? CHANGE_MIRROR
                                              : CHANGE_ADD };
    int rc = machine_open(&machine, msg);

    if (rc == 0 && disks->metadata == NULL &&
        machine.nodes.confs[machine.nodes.n - 1].metadata != NULL) {
        disks->metadata =
            strdup(machine.nodes.confs[machine.nodes.n - 1].metadata);
        rc = disks->metadata != NULL ? 0 : -ENOMEM;
    }
    if (rc == 0) {
        rc = host_setup_check(setup, 0, (uint32_t)disks->n, msg);
    }
    if (rc == 0) {
        rc = machine_connect(&machine, msg);
    }
    if (rc == 0) {
        change.rpc = machine.rpc;
        change.map = machine.map;
        change.new = disks->data[0];
        rc = disk_change_check(&change, msg);
    }
    if (rc == 0) {
        rc = add_nodes(&machine, msg);
    }
    if (rc == 0 && change.kind == CHANGE_MIRROR) {
        rc = make_mirror(&machine, msg);
    }
    if (rc == 0) {
        (void)fputs("\nData moves in the background. 'gabion rebalance' waits "
                    "for it.\n",
                    setup->file);
    }
    machine_close(&machine);
    return rc;
}

/* ----------------------------------------------------------------- replace */

/* The old disk may be gone, so its path is also compared as it is written. */
static bool names_node(const char *old, const struct node_files_conf *conf)
{
    char *real = realpath(old, NULL);
    size_t length = strlen(conf->data);
    uint64_t id;
    bool is_it = config_parse_uint(old, 1, UINT16_MAX, &id) == 0
                     ? id == conf->id
                     : (real != NULL && strcmp(real, conf->data) == 0) ||
                           (strncmp(old, conf->data, length) == 0 &&
                            old[length + strspn(old + length, "/")] == '\0');

    free(real);
    return is_it;
}

static const struct node_files_conf *find_old(const struct machine *machine,
                                              const char *old,
                                              struct errmsg *msg)
{
    for (size_t i = 0; i < machine->nodes.n; i++) {
        if (names_node(old, &machine->nodes.confs[i])) {
            return &machine->nodes.confs[i];
        }
    }
    errmsg_set(msg,
               "'%s' is neither the id nor the data directory of a node in %s: "
               "run this command on the host that has the disk",
               old, machine->setup->dir);
    return NULL;
}

/* Whether an interrupted command has left a copy in the directory. */
static bool has_unused_copy(const struct machine *machine, const char *path)
{
    for (size_t i = 0; i < machine->nodes.n; i++) {
        if (names_node(path, &machine->nodes.confs[i])) {
            return false;
        }
    }
    return host_copy_exists(path);
}

/* Resolve and check the new directory, which may be the old path. */
static int check_new(const struct machine *machine,
                     const struct node_files_conf *conf,
                     struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    struct host_disks *disks = setup->disks;
    int rc;

    if (disks->n > 0 && has_unused_copy(machine, disks->data[0])) {
        return host_disks_resolve(disks, stderr, msg);
    }
    if (disks->n > 0 && !names_node(disks->data[0], conf)) {
        return host_setup_check(setup, 0, 1, msg);
    }
    rc = disks->n == 0 ? host_disks_add(disks, conf->data, msg) : 0;
    if (rc == 0) {
        rc = host_disks_resolve(disks, stderr, msg);
    }
    return rc == 0 ? host_disks_check_empty(disks->data[0], msg) : rc;
}

static int check_member(const struct machine *machine,
                        uint32_t id,
                        struct errmsg *msg)
{
    if (cluster_map_node(machine->map, id) == NULL) {
        errmsg_set(msg,
                   "node %" PRIu32
                   " has been removed from the cluster: disable "
                   "its service, delete its storaged-%" PRIu32 ".conf, and run "
                   "'gabion disk add'",
                   id, id);
        return -ENOENT;
    }
    return 0;
}

/* Renewed certificates were on the old disk. The one in the configuration
 * serves while the authority is unreachable, unless it has expired. */
static int refresh_identity(const struct machine *machine,
                            uint32_t node,
                            struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    struct identity *identity = NULL;
    struct errmsg ignored;
    int rc = fetch_identity(machine, node, msg);

    if (rc == -EHOSTUNREACH &&
        node_files_identity(machine->setup->dir, node, path, &ignored) == 0 &&
        identity_load(path, &identity, &ignored) == 0) {
        rc = 0;
    }
    identity_unref(identity);
    return rc;
}

/* The node's next start uses the new directory. */
static int switch_directory(const struct host_setup *setup,
                            const struct node_files_conf *conf,
                            struct errmsg *msg)
{
    int rc = host_setup_assign(setup, conf->id, setup->disks->data[0],
                               conf->metadata, msg);

    return rc == 0 ? node_files_set(setup->dir, conf->id, "data",
                                    setup->disks->data[0], msg)
                   : rc;
}

static int restart_on_old(const struct host_setup *setup,
                          const struct node_files_conf *conf,
                          struct errmsg *msg)
{
    int rc =
        host_setup_assign(setup, conf->id, conf->data, conf->metadata, msg);

    return rc == 0 ? host_service_start(conf->id, 1, msg) : rc;
}

/* The steps after the node's configuration has named the copy. The copy is
 * released last, so that the command can be repeated until then. */
static int start_on_copy(struct machine *machine,
                         uint32_t node,
                         struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    const char *new = setup->disks->data[0];
    int rc;

    (void)fprintf(setup->file,
                  "Node %" PRIu32
                  " now has all its data in %s. The old disk is no longer\n"
                  "needed, and the node must not run on it again.\n",
                  node, new);
    rc = host_setup_join(setup, node, 1, msg);
    if (rc == 0 && machine->map == NULL) {
        rc = machine_connect(machine, msg);
    }
    if (rc == 0) {
        rc = node_measure_again(machine->rpc, machine->map, node, msg);
    }
    return rc == 0 ? host_copy_release(new, msg) : rc;
}

/* Complete the copy. After a failure, the node runs on its old disk again. */
static int hand_over(struct machine *machine,
                     const struct node_files_conf *conf,
                     struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    struct errmsg why = { "" };
    int rc = host_service_stop(conf->id, msg);

    if (rc == 0) {
        rc = host_copy_finish(conf->data, setup->disks->data[0], msg);
    }
    if (rc == 0) {
        rc = switch_directory(setup, conf, msg);
    }
    if (rc != 0) {
        return restart_on_old(setup, conf, &why) == 0 ? rc : -EIO;
    }
    if (host_copy_disown(conf->data, &why) != 0) {
        (void)fprintf(stderr, "gabion: warning: %s\n", why.text);
    }
    return start_on_copy(machine, conf->id, msg);
}

static int rebuild(const struct machine *machine,
                   const struct node_files_conf *conf,
                   struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    int rc = refresh_identity(machine, conf->id, msg);

    if (rc == 0) {
        rc = switch_directory(setup, conf, msg);
    }
    if (rc == 0) {
        (void)fprintf(setup->file,
                      "Node %" PRIu32 " now has its data in %s. The cluster "
                      "rebuilds it\nin the background, and 'gabion repair' "
                      "waits for that.\n",
                      conf->id, setup->disks->data[0]);
        rc = host_setup_join(setup, conf->id, 1, msg);
    }
    return rc;
}

static int replace(struct machine *machine,
                   const struct node_files_conf *conf,
                   struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    struct disk_change change = { .call = machine->call,
                                  .kind = CHANGE_REBUILD,
                                  .node = conf->id };
    int rc = check_new(machine, conf, msg);

    /* An interrupted command has stopped the node. If its disk has failed
     * since, the check finds it down. */
    if (rc == 0 && host_setup_starts_services(setup) &&
        host_copy_exists(setup->disks->data[0]) &&
        host_copy_is_stopped(conf->data)) {
        (void)!restart_on_old(setup, conf, &(struct errmsg){ "" });
    }
    if (rc == 0) {
        rc = machine_connect(machine, msg);
    }
    if (rc == 0) {
        rc = check_member(machine, conf->id, msg);
    }
    if (rc != 0) {
        return rc;
    }
    change.rpc = machine->rpc;
    change.map = machine->map;
    change.new = change.copy = setup->disks->data[0];
    /* A copy can be completed only if this command can stop the node. */
    change.old =
        host_setup_starts_services(setup) && !names_node(change.new, conf)
            ? conf->data
            : NULL;
    rc = disk_change_check(&change, msg);
    if (rc != 0) {
        return rc;
    }
    return change.kind == CHANGE_COPY ? hand_over(machine, conf, msg)
                                      : rebuild(machine, conf, msg);
}

/* The node that an interrupted command has already switched to the copy, or
 * NULL. */
static const struct node_files_conf *find_switched(
    const struct machine *machine)
{
    const struct host_disks *disks = machine->setup->disks;

    for (size_t i = 0; i < machine->nodes.n && disks->n > 0; i++) {
        if (names_node(disks->data[0], &machine->nodes.confs[i]) &&
            host_copy_exists(disks->data[0])) {
            return &machine->nodes.confs[i];
        }
    }
    return NULL;
}

/* Restart a node on a copy of its directory or, if it is down, on an empty one,
 * which the cluster fills. The first operand is the node's id or its data
 * directory. The new directory is the one in `setup`, or the same path if
 * `setup` has none.
 *
 * Errors, described in `msg`: those of disk_add(); -EBUSY the old disk is in
 * use, and the cluster cannot do without it now */
static int disk_replace(const struct tree_call *call,
                        const struct host_setup *setup,
                        struct errmsg *msg)
{
    struct machine machine = { .call = call, .setup = setup };
    int rc = machine_open(&machine, msg);
    const struct node_files_conf *conf =
        rc == 0 ? find_switched(&machine) : NULL;

    if (conf != NULL) {
        rc = start_on_copy(&machine, conf->id, msg);
    } else if (rc == 0) {
        conf = find_old(&machine, call->operands[0], msg);
        rc = conf != NULL ? replace(&machine, conf, msg) : -ENOENT;
    }
    machine_close(&machine);
    return rc;
}

/* --------------------------------------------------------- the command line */

static int parse_disk(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    bool is_old = tree_call_is(call, "replace") && call->n_operands == 0;

    return is_old ? 0 : host_setup_add_disks(call, call->request, text, msg);
}

static int change_services(const struct tree_call *call, struct errmsg *msg)
{
    struct host_setup setup;
    int rc;

    if (tree_call_is(call, "detach")) {
        errmsg_set(msg, "no gabion server of this user is running: start it, "
                        "even if it then waits for the disk");
        return -ENOENT;
    }
    rc = host_setup_parse(call, call->request, &setup, msg);
    if (rc != 0) {
        return rc;
    }
    return tree_call_is(call, "add") ? disk_add(call, &setup, msg)
                                     : disk_replace(call, &setup, msg);
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    struct arena arena = { 0 };
    const struct local_server *server =
        local_cluster_find_server(tree_call_option(call, "dir"), &arena);
    int rc = server != NULL ? disk_server_change(call, server, msg)
                            : change_services(call, msg);

    arena_close(&arena);
    return rc;
}

/* clang-format off */
static const char help[] =
    "gabion disk add DIR... [--space] [--metadata DIR] [--no-start] [--dir DIR]\n"
    "gabion disk replace ID|OLD [NEW] [--rebuild] [--yes] [--no-start] [--dir DIR]\n"
    "gabion disk detach ID|OLD [--dir DIR]\n"
    "\n"
    "Change the disks of this machine, as root, while the cluster stays online. The\n"
    "machine must already have a node, whose identity the commands use. Mount the new\n"
    "disk first, and list it in /etc/fstab. For the disks of gabion server, run them\n"
    "as the server's user, while it runs or waits for a disk.\n"
    "\n"
    "Commands:\n"
    "  add      make a node for each empty directory, in the zone of this host and on\n"
    "           its next free port, and start it. The node with authority.pem must\n"
    "           be up. Data then moves to the disk, in proportion to its size. The\n"
    "           second disk of a cluster becomes a mirror of the first\n"
    "  replace  restart the node ID, or the one whose data directory is OLD, on the\n"
    "           empty directory NEW, by default the same path. A disk that works is\n"
    "           copied first, and serves meanwhile. Otherwise the cluster rebuilds\n"
    "           its data\n"
    "  detach   let a gabion server with two disks continue without the failed one,\n"
    "           if it has not done so by itself. New data has one copy until that\n"
    "           disk is back or replaced\n"
    "\n"
    "Each command prints how many disks may fail during the change and after it. It\n"
    "refuses to lose data, and on a terminal it asks before it lowers that number.\n"
    "\n"
    "Options:\n"
    "  --space          add: use a second disk for more space, not as a mirror\n"
    "  --rebuild        replace: do not copy the old disk, although it works\n"
    "  --yes            do not ask, and give up a disk that is down even if it may\n"
    "                   have the only copy of some data\n"
    METADATA_OPTION
    "                   (default: as for the machine's last node)\n"
    NO_START_OPTION
    "  --dir DIR        the directory of the nodes' files (default: /etc/gabion)\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion disk add /srv/disk5\n"
    "  gabion disk replace /srv/disk2 && gabion repair\n";
/* clang-format on */

static const struct tree_command subcommands[] = {
    { "add", .required = { "the data directory on the new disk" },
      .n_optional = TREE_ANY_NUMBER,
      .options = { "metadata=", "no-start", "dir=", "space", "yes" },
      .parse_operand = parse_disk, .run = run },
    { "replace", .required = { "the id or the data directory of the node" },
      .n_optional = 1, .options = { "no-start", "dir=", "rebuild", "yes" },
      .parse_operand = parse_disk, .run = run },
    { "detach", .required = { "the id or the directory of the failed disk" },
      .options = { "dir=" }, .run = run },
    { 0 },
};

const struct tree_group disk_group = {
    .name = "disk",
    .summary = "add or replace a disk of this machine",
    .help = help,
    .flags =
        TREE_LOCAL | TREE_NO_CLUSTER_OPTIONS | TREE_NO_JSON | TREE_PRECHECKED,
    .subcommands = subcommands,
    .request_size = sizeof(struct host_disks),
};
