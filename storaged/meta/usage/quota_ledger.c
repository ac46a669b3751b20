#include "storaged/meta/usage/quota_ledger.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/mix64.h"
#include "common/sorted.h"

/* The most that an allowance exceeds the need. It lasts for a second or so. */
constexpr uint64_t SURPLUS_BYTES_MAX = UINT64_C(1) << 30;
constexpr unsigned SURPLUS_FILES_MAX = 32768;

/* After a client has had to wait, allowances have no surplus for this long. */
constexpr int CONTENTION_MS = 200;

struct hold {
    uint64_t session;
    struct quota_amount amount;
    struct quota_amount nameless; /* see AllowanceClaim, like the next field */
    struct quota_amount unlinked;
    int64_t until_ms;
};

struct quota_account {
    struct hold *holds; /* owned */
    size_t n_holds;
    struct quota_amount total; /* that was read last */
    struct quota_amount pending;
    struct quota_amount measuring; /* was pending when a measurement began */
    int64_t contended_until_ms;
    bool is_measured; /* at least once */
};

static const struct quota_amount nothing = { 0, 0 };

void quota_ledger_close(struct quota_ledger *ledger)
{
    for (size_t i = 0; i < ledger->n; i++) {
        free(ledger->accounts[i].holds);
    }
    free(ledger->accounts);
    free(ledger->keys);
    gabion__list_quotas_reply__free_unpacked(ledger->list, nullptr);
    *ledger = (struct quota_ledger){ .n = 0 };
}

size_t quota_ledger_find(const struct quota_ledger *ledger, uint64_t key)
{
    const uint64_t *found = SEARCH(ledger->keys, ledger->n, by_u64, key);

    return found != nullptr ? (size_t)(found - ledger->keys) : ledger->n;
}

int quota_ledger_load(struct quota_ledger *ledger,
                      Gabion__ListQuotasReply *list)
{
    struct quota_ledger next = {
        .list = list,
        .accounts = calloc(list->n_quota + 1, sizeof *next.accounts),
        .keys = calloc(list->n_quota + 1, sizeof *next.keys),
        .closed_until_ms = ledger->closed_until_ms,
        .wants_measurement = ledger->wants_measurement || list->n_quota > 0,
    };

    if (next.accounts == nullptr || next.keys == nullptr) {
        quota_ledger_close(&next);
        return -ENOMEM;
    }
    for (; next.n < list->n_quota; next.n++) {
        Gabion__Quota *quota = list->quota[next.n];
        uint64_t key = quota_key(quota->kind, quota->id);
        size_t old = quota_ledger_find(ledger, key);

        next.keys[next.n] = key;
        next.version = mix64(next.version + key);
        if (old < ledger->n) {
            next.accounts[next.n] = ledger->accounts[old];
            ledger->accounts[old].holds = nullptr;
            quota->bytes = ledger->list->quota[old]->bytes;
            quota->files = ledger->list->quota[old]->files;
        }
    }
    quota_ledger_close(ledger);
    *ledger = next;
    return 0;
}

/* ------------------------------------------------------------------ claims */

static struct quota_amount need_of(const Gabion__AllowanceClaim *claim)
{
    return (struct quota_amount){ claim->needed_bytes, claim->needed_files };
}

static struct quota_amount unused(const Gabion__Quota *quota)
{
    const struct quota_amount max = {
        quota->bytes_max != 0 ? quota->bytes_max : QUOTA_AMOUNT_MAX,
        quota->files_max != 0 ? quota->files_max : QUOTA_AMOUNT_MAX,
    };

    return quota_subtract(max,
                          (struct quota_amount){ quota->bytes, quota->files });
}

static struct quota_amount available(const struct quota_ledger *ledger,
                                     size_t index,
                                     int64_t now_ms)
{
    const struct quota_account *account = &ledger->accounts[index];
    struct quota_amount taken = quota_add(account->pending, account->measuring);

    for (size_t i = 0; i < account->n_holds; i++) {
        taken = quota_add(taken, account->holds[i].amount);
    }
    return account->is_measured && now_ms >= ledger->closed_until_ms
               ? quota_subtract(unused(ledger->list->quota[index]), taken)
               : nothing;
}

/* Many clients may have one nameless file open, but only one has unlinked it.
 * So neither the sum nor the maximum below counts a file twice. */
static void update_used(struct quota_ledger *ledger, size_t index)
{
    const struct quota_account *account = &ledger->accounts[index];
    struct quota_amount used = nothing;

    for (size_t i = 0; i < account->n_holds; i++) {
        used = quota_add(used, account->holds[i].unlinked);
    }
    for (size_t i = 0; i < account->n_holds; i++) {
        used.bytes = MAX(used.bytes, account->holds[i].nameless.bytes);
        used.files = MAX(used.files, account->holds[i].nameless.files);
    }
    used = quota_add(used, account->total);
    ledger->list->quota[index]->bytes = used.bytes;
    ledger->list->quota[index]->files = used.files;
}

/* Drop the session's hold, and those that are empty or have expired. A client
 * that has stopped claiming may have committed all that it held. */
