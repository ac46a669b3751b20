#include "client/api/mount_source.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/config.h"
#include "common/rpc_address.h"

constexpr unsigned NODES_MAX = 1024;

void mount_source_free_seeds(char **seeds, size_t n_seeds)
{
    for (size_t i = 0; i < n_seeds; i++) {
        free(seeds[i]);
    }
    free(seeds);
}

static int parse_hosts(const char *hosts,
                       char ***seeds,
                       size_t *n_seeds,
                       struct errmsg *msg)
{
    struct errmsg why = { "" };
    int rc = config_parse_addresses(hosts, seeds, n_seeds, &why);

    if (rc == -EINVAL) {
        errmsg_set(msg, "in the source: %s", why.text);
    } else if (rc == 0 && *n_seeds > NODES_MAX) {
        errmsg_set(msg, "the source lists more than %u nodes", NODES_MAX);
        rc = -EINVAL;
    }
    return rc;
}

/* Components joined by single slashes. */
static int parse_subdir(const char *path, char **ret_subdir, struct errmsg *msg)
{
    char *subdir = calloc(1, strlen(path) + 1);
    size_t length = 0;

    if (subdir == nullptr) {
        return -ENOMEM;
    }
    for (;;) {
        size_t n;

        path += strspn(path, "/");
        n = strcspn(path, "/");
        if (n == 0) {
            break;
        }
        if (n == 2 && memcmp(path, "..", 2) == 0) {
            errmsg_set(msg, "the source's directory must not contain '..'");
            free(subdir);
            return -EINVAL;
        }
        if (n != 1 || path[0] != '.') {
            if (length > 0) {
                subdir[length++] = '/';
            }
            memcpy(subdir + length, path, n);
            length += n;
        }
        path += n;
    }
    *ret_subdir = subdir;
    return 0;
}

int mount_source_parse(const char *source,
                       char ***ret_seeds,
                       size_t *ret_n_seeds,
                       char **ret_subdir,
                       struct errmsg *msg)
{
    const char *colon = strstr(source, ":/");
    char **seeds = nullptr;
    size_t n_seeds = 0;
    char *hosts;
    int rc;

    if (colon == nullptr) {
        errmsg_set(msg,
                   "source '%s' is not HOST[:PORT][,HOST[:PORT]...]:/[SUBDIR]",
                   source);
        return -EINVAL;
    }
    hosts = strndup(source, (size_t)(colon - source));
    rc = hosts != nullptr ? parse_hosts(hosts, &seeds, &n_seeds, msg) : -ENOMEM;
    free(hosts);
    if (rc == 0) {
        rc = parse_subdir(colon + 1, ret_subdir, msg);
    }
    if (rc != 0) {
        mount_source_free_seeds(seeds, n_seeds);
        return rc;
    }
    *ret_seeds = seeds;
    *ret_n_seeds = n_seeds;
    return 0;
}

bool mount_source_is_loopback(char *const *seeds, size_t n_seeds)
{
    for (size_t i = 0; i < n_seeds; i++) {
        if (!rpc_address_is_loopback(seeds[i])) {
            return false;
        }
    }
    return true;
}
