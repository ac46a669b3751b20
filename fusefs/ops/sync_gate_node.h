/* Replies to the requests of the child process of fusefs/ops/sync_gate.h. The
 * gate and its directory exist only in the kernel. Their node ids look like
 * aliases that have ended, so a FORGET of one has no effect.
 *
 * The child of an earlier client may still send requests. They get their reply
 * at once. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "client/ledger/handover_marks.h"

struct fuse_in_header;
struct ops_context;

struct gate_nodes {
    struct ops_context *ops REBUILT; /* borrowed */
    pthread_mutex_t lock;            /* guards all below */
    uint64_t token REBUILT;          /* of the child; 0: there is none */
    int socket TRANSIENT;     /* borrowed, while the child is arming; or -1 */
    uint64_t write TRANSIENT; /* the requests that are held; 0: none */
    uint64_t read TRANSIENT;
    unsigned n_middle_reads TRANSIENT; /* those of page 1 in this arming */
    uint64_t offered TRANSIENT;        /* see gate_nodes_offer(); 0: none */
    uint64_t flushed TRANSIENT; /* that node, once it has been looked up */
    uint32_t flusher TRANSIENT; /* the thread that has done so */
};

enum gate_request {
    GATE_REQUEST_OTHER,
    GATE_REQUEST_TAKEN, /* it has its reply, or is held */
    /* The kernel writes back the inode of a gate, and waits for the reply. */
    GATE_REQUEST_VISIT,
    GATE_REQUEST_OLD_VISIT, /* that of an earlier child */
};

void gate_nodes_init(struct gate_nodes *nodes, struct ops_context *ops);

/* Serve the child that knows this random number, which is not 0. */
void gate_nodes_set_token(struct gate_nodes *nodes, uint64_t token);

/* Hold the requests of one GATE_ARM, until gate_nodes_release(). */
void gate_nodes_expect_arming(struct gate_nodes *nodes, int socket);
void gate_nodes_release(struct gate_nodes *nodes);

/* Whether a request is held. */
bool gate_nodes_are_busy(struct gate_nodes *nodes);

/* Let the child open this node of a regular file once, for GATE_FLUSH. */
void gate_nodes_offer(struct gate_nodes *nodes, uint64_t node);

/* Call with each request that needs a reply. Does not wait. */
enum gate_request gate_nodes_intercept(struct gate_nodes *nodes,
                                       const struct fuse_in_header *header);
