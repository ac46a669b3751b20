#include "csi/server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/container.h"
#include "common/log.h"
#include "common/rpc/rpc_server.h"
#include "common/rpc_address.h"
#include "common/text/utf8.h"
#include "common/thread/thread_pool.h"

#include "csi/services.h"

/* Calls that need only this machine have threads of their own, so that they are
 * served while all others wait for the cluster. */
enum lane {
    LOCAL,
    REMOTE,
    LANES
};

static const unsigned lane_threads[LANES] = { [LOCAL] = 2, [REMOTE] = 32 };

struct method {
    struct rpc_method rpc; /* first: the RPC layer returns its address */
    csi_handler *handler;
    unsigned service;
    enum lane lane;
};

#define METHOD(service, prefix, name, in, out, handler, lane) \
    {                                                         \
        { .path = prefix name,                                \
          .request_type = &csi__##in##__descriptor,           \
          .reply_type = &csi__##out##__descriptor },          \
            handler, service, lane                            \
    }
#define IDENTITY(...) METHOD(SERVICE_IDENTITY, "/csi.v1.Identity/", __VA_ARGS__)
#define CONTROLLER(...) \
    METHOD(SERVICE_CONTROLLER, "/csi.v1.Controller/", __VA_ARGS__)
#define NODE(...) METHOD(SERVICE_NODE, "/csi.v1.Node/", __VA_ARGS__)
#define KUBELET(...)                                                  \
    METHOD(SERVICE_REGISTRATION, "/pluginregistration.Registration/", \
           __VA_ARGS__)

static const struct method methods[] = {
    IDENTITY("GetPluginInfo", empty, plugin_info, identity_get_info, LOCAL),
    IDENTITY("GetPluginCapabilities",
             empty,
             capabilities,
             identity_get_capabilities,
             LOCAL),
    IDENTITY("Probe", empty, readiness, identity_probe, REMOTE),
    CONTROLLER("ControllerGetCapabilities",
               empty,
               capabilities,
               controller_get_capabilities,
               LOCAL),
    CONTROLLER("CreateVolume",
               create_volume,
               created_volume,
               controller_create,
               REMOTE),
    CONTROLLER("DeleteVolume", reference, empty, controller_delete, REMOTE),
    CONTROLLER("ValidateVolumeCapabilities",
               validate,
               validated,
               controller_validate,
               REMOTE),
    CONTROLLER("ControllerExpandVolume",
               expand,
               expanded,
               controller_expand,
               REMOTE),
    CONTROLLER("CreateSnapshot",
               create_snapshot,
               snapshot_entry,
               controller_create_snapshot,
               REMOTE),
    CONTROLLER("DeleteSnapshot",
               reference,
               empty,
               controller_delete_snapshot,
               REMOTE),
    CONTROLLER("ListSnapshots",
               list_snapshots,
               snapshot_list,
               controller_list_snapshots,
               REMOTE),
    NODE("NodeGetCapabilities",
         empty,
         capabilities,
         node_get_capabilities,
         LOCAL),
    NODE("NodeGetInfo", empty, node_info, node_get_info, LOCAL),
    NODE("NodePublishVolume", publish, empty, node_publish, REMOTE),
    NODE("NodeUnpublishVolume", publication, empty, node_unpublish, LOCAL),
    NODE("NodeGetVolumeStats", publication, stats, node_get_stats, REMOTE),
    KUBELET("GetInfo", empty, registration, identity_register, LOCAL),
    KUBELET("NotifyRegistrationStatus",
            registration_status,
            empty,
            identity_note_registration,
            LOCAL),
};

/* These last as long as the process. */
static struct thread_pool *pools[LANES];

struct job {
    struct pool_job link;
    struct rpc_request *request; /* owned until the reply */
    const struct driver *driver; /* borrowed */
};

static const struct method *method_of(const struct rpc_request *request)
{
    return (const struct method *)rpc_request_method(request);
}

static enum rpc_code code_of(int error)
{
    switch (error) {
    case -EINVAL:
        return RPC_CODE_INVALID_ARGUMENT;
    case -ENOENT:
        return RPC_CODE_NOT_FOUND;
    case -EEXIST:
        return RPC_CODE_ALREADY_EXISTS;
    case -ENOSPC:
        return RPC_CODE_RESOURCE_EXHAUSTED;
    case -EBUSY:
        return RPC_CODE_FAILED_PRECONDITION;
    case -EAGAIN:
        return RPC_CODE_ABORTED;
    case -ERANGE:
        return RPC_CODE_OUT_OF_RANGE;
    case -EHOSTUNREACH:
        return RPC_CODE_UNAVAILABLE;
    default:
        return RPC_CODE_INTERNAL;
    }
}

static void serve(struct pool_job *link)
{
    struct job *job = CONTAINER_OF(link, struct job, link);
    const struct method *method = method_of(job->request);
    struct call call;
    void *reply;
    int rc;

    call_init(&call, job->driver);
    reply = call_new_message(&call, method->rpc.reply_type);
    rc = method->handler(&call, rpc_request_message(job->request), reply);
    /* It quotes a part of the request, which may end inside a character. */
    utf8_replace_invalid(call.msg.text);
    if (rc == 0) {
        rpc_reply(job->request, reply, nullptr, 0, 0);
    } else {
        log_warn("call failed: %s method=%s", call.msg.text,
                 strrchr(method->rpc.path, '/') + 1);
        rpc_reject_with(job->request, rc, code_of(rc), call.msg.text);
    }
    call_close(&call);
    free(job);
}

static void submit(struct rpc_request *request, void *driver)
{
    struct job *job = malloc(sizeof *job);

    if (job == nullptr) {
        rpc_reject(request, -ENOMEM, "out of memory");
        return;
    }
    *job = (struct job){ { .run = serve }, request, driver };
    thread_pool_submit(pools[method_of(request)->lane], &job->link);
}

int server_start(const struct driver *driver,
                 const char *path,
                 unsigned services,
                 struct errmsg *msg)
{
    char address[RPC_TARGET_SIZE_MAX];
    const struct rpc_guard guard = { .listen = address };
    struct rpc_bindings bindings = { 0 };
    struct rpc_server *server;
    int rc = 0;

    (void)snprintf(address, sizeof address, "unix:%s", path);
    for (size_t i = 0; i < sizeof methods / sizeof *methods; i++) {
        if ((methods[i].service & services) != 0) {
            rpc_bind(&bindings, &methods[i].rpc, submit,
                     (void *)(uintptr_t)driver);
        }
    }
    errmsg_set(msg, "cannot start threads");
    for (size_t i = 0; rc == 0 && i < LANES; i++) {
        if (pools[i] == nullptr) {
            rc = thread_pool_new_shared("call", lane_threads[i], &pools[i]);
        }
    }
    if (rc == 0) {
        rc =
            rpc_server_new(&guard, bindings.items, bindings.n, 1, &server, msg);
    }
    return rc != 0 ? rc : rpc_server_start(server);
}
