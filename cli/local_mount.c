#include "cli/local_mount.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "cli/argument_values.h"
#include "cli/local_cluster.h"
#include "cli/local_path.h"
#include "cli/mount_entries.h"
#include "common/config.h"
#include "common/config/mountpoint_line.h"

#include "client/api/mount_source.h"
#include "client/api/options_request.h"

/* The strings are in an arena. */
struct local_mount {
    const char *where;
    const char *hosts;    /* NULL: there is no such mount */
    const char *identity; /* may be NULL */
    uint64_t cluster;     /* 0: not known */
};

/* ---------------------------------------------------------------- one mount */

static struct local_mount of_entry(const struct mount_entry *entry,
                                   struct arena *arena)
{
    const char *colon = strstr(entry->what, ":/");

    return (struct local_mount){
        .where = entry->where,
        .hosts = colon != nullptr ? arena_copy(arena, entry->what,
                                               (size_t)(colon - entry->what))
                                  : nullptr,
        .identity = mount_entry_identity(entry, arena),
    };
}

/* The client replies to this even while its cluster is unreachable. If it does
 * not let the caller ask, its line or unit tells the identity. */
static void ask(struct local_mount *mount, struct arena *arena)
{
    char *reply = arena_alloc(arena, XATTR_SIZE_MAX + 1);
    const char *value;

    if (getxattr(mount->where, OPTIONS_REQUEST_XATTR, reply, XATTR_SIZE_MAX) <
        0) {
        for (const struct mount_entry *entry = mount_entries_read(arena);
             entry != nullptr; entry = entry->next) {
            if (strcmp(entry->where, mount->where) == 0) {
                mount->identity = mount_entry_identity(entry, arena);
            }
        }
        return;
    }
    value = options_request_find(reply, "identity");
    if (value != nullptr && *value == '/') {
        mount->identity = arena_copy(arena, value, strcspn(value, "\n"));
    }
    value = options_request_find(reply, "cluster");
    mount->cluster = value != nullptr ? strtoull(value, nullptr, 16) : 0;
}

/* Errors, described in `msg`: -EHOSTUNREACH the mount is not connected yet */
static int find_of_path(const char *path,
                        struct arena *arena,
                        struct local_mount *ret_mount,
                        struct errmsg *msg)
{
    struct errmsg why = { "" };
    struct local_path local;
    int rc = local_path_translate(path, &local, &why);

    *ret_mount = (struct local_mount){ 0 };
    if (rc == -EHOSTUNREACH) {
        errmsg_set(msg, "%s", why.text);
        return rc;
    }
    if (rc == 0 && local.hosts[0] != '\0') {
        ret_mount->where = arena_strdup(arena, local.mount_point);
        ret_mount->hosts = arena_strdup(arena, local.hosts);
        if (local.mount_point[0] != '\0') {
            ask(ret_mount, arena);
        }
    }
    return 0;
}

/* Find a Gabion mount of root or of the caller that uses the identity. */
static bool find_running(const char *identity,
                         struct arena *arena,
                         struct local_mount *ret_mount)
{
    MOUNTPOINT_READ(table);
    struct mountpoint_line line;

    while (mountpoint_next(&table, &line)) {
        if (mountpoint_is_gabion(&line) &&
            (line.owner == 0 || line.owner == geteuid()) &&
            find_of_path(line.path, arena, ret_mount, nullptr) == 0 &&
            ret_mount->hosts != nullptr &&
            mount_entries_is_same_file(ret_mount->identity, identity)) {
            return true;
        }
    }
    return false;
}

bool local_mount_uses_identity(const char *identity)
{
    struct arena arena = { 0 };
    struct local_mount mount;
    bool is_found = find_running(identity, &arena, &mount);

    arena_close(&arena);
    return is_found;
}

/* --------------------------------------------------------------- the choice */

/* Whether there is a mount, and it agrees with the seeds of the call. */
static bool fits(const struct tree_call *call, const struct local_mount *mount)
{
    bool has_seed = call->n_seeds == 0;
    char **seeds = nullptr;
    size_t n = 0;
    bool is_valid =
        mount->hosts != nullptr &&
        config_parse_addresses(mount->hosts, &seeds, &n, nullptr) == 0;

    for (size_t i = 0; i < n; i++) {
        for (size_t j = 0; j < call->n_seeds; j++) {
            has_seed |= strcasecmp(seeds[i], call->seeds[j]) == 0;
        }
    }
    mount_source_free_seeds(seeds, n);
    return is_valid && has_seed;
}

