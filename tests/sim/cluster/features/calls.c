/* Random calls on a few names in two directories, one at a time. Each must have
 * the result and the effects that it has on ext4, including those on times,
 * link counts and set-ID bits, and the refusals that chattr(1) causes
 * (posix.md). A mount makes several calls in a row, so that it serves some of
 * them under its leases. Then either mount compares all names with the model.
 */
#include <linux/fs.h>
#include <stdlib.h>

#include "tests/sim/cluster/admin/action.h"
#include "tests/sim/cluster/features/exact.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned N_DIRECTORIES = 2;

/* Including those directories, which come first. */
constexpr unsigned N_NAMES = 8;

constexpr unsigned N_ROUNDS = 12;
constexpr int SIZE_LIMIT = 40000;
#define TARGET "target"

constexpr int PROTECTING = FS_IMMUTABLE_FL | FS_APPEND_FL;
constexpr int INHERITED = FS_NODUMP_FL | FS_NOATIME_FL;

struct name {
    const char *path;           /* borrowed */
    struct exact_inode *parent; /* borrowed */
    struct exact_inode *inode;  /* borrowed; NULL: the name does not exist */
};

struct calls {
    struct episode *episode; /* borrowed */
    struct rng *rng;         /* borrowed: the episode's */
    struct program *program; /* borrowed: it makes the changes */
    int64_t began_ns;        /* of the current change */
    struct name names[N_NAMES];
};

/* Make a call that must fail with EPERM if `is_refused`. The value is whether
 * it has succeeded. */
#define ATTEMPT(calls, call, is_refused) \
    (EXPECT((calls)->episode, call, (is_refused) ? -EPERM : SUCCESS) >= 0)

static bool is_protected(const struct exact_inode *inode)
{
    return (inode->flags & PROTECTING) != 0;
}

static bool is_immutable(const struct exact_inode *inode)
{
    return (inode->flags & FS_IMMUTABLE_FL) != 0;
}

static void note_change(const struct calls *calls, struct exact_inode *inode)
{
    inode->ctime = exact_time_since(calls->began_ns);
}

static void note_content(const struct calls *calls, struct exact_inode *inode)
{
    inode->mtime = inode->ctime = exact_time_since(calls->began_ns);
}

/* -------------------------------------------------------------------- names */

/* Whether flags forbid giving the name another inode, or none. */
static bool is_fixed(const struct name *name)
{
    return name->inode != nullptr
               ? is_protected(name->inode) || is_protected(name->parent)
               : is_immutable(name->parent);
}

static void count_link(const struct calls *calls,
                       const struct name *name,
                       int change)
{
    if (name->inode != nullptr) {
        name->inode->n_links += (nlink_t)change;
        name->parent->n_links +=
            S_ISDIR(name->inode->mode) ? (nlink_t)change : 0;
        note_change(calls, name->inode);
    }
}

static void assign(const struct calls *calls,
                   struct name *name,
                   struct exact_inode *inode)
{
    count_link(calls, name, -1);
    name->inode = inode;
    count_link(calls, name, 1);
    note_content(calls, name->parent);
}

static int make_inode(struct program *program, const char *path, mode_t mode)
{
    int fd;

    switch (mode & S_IFMT) {
    case S_IFDIR:
        return sys_mkdir(program, path, mode);
    case S_IFLNK:
        return sys_symlink(program, TARGET, path);
    case S_IFREG:
        fd = sys_open(program, path, O_WRONLY | O_CREAT | O_EXCL,
                      mode & ALLPERMS);
        return fd < 0 ? fd : sys_close(program, fd);
    default:
        return sys_mknod(program, path, mode);
    }
}

