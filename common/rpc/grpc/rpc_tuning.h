/* Settings of gRPC and its libraries for which it has no interface. */
#pragma once

/* Call this once, before grpc_init(). */
void rpc_tuning_apply(void);

/* Whether Abseil's detection of deadlocks could be switched off. */
bool rpc_tuning_has_found_abseil(void);

/* Whether OpenSSL judges certificates by clock_real_ns(), also inside gRPC. */
bool rpc_tuning_has_corrected_time(void);
