/* The health of a cluster. */
#pragma once

#include "cluster/health/cluster_status.h"

void health_assess(struct cluster_status *status);
