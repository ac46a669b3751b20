#include "client/ledger/spool.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"

#include "client/ledger/journal_dir.h"

/* Stripes leave this much of the bound to the segments. */
constexpr size_t LOG_RESERVE = SPOOL_SIZE_MAX / 8;

/* Linux writes a file back once it has been dirty for 30 s, by default. */
constexpr int AGE_MAX_MS = 20000;

constexpr int RETRY_MS = 1000;

constexpr unsigned NAME_SIZE = 32;

TAILQ_HEAD(spool_list, spool_file);

struct spool {
    int dir REBUILT; /* borrowed */
    _Atomic size_t busy_size REBUILT;
    pthread_mutex_t lock;              /* guards all below */
    struct hash_table files REBUILT;   /* owned, by address */
    struct spool_list waiting REBUILT; /* released, with unsettled changes */
    struct spool_list free REBUILT;    /* the latest first */
    size_t size REBUILT;               /* of all files */
    uint64_t last_number REBUILT;
    uint64_t settled REBUILT; /* on the disk */
    int error HINT;           /* of the last creation */
    int64_t retry_ms HINT;
};

static const char *const prefixes[] = { [SPOOL_LOG] = JOURNAL_LOG_PREFIX,
                                        [SPOOL_DATA] = JOURNAL_DATA_PREFIX };

static void name_file(const struct spool_file *file, char ret_name[NAME_SIZE])
{
    (void)snprintf(ret_name, NAME_SIZE, "%s%" PRIu64, prefixes[file->kind],
                   file->number);
}

/* -------------------------------------------------------------------- files */

static void unmap(struct spool_file *file)
{
    if (file->bytes != nullptr) {
        (void)munmap(file->bytes, file->size);
    }
    free(file);
}

/* The name goes first, so that the pages are dropped and not written. */
static void destroy(struct spool_file *file)
{
    char name[NAME_SIZE];

    name_file(file, name);
    (void)unlinkat(file->spool->dir, name, 0);
    unmap(file);
}

/* A new file has all its space, so that no store to it finds the disk full. */
static int map(struct spool_file *file, bool is_new)
{
    char name[NAME_SIZE];
    struct stat status = { .st_size = (off_t)file->size };
    void *bytes = MAP_FAILED;
    int fd;
    int rc;

    name_file(file, name);
    fd = openat(file->spool->dir, name,
                O_RDWR | O_NOFOLLOW | O_CLOEXEC |
                    (is_new ? O_CREAT | O_EXCL : 0),
                0600);
    if (fd < 0) {
        return -errno;
    }
    rc = is_new                    ? -posix_fallocate(fd, 0, status.st_size)
         : fstat(fd, &status) == 0 ? 0
                                   : -errno;
    file->size = (size_t)status.st_size;
    if (rc == 0 && file->size > 0) {
        bytes = mmap(nullptr, file->size, PROT_READ | PROT_WRITE, MAP_SHARED,
                     fd, 0);
        rc = bytes != MAP_FAILED ? 0 : -errno;
    }
    if (bytes != MAP_FAILED) {
        file->bytes = bytes;
        (void)madvise(bytes, file->size, MADV_DONTDUMP);
    }
    if (bytes != MAP_FAILED && is_new && file->kind == SPOOL_DATA) {
        /* Large folios halve the cost of new pages. */
        (void)madvise(bytes, file->size, MADV_HUGEPAGE);
    }
    (void)close(fd);
    return rc;
}

static struct spool_file *new_file(struct spool *spool,
                                   enum spool_kind kind,
                                   uint64_t number)
{
    struct spool_file *file = calloc(1, sizeof *file);

    if (file != nullptr) {
        file->spool = spool;
        file->kind = kind;
        file->number = number;
    }
    return file;
}

static uint64_t hash_of(uintptr_t address)
{
    return hash_u64(address / SPOOL_SHARED_SIZE);
}

static void list_locked(struct spool *spool, struct spool_file *file)
{
    hash_table_insert(&spool->files, &file->by_address,
                      hash_of((uintptr_t)file->bytes));
}

/* Move a free file to the caller's list, for destroy_all(). */
static void unlist_locked(struct spool *spool,
                          struct spool_file *file,
                          struct spool_list *doomed)
{
    assert(file->refs == 0 && file->last_change < spool->settled); /* J2 */
    TAILQ_REMOVE(&spool->free, file, link);
    TAILQ_INSERT_TAIL(doomed, file, link);
    hash_table_remove(&spool->files, &file->by_address);
    spool->size -= file->size;
}

