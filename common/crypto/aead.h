/* Authenticated encryption: AES-256-GCM (NIST SP 800-38D) with random nonces.
 * One key may seal at most 2^32 messages. Thread-safe. */
#pragma once

#include "common/crypto/cipher.h"

/* What is stored with a message. */
struct aead_seal {
    uint8_t nonce[12];
    uint8_t tag[16];
};

/* The pointers are borrowed, and the sizes at most INT_MAX. */
struct aead_message {
    const uint8_t *context; /* authenticated, but not encrypted */
    size_t context_size;
    uint8_t *data; /* changed in place */
    size_t size;
};

/* Errors: -ENOMEM */
MUST_CHECK int aead_encrypt(const struct cipher_key *key,
                            struct aead_message message,
                            struct aead_seal *ret_seal);

/* Errors: -EBADMSG another key, or the message has been altered; -ENOMEM */
MUST_CHECK int aead_decrypt(const struct cipher_key *key,
                            struct aead_message message,
                            struct aead_seal seal);
