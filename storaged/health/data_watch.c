#include "storaged/health/data_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "common/clock.h"
#include "proto/cluster.pb-c.h"
#include "storaged/block/deletion_window.h"
#include "storaged/join/metadata_lost.h"
#include "storaged/state/data_dir.h"
#include "storaged/state/disk_probe.h"
#include "storaged/state/state_file.h"

constexpr int PROBE_PERIOD_MS = 2000;

/* A probe interrupts a hard disk's streams with three seeks and a flush. It
 * waits for up to PROBE_DELAY_MS_MAX while the store transfers STREAMING_SIZE
 * between two checks. */
constexpr int PROBE_DELAY_MS_MAX = 8000;
constexpr unsigned STREAMING_SIZE = 1u << 20;

/* A store that a full disk has stopped is reopened once so much is free. */
constexpr uint64_t ROOM_MIN = (uint64_t)16 << 20;

/* A state file above SMALL_FILE_SIZE grows with the cluster. While its
 * attributes stay the same, it is read so rarely that a check reads CHECK_SIZE
 * on average. */
constexpr int SMALL_FILE_SIZE = 64 << 10;
constexpr int CHECK_SIZE = 4096;

/* Entries that keep their inode while the node runs. The first N_DISKS may each
 * be on a disk of their own. */
static const char *const fixed_names[] = { ".",    "blocks",
                                           "meta", "blocks/segments",
                                           "lock", "founded" };
constexpr size_t N_FIXED = sizeof fixed_names / sizeof *fixed_names;
constexpr unsigned N_DISKS = DATA_WATCH_DISKS_MAX;

static uint64_t formation_version(const ProtobufCMessage *message)
{
    const Gabion__Formation *formation = (const void *)message;

    return formation->joins ? 3 : formation->agreed ? 2 : 1;
}

static uint64_t map_version(const ProtobufCMessage *message)
{
    return ((const Gabion__ClusterMap *)message)->version;
}

/* Files that the node only ever replaces by later versions. */
static const struct {
    const char *name;
    const ProtobufCMessageDescriptor *type;
    uint64_t (*version)(const ProtobufCMessage *message); /* above 0 */
} state_files[] = {
    { "formation", &gabion__formation__descriptor, formation_version },
    { "map", &gabion__cluster_map__descriptor, map_version },
};
constexpr size_t N_STATE_FILES = sizeof state_files / sizeof *state_files;

struct inode {
    bool exists;
    dev_t device;
    ino_t number;
};

struct last_read {
    struct stat status;
    off_t n_checks; /* since then */
};

struct data_watch {
    char *dir;                        /* owned */
    struct superblock *superblock;    /* borrowed */
    struct block_store *store;        /* borrowed */
    struct inode inodes[N_FIXED];     /* as first seen */
    uint64_t versions[N_STATE_FILES]; /* as last seen; 0: never seen */
    struct last_read reads[N_STATE_FILES];
    struct disk_probe probes[N_DISKS];
    struct disk_meter meters[N_DISKS]; /* without a path: unused */
    int64_t next_probe_ms;
    uint64_t n_transferred; /* bytes of the store, at the last check */
};

static void join(const char *dir, const char *name, char ret_path[PATH_MAX])
{
    (void)snprintf(ret_path, PATH_MAX, "%s/%s", dir, name);
}

static struct inode find_inode(const char *dir, const char *name)
{
    char path[PATH_MAX];
    struct stat status;

    join(dir, name, path);
    if (stat(path, &status) != 0) {
        return (struct inode){ .exists = false };
    }
    return (struct inode){ true, status.st_dev, status.st_ino };
}

/* -------------------------------------------------------------------- files */

/* The name of an entry that was removed or replaced; NULL: none. */
static const char *check_inodes(struct data_watch *watch)
{
    for (size_t i = 0; i < N_FIXED; i++) {
        struct inode now = find_inode(watch->dir, fixed_names[i]);
        struct inode *first = &watch->inodes[i];

        if (!first->exists) {
            *first = now;
        } else if (!now.exists || now.device != first->device ||
                   now.number != first->number) {
            return fixed_names[i];
        }
    }
    return nullptr;
}

