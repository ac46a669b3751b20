#include "cli/admin/s3_identity.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/map_change.h"
#include "cluster/map/cluster_revoked.h"

Gabion__S3Identity *s3_identity_copy(struct arena *arena,
                                     const struct cluster_client_entry *client)
{
    Gabion__S3Identity plain;
    const Gabion__S3Identity *identity = &plain;
    Gabion__S3Key key, *keys[] = { &key };
    Gabion__S3Identity *copy;
    uint8_t *bytes;

    gabion__s3_identity__init(&plain);
    if (client != nullptr && client->s3.identity != nullptr) {
        identity = client->s3.identity;
    } else if (client != nullptr && cluster_s3_is_user(client)) {
        key = cluster_s3_key(&client->s3, 0);
        plain.key = keys;
        plain.n_key = 1;
    }
    bytes =
        arena_alloc(arena, gabion__s3_identity__get_packed_size(identity) + 1);
    copy = arena_unpack(arena, &gabion__s3_identity__descriptor, bytes,
                        gabion__s3_identity__pack(identity, bytes));
    assert(copy != nullptr);
    return copy;
}

Gabion__S3Key *s3_identity_find_key(const Gabion__S3Identity *identity,
                                    const char *id)
{
    for (size_t i = 0; i < identity->n_key; i++) {
        if (strcmp(cluster_s3_key_id(identity->key[i]), id) == 0) {
            return identity->key[i];
        }
    }
    return nullptr;
}

/* Copy an array of `n` pointers, with room for one more. */
static void *extend(struct arena *arena, const void *array, size_t n)
{
    void *copy = arena_array(arena, n + 1, sizeof(void *));

    return n > 0 ? memcpy(copy, array, n * sizeof(void *)) : copy;
}

int s3_identity_seal_key(struct arena *arena,
                         const struct access_key_master *master,
                         struct access_key_pair pair,
                         Gabion__S3Key *key)
{
    struct access_key_import *import =
        ARENA_NEW(arena, struct access_key_import, 1);
    int rc = access_key_seal(master, key->access_key, pair, import);

    if (rc == 0) {
        key->imported_key = import->id;
        key->sealed_secret =
            (ProtobufCBinaryData){ sizeof import->sealed, import->sealed };
    }
    return rc;
}

int s3_identity_add_key(struct arena *arena,
                        Gabion__S3Identity *identity,
                        const struct access_key_master *master,
                        struct access_key_pair pair,
                        Gabion__S3Key **ret_key)
{
    Gabion__S3Key *key = ARENA_NEW(arena, Gabion__S3Key, 1);
    int rc;

    gabion__s3_key__init(key);
    key->access_key = arena_alloc(arena, ACCESS_KEY_ID_SIZE);
    rc = access_key_generate_id(key->access_key);
    if (rc == 0 && pair.id != nullptr) {
        rc = s3_identity_seal_key(arena, master, pair, key);
    }
    if (rc == 0) {
        identity->key = extend(arena, identity->key, identity->n_key);
        identity->key[identity->n_key++] = *ret_key = key;
    }
    return rc;
}

void s3_identity_remove_key(Gabion__S3Identity *identity,
                            const Gabion__S3Key *key)
{
    size_t n = 0;

    for (size_t i = 0; i < identity->n_key; i++) {
        if (identity->key[i] != key) {
            identity->key[n++] = identity->key[i];
        }
    }
    assert(n + 1 == identity->n_key);
    identity->n_key = n;
}

bool s3_identity_key_has_pair(const struct access_key_master *master,
                              const Gabion__S3Key *key,
                              struct access_key_pair pair)
{
    char secret[ACCESS_KEY_SECRET_SIZE];

    return pair.id != nullptr && strcmp(pair.id, cluster_s3_key_id(key)) == 0 &&
           cluster_s3_key_secret(master, key, secret) == 0 &&
           strcmp(pair.secret, secret) == 0;
}

bool s3_identity_is_revoked(const Gabion__RemovedCopies *revoked,
                            const struct access_key_master *master,
                            struct access_key_pair pair)
{
    for (size_t i = 0; revoked != nullptr && i < revoked->n_key; i++) {
        if (cluster_revoked_has_pair(revoked->key[i]) &&
            s3_identity_key_has_pair(master, revoked->key[i], pair)) {
            return true;
        }
    }
    return false;
}

