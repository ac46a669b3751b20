#include "gateway/access/policy_condition.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "gateway/access/wildcard.h"
#include "gateway/auth/users.h"
#include "gateway/http/text.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/network.h"

#define DIGITS "0123456789"

constexpr unsigned ARN_SIZE = 256;

/* The cost of looking up a key or parsing a value, besides its length. */
constexpr int OPERAND_STEPS = 16;

enum operand {
    OPERAND_STRING,
    OPERAND_STRING_ANY_CASE,
    OPERAND_PATTERN,
    OPERAND_NUMBER,
    OPERAND_DATE,
    OPERAND_BOOL,
    OPERAND_NETWORK,
    OPERAND_ABSENCE,
};

/* How the request's number or date may compare with the policy's. */
enum {
    LESS = 1,
    EQUAL = 2,
    GREATER = 4
};

struct policy_operator {
    const char *name;
    enum operand operand;
    unsigned orders;
    bool is_negated; /* no value may match */
};

static const struct policy_operator operators[] = {
    { "StringEquals", OPERAND_STRING, EQUAL, false },
    { "StringNotEquals", OPERAND_STRING, EQUAL, true },
    { "StringEqualsIgnoreCase", OPERAND_STRING_ANY_CASE, EQUAL, false },
    { "StringNotEqualsIgnoreCase", OPERAND_STRING_ANY_CASE, EQUAL, true },
    { "StringLike", OPERAND_PATTERN, EQUAL, false },
    { "StringNotLike", OPERAND_PATTERN, EQUAL, true },
    { "ArnEquals", OPERAND_PATTERN, EQUAL, false },
    { "ArnNotEquals", OPERAND_PATTERN, EQUAL, true },
    { "ArnLike", OPERAND_PATTERN, EQUAL, false },
    { "ArnNotLike", OPERAND_PATTERN, EQUAL, true },
    { "NumericEquals", OPERAND_NUMBER, EQUAL, false },
    { "NumericNotEquals", OPERAND_NUMBER, EQUAL, true },
    { "NumericLessThan", OPERAND_NUMBER, LESS, false },
    { "NumericLessThanEquals", OPERAND_NUMBER, LESS | EQUAL, false },
    { "NumericGreaterThan", OPERAND_NUMBER, GREATER, false },
    { "NumericGreaterThanEquals", OPERAND_NUMBER, GREATER | EQUAL, false },
    { "DateEquals", OPERAND_DATE, EQUAL, false },
    { "DateNotEquals", OPERAND_DATE, EQUAL, true },
    { "DateLessThan", OPERAND_DATE, LESS, false },
    { "DateLessThanEquals", OPERAND_DATE, LESS | EQUAL, false },
    { "DateGreaterThan", OPERAND_DATE, GREATER, false },
    { "DateGreaterThanEquals", OPERAND_DATE, GREATER | EQUAL, false },
    { "Bool", OPERAND_BOOL, EQUAL, false },
    { "IpAddress", OPERAND_NETWORK, EQUAL, false },
    { "NotIpAddress", OPERAND_NETWORK, EQUAL, true },
    { "Null", OPERAND_ABSENCE, EQUAL, false },
    { nullptr, OPERAND_STRING, 0, false },
};

/* ---------------------------------------------------------------- operands */

/* Parse "DIGITS" or "DIGITS.DIGITS". */
static bool parse_number(const char *text, long double *ret_number)
{
    const char *end = text + strspn(text, DIGITS);

    if (end > text && *end == '.') {
        end += 1 + strspn(end + 1, DIGITS);
    }
    if (end == text || *end != '\0') {
        return false;
    }
    *ret_number = strtold(text, nullptr);
    return true;
}

/* A date is in ISO 8601, with or without a time, or is seconds since 1970. */
static bool parse_ordered(enum operand operand,
                          const char *text,
                          long double *ret_number)
{
    char midnight[64];
    int64_t time_s;

    if (parse_number(text, ret_number)) {
        return true;
    }
    snprintf(midnight, sizeof(midnight), "%.32sT00:00:00Z", text);
    if (operand != OPERAND_DATE || (!date_parse_iso(text, &time_s) &&
                                    !date_parse_iso(midnight, &time_s))) {
        return false;
    }
    *ret_number = (long double)time_s;
    return true;
}

