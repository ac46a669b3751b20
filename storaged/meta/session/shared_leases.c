/* The leader's shared leases ("shares") and their recalls.
 *
 * Session A caches an inode, and session B changes it:
 *
 * 1. A's read calls shared_leases_grant(), which records a share.
 * 2. B's op is applied without delay, and calls shared_leases_change().
 *    recall_locked() gives A's share the next of A's recall numbers, and B gets
 *    a wait for that number (recall_waits.h). A session that reads the new
 *    state inherits the wait, through shared_leases_observe().
 * 3. shared_leases_take_news() names A, whose poll is answered from
 *    shared_leases_list_recalled(). Meanwhile, shared_leases_check() holds B's
 *    reply.
 * 4. A invalidates its cache and polls again. shared_leases_acknowledge() frees
 *    the share unless it was granted again, and B's reply is sent.
 *
 * What can go wrong:
 *
 * - A's read overlaps the change. grant_locked() finds that in `changed`, and
 *   grants nothing.
 * - The recall is lost. Every reply to a poll repeats all unacknowledged ones.
 * - A is dead or unreachable. B waits until the end of the term that A had at
 *   the recall, after which A does not use its cache.
 * - A polls, but does not acknowledge. shared_leases_renew() soon denies it
 *   further terms, so that it cannot delay every change.
 * - A has too many recalls or shares, or memory runs out. recall_all_locked()
 *   recalls all its shares with one number, which needs no memory.
 * - The leader changes. Held replies fail with -EREMCHG. The new leader knows
 *   no shares, so shared_leases_lead() recalls everything. Its numbers begin
 *   with its Raft term, so an old acknowledgement releases nothing. */
#include "storaged/meta/session/shared_leases.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "common/array.h"
#include "common/hash_table.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/session/lease_quota.h"
#include "storaged/meta/session/shared_leases_impl.h"

/* The size of shared_leases.changed. */
constexpr unsigned CHANGED_SLOTS = 16384;

/* A leader numbers its recalls from its Raft term, shifted left by this. */
constexpr int NUMBER_SHIFT = 36;

/* The queue whose waits delay the replies to all sessions. */
constexpr unsigned ALL_SESSIONS = 0;

static uint64_t *changed_of(const struct shared_leases *shared_leases,
                            uint64_t ino)
{
    assert(shared_leases->changed != nullptr);
    return &shared_leases->changed[hash_u64(ino) % CHANGED_SLOTS];
}

/* ------------------------------------------------------------------- waits */

/* recall_waits_config.is_released */
static bool is_released_locked(void *context, uint64_t session, uint64_t number)
{
    const struct holder *holder = find_holder_locked(context, session);

    return holder == nullptr || holder->is_idle || holder->is_dormant ||
           holder->acked >= number;
}

static bool is_waiting_locked(struct shared_leases *shared_leases,
                              uint64_t session,
                              uint64_t ticket)
{
    bool is_alone = shared_leases->holders.n_entries == 1 &&
                    find_holder_locked(shared_leases, session) != nullptr;

    if (session == SHARED_LEASES_LISTENER) {
        return recall_waits_has_any(&shared_leases->waits, ticket);
    }
    return recall_waits_is_waiting(&shared_leases->waits, session, ticket) ||
           (!is_alone && recall_waits_is_waiting(&shared_leases->waits,
                                                 ALL_SESSIONS, ticket));
}

int shared_leases_check(struct shared_leases *shared_leases,
                        uint64_t session,
                        uint64_t *ticket)
{
    int rc = -EREMCHG;

    LOCK_GUARD(&shared_leases->lock);
    *ticket = *ticket != 0 ? *ticket : shared_leases->waits.ticket;
    if (shared_leases->changed != nullptr &&
        *ticket >= shared_leases->first_ticket) {
        rc = is_waiting_locked(shared_leases, session, *ticket) ? -EAGAIN : 0;
    }
    return rc;
}

/* ------------------------------------------------------------------ shares */

static uint64_t hash_share(const struct holder *holder, uint64_t ino)
{
    return hash_u64(holder->link.hash + ino);
}

/* The inode's share that is in `by_ino`; NULL if it has none. */
static struct share *find_ring_locked(const struct shared_leases *shared_leases,
                                      uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&shared_leases->by_ino, hash_u64(ino)),
                      struct share, link);
}

