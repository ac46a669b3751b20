#include "client/api/mount_overlap.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cluster/map/cluster_map.h"
#include "common/config/mountpoint_line.h"
#include "common/rpc_address.h"
#include "common/text/path.h"

#include "client/api/mount_source.h"

/* Resolving takes time, so only this many known addresses are compared by it.
 */
#define RESOLVED_MAX 16u

struct search {
    const struct client_config *config; /* borrowed */
    const struct cluster_map *map;      /* borrowed */
    char directory[PATH_MAX];           /* config->subdir as an absolute path */
};

/* The seeds, and then the nodes of the map; NULL after the last. */
static const char *known_address(const struct search *search, size_t index)
{
    if (index < search->config->n_seeds) {
        return search->config->seeds[index];
    }
    index -= search->config->n_seeds;
    return index < search->map->n_nodes ? search->map->nodes[index].address
                                        : NULL;
}

static bool is_known_spelling(const struct search *search, const char *seed)
{
    const char *known;

    for (size_t i = 0; (known = known_address(search, i)) != NULL; i++) {
        if (strcasecmp(known, seed) == 0) {
            return true;
        }
    }
    return false;
}

static bool resolve(const char *address, struct sockaddr_storage *ret_socket)
{
    memset(ret_socket, 0, sizeof *ret_socket);
    return rpc_address_resolve(address, ret_socket, NULL) == 0;
}

static bool is_known_alias(const struct search *search, const char *seed)
{
    struct sockaddr_storage wanted;
    struct sockaddr_storage found;
    const char *known;
    size_t n_resolved = 0;

    for (size_t i = 0; n_resolved < RESOLVED_MAX &&
                       (known = known_address(search, i)) != NULL;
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

/* Sets `is_outer` and `rest`. A bind mount shows `root` below the `subdir` of
 * its source. */
static bool compare_directories(const struct search *search,
                                const char *subdir,
                                const char *root,
                                struct mount_overlap *ret_overlap)
{
    char other[2 * PATH_MAX];
    const char *outer = search->directory;
    const char *inner = other;

    (void)snprintf(other, sizeof other, "%s%s%s", *subdir != '\0' ? "/" : "",
                   subdir, *subdir != '\0' && root[1] == '\0' ? "" : root);
    ret_overlap->is_outer = path_is_within(search->directory, other);
    if (ret_overlap->is_outer) {
        outer = other;
        inner = search->directory;
    }
    return path_is_within(inner, outer) &&
           snprintf(ret_overlap->rest, PATH_MAX, "%s",
                    outer[1] == '\0' && inner[1] != '\0'
                        ? inner
                        : inner + strlen(outer)) < PATH_MAX;
}

static bool overlaps(const struct search *search,
                     const char *source,
                     const char *root,
                     struct mount_overlap *ret_overlap)
{
    char **seeds;
    size_t n_seeds;
    char *subdir;
    bool is_found;

    if (mount_source_parse(source, &seeds, &n_seeds, &subdir, NULL) != 0) {
        return false;
    }
    is_found = compare_directories(search, subdir, root, ret_overlap) &&
               is_same_cluster(search, seeds, n_seeds);
    mount_source_free_seeds(seeds, n_seeds);
    free(subdir);
    return is_found;
}

bool mount_overlap_find(const struct client_config *config,
                        const struct cluster_map *map,
                        const char *mountpoint,
                        struct mount_overlap *ret_overlap)
{
    struct search search = { .config = config, .map = map };
    FILE *file =
        config->snapshot == NULL ? fopen(MOUNTPOINT_TABLE, "re") : NULL;
    struct mountpoint_line line;
    struct mount_overlap overlap;
    bool is_found = false;

    if (file == NULL) {
        return false;
    }
    (void)snprintf(search.directory, PATH_MAX, "/%s", config->subdir);
    while (!(is_found && ret_overlap->is_outer) &&
           mountpoint_read_line(file, &line)) {
        if (mountpoint_is_gabion(&line) && strcmp(line.path, mountpoint) != 0 &&
            overlaps(&search, line.source, line.root, &overlap) &&
            (!is_found || overlap.is_outer)) {
            *ret_overlap = overlap;
            (void)snprintf(ret_overlap->path, PATH_MAX, "%s", line.path);
            is_found = true;
        }
    }
    (void)fclose(file);
    return is_found;
}

bool mount_overlap_has_source(const struct client_config *config,
                              const struct cluster_map *map,
                              const char *source)
{
    struct search search = { .config = config, .map = map };
    struct mount_overlap unused;

    (void)snprintf(search.directory, PATH_MAX, "/%s", config->subdir);
    return config->snapshot == NULL && overlaps(&search, source, "/", &unused);
}
