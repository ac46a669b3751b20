#include "cluster/map/cluster_s3.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/wire.h"

/* The last second of the year 9999. */
constexpr int64_t EXPIRY_S_MAX = 253402300799;

bool cluster_s3_is_user(const struct cluster_client_entry *client)
{
    return !client->is_removed && client->s3.access_key[0] != '\0';
}

size_t cluster_s3_count_keys(const struct cluster_s3_user *user)
{
    return user->identity != nullptr ? user->identity->n_key
                                     : user->access_key[0] != '\0';
}

Gabion__S3Key cluster_s3_key(const struct cluster_s3_user *user, size_t index)
{
    Gabion__S3Key key;

    gabion__s3_key__init(&key);
    assert(index < cluster_s3_count_keys(user));
    if (user->identity != nullptr) {
        return *user->identity->key[index];
    }
    key.access_key = (char *)wire_text(user->access_key).data;
    if (user->import.id[0] != '\0') {
        key.imported_key = (char *)wire_text(user->import.id).data;
        key.sealed_secret =
            wire_bytes(user->import.sealed, sizeof user->import.sealed);
    }
    return key;
}

const char *cluster_s3_key_id(const Gabion__S3Key *key)
{
    return key->imported_key[0] != '\0' ? key->imported_key : key->access_key;
}

bool cluster_s3_find_key(const struct cluster_s3_user *user,
                         const char *id,
                         Gabion__S3Key *ret_key)
{
    for (size_t i = 0; i < cluster_s3_count_keys(user); i++) {
        const char *own =
            user->identity != nullptr
                ? cluster_s3_key_id(user->identity->key[i])
                : access_key_public_id(user->access_key, &user->import);

        if (strcmp(own, id) == 0) {
            *ret_key = cluster_s3_key(user, i);
            return true;
        }
    }
    return false;
}

int cluster_s3_key_secret(const struct access_key_master *master,
                          const Gabion__S3Key *key,
                          char ret_secret[ACCESS_KEY_SECRET_SIZE])
{
    struct access_key_import import = { 0 };

    if (key->imported_key[0] != '\0') {
        assert(key->sealed_secret.len == sizeof import.sealed);
        (void)snprintf(import.id, sizeof import.id, "%s", key->imported_key);
        memcpy(import.sealed, key->sealed_secret.data, sizeof import.sealed);
    }
    return access_key_find_secret(master, key->access_key, &import, ret_secret);
}

/* --------------------------------------------------------------- validation */

static Gabion__S3Key old_pair(const Gabion__S3User *user)
{
    Gabion__S3Key key;

    gabion__s3_key__init(&key);
    key.access_key = user->access_key;
    key.imported_key = user->imported_key;
    key.sealed_secret = user->sealed_secret;
    return key;
}

static bool has_id(const Gabion__S3Key *key, const char *id)
{
    return id[0] != '\0' && (strcmp(key->access_key, id) == 0 ||
                             strcmp(key->imported_key, id) == 0);
}

static bool keys_share_id(const Gabion__S3Key *a, const Gabion__S3Key *b)
{
    return has_id(a, b->access_key) || has_id(a, b->imported_key);
}

static bool shares_id_with(const Gabion__S3User *user, Gabion__S3Key key)
{
    const Gabion__S3Key own = old_pair(user);

    for (size_t i = 0; user->identity != nullptr && i < user->identity->n_key;
         i++) {
        if (keys_share_id(user->identity->key[i], &key)) {
            return true;
        }
    }
    return keys_share_id(&own, &key);
}

bool cluster_s3_share_id(const Gabion__S3User *a, const Gabion__S3User *b)
{
    for (size_t i = 0; a->identity != nullptr && i < a->identity->n_key; i++) {
        if (shares_id_with(b, *a->identity->key[i])) {
            return true;
        }
    }
    return shares_id_with(b, old_pair(a));
}

static bool fits(const char *text)
{
    return strlen(text) <= CLUSTER_S3_TEXT_SIZE_MAX;
}

static bool is_name(const char *text)
{
    return text[0] != '\0' && strlen(text) <= CLUSTER_S3_NAME_SIZE_MAX;
}

static bool is_key(const Gabion__S3Key *key)
{
    return access_key_is_id(key->access_key) && fits(key->policy) &&
           key->expires_s >= 0 && key->expires_s <= EXPIRY_S_MAX &&
           (key->imported_key[0] == '\0'
                ? key->sealed_secret.len == 0
                : access_key_is_importable(key->imported_key) &&
                      key->sealed_secret.len == ACCESS_KEY_SEALED_SIZE);
}

static bool is_web(const Gabion__S3WebIdentity *web)
{
    return access_key_is_id(web->id) && is_name(web->issuer) &&
           is_name(web->audience) && is_name(web->claim) &&
           is_name(web->value) && fits(web->key_set) && fits(web->ca) &&
           web->duration_max_s <= CLUSTER_S3_SESSION_S_MAX;
}