static struct share *find_share_locked(
    const struct shared_leases *shared_leases,
    const struct holder *holder,
    uint64_t ino)
{
    struct share *first = find_ring_locked(shared_leases, ino);

    if (first == nullptr || first->holder == holder) {
        return first;
    }
    HASH_TABLE_FOR_EACH_MATCH (link, &shared_leases->by_holder,
                               hash_share(holder, ino)) {
        struct share *share = HASH_ENTRY(link, struct share, link);

        if (share->holder == holder) {
            return share;
        }
    }
    return nullptr;
}

static size_t count_shares_locked(const struct shared_leases *shared_leases)
{
    return shared_leases->by_ino.n_entries + shared_leases->by_holder.n_entries;
}

/* NULL when out of memory. */
static struct share *add_share_locked(struct shared_leases *shared_leases,
                                      struct holder *holder,
                                      uint64_t ino)
{
    struct share *first = find_ring_locked(shared_leases, ino);
    struct share *share = malloc(sizeof *share);

    assert(holder->n_shares < SHARED_LEASES_PER_SESSION_MAX);
    if (share == nullptr) {
        return nullptr;
    }
    *share = (struct share){
        .next = share, .previous = share, .holder = holder, .ino = ino
    };
    if (first == nullptr) {
        hash_table_insert(&shared_leases->by_ino, &share->link, hash_u64(ino));
    } else {
        share->next = first->next;
        share->previous = first;
        first->next->previous = share;
        first->next = share;
        hash_table_insert(&shared_leases->by_holder, &share->link,
                          hash_share(holder, ino));
    }
    LIST_INSERT_HEAD(&holder->shares, share, of_holder);
    holder->n_shares++;
    lease_quota_add(count_shares_locked(shared_leases));
    return share;
}

static void free_share_locked(struct shared_leases *shared_leases,
                              struct share *share)
{
    bool is_first = find_ring_locked(shared_leases, share->ino) == share;
    struct share *next = share->next;

    assert(share->holder->n_shares > 0 && next->previous == share);
    hash_table_remove(is_first ? &shared_leases->by_ino
                               : &shared_leases->by_holder,
                      &share->link);
    if (is_first && next != share) {
        hash_table_remove(&shared_leases->by_holder, &next->link);
        hash_table_insert(&shared_leases->by_ino, &next->link,
                          hash_u64(next->ino));
    }
    next->previous = share->previous;
    share->previous->next = next;
    LIST_REMOVE(share, of_holder);
    share->holder->n_shares--;
    lease_quota_remove(count_shares_locked(shared_leases));
    free(share);
}

/* Whether the holder has stopped using the share. */
static bool is_released(const struct share *share)
{
    const struct holder *holder = share->holder;

    assert(share->granted <= holder->last && share->recalled <= holder->last);
    return share->granted < holder->ended ||
           (share->granted < share->recalled &&
            share->recalled <= holder->acked);
}

/* ----------------------------------------------------------------- recalls */

/* Out of memory, the news waits until the holder's request times out. */
static void add_news_locked(struct shared_leases *shared_leases,
                            struct holder *holder)
{
    if (!holder->is_listed && !holder->is_idle &&
        ARRAY_GROW(&shared_leases->news, shared_leases->n_news) == 0) {
        shared_leases->news[shared_leases->n_news++] = holder->session;
        holder->is_listed = true;
    }
}

int shared_leases_take_news(struct shared_leases *shared_leases,
                            uint64_t *ret_session)
{
    int rc;

    LOCK_GUARD(&shared_leases->lock);
    rc = shared_leases->changed == nullptr ? -EREMCHG
         : shared_leases->n_news == 0      ? -ENOENT
                                           : 0;
    if (rc == 0) {
        struct holder *holder;

        *ret_session = shared_leases->news[--shared_leases->n_news];
        holder = find_holder_locked(shared_leases, *ret_session);
        if (holder != nullptr) {
            holder->is_listed = false;
        }
    }
    return rc;
}

/* Keep only the latest `n` of the recalled inodes. */
static void trim_inos(struct holder *holder, size_t n)
{
    assert(n <= holder->n_inos);
    if (n == 0) {
        free(holder->inos);
        holder->inos = nullptr;
    } else {
        memmove(holder->inos, holder->inos + holder->n_inos - n,
                n * sizeof *holder->inos);
    }
    holder->n_inos = n;
}

