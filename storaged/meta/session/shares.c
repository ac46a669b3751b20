#include "storaged/meta/session/shares.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "common/hash_table.h"

/* The size of shares.changed. */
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
    uint64_t inos[SHARE_RECALLS_MAX]; /* of the latest recalls, by number */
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
    uint64_t moment;       /* when it was made */
    uint64_t session;      /* or EVERYBODY */
    struct holder *holder; /* borrowed */
    uint64_t number;       /* of the recall */
    int64_t until_ms;      /* when it times out */
};

/* A change of an inode, kept while its session may be in debt for it. */
struct change {
    struct hash_link link;
    STAILQ_ENTRY(change) by_age;
    uint64_t session;
    uint64_t moment;
};

struct shares {
    int64_t (*mono_ms)(void);
    pthread_mutex_t lock; /* guards all below */
    /* Owned; NULL unless this replica is the leader. For each slot, the first
     * moment that includes the latest change of any inode that hashes to it. */
    uint64_t *changed;
    struct hash_table by_ino;         /* owned: struct share */
    struct hash_table changes_by_ino; /* borrowed: struct change */
    struct holder *holders;           /* owned */
    struct debt *debts;               /* owned, the newest first */
    STAILQ_HEAD(, change) changes;    /* owned, the oldest first */
    uint64_t first_number;            /* see NUMBER_SHIFT */
    uint64_t moment;                  /* grows with each commit */
    uint64_t first_moment;            /* of this leader */
    uint64_t ticket;                  /* of the next debt */
    uint64_t first_ticket;            /* of this leader */
    int64_t unknown_ms; /* until then, unrecorded debts may exist (ENOMEM) */
};

static uint64_t *changed_of(const struct shares *shares, uint64_t ino)
{
    return &shares->changed[hash_u64(ino) % CHANGED_SLOTS];
}

/* ------------------------------------------------------------------- debts */

/* Merge the debt into an existing one, if possible. Only debts of the current
 * commit are extended; otherwise a waiting reply could starve. */
static bool merge_locked(const struct shares *shares, const struct debt *debt)
{
    for (struct debt *d = shares->debts; d != NULL; d = d->next) {
        if (d->session != debt->session || d->holder != debt->holder) {
            continue;
        }
        if (d->number < debt->number && d->moment == shares->moment) {
            d->number = debt->number;
            d->until_ms = debt->until_ms;
        }
        if (d->number >= debt->number) {
            return true;
        }
    }
    return false;
}

static void add_debt_locked(struct shares *shares, struct debt debt)
{
    struct debt *added;

    if (merge_locked(shares, &debt)) {
        return;
    }
    added = malloc(sizeof *added);
    if (added == NULL) {
        shares->unknown_ms = shares->mono_ms() + SHARE_TERM_MS;
        return;
    }
    *added = debt;
    added->ticket = shares->ticket++;
    added->moment = shares->moment;
    added->next = shares->debts;
    shares->debts = added;
}