static void create(const struct calls *calls, struct name *name, mode_t type)
{
    mode_t mode = type | (type == S_IFLNK
                              ? ACCESSPERMS
                              : (mode_t)rng_below(calls->rng, ACCESSPERMS + 1));
    struct exact_inode *inode;

    if (!ATTEMPT(calls, make_inode(calls->program, name->path, mode),
                 is_fixed(name))) {
        return;
    }
    inode = sim_alloc(sizeof *inode);
    inode->mode = mode;
    if ((name->parent->mode & S_ISGID) != 0) {
        inode->gid = name->parent->gid;
        inode->mode |= type == S_IFDIR ? S_ISGID : 0;
    }
    inode->n_links = type == S_IFDIR;
    inode->size = type == S_IFLNK ? sizeof TARGET - 1 : 0;
    inode->flags = name->parent->flags & INHERITED;
    inode->atime = inode->mtime = inode->birth =
        exact_time_since(calls->began_ns);
    assign(calls, name, inode);
}

static void move(const struct calls *calls, struct name *from, struct name *to)
{
    struct exact_inode *moved = from->inode;
    bool exchanges = to->inode != nullptr &&
                     (S_ISDIR(to->inode->mode) != S_ISDIR(moved->mode) ||
                      rng_one_in(calls->rng, 3));

    if (ATTEMPT(calls,
                sys_rename(calls->program, from->path, to->path,
                           exchanges ? RENAME_EXCHANGE : 0),
                is_fixed(from) || is_fixed(to))) {
        assign(calls, from, exchanges ? to->inode : nullptr);
        assign(calls, to, moved);
    }
}

static int remove_name(struct program *program, const struct name *name)
{
    return (S_ISDIR(name->inode->mode) ? sys_rmdir : sys_unlink)(program,
                                                                 name->path);
}

static void change_name(struct calls *calls, struct name *name)
{
    struct name *other =
        &calls->names[N_DIRECTORIES +
                      rng_below(calls->rng, N_NAMES - N_DIRECTORIES)];

    if (other->inode == name->inode) {
        if (ATTEMPT(calls, remove_name(calls->program, name), is_fixed(name))) {
            assign(calls, name, nullptr);
        }
    } else if (other->inode != nullptr || S_ISDIR(name->inode->mode) ||
               rng_one_in(calls->rng, 3)) {
        move(calls, name, other);
    } else if (ATTEMPT(calls, sys_link(calls->program, name->path, other->path),
                       is_protected(name->inode) || is_fixed(other))) {
        assign(calls, other, name->inode);
    }
}

/* --------------------------------------------------------------- attributes */

/* Without S_IXGRP, whether S_ISGID stays would depend on the caller. */
static void change_mode(const struct calls *calls, const struct name *name)
{
    struct exact_inode *inode = name->inode;
    mode_t mode = (mode_t)rng_below(calls->rng, ALLPERMS + 1);

    mode |= (mode & S_ISGID) != 0 ? S_IXGRP : 0;
    if (exact_can_open(inode) &&
        ATTEMPT(calls, sys_chmod(calls->program, name->path, mode),
                is_protected(inode))) {
        inode->mode = (inode->mode & S_IFMT) | mode;
        note_change(calls, inode);
    }
}

static void drop_set_id(struct exact_inode *inode)
{
    if (S_ISREG(inode->mode)) {
        inode->mode &= ~(mode_t)(S_ISUID | S_ISGID);
    }
}

static void change_owner(const struct calls *calls, const struct name *name)
{
    struct exact_inode *inode = name->inode;
    uint32_t id = 1 + (uint32_t)rng_below(calls->rng, 1000);
    bool is_user = rng_one_in(calls->rng, 2);

    if (ATTEMPT(calls,
                sys_chown(calls->program, name->path, is_user ? id : (uid_t)-1,
                          is_user ? (gid_t)-1 : id),
                is_protected(inode))) {
        *(is_user ? &inode->uid : &inode->gid) = id;
        drop_set_id(inode);
        note_change(calls, inode);
    }
}

