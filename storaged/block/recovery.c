#include "storaged/block/recovery.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"
#include "common/log.h"
#include "storaged/block/block_get.h"
#include "storaged/block/block_state.h"
#include "storaged/block/dead_range.h"
#include "storaged/block/index_stamp.h"
#include "storaged/block/index_tx.h"
#include "storaged/state/bad_sector.h"

/* More failed reads in one segment are a fault of the whole disk. */
constexpr unsigned EXAMINED_READS_MAX = 64;

struct recovery {
    struct block_store *store; /* borrowed */
    bool is_new;               /* the index is empty */
    bool has_lost_synced;      /* see note_lost_synced() */
    struct index_tx tx;        /* the only transaction of a recovery */
    struct object_id *deleted; /* owned: objects that tombstones name */
    size_t n_deleted;
    uint64_t *removed; /* owned: places that removals name */
    size_t n_removed;
    uint64_t n_found;   /* blocks added to the index */
    uint64_t n_dropped; /* incomplete records */
    uint64_t n_gaps;    /* places where a header should have been */
};

/* A wrapper of the disk that counts the failed reads of a scan. */
struct watch {
    struct disk disk;  /* first */
    struct disk *real; /* borrowed: the store's */
    uint64_t n_failed;
    bool is_unexplained; /* a read has failed, but not at a bad sector */
    off_t bad_end;       /* of the last bad sector; 0: none */
};

/* The scan of one segment. */
struct scan {
    struct watch watch;
    struct recovery *recovery; /* borrowed */
    struct segment *segment;   /* borrowed, in use */
    uint32_t size;             /* of the file, bytes */
    uint32_t end;              /* of the last valid record */
    bool check_payload;        /* verify payloads as well as headers */
};

int recovery_find_segments(struct block_store *store, struct errmsg *msg)
{
    struct segment_file *list = nullptr;
    size_t n = 0;
    int rc = segment_list(store->set.dir_fd, false, &list, &n);

    if (rc < 0) {
        errmsg_set(msg, "cannot read the segment directory: %s", err_text(rc));
    }
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = segment_set_add(&store->set, &list[i]);
        if (rc == -EEXIST) {
            errmsg_set(msg,
                       "two segments have the number %016" PRIx64
                       ": remove the file that does not belong to this node",
                       list[i].number);
            rc = -EBADMSG;
        }
    }
    free(list);
    return rc;
}

/* Record a loss that is not confined to the unsynced end of the log. */
static void note_lost_synced(struct recovery *recovery)
{
    recovery->has_lost_synced = true;
    recovery->store->has_lost_blocks = true;
    recovery->store->intact_end = 0;
}

/* The place up to which the index has recorded all of the log as synced. */
static uint64_t covered_end(const struct index_segment *list, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (list[i].final_size == 0) {
            return (list[i].number << PLACE_BITS) +
                   list[i].covered / RECORD_ALIGN;
        }
    }
    return n > 0 ? (list[n - 1].number + 1) << PLACE_BITS : 0;
}

/* Load a segment's state from the index, or drop it from the index if its file
 * is missing or has been replaced. */
static int match_segment(struct recovery *recovery,
                         const struct index_segment *known)
{
    struct segment lost = { .number = known->number };
    struct segment *segment =
        segment_set_find(&recovery->store->set, known->number);
    int rc;

    if (segment != nullptr && segment->salt == known->salt) {
        segment->covered = known->covered;
        segment->n_live = known->n_live;
        segment->live_bytes = known->live_bytes;
        segment->final_size = known->final_size;
        recovery->store->n_blocks += known->n_live;
        recovery->store->block_bytes += known->live_bytes;
        return 0;
    }
    if (known->n_live > 0) {
        recovery->store->has_lost_blocks = true;
    }
    /* A power failure may take a segment that was never synced. */
    if (known->n_live > 0 && known->covered > 0) {
        note_lost_synced(recovery);
        log_error(
            "a segment file is missing, its blocks are lost segment=%" PRIx64
            " blocks=%" PRIu64,
            known->number, known->n_live);
    }
    rc = index_tx_remove_tail(&recovery->tx, &lost, 0);
    if (rc == 0) {
        rc = block_store_index_result(
            recovery->store,
            block_index_remove_segment(recovery->store->index, known->number));
    }
    return rc;
}

