#include "common/rpc/rpc_metrics.h"

#include <string.h>

#include "common/metrics.h"
#include "common/rpc/express/express_budget.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"

int rpc_metrics_error(const ProtobufCMessage *reply)
{
    const ProtobufCMessageDescriptor *type = reply->descriptor;
    const ProtobufCFieldDescriptor *first = type->fields;
    int32_t error;

    if (type->n_fields == 0 || first->id != 1 ||
        first->type != PROTOBUF_C_TYPE_INT32 ||
        first->label == PROTOBUF_C_LABEL_REPEATED ||
        strcmp(first->name, "error") != 0) {
        return 0;
    }
    memcpy(&error, (const char *)reply + first->offset, sizeof error);
    return error;
}

void rpc_metrics_write_client(FILE *page, const struct rpc_client *client)
{
    static const struct metric_table_names names = {
        .seconds = "gabion_rpc_sent_seconds",
        .errors = "gabion_rpc_sent_errors_total",
        .label = "method",
        .help = "RPCs sent to nodes",
    };

    metric_write_table(page, &names, rpc_client_calls(client));
    express_budget_write_metrics(page);
}

void rpc_metrics_write_server(FILE *page, const struct rpc_server *server)
{
    static const struct metric_table_names names = {
        .seconds = "gabion_rpc_served_seconds",
        .errors = "gabion_rpc_served_errors_total",
        .label = "method",
        .help = "RPCs served",
    };

    metric_write_table(page, &names, rpc_server_calls(server));
}
