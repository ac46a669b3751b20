#include "cluster/map/cluster_revoked.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/cluster_aliases.h"
#include "proto/wire.h"

/* The index of a key, or SIZE_MAX. */
static size_t find_key(const Gabion__RemovedCopies *all, const char *id)
{
    for (size_t i = 0; all != nullptr && i < all->n_key; i++) {
        if (strcmp(all->key[i]->access_key, id) == 0) {
            return i;
        }
    }
    return SIZE_MAX;
}

const Gabion__S3Key *cluster_revoked_find_key(const Gabion__RemovedCopies *all,
                                              const char *id)
{
    size_t index = find_key(all, id);

    return index != SIZE_MAX ? all->key[index] : nullptr;
}

bool cluster_revoked_has_user(const Gabion__RemovedCopies *all, uint64_t id)
{
    for (size_t i = 0; all != nullptr && id != 0 && i < all->n_user; i++) {
        if (all->user[i]->id == id) {
            return true;
        }
    }
    return false;
}

bool cluster_revoked_has_name(const Gabion__RemovedCopies *all,
                              const char *name)
{
    for (size_t i = 0; all != nullptr && i < all->n_user; i++) {
        if (strcmp(all->user[i]->name, name) == 0) {
            return true;
        }
    }
    return false;
}

bool cluster_revoked_has_pair(const Gabion__S3Key *entry)
{
    return entry->imported_key[0] == '\0' || entry->sealed_secret.len > 0;
}

bool cluster_revoked_is_key(const Gabion__S3Key *entry)
{
    bool is_imported = access_key_is_importable(entry->imported_key);

    return access_key_is_id(entry->access_key) &&
           (entry->sealed_secret.len == 0
                ? is_imported || entry->imported_key[0] == '\0'
                : is_imported &&
                      entry->sealed_secret.len == ACCESS_KEY_SEALED_SIZE);
}

bool cluster_revoked_is_valid(const Gabion__RemovedCopies *all)
{
    bool is_ok =
        all->n_key <= CLUSTER_REVOKED_MAX && all->n_user <= CLUSTER_REVOKED_MAX;

    for (size_t i = 0; is_ok && i < all->n_key; i++) {
        is_ok = cluster_revoked_is_key(all->key[i]);
    }
    for (size_t i = 0; is_ok && i < all->n_user; i++) {
        is_ok = role_is_name(all->user[i]->name);
    }
    return is_ok;
}

/* ------------------------------------------------------------------ entries */

/* NULL when out of memory. */
static Gabion__RemovedCopies *get_lists(Gabion__ClusterMap *message)
{
    assert(message->feature_level >= FEATURE_LEVEL_REVOKED_KEYS);
    if (message->removed_copies == nullptr) {
        message->removed_copies = wire_new(&gabion__removed_copies__descriptor);
    }
    return message->removed_copies;
}

/* Append a copy of `entry` to the repeated field at `field`. Errors: -ENOMEM */
static int append(void *field, size_t *n, const ProtobufCMessage *entry)
{
    ProtobufCMessage **list;
    int rc;

    assert(*n <= CLUSTER_REVOKED_MAX);
    rc = wire_append(field, n, entry);
    if (*n > CLUSTER_REVOKED_MAX) {
        memcpy(&list, field, sizeof list);
        protobuf_c_message_free_unpacked(list[0], nullptr);
        memmove(list, list + 1, --*n * sizeof(void *));
    }
    return rc;
}

/* An entry with its pair replaces one without. Errors: -EALREADY; -ENOMEM */
static int add_key(Gabion__RemovedCopies *all, const Gabion__S3Key *key)
{
    size_t index = find_key(all, key->access_key);
    Gabion__S3Key entry;

    gabion__s3_key__init(&entry);
    entry.access_key = key->access_key;
    entry.imported_key = key->imported_key;
    entry.sealed_secret = key->sealed_secret;
    if (index != SIZE_MAX) {
        if (cluster_revoked_has_pair(all->key[index]) ||
            !cluster_revoked_has_pair(key)) {
            return -EALREADY;
        }
        gabion__s3_key__free_unpacked(all->key[index], nullptr);
        memmove(all->key + index, all->key + index + 1,
                (--all->n_key - index) * sizeof(void *));
    }
    return append(&all->key, &all->n_key, &entry.base);
}

/* Errors: -EALREADY; -ENOMEM */
static int add_user(Gabion__RemovedCopies *all, uint64_t id, const char *name)
{
    Gabion__UserAlias entry;

    if (id != 0 ? cluster_revoked_has_user(all, id)
                : cluster_revoked_has_name(all, name)) {
        return -EALREADY;
    }
    gabion__user_alias__init(&entry);
    entry.id = id;
    entry.name = (char *)wire_text(name).data;
    return append(&all->user, &all->n_user, &entry.base);
}

