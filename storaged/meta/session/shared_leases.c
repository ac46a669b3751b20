#include "storaged/meta/session/shared_leases.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "common/hash_table.h"

/* The size of shared_leases.changed. */
#define CHANGED_SLOTS 16384u

/* A leader numbers its recalls from its Raft term, shifted left by this. */
#define NUMBER_SHIFT 36

/* A value of debt.session. */
#define ALL_SESSIONS 0u

/* A session and its recalls, which are numbered consecutively. */
struct holder {
    struct holder *next;
    uint64_t session;
    int64_t until_ms; /* end of its term */
    size_t n_shares;
    uint64_t last;  /* number of the latest recall */
    uint64_t all;   /* number of the latest recall of all its shares */
    uint64_t acked; /* recalls up to this number are acknowledged */
    uint64_t due;   /* ... and must be up to this one by `due_ms` */
    int64_t due_ms;
    uint64_t ended; /* shares granted before this recall are released */
    uint64_t
        inos[SHARED_LEASE_RECALLS_MAX]; /* of the latest recalls, by number */
};

struct share {
    struct hash_link link;
    struct holder *holder; /* borrowed */
    uint64_t ino;
    uint64_t granted;  /* holder->last at the latest grant */
    uint64_t recalled; /* number of its latest recall; 0: none */
    int64_t until_ms;  /* when that recall times out */
};

/* A session waits for a holder to acknowledge a recall. */
struct debt {
    struct debt *next;     /* an older one */
    uint64_t ticket;       /* grows from debt to debt */
    uint64_t commit_seq;   /* when it was made */
    uint64_t session;      /* or ALL_SESSIONS */
    struct holder *holder; /* borrowed */
    uint64_t number;       /* of the recall */
    int64_t until_ms;      /* when it times out */
};

/* A change of an inode, kept while its session may be in debt for it. */
struct change {
    struct hash_link link;
    STAILQ_ENTRY(change) by_age;
    uint64_t session;
    uint64_t commit_seq;
};

struct shared_leases {
    int64_t (*mono_ms)(void);
    pthread_mutex_t lock; /* guards all below */
    /* Owned; NULL unless this replica is the leader. For each slot, the first
     * commit_seq that includes the latest change of any inode that hashes to
     * it. */
    uint64_t *changed;
    struct hash_table by_ino;         /* owned: struct share */
    struct hash_table changes_by_ino; /* borrowed: struct change */
    struct holder *holders;           /* owned */
    struct debt *debts;               /* owned, the newest first */
    STAILQ_HEAD(, change) changes;    /* owned, the oldest first */
    uint64_t first_number;            /* see NUMBER_SHIFT */
    uint64_t commit_seq;              /* grows with each commit */
    uint64_t first_moment;            /* of this leader */
    uint64_t ticket;                  /* of the next debt */
    uint64_t first_ticket;            /* of this leader */
    int64_t unknown_ms; /* until then, unrecorded debts may exist (ENOMEM) */
};

static uint64_t *changed_of(const struct shared_leases *shared_leases,
                            uint64_t ino)
{
    return &shared_leases->changed[hash_u64(ino) % CHANGED_SLOTS];
}

/* ------------------------------------------------------------------- debts */

/* Merge the debt into an existing one, if possible. Only debts of the current
 * commit are extended; otherwise a waiting reply could starve. */
static bool merge_locked(const struct shared_leases *shared_leases,
                         const struct debt *debt)
{
    for (struct debt *d = shared_leases->debts; d != NULL; d = d->next) {
        if (d->session != debt->session || d->holder != debt->holder) {
            continue;
        }
        if (d->number < debt->number &&
            d->commit_seq == shared_leases->commit_seq) {
            d->number = debt->number;
            d->until_ms = debt->until_ms;
        }
        if (d->number >= debt->number) {
            return true;
        }
    }
    return false;
}

static void add_debt_locked(struct shared_leases *shared_leases,
                            struct debt debt)
{
    struct debt *added;

    if (merge_locked(shared_leases, &debt)) {
        return;
    }
    added = malloc(sizeof *added);
    if (added == NULL) {
        shared_leases->unknown_ms =
            shared_leases->mono_ms() + SHARED_LEASE_TERM_MS;
        return;
    }
    *added = debt;
    added->ticket = shared_leases->ticket++;
    added->commit_seq = shared_leases->commit_seq;
    added->next = shared_leases->debts;
    shared_leases->debts = added;
}