static bool is_read_due(struct data_watch *watch, size_t index)
{
    struct last_read *last = &watch->reads[index];
    struct stat now = { 0 };

    if (fstatat(superblock_directory(watch->superblock),
                state_files[index].name, &now, 0) == 0 &&
        now.st_size > SMALL_FILE_SIZE && now.st_size == last->status.st_size &&
        now.st_ino == last->status.st_ino &&
        now.st_ctim.tv_sec == last->status.st_ctim.tv_sec &&
        now.st_ctim.tv_nsec == last->status.st_ctim.tv_nsec &&
        ++last->n_checks < now.st_size / CHECK_SIZE) {
        return false;
    }
    *last = (struct last_read){ .status = now };
    return true;
}

/* The name of a file that was removed, rolled back or damaged; NULL: none. */
static const char *check_state_files(struct data_watch *watch)
{
    for (size_t i = 0; i < N_STATE_FILES; i++) {
        ProtobufCMessage *message = nullptr;
        uint64_t version = 0;
        int rc;

        if (!is_read_due(watch, i)) {
            continue;
        }
        rc = state_file_load(superblock_directory(watch->superblock),
                             state_files[i].name, state_files[i].type, &message,
                             nullptr);
        if (rc == 0) {
            version = state_files[i].version(message);
            protobuf_c_message_free_unpacked(message, nullptr);
        } else if (rc != -ENOENT) {
            version = watch->versions[i];
        }
        if (state_file_is_damage(rc) || version < watch->versions[i]) {
            watch->reads[i].status.st_size = 0; /* report it each time */
            return state_files[i].name;
        }
        watch->versions[i] = version;
    }
    if (metadata_lost_has_damaged_marker(watch->superblock)) {
        return "founded";
    }
    return superblock_has_changed(watch->superblock) ? "superblock" : nullptr;
}

static bool has_room(const struct data_watch *watch)
{
    char path[PATH_MAX];
    struct statvfs space;

    join(watch->dir, "blocks", path);
    return statvfs(path, &space) == 0 &&
           (uint64_t)space.f_bavail * space.f_frsize >= ROOM_MIN;
}

static enum data_fault check_files(struct data_watch *watch, struct errmsg *msg)
{
    const char *name = check_inodes(watch);
    int rc;

    if (name == nullptr) {
        name = check_state_files(watch);
    }
    if (name != nullptr) {
        errmsg_set(msg, "%s/%s was removed, replaced or damaged", watch->dir,
                   name);
        return DATA_FAULT_DAMAGE;
    }
    rc = block_store_check_files(watch->store, msg);
    if (rc == 0 || ((rc == -ENOSPC || rc == -EDQUOT) && !has_room(watch))) {
        return DATA_FAULT_NONE;
    }
    return rc == -ESTALE || rc == -EBADMSG ? DATA_FAULT_DAMAGE
                                           : DATA_FAULT_SPORADIC;
}

/* -------------------------------------------------------------------- disks */

static int run_metered(struct disk_probe *probe,
                       struct disk_meter *meter,
                       const char *path)
{
    int rc;

    probe->is_large = meter->wants_large_probes;
    disk_meter_begin_probe(meter, probe->is_large);
    rc = disk_probe_run(probe, path);
    disk_meter_end_probe(meter, probe->is_large);
    return rc;
}

struct disk_meter *data_watch_meter(struct data_watch *watch, size_t index)
{
    return watch->meters[index].path[0] != '\0' ? &watch->meters[index]
                                                : nullptr;
}

/* Probe the directory, and those below it that are on other filesystems.
 * `meters` may be NULL. */
static int probe_disks(const char *dir,
                       struct disk_probe probes[N_DISKS],
                       struct disk_meter *meters,
                       struct errmsg *msg)
{
    struct inode top = find_inode(dir, ".");
    int rc = 0;

    for (size_t i = 0; i < N_DISKS && rc == 0; i++) {
        struct inode inode = find_inode(dir, fixed_names[i]);
        char path[PATH_MAX];

        if (i == 0 || (inode.exists && inode.device != top.device)) {
            join(dir, fixed_names[i], path);
            rc = meters != nullptr ? run_metered(&probes[i], &meters[i], path)
                                   : disk_probe_run(&probes[i], path);
        }
        if (rc != 0) {
            errmsg_set(msg, "%s cannot be written and read: %s",
                       i == 0 ? dir : path, err_text(rc));
        }
    }
    return rc;
}

