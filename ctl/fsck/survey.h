/* Asks the nodes which blocks of many objects they have, by their indexes: no
 * block is read. */
#pragma once

#include <stddef.h>

#include "common/rpc/rpc_client.h"
#include "ctl/fsck/page_check.h"
#include "proto/cluster_map.h"

/* Most objects in one survey, as a node allows. */
#define SURVEY_MAX 1024u

/* Judge the objects by that. What lacks blocks that no silent node can have
 * stays wanted: there is more to find out. */
void survey_objects(struct rpc_client *rpc,
                    const struct cluster_map *map,
                    struct checked_object *objects,
                    size_t n);
