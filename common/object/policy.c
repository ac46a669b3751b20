#include "common/object/policy.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/config.h"
#include "common/object/ec.h"

constexpr unsigned M_MASK = 15;
constexpr unsigned K_MASK = 31;
constexpr unsigned K_SHIFT = 8;
constexpr unsigned CLASS_SHIFT = 18;
constexpr unsigned COLD_M_SHIFT = 4;
constexpr unsigned COLD_CLASS_SHIFT = 13;
constexpr unsigned COLD_COMPRESSED = 1u << 15;
constexpr unsigned COLD_K_SHIFT = 20;
constexpr unsigned PERIOD_SHIFT = 24;
constexpr unsigned COLD_BITS = 0xfff0e0f0;

constexpr unsigned TIER_TEXT_SIZE = 32;
constexpr unsigned PERIOD_NEVER = 255;
constexpr unsigned DAY_S = 86400;

/* The periods that a policy can have, numbered from 1. This is a stored format.
 */
static const struct {
    uint32_t step_s, last_s;
} periods[] = {
    { 1, 20 },
    { 5, 120 },
    { 60, 900 },
    { 300, 3600 },
    { 3600, DAY_S },
    { DAY_S / 2, 2 * DAY_S },
    { DAY_S, 100 * DAY_S },
    { 5 * DAY_S, 365 * DAY_S },
    { 73 * DAY_S, 730 * DAY_S },
    { 365 * DAY_S, 3650 * DAY_S },
};

/* Returns 0 if no period has this number. */
static uint32_t period_seconds(uint32_t number)
{
    uint32_t before_s = 0;

    for (size_t i = 0; i < sizeof periods / sizeof *periods; i++) {
        uint32_t n = (periods[i].last_s - before_s) / periods[i].step_s;

        if (number <= n) {
            return before_s + number * periods[i].step_s;
        }
        number -= n;
        before_s = periods[i].last_s;
    }
    return 0;
}

/* The number of the shortest period that is not shorter than `text`; 0: none.
 */
static uint32_t parse_period(const char *text)
{
    uint32_t seconds;

    if (config_is_word(text, "never")) {
        return PERIOD_NEVER;
    }
    if (config_parse_seconds(text, 1, UINT32_MAX, &seconds) != 0) {
        return 0;
    }
    for (uint32_t number = 1; number < PERIOD_NEVER; number++) {
        if (period_seconds(number) >= seconds) {
            return number;
        }
    }
    return 0;
}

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

    return text != nullptr && strlen(k) < 8 &&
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
        bit = config_is_word(word, "zstd") ? POLICY_COMPRESSED
              : config_is_word(word, "encrypted")
                  ? POLICY_ENCRYPTED
                  : disk_class_find(word) << CLASS_SHIFT;
        if (bit == 0 || (*ret_suffixes & bit) != 0 ||
            (policy_class(bit) != 0 && policy_class(*ret_suffixes) != 0)) {
            return -EINVAL;
        }
        *ret_suffixes |= bit;
        text += 1 + length;
    }
    return 0;
}

static int parse_tier(const char *text,
                      uint32_t *ret_k,
                      uint32_t *ret_m,
                      uint32_t *ret_suffixes,
                      struct errmsg *msg)
{
    char coding[POLICY_TEXT_SIZE];
    size_t length = strcspn(text, ",");

