#include "storaged/state/data_keys.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/map/cluster_keys.h"
#include "common/clock.h"
#include "common/crypto/key_file.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"

constexpr int LOG_PERIOD_MS = 60000;

/* How long the node's own jobs wait for the map that lists a new key. */
constexpr int MAP_WAIT_MS = 5000;

struct data_keys {
    uint64_t cluster;        /* id */
    uint32_t node;           /* this one */
    char *path;              /* owned, or NULL */
    bool is_sealing;         /* see data_keys_begin_sealing() */
    struct key_ring *ring;   /* owned */
    pthread_mutex_t lock;    /* guards what follows */
    pthread_cond_t grown;    /* the map has gained a key */
    struct cluster_map *map; /* counted: the newest */
    int64_t wait_until_ms;   /* for the next key; 0: no job has waited yet */
};

static int read_file(const struct data_keys *keys,
                     struct key_file *ret_file,
                     struct errmsg *msg)
{
    struct errmsg why = { "" };

    if (keys->path == nullptr) {
        errmsg_set(msg,
                   "node %" PRIu32
                   " has no keys: set keys = FILE in its storaged.conf",
                   keys->node);
        return -ENOKEY;
    }
    if (key_file_read(keys->path, ret_file, &why) != 0) {
        errmsg_set(msg, "node %" PRIu32 ": %s", keys->node, why.text);
        return -ENOKEY;
    }
    return 0;
}

/* Verify a key of the file against the cluster's check value. */
static int check_key(const struct data_keys *keys,
                     const struct key_file *file,
                     uint32_t number,
                     uint64_t expected,
                     struct errmsg *msg)
{
    uint64_t check;
    int rc;

    if (number > KEY_NUMBER_MAX || !file->is_present[number]) {
        errmsg_set(msg, "node %" PRIu32 ": key %" PRIu32 " is not in %s",
                   keys->node, number, keys->path);
        return -ENOKEY;
    }
    rc = cipher_key_check_value(&file->keys[number], &check);
    if (rc == 0 && check != expected) {
        errmsg_set(msg,
                   "node %" PRIu32 ": key %" PRIu32
                   " in %s is not the one that the data is encrypted with: "
                   "copy the key file from another node",
                   keys->node, number, keys->path);
        return -ENOKEY;
    }
    return rc;
}

/* Return the key's check value; 0: the map does not list the key. */
static uint64_t listed_check(const struct cluster_map *map, uint32_t number)
{
    for (size_t i = 0; i < map->n_keys; i++) {
        if (map->keys[i].number == number) {
            return map->keys[i].check;
        }
    }
    return 0;
}

static uint64_t expected_check(struct data_keys *keys, uint32_t number)
{
    LOCK_GUARD(&keys->lock);
    return listed_check(keys->map, number);
}

int data_keys_find(struct data_keys *keys,
                   uint32_t realm,
                   uint32_t version,
                   struct cipher_key *ret_key,
                   struct errmsg *msg)
{
    uint32_t number = key_version_number(version);
    uint64_t expected = expected_check(keys, number);
    struct key_file file;
    int rc;

    if (expected == 0) {
        errmsg_set(msg,
                   "node %" PRIu32 " does not have key %" PRIu32
                   " in its cluster map yet",
                   keys->node, number);
        return -EAGAIN;
    }
    rc = read_file(keys, &file, msg);
    if (rc != 0) {
        return rc;
    }
    rc = check_key(keys, &file, number, expected, msg);
    if (rc == 0) {
        rc = cipher_realm_key(&file.keys[number], keys->cluster, realm,
                              key_version_generation(version), ret_key);
    }
    key_file_clear(&file);
    return rc;
}

/* Errors: -EKEYREJECTED */
static int check_unexposed(const struct data_keys *keys, struct errmsg *msg)
{
    char marker[PATH_MAX];

    if (keys->path == nullptr) {
        return 0;
    }
    (void)snprintf(marker, sizeof marker, "%s" KEY_FILE_EXPOSED, keys->path);
    if (access(marker, F_OK) != 0) {
        return 0;
    }
    errmsg_set(msg, "the server's disks have its keys, so encryption would "
                    "protect nothing: save what 'gabion keys show' prints, "
                    "and run 'gabion keys confirm'");
    return -EKEYREJECTED;
}

