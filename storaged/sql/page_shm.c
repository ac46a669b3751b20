#include "storaged/sql/page_shm.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>

#include <sqlite3.h>

#include "common/array.h"
#include "common/thread/lock_guard.h"

/* The locks of the index (https://sqlite.org/walformat.html). A restart of the
 * log takes all read locks from the second one on, by one call. */
constexpr int LOCK_CHECKPOINT = 1;
constexpr int LOCK_SECOND_READ = 4;

/* The bytes of the main file that each open connection has locked. */
constexpr int SHARED_FIRST = (1 << 30) + 2;
constexpr int SHARED_SIZE = 510;

static_assert(PAGE_SHM_LOCKS == SQLITE_SHM_NLOCK, "as many as SQLite uses");

void page_shm_init(struct page_shm *shm)
{
    *shm = (struct page_shm){ .regions = nullptr };
    (void)pthread_mutex_init(&shm->lock, nullptr);
}

void page_shm_close(struct page_shm *shm)
{
    assert(shm->n_users == 0);
    (void)pthread_mutex_destroy(&shm->lock);
}

static int add_region_locked(struct page_shm *shm, size_t size)
{
    void *region = calloc(1, size);

    if (region == nullptr || ARRAY_GROW(&shm->regions, shm->n_regions) != 0) {
        free(region);
        return SQLITE_NOMEM;
    }
    shm->regions[shm->n_regions++] = region;
    return SQLITE_OK;
}

int page_shm_map(struct page_shm *shm,
                 struct page_shm_user *user,
                 size_t region,
                 size_t size,
                 void volatile **ret_memory)
{
    int code = SQLITE_OK;

    LOCK_GUARD(&shm->lock);
    shm->n_users += !user->is_attached;
    user->is_attached = true;
    while (code == SQLITE_OK && shm->n_regions <= region) {
        code = add_region_locked(shm, size);
    }
    *ret_memory = code == SQLITE_OK ? shm->regions[region] : nullptr;
    return code;
}

static void release_locked(struct page_shm *shm,
                           struct page_shm_user *user,
                           unsigned mask)
{
    for (int i = 0; i < PAGE_SHM_LOCKS; i++) {
        if ((user->held & mask & 1u << i) != 0) {
            shm->holders[i] = shm->holders[i] < 0 ? 0 : shm->holders[i] - 1;
        }
    }
    user->held &= ~mask;
}

/* SQLite never changes a lock between shared and exclusive. */
static int acquire_locked(struct page_shm *shm,
                          struct page_shm_user *user,
                          unsigned mask,
                          bool is_exclusive)
{
    unsigned wanted = mask & ~user->held;

    for (int i = 0; i < PAGE_SHM_LOCKS; i++) {
        if ((wanted & 1u << i) != 0 &&
            (is_exclusive ? shm->holders[i] != 0 : shm->holders[i] < 0)) {
            return SQLITE_BUSY;
        }
    }
    for (int i = 0; i < PAGE_SHM_LOCKS; i++) {
        if ((wanted & 1u << i) != 0) {
            shm->holders[i] = is_exclusive ? -1 : shm->holders[i] + 1;
        }
    }
    user->held |= wanted;
    return SQLITE_OK;
}

static bool is_open_elsewhere(int fd)
{
    struct flock lock = { .l_type = F_WRLCK,
                          .l_whence = SEEK_SET,
                          .l_start = SHARED_FIRST,
                          .l_len = SHARED_SIZE };

    return fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

bool page_shm_precedes_overwrite(int first, int n, int flags)
{
    return flags == (SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE) &&
           ((first == LOCK_CHECKPOINT && n == 1) ||
            (first == LOCK_SECOND_READ && n > 1));
}

int page_shm_lock(struct page_shm *shm,
                  struct page_shm_user *user,
                  int fd,
                  int first,
                  int n,
                  int flags)
{
    unsigned mask = ((1u << n) - 1) << first;
    int code = SQLITE_OK;

    if (page_shm_precedes_overwrite(first, n, flags) && is_open_elsewhere(fd)) {
        return SQLITE_BUSY;
    }
    LOCK_GUARD(&shm->lock);
    if ((flags & SQLITE_SHM_UNLOCK) != 0) {
        release_locked(shm, user, mask);
    } else {
        code = acquire_locked(shm, user, mask,
                              (flags & SQLITE_SHM_EXCLUSIVE) != 0);
    }
    return code;
}

void page_shm_unmap(struct page_shm *shm, struct page_shm_user *user)
{
    LOCK_GUARD(&shm->lock);
    release_locked(shm, user, ~0u);
    shm->n_users -= user->is_attached;
    user->is_attached = false;
    if (shm->n_users == 0) {
        for (size_t i = 0; i < shm->n_regions; i++) {
            free(shm->regions[i]);
        }
        free(shm->regions);
        shm->regions = nullptr;
        shm->n_regions = 0;
    }
}
