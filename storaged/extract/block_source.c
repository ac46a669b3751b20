#include "storaged/extract/block_source.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"
#include "common/sorted.h"
#include "storaged/block/block_index.h"
#include "storaged/block/dead_range.h"
#include "storaged/block/index_place.h"
#include "storaged/block/segment/segment.h"
#include "storaged/extract/file_copy.h"
#include "storaged/sql/page_scrub.h"

struct block_source {
    int dir;                       /* owned: segments/ */
    char *index_path;              /* owned: of the copy */
    struct block_index *index;     /* owned */
    struct segment_file *segments; /* owned, by number */
    size_t n_segments;
    struct segment open; /* the one that was read last; fd -1: none */
    uint64_t n_blocks;
    uint8_t buf[RECORD_PAYLOAD_MAX]; /* whole units, as they are checked */
};

/* ------------------------------------------------------------------ segments
 */

/* Open the segment unless it is open. Errors: those of open(2) */
static int use_segment(struct block_source *source,
                       const struct segment_file *segment)
{
    char name[SEGMENT_NAME_SIZE];
    int fd;

    if (source->open.fd >= 0 && source->open.number == segment->number) {
        return 0;
    }
    segment_name(segment->number, segment->salt, name);
    fd = openat(source->dir, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    if (source->open.fd >= 0) {
        (void)close(source->open.fd);
    }
    source->open = (struct segment){ .number = segment->number,
                                     .salt = segment->salt,
                                     .fd = fd };
    return 0;
}

/* --------------------------------------------------------------------- index
 */

/* What the index covers of the segment; 0 when it does not know it. */
static uint32_t covered_of(const struct segment_file *segment,
                           const struct index_segment *known,
                           size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (known[i].number == segment->number &&
            known[i].salt == segment->salt) {
            return known[i].covered;
        }
    }
    return 0;
}

/* Index the segment's records from offset `from`. */
static int scan_segment(struct block_source *source,
                        const struct segment_file *segment,
                        uint32_t from)
{
    struct record record;
    int rc = use_segment(source, segment);

    if (rc == 0) { /* the segment overrides the index */
        rc = block_index_remove_range(source->index,
                                      place_make(&source->open, from),
                                      (segment->number + 1) << PLACE_BITS);
    }
    while (rc == 0 && segment_find_record(disk_system(), &source->open, from,
                                          segment->size, &from, &record) == 0) {
        struct index_row row = { record.key, place_make(&source->open, from),
                                 record.length, false };
        struct index_row old;

        if (record.type == RECORD_BLOCK &&
            !dead_range_is_hollow(disk_system(), &source->open, from,
                                  &record)) {
            rc = block_index_insert(source->index, &row, &old);
        }
        from += record_size(record.length);
    }
    return rc;
}

/* Update the index from the segments. Unreadable segments are skipped. */
static int complete_index(struct block_source *source)
{
    struct index_segment *known = nullptr;
    size_t n = 0;
    int rc = block_index_segments(source->index, &known, &n);

    if (rc == 0) {
        rc = block_index_begin(source->index);
    }
    for (size_t i = 0; i < source->n_segments && rc == 0; i++) {
        const struct segment_file *segment = &source->segments[i];
        uint32_t covered = covered_of(segment, known, n);
        int use_rc = use_segment(source, segment);

        if (use_rc != 0) {
            log_warn("a segment cannot be read segment=%" PRIx64
                     " error=\"%s\"",
                     segment->number, err_text(use_rc));
        } else if (covered < segment->size) {
            rc = scan_segment(source, segment, covered);
        }
    }
    if (rc == 0) {
        rc = block_index_count(source->index, 0, INT64_MAX, &source->n_blocks,
                               &(uint64_t){ 0 });
    }
    if (rc == 0) {
        rc = block_index_commit(source->index);
    }
    free(known);
    return rc;
}

/* Open the copy of the index; an empty one if there is none, or it is damaged.
 */
static int open_index(struct block_source *source,
                      const char *original,
                      struct errmsg *msg)
{
    int rc = file_copy_database(original, source->index_path);

    if (rc == 0) {
        rc = page_scrub_closed(source->index_path);
    }
    if (rc == 0) {
        rc = block_index_open(source->index_path, &source->index, msg);
    }
    if (rc == 0) {
        rc = complete_index(source);
        if (rc == 0) {
            return 0;
        }
        block_index_close(source->index, false);
        source->index = nullptr;
    }
    if (rc == -ENOSPC || rc == -ENOMEM || rc == -ENOEXEC) {
        return rc;
    }
    log_info(
        "the block index is missing or damaged, scanning all segments index=%s",
        original);
    file_copy_remove(source->index_path);
    rc = block_index_open(source->index_path, &source->index, msg);
    return rc == 0 ? complete_index(source) : rc;
}