static bool is_in_order(const struct policy_operator *op,
                        const char *limit_text,
                        const char *text)
{
    long double limit, number;

    if (!parse_ordered(op->operand, limit_text, &limit) ||
        !parse_ordered(op->operand, text, &number)) {
        return false;
    }
    if (number == limit) {
        return (op->orders & EQUAL) != 0;
    }
    return (op->orders & (number < limit ? LESS : GREATER)) != 0;
}

static bool is_valid_value(const struct policy_condition *condition,
                           const char *value)
{
    struct network network;
    long double number;

    switch (condition->op->operand) {
    case OPERAND_NUMBER:
    case OPERAND_DATE:
        return parse_ordered(condition->op->operand, value, &number);
    case OPERAND_BOOL:
    case OPERAND_ABSENCE:
        return strcasecmp(value, "true") == 0 ||
               strcasecmp(value, "false") == 0;
    case OPERAND_NETWORK:
        return network_parse(value, &network);
    default:
        return !condition->has_variables || wildcard_variables_are_known(value);
    }
}

/* ------------------------------------------------------------- preparation */

static bool skip(const char **text, const char *word)
{
    bool is_found = text_starts_with(*text, word);

    if (is_found) {
        *text += strlen(word);
    }
    return is_found;
}

/* Parse "[ForAllValues:|ForAnyValue:]OPERATOR[IfExists]". */
static bool parse_operator(struct policy_condition *condition, const char *name)
{
    condition->is_for_all = skip(&name, "ForAllValues:");
    condition->is_for_any =
        !condition->is_for_all && skip(&name, "ForAnyValue:");
    for (const struct policy_operator *op = operators; op->name != nullptr;
         op++) {
        const char *rest = name;

        if (!skip(&rest, op->name)) {
            continue;
        }
        condition->is_if_exists =
            op->operand != OPERAND_ABSENCE && skip(&rest, "IfExists");
        if (*rest == '\0') {
            condition->op = op;
            return true;
        }
    }
    return false;
}

int policy_condition_prepare(struct policy_condition *condition,
                             const char *operator_name,
                             struct errmsg *msg)
{
    if (!parse_operator(condition, operator_name)) {
        errmsg_set(msg, "Unsupported condition operator: %s", operator_name);
        return -EINVAL;
    }
    if (!query_key_is_known(condition->key)) {
        errmsg_set(msg, "Unsupported condition key: %s", condition->key);
        return -EINVAL;
    }
    for (size_t i = 0; i < condition->n_values; i++) {
        if (!is_valid_value(condition, condition->values[i])) {
            errmsg_set(msg, "Invalid value for %s: %s", operator_name,
                       condition->values[i]);
            return -EINVAL;
        }
    }
    return 0;
}

/* -------------------------------------------------------------- evaluation */

/* Spell the ARN of a user, or with the `kind` "role" that of its temporary
 * keys, for a comparison with `wanted`. Its account is the user's name, but a
 * policy may also use the forms that Principal accepts. A pattern gets that
 * freedom only for an account number, or else ":root" and the account of
 * another user would match everyone. */
static const char *user_arn(const char *name,
                            const char *kind,
                            const char *wanted,
                            char ret_arn[ARN_SIZE])
{
    bool is_exact = strpbrk(wanted, "*?$") == nullptr;
    const char *account = name;

    if (skip(&wanted, IAM_ARN)) {
        const char *rest = wanted + strcspn(wanted, ":");

        if (is_exact && strcmp(rest, ":root") == 0) {
            snprintf(ret_arn, ARN_SIZE, IAM_ARN "%s:root", name);
            return ret_arn;
        }
        if (rest - wanted < ROLE_NAME_SIZE &&
            (is_exact || wanted + strspn(wanted, DIGITS) == rest)) {
            account = wanted;
        }
    }
    snprintf(ret_arn, ARN_SIZE, IAM_ARN "%.*s:%s/%s",
             (int)strcspn(account, ":"), account, kind, name);
    return ret_arn;
}

/* How the values of a key are compared. */
struct comparison {
    struct wildcard_syntax syntax;
    bool is_user_arn, is_path; /* as in `struct query_values` */
    bool is_role;              /* the user's key is temporary */
};

