/* Encryption of the bytes of files: AES-256 in counter mode (NIST SP 800-38A).
 *
 * Keys are derived from each other, by HKDF-Expand (RFC 5869): the cluster's
 * gives one for each realm (proto/ino.h), and that one for each object. Ids of
 * objects are never used twice and objects do not change, so no part of a key
 * stream ever covers two different texts; and any range of an object can be
 * read by itself. Nothing here tells whether bytes are genuine: checksums find
 * what disks do to them. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"

#define CIPHER_KEY_SIZE 32u

struct cipher_key {
    uint8_t bytes[CIPHER_KEY_SIZE];
};

/* The key of a realm of the cluster with this id; 0: of what is in none. Two
 * clusters may have the same key by mistake, and ids of objects in common.
 * Errors: -ENOMEM */
MUST_CHECK int cipher_realm_key(const struct cipher_key *key,
                                uint64_t cluster,
                                uint32_t realm,
                                struct cipher_key *ret_key);

/* The key of an object of the realm. Errors: -ENOMEM */
MUST_CHECK int cipher_object_key(const struct cipher_key *realm,
                                 const struct object_id *id,
                                 struct cipher_key *ret_key);

/* A number, not 0, by which the cluster's key is recognised; it tells nothing
 * else of it. Errors: -ENOMEM */
MUST_CHECK int cipher_check(const struct cipher_key *cluster,
                            uint64_t *ret_check);

/* Encrypt or decrypt, which is the same, `length` bytes that begin at `offset`
 * of what the key is for. `to` may be `from`. At most INT_MAX - 16 bytes.
 * Errors: -ENOMEM */
MUST_CHECK int cipher_apply(const struct cipher_key *key,
                            uint64_t offset,
                            const uint8_t *from,
                            size_t length,
                            uint8_t *to);

/* Overwrite a key that is not needed any more. */
void cipher_forget(struct cipher_key *key);
