/* The master secret of S3 (access_key.h), encrypted under a data key. */
#pragma once

#include "common/crypto/access_key.h"
#include "common/crypto/aead.h"
#include "common/crypto/key_file.h"

#define SEALED_MASTER_ADVICE                                               \
    "the secret of the S3 users is encrypted with a key that the leading " \
    "node "                                                                \
    "lacks: restore the former data.key on all hosts"

/* As it is stored. Its size differs from that of a plain secret. */
struct sealed_master {
    struct access_key_master master;
    struct aead_seal seal;
    uint8_t number[2]; /* of the data key, big-endian */
};

static_assert(sizeof(struct sealed_master) == 62);

/* Encrypt under the lowest key of the key file `path`.
 * Errors, described in `msg`: those of key_file_read(); -ENOKEY; -ENOMEM */
MUST_CHECK int sealed_master_make(const char *path,
                                  const struct access_key_master *master,
                                  struct sealed_master *ret_sealed,
                                  struct errmsg *msg);

/* Errors, described in `msg`: those of key_file_read(); -ENOKEY the file lacks
 * the key, or has another one with its number; -ENOMEM */
MUST_CHECK int sealed_master_open(const char *path,
                                  struct sealed_master sealed,
                                  struct access_key_master *ret_master,
                                  struct errmsg *msg);
