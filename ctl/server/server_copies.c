#include "ctl/server/server_copies.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "common/crypto/key_file.h"
#include "common/tls/authority.h"
#include "common/tls/identity.h"
#include "ctl/server/key_store.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_programs.h"

struct cluster_file {
    const char *name;
    int (*check)(const char *path, struct errmsg *msg); /* 0: it is intact */
};

static int check_conf(const char *path, struct errmsg *msg)
{
    struct cluster_map *conf = nullptr;
    int rc = cluster_map_load(path, &conf, msg);

    cluster_map_unref(conf);
    return rc;
}

static int check_keys(const char *path, struct errmsg *msg)
{
    struct key_file keys = { 0 };
    int rc = key_file_read(path, &keys, msg);

    if (rc == 0 && keys.newest == 0) {
        errmsg_set(msg, "%s has no key", path);
        rc = -ENOKEY;
    }
    key_file_clear(&keys);
    return rc;
}

static int check_authority(const char *path, struct errmsg *msg)
{
    struct authority *authority = nullptr;
    int rc = authority_load(path, &authority, msg);

    authority_free(authority);
    return rc;
}

static int check_identity(const char *path, struct errmsg *msg)
{
    struct identity *identity = nullptr;
    int rc = identity_load(path, &identity, msg);

    identity_unref(identity);
    return rc;
}

/* The first one is no secret. */
static const struct cluster_file files[] = {
    { SERVER_CONF, check_conf },
    { NODE_FILES_KEYS, check_keys },
    { "authority.pem", check_authority },
    { "admin.pem", check_identity },
};

constexpr size_t N_FILES = sizeof files / sizeof *files;

bool server_copies_is_intact(const char *path)
{
    size_t i = 0;

    while (strcmp(files[i].name, strrchr(path, '/') + 1) != 0) {
        i++;
        assert(i < N_FILES);
    }
    return files[i].check(path, &(struct errmsg){ "" }) == 0;
}

/* The intact copy that was written last, or NULL. */
static const char *find_newest(struct server_disks *disks,
                               const struct cluster_file *file)
{
    const char *newest = nullptr;
    time_t time = 0;

    for (size_t i = 0; i < disks->n; i++) {
        const struct server_disk *disk = &disks->list[i];
        struct stat status;
        const char *path;

        if (disk->state != DISK_OPEN && disk->state != DISK_ACTIVE) {
            continue;
        }
        path = server_files_path(disks, disk->config, file->name);
        if (stat(path, &status) == 0 &&
            (newest == nullptr || status.st_mtime > time) &&
            file->check(path, &(struct errmsg){ "" }) == 0) {
            newest = path;
            time = status.st_mtime;
        }
    }
    return newest;
}

static int restore(struct server_disks *disks,
                   const char *config,
                   const struct cluster_file *file,
                   struct errmsg *msg)
{
    const char *path = arena_printf(&disks->arena, "%s/%s", config, file->name);
    const char *source;

    if (file->check(path, msg) == 0) {
        return 0;
    }
    source = find_newest(disks, file);
    if (source == nullptr) {
        return access(path, F_OK) == 0 ? 0 : -ENOENT;
    }
    if (rename(path, arena_printf(&disks->arena, "%s.damaged", path)) == 0) {
        (void)fprintf(stderr, "warning: %s: restoring it from %s\n", msg->text,
                      source);
    } else if (errno != ENOENT) {
        return -errno;
    }
    return node_files_copy(source, path, msg);
}

int server_copies_restore(struct server_disks *disks,
                          const char *config,
                          struct errmsg *msg)
{
    int rc = server_files_make_dir(config, msg);

    for (size_t i = 0; i < (disks->is_sealed ? 1 : N_FILES) && rc == 0; i++) {
        rc = restore(disks, config, &files[i], msg);
    }
    return rc;
}

const char *server_copies_dir(struct server_disks *disks)
{
    const char *dir = nullptr;

    for (size_t i = 0; i < disks->n; i++) {
        if (disks->list[i].state != DISK_ACTIVE) {
            continue;
        }
        dir = disks->list[i].config;
        if (check_identity(server_files_path(disks, dir, "admin.pem"),
                           &(struct errmsg){ "" }) == 0) {
            break;
        }
    }
    return dir;
}

/* --------------------------------------------------- the nodes' saved maps */

/* Have gabion-storaged print a cluster.conf from the maps on the `n` disks of
 * `list`. Store it at `target` or, if that is NULL, load it. */
static int read_maps(const char *step,
                     const struct server_disk *const *list,
                     size_t n,
                     const char *target,
                     struct cluster_map **ret_conf,
                     struct errmsg *msg)
{
    const char *words[HOST_DISKS_MAX + 3] = { "--server-step", step };
    int output = memfd_create(SERVER_CONF, MFD_CLOEXEC);
    struct arena arena = { 0 };
    const char *path;
    int rc;

    if (output < 0) {
        return server_files_describe(-errno, "memfd_create", msg);
    }
    for (size_t i = 0; i < n; i++) {
        words[2 + i] = arena_printf(&arena, "%s/" SERVER_NODE_PREFIX "%" PRIu32,
                                    list[i]->path, list[i]->node);
    }
    path = arena_printf(&arena, "/proc/self/fd/%d", output);
    rc = server_programs_run_tool(words, output, msg);
    if (rc == 0) {
        rc = target != nullptr ? node_files_copy(path, target, msg)
                               : cluster_map_load(path, ret_conf, msg);
    }
    (void)close(output);
    arena_close(&arena);
    return rc;
}

int server_copies_read_saved(struct server_disks *disks,
                             const char *target,
                             struct cluster_map **ret_conf,
                             struct errmsg *msg)
{
    const struct server_disk *list[HOST_DISKS_MAX];
    size_t n = 0;

    for (size_t i = 0; i < disks->n; i++) {
        if (disks->list[i].node != 0) {
            list[n++] = &disks->list[i];
        }
    }
    return read_maps("print-cluster", list, n, target, ret_conf, msg);
}

int server_copies_load_current(const struct server_disk *const *list,
                               size_t n,
                               struct cluster_map **ret_conf,
                               struct errmsg *msg)
{
    return read_maps("print-current", list, n, nullptr, ret_conf, msg);
}

int server_copies_rebuild_conf(struct server_disks *disks, struct errmsg *msg)
{
    const char *authority = nullptr;
    char *target = nullptr;

    for (size_t i = 0; i < disks->n; i++) {
        const struct server_disk *disk = &disks->list[i];
        char *path;

        if (disk->node == 0) {
            continue;
        }
        path = server_files_path(disks, disk->config, SERVER_CONF);
        authority = server_files_path(disks, disk->config, "authority.pem");
        if (!server_files_is_missing(path)) {
            return 0;
        }
        if (!server_files_is_missing(authority) ||
            !server_files_is_missing(
                server_files_path(disks, disk->config, KEY_STORE_VAULT))) {
            target = path;
        }
    }
    if (authority == nullptr) {
        return 0;
    }
    if (target == nullptr) {
        errmsg_set(msg,
                   "%s is missing: give --dir as at the last start, or restore "
                   "authority.pem, admin.pem and " NODE_FILES_KEYS " there",
                   authority);
        return -ENOKEY;
    }
    (void)fprintf(stderr, "note: rebuilding %s from the disks\n", target);
    return server_copies_read_saved(disks, target, nullptr, msg);
}
