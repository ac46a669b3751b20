#include "common/object/policy.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/config.h"
#include "common/object/ec.h"

#define M_BITS 8u
#define K_BITS 8u

/* Copy the first `length` bytes of `text` in lower case and without blanks. The
 * copy is empty if it would not fit. */
static void squeeze(const char *text, size_t length, char *ret_text)
{
    size_t n = 0;

    length = config_trim(&text, length);
    for (size_t i = 0; i < length && length < POLICY_TEXT_SIZE; i++) {
        bool joins_digits = n > 0 && isdigit((unsigned char)ret_text[n - 1]) &&
                            isdigit((unsigned char)text[i + 1]);

        if (text[i] != ' ' || joins_digits) {
            ret_text[n++] = (char)tolower((unsigned char)text[i]);
        }
    }
    ret_text[n] = '\0';
}

/* "K+M"; the text is modified. */
static int parse_coding(char *text, uint64_t *ret_k, uint64_t *ret_m)
{
    const char *k = strsep(&text, "+");

    return text != NULL && strlen(k) < 8 &&
                   config_parse_uint(k, 1, EC_K_MAX, ret_k) == 0
               ? config_parse_uint(text, 0, EC_M_MAX, ret_m)
               : -EINVAL;
}

int policy_parse(const char *text,
                 uint32_t *ret_k,
                 uint32_t *ret_m,
                 struct errmsg *msg)
{
    char plain[POLICY_TEXT_SIZE];
    uint64_t k = 1;
    uint64_t m = 0;
    int rc;

    squeeze(text, strlen(text), plain);
    if (strncmp(plain, "copies:", 7) == 0) {
        rc = config_parse_uint(plain + 7, 1, EC_M_MAX + 1, &m);
        m--;
    } else {
        rc = parse_coding(plain + (strncmp(plain, "ec:", 3) == 0 ? 3 : 0), &k,
                          &m);
    }
    if (rc != 0) {
        errmsg_set(msg,
                   "invalid policy '%s': expected ec:K+M (K 1..%u, M 0..%u) or "
                   "copies:N (N 1..%u)",
                   text, EC_K_MAX, EC_M_MAX, EC_M_MAX + 1);
        return -EINVAL;
    }
    *ret_k = (uint32_t)k;
    *ret_m = (uint32_t)m;
    return 0;
}

/* Parse what follows the coding: nothing, or suffixes with their commas. */
static int parse_suffixes(const char *text, uint32_t *ret_suffixes)
{
    *ret_suffixes = 0;
    while (*text != '\0') {
        size_t length = strcspn(text + 1, ",");
        char word[POLICY_TEXT_SIZE] = "";
        uint32_t bit;

        memcpy(word, text + 1, length < sizeof word ? length : 0);
        bit = config_is_word(word, "zstd")        ? POLICY_COMPRESSED
              : config_is_word(word, "encrypted") ? POLICY_ENCRYPTED
                                                  : 0;
        if (bit == 0 || (*ret_suffixes & bit) != 0) {
            return -EINVAL;
        }
        *ret_suffixes |= bit;
        text += 1 + length;
    }
    return 0;
}

int policy_parse_full(const char *text,
                      uint32_t *ret_k,
                      uint32_t *ret_m,
                      uint32_t *ret_suffixes,
                      struct errmsg *msg)
{
    char coding[POLICY_TEXT_SIZE];
    size_t length = strcspn(text, ",");

    if (length >= sizeof coding ||
        parse_suffixes(text + length, ret_suffixes) != 0) {
        errmsg_set(msg,
                   "invalid policy '%s': the allowed suffixes are ,zstd and "
                   ",encrypted, each at most once",
                   text);
        return -EINVAL;
    }
    memcpy(coding, text, length);
    coding[length] = '\0';
    if (config_is_word(coding, "default")) {
        *ret_k = 0;
        *ret_m = 0;
        return 0;
    }
    return policy_parse(coding, ret_k, ret_m, msg);
}

static void print(uint32_t k, uint32_t m, const char *suffix, char *ret_text)
{
    if (k == 1) {
        (void)snprintf(ret_text, POLICY_TEXT_SIZE, "copies:%" PRIu32 "%s",
                       m + 1, suffix);
    } else {
        (void)snprintf(ret_text, POLICY_TEXT_SIZE,
                       "ec:%" PRIu32 "+%" PRIu32 "%s", k, m, suffix);
    }
}

void policy_print(uint32_t k, uint32_t m, char *ret_text)
{
    print(k, m, "", ret_text);
}

void policy_print_full(uint32_t policy, char *ret_text)
{
    static const char *const suffixes[2][2] = {
        { "", ",encrypted" }, { ",zstd", ",zstd,encrypted" }
    };

    print(policy_k(policy), policy_m(policy),
          suffixes[policy_is_compressed(policy)][policy_is_encrypted(policy)],
          ret_text);
}

uint32_t policy_pack(uint32_t k, uint32_t m)
{
    return k << M_BITS | m;
}

uint32_t policy_k(uint32_t policy)
{
    return policy >> M_BITS & ((1u << K_BITS) - 1);
}

uint32_t policy_m(uint32_t policy)
{
    return policy & ((1u << M_BITS) - 1);
}

uint32_t policy_encrypt(uint32_t policy)
{
    return policy | POLICY_ENCRYPTED;
}

bool policy_is_encrypted(uint32_t policy)
{
    return (policy & POLICY_ENCRYPTED) != 0;
}

bool policy_is_compressed(uint32_t policy)
{
    return (policy & POLICY_COMPRESSED) != 0;
}

uint32_t policy_of_object(const struct object_id *id,
                          uint32_t k,
                          uint32_t m,
                          uint32_t unit)
{
    uint32_t policy = policy_pack(k, m) |
                      ((unit & OBJECT_COMPRESSED) != 0 ? POLICY_COMPRESSED : 0);

    return object_id_key(id) != 0 ? policy_encrypt(policy) : policy;
}

struct objio_policy policy_to_objio(uint32_t policy,
                                    const struct objio_policy *defaults)
{
    uint32_t k = policy_k(policy);
    uint32_t m = policy_m(policy);

    if (policy == 0 || (policy & ~POLICY_COMPRESSED) ==
                           policy_pack(defaults->k, defaults->m)) {
        struct objio_policy usual = *defaults;

        usual.is_compressed |= policy_is_compressed(policy);
        return usual;
    }
    return (struct objio_policy){
        .k = k,
        .m = m,
        .unit = defaults->unit,
        .min_write = m > 0 ? k + 1 : k,
        .is_encrypted = policy_is_encrypted(policy),
        .is_compressed = policy_is_compressed(policy),
    };
}

bool policy_is_valid(uint32_t policy)
{
    return policy == 0 ||
           (policy < 2 * POLICY_COMPRESSED && policy_k(policy) >= 1 &&
            policy_k(policy) <= EC_K_MAX && policy_m(policy) <= EC_M_MAX);
}
