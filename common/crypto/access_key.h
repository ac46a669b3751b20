/* The key pairs of S3 users.
 *
 * An access key id is random and public. Its secret key is an HMAC of the id
 * under the cluster's master secret, so no secret key is stored, and a gateway
 * that has the master secret can verify every user. Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

/* The lengths are those of AWS, on which some clients rely, plus a NUL. */
#define ACCESS_KEY_ID_SIZE     21u
#define ACCESS_KEY_SECRET_SIZE 41u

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
