/* The simulated disks, as the rest of the simulation sees them. Each machine
 * has a root filesystem, which never fails, and disks that are mounted in it.
 * No function here waits or counts a fault. Paths are absolute. */
#pragma once

#include "tests/sim/cluster/os/process.h"

constexpr unsigned SECTOR_SIZE = 4096;

/* A bay with a drive, which has one filesystem. It lasts until the run ends. */
struct disk;

/* Mount an empty disk at `path`, which is created. Only data that is written
 * takes memory. */
struct disk *disk_new(struct machine *machine,
                      const char *path,
                      uint64_t capacity);

/* The bytes that its files take, and those that are still available. */
uint64_t disk_used(const struct disk *disk);
uint64_t disk_available(const struct disk *disk);

/* A number that rises with each change of its files, and each damage. */
uint64_t disk_version(const struct disk *disk);

/* ------------------------------------------------------------------- faults */

enum disk_fault {
    DISK_FULL,  /* another program takes all or nearly all available space */
    DISK_SLOW,  /* each request takes up to 0.5 s longer */
    DISK_HUNG,  /* requests wait until the fault ends */
    DISK_FLAKY, /* some writes fail, and thus syncs; their data is not stored */
    DISK_DEAD,  /* all requests fail. Unsynced data may be lost. */
    N_DISK_FAULTS,
};

/* Faults nest, and outlast power cuts and replacements. */
void disk_begin_fault(struct disk *disk,
                      enum disk_fault fault,
                      struct rng *rng);
void disk_end_fault(struct disk *disk, enum disk_fault fault);
void disk_end_all_faults(struct disk *disk);

/* Another program takes or frees space, until at most `size` bytes are left. */
void disk_leave(struct disk *disk, uint64_t size);

/* Mount an empty drive instead. Open files of the old one fail with EIO. */
void disk_replace(struct disk *disk);

/* Unmount it from `path`. It loses unsynced changes as in a power cut. Returns
 * false, and changes nothing, while any of its files is open. */
bool disk_unmount(struct disk *disk, const char *path);
void disk_mount(struct disk *disk, const char *path);

/* Evict its clean pages from the page cache, as memory pressure does. */
void disk_drop_cache(struct disk *disk);

/* ------------------------------------------------------------------- damage */

enum damage_type {
    DAMAGE_ROT,    /* one bit is flipped */
    DAMAGE_SECTOR, /* a sector is unreadable until it is written as a whole */
};

/* The files of a node. A database includes its logs and seals. */
enum file_kind {
    FILE_SEGMENT = 1 << 0,
    FILE_INDEX = 1 << 1,
    FILE_RAFT = 1 << 2,
    FILE_SHARD = 1 << 3,
    FILE_IDENTITY = 1 << 4, /* superblock, formation and map */
    FILE_OTHER = 1 << 5,
    FILE_ANY = (1 << 6) - 1,
};

/* It lasts until the run ends. */
struct damage {
    enum damage_type type;
    enum file_kind kind;
    char *path;      /* owned: of the file at that time */
    uint64_t offset; /* of the byte, or of the sector */
    int64_t made_ns;
    /* When a read of the product first covered it, or NEVER. */
    int64_t read_ns;
    char reader[16]; /* the name of that thread */
    /* When it was overwritten or freed, or NEVER. Damage to bytes that the
     * product no longer needs may stay for ever. */
    int64_t gone_ns;
    struct damage *next; /* owned: the one before it on the same disk */

    /* Only disk/ uses the rest. */
    struct vnode *vnode; /* borrowed, until it is gone */
    uint8_t bit;
};

/* Damage stored data in a file of one of `kinds`, and evict it from the page
 * cache. Returns NULL if there is no such data. */
struct damage *disk_damage(struct disk *disk,
                           enum damage_type type,
                           unsigned kinds,
                           struct rng *rng);

/* Returns NULL unless that byte is stored, and has no unsynced change. */
struct damage *disk_damage_at(struct machine *machine,
                              const char *path,
                              uint64_t offset,
                              enum damage_type type);

/* The newest damage, whether it is gone or not, or NULL. */
const struct damage *disk_damages(const struct disk *disk);

/* From now on, the nodes of the machine may report a lost Raft log. */
void files_expect_lost_log(struct machine *machine);

/* Restore the data, unless the damage is gone. */
void damage_undo(struct damage *damage);
void disk_undo_unread_damage(struct disk *disk);

/* ----------------------------------------------- the simulation's own access
 * It works during any fault, also without power, and is durable at once. */

/* Both create missing parents. */
void files_mkdir(struct machine *machine, const char *path);
void files_write(struct machine *machine, const char *path, const char *text);

/* Remove a file or a tree, if it exists. A mount point is emptied. */
void files_remove(struct machine *machine, const char *path);

/* The content and a NUL, which the caller frees, or NULL. Bad sectors read as
 * zeros. `ret_size` may be NULL. */
char *files_read(struct machine *machine, const char *path, size_t *ret_size);

struct file_info {
    const char *path; /* borrowed */
    enum file_kind kind;
    uint64_t size;
    uint64_t allocated;
    uint64_t version; /* of its disk, at the last change of its content */
};

/* Visit each regular file at or below `path`. `visit` must change no file, and
 * not wait. */
void files_list(struct machine *machine,
                const char *path,
                void (*visit)(void *context, const struct file_info *info),
                void *context);

/* ------------------------------------------------ files that outlive a process
 */

/* An open file description: see open(2). */
struct description;

/* As memfd_create(2). The caller holds the result. */
struct description *description_new_memory(void);

/* The same, with what another such file has now. */
struct description *description_copy_memory(const struct description *original);

uint64_t description_ino(const struct description *description);

/* Hold what a living process has open as `fd`, with its flock(2). */
struct description *description_hold(const struct process *process, int fd);

/* Give a process a new descriptor for it. The caller still holds it. */
int description_give(struct description *description, struct process *process);

void description_release(struct description *description);
