#include "tests/sim/cluster/disk/device.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/sysmacros.h>

#include "tests/sim/cluster/disk/pages.h"
#include "tests/sim/cluster/run/report.h"

constexpr int64_t SEEK_NS = 6 * MILLISECOND;
constexpr int HDD_NS_PER_KIB = 6000;
constexpr int SSD_NS_PER_KIB = 500;
constexpr int64_t SLOW_NS_MIN = 5 * MILLISECOND;
constexpr int64_t SLOW_NS_MAX = 500 * MILLISECOND;
constexpr int FULL_LEFTOVER_MAX = 8 << 20;

struct disk *device_new(struct machine *machine,
                        uint64_t capacity,
                        bool is_rotational)
{
    static unsigned n_disks;
    struct disk *disk = sim_alloc(sizeof *disk);

    disk->machine = machine;
    disk->device = makedev(8, ++n_disks);
    disk->capacity = capacity;
    disk->rng = rng_named("disk", n_disks);
    disk->is_xfs = choose_flag("disk.xfs", 50);
    disk->is_rotational = is_rotational;
    disk->has_direct_io = choose_flag("disk.direct_io", 90);
    disk->atomic_size = choose_flag("disk.tears_pages", 50) ? 512 : SECTOR_SIZE;
    disk->folio_pages = disk->has_direct_io && choose_flag("disk.folios", 50)
                            ? (size_t)1 << choose("disk.folio_order", 1, 9)
                            : 1;
    disk->latency_ns =
        disk->is_rotational
            ? SEEK_NS
            : choose_scale("disk.latency_us", 30, 2000) * MICROSECOND;
    disk->volume = volume_new(disk);
    return disk;
}

uint64_t disk_used(const struct disk *disk)
{
    return disk->volume->n_allocated * SECTOR_SIZE;
}

uint64_t disk_available(const struct disk *disk)
{
    return disk->capacity - MIN(disk->capacity, disk_used(disk) + disk->taken);
}

uint64_t disk_version(const struct disk *disk)
{
    return disk->version;
}

/* ----------------------------------------------------------------- requests */

bool device_is_dead(const struct volume *volume)
{
    return volume->disk->n_faults[DISK_DEAD] > 0 ||
           volume->disk->volume != volume;
}

int device_result(const struct volume *volume, enum request request)
{
    struct disk *disk = volume->disk;
    bool may_fail = request == REQUEST_WRITE && disk->n_faults[DISK_FLAKY] > 0;

    return device_is_dead(volume) ||
                   (may_fail && rng_one_in(&disk->rng, disk->failure_one_in))
               ? -EIO
               : 0;
}

void device_wait_while_hung(const struct volume *volume)
{
    while (volume->disk->n_faults[DISK_HUNG] > 0) {
        (void)thread_wait(&volume->disk->hung, NEVER);
    }
}

static int64_t at_least_half_of(struct disk *disk, int64_t ns)
{
    return ns - (int64_t)rng_below(&disk->rng, (uint64_t)ns / 2);
}

/* A hard disk serves one request at a time. */
int device_request(const struct volume *volume,
                   enum request request,
                   uint64_t size)
{
    struct disk *disk = volume->disk;
    int64_t idle_ns = MAX(disk->idle_ns, now_ns());
    int64_t done_ns = disk->is_rotational
                          ? idle_ns + (int64_t)size / 1024 * HDD_NS_PER_KIB
                          : now_ns() + (int64_t)size / 1024 * SSD_NS_PER_KIB;

    done_ns += at_least_half_of(disk, disk->latency_ns);
    if (disk->n_faults[DISK_SLOW] > 0) {
        int64_t late_ns = now_ns() + at_least_half_of(disk, disk->delay_ns);

        done_ns = MAX(done_ns, late_ns);
    }
    disk->idle_ns = MAX(idle_ns, done_ns);
    disk->busy_ns += disk->idle_ns - idle_ns;
    (void)thread_wait(nullptr, done_ns);
    device_wait_while_hung(volume);
    disk->n_requests[request]++;
    disk->n_bytes[request] += size;
    return device_result(volume, request);
}

/* See Documentation/block/stat.rst of Linux. */
char *device_statistics(const void *context)
{
    const struct disk *disk = context;
    int64_t busy_ns = disk->busy_ns - MAX(disk->idle_ns - now_ns(), 0);

    return sim_format(
        "%" PRIu64 " 0 %" PRIu64 " 0 %" PRIu64 " 0 %" PRIu64 " 0 0 %" PRId64
        "\n",
        disk->n_requests[REQUEST_READ], disk->n_bytes[REQUEST_READ] / 512,
        disk->n_requests[REQUEST_WRITE], disk->n_bytes[REQUEST_WRITE] / 512,
        busy_ns / MILLISECOND);
}

/* ------------------------------------------------------------------- faults */

void disk_begin_fault(struct disk *disk, enum disk_fault fault, struct rng *rng)
{
    disk->n_faults[fault]++;
    if (fault == DISK_FLAKY || fault == DISK_DEAD) {
        /* The Raft log and the small files rely on no failed write. */
        disk->harmed_kinds |= FILE_ANY & ~(FILE_RAFT | FILE_IDENTITY);
    }
    if (fault == DISK_FULL) {
        uint64_t available = disk_available(disk);
        uint64_t left = rng_one_in(rng, 3)
                            ? 0
                            : rng_scale(rng, SECTOR_SIZE, FULL_LEFTOVER_MAX);

        disk->taken += available - MIN(available, left);
    } else if (fault == DISK_SLOW) {
        disk->delay_ns = rng_scale(rng, SLOW_NS_MIN, SLOW_NS_MAX);
    } else if (fault == DISK_FLAKY) {
        disk->failure_one_in = rng_scale(rng, 1, 16);
    }
}

void disk_end_fault(struct disk *disk, enum disk_fault fault)
{
    assert(disk->n_faults[fault] > 0);
    disk->n_faults[fault]--;
    if (fault == DISK_FULL && disk->n_faults[DISK_FULL] == 0) {
        disk->taken = 0;
    }
    thread_wake_all(&disk->hung);
}

void disk_end_all_faults(struct disk *disk)
{
    for (enum disk_fault fault = 0; fault < N_DISK_FAULTS; fault++) {
        while (disk->n_faults[fault] > 0) {
            disk_end_fault(disk, fault);
        }
    }
}

void disk_leave(struct disk *disk, uint64_t size)
{
    uint64_t unused = disk->capacity - MIN(disk->capacity, disk_used(disk));

    disk->taken = unused - MIN(unused, size);
}

void disk_replace(struct disk *disk)
{
    struct vnode *above = disk->volume->root->parent;

    for (struct damage *d = disk->damages; d != nullptr; d = d->next) {
        damage_undo(d);
    }
    disk_drop_cache(disk);
    disk->harmed_kinds = FILE_ANY;
    disk->volume = volume_new(disk);
    disk->volume->root->parent = above;
}

void disk_drop_cache(struct disk *disk)
{
    struct vnode *file;

    LIST_FOREACH (file, &disk->volume->vnodes, link) {
        pages_evict(file, 0, file->size);
    }
}
