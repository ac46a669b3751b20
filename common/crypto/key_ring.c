#include "common/crypto/key_ring.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/thread/lock_guard.h"

struct entry {
    struct entry *next; /* owned */
    uint32_t realm;
    uint32_t version;
    struct cipher_key key;
};

struct key_ring {
    struct key_source source;
    _Atomic uint16_t generations[OBJECT_REALMS_MAX];
    uint32_t newest;       /* atomic */
    pthread_mutex_t lock;  /* guards entries */
    struct entry *entries; /* owned: most programs need one or two */
};

int key_ring_new(const struct key_source *source, struct key_ring **ret_ring)
{
    struct key_ring *ring = calloc(1, sizeof *ring);

    if (ring == nullptr) {
        return -ENOMEM;
    }
    ring->source = *source;
    (void)pthread_mutex_init(&ring->lock, nullptr);
    *ret_ring = ring;
    return 0;
}

void key_ring_free(struct key_ring *ring)
{
    if (ring == nullptr) {
        return;
    }
    while (ring->entries != nullptr) {
        struct entry *entry = ring->entries;

        ring->entries = entry->next;
        cipher_key_wipe(&entry->key);
        free(entry);
    }
    (void)pthread_mutex_destroy(&ring->lock);
    free(ring);
}

void key_ring_set_newest(struct key_ring *ring, uint32_t number)
{
    if (number != 0) {
        __atomic_store_n(&ring->newest, number, __ATOMIC_RELAXED);
    }
}

static void drop_realm(struct key_ring *ring, uint32_t realm)
{
    LOCK_GUARD(&ring->lock);
    for (struct entry **link = &ring->entries; *link != nullptr;) {
        struct entry *entry = *link;

        if (entry->realm == realm) {
            *link = entry->next;
            cipher_key_wipe(&entry->key);
            free(entry);
        } else {
            link = &entry->next;
        }
    }
}

void key_ring_set_generation(struct key_ring *ring,
                             uint32_t realm,
                             uint32_t generation)
{
    assert(realm < OBJECT_REALMS_MAX && generation <= KEY_GENERATION_MAX);
    if (atomic_exchange(&ring->generations[realm], (uint16_t)generation) !=
        generation) {
        drop_realm(ring, realm);
    }
}

static uint32_t get_newest(struct key_ring *ring)
{
    uint32_t newest = __atomic_load_n(&ring->newest, __ATOMIC_RELAXED);

    if (newest == 0 && ring->source.find_newest != nullptr) {
        ring->source.find_newest(ring->source.context);
        newest = __atomic_load_n(&ring->newest, __ATOMIC_RELAXED);
    }
    return newest;
}

int key_ring_assign(struct key_ring *ring,
                    struct object_id *id,
                    uint32_t *ret_version)
{
    uint32_t newest = ring != nullptr ? get_newest(ring) : 0;

    if (newest == 0) {
        return -ENOKEY;
    }
    *ret_version = (uint32_t)ring->generations[object_id_realm(id)]
                       << KEY_NUMBER_BITS |
                   newest;
    object_id_set_key(id, key_version_in_id(*ret_version));
    return 0;
}

static bool look_up(struct key_ring *ring,
                    uint32_t realm,
                    uint32_t version,
                    struct cipher_key *ret_key)
{
    const struct entry *entry;

    (void)pthread_mutex_lock(&ring->lock);
    entry = ring->entries;
    while (entry != nullptr &&
           (entry->realm != realm || entry->version != version)) {
        entry = entry->next;
    }
    if (entry != nullptr) {
        *ret_key = entry->key;
    }
    (void)pthread_mutex_unlock(&ring->lock);
    return entry != nullptr;
}

/* Two threads may add the same key, which is harmless. */
static int add(struct key_ring *ring,
               uint32_t realm,
               uint32_t version,
               const struct cipher_key *key)
{
    struct entry *entry = malloc(sizeof *entry);

    if (entry == nullptr) {
        return -ENOMEM;
    }
    *entry = (struct entry){ .realm = realm, .version = version, .key = *key };
    LOCK_GUARD(&ring->lock);
    entry->next = ring->entries;
    ring->entries = entry;
    return 0;
}

static int get_realm_key(struct key_ring *ring,
                         uint32_t realm,
                         uint32_t version,
                         struct cipher_key *ret_key)
{
    int rc;

    if (ring == nullptr) {
        return -ENOKEY;
    }
    if (look_up(ring, realm, version, ret_key)) {
        return 0;
    }
    rc = ring->source.find(ring->source.context, realm, version, ret_key);
    return rc == 0 ? add(ring, realm, version, ret_key) : rc;
}

int key_ring_get(struct key_ring *ring,
                 const struct object_id *id,
                 uint32_t version,
                 struct cipher_key *ret_key)
{
    struct cipher_key realm;
    int rc = get_realm_key(ring, object_id_realm(id), version, &realm);

    if (rc == 0) {
        rc = cipher_object_key(&realm, id, ret_key);
        cipher_key_wipe(&realm);
    }
    return rc;
}
