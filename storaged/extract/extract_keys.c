#include "storaged/extract/extract_keys.h"

#include <errno.h>
#include <inttypes.h>

#include "storaged/meta/query/meta_read.h"

/* key_source.find */
static int find(void *context,
                uint32_t realm,
                uint32_t version,
                struct cipher_key *ret_key)
{
    const struct extract_keys *keys = context;
    uint32_t number = key_version_number(version);

    return keys->file.is_present[number]
               ? cipher_realm_key(&keys->file.keys[number], keys->cluster,
                                  realm, key_version_generation(version),
                                  ret_key)
               : -ENOKEY;
}

static int check_key(const struct key_file *file,
                     const char *path,
                     const struct cluster_key *expected,
                     struct errmsg *msg)
{
    uint64_t check;
    int rc;

    if (!file->is_present[expected->number]) {
        return 0; /* files that need it are reported later */
    }
    rc = cipher_key_check_value(&file->keys[expected->number], &check);
    if (rc == 0 && check != expected->check) {
        errmsg_set(msg, "%s: key %" PRIu32 " does not belong to this cluster",
                   path, expected->number);
        rc = -EINVAL;
    }
    return rc;
}

static int check_keys(const struct key_file *file,
                      const char *path,
                      const struct shard_copies *shards,
                      struct errmsg *msg)
{
    struct cluster_map *map = nullptr;
    int rc = 0;

    if (shards->shards[0].reader == nullptr ||
        meta_read_map(shards->shards[0].reader, &map) != 0) {
        return 0;
    }
    for (size_t i = 0; i < map->n_keys && rc == 0; i++) {
        rc = check_key(file, path, &map->keys[i], msg);
    }
    cluster_map_unref(map);
    return rc;
}

int extract_keys_open(struct extract_keys *keys,
                      const char *path,
                      const struct shard_copies *shards,
                      struct errmsg *msg)
{
    const struct key_source source = { .find = find, .context = keys };
    int rc = key_file_read(path, &keys->file, msg);

    keys->cluster = shards->cluster;
    if (rc == 0) {
        rc = check_keys(&keys->file, path, shards, msg);
    }
    return rc == 0 ? key_ring_new(&source, &keys->ring) : rc;
}

void extract_keys_close(struct extract_keys *keys)
{
    key_ring_free(keys->ring);
    keys->ring = nullptr;
    key_file_clear(&keys->file);
}
