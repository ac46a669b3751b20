/* The storage policies available to a mount's files: their names, and whether
 * the cluster can place all their blocks. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/crypto/key_ring.h"
#include "common/err.h"
#include "common/object/policy.h"
#include "common/rpc/rpc_client.h"

#include "client/cluster/map_watch.h"
#include "client/ledger/handover_marks.h"

struct policies_config {
    struct rpc_client *rpc;  /* borrowed */
    struct map_watch *watch; /* borrowed */
    struct key_ring *keys;   /* borrowed: notified of the key for new data */
    int64_t timeout_ms;      /* for the cluster's reply */

    /* Whether the request that the calling thread serves has been interrupted.
     * NULL: never. */
    bool (*is_interrupted)(void);
};

/* All members are private. */
struct policies {
    struct policies_config config CACHED;

    /* The last one, which a whole tree may get. */
    _Atomic uint32_t admitted CACHED;
    pthread_mutex_t lock; /* guards all below */
    pid_t refused CACHED; /* whose policy was refused last; 0: none */
    struct errmsg reason CACHED;
};

/* The struct holds no resources, so it needs no closing. */
void policies_init(struct policies *policies,
                   const struct policies_config *config);

/* Convert the policy name `text` to its number. "default" gives 0, which
 * follows later changes of the cluster's default. Errors: -EINVAL, with the
 * reason in `msg` */
MUST_CHECK int policies_find(struct policies *policies,
                             const char *text,
                             uint32_t *ret_policy,
                             struct errmsg *msg);

/* The encrypted variant of a policy, which may be 0. */
uint32_t policies_encrypt(struct policies *policies, uint32_t policy);

/* Write the policy's name to `ret_text`, which has POLICY_TEXT_SIZE bytes. */
void policies_name(struct policies *policies, uint32_t policy, char *ret_text);

/* Ensure that the cluster can place the blocks of this policy, and has a key if
 * the policy needs one. Makes an RPC only for an encrypted policy, or one that
 * is wider than all policies in use.
 * Errors, with the reason in `msg`: -ENOSPC too few nodes; -ENOKEY the key is
 * missing on too many nodes; -EHOSTUNREACH no node can reply now; -EINTR;
 * -ENOMEM; other errors from the cluster */
MUST_CHECK int policies_admit(struct policies *policies,
                              uint32_t policy,
                              struct errmsg *msg);

/* Store the reason for the last refusal, so that the thread `pid` can retrieve
 * it: a system call can only return an errno. */
void policies_set_error(struct policies *policies,
                        pid_t pid,
                        const struct errmsg *msg);

/* Return and clear the stored reason if it belongs to the thread `pid`. Errors:
 * -ENODATA */
MUST_CHECK int policies_take_error(struct policies *policies,
                                   pid_t pid,
                                   struct errmsg *ret_msg);

/* The cluster's default policy, packed. */
uint32_t policies_get_default(struct policies *policies);
