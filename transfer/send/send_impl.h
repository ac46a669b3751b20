/* What the files that implement send.h share. Their errors are described by
 * send_stream(), unless they have set `msg`. */
#pragma once

#include "client/bulk/bulk.h"
#include "transfer/send/send.h"
#include "transfer/stream/stream_plan.h"
#include "transfer/stream/stream_writer.h"

struct send_range {
    uint64_t start;
    uint64_t end;
    bool is_hole; /* otherwise it may still contain some */
};

/* The inode of a node. */
struct send_inode {
    uint64_t ino;
    uint64_t size;
    struct send_range *ranges; /* owned, ascending */
    uint32_t n_ranges;
    bool has_other_data;
    bool is_one_range; /* up to `size`, instead of `ranges` */
    bool is_resent;
    bool is_unreadable;
};

struct sender {
    const struct send_config *config; /* borrowed */
    struct errmsg *msg;               /* borrowed */
    struct stream_writer *writer;     /* owned */
    uint64_t n_unreadable;
    struct stream_plan plan;
    struct send_inode *inodes; /* owned: one per node */
    size_t n_inodes;
    struct stream_position start;
    struct meter meter;
    bool is_near; /* the survey has seen a short round trip */
};

/* send_plan.c: compare the snapshots, and make the nodes and names. */
MUST_CHECK int send_plan(struct sender *sender);

/* The node of an inode, or UINT32_MAX. */
uint32_t send_node_of(const struct sender *sender, uint64_t ino);

/* send_survey.c: read the inodes, to complete the plan and to find the ranges
 * from `start` on. */
MUST_CHECK int send_survey(struct sender *sender);

/* Get a range of an inode. Returns false after its last one. */
bool send_get_range(const struct send_inode *inode,
                    size_t index,
                    struct send_range *ret_range);

/* send_contents.c: write the contents from `start` on. */
MUST_CHECK int send_contents(struct sender *sender);

/* ---------------------------------------------------------- send_carried.c */

struct diff;

/* Add the files whose locks must be sent to the diff, with all their names. */
MUST_CHECK int send_add_locks(const struct sender *sender, struct diff *diff);

/* Compute stream_inode.carried. The caller frees the data of the zeroed
 * `bytes`. Thread-safe. */
MUST_CHECK int send_carried(const struct sender *sender,
                            const Gabion__InodeInfo *info,
                            ProtobufCBinaryData *bytes);

/* ------------------------------------------------------------ send_frame.c */

struct send_part {
    uint32_t node;
    bool has_properties;     /* they precede the range */
    struct send_range range; /* may be empty */
};

/* Read up to `n` parts, of at most INSPECT_QUERIES_MAX nodes and with at most
 * SEND_SLICE_SIZE of data, into an empty frame. Large xattrs can make `*ret_n`
 * lower than `n`, but not 0. Thread-safe. */
constexpr uint64_t SEND_SLICE_SIZE = UINT64_C(2) << 20;
MUST_CHECK int send_frame(const struct sender *sender,
                          const struct send_part *parts,
                          size_t n,
                          struct stream_frame *frame,
                          size_t *ret_n);
