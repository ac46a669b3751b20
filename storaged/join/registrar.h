/* The node that has the cluster's authority lets others in: machines that show
 * a join token become nodes (Join), and nodes and clients get certificates that
 * expire later (Renew).
 *
 * Whoever wants to join has no identity yet, so there is a server for them
 * alone, which serves nothing else (proto/join_address.h). A token counts once:
 * shard 0 keeps that in the cluster map (AdmitJoin). Before the cluster is
 * founded there is no shard 0; until then it is this node that remembers, in
 * the file `joins` of its data directory, and tokens from before the founding
 * are void after it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "common/tls/identity.h"

struct formation;
struct map_keeper;
struct registrar;

struct registrar_config {
    const char *authority;       /* borrowed by registrar_new(): a PEM file */
    const char *conf;            /* likewise: cluster.conf */
    const char *keys;            /* likewise: the cluster's keys, or NULL */
    const char *dir;             /* likewise: the data directory */
    const char *listen;          /* likewise: where the node listens */
    struct identity *identity;   /* counted: the node's */
    struct cluster_map *map;     /* counted: as `conf` has it */
    struct formation *formation; /* borrowed */
    struct map_keeper *maps;     /* borrowed */
    struct rpc_client *rpc;      /* borrowed */
};

/* Errors, told in `msg`: those of authority_load() and state_file_load();
 * -EINVAL the node believes in another authority; -ENOMEM */
MUST_CHECK int registrar_new(const struct registrar_config *config,
                             struct registrar **ret_registrar,
                             struct errmsg *msg);

/* Stopped or never started. NULL is allowed. */
void registrar_free(struct registrar *registrar);

/* Let others join. When that cannot be, as when another program has the port,
 * it is logged: the node has more important things to do. */
void registrar_start(struct registrar *registrar);

/* NULL is allowed. */
void registrar_stop(struct registrar *registrar);

/* Have those who want to join see another identity. NULL is allowed. */
void registrar_identify(struct registrar *registrar, struct identity *identity);

/* The methods for the node's own server; borrowed. */
const struct rpc_method *registrar_methods(struct registrar *registrar,
                                           size_t *ret_n);