static void destroy_all(struct spool_list *doomed)
{
    struct spool_file *next;

    for (struct spool_file *file = TAILQ_FIRST(doomed); file != nullptr;
         file = next) {
        next = TAILQ_NEXT(file, link);
        destroy(file);
    }
}

/* ------------------------------------------------------------------- taking */

bool spool_is_old(const struct spool_file *file)
{
    return clock_mono_ms() - file->created_ms >= AGE_MAX_MS;
}

static struct spool_file *reuse_locked(struct spool *spool,
                                       enum spool_kind kind,
                                       size_t size)
{
    struct spool_file *file;

    TAILQ_FOREACH (file, &spool->free, link) {
        if (file->kind == kind && file->size == size && !spool_is_old(file)) {
            assert(file->last_change < spool->settled); /* J2 */
            TAILQ_REMOVE(&spool->free, file, link);
            file->refs = 1;
            spool->busy_size += size;
            return file;
        }
    }
    return nullptr;
}

/* Count a file that is about to be created. Free ones make room for it. */
static int reserve_locked(struct spool *spool,
                          enum spool_kind kind,
                          size_t size,
                          struct spool_list *doomed)
{
    size_t limit = SPOOL_SIZE_MAX - (kind == SPOOL_DATA ? LOG_RESERVE : 0);

    if (spool->error != 0 && clock_mono_ms() < spool->retry_ms) {
        return spool->error;
    }
    while (spool->size + size > limit && !TAILQ_EMPTY(&spool->free)) {
        unlist_locked(spool, TAILQ_LAST(&spool->free, spool_list), doomed);
    }
    if (spool->size + size > limit) {
        return -EDQUOT;
    }
    spool->size += size;
    return 0;
}

static int create(struct spool *spool,
                  struct spool_file *file,
                  size_t size,
                  struct spool_file **ret_file)
{
    int rc = -ENOMEM;

    if (file != nullptr) {
        file->size = size;
        file->refs = 1;
        file->created_ms = clock_mono_ms();
        rc = map(file, true);
        if (rc != 0) {
            destroy(file);
        }
    }
    LOCK_GUARD(&spool->lock);
    spool->error = rc == -EDQUOT ? -ENOSPC : rc;
    if (rc != 0) {
        spool->size -= size;
        spool->retry_ms = clock_mono_ms() + RETRY_MS;
        return spool->error;
    }
    list_locked(spool, file);
    spool->busy_size += size;
    *ret_file = file;
    return 0;
}

int spool_take(struct spool *spool,
               enum spool_kind kind,
               size_t size,
               struct spool_file **ret_file)
{
    struct spool_list doomed = TAILQ_HEAD_INITIALIZER(doomed);
    uint64_t number;
    int rc;

    assert(size > 0);
    (void)pthread_mutex_lock(&spool->lock);
    *ret_file = reuse_locked(spool, kind, size);
    rc = *ret_file == nullptr ? reserve_locked(spool, kind, size, &doomed) : 0;
    number = ++spool->last_number;
    (void)pthread_mutex_unlock(&spool->lock);
    destroy_all(&doomed);
    return rc != 0 || *ret_file != nullptr
               ? rc
               : create(spool, new_file(spool, kind, number), size, ret_file);
}

struct spool_file *spool_find(struct spool *spool, const uint8_t *bytes)
{
    uintptr_t address = (uintptr_t)bytes;

    LOCK_GUARD(&spool->lock);
    for (size_t i = 0; i < 2; i++) {
        HASH_TABLE_FOR_EACH_MATCH (link, &spool->files,
                                   hash_of(address - i * SPOOL_SHARED_SIZE)) {
            struct spool_file *file =
                HASH_ENTRY(link, struct spool_file, by_address);

            if (address - (uintptr_t)file->bytes < file->size) {
                return file;
            }
        }
    }
    return nullptr;
}

struct spool_file *spool_next(struct spool *spool,
                              const struct spool_file *file)
{
    return HASH_ENTRY(file != nullptr
                          ? hash_table_next(&spool->files, &file->by_address)
                          : hash_table_first(&spool->files),
                      struct spool_file, by_address);
}

/* ---------------------------------------------------------------- releasing */

/* Only a file that spool_new() has found can be held without a reference. */
void spool_hold(struct spool_file *file, uint64_t change)
{
    struct spool *spool = file->spool;

    LOCK_GUARD(&spool->lock);
    if (file->refs++ == 0) {
        assert(file->last_change >= spool->settled);
        TAILQ_REMOVE(&spool->waiting, file, link);
    }
    file->last_change = MAX(file->last_change, change);
}

