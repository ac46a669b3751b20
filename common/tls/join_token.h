/* What a machine shows once to become a node: a word that a person can copy.
 *
 * The cluster's authority (common/tls/authority.h) seals what is in it, so that
 * nobody has to remember which tokens there are: who has the authority's key
 * can tell a good one. That one is used only once is remembered by the cluster
 * (storaged/join/registrar.h): a token counts only if it was made after the
 * last one that the node has used. */
#pragma once

#include <inttypes.h>
#include <stdint.h>

#include "common/err.h"

struct authority;

/* Room for every token as text, the NUL included. */
#define JOIN_TOKEN_SIZE 89

#define JOIN_TOKEN_SEAL_SIZE   16
#define JOIN_TOKEN_VALID_S_MAX 2592000u /* 30 days */

/* What to say, with the id of the node, of one that does not count any more. */
#define JOIN_TOKEN_USED                                              \
    "the join token has been used, or a later one: make another by " \
    "'gabion node token %" PRIu32 "'"

struct join_token {
    uint32_t node;           /* whose identity it gives */
    int64_t made_ms;         /* since the epoch */
    uint32_t valid_s;        /* for so long from then on */
    uint8_t fingerprint[32]; /* of the authority's certificate: SHA-256 */
    uint8_t seal[JOIN_TOKEN_SEAL_SIZE]; /* over all before it */
};

/* A token of `authority`, as text. Errors: -ENOMEM */
MUST_CHECK int join_token_make(const struct authority *authority,
                               uint32_t node,
                               int64_t made_ms,
                               uint32_t valid_s,
                               char text[JOIN_TOKEN_SIZE]);

/* Read a token, which may be anything. It may still be forged, or have expired.
 * Errors, told in `msg`: -EINVAL it is none, or was copied wrongly */
MUST_CHECK int join_token_parse(const char *text,
                                struct join_token *ret_token,
                                struct errmsg *msg);

/* Whether the authority has made the token, and it is valid at `now_ms`. A
 * clock that is a little behind does not matter. Errors, told in `msg`: -EACCES
 * it is of another authority, or forged; -EKEYEXPIRED; -ENOMEM */
MUST_CHECK int join_token_check(const struct join_token *token,
                                const struct authority *authority,
                                int64_t now_ms,
                                struct errmsg *msg);