static struct wildcard_syntax syntax_of(
    const struct policy_condition *condition)
{
    enum operand operand = condition->op->operand;

    return (struct wildcard_syntax){
        .has_wildcards = operand == OPERAND_PATTERN,
        .ignores_case = operand != OPERAND_PATTERN && operand != OPERAND_STRING,
        .has_variables = condition->has_variables,
    };
}

/* Whether a value of the request matches one of the condition's. */
static bool matches(const struct policy_condition *condition,
                    const struct comparison *comparison,
                    const char *actual)
{
    const struct wildcard_syntax *syntax = &comparison->syntax;
    enum operand operand = condition->op->operand;
    int64_t parse_steps = OPERAND_STEPS + (int64_t)strlen(actual);
    int64_t *n_steps_left = syntax->n_steps_left;
    bool is_match = false;
    char arn[ARN_SIZE];

    *n_steps_left -= parse_steps;
    for (size_t i = 0;
         i < condition->n_values && !is_match && *n_steps_left >= 0; i++) {
        const char *wanted = condition->values[i];

        if (operand == OPERAND_NUMBER || operand == OPERAND_DATE) {
            *n_steps_left -= parse_steps + (int64_t)strlen(wanted);
            is_match = is_in_order(condition->op, wanted, actual);
        } else if (operand == OPERAND_NETWORK) {
            *n_steps_left -= parse_steps;
            is_match = network_contains(wanted, actual);
        } else if (comparison->is_user_arn) {
            *n_steps_left -= parse_steps;
            is_match =
                wildcard_match(wanted, user_arn(actual, "user", wanted, arn),
                               syntax) ||
                (comparison->is_role &&
                 wildcard_match(wanted, user_arn(actual, "role", wanted, arn),
                                syntax));
        } else {
            wanted += comparison->is_path && *wanted == '/';
            is_match = wildcard_match(wanted, actual, syntax);
        }
    }
    return is_match;
}

static bool holds_for(const struct policy_condition *condition,
                      const struct comparison *comparison,
                      struct query_values actual)
{
    bool is_negated = condition->op->is_negated;
    size_t n_satisfied = 0;

    if (condition->op->operand == OPERAND_ABSENCE) {
        const struct comparison plain = { .syntax = comparison->syntax };

        return matches(condition, &plain,
                       actual.n_items == 0 ? "true" : "false");
    }
    if (actual.n_items == 0 && condition->is_if_exists) {
        return true;
    }
    for (size_t i = 0; i < actual.n_items; i++) {
        if (matches(condition, comparison, actual.items[i]) != is_negated) {
            n_satisfied++;
        }
    }
    if (condition->is_for_all || (is_negated && !condition->is_for_any)) {
        return n_satisfied == actual.n_items;
    }
    return n_satisfied > 0;
}

bool policy_condition_holds(const struct policy_condition *condition,
                            const struct query *query,
                            bool is_allow,
                            int64_t *n_steps_left)
{
    const struct s3_request *request = query->request;
    /* The request's arena would grow with each key of DeleteObjects. */
    struct arena arena = { 0 };
    struct query_values actual = query_get(&arena, query, condition->key);
    struct comparison comparison = { .syntax = syntax_of(condition),
                                     .is_user_arn = actual.is_user_arn,
                                     .is_path = actual.is_path };
    bool holds;

    comparison.syntax.n_steps_left = n_steps_left;
    if (request->user != nullptr) {
        comparison.syntax.user = request->user->name;
        comparison.is_role = request->user->session_name != nullptr;
    }
    if (actual.is_unknown) {
        holds = !is_allow;
    } else if (actual.is_deferred) {
        holds = is_allow;
    } else {
        holds = holds_for(condition, &comparison, actual) ||
                (!is_allow && !condition->op->is_negated &&
                 condition->op->operand != OPERAND_ABSENCE &&
                 actual.parent_item != nullptr &&
                 matches(condition, &comparison, actual.parent_item));
    }
    *n_steps_left -=
        OPERAND_STEPS + (int64_t)(request->n_headers + request->n_params);
    arena_close(&arena);
    return holds;
}

/* ----------------------------------------------------------------- analysis */

/* Whether a pattern can match a text that starts with `start`. */
static bool may_start_with(const char *pattern, const char *start)
{
    size_t length = MIN(strcspn(pattern, "*?"), strlen(start));

    return strncasecmp(pattern, start, length) == 0 && pattern[length] != '\0';
}

