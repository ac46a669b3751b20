#include "ctl/server/server_disks.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "common/config.h"
#include "common/crypto/key_file.h"
#include "common/fd_io.h"
#include "common/tls/authority.h"
#include "ctl/create.h"
#include "ctl/server/server_copies.h"

#define DEFAULT_ADDRESS "127.0.0.1:7700"
#define NODE_PREFIX     "node-"
#define CONFIG          "config"
#define CONF            "cluster.conf"
#define MARKER          "creating"

/* ------------------------------------------------------------------- files */

static char *join(struct server_disks *disks, const char *dir, const char *name)
{
    return arena_printf(&disks->arena, "%s/%s", dir, name);
}

static bool is_missing(const char *path)
{
    return access(path, F_OK) != 0 && errno == ENOENT;
}

/* Whether a file is yet to be created. Removes the empty one that a crash
 * during its creation leaves. */
static bool needs_creation(const char *path)
{
    struct stat status;

    if (stat(path, &status) == 0 && status.st_size == 0) {
        (void)unlink(path);
    }
    return is_missing(path);
}

static int describe(int rc, const char *path, struct errmsg *msg)
{
    if (rc != 0) {
        errmsg_set(msg, "%s: %s", path, err_text(rc));
    }
    return rc;
}

static int make_dir(const char *path, struct errmsg *msg)
{
    if (!is_missing(path)) {
        return 0;
    }
    return describe(mkdir(path, 0700) == 0 ? fd_sync_parent(path) : -errno,
                    path, msg);
}

/* Make `*path` canonical, unless it is NULL. */
static int resolve(struct server_disks *disks,
                   const char **path,
                   struct errmsg *msg)
{
    char real[PATH_MAX];

    if (*path == NULL) {
        return 0;
    }
    if (realpath(*path, real) == NULL) {
        return describe(-errno, *path, msg);
    }
    *path = arena_strdup(&disks->arena, real);
    return host_disks_check_plain(*path, msg);
}

static int copy_files(struct server_disks *disks,
                      const char *config,
                      struct errmsg *msg)
{
    int rc = make_dir(config, msg);

    return rc == 0 ? server_copies_restore(disks, config, msg) : rc;
}

/* Issue the identity `path` unless it exists. */
static int issue(struct server_disks *disks,
                 const char *config,
                 struct role role,
                 const char *path,
                 struct errmsg *msg)
{
    return needs_creation(path)
               ? create_identity(join(disks, config, "authority.pem"), &role,
                                 path, msg)
               : 0;
}

/* ---------------------------------------------------------------- scanning */

/* Errors: -ENOTEMPTY it has other files, but no node; -EEXIST it has two */
static int read_node(struct server_disk *disk, struct errmsg *msg)
{
    const char *path = disk->dir.path;
    struct dirent **entries = NULL;
    int n = scandir(path, &entries, NULL, NULL);
    int rc = n < 0 ? describe(-errno, path, msg) : 0;

    assert(disk->node == 0);
    for (int i = 0; i < n; i++) {
        const char *name = entries[i]->d_name;
        uint64_t id;

        if (strncmp(name, NODE_PREFIX, strlen(NODE_PREFIX)) == 0 &&
            config_parse_uint(name + strlen(NODE_PREFIX), 1, UINT16_MAX, &id) ==
                0) {
            if (disk->node != 0) {
                errmsg_set(msg, "%s has the directories of several nodes",
                           path);
                rc = -EEXIST;
            }
            disk->node = (uint32_t)id;
        }
        free(entries[i]);
    }
    free(entries);
    return rc == 0 && disk->node == 0 ? host_disks_check_only(path, CONFIG, msg)
                                      : rc;
}

const struct server_disk *server_disks_find(const struct server_disks *disks,
                                            uint32_t node)
{
    for (size_t i = 0; i < disks->n; i++) {
        if (disks->list[i].node == node) {
            return &disks->list[i];
        }
    }
    return NULL;
}

