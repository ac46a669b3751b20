/* The index of a write-ahead log and its locks, in this process's memory.
 *
 * SQLite keeps the index in a mapped file, `NAME-shm`, and does not verify it.
 * Damage to that file would select wrong frames, and a truncation would raise
 * SIGBUS. Only one process writes a database, so no file is needed.
 *
 * Another process can still read the database. It builds its own index when it
 * opens the database and sees the state of that moment. While it has the
 * database open, checkpoints and restarts of the log are refused as busy.
 *
 * The functions implement the xShm methods of sqlite3_io_methods and return
 * SQLite result codes. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stddef.h>

constexpr int PAGE_SHM_LOCKS = 8;

/* The index and locks of one database. */
struct page_shm {
    pthread_mutex_t lock; /* guards what follows */
    void **regions;       /* owned, as is each region */
    size_t n_regions;
    unsigned n_users;
    int holders[PAGE_SHM_LOCKS]; /* shared holders; -1: exclusive */
};

/* The state of one connection. Initialise it with zeros. */
struct page_shm_user {
    bool is_attached;
    unsigned held; /* a bit for each lock */
};

void page_shm_init(struct page_shm *shm);

/* Precondition: no user is attached. */
void page_shm_close(struct page_shm *shm);

int page_shm_map(struct page_shm *shm,
                 struct page_shm_user *user,
                 size_t region,
                 size_t size,
                 void volatile **ret_memory);

/* Whether SQLite takes this lock to checkpoint, or to restart the log. */
bool page_shm_precedes_overwrite(int first, int n, int flags);

/* `fd` is the main file, on which other processes hold their locks. */
int page_shm_lock(struct page_shm *shm,
                  struct page_shm_user *user,
                  int fd,
                  int first,
                  int n,
                  int flags);

/* Detach a user. Detaching the last user discards the index. */
void page_shm_unmap(struct page_shm *shm, struct page_shm_user *user);