static void set_times(const struct calls *calls, const struct name *name)
{
    struct exact_inode *inode = name->inode;
    int64_t atime_ns = (int64_t)rng_below(calls->rng, 2 * EPOCH_NS);
    int64_t mtime_ns = (int64_t)rng_below(calls->rng, 2 * EPOCH_NS);
    const struct timespec times[2] = { { atime_ns / SECOND, atime_ns % SECOND },
                                       { mtime_ns / SECOND,
                                         mtime_ns % SECOND } };

    if (ATTEMPT(calls, sys_utimens(calls->program, name->path, times),
                is_protected(inode))) {
        inode->atime = (struct exact_time){ atime_ns, atime_ns };
        inode->mtime = (struct exact_time){ mtime_ns, mtime_ns };
        note_change(calls, inode);
    }
}

static void touch(const struct calls *calls, const struct name *name)
{
    if (ATTEMPT(calls, sys_utimens(calls->program, name->path, nullptr),
                is_immutable(name->inode))) {
        note_content(calls, name->inode);
        name->inode->atime = name->inode->mtime;
    }
}

static int put_xattr(struct program *program, const char *path, int size)
{
    static const char zeros[EXACT_XATTR_MAX];

    return size > 0 ? sys_setxattr(program, path, EXACT_XATTR, zeros,
                                   (size_t)size, 0)
                    : sys_removexattr(program, path, EXACT_XATTR);
}

static void change_xattr(const struct calls *calls, const struct name *name)
{
    struct exact_inode *inode = name->inode;
    int size = inode->xattr_size > 0 && rng_one_in(calls->rng, 2)
                   ? 0
                   : (int)rng_scale(calls->rng, 1, EXACT_XATTR_MAX);

    if (exact_can_open(inode) &&
        ATTEMPT(calls, put_xattr(calls->program, name->path, size),
                is_protected(inode))) {
        inode->xattr_size = size;
        note_change(calls, inode);
    }
}

static void change_flags(const struct calls *calls, const struct name *name)
{
    static const uint32_t bits[] = { FS_IMMUTABLE_FL, FS_APPEND_FL,
                                     FS_NODUMP_FL, FS_NOATIME_FL };
    struct episode *episode = calls->episode;
    struct exact_inode *inode = name->inode;
    uint32_t flags = is_protected(inode)
                         ? inode->flags & INHERITED
                         : inode->flags ^ PICK(calls->rng, bits);
    int fd;
    int rc;

    if (!exact_can_open(inode)) {
        return;
    }
    inode->was_read = true; /* posix.md: an open may count as a read */
    fd = MUST(episode, sys_open(calls->program, name->path, O_RDONLY, 0));
    if (EXPECT(episode, sys_get_flags(calls->program, fd), (int)inode->flags) <
        0) {
        return;
    }
    rc = sys_set_flags(calls->program, fd, flags);
    /* A fault can keep the mount from returning its lease in time. */
    if (rc != -EBUSY || !episode_has_faults(episode)) {
        (void)episode_check(episode, rc, SUCCESS, "sys_set_flags()");
        inode->flags = flags;
        note_change(calls, inode);
    }
    MUST(episode, sys_close(calls->program, fd));
}

/* --------------------------------------------------------------------- data */

/* Returns whether the call has succeeded. */
static bool extend(const struct calls *calls,
                   const struct name *name,
                   off_t size)
{
    struct episode *episode = calls->episode;
    const struct exact_inode *inode = name->inode;
    size_t length = (size_t)(size - inode->size);
    bool appends = rng_one_in(calls->rng, 2);
    bool is_refused = appends ? is_immutable(inode) : is_protected(inode);
    int fd = EXPECT(episode,
                    sys_open(calls->program, name->path,
                             O_WRONLY | (appends ? O_APPEND : 0), 0),
                    is_refused ? -EPERM : SUCCESS);

    if (fd < 0) {
        return false;
    }
    if (appends || rng_one_in(calls->rng, 2)) {
        uint8_t *bytes = episode_bytes(episode, length);

        MUST(episode, write_whole(calls->program, fd, bytes, length,
                                  (uint64_t)inode->size));
        free(bytes);
    } else {
        MUST(episode, sys_fallocate(calls->program, fd, 0,
                                    (uint64_t)inode->size, length));
    }
    return MUST(episode, sys_close(calls->program, fd)) == 0;
}

