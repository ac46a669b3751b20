#include "storaged/access/access.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_admins.h"
#include "cluster/map/cluster_map.h"
#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "common/rpc/rpc_caller.h"
#include "storaged/access/admin_recorder.h"
#include "storaged/access/authorize.h"
#include "storaged/access/callers.h"
#include "storaged/access/throttle.h"
#include "storaged/state/map_tracker.h"

#define REFUSALS_PERIOD_MS 1000

enum level {
    LEVEL_NODES,   /* nodes only; the default for unlisted methods */
    LEVEL_ADMINS,  /* administrators: does not change the cluster */
    LEVEL_CHANGES, /* administrators: changes it, and is logged */
    LEVEL_MIRRORS, /* administrators, and see access_can_mirror() */
    LEVEL_MOUNTS,  /* for clients and administrators */
};

/* The most frequent methods come first. Nodes may call all methods, because
 * they control the cluster's data anyway. */
static const struct rule {
    const char *method;
    enum level level;
} rules[] = {
    { "/gabion.Block/GetBlock", LEVEL_MOUNTS },
    { "/gabion.Block/PutBlock", LEVEL_MOUNTS },
    { "/gabion.Block/SyncBlocks", LEVEL_MOUNTS },
    { "/gabion.Meta/Submit", LEVEL_MOUNTS },
    { "/gabion.Meta/Lookup", LEVEL_MOUNTS },
    { "/gabion.Meta/GetAttr", LEVEL_MOUNTS },
    { "/gabion.Meta/GetLayout", LEVEL_MOUNTS },
    { "/gabion.Meta/PackFile", LEVEL_MOUNTS },
    { "/gabion.Meta/Inspect", LEVEL_MOUNTS },
    { "/gabion.Meta/ListByName", LEVEL_MOUNTS },
    { "/gabion.Meta/ReadDir", LEVEL_MOUNTS },
    { "/gabion.Meta/ReadLink", LEVEL_MOUNTS },
    { "/gabion.Meta/GetXattr", LEVEL_MOUNTS },
    { "/gabion.Meta/FindLock", LEVEL_MOUNTS },
    { "/gabion.Meta/Heartbeat", LEVEL_MOUNTS },
    { "/gabion.Meta/NodeHeartbeat", LEVEL_MOUNTS },
    { "/gabion.Meta/AwaitRecall", LEVEL_MOUNTS },
    { "/gabion.Meta/RenewShares", LEVEL_MOUNTS },
    { "/gabion.Meta/ShardStats", LEVEL_MOUNTS },
    { "/gabion.Meta/ListSnapshots", LEVEL_MOUNTS },
    { "/gabion.Meta/Allowance", LEVEL_MOUNTS },
    { "/gabion.Meta/Ancestors", LEVEL_MOUNTS },
    { "/gabion.Meta/Usage", LEVEL_MOUNTS },
    { "/gabion.Block/NodeStats", LEVEL_MOUNTS },
    { "/gabion.Cluster/GetMap", LEVEL_MOUNTS },
    { "/gabion.Cluster/AdmitPolicy", LEVEL_MOUNTS },
    { "/gabion.Cluster/Renew", LEVEL_MOUNTS },
    { "/gabion.Cluster/GetKey", LEVEL_MOUNTS },
    { "/gabion.Rpc/Forward", LEVEL_MOUNTS },
    { "/gabion.Rpc/Echo", LEVEL_MOUNTS },
    { "/gabion.Rpc/Pace", LEVEL_MOUNTS },

    { "/gabion.Block/CheckObjects", LEVEL_ADMINS },
    { "/gabion.Block/VerifyBlock", LEVEL_ADMINS },
    { "/gabion.Block/Scrub", LEVEL_ADMINS },
    { "/gabion.Meta/Changes", LEVEL_MIRRORS },
    { "/gabion.Meta/ChangedRanges", LEVEL_MIRRORS },
    { "/gabion.Meta/Locate", LEVEL_MIRRORS },
    { "/gabion.Meta/CheckShard", LEVEL_ADMINS },
    { "/gabion.Meta/CompareReplicas", LEVEL_ADMINS },
    { "/gabion.Meta/FindExtents", LEVEL_ADMINS },
    { "/gabion.Meta/FindNames", LEVEL_ADMINS },
    { "/gabion.Meta/ReadHistory", LEVEL_ADMINS },
    { "/gabion.Meta/JudgeObjects", LEVEL_ADMINS },
    { "/gabion.Meta/ListCrossings", LEVEL_ADMINS },
    { "/gabion.Meta/ListMounts", LEVEL_ADMINS },
    { "/gabion.Meta/ListObjects", LEVEL_ADMINS },
    { "/gabion.Meta/ListQuotas", LEVEL_MIRRORS },
    { "/gabion.Meta/ReadTrash", LEVEL_MIRRORS },
    { "/gabion.Meta/Trash", LEVEL_ADMINS },
    { "/gabion.Meta/Repair", LEVEL_ADMINS },
    { "/gabion.Meta/Hold", LEVEL_ADMINS },
    { "/gabion.Meta/Pause", LEVEL_ADMINS },
    { "/gabion.Raft/FetchDatabase", LEVEL_ADMINS },

    { "/gabion.Meta/ChangeSnapshot", LEVEL_MIRRORS }, /* checks the action */
    { "/gabion.Meta/SetQuota", LEVEL_CHANGES },
    { "/gabion.Cluster/AddNode", LEVEL_CHANGES },
    { "/gabion.Cluster/Administer", LEVEL_CHANGES },
    { "/gabion.Cluster/ChangeClient", LEVEL_CHANGES },
    { "/gabion.Cluster/ChangeNode", LEVEL_CHANGES },
    { "/gabion.Cluster/DeclareDead", LEVEL_CHANGES },
};

