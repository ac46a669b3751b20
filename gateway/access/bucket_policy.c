#include "gateway/access/bucket_policy.h"

#include <assert.h>
#include <string.h>
#include <strings.h>

#include "gateway/access/action.h"
#include "gateway/access/wildcard.h"
#include "gateway/auth/users.h"

/* A user's DeleteObjects is evaluated for up to 1,000 keys. */
constexpr int64_t BULK_STEPS_MAX = INT64_C(32) << 20;

static const struct wildcard_syntax plain_syntax = { .has_wildcards = true };

/* Whether an item of the list matches `text`, or for a negated list, none. */
static bool selects(const struct policy_list *list,
                    const char *text,
                    const struct wildcard_syntax *syntax)
{
    for (size_t i = 0; i < list->n_items; i++) {
        if (wildcard_match(list->items[i], text, syntax)) {
            return !list->is_negated;
        }
    }
    return list->is_negated;
}

/* An anonymous user has the empty name, which only "*" matches. */
static bool selects_user(const struct policy_statement *statement,
                         const struct user *user,
                         struct wildcard_syntax syntax)
{
    syntax.has_variables = false;
    return selects(&statement->principals, user != nullptr ? user->name : "",
                   &syntax);
}

static bool selects_action(const struct policy_statement *statement,
                           const struct action *action,
                           struct wildcard_syntax syntax)
{
    assert(action != nullptr);
    syntax.has_variables = false;
    syntax.ignores_case = true;
    return selects(&statement->actions, action->name, &syntax);
}

static bool is_public(const struct policy_statement *statement)
{
    for (size_t i = 0; i < statement->n_conditions; i++) {
        if (policy_condition_excludes_public(&statement->conditions[i])) {
            return false;
        }
    }
    /* Only an identity policy has an Allow with negated principals. */
    return statement->is_allow && !statement->principals.is_negated &&
           selects_user(statement, nullptr, plain_syntax);
}

/* Whether a text is the name, or an ARN that ends with it or has it as the
 * account of "root". */
static bool is_name(const char *text, const char *name)
{
    const char *last = strrchr(text, '/');
    size_t length = strlen(name);

    if (last == nullptr && strncmp(text, IAM_ARN, strlen(IAM_ARN)) == 0) {
        text += strlen(IAM_ARN);
        return strncasecmp(text, name, length) == 0 && text[length] == ':';
    }
    return strcasecmp(last != nullptr ? last + 1 : text, name) == 0;
}

static bool has_user_variable(const char *text)
{
    return strcasestr(text, "${aws:user") != nullptr;
}

static bool condition_names(const struct policy_condition *condition,
                            const char *name,
                            bool counts_variables)
{
    bool is_of_user = query_key_names_user(condition->key);

    for (size_t i = 0; i < condition->n_values; i++) {
        const char *value = condition->values[i];

        if ((is_of_user && is_name(value, name)) ||
            (counts_variables && condition->has_variables &&
             has_user_variable(value))) {
            return true;
        }
    }
    return false;
}

/* A namesake has no name in a list by which it would gain. */
static bool hides_name(const struct bucket_policy *policy,
                       const struct policy_statement *statement,
                       const struct policy_list *list)
{
    return policy->is_for_namesake && statement->is_allow != list->is_negated;
}

static bool applies(const struct bucket_policy *policy,
                    const struct policy_statement *statement,
                    const struct query *query,
                    const char *resource,
                    const struct wildcard_syntax *syntax)
{
    const struct action *action =
        action_of(query->operation, query->version_id != nullptr);
    const struct user *user = query->request->user;
    bool is_nameless = hides_name(policy, statement, &statement->principals);
    struct wildcard_syntax of_resources = *syntax;
    bool is_match;

    if (hides_name(policy, statement, &statement->resources)) {
        of_resources.user = nullptr;
    }
    is_match = selects_user(statement, is_nameless ? nullptr : user, *syntax) &&
               selects_action(statement, action, *syntax) &&
               selects(&statement->resources, resource, &of_resources);
    for (size_t i = 0;
         i < statement->n_conditions && is_match && *syntax->n_steps_left >= 0;
         i++) {
        const struct policy_condition *condition = &statement->conditions[i];

        is_match =
            policy->is_for_namesake && user != nullptr &&
                    condition_names(condition, user->name, true)
                ? !statement->is_allow
                : policy_condition_holds(condition, query, statement->is_allow,
                                         syntax->n_steps_left);
    }
    return is_match;
}

enum policy_effect bucket_policy_find(
    const struct bucket_policy *policy,
    const struct query *query,
    const struct policy_statement **ret_statement)
{
    struct s3_request *request = query->request;
    const struct user *user = request->user;
    const char *resource = query->bucket->name;
    int64_t n_steps_max =
        user != nullptr && request->operation == S3_OP_DELETE_OBJECTS
            ? BULK_STEPS_MAX
            : BUCKET_POLICY_STEPS_MAX;
    int64_t n_steps_left = n_steps_max - request->n_policy_steps;
    struct wildcard_syntax syntax = {
        .has_wildcards = true,
        .has_variables = policy->has_variables,
        .user = user != nullptr ? user->name : nullptr,
        .n_steps_left = &n_steps_left,
    };
    enum policy_effect effect = POLICY_NO_EFFECT;

    *ret_statement = nullptr;
    if (query->key != nullptr) {
        resource = arena_printf(request->arena, "%s/%s", resource, query->key);
    }
    for (size_t i = 0;
         i < policy->n_statements && effect != POLICY_DENY && n_steps_left >= 0;
         i++) {
        const struct policy_statement *statement = &policy->statements[i];

        if (applies(policy, statement, query, resource, &syntax) &&
            !(query->ignores_public && is_public(statement))) {
            effect = statement->is_allow ? POLICY_ALLOW : POLICY_DENY;
            *ret_statement = statement;
        }
    }
    request->n_policy_steps = n_steps_max - n_steps_left;
    if (n_steps_left < 0) {
        *ret_statement = nullptr;
        return POLICY_DENY;
    }
    return effect;
}

bool bucket_policy_may_allow(const struct bucket_policy *policy,
                             const struct user *user,
                             enum s3_operation operation)
{
    for (size_t i = 0; i < policy->n_statements; i++) {
        const struct policy_statement *statement = &policy->statements[i];

        if (statement->is_allow &&
            selects_user(statement, policy->is_for_namesake ? nullptr : user,
                         plain_syntax) &&
            (selects_action(statement, action_of(operation, false),
                            plain_syntax) ||
             selects_action(statement, action_of(operation, true),
                            plain_syntax))) {
            return true;
        }
    }
    return false;
}

bool bucket_policy_names(const struct bucket_policy *policy,
                         const char *name,
                         bool counts_variables)
{
    bool is_named = false;

    for (size_t i = 0; i < policy->n_statements && !is_named; i++) {
        const struct policy_statement *statement = &policy->statements[i];

        for (size_t j = 0; j < statement->principals.n_items; j++) {
            is_named |= strcmp(statement->principals.items[j], name) == 0;
        }
        for (size_t j = 0; j < statement->resources.n_items; j++) {
            is_named |= counts_variables && policy->has_variables &&
                        has_user_variable(statement->resources.items[j]);
        }
        for (size_t j = 0; j < statement->n_conditions; j++) {
            is_named |= condition_names(&statement->conditions[j], name,
                                        counts_variables);
        }
    }
    return is_named;
}

bool bucket_policy_is_public(const struct bucket_policy *policy)
{
    for (size_t i = 0; i < policy->n_statements; i++) {
        if (is_public(&policy->statements[i])) {
            return true;
        }
    }
    return false;
}
