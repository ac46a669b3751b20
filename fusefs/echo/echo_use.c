#include "fusefs/echo/echo_use.h"

#include <ctype.h>
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "common/array.h"
#include "common/clock.h"

/* A list from /proc lasts this many times as long as it took. */
#define REUSE_FACTOR 3

/* Names of different ages can form a cycle. */
#define DEPTH_MAX 4096u

/* Returns 0 for another filesystem. Neither call sends a request. A file handle
 * of FUSE begins with the halves of the node id. */
static uint64_t node_at(const struct echo_use *use, const char *path)
{
    _Alignas(struct file_handle) char
        bytes[sizeof(struct file_handle) + MAX_HANDLE_SZ];
    struct file_handle *handle = (void *)bytes;
    struct statx stat;
    uint32_t halves[2];
    int mount_id;

    handle->handle_bytes = MAX_HANDLE_SZ;
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &stat) !=
            0 ||
        makedev(stat.stx_dev_major, stat.stx_dev_minor) != use->device ||
        name_to_handle_at(AT_FDCWD, path, handle, &mount_id,
                          AT_SYMLINK_FOLLOW) != 0) {
        return 0;
    }
    memcpy(halves, handle->f_handle, sizeof halves);
    return (uint64_t)halves[0] << 32 | halves[1];
}

static int64_t expiry_ns(int64_t began_ns)
{
    return began_ns + (clock_mono_ns() - began_ns) * (REUSE_FACTOR + 1);
}

static void list_working(struct echo_use *use)
{
    int64_t began_ns = clock_mono_ns();
    DIR *proc = began_ns >= use->valid_until_ns ? opendir("/proc") : NULL;
    const struct dirent *entry;
    char path[sizeof "/proc//cwd" + NAME_MAX];

    if (proc == NULL) {
        return;
    }
    use->n_working = 0;
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream */
    while ((entry = readdir(proc)) != NULL) {
        uint64_t node;

        (void)snprintf(path, sizeof path, "/proc/%s/cwd", entry->d_name);
        node =
            isdigit((unsigned char)entry->d_name[0]) ? node_at(use, path) : 0;
        if (node != 0 && ARRAY_GROW(&use->working, use->n_working) == 0) {
            use->working[use->n_working++] = node;
        }
    }
    (void)closedir(proc);
    use->valid_until_ns = expiry_ns(began_ns);
}

static bool is_within(struct client *client, uint64_t ino, uint64_t directory)
{
    struct fs_known known;

    for (unsigned i = 0;
         i < DEPTH_MAX && ino != directory && fs_known_get(client, ino, &known);
         i++) {
        ino = known.parent;
    }
    return ino == directory;
}

bool echo_use_is_inhabited(struct echo_use *use, uint64_t directory)
{
    struct arena arena = { 0 };
    struct fs_handle *handles;
    size_t n_handles = handles_list(&arena, &handles);
    bool is_found = false;

    for (size_t i = 0; i < n_handles && !is_found; i++) {
        is_found = is_within(use->ops->client, handles[i].ino, directory);
    }
    arena_close(&arena);
    if (!is_found) {
        list_working(use);
    }
    for (size_t i = 0; i < use->n_working && !is_found; i++) {
        is_found = is_within(use->ops->client, use->working[i], directory);
    }
    return is_found;
}

/* For kernels that cannot prune. */
static bool may_be_mount_point(struct echo_use *use, const char *name)
{
    int64_t began_ns = clock_mono_ns();

    if (began_ns >= use->mounts_until_ns) {
        echo_mounts_update(&use->mounts, use->device);
        use->mounts_until_ns = expiry_ns(began_ns);
    }
    return echo_mounts_has_name(&use->mounts, name);
}

/* Returns ECHO_CACHED if only /proc can show whether the inode is in use. A
 * file that survives pruning may be a mount point. For a directory that proves
 * nothing, because the cached names below it keep it. */
static enum echo_usage prune(struct echo_use *use,
                             uint64_t ino,
                             struct fs_known *ret_known)
{
    bool is_pruned;

    if (!fs_known_get(use->ops->client, ino, ret_known)) {
        return ECHO_EVICTED;
    }
    if (ret_known->is_open) {
        return ECHO_IN_USE;
    }
    is_pruned = channel_prune(fuse_session_fd(use->ops->session), &ino, 1) == 0;
    if (!echo_reply_probe(ino)) {
        return ECHO_EVICTED;
    }
    return is_pruned && !S_ISDIR(ret_known->stat.st_mode) ? ECHO_IN_USE
                                                          : ECHO_CACHED;
}

enum echo_usage echo_use_check(struct echo_use *use, uint64_t ino)
{
    struct fs_known known;
    enum echo_usage usage = prune(use, ino, &known);

    if (usage != ECHO_CACHED) {
        return usage;
    }
    return (S_ISDIR(known.stat.st_mode) ? echo_use_is_inhabited(use, ino)
                                        : may_be_mount_point(use, known.name))
               ? ECHO_IN_USE
               : ECHO_CACHED;
}

bool echo_use_evict(struct echo_use *use, uint64_t ino)
{
    struct fs_known known;

    return prune(use, ino, &known) == ECHO_EVICTED;
}

void echo_use_close(struct echo_use *use)
{
    echo_mounts_close(&use->mounts);
    free(use->working);
}
