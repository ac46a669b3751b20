/* The keys by which a program encrypts and decrypts the bytes of files. It gets
 * each when it is first needed, and keeps it. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/crypto/cipher.h"
#include "common/err.h"

struct key_ring;

/* Where keys come from. Both may block. */
struct key_source {
    /* Get the key of a realm that is derived from the cluster's key `number`.
     * Errors: -ENOKEY it cannot be had; -ETIMEDOUT, -EHOSTUNREACH nobody can
     * say now; all this is logged; -ENOMEM */
    int (*find)(void *context,
                uint32_t realm,
                uint32_t number,
                struct cipher_key *ret_key);

    /* Asked when something is to be encrypted and there is no key for new data:
     * returns when the newest one has been set, or cannot be found out. May be
     * NULL. */
    void (*find_newest)(void *context);
    void *context; /* borrowed, for both */
};

/* Errors: -ENOMEM */
MUST_CHECK int key_ring_new(const struct key_source *source,
                            struct key_ring **ret_ring);
void key_ring_free(struct key_ring *ring); /* NULL is allowed */

/* The number of the cluster's key for new data. 0 is passed over: once there is
 * one there always is. */
void key_ring_set_newest(struct key_ring *ring, uint32_t number);

/* Have the object, of which there is nothing yet, encrypted: its id gets the
 * number of the newest key. `ring` may be NULL. Errors: -ENOKEY there is none
 */
MUST_CHECK int key_ring_choose(struct key_ring *ring, struct object_id *id);

/* The key of an object whose id has the number of one. `ring` may be NULL.
 * Errors: as of key_source.find */
MUST_CHECK int key_ring_get(struct key_ring *ring,
                            const struct object_id *id,
                            struct cipher_key *ret_key);

/* As key_ring_get(), but of the realm. */
MUST_CHECK int key_ring_get_realm(struct key_ring *ring,
                                  uint32_t realm,
                                  uint32_t number,
                                  struct cipher_key *ret_key);
