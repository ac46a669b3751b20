/* A token is the following bytes in URL-safe base64 (RFC 4648, section 5).
 * Numbers are big-endian. The checksum detects copying mistakes.
 *
 *   1 version  2 node  8 made_ms  1 n_nodes - 1  3 valid_s  32 fingerprint
 *   16 MAC  3 checksum */
#include "common/tls/join_token.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/crypto.h>
#include <string.h>

#include "common/checksum.h"
#include "common/encoding.h"
#include "common/text/time_text.h"
#include "common/tls/authority.h"

constexpr unsigned VERSION = 1;
constexpr unsigned SIZE = 66;
constexpr unsigned MAC_INPUT_SIZE = 47; /* the bytes before the MAC */
constexpr unsigned SUMMED_SIZE = 63;    /* the bytes before the checksum */

/* How far the issuer's clock may be ahead. */
constexpr int CLOCK_SKEW_MS = 300000;

/* ------------------------------------------------------------------- bytes */

static uint8_t *put(uint8_t *at, uint64_t number, unsigned size)
{
    for (unsigned i = 0; i < size; i++) {
        at[i] = (uint8_t)(number >> 8 * (size - 1 - i));
    }
    return at + size;
}

static uint64_t get(const uint8_t **at, unsigned size)
{
    uint64_t number = 0;

    for (unsigned i = 0; i < size; i++) {
        number = number << 8 | *(*at)++;
    }
    return number;
}

static void put_head(const struct join_token *token, uint8_t bytes[SIZE])
{
    uint8_t *at = put(bytes, VERSION, 1);

    at = put(at, token->node, 2);
    at = put(at, (uint64_t)token->made_ms, 8);
    at = put(at, token->n_nodes - 1, 1);
    at = put(at, token->valid_s, 3);
    memcpy(at, token->fingerprint, sizeof token->fingerprint);
}

static uint32_t sum(const uint8_t bytes[SIZE])
{
    return checksum_crc32c(bytes, SUMMED_SIZE) & 0xffffff;
}

/* -------------------------------------------------------------------- text */

/* Exchange the digits of standard base64 with the URL-safe ones. */
static void swap_digits(char *text)
{
    static const char from[] = "+/-_";

    for (; (text = strpbrk(text, from)) != nullptr; text++) {
        *text = "-_+/"[strchr(from, *text) - from];
    }
}

static bool decode(const char *text, uint8_t bytes[SIZE])
{
    char standard[JOIN_TOKEN_SIZE];
    size_t size;

    if (strlen(text) != sizeof standard - 1) {
        return false;
    }
    swap_digits(memcpy(standard, text, sizeof standard));
    return encoding_from_base64(standard, SIZE, bytes, &size) == 0 &&
           size == SIZE;
}

/* ------------------------------------------------------------------- tokens */

int join_token_issue(const struct authority *authority,
                     uint32_t node,
                     uint32_t n_nodes,
                     int64_t made_ms,
                     uint32_t valid_s,
                     char text[JOIN_TOKEN_SIZE])
{
    struct join_token token = {
        .node = node, .n_nodes = n_nodes, .made_ms = made_ms, .valid_s = valid_s
    };
    uint8_t bytes[SIZE];
    int rc = authority_fingerprint(authority, token.fingerprint);

    put_head(&token, bytes);
    if (rc == 0) {
        rc = authority_mac(authority, bytes, MAC_INPUT_SIZE,
                           bytes + MAC_INPUT_SIZE, JOIN_TOKEN_MAC_SIZE);
    }
    if (rc == 0) {
        (void)put(bytes + SUMMED_SIZE, sum(bytes), SIZE - SUMMED_SIZE);
        encoding_to_base64(bytes, SIZE, text);
        swap_digits(text);
    }
    return rc;
}

int join_token_parse(const char *text,
                     struct join_token *ret_token,
                     struct errmsg *msg)
{
    uint8_t bytes[SIZE];
    const uint8_t *at = bytes;
    const uint8_t *end = bytes + SUMMED_SIZE;
    struct join_token token;

    if (!decode(text, bytes) || get(&end, SIZE - SUMMED_SIZE) != sum(bytes)) {
        errmsg_set(msg,
                   "invalid or incomplete join token: expected %d characters "
                   "(letters, digits, '-' and '_')",
                   JOIN_TOKEN_SIZE - 1);
        return -EINVAL;
    }
    if (get(&at, 1) != VERSION) {
        errmsg_set(msg,
                   "the join token is from an incompatible version of Gabion");
        return -EINVAL;
    }
    token.node = (uint32_t)get(&at, 2);
    token.made_ms = (int64_t)get(&at, 8);
    token.n_nodes = (uint32_t)get(&at, 1) + 1;
    token.valid_s = (uint32_t)get(&at, 3);
    memcpy(token.fingerprint, at, sizeof token.fingerprint);
    memcpy(token.mac, at + sizeof token.fingerprint, sizeof token.mac);
    if (token.node == 0 || token.node + token.n_nodes - 1 > UINT16_MAX ||
        token.made_ms < 0 || token.made_ms > INT64_MAX / 2 ||
        token.valid_s > JOIN_TOKEN_VALID_S_MAX) {
        errmsg_set(msg, "invalid join token: its node id or validity period is "
                        "out of range");
        return -EINVAL;
    }
    *ret_token = token;
    return 0;
}

static int check_time(const struct join_token *token,
                      int64_t now_ms,
                      struct errmsg *msg)
{
    int64_t end_ms = token->made_ms + (int64_t)token->valid_s * 1000;

    if (now_ms >= end_ms) {
        errmsg_set(msg,
                   "the join token has expired (valid until %s): create a new "
                   "one with 'gabion node token %" PRIu32 "'",
                   time_text("%F %R UTC", end_ms / 1000).text, token->node);
        return -EKEYEXPIRED;
    }
    if (token->made_ms > now_ms + CLOCK_SKEW_MS) {
        errmsg_set(msg, "the join token is not valid yet: check the clocks of "
                        "both machines");
        return -EKEYEXPIRED;
    }
    return 0;
}

int join_token_check(const struct join_token *token,
                     const struct authority *authority,
                     int64_t now_ms,
                     struct errmsg *msg)
{
    uint8_t bytes[SIZE];
    uint8_t mac[JOIN_TOKEN_MAC_SIZE];
    int rc;

    put_head(token, bytes);
    rc = authority_mac(authority, bytes, MAC_INPUT_SIZE, mac, sizeof mac);
    if (rc != 0) {
        return rc;
    }
    if (CRYPTO_memcmp(mac, token->mac, sizeof mac) != 0) { /* constant time */
        errmsg_set(msg, "the join token was not issued by this cluster's "
                        "certificate authority");
        return -EACCES;
    }
    return check_time(token, now_ms, msg);
}
