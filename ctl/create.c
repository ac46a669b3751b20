#include "ctl/create.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "common/crypto/key_file.h"
#include "common/tls/authority.h"
#include "ctl/join.h"
#include "ctl/node_files.h"
#include "proto/cluster_map.h"

/* The default policy, ec:4+2, needs this many nodes. */
#define CODED_NODES_MIN 6u
#define COPIES_MAX      3u

/* ------------------------------------------------------------ cluster.conf */

static void print_conf(FILE *file, char *const *addresses, size_t n)
{
    uint64_t id = 0;

    while (id == 0) {
        (void)getrandom(&id, sizeof id, 0);
    }
    (void)fprintf(file, "[cluster]\nid = %016" PRIx64 "\n", id);
    if (n >= CODED_NODES_MIN) {
        (void)fprintf(file, "policy = ec:4+2\n");
    } else {
        (void)fprintf(file, "policy = copies:%zu\n",
                      n < COPIES_MAX ? n : (size_t)COPIES_MAX);
    }
    for (size_t i = 0; i < n; i++) {
        (void)fprintf(file, "\n[node %zu]\naddress = %s\n", i + 1,
                      addresses[i]);
    }
}

static int write_conf(const char *dir,
                      char *const *addresses,
                      size_t n,
                      struct errmsg *msg)
{
    struct cluster_map *map = NULL;
    char path[NODE_FILES_PATH_SIZE];
    FILE *file;
    int rc = node_files_path(dir, "cluster.conf", path, msg);

    if (rc != 0) {
        return rc;
    }
    file = fopen(path, "wxe");
    if (file != NULL) {
        print_conf(file, addresses, n);
    }
    if (file == NULL || fclose(file) != 0) {
        rc = -errno;
        errmsg_set(msg, "cannot write %s: %s", path, err_text(rc));
        return rc;
    }
    rc = cluster_map_load(path, &map, msg);
    cluster_map_unref(map);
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

/* Create the authority and the identities of an administrator and of node 1.
 */
static int issue_first(const char *dir, const char *path, struct errmsg *msg)
{
    const struct role admin = { .kind = ROLE_ADMIN, .name = "root" };
    const struct role node = { .kind = ROLE_NODE, .id = 1 };
    struct authority *authority = NULL;
    int rc = authority_create(path, msg);

    if (rc == 0) {
        rc = node_files_chown(path, msg);
    }
    if (rc == 0) {
        rc = authority_load(path, &authority, msg);
    }
    if (rc == 0) {
        rc = issue(authority, &admin, dir, "admin.pem", false, msg);
    }
    if (rc == 0) {
        rc = issue(authority, &node, dir, "node-1.pem", true, msg);
    }
    authority_free(authority);
    return rc == 0 ? node_files_put_conf(dir, 1, true, msg) : rc;
}

/* Print a join command for each other node. */
static int print_joins(const char *authority,
                       char *const *addresses,
                       size_t n,
                       FILE *file,
                       struct errmsg *msg)
{
    char token[JOIN_TOKEN_SIZE];
    int rc = 0;

    if (n > 1) {
        (void)fprintf(file, "\nWithin a day, run the command shown below on "
                            "each of the other machines:\n");
    }
    for (size_t i = 1; i < n && rc == 0; i++) {
        rc = join_make_token(authority, (uint32_t)i + 1, JOIN_VALID_S, token,
                             msg);
        (void)fprintf(file, "\n%s\n    gabion node join %s %s\n", addresses[i],
                      rc == 0 ? token : "", addresses[0]);
    }
    return rc;
}

static int print_next_steps(const char *dir,
                            const char *authority,
                            char *const *addresses,
                            size_t n,
                            FILE *file,
                            struct errmsg *msg)
{
    int rc;

    (void)fprintf(file,
                  "Created a cluster in %s. This machine is node 1. Start it:\n"
                  "\n"
                  "    systemctl enable --now gabion-storaged@1\n",
                  dir);
    rc = print_joins(authority, addresses, n, file, msg);
    (void)fprintf(
        file,
        "\n"
        "To administer the cluster, set GABION_IDENTITY=%s/admin.pem.\n"
        "Back up these files and keep them secret:\n\n"
        "    %s can issue any identity\n"
        "    %s/" NODE_FILES_KEYS " is needed to read encrypted data\n",
        dir, authority, dir);
    return rc;
}

int create_cluster(const char *dir,
                   char *const *addresses,
                   size_t n,
                   FILE *file,
                   struct errmsg *msg)
{
    char authority[NODE_FILES_PATH_SIZE];
    int rc = mkdir(dir, 0755) == 0 || errno == EEXIST ? 0 : -errno;

    if (rc != 0) {
        errmsg_set(msg, "cannot create %s: %s", dir, err_text(rc));
        return rc;
    }
    rc = node_files_path(dir, "authority.pem", authority, msg);
    if (rc == 0) {
        rc = write_conf(dir, addresses, n, msg);
    }
    if (rc == 0) {
        rc = create_keys(dir, msg);
    }
    if (rc == 0) {
        rc = issue_first(dir, authority, msg);
    }
    return rc == 0 ? print_next_steps(dir, authority, addresses, n, file, msg)
                   : rc;
}

int create_identity(const char *path,
                    const struct role *role,
                    const char *target,
                    struct errmsg *msg)
{
    struct authority *authority = NULL;
    int rc = authority_load(path, &authority, msg);

    if (rc == 0) {
        rc = authority_issue(authority, role, AUTHORITY_VALID_S, target, msg);
    }
    authority_free(authority);
    return rc;
}
