#include "storaged/membership/client_change.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/cluster_aliases.h"
#include "cluster/map/cluster_reuse.h"
#include "cluster/map/cluster_revoked.h"
#include "cluster/map/cluster_s3.h"
#include "cluster/meta/ino.h"
#include "cluster/validate/validate.h"
#include "common/feature.h"
#include "common/tls/role.h"
#include "proto/wire.h"
#include "storaged/membership/client_numbers.h"

/* The client that has the name, or NULL. */
static Gabion__Client *find_client(const Gabion__ClusterMap *map,
                                   const char *name)
{
    for (size_t i = 0; i < map->n_client; i++) {
        if (!map->client[i]->removed &&
            strcmp(map->client[i]->name, name) == 0) {
            return map->client[i];
        }
    }
    return nullptr;
}

/* NULL when out of memory. */
static Gabion__Confines *copy_confines(const Gabion__Confines *confines,
                                       uint32_t number)
{
    Gabion__Confines *copy = wire_new(&gabion__confines__descriptor);

    if (copy == nullptr) {
        return nullptr;
    }
    copy->number = number;
    copy->root = confines->root;
    cluster_reuse_set_above(copy, confines->above);
    copy->read_only = confines->read_only;
    copy->squash = confines->squash;
    copy->path = strdup(confines->path);
    if (copy->path == nullptr) {
        free(copy);
        return nullptr;
    }
    return copy;
}

/* NULL when out of memory. */
static Gabion__Client *new_client(const Gabion__ChangeClientRequest *request,
                                  uint32_t number)
{
    Gabion__Client *client = wire_new(&gabion__client__descriptor);
    bool is_whole;

    if (client == nullptr) {
        return nullptr;
    }
    client->id = request->id;
    client->name = strdup(request->name);
    is_whole = client->name != nullptr;
    if (is_whole && request->confines != nullptr) {
        client->confines = copy_confines(request->confines, number);
        is_whole = client->confines != nullptr;
    }
    if (!is_whole) {
        free(client->name);
        free(client);
        return nullptr;
    }
    return client;
}

/* Whether the inode is the root of a realm that was made for a client. */
static bool is_realm(const Gabion__ClusterMap *map, uint64_t root)
{
    for (size_t i = 0; i < map->n_client; i++) {
        const Gabion__Confines *confines = map->client[i]->confines;

        if (confines != nullptr && confines->root == root &&
            confines->number == ino_realm(root)) {
            return true;
        }
    }
    return false;
}

/* Record the client's root directory, once it has been created. */
static int set_root(Gabion__ClusterMap *map,
                    Gabion__Client *client,
                    const Gabion__ChangeClientRequest *request)
{
    uint64_t root = request->confines != nullptr ? request->confines->root : 0;

    if (client->confines == nullptr || root == 0 ||
        root == client->confines->root) {
        return -EALREADY;
    }
    if (client->confines->root != 0 ||
        ino_realm(root) != client->confines->number) {
        return -EINVAL;
    }
    client->confines->root = root;
    map->version++;
    return 0;
}

/* For a request without a name: a rollback revives a removed volume. Its
 * `id` is the old root, which the caller has found to be gone. */
static int replace_root(Gabion__ClusterMap *map, uint64_t old, uint64_t root)
{
    int rc = -EINVAL;

    if (ino_realm(root) == 0) {
        return rc;
    }
    for (size_t i = 0; i < map->n_client && rc != -EBUSY; i++) {
        Gabion__Confines *confines = map->client[i]->confines;

        if (confines != nullptr &&
            ino_realm(confines->root) == ino_realm(root)) {
            bool is_expected = confines->root == old || confines->root == root;

            confines->root = root;
            rc = is_expected && map->client[i]->removed ? 0 : -EBUSY;
        }
    }
    map->version++;
    return rc;
}

static int add_client(Gabion__ClusterMap *map,
                      const Gabion__ChangeClientRequest *request,
                      const struct realm_set *resting)
{
    const Gabion__Confines *confines = request->confines;
    Gabion__Client *found = find_client(map, request->name);
    bool is_marked =
        (request->id & CLUSTER_CONFINED_BITS) == CLUSTER_CONFINED_BITS;
    uint32_t number = client_numbers_choose(map, resting);
    Gabion__Client **clients;

    if (!role_is_name(request->name) || is_marked != (confines != nullptr)) {
        return -EINVAL;
    }
    if (found != nullptr) {
        return found->id == request->id ? set_root(map, found, request)
                                        : -EEXIST;
    }
    if (confines != nullptr &&
        ((confines->root != 0 && !is_realm(map, confines->root)) ||
         (confines->above != 0 && !client_numbers_has(map, confines->above)))) {
        return -EINVAL;
    }
    if (map->n_client >= MAP_CLIENTS_MAX || number == 0) {
        return -ENOSPC;
    }
    clients = reallocarray(map->client, map->n_client + 1, sizeof(void *));
    if (clients == nullptr) {
        return -ENOMEM;
    }
    map->client = clients;
    clients[map->n_client] = new_client(request, number);
    if (clients[map->n_client] == nullptr) {
        return -ENOMEM;
    }
    if (confines != nullptr && map->feature_level >= FEATURE_LEVEL_DORMANCY) {
        clients[map->n_client]->confines->owner_uid = confines->owner_uid;
        clients[map->n_client]->confines->owner_gid = confines->owner_gid;
    }
    map->n_client++;
    map->version++;
    return 0;
}