static int lock(struct server_disk *disk, struct errmsg *msg)
{
    disk->lock = open(disk->dir.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (disk->lock < 0) {
        return describe(-errno, disk->dir.path, msg);
    }
    if (flock(disk->lock, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        errmsg_set(msg, "%s is in use by another gabion server",
                   disk->dir.path);
        (void)close(disk->lock);
        return -EBUSY;
    }
    return 0;
}

/* Append a disk. --add and --replace may repeat an operand. */
static int scan(struct server_disks *disks,
                const struct server_dir *dir,
                const char *config,
                struct errmsg *msg)
{
    struct server_disk disk = { .dir = *dir };
    int rc = resolve(disks, &disk.dir.path, msg);

    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        struct server_dir *other = &disks->list[i].dir;

        if (strcmp(other->path, disk.dir.path) == 0 &&
            (other->use == SERVER_IGNORE) != (dir->use == SERVER_IGNORE)) {
            *other = dir->use != SERVER_IGNORE ? disk.dir : *other;
            return 0;
        }
        rc = host_disks_check_apart(other->path, disk.dir.path, msg);
    }
    if (rc == 0) {
        rc = read_node(&disk, msg);
    }
    if (rc == 0 && disk.node != 0 &&
        server_disks_find(disks, disk.node) != NULL) {
        errmsg_set(
            msg,
            "%s and %s both have node %" PRIu32
            ": leave out the one that was replaced, or is of another cluster",
            server_disks_find(disks, disk.node)->dir.path, disk.dir.path,
            disk.node);
        rc = -EEXIST;
    }
    if (rc == 0) {
        rc = lock(&disk, msg);
    }
    if (rc == 0) {
        disk.config =
            config != NULL ? config : join(disks, disk.dir.path, CONFIG);
        disks->list[disks->n++] = disk;
    }
    return rc;
}

static void leave_out(const struct errmsg *why)
{
    (void)fprintf(stderr, "warning: a disk is left out: %s\n", why->text);
}

/* Check the directories that would be filled if they were empty. */
static int check_mounts(const struct server_options *options,
                        bool is_new,
                        struct errmsg *msg)
{
    int rc = options->config != NULL
                 ? host_disks_check_mounted(options->config, msg)
                 : 0;

    if (rc == 0 && options->metadata != NULL) {
        rc = host_disks_check_mounted(options->metadata, msg);
    }
    for (size_t i = 0; i < options->n_dirs && rc == 0; i++) {
        if (is_new || options->dirs[i].use != SERVER_IGNORE) {
            rc = host_disks_check_mounted(options->dirs[i].path, msg);
        }
    }
    return rc;
}

/* A new cluster needs all its disks, and an existing one runs without some. */
static int scan_all(struct server_disks *disks, bool is_new, struct errmsg *msg)
{
    const struct server_options *options = disks->options;
    const char *config = options->config;
    int rc = is_new && config != NULL ? make_dir(config, msg) : 0;

    disks->metadata = options->metadata;
    if (rc == 0) {
        rc = resolve(disks, &config, msg);
    }
    if (rc == 0) {
        rc = resolve(disks, &disks->metadata, msg);
    }
    for (size_t i = 0; i < options->n_dirs && rc == 0; i++) {
        const struct server_dir *dir = &options->dirs[i];
        bool is_needed = is_new || dir->use != SERVER_IGNORE;

        if (is_new && dir->use != SERVER_IGNORE) {
            errmsg_set(msg, "--add and --replace need the other disks of the "
                            "cluster: check that they are listed and mounted");
            return -ENOENT;
        }
        rc = is_needed ? make_dir(dir->path, msg) : 0;
        if (rc == 0) {
            rc = scan(disks, dir, config, msg);
        }
        if (rc != 0 && !is_needed && rc != -EBUSY && rc != -EEXIST &&
            rc != -EINVAL) {
            leave_out(msg);
            rc = 0;
        }
    }
    return rc;
}

/* Whether the cluster is yet to be created, or its creation to be resumed. */
static bool is_new_cluster(struct server_disks *disks)
{
    const struct server_options *options = disks->options;
    bool is_new = true;

    for (size_t i = 0; i < options->n_dirs; i++) {
        struct server_disk disk = { .dir = options->dirs[i] };
        const char *config = options->config != NULL
                                 ? options->config
                                 : join(disks, disk.dir.path, CONFIG);

        if (i == 0 && access(join(disks, config, MARKER), F_OK) == 0) {
            return true;
        }
        if (access(join(disks, config, CONF), F_OK) == 0 ||
            (read_node(&disk, NULL) == 0 && disk.node != 0)) {
            is_new = false;
        }
    }
    return is_new;
}

/* --------------------------------------------------------------- addresses */

/* Read the node's address from the disk's cluster.conf. `*cluster` is the id
 * that the file must have, or 0, and is then set.
 * Errors: -EEXIST another cluster; -ENOENT the node is not listed */
static int read_address(struct server_disks *disks,
                        const struct server_disk *disk,
                        uint64_t *cluster,
                        char **ret_address,
                        struct errmsg *msg)
{
    const char *path = join(disks, disk->config, CONF);
    const struct cluster_node *node;
    struct cluster_map *conf = NULL;
    int rc = cluster_map_load(path, &conf, msg);

    if (rc != 0) {
        return rc;
    }
    node = cluster_map_node(conf, disk->node);
    if (*cluster != 0 && *cluster != conf->id) {
        errmsg_set(msg,
                   "%s belongs to another cluster than the disks before it",
                   disk->dir.path);
        rc = -EEXIST;
    } else if (node == NULL) {
        errmsg_set(msg, "%s has no node %" PRIu32, path, disk->node);
        rc = -ENOENT;
    } else {
        *ret_address = arena_strdup(&disks->arena, node->address);
    }
    *cluster = conf->id;
    cluster_map_unref(conf);
    return rc;
}

static bool is_local(struct server_disks *disks, const char *address)
{
    char host[RPC_TARGET_SIZE_MAX];

    rpc_address_host(address, host);
    return rpc_address_is_loopback(address) ||
           rpc_address_diagnose(arena_printf(&disks->arena, "%s:0", host),
                                &(struct errmsg){ "" }) == -EIO;
}

/* Nodes that do not reach each other at a new address cannot take it back. */
static int check_local(struct server_disks *disks,
                       const char *address,
                       struct errmsg *msg)
{
    rpc_address_host(address, disks->host);
    if (!is_local(disks, address) || strcmp(disks->host, "0.0.0.0") == 0 ||
        strcmp(disks->host, "[::]") == 0) {
        errmsg_set(msg,
                   "--address: %s is not a name or an address of this machine",
                   disks->host);
        return -EINVAL;
    }
    return 0;
}

/* Check that the disks are of one cluster, and choose its host. A disk that was
 * absent when the cluster left loopback follows the others. */
static int choose_host(struct server_disks *disks, struct errmsg *msg)
{
    const char *wanted = disks->options->address;
    const char *current = NULL;
    uint64_t cluster = 0;

    for (size_t i = 0; i < disks->n; i++) {
        char *address = NULL;
        int rc = read_address(disks, &disks->list[i], &cluster, &address, msg);

        if (rc == -EEXIST) {
            return rc;
        }
        if (rc == 0 && (current == NULL || rpc_address_is_loopback(current))) {
            current = address;
        }
    }
    if (current == NULL) {
        errmsg_set(msg, "no disk has a node with a readable " CONF
                        ": check that the disks are mounted, and that --dir is "
                        "as at the last start");
        return -ENOENT;
    }
    rpc_address_host(current, disks->host);
    if (!is_local(disks, current)) {
        (void)fprintf(stderr,
                      "warning: the nodes contact each other at %s, which is "
                      "not a name or an address of this machine now: restore "
                      "it until the server is ready with another --address\n",
                      disks->host);
    }
    if (wanted == NULL ||
        rpc_address_host_key(wanted) == rpc_address_host_key(current)) {
        return 0;
    }
    if (rpc_address_is_loopback(wanted)) {
        errmsg_set(msg,
                   "--address: the cluster is at %s, and cannot move to a "
                   "loopback address",
                   disks->host);
        return -EINVAL;
    }
    return check_local(disks, wanted, msg);
}

/* ------------------------------------------------------------------- nodes */

static char *data_path(struct server_disks *disks,
                       const struct server_disk *disk)
{
    return arena_printf(&disks->arena, "%s/" NODE_PREFIX "%" PRIu32,
                        disk->dir.path, disk->node);
}

/* Point storaged-ID.conf to where the disk is now. Its other keys are the
 * administrator's. Off loopback the node listens on all interfaces, because the
 * cluster needs the old address to record a new one. */
static int write_conf(struct server_disks *disks,
                      const struct server_disk *disk,
                      const char *address,
                      struct errmsg *msg)
{
    const char *dir = disk->config;
    const struct role role = { .kind = ROLE_NODE, .id = disk->node };
    const struct node_files_conf conf = { .id = disk->node,
                                          .data = data_path(disks, disk) };
    const char *listen = arena_printf(&disks->arena, "%s:%u",
                                      address[0] == '[' ? "[::]" : "0.0.0.0",
                                      rpc_address_port(address));
    char identity[NODE_FILES_PATH_SIZE] = "";
    const char *const keys[][2] = {
        { "data", conf.data },
        { "cluster", join(disks, dir, CONF) },
        { "identity", identity },
        { "keys", join(disks, dir, NODE_FILES_KEYS) },
        { "authority",
          disks->issuer == 0 ? join(disks, dir, "authority.pem") : NULL },
        { "listen", rpc_address_is_loopback(address) ? NULL : listen },
    };
    int rc = node_files_identity(dir, disk->node, identity, msg);

    if (rc == 0) {
        rc = issue(disks, dir, role, identity, msg);
    }
    if (rc == 0) {
        rc = node_files_put_conf(dir, &conf, msg);
    }
    for (size_t i = 0; i < sizeof keys / sizeof *keys && rc == 0; i++) {
        rc = node_files_set(dir, disk->node, keys[i][0], keys[i][1], msg);
    }
    if (rc == 0 && disks->metadata != NULL) {
        rc = node_files_set(dir, disk->node, "metadata", disks->metadata, msg);
    }
    return rc;
}

/* Make the disk's node ready to run. The first one becomes the issuer. */
static int prepare(struct server_disks *disks,
                   struct server_disk *disk,
                   struct errmsg *msg)
{
    char *address = NULL;
    const char *data = data_path(disks, disk);
    /* The kernel makes a filesystem read-only after an error. */
    int rc =
        describe(faccessat(AT_FDCWD, data, W_OK, AT_EACCESS) == 0 ? 0 : -errno,
                 data, msg);

    assert(disk->node != 0 && disk->address == NULL);
    if (rc == 0) {
        rc = copy_files(disks, disk->config, msg);
    }
    if (rc == 0) {
        rc = read_address(disks, disk, &(uint64_t){ 0 }, &address, msg);
    }
    if (rc == 0) {
        rc = node_files_move_host(disk->config, address, disks->host, msg);
    }
    if (rc == 0) {
        address = arena_printf(&disks->arena, "%s:%u", disks->host,
                               rpc_address_port(address));
        rc = write_conf(disks, disk, address, msg);
    }
    if (rc == 0) {
        disk->address = address;
        disks->issuer = disks->issuer != 0 ? disks->issuer : disk->node;
    }
    return rc;
}

int server_disks_assign(struct server_disks *disks,
                        struct server_disk *disk,
                        uint32_t node,
                        const char *address,
                        struct errmsg *msg)
{
    int rc = copy_files(disks, disk->config, msg);

    assert(disk->node == 0 && server_disks_find(disks, node) == NULL);
    disk->node = node;
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        const struct server_disk *other = &disks->list[i];

        /* New nodes compare their files with each other. */
        if (other == disk || other->address != NULL ||
            (other->node != 0 && other->dir.use != SERVER_IGNORE)) {
            rc = node_files_add_node(other->config, node, address, msg);
        }
    }
    return rc == 0 ? make_dir(data_path(disks, disk), msg) : rc;
}

