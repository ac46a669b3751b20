#include "cli/local_cluster.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cli/argument_values.h"
#include "cli/node_files.h"
#include "common/clock.h"
#include "common/config/setting.h"
#include "common/local_dir.h"
#include "common/tls/authority.h"
#include "common/tls/identity.h"

/* The addresses in cluster.conf. */
struct addresses {
    char **list; /* owned, with its strings */
    size_t n;
};

static const char *config_dir(void)
{
    const char *dir = getenv("GABION_CONFIG_DIR"); /* NOLINT: one thread */

    return dir != nullptr && *dir != '\0' ? dir : NODE_FILES_DIR;
}

/* The running server that stands in for the directory, or NULL. access(2) could
 * succeed on a dead disk. */
static const struct local_server *find_server(struct arena *arena)
{
    struct local_server_query query = { .is_running = true };
    const char *dir = config_dir();
    const char *name = strrchr(dir, '/');
    FILE *conf = fopen(arena_printf(arena, "%s/cluster.conf", dir), "re");

    if (conf != nullptr) {
        bool is_readable = fgetc(conf) != EOF;

        (void)fclose(conf);
        if (is_readable) {
            return nullptr;
        }
    }
    if (name != nullptr && strcmp(name, "/config") == 0) {
        query.path = arena_copy(arena, dir, (size_t)(name - dir));
    } else if (strcmp(dir, NODE_FILES_DIR) != 0) {
        return nullptr;
    }
    return local_server_find(query, arena);
}

const char *local_cluster_dir(struct arena *arena)
{
    const struct local_server *server = find_server(arena);

    return server != nullptr ? server->dir : config_dir();
}

const struct local_server *local_cluster_find_server(const char *dir,
                                                     struct arena *arena)
{
    const struct local_server *server = nullptr;
    struct cluster_map *conf = nullptr;

    if (cluster_map_load(
            arena_printf(arena, "%s/cluster.conf",
                         dir != nullptr ? dir : local_cluster_dir(arena)),
            &conf, &(struct errmsg){ "" }) == 0) {
        server =
            local_server_find((struct local_server_query){ .cluster = conf->id,
                                                           .is_running = true },
                              arena);
    }
    cluster_map_unref(conf);
    return server;
}

/* The path of a readable file in the directory, or NULL. */
static char *find_file(struct arena *arena, const char *name)
{
    char *path = arena_printf(arena, "%s/%s", local_cluster_dir(arena), name);

    return access(path, R_OK) == 0 ? path : nullptr;
}

/* The readable file that was written last. Valid identities come first. */
struct newest {
    char *path; /* owned; NULL: none yet */
    time_t time;
};

static bool is_valid(const char *path)
{
    struct identity *identity = nullptr;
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

    if (node_files_list(config_dir(), &list, nullptr) == 0) {
        for (size_t i = 0; i < list.n; i++) {
            offer(newest, list.confs[i].data, "identity.pem");
        }
    }
    node_files_list_clear(&list);
}

/* Like find_file(), for the node identity that was issued or renewed last: an
 * older one may belong to a node that has been removed. Data disks may hang, so
 * they are searched only if a renewal is due. */
static char *find_node_identity(struct arena *arena)
{
    LOCAL_DIR(dir, AT_FDCWD, config_dir());
    struct newest newest = { 0 };

    while (local_dir_next(&dir)) {
        if (fnmatch("node-*.pem", dir.name, 0) == 0) {
            offer(&newest, config_dir(), dir.name);
        }
    }
    if (newest.path != nullptr &&
        clock_real_s() - newest.time > AUTHORITY_RENEWABLE_VALID_S / 2) {
        offer_renewed(&newest);
    }
    arena_defer(arena, free, newest.path);
    return newest.path;
}

static int add_address(const struct setting_input *input)
{
    struct addresses *addresses = input->target;

    return config_parse_addresses(input->text, &addresses->list, &addresses->n,
                                  input->msg);
}

static int read_addresses(const char *dir,
                          struct addresses *addresses,
                          struct errmsg *msg)
{
    static const struct setting rows[] = {
        SETTING_OTHER("address", add_address, "HOST[:PORT]", nullptr, nullptr),
    };
    static const struct setting_table table =
        SETTING_TABLE("node ", SETTING_STYLE_KEY, rows);
    static const struct config_format format = { .tables = { &table },
                                                 .ignores_unknown = true };
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_path(dir, "cluster.conf", path, msg);

