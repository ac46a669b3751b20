/* What writers do while too few nodes can take a block for their policy
 * (docs/design/narrow-codes.md).
 *
 * A node is a *taker* unless it is unreachable or full. Only the number of
 * takers decides whether a write succeeds, and with which code, so a further
 * failure never helps it. The kind of fault decides only the error.
 *
 * A put or sync that lacks blocks probes the nodes of its list. If too few are
 * takers, that is an *outage* of the class, which all writers of the objio
 * share. While they write, the other nodes are probed again, until enough have
 * recovered. In an outage, puts and syncs
 *
 * - fail with -ERR_TOO_WIDE if a narrower code is allowed and fits, once the
 *   number of takers has been steady for a moment. The caller stores the bytes
 *   in a new object, with the policy from write_outage_fit();
 * - fail in the same way if the policy `is_spilled`. If no narrower code fits,
 *   the caller returns to the hot tier;
 * - fail with -ENOSPC if the return of all unreachable nodes would not help.
 *   If either that or free space would, they do so once the number is steady,
 *   unless the objio `is_hard` and the policy needs the unreachable nodes, or
 *   they would suffice for it;
 * - otherwise wait until their timeout. Once one has done so in vain, later
 *   ones fail at once with -EHOSTUNREACH, unless the objio `is_hard`.
 *
 * Thread-safe. Without an outage, only write_outage_examine() sends requests.
 */
#pragma once

#include "common/object/objio.h"

/* Bit i stands for node i of a list. No bit is set in both masks. */
struct node_faults {
    uint32_t down; /* unreachable */
    uint32_t full;
};

struct outage_nodes {
    uint32_t ids[PLACEMENT_WIDTH_MAX];
    uint32_t n;
    struct node_faults faults;
};

/* All members are private. */
struct write_outage {
    _Atomic uint32_t n_needed; /* takers that would end it; 0: there is none */
    struct object_id id;       /* of an object whose list is short of takers */
    struct outage_nodes nodes; /* that list, when it was examined */
    uint32_t n_takers;         /* in its newest version */
    int64_t changed_ms;        /* of n_takers */
    int64_t probe_ms;          /* when the faulty nodes are probed again */
    int64_t examined_ms;       /* a whole list */
    int64_t refused_ms;        /* a full node has refused a block */
    bool is_blocking;          /* a put or sync has had to wait for nodes */
    bool has_timed_out;        /* one has done so in vain */
};

/* Let no full node cause an outage. That is for the jobs of a node, which may
 * use the reserve, and must not take the last space with a narrower code. Call
 * this before the first write. */
void write_outage_ignore_full(struct objio *objio);

/* Set whether narrower codes may be used. Initially false. */
void write_outage_allow_narrowing(struct objio *objio, bool is_allowed);

/* Replace `*policy` by the narrower one that new objects need now, if any. */
void write_outage_fit(struct objio *objio, struct objio_policy *policy);

/* Whether full nodes contribute to an outage of the class. */
bool write_outage_has_full(struct objio *objio, uint32_t disk_class);

/* Space is being freed on the nodes of the class, so count the full ones as
 * takers until they refuse a block again. */
void write_outage_forget_full(struct objio *objio, uint32_t disk_class);

enum write_outage_effect {
    OUTAGE_NONE,    /* there are enough takers for the policy */
    OUTAGE_NARROWS, /* only for a narrower code, which is allowed */
    OUTAGE_BLOCKS,
};

/* What an outage means for writes with the policy. Unless there is none, `msg`,
 * which may be NULL, describes it in key=value pairs for the log. */
enum write_outage_effect write_outage_effect(struct objio *objio,
                                             const struct objio_policy *policy,
                                             struct errmsg *msg);

/* If a put or sync has had to wait for an outage that has not been seen to end,
 * list the nodes that are down. Returns their number. Sends no request. */
size_t write_outage_list_awaited(struct objio *objio,
                                 uint32_t ret_nodes[PLACEMENT_WIDTH_MAX]);

/* ------------------------------------------------- for the writer's own use */

/* Record the result of a transfer to node `index` of the list. */
void write_outage_note(struct node_faults *faults, uint32_t index, int rc);

/* Whether a put may begin. Errors: -ERR_TOO_WIDE, -EHOSTUNREACH */
MUST_CHECK int write_outage_check(const struct object_writer *writer);

/* Report that a put or sync lacks blocks, and whether its timeout has passed.
 * `seen` is what it has noted of the writer's nodes. Returns 0 if it is to go
 * on as it would have. Errors: -ERR_TOO_WIDE, -EHOSTUNREACH; -ENOSPC only if it
 * has seen that */
MUST_CHECK int write_outage_examine(const struct object_writer *writer,
                                    struct node_faults seen,
                                    bool has_timed_out);

/* Whether the writer is about to fail with -ERR_TOO_WIDE. */
bool write_outage_will_narrow(const struct object_writer *writer);