static int compare_nodes(const void *a, const void *b)
{
    const struct server_disk *x = a;
    const struct server_disk *y = b;

    return x->node != y->node ? (int)x->node - (int)y->node
                              : strverscmp(x->dir.path, y->dir.path);
}

static int prepare_all(struct server_disks *disks, struct errmsg *msg)
{
    qsort(disks->list, disks->n, sizeof *disks->list, compare_nodes);
    for (size_t i = 0; i < disks->n; i++) {
        struct server_disk *disk = &disks->list[i];
        const char *path = disk->dir.path;

        if (disk->node != 0 && prepare(disks, disk, msg) != 0) {
            leave_out(msg);
        } else if (disk->node == 0 && disk->dir.use == SERVER_IGNORE) {
            errmsg_set(msg,
                       "%s is empty: mount its disk or, if it is a new one, "
                       "start once with --replace %s or --add %s",
                       path, path, path);
            leave_out(msg);
        } else if (disk->node != 0 && disk->dir.use != SERVER_IGNORE) {
            (void)fprintf(stderr,
                          "note: %s has node %" PRIu32
                          ": from now on, list it without --add or --replace\n",
                          path, disk->node);
        }
    }
    errmsg_set(msg, "none of the disks can be used");
    return disks->issuer != 0 ? 0 : -ENOENT;
}

