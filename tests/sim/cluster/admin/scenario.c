#include "tests/sim/cluster/admin/scenario.h"

#include "tests/sim/cluster/admin/service.h"

void scenario_run(void)
{
    cluster_form();
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        service_stop(&sim_cluster.nodes[i]);
    }
}
