/* The file with the keys that a cluster's data is encrypted with. All nodes
 * have the same one, and not on the disks with the data:
 *
 *   # number, then 32 bytes: echo "1 $(openssl rand -hex 32)"
 *   1 00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff
 *
 * New data is encrypted with the key in the last line. Those before are for
 * what has been encrypted with them. */
#pragma once

#include <stdint.h>

#include "common/crypto/cipher.h"
#include "common/err.h"

struct key_file {
    struct cipher_key keys[OBJECT_KEYS_MAX + 1]; /* by number */
    uint32_t present; /* bit i: there is one with number i */
    uint32_t newest;  /* number of the last one; 0: the file has none */
};

/* Read the file; forget it with key_file_clear(). Errors, told in `msg`: those
 * of open(2); -EINVAL a line makes no sense */
MUST_CHECK int key_file_read(const char *path,
                             struct key_file *ret_file,
                             struct errmsg *msg);

void key_file_clear(struct key_file *file);

/* Write the text of such a file, for its owner alone, in the place of one that
 * is there, unless a key would be lost with that. Errors, told in `msg`:
 * -EEXIST the file there has another key; those of key_file_read(); of the step
 * of writing that failed; -ENOMEM */
MUST_CHECK int key_file_save(const char *path,
                             const char *text,
                             struct errmsg *msg);

/* Make such a file with one new key, for its owner alone, where there is none.
 * Errors, told in `msg`: -EEXIST; of the step that failed */
MUST_CHECK int key_file_create(const char *path, struct errmsg *msg);
