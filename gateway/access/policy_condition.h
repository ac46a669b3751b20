/* The conditions of a bucket policy, as in the IAM policy language. Pure. */
#pragma once

#include <stddef.h>

#include "common/err.h"

#include "gateway/access/query.h"

/* The start of the ARN of a user. */
#define IAM_ARN "arn:aws:iam::"

/* The account in the ARNs that commands and the manual print for roles. It is
 * no caller's: the account of a user is its name. */
#define IAM_NO_ACCOUNT "000000000000"

/* One key of one operator, such as "StringLike": {"s3:prefix": ["a*", "b*"]}.
 * The strings are borrowed. */
struct policy_condition {
    const char *key;
    const char **values; /* one of them must match */
    size_t n_values;
    bool has_variables; /* see gateway/access/wildcard.h */

    /* Set by policy_condition_prepare(). */
    const struct policy_operator *op;
    bool is_if_exists, is_for_all, is_for_any;
};

/* Check the key and the values, and look up the operator.
 * Errors: -EINVAL, with the reason in `msg` */
MUST_CHECK int policy_condition_prepare(struct policy_condition *condition,
                                        const char *operator_name,
                                        struct errmsg *msg);

/* False if none of the values of a prepared condition can match its key. */
bool policy_condition_can_match(const struct policy_condition *condition);

/* Whether a prepared condition fails for every request that lacks its key. */
bool policy_condition_needs_key(const struct policy_condition *condition);

/* Evaluate a condition of an Allow or a Deny. A key that the query defers
 * counts in the user's favour, and one whose value is unknown against the user.
 * A temporary key does not escape a Deny that names the type of its parent.
 * `n_steps_left` is as in gateway/access/wildcard.h. */
bool policy_condition_holds(const struct policy_condition *condition,
                            const struct query *query,
                            bool is_allow,
                            int64_t *n_steps_left);

/* Whether only named users or small networks can satisfy the condition. As in
 * Amazon S3, a network is small up to /8 in IPv4 and /32 in IPv6. */
bool policy_condition_excludes_public(const struct policy_condition *condition);
