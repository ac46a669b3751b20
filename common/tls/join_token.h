/* Join tokens: a single-use string that a user copies to a machine, which
 * presents it to become a node, or one node for each of its disks.
 *
 * The cluster's authority (common/tls/authority.h) authenticates a token's
 * contents with a MAC. Issued tokens therefore need not be stored:
 * any holder of the authority's key can verify one. The cluster enforces single
 * use (storaged/join/registrar.h): a token is valid for a node only if it
 * was created after the last token that the node used. */
#pragma once

#include <inttypes.h>
#include <stdint.h>

#include "common/err.h"

struct authority;

/* Buffer size for any token as text, including the NUL. */
constexpr int JOIN_TOKEN_SIZE = 89;

constexpr int JOIN_TOKEN_MAC_SIZE = 16;
constexpr unsigned JOIN_TOKEN_NODES_MAX = 256;
constexpr unsigned JOIN_TOKEN_VALID_S_MAX = 2592000; /* 30 days */

/* The message for a token that is used or superseded; takes the node id. */
#define JOIN_TOKEN_USED                                                  \
    "the join token has been used or superseded: create a new one with " \
    "'gabion node token %" PRIu32 "'"

struct join_token {
    uint32_t node;           /* the first node whose identity it grants */
    uint32_t n_nodes;        /* with consecutive ids: 1..JOIN_TOKEN_NODES_MAX */
    int64_t made_ms;         /* since the epoch */
    uint32_t valid_s;        /* lifetime, from made_ms */
    uint8_t fingerprint[32]; /* of the authority's certificate: SHA-256 */
    uint8_t mac[JOIN_TOKEN_MAC_SIZE]; /* MAC over the preceding fields */
};

/* A token of `authority`, as text. Errors: -ENOMEM */
MUST_CHECK int join_token_issue(const struct authority *authority,
                                uint32_t node,
                                uint32_t n_nodes,
                                int64_t made_ms,
                                uint32_t valid_s,
                                char text[JOIN_TOKEN_SIZE]);

/* Parse a token from untrusted text. The result may still be forged or expired.
 *
 * Errors, described in `msg`: -EINVAL not a token, or copied incorrectly */
MUST_CHECK int join_token_parse(const char *text,
                                struct join_token *ret_token,
                                struct errmsg *msg);

/* Check that `authority` issued the token and that it is valid at `now_ms`. A
 * clock that is slightly behind is tolerated.
 *
 * Errors, described in `msg`: -EACCES from another authority, or forged;
 * -EKEYEXPIRED; -ENOMEM */
MUST_CHECK int join_token_check(const struct join_token *token,
                                const struct authority *authority,
                                int64_t now_ms,
                                struct errmsg *msg);
