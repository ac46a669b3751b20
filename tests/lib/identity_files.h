/* Identities for tests: files in a directory of their own. */
#pragma once

#include <stdint.h>

#include "common/tls/authority.h"
#include "common/tls/identity.h"

/* Make the directory with two authorities, "ours.pem" and "other.pem". */
void identity_files_make(void);
void identity_files_remove(void);

/* The path of a file in the directory; static, good for the next call but one.
 */
const char *identity_file(const char *name);

/* Issue an identity for `role` ("node/1"), valid for `valid_s` seconds, by the
 * authority "ours" or "other"; its path, as identity_file(). */
const char *identity_issue(const char *authority,
                           const char *role,
                           int64_t valid_s);

/* Likewise for a day, loaded. */
struct identity *identity_make(const char *authority, const char *role);
