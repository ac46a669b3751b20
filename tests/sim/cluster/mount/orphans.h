/* Checks that no mount lets a shard free a file that its programs have open
 * (mount.md, "Unlinked files in use"). The shard would do so only some seconds
 * later, and a program would notice only if it still used the file then. The
 * check therefore reads the heartbeats.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct mount;

struct orphan_report {
    uint64_t session;
    unsigned shard;
    uint64_t seen;        /* the highest number of an orphan that it covers */
    const uint64_t *held; /* borrowed: the inodes that the shard must keep */
    size_t n_held;
};

/* The current process has sent this heartbeat. */
void orphans_check_report(const struct orphan_report *report);

/* The reply to that heartbeat has announced an orphan. */
void orphans_note(const struct orphan_report *report,
                  uint64_t number,
                  uint64_t ino);

/* A program has got the descriptor of a file that it may have created. */
void orphans_check_open(const struct mount *mount);

/* Another process has taken over, to which the shards announce all again. */
void orphans_forget(const struct mount *mount);
