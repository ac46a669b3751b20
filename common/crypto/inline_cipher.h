/* Encryption of inline data, which is stored in the metadata, as the data of
 * small files is.
 *
 * Shards overwrite, truncate and clone inline data without having the key. Each
 * run of bytes therefore starts at a random position in a random key stream,
 * and every fragment records its own position. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/crypto/key_ring.h"
#include "common/err.h"

/* The key stream and position at which encrypted bytes begin. A fragment that
 * begins n bytes later is at position + n. */
struct inline_position {
    /* The key version and 60 random bits; or 7, an extended version and 38
     * random bits. 0: the bytes are not encrypted. */
    uint64_t stream;
    uint64_t position; /* random, below INLINE_POSITION_MAX when new */
};

constexpr uint64_t INLINE_POSITION_MAX = UINT64_C(1) << 62;

/* 0 if the stream is 0 or invalid. */
uint32_t inline_key_version(uint64_t stream);

/* Validate a stream and position from an untrusted source. */
bool inline_position_is_valid(const struct inline_position *place);

/* Encrypt data of a file in `realm` with the newest key, at a fresh stream and
 * position. Errors: -ENOKEY; -ENOMEM */
MUST_CHECK int inline_encrypt(struct key_ring *ring,
                              uint32_t realm,
                              const uint8_t *from,
                              size_t length,
                              uint8_t *to,
                              struct inline_position *ret_place);

/* Decrypt, or copy what is not encrypted. `to` may be `from`. Errors: -ENOKEY;
 * -ENOMEM */
MUST_CHECK int inline_decrypt(struct key_ring *ring,
                              uint32_t realm,
                              const struct inline_position *place,
                              const uint8_t *from,
                              size_t length,
                              uint8_t *to);