/* --------------------------------------------------------------- life cycle */

int block_source_open(const char *dir,
                      const char *index,
                      struct block_source **ret_source,
                      struct errmsg *msg)
{
    struct block_source *source = calloc(1, sizeof *source);
    char *segments = nullptr;
    char *original = nullptr;
    int rc = -ENOMEM;

    if (source != nullptr) {
        source->open.fd = -1;
        source->dir = -1;
        source->index_path = strdup(index);
    }
    if (source != nullptr && source->index_path != nullptr &&
        asprintf(&segments, "%s/blocks/segments", dir) >= 0 &&
        asprintf(&original, "%s/%s", dir, index_place_find(dir)) >= 0) {
        source->dir = open(segments, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        rc = source->dir >= 0
                 ? segment_list(source->dir, true, &source->segments,
                                &source->n_segments)
                 : -errno;
        if (rc == 0) {
            rc = open_index(source, original, msg);
        }
    }
    free(segments);
    free(original);
    if (rc != 0) {
        if (msg->text[0] == '\0') {
            errmsg_set(msg, "%s: cannot read any blocks: %s", dir,
                       err_text(rc));
        }
        block_source_close(source);
        return rc;
    }
    *ret_source = source;
    return 0;
}

void block_source_close(struct block_source *source)
{
    if (source == nullptr) {
        return;
    }
    block_index_close(source->index, false);
    if (source->index_path != nullptr) {
        file_copy_remove(source->index_path);
    }
    if (source->open.fd >= 0) {
        (void)close(source->open.fd);
    }
    if (source->dir >= 0) {
        (void)close(source->dir);
    }
    free(source->segments);
    free(source->index_path);
    free(source);
}

uint64_t block_source_count(const struct block_source *source)
{
    return source->n_blocks;
}

/* -------------------------------------------------------------------- reading
 */

/* Read whole units from `offset` into the buffer and check them. */
static int read_units(struct block_source *source,
                      uint32_t place,
                      const struct record *record,
                      uint32_t offset,
                      uint32_t length)
{
    struct iovec iov = { source->buf, length };
    ssize_t n = segment_read(
        disk_system(), &source->open,
        place + record_header_size(record->length) + offset, &iov, 1, 0);

    if (n < 0) {
        return (int)n;
    }
    return n != (ssize_t)length ||
                   checksum_verify(source->buf, length,
                                   record->checksums +
                                       offset / CHECKSUM_UNIT) >= 0
               ? -EBADMSG
               : 0;
}

/* Find the block and open its segment. Errors: -ENOENT; -EIO */
static int find_block(struct block_source *source,
                      const struct block_key *key,
                      struct index_row *ret_row)
{
    const struct segment_file *segment;
    int rc = block_index_lookup(source->index, key, ret_row);

    if (rc != 0) {
        return rc;
    }
    segment =
        SEARCH(source->segments, source->n_segments, segment_file_by_number,
               .number = place_segment(ret_row->place));
    if (segment == nullptr) {
        return -ENOENT;
    }
    return use_segment(source, segment) == 0 ? 0 : -EIO;
}

void block_source_prefetch(struct block_source *source,
                           const struct block_key *key,
                           uint32_t offset,
                           uint32_t length)
{
    struct disk *disk = disk_system();
    struct index_row row;

    if (find_block(source, key, &row) == 0) {
        uint32_t start = place_offset(row.place);
        uint32_t header = record_header_size(row.length);

        disk->prefetch(disk, source->open.fd, start, header);
        disk->prefetch(disk, source->open.fd, (off_t)start + header + offset,
                       length);
    }
}

int block_source_get(struct block_source *source,
                     const struct block_key *key,
                     uint32_t offset,
                     uint32_t length,
                     uint8_t *target,
                     struct block_read *ret_read)
{
    struct index_row row;
    struct record record;
    uint32_t end;
    int rc = find_block(source, key, &row);

    if (rc != 0) {
        return rc;
    }
    rc = segment_read_record(disk_system(), &source->open,
                             place_offset(row.place), 0, &record);
    if (rc != 0) {
        return rc == -EBADMSG ? rc : -EIO;
    }
    if (block_key_compare(&record.key, key) != 0 || offset >= record.length) {
        return -EBADMSG;
    }
    ret_read->block_size = record.length;
    ret_read->length =
        length < record.length - offset ? length : record.length - offset;
    end =
        (offset + ret_read->length + CHECKSUM_UNIT - 1) & ~(CHECKSUM_UNIT - 1);
    end = end < record.length ? end : record.length;
    rc = read_units(source, place_offset(row.place), &record, offset,
                    end - offset);
    if (rc == 0) {
        memcpy(target, source->buf, ret_read->length);
    }
    return rc;
}
