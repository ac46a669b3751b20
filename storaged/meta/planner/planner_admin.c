/* Serves Cluster.Administer, and ends maintenance at its time limit.
 */
#include <errno.h>
#include <inttypes.h>

#include "cluster/map/cluster_settings.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/rpc/rpc_caller.h"
#include "storaged/membership/admin_change.h"
#include "storaged/membership/identity_change.h"
#include "storaged/meta/planner/planner_internal.h"

static uint64_t real_ms(void)
{
    return (uint64_t)(clock_real_ns() / 1000000);
}

/* Errors: those of identity_change_check_caller(), -ENOMEM */
static int check_caller(const Gabion__ClusterMap *map,
                        const struct rpc_request *rpc,
                        struct errmsg *msg)
{
    struct certificate certificate;
    struct rpc_caller caller;

    if (rpc_request_caller(rpc, &caller) != 0 ||
        caller.role.kind != ROLE_ADMIN) {
        return 0;
    }
    if (rpc_caller_certificate(&caller, &certificate) != 0) {
        return -ENOMEM;
    }
    return identity_change_check_caller(map, caller.role.name,
                                        certificate.serial, msg);
}

/* planner_edit; the context is the rpc_request. */
static int edit_request(struct planner *,
                        Gabion__ClusterMap *map,
                        const void *context,
                        struct errmsg *msg)
{
    const Gabion__AdministerRequest *request =
        (const Gabion__AdministerRequest *)rpc_request_message(context);
    int rc = check_caller(map, context, nullptr);

    if (rc == 0) {
        rc = admin_change_apply(map, request, real_ms(), msg);
    }
    return rc == 0 ? check_caller(map, context, msg) : rc;
}

static void log_change(const Gabion__AdministerRequest *request)
{
    if (request->body_case == GABION__ADMINISTER_REQUEST__BODY_SETTING) {
        const Gabion__SetSetting *change = request->setting;

        log_info("setting changed %s=%s", cluster_setting_name(change->setting),
                 cluster_setting_print(change->setting, change->value).text);
    } else if (request->body_case == GABION__ADMINISTER_REQUEST__BODY_EVICT) {
        for (size_t i = 0; i < request->evict->n_session; i++) {
            log_warn("mount evicted session=%" PRIx64,
                     request->evict->session[i]);
        }
    } else if (request->body_case == GABION__ADMINISTER_REQUEST__BODY_SHARDS) {
        log_info("target of the slots changed shards=%" PRIu32,
                 request->shards->n_shards);
    } else if (request->body_case ==
               GABION__ADMINISTER_REQUEST__BODY_IDENTITY) {
        static const char *const actions[] = { "seen", "added", "revoked" };
        const Gabion__AdminIdentity *identity = request->identity->identity;

        log_info("audit %s=admin/%s serial=%s",
                 actions[request->identity->action], identity->name,
                 identity->serial[0] != '\0' ? identity->serial : "all");
    } else {
        const Gabion__SetMaintenance *change = request->maintenance;

        for (size_t i = 0; i < change->n_node; i++) {
            log_info("maintenance %s node=%" PRIu32 " seconds=%" PRIu32,
                     change->duration_s > 0 ? "started" : "cancelled",
                     change->node[i], change->duration_s);
        }
    }
}

void planner_admin_serve(struct planner *planner, struct rpc_request *rpc)
{
    const Gabion__AdministerRequest *request =
        (const Gabion__AdministerRequest *)rpc_request_message(rpc);
    struct errmsg msg = { "" };
    int rc = planner_change(planner, edit_request, rpc, &msg);

    if (rc == 0) {
        log_change(request);
    }
    planner_reply(rpc, rc, &msg);
}

/* planner_edit */
static int edit_maintenance(struct planner *,
                            Gabion__ClusterMap *map,
                            const void *,
                            struct errmsg *)
{
    return admin_change_end_maintenance(map, real_ms());
}

void planner_admin_end_maintenance(struct planner *planner,
                                   const struct cluster_map *map)
{
    uint64_t now_ms = real_ms();

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        struct errmsg msg = { "" };

        if (node->maintenance_until_ms != 0 &&
            (node->is_dead || node->maintenance_until_ms <= now_ms) &&
            planner_change(planner, edit_maintenance, nullptr, &msg) == 0) {
            log_info("maintenance ended node=%" PRIu32, node->id);
        }
    }
}