/* What is wrong with the identity of a user, or NULL. */
static const char *find_defect(const Gabion__S3Identity *identity,
                               const Gabion__S3Key *old)
{
    if (identity->n_key > CLUSTER_S3_KEYS_MAX) {
        return "more than 100 access keys";
    }
    if (identity->n_web > CLUSTER_S3_WEBS_MAX) {
        return "more than 16 web identities";
    }
    if (!fits(identity->policy)) {
        return "too large a policy";
    }
    for (size_t i = 0; i < identity->n_key; i++) {
        const Gabion__S3Key *key = identity->key[i];

        if (!is_key(key)) {
            return "an invalid access key";
        }
        if (keys_share_id(key, old) &&
            (identity->policy[0] != '\0' || key->policy[0] != '\0' ||
             key->expires_s != 0)) {
            return "a restricted key that older gateways would accept";
        }
        for (size_t j = 0; j < i; j++) {
            if (keys_share_id(key, identity->key[j])) {
                return "the same access key twice";
            }
        }
    }
    for (size_t i = 0; i < identity->n_web; i++) {
        if (!is_web(identity->web[i])) {
            return "an invalid web identity";
        }
    }
    return nullptr;
}

bool cluster_s3_is_valid(const Gabion__S3Identity *identity)
{
    Gabion__S3Key none;

    gabion__s3_key__init(&none);
    return find_defect(identity, &none) == nullptr;
}

int cluster_s3_validate(const char *name,
                        const Gabion__S3User *user,
                        struct errmsg *msg)
{
    const Gabion__S3Key old = old_pair(user);
    const char *defect = is_key(&old) ? nullptr : "an invalid access key";

    if (defect == nullptr && user->identity != nullptr) {
        defect = user->identity->revision != 0
                     ? find_defect(user->identity, &old)
                     : "an identity without a revision";
    }
    if (defect != nullptr) {
        errmsg_set(msg, "client '%s' has %s", name, defect);
        return -EINVAL;
    }
    return 0;
}

/* ----------------------------------------------------------- removed copies */

static bool is_copy(const Gabion__S3User *user)
{
    return user != nullptr && user->identity != nullptr &&
           user->identity->source != 0;
}

static void forget_at(Gabion__RemovedCopies *all, size_t index)
{
    gabion__removed_copy__free_unpacked(all->copy[index], nullptr);
    all->n_copy--;
    memmove(all->copy + index, all->copy + index + 1,
            (all->n_copy - index) * sizeof(void *));
}

static void forget_name(Gabion__RemovedCopies *all, const char *name)
{
    for (size_t i = all != nullptr ? all->n_copy : 0; i-- > 0;) {
        if (strcmp(all->copy[i]->name, name) == 0) {
            forget_at(all, i);
        }
    }
}

static int remember(Gabion__RemovedCopies *all, const Gabion__Client *client)
{
    Gabion__RemovedCopy copy;
    int rc;

    gabion__removed_copy__init(&copy);
    copy.name = client->name;
    copy.source = client->s3->identity->source;
    copy.source_version = client->s3->identity->source_version;
    copy.source_id = client->s3->identity->source_id;
    rc = WIRE_APPEND(all, copy, &copy);
    if (all->n_copy > CLUSTER_S3_REMOVED_MAX) {
        forget_at(all, 0);
    }
    return rc;
}

int cluster_s3_track_copy(Gabion__ClusterMap *message,
                          const Gabion__Client *client,
                          const Gabion__S3User *next)
{
    bool is_removal = next == nullptr && is_copy(client->s3);

    if (is_removal || is_copy(next)) {
        forget_name(message->removed_copies, client->name);
    }
    if (!is_removal) {
        return 0;
    }
    if (message->removed_copies == nullptr) {
        message->removed_copies = wire_new(&gabion__removed_copies__descriptor);
    }
    return message->removed_copies != nullptr
               ? remember(message->removed_copies, client)
               : -ENOMEM;
}

static int clone_removed(const Gabion__RemovedCopies *all,
                         Gabion__RemovedCopies **ret_all)
{
    *ret_all = all != nullptr ? wire_clone(&all->base) : nullptr;
    return all == nullptr || *ret_all != nullptr ? 0 : -ENOMEM;
}

int cluster_s3_decode_removed(const Gabion__ClusterMap *message,
                              struct cluster_map *map)
{
    return clone_removed(message->removed_copies, &map->removed_copies);
}

int cluster_s3_encode_removed(const struct cluster_map *map,
                              Gabion__ClusterMap *message)
{
    return clone_removed(map->removed_copies, &message->removed_copies);
}
