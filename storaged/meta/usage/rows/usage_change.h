/* The op ChangeUsage (proto/metadata.proto). */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"

struct meta_db;

/* Apply the op. Errors: -EINVAL it is malformed; -EAGAIN its slots have moved
 * or are moving; those of SQLite */
MUST_CHECK int usage_change_apply(struct meta_db *db,
                                  const Gabion__ChangeUsage *op);
