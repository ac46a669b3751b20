/* Keys as paths below the directory of a bucket. */
#pragma once

#include <stdint.h>

#include "gateway/protocol/request.h"

/* Return why a key cannot be a path, or NULL if it can. A valid key is UTF-8
 * and consists of names of 1 to 255 bytes, other than "." and "..", with single
 * slashes between them. It may end in a slash. Its first name is not
 * STORE_RESERVED_NAME. */
const char *key_defect(const char *key);

/* Errors: S3_KEY_TOO_LONG, S3_INVALID_OBJECT_NAME */
MUST_CHECK enum s3_error key_check(struct s3_request *request, const char *key);

/* Whether the key ends in a slash. Such a *folder* is stored in the annotation
 * of its directory. It has no versions and cannot be uploaded in parts. */
bool key_is_folder(const char *key);

/* A hash that is stored, and on which all gateways must agree. */
uint64_t key_hash(const char *key);
