/* The storage policies that files of a mount may have: what they are called,
 * and whether the cluster has a place for each of their blocks. Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/crypto/key_ring.h"
#include "common/err.h"
#include "common/object/policy.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct policies;

struct policies_config {
    struct rpc_client *rpc;  /* borrowed */
    struct cluster_map *map; /* a reference is taken */
    struct key_ring *keys;   /* borrowed: hears of the key for new data */
    int64_t timeout_ms;      /* for the cluster's answer */

    /* Whether the request that the calling thread serves has been given up.
     * NULL: never. */
    bool (*is_interrupted)(void);
};

/* Errors: -ENOMEM */
MUST_CHECK int policies_new(const struct policies_config *config,
                            struct policies **ret_policies);
void policies_free(struct policies *policies); /* NULL is allowed */

/* Follow a newer map. */
void policies_set_map(struct policies *policies, struct cluster_map *map);

/* The number of the policy that is called `text`; "default", and the default
 * policy by its name, are 0. Errors: -EINVAL, with the reason in `msg` */
MUST_CHECK int policies_find(struct policies *policies,
                             const char *text,
                             uint32_t *ret_policy,
                             struct errmsg *msg);

/* What the policy is called, in POLICY_TEXT_SIZE bytes. */
void policies_name(struct policies *policies, uint32_t policy, char *ret_text);

/* Have places for the blocks of files with this policy, and a key if it needs
 * one: asks the cluster only for such, and for one that is wider than all that
 * are in use.
 * Errors, with the reason in `msg`: -ENOSPC there are not so many nodes;
 * -ENOKEY -EHOSTUNREACH nobody can say now; -EINTR; -ENOMEM and others of the
 * cluster
 */
MUST_CHECK int policies_admit(struct policies *policies,
                              uint32_t policy,
                              struct errmsg *msg);

/* An errno is all that a system call can tell: keep the reason of the last
 * refusal for the thread `pid`, which may ask for it. */
void policies_refuse(struct policies *policies,
                     pid_t pid,
                     const struct errmsg *msg);

/* The reason, if it was this thread's; told once. Errors: -ENODATA */
MUST_CHECK int policies_reason(struct policies *policies,
                               pid_t pid,
                               struct errmsg *ret_msg);
