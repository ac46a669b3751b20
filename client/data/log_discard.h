/* Objects that were sent to the nodes, and will never be committed: those that
 * a copy has replaced, copies and packs that have failed, and the data of a
 * file that is lost. A commit without files makes them garbage. Otherwise they
 * would keep their space until `orphan_after`, as they do if the mount ends
 * first. On full nodes that space is what the cleaner needs.
 *
 * Thread-safe. */
#pragma once

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "client/ledger/handover_marks.h"

struct file_meta;
struct object_info;

/* All members are private. */
struct log_discard {
    pthread_mutex_t lock;
    struct object_info *objects HINT; /* owned */
    size_t n_objects HINT;
    int64_t retry_ms HINT; /* clock_mono_ms(): a shard has not replied */
};

void log_discard_init(struct log_discard *discard);
void log_discard_close(struct log_discard *discard);

/* Note an object that nothing refers to. Does not block. */
void log_discard_add(struct log_discard *discard,
                     const struct object_info *object);

/* Give up the noted objects. Waits briefly for the shards. Returns whether some
 * remain for a later call. */
bool log_discard_send(struct log_discard *discard, struct file_meta *meta);
