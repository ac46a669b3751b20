/* The clocks of nodes, mounts, gateways and this machine. */
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "cluster/conditions/finders.h"
#include "cluster/time/clock_vote.h"
#include "cluster/time/expiry_clock.h"
#include "common/clock.h"
#include "common/config.h"

constexpr int64_t NS_PER_MS = 1000000;
constexpr uint64_t HOUR_S = 3600;
constexpr uint64_t DAY_S = 86400;

/* A server that is off at night and at weekends lags by up to five days. */
constexpr uint64_t LAG_S_MAX = 7 * DAY_S;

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

struct status_expiry status_find_expiry(const struct cluster_status *status)
{
    int64_t agreed_ms = 0;
    int64_t time_ms = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__NodeStatsReply *reply = status->nodes[i].reply;

        if (reply != nullptr && reply->agreed_ns > 0) {
            agreed_ms = MAX(agreed_ms, reply->agreed_ns / NS_PER_MS);
            time_ms = MAX(time_ms, reply->expiry_ns / NS_PER_MS);
        }
    }
    return (struct status_expiry){
        agreed_ms,
        time_ms > 0 ? agreed_ms - expiry_clock_read(time_ms, agreed_ms) : 0
    };
}

static void check_expiry(struct findings *findings)
{
    uint64_t lag_s =
        (uint64_t)status_find_expiry(findings->status).lag_ms / 1000;
    uint64_t unit_s = lag_s >= 2 * DAY_S    ? DAY_S
                      : lag_s >= 2 * HOUR_S ? HOUR_S
                                            : 60;

    /* The clocks of a new cluster start before its first leader. */
    if (lag_s > 0 && findings->status->shards[0].leader != nullptr) {
        findings_add(
            findings,
            lag_s > LAG_S_MAX ? CONDITION_EXPIRY_FAR_BEHIND
                              : CONDITION_EXPIRY_BEHIND,
            "expiry is %s behind after a shutdown or a jump of the date",
            config_print_seconds(lag_s - lag_s % unit_s).text);
    }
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
    check_expiry(findings);
    if (rc == -ERANGE) { /* the largest group may be the wrong one */
        vote.median = (struct clock_reading){ .is_known = true };
    }
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        check_node(findings, &status->nodes[i], &vote.median,
                   rc == -ERANGE ? "this machine" : "the other nodes");
    }
    for (size_t i = 0; status->mounts != nullptr && i < status->mounts->n_mount;
         i++) {
        check_mount(findings, status->mounts->mount[i]);
    }
}
