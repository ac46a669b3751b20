/* The Identity service, and the registration with the kubelet. */
#include <assert.h>

#include "common/log.h"

#include "csi/services.h"

constexpr int CAPABILITIES_MAX = 8;

/* Of the specification's PluginCapability. */
constexpr int CONTROLLER_SERVICE = 1;
constexpr int ONLINE_EXPANSION = 1;

static Csi__Kind *new_kind(struct call *call, int type)
{
    Csi__Kind *kind = CALL_NEW(call, Kind, kind);

    kind->type = type;
    return kind;
}

static Csi__Capability *add_capability(struct call *call,
                                       Csi__Capabilities *reply)
{
    Csi__Capability *capability = CALL_NEW(call, Capability, capability);

    assert(reply->n_capabilities < CAPABILITIES_MAX);
    reply->capabilities[reply->n_capabilities++] = capability;
    return capability;
}

void identity_list_capabilities(struct call *call,
                                const int *types,
                                Csi__Capabilities *reply)
{
    reply->capabilities =
        arena_array(&call->arena, CAPABILITIES_MAX, sizeof(void *));
    for (; *types != 0; types++) {
        add_capability(call, reply)->call = new_kind(call, *types);
    }
}

int identity_get_info(struct call *call, const void *, void *out)
{
    Csi__PluginInfo *reply = out;

    reply->name = arena_strdup(&call->arena, call->driver->name);
    reply->vendor_version = arena_strdup(&call->arena, GABION_VERSION);
    return 0;
}

/* These are the capabilities of all instances together. */
int identity_get_capabilities(struct call *call, const void *, void *out)
{
    static const int services[] = { CONTROLLER_SERVICE, 0 };

    identity_list_capabilities(call, services, out);
    add_capability(call, out)->expansion = new_kind(call, ONLINE_EXPANSION);
    return 0;
}

/* An error would have the driver restarted, which brings back no mount. */
int identity_probe(struct call *call, const void *, void *out)
{
    Csi__Readiness *reply = out;

    reply->ready = CALL_NEW(call, Flag, flag);
    reply->ready->value = call_enter(call) == 0;
    if (!reply->ready->value) {
        log_warn("not ready: %s", call->msg.text);
    }
    return 0;
}

int identity_register(struct call *call, const void *, void *out)
{
    Csi__Registration *reply = out;

    reply->type = arena_strdup(&call->arena, "CSIPlugin");
    reply->name = arena_strdup(&call->arena, call->driver->name);
    reply->endpoint =
        arena_strdup(&call->arena, call->driver->kubelet_endpoint);
    reply->n_supported_versions = 1;
    reply->supported_versions = ARENA_NEW(&call->arena, char *, 1);
    reply->supported_versions[0] = arena_strdup(&call->arena, "1.0.0");
    return 0;
}

/* The kubelet repeats a registration that has failed. */
int identity_note_registration(struct call *call, const void *in, void *)
{
    const Csi__RegistrationStatus *status = in;

    if (status->plugin_registered) {
        log_info("registered with the kubelet");
    } else {
        errmsg_set(&call->msg, "%s", status->error);
        log_error("the kubelet has refused the driver: %s", call->msg.text);
    }
    return 0;
}
