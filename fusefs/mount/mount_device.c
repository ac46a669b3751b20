/* The device number of a mount with the option `stable_device`.
 *
 * It follows from the mount point. But mounts that share a client have one
 * number, whichever comes first, so each that joins records it as its own. */
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "fusefs/mount/mount_impl.h"

#include "client/api/mount_overlap.h"

constexpr unsigned PREDECESSORS_MAX = 8;

static bool find_number(const struct mountpoint_line *line,
                        unsigned *ret_number)
{
    return line->device_major != 0 &&
           fuseblk_find_number(line->device_major, line->device_minor,
                               ret_number) == 0;
}

static void store(const struct mount *mount, unsigned number)
{
    int rc = mount_overlap_store_device(fs_scope(mount->ops.client).cluster,
                                        mount->mountpoint, number);

    if (rc != 0) {
        log_warn("cannot record the device number, so it may change at the "
                 "next boot mountpoint=%s error=\"%s\"",
                 mount->mountpoint, err_text(rc));
    }
}

static unsigned recall(uint64_t cluster, const char *mountpoint)
{
    unsigned number = mount_overlap_load_device(cluster, mountpoint);

    return number != 0 ? number : fuseblk_stable_number(cluster, mountpoint);
}

/* Two mount points may have shared the number, and no longer share the client.
 * At most one of them has got it from its own path, so the other path gives a
 * free number. */
static unsigned avoid_former_partner(const struct mount *mount, unsigned number)
{
    uint64_t cluster = fs_scope(mount->ops.client).cluster;
    unsigned own = fuseblk_stable_number(cluster, mount->mountpoint);
    unsigned chosen = number;
    struct mountpoint_line *lines;
    size_t n;
    int rc = mountpoint_list(nullptr, &lines, &n);

    for (size_t i = 0; rc == 0 && i < n && chosen == number; i++) {
        const char *path = lines[i].path;
        unsigned used;

        if (find_number(&lines[i], &used) && used == number &&
            strcmp(path, mount->mountpoint) != 0 &&
            recall(cluster, path) == number && !mountpoint_is_dead(path)) {
            chosen = own != number ? own : fuseblk_stable_number(cluster, path);
        }
    }
    free(lines);
    if (chosen != number) {
        store(mount, chosen);
    }
    return chosen;
}

/* A service or a container may still hold the unit's last mount, whose client
 * this one could not join. The next start has the usual number again. */
static unsigned avoid_predecessor(const struct mount *mount, unsigned number)
{
    uint64_t cluster = fs_scope(mount->ops.client).cluster;
    unsigned chosen = number;

    if (!mountpoint_is_covered(mount->mountpoint)) {
        return number;
    }
    for (unsigned i = 1; i <= PREDECESSORS_MAX && fuseblk_stays_busy(chosen);
         i++) {
        chosen = fuseblk_stable_number(cluster + i, mount->mountpoint);
    }
    if (chosen != number) {
        log_warn("an earlier mount is still in use, so this one has another "
                 "device number mountpoint=%s",
                 mount->mountpoint);
    }
    return chosen;
}

void mount_device_choose(struct mount *mount)
{
    const Gabion__MountOrigin *origin = mount->succession->origin;
    unsigned number =
        recall(fs_scope(mount->ops.client).cluster, mount->mountpoint);

    if (!mount->succession->is_successor) {
        number = avoid_former_partner(mount, number);
        number = avoid_predecessor(mount, number);
    } else if (origin->device_major != 0 &&
               fuseblk_find_number(origin->device_major, origin->device_minor,
                                   &number) != 0) {
        log_debug("the loop device is gone");
    }
    mount->stable_number = number;
}

void mount_device_adopt(const struct mount *mount)
{
    unsigned number;

    if (mount->options->stable_device && mount->own.id != 0 &&
        find_number(&mount->own, &number) &&
        number !=
            recall(fs_scope(mount->ops.client).cluster, mount->mountpoint)) {
        store(mount, number);
    }
}
