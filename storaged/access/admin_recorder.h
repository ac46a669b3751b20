/* Enters the certificates of administrators in the cluster map when they are
 * first used, because they can be issued without the cluster. Thread-safe. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/tls/certificate.h"

struct admin_recorder;
struct map_tracker;

/* `rpc` and `maps` are borrowed. Errors: -ENOMEM */
MUST_CHECK int admin_recorder_new(struct rpc_client *rpc,
                                  struct map_tracker *maps,
                                  struct admin_recorder **ret_recorder);

/* It must be stopped or never started. NULL is allowed. */
void admin_recorder_free(struct admin_recorder *recorder);

/* Errors: -EAGAIN no thread */
MUST_CHECK int admin_recorder_start(struct admin_recorder *recorder);
void admin_recorder_stop(struct admin_recorder *recorder);

/* Record a certificate of admin/`name` in the background, once the feature
 * level allows it. If too many are waiting, it is left for its next use. */
void admin_recorder_note(struct admin_recorder *recorder,
                         const char *name,
                         const struct certificate *certificate);
