/* The tree of a machine, and the simulation's own access to it. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "tests/sim/cluster/disk/damage.h"
#include "tests/sim/cluster/disk/hooks.h"
#include "tests/sim/cluster/disk/journal.h"
#include "tests/sim/cluster/run/report.h"

constexpr uint64_t ROOT_CAPACITY = UINT64_C(64) << 30;

struct machine_files {
    struct disk *disks; /* owned: the root filesystem is the first */
};

static struct vnode *find(struct machine *machine, const char *path)
{
    struct place place;

    return vnode_resolve(files_root(machine), path, true, &place) == 0
               ? place.vnode
               : nullptr;
}

/* Create the file and its parents, as far as they are missing. */
static struct vnode *make(struct machine *machine,
                          const char *path,
                          mode_t mode)
{
    struct place place;

    assert(*path == '/');
    if (vnode_resolve(files_root(machine), path, true, &place) != 0) {
        const char *name = strrchr(path, '/');
        char *parent = sim_format("%.*s", (int)(name - path), path);
        int rc = vnode_resolve(make(machine, parent, S_IFDIR | 0755), name + 1,
                               true, &place);

        assert(rc == 0);
        free(parent);
    }
    if (place.vnode == nullptr) {
        place.vnode = journal_create(&place, mode);
        journal_commit(place.dir->volume, UINT64_MAX);
    }
    return place.vnode;
}

/* ------------------------------------------------------- the system's files */

static void add_generated(struct machine *machine,
                          const char *path,
                          char *(*generate)(const void *context),
                          const void *context)
{
    struct vnode *file = make(machine, path, S_IFREG | 0444);

    file->generate = generate;
    file->context = context;
}

static char *boot_id(const void *context)
{
    const struct machine *machine = context;

    return sim_format("%08x-0000-4000-8000-%012x\n", machine->number,
                      machine->n_boots);
}

static char *uptime_without_idling(const void *context)
{
    const struct machine *machine = context;

    return sim_format("%.2f 0.00\n",
                      (double)(now_ns() - machine->booted_ns) / SECOND);
}

static void install(struct machine *machine)
{
    char *id = sim_format("%032x\n", machine->number);

    files_write(machine, "/etc/machine-id", id);
    files_write(machine, "/proc/self/ns/net", "");
    files_mkdir(machine, "/tmp");
    files_mkdir(machine, "/var/lib");
    (void)make(machine, "/dev/null", S_IFCHR | 0666);
    add_generated(machine, "/proc/sys/kernel/random/boot_id", boot_id, machine);
    if (choose_flag("cpu.saturated", 25)) {
        add_generated(machine, "/proc/uptime", uptime_without_idling, machine);
    }
    free(id);
}

struct vnode *files_root(struct machine *machine)
{
    if (machine->files == nullptr) {
        machine->files = sim_alloc(sizeof *machine->files);
        machine->files->disks = device_new(machine, ROOT_CAPACITY, false);
        install(machine);
    }
    return machine->files->disks->volume->root;
}

struct disk *disk_new(struct machine *machine,
                      const char *path,
                      uint64_t capacity)
{
    struct vnode *point = make(machine, path, S_IFDIR | 0755);
    struct disk *disk =
        device_new(machine, capacity, choose_flag("disk.rotational", 15));
    char *statistics = sim_format("/sys/dev/block/%u:%u/stat",
                                  major(disk->device), minor(disk->device));

    assert(point != point->volume->root);
    point->mounted = disk;
    disk->volume->root->parent = point->parent;
    disk->next = machine->files->disks->next;
    machine->files->disks->next = disk;
    add_generated(machine, statistics, device_statistics, disk);
    free(statistics);
    return disk;
}

/* The directory at `path` that a mount hides. */
static struct vnode *find_mount_point(struct machine *machine, const char *path)
{
    const struct entry *entry;
    struct place place;
    int rc = vnode_resolve(files_root(machine), path, true, &place);

    assert(rc == 0 && place.vnode != nullptr);
    for (entry = place.dir->entries; strcmp(entry->name, place.name) != 0;
         entry = entry->next) {
    }
    return entry->vnode;
}

bool disk_unmount(struct disk *disk, const char *path)
{
    struct vnode *point = find_mount_point(disk->machine, path);
    const struct vnode *file;

    assert(point->mounted == disk);
    LIST_FOREACH (file, &disk->volume->vnodes, link) {
        if (!LIST_EMPTY(&file->descriptions)) {
            return false;
        }
    }
    journal_cut_power(disk->volume);
    point->mounted = nullptr;
    return true;
}

void disk_mount(struct disk *disk, const char *path)
{
    struct vnode *point = find_mount_point(disk->machine, path);

    assert(point->mounted == nullptr);
    point->mounted = disk;
    disk->volume->root->parent = point->parent;
}

void files_expect_lost_log(struct machine *machine)
{
    files_root(machine)->volume->disk->harmed_kinds |= FILE_RAFT;
}

void files_cut_power(struct machine *machine)
{
    for (struct disk *disk = files_root(machine)->volume->disk; disk != nullptr;
         disk = disk->next) {
        journal_cut_power(disk->volume);
    }
}

/* ---------------------------------------------- the simulation's own access */

void files_mkdir(struct machine *machine, const char *path)
{
    (void)make(machine, path, S_IFDIR | 0755);
}

void files_write(struct machine *machine, const char *path, const char *text)
{
    struct vnode *file = make(machine, path, S_IFREG | 0600);

    pages_truncate(file, 0);
    pages_write(file, text, strlen(text), 0);
    pages_write_back(file, 0);
}

static void remove_tree(struct vnode *dir, const char *path)
{
    const struct entry *next;
    struct place place;

    if (vnode_resolve(dir, path, false, &place) != 0 ||
        place.vnode == nullptr) {
        return;
    }
    for (const struct entry *e = place.vnode->entries; e != nullptr; e = next) {
        next = e->next;
        remove_tree(place.vnode, e->name);
    }
    if (place.vnode->volume == place.dir->volume &&
        place.vnode->entries == nullptr) {
        place.dir->volume->disk->harmed_kinds = FILE_ANY;
        journal_link(&place, nullptr);
        journal_commit(place.dir->volume, UINT64_MAX);
    }
}

void files_remove(struct machine *machine, const char *path)
{
    remove_tree(files_root(machine), path);
}

char *files_read(struct machine *machine, const char *path, size_t *ret_size)
{
    const struct vnode *file = find(machine, path);
    char *content;

    if (file == nullptr || !S_ISREG(file->mode)) {
        return nullptr;
    }
    content = sim_alloc(file->size + 1);
    pages_read(file, content, file->size, 0);
    if (ret_size != nullptr) {
        *ret_size = file->size;
    }
    return content;
}

void files_list(struct machine *machine,
                const char *path,
                void (*visit)(void *context, const struct file_info *info),
                void *context)
{
    const struct vnode *vnode = find(machine, path);

    if (vnode == nullptr) {
        return;
    }
    if (S_ISREG(vnode->mode)) {
        const struct file_info info = {
            .path = path,
            .kind = file_kind_of(path),
            .size = vnode->size,
            .allocated = vnode->n_allocated * SECTOR_SIZE,
            .version = vnode->version,
        };

        visit(context, &info);
    }
    for (const struct entry *e = vnode->entries; e != nullptr; e = e->next) {
        char *below = sim_format("%s/%s", path, e->name);

        files_list(machine, below, visit, context);
        free(below);
    }
}
