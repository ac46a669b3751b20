#include "ctl/node_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/fd_io.h"

#define SERVICE_USER "gabion"

int node_files_path(const char *dir,
                    const char *name,
                    char *path,
                    struct errmsg *msg)
{
    if (snprintf(path, NODE_FILES_PATH_SIZE, "%s/%s", dir, name) >=
        (int)NODE_FILES_PATH_SIZE) {
        errmsg_set(msg, "%s: the path is too long", dir);
        return -ENAMETOOLONG;
    }
    return 0;
}

int node_files_put(const char *path, const char *text, struct errmsg *msg)
{
    int rc = fd_replace_file(AT_FDCWD, path, text, strlen(text));

    if (rc != 0) {
        errmsg_set(msg, "cannot write %s: %s", path, err_text(rc));
    }
    return rc;
}

int node_files_put_conf(const char *dir,
                        uint32_t node,
                        bool has_authority,
                        struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    char name[32];
    bool has_keys;
    char *text;
    int rc;

    rc = node_files_path(dir, NODE_FILES_KEYS, path, msg);
    if (rc != 0) {
        return rc;
    }
    has_keys = access(path, F_OK) == 0;
    (void)snprintf(name, sizeof name, "storaged-%" PRIu32 ".conf", node);
    rc = node_files_path(dir, name, path, msg);
    if (rc != 0 || access(path, F_OK) == 0) {
        return rc;
    }
    if (asprintf(&text,
                 "[node]\n"
                 "id = %" PRIu32 "\n"
                 "data = /var/lib/gabion/%" PRIu32 "\n"
                 "cluster = %s/cluster.conf\n"
                 "identity = %s/node-%" PRIu32 ".pem\n"
                 "%s%s%s%s%s%s",
                 node, node, dir, dir, node,
                 has_authority ? "authority = " : "", has_authority ? dir : "",
                 has_authority ? "/authority.pem\n" : "",
                 has_keys ? "keys = " : "", has_keys ? dir : "",
                 has_keys ? "/" NODE_FILES_KEYS "\n" : "") < 0) {
        return -ENOMEM;
    }
    rc = node_files_put(path, text, msg);
    free(text);
    return rc;
}

int node_files_chown(const char *path, struct errmsg *msg)
{
    const struct passwd *user =
        /* cppcheck-suppress getpwnamCalled */
        geteuid() == 0 ? getpwnam(SERVICE_USER) : NULL; /* NOLINT: one thread */

    if (user != NULL && chown(path, user->pw_uid, (gid_t)-1) != 0) {
        int rc = -errno;

        errmsg_set(msg, "cannot change the owner of %s to " SERVICE_USER ": %s",
                   path, err_text(rc));
        return rc;
    }
    return 0;
}
