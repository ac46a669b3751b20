#include "gateway/sts/web_token.h"

#include <assert.h>
#include <cjose/cjose.h>
#include <errno.h>
#include <jansson.h>
#include <string.h>

#include "cluster/map/cluster_s3.h"

#include "gateway/access/wildcard.h"
#include "gateway/http/text.h"

constexpr unsigned KEYS_MAX = 32;
constexpr unsigned RSA_BITS_MIN = 2048;
constexpr unsigned RSA_BITS_MAX = 8192;

/* How far the issuer's clock may be ahead. */
constexpr int LEEWAY_S = 60;

struct web_token {
    cjose_jws_t *jws;      /* owned */
    const json_t *header;  /* borrowed from `jws` */
    json_t *claims;        /* owned */
    const char *algorithm; /* borrowed from `header` */
};

/* A member that is a string, or "". */
static const char *member(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text != nullptr ? text : "";
}

static void release(void *object)
{
    struct web_token *token = object;

    json_decref(token->claims);
    cjose_jws_release(token->jws);
}

static bool has_three_parts(const char *text)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                 "abcdefghijklmnopqrstuvwxyz-_";

    for (int i = 0; i < 3; i++) {
        size_t length = strspn(text, digits);

        if (length == 0 || text[length] != (i < 2 ? '.' : '\0')) {
            return false;
        }
        text += length + 1;
    }
    return true;
}

/* What is wrong with a token, or NULL. */
static const char *decode(struct web_token *token, const char *text)
{
    static const char *const algorithms[] = { "RS256", "RS384", "RS512",
                                              "PS256", "PS384", "PS512",
                                              "ES256", "ES384", "ES512",
                                              nullptr };
    const json_t *start;
    uint8_t *payload;
    size_t size;

    if (strlen(text) > WEB_TOKEN_SIZE_MAX) {
        return "has more than 20000 bytes";
    }
    if (has_three_parts(text)) {
        token->jws = cjose_jws_import(text, strlen(text), nullptr);
    }
    if (token->jws == nullptr ||
        !cjose_jws_get_plaintext(token->jws, &payload, &size, nullptr)) {
        return "is not a signed JSON Web Token";
    }
    token->header = cjose_jws_get_protected(token->jws);
    token->algorithm = member(token->header, "alg");
    if (!text_is_among(token->algorithm, algorithms)) {
        return "is not signed with RSA or ECDSA";
    }
    if (json_object_get(token->header, "crit") != nullptr) {
        return "has critical extensions";
    }
    token->claims = json_loadb((const char *)payload, size,
                               JSON_REJECT_DUPLICATES, nullptr);
    start = json_object_get(token->claims, "nbf");
    if (web_token_claim(token, "iss") == nullptr ||
        !json_is_number(json_object_get(token->claims, "exp")) ||
        (start != nullptr && !json_is_number(start))) {
        return "lacks a valid claim iss, exp or nbf";
    }
    return nullptr;
}

struct web_token *web_token_parse(struct arena *arena,
                                  const char *text,
                                  struct errmsg *msg)
{
    struct web_token *token = ARENA_NEW(arena, struct web_token, 1);
    const char *defect;

    arena_defer(arena, release, token);
    defect = decode(token, text);
    if (defect != nullptr) {
        errmsg_set(msg, "The token %s.", defect);
        return nullptr;
    }
    return token;
}

/* An absent member restricts nothing. */
static bool agree(const char *a, const char *b)
{
    return a[0] == '\0' || b[0] == '\0' || strcmp(a, b) == 0;
}

static bool is_signed_by(struct web_token *token, json_t *key)
{
    const char *type = token->algorithm[0] == 'E' ? "EC" : "RSA";
    cjose_jwk_t *jwk;
    bool is_signed;

    if (strcmp(member(key, "kty"), type) != 0 ||
        !agree(member(key, "kid"), member(token->header, "kid")) ||
        !agree(member(key, "alg"), token->algorithm)) {
        return false;
    }
    jwk = cjose_jwk_import_json(key, nullptr);
    is_signed = jwk != nullptr && cjose_jws_verify(token->jws, jwk, nullptr);
    (void)cjose_jwk_release(jwk);
    return is_signed;
}

bool web_token_verify(struct web_token *token, const char *key_set)
{
    json_t *set = json_loads(key_set, 0, nullptr);
    const json_t *keys = json_object_get(set, "keys");
    bool is_signed = false;

    for (size_t i = 0; i < json_array_size(keys) && i < KEYS_MAX && !is_signed;
         i++) {
        is_signed = is_signed_by(token, json_array_get(keys, i));
    }
    json_decref(set);
    return is_signed;
}