static void recall_all_locked(struct shared_leases *shared_leases,
                              struct holder *holder)
{
    holder->all = ++holder->last;
    trim_inos(holder, 0);
    add_news_locked(shared_leases, holder);
}

static void recall_locked(struct shared_leases *shared_leases,
                          struct share *share)
{
    struct holder *holder = share->holder;

    assert(share->recalled <= share->granted);
    if (holder->n_inos == SHARED_LEASE_RECALLS_MAX ||
        ARRAY_GROW(&holder->inos, holder->n_inos) != 0) {
        recall_all_locked(shared_leases, holder);
    } else {
        holder->inos[holder->n_inos++] = share->ino;
        holder->last++;
        add_news_locked(shared_leases, holder);
    }
    share->recalled = holder->last;
    share->until_ms = holder->until_ms;
}

/* The latest recall of all of the holder's shares has taken effect. */
static void end_all_locked(struct shared_leases *shared_leases,
                           struct holder *holder)
{
    struct share *next = LIST_FIRST(&holder->shares);

    assert(holder->all >= holder->ended);
    holder->ended = holder->all;
    while (next != nullptr) {
        struct share *share = next;

        next = LIST_NEXT(share, of_holder);
        if (is_released(share)) {
            free_share_locked(shared_leases, share);
        }
    }
}

static void acknowledge_locked(struct shared_leases *shared_leases,
                               struct holder *holder,
                               uint64_t number)
{
    bool ends_all = holder->all > holder->acked && holder->all <= number;
    size_t n_left = (size_t)(holder->last - number);

    assert(number > holder->acked && number <= holder->last);
    holder->acked = number;
    if (ends_all) {
        end_all_locked(shared_leases, holder);
    }
    if (n_left >= holder->n_inos) {
        return;
    }
    for (size_t i = 0; i < holder->n_inos - n_left; i++) {
        struct share *share =
            find_share_locked(shared_leases, holder, holder->inos[i]);

        if (share != nullptr && is_released(share)) {
            free_share_locked(shared_leases, share);
        }
    }
    trim_inos(holder, n_left);
}

void shared_leases_acknowledge(struct shared_leases *shared_leases,
                               uint64_t session,
                               uint64_t number)
{
    struct holder *holder;

    LOCK_GUARD(&shared_leases->lock);
    holder = find_holder_locked(shared_leases, session);
    if (holder != nullptr && number > holder->acked && number <= holder->last) {
        acknowledge_locked(shared_leases, holder, number);
    }
}

int shared_leases_list_recalled(struct shared_leases *shared_leases,
                                uint64_t session,
                                struct shared_leases_recalled *ret_recalled)
{
    const struct holder *holder;

    LOCK_GUARD(&shared_leases->lock);
    holder = find_holder_locked(shared_leases, session);
    if (holder == nullptr) {
        return shared_leases->changed != nullptr ? -ESTALE : -EREMCHG;
    }
    assert(holder->n_inos == holder->last - MAX(holder->all, holder->acked));
    assert(holder->n_inos <= SHARED_LEASE_RECALLS_MAX);
    ret_recalled->number = holder->last;
    ret_recalled->is_all = holder->all > holder->acked;
    ret_recalled->n_inos = ret_recalled->is_all ? 0 : holder->n_inos;
    for (size_t i = 0; i < ret_recalled->n_inos; i++) {
        ret_recalled->inos[i] = holder->inos[i];
    }
    return 0;
}

/* ----------------------------------------------------------------- holders */

/* NULL when out of memory. */
static struct holder *add_holder_locked(struct shared_leases *shared_leases,
                                        uint64_t session)
{
    struct holder *holder = calloc(1, sizeof *holder);

    assert(shared_leases->changed != nullptr);
    if (holder != nullptr) {
        holder->session = session;
        holder->until_ms = shared_leases->mono_ms() + SHARED_LEASE_TERM_MS;
        holder->last = shared_leases->first_number;
        holder->acked = shared_leases->first_number;
        hash_table_insert(&shared_leases->holders, &holder->link,
                          hash_u64(session));
    }
    return holder;
}

