/* Message digests, HMAC (RFC 2104), and the comparison of secret values.
 *
 * All functions are thread-safe, but one `struct digest` is used by one thread
 * at a time. The only error is -ENOMEM. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

constexpr unsigned DIGEST_MD5_SIZE = 16;
constexpr unsigned DIGEST_SHA1_SIZE = 20;
constexpr unsigned DIGEST_SHA256_SIZE = 32;
constexpr unsigned DIGEST_SHA512_SIZE = 64;

enum digest_kind {
    DIGEST_MD5,
    DIGEST_SHA1,
    DIGEST_SHA256,
    DIGEST_SHA512, /* not for digest_hmac() */
};

/* A digest that is computed piece by piece. */
struct digest;

/* The caller releases `*ret_digest` with digest_free(). */
MUST_CHECK int digest_new(enum digest_kind kind, struct digest **ret_digest);

/* NULL is allowed. */
void digest_free(struct digest *digest);

/* Add bytes to the message. A failure is reported by digest_finish(). */
void digest_update(struct digest *digest, const void *data, size_t size);

/* Store the digest of the message, and begin an empty message. `ret_value` has
 * room for a digest of this kind. */
MUST_CHECK int digest_finish(struct digest *digest, uint8_t *ret_value);

/* Compute the digest of a whole message. */
MUST_CHECK int digest_compute(enum digest_kind kind,
                              const void *data,
                              size_t size,
                              uint8_t *ret_value);

/* Compute the HMAC of a whole message. `ret_value` may overlap `key`. */
MUST_CHECK int digest_hmac(enum digest_kind kind,
                           const void *key,
                           size_t key_size,
                           const void *data,
                           size_t size,
                           uint8_t *ret_value);

/* Compare two values in a time that does not depend on their bytes. */
bool digest_is_equal(const void *a, const void *b, size_t size);
