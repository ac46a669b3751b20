#include "transfer/carry/carry_revoked.h"

#include <string.h>

#include "cli/admin/map_change.h"
#include "cli/admin/newest_map.h"
#include "cli/admin/s3_identity.h"
#include "cluster/map/cluster_revoked.h"

/* Seal the pair of one of the sender's entries for the receiver, if possible.
 */
static Gabion__S3Key *translate(const Gabion__S3Key *entry,
                                const struct carry_masters *masters,
                                struct arena *arena)
{
    char secret[ACCESS_KEY_SECRET_SIZE];
    const struct access_key_pair pair = { cluster_s3_key_id(entry), secret };
    Gabion__S3Key *key = ARENA_NEW(arena, Gabion__S3Key, 1);

    gabion__s3_key__init(key);
    key->access_key = entry->access_key;
    if (masters == nullptr || !cluster_revoked_has_pair(entry) ||
        cluster_s3_key_secret(&masters->theirs, entry, secret) != 0 ||
        !access_key_is_secret(secret) ||
        s3_identity_seal_key(arena, &masters->ours, pair, key) != 0) {
        key->imported_key = arena_strdup(arena, pair.id);
    }
    explicit_bzero(secret, sizeof secret);
    return key;
}

static void find_keys(const Gabion__RemovedCopies *own,
                      const Gabion__RemovedCopies *theirs,
                      const struct carry_masters *masters,
                      struct arena *arena,
                      Gabion__RemovedCopies *news)
{
    news->key = ARENA_NEW(arena, Gabion__S3Key *, theirs->n_key + 1);
    for (size_t i = 0; i < theirs->n_key && i < CLUSTER_REVOKED_MAX; i++) {
        const Gabion__S3Key *entry = theirs->key[i];
        const Gabion__S3Key *known =
            cluster_revoked_find_key(own, entry->access_key);

        if (cluster_revoked_is_key(entry) &&
            (known == nullptr ||
             (masters != nullptr && !cluster_revoked_has_pair(known) &&
              cluster_revoked_has_pair(entry)))) {
            news->key[news->n_key++] = translate(entry, masters, arena);
        }
    }
}

static void add_user(const Gabion__RemovedCopies *own,
                     uint64_t id,
                     char *name,
                     struct arena *arena,
                     Gabion__RemovedCopies *news)
{
    Gabion__UserAlias *user;

    if (!role_is_name(name) || news->n_user == CLUSTER_REVOKED_MAX ||
        (id != 0 ? cluster_revoked_has_user(own, id)
                 : cluster_revoked_has_name(own, name))) {
        return;
    }
    user = ARENA_NEW(arena, Gabion__UserAlias, 1);
    gabion__user_alias__init(user);
    user->id = id;
    user->name = name;
    news->user[news->n_user++] = user;
}

Gabion__RemovedCopies *carry_revoked_find(const struct cluster_map *map,
                                          const Gabion__CarriedIdentities *all,
                                          const struct carry_masters *masters,
                                          struct arena *arena)
{
    static const Gabion__RemovedCopies none = GABION__REMOVED_COPIES__INIT;
    const Gabion__RemovedCopies *theirs =
        all->removed != nullptr ? all->removed : &none;
    const Gabion__RemovedCopies *own = map->removed_copies;
    Gabion__RemovedCopies *news = ARENA_NEW(arena, Gabion__RemovedCopies, 1);

    gabion__removed_copies__init(news);
    find_keys(own, theirs, masters, arena, news);
    news->user =
        ARENA_NEW(arena, Gabion__UserAlias *, theirs->n_user + all->n_user + 1);
    for (size_t i = 0; i < theirs->n_user; i++) {
        add_user(own, theirs->user[i]->id, theirs->user[i]->name, arena, news);
    }
    /* The sender may still have the copy of a user that is removed here. */
    for (size_t i = 0; i < all->n_user; i++) {
        const Gabion__Client *user = all->user[i];

        if (user->s3 != nullptr && user->s3->identity != nullptr &&
            cluster_revoked_has_user(own, user->s3->identity->source_id)) {
            add_user(own, user->id, user->name, arena, news);
        }
    }
    return news;
}

static int sweep_user(const struct tree_call *call,
                      const struct cluster_client_entry *user,
                      const Gabion__RemovedCopies *news,
                      const struct carry_masters *masters,
                      struct errmsg *msg)
{
    struct arena arena = { 0 };
    Gabion__S3Identity *identity = s3_identity_copy(&arena, user);
    int rc = 0;

    if (s3_identity_drop_revoked(identity, news,
                                 masters != nullptr ? &masters->ours
                                                    : nullptr) > 0) {
        rc = s3_identity_save(call, user, identity, msg);
    }
    arena_close(&arena);
    return rc;
}

/* A recorded key is no news the next time, so the users lose it first. */
int carry_revoked_apply(struct tree_call *call,
                        Gabion__RemovedCopies *news,
                        const struct carry_masters *masters,
                        struct errmsg *msg)
{
    Gabion__ChangeS3User change;
    int rc = 0;

    if (news->n_key + news->n_user == 0) {
        return 0;
    }
    for (size_t i = 0; rc == 0 && i < call->map->n_clients; i++) {
        if (cluster_s3_is_user(&call->map->clients[i])) {
            rc = sweep_user(call, &call->map->clients[i], news, masters, msg);
        }
    }
    if (rc == 0 && call->map->feature_level >= FEATURE_LEVEL_REVOKED_KEYS) {
        gabion__change_s3_user__init(&change);
        change.revoked = news;
        rc = CALL_CHANGE_CLIENT(TO_PLANNER(call->rpc, call->map, msg), nullptr,
                                .s3 = &change);
    }
    return rc != 0 ? rc : newest_map(call->rpc, &call->map);
}
