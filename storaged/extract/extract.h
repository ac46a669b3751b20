/* `gabion extract`: copies files out of nodes' data directories when the
 * cluster no longer exists. Any k blocks of each stripe and one replica of each
 * shard are sufficient. It writes nothing to the data directories, so the disks
 * may be mounted read-only. */
#pragma once

#include <stddef.h>
#include <stdio.h>

#include "common/err.h"

struct extract_options {
    const char *const *dirs; /* borrowed: data directories */
    size_t n_dirs;
    char *const *only; /* borrowed: paths from the root; none: everything */
    size_t n_only;
    const char *snapshot; /* borrowed: DIR@NAME, or NULL for the live files */
    const char *keys; /* borrowed: a file with the keys of encrypted files, or
                         NULL */
    const char *to;   /* borrowed: an empty directory, created if missing */
};

enum extract_result {
    EXTRACT_ALL,
    EXTRACT_INCOMPLETE, /* some data is missing and was reported */
    EXTRACT_FAILED      /* aborted; `msg` has the reason */
};

/* Extract the files. Missing items and a final summary are printed to `report`.
 * Progress is printed to `progress`, which may be NULL. */
enum extract_result extract_run(const struct extract_options *options,
                                FILE *report,
                                FILE *progress,
                                struct errmsg *msg);

/* Run the command; `argv` starts with "--extract". Returns the exit
 * status. */
int extract_main(int argc, char *const *argv);