static void drop_resolved_locked(struct shared_leases *shared_leases)
{
    int64_t now_ms = shared_leases->mono_ms();
    struct debt **link = &shared_leases->debts;

    while (*link != NULL) {
        struct debt *debt = *link;

        if (debt->holder->acked >= debt->number || now_ms >= debt->until_ms) {
            *link = debt->next;
            free(debt);
        } else {
            link = &debt->next;
        }
    }
}

static bool is_in_debt_locked(const struct shared_leases *shared_leases,
                              uint64_t session,
                              uint64_t ticket)
{
    for (const struct debt *d = shared_leases->debts; d != NULL; d = d->next) {
        bool is_alone = d->holder->session == session &&
                        shared_leases->holders->next == NULL;

        if (d->ticket < ticket && (d->session == session ||
                                   (d->session == ALL_SESSIONS && !is_alone))) {
            return true;
        }
    }
    return shared_leases->mono_ms() < shared_leases->unknown_ms;
}

int shared_leases_check(struct shared_leases *shared_leases,
                        uint64_t session,
                        uint64_t *ticket)
{
    int rc = -EREMCHG;

    (void)pthread_mutex_lock(&shared_leases->lock);
    *ticket = *ticket != 0 ? *ticket : shared_leases->ticket;
    if (shared_leases->changed != NULL &&
        *ticket >= shared_leases->first_ticket) {
        drop_resolved_locked(shared_leases);
        rc = is_in_debt_locked(shared_leases, session, *ticket) ? -EAGAIN : 0;
    }
    (void)pthread_mutex_unlock(&shared_leases->lock);
    return rc;
}

/* ----------------------------------------------------------------- holders */

static struct holder **link_of_locked(struct shared_leases *shared_leases,
                                      uint64_t session)
{
    struct holder **link = &shared_leases->holders;

    while (*link != NULL && (*link)->session != session) {
        link = &(*link)->next;
    }
    return link;
}

/* NULL when out of memory. */
static struct holder *add_holder_locked(struct shared_leases *shared_leases,
                                        uint64_t session)
{
    struct holder *holder = calloc(1, sizeof *holder);

    if (holder != NULL) {
        holder->session = session;
        holder->until_ms = shared_leases->mono_ms() + SHARED_LEASE_TERM_MS;
        holder->last = shared_leases->first_number;
        holder->acked = shared_leases->first_number;
        holder->next = shared_leases->holders;
        shared_leases->holders = holder;
    }
    return holder;
}

/* Whether the holder has stopped using the share. */
static bool is_released(const struct share *share)
{
    const struct holder *holder = share->holder;

    return share->granted < holder->ended ||
           (share->granted < share->recalled &&
            share->recalled <= holder->acked);
}

static void free_if_released_locked(struct shared_leases *shared_leases,
                                    struct hash_link *link)
{
    struct share *share = HASH_ENTRY(link, struct share, link);

    if (is_released(share)) {
        hash_table_remove(&shared_leases->by_ino, link);
        share->holder->n_shares--;
        free(share);
    }
}

/* The latest recall of all of the holder's shares has taken effect. */
static void end_all_locked(struct shared_leases *shared_leases,
                           struct holder *holder)
{
    holder->ended = holder->all;
    HASH_TABLE_FOR_EACH (link, &shared_leases->by_ino) {
        if (holder->n_shares == 0) {
            break;
        }
        free_if_released_locked(shared_leases, link);
    }
}

static void acknowledge_locked(struct shared_leases *shared_leases,
                               struct holder *holder,
                               uint64_t number)
{
    uint64_t before = holder->acked;

    holder->acked = number;
    if (holder->all > before && holder->all <= number) {
        end_all_locked(shared_leases, holder);
    } else {
        for (uint64_t i = before + 1; i <= number; i++) {
            uint64_t hash =
                hash_u64(holder->inos[i % SHARED_LEASE_RECALLS_MAX]);

            HASH_TABLE_FOR_EACH_MATCH (link, &shared_leases->by_ino, hash) {
                free_if_released_locked(shared_leases, link);
            }
        }
    }
    drop_resolved_locked(shared_leases);
}

static void recall_all(struct holder *holder)
{
    holder->all = ++holder->last;
}

static void remove_holder_locked(struct shared_leases *shared_leases,
                                 struct holder **link)
{
    struct holder *holder = *link;

    recall_all(holder);
    acknowledge_locked(shared_leases, holder, holder->last);
    *link = holder->next;
    free(holder);
}

void shared_leases_open(struct shared_leases *shared_leases, uint64_t session)
{
    (void)pthread_mutex_lock(&shared_leases->lock);
    if (shared_leases->changed != NULL &&
        *link_of_locked(shared_leases, session) == NULL) {
        (void)add_holder_locked(shared_leases,
                                session); /* else it gets no shares */
    }
    (void)pthread_mutex_unlock(&shared_leases->lock);
}

