#include "transfer/carry/carry_identities.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/client_change.h"
#include "cli/admin/newest_map.h"
#include "cli/admin/s3_identity.h"
#include "cluster/map/cluster_revoked.h"
#include "common/config/text_file.h"
#include "common/encoding.h"

#include "transfer/carry/carry_revoked.h"

#define VARIABLE "GABION_S3_SECRETS"

static Gabion__Client *describe(struct arena *arena,
                                const struct cluster_client_entry *entry)
{
    Gabion__Client *client = ARENA_NEW(arena, Gabion__Client, 1);

    gabion__client__init(client);
    client->id = entry->id;
    client->name = arena_strdup(arena, entry->name);
    if (entry->confines.number != 0) {
        client->confines = ARENA_NEW(arena, Gabion__Confines, 1);
        gabion__confines__init(client->confines);
        client->confines->path = entry->confines.path;
        client->confines->read_only = entry->confines.is_read_only;
        client->confines->squash = entry->confines.squash;
    }
    if (cluster_s3_is_user(entry)) {
        client->s3 = ARENA_NEW(arena, Gabion__S3User, 1);
        gabion__s3_user__init(client->s3);
        client->s3->uid = entry->s3.uid;
        client->s3->gid = entry->s3.gid;
        client->s3->identity = s3_identity_copy(arena, entry);
    }
    return client;
}

Gabion__CarriedIdentities *carry_identities_read(const struct cluster_map *map,
                                                 struct arena *arena)
{
    Gabion__CarriedIdentities *all =
        ARENA_NEW(arena, Gabion__CarriedIdentities, 1);

    gabion__carried_identities__init(all);
    all->cluster = map->id;
    all->version = map->version;
    all->removed = map->removed_copies;
    all->user = ARENA_NEW(arena, Gabion__Client *, map->n_clients + 1);
    for (size_t i = 0; i < map->n_clients; i++) {
        if (!map->clients[i].is_removed) {
            all->user[all->n_user++] = describe(arena, &map->clients[i]);
        }
    }
    return all;
}

/* ------------------------------------------------------------------ secrets */

/* Parse "CLUSTER-ID SECRET", as `gabion s3 user secret` prints it. */
static bool parse_secret(char *line,
                         const char **ret_cluster,
                         struct access_key_master *ret_master)
{
    char *rest;
    const char *cluster = strtok_r(line, " \t", &rest);
    const char *secret = strtok_r(nullptr, " \t", &rest);

    *ret_cluster = cluster;
    return secret != nullptr && strlen(cluster) == 16 &&
           strtok_r(nullptr, " \t", &rest) == nullptr &&
           encoding_from_hex(secret, sizeof *ret_master, ret_master->bytes) ==
               0;
}

/* NULL: there is none. */
static const char *secrets_path(void)
{
    const char *path = getenv(VARIABLE); /* NOLINT: no thread sets variables */

    return path != nullptr && path[0] != '\0' ? path : nullptr;
}

/* Errors, described in `msg`: -ENOKEY none is given for this cluster; -EINVAL;
 * those of text_file_read() */
static int find_secret(uint64_t cluster,
                       bool warns,
                       struct access_key_master *ret_master,
                       struct errmsg *msg)
{
    const char *path = secrets_path();
    struct text_file file;
    char id[17], *line;
    int rc;

    if (path == nullptr) {
        return -ENOKEY;
    }
    rc = text_file_read(path, &file);
    if (rc != 0) {
        errmsg_set(msg, "cannot read " VARIABLE "=%s: %s", path, err_text(rc));
        return rc;
    }
    (void)snprintf(id, sizeof id, "%016" PRIx64, cluster);
    rc = -ENOKEY;
    while (rc == -ENOKEY && (line = text_file_next_line(&file)) != nullptr) {
        const char *named;

        line += strspn(line, " \t");
        if (line[0] == '\0' || line[0] == '#') {
            continue;
        }
        if (!parse_secret(line, &named, ret_master)) {
            errmsg_set(msg, "%s:%u: expected a line of gabion s3 user secret",
                       path, file.line_number);
            rc = -EINVAL;
        } else if (strcmp(named, id) == 0) {
            rc = 0;
        }
    }
    text_file_close(&file);
    if (rc == -ENOKEY && warns) {
        (void)fprintf(stderr,
                      "gabion: warning: the S3 users are not copied: %s has no "
                      "secret of the cluster %s\n",
                      path, id);
    }
    return rc;
}

