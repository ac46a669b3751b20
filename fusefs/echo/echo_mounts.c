#include "fusefs/echo/echo_mounts.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "common/array.h"
#include "common/config/mountpoint_line.h"
#include "common/hash_table.h"
#include "common/thread/process.h"

static bool contains(const uint64_t *values, size_t n, uint64_t value)
{
    for (size_t i = 0; i < n; i++) {
        if (values[i] == value) {
            return true;
        }
    }
    return false;
}

/* Returns whether the value is new. */
static bool add(uint64_t **values, size_t *n, uint64_t value)
{
    bool is_new = !contains(*values, *n, value);

    if (is_new && ARRAY_GROW(values, *n) == 0) {
        (*values)[(*n)++] = value;
    }
    return is_new;
}

static uint64_t hash_name(const char *name)
{
    return hash_buffer(0, name, strlen(name));
}

/* A mount may be listed before its parent, so this takes two passes. */
static void read_table(struct echo_mounts *mounts, dev_t device, FILE *table)
{
    struct mountpoint_line mount;
    uint64_t *parents = NULL;
    size_t n_parents = 0;

    while (mountpoint_read_line(table, &mount)) {
        if (makedev(mount.device_major, mount.device_minor) == device) {
            (void)add(&parents, &n_parents, mount.id);
        }
    }
    rewind(table);
    while (n_parents > 0 && mountpoint_read_line(table, &mount)) {
        if (mount.path[0] == '/' &&
            contains(parents, n_parents, mount.parent_id)) {
            (void)add(&mounts->names, &mounts->n_names,
                      hash_name(strrchr(mount.path, '/') + 1));
        }
    }
    free(parents);
}

/* Processes with the same root have the same table. The root of another user's
 * process may be hidden, although its table is not. */
static bool has_new_root(pid_t pid, uint64_t **roots, size_t *n_roots)
{
    char path[32];
    struct statx root;

    (void)snprintf(path, sizeof path, "/proc/%d/root", pid);
    return statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0,
                 &root) != 0 ||
           add(roots, n_roots,
               hash_buffer(root.stx_mnt_id, &root.stx_ino,
                           sizeof root.stx_ino));
}

void echo_mounts_update(struct echo_mounts *mounts, dev_t device)
{
    DIR *proc = opendir("/proc");
    const struct dirent *entry;
    uint64_t *roots = NULL;
    size_t n_roots = 0;

    if (proc == NULL) {
        return;
    }
    mounts->n_names = 0;
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream */
    while ((entry = readdir(proc)) != NULL) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        FILE *table = pid > 0 && has_new_root(pid, &roots, &n_roots)
                          ? process_open(pid, "mountinfo")
                          : NULL;

        if (table != NULL) {
            read_table(mounts, device, table);
            (void)fclose(table);
        }
    }
    (void)closedir(proc);
    free(roots);
}

bool echo_mounts_has_name(const struct echo_mounts *mounts, const char *name)
{
    return contains(mounts->names, mounts->n_names, hash_name(name));
}

void echo_mounts_close(struct echo_mounts *mounts)
{
    free(mounts->names);
}