void shared_leases_close(struct shared_leases *shared_leases, uint64_t session)
{
    struct holder **link;

    (void)pthread_mutex_lock(&shared_leases->lock);
    link = link_of_locked(shared_leases, session);
    if (*link != NULL) {
        remove_holder_locked(shared_leases, link);
    }
    (void)pthread_mutex_unlock(&shared_leases->lock);
}

void shared_leases_acknowledge(struct shared_leases *shared_leases,
                               uint64_t session,
                               uint64_t number)
{
    struct holder *holder;

    (void)pthread_mutex_lock(&shared_leases->lock);
    holder = *link_of_locked(shared_leases, session);
    if (holder != NULL && number > holder->acked && number <= holder->last) {
        acknowledge_locked(shared_leases, holder, number);
    }
    (void)pthread_mutex_unlock(&shared_leases->lock);
}

bool shared_leases_renew(struct shared_leases *shared_leases, uint64_t session)
{
    struct holder *holder;
    int64_t now_ms;
    bool is_renewed;

    (void)pthread_mutex_lock(&shared_leases->lock);
    now_ms = shared_leases->mono_ms();
    holder = *link_of_locked(shared_leases, session);
    if (holder != NULL && holder->acked >= holder->due) {
        holder->due = holder->last;
        holder->due_ms = now_ms + SHARED_LEASE_TERM_MS;
    }
    is_renewed = holder != NULL && now_ms < holder->due_ms;
    if (is_renewed) {
        holder->until_ms = now_ms + SHARED_LEASE_TERM_MS;
    }
    (void)pthread_mutex_unlock(&shared_leases->lock);
    return is_renewed;
}

static void list_recalled(const struct holder *holder,
                          struct shared_leases_recalled *ret_recalled)
{
    ret_recalled->number = holder->last;
    ret_recalled->is_all = holder->all > holder->acked;
    ret_recalled->n_inos =
        ret_recalled->is_all ? 0 : (size_t)(holder->last - holder->acked);
    for (size_t i = 0; i < ret_recalled->n_inos; i++) {
        ret_recalled->inos[i] =
            holder->inos[(holder->acked + 1 + i) % SHARED_LEASE_RECALLS_MAX];
    }
}

int shared_leases_list_recalled(struct shared_leases *shared_leases,
                                uint64_t session,
                                struct shared_leases_recalled *ret_recalled)
{
    const struct holder *holder;
    int rc = 0;

    (void)pthread_mutex_lock(&shared_leases->lock);
    holder = *link_of_locked(shared_leases, session);
    if (holder != NULL) {
        list_recalled(holder, ret_recalled);
    } else {
        rc = shared_leases->changed != NULL ? -ESTALE : -EREMCHG;
    }
    (void)pthread_mutex_unlock(&shared_leases->lock);
    return rc;
}

/* ------------------------------------------------------ changing and seeing */

static void recall(struct share *share)
{
    struct holder *holder = share->holder;

    if (holder->last - holder->acked >= SHARED_LEASE_RECALLS_MAX) {
        recall_all(holder);
    } else {
        holder->inos[++holder->last % SHARED_LEASE_RECALLS_MAX] = share->ino;
    }
    share->recalled = holder->last;
    share->until_ms = holder->until_ms;
}

static bool is_debt_for(const struct debt *debt, const struct change *change)
{
    return debt->session == change->session &&
           debt->commit_seq <= change->commit_seq;
}

/* An op changes several inodes atomically. A session that reads one of them
 * therefore inherits all debts of the session that changed it, including debts
 * to itself. */
static void see_locked(struct shared_leases *shared_leases,
                       uint64_t session,
                       uint64_t ino)
{
    const struct change *change = HASH_ENTRY(
        hash_table_find(&shared_leases->changes_by_ino, hash_u64(ino)),
        struct change, link);

    if (session == 0 || change == NULL || change->session == session) {
        return;
    }
    for (const struct debt *d = shared_leases->debts; d != NULL; d = d->next) {
        if (is_debt_for(d, change)) {
            struct debt debt = *d;

            debt.session = session;
            add_debt_locked(shared_leases, debt);
        }
    }
}

void shared_leases_observe(struct shared_leases *shared_leases,
                           uint64_t session,
                           uint64_t ino)
{
    (void)pthread_mutex_lock(&shared_leases->lock);
    if (shared_leases->changed != NULL) {
        see_locked(shared_leases, session, ino);
    }
    (void)pthread_mutex_unlock(&shared_leases->lock);
}