static void remove_holder_locked(struct shared_leases *shared_leases,
                                 struct holder *holder)
{
    recall_all_locked(shared_leases, holder);
    end_all_locked(shared_leases, holder);
    assert(holder->n_shares == 0);
    hash_table_remove(&shared_leases->holders, &holder->link);
    free(holder->programs);
    free(holder);
}

void shared_leases_open(struct shared_leases *shared_leases, uint64_t session)
{
    LOCK_GUARD(&shared_leases->lock);
    if (shared_leases->changed != nullptr &&
        find_holder_locked(shared_leases, session) == nullptr) {
        (void)add_holder_locked(shared_leases,
                                session); /* else it gets no shares */
    }
}

void shared_leases_close(struct shared_leases *shared_leases, uint64_t session)
{
    struct holder *holder;

    LOCK_GUARD(&shared_leases->lock);
    holder = find_holder_locked(shared_leases, session);
    if (holder != nullptr) {
        remove_holder_locked(shared_leases, holder);
    }
}

void shared_leases_set_idle(struct shared_leases *shared_leases,
                            uint64_t session,
                            bool is_idle)
{
    struct holder *holder;

    LOCK_GUARD(&shared_leases->lock);
    holder = find_holder_locked(shared_leases, session);
    if (holder != nullptr) {
        holder->is_idle = is_idle;
        holder->until_ms = is_idle ? 0 : holder->until_ms;
    }
}

void shared_leases_set_dormant(struct shared_leases *shared_leases,
                               uint64_t session,
                               bool is_dormant)
{
    struct holder *holder;

    LOCK_GUARD(&shared_leases->lock);
    holder = find_holder_locked(shared_leases, session);
    if (holder != nullptr) {
        holder->is_dormant = is_dormant;
        holder->until_ms = is_dormant ? 0 : holder->until_ms;
    }
}

bool shared_leases_renew(struct shared_leases *shared_leases, uint64_t session)
{
    struct holder *holder;
    int64_t now_ms;
    bool is_renewed;

    LOCK_GUARD(&shared_leases->lock);
    now_ms = shared_leases->mono_ms();
    holder = find_holder_locked(shared_leases, session);
    if (holder != nullptr && holder->acked >= holder->due) {
        holder->due = holder->last;
        holder->due_ms = now_ms + SHARED_LEASE_TERM_MS;
    }
    is_renewed =
        holder != nullptr && !holder->is_idle && now_ms < holder->due_ms;
    if (is_renewed) {
        holder->until_ms = now_ms + SHARED_LEASE_TERM_MS;
    }
    return is_renewed;
}

/* ------------------------------------------------------ changing and seeing */

void shared_leases_disclose(struct shared_leases *shared_leases,
                            uint64_t session,
                            uint64_t ino)
{
    if (session != 0 && shared_leases->disclosed != nullptr) {
        shared_leases->disclosed(shared_leases->context, session, ino);
    }
}

void shared_leases_observe(struct shared_leases *shared_leases,
                           uint64_t session,
                           uint64_t ino)
{
    shared_leases_disclose(shared_leases, session, ino);
    LOCK_GUARD(&shared_leases->lock);
    if (shared_leases->changed != nullptr) {
        recall_waits_observe(&shared_leases->waits, session, ino);
    }
}

static void change_share_locked(struct shared_leases *shared_leases,
                                uint64_t session,
                                struct share *share,
                                bool waits)
{
    if (share->holder->session == session) {
        return;
    }
    if (share->recalled <= share->granted) {
        recall_locked(shared_leases, share);
    }
    assert(share->recalled > share->granted);
    if (waits && !share->holder->is_idle) {
        recall_waits_add(&shared_leases->waits, session, share->holder->session,
                         share->recalled, share->until_ms);
    }
}

void shared_leases_recall_locked(struct shared_leases *shared_leases,
                                 uint64_t session,
                                 struct holder *holder,
                                 uint64_t ino,
                                 bool is_forced)
{
    struct share *share = find_share_locked(shared_leases, holder, ino);
    struct share none = { .holder = holder, .ino = ino };

    if (share != nullptr || is_forced) {
        change_share_locked(shared_leases, session,
                            share != nullptr ? share : &none, true);
    }
}

