/* Free space of the filesystem that holds a directory: how much puts may still
 * use, and whether two nodes share the filesystem. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "common/err.h"

struct set_aside;

struct space {
    int fd;                  /* borrowed: a directory of the filesystem */
    uint64_t reserve;        /* bytes that are kept free of blocks */
    struct set_aside *aside; /* borrowed; may be set after space_init() */
    pthread_mutex_t lock;    /* guards what follows */
    uint64_t budget;         /* bytes that may be used before the next query */
    int64_t refreshed_ms;    /* when the filesystem was last queried */
};

struct space_usage {
    uint64_t total;     /* bytes of the filesystem */
    uint64_t available; /* bytes that puts may still take */
    uint64_t headroom;  /* bytes still available to writes that free space */
    uint64_t reserved;  /* bytes that puts for preallocated ranges may take */
    bool is_overdrawn;  /* less is free than has been set aside */
};

/* `fd` must stay open. Call space_close() even after a failure.
 * Errors: -EIO and others of fstatvfs(3). */
MUST_CHECK int space_init(struct space *space, int fd, uint64_t reserve);
void space_close(struct space *space);

/* Request space for `size` bytes. The accounting is approximate: the filesystem
 * is queried several times a second.
 *
 * `makes_room` means that the write allows more data to be deleted, so it may
 * use a quarter of the reserve. Otherwise deleting parts of objects could not
 * free a full disk. The second quarter is for metadata only.
 * Errors: -ENOSPC; -EIO and others of fstatvfs(3). */
MUST_CHECK int space_take(struct space *space, uint64_t size, bool makes_room);

/* The bytes that space_take() would allow now; 0 after an error. */
uint64_t space_available(struct space *space);

/* Errors: -EIO and others of fstatvfs(3). */
MUST_CHECK int space_measure(struct space *space,
                             struct space_usage *ret_figures);

/* A number that is equal for all directories of one filesystem of one machine,
 * and different otherwise. Never 0.
 * Errors: -EIO and others of fstat(2). */
MUST_CHECK int space_identity(int fd, uint64_t *ret_identity);
