#include "tests/lib/synthetic_store.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/hash_table.h"
#include "storaged/block/block_index.h"

constexpr unsigned SEGMENTS_PER_COMMIT = 64;

struct generator {
    struct block_index *index; /* owned */
    const char *dir;           /* borrowed */
    uint32_t length;           /* of each block */
    uint64_t n_rows;           /* so far */
};

static int create_file(const char *dir, const struct index_segment *segment)
{
    char name[SEGMENT_NAME_SIZE];
    char path[PATH_MAX];
    int fd;
    int rc;

    segment_name(segment->number, segment->salt, name);
    (void)snprintf(path, sizeof path, "%s/segments/%s", dir, name);
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return -errno;
    }
    rc = ftruncate(fd, segment->final_size) == 0 ? 0 : -errno;
    (void)close(fd);
    return rc;
}

/* Add a segment with the rows up to `end`. */
static int add_segment(struct generator *generator,
                       uint64_t number,
                       uint64_t end)
{
    struct index_segment segment = { .number = number,
                                     .salt = hash_u64(number) };
    uint32_t length = generator->length;
    int rc = 0;

    for (; generator->n_rows < end && rc == 0; generator->n_rows++) {
        uint64_t i = generator->n_rows;
        const struct index_row row = {
            .key = { { SYNTHETIC_SESSION, i / SYNTHETIC_STRIPES },
                     (uint32_t)(i % SYNTHETIC_STRIPES),
                     0 },
            .place = (number << PLACE_BITS) + segment.covered / RECORD_ALIGN,
            .length = length,
        };
        struct index_row old;

        rc = block_index_insert(generator->index, &row, &old);
        segment.final_size =
            segment.covered + record_header_size(length) + length;
        segment.covered += record_size(length);
        segment.n_live++;
        segment.live_bytes += length;
    }
    if (rc == 0) {
        rc = block_index_put_segment(generator->index, &segment);
    }
    return rc == 0 ? create_file(generator->dir, &segment) : rc;
}

static int add_segments(struct generator *generator,
                        uint64_t n_rows,
                        uint64_t n_segments)
{
    int rc = 0;

    for (uint64_t i = 1; i <= n_segments && rc == 0; i++) {
        if (i % SEGMENTS_PER_COMMIT == 1) {
            rc = block_index_begin(generator->index);
        }
        if (rc == 0) {
            rc = add_segment(generator, i, n_rows * i / n_segments);
        }
        if (rc == 0 && (i % SEGMENTS_PER_COMMIT == 0 || i == n_segments)) {
            rc = block_index_commit(generator->index);
        }
    }
    return rc;
}

/* The length of blocks of which `n` fill a segment; 0: there is none. */
static uint32_t block_length(uint64_t n)
{
    uint32_t room = (uint32_t)(SEGMENT_SIZE_MAX / n);
    uint32_t length = room / CHECKSUM_UNIT * CHECKSUM_UNIT;

    if (length > RECORD_PAYLOAD_MAX) {
        return RECORD_PAYLOAD_MAX;
    }
    return length > CHECKSUM_UNIT ? length - CHECKSUM_UNIT : 0;
}

int synthetic_store_create(const char *dir,
                           uint64_t n_rows,
                           uint64_t n_segments,
                           struct errmsg *msg)
{
    struct generator generator = { .dir = dir };
    char path[PATH_MAX];
    int rc;

    if (n_segments > 0 && n_rows >= n_segments) {
        generator.length = block_length((n_rows + n_segments - 1) / n_segments);
    }
    if (generator.length == 0) {
        errmsg_set(msg,
                   "%" PRIu64 " rows do not fit %" PRIu64
                   " segments: each holds from 1 to 32768",
                   n_rows, n_segments);
        return -EINVAL;
    }
    (void)snprintf(path, sizeof path, "%s/segments", dir);
    (void)mkdir(path, 0700);
    (void)snprintf(path, sizeof path, "%s/index.db", dir);
    rc = block_index_open(path, &generator.index, msg);
    if (rc != 0) {
        return rc;
    }
    rc = add_segments(&generator, n_rows, n_segments);
    if (rc != 0) {
        errmsg_set(msg, "cannot fill %s: %s", dir, err_text(rc));
    }
    block_index_close(generator.index, false);
    return rc;
}
