#include "client/quota/allowances.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "proto/stubs.pb-c.h"

constexpr int PERIOD_MS = 1000;
constexpr int POLL_MS = 20;

/* How soon shard 0 learns of a nameless file that is open. */
constexpr int SURVEY_MS = 250;

/* See AllowanceClaim. */
struct nameless {
    struct quota_amount all CACHED;
    struct quota_amount unlinked CACHED;
};

/* An amount passes through the fields from `left` to `saved`. */
struct account {
    struct hash_link link;
    uint64_t key CACHED;
    struct quota_amount left CACHED;
    struct quota_amount taken CACHED;    /* by calls in progress */
    struct quota_amount spent CACHED;    /* by calls that have ended */
    struct quota_amount flushing CACHED; /* before the worker's flush began */
    struct quota_amount saved CACHED;    /* committed, and not yet reported */
    struct nameless nameless CACHED;     /* by the last complete survey */
    struct nameless surveyed CACHED;     /* by the one in progress */
    int64_t until_ms CACHED;             /* of `left`, in clock_boot_ms() */
    bool is_used CACHED;                 /* since the worker last renewed it */
};

static const struct quota_amount nothing = { 0, 0 };

static struct account *find_locked(const struct allowances *allowances,
                                   uint64_t key)
{
    return HASH_ENTRY(hash_table_find(&allowances->accounts, hash_u64(key)),
                      struct account, link);
}

static void transfer(struct quota_amount *from,
                     struct quota_amount *to,
                     struct quota_amount amount)
{
    *from = quota_subtract(*from, amount);
    *to = quota_add(*to, amount);
}

static struct quota_amount unsaved(const struct account *account)
{
    return quota_add(account->taken,
                     quota_add(account->spent, account->flushing));
}

/* ---------------------------------------------------------------- requests */

/* A request replaces the allowance, so that is given up first. */
static Gabion__AllowanceClaim make_claim(struct account *account,
                                         struct quota_amount need)
{
    Gabion__AllowanceClaim claim = GABION__ALLOWANCE_CLAIM__INIT;

    account->left = nothing;
    claim.key = account->key;
    claim.unsaved_bytes = unsaved(account).bytes;
    claim.unsaved_files = unsaved(account).files;
    claim.saved_bytes = account->saved.bytes;
    claim.saved_files = account->saved.files;
    claim.nameless_bytes = account->nameless.all.bytes;
    claim.nameless_files = account->nameless.all.files;
    claim.unlinked_bytes = account->nameless.unlinked.bytes;
    claim.unlinked_files = account->nameless.unlinked.files;
    claim.needed_bytes = need.bytes;
    claim.needed_files = need.files;
    claim.wants_more = account->is_used || !quota_is_zero(need);
    return claim;
}

static void accept_locked(struct allowances *allowances,
                          const Gabion__AllowanceRequest *request,
                          Gabion__AllowanceReply *reply,
                          int64_t until_ms)
{
    if (reply->version != allowances->version) {
        free(allowances->keys);
        allowances->keys = reply->key;
        allowances->n_keys = reply->n_key;
        allowances->version = reply->version;
        reply->key = nullptr;
        reply->n_key = 0;
    }
    allowances->until_ms = until_ms;
    for (size_t i = 0; i < request->n_claim; i++) {
        const Gabion__AllowanceClaim *claim = request->claim[i];
        const Gabion__Allowance *allowance = reply->allowance[i];
        struct account *account = find_locked(allowances, claim->key);

        assert(account != nullptr);
        account->saved = quota_subtract(
            account->saved,
            (struct quota_amount){ claim->saved_bytes, claim->saved_files });
        account->left =
            allowance->quota != nullptr
                ? (struct quota_amount){ allowance->bytes, allowance->files }
                : (struct quota_amount){ claim->needed_bytes,
                                         claim->needed_files };
        account->until_ms = until_ms;
    }
}

/* Claim `need` of the set's accounts, with both locks held. `lock` is released
 * meanwhile. `ticket` is NULL unless a measurement is wanted. The caller frees
 * the reply, also after an error. */
