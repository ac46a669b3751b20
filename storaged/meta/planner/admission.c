#include <errno.h>
#include <inttypes.h>

#include "common/log.h"
#include "common/tls/join_token.h"
#include "storaged/membership/client_change.h"
#include "storaged/membership/client_numbers.h"
#include "storaged/membership/map_edit.h"
#include "storaged/meta/planner/planner_internal.h"
#include "storaged/meta/query/meta_read_mounts.h"

/* --------------------------------------------------------- change a client */

struct client_edit {
    const Gabion__ChangeClientRequest *request; /* borrowed */
    uint32_t *number;                           /* borrowed: of the client */
};

/* planner_edit; the context is a struct client_edit. */
static int edit_change_client(struct planner *planner,
                              Gabion__ClusterMap *map,
                              const void *context,
                              struct errmsg *msg)
{
    const struct client_edit *edit = context;
    const struct realm_set resting = planner_clients_resting(planner);
    size_t n_before = map->n_client;
    uint64_t next_session = 0;
    int rc =
        SHARD_QUERY(planner->job.shard, meta_read_next_session, &next_session);

    if (rc == 0) {
        rc = client_change_apply(map, edit->request, &resting, edit->number,
                                 msg);
    }
    if (rc == 0 && map->n_client > n_before) {
        client_numbers_begin(map, next_session);
    }
    return rc;
}

void admission_change_client(struct planner *planner, struct rpc_request *rpc)
{
    uint32_t number = 0;
    struct client_edit edit = {
        .request =
            (const Gabion__ChangeClientRequest *)rpc_request_message(rpc),
        .number = &number,
    };
    Gabion__ChangeClientReply reply;
    struct errmsg msg = { "" };
    int rc = planner_change(planner, edit_change_client, &edit, &msg);

    if (rc == -ENOSPC) {
        msg.text[0] = '\0';
        rc = planner_clients_free(planner, &msg);
        rc = rc != 0 ? rc
                     : planner_change(planner, edit_change_client, &edit, &msg);
    }
    if (rc != 0) {
        planner_reply(rpc, rc, &msg);
        return;
    }
    log_info("client %s client=%s",
             edit.request->s3 != nullptr       ? "access key changed"
             : edit.request->limits != nullptr ? "limits changed"
             : edit.request->n_alias > 0       ? "aliases changed"
             : edit.request->name[0] == '\0'   ? "volume changed"
             : edit.request->id != 0           ? "added"
                                               : "removed",
             edit.request->name);
    gabion__change_client_reply__init(&reply);
    reply.number = number;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

/* ------------------------------------------------------------ admit a join */

/* planner_edit; the context is the request. */
static int edit_admit_join(struct planner *,
                           Gabion__ClusterMap *map,
                           const void *context,
                           struct errmsg *msg)
{
    const Gabion__AdmitJoinRequest *request = context;
    int rc = map_edit_admit_join(map, request->node, request->made_ms,
                                 request->join);

    if (rc == -ENOENT) {
        errmsg_set(msg, "the cluster has no node %" PRIu32, request->node);
    } else if (rc == -EEXIST) {
        errmsg_set(msg, JOIN_TOKEN_USED, request->node);
    }
    return rc;
}

void admission_admit_join(struct planner *planner, struct rpc_request *rpc)
{
    const Gabion__AdmitJoinRequest *request =
        (const Gabion__AdmitJoinRequest *)rpc_request_message(rpc);
    struct errmsg msg = { "" };

    planner_reply(rpc, planner_change(planner, edit_admit_join, request, &msg),
                  &msg);
}
