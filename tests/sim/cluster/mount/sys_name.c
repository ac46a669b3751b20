/* The system calls that create, remove and move names. */
#include <errno.h>
#include <string.h>

#include "tests/sim/cluster/mount/program.h"

/* `source` is the inode of a new link, or NULL. */
static int create(struct program *program,
                  const char *path,
                  uint32_t opcode,
                  struct iovec argument,
                  struct knode *source)
{
    struct fuse_entry_out out = { 0 };
    struct request request = { .out = PART(out) };
    size_t name_index = opcode == FUSE_SYMLINK ? 0 : 1;
    struct place place;
    int rc = walk_parent(program, path, &place);

    if (rc < 0) {
        return rc;
    }
    syscall_lock(program, place.parent, nullptr);
    rc = walk_last(program, &place, true);
    if (rc < 0 || place.knode != nullptr) {
        program->may_repeat = false;
        return rc < 0 ? rc : -EEXIST;
    }
    rc = walk_permit(program, place.parent);
    if (rc < 0 || (source != nullptr && S_ISDIR(source->attr.mode))) {
        return rc < 0 ? rc : -EPERM;
    }
    syscall_lock(program, source, nullptr);
    request.in[name_index] = TEXT(place.name);
    request.in[1 - name_index] = argument;
    rc = syscall_request(program, place.parent, opcode, &request);
    if (rc == -EEXIST) {
        dentry_invalidate(place.parent, place.name);
    }
    if (rc < 0) {
        return rc;
    }
    request.attr_version = UINT64_MAX; /* Linux always takes these attributes */
    walk_note_change(place.parent);
    return walk_enter(program, &place, &request, &out);
}

int sys_mkdir(struct program *program, const char *path, mode_t mode)
{
    const struct fuse_mkdir_in in = { .mode = mode & (ACCESSPERMS | S_ISVTX) };

    while (syscall_tries(program, SYSTEM_CALL_CREATE)) {
        program->result = create(program, path, FUSE_MKDIR, PART(in), nullptr);
    }
    return syscall_end(program, "mkdir %s %o", path, mode);
}

int sys_mknod(struct program *program, const char *path, mode_t mode)
{
    const struct fuse_mknod_in in = { .mode = mode };

    while (syscall_tries(program, SYSTEM_CALL_CREATE)) {
        program->result = create(program, path, FUSE_MKNOD, PART(in), nullptr);
    }
    return syscall_end(program, "mknod %s %o", path, mode);
}

int sys_symlink(struct program *program, const char *target, const char *path)
{
    while (syscall_tries(program, SYSTEM_CALL_CREATE)) {
        program->result =
            create(program, path, FUSE_SYMLINK, TEXT(target), nullptr);
    }
    return syscall_end(program, "symlink %s -> %.40s", path, target);
}

static int add_link(struct program *program, const char *from, const char *to)
{
    struct fuse_link_in in;
    struct knode *source;
    int rc = walk_path(program, from, &source);

    if (rc < 0) {
        return rc;
    }
    in.oldnodeid = source->id;
    return create(program, to, FUSE_LINK, PART(in), source);
}

int sys_link(struct program *program, const char *from, const char *to)
{
    while (syscall_tries(program, SYSTEM_CALL_CREATE)) {
        program->result = add_link(program, from, to);
    }
    return syscall_end(program, "link %s %s", from, to);
}

static int read_link(struct program *program,
                     const char *path,
                     char *ret_target)
{
    struct request request = { .out = part(ret_target, PATH_MAX - 1) };
    struct knode *knode;
    int rc = walk_path(program, path, &knode);

    if (rc == 0) {
        rc = S_ISLNK(knode->attr.mode)
                 ? syscall_request(program, knode, FUSE_READLINK, &request)
                 : -EINVAL;
    }
    ret_target[rc < 0 ? 0 : rc] = '\0';
    return rc < 0 ? rc : 0;
}

int sys_readlink(struct program *program,
                 const char *path,
                 char ret_target[PATH_MAX])
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = read_link(program, path, ret_target);
    }
    return syscall_end(program, "readlink %s", path);
}

/* ----------------------------------------------------------------- removing */

static int check_type(const struct knode *victim, bool is_directory)
{
    if (S_ISDIR(victim->attr.mode) == is_directory) {
        return 0;
    }
    return is_directory ? -ENOTDIR : -EISDIR;
}

static int remove_name(struct program *program,
                       const char *path,
                       uint32_t opcode)
{
    struct place place;
    int rc = walk_parent(program, path, &place);

    if (rc < 0) {
        return rc;
    }
    syscall_lock(program, place.parent, nullptr);
    rc = walk_last(program, &place, false);
    if (rc < 0 || place.knode == nullptr) {
        return rc < 0 ? rc : -ENOENT;
    }
    rc = walk_permit(program, place.parent);
    rc = rc < 0 ? rc : check_type(place.knode, opcode == FUSE_RMDIR);
    if (rc < 0) {
        return rc;
    }
    syscall_lock(program, place.knode, nullptr);
    rc = syscall_request(program, place.parent, opcode,
                         &(struct request){ .in = { TEXT(place.name) } });
    if (rc == 0) {
        walk_note_change(place.parent);
        knode_invalidate(place.knode, STALE_OTHER);
    }
    if (rc == 0 || rc == -ENOENT || rc == -EINTR) {
        dentry_invalidate(place.parent, place.name);
    }
    return rc;
}

