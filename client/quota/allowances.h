/* The list of quotas, and the part of each that shard 0 allows this client to
 * use (docs/design/usage.md). While there are changes, a worker commits them
 * once a second, reports that, and renews or returns the allowances.
 *
 * Thread-safe. Calls may block, and fail with the errors of meta_client.h. */
#pragma once

#include <pthread.h>

#include "cluster/usage/quota.h"
#include "common/hash_table.h"
#include "common/thread/worker.h"
#include "proto/usage.pb-c.h"

#include "client/file/file.h"
#include "client/lease/leases.h"
#include "client/meta/meta_client.h"

constexpr unsigned QUOTA_SET_MAX = 34;

/* The keys of the quotas that apply to a change. */
struct quota_set {
    uint64_t keys[QUOTA_SET_MAX];
    size_t n;
};

/* Called by the worker, without a lock, to pass each nameless file to
 * allowances_add_nameless(). After an error, the previous figures stay. */
typedef int allowances_survey(void *context);

/* All members are private. */
struct allowances {
    struct meta_client *meta CACHED; /* borrowed, like the next two */
    struct file_store *files CACHED;
    struct leases *leases CACHED;
    allowances_survey *survey;
    void *context CACHED; /* borrowed: for `survey` */
    struct worker worker;

    /* Held during a request, and to add or remove an account. */
    pthread_mutex_t request_lock;
    pthread_mutex_t lock; /* taken second; guards the rest */
    bool has_worker CACHED;
    struct hash_table accounts CACHED; /* owned */
    uint64_t *keys CACHED;             /* owned: of all quotas, ascending */
    size_t n_keys CACHED;
    uint64_t version CACHED;
    _Atomic int64_t until_ms CACHED; /* of `keys`, in clock_boot_ms() */
    uint64_t n_begun CACHED;         /* steps of the worker */
    uint64_t n_ended CACHED;
    bool wants_flush CACHED;
};

/* The arguments are borrowed; `leases` may be NULL. */
void allowances_init(struct allowances *allowances,
                     struct meta_client *meta,
                     struct file_store *files,
                     struct leases *leases,
                     allowances_survey *survey,
                     void *context);

/* Return the allowances. Only allowances_want_survey() and allowances_close()
 * may follow. */
void allowances_stop(struct allowances *allowances);
void allowances_close(struct allowances *allowances);

/* Renew the list if it has expired, and look up a key in it. */
MUST_CHECK int allowances_refresh(struct allowances *allowances);
bool allowances_has_quota(struct allowances *allowances, uint64_t key);

/* Take `amount` from each allowance of the set, for a call that is about to
 * make a change. Errors: -EDQUOT; -EAGAIN no thread */
MUST_CHECK int allowances_take(struct allowances *allowances,
                               const struct quota_set *set,
                               struct quota_amount amount);

/* Like allowances_take(), for an amount that is about to leave the totals but
 * stays in use. It is taken even if the quota is full. */
MUST_CHECK int allowances_keep(struct allowances *allowances,
                               const struct quota_set *set,
                               struct quota_amount amount);

/* End a call for which one of these two has succeeded. */
void allowances_spend(struct allowances *allowances,
                      const struct quota_set *set,
                      struct quota_amount amount);

/* Have the worker run a survey within its period, or sooner. Does not block. */
void allowances_want_survey(struct allowances *allowances, bool is_urgent);

/* Count a file in that survey: see AllowanceClaim. */
MUST_CHECK int allowances_add_nameless(struct allowances *allowances,
                                       const struct quota_set *set,
                                       struct quota_amount amount,
                                       bool is_unlinked_here);

/* Wait until the totals include this client's changes. */
MUST_CHECK int allowances_measure(struct allowances *allowances);

/* Get the limits and the usage of the set. The caller frees the reply, also
 * after an error. */
MUST_CHECK int allowances_inquire(struct allowances *allowances,
                                  const struct quota_set *set,
                                  Gabion__AllowanceReply **ret_reply);