static void drop_resolved_locked(struct shares *shares)
{
    int64_t now_ms = shares->mono_ms();
    struct debt **link = &shares->debts;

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

static bool is_in_debt_locked(const struct shares *shares,
                              uint64_t session,
                              uint64_t ticket)
{
    for (const struct debt *d = shares->debts; d != NULL; d = d->next) {
        bool is_alone =
            d->holder->session == session && shares->holders->next == NULL;

        if (d->ticket < ticket && (d->session == session ||
                                   (d->session == ALL_SESSIONS && !is_alone))) {
            return true;
        }
    }
    return shares->mono_ms() < shares->unknown_ms;
}

int shares_check(struct shares *shares, uint64_t session, uint64_t *ticket)
{
    int rc = -EREMCHG;

    (void)pthread_mutex_lock(&shares->lock);
    *ticket = *ticket != 0 ? *ticket : shares->ticket;
    if (shares->changed != NULL && *ticket >= shares->first_ticket) {
        drop_resolved_locked(shares);
        rc = is_in_debt_locked(shares, session, *ticket) ? -EAGAIN : 0;
    }
    (void)pthread_mutex_unlock(&shares->lock);
    return rc;
}

/* ----------------------------------------------------------------- holders */

static struct holder **link_of_locked(struct shares *shares, uint64_t session)
{
    struct holder **link = &shares->holders;

    while (*link != NULL && (*link)->session != session) {
        link = &(*link)->next;
    }
    return link;
}

/* NULL when out of memory. */
static struct holder *add_holder_locked(struct shares *shares, uint64_t session)
{
    struct holder *holder = calloc(1, sizeof *holder);

    if (holder != NULL) {
        holder->session = session;
        holder->until_ms = shares->mono_ms() + SHARE_TERM_MS;
        holder->last = shares->first_number;
        holder->acked = shares->first_number;
        holder->next = shares->holders;
        shares->holders = holder;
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

static void free_if_released_locked(struct shares *shares,
                                    struct hash_link *link)
{
    struct share *share = HASH_ENTRY(link, struct share, link);

    if (is_released(share)) {
        hash_table_remove(&shares->by_ino, link);
        share->holder->n_shares--;
        free(share);
    }
}

/* The latest recall of all of the holder's shares has taken effect. */
static void end_all_locked(struct shares *shares, struct holder *holder)
{
    holder->ended = holder->all;
    HASH_TABLE_FOR_EACH (link, &shares->by_ino) {
        if (holder->n_shares == 0) {
            break;
        }
        free_if_released_locked(shares, link);
    }
}

static void acknowledge_locked(struct shares *shares,
                               struct holder *holder,
                               uint64_t number)
{
    uint64_t before = holder->acked;

    holder->acked = number;
    if (holder->all > before && holder->all <= number) {
        end_all_locked(shares, holder);
    } else {
        for (uint64_t i = before + 1; i <= number; i++) {
            uint64_t hash = hash_u64(holder->inos[i % SHARE_RECALLS_MAX]);

            HASH_TABLE_FOR_EACH_MATCH (link, &shares->by_ino, hash) {
                free_if_released_locked(shares, link);
            }
        }
    }
    drop_resolved_locked(shares);
}

static void recall_all(struct holder *holder)
{
    holder->all = ++holder->last;
}

static void remove_holder_locked(struct shares *shares, struct holder **link)
{
    struct holder *holder = *link;

    recall_all(holder);
    acknowledge_locked(shares, holder, holder->last);
    *link = holder->next;
    free(holder);
}

void shares_open(struct shares *shares, uint64_t session)
{
    (void)pthread_mutex_lock(&shares->lock);
    if (shares->changed != NULL && *link_of_locked(shares, session) == NULL) {
        (void)add_holder_locked(shares, session); /* else it gets no shares */
    }
    (void)pthread_mutex_unlock(&shares->lock);
}

void shares_close(struct shares *shares, uint64_t session)
{
    struct holder **link;

    (void)pthread_mutex_lock(&shares->lock);
    link = link_of_locked(shares, session);
    if (*link != NULL) {
        remove_holder_locked(shares, link);
    }
    (void)pthread_mutex_unlock(&shares->lock);
}

void shares_acknowledge(struct shares *shares,
                        uint64_t session,
                        uint64_t number)
{
    struct holder *holder;

    (void)pthread_mutex_lock(&shares->lock);
    holder = *link_of_locked(shares, session);
    if (holder != NULL && number > holder->acked && number <= holder->last) {
        acknowledge_locked(shares, holder, number);
    }
    (void)pthread_mutex_unlock(&shares->lock);
}

bool shares_renew(struct shares *shares, uint64_t session)
{
    struct holder *holder;
    int64_t now_ms;
    bool is_renewed;

    (void)pthread_mutex_lock(&shares->lock);
    now_ms = shares->mono_ms();
    holder = *link_of_locked(shares, session);
    if (holder != NULL && holder->acked >= holder->due) {
        holder->due = holder->last;
        holder->due_ms = now_ms + SHARE_TERM_MS;
    }
    is_renewed = holder != NULL && now_ms < holder->due_ms;
    if (is_renewed) {
        holder->until_ms = now_ms + SHARE_TERM_MS;
    }
    (void)pthread_mutex_unlock(&shares->lock);
    return is_renewed;
}

static void list_recalled(const struct holder *holder,
                          struct shares_recalled *ret_recalled)
{
    ret_recalled->number = holder->last;
    ret_recalled->is_all = holder->all > holder->acked;
    ret_recalled->n_inos =
        ret_recalled->is_all ? 0 : (size_t)(holder->last - holder->acked);
    for (size_t i = 0; i < ret_recalled->n_inos; i++) {
        ret_recalled->inos[i] =
            holder->inos[(holder->acked + 1 + i) % SHARE_RECALLS_MAX];
    }
}

int shares_list_recalled(struct shares *shares,
                         uint64_t session,
                         struct shares_recalled *ret_recalled)
{
    const struct holder *holder;
    int rc = 0;

    (void)pthread_mutex_lock(&shares->lock);
    holder = *link_of_locked(shares, session);
    if (holder != NULL) {
        list_recalled(holder, ret_recalled);
    } else {
        rc = shares->changed != NULL ? -ESTALE : -EREMCHG;
    }
    (void)pthread_mutex_unlock(&shares->lock);
    return rc;
}

/* ------------------------------------------------------ changing and seeing */

static void recall(struct share *share)
{
    struct holder *holder = share->holder;

    if (holder->last - holder->acked >= SHARE_RECALLS_MAX) {
        recall_all(holder);
    } else {
        holder->inos[++holder->last % SHARE_RECALLS_MAX] = share->ino;
    }
    share->recalled = holder->last;
    share->until_ms = holder->until_ms;
}

static bool is_debt_for(const struct debt *debt, const struct change *change)
{
    return debt->session == change->session && debt->moment <= change->moment;
}

/* An op changes several inodes atomically. A session that reads one of them
 * therefore inherits all debts of the session that changed it, including debts
 * to itself. */
static void see_locked(struct shares *shares, uint64_t session, uint64_t ino)
{
    const struct change *change =
        HASH_ENTRY(hash_table_find(&shares->changes_by_ino, hash_u64(ino)),
                   struct change, link);

    if (session == 0 || change == NULL || change->session == session) {
        return;
    }
    for (const struct debt *d = shares->debts; d != NULL; d = d->next) {
        if (is_debt_for(d, change)) {
            struct debt debt = *d;

            debt.session = session;
            add_debt_locked(shares, debt);
        }
    }
}

void shares_see(struct shares *shares, uint64_t session, uint64_t ino)
{
    (void)pthread_mutex_lock(&shares->lock);
    if (shares->changed != NULL) {
        see_locked(shares, session, ino);
    }
    (void)pthread_mutex_unlock(&shares->lock);
}

static void note_change_locked(struct shares *shares,
                               uint64_t session,
                               uint64_t ino)
{
    struct change *change = malloc(sizeof *change);

    if (change == NULL) {
        shares->unknown_ms = shares->mono_ms() + SHARE_TERM_MS;
        return;
    }
    *change = (struct change){ .session = session, .moment = shares->moment };
    hash_table_insert(&shares->changes_by_ino, &change->link, hash_u64(ino));
    STAILQ_INSERT_TAIL(&shares->changes, change, by_age);
}

static void forget_changes_locked(struct shares *shares)
{
    struct change *oldest;

    while ((oldest = STAILQ_FIRST(&shares->changes)) != NULL) {
        for (const struct debt *d = shares->debts; d != NULL; d = d->next) {
            if (is_debt_for(d, oldest)) {
                return;
            }
        }
        STAILQ_REMOVE_HEAD(&shares->changes, by_age);
        hash_table_remove(&shares->changes_by_ino, &oldest->link);
        free(oldest);
    }
}

static void change_locked(struct shares *shares,
                          uint64_t session,
                          uint64_t ino,
                          bool waits)
{
    if (waits) {
        see_locked(shares, session, ino);
        note_change_locked(shares, session, ino);
    }
    *changed_of(shares, ino) = shares->moment + 1;
    HASH_TABLE_FOR_EACH_MATCH (link, &shares->by_ino, hash_u64(ino)) {
        struct share *s = HASH_ENTRY(link, struct share, link);

        if (s->holder->session == session) {
            continue;
        }
        if (s->recalled <= s->granted) {
            recall(s);
        }
        if (waits) {
            add_debt_locked(shares, (struct debt){ .session = session,
                                                   .holder = s->holder,
                                                   .number = s->recalled,
                                                   .until_ms = s->until_ms });
        }
    }
}

void shares_change(struct shares *shares,
                   uint64_t session,
                   uint64_t ino,
                   bool waits)
{
    (void)pthread_mutex_lock(&shares->lock);
    if (shares->changed != NULL) {
        change_locked(shares, session, ino, waits && session != 0);
    }
    (void)pthread_mutex_unlock(&shares->lock);
}

void shares_commit(struct shares *shares)
{
    (void)pthread_mutex_lock(&shares->lock);
    shares->moment++;
    drop_resolved_locked(shares);
    forget_changes_locked(shares);
    (void)pthread_mutex_unlock(&shares->lock);
}

uint64_t shares_moment(struct shares *shares)
{
    uint64_t moment;

    (void)pthread_mutex_lock(&shares->lock);
    moment = shares->moment;
    (void)pthread_mutex_unlock(&shares->lock);
    return moment;
}

/* ---------------------------------------------------------------- granting */

/* Recall all shares of the largest holder. If its term has expired they are
 * freed at once, because it learns of the recall before its next term. */
static void make_room_locked(struct shares *shares, struct holder *requester)
{
    struct holder *largest = requester;

    for (struct holder *h = shares->holders; h != NULL; h = h->next) {
        largest = h->n_shares > largest->n_shares ? h : largest;
    }
    if (shares->mono_ms() >= largest->until_ms) {
        recall_all(largest);
        end_all_locked(shares, largest);
    } else if (largest->all <= largest->acked) {
        recall_all(largest);
    }
}

/* Returns NULL if a limit is reached or memory is exhausted. */
static struct share *add_share_locked(struct shares *shares,
                                      struct holder *holder,
                                      uint64_t ino)
{
    struct share *share;

    if (holder->n_shares >= SHARES_OF_SESSION_MAX ||
        shares->by_ino.n_entries >= SHARES_MAX) {
        make_room_locked(shares, holder);
        return NULL;
    }
    share = malloc(sizeof *share);
    if (share != NULL) {
        *share = (struct share){ .holder = holder, .ino = ino };
        hash_table_insert(&shares->by_ino, &share->link, hash_u64(ino));
        holder->n_shares++;
    }
    return share;
}

static struct share *find_share_locked(const struct shares *shares,
                                       const struct holder *holder,
                                       uint64_t ino)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &shares->by_ino, hash_u64(ino)) {
        struct share *share = HASH_ENTRY(link, struct share, link);

        if (share->holder == holder) {
            return share;
        }
    }
    return NULL;
}

static bool grant_locked(struct shares *shares,
                         uint64_t session,
                         uint64_t ino,
                         uint64_t moment)
{
    struct holder *holder = *link_of_locked(shares, session);
    struct share *share;

    see_locked(shares, session, ino);
    if (holder == NULL || shares->mono_ms() >= holder->until_ms ||
        moment < shares->first_moment || moment < *changed_of(shares, ino)) {
        return false;
    }
    share = find_share_locked(shares, holder, ino);
    if (share == NULL) {
        share = add_share_locked(shares, holder, ino);
    }
    if (share != NULL) {
        share->granted = holder->last;
    }
    return share != NULL;
}

bool shares_grant(struct shares *shares,
                  uint64_t session,
                  uint64_t ino,
                  uint64_t moment)
{
    bool is_granted;

    (void)pthread_mutex_lock(&shares->lock);
    is_granted =
        shares->changed != NULL && grant_locked(shares, session, ino, moment);
    (void)pthread_mutex_unlock(&shares->lock);
    return is_granted;
}

/* -------------------------------------------------------------------- life */

static void resign_locked(struct shares *shares)
{
    while (shares->holders != NULL) {
        remove_holder_locked(shares, &shares->holders);
    }
    forget_changes_locked(shares);
    hash_table_close(&shares->by_ino);
    hash_table_close(&shares->changes_by_ino);
    free(shares->changed);
    shares->changed = NULL;
}

void shares_resign(struct shares *shares)
{
    (void)pthread_mutex_lock(&shares->lock);
    resign_locked(shares);
    (void)pthread_mutex_unlock(&shares->lock);
}

/* A session that may have shares from an earlier leader. Errors: -ENOMEM */
static int inherit_locked(struct shares *shares, uint64_t session)
{
    struct holder *holder = add_holder_locked(shares, session);

    if (holder == NULL) {
        return -ENOMEM;
    }
    recall_all(holder);
    add_debt_locked(shares, (struct debt){ .session = ALL_SESSIONS,
                                           .holder = holder,
                                           .number = holder->all,
                                           .until_ms = holder->until_ms });
    return 0;
}

int shares_lead(struct shares *shares,
                uint64_t raft_term,
                const uint64_t *sessions,
                size_t n_sessions)
{
    int rc;

    (void)pthread_mutex_lock(&shares->lock);
    resign_locked(shares);
    shares->first_number = raft_term << NUMBER_SHIFT;
    shares->first_moment = ++shares->moment;
    shares->first_ticket = ++shares->ticket;
    shares->changed = calloc(CHANGED_SLOTS, sizeof *shares->changed);
    rc = shares->changed != NULL ? 0 : -ENOMEM;
    for (size_t i = 0; i < n_sessions && rc == 0; i++) {
        rc = inherit_locked(shares, sessions[i]);
    }
    if (rc != 0) {
        resign_locked(shares);
    }
    (void)pthread_mutex_unlock(&shares->lock);
    return rc;
}

int shares_new(int64_t (*mono_ms)(void), struct shares **ret_shares)
{
    struct shares *shares = calloc(1, sizeof *shares);

    if (shares == NULL) {
        return -ENOMEM;
    }
    shares->mono_ms = mono_ms;
    STAILQ_INIT(&shares->changes);
    (void)pthread_mutex_init(&shares->lock, NULL);
    *ret_shares = shares;
    return 0;
}

void shares_free(struct shares *shares)
{
    if (shares != NULL) {
        shares_resign(shares);
        (void)pthread_mutex_destroy(&shares->lock);
        free(shares);
    }
}
