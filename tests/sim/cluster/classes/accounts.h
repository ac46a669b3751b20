/* Compares the accounts of `gabion df` with the disks and the files, and
 * decides by them whether ENOSPC is right. */
#pragma once

#include <stdint.h>

/* The nodes form one or two *groups*, each as wide as its code. With two, the
 * first is the hot tier. */
struct layout {
    unsigned n_groups;
    unsigned k;
    unsigned min_write;
    uint64_t reserve; /* of each node */
};

/* What a refused call needs. */
enum need {
    NEED_BLOCKS,
    NEED_GRANT,   /* it is fallocate */
    NEED_GRANTED, /* it writes a preallocated range for the first time */
};

void accounts_init(struct layout layout);

/* Call before each preallocation. */
void accounts_note_grant(void);

/* A change of `size` bytes that began at `begin_ns` has just got ENOSPC. End
 * the run unless the accounts explain that. */
void accounts_check_refusal(enum need need, uint64_t size, int64_t begin_ns);

/* The lines must add up to what the disks hold, and agree with pieces.h. No
 * file may be unknown. */
void accounts_check_sums(void);

/* An idle cluster must free its dead bytes. */
void accounts_await_clean(void);

/* Call once the snapshot, the trash and the backup's hold are gone. */
void accounts_await_release(void);

/* Only metadata may remain once all files, snapshots and holds are gone. */
void accounts_await_empty(void);

/* Copies that faults have interrupted, and objects that mounts have given up,
 * must not stay until `orphan_after`. This then shortens that setting, for what
 * remains. */
void accounts_check_orphans(void);
