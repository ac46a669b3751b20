/* The Controller service: volumes. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/usage/quota.h"
#include "common/log.h"

#include "csi/access.h"
#include "csi/services.h"
#include "csi/store/claim.h"
#include "csi/store/ids.h"
#include "csi/store/parameters.h"
#include "csi/store/remover.h"

constexpr int64_t DEFAULT_SIZE = INT64_C(1) << 30;

/* The specification's ControllerServiceCapability.RPC.Type. */
enum {
    CREATE_DELETE_VOLUME = 1,
    CREATE_DELETE_SNAPSHOT = 5,
    LIST_SNAPSHOTS = 6,
    CLONE_VOLUME = 7,
    EXPAND_VOLUME = 9,
    SINGLE_NODE_MULTI_WRITER = 13,
};

int controller_get_capabilities(struct call *call, const void *, void *out)
{
    static const int types[] = { CREATE_DELETE_VOLUME,
                                 CREATE_DELETE_SNAPSHOT,
                                 LIST_SNAPSHOTS,
                                 CLONE_VOLUME,
                                 EXPAND_VOLUME,
                                 SINGLE_NODE_MULTI_WRITER,
                                 0 };

    identity_list_capabilities(call, types, out);
    return 0;
}

static int enter_and_lock(struct call *call, const char *id)
{
    int rc = call_enter(call);

    return rc != 0 ? rc : call_lock(call, id, true);
}

static int require_access(struct call *call,
                          Csi__Access *const *wanted,
                          size_t n)
{
    int rc = access_check_all(call, wanted, n);

    return rc == -EOPNOTSUPP ? -EINVAL : rc;
}

/* `range` may be NULL. */
static int choose_size(struct call *call,
                       const Csi__Range *range,
                       int64_t *ret_size)
{
    int64_t least = range != nullptr ? range->required_bytes : 0;
    int64_t most = range != nullptr ? range->limit_bytes : 0;

    if (least < 0 || most < 0) {
        return CALL_FAIL(call, -EINVAL, "the capacity is negative");
    }
    if (most != 0 && least > most) {
        return CALL_FAIL(call, -ERANGE,
                         "the required capacity exceeds its limit");
    }
    if (least > (int64_t)QUOTA_AMOUNT_MAX) {
        return CALL_FAIL(call, -ERANGE, "a volume has at most 1 EiB");
    }
    *ret_size =
        least != 0 ? least : MIN(most != 0 ? most : INT64_MAX, DEFAULT_SIZE);
    return 0;
}

static bool is_in_range(int64_t size, const Csi__Range *range)
{
    return range == nullptr ||
           (size >= range->required_bytes &&
            (range->limit_bytes == 0 || size <= range->limit_bytes));
}

static int parse_source(struct call *call,
                        const Csi__Source *source,
                        struct claim *claim)
{
    claim->from_snapshot = "";
    claim->from_volume = "";
    if (source == nullptr) {
        return 0;
    }
    if ((source->snapshot == nullptr) == (source->volume == nullptr)) {
        return CALL_FAIL(call, -EINVAL,
                         "the source must be a snapshot or a volume");
    }
    if (source->snapshot != nullptr) {
        claim->from_snapshot = source->snapshot->id;
        return call_require(call, "snapshot_id", source->snapshot->id);
    }
    claim->from_volume = source->volume->id;
    return call_require(call, "volume_id", source->volume->id);
}

static int parse_creation(struct call *call,
                          const Csi__CreateVolume *request,
                          struct claim *ret_claim)
{
    char *id = nullptr;
    int rc = id_from_name(call, request->name, &id);

    ret_claim->id = id;
    if (rc == 0) {
        rc = require_access(call, request->volume_capabilities,
                            request->n_volume_capabilities);
    }
    if (rc == 0 && (request->n_mutable_parameters > 0 ||
                    request->accessibility_requirements != nullptr)) {
        rc = CALL_FAIL(call, -EINVAL,
                       "mutable parameters and topologies are not supported");
    }
    if (rc == 0) {
        rc = choose_size(call, request->capacity_range, &ret_claim->size);
    }
    if (rc == 0) {
        rc = parameters_parse(call, request->parameters, request->n_parameters,
                              &ret_claim->parameters);
    }
    return rc != 0
               ? rc
               : parse_source(call, request->volume_content_source, ret_claim);
}

static int check_compatible(struct call *call,
                            const struct claim *found,
                            const struct claim *wanted,
                            const Csi__Range *range)
{
    const char *difference = nullptr;

    if (!is_in_range(found->size, range)) {
        difference = "another capacity";
    } else if (!json_equal(found->parameters, wanted->parameters)) {
        difference = "other parameters";
    } else if (strcmp(found->from_snapshot, wanted->from_snapshot) != 0 ||
               strcmp(found->from_volume, wanted->from_volume) != 0) {
        difference = "another source";
    }
    return difference == nullptr
               ? 0
               : CALL_FAIL(call, -EEXIST, "the volume %s exists with %s",
                           found->id, difference);
}

