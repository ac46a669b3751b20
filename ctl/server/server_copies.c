#include "ctl/server/server_copies.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "common/crypto/key_file.h"
#include "common/tls/authority.h"
#include "common/tls/identity.h"

struct cluster_file {
    const char *name;
    int (*check)(const char *path, struct errmsg *msg); /* 0: it is intact */
};

static int check_conf(const char *path, struct errmsg *msg)
{
    struct cluster_map *conf = NULL;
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
    struct authority *authority = NULL;
    int rc = authority_load(path, &authority, msg);

    authority_free(authority);
    return rc;
}

static int check_identity(const char *path, struct errmsg *msg)
{
    struct identity *identity = NULL;
    int rc = identity_load(path, &identity, msg);

    identity_unref(identity);
    return rc;
}

/* The intact copy that was written last, or NULL. */
static const char *find_newest(struct server_disks *disks,
                               const struct cluster_file *file)
{
    const char *newest = NULL;
    time_t time = 0;

    for (size_t i = 0; i < disks->n; i++) {
        const char *path = arena_printf(&disks->arena, "%s/%s",
                                        disks->list[i].config, file->name);
        struct stat status;

        if (stat(path, &status) == 0 &&
            (newest == NULL || status.st_mtime > time) &&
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
    if (source == NULL) {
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
    static const struct cluster_file files[] = {
        { "cluster.conf", check_conf },
        { NODE_FILES_KEYS, check_keys },
        { "authority.pem", check_authority },
        { "admin.pem", check_identity },
    };
    int rc = 0;

    for (size_t i = 0; i < sizeof files / sizeof *files && rc == 0; i++) {
        rc = restore(disks, config, &files[i], msg);
    }
    return rc;
}

const char *server_copies_dir(struct server_disks *disks)
{
    for (size_t i = 0; i < disks->n; i++) {
        const struct server_disk *disk = &disks->list[i];
        const char *path =
            arena_printf(&disks->arena, "%s/admin.pem", disk->config);

        if (disk->address != NULL &&
            check_identity(path, &(struct errmsg){ "" }) == 0) {
            return disk->config;
        }
    }
    return disks->list[disks->n - 1].config;
}