static void change_locked(struct shared_leases *shared_leases,
                          uint64_t session,
                          uint64_t ino,
                          bool waits)
{
    struct share *first = find_ring_locked(shared_leases, ino);
    struct share *share = first;

    if (waits) {
        recall_waits_change(&shared_leases->waits, session, ino);
    }
    *changed_of(shared_leases, ino) = shared_leases->waits.commit_seq + 1;
    while (share != nullptr) {
        change_share_locked(shared_leases, session, share, waits);
        share = share->next != first ? share->next : nullptr;
    }
}

void shared_leases_change(struct shared_leases *shared_leases,
                          uint64_t session,
                          uint64_t ino,
                          bool waits)
{
    shared_leases_disclose(shared_leases, session, ino);
    LOCK_GUARD(&shared_leases->lock);
    if (shared_leases->changed != nullptr) {
        change_locked(shared_leases, session, ino, waits && session != 0);
    }
}

void shared_leases_change_all(struct shared_leases *shared_leases,
                              uint64_t session)
{
    LOCK_GUARD(&shared_leases->lock);
    shared_leases->first_moment = shared_leases->waits.commit_seq + 1;
    HASH_TABLE_FOR_EACH (link, &shared_leases->holders) {
        struct holder *holder = HASH_ENTRY(link, struct holder, link);

        recall_all_locked(shared_leases, holder);
        recall_waits_add(&shared_leases->waits, session, holder->session,
                         holder->all, holder->until_ms);
    }
}

void shared_leases_commit(struct shared_leases *shared_leases)
{
    LOCK_GUARD(&shared_leases->lock);
    recall_waits_commit(&shared_leases->waits);
}

uint64_t shared_leases_commit_seq(struct shared_leases *shared_leases)
{
    LOCK_GUARD(&shared_leases->lock);
    return shared_leases->waits.commit_seq;
}

/* ---------------------------------------------------------------- granting */

/* The percentage of a limit at which shares are recalled. */
constexpr unsigned RECALL_PERCENT = 80;

static bool is_below(size_t n, size_t limit, unsigned percent)
{
    return n * 100 < limit * percent;
}

/* The holder with the most shares. The previous choice stands for as long as
 * it has not released them, which saves a search for each further lease. */
static struct holder *choose_victim_locked(struct shared_leases *shared_leases,
                                           struct holder *requester)
{
    struct holder *largest =
        find_holder_locked(shared_leases, shared_leases->evicted);

    if (!is_below(requester->n_shares, SHARED_LEASES_PER_SESSION_MAX,
                  RECALL_PERCENT)) {
        return requester;
    }
    if (largest != nullptr && largest->all > largest->ended) {
        return largest;
    }
    largest = requester;
    HASH_TABLE_FOR_EACH (link, &shared_leases->holders) {
        struct holder *holder = HASH_ENTRY(link, struct holder, link);

        largest = holder->n_shares > largest->n_shares ? holder : largest;
    }
    shared_leases->evicted = largest->session;
    return largest;
}

/* Recall all shares of the largest holder. If its term has expired they are
 * freed at once, because it learns of the recall before its next term. */
static void make_room_locked(struct shared_leases *shared_leases,
                             struct holder *requester)
{
    struct holder *largest = choose_victim_locked(shared_leases, requester);

    if (shared_leases->mono_ms() >= largest->until_ms) {
        recall_all_locked(shared_leases, largest);
        end_all_locked(shared_leases, largest);
    } else if (largest->all <= largest->acked) {
        recall_all_locked(shared_leases, largest);
    }
}

static bool has_room_locked(const struct shared_leases *shared_leases,
                            const struct holder *holder,
                            unsigned percent)
{
    size_t n = count_shares_locked(shared_leases);

    return is_below(holder->n_shares, SHARED_LEASES_PER_SESSION_MAX, percent) &&
           is_below(n, SHARED_LEASES_MAX, percent) &&
           lease_quota_allows(n, percent);
}

static bool grant_locked(struct shared_leases *shared_leases,
                         uint64_t session,
                         uint64_t ino,
                         uint64_t commit_seq)
{
    struct holder *holder = find_holder_locked(shared_leases, session);
    struct share *share;

    recall_waits_observe(&shared_leases->waits, session, ino);
    if (holder == nullptr || shared_leases->mono_ms() >= holder->until_ms ||
        commit_seq < shared_leases->first_moment ||
        commit_seq < *changed_of(shared_leases, ino)) {
        return false;
    }
    share = find_share_locked(shared_leases, holder, ino);
    if (share == nullptr &&
        !has_room_locked(shared_leases, holder, RECALL_PERCENT)) {
        make_room_locked(shared_leases, holder);
    }
    if (share == nullptr && has_room_locked(shared_leases, holder, 100)) {
        share = add_share_locked(shared_leases, holder, ino);
    }
    if (share != nullptr) {
        share->granted = holder->last;
    }
    return share != nullptr;
}

