/* The S3 service: the HTTP server, its health endpoint, its metrics and its
 * access log. It listens before the cluster is reachable, and responds with
 * status 503 until it has a backend.
 *
 * All functions must be called from one thread. */
#pragma once

#include "common/err.h"

#include "gateway/backend.h"
#include "gateway/options.h"

/* No bucket can have the name "-". */
#define SERVICE_HEALTH_PATH "/-/health"

/* The service is healthy for this long after service_confirm_health(). */
constexpr int SERVICE_HEALTH_MS = 10000;

struct service;

/* Start listening. `options` is borrowed until service_free().
 * Errors, described in `msg`: those of http_server_new(), and of opening the
 * files that the options name */
MUST_CHECK int service_new(const struct gateway_options *options,
                           struct service **ret_service,
                           struct errmsg *msg);

/* Cut the remaining connections and wait for their requests. NULL is allowed.
 */
void service_free(struct service *service);

/* When the HTTPS certificate expires, since the epoch; 0: there is none. */
int64_t service_https_ends_s(const struct service *service);

/* The address that the service listens on, with the bound port. Borrowed. */
const char *service_address(const struct service *service);

/* Start serving S3 requests. `backend` is borrowed until service_free(). */
void service_attach(struct service *service, const struct backend *backend);

/* Record that the cluster is reachable now. */
void service_confirm_health(struct service *service);

void service_reopen_log(struct service *service);

/* Refuse new connections, and close each open one after its current request.
 * Call it once; service_is_drained() reports the end. */
void service_drain(struct service *service);
bool service_is_drained(struct service *service);
