/* A program's cache of the keys for file data. Each key is fetched on first use
 * and then kept. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/crypto/cipher.h"
#include "common/crypto/key_version.h"
#include "common/err.h"

struct key_ring;

/* Callbacks that supply keys. Each of them may block. */
struct key_source {
    /* Fetch the key of `realm` that has this version.
     *
     * Errors: -ENOKEY the key is unavailable; -ETIMEDOUT, -EHOSTUNREACH no node
     * replies (the callback logs these three); -ENOMEM */
    int (*find)(void *context,
                uint32_t realm,
                uint32_t version,
                struct cipher_key *ret_key);

    /* Called when data must be encrypted and no key for new data is known.
     * Returns after it has set the newest key, or has failed to determine it.
     * May be NULL. */
    void (*find_newest)(void *context);
    void *context; /* borrowed, for find and find_newest */
};

/* Errors: -ENOMEM */
MUST_CHECK int key_ring_new(const struct key_source *source,
                            struct key_ring **ret_ring);
void key_ring_free(struct key_ring *ring); /* NULL is allowed */

/* Set the number of the cluster key for new data. 0 is ignored, because a
 * cluster that has a key always keeps one. */
void key_ring_set_newest(struct key_ring *ring, uint32_t number);

/* Set the generation for new data of a realm. While it is 0, as at first, the
 * function above also accepts a whole key version. */
void key_ring_set_generation(struct key_ring *ring,
                             uint32_t realm,
                             uint32_t generation);

/* Mark a new, still empty object as encrypted, in its id, and return the newest
 * key version of its realm. `ring` may be NULL. Errors: -ENOKEY there is no key
 */
MUST_CHECK int key_ring_assign(struct key_ring *ring,
                               struct object_id *id,
                               uint32_t *ret_version);

/* Get the key of an encrypted object. `ring` may be NULL.
 * Errors: those of key_source.find */
MUST_CHECK int key_ring_get(struct key_ring *ring,
                            const struct object_id *id,
                            uint32_t version,
                            struct cipher_key *ret_key);
