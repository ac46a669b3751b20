/* The key pairs of S3 users.
 *
 * An access key id is random and public. Its secret key is an HMAC of the id
 * under the cluster's master secret, so no secret key is stored, and a gateway
 * that has the master secret can verify every user.
 *
 * A user may instead have a pair that is *imported* from another server. Its
 * secret key is stored, encrypted under the master secret and bound to the
 * user's generated id, which then only identifies the version of the pair.
 *
 * Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/crypto/cipher.h"
#include "common/err.h"

/* With the NUL. Generated keys have the lengths of AWS, 20 and 40, on which
 * some clients rely. */
constexpr unsigned ACCESS_KEY_ID_SIZE = 21;
constexpr unsigned ACCESS_KEY_IMPORTED_ID_SIZE = 65;
constexpr unsigned ACCESS_KEY_SECRET_SIZE = 129;

constexpr unsigned ACCESS_KEY_SEALED_SIZE = 156;

struct access_key_import {
    char id[ACCESS_KEY_IMPORTED_ID_SIZE]; /* "": no pair is imported */
    /* A struct aead_seal, then the secret key, padded with NULs and encrypted.
     */
    uint8_t sealed[ACCESS_KEY_SEALED_SIZE];
};

/* A pair as clients have it. Both are borrowed. */
struct access_key_pair {
    const char *id, *secret;
};

/* The cluster stores these bytes as the annotation of the root inode. */
struct access_key_master {
    uint8_t bytes[32];
};

/* Create a random master secret, or a random id. Errors: those of
 * getentropy(3) */
MUST_CHECK int access_key_generate_master(struct access_key_master *ret_master);
MUST_CHECK int access_key_generate_id(char ret_id[ACCESS_KEY_ID_SIZE]);

/* Whether `text` has the form of an id: "GAB" and 17 capital letters or digits.
 */
bool access_key_is_id(const char *text);

/* Derive the secret key of an id. It consists of letters and digits, so that it
 * needs no quoting in a shell or a URL. Errors: -ENOMEM */
MUST_CHECK int access_key_derive_secret(
    const struct access_key_master *master,
    const char *id,
    char ret_secret[ACCESS_KEY_SECRET_SIZE]);

/* Whether an id can be imported: 3 to 64 letters, digits and "-_.@". Every
 * generated id can. */
bool access_key_is_importable(const char *id);

/* Whether a secret key can be: 8 to 128 printable ASCII characters. */
bool access_key_is_secret(const char *text);

/* Seal an importable pair for the user with the generated `id`.
 * Errors: -ENOMEM */
MUST_CHECK int access_key_seal(const struct access_key_master *master,
                               const char *id,
                               struct access_key_pair pair,
                               struct access_key_import *ret_import);

/* The id with which the user of the generated `id` signs requests. */
const char *access_key_public_id(const char *id,
                                 const struct access_key_import *import);

/* The secret key that belongs to access_key_public_id().
 * Errors: -EBADMSG it was sealed for another id or master secret; -ENOMEM */
MUST_CHECK int access_key_find_secret(const struct access_key_master *master,
                                      const char *id,
                                      const struct access_key_import *import,
                                      char ret_secret[ACCESS_KEY_SECRET_SIZE]);

/* Derive the key that seals session tokens. Errors: -ENOMEM */
MUST_CHECK int access_key_derive_session_key(
    const struct access_key_master *master,
    struct cipher_key *ret_key);
