/* The names that have changed lately in one replica, from which mounts update
 * their caches (docs/design/names.md).
 *
 * A *version* is a position in the log. Each log starts at a random position,
 * so it rejects the versions of other replicas and of earlier processes. A log
 * takes no memory for names until its version is first read, which happens only
 * on a leader. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"

/* The number of changes that are kept. */
constexpr unsigned NAME_LOG_RECORDS = 8192;

struct name_log {
    pthread_mutex_t lock;   /* guards all below */
    struct name_ring *ring; /* owned; NULL: changes are only counted */
    uint64_t first;         /* no earlier version is accepted */
    uint64_t committed;     /* readers see all changes before this one */
    uint64_t next;          /* position of the next change */
};

void name_log_init(struct name_log *log);
void name_log_close(struct name_log *log);

/* Record a change of the name, before it is committed. A change that is rolled
 * back does no harm. */
void name_log_add(struct name_log *log,
                  uint64_t parent,
                  const ProtobufCBinaryData *name);

/* Record that any name may have changed. */
void name_log_add_all(struct name_log *log);

/* Record that readers see all changes so far. */
void name_log_commit(struct name_log *log);

/* The version that a read reflects if it begins after this call; never 0. */
uint64_t name_log_version(struct name_log *log);

/* Call `visit`, with the log locked, for each change of a name in the directory
 * after the version `since`, until it fails.
 * Errors: -ERANGE the log does not have them all; those of `visit` */
MUST_CHECK int name_log_read(struct name_log *log,
                             uint64_t parent,
                             uint64_t since,
                             int (*visit)(void *context, const char *name),
                             void *context);