bool carry_identities_has_secrets(void)
{
    return secrets_path() != nullptr;
}

bool carry_identities_has_secret(const Gabion__Carried *carried)
{
    struct access_key_master master;
    bool has_secret =
        carried->identities != nullptr &&
        find_secret(carried->identities->cluster, false, &master, nullptr) == 0;

    explicit_bzero(&master, sizeof master);
    return has_secret;
}

/* ------------------------------------------------------------------ copying */

struct copying {
    struct tree_call *call;               /* borrowed */
    const Gabion__CarriedIdentities *all; /* borrowed */
    struct carry_masters masters;
    Gabion__RemovedCopies *news; /* in `arena`: see carry_revoked_find() */
    struct arena arena;
    struct errmsg *msg; /* borrowed */
};

static bool is_copy(const struct copying *copying,
                    const struct cluster_client_entry *local)
{
    return local != nullptr && local->s3.identity != nullptr &&
           local->s3.identity->source == copying->all->cluster;
}

/* Add a key of the sender to `identity`, with the generated id by which both
 * clusters revoke it. If `present` has the same pair, the key keeps the id that
 * it has there, and thereby its temporary keys. */
static int copy_key(struct copying *copying,
                    const Gabion__S3Key *key,
                    const Gabion__S3Identity *present,
                    Gabion__S3Identity *identity)
{
    char secret[ACCESS_KEY_SECRET_SIZE];
    const struct access_key_pair pair = { cluster_s3_key_id(key), secret };
    const Gabion__S3Key *same = s3_identity_find_key(present, pair.id);
    Gabion__S3Key *copy = ARENA_NEW(&copying->arena, Gabion__S3Key, 1);
    int rc = cluster_s3_key_secret(&copying->masters.theirs, key, secret);

    if (rc != 0 || !access_key_is_secret(secret)) {
        errmsg_set(copying->msg, "the secret in " VARIABLE " does not open its "
                                 "keys");
        return -EKEYREJECTED;
    }
    if (same != nullptr &&
        s3_identity_key_has_pair(&copying->masters.ours, same, pair)) {
        *copy = *same;
    } else {
        gabion__s3_key__init(copy);
        copy->access_key = key->access_key;
        rc = s3_identity_seal_key(&copying->arena, &copying->masters.ours, pair,
                                  copy);
    }
    if (!copy->is_rotated ||
        (key->expires_s != 0 && key->expires_s < copy->expires_s)) {
        copy->expires_s = key->expires_s;
    }
    copy->is_rotated |= key->is_rotated && copy->expires_s != 0;
    copy->policy = key->policy;
    identity->key[identity->n_key++] = copy;
    explicit_bzero(secret, sizeof secret);
    return rc;
}

static int copy_identity(struct copying *copying,
                         const Gabion__Client *user,
                         const Gabion__S3Identity *present,
                         Gabion__S3Identity *ret_identity)
{
    const Gabion__RemovedCopies *revoked = copying->call->map->removed_copies;
    const Gabion__S3Identity *original = user->s3->identity;
    int rc = 0;

    *ret_identity = *original;
    ret_identity->n_key = 0;
    ret_identity->source = copying->all->cluster;
    ret_identity->source_version = copying->all->version;
    ret_identity->source_id = user->id;
    if (!cluster_s3_is_valid(original)) {
        errmsg_set(copying->msg, "its keys are malformed");
        return -EINVAL;
    }
    if (cluster_revoked_has_user(revoked, user->id) ||
        cluster_revoked_has_user(revoked, original->source_id)) {
        errmsg_set(copying->msg, "it has been removed");
        return -EKEYREVOKED;
    }
    ret_identity->key =
        ARENA_NEW(&copying->arena, Gabion__S3Key *, original->n_key + 1);
    ret_identity->web = ARENA_NEW(&copying->arena, Gabion__S3WebIdentity *,
                                  original->n_web + 1);
    for (size_t i = 0; i < original->n_web; i++) {
        ret_identity->web[i] = original->web[i];
    }
    for (size_t i = 0; rc == 0 && i < original->n_key; i++) {
        rc = copy_key(copying, original->key[i], present, ret_identity);
    }
    (void)s3_identity_drop_revoked(ret_identity, revoked,
                                   &copying->masters.ours);
    return rc;
}

