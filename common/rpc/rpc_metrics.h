/* How RPCs are counted, by those who serve and those who call. */
#pragma once

#include <stdio.h>

#include <protobuf-c/protobuf-c.h>

struct rpc_client;
struct rpc_server;

/* What the calls of a method are called: "PutBlock". Part of `path`. */
const char *rpc_metrics_name(const char *path);

/* What an answer says of its call: its field number 1 if that is an int32 named
 * `error`, as in all of Gabion's, else 0. Anything, when a peer has sent it. */
int rpc_metrics_error(const ProtobufCMessage *reply);

/* Write what has been called, and served, to a page of common/metrics.h. */
void rpc_metrics_write_client(FILE *page, const struct rpc_client *client);
void rpc_metrics_write_server(FILE *page, const struct rpc_server *server);
