#include "storaged/access/access.h"

#include <errno.h>
#include <sys/param.h>

#include "cluster/map/cluster_admins.h"
#include "cluster/map/cluster_map.h"
#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/ino.h"
#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "common/rpc/rpc_caller.h"
#include "proto/services.pb-c.h"
#include "storaged/access/admin_recorder.h"
#include "storaged/access/authorize.h"
#include "storaged/access/callers.h"
#include "storaged/access/throttle.h"
#include "storaged/state/map_tracker.h"

constexpr int REFUSALS_PERIOD_MS = 1000;

/* Any other value, known or not, admits only nodes. */
static bool admits_admins(enum rpc_callers callers)
{
    return callers == RPC_FOR_MOUNTS || callers == RPC_FOR_MIRRORS ||
           callers == RPC_FOR_ADMINS || callers == RPC_FOR_ADMINS_LOGGED;
}

/* A node that is not known yet may have been added a moment ago. */
static bool is_removed(const struct cluster_map *map, const struct role *node)
{
    return node->id <= map->last_node &&
           cluster_map_node(map, (uint32_t)node->id) == nullptr;
}

bool access_can_mirror(const struct cluster_client_entry *client)
{
    return client != nullptr && client->confines.is_read_only &&
           client->confines.path[0] == '\0' &&
           client->confines.squash == GABION__SQUASH__SQUASH_NONE;
}

/* Returns the reason for denying a client, or NULL. A client that the map does
 * not list yet is admitted, unless its id marks it as confined. */
static const char *find_client_denial(const struct cluster_map *map,
                                      const struct role *role,
                                      enum rpc_callers callers)
{
    const struct cluster_client_entry *client =
        cluster_map_client(map, role->id);

    if (cluster_reuse_is_removed(map, role->id)) {
        return "it has been removed";
    }
    if ((client == nullptr || client->confines.number == 0) &&
        cluster_reuse_is_confined(role->id)) {
        return "this node's cluster map does not list the client yet, or no "
               "longer";
    }
    return callers == RPC_FOR_ADMINS || callers == RPC_FOR_ADMINS_LOGGED ||
                   (callers == RPC_FOR_MIRRORS && !access_can_mirror(client))
               ? "only administrators may do that"
               : nullptr;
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
static bool outlasts_expiry(const struct role *role,
                            const struct rpc_method *method)
{
    return method == &rpc_cluster_renew ||
           (role->kind == ROLE_NODE && method == &rpc_block_node_stats);
}

/* Returns the reason for denying the caller, or NULL. */
static const char *find_denial(const struct access *access,
                               const struct role *role,
                               const char *serial,
                               enum rpc_callers callers)
{
    struct cluster_map *map = map_tracker_get(access->maps);
    const char *fault = nullptr;

    if (role->kind == ROLE_NODE) {
        fault = is_removed(map, role) ? "it has been removed" : nullptr;
    } else if (role->kind == ROLE_CLIENT) {
        fault = find_client_denial(map, role, callers);
    } else if (cluster_admins_is_revoked(map, role->name, serial)) {
        fault = cluster_admins_find(map, role->name, serial) != nullptr
                    ? "it has been revoked"
                    : "its name has been revoked, see gabion identity --help";
    }
    if (fault == nullptr && role->kind != ROLE_NODE &&
        !admits_admins(callers)) {
        fault = "only nodes may do that";
    }
    cluster_map_unref(map);
    return fault;
}

/* Log the denial, and describe it in `why` for the caller. */
static void refuse(struct access *access,
                   const struct rpc_caller *caller,
                   const struct rpc_method *method,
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
                 method->path, name, address, fault,
                 (unsigned long long)n_more);
    }
}

/* Every program calls GetMap or NodeStats, and none calls them often. */
static void note_caller(struct access *access,
                        const struct role *role,
                        const struct certificate *certificate,
                        const struct rpc_method *method)
{
    if (role->kind == ROLE_ADMIN) {
        admin_recorder_note(access->admins, role->name, certificate);
    }
    if (access->callers != nullptr && role->kind != ROLE_NODE &&
        (method == &rpc_cluster_get_map || method == &rpc_block_node_stats)) {
        callers_note(access->callers, role, certificate);
    }
}

int access_admit(void *context,
                 const struct rpc_caller *caller,
                 const struct rpc_method *method,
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
    fault = find_denial(access, role, certificate.serial, method->callers);
    if (has_expired(access, &certificate) && !outlasts_expiry(role, method)) {
        fault = "its certificate has expired";
    }
    /* Otherwise a node could obtain the certificate of any role. */
    if (caller->forwarded_from != nullptr && method == &rpc_cluster_renew) {
        fault = "a certificate is renewed only over a direct connection";
    }
    if (fault != nullptr) {
        refuse(access, caller, method, fault, why);
        return -EACCES;
    }
    if (caller->forwarded_from == nullptr) {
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
               : nullptr;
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
        authorize_request(&authorizer, rpc_request_method(request),
                          rpc_request_message(request), &fault) == 0) {
        return 0;
    }
    refuse(access, caller, rpc_request_method(request), fault.text, why);
    return -EACCES;
}

/* The root's annotation is the master secret of S3. A client that could set it
 * would know it, and one that could compare it could test its guesses.
 * Errors: -EACCES, with `why` */
static int check_secret(struct access *access,
                        struct rpc_request *request,
                        struct errmsg *why)
{
    const Gabion__SubmitRequest *submit =
        (const void *)rpc_request_message(request);
    struct rpc_caller caller;

    for (size_t i = 0;
         rpc_request_method(request) == &rpc_meta_submit && i < submit->n_op;
         i++) {
        const Gabion__Op *op = submit->op[i];

        if (op->body_case == GABION__OP__BODY_ANNOTATE &&
            op->annotate != nullptr && op->annotate->ino == FILESYSTEM_ROOT &&
            rpc_request_caller(request, &caller) == 0 &&
            caller.role.kind == ROLE_CLIENT) {
            refuse(access, &caller, &rpc_meta_submit,
                   "only administrators may set the master secret", why);
            return -EACCES;
        }
    }
    return 0;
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
    int rc = check_secret(wrapper->access, request, &why);

    if (rc == 0 && client != nullptr) {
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
                        struct rpc_binding *binding,
                        struct access_wrapper *ret_wrapper)
{
    /* The target of a forwarded call checks and limits it. */
    if (binding->method->callers != RPC_FOR_MOUNTS ||
        binding->method->request_type == nullptr) {
        return;
    }
    *ret_wrapper =
        (struct access_wrapper){ access, binding->handler, binding->context };
    binding->handler = authorize_and_throttle;
    binding->context = ret_wrapper;
}

void access_log_change(const struct rpc_request *request)
{
    const struct rpc_method *method = rpc_request_method(request);
    char address[RPC_CALLER_ADDRESS_SIZE];
    char name[ROLE_TEXT_SIZE] = "anybody";
    struct rpc_caller caller;

    if (method->callers != RPC_FOR_ADMINS_LOGGED &&
        method->callers != RPC_FOR_MIRRORS) {
        return;
    }
    if (rpc_request_caller(request, &caller) == 0) {
        role_print(&caller.role, name);
    }
    rpc_caller_address(&caller, address);
    log_info("audit act=%s who=%s from=%s", method->path, name, address);
}
