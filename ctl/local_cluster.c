#include "ctl/local_cluster.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/config.h"
#include "common/tls/authority.h"
#include "common/tls/identity.h"
#include "ctl/node_files.h"

/* The addresses in cluster.conf. */
struct addresses {
    char **list; /* owned, with its strings */
    size_t n;
};

static const char *config_dir(void)
{
    const char *dir = getenv("GABION_CONFIG_DIR"); /* NOLINT: one thread */

    return dir != NULL && *dir != '\0' ? dir : NODE_FILES_DIR;
}

/* Return the path of a readable file in the directory, which the caller frees,
 * or NULL. */
static char *find_file(const char *name)
{
    char *path;

    if (asprintf(&path, "%s/%s", config_dir(), name) < 0) {
        return NULL;
    }
    if (access(path, R_OK) != 0) {
        free(path);
        return NULL;
    }
    return path;
}

/* The readable file that was written last. Valid identities come first. */
struct newest {
    char *path; /* owned; NULL: none yet */
    time_t time;
};

static bool is_valid(const char *path)
{
    struct identity *identity = NULL;
    int rc = identity_load(path, &identity, &(struct errmsg){ "" });

    identity_unref(identity);
    return rc == 0;
}

static void offer(struct newest *newest, const char *dir, const char *name)
{
    struct stat st;
    time_t time;
    char *path;

    if (asprintf(&path, "%s/%s", dir, name) < 0) {
        return;
    }
    time = is_valid(path) && stat(path, &st) == 0 ? st.st_mtime : 0;
    if (access(path, R_OK) == 0 && time >= newest->time) {
        free(newest->path);
        *newest = (struct newest){ path, time };
    } else {
        free(path);
    }
}

/* Nodes save their renewed identities in their data directories. */
static void offer_renewed(struct newest *newest)
{
    struct node_files_list list = { 0 };

    if (node_files_list(config_dir(), &list, NULL) == 0) {
        for (size_t i = 0; i < list.n; i++) {
            offer(newest, list.confs[i].data, "identity.pem");
        }
    }
    node_files_list_clear(&list);
}

/* Like find_file(), for the node identity that was issued or renewed last: an
 * older one may belong to a node that has been removed. Data disks may hang, so
 * they are searched only if a renewal is due. */
static char *find_node_identity(void)
{
    DIR *dir = opendir(config_dir());
    struct newest newest = { 0 };
    const struct dirent *entry;

    /* NOLINTNEXTLINE(concurrency-mt-unsafe): one thread */
    while (dir != NULL && (entry = readdir(dir)) != NULL) {
        if (fnmatch("node-*.pem", entry->d_name, 0) == 0) {
            offer(&newest, config_dir(), entry->d_name);
        }
    }
    if (dir != NULL) {
        (void)closedir(dir);
    }
    if (newest.path != NULL &&
        time(NULL) - newest.time > AUTHORITY_RENEWABLE_VALID_S / 2) {
        offer_renewed(&newest);
    }
    return newest.path;
}

/* config_key.set */
static int add_address(void *target,
                       const char *suffix,
                       const char *value,
                       struct errmsg *msg)
{
    struct addresses *addresses = target;

    (void)suffix;
    return config_parse_addresses(value, &addresses->list, &addresses->n, msg);
}

static int read_addresses(struct addresses *addresses, struct errmsg *msg)
{
    static const struct config_key key = { "node ", "address", add_address };
    static const struct config_format format = { .keys = &key,
                                                 .n_keys = 1,
                                                 .ignores_unknown = true };
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_path(config_dir(), "cluster.conf", path, msg);

    if (rc == 0) {
        rc = config_read_format(path, &format, addresses, msg);
    }
    if (rc == -ENOENT || (rc == 0 && addresses->n == 0)) {
        errmsg_set(msg, "no cluster specified: give --cluster HOST[:PORT], set "
                        "GABION_CLUSTER, or run this on a node");
        return -EINVAL;
    }
    return rc == 0 || rc == -ENOMEM ? rc : -EINVAL;
}

static bool has_seed(const struct arguments *arguments,
                     const struct addresses *addresses)
{
    for (size_t i = 0; i < arguments->n_seeds; i++) {
        for (size_t j = 0; j < addresses->n; j++) {
            if (strcasecmp(arguments->seeds[i], addresses->list[j]) == 0) {
                return true;
            }
        }
    }
    return false;
}

int local_cluster_complete(struct arguments *arguments, struct errmsg *msg)
{
    struct addresses addresses = { 0 };
    bool has_seeds = arguments->n_seeds > 0;
    int rc = read_addresses(&addresses, has_seeds ? NULL : msg);

    if (rc == 0 && arguments->identity == NULL &&
        (!has_seeds || has_seed(arguments, &addresses))) {
        arguments->local_identity = find_file("admin.pem");
        if (arguments->local_identity == NULL) {
            arguments->local_identity = find_node_identity();
        }
        arguments->identity = arguments->local_identity;
    }
    if (!has_seeds) {
        arguments->seeds = addresses.list;
        arguments->n_seeds = addresses.n;
        return rc;
    }
    for (size_t i = 0; i < addresses.n; i++) {
        free(addresses.list[i]);
    }
    free(addresses.list);
    return 0;
}

void local_cluster_find_authority(struct arguments *arguments)
{
    if (arguments->authority == NULL) {
        arguments->local_authority = find_file("authority.pem");
        arguments->authority = arguments->local_authority;
    }
}

uint32_t local_cluster_find_issuer(void)
{
    struct node_files_list list = { 0 };
    uint32_t id = 0;

    if (node_files_list(config_dir(), &list, NULL) == 0) {
        for (size_t i = 0; i < list.n && id == 0; i++) {
            id = list.confs[i].has_authority ? list.confs[i].id : 0;
        }
    }
    node_files_list_clear(&list);
    return id;
}
