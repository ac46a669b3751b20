/* The MD5s of files that this gateway has computed, or has begun to compute.
 * The size is fixed, so a new entry may displace another. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/crypto/digest.h"

#include "client/annotation/record.h"

/* The MD5 of the first `offset` bytes of a file. */
struct md5_progress {
    struct record_bytes file;
    uint64_t offset;
    struct digest *digest; /* owned; NULL: not begun, or `md5` is final */
    uint8_t md5[DIGEST_MD5_SIZE];
};

struct md5_cache;

/* Returns NULL if memory runs out. */
struct md5_cache *md5_cache_new(void);
void md5_cache_free(struct md5_cache *cache); /* NULL is allowed */

/* Return the entry of a file, whose `offset` is 0 if there is none. An
 * unfinished entry leaves the cache, and the caller owns its digest. */
struct md5_progress md5_cache_take(struct md5_cache *cache,
                                   struct record_bytes file);

/* Add an entry, unless the cache has one that is further in the same bytes.
 * The cache takes over the digest. */
void md5_cache_put(struct md5_cache *cache, struct md5_progress progress);
