/* Connects to the cluster as one of this machine's nodes, and gets identities
 * for the others. */
#include "ctl/disk/disk_machine.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "cluster/calls/cluster_client.h"
#include "cluster/identity/renewal.h"
#include "common/clock.h"

#define MAP_TIMEOUT_MS 4000

/* ----------------------------------------------------------------- machine */

void disk_machine_close(struct disk_machine *machine)
{
    cluster_map_unref(machine->map);
    rpc_client_free(machine->rpc);
    cluster_map_unref(machine->conf);
    node_files_list_clear(&machine->nodes);
}

int disk_machine_open(struct disk_machine *machine, struct errmsg *msg)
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
static int connect_as(struct disk_machine *machine,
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
static int connect_as_node(struct disk_machine *machine,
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

int disk_machine_connect(struct disk_machine *machine, struct errmsg *msg)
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

int disk_machine_fetch_identity(const struct disk_machine *machine,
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
