/* Keeps calls behind the write-back of mapped pages that has begun before them.
 *
 * Before Linux 6.16, munmap(2) returns when the kernel has queued the WRITEs of
 * the changed pages. An unlock or a rename that follows would reach the cluster
 * first, and hand over work that is not there yet. So a call that may
 * hand over work waits for all such *write-backs*, and one that shows a file's
 * times or holes waits for those of that file.
 *
 * Thread-safe. A NULL table is allowed everywhere and orders nothing. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

struct fuse_in_header;
struct inflight;
struct intake;
struct writebacks;

struct writebacks_config {
    struct intake *intake;     /* borrowed */
    struct inflight *inflight; /* borrowed; may be NULL */
    int device;                /* borrowed */
    unsigned n_slots;          /* max_background of the reply to INIT */
    /* A write-back that has taken this long delays only calls on its file. */
    int64_t stall_ms;
    /* Whether the node is open in a way that allows stores to a mapping. 0: any
     * node. */
    bool (*may_be_mapped)(void *context, uint64_t node);
    /* Have the kernel take and release the inode lock of this file. */
    void (*probe)(void *context, uint64_t node);
    /* Whether the node is known by this name. */
    bool (*has_name)(void *context,
                     uint64_t node,
                     uint64_t parent,
                     const char *name);
    /* Whether the workers will read no more requests. */
    bool (*has_ended)(void *context);
    void *context; /* borrowed */
};

/* Whether munmap(2) returns early on a kernel with this minor version of the
 * protocol. */
bool writebacks_are_late(uint32_t minor);

/* Errors: -ENOMEM */
MUST_CHECK int writebacks_new(const struct writebacks_config *config,
                              struct writebacks **ret_table);
void writebacks_free(struct writebacks *table);

/* The calling thread has read a request that needs a reply, and will then call
 * intake_noted(). `is_change`: it may change the filesystem. Errors: -ENOMEM */
MUST_CHECK int writebacks_add(struct writebacks *table,
                              const struct fuse_in_header *header,
                              bool is_change);

/* Wait for the write-backs on which the request depends that the calling thread
 * added last. Does nothing the second time. */
void writebacks_await(struct writebacks *table);

/* The kernel has received the reply. After that of a write-back, this may wait
 * for other requests on its file. */
void writebacks_remove(struct writebacks *table, uint64_t unique);

/* Start no further probe, and wait for those in progress. The workers must
 * still be reading requests. */
void writebacks_stop(struct writebacks *table);

/* Whether a thread may be waiting for requests to be read. */
bool writebacks_need_readers(struct writebacks *table);
