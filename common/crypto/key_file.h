/* The file with a cluster's data encryption keys. Every node has an identical
 * copy, stored apart from the data disks:
 *
 *   # number, then 32 bytes: echo "1 $(openssl rand -hex 32)"
 *   1 00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff
 *
 * New data is encrypted with the key in the last line. Earlier keys decrypt
 * older data. */
#pragma once

#include <stdint.h>

#include "common/crypto/cipher.h"
#include "common/crypto/key_version.h"
#include "common/err.h"

/* While a file with this suffix is beside it, the key file is on a data disk.
 */
#define KEY_FILE_EXPOSED ".exposed"

struct key_file {
    struct cipher_key keys[KEY_NUMBER_MAX + 1]; /* by number */
    bool is_present[KEY_NUMBER_MAX + 1];
    uint32_t newest; /* number of the last one; 0: the file has none */
};

/* Read the file. The caller wipes the keys with key_file_clear().
 *
 * Errors, described in `msg`: those of open(2); -EINVAL a malformed line */
MUST_CHECK int key_file_read(const char *path,
                             struct key_file *ret_file,
                             struct errmsg *msg);

void key_file_clear(struct key_file *file);

/* Write `text` as a key file that only its owner can access. An existing file
 * is replaced, unless that would lose a key.
 *
 * Errors, described in `msg`: -EEXIST the existing file has a key that `text`
 * lacks; those of key_file_read(); that of the failed write step; -ENOMEM */
MUST_CHECK int key_file_save(const char *path,
                             const char *text,
                             struct errmsg *msg);

/* Create a key file with one new key, accessible only to its owner.
 *
 * Errors, described in `msg`: -EEXIST the file exists; that of the failed
 * step */
MUST_CHECK int key_file_create(const char *path, struct errmsg *msg);
