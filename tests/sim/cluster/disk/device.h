/* The drive below a filesystem: how long its requests take, and which fail. */
#pragma once

#include "tests/sim/cluster/disk/disk.h"

enum request {
    REQUEST_READ,
    REQUEST_WRITE,
    N_REQUESTS,
};

struct disk {
    struct machine *machine; /* borrowed; NULL for memfd_create(2) */
    struct volume *volume;   /* owned */
    struct damage *damages;  /* owned */
    struct disk *next;       /* owned: of the same machine */
    dev_t device;
    uint64_t capacity;
    uint64_t version;
    struct rng rng;

    bool is_xfs; /* or else ext4 */
    bool is_rotational;
    bool has_direct_io;
    size_t atomic_size; /* a power cut tears no write of this size */
    size_t folio_pages; /* the page cache reads so many pages together */
    int64_t latency_ns;

    unsigned harmed_kinds; /* of files: not counting power cuts */
    unsigned n_faults[N_DISK_FAULTS];
    uint64_t taken;          /* DISK_FULL: bytes of the other program */
    int64_t delay_ns;        /* DISK_SLOW */
    struct wait_queue hung;  /* DISK_HUNG */
    uint64_t failure_one_in; /* DISK_FLAKY */

    uint64_t n_failed_syncs;
    int64_t refused_ns; /* when a write last lacked space, or 0 */

    int64_t idle_ns; /* when all requests so far are complete */
    int64_t busy_ns;
    uint64_t n_requests[N_REQUESTS];
    uint64_t n_bytes[N_REQUESTS];
};

struct disk *device_new(struct machine *machine,
                        uint64_t capacity,
                        bool is_rotational);

/* Whether its disk is dead, or has been replaced. */
bool device_is_dead(const struct volume *volume);

/* The result of a request that completes now: 0 or -EIO. */
int device_result(const struct volume *volume, enum request request);

/* Wait for a request, and return its result. */
int device_request(const struct volume *volume,
                   enum request request,
                   uint64_t size);

void device_wait_while_hung(const struct volume *volume);

/* The content of its file "stat" in /sys, which the caller frees. */
char *device_statistics(const void *context);