size_t s3_identity_drop_revoked(Gabion__S3Identity *identity,
                                const Gabion__RemovedCopies *revoked,
                                const struct access_key_master *master)
{
    size_t n_before = identity->n_key + identity->n_web;
    char secret[ACCESS_KEY_SECRET_SIZE];
    size_t n_webs = 0;

    for (size_t i = identity->n_key; i-- > 0;) {
        const Gabion__S3Key *key = identity->key[i];
        const struct access_key_pair pair = { cluster_s3_key_id(key), secret };

        if (cluster_revoked_find_key(revoked, key->access_key) != nullptr ||
            (master != nullptr &&
             cluster_s3_key_secret(master, key, secret) == 0 &&
             s3_identity_is_revoked(revoked, master, pair))) {
            s3_identity_remove_key(identity, key);
        }
    }
    explicit_bzero(secret, sizeof secret);
    for (size_t i = 0; i < identity->n_web; i++) {
        if (cluster_revoked_find_key(revoked, identity->web[i]->id) ==
            nullptr) {
            identity->web[n_webs++] = identity->web[i];
        }
    }
    identity->n_web = n_webs;
    return n_before - identity->n_key - identity->n_web;
}

static bool admit_same_tokens(const Gabion__S3WebIdentity *a,
                              const Gabion__S3WebIdentity *b)
{
    return strcmp(a->issuer, b->issuer) == 0 &&
           strcmp(a->audience, b->audience) == 0 &&
           strcmp(a->claim, b->claim) == 0 && strcmp(a->value, b->value) == 0;
}

int s3_identity_add_web(struct arena *arena,
                        Gabion__S3Identity *identity,
                        const Gabion__S3WebIdentity *wanted)
{
    Gabion__S3WebIdentity *web = ARENA_NEW(arena, Gabion__S3WebIdentity, 1);

    *web = *wanted;
    for (size_t i = 0; i < identity->n_web; i++) {
        if (admit_same_tokens(identity->web[i], web)) {
            web->id = identity->web[i]->id;
            identity->web[i] = web;
            return 0;
        }
    }
    web->id = arena_alloc(arena, ACCESS_KEY_ID_SIZE);
    identity->web = extend(arena, identity->web, identity->n_web);
    identity->web[identity->n_web++] = web;
    return access_key_generate_id(web->id);
}

static ProtobufCBinaryData pack_content(struct arena *arena,
                                        Gabion__S3Identity identity)
{
    ProtobufCBinaryData bytes;

    identity.revision = 0;
    identity.source = identity.source_version = identity.source_id = 0;
    bytes.data =
        arena_alloc(arena, gabion__s3_identity__get_packed_size(&identity) + 1);
    bytes.len = gabion__s3_identity__pack(&identity, bytes.data);
    return bytes;
}

bool s3_identity_is_equal(const Gabion__S3Identity *a,
                          const Gabion__S3Identity *b)
{
    struct arena arena = { 0 };
    ProtobufCBinaryData x = pack_content(&arena, *a);
    ProtobufCBinaryData y = pack_content(&arena, *b);
    bool is_equal = x.len == y.len && memcmp(x.data, y.data, x.len) == 0;

    arena_close(&arena);
    return is_equal;
}

/* ------------------------------------------------------------------- saving */

/* The first key that nothing restricts, or NULL. */
static const Gabion__S3Key *find_unrestricted(
    const Gabion__S3Identity *identity)
{
    for (size_t i = 0; identity->policy[0] == '\0' && i < identity->n_key;
         i++) {
        if (identity->key[i]->policy[0] == '\0' &&
            identity->key[i]->expires_s == 0) {
            return identity->key[i];
        }
    }
    return nullptr;
}

/* An S3User with the buffer that it may point to. */
struct stored_user {
    Gabion__S3User user;
    char id[ACCESS_KEY_ID_SIZE]; /* if no key is unrestricted */
};

