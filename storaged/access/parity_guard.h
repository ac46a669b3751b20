/* Refuses data that has no redundancy only because its writer's map is old: the
 * second node of a pair was dead in it, or the default policy had no parity.
 *
 * The client marks such objects (common/object/write_quorum.h), and the leader
 * judges them by its own map. The state machine then fails the op, so that the
 * repetition of an applied op keeps its result. Clients of 0.6.0 mark nothing,
 * and would lose refused data. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "proto/metadata.pb-c.h"

/* Change LAYOUT_UNPROTECTED to LAYOUT_REFUSED in the objects for which `map`
 * requires redundancy. The request must be valid. */
void parity_guard_mark(const struct cluster_map *map,
                       const Gabion__SubmitRequest *request);
