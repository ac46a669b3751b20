#include "gateway/store/prefix_load.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/hash_table.h"
#include "common/thread/lock_guard.h"

constexpr unsigned N_SETS = 1024;
constexpr unsigned N_WAYS = 4; /* prefixes in a set */
constexpr unsigned N_PLANS = 1024;

struct prefix {
    uint64_t hash;
    uint64_t n_files;       /* at any depth */
    uint64_t n_directories; /* directly below it */
    uint32_t n_advanced;    /* of a bucket: see PREFIX_LOAD_ADVANCE */
    uint32_t weight; /* rises with its files, and falls with new neighbours */
};

struct recent_plan {
    uint64_t hash; /* of the directory's prefix */
    struct prefix_plan plan;
};

struct prefix_load {
    pthread_mutex_t lock; /* guards all below */
    struct prefix sets[N_SETS][N_WAYS];
    struct recent_plan plans[N_PLANS];
};

struct prefix_load *prefix_load_new(void)
{
    struct prefix_load *load = calloc(1, sizeof *load);

    if (load != nullptr) {
        (void)pthread_mutex_init(&load->lock, nullptr);
    }
    return load;
}

void prefix_load_free(struct prefix_load *load)
{
    if (load != nullptr) {
        (void)pthread_mutex_destroy(&load->lock);
        free(load);
    }
}

/* Find a prefix, or add it in place of the lightest one of its set. */
static struct prefix *get_locked(struct prefix_load *load,
                                 uint64_t bucket,
                                 const char *key,
                                 size_t size)
{
    uint64_t hash = hash_buffer(bucket, key, size);
    struct prefix *set = load->sets[hash % N_SETS];
    struct prefix *lightest = set;

    for (size_t i = 0; i < N_WAYS; i++) {
        if (set[i].hash == hash) {
            return &set[i];
        }
        lightest = set[i].weight < lightest->weight ? &set[i] : lightest;
    }
    for (size_t i = 0; i < N_WAYS; i++) {
        set[i].weight -= set[i].weight > 0;
    }
    *lightest = (struct prefix){ .hash = hash, .weight = N_WAYS };
    return lightest;
}

void prefix_load_add(struct prefix_load *load, uint64_t bucket, const char *key)
{
    size_t size = 0;

    LOCK_GUARD(&load->lock);
    do {
        struct prefix *prefix = get_locked(load, bucket, key, size);

        prefix->n_files++;
        prefix->weight += prefix->weight < PREFIX_LOAD_BUSY;
        size += strcspn(key + size, "/");
    } while (key[size++] == '/');
}

static enum fs_spread choose_spread(struct prefix *bucket, struct prefix parent)
{
    if (parent.n_files < PREFIX_LOAD_BUSY) {
        return bucket->n_files < PREFIX_LOAD_BUSY ? FS_SPREAD_NEVER
                                                  : FS_SPREAD_IF_LARGE;
    }
    if (parent.n_files / PREFIX_LOAD_FILES >= parent.n_directories) {
        return FS_SPREAD_ALWAYS;
    }
    if (bucket->n_advanced < PREFIX_LOAD_ADVANCE) {
        bucket->n_advanced++;
        return FS_SPREAD_ALWAYS;
    }
    return FS_SPREAD_IF_LARGE;
}

struct prefix_plan prefix_load_plan(struct prefix_load *load,
                                    uint64_t bucket,
                                    const char *key,
                                    size_t parent_size)
{
    size_t size = parent_size + strcspn(key + parent_size, "/");
    uint64_t hash = hash_buffer(bucket, key, size);
    struct recent_plan *recent = &load->plans[hash % N_PLANS];

    assert(key[size] == '/');
    LOCK_GUARD(&load->lock);
    if (recent->hash != hash) {
        struct prefix *parent = get_locked(load, bucket, key, parent_size);
        const struct prefix before = *parent;

        parent->n_directories++;
        recent->hash = hash;
        recent->plan.turn = before.hash + before.n_directories;
        recent->plan.spread =
            choose_spread(get_locked(load, bucket, key, 0), before);
    }
    return recent->plan;
}
