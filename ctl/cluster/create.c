#include "ctl/cluster/create.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "cluster/map/cluster_map.h"
#include "common/crypto/key_file.h"
#include "common/object/policy.h"
#include "common/random.h"
#include "common/tls/authority.h"
#include "ctl/node/join.h"
#include "ctl/node/node.h"
#include "ctl/status/forecast.h"
#include "ctl/status/policy_choice.h"
#include "ctl/util/host_alias.h"

/* ------------------------------------------------------------ cluster.conf */

static int choose_by_nines(const struct create_plan *plan,
                           uint32_t n_nodes,
                           struct policy_choice *ret_choice,
                           struct errmsg *msg)
{
    struct arena arena = { 0 };
    struct pool_disk *disks = ARENA_NEW(&arena, struct pool_disk, n_nodes);
    struct durability_basis basis;
    uint32_t n = 0;
    int rc;

    for (const struct create_host *host = plan->hosts;
         host < plan->hosts + plan->n_hosts; host++) {
        uint64_t key = rpc_address_host_key(host->address);

        for (uint32_t i = 0; i < host->n_disks; i++, n++) {
            const struct node_space *like =
                &plan->disks[n % plan->hosts[0].n_disks];

            disks[n] = (struct pool_disk){
                .domain = host->zone.number != 0 ? host->zone.number : key,
                .host = key,
                .bytes = like->total + like->stored,
            };
        }
    }
    basis = durability_plan(disks, n);
    if (basis.pool.largest_bytes > 0) {
        rc = policy_choice_find(&basis, policy_choice_default(n), plan->nines,
                                ret_choice, msg);
    } else {
        errmsg_set(msg, "--nines needs the size of the disks, which their "
                        "filesystems do not report");
        rc = -EINVAL;
    }
    arena_close(&arena);
    return rc;
}

static int choose_policy(const struct create_plan *plan,
                         struct policy_choice *ret_choice,
                         struct errmsg *msg)
{
    char text[POLICY_TEXT_SIZE];
    uint32_t n = 0;
    uint32_t k, m;
    int rc;

    for (size_t i = 0; i < plan->n_hosts; i++) {
        n += plan->hosts[i].n_disks;
    }
    *ret_choice = (struct policy_choice){ .policy = policy_choice_default(n) };
    if (plan->policy == nullptr) {
        return plan->nines > 0 ? choose_by_nines(plan, n, ret_choice, msg) : 0;
    }
    rc = policy_parse(plan->policy, &k, &m, msg);
    if (rc != 0) {
        return rc;
    }
    if (k + m > n) {
        policy_print(k, m, text);
        errmsg_set(msg,
                   "%s needs %" PRIu32 " disks, and the cluster has %" PRIu32
                   ": add hosts or disks, or choose another --policy",
                   text, k + m, n);
        return -EINVAL;
    }
    ret_choice->policy = policy_pack(k, m);
    return 0;
}

static int print_nodes(FILE *file,
                       const struct create_plan *plan,
                       struct errmsg *msg)
{
    uint32_t id = 0;
    int rc = 0;

    for (size_t i = 0; i < plan->n_hosts; i++) {
        const struct create_host *host = &plan->hosts[i];
        uint32_t port = rpc_address_port(host->address);
        char zone[ZONE_NAME_SIZE];

        (void)zone_print(host->zone.number, host->zone.name, zone);
        for (uint32_t j = 0; j < host->n_disks && rc == 0; j++) {
            char address[RPC_TARGET_SIZE_MAX];

            rc = node_address_at(host->address, port + j, address, msg);
            (void)fprintf(file, "\n[node %" PRIu32 "]\naddress = %s\n", ++id,
                          address);
            if (zone[0] != '\0') {
                (void)fprintf(file, "zone = %s\n", zone);
            }
        }
    }
    return rc;
}

int create_conf(const char *path,
                const struct create_plan *plan,
                struct cluster_map **ret_map,
                struct errmsg *msg)
{
    char policy[POLICY_TEXT_SIZE];
    struct policy_choice choice;
    uint64_t id = random_id();
    FILE *file;
    int rc = choose_policy(plan, &choice, msg);

    if (rc != 0) {
        return rc;
    }
    policy_print_full(choice.policy, policy);
    file = fopen(path, "wxe");
    if (file != nullptr) {
        (void)fprintf(file, "[cluster]\nid = %016" PRIx64 "\npolicy = %s\n", id,
                      policy);
        if (plan->nines > 0) {
            (void)fprintf(file, "min_nines = %" PRIu32 "\n", plan->nines);
        }
        /* A cluster that is too small for five gets more as it grows. */
        if (choice.n_replicas > 3) {
            (void)fprintf(file, "replicas = %" PRIu32 "\n", choice.n_replicas);
        }
        rc = print_nodes(file, plan, msg);
        if (rc == 0 && (fflush(file) != 0 || fsync(fileno(file)) != 0)) {
            rc = -errno;
            errmsg_set(msg, "cannot write %s: %s", path, err_text(rc));
        }
    }
    if (file == nullptr || fclose(file) != 0) {
        rc = -errno;
        errmsg_set(msg, "cannot write %s: %s", path, err_text(rc));
    }
    if (rc == 0) {
        rc = cluster_map_load(path, ret_map, msg);
    }
    if (rc != 0 && file != nullptr) {
        (void)unlink(path);
    }
    return rc;
}