static int request_locked(struct allowances *allowances,
                          const struct quota_set *set,
                          struct quota_amount need,
                          const uint64_t *ticket,
                          Gabion__AllowanceReply **ret_reply)
{
    Gabion__AllowanceRequest request;
    Gabion__AllowanceClaim claims[QUOTA_SET_MAX];
    Gabion__AllowanceClaim *pointers[QUOTA_SET_MAX];
    int64_t until_ms = clock_boot_ms() + QUOTA_TERM_MS;
    int rc;

    for (size_t i = 0; i < set->n; i++) {
        struct account *account = find_locked(allowances, set->keys[i]);

        assert(account != nullptr);
        claims[i] = make_claim(account, need);
        pointers[i] = &claims[i];
    }
    request = ALLOWANCE_REQUEST(.claim = pointers, .n_claim = set->n,
                                .version = allowances->version,
                                .measures = ticket != nullptr,
                                .ticket = ticket != nullptr ? *ticket : 0);
    (void)pthread_mutex_unlock(&allowances->lock);
    rc =
        call_allowance(meta_to_inode(allowances->meta, 0), &request, ret_reply);
    (void)pthread_mutex_lock(&allowances->lock);
    if (rc != 0 || (*ret_reply)->n_allowance != set->n) {
        return rc != 0 ? rc : -EPROTO;
    }
    accept_locked(allowances, &request, *ret_reply, until_ms);
    return 0;
}

/* Errors: -EINTR, -ETIMEDOUT */
static int check_wait(const struct allowances *allowances, int64_t deadline_ms)
{
    if (meta_client_is_interrupted(allowances->meta)) {
        return -EINTR;
    }
    return clock_mono_ms() < deadline_ms ? 0 : -ETIMEDOUT;
}

/* Take both locks. Errors: those of check_wait() */
static int enter(struct allowances *allowances)
{
    int64_t deadline_ms = meta_client_deadline_ms(allowances->meta);

    while (!clock_mutex_lock(&allowances->request_lock,
                             clock_mono_ms() + POLL_MS)) {
        int rc = check_wait(allowances, deadline_ms);

        if (rc != 0) {
            return rc;
        }
    }
    (void)pthread_mutex_lock(&allowances->lock);
    return 0;
}

static void leave(struct allowances *allowances)
{
    (void)pthread_mutex_unlock(&allowances->lock);
    (void)pthread_mutex_unlock(&allowances->request_lock);
}

/* ------------------------------------------------------------------ worker */

/* Returns whether a figure has grown. The removal may then be deferred still,
 * and the file counts twice until that is committed. */
static bool run_survey(struct allowances *allowances)
{
    int rc = allowances->survey(allowances->context);
    bool has_grown = false;

    LOCK_GUARD(&allowances->lock);
    HASH_TABLE_FOR_EACH (link, &allowances->accounts) {
        struct account *account = HASH_ENTRY(link, struct account, link);

        if (rc == 0) {
            has_grown |=
                !quota_fits(account->surveyed.all, account->nameless.all);
            account->nameless = account->surveyed;
        }
        account->surveyed = (struct nameless){ nothing, nothing };
    }
    if (rc != 0) {
        worker_wake_in(&allowances->worker, PERIOD_MS);
    }
    return has_grown;
}

/* A change that has failed permanently takes no space, so it counts as saved.
 * Data that waits for nodes or for space may belong to any account. */
static void flush(struct allowances *allowances)
{
    struct quota_amount waiting = nothing;
    bool is_saved = true;
    bool is_needed;

    (void)pthread_mutex_lock(&allowances->lock);
    allowances->n_begun++;
    is_needed = allowances->wants_flush;
    allowances->wants_flush = false;
    HASH_TABLE_FOR_EACH (link, &allowances->accounts) {
        struct account *account = HASH_ENTRY(link, struct account, link);

        transfer(&account->spent, &account->flushing, account->spent);
        is_needed = is_needed || !quota_is_zero(account->flushing);
    }
    (void)pthread_mutex_unlock(&allowances->lock);
    if (run_survey(allowances) || is_needed) {
        is_saved = !file_error_is_transient(leases_flush(allowances->leases)) &&
                   !file_error_is_transient(file_store_commit_all(
                       allowances->files, &waiting.bytes));
    }
    LOCK_GUARD(&allowances->lock);
    HASH_TABLE_FOR_EACH (link, &allowances->accounts) {
        struct account *account = HASH_ENTRY(link, struct account, link);

        transfer(&account->flushing, &account->saved,
                 is_saved ? quota_subtract(account->flushing, waiting)
                          : nothing);
    }
    allowances->n_ended++;
}

