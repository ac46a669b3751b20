#include "storaged/state/data_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/local_dir.h"

constexpr int USER_NAME_SIZE = 64;

constexpr int RW_OK = R_OK | W_OK;
constexpr int RWX_OK = R_OK | W_OK | X_OK;

/* A SQLite database and its auxiliary files. */
#define DATABASE ".db?(-wal|-shm|-journal|-seal|-redo|-redo-seal)"

/* The node's files. A directory comes before its content, and the segment files
 * come last. Files that are only ever replaced need not be writable. */
static const struct file_class {
    const char *dir;     /* appended to the path of the data directory */
    const char *pattern; /* for fnmatch(3) with FNM_EXTMATCH */
    int mode;            /* for access(2) */
} classes[] = {
    { "", "@(superblock|formation|map|joins|founded|restored|identity.pem)",
      R_OK },
    { "", "lock", RW_OK },
    { "", "@(meta|blocks)", RWX_OK },
    { "/meta", "@(raft|index|shard-+([0-9]))" DATABASE, RW_OK },
    { "/meta", "recovered-+([0-9])", R_OK },
    { "/meta", "copies", RWX_OK },
    { "/blocks", "index" DATABASE, RW_OK },
    { "/blocks", "index-stamp", RW_OK },
    { "/blocks", "segments", RWX_OK },
    { "/blocks/segments", "*.seg", RW_OK },
};

constexpr size_t N_CLASSES = sizeof classes / sizeof *classes;

/* A pass over the node's files. */
struct scan {
    const char *data; /* borrowed */
    /* Called for the file `name` in the directory `dir`. An error ends the
     * pass. */
    int (*visit)(const struct scan *scan, int dir, const char *name);
    const struct file_class *class; /* of the current file */
    char path[PATH_MAX];            /* of the current file */
    struct stat owner;              /* for change_owner() */
    uint64_t *size;                 /* borrowed, for add_size() */
    struct errmsg *msg;             /* borrowed */
};

/* A directory that cannot be listed is skipped. */
static int scan_class(struct scan *scan, const struct file_class *class)
{
    int rc = 0;

    scan->class = class;
    (void)snprintf(scan->path, sizeof scan->path, "%s%s", scan->data,
                   class->dir);
    LOCAL_DIR(dir, AT_FDCWD, scan->path);
    while (rc == 0 && local_dir_next(&dir)) {
        if (fnmatch(class->pattern, dir.name, FNM_EXTMATCH) == 0) {
            (void)snprintf(scan->path, sizeof scan->path, "%s%s/%s", scan->data,
                           class->dir, dir.name);
            rc = scan->visit(scan, dir.fd, dir.name);
        }
    }
    return rc;
}

/* The user's name, or the number if the user has no name. */
static void print_user(uid_t uid, char ret_name[USER_NAME_SIZE])
{
    struct passwd *found = nullptr;
    struct passwd entry;
    char buffer[1024];

    if (getpwuid_r(uid, &entry, buffer, sizeof buffer, &found) == 0 &&
        found != nullptr) {
        (void)snprintf(ret_name, USER_NAME_SIZE, "%s", found->pw_name);
    } else {
        (void)snprintf(ret_name, USER_NAME_SIZE, "%u", uid);
    }
}

/* ------------------------------------------------------------- permissions */

static void describe_denial(const char *data,
                            const char *path,
                            struct errmsg *msg)
{
    char owner[USER_NAME_SIZE];
    char user[USER_NAME_SIZE];
    struct errmsg remedy;
    struct stat file;
    struct stat top;

    print_user(geteuid(), user);
    if (stat(path, &file) != 0 || stat(data, &top) != 0) {
        errmsg_set(msg,
                   "%s: Permission denied: give user %s search (x) permission "
                   "on all directories that lead to it",
                   path, user);
        return;
    }
    print_user(file.st_uid, owner);
    if (file.st_uid == geteuid()) {
        errmsg_set(&remedy, "run 'chmod -R u+rwX %s'", data);
    } else if (file.st_uid == top.st_uid && file.st_uid != 0) {
        errmsg_set(&remedy,
                   "run it as %s or, if the node is meant to run as %s, run "
                   "'chown -R %s %s'",
                   owner, user, user, data);
    } else {
        errmsg_set(&remedy, "run 'chown -R %s %s'", user, data);
    }
    errmsg_set(msg,
               "%s: Permission denied (owner %s, mode %04o; this process runs "
               "as %s): %s",
               path, owner, file.st_mode & ALLPERMS, user, remedy.text);
}

/* A file in the place of a directory is damage, not a matter of permissions. */
static bool is_denied(int dir, const char *name, int mode)
{
    struct stat file;

    if (faccessat(dir, name, mode, AT_EACCESS) == 0 || errno != EACCES) {
        return false;
    }
    return (mode & X_OK) == 0 || fstatat(dir, name, &file, 0) != 0 ||
           S_ISDIR(file.st_mode);
}

