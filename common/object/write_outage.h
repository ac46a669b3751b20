/* What writers do while too few nodes are reachable for their policy
 * (docs/design/narrow-codes.md).
 *
 * A put or sync that lacks blocks probes the nodes of its list. If too few are
 * left, that is an *outage* of the class, which all writers of the objio share.
 * While they write, the nodes that are down are probed again, until enough have
 * returned. In an outage, puts and syncs
 *
 * - fail with -ERR_TOO_WIDE if a narrower code is allowed and fits, once the
 *   number of nodes has been steady for a moment. The caller stores the bytes
 *   in a new object, with the policy from write_outage_fit();
 * - fail in the same way if the policy `is_spilled`. If no narrower code fits,
 *   the caller returns to the hot tier;
 * - otherwise wait until their timeout. Once one has done so in vain, later
 *   ones fail at once with -EHOSTUNREACH, unless the objio `is_hard`.
 *
 * Thread-safe. Without an outage, only write_outage_examine() sends requests.
 */
#pragma once

#include "common/object/objio.h"

/* All members are private. */
struct write_outage {
    _Atomic uint32_t n_needed; /* nodes that would end it; 0: there is none */
    struct object_id id;       /* of an object whose list is short of nodes */
    uint32_t n_up;             /* in that list */
    uint32_t down[PLACEMENT_WIDTH_MAX];
    uint32_t n_down;
    int64_t changed_ms;  /* of n_up */
    int64_t probed_ms;   /* the nodes that are down */
    int64_t examined_ms; /* a whole list */
    bool is_blocking;    /* a put or sync has had to wait for it */
    bool has_timed_out;  /* one has done so in vain */
};

/* Set whether narrower codes may be used. Initially false. */
void write_outage_allow_narrowing(struct objio *objio, bool is_allowed);

/* Replace `*policy` by the narrower one that new objects need now, if any. */
void write_outage_fit(struct objio *objio, struct objio_policy *policy);

enum write_outage_effect {
    OUTAGE_NONE,    /* enough nodes are reachable for the policy */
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

/* Whether a put may begin. Errors: -ERR_TOO_WIDE, -EHOSTUNREACH */
MUST_CHECK int write_outage_check(const struct object_writer *writer);

/* Report that a put or sync lacks blocks, and whether its timeout has passed.
 * Returns 0 if it is to go on as it would have.
 * Errors: -ERR_TOO_WIDE, -EHOSTUNREACH */
MUST_CHECK int write_outage_examine(const struct object_writer *writer,
                                    bool has_timed_out);

/* Whether the writer is about to fail with -ERR_TOO_WIDE. */
bool write_outage_will_narrow(const struct object_writer *writer);