/* Renew the allowances that are in use, and return the others. */
static void renew_locked(struct allowances *allowances)
{
    struct quota_set set = { .n = 0 };
    int rc = 0;

    HASH_TABLE_FOR_EACH (link, &allowances->accounts) {
        Gabion__AllowanceReply *reply = nullptr;

        set.keys[set.n++] = HASH_ENTRY(link, struct account, link)->key;
        if (set.n == QUOTA_SET_MAX ||
            hash_table_next(&allowances->accounts, link) == nullptr) {
            rc = rc != 0 ? rc
                         : request_locked(allowances, &set, nothing, nullptr,
                                          &reply);
            gabion__allowance_reply__free_unpacked(reply, nullptr);
            set.n = 0;
        }
    }
    if (rc != 0) {
        log_debug("cannot renew allowances error=%s", err_text(rc));
    }
}

static int64_t step(void *context)
{
    struct allowances *allowances = context;
    size_t n;

    flush(allowances);
    if (enter(allowances) != 0) {
        return PERIOD_MS;
    }
    renew_locked(allowances);
    HASH_TABLE_FOR_EACH (link, &allowances->accounts) {
        struct account *account = HASH_ENTRY(link, struct account, link);

        account->is_used = false;
        if (quota_is_zero(account->left) && quota_is_zero(unsaved(account)) &&
            quota_is_zero(account->saved) &&
            quota_is_zero(account->nameless.all)) {
            hash_table_remove(&allowances->accounts, link);
            free(account);
        }
    }
    n = allowances->accounts.n_entries;
    leave(allowances);
    return n > 0 ? PERIOD_MS : WORKER_NO_TIMER;
}

/* ------------------------------------------------------------------- calls */

/* Returns whether the worker has been started. */
static bool start_locked(struct allowances *allowances)
{
    allowances->has_worker = allowances->has_worker ||
                             worker_start(&allowances->worker, "allowances",
                                          step, allowances, 0) == 0;
    return allowances->has_worker;
}

/* Add the missing accounts, with both locks held. Errors: -ENOMEM, -EAGAIN */
static int open_locked(struct allowances *allowances,
                       const struct quota_set *set)
{
    if (!start_locked(allowances)) {
        return -EAGAIN;
    }
    for (size_t i = 0; i < set->n; i++) {
        struct account *account = find_locked(allowances, set->keys[i]);

        if (account != nullptr) {
            continue;
        }
        account = calloc(1, sizeof *account);
        if (account == nullptr) {
            return -ENOMEM;
        }
        account->key = set->keys[i];
        hash_table_insert(&allowances->accounts, &account->link,
                          hash_u64(account->key));
        worker_wake_in(&allowances->worker, PERIOD_MS);
    }
    return 0;
}

void allowances_want_survey(struct allowances *allowances, bool is_urgent)
{
    LOCK_GUARD(&allowances->lock);
    if (start_locked(allowances)) {
        worker_wake_in(&allowances->worker, is_urgent ? SURVEY_MS : PERIOD_MS);
    }
}

int allowances_add_nameless(struct allowances *allowances,
                            const struct quota_set *set,
                            struct quota_amount amount,
                            bool is_unlinked_here)
{
    int rc = enter(allowances);

    if (rc != 0) {
        return rc;
    }
    rc = open_locked(allowances, set);
    for (size_t i = 0; rc == 0 && i < set->n; i++) {
        struct account *account = find_locked(allowances, set->keys[i]);
        struct nameless *sum;

        assert(account != nullptr);
        sum = &account->surveyed;
        sum->all = quota_add(sum->all, amount);
        sum->unlinked =
            quota_add(sum->unlinked, is_unlinked_here ? amount : nothing);
    }
    leave(allowances);
    return rc;
}

