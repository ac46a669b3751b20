#include "storaged/node_dirs.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "common/fd_io.h"
#include "storaged/block/index_place.h"

constexpr uint64_t RESERVE_MAX = (uint64_t)1 << 30; /* of the default */

/* However small the disk, each shard's write-ahead log grows to 256 KiB, and
 * these logs may take a quarter of the reserve. */
constexpr uint64_t RESERVE_PER_SHARD = (uint64_t)1 << 20;

/* The parent is synced in any case, because an interrupted start may have
 * created the directory. */
static int make_dir(const char *data,
                    const char *name,
                    char **ret_path,
                    struct errmsg *msg)
{
    int rc;

    if (asprintf(ret_path, "%s/%s", data, name) < 0) {
        *ret_path = nullptr;
        return -ENOMEM;
    }
    rc = mkdir(*ret_path, 0755) == 0 || errno == EEXIST
             ? fd_sync_parent(*ret_path)
             : -errno;
    if (rc != 0) {
        errmsg_set(msg, "cannot create %s: %s", *ret_path, err_text(rc));
    }
    return rc;
}

static uint64_t default_reserve(uint64_t total, size_t n_shards)
{
    uint64_t for_logs = MIN(n_shards * RESERVE_PER_SHARD, total / 4);

    return MIN(MAX(total / 100, for_logs), RESERVE_MAX);
}

static int find_reserve(const struct node_config *config,
                        const char *dir,
                        uint64_t *ret_reserve,
                        struct errmsg *msg)
{
    struct statvfs space;
    uint64_t total;

    *ret_reserve = config->reserve;
    if (config->reserve != NODE_RESERVE_DEFAULT && config->reserve_ppm == 0) {
        return 0;
    }
    if (statvfs(dir, &space) != 0) {
        int rc = -errno;

        errmsg_set(msg, "%s: %s", dir, err_text(rc));
        return rc;
    }
    total = (uint64_t)space.f_blocks * space.f_frsize;
    if (config->reserve_ppm != 0) {
        *ret_reserve = (uint64_t)((double)total * config->reserve_ppm / 1e6);
    } else {
        *ret_reserve = default_reserve(total, config->map->n_shards);
    }
    return 0;
}

int node_dirs_prepare(const struct node_config *config,
                      const char *name,
                      char **ret_path,
                      uint64_t *ret_reserve,
                      struct errmsg *msg)
{
    int rc = make_dir(config->data, name, ret_path, msg);

    return rc != 0 ? rc : find_reserve(config, *ret_path, ret_reserve, msg);
}

int node_dirs_open_store(const struct node_config *config,
                         struct block_store **ret_store,
                         struct errmsg *msg)
{
    struct block_store_options options = { .dir = nullptr };
    char index[PATH_MAX];
    char *path;
    int rc = node_dirs_prepare(config, "blocks", &path, &options.reserve, msg);

    (void)snprintf(index, sizeof index, "%s/" INDEX_PLACE_APART, config->data);
    if (rc == 0) {
        options.dir = path;
        options.index = index_place_is_apart(config->data) ? index : nullptr;
        rc = block_store_open(&options, ret_store, msg);
    }
    free(path);
    return rc;
}
