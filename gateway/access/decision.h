/* The rules of authorization. The first that applies decides:
 *
 * 1. Denied: the operation has no action, changes something for a read-only
 *    user, or is outside the user's path.
 * 2. Allowed: the bucket's owner reads, replaces or deletes the bucket policy.
 *    No policy can lock its owner out.
 * 3. Denied: a statement of the bucket policy denies it, or the stored policy
 *    cannot be parsed.
 * 4. Allowed: the user has a path. Rule 1 has checked it.
 * 5. Allowed: the user owns the object, or for other actions the bucket.
 * 6. Allowed: the bucket policy allows it, unless the policy is public and the
 *    bucket restricts public policies.
 * 7. Allowed: the ACL grants it, unless the bucket disables ACLs, or the grant
 *    is public and the bucket ignores those.
 * 8. Nothing allows it, so it is refused as well. */
#pragma once

#include "gateway/access/bucket_policy.h"
#include "gateway/access/query.h"

enum decision {
    DECISION_DENIED,      /* by rule 1 or 3 */
    DECISION_NOT_ALLOWED, /* by rule 8 */
    DECISION_ALLOWED,
};

/* Decide a query on an existing bucket. For an action on an object,
 * `query->object` may be NULL only if the query is preliminary. */
enum decision decide(const struct query *query);

/* Whether rule 6 alone allows a query. */
bool decision_policy_allows(const struct query *query);

/* The parsed policy of a bucket, or NULL if it has none or an invalid one. The
 * request remembers the last result. */
const struct bucket_policy *decision_policy(struct s3_request *request,
                                            const struct bucket *bucket);