int allowances_inquire(struct allowances *allowances,
                       const struct quota_set *set,
                       Gabion__AllowanceReply **ret_reply)
{
    int rc = enter(allowances);

    *ret_reply = nullptr;
    if (rc != 0) {
        return rc;
    }
    rc = open_locked(allowances, set);
    if (rc == 0) {
        rc = request_locked(allowances, set, nothing, nullptr, ret_reply);
    }
    leave(allowances);
    return rc;
}

int allowances_refresh(struct allowances *allowances)
{
    static const struct quota_set none = { .n = 0 };
    Gabion__AllowanceReply *reply = nullptr;
    int rc = clock_boot_ms() < allowances->until_ms
                 ? 0
                 : allowances_inquire(allowances, &none, &reply);

    gabion__allowance_reply__free_unpacked(reply, nullptr);
    return rc;
}

bool allowances_has_quota(struct allowances *allowances, uint64_t key)
{
    LOCK_GUARD(&allowances->lock);
    return SEARCH(allowances->keys, allowances->n_keys, by_u64, key) != nullptr;
}

/* Take the amount from all accounts, or from none. An empty set never has it.
 */
static bool take_locked(struct allowances *allowances,
                        const struct quota_set *set,
                        struct quota_amount amount,
                        int64_t now_ms)
{
    struct account *accounts[QUOTA_SET_MAX];
    size_t n = set->n;

    for (size_t i = 0; i < n; i++) {
        accounts[i] = find_locked(allowances, set->keys[i]);
        if (accounts[i] == nullptr || now_ms >= accounts[i]->until_ms ||
            !quota_fits(amount, accounts[i]->left)) {
            return false;
        }
    }
    for (size_t i = 0; i < n; i++) {
        transfer(&accounts[i]->left, &accounts[i]->taken, amount);
        accounts[i]->is_used = true;
    }
    return n > 0;
}

/* A call that waits. It is refused only by a measurement that began after this
 * client's earlier removals were committed. */
struct wait {
    const struct quota_set *set; /* borrowed; empty: only measure */
    struct quota_amount amount;
    uint64_t flush; /* the worker's step that it awaits; 0: none yet */
    uint64_t ticket;
    bool is_repeated;
};

static bool has_nameless_locked(const struct allowances *allowances,
                                const struct quota_set *set)
{
    bool has = false;

    for (size_t i = 0; i < set->n && !has; i++) {
        const struct account *account = find_locked(allowances, set->keys[i]);

        has = account != nullptr && !quota_is_zero(account->nameless.all);
    }
    return has;
}

/* Errors: -EINPROGRESS try again; -EDQUOT */
static int attempt_locked(struct allowances *allowances, struct wait *wait)
{
    bool is_flushed = wait->flush != 0 && allowances->n_ended >= wait->flush;
    Gabion__AllowanceReply *reply = nullptr;
    int64_t now_ms = clock_boot_ms();
    int rc = open_locked(allowances, wait->set);

    if (rc != 0 || take_locked(allowances, wait->set, wait->amount, now_ms)) {
        return rc;
    }
    rc = request_locked(allowances, wait->set, wait->amount,
                        is_flushed ? &wait->ticket : nullptr, &reply);
    if (rc == 0 && !take_locked(allowances, wait->set, wait->amount, now_ms) &&
        (wait->set->n > 0 || !reply->is_measured)) {
        wait->ticket = reply->ticket;
        rc = reply->is_measured && reply->is_exceeded ? -EDQUOT : -EINPROGRESS;
    }
    /* The kernel reports a close only after close(2) has returned. */
    if (rc == -EDQUOT && !wait->is_repeated &&
        has_nameless_locked(allowances, wait->set)) {
        *wait = (struct wait){ .set = wait->set,
                               .amount = wait->amount,
                               .is_repeated = true };
        rc = -EINPROGRESS;
    }
    if (rc == -EINPROGRESS && wait->flush == 0) {
        wait->flush = allowances->n_begun + 1;
        allowances->wants_flush = true;
        worker_wake(&allowances->worker);
    }
    gabion__allowance_reply__free_unpacked(reply, nullptr);
    return rc;
}