static bool has_same_confines(const struct cluster_client_entry *local,
                              const Gabion__Confines *confines)
{
    if (confines == nullptr || local->confines.number == 0) {
        return confines == nullptr && local->confines.number == 0;
    }
    return strcmp(local->confines.path, confines->path) == 0 &&
           local->confines.is_read_only == confines->read_only &&
           local->confines.squash == confines->squash;
}

/* Gateways confine a user by its path, so its directory need not exist yet. */
static int add_client(const struct copying *copying,
                      const Gabion__Client *user,
                      struct cluster_client_entry *ret_entry)
{
    const struct tree_call *call = copying->call;
    struct role role = { .kind = ROLE_CLIENT,
                         .id = client_choose_id(call->map,
                                                user->confines != nullptr) };
    Gabion__Confines confines;

    gabion__confines__init(&confines);
    if (user->confines != nullptr) {
        confines.path = user->confines->path;
        confines.read_only = user->confines->read_only;
        confines.squash = user->confines->squash;
    }
    (void)snprintf(role.name, sizeof role.name, "%s", user->name);
    *ret_entry =
        (struct cluster_client_entry){ .id = role.id, .s3.owns_client = true };
    memcpy(ret_entry->name, role.name, sizeof role.name);
    return client_change(call->rpc, call->map, role,
                         user->confines != nullptr ? &confines : nullptr,
                         copying->msg);
}

static int copy_user(struct copying *copying, const Gabion__Client *user)
{
    const struct cluster_client_entry *local =
        cluster_map_find_client(copying->call->map, user->name, false);
    const Gabion__S3Identity *present =
        s3_identity_copy(&copying->arena, local);
    struct cluster_client_entry entry;
    Gabion__S3Identity identity;
    int rc = copy_identity(copying, user, present, &identity);

    if (rc == 0 && local != nullptr &&
        !has_same_confines(local, user->confines)) {
        errmsg_set(copying->msg, "it has another path, mode or squashing here");
        rc = -EEXIST;
    }
    if (rc != 0 ||
        (is_copy(copying, local) && present->source_id == user->id &&
         s3_identity_is_equal(present, &identity) &&
         local->s3.uid == user->s3->uid && local->s3.gid == user->s3->gid)) {
        return rc;
    }
    rc = s3_identity_check(copying->call->map, user->name, &identity,
                           copying->msg);
    if (rc == 0 && local != nullptr) {
        entry = *local;
    } else if (rc == 0) {
        rc = add_client(copying, user, &entry);
    }
    if (rc != 0) {
        return rc;
    }
    entry.s3.uid = user->s3->uid;
    entry.s3.gid = user->s3->gid;
    return s3_identity_save_copy(copying->call, &entry, &identity,
                                 copying->msg);
}

/* ----------------------------------------------------------------- removing */

/* Whether the sender has removed the user of which `local` is a copy. A sender
 * may not see all its clients, so absence proves no removal. */
static bool has_lost_original(const struct copying *copying,
                              const Gabion__Carried *carried,
                              const struct cluster_client_entry *local)
{
    if (!is_copy(copying, local)) {
        return false;
    }
    for (size_t i = 0; i < carried->n_user; i++) {
        if (carried->user[i]->id == local->s3.identity->source_id &&
            carried->user[i]->name[0] == '\0') {
            return true;
        }
    }
    return false;
}

