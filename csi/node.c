/* The Node service. It makes bind mounts of the machine's Gabion mount, and has
 * no state but the kernel's table of mounts. Running pods therefore do not
 * depend on this process.
 *
 * A bind mount is prepared while it is detached, and attached in one step. So a
 * kill cannot leave a writable mount where a read-only one was wanted, and the
 * copy that propagates to the host has the same attributes.
 *
 * Unpublishing sends no request to the mount's client, so it also works while
 * that is dead or the cluster is down. */
#include <fcntl.h>
#include <limits.h>
#include <linux/mount.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/config/mountpoint_line.h"
#include "common/text/path.h"
#include "common/thread/lock_guard.h"

#include "csi/access.h"
#include "csi/services.h"
#include "csi/store/claim.h"

/* Of <sys/mount.h>, which conflicts with <linux/mount.h> in glibc 2.36. */
constexpr int DETACH_WITHOUT_FOLLOWING = 2 | 8;

/* The free inodes that statfs(2) reports where no quota limits them. */
constexpr uint64_t UNLIMITED_FILES = UINT64_C(1) << 40;

/* The specification's NodeServiceCapability.RPC.Type. */
enum {
    GET_VOLUME_STATS = 2,
    SINGLE_NODE_MULTI_WRITER = 5,
};

/* Held from reading the table of mounts until it has been changed. */
static pthread_mutex_t table_lock = PTHREAD_MUTEX_INITIALIZER;

/* What the table of mounts shows about a target. */
struct survey {
    enum {
        TARGET_FREE,
        TARGET_FOREIGN, /* has a mount of another filesystem */
        TARGET_OTHER,   /* has a Gabion mount, but not of the volume */
        TARGET_VOLUME,
    } state;
    const char *elsewhere; /* in the arena: another mount of the volume */
};

int node_get_capabilities(struct call *call, const void *, void *out)
{
    static const int types[] = { GET_VOLUME_STATS, SINGLE_NODE_MULTI_WRITER,
                                 0 };

    identity_list_capabilities(call, types, out);
    return 0;
}

int node_get_info(struct call *call, const void *, void *out)
{
    ((Csi__NodeInfo *)out)->node_id =
        arena_strdup(&call->arena, call->driver->node);
    return 0;
}

/* ----------------------------------------------------------------- targets */

/* Write a path as the table of mounts does, without examining its last part.
 * Errors: -EINVAL; -ENOENT its parent does not exist */
static int resolve_target(struct call *call,
                          const char *path,
                          const char **ret_target)
{
    char *parent = arena_strdup(&call->arena, path);
    char real[PATH_MAX];
    size_t length = strlen(path);
    char *name;

    while (length > 1 && parent[length - 1] == '/') {
        parent[--length] = '\0';
    }
    name = strrchr(parent, '/');
    if (path[0] != '/' || name == nullptr || length >= PATH_MAX ||
        name[1] == '\0' || strcmp(name, "/.") == 0 ||
        strcmp(name, "/..") == 0) {
        return CALL_FAIL(
            call, -EINVAL,
            "the target '%.256s' is not an absolute path with a name", path);
    }
    *name++ = '\0';
    if (realpath(parent[0] != '\0' ? parent : "/", real) == nullptr) {
        return errno == ENOENT
                   ? CALL_FAIL(call, -ENOENT, "%s does not exist", parent)
                   : call_fail_system(call, errno, "find", parent);
    }
    *ret_target =
        arena_printf(&call->arena, "%s/%s", real[1] != '\0' ? real : "", name);
    if (path_is_within(*ret_target, call->driver->directory) ||
        path_is_within(call->driver->directory, *ret_target)) {
        return CALL_FAIL(call, -EINVAL,
                         "the target %s overlaps the driver's directory",
                         *ret_target);
    }
    return 0;
}

/* Use only what the kernel has cached. */
static int identify(int fd, const char *path, struct statx *ret_st)
{
    return statx(fd, path,
                 AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC,
                 STATX_INO, ret_st);
}

/* The table's own path of a mount's root is not reliable, because the kernel
 * marks it as deleted once the client has invalidated that name. */
static bool shows(const struct mountpoint_line *line,
                  const struct statx *volume)
{
    struct statx st;

    return volume != nullptr && line->device_major == volume->stx_dev_major &&
           line->device_minor == volume->stx_dev_minor &&
           identify(AT_FDCWD, line->path, &st) == 0 &&
           st.stx_ino == volume->stx_ino;
}

/* `volume` may be NULL. Other mounts of it are found only with `searches`. */
static int survey_target(struct call *call,
                         const char *target,
                         const struct statx *volume,
                         bool searches,
                         struct survey *ret_survey)
{
    MOUNTPOINT_READ(table);
    struct mountpoint_line line;

