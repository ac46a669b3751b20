/* Access control for a node's RPC methods: the rpc_guard of its server. Denied
 * calls and changes made by administrators are logged as "audit ...". */
#pragma once

#include "common/err.h"
#include "common/log.h"
#include "common/rpc/rpc_server.h"

struct admin_recorder;
struct agreed_time;
struct callers;
struct map_tracker;
struct throttle;

struct access {
    struct map_tracker *maps;      /* borrowed */
    struct throttle *throttle;     /* borrowed */
    struct callers *callers;       /* borrowed; may be NULL */
    struct admin_recorder *admins; /* borrowed */
    struct agreed_time *time;      /* borrowed */
    struct log_limit refusals;     /* zero-initialize */
    /* The last agreed time less clock_boot_ns(); at first 0. */
    _Atomic int64_t agreed_boot_ns;
};

/* rpc_guard.admit; the context is a struct access. */
MUST_CHECK int access_admit(void *context,
                            const struct rpc_caller *caller,
                            const struct rpc_method *method,
                            struct errmsg *why);

/* Wraps the handler of a method. */
struct access_wrapper {
    struct access *access; /* borrowed, as is `context` */
    rpc_handler *handler;
    void *context;
};

/* Wrap the handler of `binding`. Each request is first authorized against its
 * client's confinement (storaged/access/authorize.h),
 * then delayed if the client has rate limits (storaged/access/throttle.h). For
 * servers that have an identity. `ret_wrapper` must live as long as the method;
 * it is unused for methods that no client may call. */
void access_wrap_method(struct access *access,
                        struct rpc_binding *binding,
                        struct access_wrapper *ret_wrapper);

/* If the request would change the cluster, log its caller. The handler calls
 * this just before it makes the change, and logs the outcome next. */
void access_log_change(const struct rpc_request *request);

struct cluster_client_entry;

/* Whether a client, which may be NULL, gets what a mirror reads. Changes, rules
 * and clients are not filtered by directory. */
bool access_can_mirror(const struct cluster_client_entry *client);
