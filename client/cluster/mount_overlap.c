#include "client/api/mount_overlap.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc_address.h"
#include "common/text/path.h"

#include "client/api/mount_source.h"

/* Resolving takes time, so only this many known addresses are compared by it.
 */
constexpr unsigned RESOLVED_MAX = 16;

/* The kernel appends this to a root whose name it has dropped. */
#define DELETED "//deleted"

struct search {
    const struct client_config *config; /* borrowed */
    const struct cluster_map *map;      /* borrowed; may be NULL */
};

/* The seeds, and then the nodes of the map; NULL after the last. */
static const char *known_address(const struct search *search, size_t index)
{
    if (index < search->config->n_seeds) {
        return search->config->seeds[index];
    }
    index -= search->config->n_seeds;
    return search->map != nullptr && index < search->map->n_nodes
               ? search->map->nodes[index].address
               : nullptr;
}

static bool is_known_spelling(const struct search *search, const char *seed)
{
    const char *known;

    for (size_t i = 0; (known = known_address(search, i)) != nullptr; i++) {
        if (strcasecmp(known, seed) == 0) {
            return true;
        }
    }
    return false;
}

static bool resolve(const char *address, struct sockaddr_storage *ret_socket)
{
    memset(ret_socket, 0, sizeof *ret_socket);
    return rpc_address_resolve(address, ret_socket, nullptr) == 0;
}

static bool is_known_alias(const struct search *search, const char *seed)
{
    struct sockaddr_storage wanted;
    struct sockaddr_storage found;
    const char *known;
    size_t n_resolved = 0;

    for (size_t i = 0; n_resolved < RESOLVED_MAX &&
                       (known = known_address(search, i)) != nullptr;
         i++) {
        if (rpc_address_port(known) != rpc_address_port(seed)) {
            continue;
        }
        if (n_resolved++ == 0 && !resolve(seed, &wanted)) {
            return false;
        }
        if (resolve(known, &found) &&
            memcmp(&found, &wanted, sizeof found) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_same_cluster(const struct search *search,
                            char *const *seeds,
                            size_t n_seeds)
{
    assert(n_seeds > 0);
    for (size_t i = 0; i < n_seeds; i++) {
        if (is_known_spelling(search, seeds[i])) {
            return true;
        }
    }
    return is_known_alias(search, seeds[0]);
}

bool mount_overlap_is_cluster(const struct client_config *config,
                              const struct cluster_map *map,
                              const char *source)
{
    const struct search search = { .config = config, .map = map };
    char **seeds;
    size_t n_seeds;
    char *subdir;
    bool is;

    if (mount_source_parse(source, &seeds, &n_seeds, &subdir, nullptr) != 0) {
        return false;
    }
    is = is_same_cluster(&search, seeds, n_seeds);
    mount_source_free_seeds(seeds, n_seeds);
    free(subdir);
    return is;
}

bool mount_overlap_directory(const char *source,
                             const char *root,
                             char ret_directory[PATH_MAX])
{
    const char *deleted = strstr(root, DELETED);
    int root_length =
        (int)(deleted != nullptr ? (size_t)(deleted - root) : strlen(root));
    char **seeds;
    size_t n_seeds;
    char *subdir;
    int length;

    if (root[0] != '/' ||
        mount_source_parse(source, &seeds, &n_seeds, &subdir, nullptr) != 0) {
        return false;
    }
    length = snprintf(
        ret_directory, PATH_MAX, "%s%s%.*s", *subdir != '\0' ? "/" : "", subdir,
        *subdir != '\0' && root_length == 1 ? 0 : root_length, root);
    mount_source_free_seeds(seeds, n_seeds);
    free(subdir);
    return length > 0 && length < PATH_MAX;
}

bool mount_overlap_is_between(const char *a, const char *b)
{
    return path_is_within(a, b) || path_is_within(b, a);
}

bool mount_overlap_has_source(const struct client_config *config,
                              const struct cluster_map *map,
                              const char *source)
{
    char own[PATH_MAX];
    char other[PATH_MAX];

    (void)snprintf(own, sizeof own, "/%s", config->subdir);
    return mount_overlap_directory(source, "/", other) &&
           mount_overlap_is_between(own, other) &&
           mount_overlap_is_cluster(config, map, source);
}
