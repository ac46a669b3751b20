/* The users that may see the dashboard, for HTTP Basic authentication
 * (RFC 7617). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/crypto/digest.h"
#include "common/err.h"

/* Failed attempts are not limited, so short passwords are refused. */
constexpr unsigned LOGIN_PASSWORD_LENGTH_MIN = 12;

/* Zero it; release it with login_clear(). */
struct login {
    uint8_t (*digests)[DIGEST_SHA256_SIZE]; /* owned: of "USER:PASSWORD" */
    size_t n;
};

/* Read a file with one USER:PASSWORD per line. Empty lines, lines that begin
 * with '#', and white space at the ends of a line are ignored.
 *
 * Errors, described in `msg`: those of text_file_read(); -EACCES the file is
 * world-readable; -EINVAL a line is invalid, or there is no user; -ENOMEM */
MUST_CHECK int login_load(struct login *login,
                          const char *path,
                          struct errmsg *msg);

void login_clear(struct login *login);

/* Whether the value of an Authorization header, which may be NULL, has the name
 * and the password of a user. Thread-safe. */
bool login_accepts(const struct login *login, const char *authorization);
