/* Admits new nodes and renews certificates, on the node that has the cluster's
 * certificate authority. A machine that presents a join token becomes a node
 * (Join). Nodes and clients obtain certificates with a later expiry (Renew).
 *
 * A joining machine has no identity yet, so a separate server handles joins and
 * nothing else (cluster/calls/join_address.h). A token is valid once; shard 0
 * records its use in the cluster map (AdmitJoin). This node also records it in
 * the file `joins` of its data directory. That record suffices while shard 0
 * does not exist or has no leader, because its quorum may need the joining
 * nodes. Tokens issued before the bootstrap are invalid after it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "common/tls/identity.h"

struct agreed_time;
struct formation;
struct map_tracker;
struct registrar;

struct registrar_config {
    const char *authority; /* borrowed by registrar_new(): a PEM file */
    const char *conf;      /* borrowed by registrar_new(): cluster.conf */
    /* borrowed by registrar_new(): the cluster's key file, or NULL */
    const char *keys;
    /* borrowed by registrar_new(): the data directory */
    const char *dir;
    /* borrowed by registrar_new(): the node's listen address */
    const char *listen;
    struct identity *identity;   /* counted reference: the node's */
    struct cluster_map *map;     /* counted reference: built from `conf` */
    struct formation *formation; /* borrowed */
    struct agreed_time *time;    /* borrowed */
    struct map_tracker *maps;    /* borrowed */
    struct rpc_client *rpc;      /* borrowed */
};

/* Errors, described in `msg`: those of authority_load() and state_file_load();
 * -EINVAL the node trusts a different certificate authority; -ENOMEM */
MUST_CHECK int registrar_new(const struct registrar_config *config,
                             struct registrar **ret_registrar,
                             struct errmsg *msg);

/* The registrar must be stopped or never started. NULL is allowed. */
void registrar_free(struct registrar *registrar);

/* Start accepting joins. A failure, such as the port being in use, is only
 * logged, so that the node keeps serving. */
void registrar_start(struct registrar *registrar);

/* NULL is allowed. */
void registrar_stop(struct registrar *registrar);

/* Present `identity` to joining machines from now on. `registrar` may be
 * NULL. */
void registrar_identify(struct registrar *registrar, struct identity *identity);

/* Add its RPCs to those of the node's main server. */
void registrar_bind(struct registrar *registrar, struct rpc_bindings *bindings);