    *ret_survey = (struct survey){ TARGET_FREE, nullptr };
    if (table.rc != 0) {
        return call_fail_system(call, -table.rc, "read", MOUNTPOINT_TABLE);
    }
    while (mountpoint_next(&table, &line)) {
        if (strcmp(line.path, target) != 0) {
            if (searches && shows(&line, volume)) {
                ret_survey->elsewhere = arena_strdup(&call->arena, line.path);
            }
        } else if (!mountpoint_is_gabion(&line)) {
            ret_survey->state = TARGET_FOREIGN;
        } else {
            ret_survey->state =
                shows(&line, volume) ? TARGET_VOLUME : TARGET_OTHER;
        }
    }
    return 0;
}

static int detach(struct call *call, const char *target)
{
    return syscall(SYS_umount2, target, DETACH_WITHOUT_FOLLOWING) == 0
               ? 0
               : call_fail_system(call, errno, "unmount", target);
}

/* -------------------------------------------------------------- publishing */

static int attach(struct call *call,
                  int volume,
                  const char *target,
                  uint64_t attributes)
{
    /* What is mounted below one pod's volume must not appear in another's. */
    struct mount_attr attr = { .attr_set = attributes,
                               .propagation = MS_PRIVATE };
    int tree =
        call_keep(call, (int)syscall(SYS_open_tree, volume, "",
                                     OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC |
                                         AT_EMPTY_PATH));
    int rc = 0;

    if (tree < 0 || syscall(SYS_mount_setattr, tree, "", AT_EMPTY_PATH, &attr,
                            sizeof attr) != 0) {
        return call_fail_system(call, errno, "prepare a bind mount for",
                                target);
    }
    if (mkdir(target, 0750) != 0 && errno != EEXIST) {
        return call_fail_system(call, errno, "create", target);
    }
    if (syscall(SYS_move_mount, tree, "", AT_FDCWD, target,
                MOVE_MOUNT_F_EMPTY_PATH) != 0) {
        rc = call_fail_system(call, errno, "mount on", target);
        (void)rmdir(target);
    }
    return rc;
}

/* Errors: also -EALREADY the target has a Gabion mount */
static int publish(struct call *call,
                   int volume,
                   const char *target,
                   struct access access,
                   struct survey *ret_survey)
{
    struct statx st;
    int rc;

    LOCK_GUARD(&table_lock);
    rc = identify(volume, "", &st) == 0
             ? survey_target(call, target, &st, access.is_exclusive, ret_survey)
             : call_fail_system(call, errno, "examine the volume for", target);
    if (rc != 0) {
        return rc;
    }
    if (ret_survey->state == TARGET_FOREIGN) {
        return CALL_FAIL(call, -EEXIST, "another filesystem is mounted on %s",
                         target);
    }
    if (ret_survey->state != TARGET_FREE) {
        return -EALREADY;
    }
    if (ret_survey->elsewhere != nullptr) {
        return CALL_FAIL(call, -EBUSY,
                         "the access mode allows one pod, and the volume is "
                         "published at %s",
                         ret_survey->elsewhere);
    }
    return attach(call, volume, target, access.attributes);
}

/* Compare a target that is in use with the request.
 * Errors: also -ENOTCONN it belongs to a mount that has ended */
static int check_published(struct call *call,
                           int volume,
                           const char *target,
                           struct access access,
                           const struct survey *survey)
{
    const unsigned long compared = ST_RDONLY | ST_NOEXEC;
    struct statvfs source;
    struct statvfs present;

    if (statvfs(target, &present) != 0 || fstatvfs(volume, &source) != 0) {
        return errno == ENOTCONN && survey->state == TARGET_OTHER
                   ? -ENOTCONN
                   : call_fail_system(call, errno, "examine", target);
    }
    if (survey->state == TARGET_OTHER) {
        return CALL_FAIL(call, -EEXIST, "another volume is published at %s",
                         target);
    }
    source.f_flag |= (access.attributes & MOUNT_ATTR_RDONLY) ? ST_RDONLY : 0;
    source.f_flag |= (access.attributes & MOUNT_ATTR_NOEXEC) ? ST_NOEXEC : 0;
    return (present.f_flag & compared) == (source.f_flag & compared)
               ? 0
               : CALL_FAIL(call, -EEXIST,
                           "the volume is published at %s with other options",
                           target);
}

static int parse_publication(struct call *call,
                             const Csi__Publish *request,
                             struct access *ret_access)
{
    int rc = call_require(call, "volume_id", request->volume_id);

