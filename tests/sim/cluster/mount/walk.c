/* Resolving paths, with the requests that Linux sends for that. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/mount/program.h"

int walk_refresh(const struct program *program,
                 struct knode *knode,
                 unsigned needed,
                 const struct open_file *file,
                 struct fuse_attr *ret_attr)
{
    const struct fuse_getattr_in in = {
        .getattr_flags = file != nullptr ? FUSE_GETATTR_FH : 0,
        .fh = file != nullptr ? file->opened.fh : 0,
    };
    struct fuse_attr_out out = { .attr = knode->attr };
    bool is_due = (knode->stale & needed) != 0 ||
                  now_ns() >= knode->attr_until_ns || knode->is_bad;

    if (is_due) {
        struct request request = { .in = { PART(in) }, .out = PART(out) };
        int rc = syscall_request(program, knode, FUSE_GETATTR, &request);

        if (rc < 0) {
            return rc;
        }
        (void)knode_update(knode, &request, &out);
    }
    if (ret_attr != nullptr) {
        *ret_attr = out.attr;
    }
    return 0;
}

int walk_permit(const struct program *program, struct knode *knode)
{
    return walk_refresh(program, knode, STALE_MODE, nullptr, nullptr);
}

void walk_note_change(struct knode *directory)
{
    directory->stale = STALE_ALL;
    knode_doom_pages(directory, 0, UINT64_MAX);
}

/* -------------------------------------------------------------------- names */

int walk_enter(struct program *program,
               struct place *place,
               const struct request *request,
               const struct fuse_entry_out *entry)
{
    place->knode = entry->nodeid != 0
                       ? syscall_hold(program, knode_enter(program->kernel,
                                                           request, entry))
                       : nullptr;
    return dentry_splice(
        place->parent, place->name, place->knode,
        request_until_ns(request, entry->entry_valid, entry->entry_valid_nsec));
}

/* As fuse_dentry_revalidate(). Any failure leads to a second lookup. */
static bool revalidate(const struct program *program, const struct place *place)
{
    struct fuse_entry_out out = { 0 };
    struct request request = { .in = { TEXT(place->name) }, .out = PART(out) };
    int rc = syscall_request(program, place->parent, FUSE_LOOKUP, &request);
    bool is_same = rc >= 0 && out.nodeid == place->knode->id &&
                   out.generation == place->knode->generation;
    struct dentry *dentry;

    if (is_same) {
        knode_unref(knode_enter(program->kernel, &request, &out));
    } else if (out.nodeid != 0) {
        const struct fuse_forget_in in = { 1 };

        kernel_post(
            &(struct knode){ .kernel = program->kernel, .id = out.nodeid },
            FUSE_FORGET, PART(in));
    }
    dentry = dentry_find(place->parent, place->name);
    if (dentry == nullptr || dentry->knode != place->knode) {
        return is_same;
    }
    if (is_same) {
        dentry->until_ns =
            request_until_ns(&request, out.entry_valid, out.entry_valid_nsec);
    } else {
        dentry_invalidate(place->parent, place->name);
    }
    return is_same;
}

static bool find_cached(struct program *program,
                        struct place *place,
                        bool is_forced)
{
    const struct dentry *dentry = dentry_find(place->parent, place->name);

    if (dentry == nullptr ||
        (dentry->knode != nullptr && dentry->knode->is_bad)) {
        return false;
    }
    place->knode = knode_ref(dentry->knode);
    if ((now_ns() < dentry->until_ns && !is_forced && !program->revalidates) ||
        (place->knode != nullptr && revalidate(program, place))) {
        (void)syscall_hold(program, place->knode);
        return true;
    }
    knode_unref(place->knode);
    place->knode = nullptr;
    return false;
}

int walk_last(struct program *program, struct place *place, bool is_forced)
{
    struct fuse_entry_out out = { 0 };
    struct request request = { .in = { TEXT(place->name) }, .out = PART(out) };
    int rc;

    assert(place->parent->n_lockers != 0);
    if (find_cached(program, place, is_forced)) {
        return 0;
    }
    dentry_invalidate(place->parent, place->name);
    rc = syscall_request(program, place->parent, FUSE_LOOKUP, &request);
    return rc >= 0 || rc == -ENOENT ? walk_enter(program, place, &request, &out)
                                    : rc;
}

/* Look up a name that must exist. Its parent is not locked. */
static int step(struct program *program, struct place *place)
{
    int rc = 0;

    if (!find_cached(program, place, false)) {
        syscall_lock_shared(program, place->parent);
        rc = walk_last(program, place, false);
        syscall_unlock(program);
    }
    return rc == 0 && place->knode == nullptr ? -ENOENT : rc;
}

/* -------------------------------------------------------------------- paths */

int walk_descriptor(const char *path)
{
    return *path == '@' && strchr(path, '/') == nullptr
               ? (int)strtol(path + 1, nullptr, 10)
               : -1;
}

static int walk_once(struct program *program,
                     const char *path,
                     bool is_whole,
                     struct place *place)
{
    int rc = 0;

    *place = (struct place){ .knode = program->kernel->root };
    if (*path == '@') {
        struct open_file *file;

        rc = syscall_file(program, (int)strtol(path + 1, nullptr, 10), &file);
        place->knode = rc == 0 ? file->knode : nullptr;
        path = strchrnul(path, '/');
    }
    while (rc == 0 && path[0] != '\0' && path[1] != '\0') {
        const char *end = strchrnul(path + 1, '/');
        char *name;

        assert(path[0] == '/' && place->knode != nullptr);
        *place = (struct place){ .parent = place->knode, .name = path + 1 };
        rc = S_ISDIR(place->parent->attr.mode)
                 ? walk_permit(program, place->parent)
                 : -ENOTDIR;
        if (rc != 0 || (*end == '\0' && !is_whole)) {
            return rc;
        }
        name = sim_format("%.*s", (int)(end - place->name), place->name);
        place->name = name;
        rc = step(program, place);
        place->name = nullptr;
        free(name);
        path = end;
    }
    return rc == 0 && !is_whole ? -EBUSY : rc;
}

static int walk(struct program *program,
                const char *path,
                bool is_whole,
                struct place *place)
{
    int rc = walk_once(program, path, is_whole, place);

    if (rc == -ESTALE) {
        program->revalidates = true;
        rc = walk_once(program, path, is_whole, place);
    }
    program->may_repeat = rc == 0 && walk_descriptor(path) < 0;
    return rc;
}

int walk_parent(struct program *program,
                const char *path,
                struct place *ret_place)
{
    return walk(program, path, false, ret_place);
}

int walk_path(struct program *program,
              const char *path,
              struct knode **ret_knode)
{
    struct place place;
    int rc = walk(program, path, true, &place);

    *ret_knode = place.knode;
    return rc;
}
