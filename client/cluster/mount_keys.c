#include "client/cluster/mount_keys.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>

#include "cluster/calls/key_client.h"
#include "cluster/map/cluster_keys.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"

#include "client/ledger/handover_marks.h"

/* Timeout for fetching a key from the nodes. */
constexpr int FIND_MS = 3000;

/* A key that the nodes lack is not requested again for this long. */
constexpr int REFUSED_MS = 5000;

constexpr int LOG_PERIOD_MS = 10000;

struct mount_keys {
    struct mount_keys_config config CACHED; /* without the map */
    struct key_ring *ring CACHED;           /* owned */
    struct log_limit failures;
    pthread_mutex_t lock;            /* guards what follows */
    struct cluster_map *map CACHED;  /* counted: the newest */
    struct key_query refused CACHED; /* lately, until its deadline */
};

/* A reference to the newest map; NULL if the key was recently refused. */
static struct cluster_map *begin(struct mount_keys *keys,
                                 const struct key_query *query)
{
    const struct key_query *refused = &keys->refused;

    LOCK_GUARD(&keys->lock);
    if (refused->realm != query->realm || refused->number != query->number ||
        refused->deadline_ms <= clock_mono_ms()) {
        return cluster_map_ref(keys->map);
    }
    return nullptr;
}

static void note_refusal(struct mount_keys *keys, const struct key_query *query)
{
    LOCK_GUARD(&keys->lock);
    keys->refused = *query;
    keys->refused.deadline_ms = clock_mono_ms() + REFUSED_MS;
}

/* key_source.find */
static int find(void *context,
                uint32_t realm,
                uint32_t version,
                struct cipher_key *ret_key)
{
    struct mount_keys *keys = context;
    int64_t end_ms = clock_mono_ms() + keys->config.patience_ms;
    struct key_query query = { .realm = realm, .number = version };
    struct cluster_map *map = begin(keys, &query);
    struct errmsg msg = { "" };
    uint64_t n_more;
    int rc;

    if (map == nullptr) {
        return -ENOKEY;
    }
    do {
        query.deadline_ms = clock_mono_ms() + FIND_MS;
        rc = key_client_get(keys->config.rpc, map, &query, ret_key, &msg);
    } while ((rc == -ETIMEDOUT || rc == -EHOSTUNREACH) &&
             clock_mono_ms() < end_ms);
    cluster_map_unref(map);
    if (rc == -ENOKEY) {
        note_refusal(keys, &query);
    }
    if (rc != 0 && log_limit_allow(&keys->failures, LOG_PERIOD_MS, &n_more)) {
        log_error("cannot get an encryption key, files that need it are "
                  "inaccessible key=%" PRIu32 " error=\"%s\"",
                  key_version_number(version), msg.text);
    }
    return rc;
}

/* key_source.find_newest */
static void find_newest(void *context)
{
    const struct mount_keys *keys = context;

    keys->config.find_newest(keys->config.context);
}

int mount_keys_new(const struct mount_keys_config *config,
                   struct mount_keys **ret_keys)
{
    struct mount_keys *keys = calloc(1, sizeof *keys);
    const struct key_source source = { .find = find,
                                       .find_newest = find_newest,
                                       .context = keys };
    int rc;

    if (keys == nullptr) {
        return -ENOMEM;
    }
    rc = key_ring_new(&source, &keys->ring);
    if (rc != 0) {
        free(keys);
        return rc;
    }
    keys->config = *config;
    keys->map = cluster_map_ref(config->map);
    (void)pthread_mutex_init(&keys->lock, nullptr);
    cluster_keys_select(config->map, keys->ring);
    *ret_keys = keys;
    return 0;
}

void mount_keys_free(struct mount_keys *keys)
{
    if (keys != nullptr) {
        key_ring_free(keys->ring);
        cluster_map_unref(keys->map);
        (void)pthread_mutex_destroy(&keys->lock);
        free(keys);
    }
}

void mount_keys_set_map(struct mount_keys *keys, struct cluster_map *map)
{
    struct cluster_map *old;

    (void)pthread_mutex_lock(&keys->lock);
    old = keys->map;
    keys->map = cluster_map_ref(map);
    (void)pthread_mutex_unlock(&keys->lock);
    cluster_map_unref(old);
    cluster_keys_select(map, keys->ring);
}

struct key_ring *mount_keys_ring(struct mount_keys *keys)
{
    return keys->ring;
}
