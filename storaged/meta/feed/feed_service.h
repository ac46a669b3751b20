/* Serves the listeners of a shard's feed, and keeps the shard recording while
 * there are any (docs/design/feed.md). Thread-safe. */
#pragma once

#include "storaged/meta/shard/shard_job.h"

struct feed_service;
extern const struct shard_job_type feed_service_job;

/* Serve and consume a ReadFeed or ReadFeedNames request. */
void feed_service_serve(struct feed_service *service, struct rpc_request *rpc);

/* Call this when the leader or the slots have changed. */
void feed_service_wake(struct feed_service *service);

/* Call this after each log entry. It is cheap. */
void feed_service_applied(struct feed_service *service);

/* Whether the shard is recording. */
bool feed_service_is_on(struct shard *shard);
