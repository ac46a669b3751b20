/* RPC metrics of servers and clients. */
#pragma once

#include <stdio.h>

#include <protobuf-c/protobuf-c.h>

struct rpc_client;
struct rpc_server;

/* Return the error in a reply: field number 1 if it is an int32 named `error`,
 * as in all of Gabion's replies, otherwise 0. A reply from a peer may hold any
 * value. */
int rpc_metrics_error(const ProtobufCMessage *reply);

/* Write the statistics of calls made or served to a page (common/metrics.h). */
void rpc_metrics_write_client(FILE *page, const struct rpc_client *client);
void rpc_metrics_write_server(FILE *page, const struct rpc_server *server);
