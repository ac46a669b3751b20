#include "ctl/cluster/confirm_time.h"

#include <errno.h>

#include "cli/consent.h"
#include "cli/output/mirror_figures.h"
#include "cluster/calls/routes.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/clock.h"
#include "ctl/status/status.h"

constexpr int STATUS_MS = 3000;

/* One node is enough, because the others read its clock. `boot_ms` is the
 * confirmed time less clock_boot_ms(). */
static int send_to_nodes(const struct tree_call *call,
                         const struct cluster_status *status,
                         int64_t boot_ms,
                         struct errmsg *msg)
{
    const struct cluster_map *map = status->map;
    bool has_succeeded = false;
    int rc = -EHOSTUNREACH;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (status->nodes[i].up) {
            rc = CALL_CONFIRM_TIME(
                TO_NODE(call->rpc, map->id, &map->nodes[i], ROUTE_COMMAND_MS),
                nullptr, .time_ms = boot_ms + clock_boot_ms());
            has_succeeded |= rc == 0;
        }
    }
    if (!has_succeeded) {
        errmsg_set(msg, "no node has accepted the time: %s", err_text(rc));
        return rc;
    }
    (void)fputs("The time is confirmed.\n", call->file);
    return 0;
}

static int confirm(const struct tree_call *call,
                   const struct cluster_status *status,
                   struct errmsg *msg)
{
    const struct status_expiry expiry = status_find_expiry(status);
    int64_t boot_ms = expiry.agreed_ms - clock_boot_ms();
    struct errmsg warning;
    int rc;

    if (expiry.agreed_ms == 0) {
        errmsg_set(msg,
                   "the nodes do not agree on the time: see gabion status");
        return -EAGAIN;
    }
    if (expiry.lag_ms == 0) {
        (void)fputs("Expiry already follows the clocks.\n", call->file);
        return 0;
    }
    errmsg_set(&warning,
               "the nodes' time is %s. Whatever was to expire in the %s before "
               "that will be deleted, or lose its lock",
               snapshot_time_text(expiry.agreed_ms).text,
               mirror_age_text((uint64_t)expiry.lag_ms).text);
    rc = consent_ask(warning.text, tree_call_has(call, "yes"), msg);
    return rc != 0 ? rc : send_to_nodes(call, status, boot_ms, msg);
}

int confirm_time_run(const struct tree_call *call, struct errmsg *msg)
{
    struct cluster_status status = { 0 };
    int rc = status_collect(call->rpc, call->map, clock_mono_ms() + STATUS_MS,
                            &status);

    if (rc == 0) {
        rc = confirm(call, &status, msg);
    }
    status_clear(&status);
    return rc;
}