bool shared_leases_grant(struct shared_leases *shared_leases,
                         uint64_t session,
                         uint64_t ino,
                         uint64_t commit_seq)
{
    shared_leases_disclose(shared_leases, session, ino);
    LOCK_GUARD(&shared_leases->lock);
    return shared_leases->changed != nullptr &&
           grant_locked(shared_leases, session, ino, commit_seq);
}

/* --------------------------------------------------------------- lifecycle */

static void resign_locked(struct shared_leases *shared_leases)
{
    HASH_TABLE_FOR_EACH (link, &shared_leases->holders) {
        remove_holder_locked(shared_leases,
                             HASH_ENTRY(link, struct holder, link));
    }
    assert(count_shares_locked(shared_leases) == 0);
    recall_waits_clear(&shared_leases->waits);
    hash_table_close(&shared_leases->holders);
    hash_table_close(&shared_leases->by_ino);
    hash_table_close(&shared_leases->by_holder);
    free(shared_leases->news);
    shared_leases->news = nullptr;
    shared_leases->n_news = 0;
    free(shared_leases->changed);
    shared_leases->changed = nullptr;
}

void shared_leases_resign(struct shared_leases *shared_leases)
{
    LOCK_GUARD(&shared_leases->lock);
    resign_locked(shared_leases);
}

/* A session that may have shares from an earlier leader. Errors: -ENOMEM */
static int inherit_locked(struct shared_leases *shared_leases, uint64_t session)
{
    struct holder *holder = add_holder_locked(shared_leases, session);

    if (holder == nullptr) {
        return -ENOMEM;
    }
    recall_all_locked(shared_leases, holder);
    recall_waits_add(&shared_leases->waits, ALL_SESSIONS, session, holder->all,
                     holder->until_ms);
    return 0;
}

int shared_leases_lead(struct shared_leases *shared_leases,
                       uint64_t raft_term,
                       const uint64_t *sessions,
                       size_t n_sessions)
{
    int rc;

    LOCK_GUARD(&shared_leases->lock);
    resign_locked(shared_leases);
    shared_leases->first_number = raft_term << NUMBER_SHIFT;
    shared_leases->first_moment = ++shared_leases->waits.commit_seq;
    shared_leases->first_ticket = ++shared_leases->waits.ticket;
    shared_leases->changed =
        calloc(CHANGED_SLOTS, sizeof *shared_leases->changed);
    rc = shared_leases->changed != nullptr ? 0 : -ENOMEM;
    for (size_t i = 0; i < n_sessions && rc == 0; i++) {
        rc = inherit_locked(shared_leases, sessions[i]);
    }
    if (rc != 0) {
        resign_locked(shared_leases);
    }
    return rc;
}

int shared_leases_new(int64_t (*mono_ms)(void),
                      struct shared_leases **ret_shares)
{
    struct shared_leases *shared_leases = calloc(1, sizeof *shared_leases);
    const struct recall_waits_config waits = { mono_ms, is_released_locked,
                                               shared_leases };

    if (shared_leases == nullptr) {
        return -ENOMEM;
    }
    shared_leases->mono_ms = mono_ms;
    recall_waits_init(&shared_leases->waits, &waits);
    (void)pthread_mutex_init(&shared_leases->lock, nullptr);
    *ret_shares = shared_leases;
    return 0;
}

void shared_leases_on_disclosure(struct shared_leases *shared_leases,
                                 shared_leases_disclosed *disclosed,
                                 void *context)
{
    shared_leases->disclosed = disclosed;
    shared_leases->context = context;
}

void shared_leases_free(struct shared_leases *shared_leases)
{
    if (shared_leases != nullptr) {
        shared_leases_resign(shared_leases);
        (void)pthread_mutex_destroy(&shared_leases->lock);
        free(shared_leases);
    }
}