static int run_wait(struct allowances *allowances, struct wait *wait)
{
    /* The allowance of a dead client returns late, whatever the timeout. */
    int64_t deadline_ms = MAX(meta_client_deadline_ms(allowances->meta),
                              clock_mono_ms() + 2 * (int64_t)QUOTA_HOLD_MS);
    int rc = 0;

    while (rc == 0 && (rc = enter(allowances)) == 0) {
        rc = attempt_locked(allowances, wait);
        leave(allowances);
        if (rc != -EINPROGRESS) {
            break;
        }
        (void)usleep(POLL_MS * 1000);
        rc = check_wait(allowances, deadline_ms);
    }
    return rc;
}

int allowances_take(struct allowances *allowances,
                    const struct quota_set *set,
                    struct quota_amount amount)
{
    bool is_taken;

    assert(set->n > 0 && !quota_is_zero(amount));
    (void)pthread_mutex_lock(&allowances->lock);
    is_taken = take_locked(allowances, set, amount, clock_boot_ms());
    (void)pthread_mutex_unlock(&allowances->lock);
    return is_taken ? 0
                    : run_wait(allowances,
                               &(struct wait){ .set = set, .amount = amount });
}

int allowances_keep(struct allowances *allowances,
                    const struct quota_set *set,
                    struct quota_amount amount)
{
    Gabion__AllowanceReply *reply = nullptr;
    bool is_claimed;
    int rc = enter(allowances);

    if (rc != 0) {
        return rc;
    }
    rc = open_locked(allowances, set);
    is_claimed =
        rc == 0 && !take_locked(allowances, set, amount, clock_boot_ms());
    if (is_claimed) {
        for (size_t i = 0; i < set->n; i++) {
            struct account *account = find_locked(allowances, set->keys[i]);

            assert(account != nullptr);
            account->taken = quota_add(account->taken, amount);
            account->is_used = true;
        }
        rc = request_locked(allowances, set, nothing, nullptr, &reply);
        gabion__allowance_reply__free_unpacked(reply, nullptr);
    }
    leave(allowances);
    if (is_claimed && rc != 0) {
        allowances_spend(allowances, set, amount);
    }
    return rc;
}

void allowances_spend(struct allowances *allowances,
                      const struct quota_set *set,
                      struct quota_amount amount)
{
    LOCK_GUARD(&allowances->lock);
    for (size_t i = 0; i < set->n; i++) {
        struct account *account = find_locked(allowances, set->keys[i]);

        assert(account != nullptr);
        transfer(&account->taken, &account->spent, amount);
    }
}

int allowances_measure(struct allowances *allowances)
{
    static const struct quota_set none = { .n = 0 };

    return run_wait(allowances, &(struct wait){ .set = &none });
}

void allowances_init(struct allowances *allowances,
                     struct meta_client *meta,
                     struct file_store *files,
                     struct leases *leases,
                     allowances_survey *survey,
                     void *context)
{
    *allowances = (struct allowances){ .meta = meta,
                                       .files = files,
                                       .leases = leases,
                                       .survey = survey,
                                       .context = context };
    (void)pthread_mutex_init(&allowances->request_lock, nullptr);
    (void)pthread_mutex_init(&allowances->lock, nullptr);
}

void allowances_stop(struct allowances *allowances)
{
    (void)pthread_mutex_lock(&allowances->lock);
    allowances->has_worker = true; /* so none starts */
    (void)pthread_mutex_unlock(&allowances->lock);
    worker_stop(&allowances->worker);
    HASH_TABLE_FOR_EACH (link, &allowances->accounts) {
        struct account *account = HASH_ENTRY(link, struct account, link);

        account->saved = quota_add(account->saved, unsaved(account));
        account->spent = account->flushing = nothing;
        account->nameless = (struct nameless){ nothing, nothing };
        account->is_used = false;
    }
    if (enter(allowances) == 0) {
        renew_locked(allowances);
        leave(allowances);
    }
}

void allowances_close(struct allowances *allowances)
{
    HASH_TABLE_FOR_EACH (link, &allowances->accounts) {
        free(HASH_ENTRY(link, struct account, link));
    }
    hash_table_close(&allowances->accounts);
    (void)pthread_mutex_destroy(&allowances->lock);
    (void)pthread_mutex_destroy(&allowances->request_lock);
    free(allowances->keys);
}