int sys_unlink(struct program *program, const char *path)
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = remove_name(program, path, FUSE_UNLINK);
    }
    return syscall_end(program, "unlink %s", path);
}

int sys_rmdir(struct program *program, const char *path)
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = remove_name(program, path, FUSE_RMDIR);
    }
    return syscall_end(program, "rmdir %s", path);
}

/* ----------------------------------------------------------------- renaming */

static int find_both(struct program *program,
                     struct place *from,
                     struct place *to,
                     unsigned flags)
{
    bool exchanges = flags == RENAME_EXCHANGE;
    int rc = walk_last(program, from, false);

    if (rc < 0 || from->knode == nullptr) {
        return rc < 0 ? rc : -ENOENT;
    }
    rc = walk_last(program, to, !exchanges);
    if (rc < 0 || (exchanges && to->knode == nullptr)) {
        return rc < 0 ? rc : -ENOENT;
    }
    if (flags == RENAME_NOREPLACE && to->knode != nullptr) {
        return -EEXIST;
    }
    if (dentries_lead_to(from->knode, to->parent)) {
        return -EINVAL;
    }
    if (dentries_lead_to(to->knode, from->parent)) {
        return exchanges ? -EINVAL : -ENOTEMPTY;
    }
    return 0;
}

static int64_t cached_until_ns(const struct place *place)
{
    const struct dentry *dentry = dentry_find(place->parent, place->name);

    return dentry != nullptr ? dentry->until_ns : 0;
}

/* A name takes its timeout along. */
static void note_rename(const struct place *from,
                        const struct place *to,
                        unsigned flags)
{
    int64_t to_until_ns = cached_until_ns(to);

    walk_note_change(from->parent);
    walk_note_change(to->parent);
    from->knode->stale |= STALE_OTHER;
    if (to->knode != nullptr) {
        knode_invalidate(to->knode, STALE_OTHER);
    }
    dentry_set(to->parent, to->name, from->knode, cached_until_ns(from));
    if (flags == RENAME_EXCHANGE) {
        dentry_set(from->parent, from->name, to->knode, to_until_ns);
    } else {
        dentry_invalidate(from->parent, from->name);
    }
}

static int move_locked(struct program *program,
                       struct place *from,
                       struct place *to,
                       unsigned flags)
{
    const struct fuse_rename2_in in = { .newdir = to->parent->id,
                                        .flags = flags };
    struct request request = { .in = { PART(in), TEXT(from->name),
                                       TEXT(to->name) } };
    int rc = find_both(program, from, to, flags);
    bool is_directory;

    if (rc < 0 || from->knode == to->knode) {
        return rc;
    }
    is_directory = S_ISDIR(from->knode->attr.mode);
    rc = walk_permit(program, from->parent);
    rc = rc < 0 ? rc : walk_permit(program, to->parent);
    if (rc == 0 && to->knode != nullptr && flags != RENAME_EXCHANGE) {
        rc = check_type(to->knode, is_directory);
    }
    if (rc < 0) {
        return rc;
    }
    syscall_lock(program,
                 is_directory && from->parent == to->parent ? nullptr
                                                            : from->knode,
                 to->knode);
    rc = syscall_request(program, from->parent, FUSE_RENAME2, &request);
    if (rc == 0) {
        note_rename(from, to, flags);
    } else if (rc == -ENOENT || rc == -EINTR) {
        dentry_invalidate(from->parent, from->name);
        dentry_invalidate(to->parent, to->name);
    }
    return rc;
}

static int move(struct program *program,
                const char *from_path,
                const char *to_path,
                unsigned flags)
{
    struct kernel *kernel = program->kernel;
    struct place from;
    struct place to;
    int rc = walk_parent(program, from_path, &from);
    bool is_across;

    rc = rc < 0 ? rc : walk_parent(program, to_path, &to);
    if (rc < 0) {
        return rc;
    }
    is_across = from.parent != to.parent;
    while (is_across && kernel->is_renaming) {
        (void)thread_wait(&kernel->unlocked, NEVER);
    }
    kernel->is_renaming |= is_across;
    syscall_lock(program, from.parent, to.parent);
    rc = move_locked(program, &from, &to, flags);
    kernel->is_renaming &= !is_across;
    return rc;
}

int sys_rename(struct program *program,
               const char *from,
               const char *to,
               unsigned flags)
{
    static const char *const words[] = {
        "", [RENAME_NOREPLACE] = " NOREPLACE", [RENAME_EXCHANGE] = " EXCHANGE"
    };

    while (syscall_tries(program, SYSTEM_CALL_RENAME)) {
        program->result = move(program, from, to, flags);
    }
    return syscall_end(program, "rename %s %s%s", from, to, words[flags]);
}
