#include "transfer/carry/carry_access.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cli/admin/client_change.h"
#include "cli/admin/map_change.h"
#include "cluster/map/cluster_admins.h"
#include "cluster/map/cluster_reuse.h"

static bool is_name_revoked(const struct cluster_map *map, const char *name)
{
    return cluster_admins_find(map, name, "") != nullptr;
}

Gabion__CarriedAccess *carry_access_read(const struct cluster_map *map,
                                         uint64_t authority,
                                         struct arena *arena)
{
    Gabion__CarriedAccess *access = ARENA_NEW(arena, Gabion__CarriedAccess, 1);

    gabion__carried_access__init(access);
    access->authority = authority;
    access->admin =
        ARENA_NEW(arena, Gabion__AdminIdentity *, map->n_admins + 1);
    access->client = ARENA_NEW(arena, Gabion__UserAlias *, map->n_clients + 1);
    for (size_t i = 0; i < map->n_admins; i++) {
        if (map->admins[i].is_revoked ||
            is_name_revoked(map, map->admins[i].name)) {
            struct cluster_admin *copy =
                ARENA_NEW(arena, struct cluster_admin, 1);
            Gabion__AdminIdentity *entry =
                ARENA_NEW(arena, Gabion__AdminIdentity, 1);

            *copy = map->admins[i];
            *entry = cluster_admins_message(copy);
            access->admin[access->n_admin++] = entry;
        }
    }
    for (size_t i = 0; i < map->n_clients; i++) {
        const struct cluster_client_entry *client = &map->clients[i];

        if (!client->is_removed && !client->s3.owns_client &&
            !cluster_reuse_is_confined(client->id)) {
            Gabion__UserAlias *entry = ARENA_NEW(arena, Gabion__UserAlias, 1);

            gabion__user_alias__init(entry);
            entry->id = client->id;
            entry->name = arena_strdup(arena, client->name);
            access->client[access->n_client++] = entry;
        }
    }
    return access;
}

/* ---------------------------------------------------------- administrators */

static bool is_valid_at_sender(const Gabion__CarriedAccess *access,
                               const char *serial)
{
    for (size_t i = 0; i < access->n_admin; i++) {
        if (strcmp(access->admin[i]->serial, serial) == 0) {
            return !access->admin[i]->revoked;
        }
    }
    return false;
}

/* Revoking a name also revokes its listed identities. Whether one of those was
 * issued after the sender's revocation. */
static bool has_successor(const struct carry_access_target *target,
                          const Gabion__CarriedAccess *access,
                          const char *name)
{
    for (size_t i = 0; i < target->map->n_admins; i++) {
        const struct cluster_admin *admin = &target->map->admins[i];

        if (!admin->is_revoked && strcmp(admin->name, name) == 0 &&
            is_valid_at_sender(access, admin->certificate.serial)) {
            return true;
        }
    }
    return false;
}

/* Errors: also -EPERM it would revoke the caller */
static int submit_admin(const struct carry_access_target *target,
                        Gabion__AdminIdentity *entry)
{
    Gabion__ChangeIdentity change = GABION__CHANGE_IDENTITY__INIT;

    change.action = entry->revoked ? GABION__IDENTITY_ACTION__IDENTITY_REVOKE
                                   : GABION__IDENTITY_ACTION__IDENTITY_ADD;
    change.identity = entry;
    return ADMINISTER(target->rpc, target->map, target->msg, IDENTITY,
                      .identity = &change);
}

/* The entry of a name precedes those of its certificates, so the valid ones are
 * added after its revocation. */