static void note_change_locked(struct shared_leases *shared_leases,
                               uint64_t session,
                               uint64_t ino)
{
    struct change *change = malloc(sizeof *change);

    if (change == NULL) {
        shared_leases->unknown_ms =
            shared_leases->mono_ms() + SHARED_LEASE_TERM_MS;
        return;
    }
    *change = (struct change){ .session = session,
                               .commit_seq = shared_leases->commit_seq };
    hash_table_insert(&shared_leases->changes_by_ino, &change->link,
                      hash_u64(ino));
    STAILQ_INSERT_TAIL(&shared_leases->changes, change, by_age);
}

static void forget_changes_locked(struct shared_leases *shared_leases)
{
    struct change *oldest;

    while ((oldest = STAILQ_FIRST(&shared_leases->changes)) != NULL) {
        for (const struct debt *d = shared_leases->debts; d != NULL;
             d = d->next) {
            if (is_debt_for(d, oldest)) {
                return;
            }
        }
        STAILQ_REMOVE_HEAD(&shared_leases->changes, by_age);
        hash_table_remove(&shared_leases->changes_by_ino, &oldest->link);
        free(oldest);
    }
}

static void change_locked(struct shared_leases *shared_leases,
                          uint64_t session,
                          uint64_t ino,
                          bool waits)
{
    if (waits) {
        see_locked(shared_leases, session, ino);
        note_change_locked(shared_leases, session, ino);
    }
    *changed_of(shared_leases, ino) = shared_leases->commit_seq + 1;
    HASH_TABLE_FOR_EACH_MATCH (link, &shared_leases->by_ino, hash_u64(ino)) {
        struct share *s = HASH_ENTRY(link, struct share, link);

        if (s->holder->session == session) {
            continue;
        }
        if (s->recalled <= s->granted) {
            recall(s);
        }
        if (waits) {
            add_debt_locked(shared_leases,
                            (struct debt){ .session = session,
                                           .holder = s->holder,
                                           .number = s->recalled,
                                           .until_ms = s->until_ms });
        }
    }
}

void shared_leases_change(struct shared_leases *shared_leases,
                          uint64_t session,
                          uint64_t ino,
                          bool waits)
{
    (void)pthread_mutex_lock(&shared_leases->lock);
    if (shared_leases->changed != NULL) {
        change_locked(shared_leases, session, ino, waits && session != 0);
    }
    (void)pthread_mutex_unlock(&shared_leases->lock);
}

void shared_leases_commit(struct shared_leases *shared_leases)
{
    (void)pthread_mutex_lock(&shared_leases->lock);
    shared_leases->commit_seq++;
    drop_resolved_locked(shared_leases);
    forget_changes_locked(shared_leases);
    (void)pthread_mutex_unlock(&shared_leases->lock);
}

uint64_t shared_leases_commit_seq(struct shared_leases *shared_leases)
{
    uint64_t commit_seq;

    (void)pthread_mutex_lock(&shared_leases->lock);
    commit_seq = shared_leases->commit_seq;
    (void)pthread_mutex_unlock(&shared_leases->lock);
    return commit_seq;
}

/* ---------------------------------------------------------------- granting */

/* Recall all shares of the largest holder. If its term has expired they are
 * freed at once, because it learns of the recall before its next term. */
static void make_room_locked(struct shared_leases *shared_leases,
                             struct holder *requester)
{
    struct holder *largest = requester;

    for (struct holder *h = shared_leases->holders; h != NULL; h = h->next) {
        largest = h->n_shares > largest->n_shares ? h : largest;
    }
    if (shared_leases->mono_ms() >= largest->until_ms) {
        recall_all(largest);
        end_all_locked(shared_leases, largest);
    } else if (largest->all <= largest->acked) {
        recall_all(largest);
    }
}

/* Returns NULL if a limit is reached or memory is exhausted. */
static struct share *add_share_locked(struct shared_leases *shared_leases,
                                      struct holder *holder,
                                      uint64_t ino)
{
    struct share *share;

    if (holder->n_shares >= SHARED_LEASES_PER_SESSION_MAX ||
        shared_leases->by_ino.n_entries >= SHARED_LEASES_MAX) {
        make_room_locked(shared_leases, holder);
        return NULL;
    }
    share = malloc(sizeof *share);
    if (share != NULL) {
        *share = (struct share){ .holder = holder, .ino = ino };
        hash_table_insert(&shared_leases->by_ino, &share->link, hash_u64(ino));
        holder->n_shares++;
    }
    return share;
}

