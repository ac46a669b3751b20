/* Several connections for the data of one peer. With Linux's default buffers,
 * one carries only about 50 MiB/s over a round trip of 50 ms. Thread-safe. */
#pragma once

#include <stddef.h>

struct rpc_client;

constexpr unsigned RPC_SPREAD_LINKS = 3;

/* From now on, RPC_DATA calls take turns on RPC_SPREAD_LINKS connections. */
void rpc_client_spread_data(struct rpc_client *client);

/* The number of those connections: 1 until that call. */
size_t rpc_client_n_data_links(const struct rpc_client *client);