/* Choose the form that cluster/map/cluster_s3.h describes.
 * Errors: those of getentropy(3) */
static int encode(Gabion__S3Identity *identity, struct stored_user *ret_stored)
{
    const Gabion__S3Key *key = find_unrestricted(identity);
    Gabion__S3User *user = &ret_stored->user;

    gabion__s3_user__init(user);
    if (key == nullptr || identity->n_key > 1 || identity->n_web > 0 ||
        identity->source != 0) {
        if (getentropy(&identity->revision, sizeof identity->revision) != 0) {
            return -errno;
        }
        identity->revision |= 1;
        user->identity = identity;
    }
    if (key != nullptr) {
        user->access_key = key->access_key;
        user->imported_key = key->imported_key;
        user->sealed_secret = key->sealed_secret;
        return 0;
    }
    user->access_key = ret_stored->id;
    return access_key_generate_id(ret_stored->id);
}

static int check_owners(const struct cluster_map *map,
                        const char *name,
                        const Gabion__S3Identity *identity,
                        struct errmsg *msg)
{
    for (size_t i = 0; i < map->n_clients; i++) {
        const struct cluster_client_entry *other = &map->clients[i];

        for (size_t j = 0;
             j < identity->n_key && strcmp(other->name, name) != 0; j++) {
            const char *id = cluster_s3_key_id(identity->key[j]);
            Gabion__S3Key found;

            if (cluster_s3_find_key(&other->s3, id, &found)) {
                errmsg_set(msg, "the access key '%s' belongs to S3 user '%s'",
                           id, other->name);
                return -EEXIST;
            }
        }
    }
    return 0;
}

static int prepare(const struct cluster_map *map,
                   const char *name,
                   Gabion__S3Identity *identity,
                   struct stored_user *ret_stored,
                   struct errmsg *msg)
{
    int rc = encode(identity, ret_stored);

    if (rc != 0) {
        errmsg_set(msg, "cannot generate random bytes: %s", err_text(rc));
        return rc;
    }
    rc = cluster_s3_validate(name, &ret_stored->user, msg);
    return rc == 0 ? check_owners(map, name, identity, msg) : rc;
}

int s3_identity_check(const struct cluster_map *map,
                      const char *name,
                      Gabion__S3Identity *identity,
                      struct errmsg *msg)
{
    struct stored_user stored;

    return prepare(map, name, identity, &stored, msg);
}

size_t s3_identity_size(Gabion__S3Identity *identity)
{
    struct stored_user stored;

    return encode(identity, &stored) == 0 && stored.user.identity != nullptr
               ? gabion__s3_identity__get_packed_size(identity)
               : 0;
}

static int save(const struct tree_call *call,
                const struct cluster_client_entry *client,
                Gabion__S3Identity *identity,
                bool is_copying,
                struct errmsg *msg)
{
    Gabion__ChangeS3User change;
    struct cluster_client_entry entry = *client;
    struct stored_user stored;

    gabion__change_s3_user__init(&change);
    change.is_copying = is_copying;
    change.previous_key = entry.s3.access_key;
    if (entry.s3.identity != nullptr) {
        change.previous_revision = entry.s3.identity->revision;
    }
    if (identity != nullptr) {
        int rc = prepare(call->map, entry.name, identity, &stored, msg);

        if (rc != 0) {
            return rc;
        }
        stored.user.uid = entry.s3.uid;
        stored.user.gid = entry.s3.gid;
        stored.user.owns_client = entry.s3.owns_client;
        change.user = &stored.user;
    }
    return CALL_CHANGE_CLIENT(TO_PLANNER(call->rpc, call->map, msg), nullptr,
                              .name = entry.name, .id = entry.id,
                              .s3 = &change);
}

int s3_identity_save(const struct tree_call *call,
                     const struct cluster_client_entry *client,
                     Gabion__S3Identity *identity,
                     struct errmsg *msg)
{
    return save(call, client, identity, false, msg);
}

int s3_identity_save_copy(const struct tree_call *call,
                          const struct cluster_client_entry *client,
                          Gabion__S3Identity *identity,
                          struct errmsg *msg)
{
    return save(call, client, identity, true, msg);
}