    if (length >= sizeof coding ||
        parse_suffixes(text + length, ret_suffixes) != 0) {
        errmsg_set(
            msg,
            "invalid policy '%s': the allowed suffixes are ,zstd and "
            ",encrypted, each at most once, and one class: ,hdd ,ssd or ,nvme",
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

/* End `text` before the word, and return what follows that, or NULL. */
static char *split_at(char *text, const char *word)
{
    char *found = strcasestr(text, word);

    if (found == nullptr) {
        return nullptr;
    }
    *found = '\0';
    return found + strlen(word);
}

/* Parse "COLD after TIME", and add its bits to `*bits`. The text is modified.
 */
static int parse_cold(char *text, uint32_t *bits, struct errmsg *msg)
{
    const char *after = split_at(text, " after ");
    uint32_t period = after != nullptr ? parse_period(after) : 0;
    uint32_t k, m, suffixes;
    int rc = parse_tier(text, &k, &m, &suffixes, msg);

    if (rc != 0) {
        return rc;
    }
    if (k == 0) {
        errmsg_set(
            msg, "invalid cold policy '%s': name its coding, as in ec:4+2,hdd",
            text);
        return -EINVAL;
    }
    if (period == 0) {
        errmsg_set(msg,
                   "invalid time '%s' after which data becomes cold: expected "
                   "1s to 3650d, or never",
                   after != nullptr ? after : "");
        return -EINVAL;
    }
    *bits |= period << PERIOD_SHIFT | (k - 1) << COLD_K_SHIFT |
             m << COLD_M_SHIFT | policy_class(suffixes) << COLD_CLASS_SHIFT |
             (policy_is_compressed(suffixes) ? COLD_COMPRESSED : 0) |
             (suffixes & POLICY_ENCRYPTED);
    return 0;
}

int policy_parse_full(const char *text,
                      uint32_t *ret_k,
                      uint32_t *ret_m,
                      uint32_t *ret_suffixes,
                      struct errmsg *msg)
{
    char hot[4 * POLICY_TEXT_SIZE];
    bool fits = snprintf(hot, sizeof hot, "%s", text) < (int)sizeof hot;
    char *cold = fits ? split_at(hot, " then ") : nullptr;
    int rc = parse_tier(fits ? hot : text, ret_k, ret_m, ret_suffixes, msg);

    return rc != 0 || cold == nullptr ? rc
                                      : parse_cold(cold, ret_suffixes, msg);
}

/* Returns the end of the text, which has fewer than TIER_TEXT_SIZE bytes. */
static char *print_tier(uint32_t policy, char *text)
{
    uint32_t k = policy_k(policy);
    uint32_t m = policy_m(policy);

    text += k == 1 ? snprintf(text, TIER_TEXT_SIZE, "copies:%" PRIu32, m + 1)
                   : snprintf(text, TIER_TEXT_SIZE, "ec:%" PRIu32 "+%" PRIu32,
                              k, m);
    if (policy_class(policy) != DISK_CLASS_ANY) {
        text = stpcpy(stpcpy(text, ","), disk_class_name(policy_class(policy)));
    }
    text = stpcpy(text, policy_is_compressed(policy) ? ",zstd" : "");
    return stpcpy(text, policy_is_encrypted(policy) ? ",encrypted" : "");
}

void policy_print(uint32_t k, uint32_t m, char *ret_text)
{
    (void)print_tier(policy_pack(k, m), ret_text);
}

void policy_print_full(uint32_t policy, char *ret_text)
{
    uint32_t after_s = policy_cold_after_s(policy);
    char *end = print_tier(policy, ret_text);

    if (policy_has_tiers(policy)) {
        const struct config_text after = config_print_seconds(after_s);

        end = print_tier(policy_cold(policy) & ~POLICY_ENCRYPTED,
                         stpcpy(end, " then "));
        (void)snprintf(end, (size_t)(ret_text + POLICY_TEXT_SIZE - end),
                       " after %s", after_s != 0 ? after.text : "never");
    }
}

uint32_t policy_pack(uint32_t k, uint32_t m)
{
    return k << K_SHIFT | m;
}

uint32_t policy_k(uint32_t policy)
{
    return policy >> K_SHIFT & K_MASK;
}

uint32_t policy_m(uint32_t policy)
{
    return policy & M_MASK;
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

uint32_t policy_class(uint32_t policy)
{
    return (policy >> CLASS_SHIFT) % DISK_CLASSES;
}

uint32_t policy_with_class(uint32_t policy, uint32_t disk_class)
{
    return policy | disk_class << CLASS_SHIFT;
}

bool policy_has_tiers(uint32_t policy)
{
    return (policy & COLD_BITS) != 0;
}

uint32_t policy_hot(uint32_t policy)
{
    return policy & ~COLD_BITS;
}

uint32_t policy_cold(uint32_t policy)
{
    if (!policy_has_tiers(policy)) {
        return policy;
    }
    return policy_pack((policy >> COLD_K_SHIFT) % EC_K_MAX + 1,
                       policy >> COLD_M_SHIFT & M_MASK) |
           (policy >> COLD_CLASS_SHIFT) % DISK_CLASSES << CLASS_SHIFT |
           ((policy & COLD_COMPRESSED) != 0 ? POLICY_COMPRESSED : 0) |
           (policy & POLICY_ENCRYPTED);
}

uint32_t policy_for_writes(uint32_t policy, uint32_t spilling)
{
    return (spilling >> policy_class(policy) & 1) != 0 ? policy_cold(policy)
                                                       : policy_hot(policy);
}

uint32_t policy_shape(uint32_t policy)
{
    return policy_hot(policy) & ~(POLICY_ENCRYPTED | POLICY_COMPRESSED);
}

uint32_t policy_least_m(uint32_t policy)
{
    return MIN(policy_m(policy), policy_m(policy_cold(policy)));
}

uint32_t policy_cold_after_s(uint32_t policy)
{
    return period_seconds(policy >> PERIOD_SHIFT);
}

bool policy_needs_classes(uint32_t policy)
{
    return policy_class(policy) != DISK_CLASS_ANY || policy_has_tiers(policy);
}

uint32_t policy_of_object(const struct object_id *id,
                          uint32_t k,
                          uint32_t m,
                          uint32_t unit)
{
    uint32_t policy =
        policy_with_class(policy_pack(k, m), object_id_class(id)) |
        ((unit & OBJECT_COMPRESSED) != 0 ? POLICY_COMPRESSED : 0);

    return object_id_key(id) != 0 ? policy_encrypt(policy) : policy;
}

struct objio_policy policy_to_objio(uint32_t policy,
                                    const struct objio_policy *defaults)
{
    uint32_t k = policy_k(policy);
    uint32_t m = policy_m(policy);

    if (policy == 0 || (policy_hot(policy) & ~POLICY_COMPRESSED) ==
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
        .disk_class = (uint8_t)policy_class(policy),
    };
}

bool policy_narrow(struct objio_policy *policy, uint32_t n_nodes)
{
    uint32_t n_beyond = MAX(policy->min_write - policy->k, 1);

    assert(n_nodes < policy->min_write);
    if (n_nodes <= n_beyond) {
        return false;
    }
    policy->m = MAX(policy->m, 1);
    policy->k = n_nodes > policy->m ? n_nodes - policy->m : 1;
    policy->min_write = policy->k + n_beyond;
    assert(policy->k < policy->min_write && policy->min_write <= n_nodes);
    policy->is_narrow = true;
    return true;
}

bool policy_is_valid(uint32_t policy)
{
    bool has_period = policy >> PERIOD_SHIFT == PERIOD_NEVER ||
                      policy_cold_after_s(policy) != 0;

    return policy == 0 ||
           (policy_k(policy) >= 1 && policy_k(policy) <= EC_K_MAX &&
            policy_m(policy) <= EC_M_MAX &&
            policy_m(policy_cold(policy)) <= EC_M_MAX &&
            has_period == policy_has_tiers(policy));
}