const char *web_token_claim(const struct web_token *token, const char *name)
{
    return json_string_value(json_object_get(token->claims, name));
}

bool web_token_has(const struct web_token *token,
                   const char *name,
                   const char *value,
                   bool is_pattern)
{
    const struct wildcard_syntax syntax = { .has_wildcards = is_pattern };
    const json_t *claim = json_object_get(token->claims, name);
    size_t n = json_is_array(claim) ? json_array_size(claim) : 1;

    for (size_t i = 0; i < n; i++) {
        const char *text = json_string_value(
            json_is_array(claim) ? json_array_get(claim, i) : claim);

        if (text != nullptr && wildcard_match(value, text, &syntax)) {
            return true;
        }
    }
    return false;
}

int web_token_check_time(const struct web_token *token, int64_t now_s)
{
    const json_t *end = json_object_get(token->claims, "exp");
    const json_t *start = json_object_get(token->claims, "nbf");

    assert(json_is_number(end));
    if (json_number_value(end) <= (double)now_s) {
        return -EKEYEXPIRED;
    }
    return json_number_value(start) > (double)(now_s + LEEWAY_S) ? -EAGAIN : 0;
}

/* ----------------------------------------------------------------- key sets */

/* A copy of the members that verification needs, or NULL if the key is not
 * usable. */
static json_t *reduce_key(const json_t *key)
{
    static const char *const names[] = { "kty", "kid", "alg", "n",    "e",
                                         "crv", "x",   "y",   nullptr };
    bool is_rsa = strcmp(member(key, "kty"), "RSA") == 0;
    cjose_jwk_t *jwk = nullptr;
    json_t *copy;
    size_t n_bits;

    if (!agree(member(key, "use"), "sig") ||
        (is_rsa ? *member(key, "n") == '\0' || *member(key, "e") == '\0'
                : strcmp(member(key, "kty"), "EC") != 0 ||
                      *member(key, "x") == '\0' || *member(key, "y") == '\0')) {
        return nullptr;
    }
    copy = json_object();
    for (const char *const *name = names; *name != nullptr; name++) {
        if (*member(key, *name) != '\0') {
            (void)json_object_set(copy, *name, json_object_get(key, *name));
        }
    }
    jwk = copy != nullptr ? cjose_jwk_import_json(copy, nullptr) : nullptr;
    n_bits = jwk != nullptr ? cjose_jwk_get_keysize(jwk, nullptr) : 0;
    (void)cjose_jwk_release(jwk);
    if (n_bits < (is_rsa ? RSA_BITS_MIN : 1) || n_bits > RSA_BITS_MAX) {
        json_decref(copy);
        return nullptr;
    }
    return copy;
}

/* Add the usable keys to `usable`. Returns what is wrong, or NULL. */
static const char *reduce_keys(const json_t *keys, json_t *usable)
{
    if (json_array_size(keys) > KEYS_MAX) {
        return "has more than 32 keys";
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);

        if (json_object_get(key, "d") != nullptr) {
            return "contains a private key";
        }
        (void)json_array_append_new(usable, reduce_key(key));
    }
    return json_array_size(usable) > 0
               ? nullptr
               : "has no array \"keys\" with a key for signatures: RSA of 2048 "
                 "to 8192 bits, or EC";
}

char *web_token_compact_keys(struct arena *arena,
                             const char *text,
                             struct errmsg *msg)
{
    char *compact = arena_alloc(arena, CLUSTER_S3_TEXT_SIZE_MAX + 1);
    json_t *set, *result;
    const char *defect;
    json_error_t error;

    if (strlen(text) > WEB_TOKEN_KEYS_SIZE_MAX) {
        errmsg_set(msg, "The key set has more than %u KiB",
                   WEB_TOKEN_KEYS_SIZE_MAX >> 10);
        return nullptr;
    }
    set = json_loads(text, JSON_REJECT_DUPLICATES, &error);
    if (set == nullptr) {
        errmsg_set(msg, "Invalid JSON in line %d: %s", error.line, error.text);
        return nullptr;
    }
    result = json_pack("{s:[]}", "keys");
    defect = reduce_keys(json_object_get(set, "keys"),
                         json_object_get(result, "keys"));
    if (defect == nullptr &&
        json_dumpb(result, compact, CLUSTER_S3_TEXT_SIZE_MAX, JSON_COMPACT) >
            CLUSTER_S3_TEXT_SIZE_MAX) {
        defect = "has more than 20 KiB of keys";
    }
    json_decref(result);
    json_decref(set);
    if (defect != nullptr) {
        errmsg_set(msg, "The key set %s", defect);
        return nullptr;
    }
    return compact;
}