static enum level find_level(const char *method)
{
    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        if (strcmp(rules[i].method, method) == 0) {
            return rules[i].level;
        }
    }
    return LEVEL_NODES;
}

/* A node that is not known yet may have been added a moment ago. */
static bool is_removed(const struct cluster_map *map, const struct role *node)
{
    return node->id <= map->last_node &&
           cluster_map_node(map, (uint32_t)node->id) == NULL;
}

bool access_can_mirror(const struct cluster_client_entry *client)
{
    return client != NULL && client->confines.is_read_only &&
           client->confines.path[0] == '\0' &&
           client->confines.squash == GABION__SQUASH__SQUASH_NONE;
}

/* Returns the reason for denying a client, or NULL. A client that the map does
 * not list yet is admitted, unless its id marks it as confined. */
static const char *find_client_denial(const struct cluster_map *map,
                                      const struct role *role,
                                      enum level level)
{
    const struct cluster_client_entry *client =
        cluster_map_client(map, role->id);

    if (client != NULL && client->is_removed) {
        return "it has been removed";
    }
    if ((client == NULL || client->confines.number == 0) &&
        (role->id & CLUSTER_CONFINED_BITS) == CLUSTER_CONFINED_BITS) {
        return "this node's cluster map does not list the client yet";
    }
    return level == LEVEL_ADMINS || level == LEVEL_CHANGES ||
                   (level == LEVEL_MIRRORS && !access_can_mirror(client))
               ? "only administrators may do that"
               : NULL;
}

/* Without an agreed time, both the local clock and the last agreed time,
 * counted on, must be past the end. One wrong clock thus ends no connection. */
static bool has_expired(struct access *access,
                        const struct certificate *certificate)
{
    int64_t now_ns;

    if (agreed_time_get(access->time, &now_ns) == 0) {
        access->agreed_boot_ns = now_ns - clock_boot_ns();
    } else {
        now_ns =
            MIN(clock_local_ns(), access->agreed_boot_ns + clock_boot_ns());
    }
    return certificate->ends_s != 0 &&
           now_ns / 1000000000 >= certificate->ends_s;
}

/* The calls with which a cluster recovers after most clocks were set far ahead.
 * Renew grants nothing that the connection could not get before the expiry. */
static bool outlasts_expiry(const struct role *role, const char *method)
{
    return strcmp(method, "/gabion.Cluster/Renew") == 0 ||
           (role->kind == ROLE_NODE &&
            strcmp(method, "/gabion.Block/NodeStats") == 0);
}

/* Returns the reason for denying the caller, or NULL. */
static const char *find_denial(const struct access *access,
                               const struct role *role,
                               const char *serial,
                               enum level level)
{
    struct cluster_map *map = map_tracker_get(access->maps);
    const char *fault = NULL;

    if (role->kind == ROLE_NODE) {
        fault = is_removed(map, role) ? "it has been removed" : NULL;
    } else if (role->kind == ROLE_CLIENT) {
        fault = find_client_denial(map, role, level);
    } else if (cluster_admins_is_revoked(map, role->name, serial)) {
        fault = cluster_admins_find(map, role->name, serial) != NULL
                    ? "it has been revoked"
                    : "its name has been revoked, see gabion identity --help";
    }
    if (fault == NULL && role->kind != ROLE_NODE && level == LEVEL_NODES) {
        fault = "only nodes may do that";
    }
    cluster_map_unref(map);
    return fault;
}

/* Log the denial, and describe it in `why` for the caller. */
static void refuse(struct access *access,
                   const struct rpc_caller *caller,
                   const char *method,
                   const char *fault,
                   struct errmsg *why)
{
    char address[RPC_CALLER_ADDRESS_SIZE];
    char name[ROLE_TEXT_SIZE];
    uint64_t n_more;

    role_print(&caller->role, name);
    errmsg_set(why, "the cluster refuses %s: %s", name, fault);
    if (log_limit_allow(&access->refusals, REFUSALS_PERIOD_MS, &n_more) != 0) {
        rpc_caller_address(caller, address);
        log_warn("audit refused=%s who=%s from=%s reason=\"%s\" more=%llu",
                 method, name, address, fault, (unsigned long long)n_more);
    }
}