/* ---------------------------------------------------------------- creation */

static int create_secrets(struct server_disks *disks,
                          const char *config,
                          struct errmsg *msg)
{
    const struct role admin = { .kind = ROLE_ADMIN, .name = "root" };
    const char *keys = join(disks, config, NODE_FILES_KEYS);
    const char *authority = join(disks, config, "authority.pem");
    int rc = needs_creation(keys) ? key_file_create(keys, msg) : 0;

    if (rc == 0 && needs_creation(authority)) {
        rc = authority_create(authority, msg);
    }
    return rc == 0 ? issue(disks, config, admin,
                           join(disks, config, "admin.pem"), msg)
                   : rc;
}

/* Write cluster.conf on the first disk, or load that of an earlier attempt. */
static int begin_cluster(struct server_disks *disks,
                         struct cluster_map **ret_conf,
                         struct errmsg *msg)
{
    const struct server_options *options = disks->options;
    const struct create_host host = {
        .address =
            options->address != NULL ? options->address : DEFAULT_ADDRESS,
        .n_disks = (uint32_t)disks->n,
    };
    const struct create_plan plan = { &host, 1, options->policy };
    const char *config = disks->list[0].config;
    const char *marker = join(disks, config, MARKER);
    const char *path = join(disks, config, CONF);
    int rc;

