#include "gateway/access/policy_users.h"

#include <string.h>

#include "cluster/map/cluster_s3.h"

#include "client/api/fs_whole.h"
#include "gateway/access/bucket_policy.h"
#include "gateway/store/store.h"

bool policy_users_is_namesake(const Gabion__S3__Bucket *settings,
                              const struct user *user)
{
    for (size_t i = 0; user != nullptr && i < settings->n_policy_user; i++) {
        if (strcmp(settings->policy_user[i]->name, user->name) == 0) {
            return !user_has_id(user, settings->policy_user[i]->id);
        }
    }
    return user != nullptr && user->has_predecessor;
}

/* Whether the meaning of a policy, which may be NULL, depends on a binding for
 * the user. Binding all users for a variable would bloat the settings. */
static bool concerns(const struct bucket_policy *policy,
                     const struct user *user)
{
    return policy != nullptr &&
           bucket_policy_names(policy, user->name, user->has_predecessor);
}

static const struct bucket_policy *parse(struct arena *arena,
                                         const struct bucket *bucket,
                                         const char *text)
{
    return *text != '\0' ? bucket_policy_parse_stored(arena, text, bucket->name)
                         : nullptr;
}

static void add(struct arena *arena,
                Gabion__S3__Bucket *settings,
                const char *name,
                uint64_t id)
{
    Gabion__S3__PolicyUser *binding =
        ARENA_NEW(arena, Gabion__S3__PolicyUser, 1);

    gabion__s3__policy_user__init(binding);
    binding->name = arena_strdup(arena, name);
    binding->id = id;
    settings->policy_user[settings->n_policy_user++] = binding;
}

bool policy_users_bind(struct s3_request *request,
                       struct bucket *bucket,
                       const char *old_text,
                       policy_users_admits_cb *admits,
                       const void *context)
{
    struct arena *arena = request->arena;
    Gabion__S3__Bucket *settings = bucket->settings;
    const Gabion__S3__Bucket before = *settings;
    const struct bucket_policy *policy = parse(arena, bucket, settings->policy);
    const struct bucket_policy *old = parse(arena, bucket, old_text);
    bool has_let_in = false;
    struct cluster_map *map;

    settings->n_policy_user = 0;
    if (policy == nullptr) {
        return false;
    }
    fs_whole_refresh_map(request->store->client);
    map = fs_whole_map(request->store->client);
    settings->policy_user =
        ARENA_NEW(arena, Gabion__S3__PolicyUser *, map->n_clients + 1);
    for (size_t i = 0; i < map->n_clients; i++) {
        const struct user *user =
            cluster_s3_is_user(&map->clients[i])
                ? users_find_id(request, map->clients[i].id)
                : nullptr;
        bool was_out, stays_out;

        if (user == nullptr || !concerns(policy, user)) {
            continue;
        }
        was_out =
            concerns(old, user) && policy_users_is_namesake(&before, user);
        stays_out =
            was_out && admits != nullptr && !admits(context, user->name);
        has_let_in |= was_out && !stays_out;
        add(arena, settings, user->name, stays_out ? 0 : user->id);
    }
    cluster_map_unref(map);
    if (!has_let_in && strcmp(old_text, before.policy) == 0) {
        *settings = before;
    }
    return has_let_in;
}