int data_keys_confirm(const struct data_keys *keys,
                      uint32_t number,
                      uint64_t check,
                      struct errmsg *msg)
{
    struct key_file file;
    int rc;

    if (number == 0) {
        return check_unexposed(keys, msg);
    }
    rc = read_file(keys, &file, msg);
    if (rc == 0) {
        rc = check_key(keys, &file, number, check, msg);
        key_file_clear(&file);
    }
    return rc;
}

void data_keys_begin_sealing(struct data_keys *keys)
{
    keys->is_sealing = true;
}

bool data_keys_are_sealing(const struct data_keys *keys)
{
    return keys->is_sealing;
}

const char *data_keys_path(const struct data_keys *keys)
{
    return keys->path;
}

void data_keys_list(const struct data_keys *keys,
                    const struct cluster_map *map,
                    protobuf_c_boolean *ret_has)
{
    struct key_file file;
    bool has_file = map->n_keys > 0 && read_file(keys, &file, nullptr) == 0;

    for (size_t i = 0; i < map->n_keys; i++) {
        ret_has[i] = has_file && check_key(keys, &file, map->keys[i].number,
                                           map->keys[i].check, nullptr) == 0;
    }
    if (has_file) {
        key_file_clear(&file);
    }
}

/* Log the map's keys that this node lacks. Without them it can neither serve
 * them to mounts nor rewrite files. */
static void log_missing(const struct data_keys *keys,
                        const struct cluster_map *map)
{
    struct errmsg msg = { "" };
    struct key_file file;
    int rc = map->n_keys > 0 ? read_file(keys, &file, &msg) : 0;

    for (size_t i = 0; i < map->n_keys; i++) {
        const struct cluster_key *key = &map->keys[i];

        if (rc != 0 ||
            check_key(keys, &file, key->number, key->check, &msg) != 0) {
            log_error("a data encryption key is missing key=%" PRIu32
                      " error=\"%s\"",
                      key->number, msg.text);
        }
    }
    key_file_clear(&file);
}

/* Check that the file's newest key can replace the one in use. Errors:
 * -EALREADY it is the one in use; -ENOKEY it is older, or the file lacks the
 * key in use */
static int check_newer(const struct data_keys *keys,
                       const struct key_file *file,
                       const Gabion__ClusterMap *map,
                       const Gabion__DataKey *used,
                       struct errmsg *msg)
{
    int rc = check_key(keys, file, used->number, used->check, msg);

    if (rc != 0 || used->number == file->newest) {
        return rc != 0 ? rc : -EALREADY;
    }
    if (cluster_keys_find(map, file->newest) != nullptr ||
        (map->n_extended_key > 0 && !key_version_is_extended(file->newest))) {
        errmsg_set(msg,
                   "node %" PRIu32 ": the last key in %s is %" PRIu32
                   ", but the cluster uses %" PRIu32
                   ", which must be the last one",
                   keys->node, keys->path, file->newest, used->number);
        return -ENOKEY;
    }
    return 0;
}

/* Add the file's newest key to the map. */
static int admit(const struct data_keys *keys,
                 const struct key_file *file,
                 Gabion__ClusterMap *map,
                 struct errmsg *msg)
{
    const Gabion__DataKey *used = cluster_keys_newest(map);
    struct cluster_key key = { .number = file->newest };
    int rc = used != nullptr ? check_newer(keys, file, map, used, msg) : 0;

    if (rc == 0) {
        rc = cipher_key_check_value(&file->keys[key.number], &key.check);
    }
    return rc == 0 ? cluster_keys_append(map, &key) : rc;
}

int data_keys_activate(struct data_keys *keys,
                       Gabion__ClusterMap *map,
                       uint32_t *ret_number,
                       struct errmsg *msg)
{
    struct key_file file;
    int rc = keys != nullptr ? read_file(keys, &file, msg) : -ENOKEY;

