#include "gateway/access/decision.h"

#include <assert.h>

#include "gateway/access/action.h"
#include "gateway/access/owner.h"
#include "gateway/access/policy_users.h"
#include "gateway/access/s3_acl.h"
#include "gateway/auth/users.h"

const struct bucket_policy *decision_policy(struct s3_request *request,
                                            const struct bucket *bucket)
{
    const char *text = bucket->settings->policy;
    bool is_namesake;

    if (*text == '\0') {
        return nullptr;
    }
    if (request->policy == nullptr || request->policy->text != text) {
        request->policy =
            bucket_policy_parse_stored(request->arena, text, bucket->name);
    }
    is_namesake = policy_users_is_namesake(bucket->settings, request->user);
    if (request->policy != nullptr &&
        request->policy->is_for_namesake != is_namesake) {
        struct bucket_policy *copy =
            ARENA_NEW(request->arena, struct bucket_policy, 1);

        *copy = *request->policy;
        copy->is_for_namesake = is_namesake;
        request->policy = copy;
    }
    return request->policy;
}

/* The start of all keys that the query concerns; NULL: the whole bucket. */
static const char *key_prefix(const struct query *query)
{
    return query->key != nullptr ? query->key : query->prefix;
}

/* Clients probe a bucket before they use any key in it. */
static bool is_probe(enum s3_operation operation)
{
    return operation == S3_OP_HEAD_BUCKET ||
           operation == S3_OP_GET_BUCKET_LOCATION;
}

static enum decision conclude(const struct query *query,
                              enum decision decision,
                              const char *rule)
{
    const struct action *action =
        action_of(query->operation, query->version_id != nullptr);

    query->request->verdict =
        (struct s3_verdict){ rule, action != nullptr ? action->name : nullptr };
    return decision;
}

/* The limit of the user's client that the query exceeds, or NULL. */
static const char *exceeded_limit(const struct query *query,
                                  const struct action *action)
{
    const struct s3_request *request = query->request;
    const char *bucket_name = query->bucket->name;

    if (request->user != nullptr && request->user->is_read_only &&
        !action->is_read) {
        return "read-only";
    }
    return !owner_is_confined(request) ||
                   owner_path_contains(request, bucket_name,
                                       key_prefix(query)) ||
                   (is_probe(query->operation) &&
                    owner_path_is_in(request, bucket_name))
               ? nullptr
               : "path";
}

static bool manages_policy(enum s3_operation operation)
{
    return operation == S3_OP_GET_BUCKET_POLICY ||
           operation == S3_OP_PUT_BUCKET_POLICY ||
           operation == S3_OP_DELETE_BUCKET_POLICY;
}

/* ----------------------------------------------------------------- policies */

/* What a policy has decided. */
struct outcome {
    enum policy_effect effect;
    const char *kind;                         /* "user-policy" */
    const struct bucket_policy *policy;       /* NULL: it cannot be parsed */
    const struct policy_statement *statement; /* may be NULL */
};

static struct outcome evaluate(const struct query *query,
                               const char *kind,
                               const struct bucket_policy *policy)
{
    struct outcome outcome = { POLICY_DENY, kind, policy, nullptr };

    if (policy != nullptr) {
        outcome.effect = bucket_policy_find(policy, query, &outcome.statement);
    }
    return outcome;
}

static enum decision conclude_by(const struct query *query,
                                 struct outcome outcome)
{
    static const enum decision decisions[] = {
        [POLICY_NO_EFFECT] = DECISION_NOT_ALLOWED,
        [POLICY_ALLOW] = DECISION_ALLOWED,
        [POLICY_DENY] = DECISION_DENIED,
    };
    const struct policy_statement *statement = outcome.statement;
    struct arena *arena = query->request->arena;
    const char *part = outcome.effect == POLICY_NO_EFFECT ? "no-allow"
                       : outcome.policy == nullptr        ? "invalid"
                                                          : "too-complex";

    if (statement != nullptr) {
        assert(outcome.policy != nullptr);
        part = arena_printf(arena, "statement-%td%s%.64s",
                            statement - outcome.policy->statements + 1,
                            statement->sid != nullptr ? "/" : "",
                            statement->sid != nullptr ? statement->sid : "");
    }
    return conclude(query, decisions[outcome.effect],
                    arena_printf(arena, "%s/%s", outcome.kind, part));
}

static struct outcome apply_policy(const struct query *query)
{
    const Gabion__S3__Bucket *settings = query->bucket->settings;
    struct outcome outcome;

    if (*settings->policy == '\0') {
        return (struct outcome){ POLICY_NO_EFFECT };
    }
    outcome = evaluate(query, "bucket-policy",
                       decision_policy(query->request, query->bucket));
    if (outcome.effect == POLICY_ALLOW &&
        (settings->public_access_block & RESTRICT_PUBLIC_BUCKETS) != 0 &&
        bucket_policy_is_public(outcome.policy)) {
        return (struct outcome){ POLICY_NO_EFFECT };
    }
    return outcome;
}

/* The policies of the user, its key and its session, taken together. */
struct identity_outcome {
    struct outcome own; /* of the user's policy; no effect without one */
    /* A Deny of any of them, or else a key's or session's policy that has no
     * effect. Otherwise POLICY_ALLOW. */
    struct outcome limit;
};

