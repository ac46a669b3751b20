/* The mount points on a filesystem, in every mount namespace that has a process
 * which /proc shows. Not thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "client/ledger/handover_marks.h"

/* It is zero at first. */
struct echo_mounts {
    /* Owned: hashes of the last parts of their paths. */
    uint64_t *names REBUILT;
    size_t n_names REBUILT;
};

/* List those on `device` again. This sends no request to any filesystem.
 * Without memory, the list is incomplete. */
void echo_mounts_update(struct echo_mounts *mounts, dev_t device);

/* Whether one of them has this name, in whichever directory. */
bool echo_mounts_has_name(const struct echo_mounts *mounts, const char *name);

void echo_mounts_close(struct echo_mounts *mounts);
