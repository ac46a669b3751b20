#include "gateway/access/bucket_policy.h"

#include <assert.h>
#include <string.h>

#include "gateway/access/action.h"
#include "gateway/access/wildcard.h"
#include "gateway/auth/users.h"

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
                         const struct user *user)
{
    static const struct wildcard_syntax syntax = { .has_wildcards = true };

    return selects(&statement->principals, user != NULL ? user->name : "",
                   &syntax);
}

static bool selects_action(const struct policy_statement *statement,
                           const struct query *query)
{
    static const struct wildcard_syntax syntax = { .has_wildcards = true,
                                                   .ignores_case = true };
    const struct action *action =
        action_of(query->operation, query->version_id != NULL);

    assert(action != NULL);
    return selects(&statement->actions, action->name, &syntax);
}

static bool conditions_hold(const struct policy_statement *statement,
                            const struct query *query)
{
    for (size_t i = 0; i < statement->n_conditions; i++) {
        if (!policy_condition_holds(&statement->conditions[i], query,
                                    statement->is_allow)) {
            return false;
        }
    }
    return true;
}

enum policy_effect bucket_policy_evaluate(const struct bucket_policy *policy,
                                          const struct query *query)
{
    const struct user *user = query->request->user;
    const char *resource = query->bucket->name;
    struct wildcard_syntax syntax = {
        .has_wildcards = true,
        .has_variables = policy->has_variables,
        .user = user != NULL ? user->name : NULL,
    };
    enum policy_effect effect = POLICY_NO_EFFECT;

    if (query->key != NULL) {
        resource =
            arena_printf(query->request->arena, "%s/%s", resource, query->key);
    }
    for (size_t i = 0; i < policy->n_statements && effect != POLICY_DENY; i++) {
        const struct policy_statement *statement = &policy->statements[i];

        if (selects_user(statement, user) && selects_action(statement, query) &&
            selects(&statement->resources, resource, &syntax) &&
            conditions_hold(statement, query)) {
            effect = statement->is_allow ? POLICY_ALLOW : POLICY_DENY;
        }
    }
    return effect;
}

static bool is_public(const struct policy_statement *statement)
{
    for (size_t i = 0; i < statement->n_conditions; i++) {
        if (policy_condition_excludes_public(&statement->conditions[i])) {
            return false;
        }
    }
    return statement->is_allow && selects_user(statement, NULL);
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
