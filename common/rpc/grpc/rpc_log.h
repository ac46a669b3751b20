/* Routing gRPC's log to Gabion's. For the rpc_* modules only.
 *
 * Older versions of gRPC, such as 1.51, accept a log callback. Newer ones log
 * through Abseil, which has only a C++ interface. meson.build selects
 * rpc_log_gpr.c or rpc_log_absl.cc. */
#pragma once

/* Pass gRPC's messages to `sink` instead of stderr. It runs on any thread. Call
 * this once, before grpc_init(). */
void rpc_log_redirect(void (*sink)(const char *file,
                                   int line,
                                   const char *message));
