/* The device numbers of client/api/mount_overlap.h. Each is the target of a
 * symbolic link, whose name has the cluster and a checksum of the mount point.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/checksum.h"

#include "client/api/mount_overlap.h"
#include "client/meta/state_dir.h"

#define FOLDER "devices"

struct record_name {
    char text[48];
};

static struct record_name name_of(uint64_t cluster,
                                  const char *mountpoint,
                                  const char *suffix)
{
    struct record_name name;

    (void)snprintf(
        name.text, sizeof name.text, "%016" PRIx64 "-%08" PRIx32 "%s", cluster,
        checksum_extend_crc32c(0, mountpoint, strlen(mountpoint)), suffix);
    return name;
}

unsigned mount_overlap_load_device(uint64_t cluster, const char *mountpoint)
{
    char number[16] = "";
    DIR *dir;
    ssize_t length;

    if (state_dir_open(FOLDER, &dir) != 0) {
        return 0;
    }
    length = readlinkat(dirfd(dir), name_of(cluster, mountpoint, "").text,
                        number, sizeof number - 1);
    (void)closedir(dir);
    return length > 0 ? (unsigned)strtoul(number, nullptr, 10) : 0;
}

int mount_overlap_store_device(uint64_t cluster,
                               const char *mountpoint,
                               unsigned number)
{
    const struct record_name name = name_of(cluster, mountpoint, "");
    const struct record_name draft = name_of(cluster, mountpoint, ".new");
    char text[16];
    DIR *dir;
    int rc = state_dir_open(FOLDER, &dir);

    if (rc != 0) {
        return rc;
    }
    (void)snprintf(text, sizeof text, "%u", number);
    (void)unlinkat(dirfd(dir), draft.text, 0);
    if (symlinkat(text, dirfd(dir), draft.text) != 0 ||
        renameat(dirfd(dir), draft.text, dirfd(dir), name.text) != 0 ||
        fsync(dirfd(dir)) != 0) {
        rc = -errno;
    }
    (void)closedir(dir);
    return rc;
}
