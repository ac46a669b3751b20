/* The system calls that open, close and lock files. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/file.h>

#include "tests/sim/cluster/mount/orphans.h"
#include "tests/sim/cluster/mount/program.h"

constexpr int KERNEL_O_LARGEFILE = 0100000;

static bool is_tmpfile(int flags)
{
    return (flags & O_TMPFILE) == O_TMPFILE;
}

static int create_file(struct program *program,
                       struct place *place,
                       mode_t mode,
                       struct open_file *file)
{
    const struct fuse_create_in in = { .flags = (uint32_t)file->flags,
                                       .mode = S_IFREG | mode };
    struct {
        struct fuse_entry_out entry;
        struct fuse_open_out opened;
    } out;
    struct request request = { .in = { PART(in), TEXT(place->name) },
                               .out = PART(out) };
    int rc = syscall_request(
        program, place->parent,
        is_tmpfile(file->flags) ? FUSE_TMPFILE : FUSE_CREATE, &request);

    if (rc == -EEXIST) {
        dentry_invalidate(place->parent, place->name);
    }
    if (rc < 0) {
        return rc;
    }
    request.attr_version = UINT64_MAX; /* Linux always takes these attributes */
    walk_note_change(place->parent);
    file->opened = out.opened;
    if (is_tmpfile(file->flags)) {
        place->knode = syscall_hold(
            program, knode_enter(program->kernel, &request, &out.entry));
        return 0;
    }
    return walk_enter(program, place, &request, &out.entry);
}

static int open_existing(const struct program *program,
                         struct knode *knode,
                         struct open_file *file)
{
    bool is_directory = S_ISDIR(knode->attr.mode);
    const struct fuse_open_in in = {
        .flags = (uint32_t)(file->flags & ~(O_CREAT | O_EXCL)),
        .open_flags = (file->flags & O_TRUNC) != 0 && program->uid != 0
                          ? FUSE_OPEN_KILL_SUIDGID
                          : 0,
    };
    struct request request = { .in = { PART(in) }, .out = PART(file->opened) };
    int rc;

    if (!is_directory && (file->flags & O_DIRECTORY) != 0) {
        return -ENOTDIR;
    }
    if ((file->flags & O_PATH) != 0) {
        file->opened.open_flags = FOPEN_KEEP_CACHE;
        return 0;
    }
    if (is_directory && (file->flags & (O_ACCMODE | O_CREAT | O_TRUNC)) != 0) {
        return -EISDIR;
    }
    if (!is_directory && !S_ISREG(knode->attr.mode)) {
        return S_ISLNK(knode->attr.mode) ? -ELOOP : -ENXIO;
    }
    rc = walk_permit(program, knode);
    rc = rc < 0 ? rc
                : syscall_request(program, knode,
                                  is_directory ? FUSE_OPENDIR : FUSE_OPEN,
                                  &request);
    file->opened_ns = now_ns();
    return rc;
}

static int open_or_create(struct program *program,
                          struct place *place,
                          mode_t mode,
                          struct open_file *file)
{
    bool is_exclusive = (file->flags & O_EXCL) != 0;
    int rc;

    syscall_lock(program, place->parent, nullptr);
    rc = walk_last(program, place, is_exclusive);
    if (rc < 0 || place->knode == nullptr) {
        return rc < 0 ? rc : create_file(program, place, mode, file);
    }
    syscall_unlock(program);
    return is_exclusive ? -EEXIST : open_existing(program, place->knode, file);
}

int open_file_init(struct program *program,
                   const char *path,
                   int flags,
                   mode_t mode,
                   struct open_file *ret_file)
{
    struct place place;
    int rc;

