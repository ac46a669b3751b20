#include "fusefs/ops/spill.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/crypto/cipher.h"
#include "common/random.h"
#include "common/thread/lock_guard.h"

#include "client/ledger/handover_marks.h"

/* Bytes are encrypted in parts of this size, and places are aligned to it. */
constexpr unsigned PART_SIZE = 64u << 10;

struct spill {
    spill_opener *open_file REBUILT;
    void *context REBUILT; /* borrowed */
    struct cipher_key key REBUILT;
    pthread_mutex_t lock; /* held to change what follows */
    size_t n_places TRANSIENT;
    int fd TRANSIENT; /* while there are any */
    /* Positions in the key stream, which are never used twice. */
    uint64_t file_start TRANSIENT, end TRANSIENT;
};

int spill_new(spill_opener *open_file, void *context, struct spill **ret_spill)
{
    struct spill *spill = calloc(1, sizeof *spill);

    if (spill == nullptr) {
        return -ENOMEM;
    }
    random_fill(&spill->key, sizeof spill->key);
    spill->open_file = open_file;
    spill->context = context;
    (void)pthread_mutex_init(&spill->lock, nullptr);
    *ret_spill = spill;
    return 0;
}

void spill_free(struct spill *spill)
{
    if (spill != nullptr) {
        assert(spill->n_places == 0);
        cipher_key_wipe(&spill->key);
        (void)pthread_mutex_destroy(&spill->lock);
        free(spill);
    }
}

static int add_place(struct spill *spill, size_t size, uint64_t *ret_place)
{
    LOCK_GUARD(&spill->lock);
    if (spill->n_places == 0) {
        spill->fd = spill->open_file(spill->context);
        spill->file_start = spill->end;
    }
    if (spill->fd < 0) {
        return spill->fd;
    }
    spill->n_places++;
    *ret_place = spill->end;
    spill->end += roundup(size, PART_SIZE);
    return 0;
}

static off_t offset_of(const struct spill *spill, uint64_t place)
{
    assert(place >= spill->file_start);
    return (off_t)(place - spill->file_start);
}

static int write_parts(const struct spill *spill,
                       uint64_t place,
                       const uint8_t *bytes,
                       size_t size)
{
    uint8_t *part = malloc(PART_SIZE);
    int rc = part != nullptr ? 0 : -ENOMEM;

    for (size_t done = 0; rc == 0 && done < size; done += PART_SIZE) {
        size_t length = MIN(size - done, PART_SIZE);

        rc =
            cipher_apply(&spill->key, place + done, bytes + done, length, part);
        if (rc == 0) {
            ssize_t n =
                pwrite(spill->fd, part, length, offset_of(spill, place + done));

            rc = n < 0 ? -errno : (size_t)n < length ? -ENOSPC : 0;
        }
    }
    free(part);
    return rc;
}

/* Dirty pages would count against the same limit, and cannot be reclaimed. */
int spill_put(struct spill *spill,
              const void *bytes,
              size_t size,
              uint64_t *ret_place)
{
    int rc = add_place(spill, size, ret_place);

    if (rc != 0) {
        return rc;
    }
    rc = write_parts(spill, *ret_place, bytes, size);
    if (rc == 0 &&
        sync_file_range(spill->fd, offset_of(spill, *ret_place), (off_t)size,
                        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE |
                            SYNC_FILE_RANGE_WAIT_AFTER) != 0) {
        rc = -errno;
    }
    if (rc != 0) {
        spill_drop(spill, *ret_place, size);
        return rc;
    }
    (void)posix_fadvise(spill->fd, offset_of(spill, *ret_place),
                        (off_t)roundup(size, PART_SIZE), POSIX_FADV_DONTNEED);
    return 0;
}

int spill_get(struct spill *spill, uint64_t place, size_t size, void *ret_bytes)
{
    ssize_t n = pread(spill->fd, ret_bytes, size, offset_of(spill, place));

    return n == (ssize_t)size
               ? cipher_apply(&spill->key, place, ret_bytes, size, ret_bytes)
               : -EIO;
}

void spill_drop(struct spill *spill, uint64_t place, size_t size)
{
    (void)fallocate(spill->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                    offset_of(spill, place), (off_t)roundup(size, PART_SIZE));
    LOCK_GUARD(&spill->lock);
    assert(spill->n_places > 0);
    if (--spill->n_places == 0) {
        (void)close(spill->fd);
    }
}
