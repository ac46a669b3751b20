#include "tests/sim/cluster/disk/descriptor.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "tests/sim/cluster/disk/hooks.h"
#include "tests/sim/cluster/disk/pages.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/run/report.h"

REPLACE(dup3);
REPLACE(memfd_create);

/* ------------------------------------------------------------- descriptions */

static struct description *description_new(struct vnode *vnode, int flags)
{
    struct description *description = sim_alloc(sizeof *description);

    description->vnode = vnode;
    description->flags = flags;
    description->n_holders = 1;
    description->n_reported = vnode->n_reported;
    LIST_INSERT_HEAD(&vnode->descriptions, description, link);
    vnode_account(vnode);
    return description;
}

static struct vnode *new_memory(void)
{
    static struct disk *memory;

    if (memory == nullptr) {
        memory = device_new(nullptr, INT64_MAX, false);
    }
    return vnode_new(memory->volume, S_IFREG | 0600);
}

struct description *description_new_memory(void)
{
    return description_new(new_memory(), O_RDWR);
}

struct description *description_copy_memory(const struct description *original)
{
    static const uint8_t zeros[4096];
    const struct vnode *from = original->vnode;
    struct vnode *to = new_memory();
    uint8_t *memory;

    pages_truncate(to, from->size);
    memory = pages_map(to);
    for (uint64_t at = 0; at < from->size; at += sizeof zeros) {
        uint8_t page[sizeof zeros];
        size_t size = MIN(sizeof page, from->size - at);

        pages_read(from, page, size, at);
        if (memcmp(page, zeros, size) != 0) { /* holes take no memory */
            memcpy(memory + at, page, size);
        }
    }
    return description_new(to, O_RDWR);
}

uint64_t description_ino(const struct description *description)
{
    return description->vnode->ino;
}

struct description *description_hold(const struct process *process, int fd)
{
    struct description *description = process->files->open[fd];

    description->n_holders++;
    return description;
}

void description_release(struct description *description)
{
    if (description != nullptr && --description->n_holders == 0) {
        LIST_REMOVE(description, link);
        thread_wake_all(&description->vnode->unlocked);
        vnode_account(description->vnode);
    }
}

/* -------------------------------------------------------------- descriptors */

static struct process_files *files_of(struct process *process)
{
    assert(process != nullptr && process->is_alive);
    if (process->files == nullptr) {
        struct place null;
        int rc = vnode_resolve(files_root(process->machine), "dev/null", true,
                               &null);

        assert(rc == 0);
        process->files = sim_alloc(sizeof *process->files);
        for (int fd = 0; fd <= STDERR_FILENO; fd++) {
            process->files->open[fd] = description_new(null.vnode, O_RDWR);
        }
    }
    return process->files;
}

struct process_files *descriptors(void)
{
    return files_of(process_self());
}

int description_give(struct description *description, struct process *process)
{
    struct process_files *files = files_of(process);

    for (int fd = 0; fd < DESCRIPTORS_MAX; fd++) {
        if (files->open[fd] == nullptr) {
            files->open[fd] = description;
            description->n_holders++;
            return fd;
        }
    }
    sim_fail("leak of descriptors", "%s opens %s", process->name,
             vnode_path(description->vnode));
}

int descriptor_open(struct vnode *vnode, int flags)
{
    struct description *description = description_new(vnode, flags);
    int fd = description_give(description, process_self());

    description_release(description);
    return fd;
}

struct description *descriptor_get(int fd)
{
    struct description *description =
        fd >= 0 && fd < DESCRIPTORS_MAX ? descriptors()->open[fd] : nullptr;

    if (description == nullptr) {
        report_stack();
        sim_fail("bad descriptor", "%d is not open", fd);
    }
    return description;
}

static void close_in(struct process *process, int fd)
{
    struct description *description = process->files->open[fd];

    if (description != nullptr) {
        range_locks_release(description->vnode, process);
        description_release(description);
        process->files->open[fd] = nullptr;
    }
}

void files_check_closed(const struct process *process)
{
    for (int fd = STDERR_FILENO + 1;
         process->files != nullptr && fd < DESCRIPTORS_MAX; fd++) {
        const struct description *description = process->files->open[fd];

        if (description != nullptr &&
            description->vnode->volume->disk->machine != nullptr) {
            sim_fail("leak of descriptors", "%s is open at the exit",
                     vnode_path(description->vnode));
        }
    }
}

void files_end_process(struct process *process)
{
    if (process->files != nullptr) {
        for (int fd = 0; fd < DESCRIPTORS_MAX; fd++) {
            close_in(process, fd);
        }
        mappings_release(process->files);
        free(process->files);
        process->files = nullptr;
    }
}

int sim_close(int fd)
{
    if (fd >= SOCKET_FD_MIN) {
        return socket_close(fd);
    }
    if (fd < 0) {
        return call_result("close", "", -EBADF);
    }
    (void)descriptor_get(fd);
    close_in(process_self(), fd);
    return 0;
}

int sim_dup3(int from, int to, int)
{
    struct description *description = descriptor_get(from);

    assert(from != to && to >= 0 && to < DESCRIPTORS_MAX);
    close_in(process_self(), to);
    descriptors()->open[to] = description;
    description->n_holders++;
    return to;
}

int sim_memfd_create(const char *, unsigned)
{
    return descriptor_open(new_memory(), O_RDWR);
}

/* -------------------------------------------------------------------- paths */

/* XFS shuts down when its disk dies, whereas ext4 still finds cached names. */
int descriptor_resolve(int dir,
                       const char *path,
                       int flags,
                       struct place *ret_place)
{
    const struct volume *volume;
    int rc;

    if (*path == '\0' && (flags & AT_EMPTY_PATH) == 0) {
        return -ENOENT;
    }
    if (strncmp(path, FD_LINKS, strlen(FD_LINKS)) == 0) {
        char *rest;

        dir = (int)strtol(path + strlen(FD_LINKS), &rest, 10);
        path = rest + strspn(rest, "/");
    }
    if (*path != '/' && dir == -1) {
        return -EBADF;
    }
    rc = vnode_resolve(*path == '/' || dir == AT_FDCWD
                           ? files_root(process_self()->machine)
                           : descriptor_get(dir)->vnode,
                       path, (flags & AT_SYMLINK_NOFOLLOW) == 0, ret_place);
    volume = (ret_place->vnode != nullptr ? ret_place->vnode : ret_place->dir)
                 ->volume;
    return volume->disk->is_xfs && device_is_dead(volume) ? -EIO : rc;
}

int descriptor_find(int dir,
                    const char *path,
                    int flags,
                    struct vnode **ret_vnode)
{
    struct place place;
    int rc;

    thread_point(POINT_LOCK);
    rc = descriptor_resolve(dir, path, flags, &place);
    if (rc != 0) {
        return rc;
    }
    *ret_vnode = place.vnode;
    return place.vnode != nullptr ? 0 : -ENOENT;
}

int call_result(const char *call, const char *path, int rc)
{
    if (is_traced(TRACE_FILES) && (*path != '\0' || rc < 0)) {
        trace(TRACE_FILES, "%s %s: %s", call, path,
              rc < 0 ? strerrorname_np(-rc) : "ok");
    }
    if (rc < 0) {
        errno = -rc;
        return -1;
    }
    return rc;
}