/* --------------------------------------------------------------- identities */

/* Issue an identity in `dir`. `for_service`: the node's service must read it.
 */
static int issue(const struct authority *authority,
                 const struct role *role,
                 const char *dir,
                 const char *name,
                 bool for_service,
                 struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_path(dir, name, path, msg);

    if (rc == 0) {
        rc = authority_issue(authority, role, AUTHORITY_VALID_S, path, msg);
    }
    return rc == 0 && for_service ? node_files_chown(path, msg) : rc;
}

/* Create the keys for encryption at rest. */
static int create_keys(const char *dir, struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_path(dir, NODE_FILES_KEYS, path, msg);

    if (rc == 0) {
        rc = key_file_create(path, msg);
    }
    return rc == 0 ? node_files_chown(path, msg) : rc;
}

/* Create the authority, an administrator's identity, and the files of the
 * first `n` nodes. */
static int issue_first(const struct host_setup *setup,
                       const char *path,
                       uint32_t n,
                       struct errmsg *msg)
{
    const struct role admin = { .kind = ROLE_ADMIN, .name = "root" };
    struct authority *authority = nullptr;
    int rc = authority_create(path, msg);

    if (rc == 0) {
        rc = node_files_chown(path, msg);
    }
    if (rc == 0) {
        rc = authority_load(path, &authority, msg);
    }
    if (rc == 0) {
        rc = issue(authority, &admin, setup->dir, "admin.pem", false, msg);
    }
    for (uint32_t id = 1; id <= n && rc == 0; id++) {
        const struct role node = { .kind = ROLE_NODE, .id = id };
        char name[32];

        (void)snprintf(name, sizeof name, "node-%" PRIu32 ".pem", id);
        rc = issue(authority, &node, setup->dir, name, true, msg);
        if (rc == 0) {
            rc = host_setup_put_node(setup, id, id - 1, id == 1, msg);
        }
    }
    authority_free(authority);
    return rc;
}

/* Those of the cluster, and then two for each node. */
static const char *const cluster_files[] = { NODE_FILES_KEYS, "authority.pem",
                                             "admin.pem" };
constexpr size_t N_CLUSTER_FILES = sizeof cluster_files / sizeof *cluster_files;

static bool find_path(const char *dir, size_t index, char *ret_path)
{
    char name[64];

    if (index < N_CLUSTER_FILES) {
        return node_files_path(dir, cluster_files[index], ret_path, nullptr) ==
               0;
    }
    index -= N_CLUSTER_FILES;
    (void)snprintf(name, sizeof name,
                   index % 2 == 0 ? "node-%zu.pem" : "storaged-%zu.conf",
                   index / 2 + 1);
    return node_files_path(dir, name, ret_path, nullptr) == 0;
}

/* Write all files but cluster.conf. A failure removes those that are new, so
 * that the command can be repeated. */
static int write_files(const struct host_setup *setup,
                       const char *authority,
                       uint32_t n_nodes,
                       struct errmsg *msg)
{
    bool is_new[N_CLUSTER_FILES + (size_t)2 * HOST_DISKS_MAX];
    size_t n = N_CLUSTER_FILES + (size_t)2 * n_nodes;
    char path[NODE_FILES_PATH_SIZE];
    struct stat unused;
    int rc;

    assert(n_nodes <= HOST_DISKS_MAX);
    for (size_t i = 0; i < n; i++) {
        is_new[i] = find_path(setup->dir, i, path) &&
                    lstat(path, &unused) != 0 && errno == ENOENT;
    }
    rc = create_keys(setup->dir, msg);
    if (rc == 0) {
        rc = issue_first(setup, authority, n_nodes, msg);
    }
    for (size_t i = 0; rc != 0 && i < n; i++) {
        if (is_new[i] && find_path(setup->dir, i, path)) {
            (void)unlink(path);
        }
    }
    return rc;
}

/* ------------------------------------------------------------------ report */

struct node_space create_measure(const char *path)
{
    char parent[NODE_FILES_PATH_SIZE];
    struct statvfs space;
    struct stat status;