static int match_segments(struct recovery *recovery)
{
    struct index_segment *list = nullptr;
    size_t n = 0;
    int rc = block_store_index_result(
        recovery->store,
        block_index_segments(recovery->store->index, &list, &n));

    recovery->store->intact_end = covered_end(list, n);
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = match_segment(recovery, &list[i]);
    }
    free(list);
    return rc;
}

/* Record an entry of a tombstone. */
static int push_deleted(struct recovery *recovery, const uint8_t *id)
{
    if (ARRAY_GROW(&recovery->deleted, recovery->n_deleted) < 0) {
        return -ENOMEM;
    }
    object_id_decode(id, &recovery->deleted[recovery->n_deleted++]);
    return 0;
}

/* Record an entry of a removal, unless its segment no longer exists. The salt
 * distinguishes a later segment with the same number. */
static int push_removed(struct recovery *recovery, const uint8_t *entry)
{
    const struct segment *segment;
    struct record_removal removal;

    record_removal_decode(entry, &removal);
    segment =
        segment_set_find(&recovery->store->set, place_segment(removal.place));
    if (segment == nullptr || segment->salt != removal.salt) {
        return 0;
    }
    if (ARRAY_GROW(&recovery->removed, recovery->n_removed) < 0) {
        return -ENOMEM;
    }
    recovery->removed[recovery->n_removed++] = removal.place;
    return 0;
}

/* A disk can spend seconds on a bad sector, so each is examined only once. */
static void note_failed_read(struct watch *watch, int fd, off_t offset)
{
    off_t end = offset - offset % BAD_SECTOR_SIZE + BAD_SECTOR_SIZE;

    watch->n_failed++;
    if (!watch->is_unexplained && end != watch->bad_end) {
        watch->is_unexplained =
            watch->n_failed > EXAMINED_READS_MAX ||
            !bad_sector_is_in(fd, (uint64_t)offset, (uint64_t)end);
        watch->bad_end = end;
    }
}

static ssize_t watched_read(struct disk *disk,
                            int fd,
                            const struct iovec *iov,
                            int n_iov,
                            off_t offset,
                            int flags)
{
    struct watch *watch = (struct watch *)disk;
    ssize_t n = watch->real->read(watch->real, fd, iov, n_iov, offset, flags);

    if (n < 0) {
        note_failed_read(watch, fd, offset);
    }
    return n;
}

static_assert(OBJECT_ID_SIZE == RECORD_REMOVAL_SIZE, "entries of one size");

/* Record the entries of a tombstone or removal.
 * Errors: -EBADMSG the record is damaged; -ENOMEM */
static int read_deletions(struct scan *scan,
                          uint32_t offset,
                          const struct record *record)
{
    int (*push)(struct recovery *, const uint8_t *) =
        record->type == RECORD_TOMBSTONE ? push_deleted : push_removed;
    uint8_t *entries = malloc(record->length);
    struct iovec iov = { entries, record->length };
    ssize_t n;
    int rc = 0;

    if (entries == nullptr) {
        return -ENOMEM;
    }
    n = segment_read(&scan->watch.disk, scan->segment,
                     offset + record_header_size(record->length), &iov, 1, 0);
    if (n >= 0 &&
        (n != (ssize_t)record->length ||
         checksum_verify(entries, record->length, record->checksums) >= 0)) {
        rc = -EBADMSG;
    }
    for (uint32_t at = 0; at + OBJECT_ID_SIZE <= n && rc == 0;
         at += OBJECT_ID_SIZE) {
        rc = push(scan->recovery, entries + at);
    }
    free(entries);
    return rc;
}

/* Whether a block that may be unsynced would cause an intact copy to be erased,
 * as after a crash during compaction. */
static bool replaces_intact(const struct scan *scan,
                            const struct record *record)
{
    struct block_store *store = scan->recovery->store;
    struct index_row old;
    struct record unused;

    return record->type == RECORD_BLOCK &&
           store->set.last_number - scan->segment->number < RECENT_SEGMENTS &&
           block_index_find(store->index, &record->key, &old) == 0 &&
           old.place != 0 && block_get_verify_row(store, &old, &unused) == 0;
}