    if (!needs_creation(path)) {
        return cluster_map_load(path, ret_conf, msg);
    }
    rc = check_local(disks, host.address, msg);
    for (uint32_t i = 0; i < host.n_disks && rc == 0; i++) {
        rc = server_disks_check_port(
            disks,
            arena_printf(&disks->arena, "%s:%u", disks->host,
                         rpc_address_port(host.address) + i),
            msg);
    }
    if (rc == -EADDRINUSE) {
        errmsg_set(msg, "%s: choose the nodes' ports with --address %s:PORT",
                   arena_strdup(&disks->arena, msg->text), disks->host);
    }
    if (rc == 0) {
        rc = make_dir(config, msg);
    }
    if (rc == 0) {
        rc = node_files_put(marker, "", msg);
    }
    if (rc == 0) {
        rc = create_conf(path, &plan, ret_conf, msg);
    }
    if (rc != 0) {
        (void)unlink(marker);
    }
    return rc;
}

/* Check the layout as `gabion cluster create` does. */
static int list_paths(const struct server_disks *disks,
                      struct host_disks *paths,
                      struct errmsg *msg)
{
    int rc = 0;

    if (disks->metadata != NULL) {
        paths->metadata = strdup(disks->metadata);
        rc = paths->metadata != NULL ? 0 : -ENOMEM;
    }
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        rc = host_disks_add(paths, disks->list[i].dir.path, msg);
    }
    return rc == 0 ? host_disks_resolve(paths, stderr, msg) : rc;
}