/* False if a value can match nothing that user_arn() spells. */
static bool may_be_user_arn(const char *value, bool has_wildcards)
{
    const char *tail = strrchr(value, ':');
    bool is_exact = strpbrk(value, "*?") == nullptr;

    if (!may_start_with(value, IAM_ARN) || (!is_exact && !has_wildcards)) {
        return false;
    }
    if (tail == nullptr || strcspn(tail, "*?") < strcspn(tail, "/")) {
        return true;
    }
    if (strcasecmp(tail, ":root") == 0) {
        return is_exact && strcmp(value, IAM_ARN IAM_NO_ACCOUNT ":root") != 0;
    }
    return (may_start_with(tail, ":user/") || may_start_with(tail, ":role/")) &&
           (!is_exact || role_is_name(strchr(tail, '/') + 1));
}

static bool may_equal(const char *value,
                      const struct query_domain *domain,
                      const struct wildcard_syntax *syntax)
{
    bool has_wildcards = syntax->has_wildcards;

    if (syntax->has_variables && strstr(value, "${") != nullptr) {
        return true;
    }
    if (domain->is_user_name && strpbrk(value, "*?") == nullptr) {
        return role_is_name(value) && strcmp(value, IAM_NO_ACCOUNT) != 0;
    }
    if (domain->is_user_arn) {
        return may_be_user_arn(value, has_wildcards);
    }
    for (const char *c = value; domain->alphabet != nullptr && *c != '\0';
         c++) {
        if (strchr(domain->alphabet, tolower((unsigned char)*c)) == nullptr &&
            !(has_wildcards && strchr("*?", *c) != nullptr)) {
            return false;
        }
    }
    return true;
}

bool policy_condition_can_match(const struct policy_condition *condition)
{
    const struct query_domain domain = query_key_domain(condition->key);
    struct comparison comparison = { .syntax = syntax_of(condition) };
    enum operand operand = condition->op->operand;
    int64_t n_steps_left = INT64_MAX;
    bool can_match = false;

    if (operand == OPERAND_ABSENCE || operand == OPERAND_NETWORK) {
        return operand == OPERAND_ABSENCE || domain.is_address;
    }
    if (domain.words != nullptr) {
        comparison.syntax.n_steps_left = &n_steps_left;
        for (size_t i = 0; domain.words[i] != nullptr && !can_match; i++) {
            can_match = matches(condition, &comparison, domain.words[i]);
        }
        return can_match;
    }
    if (operand == OPERAND_NUMBER || operand == OPERAND_DATE) {
        return !domain.is_address && !domain.is_user_arn;
    }
    for (size_t i = 0; i < condition->n_values && !can_match; i++) {
        can_match =
            may_equal(condition->values[i], &domain, &comparison.syntax);
    }
    return can_match;
}

bool policy_condition_needs_key(const struct policy_condition *condition)
{
    if (condition->op->operand == OPERAND_ABSENCE) {
        for (size_t i = 0; i < condition->n_values; i++) {
            if (strcasecmp(condition->values[i], "true") == 0) {
                return false;
            }
        }
        return true;
    }
    return !condition->is_if_exists && !condition->is_for_all &&
           (!condition->op->is_negated || condition->is_for_any);
}

static bool is_narrow(const struct policy_condition *condition,
                      const char *value)
{
    struct network network;

    switch (condition->op->operand) {
    case OPERAND_NETWORK:
        return strcasecmp(condition->key, "aws:SourceIp") == 0 &&
               network_parse(value, &network) &&
               network.n_bits >= (network.family == AF_INET ? 8 : 32);
    case OPERAND_STRING:
    case OPERAND_STRING_ANY_CASE:
    case OPERAND_PATTERN:
        return query_key_names_user(condition->key) &&
               strpbrk(value, "*?$") == nullptr;
    default:
        return false;
    }
}

bool policy_condition_excludes_public(const struct policy_condition *condition)
{
    if (condition->op->is_negated || condition->is_if_exists ||
        condition->is_for_all) {
        return false;
    }
    for (size_t i = 0; i < condition->n_values; i++) {
        if (!is_narrow(condition, condition->values[i])) {
            return false;
        }
    }
    return true;
}