static const struct bucket_policy *identity_policy(struct s3_request *request,
                                                   enum user_policy index)
{
    const char *text = request->user->policies[index];
    const struct bucket_policy **policy = &request->identity_policies[index];

    static_assert(N_USER_POLICIES == 3, "the size of identity_policies");
    if (*policy == nullptr || (*policy)->text != text) {
        *policy = bucket_policy_parse_stored(request->arena, text, nullptr);
    }
    return *policy;
}

static struct identity_outcome apply_identity(const struct query *query)
{
    static const char *const kinds[N_USER_POLICIES] = { "user-policy",
                                                        "key-policy",
                                                        "session-policy" };
    struct s3_request *request = query->request;
    struct identity_outcome result = { .limit = { POLICY_ALLOW } };

    for (enum user_policy i = 0;
         request->user != nullptr && i < N_USER_POLICIES &&
         result.limit.effect != POLICY_DENY;
         i++) {
        struct outcome outcome;

        if (request->user->policies[i] == nullptr) {
            continue;
        }
        outcome = evaluate(query, kinds[i], identity_policy(request, i));
        if (i == USER_POLICY) {
            result.own = outcome;
        }
        if (outcome.effect == POLICY_DENY ||
            (i != USER_POLICY && outcome.effect == POLICY_NO_EFFECT)) {
            result.limit = outcome;
        }
    }
    return result;
}

bool decision_policy_allows(const struct query *query)
{
    return apply_policy(query).effect == POLICY_ALLOW ||
           apply_identity(query).own.effect == POLICY_ALLOW;
}

/* -------------------------------------------------------- owners and grants */

/* The rule that allows an action on an object, or NULL. */
static const char *object_right(const struct query *query,
                                const struct action *action,
                                bool is_bucket_owner)
{
    struct s3_request *request = query->request;
    const Gabion__S3__Acl *acl;
    uint64_t owner;

    if (query->object == nullptr) {
        assert(query->is_preliminary);
        return "pending";
    }
    acl = query->object->acl;
    owner = owner_of_object(request, query->bucket, acl->owner);
    if (request->user != nullptr && !user_has_policy(request->user) &&
        request->user->id == owner) {
        return "owner";
    }
    /* No grant covers tags, so the bucket's owner could not be given them. */
    if (is_bucket_owner &&
        (owner == OWNER_OF_BUCKET || action->permission == PERMISSION_NONE)) {
        return "owner";
    }
    return s3_acl_grants(request, query->bucket, acl, is_bucket_owner,
                         action->permission)
               ? "acl"
               : nullptr;
}

/* The rule, 7 or 8, that allows the query, or NULL. */
static const char *find_right(const struct query *query,
                              const struct action *action,
                              bool is_bucket_owner)
{
    if (user_has_policy(query->request->user)) {
        is_bucket_owner = false;
    } else if (owner_is_confined(query->request)) {
        return "path";
    }
    if (action->scope == ACTION_ON_OBJECT) {
        return object_right(query, action, is_bucket_owner);
    }
    if (is_bucket_owner) {
        return "owner";
    }
    return s3_acl_grants(query->request, query->bucket,
                         query->bucket->settings->acl, false,
                         action->permission)
               ? "acl"
               : nullptr;
}

/* ---------------------------------------------------------------- decisions */

enum decision decide(const struct query *query)
{
    const struct action *action =
        action_of(query->operation, query->version_id != nullptr);
    const char *rule =
        action != nullptr ? exceeded_limit(query, action) : "unsupported";
    struct outcome bucket = { POLICY_NO_EFFECT };
    struct identity_outcome identity;
    bool is_bucket_owner;

    if (rule != nullptr) {
        return conclude(query, DECISION_DENIED, rule);
    }
    identity = apply_identity(query);
    if (identity.limit.effect == POLICY_DENY) {
        return conclude_by(query, identity.limit);
    }
    is_bucket_owner =
        owner_has_rights(query->request, query->bucket, key_prefix(query));
    if (!is_bucket_owner || !manages_policy(query->operation)) {
        bucket = apply_policy(query);
    }
    if (bucket.effect == POLICY_DENY) {
        return conclude_by(query, bucket);
    }
    if (identity.limit.effect != POLICY_ALLOW) {
        return conclude_by(query, identity.limit);
    }
    if (identity.own.effect == POLICY_ALLOW) {
        return conclude_by(query, identity.own);
    }
    if (bucket.effect == POLICY_ALLOW) {
        return conclude_by(query, bucket);
    }
    rule = find_right(query, action, is_bucket_owner);
    if (rule != nullptr) {
        return conclude(query, DECISION_ALLOWED, rule);
    }
    return user_has_policy(query->request->user)
               ? conclude_by(query, identity.own)
               : conclude(query, DECISION_NOT_ALLOWED, "no-grant");
}

enum decision decide_for_user(struct s3_request *request,
                              enum s3_operation operation,
                              const char *name)
{
    const struct bucket resource = { .name = name };
    const struct query query = { .request = request,
                                 .operation = operation,
                                 .bucket = &resource };
    struct identity_outcome identity;

    if (request->user == nullptr) {
        return conclude(&query, DECISION_DENIED, "anonymous");
    }
    identity = apply_identity(&query);
    if (identity.limit.effect != POLICY_ALLOW) {
        return conclude_by(&query, identity.limit);
    }
    return user_has_policy(request->user)
               ? conclude_by(&query, identity.own)
               : conclude(&query, DECISION_ALLOWED, "user");
}
