#include "storaged/sql/page_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/array.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "storaged/sql/page_watch.h"
#include "storaged/state/bad_sector.h"

static pthread_mutex_t files_lock = PTHREAD_MUTEX_INITIALIZER;
static struct page_file *files; /* guard: files_lock */

/* ------------------------------------------------------------------ tables */

static uint32_t table_get(const struct page_table *table, uint32_t number)
{
    return number < table->capacity ? table->values[number] : 0;
}

static int table_set(struct page_table *table, uint32_t number, uint32_t value)
{
    size_t old_capacity = table->capacity;

    if (number >= old_capacity) {
        if (value == 0) {
            return 0;
        }
        if (ARRAY_RESERVE(&table->values, &table->capacity,
                          (size_t)number + 1) != 0) {
            return -ENOMEM;
        }
        memset(table->values + old_capacity, 0,
               (table->capacity - old_capacity) * sizeof *table->values);
    }
    table->values[number] = value;
    return 0;
}

static void table_clear(struct page_table *table)
{
    free(table->values);
    *table = (struct page_table){ nullptr, 0 };
}

int page_file_remember(struct page_file *file,
                       struct page_table *table,
                       uint32_t number,
                       uint32_t value)
{
    LOCK_GUARD(&file->lock);
    return table_set(table, number, value);
}

/* -------------------------------------------------------------------- seal */

static int save_locked(struct page_file *file)
{
    return file->seal_fd >= 0 ? page_seal_write(file->seal_fd, &file->seal) : 0;
}

/* Save the seal, release `lock`, and sync the seal. */
static int unlock_and_sync(struct page_file *file)
{
    int rc = save_locked(file);

    (void)pthread_mutex_unlock(&file->lock);
    if (rc == 0 && file->seal_fd >= 0 && fdatasync(file->seal_fd) != 0) {
        rc = -EIO;
    }
    return rc;
}

int page_file_damage(struct page_file *file, const char *format, ...)
{
    struct errmsg why;
    va_list arguments;

    va_start(arguments, format);
    /* NOLINTNEXTLINE(clang-analyzer-valist.Uninitialized) */
    (void)vsnprintf(why.text, sizeof why.text, format, arguments);
    va_end(arguments);
    if (file->seal_fd >= 0 && !atomic_exchange(&file->is_damaged, true)) {
        log_error("database is damaged file=%s error=\"%s\"", file->path,
                  why.text);
        (void)pthread_mutex_lock(&file->lock);
        file->seal.is_damaged = true;
        (void)unlock_and_sync(file);
    }
    page_watch_notify(file->path, why.text);
    return -EBADMSG;
}

int page_file_retire_wal(struct page_file *file, uint64_t next_salt)
{
    (void)pthread_mutex_lock(&file->lock);
    file->seal.is_wal_retired = true;
    file->seal.next_salt = next_salt;
    return unlock_and_sync(file);
}

/* SQLite syncs a new log header before it writes the first frame, so the
 * previous log cannot reappear after that. */
int page_file_add_frame(struct page_file *file,
                        uint32_t number,
                        const uint8_t *header)
{
    struct page_seal *seal = &file->seal;

    LOCK_GUARD(&file->lock);
    if (seal->is_wal_retired && seal->next_salt != 0) {
        seal->salt = seal->next_salt;
        seal->next_salt = 0;
        seal->n_frames = file->n_committed = file->last_commit = 0;
        seal->is_wal_retired = false;
        table_clear(&file->frames);
        table_clear(&file->frame_pages);
    }
    if (page_frame_is_commit(header)) {
        file->last_commit = number;
    }
    return table_set(&file->frame_pages, number, page_frame_number(header));
}

void page_file_end_transaction(struct page_file *file, bool is_committed)
{
    LOCK_GUARD(&file->lock);
    if (is_committed) {
        file->n_committed = file->last_commit;
    } else {
        file->last_commit = file->n_committed;
    }
}

struct page_wal page_file_get_wal(struct page_file *file)
{
    struct page_wal wal = { 0 };

    LOCK_GUARD(&file->lock);
    if (!file->seal.is_wal_retired) {
        wal = (struct page_wal){ file->seal.salt, file->n_committed };
    }
    return wal;
}

/* A seal that cannot be written lags, which S1 allows. */
void page_file_seal_wal(struct page_file *file, const struct page_wal *wal)
{
    LOCK_GUARD(&file->lock);
    if (wal->salt == file->seal.salt &&
        wal->n_committed > file->seal.n_frames) {
        file->seal.n_frames = wal->n_committed;
        (void)save_locked(file);
    }
}