/* An operand may have the form PATH@NAME. */
static int find_of_operand(struct tree_call *call,
                           struct local_mount *ret_mount,
                           struct errmsg *msg)
{
    struct arena *arena = &call->arena;
    const char *operand = call->n_operands > 0 ? call->operands[0] : "";
    const char *at = strrchr(operand, '@');
    int rc = 0;

    *ret_mount = (struct local_mount){ 0 };
    if ((call->flags & TREE_ON_PATHS) == 0 || *operand == '\0') {
        return 0;
    }
    rc = find_of_path(operand, arena, ret_mount, msg);
    if (rc == 0 && ret_mount->hosts == nullptr && at != nullptr &&
        at != operand) {
        rc = find_of_path(arena_copy(arena, operand, (size_t)(at - operand)),
                          arena, ret_mount, msg);
    }
    return rc;
}

/* Errors, described in `msg`: -EINVAL */
static int find_of_machine(struct tree_call *call,
                           struct local_mount *ret_mount,
                           struct errmsg *msg)
{
    struct arena *arena = &call->arena;
    const char *standard = mount_entries_default_identity(arena);
    const char *wanted = call->identity != nullptr ? call->identity : standard;
    struct local_mount first = { 0 };
    const char *other = nullptr;

    for (const struct mount_entry *entry = mount_entries_read(arena);
         entry != nullptr; entry = entry->next) {
        *ret_mount = of_entry(entry, arena);
        if (!fits(call, ret_mount)) {
            continue;
        }
        if (mount_entries_is_same_file(ret_mount->identity, wanted)) {
            return 0;
        }
        if (first.hosts == nullptr) {
            first = *ret_mount;
        } else if (call->n_seeds == 0 &&
                   strcmp(first.hosts, ret_mount->hosts) != 0) {
            other = ret_mount->where;
        }
    }
    if (other != nullptr) {
        errmsg_set(
            msg,
            "%s and %s may belong to different clusters: run this in one "
            "of them, or give --cluster HOST[:PORT]",
            first.where, other);
        return -EINVAL;
    }
    if (first.hosts != nullptr || standard == nullptr ||
        !find_running(standard, arena, ret_mount)) {
        *ret_mount = first;
    }
    return 0;
}

static int adopt(struct tree_call *call,
                 const struct local_mount *mount,
                 struct errmsg *msg)
{
    if (call->identity == nullptr && mount->identity != nullptr) {
        if (access(mount->identity, R_OK) != 0) {
            int rc = -errno;

            errmsg_set(msg,
                       "cannot read %s, the identity of the mount on %s: %s; "
                       "%sgive --identity FILE",
                       mount->identity, mount->where, err_text(rc),
                       rc == -EACCES ? "run this as root, or " : "");
            return -EHOSTUNREACH;
        }
        call->identity = mount->identity;
    }
    return call->n_seeds > 0 ? 0
                             : argument_add_seeds(call, "the mount's source",
                                                  mount->hosts, msg);
}

int local_mount_complete(struct tree_call *call, struct errmsg *msg)
{
    struct local_mount mount;
    uint64_t own;
    int rc;

    if (call->n_seeds > 0 && call->identity != nullptr) {
        return 0;
    }
    rc = find_of_operand(call, &mount, msg);
    if (rc != 0) {
        return rc;
    }
    if (local_cluster_exists(&own)) {
        return fits(call, &mount) && own != 0 && mount.cluster != 0 &&
                       mount.cluster != own
                   ? adopt(call, &mount, msg)
                   : 0;
    }
    if (!fits(call, &mount) &&
        find_of_path(".", &call->arena, &mount, nullptr) != 0) {
        mount.hosts = nullptr;
    }
    /* Another user's mount names no cluster for a command that was not asked
     * about it. */
    if (mount.hosts != nullptr && mount.where[0] == '\0' &&
        (call->flags & TREE_ON_PATHS) == 0) {
        mount.hosts = nullptr;
    }
    if (!fits(call, &mount) && !local_cluster_is_chosen()) {
        rc = find_of_machine(call, &mount, msg);
    }
    return rc == 0 && fits(call, &mount) ? adopt(call, &mount, msg) : rc;
}

bool local_mount_use(struct tree_call *call, const char *path)
{
    struct local_mount mount;

    assert(call->n_seeds == 0);
    return find_of_path(path, &call->arena, &mount, nullptr) == 0 &&
           fits(call, &mount) && adopt(call, &mount, nullptr) == 0;
}

bool local_mount_sync(const char *path)
{
    struct local_path local;
    int fd = local_path_translate(path, &local, nullptr) == 0
                 ? open(local.mount_point, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                 : -1;

    if (fd >= 0) {
        (void)syncfs(fd);
        (void)close(fd);
    }
    return fd >= 0;
}
