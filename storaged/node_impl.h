/* What node.c and node_parts.c share. */
#pragma once

#include "common/rpc/rpc_server.h"
#include "storaged/access/access.h"
#include "storaged/cluster_metrics.h"
#include "storaged/feature_service.h"
#include "storaged/join/formation.h"
#include "storaged/node.h"
#include "storaged/node_report.h"
#include "storaged/state/clock_keeper.h"

/* In order of creation; released in reverse. */
struct node {
    uint32_t id;
    struct cluster_map *map;             /* counted */
    struct superblock *superblock;       /* owned */
    struct db_scrubber *databases;       /* owned */
    struct block_store *store;           /* owned */
    struct block_service *blocks;        /* owned */
    struct rpc_client *rpc;              /* owned */
    struct admin_recorder *admins;       /* owned */
    struct agreed_time *time;            /* owned */
    struct data_keys *keys;              /* owned */
    struct restore_service *restores;    /* owned */
    struct object_copier *copier;        /* owned */
    struct metadata *meta;               /* owned */
    struct formation *formation;         /* owned */
    struct map_tracker *maps;            /* owned */
    struct cluster_service *cluster;     /* owned */
    struct scrub_service *scrub_service; /* owned */
    struct identity *identity;           /* counted; may be NULL */
    struct registrar *registrar;         /* owned; may be NULL */
    struct identity_renewer *identities; /* owned; may be NULL */
    struct throttle *throttle;           /* owned */
    struct data_watch *watch;            /* owned */
    struct pace_watch *pace;             /* owned */
    struct conf_watch *conf_watch;       /* owned; may be NULL */
    struct callers *callers;             /* owned */
    struct expiry expiry;
    struct clock_keeper clock;
    struct node_report report;
    struct cluster_metrics health;
    struct feature_service features;
    struct access access;      /* of the server */
    struct reuse_guard *reuse; /* owned */
    struct rpc_server *server; /* owned */
    struct access_wrapper wrappers[RPC_BINDINGS_MAX];
    bool is_started;
    _Atomic int meta_error; /* of node_parts_open_meta(), after the start */
};

/* Create the components. After an error, node_free() releases those that exist.
 * Errors: those of node_new(), which `msg` may describe */
MUST_CHECK int node_parts_new(struct node *node,
                              const struct node_config *config,
                              struct errmsg *msg);

/* Open this node's replicas with the result of the cluster bootstrap. */
MUST_CHECK int node_parts_open_meta(struct node *node,
                                    enum formation_state state,
                                    const struct formation_list *list,
                                    struct errmsg *msg);

/* Pass the map to the components. It is a map_listener for a struct node. */
void node_parts_apply_map(void *context, struct cluster_map *map);