static void shelve_locked(struct spool *spool, struct spool_file *file)
{
    if (file->last_change >= spool->settled) {
        TAILQ_INSERT_TAIL(&spool->waiting, file, link);
        return;
    }
    file->released_ms = clock_mono_ms();
    TAILQ_INSERT_HEAD(&spool->free, file, link);
    spool->busy_size -= file->size;
}

void spool_release(struct spool_file *file)
{
    if (file != nullptr) {
        LOCK_GUARD(&file->spool->lock);
        assert(file->refs > 0);
        if (--file->refs == 0) {
            shelve_locked(file->spool, file);
        }
    }
}

bool spool_awaits(struct spool *spool, uint64_t settled)
{
    const struct spool_file *file;

    LOCK_GUARD(&spool->lock);
    TAILQ_FOREACH (file, &spool->waiting, link) {
        if (file->last_change < settled) {
            return true;
        }
    }
    return false;
}

void spool_set_settled(struct spool *spool, uint64_t settled)
{
    struct spool_file *next;

    LOCK_GUARD(&spool->lock);
    assert(settled >= spool->settled);
    spool->settled = settled;
    for (struct spool_file *file = TAILQ_FIRST(&spool->waiting);
         file != nullptr; file = next) {
        next = TAILQ_NEXT(file, link);
        if (file->last_change < settled) {
            TAILQ_REMOVE(&spool->waiting, file, link);
            shelve_locked(spool, file);
        }
    }
}

bool spool_trim(struct spool *spool, int64_t unused_ms)
{
    struct spool_list doomed = TAILQ_HEAD_INITIALIZER(doomed);
    int64_t now_ms = clock_mono_ms();
    struct spool_file *next;
    bool has_files;

    (void)pthread_mutex_lock(&spool->lock);
    for (struct spool_file *file = TAILQ_FIRST(&spool->free); file != nullptr;
         file = next) {
        next = TAILQ_NEXT(file, link);
        if (spool_is_old(file) || now_ms - file->released_ms >= unused_ms) {
            unlist_locked(spool, file, &doomed);
        }
    }
    has_files = spool->size > 0;
    (void)pthread_mutex_unlock(&spool->lock);
    destroy_all(&doomed);
    return has_files;
}

size_t spool_size(struct spool *spool)
{
    LOCK_GUARD(&spool->lock);
    return spool->size;
}

size_t spool_busy_size(const struct spool *spool)
{
    return spool->busy_size;
}

/* --------------------------------------------------------------------- life */

/* An empty file was being created. */
static int adopt(struct spool *spool, const char *name, uint64_t last_change)
{
    enum spool_kind kind =
        name[0] == *prefixes[SPOOL_LOG] ? SPOOL_LOG : SPOOL_DATA;
    size_t length = strlen(prefixes[kind]);
    struct spool_file *file;
    int rc;

    if (strncmp(name, prefixes[kind], length) != 0) {
        return 0;
    }
    file = new_file(spool, kind, strtoull(name + length, nullptr, 10));
    if (file == nullptr) {
        return -ENOMEM;
    }
    spool->last_number = MAX(spool->last_number, file->number);
    rc = map(file, false);
    if (rc != 0 || file->size == 0) {
        (rc != 0 ? unmap : destroy)(file);
        return rc == -ENOENT ? 0 : rc;
    }
    file->last_change = last_change;
    file->created_ms = clock_mono_ms() - AGE_MAX_MS;
    spool->size += file->size;
    spool->busy_size += file->size;
    list_locked(spool, file);
    shelve_locked(spool, file);
    return 0;
}

int spool_new(int dir, uint64_t last_change, struct spool **ret_spool)
{
    struct spool *spool = calloc(1, sizeof *spool);
    struct dirent **entries = nullptr;
    int n;
    int rc;

    if (spool == nullptr) {
        return -ENOMEM;
    }
    spool->dir = dir;
    (void)pthread_mutex_init(&spool->lock, nullptr);
    TAILQ_INIT(&spool->waiting);
    TAILQ_INIT(&spool->free);
    n = scandirat(dir, ".", &entries, nullptr, nullptr);
    rc = n >= 0 ? 0 : -errno;
    for (int i = 0; i < n; i++) {
        rc = rc != 0 ? rc : adopt(spool, entries[i]->d_name, last_change);
        free(entries[i]);
    }
    free(entries);
    if (rc != 0) {
        spool_free(spool);
        return rc;
    }
    *ret_spool = spool;
    return 0;
}

void spool_free(struct spool *spool)
{
    if (spool == nullptr) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &spool->files) {
        unmap(HASH_ENTRY(link, struct spool_file, by_address));
    }
    hash_table_close(&spool->files);
    (void)pthread_mutex_destroy(&spool->lock);
    free(spool);
}
