/* The metrics of quotas and of the largest directories. */
#pragma once

#include <stdio.h>

#include "proto/usage.pb-c.h"

/* `figures` is NULL on a node that does not lead shard 0. */
void quota_metrics_write(const Gabion__ListQuotasReply *figures, FILE *page);