static int apply_admin(const struct carry_access_target *target,
                       const Gabion__CarriedAccess *access,
                       Gabion__AdminIdentity *entry)
{
    bool is_name = *entry->serial == '\0';
    int rc;

    if (!cluster_admins_is_valid(entry) ||
        cluster_admins_is_revoked(target->map, entry->name, entry->serial)) {
        return 0;
    }
    rc = is_name && has_successor(target, access, entry->name)
             ? -EPERM
             : submit_admin(target, entry);
    if (rc == -EPERM) {
        (void)fprintf(stderr,
                      "gabion: warning: %s %s of admin/%s was revoked, but is "
                      "in use here: change to an identity with a new name, and "
                      "run gabion identity revoke admin/%s\n",
                      is_name ? "the" : "identity",
                      is_name ? "name" : entry->serial, entry->name,
                      entry->name);
        return 0;
    }
    if (rc == 0 && entry->revoked) {
        (void)fprintf(stderr, "gabion: revoked %s %s of admin/%s again\n",
                      is_name ? "the" : "identity",
                      is_name ? "name" : entry->serial, entry->name);
    }
    return rc;
}

/* ----------------------------------------------------------------- clients */

/* For a client whose name is unknown or taken. */
static void name_by_id(uint64_t id, char ret_name[ROLE_NAME_SIZE])
{
    (void)snprintf(ret_name, ROLE_NAME_SIZE, "former-%016" PRIx64, id);
}

/* An unlisted confined client is refused anyway. */
static bool is_admitted(const struct cluster_map *map, uint64_t id)
{
    return id != 0 && !cluster_reuse_is_confined(id) &&
           !cluster_reuse_is_removed(map, id);
}

static int submit_client(const struct carry_access_target *target,
                         uint64_t id,
                         char *name)
{
    return CALL_CHANGE_CLIENT(TO_PLANNER(target->rpc, target->map, target->msg),
                              nullptr, .id = id, .name = name);
}

/* Only a listed client can be removed. */
static int remove_client(const struct carry_access_target *target, uint64_t id)
{
    const struct cluster_client_entry *listed =
        cluster_map_client(target->map, id);
    char name[ROLE_NAME_SIZE];
    int rc;

    name_by_id(id, name);
    rc = listed == nullptr ? submit_client(target, id, name) : 0;
    return rc != 0 ? rc
                   : client_remove(target->rpc, target->map,
                                   listed != nullptr ? listed->name : name,
                                   target->msg);
}

static bool is_s3_user(const Gabion__Carried *carried, uint64_t id)
{
    for (size_t i = 0; i < carried->n_user; i++) {
        if (carried->user[i]->id == id) {
            return true;
        }
    }
    return false;
}

/* The objects of an S3 user pass to its namesake only while its id is unlisted.
 */
static int list_client(const struct carry_access_target *target,
                       const Gabion__Carried *carried,
                       const Gabion__UserAlias *client)
{
    char name[ROLE_NAME_SIZE];
    int rc = submit_client(target, client->id, client->name);

    if (rc != -EEXIST) {
        return rc;
    }
    if (is_s3_user(carried, client->id)) {
        (void)fprintf(stderr,
                      "gabion: warning: the earlier identity of the client %s "
                      "stays valid, and is not listed\n",
                      client->name);
        return 0;
    }
    name_by_id(client->id, name);
    (void)fprintf(stderr, "gabion: the earlier client %s is now named %s\n",
                  client->name, name);
    return submit_client(target, client->id, name);
}

int carry_access_apply(const struct carry_access_target *target,
                       const Gabion__Carried *carried)
{
    const Gabion__CarriedAccess *access = carried->access;
    int rc = 0;

    for (size_t i = 0; rc == 0 && access != nullptr && i < access->n_admin;
         i++) {
        rc = apply_admin(target, access, access->admin[i]);
    }
    for (size_t i = 0; rc == 0 && i < carried->n_user; i++) {
        const Gabion__UserAlias *user = carried->user[i];

        if (*user->name == '\0' && is_admitted(target->map, user->id)) {
            rc = remove_client(target, user->id);
        }
    }
    for (size_t i = 0; rc == 0 && access != nullptr && i < access->n_client;
         i++) {
        const Gabion__UserAlias *client = access->client[i];

        if (role_is_name(client->name) &&
            is_admitted(target->map, client->id) &&
            cluster_map_client(target->map, client->id) == nullptr) {
            rc = list_client(target, carried, client);
        }
    }
    return rc;
}