    if (rc == 0) {
        rc = config_read(path, &format, addresses, msg);
    }
    if (rc == -ENOENT || (rc == 0 && addresses->n == 0)) {
        errmsg_set(msg, "no cluster specified: give --cluster HOST[:PORT], set "
                        "GABION_CLUSTER, or run this on a node");
        return -EINVAL;
    }
    return rc == 0 || rc == -ENOMEM ? rc : -EINVAL;
}

static bool has_seed(const struct tree_call *call,
                     const struct addresses *addresses)
{
    for (size_t i = 0; i < call->n_seeds; i++) {
        for (size_t j = 0; j < addresses->n; j++) {
            if (strcasecmp(call->seeds[i], addresses->list[j]) == 0) {
                return true;
            }
        }
    }
    return false;
}

int local_cluster_complete(struct tree_call *call, struct errmsg *msg)
{
    struct addresses addresses = { 0 };
    bool has_seeds = call->n_seeds > 0;
    int rc = read_addresses(local_cluster_dir(&call->arena), &addresses,
                            has_seeds ? nullptr : msg);

    if (rc == 0 && call->identity == nullptr &&
        (!has_seeds || has_seed(call, &addresses))) {
        call->identity = find_file(&call->arena, "admin.pem");
        if (call->identity == nullptr) {
            call->identity = find_node_identity(&call->arena);
        }
    }
    if (!has_seeds) {
        call->seeds = addresses.list;
        call->n_seeds = addresses.n;
        return rc;
    }
    for (size_t i = 0; i < addresses.n; i++) {
        free(addresses.list[i]);
    }
    free(addresses.list);
    return 0;
}

int local_cluster_read_environment(struct tree_call *call, struct errmsg *msg)
{
    const char *cluster = getenv("GABION_CLUSTER");   /* NOLINT: one thread */
    const char *identity = getenv("GABION_IDENTITY"); /* NOLINT: one thread */
    int rc = 0;

    if (call->identity == nullptr && identity != nullptr && *identity != '\0') {
        call->identity = identity;
    }
    if (call->n_seeds == 0 && cluster != nullptr && *cluster != '\0') {
        rc = argument_add_seeds(call, "GABION_CLUSTER", cluster, msg);
    }
    return rc;
}

bool local_cluster_is_chosen(void)
{
    return strcmp(config_dir(), NODE_FILES_DIR) != 0;
}

bool local_cluster_exists(uint64_t *ret_id)
{
    struct arena arena = { 0 };
    struct cluster_map *conf = nullptr;
    const char *path =
        arena_printf(&arena, "%s/cluster.conf", local_cluster_dir(&arena));
    bool exists = access(path, R_OK) == 0;

    *ret_id =
        exists && cluster_map_load(path, &conf, &(struct errmsg){ "" }) == 0
            ? conf->id
            : 0;
    cluster_map_unref(conf);
    arena_close(&arena);
    return exists;
}

void local_cluster_find_authority(struct tree_call *call)
{
    call->authority = tree_call_option(call, "authority");
    if (call->authority == nullptr) {
        call->authority = find_file(&call->arena, "authority.pem");
    }
}

int local_cluster_require_authority(struct tree_call *call, struct errmsg *msg)
{
    local_cluster_find_authority(call);
    if (call->authority == nullptr) {
        return argument_refuse(
            "missing --authority FILE: give the cluster's authority.pem", msg);
    }
    return 0;
}

uint32_t local_cluster_find_issuer(void)
{
    struct node_files_list list = { 0 };
    struct arena arena = { 0 };
    const struct local_server *server =
        local_cluster_find_server(nullptr, &arena);
    uint32_t id = server != nullptr ? server->issuer : 0;

    arena_close(&arena);
    if (id == 0 && node_files_list(config_dir(), &list, nullptr) == 0) {
        for (size_t i = 0; i < list.n && id == 0; i++) {
            id = list.confs[i].has_authority ? list.confs[i].id : 0;
        }
    }
    node_files_list_clear(&list);
    return id;
}
