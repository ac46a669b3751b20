#include "ctl/server/server_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "common/config.h"
#include "common/fd_io.h"
#include "common/local_dir.h"
#include "ctl/cluster/create.h"
#include "ctl/host/host_control.h"

/* What a disk gets before its node. */
#define PREPARATIONS                                          \
    "@(" SERVER_CONFIG "|@(" SERVER_SERIAL "|" SERVER_HISTORY \
    ")?(.tmp)|" HOST_INCOMING ")"

char *server_files_path(struct server_disks *disks,
                        const char *dir,
                        const char *name)
{
    return arena_printf(&disks->arena, "%s/%s", dir, name);
}

char *server_files_data(struct server_disks *disks,
                        const struct server_disk *disk)
{
    return disks->has_units ? arena_strdup(&disks->arena, disk->path)
                            : arena_printf(&disks->arena,
                                           "%s/" SERVER_NODE_PREFIX "%" PRIu32,
                                           disk->path, disk->node);
}

const char *server_files_copy(struct server_disks *disks,
                              const struct server_disk *disk)
{
    return disks->has_units
               ? disk->path
               : server_files_path(disks, disk->path, HOST_INCOMING);
}

void server_files_disown(struct server_disks *disks,
                         const struct server_disk *old)
{
    const char *from = disks->has_units
                           ? server_files_path(disks, old->path, "superblock")
                           : server_files_data(disks, old);
    const char *to = server_files_path(disks, old->path,
                                       disks->has_units ? "superblock.replaced"
                                                        : SERVER_REPLACED);

    if (rename(from, to) != 0 || fd_sync_parent(to) != 0) {
        (void)fprintf(stderr,
                      "warning: %s still has its node, which must not start "
                      "there again: take it off any list of disks\n",
                      old->path);
    }
}

const char *server_files_config(struct server_disks *disks,
                                const struct server_disk *disk)
{
    return disks->config != nullptr
               ? disks->config
               : server_files_path(disks, disk->path, SERVER_CONFIG);
}

char *server_files_node_conf(struct arena *arena,
                             const struct server_disk *disk)
{
    return arena_printf(arena, "%s/storaged-%" PRIu32 ".conf", disk->config,
                        disk->node);
}

bool server_files_is_missing(const char *path)
{
    return access(path, F_OK) != 0 && errno == ENOENT;
}

bool server_files_is_on_root(const char *path)
{
    struct stat root;
    struct stat own;

    return stat("/", &root) == 0 && stat(path, &own) == 0 &&
           root.st_dev == own.st_dev;
}

bool server_files_needs_creation(const char *path)
{
    struct stat status;

    if (stat(path, &status) == 0 && status.st_size == 0) {
        (void)unlink(path);
    }
    return server_files_is_missing(path);
}

int server_files_describe(int rc, const char *path, struct errmsg *msg)
{
    if (rc != 0) {
        errmsg_set(msg, "%s: %s", path, err_text(rc));
    }
    return rc;
}

int server_files_make_dir(const char *path, struct errmsg *msg)
{
    if (!server_files_is_missing(path)) {
        return 0;
    }
    return server_files_describe(
        mkdir(path, 0700) == 0 ? fd_sync_parent(path) : -errno, path, msg);
}

int server_files_remove(const char *path, struct errmsg *msg)
{
    if (server_files_is_missing(path)) {
        return 0;
    }
    return server_files_describe(
        unlink(path) == 0 ? fd_sync_parent(path) : -errno, path, msg);
}

int server_files_sync(const char *path, struct errmsg *msg)
{
    return server_files_describe(fd_sync_path(path), path, msg);
}

int server_files_sync_name(const char *path, struct errmsg *msg)
{
    return server_files_describe(fd_sync_parent(path), path, msg);
}

int server_files_put_link(const char *target,
                          const char *path,
                          struct errmsg *msg)
{
    char draft[PATH_MAX + 16];

