/* Web identity tokens: signed JSON Web Tokens (RFC 7519), and the key sets that
 * verify them (RFC 7517). Pure.
 *
 * Only signatures with RSA and elliptic curves count. A token can name its key,
 * but never supply or locate one. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/memory/arena.h"

constexpr unsigned WEB_TOKEN_SIZE_MAX = 20000; /* as in Amazon's STS */

/* Of a key set as it is given. web_token_compact_keys() has a lower limit. */
constexpr unsigned WEB_TOKEN_KEYS_SIZE_MAX = 256u << 10;

struct web_token;

/* Decode a token, which lives in the arena, without verifying it. Returns NULL
 * if it is malformed, is unsigned, or lacks the claim iss or exp, with the
 * reason in `msg`. */
struct web_token *web_token_parse(struct arena *arena,
                                  const char *text,
                                  struct errmsg *msg);

/* Whether a key of a set from web_token_compact_keys() has signed the token. */
bool web_token_verify(struct web_token *token, const char *key_set);

/* A claim that is a string, or NULL. It is borrowed from the token. */
const char *web_token_claim(const struct web_token *token, const char *name);

/* Whether a claim is the string `value`, or an array that contains it. With
 * `is_pattern`, '*' and '?' in `value` are wildcards. */
bool web_token_has(const struct web_token *token,
                   const char *name,
                   const char *value,
                   bool is_pattern);

/* Errors: -EKEYEXPIRED; -EAGAIN it is not valid for another minute */
MUST_CHECK int web_token_check_time(const struct web_token *token,
                                    int64_t now_s);

/* Reduce a key set to the public parts of its usable keys: those for signatures
 * with RSA of 2,048 to 8,192 bits, or with an elliptic curve. Returns NULL,
 * with the reason in `msg`, if it has none, more than 32, or a private key, or
 * if the result exceeds CLUSTER_S3_TEXT_SIZE_MAX. */
char *web_token_compact_keys(struct arena *arena,
                             const char *text,
                             struct errmsg *msg);
