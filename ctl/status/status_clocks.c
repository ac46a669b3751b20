#include "ctl/status/status_clocks.h"

#include <stdlib.h>
#include <sys/param.h>

#include "cli/output/mirror_figures.h"
#include "cluster/time/clock_vote.h"
#include "cluster/time/expiry_clock.h"
#include "common/clock.h"

#define NS_PER_MS INT64_C(1000000)

/* If no node replies, an outdated correction may be what makes TLS fail. */
void status_clocks_adopt(struct cluster_status *status)
{
    struct clock_vote vote;

    status->lacks_time = status_count_votes(status, &vote) != 0;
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
