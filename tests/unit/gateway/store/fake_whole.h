/* client/api/fs_whole.h over a small filesystem in memory, for one thread.
 * Linking this replaces the functions of the client library. Clients are NULL.
 */
#pragma once

#include <stddef.h>

#include "client/api/fs_whole.h"

struct fake_whole {
    unsigned n_changes; /* attempted so far, apart from locks */
    unsigned n_reads;   /* of files and listings: what would cost an RPC */
    /* Called before the change that would raise `n_changes` to `hook_at`. */
    void (*hook)(void);
    unsigned hook_at;
    bool is_killed;     /* every change fails with -ETIMEDOUT */
    bool refuses_links; /* as between realms */
    bool repeats_data; /* a read may exceed the file, whose bytes then repeat */
};

extern struct fake_whole fake_whole;

/* Remove everything but the root directory, and zero `fake_whole`. */
void fake_whole_reset(void);

/* The number of names whose inodes have this type, such as S_IFREG. */
size_t fake_whole_count(mode_t type);
