#include "common/crypto/cipher.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

constexpr unsigned AES_BLOCK = 16;

/* What derived keys are for: no two purposes have an input in common. */
enum purpose {
    PURPOSE_REALM = 1,
    PURPOSE_OBJECT = 2,
    PURPOSE_CHECK = 3,
};

static void put_number(uint64_t number, uint8_t ret_bytes[8])
{
    for (unsigned i = 0; i < 8; i++) {
        ret_bytes[i] = (uint8_t)(number >> 8 * (7 - i));
    }
}

/* HKDF-Expand for one block of output: the purpose and two numbers are its
 * `info`. */
static int derive(const struct cipher_key *key,
                  enum purpose purpose,
                  uint64_t first,
                  uint64_t second,
                  struct cipher_key *ret_key)
{
    uint8_t info[18] = { (uint8_t)purpose };

    put_number(first, info + 1);
    put_number(second, info + 9);
    info[17] = 1; /* the number of the block */
    return HMAC(EVP_sha256(), key->bytes, CIPHER_KEY_SIZE, info, sizeof info,
                ret_key->bytes, nullptr) != nullptr
               ? 0
               : -ENOMEM;
}

int cipher_realm_key(const struct cipher_key *key,
                     uint64_t cluster,
                     uint32_t realm,
                     uint32_t generation,
                     struct cipher_key *ret_key)
{
    return derive(key, PURPOSE_REALM, cluster,
                  (uint64_t)generation << 32 | realm, ret_key);
}

int cipher_object_key(const struct cipher_key *realm,
                      const struct object_id *id,
                      struct cipher_key *ret_key)
{
    return derive(realm, PURPOSE_OBJECT, id->session, id->serial, ret_key);
}

int cipher_key_check_value(const struct cipher_key *cluster,
                           uint64_t *ret_check)
{
    struct cipher_key derived = { { 0 } };
    int rc = derive(cluster, PURPOSE_CHECK, 0, 0, &derived);

    *ret_check = 0;
    for (unsigned i = 0; i < 8; i++) {
        *ret_check = *ret_check << 8 | derived.bytes[i];
    }
    *ret_check |= 1;
    return rc;
}

/* Put the stream at `offset`: its blocks are numbered, and of the first one the
 * bytes before the offset are passed over. */
static bool seek(EVP_CIPHER_CTX *stream,
                 const struct cipher_key *key,
                 uint64_t offset)
{
    uint8_t passed[AES_BLOCK] = { 0 };
    uint8_t counter[AES_BLOCK] = { 0 };
    int n;

    put_number(offset / AES_BLOCK, counter + 8);
    return EVP_EncryptInit_ex(stream, EVP_aes_256_ctr(), nullptr, key->bytes,
                              counter) == 1 &&
           EVP_EncryptUpdate(stream, passed, &n, passed,
                             (int)(offset % AES_BLOCK)) == 1;
}

int cipher_apply(const struct cipher_key *key,
                 uint64_t offset,
                 const uint8_t *from,
                 size_t length,
                 uint8_t *to)
{
    EVP_CIPHER_CTX *stream = EVP_CIPHER_CTX_new();
    bool is_done;
    int n;

    assert(length <= INT_MAX - AES_BLOCK);
    is_done = stream != nullptr && seek(stream, key, offset) &&
              EVP_EncryptUpdate(stream, to, &n, from, (int)length) == 1;
    EVP_CIPHER_CTX_free(stream);
    return is_done ? 0 : -ENOMEM;
}

void cipher_key_wipe(struct cipher_key *key)
{
    OPENSSL_cleanse(key, sizeof *key);
}