int page_file_begin_checkpoint(struct page_file *file)
{
    page_file_seal_wal(file, &file->recovered);
    (void)pthread_mutex_lock(&file->lock);
    return unlock_and_sync(file);
}

void page_file_seal_pages(struct page_file *file)
{
    (void)pthread_mutex_lock(&file->io_lock);
    (void)pthread_mutex_lock(&file->lock);
    if (file->last_page != 0) {
        file->seal.page = file->last_page;
        file->seal.generation = file->generation;
        (void)save_locked(file);
    }
    (void)pthread_mutex_unlock(&file->lock);
    (void)pthread_mutex_unlock(&file->io_lock);
}

int page_file_forget_locked(struct page_file *file, uint32_t n_pages)
{
    if (file->last_page > n_pages) {
        file->last_page = 0;
    }
    (void)pthread_mutex_lock(&file->lock);
    for (size_t i = (size_t)n_pages + 1; i < file->pages.capacity; i++) {
        file->pages.values[i] = 0;
    }
    if (file->seal.page > n_pages) {
        file->seal.page = 0;
    }
    return unlock_and_sync(file);
}

static bool is_same_seal(const struct page_seal *a, const struct page_seal *b)
{
    return a->page == b->page && a->generation == b->generation &&
           a->salt == b->salt && a->n_frames == b->n_frames &&
           a->is_wal_retired == b->is_wal_retired &&
           a->next_salt == b->next_salt && a->is_damaged == b->is_damaged;
}

/* dup3(2) keeps `seal_fd` valid for a thread that is syncing it. */
int page_file_refresh_seal(struct page_file *file)
{
    struct page_seal stored;
    int fd;
    int rc;

    if (file->seal_fd < 0) {
        return 0;
    }
    fd = page_seal_open(file->path, O_RDWR | O_CREAT);
    if (fd < 0) {
        return fd;
    }
    (void)pthread_mutex_lock(&file->lock);
    rc = dup3(fd, file->seal_fd, O_CLOEXEC) < 0 ? -EIO : 0;
    if (rc == 0 && (page_seal_read(fd, &stored) != 0 ||
                    !is_same_seal(&stored, &file->seal))) {
        rc = unlock_and_sync(file);
    } else {
        (void)pthread_mutex_unlock(&file->lock);
    }
    (void)close(fd);
    return rc;
}

/* ---------------------------------------------------------------- checking */

bool page_file_accepts_page(struct page_file *file,
                            uint32_t number,
                            const uint8_t *page)
{
    uint32_t checksum = page_checksum(page);
    uint32_t known;

    if (!page_is_intact(page, number)) {
        return false;
    }
    (void)pthread_mutex_lock(&file->lock);
    known = table_get(&file->pages, number);
    if (known == 0) { /* without memory the page stays unknown */
        (void)table_set(&file->pages, number, checksum);
    }
    (void)pthread_mutex_unlock(&file->lock);
    return known == 0 || known == checksum;
}

bool page_file_knows_page(struct page_file *file, uint32_t number)
{
    uint32_t known;

    (void)pthread_mutex_lock(&file->lock);
    known = table_get(&file->pages, number);
    (void)pthread_mutex_unlock(&file->lock);
    return known != 0;
}

bool page_file_accepts_frame(struct page_file *file,
                             uint32_t number,
                             const uint8_t *page)
{
    uint32_t known;

    (void)pthread_mutex_lock(&file->lock);
    known = table_get(&file->frames, number);
    (void)pthread_mutex_unlock(&file->lock);
    return known == 0 || known == checksum_crc32c(page, PAGE_BYTES);
}

/* Whether the page is in the log and has not been written to the main file by
 * this process. An interrupted checkpoint may have left it missing or torn. */
static bool awaits_checkpoint(struct page_file *file, uint32_t number)
{
    bool awaits = false;

    LOCK_GUARD(&file->lock);
    if (table_get(&file->pages, number) == 0) {
        for (size_t i = 0; i < file->frame_pages.capacity && !awaits; i++) {
            awaits = file->frame_pages.values[i] == number;
        }
    }
    return awaits;
}

const char *page_file_describe_fault(ssize_t n_read)
{
    return n_read == PAGE_BYTES ? "fails its checksum"
           : n_read < 0         ? "cannot be read"
                                : "is missing";
}

