#include "common/crypto/digest.h"

#include <assert.h>
#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

constexpr unsigned N_KINDS = 4;
constexpr unsigned BLOCK_SIZE = 64; /* of the algorithms for HMAC */

/* The constants of RFC 2104, section 2. */
constexpr unsigned INNER_PAD = 0x36;
constexpr unsigned OUTER_PAD = 0x5c;

struct digest {
    EVP_MD_CTX *context; /* owned */
    bool has_failed;
};

/* OpenSSL 3 searches its providers, under a lock, whenever it is given a
 * constant such as EVP_sha256(), and HMAC() does so several times. That takes
 * longer than hashing a request, so the algorithms are fetched once. */
static EVP_MD *algorithms[N_KINDS];
static pthread_once_t algorithms_once = PTHREAD_ONCE_INIT;

static void fetch_algorithms(void)
{
    algorithms[DIGEST_MD5] = EVP_MD_fetch(nullptr, "MD5", nullptr);
    algorithms[DIGEST_SHA1] = EVP_MD_fetch(nullptr, "SHA1", nullptr);
    algorithms[DIGEST_SHA256] = EVP_MD_fetch(nullptr, "SHA256", nullptr);
    algorithms[DIGEST_SHA512] = EVP_MD_fetch(nullptr, "SHA512", nullptr);
}

int digest_new(enum digest_kind kind, struct digest **ret_digest)
{
    struct digest *digest = calloc(1, sizeof *digest);

    if (digest == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_once(&algorithms_once, fetch_algorithms);
    digest->context = EVP_MD_CTX_new();
    if (digest->context == nullptr || algorithms[kind] == nullptr ||
        EVP_DigestInit_ex2(digest->context, algorithms[kind], nullptr) != 1) {
        digest_free(digest);
        return -ENOMEM;
    }
    *ret_digest = digest;
    return 0;
}

void digest_free(struct digest *digest)
{
    if (digest == nullptr) {
        return;
    }
    EVP_MD_CTX_free(digest->context);
    free(digest);
}

void digest_update(struct digest *digest, const void *data, size_t size)
{
    if (!digest->has_failed) {
        digest->has_failed = EVP_DigestUpdate(digest->context, data, size) != 1;
    }
}

int digest_finish(struct digest *digest, uint8_t *ret_value)
{
    if (digest->has_failed ||
        EVP_DigestFinal_ex(digest->context, ret_value, nullptr) != 1) {
        digest->has_failed = true;
        return -ENOMEM;
    }
    digest->has_failed =
        EVP_DigestInit_ex2(digest->context, nullptr, nullptr) != 1;
    return 0;
}

int digest_compute(enum digest_kind kind,
                   const void *data,
                   size_t size,
                   uint8_t *ret_value)
{
    (void)pthread_once(&algorithms_once, fetch_algorithms);
    if (algorithms[kind] == nullptr ||
        EVP_Digest(data, size, ret_value, nullptr, algorithms[kind], nullptr) !=
            1) {
        return -ENOMEM;
    }
    return 0;
}

/* Hash the key, masked with `pad`, followed by the data. */
static int hash_with_key(struct digest *digest,
                         const uint8_t key[BLOCK_SIZE],
                         uint8_t pad,
                         const void *data,
                         size_t size,
                         uint8_t *ret_value)
{
    uint8_t block[BLOCK_SIZE];

    for (size_t i = 0; i < BLOCK_SIZE; i++) {
        block[i] = key[i] ^ pad;
    }
    digest_update(digest, block, sizeof block);
    digest_update(digest, data, size);
    OPENSSL_cleanse(block, sizeof block);
    return digest_finish(digest, ret_value);
}

int digest_hmac(enum digest_kind kind,
                const void *key,
                size_t key_size,
                const void *data,
                size_t size,
                uint8_t *ret_value)
{
    uint8_t padded_key[BLOCK_SIZE] = { 0 };
    uint8_t inner[EVP_MAX_MD_SIZE];
    struct digest *digest;
    int rc = digest_new(kind, &digest);

    assert(kind != DIGEST_SHA512);
    if (rc != 0) {
        return rc;
    }
    if (key_size > BLOCK_SIZE) {
        rc = digest_compute(kind, key, key_size, padded_key);
    } else {
        memcpy(padded_key, key, key_size);
    }
    if (rc == 0) {
        rc = hash_with_key(digest, padded_key, INNER_PAD, data, size, inner);
    }
    if (rc == 0) {
        size_t inner_size = (size_t)EVP_MD_get_size(algorithms[kind]);

        rc = hash_with_key(digest, padded_key, OUTER_PAD, inner, inner_size,
                           ret_value);
    }
    OPENSSL_cleanse(padded_key, sizeof padded_key);
    digest_free(digest);
    return rc;
}

bool digest_is_equal(const void *a, const void *b, size_t size)
{
    return CRYPTO_memcmp(a, b, size) == 0;
}