    *ret_file = (struct open_file){ .flags = flags | KERNEL_O_LARGEFILE,
                                    .opened_ns = now_ns() };
    if (is_tmpfile(flags)) {
        place = (struct place){ .name = "/" };
        rc = walk_path(program, path, &place.parent);
        rc = rc < 0 ? rc : create_file(program, &place, mode, ret_file);
    } else if ((flags & O_CREAT) != 0) {
        rc = walk_parent(program, path, &place);
        rc = rc < 0 ? rc : open_or_create(program, &place, mode, ret_file);
    } else {
        rc = walk_path(program, path, &place.knode);
        rc = rc < 0 ? rc : open_existing(program, place.knode, ret_file);
    }
    if (rc < 0) {
        return rc;
    }
    program->may_repeat = false;
    program->kernel->n_users++;
    ret_file->knode = knode_ref(place.knode);
    ret_file->flags &= ~(O_CREAT | O_EXCL | O_TRUNC);
    if ((flags & O_TRUNC) != 0) {
        place.knode->attr.size = 0;
        knode_invalidate(place.knode, STALE_SIZE);
    }
    if ((flags & O_TRUNC) != 0 ||
        (ret_file->opened.open_flags & FOPEN_KEEP_CACHE) == 0) {
        knode_drop_pages(place.knode, 0, UINT64_MAX);
    }
    return 0;
}

static const char *word_if(int flags, int flag, const char *word)
{
    return (flags & flag) != 0 ? word : "";
}

int sys_open(struct program *program, const char *path, int flags, mode_t mode)
{
    static const char *const modes[] = { "RDONLY", "WRONLY", "RDWR", "" };
    int fd = 3;

    while (program->files[fd].knode != nullptr) {
        fd++;
        assert(fd < DESCRIPTORS_MAX);
    }
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        int rc =
            open_file_init(program, path, flags, mode, &program->files[fd]);

        program->result = rc < 0 ? rc : fd;
    }
    if ((flags & O_CREAT) != 0 || is_tmpfile(flags)) {
        orphans_check_open(program->mount);
    }
    return syscall_end(
        program, "open %s %s%s%s%s%s%s%s node=%#" PRIx64, path,
        modes[flags & O_ACCMODE],
        is_tmpfile(flags) ? "|TMPFILE" : word_if(flags, O_CREAT, "|CREAT"),
        word_if(flags, O_EXCL, "|EXCL"), word_if(flags, O_TRUNC, "|TRUNC"),
        word_if(flags, O_APPEND, "|APPEND"), word_if(flags, O_SYNC, "|SYNC"),
        word_if(flags, O_DIRECT, "|DIRECT"),
        program->files[fd].knode != nullptr ? program->files[fd].knode->id : 0);
}

/* ------------------------------------------------------------------ closing */

void open_file_close(struct open_file *file)
{
    const struct fuse_release_in in = {
        .fh = file->opened.fh,
        .flags = (uint32_t)file->flags,
        .release_flags = file->flock_owner != 0 ? FUSE_RELEASE_FLOCK_UNLOCK : 0,
        .lock_owner = file->flock_owner,
    };

    if ((file->flags & O_PATH) == 0) {
        kernel_post(file->knode,
                    S_ISDIR(file->knode->attr.mode) ? FUSE_RELEASEDIR
                                                    : FUSE_RELEASE,
                    PART(in));
    }
    file->knode->kernel->n_users--;
    knode_unref(file->knode);
    file->knode = nullptr;
}

static int flush(struct program *program, int fd)
{
    struct fuse_flush_in in = { .lock_owner = program->pid };
    struct open_file *file;
    int rc = syscall_file(program, fd, &file);

    if (rc < 0 || S_ISDIR(file->knode->attr.mode) ||
        (file->flags & O_PATH) != 0) {
        return rc;
    }
    in.fh = file->opened.fh;
    return syscall_request(program, file->knode, FUSE_FLUSH,
                           &(struct request){ .in = { PART(in) } });
}

int sys_close(struct program *program, int fd)
{
    struct open_file *file;

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = flush(program, fd);
    }
    if (syscall_file(program, fd, &file) != -EBADF) {
        open_file_close(file);
    }
    return syscall_end(program, "close @%d", fd);
}

