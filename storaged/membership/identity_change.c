#include "storaged/membership/identity_change.h"

#include <errno.h>
#include <string.h>

/* NULL if there is no such entry. */
static Gabion__AdminIdentity *find(const Gabion__ClusterMap *map,
                                   const char *name,
                                   const char *serial)
{
    for (size_t i = 0; i < map->n_admin; i++) {
        if (strcmp(map->admin[i]->name, name) == 0 &&
            strcmp(map->admin[i]->serial, serial) == 0) {
            return map->admin[i];
        }
    }
    return nullptr;
}

static bool is_name_revoked(const Gabion__ClusterMap *map, const char *name)
{
    return find(map, name, "") != nullptr;
}

/* Whether the same certificates are valid without this entry. */
static bool is_redundant(const Gabion__ClusterMap *map,
                         const Gabion__AdminIdentity *entry)
{
    return entry->serial[0] != '\0' &&
           (entry->revoked != 0) == is_name_revoked(map, entry->name);
}

/* If the list is too long, drop the redundant entry that expires first. */
static int trim(Gabion__ClusterMap *map, struct errmsg *msg)
{
    size_t first = SIZE_MAX;

    if (map->n_admin <= CLUSTER_ADMINS_MAX) {
        return 0;
    }
    for (size_t i = 0; i < map->n_admin; i++) {
        if ((first == SIZE_MAX ||
             map->admin[i]->ends_s < map->admin[first]->ends_s) &&
            is_redundant(map, map->admin[i])) {
            first = i;
        }
    }
    if (first == SIZE_MAX) {
        errmsg_set(msg,
                   "the limit of %u identities is reached: revoke a name that "
                   "has several, to make room",
                   CLUSTER_ADMINS_MAX);
        return -ENOSPC;
    }
    gabion__admin_identity__free_unpacked(map->admin[first], nullptr);
    map->n_admin--;
    memmove(map->admin + first, map->admin + first + 1,
            (map->n_admin - first) * sizeof(void *));
    return 0;
}

/* Errors: -EALREADY it is listed; -ENOMEM */
static int insert(Gabion__ClusterMap *map,
                  const Gabion__AdminIdentity *identity)
{
    Gabion__AdminIdentity entry = *identity;

    entry.revoked = false;
    return find(map, entry.name, entry.serial) == nullptr
               ? cluster_admins_insert(map, &entry)
               : -EALREADY;
}

static int revoke_matching(Gabion__ClusterMap *map,
                           const Gabion__AdminIdentity *identity)
{
    int rc = insert(map, identity);

    for (size_t i = 0; i < map->n_admin && rc != -ENOMEM; i++) {
        Gabion__AdminIdentity *entry = map->admin[i];

        if (!entry->revoked && strcmp(entry->name, identity->name) == 0 &&
            (identity->serial[0] == '\0' ||
             strcmp(entry->serial, identity->serial) == 0)) {
            entry->revoked = true;
            rc = 0;
        }
    }
    return rc;
}

static int add(Gabion__ClusterMap *map,
               const Gabion__AdminIdentity *identity,
               struct errmsg *msg)
{
    const Gabion__AdminIdentity *entry =
        find(map, identity->name, identity->serial);

    if (entry != nullptr && entry->revoked) {
        errmsg_set(msg, "identity %s has been revoked: create a new one",
                   identity->serial);
        return -EKEYREVOKED;
    }
    return insert(map, identity);
}

/* The node that reports a certificate may have an outdated map. */
static int record(Gabion__ClusterMap *map,
                  const Gabion__AdminIdentity *identity)
{
    return is_name_revoked(map, identity->name) ||
                   map->n_admin == CLUSTER_ADMINS_MAX
               ? -EALREADY
               : insert(map, identity);
}

static bool is_valid(const Gabion__ChangeIdentity *change)
{
    if (change->identity == nullptr ||
        !cluster_admins_is_valid(change->identity)) {
        return false;
    }
    switch (change->action) {
    case GABION__IDENTITY_ACTION__IDENTITY_RECORD:
    case GABION__IDENTITY_ACTION__IDENTITY_ADD:
        return change->identity->serial[0] != '\0';
    default:
        return change->action == GABION__IDENTITY_ACTION__IDENTITY_REVOKE;
    }
}

int identity_change_apply(Gabion__ClusterMap *map,
                          const Gabion__ChangeIdentity *change,
                          struct errmsg *msg)
{
    int rc;

    if (!is_valid(change)) {
        errmsg_set(msg, "invalid action, name or serial number");
        return -EINVAL;
    }
    if (change->action == GABION__IDENTITY_ACTION__IDENTITY_REVOKE) {
        rc = revoke_matching(map, change->identity);
    } else if (change->action == GABION__IDENTITY_ACTION__IDENTITY_ADD) {
        rc = add(map, change->identity, msg);
    } else {
        rc = record(map, change->identity);
    }
    return rc == 0 ? trim(map, msg) : rc;
}

int identity_change_check_caller(const Gabion__ClusterMap *map,
                                 const char *name,
                                 const char *serial,
                                 struct errmsg *msg)
{
    const Gabion__AdminIdentity *entry = find(map, name, serial);

    if (entry != nullptr ? entry->revoked : is_name_revoked(map, name)) {
        errmsg_set(msg,
                   "this would lock you out, because the command uses that "
                   "identity of admin/%s: give another one with --identity",
                   name);
        return -EPERM;
    }
    return 0;
}
