#include "client/cluster/restrictions.h"

#include <errno.h>
#include <string.h>

#include "common/tls/identity.h"

#include "client/meta/meta_client.h"

/* Find this client's entry in the map; `*ret_own` is NULL if it has none. */
static int find_own(const char *identity_path,
                    const struct cluster_map *map,
                    const struct cluster_client_entry **ret_own,
                    struct errmsg *msg)
{
    struct identity *identity = NULL;
    int rc = identity_path != NULL
                 ? identity_load(identity_path, &identity, msg)
                 : 0;

    *ret_own = NULL;
    if (rc == 0 && identity != NULL &&
        identity_role(identity)->kind == ROLE_CLIENT) {
        *ret_own = cluster_map_client(map, identity_role(identity)->id);
    }
    identity_unref(identity);
    return rc;
}

struct cluster_limits restrictions_limits(const struct client_config *settings,
                                          const struct cluster_map *map)
{
    const struct cluster_client_entry *client = NULL;
    int rc =
        map->has_limited ? find_own(settings->identity, map, &client, NULL) : 0;

    return rc == 0 && client != NULL ? client->limits
                                     : (struct cluster_limits){ .ops = 0 };
}

/* The part of `way` after the prefix `path`, or NULL if it lies outside `path`.
 * Neither has a '/' at either end. */
static const char *strip(const char *way, const char *path)
{
    size_t length = strlen(path);

    if (strncmp(way, path, length) != 0) {
        return NULL;
    }
    way += length;
    return *way == '\0' ? way : *way == '/' ? way + 1 : NULL;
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
                      const struct cluster_map *map,
                      struct restrictions *ret_restrictions,
                      struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    const struct cluster_restrictions *own;
    int rc = find_own(settings->identity, map, &client, msg);

    *ret_restrictions = (struct restrictions){ .ino = FILESYSTEM_ROOT,
                                               .rest = settings->subdir };
    if (rc != 0 || client == NULL || client->confines.number == 0) {
        return rc;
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
    if (ret_restrictions->rest == NULL) {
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
