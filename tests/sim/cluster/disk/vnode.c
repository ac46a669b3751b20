#include "tests/sim/cluster/disk/vnode.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/disk/damage.h"
#include "tests/sim/cluster/disk/journal.h"
#include "tests/sim/cluster/disk/pages.h"
#include "tests/sim/cluster/run/report.h"

constexpr int LINKS_MAX = 8;

/* As vm.dirty_expire_centisecs, and the interval of the log of XFS. */
constexpr int64_t WRITEBACK_NS = 30 * SECOND;

static void write_back(void *context)
{
    struct volume *volume = context;
    struct vnode *file;

    if (volume->disk->n_faults[DISK_HUNG] > 0 || device_is_dead(volume)) {
        return;
    }
    journal_commit(volume, UINT64_MAX);
    LIST_FOREACH (file, &volume->vnodes, link) {
        pages_write_back(file, device_result(volume, REQUEST_WRITE));
    }
}

struct volume *volume_new(struct disk *disk)
{
    struct volume *volume = sim_alloc(sizeof *volume);

    volume->disk = disk;
    volume->id = rng_next(&disk->rng);
    volume->writeback = (struct timer){ .fire = write_back, .context = volume };
    volume->root = vnode_new(volume, S_IFDIR | 0755);
    volume->root->parent = volume->root;
    volume->root->n_links = 1;
    return volume;
}

struct vnode *vnode_new(struct volume *volume, mode_t mode)
{
    struct vnode *vnode = sim_alloc(sizeof *vnode);

    vnode->volume = volume;
    vnode->ino = ++volume->n_created + 1;
    vnode->mode = mode;
    vnode_touch(vnode);
    vnode->born_ns = vnode->changed_ns;
    LIST_INSERT_HEAD(&volume->vnodes, vnode, link);
    return vnode;
}

void vnode_touch(struct vnode *vnode)
{
    struct volume *volume = vnode->volume;
    const struct machine *machine = volume->disk->machine;

    vnode->version = ++volume->disk->version;
    vnode->given_mtime_ns = 0;
    if (machine != nullptr) {
        vnode->changed_ns = machine_clock_ns(machine, CLOCK_REALTIME);
    }
    if (volume->writeback.place == 0) {
        timer_set(&volume->writeback, now_ns() + WRITEBACK_NS);
    }
}

void vnode_account(struct vnode *vnode)
{
    bool is_used = vnode->n_links > 0 || !LIST_EMPTY(&vnode->descriptions);

    if (is_used && !vnode->takes_space) {
        vnode->volume->n_allocated += vnode->n_allocated;
    } else if (!is_used && vnode->takes_space) {
        vnode->volume->n_allocated -= vnode->n_allocated;
        damage_note_write(vnode, 0, UINT64_MAX);
    }
    vnode->takes_space = is_used;
    if (!is_used && vnode->n_changes == 0) {
        pages_free(vnode);
        LIST_REMOVE(vnode, link);
    }
}

/* -------------------------------------------------------------------- names */

static struct entry **find_entry(struct vnode *dir, const char *name)
{
    struct entry **link = &dir->entries;

    while (*link != nullptr && strcmp((*link)->name, name) != 0) {
        link = &(*link)->next;
    }
    return link;
}

const struct entry *vnode_entry(struct vnode *dir, const char *name)
{
    return *find_entry(dir, name);
}

void vnode_set_entry(struct vnode *dir, const char *name, struct vnode *vnode)
{
    struct entry **link = find_entry(dir, name);
    struct entry *old = *link;
    uint64_t version =
        old != nullptr ? old->version : dir->volume->disk->version;

    if (old != nullptr) {
        *link = old->next;
        old->vnode->n_links--;
        vnode_account(old->vnode);
        free(old);
    }
    if (vnode != nullptr) {
        struct entry *entry = sim_alloc(sizeof *entry + strlen(name) + 1);

        memcpy(entry->name, name, strlen(name) + 1);
        entry->vnode = vnode;
        entry->next = *link;
        entry->version = version;
        *link = entry;
        free(vnode->name);
        vnode->name = sim_format("%s", entry->name);
        vnode->parent = dir;
        vnode->n_links++;
        vnode_account(vnode);
    }
    vnode_touch(dir);
}

struct vnode *vnode_cross(struct vnode *vnode)
{
    return vnode->mounted != nullptr ? vnode->mounted->volume->root : vnode;
}

static struct vnode *look_up(struct vnode *dir, const char *name)
{
    const struct entry *entry = *find_entry(dir, name);

    if (entry != nullptr) {
        return vnode_cross(entry->vnode);
    }
    if (strcmp(name, "..") == 0) {
        return dir->parent;
    }
    return strcmp(name, ".") == 0 ? dir : nullptr;
}

/* Move `place` along `path`. */
static int walk(struct place *place, const char *path, bool follows, int depth)
{
    int rc = depth < LINKS_MAX ? 0 : -ELOOP;

    if (*path == '/') {
        place->vnode = files_root(place->dir->volume->disk->machine);
        path += strspn(path, "/");
    }
    while (rc == 0 && *path != '\0') {
        size_t length = strcspn(path, "/");

        if (place->vnode == nullptr || !S_ISDIR(place->vnode->mode)) {
            return place->vnode == nullptr ? -ENOENT : -ENOTDIR;
        }
        if (length > NAME_MAX) {
            return -ENAMETOOLONG;
        }
        *(char *)mempcpy(place->name, path, length) = '\0';
        place->dir = place->vnode;
        place->vnode = look_up(place->dir, place->name);
        path += length;
        if (place->vnode != nullptr && S_ISLNK(place->vnode->mode) &&
            (follows || *path == '/')) {
            const char *target = place->vnode->target;

            place->vnode = place->dir;
            rc = walk(place, target, true, depth + 1);
        }
        path += strspn(path, "/");
    }
    return rc;
}

int vnode_resolve(struct vnode *start,
                  const char *path,
                  bool follows,
                  struct place *ret_place)
{
    ret_place->dir = start;
    ret_place->vnode = start;
    ret_place->name[0] = '\0';
    return walk(ret_place, path, follows, 0);
}

char *vnode_path(const struct vnode *vnode)
{
    const struct entry *entry;
    char *above;
    char *path;

    if (vnode->parent == nullptr || vnode->parent == vnode) {
        return sim_format("%s", vnode->parent == nullptr ? "/memfd:" : "/");
    }
    entry = vnode->parent->entries;
    while (entry != nullptr && vnode_cross(entry->vnode) != vnode) {
        entry = entry->next;
    }
    above = vnode_path(vnode->parent);
    path = sim_format("%s/%s", above[1] != '\0' ? above : "",
                      entry != nullptr ? entry->name : "(deleted)");
    free(above);
    return path;
}
