/* Writes a snapshot, or its difference from an older one, as a stream. It only
 * reads from the cluster, with many requests in flight. */
#pragma once

#include "proto/snapshot.pb-c.h"

#include "client/api/fs.h"
#include "transfer/stream/meter.h"
#include "transfer/stream/stream_token.h"

/* All pointers are borrowed. Those from `base` on may be NULL. */
struct send_config {
    struct client *client; /* may be read-only */
    uint64_t root;         /* a directory that is in both snapshots */
    const char *path;      /* of `root`, for messages */
    struct stream_sink sink;
    const Gabion__Snapshot *snapshot;
    const Gabion__Snapshot *base;
    uint64_t base_root; /* if `root` has become a volume since `base`, or 0 */
    const struct stream_key *key;
    bool allows_plaintext; /* of encrypted files, if there is no key */
    bool sends_all_locks;  /* the receiver has got the base without them */
    /* Write a new stream without the contents that a receiver has. */
    const struct stream_token *resume;
    /* Or write only what follows this mark of an earlier sink. */
    const struct stream_mark *mark;
    struct progress *progress;
    /* Called with the sink's context after each piece of the contents. Further
     * reads wait for it. */
    void (*pace)(void *context, const struct meter *meter);
    uint64_t bytes_per_s; /* that `pace` allows; 0: no limit */
    bool is_stored;       /* the stream gets a spare */
    uint64_t authority;   /* as in CarriedAccess; 0: the stream has none */
    /* Inodes whose contents the base's stream has lacked. Those that are files
     * of the tree are sent whole, and the others ignored. */
    const uint64_t *resent;
    size_t n_resent;
    /* Called with the sink's context before a file is marked as lost. */
    int (*note_unreadable)(void *context, uint64_t ino, struct errmsg *msg);
};

struct send_totals {
    struct meter_amount contents;
    uint64_t stream_size;
    uint64_t n_unreadable;
};

/* The origin (stream.h) of the tree below `root` in a snapshot. */
uint64_t send_origin(const Gabion__Snapshot *snapshot, uint64_t root);

/* A file whose data is destroyed is no error. It is printed to standard error
 * and counted, and gets a STREAM_LOST.
 *
 * Errors, described in `msg`: -ENOKEY there are encrypted files, and neither a
 * key nor `allows_plaintext`; -ESTALE a snapshot has been deleted, or `resume`
 * or `mark` is of another stream; -E2BIG a limit of stream.h; those of the sink
 * and of reads */
MUST_CHECK int send_stream(const struct send_config *config,
                           struct send_totals *ret_totals,
                           struct errmsg *msg);
