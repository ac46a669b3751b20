#include "ctl/status/status_clocks.h"

#include <stdlib.h>

#include "cluster/time/clock_vote.h"
#include "common/clock.h"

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
