/* The clocks of nodes, mounts, gateways and this machine. */
#include <errno.h>
#include <inttypes.h>

#include "cluster/conditions/finders.h"
#include "cluster/time/clock_vote.h"
#include "common/clock.h"

#define NS_PER_MS INT64_C(1000000)

int status_count_votes(const struct cluster_status *status,
                       struct clock_vote *ret_vote)
{
    struct clock_reading readings[PLACEMENT_NODES_MAX] = { { false, 0, 0 } };

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];

        readings[i] =
            (struct clock_reading){ node->has_clock,
                                    node->clock_offset_ms * NS_PER_MS,
                                    node->clock_error_ms * NS_PER_MS };
    }
    return clock_vote_count(status->map, readings, ret_vote);
}

static void check_offset(struct findings *findings,
                         const char *holder,
                         int64_t offset_ms,
                         int64_t error_ms,
                         const char *reference)
{
    double distance_ms = offset_ms > 0 ? (double)offset_ms : -(double)offset_ms;

    if (distance_ms > (double)(CLOCK_WRONG_MS + error_ms)) {
        findings_add(findings, CONDITION_CLOCK_SKEW,
                     "%s: clock skew: %.0f s %s %s", holder, distance_ms / 1000,
                     offset_ms > 0 ? "ahead of" : "behind", reference);
    }
}

static void check_node(struct findings *findings,
                       const struct node_status *node,
                       const struct clock_reading *median,
                       const char *reference)
{
    struct errmsg holder;

    if (node->has_clock) {
        errmsg_set(&holder, "node %" PRIu32, node->id);
        check_offset(findings, holder.text,
                     node->clock_offset_ms - median->offset_ns / NS_PER_MS,
                     node->clock_error_ms + median->error_ns / NS_PER_MS,
                     reference);
    }
}

static void check_mount(struct findings *findings,
                        const Gabion__MountInfo *mount)
{
    const Gabion__MountReport *report = mount->report;
    struct errmsg holder;

    errmsg_set(&holder, "%s %s on %s",
               report->kind == GABION__MOUNT_KIND__MOUNT_S3 ? "gateway"
                                                            : "mount",
               report->location, mount->host);
    check_offset(findings, holder.text, report->clock_offset_ms, 0,
                 "the nodes");
}

void find_clocks(struct findings *findings)
{
    const struct cluster_status *status = findings->status;
    struct clock_vote vote;
    int rc = status_count_votes(status, &vote);

    if (rc == 0) {
        check_offset(findings, "this machine",
                     -vote.median.offset_ns / NS_PER_MS,
                     vote.median.error_ns / NS_PER_MS, "the nodes");
    } else if (vote.n_replied > 0) {
        findings_add(findings, CONDITION_NO_AGREED_TIME,
                     "no agreed time: only %zu of %zu clocks %s, so nothing "
                     "expires and no certificate is renewed",
                     vote.n_agreeing, vote.n_hosts,
                     rc == -ERANGE ? "agree" : "can be read");
        if (rc != -ERANGE) {
            findings_advise(findings, "start the nodes that are down");
        }
    }
    if (rc == -ERANGE) { /* the largest group may be the wrong one */
        vote.median = (struct clock_reading){ .is_known = true };
    }
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        check_node(findings, &status->nodes[i], &vote.median,
                   rc == -ERANGE ? "this machine" : "the other nodes");
    }
    for (size_t i = 0; status->mounts != NULL && i < status->mounts->n_mount;
         i++) {
        check_mount(findings, status->mounts->mount[i]);
    }
}
