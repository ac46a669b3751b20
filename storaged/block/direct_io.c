#include "storaged/block/direct_io.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/param.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/memory/slices.h"
#include "storaged/block/block_state.h"
#include "storaged/block/direct_buf.h"

/* A fast write exceeds what a SATA link carries, even into a drive's cache. It
 * allows for slow writes of CREDIT_NS in all, and a new attempt for TRIAL_NS.
 */
constexpr int FAST_BYTES_PER_US = 620;
constexpr int CREDIT_NS = 200000000;
constexpr int TRIAL_NS = 12000000;

/* If all of those took this long, the disk no longer counts as fast. */
constexpr int SEEK_NS = 8000000;

/* A pause lasts this many times as long as the fastest of the slow writes. */
constexpr int PAUSE_FACTOR = 200;
constexpr int PAUSE_MS_MAX = 60000;

/* A segment gets both direct and buffered writes. They must share no page, and
 * the filesystem must keep them from running at the same time. */
void direct_io_init(struct direct_io *direct, int dir_fd)
{
    struct statfs fs;
    bool can_write =
        sysconf(_SC_PAGESIZE) == DIRECT_ALIGN && fstatfs(dir_fd, &fs) == 0 &&
        fs.f_bsize <= DIRECT_ALIGN &&
        (fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == XFS_SUPER_MAGIC);

    *direct = (struct direct_io){ .paused_until_ms = can_write ? 0 : INT64_MAX,
                                  .credit_ns = TRIAL_NS };
}

void direct_io_begin_sync(struct direct_io *direct)
{
    direct->n_syncs_begun++;
}

void direct_io_end_sync(struct direct_io *direct)
{
    assert(direct->n_syncs_ended < direct->n_syncs_begun);
    direct->n_syncs_ended++;
}

void direct_io_note_write(struct direct_io *direct,
                          uint32_t size,
                          int64_t took_ns,
                          uint64_t n_syncs_ended)
{
    if (took_ns / 1000 * FAST_BYTES_PER_US <= size) {
        direct->is_disk_fast = true;
        direct->credit_ns = CREDIT_NS;
        direct->fastest_ns = 0;
        return;
    }
    /* A sync holds up the writes of any disk. A pause would make the next one
     * longer, because that would have buffered writes to flush. */
    if (direct->is_disk_fast && direct->n_syncs_begun != n_syncs_ended) {
        return;
    }
    if (direct->fastest_ns == 0 || took_ns < direct->fastest_ns) {
        direct->fastest_ns = took_ns;
    }
    /* One stall does not show that the disk is slow. */
    direct->credit_ns -= MIN(took_ns, CREDIT_NS / 4);
    if (direct->credit_ns > 0) {
        return;
    }
    if (direct->fastest_ns >= SEEK_NS) {
        direct->is_disk_fast = false;
    }
    direct->paused_until_ms =
        clock_mono_ms() +
        MIN(direct->fastest_ns * PAUSE_FACTOR / 1000000, PAUSE_MS_MAX);
    direct->credit_ns = TRIAL_NS;
    direct->fastest_ns = 0;
}

bool direct_io_suits_put(const struct block_store *store, uint32_t length)
{
    return length >= DIRECT_LENGTH_MIN &&
           clock_mono_ms() >= store->direct.paused_until_ms;
}

bool direct_io_suits_get(const struct block_store *store, uint32_t length)
{
    return length >= DIRECT_LENGTH_MIN && store->direct.is_disk_fast;
}

static int open_direct(const struct block_store *store,
                       const struct segment *segment)
{
    char name[SEGMENT_NAME_SIZE];

    segment_name(segment->number, segment->salt, name);
    return segment_open_file(store->set.dir_fd, name, O_DIRECT);
}

/* Return the aligned memory of a record that contains `payload`, or NULL. A
 * payload that was not received there is copied, to `*ret_buf`. */
static uint8_t *align_payload(const struct block_payload *payload,
                              struct buf **ret_buf)
{
    const struct slices slices = { .iov = payload->iov,
                                   .n_iov = payload->n_iov };
    uint8_t *bytes =
        payload->n_iov == 1 ? direct_buf_record_of(payload->iov) : nullptr;

    *ret_buf = bytes == nullptr ? direct_buf_new() : nullptr;
    if (*ret_buf != nullptr) {
        bytes = (*ret_buf)->data;
        slices_copy(&slices, 0, payload->length,
                    bytes + record_header_size(payload->length));
    }
    return bytes;
}

int direct_io_write(struct block_store *store,
                    const struct segment *segment,
                    uint32_t offset,
                    const struct record *record,
                    const struct block_payload *payload)
{
    struct record_place place = { segment->salt, offset };
    uint32_t end = record_header_size(record->length) + record->length;
    uint32_t size = direct_align(end);
    struct buf *buf;
    uint8_t *bytes = align_payload(payload, &buf);
    int fd = bytes != nullptr ? open_direct(store, segment) : -1;
    int rc = -EINVAL;

    assert(offset % DIRECT_ALIGN == 0 && record->length == payload->length);
    if (fd >= 0) {
        struct iovec iov = { bytes, size };
        uint64_t n_syncs_ended = store->direct.n_syncs_ended;
        int64_t begin_ns;
        ssize_t n;

        record_encode(record, &place, bytes);
        memset(bytes + end, 0, size - end);
        begin_ns = clock_mono_ns();
        n = store->disk->write(store->disk, fd, &iov, 1, (off_t)offset);
        if (n == (ssize_t)size) {
            direct_io_note_write(&store->direct, size,
                                 clock_mono_ns() - begin_ns, n_syncs_ended);
            rc = 0;
        } else if (n < 0) {
            rc = (int)n;
        }
        (void)close(fd);
    }
    buf_unref(buf);
    return rc;
}

ssize_t direct_io_read(struct block_store *store,
                       const struct segment *segment,
                       uint32_t offset,
                       const struct iovec *iov)
{
    int fd = open_direct(store, segment);
    ssize_t n;

    if (fd < 0) {
        return -EINVAL;
    }
    n = store->disk->read(store->disk, fd, iov, 1, (off_t)offset, 0);
    (void)close(fd);
    return n;
}
