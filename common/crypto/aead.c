#include "common/crypto/aead.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <openssl/evp.h>
#include <openssl/rand.h>

static bool transform(EVP_CIPHER_CTX *state, struct aead_message message)
{
    int n;

    assert(message.context_size <= INT_MAX && message.size <= INT_MAX);
    return EVP_CipherUpdate(state, nullptr, &n, message.context,
                            (int)message.context_size) == 1 &&
           (message.size == 0 ||
            EVP_CipherUpdate(state, message.data, &n, message.data,
                             (int)message.size) == 1);
}

int aead_encrypt(const struct cipher_key *key,
                 struct aead_message message,
                 struct aead_seal *ret_seal)
{
    EVP_CIPHER_CTX *state = EVP_CIPHER_CTX_new();
    uint8_t none[1];
    int n;
    bool is_done =
        state != nullptr &&
        RAND_bytes(ret_seal->nonce, sizeof ret_seal->nonce) == 1 &&
        EVP_EncryptInit_ex(state, EVP_aes_256_gcm(), nullptr, key->bytes,
                           ret_seal->nonce) == 1 &&
        transform(state, message) &&
        EVP_EncryptFinal_ex(state, none, &n) == 1 &&
        EVP_CIPHER_CTX_ctrl(state, EVP_CTRL_AEAD_GET_TAG, sizeof ret_seal->tag,
                            ret_seal->tag) == 1;

    EVP_CIPHER_CTX_free(state);
    return is_done ? 0 : -ENOMEM;
}

int aead_decrypt(const struct cipher_key *key,
                 struct aead_message message,
                 struct aead_seal seal)
{
    EVP_CIPHER_CTX *state = EVP_CIPHER_CTX_new();
    uint8_t none[1];
    int rc = -ENOMEM;
    int n;

    if (state != nullptr &&
        EVP_DecryptInit_ex(state, EVP_aes_256_gcm(), nullptr, key->bytes,
                           seal.nonce) == 1 &&
        transform(state, message) &&
        EVP_CIPHER_CTX_ctrl(state, EVP_CTRL_AEAD_SET_TAG, sizeof seal.tag,
                            seal.tag) == 1) {
        rc = EVP_DecryptFinal_ex(state, none, &n) == 1 ? 0 : -EBADMSG;
    }
    EVP_CIPHER_CTX_free(state);
    return rc;
}
