#include "common/crypto/frame_seal.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#define NONCE_SIZE 12

struct frame_seal {
    EVP_CIPHER_CTX *context; /* owned */
    bool is_sender;
    bool has_failed;
    uint64_t n_frames;
    uint64_t n_bytes; /* under `key` */
    uint8_t key[FRAME_SEAL_KEY_SIZE];
};

struct frame_seal *frame_seal_new(const uint8_t key[FRAME_SEAL_KEY_SIZE],
                                  bool is_sender)
{
    struct frame_seal *seal = calloc(1, sizeof *seal);

    if (seal == NULL) {
        return NULL;
    }
    seal->is_sender = is_sender;
    memcpy(seal->key, key, sizeof seal->key);
    seal->context = EVP_CIPHER_CTX_new();
    if (seal->context == NULL ||
        EVP_CipherInit_ex2(seal->context, EVP_aes_128_gcm(), key, NULL,
                           is_sender, NULL) != 1) {
        ERR_clear_error();
        frame_seal_free(seal);
        return NULL;
    }
    return seal;
}

void frame_seal_free(struct frame_seal *seal)
{
    if (seal != NULL) {
        EVP_CIPHER_CTX_free(seal->context);
        explicit_bzero(seal->key, sizeof seal->key);
        free(seal);
    }
}

/* Returns the new key, or NULL if the present one stays. */
static const uint8_t *renew_key(struct frame_seal *seal)
{
    uint8_t hash[SHA256_DIGEST_LENGTH] = { 0 };

    if (seal->n_bytes < FRAME_SEAL_KEY_BYTES) {
        return NULL;
    }
    seal->n_bytes = 0;
    seal->has_failed |= SHA256(seal->key, sizeof seal->key, hash) == NULL;
    memcpy(seal->key, hash, sizeof seal->key);
    explicit_bzero(hash, sizeof hash);
    return seal->key;
}

void frame_seal_begin(struct frame_seal *seal, uint32_t size)
{
    const uint8_t *key = renew_key(seal);
    const uint64_t count = htobe64(seal->n_frames++);
    const uint32_t associated = htole32(size);
    uint8_t nonce[NONCE_SIZE] = { 0 };
    int n;

    memcpy(nonce + sizeof nonce - sizeof count, &count, sizeof count);
    seal->n_bytes += size;
    seal->has_failed |=
        EVP_CipherInit_ex2(seal->context, NULL, key, nonce, -1, NULL) != 1 ||
        EVP_CipherUpdate(seal->context, NULL, &n, (const uint8_t *)&associated,
                         sizeof associated) != 1;
}

void frame_seal_apply(struct frame_seal *seal,
                      const void *data,
                      size_t size,
                      void *ret_data)
{
    int n;

    assert(size <= INT_MAX);
    if (seal->has_failed ||
        (size > 0 &&
         EVP_CipherUpdate(seal->context, ret_data, &n, data, (int)size) != 1)) {
        seal->has_failed = true;
        memset(ret_data, 0, size);
    }
}

static bool pass_tag(const struct frame_seal *seal, int command, uint8_t *tag)
{
    return EVP_CIPHER_CTX_ctrl(seal->context, command, FRAME_SEAL_TAG_SIZE,
                               tag) == 1;
}

int frame_seal_end(struct frame_seal *seal, uint8_t tag[FRAME_SEAL_TAG_SIZE])
{
    uint8_t nothing[EVP_MAX_BLOCK_LENGTH];
    int n;

    if (seal->has_failed ||
        (!seal->is_sender && !pass_tag(seal, EVP_CTRL_AEAD_SET_TAG, tag)) ||
        EVP_CipherFinal_ex(seal->context, nothing, &n) != 1 ||
        (seal->is_sender && !pass_tag(seal, EVP_CTRL_AEAD_GET_TAG, tag))) {
        seal->has_failed = true;
        ERR_clear_error();
        return -EBADMSG;
    }
    return 0;
}