static int assign_all(struct server_disks *disks,
                      const struct cluster_map *conf,
                      struct errmsg *msg)
{
    bool is_same = conf->n_nodes == disks->n;
    int rc = 0;

    for (size_t i = 0; i < disks->n && is_same; i++) {
        is_same = disks->list[i].node == 0 ||
                  disks->list[i].node == conf->nodes[i].id;
    }
    if (!is_same) {
        errmsg_set(msg,
                   "the creation of a cluster on %zu disks was interrupted: "
                   "list them as before",
                   conf->n_nodes);
        return -EINVAL;
    }
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        if (disks->list[i].node == 0) {
            rc = server_disks_assign(disks, &disks->list[i], conf->nodes[i].id,
                                     conf->nodes[i].address, msg);
        }
    }
    return rc;
}

static int create(struct server_disks *disks, struct errmsg *msg)
{
    const char *config = disks->list[0].config;
    const char *marker = join(disks, config, MARKER);
    struct host_disks paths = { 0 };
    const struct host_setup setup = { .disks = &paths, .file = stdout };
    struct cluster_map *conf = NULL;
    int rc = list_paths(disks, &paths, msg);

    if (rc == 0) {
        rc = begin_cluster(disks, &conf, msg);
    }
    if (rc == 0) {
        rc = create_secrets(disks, config, msg);
    }
    if (rc == 0) {
        rc = assign_all(disks, conf, msg);
    }
    if (rc == 0) {
        rc = describe(unlink(marker) == 0 ? fd_sync_parent(marker) : -errno,
                      marker, msg);
    }
    if (rc == 0) {
        (void)printf("Created a NEW, EMPTY cluster. Back up its keys in %s.\n"
                     "If you expected existing files, stop the server and "
                     "mount their disks.\n\n",
                     config);
        rc = create_print_forecast(&setup, conf, (uint32_t)disks->n);
    }
    cluster_map_unref(conf);
    host_disks_clear(&paths);
    return rc;
}

int server_disks_open(struct server_disks *disks, struct errmsg *msg)
{
    bool is_new = is_new_cluster(disks);
    int rc = check_mounts(disks->options, is_new, msg);

    if (rc == 0) {
        rc = scan_all(disks, is_new, msg);
    }
    if (rc == 0 && is_new) {
        rc = create(disks, msg);
    }
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        if (access(join(disks, disks->list[i].config, MARKER), F_OK) == 0) {
            errmsg_set(msg, "the creation of the cluster was interrupted: list "
                            "the disks as before");
            rc = -EINVAL;
        }
    }
    if (rc == 0) {
        rc = choose_host(disks, msg);
    }
    return rc == 0 ? prepare_all(disks, msg) : rc;
}

void server_disks_close(struct server_disks *disks)
{
    for (size_t i = 0; i < disks->n; i++) {
        (void)close(disks->list[i].lock);
    }
    arena_close(&disks->arena);
}

static bool has_port_of(const char *service, const char *address)
{
    return service != NULL &&
           rpc_address_port(service) == rpc_address_port(address);
}

int server_disks_check_port(const struct server_disks *disks,
                            const char *address,
                            struct errmsg *msg)
{
    bool is_s3 = has_port_of(disks->options->s3, address);

    if (is_s3 || has_port_of(disks->options->dashboard.listen, address)) {
        errmsg_set(msg, "a node and %s cannot both have port %u",
                   is_s3 ? "--s3" : "--dashboard", rpc_address_port(address));
        return -EADDRINUSE;
    }
    return rpc_address_diagnose(address, msg) == -EADDRINUSE ? -EADDRINUSE : 0;
}
