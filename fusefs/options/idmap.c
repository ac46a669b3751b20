#include "fusefs/options/idmap.h"

#include <glob.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fusefs/options/options.h"

/* The kernel's PROC_PID_INIT_INO and PROC_USER_INIT_INO. */
constexpr unsigned HOST_PID_NAMESPACE = 0xeffffffc;
constexpr unsigned HOST_USER_NAMESPACE = 0xeffffffd;

/* The configured exports of the kernel's NFS server, and the current ones. */
#define EXPORT_TABLES \
    "{/etc/exports,/etc/exports.d/*.exports,/var/lib/nfs/etab}"

static bool is_namespace(const char *path, ino_t number)
{
    struct stat namespace;

    return stat(path, &namespace) == 0 && namespace.st_ino == number;
}

/* Whether the file has a line that is neither empty nor a comment. */
static bool has_entry(const char *path)
{
    FILE *file = fopen(path, "re");
    char first = '#';

    if (file == nullptr) {
        return false;
    }
    while (first == '#' && fscanf(file, " %c%*[^\n]", &first) == 1) {
    }
    (void)fclose(file);
    return first != '#';
}

static bool has_nfs_exports(void)
{
    glob_t tables = { 0 };
    bool has = false;

    /* It expands no tilde. NOLINTNEXTLINE(concurrency-mt-unsafe) */
    if (glob(EXPORT_TABLES, GLOB_BRACE, nullptr, &tables) == 0) {
        for (size_t i = 0; i < tables.gl_pathc && !has; i++) {
            has = has_entry(tables.gl_pathv[i]);
        }
    }
    globfree(&tables);
    return has;
}

bool idmap_is_wanted(const struct options *options)
{
    if (options->allow_idmap != OPTION_AUTO) {
        return options->allow_idmap == OPTION_YES;
    }
    return geteuid() == 0 &&
           is_namespace("/proc/self/ns/pid", HOST_PID_NAMESPACE) &&
           is_namespace("/proc/self/ns/user", HOST_USER_NAMESPACE) &&
           !options->stable_device && !has_nfs_exports();
}