static void clear_s3_user(Gabion__Client *client)
{
    if (client->s3 != nullptr) {
        gabion__s3_user__free_unpacked(client->s3, nullptr);
        client->s3 = nullptr;
    }
}

static int remove_client(Gabion__ClusterMap *map, const char *name)
{
    Gabion__Client *found = find_client(map, name);

    if (found == nullptr) {
        return -ENOENT;
    }
    if (cluster_revoked_track(map, found, nullptr) != 0 ||
        cluster_s3_track_copy(map, found, nullptr) != 0) {
        return -ENOMEM;
    }
    found->removed = true;
    clear_s3_user(found);
    cluster_aliases_remove(map, name); /* a later user is another one */
    map->version++;
    return 0;
}

static int change_aliases(Gabion__ClusterMap *map,
                          const Gabion__ChangeClientRequest *request)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < request->n_alias; i++) {
        rc = cluster_aliases_change(map, request->alias[i]);
    }
    map->version++;
    return rc;
}

static int set_limits(Gabion__ClusterMap *map,
                      const Gabion__ChangeClientRequest *request)
{
    const Gabion__ChangeLimits *change = request->limits;
    Gabion__Client *client = find_client(map, request->name);
    uint32_t old_ops;
    uint64_t old_bytes;

    if (client == nullptr || client->id != request->id) {
        return -ENOENT;
    }
    if (client->limits == nullptr) {
        client->limits = wire_new(&gabion__client_limits__descriptor);
    }
    if (client->limits == nullptr) {
        return -ENOMEM;
    }
    old_ops = client->limits->ops;
    old_bytes = client->limits->bytes;
    client->limits->ops = change->sets_ops ? change->ops : old_ops;
    client->limits->bytes = change->sets_bytes ? change->bytes : old_bytes;
    if (validate_limits(client->limits, nullptr) != 0) {
        return -ERANGE;
    }
    if (client->limits->ops == old_ops && client->limits->bytes == old_bytes) {
        return -EALREADY;
    }
    map->version++;
    return 0;
}

static const char *access_key_of(const Gabion__S3User *user)
{
    return user != nullptr ? user->access_key : "";
}

static uint64_t revision_of(const Gabion__S3User *user)
{
    return user != nullptr && user->identity != nullptr
               ? user->identity->revision
               : 0;
}

static bool is_same_user(const Gabion__S3User *a, const Gabion__S3User *b)
{
    return strcmp(access_key_of(a), access_key_of(b)) == 0 &&
           revision_of(a) == revision_of(b) &&
           (a == nullptr || b == nullptr ||
            (a->uid == b->uid && a->gid == b->gid));
}

static size_t identity_size(const Gabion__S3User *user)
{
    return user != nullptr && user->identity != nullptr
               ? gabion__s3_identity__get_packed_size(user->identity)
               : 0;
}

/* Check that `user` can replace the S3 access of `client`.
 * Errors: -EINVAL; -E2BIG */
static int check_s3_user(const Gabion__ClusterMap *map,
                         const Gabion__Client *client,
                         const Gabion__S3User *user)
{
    size_t size = identity_size(user);

    if (cluster_s3_validate(client->name, user, nullptr) != 0) {
        return -EINVAL;
    }
    for (size_t i = 0; i < map->n_client; i++) {
        const Gabion__S3User *other = map->client[i]->s3;

        if (other != nullptr && other != client->s3) {
            if (cluster_s3_share_id(user, other)) {
                return -EINVAL;
            }
            size += identity_size(other);
        }
    }
    return size <= CLUSTER_S3_TOTAL_SIZE_MAX ? 0 : -E2BIG;
}

