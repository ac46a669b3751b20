#include "storaged/state/meta_dir.h"

#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/log.h"
#include "storaged/state/data_dir.h"

constexpr int NAME_SIZE = 32; /* of "/meta" or "/node-65535-XXXXXX" */

struct paths {
    char parent[PATH_MAX]; /* canonical */
    char link[PATH_MAX + NAME_SIZE];
    char target[PATH_MAX + NAME_SIZE];
};

static int create(struct paths *paths, uint32_t node)
{
    int rc;

    (void)snprintf(paths->target, sizeof paths->target,
                   "%s/node-%" PRIu32 "-XXXXXX", paths->parent, node);
    rc = mkdtemp(paths->target) != nullptr ? fd_sync_parent(paths->target)
                                           : -errno;
    if (rc == 0) {
        rc = symlink(paths->target, paths->link) == 0
                 ? fd_sync_parent(paths->link)
                 : -errno;
    }
    return rc;
}

/* Whether the target is an entry of the parent. */
static bool is_in_parent(const struct paths *paths)
{
    size_t length = strlen(paths->parent);

    return strncmp(paths->target, paths->parent, length) == 0 &&
           strrchr(paths->target, '/') == paths->target + length;
}

/* `meta` exists, and leads elsewhere than into the parent. */
static int adopt(struct paths *paths, uint32_t node)
{
    struct stat status;

    if (stat(paths->link, &status) != 0 && errno == ENOENT) {
        /* The former disk is gone, and the configuration names its successor.
         */
        return unlink(paths->link) == 0 ? create(paths, node) : -errno;
    }
    log_warn(
        "the metadata is not in the configured directory, and stays where "
        "it is: to move it, see gabion-storaged.conf(5) path=%s metadata=%s",
        paths->link, paths->parent);
    return 0;
}

static void report_unused(const struct paths *paths, uint32_t node)
{
    char pattern[PATH_MAX + NAME_SIZE];
    glob_t found = { 0 };

    (void)snprintf(pattern, sizeof pattern, "%s/node-%" PRIu32 "-*",
                   paths->parent, node);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): only ~ expansion is unsafe */
    if (glob(pattern, 0, nullptr, &found) != 0) {
        return;
    }
    for (size_t i = 0; i < found.gl_pathc; i++) {
        if (strcmp(found.gl_pathv[i], paths->target) != 0) {
            log_warn("the metadata of an earlier data directory is unused: "
                     "delete it once the cluster is healthy directory=%s",
                     found.gl_pathv[i]);
        }
    }
    globfree(&found);
}

static int link_in(struct paths *paths, uint32_t node)
{
    ssize_t length = readlink(paths->link, paths->target, PATH_MAX);

    if (length < 0 && errno != EINVAL) {
        return errno == ENOENT ? create(paths, node) : -errno;
    }
    paths->target[length > 0 ? length : 0] = '\0';
    if (!is_in_parent(paths)) {
        return adopt(paths, node);
    }
    return mkdir(paths->target, 0700) == 0 || errno == EEXIST
               ? fd_sync_parent(paths->target)
               : -errno;
}

static int describe(int rc, const char *parent, struct errmsg *msg)
{
    errmsg_set(msg,
               "cannot keep the metadata in %s: %s: mount its disk, and "
               "make the directory writable for this node's user",
               parent, err_text(rc));
    return rc;
}

int meta_dir_create(const char *data,
                    const char *link,
                    const char *parent,
                    uint32_t node,
                    struct errmsg *msg)
{
    struct paths paths;
    int rc = realpath(parent, paths.parent) != nullptr ? 0 : -errno;

    (void)snprintf(paths.link, sizeof paths.link, "%s", link);
    if (rc == 0) {
        rc = create(&paths, node);
    }
    if (rc == 0) {
        rc = data_dir_give(data, paths.parent, strrchr(paths.target, '/') + 1);
    }
    return rc != 0 ? describe(rc, parent, msg) : 0;
}

int meta_dir_link(const char *data,
                  const char *parent,
                  uint32_t node,
                  struct errmsg *msg)
{
    struct paths paths;
    int rc = realpath(parent, paths.parent) != nullptr ? 0 : -errno;

    (void)snprintf(paths.link, sizeof paths.link, "%s/meta", data);
    if (rc == 0) {
        rc = link_in(&paths, node);
    }
    if (rc != 0) {
        return describe(rc, parent, msg);
    }
    report_unused(&paths, node);
    return 0;
}