/* scan.visit */
static int check_file(const struct scan *scan, int dir, const char *name)
{
    if (is_denied(dir, name, scan->class->mode)) {
        describe_denial(scan->data, scan->path, scan->msg);
        return -EACCES;
    }
    return 0;
}

int data_dir_check_access(const char *data,
                          bool with_segments,
                          struct errmsg *msg)
{
    struct scan scan = { .data = data, .visit = check_file, .msg = msg };
    size_t n_classes = with_segments ? N_CLASSES : N_CLASSES - 1;
    int rc = 0;

    if (is_denied(AT_FDCWD, data, RWX_OK)) {
        describe_denial(data, data, msg);
        return -EACCES;
    }
    for (size_t i = 0; i < n_classes && rc == 0; i++) {
        rc = scan_class(&scan, &classes[i]);
    }
    return rc;
}

/* --------------------------------------------------------------- ownership */

/* The node's user can create links in the data directory, and must not gain
 * other files of root that way. So a file is changed only if it has a single
 * name, and that name is in a directory of the node. */
static bool may_change(const struct scan *scan, int dir, int fd)
{
    struct stat parent;
    struct stat file;

    return fstat(dir, &parent) == 0 && fstat(fd, &file) == 0 &&
           (scan->class->dir[0] == '\0' ||
            parent.st_uid == scan->owner.st_uid) &&
           file.st_uid == 0 &&
           (S_ISDIR(file.st_mode) ||
            (S_ISREG(file.st_mode) && file.st_nlink == 1));
}

/* scan.visit */
static int change_owner(const struct scan *scan, int dir, const char *name)
{
    int fd = openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    char owner[USER_NAME_SIZE];
    int rc = fd >= 0 ? 0 : -errno;

    if (fd >= 0) {
        if (may_change(scan, dir, fd) &&
            fchownat(fd, "", scan->owner.st_uid, scan->owner.st_gid,
                     AT_EMPTY_PATH) != 0) {
            rc = -errno;
        }
        (void)close(fd);
    }
    if (rc != 0) {
        print_user(scan->owner.st_uid, owner);
        errmsg_set(scan->msg,
                   "cannot change the owner of %s: %s: run 'chown -R %s %s' "
                   "before starting the node",
                   scan->path, err_text(rc), owner, scan->data);
    }
    return rc;
}

/* Set `scan->owner`. Returns whether root acts for a node of another user. */
static bool find_owner(struct scan *scan)
{
    (void)snprintf(scan->path, sizeof scan->path, "%s/superblock", scan->data);
    return geteuid() == 0 && stat(scan->data, &scan->owner) == 0 &&
           (scan->owner.st_uid != 0 || lstat(scan->path, &scan->owner) == 0) &&
           scan->owner.st_uid != 0;
}

int data_dir_restore_owner(const char *data, struct errmsg *msg)
{
    struct scan scan = { .data = data, .visit = change_owner, .msg = msg };
    int rc = 0;

    if (!find_owner(&scan)) {
        return 0;
    }
    for (size_t i = 0; i < N_CLASSES && rc == 0; i++) {
        rc = scan_class(&scan, &classes[i]);
    }
    return rc;
}

int data_dir_give(const char *data, const char *parent, const char *name)
{
    static const struct file_class top = { .dir = "" };
    struct scan scan = { .data = data, .class = &top };
    struct stat status;
    int dir;
    int rc = -EACCES;

    if (!find_owner(&scan)) {
        return 0;
    }
    dir = open(parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) {
        return -errno;
    }
    if (fstat(dir, &status) != 0) {
        rc = -errno;
    } else if (status.st_uid != 0 ||
               (status.st_mode & (S_IWGRP | S_IWOTH)) != 0) {
        rc = change_owner(&scan, dir, name);
    }
    (void)close(dir);
    return rc;
}

bool data_dir_is_empty(const char *path)
{
    LOCAL_DIR(dir, AT_FDCWD, path);
    bool is_empty = dir.rc == 0;

    while (is_empty && local_dir_next(&dir)) {
        is_empty = strcmp(dir.name, "lost+found") == 0;
    }
    return is_empty;
}

/* -------------------------------------------------------------------- sizes */

/* scan.visit */
static int add_size(const struct scan *scan, int dir, const char *name)
{
    struct stat file;

    if (fstatat(dir, name, &file, AT_SYMLINK_NOFOLLOW) == 0) {
        *scan->size += (uint64_t)file.st_blocks * 512;
    }
    return 0;
}

struct data_dir_size data_dir_measure(const char *data)
{
    static const struct file_class copies = { "/meta/copies", "[!.]*", R_OK };
    static const struct file_class index = { "/blocks", "index.db?(-wal)",
                                             R_OK };
    struct data_dir_size size = { 0, 0 };
    struct scan scan = { .data = data,
                         .visit = add_size,
                         .size = &size.others };

    for (size_t i = 0; i < N_CLASSES - 1; i++) {
        (void)scan_class(&scan, &classes[i]);
    }
    (void)scan_class(&scan, &copies);
    scan.size = &size.index;
    (void)scan_class(&scan, &index);
    size.others -= MIN(size.others, size.index);
    return size;
}
