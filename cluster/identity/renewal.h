/* Renewal of this program's certificate. When half of the certificate's
 * lifetime has passed, the program requests a new one (RPC Renew) from any node
 * that holds the cluster's certificate authority. An administrator's
 * certificate is not renewed, because its successor would escape a revocation.
 */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/tls/identity.h"
#include "common/tls/key_request.h"

/* The state of a thread that calls renewal_step() frequently. The caller zeroes
 * it and sets the non-private fields. */
struct renewal {
    struct rpc_client *rpc; /* borrowed */

    /* Request the certificate of this other node on the caller's host; 0: the
     * caller's own. */
    uint32_t node;

    /* Called before each node is tried; returns true to cancel. May be NULL. */
    bool (*should_abort)(void *context);

    /* Store the result. `certificates` have been checked and can be passed to
     * key_request_save() or key_request_to_identity(). After any error the
     * whole renewal is retried. */
    int (*keep)(void *context,
                const struct key_request *key,
                const char *certificates);
    void *context; /* borrowed, for should_abort and keep */

    int64_t retry_ms; /* private: time of the next attempt, clock_mono_ms() */
    int64_t pause_ms; /* private: backoff after the last failure */
    struct identity *replaced; /* private, counted: by the last renewal */
    bool has_reverted;         /* private: the stored certificate is unusable */
};

/* Request a certificate from each node in turn, until one is received and
 * stored. Errors: those of the last node tried, or of `keep` */
MUST_CHECK int renewal_request(const struct renewal *renewal,
                               const struct cluster_map *map);

/* Renew the certificate if that is due. Returns 0 if a new certificate was
 * received and stored. Logs a failure.
 *
 * Errors: -EALREADY renewal is not due; those of the last node tried, or of
 * `keep` */
MUST_CHECK int renewal_step(struct renewal *renewal,
                            struct identity *identity,
                            const struct cluster_map *map);

/* Whether renewal was due at the last step, and its last attempt failed. */
bool renewal_is_failing(const struct renewal *renewal);

/* Undo a renewal that took place while most clocks were wrong. If `current` is
 * out of date and the identity that it has replaced is not, return a reference
 * to that one for the caller to use, and make a renewal due. Otherwise NULL. */
struct identity *renewal_revert(struct renewal *renewal,
                                struct identity *current);

/* Release what renewal_step() has kept. */
void renewal_close(struct renewal *renewal);
