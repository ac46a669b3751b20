/* Encryption of bytes that lie in the metadata, as those of small files do.
 * They are overwritten, cut and cloned there by shards that have no key. So
 * each run of bytes begins at a random place of a random key stream, and any
 * part of it knows its own place. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/crypto/key_ring.h"
#include "common/err.h"

/* Where encrypted bytes begin in which stream. A part of them that begins n
 * bytes later is at position + n. */
struct inline_place {
    uint64_t stream;   /* number of the cluster's key, then 60 random bits; 0:
                          the bytes are not encrypted */
    uint64_t position; /* random, below INLINE_POSITION_MAX when new */
};

#define INLINE_POSITION_MAX (UINT64_C(1) << 62)

/* Whether a place that came from somewhere can be one. */
bool inline_place_is_valid(const struct inline_place *place);

/* Encrypt bytes of a file of the realm by the newest key, at a place of their
 * own. Errors: -ENOKEY; -EIO no random numbers; -ENOMEM */
MUST_CHECK int inline_encrypt(struct key_ring *ring,
                              uint32_t realm,
                              const uint8_t *from,
                              size_t length,
                              uint8_t *to,
                              struct inline_place *ret_place);

/* Decrypt, or copy what is not encrypted. `to` may be `from`. Errors: -ENOKEY;
 * -ENOMEM */
MUST_CHECK int inline_decrypt(struct key_ring *ring,
                              uint32_t realm,
                              const struct inline_place *place,
                              const uint8_t *from,
                              size_t length,
                              uint8_t *to);
