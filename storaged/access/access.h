/* Who may call what of a node: the rpc_guard of its server. Refusals, and what
 * administrators change, are logged: "audit ...". */
#pragma once

#include "common/err.h"
#include "common/log.h"
#include "common/rpc/rpc_server.h"

struct map_keeper;
struct throttle;

struct access {
    struct map_keeper *maps;   /* borrowed */
    struct throttle *throttle; /* borrowed */
    struct log_limit refusals; /* zero */
};

/* rpc_guard.admit; the context is a struct access. */
MUST_CHECK int access_admit(void *context,
                            const struct rpc_caller *caller,
                            const char *method,
                            struct errmsg *why);

/* Stands before the handler of a method. */
struct access_gate {
    struct access *access; /* borrowed, as the context */
    rpc_handler *handler;
    void *context;
};

/* Have each request of the method checked by what its client must keep to
 * (storaged/access/fence.h), and wait if that has limits
 * (storaged/access/throttle.h), before its handler sees it. For servers with an
 * identity. `ret_gate` must live as long as the method; it is not used where no
 * client may call. */
void access_fence(struct access *access,
                  struct rpc_method *method,
                  struct access_gate *ret_gate);

/* Log who wants to change the cluster, if the request would. For whoever is
 * about to do it; what comes of it is logged next. */
void access_log_act(const struct rpc_request *request);