static struct share *find_share_locked(
    const struct shared_leases *shared_leases,
    const struct holder *holder,
    uint64_t ino)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &shared_leases->by_ino, hash_u64(ino)) {
        struct share *share = HASH_ENTRY(link, struct share, link);

        if (share->holder == holder) {
            return share;
        }
    }
    return NULL;
}

static bool grant_locked(struct shared_leases *shared_leases,
                         uint64_t session,
                         uint64_t ino,
                         uint64_t commit_seq)
{
    struct holder *holder = *link_of_locked(shared_leases, session);
    struct share *share;

    see_locked(shared_leases, session, ino);
    if (holder == NULL || shared_leases->mono_ms() >= holder->until_ms ||
        commit_seq < shared_leases->first_moment ||
        commit_seq < *changed_of(shared_leases, ino)) {
        return false;
    }
    share = find_share_locked(shared_leases, holder, ino);
    if (share == NULL) {
        share = add_share_locked(shared_leases, holder, ino);
    }
    if (share != NULL) {
        share->granted = holder->last;
    }
    return share != NULL;
}

bool shared_leases_grant(struct shared_leases *shared_leases,
                         uint64_t session,
                         uint64_t ino,
                         uint64_t commit_seq)
{
    bool is_granted;

    (void)pthread_mutex_lock(&shared_leases->lock);
    is_granted = shared_leases->changed != NULL &&
                 grant_locked(shared_leases, session, ino, commit_seq);
    (void)pthread_mutex_unlock(&shared_leases->lock);
    return is_granted;
}

/* --------------------------------------------------------------- lifecycle */

static void resign_locked(struct shared_leases *shared_leases)
{
    while (shared_leases->holders != NULL) {
        remove_holder_locked(shared_leases, &shared_leases->holders);
    }
    forget_changes_locked(shared_leases);
    hash_table_close(&shared_leases->by_ino);
    hash_table_close(&shared_leases->changes_by_ino);
    free(shared_leases->changed);
    shared_leases->changed = NULL;
}

void shared_leases_resign(struct shared_leases *shared_leases)
{
    (void)pthread_mutex_lock(&shared_leases->lock);
    resign_locked(shared_leases);
    (void)pthread_mutex_unlock(&shared_leases->lock);
}

/* A session that may have shares from an earlier leader. Errors: -ENOMEM */
static int inherit_locked(struct shared_leases *shared_leases, uint64_t session)
{
    struct holder *holder = add_holder_locked(shared_leases, session);

    if (holder == NULL) {
        return -ENOMEM;
    }
    recall_all(holder);
    add_debt_locked(shared_leases,
                    (struct debt){ .session = ALL_SESSIONS,
                                   .holder = holder,
                                   .number = holder->all,
                                   .until_ms = holder->until_ms });
    return 0;
}

int shared_leases_lead(struct shared_leases *shared_leases,
                       uint64_t raft_term,
                       const uint64_t *sessions,
                       size_t n_sessions)
{
    int rc;

    (void)pthread_mutex_lock(&shared_leases->lock);
    resign_locked(shared_leases);
    shared_leases->first_number = raft_term << NUMBER_SHIFT;
    shared_leases->first_moment = ++shared_leases->commit_seq;
    shared_leases->first_ticket = ++shared_leases->ticket;
    shared_leases->changed =
        calloc(CHANGED_SLOTS, sizeof *shared_leases->changed);
    rc = shared_leases->changed != NULL ? 0 : -ENOMEM;
    for (size_t i = 0; i < n_sessions && rc == 0; i++) {
        rc = inherit_locked(shared_leases, sessions[i]);
    }
    if (rc != 0) {
        resign_locked(shared_leases);
    }
    (void)pthread_mutex_unlock(&shared_leases->lock);
    return rc;
}

int shared_leases_new(int64_t (*mono_ms)(void),
                      struct shared_leases **ret_shares)
{
    struct shared_leases *shared_leases = calloc(1, sizeof *shared_leases);

    if (shared_leases == NULL) {
        return -ENOMEM;
    }
    shared_leases->mono_ms = mono_ms;
    STAILQ_INIT(&shared_leases->changes);
    (void)pthread_mutex_init(&shared_leases->lock, NULL);
    *ret_shares = shared_leases;
    return 0;
}

void shared_leases_free(struct shared_leases *shared_leases)
{
    if (shared_leases != NULL) {
        shared_leases_resign(shared_leases);
        (void)pthread_mutex_destroy(&shared_leases->lock);
        free(shared_leases);
    }
}
