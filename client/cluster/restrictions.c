#include "client/cluster/restrictions.h"

#include <errno.h>
#include <string.h>

#include "common/tls/identity.h"

#include "client/meta/meta_client.h"

/* This client's entry in the map, or NULL. */
static const struct cluster_client_entry *find_own(
    const struct identity *identity,
    const struct cluster_map *map)
{
    return identity != nullptr && identity_role(identity)->kind == ROLE_CLIENT
               ? cluster_map_client(map, identity_role(identity)->id)
               : nullptr;
}

const struct cluster_restrictions *restrictions_confining(
    const struct identity *identity,
    const struct cluster_map *map)
{
    const struct cluster_client_entry *client = find_own(identity, map);

    return client != nullptr && client->confines.number != 0 &&
                   client->confines.path[0] != '\0'
               ? &client->confines
               : nullptr;
}

struct cluster_limits restrictions_limits(const struct identity *identity,
                                          const struct cluster_map *map)
{
    const struct cluster_client_entry *client = find_own(identity, map);

    return client != nullptr ? client->limits
                             : (struct cluster_limits){ .ops = 0 };
}

/* The part of `way` after the prefix `path`, or NULL if it lies outside `path`.
 * Neither has a '/' at either end. */
static const char *strip(const char *way, const char *path)
{
    size_t length = strlen(path);

    if (strncmp(way, path, length) != 0) {
        return nullptr;
    }
    way += length;
    return *way == '\0' ? way : *way == '/' ? way + 1 : nullptr;
}

static unsigned count_names(const char *path)
{
    unsigned n = 0;

    for (; *path != '\0'; path++) {
        n += *path == '/';
    }
    return n;
}

int restrictions_find(const struct client_config *settings,
                      const struct identity *identity,
                      const struct cluster_map *map,
                      struct restrictions *ret_restrictions,
                      struct errmsg *msg)
{
    const struct cluster_client_entry *client = find_own(identity, map);
    const struct cluster_restrictions *own;

    *ret_restrictions = (struct restrictions){ .ino = FILESYSTEM_ROOT,
                                               .rest = settings->subdir };
    if (client == nullptr || client->confines.number == 0) {
        return 0;
    }
    own = &client->confines;
    ret_restrictions->is_read_only = own->is_read_only;
    ret_restrictions->squash = own->squash;
    if (own->path[0] == '\0') {
        return 0;
    }
    ret_restrictions->ino = own->root;
    ret_restrictions->depth = count_names(own->path);
    ret_restrictions->rest = strip(settings->subdir, own->path + 1);
    if (ret_restrictions->rest == nullptr) {
        errmsg_set(
            msg, "this client may mount %s and its subdirectories, but not /%s",
            own->path, settings->subdir);
        return -EACCES;
    }
    if (own->root == 0) {
        errmsg_set(msg,
                   "the client's directory %s was not created; run 'gabion "
                   "client add' again",
                   own->path);
        return -EACCES;
    }
    return 0;
}