    (void)snprintf(draft, sizeof draft, "%s.%d", path, getpid());
    (void)unlink(draft);
    return server_files_describe(
        symlink(target, draft) == 0 && rename(draft, path) == 0 ? 0 : -errno,
        path, msg);
}

int server_files_issue(struct server_disks *disks,
                       const char *config,
                       struct role role,
                       const char *path,
                       struct errmsg *msg)
{
    return server_files_needs_creation(path)
               ? create_identity(
                     server_files_path(disks, config, "authority.pem"), &role,
                     path, msg)
               : 0;
}

int server_files_read_node(const char *path,
                           uint32_t *ret_node,
                           struct errmsg *msg)
{
    LOCAL_NAMES(names, path, SERVER_NODE_PREFIX "*", alphasort);
    int rc = server_files_describe(names.rc, path, msg);

    *ret_node = 0;
    for (size_t i = 0; i < names.n; i++) {
        uint64_t id;

        if (config_parse_uint(names.entries[i]->d_name +
                                  strlen(SERVER_NODE_PREFIX),
                              1, UINT16_MAX, &id) == 0) {
            if (*ret_node != 0) {
                errmsg_set(msg, "%s has the directories of several nodes",
                           path);
                rc = -EEXIST;
            }
            *ret_node = (uint32_t)id;
        }
    }
    return rc == 0 && *ret_node == 0
               ? host_disks_check_only(path, PREPARATIONS, msg)
               : rc;
}

/* After an error, the kernel makes a filesystem read-only, or lets no file be
 * opened. A new node has no superblock yet, and a damaged one is repaired. */
int server_files_check_data(const char *path, uint32_t node, struct errmsg *msg)
{
    struct arena arena = { 0 };
    const char *data =
        arena_printf(&arena, "%s/" SERVER_NODE_PREFIX "%" PRIu32, path, node);
    int fd =
        open(arena_printf(&arena, "%s/superblock", data), O_RDONLY | O_CLOEXEC);
    int rc = fd < 0 && errno == EIO ? -EIO : 0;

    if (fd >= 0) {
        (void)close(fd);
    }
    if (rc == 0 && faccessat(AT_FDCWD, data, W_OK, AT_EACCESS) != 0) {
        rc = -errno;
    }
    rc = server_files_describe(rc, data, msg);
    arena_close(&arena);
    return rc;
}

int server_files_write_conf(struct server_disks *disks,
                            const struct server_disk *disk,
                            const char *address,
                            struct errmsg *msg)
{
    const char *dir = disk->config;
    const struct role role = { .kind = ROLE_NODE, .id = disk->node };
    const struct node_files_conf conf = { .id = disk->node,
                                          .data =
                                              server_files_data(disks, disk) };
    const char *listen = arena_printf(&disks->arena, "%s:%u",
                                      address[0] == '[' ? "[::]" : "0.0.0.0",
                                      rpc_address_port(address));
    char identity[NODE_FILES_PATH_SIZE] = "";
    const char *const keys[][2] = {
        { "data", conf.data },
        { "cluster", server_files_path(disks, dir, SERVER_CONF) },
        { "identity", identity },
        { "keys", server_files_path(disks, dir, NODE_FILES_KEYS) },
        { "listen", rpc_address_is_loopback(address) ? nullptr : listen },
    };
    int rc = node_files_identity(dir, disk->node, identity, msg);

    if (rc == 0) {
        rc = server_files_issue(disks, dir, role, identity, msg);
    }
    if (rc == 0) {
        rc = node_files_put_conf(dir, &conf, msg);
    }
    for (size_t i = 0; i < sizeof keys / sizeof *keys && rc == 0; i++) {
        rc = node_files_set(dir, disk->node, keys[i][0], keys[i][1], msg);
    }
    if (rc == 0 && disks->metadata != nullptr) {
        rc = node_files_set(dir, disk->node, "metadata", disks->metadata, msg);
    }
    return rc;
}
