/* Encryption of file data: AES-256 in counter mode (NIST SP 800-38A).
 *
 * Keys are derived by HKDF-Expand (RFC 5869): the cluster key yields a key for
 * each realm (cluster/meta/ino.h), and a realm key yields a key for each
 * object. Object ids are never reused and objects are immutable, so no part of
 * a key stream encrypts two different plaintexts. Any range of an object can be
 * decrypted independently. The data is not authenticated; checksums detect
 * corruption by disks. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"

constexpr unsigned CIPHER_KEY_SIZE = 32;

struct cipher_key {
    uint8_t bytes[CIPHER_KEY_SIZE];
};

/* Derive the key of `realm` from the cluster key `key`. Realm 0 covers the
 * files outside all realms. The cluster id is an input because two clusters may
 * accidentally share a key, and have object ids in common. `generation`
 * separates the realms that have had the same number. Errors: -ENOMEM */
MUST_CHECK int cipher_realm_key(const struct cipher_key *key,
                                uint64_t cluster,
                                uint32_t realm,
                                uint32_t generation,
                                struct cipher_key *ret_key);

/* Derive an object's key from the key of its realm. Errors: -ENOMEM */
MUST_CHECK int cipher_object_key(const struct cipher_key *realm,
                                 const struct object_id *id,
                                 struct cipher_key *ret_key);

/* Compute a nonzero key check value, which identifies the cluster key and
 * reveals nothing else about it. Errors: -ENOMEM */
MUST_CHECK int cipher_key_check_value(const struct cipher_key *cluster,
                                      uint64_t *ret_check);

/* Encrypt or decrypt (the same operation) `length` bytes at `offset` in the key
 * stream of `key`. `to` may equal `from`. `length` is at most INT_MAX - 16.
 * Errors: -ENOMEM */
MUST_CHECK int cipher_apply(const struct cipher_key *key,
                            uint64_t offset,
                            const uint8_t *from,
                            size_t length,
                            uint8_t *to);

/* Wipe a key that is no longer needed. */
void cipher_key_wipe(struct cipher_key *key);