/* Every program calls GetMap or NodeStats, and none calls them often. */
static void note_caller(struct access *access,
                        const struct role *role,
                        const struct certificate *certificate,
                        const char *method)
{
    if (role->kind == ROLE_ADMIN) {
        admin_recorder_note(access->admins, role->name, certificate);
    }
    if (access->callers != NULL && role->kind != ROLE_NODE &&
        (strcmp(method, "/gabion.Cluster/GetMap") == 0 ||
         strcmp(method, "/gabion.Block/NodeStats") == 0)) {
        callers_note(access->callers, role, certificate);
    }
}

int access_admit(void *context,
                 const struct rpc_caller *caller,
                 const char *method,
                 struct errmsg *why)
{
    struct access *access = context;
    const struct role *role = &caller->role;
    struct certificate certificate;
    const char *fault;

    if (rpc_caller_certificate(caller, &certificate) != 0) {
        errmsg_set(why, "cannot read the certificate");
        return -ENOMEM; /* TLS has verified it */
    }
    fault = find_denial(access, role, certificate.serial, find_level(method));
    if (has_expired(access, &certificate) && !outlasts_expiry(role, method)) {
        fault = "its certificate has expired";
    }
    /* Otherwise a node could obtain the certificate of any role. */
    if (caller->forwarded_from != NULL &&
        strcmp(method, "/gabion.Cluster/Renew") == 0) {
        fault = "a certificate is renewed only over a direct connection";
    }
    if (fault != NULL) {
        refuse(access, caller, method, fault, why);
        return -EACCES;
    }
    if (caller->forwarded_from == NULL) {
        note_caller(access, role, &certificate, method);
    }
    return 0;
}

/* Return the map's entry for the calling client. Returns NULL if the caller is
 * not a listed client, or if no client is confined or limited. */
static const struct cluster_client_entry *find_client(
    const struct cluster_map *map,
    const struct rpc_request *request,
    struct rpc_caller *ret_caller)
{
    return (map->has_confined || map->has_limited) &&
                   rpc_request_caller(request, ret_caller) == 0 &&
                   ret_caller->role.kind == ROLE_CLIENT
               ? cluster_map_client(map, ret_caller->role.id)
               : NULL;
}

/* Authorize the content of a client's request. Errors: -EACCES, with `why` */
static int check_request(struct access *access,
                         const struct cluster_map *map,
                         const struct cluster_client_entry *client,
                         const struct rpc_caller *caller,
                         struct rpc_request *request,
                         struct errmsg *why)
{
    const struct authorizer authorizer = { .map = map,
                                           .confines = &client->confines };
    struct errmsg fault = { "" };

    if (client->confines.number == 0 ||
        authorize_request(&authorizer, rpc_request_message(request), &fault) ==
            0) {
        return 0;
    }
    refuse(access, caller, rpc_request_method(request), fault.text, why);
    return -EACCES;
}

/* rpc_handler. access_admit() has dealt with clients that the map does not
 * list. */
static void authorize_and_throttle(struct rpc_request *request, void *context)
{
    const struct access_wrapper *wrapper = context;
    struct cluster_map *map = map_tracker_get(wrapper->access->maps);
    struct throttle_call call = { .k = map->policy.k,
                                  .request = request,
                                  .handler = wrapper->handler,
                                  .context = wrapper->context };
    struct errmsg why = { "" };
    struct rpc_caller caller;
    const struct cluster_client_entry *client =
        find_client(map, request, &caller);
    int rc = 0;

    if (client != NULL) {
        call.client = client->id;
        call.limits = client->limits;
        rc =
            check_request(wrapper->access, map, client, &caller, request, &why);
    }
    cluster_map_unref(map);
    if (rc != 0) {
        rpc_reject(request, rc, why.text);
    } else {
        throttle_submit(wrapper->access->throttle, &call);
    }
}

void access_wrap_method(struct access *access,
                        struct rpc_method *method,
                        struct access_wrapper *ret_wrapper)
{
    /* The target of a forwarded call checks and limits it. */
    if (find_level(method->path) != LEVEL_MOUNTS ||
        method->request_type == NULL) {
        return;
    }
    *ret_wrapper =
        (struct access_wrapper){ access, method->handler, method->context };
    method->handler = authorize_and_throttle;
    method->context = ret_wrapper;
}

void access_log_change(const struct rpc_request *request)
{
    const char *method = rpc_request_method(request);
    char address[RPC_CALLER_ADDRESS_SIZE];
    char name[ROLE_TEXT_SIZE] = "anybody";
    struct rpc_caller caller;

    if (find_level(method) != LEVEL_CHANGES &&
        find_level(method) != LEVEL_MIRRORS) {
        return;
    }
    if (rpc_request_caller(request, &caller) == 0) {
        role_print(&caller.role, name);
    }
    rpc_caller_address(&caller, address);
    log_info("audit act=%s who=%s from=%s", method, name, address);
}
