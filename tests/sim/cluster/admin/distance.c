#include "tests/sim/cluster/admin/distance.h"

#include "tests/sim/cluster/admin/permit.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/run/report.h"

/* failures.md, "Distant nodes" */
constexpr int WAIT_ROUND_TRIPS = 200;

static struct link_fault links[HOSTS_MAX * HOSTS_MAX];
static unsigned n_links;

static int64_t choose_round_trip_ns(void)
{
    if (!run_is_tolerant() || !choose_flag("fault.distance", 15)) {
        return 0;
    }
    return (choose_flag("distance.satellite", 50)
                ? choose("distance.satellite_ms", 400, 700)
                : choose_scale("distance.sites_ms", 10, 200)) *
           MILLISECOND;
}

/* It has no event, because distance excuses no error. */
void distance_begin(void)
{
    int64_t round_trip_ns = choose_round_trip_ns();
    unsigned n = sim_cluster.n_hosts;

    if (round_trip_ns == 0) {
        return;
    }
    for (n_links = 0; n_links < n * n; n_links++) {
        links[n_links] = (struct link_fault){
            .from = sim_cluster.hosts[n_links / n],
            .to = sim_cluster.hosts[n_links % n],
            .distance_ns = round_trip_ns / 2,
        };
        network_add_fault(&links[n_links]);
    }
    network_tune_buffers();
    report_count("fault.distance");
}

void distance_end(void)
{
    while (n_links > 0) {
        network_remove_fault(&links[--n_links]);
    }
}

int64_t distance_round_trip_ns(void)
{
    return n_links > 0 ? 2 * links[0].distance_ns : 0;
}

int64_t distance_tolerated_wait_ns(void)
{
    return TOLERATED_WAIT_NS +
           WAIT_ROUND_TRIPS * choose_round_trip_ns() / SECOND * SECOND;
}
