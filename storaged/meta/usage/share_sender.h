/* Has a shard roll up its dirty shares, and delivers the foreign ones to the
 * shards of their directories (storaged/meta/usage/rows/usage_shares.h). A
 * delivery has absolute values and a version, so it may be repeated or arrive
 * late. */
#pragma once

#include "storaged/meta/usage/usage_host.h"

/* Process the shares that are dirty now; without any, this only reads. Adds the
 * number of deliveries to `*n_deliveries`. A shard that fails does not keep the
 * others from getting theirs. Errors: -ENOMEM; those of the host */
MUST_CHECK int share_sender_run(const struct usage_host *host,
                                uint64_t *n_deliveries);
