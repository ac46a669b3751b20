/* Divides what is left of each quota among the clients that write.
 *
 * Whatever a client has been allowed is always in one of three figures, and no
 * allowance lets their sum exceed the limit:
 *
 *   held      by a session: its allowance, and what it has not committed yet
 *   pending   committed, but no measurement has begun and ended since
 *   used      the total that was read last, and the clients' nameless files
 *
 * A change may be in two of them for a while, so only `used` causes a refusal.
 * The ledger is in memory, does no I/O and is not thread-safe. */
#pragma once

#include "cluster/usage/quota.h"
#include "common/err.h"
#include "proto/usage.pb-c.h"

struct quota_account;

/* A zeroed ledger is empty. */
struct quota_ledger {
    Gabion__ListQuotasReply *list;  /* owned, or NULL: limits and usage */
    struct quota_account *accounts; /* owned: one for each quota */
    uint64_t *keys;                 /* owned: one for each quota */
    size_t n;
    uint64_t version;        /* a hash of the keys */
    int64_t closed_until_ms; /* set by the caller: grant nothing before */
    bool wants_measurement;  /* reset when one begins */
};

/* Free everything, and leave the ledger empty. */
void quota_ledger_close(struct quota_ledger *ledger);

/* Replace the limits with `list`, which is consumed. Errors: -ENOMEM */
MUST_CHECK int quota_ledger_load(struct quota_ledger *ledger,
                                 Gabion__ListQuotasReply *list);

/* The index of a quota, or `ledger->n` if there is none with the key. */
size_t quota_ledger_find(const struct quota_ledger *ledger, uint64_t key);

/* Record the claims, and fill in the reply's allowances, which the caller has
 * initialized, and `is_exceeded`. Errors: -ENOMEM */
MUST_CHECK int quota_ledger_claim(struct quota_ledger *ledger,
                                  const Gabion__AllowanceRequest *request,
                                  int64_t now_ms,
                                  Gabion__AllowanceReply *reply);

/* Drop the claims that have not been renewed. A claim does so for its quotas.
 */
void quota_ledger_expire(struct quota_ledger *ledger, int64_t now_ms);

void quota_ledger_begin_measurement(struct quota_ledger *ledger);

/* Record a total; with `is_measured`, as the result of the last measurement. */
void quota_ledger_set_used(struct quota_ledger *ledger,
                           uint64_t key,
                           struct quota_amount used,
                           bool is_measured);
