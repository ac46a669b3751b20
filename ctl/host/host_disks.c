#include "ctl/host/host_disks.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"
#include "common/local_dir.h"
#include "common/text/path.h"

/* These have a meaning in storaged.conf or in a systemd unit. */
#define SPECIAL " \"'\\%#;"

void host_disks_clear(struct host_disks *disks)
{
    for (size_t i = 0; i < disks->n; i++) {
        free(disks->data[i]);
    }
    free(disks->data);
    free(disks->metadata);
    memset(disks, 0, sizeof *disks);
}

int host_disks_add(struct host_disks *disks,
                   const char *list,
                   struct errmsg *msg)
{
    for (const char *path = list;; path++) {
        size_t length = strcspn(path, ",");

        if (length == 0 || disks->n == HOST_DISKS_MAX) {
            errmsg_set(msg,
                       "invalid data directories '%s': expected DIR[,DIR...], "
                       "at most %u",
                       list, HOST_DISKS_MAX);
            return -EINVAL;
        }
        if (ARRAY_GROW(&disks->data, disks->n) != 0) {
            return -ENOMEM;
        }
        disks->data[disks->n] = strndup(path, length);
        if (disks->data[disks->n] == nullptr) {
            return -ENOMEM;
        }
        disks->n++;
        path += length;
        if (*path == '\0') {
            return 0;
        }
    }
}

static bool is_plain(const char *path)
{
    for (const char *c = path; *c != '\0'; c++) {
        if ((unsigned char)*c < ' ' || strchr(SPECIAL, *c) != nullptr) {
            return false;
        }
    }
    return true;
}

int host_disks_check_plain(const char *path, struct errmsg *msg)
{
    if (!is_plain(path)) {
        errmsg_set(msg,
                   "%s: a path with a space or one of %s cannot be used in a "
                   "systemd unit: mount the disk elsewhere",
                   path, &SPECIAL[1]);
        return -EINVAL;
    }
    return 0;
}

/* Replace `*path` by its canonical form. */
static int resolve(char **path, dev_t *ret_device, struct errmsg *msg)
{
    char *real = realpath(*path, nullptr);
    struct stat status;
    int rc = 0;

    if (real == nullptr || stat(real, &status) != 0) {
        rc = errno != 0 ? -errno : -ENOENT;
    } else if (!S_ISDIR(status.st_mode)) {
        rc = -ENOTDIR;
    } else {
        *ret_device = status.st_dev;
    }
    if (rc != 0 || real == nullptr) {
        errmsg_set(msg, "%s: %s: give the directory on which a disk is mounted",
                   *path, err_text(rc));
        free(real);
        return rc;
    }
    free(*path);
    *path = real;
    return host_disks_check_plain(real, msg);
}

int host_disks_check_apart(const char *a, const char *b, struct errmsg *msg)
{
    if (path_is_within(a, b) || path_is_within(b, a)) {
        errmsg_set(msg,
                   "%s and %s overlap: give each directory once, and none "
                   "inside another",
                   a, b);
        return -EINVAL;
    }
    return 0;
}

static void note_sharing(const struct host_disks *disks,
                         const dev_t *devices,
                         size_t index,
                         FILE *notes)
{
    struct stat root;
    size_t first = 0;

    while (devices[first] != devices[index]) {
        first++;
    }
    if (stat("/", &root) == 0 && root.st_dev == devices[index]) {
        (void)fprintf(notes,
                      "note: %s is on the root filesystem: check that its disk "
                      "is mounted\n",
                      disks->data[index]);
    } else if (first < index) {
        (void)fprintf(notes,
                      "note: %s and %s are on one filesystem, so they fail "
                      "together\n",
                      disks->data[first], disks->data[index]);
    }
}

int host_disks_resolve(struct host_disks *disks,
                       FILE *notes,
                       struct errmsg *msg)
{
    dev_t devices[HOST_DISKS_MAX] = { 0 };
    dev_t device;
    int rc = disks->metadata != nullptr
                 ? resolve(&disks->metadata, &device, msg)
                 : 0;

    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        rc = resolve(&disks->data[i], &devices[i], msg);
        if (rc == 0 && disks->metadata != nullptr) {
            rc = host_disks_check_apart(disks->data[i], disks->metadata, msg);
        }
        for (size_t j = 0; j < i && rc == 0; j++) {
            rc = host_disks_check_apart(disks->data[j], disks->data[i], msg);
        }
    }
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        note_sharing(disks, devices, i, notes);
    }
    return rc;
}

int host_disks_check_only(const char *path,
                          const char *pattern,
                          struct errmsg *msg)
{
    LOCAL_DIR(dir, AT_FDCWD, path);
    int rc = dir.rc;

    if (rc != 0) {
        errmsg_set(msg, "cannot read %s: %s", path, err_text(rc));
        return rc;
    }
    if (faccessat(dir.fd, "superblock", F_OK, 0) == 0) {
        errmsg_set(msg,
                   "%s is not empty, it has the data of a node, which files "
                   "may depend on: to use it again, make it the 'data' of that "
                   "node, and restart the node",
                   path);
        rc = -ENOTEMPTY;
    }
    while (rc == 0 && local_dir_next(&dir)) {
        if (strcmp(dir.name, "lost+found") != 0 &&
            fnmatch(pattern, dir.name, FNM_EXTMATCH) != 0) {
            errmsg_set(msg,
                       "%s is not empty, it has '%s': a node needs an empty "
                       "disk or directory",
                       path, dir.name);
            rc = -ENOTEMPTY;
        }
    }
    return rc;
}

int host_disks_check_empty(const char *path, struct errmsg *msg)
{
    return host_disks_check_only(path, "", msg);
}
