#include "ctl/status/status_clocks.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cli/output/mirror_figures.h"
#include "cluster/time/clock_vote.h"
#include "cluster/time/expiry_clock.h"
#include "common/clock.h"

#define NS_PER_MS INT64_C(1000000)

struct check {
    status_warning_cb *report;
    void *context; /* borrowed, for `report` */
};

/* The offsets are from the local wall clock. Errors: as clock_vote_count() */
static int count_votes(const struct cluster_status *status,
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

/* If no node replies, an outdated correction may be what makes TLS fail. */
void status_clocks_adopt(struct cluster_status *status)
{
    struct clock_vote vote;

    status->lacks_time = count_votes(status, &vote) != 0;
    if (!status->lacks_time) {
        bool differs = llabs(vote.median.offset_ns) > vote.median.error_ns;

        clock_correct(clock_local_ns() - clock_boot_ns() +
                      (differs ? vote.median.offset_ns : 0));
    } else if (vote.n_replied == 0) {
        clock_correct(0);
    }
}

struct status_expiry status_clocks_expiry(const struct cluster_status *status)
{
    int64_t agreed_ms = 0;
    int64_t time_ms = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__NodeStatsReply *reply = status->nodes[i].reply;

        if (reply != NULL && reply->agreed_ns > 0) {
            agreed_ms = MAX(agreed_ms, reply->agreed_ns / NS_PER_MS);
            time_ms = MAX(time_ms, reply->expiry_ns / NS_PER_MS);
        }
    }
    return (struct status_expiry){
        agreed_ms,
        time_ms > 0 ? agreed_ms - expiry_clock_read(time_ms, agreed_ms) : 0
    };
}

void status_clocks_print(const struct cluster_status *status, FILE *file)
{
    int64_t lag_ms = status_clocks_expiry(status).lag_ms;

    if (lag_ms > 0) {
        (void)fprintf(file,
                      "expiry: %s behind after a shutdown or a jump of the "
                      "clocks, for a day or until 'gabion cluster "
                      "confirm-time'\n",
                      mirror_age_text((uint64_t)lag_ms).text);
    }
}

static void check_offset(const struct check *check,
                         const char *holder,
                         int64_t offset_ms,
                         int64_t error_ms,
                         const char *reference)
{
    double distance_ms = offset_ms > 0 ? (double)offset_ms : -(double)offset_ms;
    struct errmsg warning;

    if (distance_ms > (double)(CLOCK_WRONG_MS + error_ms)) {
        errmsg_set(&warning, "%s: clock skew: %.0f s %s %s: check NTP", holder,
                   distance_ms / 1000, offset_ms > 0 ? "ahead of" : "behind",
                   reference);
        check->report(warning.text, check->context);
    }
}

static void check_node(const struct check *check,
                       const struct node_status *node,
                       const struct clock_reading *median,
                       const char *reference)
{
    struct errmsg holder;

    if (node->has_clock) {
        errmsg_set(&holder, "node %" PRIu32, node->id);
        check_offset(check, holder.text,
                     node->clock_offset_ms - median->offset_ns / NS_PER_MS,
                     node->clock_error_ms + median->error_ns / NS_PER_MS,
                     reference);
    }
}

static void check_mount(const struct check *check,
                        const Gabion__MountInfo *mount)
{
    const Gabion__MountReport *report = mount->report;
    struct errmsg holder;

    errmsg_set(&holder, "%s %s on %s",
               report->kind == GABION__MOUNT_KIND__MOUNT_S3 ? "gateway"
                                                            : "mount",
               report->location, mount->host);
    check_offset(check, holder.text, report->clock_offset_ms, 0, "the nodes");
}

void status_clocks_warn(const struct cluster_status *status,
                        status_warning_cb *report,
                        void *context)
{
    const struct check check = { report, context };
    struct errmsg warning;
    struct clock_vote vote;
    int rc = count_votes(status, &vote);

    if (rc == 0) {
        check_offset(&check, "this machine", -vote.median.offset_ns / NS_PER_MS,
                     vote.median.error_ns / NS_PER_MS, "the nodes");
    } else if (vote.n_replied > 0) {
        errmsg_set(&warning,
                   "no agreed time: only %zu of %zu clocks %s, so nothing "
                   "expires and no certificate is renewed: %s",
                   vote.n_agreeing, vote.n_hosts,
                   rc == -ERANGE ? "agree" : "can be read",
                   rc == -ERANGE ? "check NTP"
                                 : "start the nodes that are down");
        report(warning.text, context);
    }
    if (rc == -ERANGE) { /* the largest group may be the wrong one */
        vote.median = (struct clock_reading){ .is_known = true };
    }
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        check_node(&check, &status->nodes[i], &vote.median,
                   rc == -ERANGE ? "this machine" : "the other nodes");
    }
    for (size_t i = 0; status->mounts != NULL && i < status->mounts->n_mount;
         i++) {
        check_mount(&check, status->mounts->mount[i]);
    }
}
