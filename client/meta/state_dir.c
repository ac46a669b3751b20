#include "client/meta/state_dir.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Owned by the caller; NULL: out of memory, or no directory is available. */
static char *folder_path(const char *name)
{
    bool is_root = geteuid() == 0;
    const char *base =
        getenv(is_root ? "XDG_STATE_HOME" : "XDG_RUNTIME_DIR"); /* NOLINT */
    char *path = NULL;

    if (base == NULL && is_root) {
        base = "/var/lib";
    }
    return base != NULL && *base == '/' &&
                   asprintf(&path, "%s/gabion/%s", base, name) >= 0
               ? path
               : NULL;
}

/* Make the folder and all above it. */
static int make_folder(char *path)
{
    for (char *end = strchr(path + 1, '/'); end != NULL;
         end = strchr(end + 1, '/')) {
        *end = '\0';
        (void)mkdir(path, 0755);
        *end = '/';
    }
    return mkdir(path, 0700) == 0 || errno == EEXIST ? 0 : -errno;
}

int state_dir_open(const char *name, DIR **ret_dir)
{
    char *path = folder_path(name);
    int rc = path != NULL ? make_folder(path) : -ENOENT;

    if (rc == 0) {
        *ret_dir = opendir(path);
        rc = *ret_dir != NULL ? 0 : -errno;
    }
    free(path);
    return rc;
}