/* Whether the original of `local` is a client that is no S3 user at present. */
static bool is_original_idle(const struct copying *copying,
                             const struct cluster_client_entry *local)
{
    for (size_t i = 0; is_copy(copying, local) && i < copying->all->n_user;
         i++) {
        if (copying->all->user[i]->s3 == nullptr &&
            strcmp(copying->all->user[i]->name, local->name) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether the sender has removed its copy of `local`, as after a failover. In a
 * cluster that was restored from a backup, both are copies of one original. */
static bool has_lost_copy(const struct copying *copying,
                          const struct cluster_client_entry *local)
{
    const Gabion__RemovedCopies *removed = copying->all->removed;
    const Gabion__S3Identity *identity = local->s3.identity;

    for (size_t i = 0; removed != nullptr && i < removed->n_copy; i++) {
        uint64_t id = removed->copy[i]->source_id;

        if (id != 0 && (id == local->id ||
                        (identity != nullptr && id == identity->source_id))) {
            return true;
        }
    }
    return false;
}

/* Whether the sender records the removal of `local` or of its original. */
static bool is_revoked(const struct copying *copying,
                       const struct cluster_client_entry *local)
{
    return cluster_revoked_has_user(copying->news, local->id) ||
           (local->s3.identity != nullptr &&
            cluster_revoked_has_user(copying->news,
                                     local->s3.identity->source_id));
}

/* Give the user the version of this stream, which the map keeps after the
 * removal: see is_outdated(). */
static int stamp(struct copying *copying,
                 const struct cluster_client_entry *local)
{
    struct tree_call *call = copying->call;
    Gabion__S3Identity *identity = s3_identity_copy(&copying->arena, local);
    int rc;

    identity->n_key = identity->n_web = 0;
    identity->source = copying->all->cluster;
    identity->source_version = copying->all->version;
    rc = s3_identity_save(call, local, identity, copying->msg);
    return rc != 0 ? rc : newest_map(call->rpc, &call->map);
}

/* `user` is an entry of an earlier map. If `may_return`, its id is not revoked.
 */
static int revoke_user(struct copying *copying,
                       const struct cluster_client_entry *user,
                       bool may_return)
{
    struct tree_call *call = copying->call;
    const struct cluster_client_entry *local;
    int rc = stamp(copying, user);

    local = cluster_map_client(call->map, user->id);
    if (rc != 0 || local == nullptr || !cluster_s3_is_user(local)) {
        return rc;
    }
    if (may_return) {
        rc = s3_identity_save_copy(call, local, nullptr, copying->msg);
    } else if (!local->s3.owns_client) {
        rc = s3_identity_save(call, local, nullptr, copying->msg);
    }
    return rc == 0 && local->s3.owns_client
               ? client_remove(call->rpc, call->map, local->name, copying->msg)
               : rc;
}

/* Of a stream that is not `is_current`, only the recorded removals count. */
static int revoke_removed(struct copying *copying,
                          const Gabion__Carried *carried,
                          bool is_current)
{
    struct tree_call *call = copying->call;
    struct cluster_map *map = cluster_map_ref(call->map);
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < map->n_clients; i++) {
        const struct cluster_client_entry *local = &map->clients[i];

        if (!cluster_s3_is_user(local)) {
            continue;
        }
        if (is_revoked(copying, local) ||
            (is_current && (has_lost_original(copying, carried, local) ||
                            has_lost_copy(copying, local)))) {
            rc = revoke_user(copying, local, false);
        } else if (is_current && is_original_idle(copying, local)) {
            rc = revoke_user(copying, local, true);
        }
    }
    cluster_map_unref(map);
    return rc != 0 ? rc : newest_map(call->rpc, &call->map);
}

/* ------------------------------------------------------------------ streams */

/* An older stream must not bring back the keys that a newer one has removed. */
static bool is_outdated(const struct copying *copying)
{
    const struct cluster_map *map = copying->call->map;
    const Gabion__RemovedCopies *removed = map->removed_copies;

    for (size_t i = 0; i < map->n_clients; i++) {
        if (is_copy(copying, &map->clients[i]) &&
            map->clients[i].s3.identity->source_version >
                copying->all->version) {
            return true;
        }
    }
    for (size_t i = 0; removed != nullptr && i < removed->n_copy; i++) {
        if (removed->copy[i]->source == copying->all->cluster &&
            removed->copy[i]->source_version > copying->all->version) {
            return true;
        }
    }
    return false;
}

/* Whether the sender has, or had, copies of this cluster's users. */
static bool is_failback(const struct copying *copying)
{
    const Gabion__CarriedIdentities *all = copying->all;
    uint64_t own = copying->call->map->id;

    for (size_t i = 0; i < all->n_user; i++) {
        const Gabion__S3User *user = all->user[i]->s3;

        if (user != nullptr && user->identity != nullptr &&
            user->identity->source == own) {
            return true;
        }
    }
    for (size_t i = 0; all->removed != nullptr && i < all->removed->n_copy;
         i++) {
        if (all->removed->copy[i]->source == own) {
            return true;
        }
    }
    return false;
}

static bool has_copies(const struct copying *copying)
{
    for (size_t i = 0; i < copying->call->map->n_clients; i++) {
        if (is_copy(copying, &copying->call->map->clients[i])) {
            return true;
        }
    }
    return false;
}

static int copy_users(struct copying *copying)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < copying->all->n_user; i++) {
        const Gabion__Client *user = copying->all->user[i];

        if (user->s3 != nullptr && user->s3->identity != nullptr &&
            role_is_name(user->name)) {
            rc = copy_user(copying, user);
        }
        if (rc != 0 && rc != -EHOSTUNREACH && rc != -ETIMEDOUT) {
            (void)fprintf(stderr,
                          "gabion: warning: the S3 user %s is not copied: %s\n",
                          user->name, copying->msg->text);
            copying->msg->text[0] = '\0';
            rc = 0;
        }
    }
    return rc;
}

