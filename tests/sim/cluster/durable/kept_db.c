/* The checks query these databases thousands of times in a run, so nothing is
 * copied. Each frame of a log is verified once, and SQLite reads single pages
 * through a VFS that shows it a database without a log. */
#include "tests/sim/cluster/durable/kept_db.h"

#include <assert.h>
#include <stdlib.h>

#include "tests/sim/cluster/audit/database.h"
#include "tests/sim/cluster/durable/rules.h"
#include "tests/sim/cluster/run/report.h"

static const char *const suffixes[] = { "", "-wal", "-seal", "-redo" };

/* ------------------------------------------------------------------ the log */

static uint64_t frames_end(uint32_t n_frames)
{
    return LOG_HEADER + (uint64_t)n_frames * FRAME;
}

static void read_new_frames(struct kept_db *db)
{
    static uint8_t frame[FRAME];
    uint32_t sums[2] = { db->sums[0], db->sums[1] };

    for (uint32_t n = db->n_frames;; n++) {
        kept_read(db->log, frame, FRAME_HEADER, frames_end(n));
        if (big32(frame) == 0 || little64(frame + 8) != db->salt) {
            return;
        }
        kept_read(db->log, frame, FRAME, frames_end(n));
        if (!wal_add_frame(sums, frame)) {
            return;
        }
        if (n == db->capacity) {
            db->capacity = 2 * db->capacity + 1;
            db->numbers = reallocarray(db->numbers, db->capacity, sizeof n);
            assert(db->numbers != nullptr);
        }
        db->numbers[n] = big32(frame);
        if (big32(frame + 4) != 0) {
            db->n_pages = big32(frame + 4);
            db->n_frames = n + 1;
            db->n_changes++;
            memcpy(db->sums, sums, sizeof sums);
        }
    }
}

struct kept_db *kept_db_of(struct vnode *file)
{
    struct vnode *log = file_beside(file, 0, "-wal");
    uint8_t header[LOG_HEADER] = { 0 };
    struct kept_db *db;

    if (file->database == nullptr) {
        file->database = sim_alloc(sizeof *db);
        file->database->file = file;
    }
    db = file->database;
    if (log != nullptr &&
        kept_has_version(log->parent,
                         vnode_entry(log->parent, log->name)->version)) {
        kept_read(log, header, sizeof header, 0);
    } else {
        log = nullptr;
    }
    if (log != db->log || little64(header + LOG_SALT_AT) != db->salt ||
        db->is_rewritten || db->n_frames == 0) {
        db->log = log;
        db->salt = little64(header + LOG_SALT_AT);
        db->n_frames = db->sums[0] = db->sums[1] = 0;
        db->n_pages = (uint32_t)(file->stored_size / PAGE);
        db->n_changes++;
        db->is_rewritten &= log != nullptr && log->dirty_end > 0;
        wal_add_to_sums(db->sums, header, LOG_HEADER - sizeof db->sums);
    }
    if (log != nullptr) {
        read_new_frames(db);
    }
    return db;
}

/* An append may repeat the last page of the file. A write to the header changes
 * the salt. */
void kept_db_note_write(const struct vnode *file, uint64_t offset)
{
    struct kept_db *db = file->database;

    if (db != nullptr && offset > 0 &&
        offset + PAGE < frames_end(db->n_frames)) {
        db->is_rewritten = true;
    }
}

uint32_t kept_db_find(const struct kept_db *db,
                      uint32_t number,
                      uint32_t last,
                      uint8_t ret_page[PAGE])
{
    assert(last <= db->n_frames);
    while (last > 0 && db->numbers[last - 1] != number) {
        last--;
    }
    if (last > 0) {
        kept_read(db->log, ret_page, PAGE, frames_end(last) - PAGE);
    }
    return last;
}

bool kept_db_was_damaged(const struct vnode *file)
{
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        const struct vnode *part = file_beside(file, 0, suffixes[i]);

        if (part != nullptr && part->was_damaged) {
            return true;
        }
    }
    return false;
}

bool kept_db_has_failed(const struct vnode *file)
{
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        const struct vnode *part = file_beside(file, 0, suffixes[i]);

        if (part != nullptr && part->n_errors > 0) {
            return true;
        }
    }
    return false;
}

/* ------------------------------------------------------------------ the VFS */

/* One database is open at a time. */
static const struct kept_db *opened;

static int close_file(sqlite3_file *)
{
    opened = nullptr;
    return SQLITE_OK;
}

static int read_file(sqlite3_file *, void *to, int size, sqlite3_int64 at)
{
    static uint8_t page[PAGE];
    uint32_t number = (uint32_t)(at / PAGE) + 1;

    if (at % PAGE + size > PAGE) {
        return SQLITE_CORRUPT;
    }
    if (kept_db_find(opened, number, opened->n_frames, page) == 0) {
        kept_read(opened->file, page, PAGE, at - at % PAGE);
    }
    if (number == 1) {
        page[18] = page[19] = 1; /* it has no log */
    }
    memcpy(to, page + at % PAGE, size);
    return SQLITE_OK;
}

static int get_size(sqlite3_file *, sqlite3_int64 *ret_size)
{
    *ret_size = (sqlite3_int64)opened->n_pages * (sqlite3_int64)PAGE;
    return SQLITE_OK;
}

static int control(sqlite3_file *, int, void *)
{
    return SQLITE_NOTFOUND;
}

/* SQLite neither locks such a file nor looks for its journal. */
static int describe(sqlite3_file *)
{
    return SQLITE_IOCAP_IMMUTABLE;
}

static int open_file(sqlite3_vfs *,
                     const char *,
                     sqlite3_file *file,
                     int flags,
                     int *ret_flags)
{
    static const sqlite3_io_methods methods = {
        .iVersion = 1,
        .xClose = close_file,
        .xRead = read_file,
        .xFileSize = get_size,
        .xFileControl = control,
        .xDeviceCharacteristics = describe,
    };

    assert((flags & SQLITE_OPEN_MAIN_DB) != 0);
    file->pMethods = &methods;
    *ret_flags = flags;
    return SQLITE_OK;
}

static int copy_path(sqlite3_vfs *, const char *path, int size, char *ret_path)
{
    (void)sqlite3_snprintf(size, ret_path, "%s", path);
    return SQLITE_OK;
}

sqlite3 *kept_db_open(const struct kept_db *db)
{
    static sqlite3_vfs vfs = { .iVersion = 1,
                               .szOsFile = sizeof(sqlite3_file),
                               .mxPathname = NAME_MAX,
                               .zName = "kept",
                               .xOpen = open_file,
                               .xFullPathname = copy_path };
    sqlite3 *handle = nullptr;

    assert(opened == nullptr);
    opened = db;
    if (sqlite3_vfs_register(&vfs, 0) != SQLITE_OK ||
        sqlite3_open_v2("kept", &handle,
                        SQLITE_OPEN_READONLY | SQLITE_OPEN_NOMUTEX,
                        vfs.zName) != SQLITE_OK) {
        sim_fail("audit failed", "%s", sqlite3_errmsg(handle));
    }
    return handle;
}

int64_t kept_db_number(const struct kept_db *db, const char *query)
{
    sqlite3 *handle = kept_db_open(db);
    int64_t number = database_number(handle, query);

    (void)sqlite3_close(handle);
    return number;
}