int page_file_read_locked(struct page_file *file,
                          uint32_t number,
                          uint8_t ret_page[PAGE_BYTES])
{
    ssize_t n = bad_sector_pread_cached(file->fd, ret_page, PAGE_BYTES,
                                        (uint64_t)page_offset(number));

    if (n == -EIO) {
        return -EIO;
    }
    if (n == PAGE_BYTES && page_file_accepts_page(file, number, ret_page)) {
        return 0;
    }
    memset(ret_page, 0, PAGE_BYTES);
    if (number == PAGE_LOCK_NUMBER || awaits_checkpoint(file, number)) {
        return 0;
    }
    return page_file_damage(file, "page %" PRIu32 " %s", number,
                            page_file_describe_fault(n));
}

/* ----------------------------------------------------------------- opening */

/* page_frame_cb */
static int remember_frame(void *context, uint32_t number, const uint8_t *frame)
{
    struct page_file *file = context;
    uint32_t sum = checksum_crc32c(frame + WAL_FRAME_HEADER_SIZE, PAGE_BYTES);
    int rc = table_set(&file->frames, number, sum);

    /* The sync of a checkpoint can have failed too: see scan_wal(). */
    (void)posix_fadvise(file->fd, page_offset(page_frame_number(frame)),
                        PAGE_BYTES, POSIX_FADV_DONTNEED);

    return rc != 0 ? rc
                   : table_set(&file->frame_pages, number,
                               page_frame_number(frame));
}

/* After a failed sync, the page cache keeps frames that the disk lacks. They
 * are evicted, or SQLite would recover them and append to a log with a gap. */