/* Only root keeps the set-ID bits. */
static void resize(const struct calls *calls, const struct name *name)
{
    struct exact_inode *inode = name->inode;
    off_t size = rng_scale(calls->rng, 1, SIZE_LIMIT);
    bool is_root = rng_one_in(calls->rng, 2);
    bool is_done;

    if (!S_ISREG(inode->mode) || size == inode->size) {
        return;
    }
    program_set_user(calls->program, is_root ? 0 : calls->episode->uid);
    is_done =
        size > inode->size && !rng_one_in(calls->rng, 4)
            ? extend(calls, name, size)
            : ATTEMPT(calls,
                      sys_truncate(calls->program, name->path, (uint64_t)size),
                      is_protected(inode));
    program_set_user(calls->program, 0);
    if (is_done) {
        inode->size = size;
        note_content(calls, inode);
    }
    if (is_done && !is_root) {
        drop_set_id(inode);
    }
}

/* -------------------------------------------------------------- the episode */

static void change(struct calls *calls)
{
    static const mode_t types[] = { S_IFREG, S_IFREG, S_IFREG, S_IFREG, S_IFDIR,
                                    S_IFDIR, S_IFLNK, S_IFIFO, S_IFSOCK };
    static void (*const changes[])(const struct calls *,
                                   const struct name *) = {
        change_mode, change_mode,  change_owner, set_times,
        touch,       change_xattr, change_flags, resize,
        resize,      resize,       resize,
    };
    uint64_t index = rng_below(calls->rng, N_NAMES);
    struct name *name = &calls->names[index];

    calls->began_ns = now_ns();
    if (name->inode == nullptr) {
        create(calls, name, PICK(calls->rng, types));
    } else if (is_protected(name->inode) && rng_one_in(calls->rng, 3)) {
        change_flags(calls, name);
    } else if (index >= N_DIRECTORIES && rng_one_in(calls->rng, 3)) {
        change_name(calls, name);
    } else {
        PICK(calls->rng, changes)(calls, name);
    }
}

static void run_round(struct calls *calls)
{
    struct episode *episode = calls->episode;
    struct program *reader = episode_reader(episode);

    if (rng_one_in(calls->rng, 3)) {
        calls->program = episode_writer(
            episode, (unsigned)rng_below(calls->rng, EPISODE_USERS));
    }
    for (int64_t n = rng_scale(calls->rng, 3, 30); n > 0; n--) {
        change(calls);
    }
    for (unsigned i = 0; i < N_NAMES; i++) {
        exact_check(episode, reader, calls->names[i].path,
                    calls->names[i].inode);
    }
}

static void run_calls(struct episode *episode)
{
    struct exact_inode top = { .mode = S_IFDIR };
    struct calls calls = { .episode = episode,
                           .rng = &episode->rng,
                           .program = episode_writer(episode, 0),
                           .began_ns = now_ns() };

    for (unsigned i = 0; i < N_DIRECTORIES; i++) {
        calls.names[i] =
            (struct name){ episode_path(episode, "%u", i), &top, nullptr };
        create(&calls, &calls.names[i], S_IFDIR);
    }
    for (unsigned i = N_DIRECTORIES; i < N_NAMES; i++) {
        calls.names[i] =
            (struct name){ episode_path(episode, "%u/%u", i % N_DIRECTORIES, i),
                           calls.names[i % N_DIRECTORIES].inode, nullptr };
    }
    for (unsigned i = 0; i < N_ROUNDS && !episode->is_abandoned; i++) {
        run_round(&calls);
    }
}

const struct feature feature_calls = { "calls", 70, run_calls, nullptr };
