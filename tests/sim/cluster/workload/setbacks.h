/* The requests of each client to the cluster that have failed after all their
 * retries, and the data that it has discarded. Faults alone excuse no error of
 * a program: its own client must have had such a *setback*, at that time. */
#pragma once

#include "tests/sim/cluster/mount/mount.h"

enum setback {
    SETBACK_TIMEOUT,   /* a request has been retried for `timeout=` */
    SETBACK_UNREACHED, /* the same error, after any time */
    SETBACK_SPACE,     /* nodes have refused a request for lack of space */
    SETBACK_PUT,       /* too many nodes have failed to store blocks */
    SETBACK_READ,      /* too few blocks of a stripe are on disks that work */
    SETBACK_DISCARD,   /* it has logged that it has discarded writes */
};

/* A client may end its retries this much early. */
constexpr int64_t TIMEOUT_SLACK_NS = SECOND;

/* When the client last had one, or -1. */
int64_t setback_last_ns(const struct mount *mount, enum setback kind);

/* For the current process: the results of its requests, and its log. */
void setbacks_note_call(int64_t begin_ns, int rc);
void setbacks_note_put(int64_t begin_ns, int rc);
void setbacks_note_unreadable(int64_t begin_ns,
                              uint64_t session,
                              uint64_t serial,
                              unsigned stripe);
void setbacks_note_log(const char *line, size_t size);