int data_watch_probe(const char *dir, struct errmsg *msg)
{
    struct disk_probe probes[N_DISKS];
    int rc;

    for (size_t i = 0; i < N_DISKS; i++) {
        disk_probe_init(&probes[i]);
    }
    rc = probe_disks(dir, probes, nullptr, msg);
    for (size_t i = 0; i < N_DISKS; i++) {
        disk_probe_close(&probes[i]);
    }
    return rc;
}

/* The permissions of the directory that an unmounted disk leaves behind are
 * irrelevant. So are those of the segment files, which are open already. */
static bool lacks_permission(const struct data_watch *watch, struct errmsg *msg)
{
    struct stat status;
    bool is_unmounted = stat(watch->dir, &status) == 0 &&
                        status.st_dev != watch->inodes[0].device;

    return !is_unmounted && data_dir_check_access(watch->dir, false, msg) != 0;
}

static bool is_probe_due(struct data_watch *watch)
{
    uint64_t before = watch->n_transferred;
    struct block_store_stats stats;
    bool may_wait;

    if (block_store_stats(watch->store, &stats) == 0) {
        watch->n_transferred = stats.counts.put_bytes + stats.counts.get_bytes;
    }
    may_wait = watch->n_transferred - before >= STREAMING_SIZE;
    for (size_t i = 0; i < N_DISKS; i++) {
        may_wait = may_wait && !watch->meters[i].wants_large_probes;
    }
    return clock_mono_ms() >=
           watch->next_probe_ms + (may_wait ? PROBE_DELAY_MS_MAX : 0);
}

static int run_probes(struct data_watch *watch, struct errmsg *msg)
{
    int64_t begin_ms = clock_mono_ms();
    int rc = probe_disks(watch->dir, watch->probes, watch->meters, msg);
    int64_t took_ms = clock_mono_ms() - begin_ms;
    struct block_store_stats stats;

    watch->next_probe_ms = begin_ms + PROBE_PERIOD_MS;
    if (rc == 0 && block_store_stats(watch->store, &stats) == 0) {
        deletion_window_note_probe(deletion_window_of(watch->store), took_ms,
                                   stats.available);
    }
    return rc;
}

/* A failed disk also fails the checks of files, so the probe decides. */
enum data_fault data_watch_check(struct data_watch *watch, struct errmsg *msg)
{
    enum data_fault fault = check_files(watch, msg);

    if ((fault != DATA_FAULT_NONE || is_probe_due(watch)) &&
        run_probes(watch, msg) != 0) {
        fault = DATA_FAULT_DISK;
    }
    /* Missing permissions also fail the checks above, so this one decides. */
    if (lacks_permission(watch, msg)) {
        fault = DATA_FAULT_PERMISSION;
    }
    if (fault != DATA_FAULT_NONE) {
        block_store_prepare_exit(watch->store);
    }
    return fault;
}

/* --------------------------------------------------------------- life cycle */

int data_watch_new(const char *dir,
                   struct superblock *superblock,
                   struct block_store *store,
                   struct data_watch **ret_watch)
{
    struct data_watch *watch = calloc(1, sizeof *watch);

    if (watch == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < N_DISKS; i++) {
        disk_probe_init(&watch->probes[i]);
    }
    watch->dir = strdup(dir);
    if (watch->dir == nullptr) {
        data_watch_free(watch);
        return -ENOMEM;
    }
    watch->superblock = superblock;
    watch->store = store;
    (void)check_inodes(watch);
    (void)check_state_files(watch);
    for (size_t i = 0; i < N_DISKS; i++) {
        char path[PATH_MAX];

        if (i == 0 || watch->inodes[i].device != watch->inodes[0].device) {
            join(dir, fixed_names[i], path);
            disk_meter_init(&watch->meters[i], path);
        }
    }
    *ret_watch = watch;
    return 0;
}

void data_watch_free(struct data_watch *watch)
{
    if (watch == nullptr) {
        return;
    }
    for (size_t i = 0; i < N_DISKS; i++) {
        disk_probe_close(&watch->probes[i]);
    }
    free(watch->dir);
    free(watch);
}