static void drop_holds(struct quota_account *account,
                       uint64_t session,
                       int64_t now_ms)
{
    size_t n = 0;

    for (size_t i = 0; i < account->n_holds; i++) {
        const struct hold *hold = &account->holds[i];

        if (hold->until_ms <= now_ms) {
            account->pending = quota_add(account->pending, hold->amount);
        } else if (hold->session != session &&
                   !quota_is_zero(quota_add(hold->amount, hold->nameless))) {
            account->holds[n++] = *hold;
        }
    }
    account->n_holds = n;
}

void quota_ledger_expire(struct quota_ledger *ledger, int64_t now_ms)
{
    for (size_t i = 0; i < ledger->n; i++) {
        drop_holds(&ledger->accounts[i], 0, now_ms);
        update_used(ledger, i);
    }
}

/* Replace the session's hold, which becomes the last one. Errors: -ENOMEM */
static int record(struct quota_ledger *ledger,
                  size_t index,
                  uint64_t session,
                  const Gabion__AllowanceClaim *claim,
                  int64_t now_ms)
{
    struct quota_account *account = &ledger->accounts[index];

    if (ARRAY_GROW(&account->holds, account->n_holds) != 0) {
        return -ENOMEM;
    }
    drop_holds(account, session, now_ms);
    account->holds[account->n_holds++] =
        (struct hold){ session,
                       { claim->unsaved_bytes, claim->unsaved_files },
                       { claim->nameless_bytes, claim->nameless_files },
                       { claim->unlinked_bytes, claim->unlinked_files },
                       now_ms + QUOTA_HOLD_MS };
    update_used(ledger, index);
    account->pending = quota_add(
        account->pending,
        (struct quota_amount){ claim->saved_bytes, claim->saved_files });
    return 0;
}

/* Whether the need can be met now. */
static bool assess(struct quota_ledger *ledger,
                   size_t index,
                   struct quota_amount need,
                   int64_t now_ms,
                   Gabion__AllowanceReply *reply)
{
    struct quota_account *account = &ledger->accounts[index];
    struct quota_amount left = available(ledger, index, now_ms);
    struct quota_amount unmeasured =
        quota_add(account->pending, account->measuring);

    if (!account->is_measured ||
        !quota_fits(unmeasured, quota_subtract(left, need))) {
        ledger->wants_measurement = true;
    }
    if (quota_fits(need, left)) {
        return true;
    }
    if (quota_fits(need, unused(ledger->list->quota[index]))) {
        account->contended_until_ms = now_ms + CONTENTION_MS;
    } else {
        reply->is_exceeded = true;
    }
    return false;
}

/* Grant the need, and a share of half of the rest. */
static void grant(struct quota_ledger *ledger,
                  size_t index,
                  const Gabion__AllowanceClaim *claim,
                  int64_t now_ms,
                  Gabion__Allowance *allowance)
{
    struct quota_account *account = &ledger->accounts[index];
    struct hold *hold = &account->holds[account->n_holds - 1];
    struct quota_amount amount = need_of(claim);
    struct quota_amount rest =
        quota_subtract(available(ledger, index, now_ms), amount);

    if (claim->wants_more && now_ms >= account->contended_until_ms) {
        amount.bytes +=
            MIN(rest.bytes / 2 / account->n_holds, SURPLUS_BYTES_MAX);
        amount.files +=
            MIN(rest.files / 2 / account->n_holds, SURPLUS_FILES_MAX);
    }
    hold->amount = quota_add(hold->amount, amount);
    allowance->bytes = amount.bytes;
    allowance->files = amount.files;
}

int quota_ledger_claim(struct quota_ledger *ledger,
                       const Gabion__AllowanceRequest *request,
                       int64_t now_ms,
                       Gabion__AllowanceReply *reply)
{
    bool is_met = true;

    for (size_t i = 0; i < request->n_claim; i++) {
        const Gabion__AllowanceClaim *claim = request->claim[i];
        size_t index = quota_ledger_find(ledger, claim->key);

        if (index == ledger->n) {
            continue;
        }
        if (record(ledger, index, request->session, claim, now_ms) != 0) {
            return -ENOMEM;
        }
        is_met = assess(ledger, index, need_of(claim), now_ms, reply) && is_met;
    }
    for (size_t i = 0; is_met && i < request->n_claim; i++) {
        size_t index = quota_ledger_find(ledger, request->claim[i]->key);

        if (index < ledger->n) {
            grant(ledger, index, request->claim[i], now_ms,
                  reply->allowance[i]);
        }
    }
    return 0;
}

/* ------------------------------------------------------------ measurements */

void quota_ledger_begin_measurement(struct quota_ledger *ledger)
{
    for (size_t i = 0; i < ledger->n; i++) {
        struct quota_account *account = &ledger->accounts[i];

        account->measuring = quota_add(account->measuring, account->pending);
        account->pending = nothing;
    }
    ledger->wants_measurement = false;
}

void quota_ledger_set_used(struct quota_ledger *ledger,
                           uint64_t key,
                           struct quota_amount used,
                           bool is_measured)
{
    size_t index = quota_ledger_find(ledger, key);

    if (index == ledger->n) {
        return;
    }
    ledger->accounts[index].total = used;
    update_used(ledger, index);
    if (is_measured) {
        ledger->accounts[index].measuring = nothing;
        ledger->accounts[index].is_measured = true;
    }
}