int controller_create(struct call *call, const void *in, void *out)
{
    const Csi__CreateVolume *request = in;
    Csi__Volume *volume = CALL_NEW(call, Volume, volume);
    struct claim wanted;
    struct claim found;
    int rc = parse_creation(call, request, &wanted);

    if (rc == 0) {
        rc = enter_and_lock(call, wanted.id);
    }
    if (rc != 0) {
        return rc;
    }
    rc = claim_read(call, wanted.id, &found);
    if (rc == 0) {
        rc = check_compatible(call, &found, &wanted, request->capacity_range);
        rc = rc != 0 ? rc : claim_sync(call);
        wanted.size = found.size;
    } else if (rc == -ENOENT) {
        rc = claim_create(call, &wanted);
        if (rc == 0) {
            log_info("created a volume id=%s bytes=%" PRId64, wanted.id,
                     wanted.size);
        } else {
            call_unlock(call, wanted.id);
            remover_wake(call->driver->remover);
        }
    }
    volume->volume_id = arena_strdup(&call->arena, wanted.id);
    volume->capacity_bytes = wanted.size;
    volume->content_source = request->volume_content_source;
    ((Csi__CreatedVolume *)out)->volume = volume;
    return rc;
}

/* Returns -ENOENT, or refuses to change an existing directory. */
static int refuse_other(struct call *call, const char *id, const char *verb)
{
    int rc = call_enter(call);

    if (rc == 0) {
        rc = claim_open_volume(call, id);
    }
    return rc < 0
               ? rc
               : CALL_FAIL(call, -EINVAL,
                           "the driver has not created %s, and does not %s it",
                           id, verb);
}

int controller_delete(struct call *call, const void *in, void *)
{
    const char *id = ((const Csi__Reference *)in)->id;
    int rc = call_require(call, "volume_id", id);

    if (rc == 0 && !id_is_claim(id)) {
        rc = refuse_other(call, id, "delete");
        return rc == -ENOENT ? 0 : rc;
    }
    if (rc == 0) {
        rc = call_enter(call);
    }
    if (rc != 0) {
        return rc;
    }
    /* The remover keeps the lock of a large claim for a long time. */
    rc = claim_read(call, id, &(struct claim){ 0 });
    if (rc == -ENOENT) {
        return claim_sync(call);
    }
    rc = call_lock(call, id, true);
    if (rc == 0) {
        rc = claim_delete(call, id);
        call_unlock(call, id);
        remover_wake(call->driver->remover);
    }
    if (rc == 0) {
        log_info("deleted a volume id=%s", id);
    }
    return rc;
}

/* Errors: -EOPNOTSUPP the volume does not have them */
static int check_parameters(struct call *call, const Csi__Validate *request)
{
    struct claim claim = { 0 };
    json_t *wanted;
    int rc = id_is_claim(request->volume_id)
                 ? claim_read(call, request->volume_id, &claim)
                 : 0;

    if (rc != 0) {
        return rc;
    }
    if (parameters_parse(call, request->parameters, request->n_parameters,
                         &wanted) != 0) {
        return -EOPNOTSUPP;
    }
    if (request->n_mutable_parameters > 0 ||
        (json_object_size(wanted) > 0 &&
         !json_equal(wanted, claim.parameters))) {
        return CALL_FAIL(call, -EOPNOTSUPP, "the volume has other parameters");
    }
    return 0;
}

int controller_validate(struct call *call, const void *in, void *out)
{
    const Csi__Validate *request = in;
    Csi__Validated *reply = out;
    int verdict = access_check_all(call, request->volume_capabilities,
                                   request->n_volume_capabilities);
    int rc = verdict == -EINVAL
                 ? verdict
                 : call_require(call, "volume_id", request->volume_id);

    if (rc == 0) {
        rc = call_enter(call);
    }
    if (rc == 0) {
        rc = claim_open_volume(call, request->volume_id);
    }
    if (rc >= 0) {
        rc = verdict != 0 ? verdict : check_parameters(call, request);
    }
    if (rc == -EOPNOTSUPP) {
        reply->message = call->msg.text;
        return 0;
    }
    reply->confirmed = CALL_NEW(call, Confirmed, confirmed);
    reply->confirmed->n_volume_context = request->n_volume_context;
    reply->confirmed->volume_context = request->volume_context;
    reply->confirmed->n_volume_capabilities = request->n_volume_capabilities;
    reply->confirmed->volume_capabilities = request->volume_capabilities;
    reply->confirmed->n_parameters = request->n_parameters;
    reply->confirmed->parameters = request->parameters;
    return rc;
}

static int parse_expansion(struct call *call,
                           const Csi__Expand *request,
                           int64_t *ret_size)
{
    const Csi__Range *range = request->capacity_range;
    int rc = call_require(call, "volume_id", request->volume_id);

    if (rc == 0 && (range == nullptr ||
                    (range->required_bytes == 0 && range->limit_bytes == 0))) {
        rc = CALL_FAIL(call, -EINVAL, "capacity_range is missing");
    }
    if (rc == 0 && request->volume_capability != nullptr) {
        rc = require_access(call, &request->volume_capability, 1);
    }
    return rc != 0 ? rc : choose_size(call, range, ret_size);
}

int controller_expand(struct call *call, const void *in, void *out)
{
    const Csi__Expand *request = in;
    struct claim claim = { 0 };
    int64_t size = 0;
    int rc = parse_expansion(call, request, &size);

    if (rc == 0 && !id_is_claim(request->volume_id)) {
        return refuse_other(call, request->volume_id, "expand");
    }
    if (rc == 0) {
        rc = enter_and_lock(call, request->volume_id);
    }
    if (rc == 0) {
        rc = claim_read(call, request->volume_id, &claim);
    }
    if (rc == 0 && claim.size < request->capacity_range->required_bytes) {
        rc = claim_resize(call, &claim, size);
    }
    ((Csi__Expanded *)out)->capacity_bytes = claim.size;
    return rc;
}