    if (rc == 0) {
        rc = call_require(call, "target_path", request->target_path);
    }
    if (rc == 0) {
        rc = access_parse(call, request->volume_capability, ret_access);
    }
    if (rc == 0 && request->readonly) {
        ret_access->attributes |= MOUNT_ATTR_RDONLY;
    }
    return rc == -EOPNOTSUPP ? -EBUSY : rc;
}

int node_publish(struct call *call, const void *in, void *)
{
    const Csi__Publish *request = in;
    struct access access = { 0 };
    struct survey survey = { 0 };
    const char *target = "";
    int rc = parse_publication(call, request, &access);
    int volume;

    rc = rc != 0 ? rc : call_enter(call);
    volume = rc != 0 ? rc : claim_open_volume(call, request->volume_id);
    if (volume < 0) {
        return volume;
    }
    rc = resolve_target(call, request->target_path, &target);
    if (rc != 0) {
        return rc == -ENOENT ? -EINVAL : rc;
    }
    rc = publish(call, volume, target, access, &survey);
    if (rc == -EALREADY) {
        rc = check_published(call, volume, target, access, &survey);
    }
    if (rc == -ENOTCONN) {
        rc = detach(call, target);
        rc = rc != 0 ? rc : publish(call, volume, target, access, &survey);
    }
    return rc == -EALREADY
               ? CALL_FAIL(call, -EAGAIN, "%s has changed meanwhile", target)
               : rc;
}

/* ------------------------------------------------------ published volumes */

static int parse_target(struct call *call,
                        const Csi__Publication *request,
                        const char *field,
                        const char **ret_target)
{
    int rc = call_require(call, "volume_id", request->volume_id);

    if (rc == 0) {
        rc = call_require(call, field, request->path);
    }
    return rc != 0 ? rc : resolve_target(call, request->path, ret_target);
}

/* The volume is not looked up, because it may have been deleted. */
int node_unpublish(struct call *call, const void *in, void *)
{
    struct survey survey = { TARGET_OTHER, nullptr };
    const char *target = "";
    int rc = parse_target(call, in, "target_path", &target);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    LOCK_GUARD(&table_lock);
    while (rc == 0 && survey.state == TARGET_OTHER) {
        rc = survey_target(call, target, nullptr, false, &survey);
        if (rc == 0 && survey.state == TARGET_OTHER) {
            rc = detach(call, target);
        }
    }
    if (rc == 0 && survey.state == TARGET_FOREIGN) {
        return CALL_FAIL(call, -EBUSY, "another filesystem is mounted on %s",
                         target);
    }
    if (rc == 0 && rmdir(target) != 0 && errno != ENOENT) {
        rc = call_fail_system(call, errno, "remove", target);
    }
    return rc;
}

/* Less than `unused` is available if the cluster has less room than a quota. */
static void add_usage(struct call *call,
                      Csi__Stats *reply,
                      Csi__Unit unit,
                      uint64_t total,
                      uint64_t unused,
                      uint64_t available)
{
    Csi__Usage *usage = CALL_NEW(call, Usage, usage);

    usage->unit = unit;
    usage->total = (int64_t)total;
    usage->available = (int64_t)available;
    usage->used = (int64_t)(total - unused);
    reply->usage[reply->n_usage++] = usage;
}

int node_get_stats(struct call *call, const void *in, void *out)
{
    const Csi__Publication *request = in;
    Csi__Stats *reply = out;
    struct survey survey = { 0 };
    const char *target = "";
    struct statvfs space;
    struct statx st;
    int rc = parse_target(call, request, "volume_path", &target);
    int volume;

    if (rc == -EINVAL && request->volume_id[0] != '\0' &&
        request->path[0] != '\0') {
        return -ENOENT; /* no volume can be at that path */
    }
    rc = rc != 0 ? rc : call_enter(call);
    volume = rc != 0 ? rc : claim_open_volume(call, request->volume_id);
    if (volume < 0) {
        return volume;
    }
    if (identify(volume, "", &st) != 0 || fstatvfs(volume, &space) != 0) {
        return call_fail_system(call, errno, "examine", request->volume_id);
    }
    rc = survey_target(call, target, &st, false, &survey);
    if (rc == 0 && survey.state != TARGET_VOLUME) {
        rc = CALL_FAIL(call, -ENOENT, "the volume %s is not published at %s",
                       request->volume_id, target);
    }
    reply->usage = arena_array(&call->arena, 2, sizeof(void *));
    add_usage(call, reply, CSI__UNIT__BYTES, space.f_blocks * space.f_frsize,
              space.f_bfree * space.f_frsize, space.f_bavail * space.f_frsize);
    /* Without a limit, the count is that of the whole cluster. */
    if (space.f_favail < UNLIMITED_FILES) {
        add_usage(call, reply, CSI__UNIT__INODES, space.f_files, space.f_ffree,
                  space.f_favail);
    }
    return rc;
}