static int scan_wal(struct page_file *file, struct page_wal *ret_wal)
{
    int fd = open(file->wal_path, O_RDONLY | O_CLOEXEC);
    int rc;

    *ret_wal = (struct page_wal){ 0 };
    if (fd < 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    rc = page_wal_scan(fd, remember_frame, file, ret_wal);
    (void)close(fd);
    return rc == -EBADMSG
               ? page_file_damage(file, "its write-ahead log cannot be read")
               : rc;
}

/* Errors: -EBADMSG, reported by page_file_damage(); -EIO */
static int check_seal(struct page_file *file, const struct page_wal *wal)
{
    const struct page_seal *seal = &file->seal;
    uint8_t page[PAGE_BYTES];
    int rc;

    if (seal->is_damaged) {
        atomic_store(&file->is_damaged, true);
        return page_file_damage(file, "it was found damaged earlier");
    }
    if (!page_seal_allows(seal, wal)) {
        return page_file_damage(file,
                                "its write-ahead log is damaged, missing or an "
                                "older copy: %" PRIu32 " of %" PRIu32 " frames",
                                wal->n_committed, seal->n_frames);
    }
    if (seal->page == 0) {
        return 0;
    }
    rc = page_file_read_locked(file, seal->page, page);
    if (rc == 0 && page_generation(page) != 0 &&
        page_generation(page) < seal->generation) {
        return page_file_damage(file, "it is an older copy of itself");
    }
    return rc;
}

/* Continue the seal from the log that SQLite is about to recover. Its frames
 * may be in the page cache only, so they are not counted yet (S1). */
static void resume_seal(struct page_file *file, const struct page_wal *wal)
{
    struct page_seal *seal = &file->seal;

    if (wal->n_committed > 0) {
        seal->n_frames = wal->salt == seal->salt ? seal->n_frames : 0;
        seal->salt = wal->salt;
        file->n_committed = file->last_commit = seal->n_frames;
        file->recovered = *wal;
    }
    seal->is_wal_retired = wal->n_committed == 0;
    seal->next_salt = 0;
    if (file->generation < seal->generation) {
        file->generation = seal->generation;
    }
}

/* Give a watched database its first seal. On a full disk it goes without. */
static void create_seal(struct page_file *file)
{
    if (file->seal_fd < 0) {
        file->seal_fd = page_seal_open(file->path, O_RDWR | O_CREAT);
    }
    if (file->seal_fd >= 0 && save_locked(file) != 0) {
        (void)close(file->seal_fd);
        file->seal_fd = -1;
    }
}

/* Errors: -ENOENT there is no valid seal; others of page_seal.h */
static int open_seal(struct page_file *file)
{
    file->seal_fd = page_seal_open(file->path, O_RDWR);
    return file->seal_fd < 0 ? file->seal_fd
                             : page_seal_read(file->seal_fd, &file->seal);
}

static int load(struct page_file *file, bool is_writable)
{
    uint8_t first[PAGE_BYTES] = { 0 };
    ssize_t n = bad_sector_pread_cached(file->fd, first, sizeof first, 0);
    int rc = is_writable ? open_seal(file) : -ENOENT;
    bool is_sealed = rc == 0;
    struct page_wal wal;

    if (n == -EIO || (rc != 0 && rc != -ENOENT)) {
        return n == -EIO ? -EIO : rc;
    }
    atomic_store(&file->has_trailers,
                 is_sealed || n < 0 || page_has_trailers(first));
    if (n > 0 && !atomic_load(&file->has_trailers)) {
        return 0;
    }
    rc = scan_wal(file, &wal);
    if (rc == 0 && is_sealed) {
        rc = check_seal(file, &wal);
    }
    if (rc == 0 && is_sealed && n < PAGE_BYTES) {
        rc = page_file_damage(file, "%s",
                              n < 0 ? "page 1 cannot be read"
                                    : "it has been truncated");
    }
    if (rc != 0) {
        return rc == -EBADMSG ? 0 : rc;
    }
    resume_seal(file, &wal);
    if (is_writable && !is_sealed && page_watch_exists(file->path)) {
        create_seal(file);
    }
    return 0;
}

static void file_free(struct page_file *file)
{
    if (file->fd >= 0) {
        (void)close(file->fd);
    }
    if (file->seal_fd >= 0) {
        (void)close(file->seal_fd);
    }
    table_clear(&file->pages);
    table_clear(&file->frames);
    table_clear(&file->frame_pages);
    page_shm_close(&file->shm);
    (void)pthread_mutex_destroy(&file->lock);
    (void)pthread_mutex_destroy(&file->io_lock);
    free(file->wal_path);
    free(file->path);
    free(file);
}

static int file_new(const char *path,
                    bool is_writable,
                    struct page_file **ret_file)
{
    struct page_file *file = calloc(1, sizeof *file);
    int rc;

    if (file == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&file->io_lock, nullptr);
    (void)pthread_mutex_init(&file->lock, nullptr);
    page_shm_init(&file->shm);
    file->seal_fd = -1;
    /* The clock keeps generations growing when a seal has been lost. */
    file->generation = (uint64_t)clock_real_ns();
    file->path = strdup(path);
    if (file->path == nullptr ||
        asprintf(&file->wal_path, "%s-wal", file->path) < 0) {
        file->wal_path = nullptr;
    }
    file->fd = open(path, O_RDONLY | O_CLOEXEC);
    if (file->path == nullptr || file->wal_path == nullptr) {
        rc = -ENOMEM;
    } else {
        rc = file->fd >= 0 ? load(file, is_writable) : -errno;
    }
    if (rc != 0) {
        file_free(file);
        return rc;
    }
    *ret_file = file;
    return 0;
}

/* The link to the open database `path`, or the end of the list. */
static struct page_file **find_locked(const char *path)
{
    struct page_file **link = &files;

    while (*link != nullptr && strcmp((*link)->path, path) != 0) {
        link = &(*link)->next;
    }
    return link;
}

int page_file_open(const char *path,
                   bool is_writable,
                   struct page_file **ret_file)
{
    struct page_file **link;
    int rc = 0;

    LOCK_GUARD(&files_lock);
    link = find_locked(path);
    if (*link == nullptr) {
        rc = file_new(path, is_writable, link);
    }
    if (*link != nullptr) {
        (*link)->n_connections++;
        *ret_file = *link;
    }
    return rc;
}

void page_file_close(struct page_file *file)
{
    (void)pthread_mutex_lock(&files_lock);
    if (--file->n_connections == 0) {
        *find_locked(file->path) = file->next;
        /* Wait for a caller of page_file_find_and_lock(). */
        (void)pthread_mutex_lock(&file->io_lock);
        (void)pthread_mutex_unlock(&file->io_lock);
        file_free(file);
    }
    (void)pthread_mutex_unlock(&files_lock);
}

struct page_file *page_file_find_and_lock(const char *path)
{
    struct page_file *file;

    (void)pthread_mutex_lock(&files_lock);
    file = *find_locked(path);
    if (file != nullptr) {
        (void)pthread_mutex_lock(&file->io_lock);
    }
    (void)pthread_mutex_unlock(&files_lock);
    return file;
}
