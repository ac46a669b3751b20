/* A node says to the cluster that it is there with a data directory that the
 * cluster map does not know yet. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct announce {
    uint32_t node;          /* this one */
    uint64_t incarnation;   /* of its data directory */
    const char *address;    /* borrowed: where the others reach it */
    bool joins;             /* the cluster was founded without the directory:
                               it may take the place of another one */
    struct rpc_client *rpc; /* borrowed */
    bool (*is_over)(void *context); /* as in struct leader_call */
    void *context;                  /* borrowed, for is_over */
    int told; /* private: the error that the log has told; 0: none */
};

/* Whether the map knows the node as it is. */
bool announce_is_known(const struct announce *announce,
                       const struct cluster_map *map);

/* Announce it if the map does not know it; trouble is told in the log. Answers
 * whether there is something to try again. May block for some seconds. */
bool announce_run(struct announce *announce, const struct cluster_map *map);
