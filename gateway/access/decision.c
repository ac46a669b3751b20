#include "gateway/access/decision.h"

#include <assert.h>

#include "gateway/access/action.h"
#include "gateway/access/owner.h"
#include "gateway/access/s3_acl.h"
#include "gateway/auth/users.h"

const struct bucket_policy *decision_policy(struct s3_request *request,
                                            const struct bucket *bucket)
{
    const char *text = bucket->settings->policy;

    if (*text == '\0') {
        return NULL;
    }
    if (request->policy == NULL || request->policy->text != text) {
        request->policy =
            bucket_policy_parse_stored(request->arena, text, bucket->name);
    }
    return request->policy;
}

/* The start of all keys that the query concerns; NULL: the whole bucket. */
static const char *key_prefix(const struct query *query)
{
    return query->key != NULL ? query->key : query->prefix;
}

/* Clients probe a bucket before they use any key in it. */
static bool is_probe(enum s3_operation operation)
{
    return operation == S3_OP_HEAD_BUCKET ||
           operation == S3_OP_GET_BUCKET_LOCATION;
}

static bool is_within_limits(const struct query *query,
                             const struct action *action)
{
    const struct s3_request *request = query->request;
    const char *bucket_name = query->bucket->name;

    if (request->user != NULL && request->user->is_read_only &&
        !action->is_read) {
        return false;
    }
    return !owner_is_confined(request) ||
           owner_path_contains(request, bucket_name, key_prefix(query)) ||
           (is_probe(query->operation) &&
            owner_path_is_in(request, bucket_name));
}

static bool manages_policy(enum s3_operation operation)
{
    return operation == S3_OP_GET_BUCKET_POLICY ||
           operation == S3_OP_PUT_BUCKET_POLICY ||
           operation == S3_OP_DELETE_BUCKET_POLICY;
}

static enum policy_effect apply_policy(const struct query *query)
{
    const Gabion__S3__Bucket *settings = query->bucket->settings;
    const struct bucket_policy *policy =
        decision_policy(query->request, query->bucket);
    enum policy_effect effect;

    if (policy == NULL) {
        return *settings->policy == '\0' ? POLICY_NO_EFFECT : POLICY_DENY;
    }
    effect = bucket_policy_evaluate(policy, query);
    if (effect == POLICY_ALLOW &&
        (settings->public_access_block & RESTRICT_PUBLIC_BUCKETS) != 0 &&
        bucket_policy_is_public(policy)) {
        return POLICY_NO_EFFECT;
    }
    return effect;
}

bool decision_policy_allows(const struct query *query)
{
    return apply_policy(query) == POLICY_ALLOW;
}

static bool object_allows(const struct query *query,
                          const struct action *action,
                          bool is_bucket_owner)
{
    struct s3_request *request = query->request;
    const Gabion__S3__Acl *acl;
    uint64_t owner;

    if (query->object == NULL) {
        assert(query->is_preliminary);
        return true;
    }
    acl = query->object->acl;
    owner = owner_of_object(request, query->bucket, acl->owner);
    if (request->user != NULL && request->user->id == owner) {
        return true;
    }
    /* No grant covers tags, so the bucket's owner could not be given them. */
    if (is_bucket_owner &&
        (owner == OWNER_OF_BUCKET || action->permission == PERMISSION_NONE)) {
        return true;
    }
    return s3_acl_grants(request, query->bucket, acl, is_bucket_owner,
                         action->permission);
}

static bool acl_allows(const struct query *query,
                       const struct action *action,
                       bool is_bucket_owner)
{
    if (action->scope == ACTION_ON_OBJECT) {
        return object_allows(query, action, is_bucket_owner);
    }
    return is_bucket_owner || s3_acl_grants(query->request, query->bucket,
                                            query->bucket->settings->acl, false,
                                            action->permission);
}

enum decision decide(const struct query *query)
{
    const struct action *action =
        action_of(query->operation, query->version_id != NULL);
    enum policy_effect effect;
    bool is_bucket_owner;

    if (action == NULL || !is_within_limits(query, action)) {
        return DECISION_DENIED;
    }
    is_bucket_owner =
        owner_has_rights(query->request, query->bucket, key_prefix(query));
    if (is_bucket_owner && manages_policy(query->operation)) {
        return DECISION_ALLOWED;
    }
    effect = apply_policy(query);
    if (effect == POLICY_DENY) {
        return DECISION_DENIED;
    }
    if (effect == POLICY_ALLOW || owner_is_confined(query->request) ||
        acl_allows(query, action, is_bucket_owner)) {
        return DECISION_ALLOWED;
    }
    return DECISION_NOT_ALLOWED;
}
