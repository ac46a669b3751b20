#include "cluster/map/cluster_admins.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/wire.h"

struct key {
    const char *name;   /* borrowed */
    const char *serial; /* borrowed */
};

static int compare_key(const void *a, const void *b)
{
    const struct key *key = a;
    const struct cluster_admin *admin = b;
    int order = strcmp(key->name, admin->name);

    return order != 0 ? order : strcmp(key->serial, admin->certificate.serial);
}

const struct cluster_admin *cluster_admins_find(const struct cluster_map *map,
                                                const char *name,
                                                const char *serial)
{
    const struct key key = { name, serial };

    return map->n_admins > 0 ? bsearch(&key, map->admins, map->n_admins,
                                       sizeof *map->admins, compare_key)
                             : nullptr;
}

bool cluster_admins_is_revoked(const struct cluster_map *map,
                               const char *name,
                               const char *serial)
{
    const struct cluster_admin *admin = cluster_admins_find(map, name, serial);

    return admin != nullptr ? admin->is_revoked
                            : cluster_admins_find(map, name, "") != nullptr;
}

int cluster_admins_compare(const Gabion__AdminIdentity *a,
                           const Gabion__AdminIdentity *b)
{
    int order = strcmp(a->name, b->name);

    return order != 0 ? order : strcmp(a->serial, b->serial);
}

bool cluster_admins_is_valid(const Gabion__AdminIdentity *entry)
{
    return role_is_name(entry->name) &&
           (entry->serial[0] == '\0' || certificate_is_serial(entry->serial));
}

Gabion__AdminIdentity cluster_admins_message(struct cluster_admin *admin)
{
    Gabion__AdminIdentity entry;

    gabion__admin_identity__init(&entry);
    entry.name = admin->name;
    entry.serial = admin->certificate.serial;
    entry.ends_s = admin->certificate.ends_s;
    entry.revoked = admin->is_revoked;
    return entry;
}

int cluster_admins_insert(Gabion__ClusterMap *message,
                          const Gabion__AdminIdentity *entry)
{
    size_t i = message->n_admin;
    int rc = WIRE_APPEND(message, admin, entry);
    Gabion__AdminIdentity **list = message->admin;

    for (; rc == 0 && i > 0 && cluster_admins_compare(list[i - 1], entry) > 0;
         i--) {
        Gabion__AdminIdentity *copy = list[i];

        list[i] = list[i - 1];
        list[i - 1] = copy;
    }
    return rc;
}

int cluster_admins_validate(const Gabion__ClusterMap *message,
                            struct errmsg *msg)
{
    if (message->n_admin > CLUSTER_ADMINS_MAX) {
        errmsg_set(msg, "more than %u identities", CLUSTER_ADMINS_MAX);
        return -EINVAL;
    }
    for (size_t i = 0; i < message->n_admin; i++) {
        const Gabion__AdminIdentity *entry = message->admin[i];

        if (!cluster_admins_is_valid(entry) ||
            (entry->serial[0] == '\0' && !entry->revoked) ||
            (i > 0 &&
             cluster_admins_compare(message->admin[i - 1], entry) >= 0)) {
            errmsg_set(msg, "identity %zu is invalid or out of order", i);
            return -EINVAL;
        }
    }
    return 0;
}

int cluster_admins_decode(const Gabion__ClusterMap *message,
                          struct cluster_map *map)
{
    map->admins = calloc(message->n_admin + 1, sizeof *map->admins);
    if (map->admins == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < message->n_admin; i++) {
        const Gabion__AdminIdentity *entry = message->admin[i];
        struct cluster_admin *admin = &map->admins[map->n_admins++];

        (void)snprintf(admin->name, sizeof admin->name, "%s", entry->name);
        (void)snprintf(admin->certificate.serial, CERTIFICATE_SERIAL_SIZE, "%s",
                       entry->serial);
        admin->certificate.ends_s = entry->ends_s;
        admin->is_revoked = entry->revoked;
    }
    return 0;
}

int cluster_admins_encode(const struct cluster_map *map,
                          Gabion__ClusterMap *message)
{
    int rc = 0;

    for (size_t i = 0; i < map->n_admins && rc == 0; i++) {
        Gabion__AdminIdentity entry = cluster_admins_message(&map->admins[i]);

        rc = cluster_admins_insert(message, &entry);
    }
    return rc;
}
