#include "tests/sim/cluster/admin/distance.h"

#include "tests/sim/cluster/admin/permit.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/run/report.h"

static struct link_fault links[HOSTS_MAX * HOSTS_MAX];
static unsigned n_links;
static int64_t round_trip_ns;

/* It has no event, because distance excuses nothing. */
void distance_begin(void)
{
    unsigned n = sim_cluster.n_hosts;

    if (!run_is_tolerant() || !choose_flag("fault.distance", 15)) {
        return;
    }
    round_trip_ns = (choose_flag("distance.satellite", 50)
                         ? choose("distance.satellite_ms", 400, 700)
                         : choose_scale("distance.sites_ms", 10, 200)) *
                    MILLISECOND;
    for (n_links = 0; n_links < n * n; n_links++) {
        links[n_links] = (struct link_fault){
            .from = sim_cluster.hosts[n_links / n],
            .to = sim_cluster.hosts[n_links % n],
            .distance_ns = round_trip_ns / 2,
        };
        network_add_fault(&links[n_links]);
    }
    report_count("fault.distance");
}

void distance_end(void)
{
    while (n_links > 0) {
        network_remove_fault(&links[--n_links]);
    }
    round_trip_ns = 0;
}

int64_t distance_round_trip_ns(void)
{
    return round_trip_ns;
}
