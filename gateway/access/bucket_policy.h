/* Policies in the IAM policy language: those of buckets, and the *identity
 * policies* of users, keys and sessions. Pure.
 *
 * The parser refuses every element, action, operator and condition key that the
 * evaluation would not honour, so no part of a stored policy is ignored. In a
 * new policy it also refuses conditions that no request can match. */
#pragma once

#include <stddef.h>

#include "common/err.h"

#include "gateway/access/policy_condition.h"
#include "gateway/access/query.h"

constexpr unsigned BUCKET_POLICY_SIZE_MAX = 20u << 10;

/* The work that one request may spend on policies; see wildcard.h. */
constexpr int64_t BUCKET_POLICY_STEPS_MAX = INT64_C(2) << 20;

/* The resources of other services begin with this, which no bucket's name does.
 */
#define POLICY_FOREIGN_RESOURCE "/"

/* An element such as Action, or NotAction. */
struct policy_list {
    const char **items;
    size_t n_items;
    bool is_negated;
};

struct policy_statement {
    const char *sid; /* NULL: it has none */
    bool is_allow;
    struct policy_list principals; /* names of users, or "*" for everyone */
    struct policy_list actions;    /* patterns */
    struct policy_list resources;  /* patterns for "BUCKET" or "BUCKET/KEY" */
    struct policy_condition *conditions; /* all of them must hold */
    size_t n_conditions;
};

/* Everything but `text` is in the arena that was given to the parser. */
struct bucket_policy {
    const char *text;   /* borrowed */
    bool has_variables; /* see gateway/access/wildcard.h */
    struct policy_statement *statements;
    size_t n_statements;
    /* The policy means an earlier user by the caller's name. Whatever it allows
     * or spares that name is not the caller's, but what it denies is. */
    bool is_for_namesake;
};

enum policy_effect {
    POLICY_NO_EFFECT, /* no statement applies */
    POLICY_ALLOW,
    POLICY_DENY,
};

/* Parse the policy of the bucket called `bucket_name`. Returns NULL if it is
 * invalid, with the reason in `msg`, which may be NULL. */
const struct bucket_policy *bucket_policy_parse(struct arena *arena,
                                                const char *text,
                                                const char *bucket_name,
                                                struct errmsg *msg);

/* Parse a stored policy; with a `bucket_name` of NULL, an identity policy. A
 * mount may have renamed or copied a bucket since, so resources of any other
 * bucket stand for this one's. */
const struct bucket_policy *bucket_policy_parse_stored(struct arena *arena,
                                                       const char *text,
                                                       const char *bucket_name);

/* Parse a new identity policy. It has no principals, and may name any bucket.
 * Actions and resources of other services than S3 are accepted, but apart from
 * those of STS they match nothing. Errors are as for bucket_policy_parse().
 */
const struct bucket_policy *bucket_policy_parse_identity(struct arena *arena,
                                                         const char *text,
                                                         struct errmsg *msg);

/* Check a new identity policy, and return it without white space, in at most
 * BUCKET_POLICY_SIZE_MAX bytes. Errors are as for bucket_policy_parse(). */
char *bucket_policy_compact_identity(struct arena *arena,
                                     const char *text,
                                     struct errmsg *msg);

/* Apply the policy to a query whose operation has an action. A Deny overrides
 * any Allow. A condition on a deferred key counts in the user's favour. The
 * work for one request is bounded, and beyond that the result is POLICY_DENY.
 * `*ret_statement` is the one that has the effect, or NULL if none has or the
 * work exceeds its bound. */
enum policy_effect bucket_policy_find(
    const struct bucket_policy *policy,
    const struct query *query,
    const struct policy_statement **ret_statement);

/* Whether an Allow names the user and the operation, for any key or version. */
bool bucket_policy_may_allow(const struct bucket_policy *policy,
                             const struct user *user,
                             enum s3_operation operation);

/* Whether a principal or a condition has the name or, if `counts_variables`,
 * the policy has a variable for the user's name. */
bool bucket_policy_names(const struct bucket_policy *policy,
                         const char *name,
                         bool counts_variables);

/* Whether the policy allows something to everyone, without a condition that
 * names users or small networks. */
bool bucket_policy_is_public(const struct bucket_policy *policy);
