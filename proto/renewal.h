/* Another certificate for whom one is, in time: when half of the time of the
 * old one is over, whichever node has the cluster's authority is asked for it
 * (Renew). That of an administrator ends when it ends, since there is no other
 * way to take it from somebody. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/tls/identity.h"
#include "common/tls/key_request.h"
#include "proto/cluster_map.h"

/* The storage of a thread that looks often. Zero it, fill in the first part. */
struct renewal {
    struct rpc_client *rpc; /* borrowed */

    /* Asked before each node: whether to give up. */
    bool (*is_over)(void *context);

    /* Keep what has come: `certificates` are good, and for key_request_save()
     * or key_request_identify(). Any error has all of it tried again. */
    int (*keep)(void *context,
                const struct key_request *key,
                const char *certificates);
    void *context; /* borrowed, for both */

    int64_t retry_ms; /* private: when to ask again, in clock_mono_ms() */
    int64_t pause_ms; /* private: until then, after the last failure */
};

/* Ask, if it is time to. 0: there is something new, and it is kept. Errors:
 * -EALREADY it is not; those of the last node that was asked, or of `keep` */
MUST_CHECK int renewal_step(struct renewal *renewal,
                            const struct identity *identity,
                            const struct cluster_map *map);