int sys_close_copy(struct program *program, int fd)
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = flush(program, fd);
    }
    return syscall_end(program, "close a copy of @%d", fd);
}

int sys_syncfs(struct program *program)
{
    const struct fuse_syncfs_in in = { 0 };
    struct request request = { .in = { PART(in) } };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = syscall_request(program, program->kernel->root,
                                          FUSE_SYNCFS, &request);
    }
    return syscall_end(program, "syncfs");
}

/* -------------------------------------------------------------------- locks */

static int send_lock(struct program *program,
                     int fd,
                     uint32_t opcode,
                     struct fuse_lk_in *in)
{
    static uint64_t last_owner = UINT32_MAX;
    struct request request = { .in = { PART(*in) }, .out = PART(in->lk) };
    struct open_file *file;
    int rc = syscall_file(program, fd, &file);

    if (rc < 0) {
        return rc;
    }
    assert(S_ISREG(file->knode->attr.mode));
    in->fh = file->opened.fh;
    in->owner = program->pid;
    if (in->lk_flags == FUSE_LK_FLOCK) {
        in->owner = file->flock_owner != 0 ? file->flock_owner : ++last_owner;
        file->flock_owner = in->owner;
    } else if (opcode != FUSE_GETLK && in->lk.type != F_UNLCK &&
               (file->flags & O_ACCMODE) ==
                   (in->lk.type == F_RDLCK ? O_WRONLY : O_RDONLY)) {
        return -EBADF;
    }
    if (opcode != FUSE_GETLK && in->lk.type != F_UNLCK) {
        in->lk.pid = program->pid;
        request.alarm_ns = opcode == FUSE_SETLKW ? program->alarm_ns : 0;
    }
    rc = syscall_request(program, file->knode, opcode, &request);
    return rc < 0 ? rc : 0;
}

static const char *const lock_types
    [] = { [F_RDLCK] = "shared", [F_WRLCK] = "exclusive", [F_UNLCK] = "none" };

int sys_fcntl(struct program *program, int fd, int command, struct flock *lock)
{
    static const char *const names[] = {
        [FUSE_GETLK] = "getlk", [FUSE_SETLK] = "setlk", [FUSE_SETLKW] = "setlkw"
    };
    uint32_t opcode = command == F_SETLKW ? FUSE_SETLKW : FUSE_SETLK;
    struct fuse_lk_in in = {
        .lk.start = (uint64_t)lock->l_start,
        .lk.end = lock->l_len > 0 ? lock->l_start + lock->l_len - 1 : INT64_MAX,
        .lk.type = (uint32_t)lock->l_type,
    };

    opcode = command == F_GETLK ? FUSE_GETLK : opcode;
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = send_lock(program, fd, opcode, &in);
    }
    lock->l_type = (short)in.lk.type;
    if (command == F_GETLK && in.lk.type != F_UNLCK) {
        lock->l_start = (off_t)in.lk.start;
        lock->l_len =
            in.lk.end < INT64_MAX ? (off_t)(in.lk.end - in.lk.start + 1) : 0;
        lock->l_pid = (pid_t)in.lk.pid;
    }
    return syscall_end(program, "%s @%d %s %" PRId64 "+%" PRId64, names[opcode],
                       fd, lock_types[in.lk.type], lock->l_start, lock->l_len);
}

int sys_flock(struct program *program, int fd, int operation)
{
    bool waits = (operation & LOCK_NB) == 0;
    struct fuse_lk_in in = { .lk.end = INT64_MAX,
                             .lk.type = F_UNLCK,
                             .lk_flags = FUSE_LK_FLOCK };

    if ((operation & LOCK_UN) == 0) {
        in.lk.type = (operation & LOCK_EX) != 0 ? F_WRLCK : F_RDLCK;
    }
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result =
            send_lock(program, fd, waits ? FUSE_SETLKW : FUSE_SETLK, &in);
    }
    return syscall_end(program, "flock @%d %s%s", fd, lock_types[in.lk.type],
                       waits ? "" : " NB");
}
