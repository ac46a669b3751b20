/* The patterns of bucket policies, in which '*' matches any text and '?' one
 * character. Matching takes time proportional to the product of the two sizes
 * at most. Pure. */
#pragma once

#include <stdint.h>

/* Zero-initialized: an exact comparison. */
struct wildcard_syntax {
    bool has_wildcards;
    bool ignores_case; /* of ASCII letters */
    /* ${aws:username} and ${aws:userid} stand for `user`; ${*}, ${?} and ${$}
     * stand for these characters. */
    bool has_variables;
    const char *user; /* borrowed; NULL: the first two match nothing */
    /* Borrowed; NULL: no limit. Matching subtracts about one for each character
     * that it compares. If this becomes negative, the result is meaningless. */
    int64_t *n_steps_left;
};

bool wildcard_match(const char *pattern,
                    const char *text,
                    const struct wildcard_syntax *syntax);

/* Match with wildcards, without variables, and ignoring case. */
bool wildcard_match_any_case(const char *pattern, const char *text);

/* Whether every "${" in the pattern starts a known variable. */
bool wildcard_variables_are_known(const char *pattern);