static int set_s3_user(Gabion__ClusterMap *map,
                       const Gabion__ChangeClientRequest *request)
{
    const Gabion__S3User *user = request->s3->user;
    Gabion__Client *client = find_client(map, request->name);
    int rc;

    if (client == nullptr || client->id != request->id) {
        return -ENOENT;
    }
    if (is_same_user(client->s3, user)) {
        return -EALREADY;
    }
    if (strcmp(access_key_of(client->s3), request->s3->previous_key) != 0 ||
        (user != nullptr &&
         revision_of(client->s3) != request->s3->previous_revision)) {
        return -EBUSY;
    }
    rc = user != nullptr ? check_s3_user(map, client, user) : 0;
    rc = rc != 0 ? rc : cluster_revoked_track(map, client, request->s3);
    rc = rc != 0 ? rc : cluster_s3_track_copy(map, client, user);
    if (rc != 0) {
        return rc;
    }
    clear_s3_user(client);
    if (user != nullptr) {
        client->s3 = wire_clone(&user->base);
        if (client->s3 == nullptr) {
            return -ENOMEM;
        }
    }
    map->version++;
    return 0;
}

/* Errors: -EALREADY; -ENOMEM */
static int list_realm(uint32_t **list,
                      size_t *n,
                      uint32_t realm,
                      bool is_listed)
{
    uint32_t *realms;
    size_t i = 0;

    while (i < *n && (*list)[i] != realm) {
        i++;
    }
    if ((i < *n) == is_listed) {
        return -EALREADY;
    }
    realms = reallocarray(*list, *n + 1, sizeof *realms);
    if (realms == nullptr) {
        return -ENOMEM;
    }
    *list = realms;
    if (is_listed) {
        realms[(*n)++] = realm;
    } else {
        realms[i] = realms[--*n];
    }
    return 0;
}

static int set_mirrored(Gabion__ClusterMap *map,
                        const Gabion__ChangeClientRequest *request)
{
    int draining_rc;
    int rc;

    if (!client_numbers_has(map, request->realm) ||
        (request->is_draining && !request->is_mirrored)) {
        return -EINVAL;
    }
    rc = list_realm(&map->mirrored, &map->n_mirrored, request->realm,
                    request->is_mirrored);
    draining_rc = list_realm(&map->draining, &map->n_draining, request->realm,
                             request->is_draining);
    if (rc == -EALREADY || draining_rc == -ENOMEM) {
        rc = draining_rc;
    }
    map->version += rc == 0;
    return rc;
}

static int change(Gabion__ClusterMap *map,
                  const Gabion__ChangeClientRequest *request,
                  const struct realm_set *resting)
{
    if (request->realm != 0) {
        return set_mirrored(map, request);
    }
    if (request->n_alias > 0) {
        return change_aliases(map, request);
    }
    if (request->s3 != nullptr) {
        return request->s3->revoked != nullptr
                   ? cluster_revoked_merge(map, request->s3->revoked)
                   : set_s3_user(map, request);
    }
    if (request->limits != nullptr) {
        return set_limits(map, request);
    }
    if (request->name[0] == '\0' && request->confines != nullptr) {
        return replace_root(map, request->id, request->confines->root);
    }
    return request->id != 0 ? add_client(map, request, resting)
                            : remove_client(map, request->name);
}

int client_change_apply(Gabion__ClusterMap *map,
                        const Gabion__ChangeClientRequest *request,
                        const struct realm_set *resting,
                        uint32_t *ret_number,
                        struct errmsg *msg)
{
    const Gabion__Client *client;
    int rc = change(map, request, resting);

    if (rc == -EEXIST) {
        errmsg_set(msg, "client %s already exists", request->name);
    } else if (rc == -ENOENT) {
        errmsg_set(msg, "there is no client %s", request->name);
    } else if (rc == -ENOSPC) {
        errmsg_set(
            msg,
            "the limit of %u clients and volumes is reached; a removed volume "
            "counts while a snapshot, the trash, a backup or a node that is "
            "down may have its data",
            MAP_CLIENTS_MAX);
    } else if (rc == -ERANGE) {
        errmsg_set(msg, "the rate limit is out of range");
    } else if (rc == -EBUSY && request->s3 != nullptr) {
        errmsg_set(msg, "the access key of %s was changed concurrently",
                   request->name);
    } else if (rc == -EKEYREVOKED) {
        errmsg_set(msg, "a new key of %s has been revoked", request->name);
    } else if (rc == -E2BIG) {
        errmsg_set(msg,
                   "the policies, keys and key sets of all S3 users would "
                   "exceed %u KiB",
                   CLUSTER_S3_TOTAL_SIZE_MAX >> 10);
    } else if (rc == -EINVAL && request->confines != nullptr) {
        errmsg_set(msg, "%s is not the directory of an existing client",
                   request->confines->path);
    }
    client = find_client(map, request->name);
    *ret_number = client != nullptr && client->confines != nullptr
                      ? client->confines->number
                      : 0;
    return rc;
}