/* Check that a record is complete. An unreadable one is assumed to be.
 * Errors: -ENOENT it was erased; -EBADMSG */
static int check_record(struct scan *scan,
                        uint32_t offset,
                        const struct record *record)
{
    uint32_t size = record_header_size(record->length) + record->length;

    if (size > scan->size - offset) {
        return -EBADMSG;
    }
    if (dead_range_is_hollow(scan->watch.real, scan->segment, offset, record)) {
        return -ENOENT;
    }
    return (scan->check_payload || replaces_intact(scan, record)) &&
                   segment_verify(&scan->watch.disk, scan->segment, offset,
                                  record) == -EBADMSG
               ? -EBADMSG
               : 0;
}

/* Apply a record to the index.
 * Errors: -EBADMSG it is damaged; -EIO the index failed; -ENOSPC, -ENOMEM */
static int replay_record(struct scan *scan,
                         uint32_t offset,
                         const struct record *record)
{
    struct index_row row = { record->key, place_make(scan->segment, offset),
                             record->length, DAMAGE_NONE };
    struct block_store *store = scan->recovery->store;
    uint64_t n_failed = scan->watch.n_failed;
    int rc = check_record(scan, offset, record);

    if (rc < 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    if (record->type != RECORD_BLOCK) {
        return read_deletions(scan, offset, record);
    }
    rc = index_tx_insert(&scan->recovery->tx, &row);
    scan->recovery->n_found += rc == 0;
    if (rc == 0 && scan->watch.n_failed > n_failed) {
        rc = block_store_index_result(
            store,
            block_index_mark_damaged(store->index, row.place, DAMAGE_FOUND));
    }
    return rc;
}

/* Mark a block as damaged unless its segment has it, so that it counts as
 * missing. */
static int verify_row(struct recovery *recovery, const struct index_row *row)
{
    struct block_store *store = recovery->store;
    struct record record;
    int rc = row->damage == DAMAGE_NONE
                 ? block_get_verify_row(store, row, &record)
                 : 0;

    /* ext4 and XFS report damage to their own records as EUCLEAN. */
    if (rc != -EBADMSG && rc != -EIO && rc != -EUCLEAN) {
        return rc;
    }
    note_lost_synced(recovery);
    return block_store_index_result(
        store,
        block_index_mark_damaged(store->index, row->place, DAMAGE_FOUND));
}

/* A record that cannot be used may have replaced another one, which was then
 * erased. After a power failure the index can list that one again. */
static int verify_replaced(struct scan *scan,
                           uint32_t offset,
                           const struct record *record)
{
    struct block_store *store = scan->recovery->store;
    struct index_row old;
    int rc;

    if (record->type != RECORD_BLOCK || scan->recovery->is_new) {
        return 0;
    }
    rc = block_store_index_result(
        store, block_index_lookup(store->index, &record->key, &old));
    if (rc == 0 && old.place < place_make(scan->segment, offset)) {
        rc = verify_row(scan->recovery, &old);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Erase an incomplete record, so that a later scan that verifies only headers
 * cannot accept it. */
static int drop_record(struct scan *scan, uint32_t offset, uint32_t end)
{
    struct block_store *store = scan->recovery->store;

    scan->recovery->n_dropped++;
    store->has_lost_blocks = true;
    log_warn("dropping an incomplete block segment=%" PRIx64 " offset=%u",
             scan->segment->number, offset);
    return segment_set_erase(&store->set, scan->segment, offset, end);
}

/* Whether the bytes at `offset` are anything but the result of an erasure. */
static bool has_data(struct scan *scan, uint32_t offset)
{
    uint8_t bytes[RECORD_ALIGN] = { 0 };
    struct iovec iov = { bytes, sizeof bytes };

    if (segment_read(&scan->watch.disk, scan->segment, offset, &iov, 1, 0) <
        0) {
        return true;
    }
    for (size_t i = 0; i < sizeof bytes; i++) {
        if (bytes[i] != 0) {
            return !dead_range_cuts_header(scan->watch.real, scan->segment,
                                           offset);
        }
    }
    return false;
}

static int scan_records(struct scan *scan, uint32_t from)
{
    struct record record;
    uint32_t offset;
    int rc = 0;

    while (rc == 0 &&
           segment_find_record(&scan->watch.disk, scan->segment, from,
                               scan->size, &offset, &record) == 0) {
        uint32_t end = offset + record_size(record.length);

        if (offset != from && has_data(scan, from)) {
            scan->recovery->n_gaps++;
        }
        rc = replay_record(scan, offset, &record);
        if (rc == 0) {
            scan->end = end;
        } else if (rc == -EBADMSG) {
            rc = verify_replaced(scan, offset, &record);
            rc = rc != 0 ? rc : drop_record(scan, offset, end);
        }
        from = end;
    }
    return rc;
}

/* Remove any partial record after the last valid one of the last segment. */
static int truncate_tail(struct scan *scan)
{
    struct block_store *store = scan->recovery->store;

    if (scan->end < scan->size && has_data(scan, scan->end)) {
        log_warn("dropping an incomplete record at the end segment=%" PRIx64
                 " offset=%u bytes=%u",
                 scan->segment->number, scan->end, scan->size - scan->end);
    }
    return segment_set_truncate(&store->set, scan->segment, scan->end);
}

/* Leave the segment unchanged, because it may be readable at the next start. */
static void keep_unreadable(struct scan *scan)
{
    log_error("parts of a segment are unreadable, the next start retries: "
              "check the disk segment=%" PRIx64 " failed_reads=%" PRIu64,
              scan->segment->number, scan->watch.n_failed);
    note_lost_synced(scan->recovery);
    segment_set_mark_unreadable(&scan->recovery->store->set, scan->segment);
}

/* The records in bad sectors are lost, and the shards rebuild their blocks. The
 * segment takes no more, but is compacted and unlinked like any other. */
static void accept_bad_sectors(struct scan *scan)
{
    note_lost_synced(scan->recovery);
    segment_set_seal(&scan->recovery->store->set, scan->segment);
}

/* After a failed sync the kernel may keep clean pages that never reached the
 * disk, so the scan must bypass the cache. The result of this sync does not
 * matter: the scan does not find what it could not write. */
static void drop_cached(const struct scan *scan)
{
    const struct segment *segment = scan->segment;
    off_t from = (off_t)(segment->covered & ~(PAGE_LIMIT - 1));

    (void)scan->watch.real->sync(scan->watch.real, segment->fd);
    (void)posix_fadvise(segment->fd, from, 0, POSIX_FADV_DONTNEED);
}

static int scan_segment(struct scan *scan, bool is_last)
{
    struct block_store *store = scan->recovery->store;
    struct segment *segment = scan->segment;
    int rc;

    scan->end = segment->covered;
    drop_cached(scan);
    rc = scan_records(scan, segment->covered);
    if (rc == 0 && scan->watch.is_unexplained) {
        keep_unreadable(scan);
    } else if (rc == 0 && scan->watch.n_failed > 0) {
        accept_bad_sectors(scan);
    } else if (rc == 0 && is_last) {
        rc = truncate_tail(scan);
    }
    if (rc == 0) {
        rc = store->disk->sync(store->disk, segment->fd);
    }
    return rc;
}

static int recover_segment(struct recovery *recovery,
                           struct segment *segment,
                           bool is_last)
{
    struct block_store *store = recovery->store;
    struct scan scan = { .watch = { .disk = *store->disk, .real = store->disk },
                         .recovery = recovery };
    struct stat status;
    /* The index may have outlived unsynced records in a power failure. Above
     * `covered` only the scan counts, even if there is nothing to scan. */
    int rc = index_tx_remove_tail(&recovery->tx, segment, segment->covered);

    if (rc < 0) {
        return rc;
    }
    if (segment->covered >= segment->tail) {
        segment_set_mark_synced(&store->set, segment);
        if (segment->covered == segment->tail) {
            return 0;
        }
        log_error(
            "a segment file is truncated, blocks are lost segment=%" PRIx64
            " bytes=%u expected=%u",
            segment->number, segment->tail, segment->covered);
        segment->covered = segment->tail;
        store->intact_end = 0;
        segment_set_seal(&store->set, segment);
        return 0;
    }
    rc = segment_set_use(&store->set, segment->number, &scan.segment);
    if (rc < 0) {
        return rc;
    }
    if (fstat(segment->fd, &status) < 0) {
        rc = -errno;
    } else {
        scan.size = status.st_size < (off_t)segment->tail
                        ? (uint32_t)status.st_size
                        : segment->tail;
        scan.watch.disk.read = watched_read;
        scan.check_payload = is_last || !recovery->is_new;
        rc = scan_segment(&scan, is_last);
    }
    if (rc == 0) {
        segment_set_mark_synced(&store->set, segment);
    }
    segment_set_release(&store->set, segment);
    return rc;
}

/* Replace `*row` by the block before it, if that is in the same segment and has
 * bytes at or after `from`. Errors: also -ENOENT there is none */
static int previous_row(struct block_store *store,
                        const struct segment *segment,
                        uint32_t from,
                        struct index_row *row)
{
    struct index_row above;
    int rc = block_store_index_result(
        store, block_index_neighbours(store->index, row->place, row, &above));

    if (rc == 0 && (place_segment(row->place) != segment->number ||
                    place_offset(row->place) + record_header_size(row->length) +
                            row->length <=
                        from)) {
        return -ENOENT;
    }
    return rc;
}

/* Verify the blocks that begin in the page before from..end-1, or reach into
 * that range. */
static int verify_range(struct recovery *recovery,
                        const struct segment *segment,
                        uint32_t from,
                        uint32_t end)
{
    uint32_t before = from - MIN(from, CHECKSUM_UNIT);
    struct index_row row = { .place = place_make(segment, end) };
    int rc;

    do {
        rc = previous_row(recovery->store, segment, before, &row);
        if (rc == 0 &&
            (place_offset(row.place) >= before ||
             place_offset(row.place) + record_size(row.length) > from)) {
            rc = verify_row(recovery, &row);
        }
    } while (rc == 0);
    return rc == -ENOENT ? 0 : rc;
}

/* verify_range() reads backwards, so a hard disk needs the prefetch. */
static int verify_segment(struct recovery *recovery,
                          const struct segment *segment)
{
    struct disk *disk = recovery->store->disk;

    for (uint32_t at = 0; at < segment->file_size; at += PAGE_LIMIT) {
        disk->prefetch(disk, segment->fd, at, PAGE_LIMIT);
    }
    return verify_range(recovery, segment, 0, SEGMENT_SIZE_MAX);
}

/* Verify all blocks of a segment, or only those in its holes. */
static int verify_blocks(struct recovery *recovery,
                         struct segment *segment,
                         bool is_thorough)
{
    struct segment_set *set = &recovery->store->set;
    uint32_t from;
    uint32_t end = 0;
    int rc = segment_set_use(set, segment->number, &segment);

    if (rc != 0) {
        return rc;
    }
    if (is_thorough) {
        rc = verify_segment(recovery, segment);
    } else {
        while (rc == 0 && segment_find_hole(segment, end, &from, &end)) {
            rc = verify_range(recovery, segment, from, end);
        }
    }
    segment_set_release(set, segment);
    return rc;
}

/* A file that ends before its last block may be an older copy, whose runs lack
 * other blocks too. The places past its end must not be reused. */
static int check_truncated(struct recovery *recovery, struct segment *segment)
{
    struct index_row last = { .place = place_make(segment, SEGMENT_SIZE_MAX) };
    int rc = previous_row(recovery->store, segment, segment->file_size, &last);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    segment_set_seal(&recovery->store->set, segment);
    return verify_blocks(recovery, segment, true);
}

/* The segments' disk can return to a snapshot without the index's disk. Runs
 * that were open then lack blocks, even in files of the right size. A clean
 * stop leaves a stamp that settles the matter. After a crash, only the holes
 * are checked, unless a loss is already known.
 *
 * A rebuild reads only headers, and cannot know which records were synced. */
static int check_recent(struct recovery *recovery)
{
    const struct block_store *store = recovery->store;
    size_t n = store->set.n_segments;
    bool was_closed = store->previous != 0;
    bool is_suspect = recovery->is_new || recovery->has_lost_synced ||
                      (was_closed && index_stamp_was_behind(store->index));
    int rc = 0;

    if (was_closed && !is_suspect) {
        return 0;
    }
    for (size_t i = n - MIN(n, RECENT_SEGMENTS); i < n && rc == 0; i++) {
        rc = verify_blocks(recovery, store->set.segments[i], is_suspect);
    }
    return rc;
}

/* Nothing is appended to a segment that had its final size, because it may lack
 * the end of a block whose place must not be reused. */
static int check_segment(struct recovery *recovery, struct segment *segment)
{
    struct block_store *store = recovery->store;
    int rc;

    if (segment->final_size != 0) {
        segment_set_seal(&store->set, segment);
    }
    if (segment->final_size != 0 && segment->file_size >= segment->final_size &&
        segment->tail == segment->covered) {
        segment_set_mark_synced(&store->set, segment);
        return 0;
    }
    rc = recover_segment(recovery, segment,
                         STAILQ_NEXT(segment, tx_link) == nullptr);
    return rc == 0 ? check_truncated(recovery, segment) : rc;
}

/* At start-up all segments are changing, so the transaction lists them all, in
 * the order of their numbers. */
static int recover_all(struct recovery *recovery)
{
    struct index_tx *tx = &recovery->tx;
    struct segment *segment;
    int rc;

    tx->store->n_blocks = 0;
    tx->store->block_bytes = 0;
    for (segment = STAILQ_FIRST(&tx->segments); segment != nullptr;
         segment = STAILQ_NEXT(segment, tx_link)) {
        segment->covered = 0;
        segment->final_size = 0;
        segment->n_live = 0;
        segment->live_bytes = 0;
    }
    rc = match_segments(recovery);
    for (segment = STAILQ_FIRST(&tx->segments); segment != nullptr && rc == 0;
         segment = STAILQ_NEXT(segment, tx_link)) {
        rc = check_segment(recovery, segment);
    }
    for (size_t i = 0; i < recovery->n_deleted && rc == 0; i++) {
        uint64_t n_blocks;

        rc = index_tx_remove_object(tx, &recovery->deleted[i], &n_blocks);
    }
    for (size_t i = 0; i < recovery->n_removed && rc == 0; i++) {
        rc = index_tx_remove_place(tx, recovery->removed[i], nullptr);
    }
    if (rc == 0 && (tx->store->is_index_apart || recovery->is_new)) {
        rc = check_recent(recovery);
    }
    segment_set_snapshot(&tx->store->set, &tx->segments);
    return rc;
}

static int run_transaction(struct recovery *recovery)
{
    int rc = index_tx_begin(recovery->store, &recovery->tx);

    return rc != 0 ? rc : index_tx_end(&recovery->tx, recover_all(recovery));
}

static int rebuild(struct recovery *recovery)
{
    struct block_index *index = recovery->store->index;
    int rc = block_index_begin_rebuild(index);

    if (rc == 0) {
        rc = run_transaction(recovery);
    }
    return rc != 0 ? rc : block_index_end_rebuild(index);
}

int recovery_run(struct block_store *store, bool is_new, struct errmsg *msg)
{
    struct recovery recovery = { .store = store, .is_new = is_new };
    int rc;

    (void)pthread_mutex_lock(&store->index_lock);
    rc = is_new && store->set.n_segments > 0 ? rebuild(&recovery)
                                             : run_transaction(&recovery);
    (void)pthread_mutex_unlock(&store->index_lock);
    free(recovery.deleted);
    free(recovery.removed);
    if (rc < 0) {
        errmsg_set(msg, "cannot recover the block index: %s", err_text(rc));
    } else if (recovery.n_found + recovery.n_dropped + recovery.n_gaps > 0) {
        log_info("block store recovered found=%" PRIu64 " dropped=%" PRIu64
                 " damaged=%" PRIu64 " deleted_objects=%zu",
                 recovery.n_found, recovery.n_dropped, recovery.n_gaps,
                 recovery.n_deleted);
    }
    return rc;
}