int cluster_revoked_add_user(Gabion__ClusterMap *message,
                             uint64_t id,
                             const char *name)
{
    if (message->feature_level < FEATURE_LEVEL_REVOKED_KEYS) {
        return 0;
    }
    return get_lists(message) == nullptr ||
                   add_user(message->removed_copies, id, name) == -ENOMEM
               ? -ENOMEM
               : 0;
}

/* Errors: -ENOMEM */
static int drop_alias(Gabion__ClusterMap *message, uint64_t id)
{
    Gabion__UserAlias removal;

    gabion__user_alias__init(&removal);
    removal.id = id;
    return id != 0 ? cluster_aliases_change(message, &removal) : 0;
}

/* ------------------------------------------------------------------ changes */

/* A *credential* is a key or a web identity. `user` may be NULL. */
static size_t count_credentials(const Gabion__S3User *user)
{
    return user != nullptr && user->identity != nullptr
               ? user->identity->n_key + user->identity->n_web
               : user != nullptr;
}

static Gabion__S3Key get_credential(const Gabion__S3User *user, size_t index)
{
    const Gabion__S3Identity *identity = user->identity;
    Gabion__S3Key key;

    gabion__s3_key__init(&key);
    if (identity == nullptr) {
        key.access_key = user->access_key;
        key.imported_key = user->imported_key;
        key.sealed_secret = user->sealed_secret;
    } else if (index < identity->n_key) {
        key = *identity->key[index];
    } else {
        key.access_key = identity->web[index - identity->n_key]->id;
    }
    return key;
}

static bool has_credential(const Gabion__S3User *user, const char *id)
{
    for (size_t i = 0; i < count_credentials(user); i++) {
        if (strcmp(get_credential(user, i).access_key, id) == 0) {
            return true;
        }
    }
    return false;
}

/* A client that stays can become a user again, so only its name is recorded.
 * A copy takes the ids of its originals with it. */
static int track_removal(Gabion__ClusterMap *message,
                         const Gabion__Client *client,
                         bool stays)
{
    const Gabion__S3Identity *identity = client->s3->identity;
    int rc =
        cluster_revoked_add_user(message, stays ? 0 : client->id, client->name);

    if (rc != 0 || identity == nullptr || identity->source_id == 0) {
        return rc;
    }
    rc = cluster_revoked_add_user(message, identity->source_id, client->name);
    for (size_t i = message->n_alias; rc == 0 && i-- > 0;) {
        if (strcmp(message->alias[i]->name, client->name) == 0) {
            rc = drop_alias(message, message->alias[i]->id);
        }
    }
    return rc;
}

int cluster_revoked_track(Gabion__ClusterMap *message,
                          const Gabion__Client *client,
                          const Gabion__ChangeS3User *change)
{
    const Gabion__S3User *next = change != nullptr ? change->user : nullptr;

    for (size_t i = 0; i < count_credentials(next); i++) {
        const char *id = get_credential(next, i).access_key;

        if (!has_credential(client->s3, id) &&
            find_key(message->removed_copies, id) != SIZE_MAX) {
            return -EKEYREVOKED;
        }
    }
    if (message->feature_level < FEATURE_LEVEL_REVOKED_KEYS ||
        client->s3 == nullptr || (change != nullptr && change->is_copying)) {
        return 0;
    }
    for (size_t i = 0; i < count_credentials(client->s3); i++) {
        const Gabion__S3Key key = get_credential(client->s3, i);

        if (!has_credential(next, key.access_key) &&
            (get_lists(message) == nullptr ||
             add_key(message->removed_copies, &key) == -ENOMEM)) {
            return -ENOMEM;
        }
    }
    return next == nullptr ? track_removal(message, client, change != nullptr)
                           : 0;
}

int cluster_revoked_merge(Gabion__ClusterMap *message,
                          const Gabion__RemovedCopies *other)
{
    size_t n_aliases = message->n_alias;
    Gabion__RemovedCopies *all;
    bool has_grown = false;
    int rc = 0;

    if (message->feature_level < FEATURE_LEVEL_REVOKED_KEYS ||
        !cluster_revoked_is_valid(other)) {
        return -EINVAL;
    }
    all = get_lists(message);
    if (all == nullptr) {
        return -ENOMEM;
    }
    /* If not all fit, the oldest are left out. */
    for (size_t i = 0; rc != -ENOMEM && i < other->n_key; i++) {
        if (all->n_key + other->n_key - i <= CLUSTER_REVOKED_MAX) {
            rc = add_key(all, other->key[i]);
            has_grown |= rc == 0;
        }
    }
    for (size_t i = 0; rc != -ENOMEM && i < other->n_user; i++) {
        const Gabion__UserAlias *user = other->user[i];

        if (all->n_user + other->n_user - i <= CLUSTER_REVOKED_MAX) {
            rc = add_user(all, user->id, user->name);
            has_grown |= rc == 0;
        }
        rc = rc != -ENOMEM ? drop_alias(message, user->id) : rc;
    }
    if (rc == -ENOMEM || (!has_grown && message->n_alias == n_aliases)) {
        return rc == -ENOMEM ? rc : -EALREADY;
    }
    message->version++;
    return 0;
}