/* `masters` is NULL without the sender's secret. */
static int follow(struct copying *copying,
                  const Gabion__Carried *carried,
                  const struct carry_masters *masters,
                  bool copies)
{
    struct tree_call *call = copying->call;
    int rc = newest_map(call->rpc, &call->map);
    bool is_current = !is_outdated(copying);

    if (rc != 0) {
        return rc;
    }
    copying->news =
        carry_revoked_find(call->map, copying->all, masters, &copying->arena);
    rc = revoke_removed(copying, carried, is_current);
    if (rc == 0) {
        rc = carry_revoked_apply(call, copying->news, masters, copying->msg);
    }
    return rc == 0 && copies && is_current ? copy_users(copying) : rc;
}

int carry_identities_apply(struct tree_call *call,
                           const Gabion__Carried *carried,
                           unsigned flags,
                           struct errmsg *msg)
{
    struct copying copying = { .call = call,
                               .all = carried->identities,
                               .msg = msg };
    bool warns = (flags & CARRY_IS_QUIET) == 0;
    int rc;

    /* A cluster's own backup is older than its map. */
    if (copying.all == nullptr || copying.all->cluster == call->map->id ||
        copying.all->n_user > MAP_CLIENTS_MAX) {
        return 0;
    }
    rc = find_secret(copying.all->cluster, warns, &copying.masters.theirs, msg);
    if (rc == -ENOKEY && warns && is_failback(&copying)) {
        (void)fputs("gabion: warning: the sender's new S3 users and keys are "
                    "not copied, and some that it has removed may stay valid "
                    "here: add its secret to " VARIABLE "\n",
                    stderr);
    }
    if (rc == -ENOKEY) {
        rc = (flags & CARRY_IS_TRUSTED) != 0 || has_copies(&copying)
                 ? follow(&copying, carried, nullptr, false)
                 : 0;
    } else if (rc == 0) {
        rc = s3_master_prepare(call, &copying.masters.ours, msg);
        rc = rc != 0 ? rc
                     : follow(&copying, carried, &copying.masters,
                              (flags & CARRY_ONLY_REVOKES) == 0);
    }
    arena_close(&copying.arena);
    explicit_bzero(&copying, sizeof copying);
    return rc;
}