    (void)snprintf(parent, sizeof parent, "%s/", path);
    while (stat(parent, &status) != 0 || statvfs(parent, &space) != 0) {
        char *slash = strrchr(parent, '/');

        if (slash == nullptr || parent[1] == '\0') {
            return (struct node_space){ .is_known = false };
        }
        slash[slash == parent] = '\0';
    }
    return (struct node_space){
        .is_known = true,
        .filesystem = status.st_dev,
        .total = (uint64_t)space.f_bavail * space.f_frsize,
        .stored = (uint64_t)(space.f_blocks - space.f_bavail) * space.f_frsize,
    };
}

/* The first `n_local` nodes are on the disks of `setup`. */
static void measure_disks(const struct host_setup *setup,
                          uint32_t n_local,
                          struct node_space *ret_disks)
{
    for (uint32_t i = 0; i < n_local; i++) {
        char path[64];

        (void)snprintf(path, sizeof path, NODE_FILES_DATA "/%" PRIu32, i + 1);
        ret_disks[i] =
            create_measure(setup->disks->n > 0 ? setup->disks->data[i] : path);
    }
}

/* Print a join command for each other host. */
static int print_joins(const char *authority,
                       const struct create_plan *plan,
                       const struct host_setup *setup,
                       struct errmsg *msg)
{
    uint32_t node = 1 + plan->hosts[0].n_disks;
    char token[JOIN_TOKEN_SIZE];

    if (plan->n_hosts > 1) {
        (void)fputs(
            "\nWithin a day, run the command shown below on each of the "
            "other machines:\n",
            setup->file);
    }
    for (size_t i = 1; i < plan->n_hosts; i++) {
        uint32_t n = plan->hosts[i].n_disks;
        int rc = join_make_token(authority, node, n, JOIN_VALID_S, token, msg);

        if (rc != 0) {
            return rc;
        }
        (void)fprintf(setup->file, "\n%s\n", plan->hosts[i].address);
        join_print_command(token, plan->hosts[0].address, n,
                           n > 1 || setup->disks->n > 0, setup->disks->metadata,
                           setup->file);
        node += n;
    }
    return 0;
}

/* The nodes start last, so that a failure to start hides no token. */
static int report_and_start(const char *authority,
                            const struct create_plan *plan,
                            const struct host_setup *setup,
                            const struct cluster_map *map,
                            struct errmsg *msg)
{
    int rc;

    (void)fprintf(setup->file, "Created a cluster in %s.\n\n", setup->dir);
    rc = forecast_print(map, plan->disks, plan->hosts[0].n_disks,
                        setup->disks->metadata, setup->file);
    if (rc == 0) {
        rc = print_joins(authority, plan, setup, msg);
    }
    if (rc != 0) {
        return rc;
    }
    (void)fprintf(setup->file,
                  "\n"
                  "The administrator's identity is %s/admin.pem.\n"
                  "Back up these files and keep them secret:\n\n"
                  "    %s can issue any identity\n"
                  "    %s/" NODE_FILES_KEYS
                  " is needed to read encrypted data\n",
                  setup->dir, authority, setup->dir);
    return host_setup_start(setup, 1, plan->hosts[0].n_disks, msg);
}

int create_cluster(const struct create_plan *plan,
                   const struct host_setup *setup,
                   struct errmsg *msg)
{
    const char *dir = setup->dir;
    char authority[NODE_FILES_PATH_SIZE];
    char conf[NODE_FILES_PATH_SIZE];
    struct node_space disks[HOST_DISKS_MAX] = { 0 };
    struct create_plan measured = *plan;
    struct cluster_map *map = nullptr;
    int rc = host_setup_check(setup, 1, plan->hosts[0].n_disks, msg);

    if (rc == 0 && mkdir(dir, 0755) != 0 && errno != EEXIST) {
        rc = -errno;
        errmsg_set(msg, "cannot create %s: %s", dir, err_text(rc));
    }
    if (rc == 0) {
        rc = node_files_path(dir, "authority.pem", authority, msg);
    }
    if (rc == 0) {
        rc = node_files_path(dir, "cluster.conf", conf, msg);
    }
    if (rc == 0) {
        measure_disks(setup, plan->hosts[0].n_disks, disks);
        measured.disks = disks;
        rc = create_conf(conf, &measured, &map, msg);
    }
    if (rc == 0) {
        rc = host_alias_check(map->nodes, 1, map->n_nodes, msg);
        if (rc == 0) {
            rc = write_files(setup, authority, plan->hosts[0].n_disks, msg);
        }
        if (rc != 0) {
            (void)unlink(conf);
        }
    }
    if (rc == 0) {
        rc = report_and_start(authority, &measured, setup, map, msg);
    }
    cluster_map_unref(map);
    return rc;
}

int create_identity(const char *path,
                    const struct role *role,
                    const char *target,
                    struct errmsg *msg)
{
    struct authority *authority = nullptr;
    int rc = authority_load(path, &authority, msg);

    if (rc == 0) {
        rc = authority_issue(authority, role, AUTHORITY_VALID_S, target, msg);
    }
    authority_free(authority);
    return rc;
}
