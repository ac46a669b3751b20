/* Finds out whether programs use the kernel's entry of an inode. Not
 * thread-safe. */
#pragma once

#include "fusefs/echo/echo_mounts.h"
#include "fusefs/ops/echo_reply.h"

struct echo_use {
    struct ops_context *ops REBUILT; /* borrowed */
    dev_t device REBUILT;            /* of the mount */
    uint64_t *working REBUILT;       /* owned: the working directories on it */
    size_t n_working REBUILT;
    int64_t valid_until_ns REBUILT; /* of that list; clock_mono_ns() */
    struct echo_mounts mounts REBUILT;
    int64_t mounts_until_ns REBUILT; /* clock_mono_ns() */
};

enum echo_usage {
    ECHO_EVICTED, /* the kernel does not have the inode */
    ECHO_CACHED,  /* it does, perhaps for a watcher */
    ECHO_IN_USE,  /* a program could notice a change of its entry */
};

/* This first has the kernel drop the inode, if nothing refers to it. */
enum echo_usage echo_use_check(struct echo_use *use, uint64_t ino);

/* Whether echo_use_check() would return ECHO_EVICTED. This reads no /proc. */
bool echo_use_evict(struct echo_use *use, uint64_t ino);

/* Whether an open file or a working directory is in or below the directory. */
bool echo_use_is_inhabited(struct echo_use *use, uint64_t directory);

void echo_use_close(struct echo_use *use);