    if (rc != 0) {
        return rc;
    }
    rc = check_unexposed(keys, msg);
    if (rc == 0 && file.newest == 0) {
        errmsg_set(msg, "node %" PRIu32 ": there is no key in %s", keys->node,
                   keys->path);
        rc = -ENOKEY;
    } else if (rc == 0) {
        *ret_number = file.newest;
        rc = admit(keys, &file, map, msg);
    }
    key_file_clear(&file);
    return rc;
}

/* --------------------------------------------------------------- life cycle */

/* A mount can get the map with a new key before this node does, and give its
 * jobs data that needs the key. All such jobs share one deadline, so a key that
 * never comes delays them only once. `number` 0 stands for any key. */
static void await_key(struct data_keys *keys, uint32_t number)
{
    LOCK_GUARD(&keys->lock);
    while (number != 0 ? listed_check(keys->map, number) == 0
                       : keys->map->n_keys == 0) {
        if (keys->wait_until_ms == 0) {
            keys->wait_until_ms = clock_mono_ms() + MAP_WAIT_MS;
        }
        if (!clock_cond_wait(&keys->grown, &keys->lock, keys->wait_until_ms)) {
            return;
        }
    }
}

/* key_source.find_newest */
static void find_newest(void *context)
{
    await_key(context, 0);
}

/* key_source.find */
static int find(void *context,
                uint32_t realm,
                uint32_t version,
                struct cipher_key *ret_key)
{
    static struct log_limit limit;
    struct errmsg msg = { "" };
    uint64_t n_more;
    int rc;

    await_key(context, key_version_number(version));
    rc = data_keys_find(context, realm, version, ret_key, &msg);
    if (rc != 0 && log_limit_allow(&limit, LOG_PERIOD_MS, &n_more)) {
        log_error("cannot access encrypted data error=\"%s\"", msg.text);
    }
    return rc == -EAGAIN ? -ENOKEY : rc;
}

int data_keys_new(uint32_t node,
                  const char *path,
                  struct cluster_map *map,
                  struct data_keys **ret_keys)
{
    struct data_keys *keys = calloc(1, sizeof *keys);
    const struct key_source source = { .find = find,
                                       .find_newest = find_newest,
                                       .context = keys };
    int rc;

    if (keys == nullptr) {
        return -ENOMEM;
    }
    keys->cluster = map->id;
    keys->node = node;
    keys->map = cluster_map_ref(map);
    (void)pthread_mutex_init(&keys->lock, nullptr);
    clock_cond_init(&keys->grown);
    rc = key_ring_new(&source, &keys->ring);
    if (rc == 0 && path != nullptr) {
        keys->path = strdup(path);
        rc = keys->path != nullptr ? 0 : -ENOMEM;
    }
    if (rc != 0) {
        data_keys_free(keys);
        return rc;
    }
    cluster_keys_select(map, keys->ring);
    log_missing(keys, map);
    *ret_keys = keys;
    return 0;
}

void data_keys_free(struct data_keys *keys)
{
    if (keys == nullptr) {
        return;
    }
    key_ring_free(keys->ring);
    cluster_map_unref(keys->map);
    (void)pthread_cond_destroy(&keys->grown);
    (void)pthread_mutex_destroy(&keys->lock);
    free(keys->path);
    free(keys);
}

void data_keys_set_map(struct data_keys *keys, struct cluster_map *map)
{
    struct cluster_map *old;

    cluster_keys_select(map, keys->ring); /* before the waiting jobs go on */
    (void)pthread_mutex_lock(&keys->lock);
    old = keys->map;
    keys->map = cluster_map_ref(map);
    if (map->n_keys > old->n_keys) {
        keys->wait_until_ms = 0;
        (void)pthread_cond_broadcast(&keys->grown);
    }
    (void)pthread_mutex_unlock(&keys->lock);
    if (map->n_keys > old->n_keys) {
        log_missing(keys, map);
    }
    cluster_map_unref(old);
}

struct key_ring *data_keys_ring(struct data_keys *keys)
{
    return keys->ring;
}
