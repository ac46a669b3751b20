/* A session's debts form a queue in the order of their tickets. Only the first
 * is examined, and removed once it is resolved, so each costs constant time. An
 * inherited debt waits only for debts with lower tickets, which rules out
 * cycles. */
#include "storaged/meta/session/lease_debts.h"

#include <stdlib.h>

#include "proto/validate.h"

struct debt {
    struct hash_link link; /* in lease_debts.by_sessions */
    STAILQ_ENTRY(debt) by_ticket;
    uint64_t ticket;
    uint64_t commit_seq; /* when it was made */
    uint64_t session;
    uint64_t other;   /* the holder; if inherited, the session in debt */
    uint64_t number;  /* of the recall; if inherited, the change's commit_seq */
    int64_t until_ms; /* when the recall times out */
    bool is_inherited;
};

/* A session that has debts. */
struct wait_queue {
    struct hash_link link;
    LIST_ENTRY(wait_queue) in_all;
    STAILQ_HEAD(, debt) debts; /* owned */
    uint64_t last_ticket;
    struct wait_queue *parent; /* borrowed: see first_unresolved() */
};

/* A change of an inode, kept while its session may be in debt for it. */
struct change {
    struct hash_link link;
    STAILQ_ENTRY(change) by_age;
    uint64_t session;
    uint64_t commit_seq;
};

void lease_debts_init(struct lease_debts *debts,
                      const struct lease_debts_config *config)
{
    *debts = (struct lease_debts){ .config = *config };
    STAILQ_INIT(&debts->changes);
}

static struct wait_queue *find_queue(const struct lease_debts *debts,
                                     uint64_t session)
{
    return HASH_ENTRY(
        hash_table_find(&debts->queues_by_session, hash_u64(session)),
        struct wait_queue, link);
}

/* ------------------------------------------------------------------- adding */

/* A debt could not be recorded, so all replies wait for a lease term. */
static void run_out_of_memory(struct lease_debts *debts)
{
    debts->unknown_ms = debts->config.mono_ms() + SHARED_LEASE_TERM_MS;
}

static uint64_t hash_sessions(const struct debt *debt)
{
    return hash_u64(hash_u64(debt->session) + debt->other);
}

/* The latest debt of the same kind between the same sessions, or NULL. */
static struct debt *find_similar(const struct lease_debts *debts,
                                 const struct debt *debt)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &debts->by_sessions, hash_sessions(debt)) {
        struct debt *found = HASH_ENTRY(link, struct debt, link);

        if (found->session == debt->session && found->other == debt->other &&
            found->is_inherited == debt->is_inherited) {
            return found;
        }
    }
    return NULL;
}

/* NULL when out of memory. */
static struct wait_queue *get_queue(struct lease_debts *debts, uint64_t session)
{
    struct wait_queue *queue = find_queue(debts, session);

    if (queue != NULL) {
        return queue;
    }
    queue = calloc(1, sizeof *queue);
    if (queue != NULL) {
        STAILQ_INIT(&queue->debts);
        hash_table_insert(&debts->queues_by_session, &queue->link,
                          hash_u64(session));
        LIST_INSERT_HEAD(&debts->queues, queue, in_all);
    }
    return queue;
}

static void append(struct lease_debts *debts, const struct debt *debt)
{
    struct wait_queue *queue = get_queue(debts, debt->session);
    struct debt *added = queue != NULL ? malloc(sizeof *added) : NULL;

    if (added == NULL) {
        run_out_of_memory(debts);
        return;
    }
    *added = *debt;
    added->ticket = debts->ticket++;
    added->commit_seq = debts->commit_seq;
    hash_table_insert(&debts->by_sessions, &added->link, hash_sessions(added));
    STAILQ_INSERT_TAIL(&queue->debts, added, by_ticket);
    queue->last_ticket = added->ticket;
}

/* Only a debt of the current commit is extended; otherwise a waiting reply
 * could starve. */
void lease_debts_add(struct lease_debts *debts,
                     uint64_t session,
                     uint64_t holder,
                     uint64_t number,
                     int64_t until_ms)
{
    const struct debt debt = { .session = session,
                               .other = holder,
                               .number = number,
                               .until_ms = until_ms };
    struct debt *similar = find_similar(debts, &debt);

    if (similar != NULL && similar->number >= number) {
        return;
    }
    if (similar != NULL && similar->commit_seq == debts->commit_seq) {
        similar->number = number;
        similar->until_ms = until_ms;
    } else {
        append(debts, &debt);
    }
}

/* Whether the queue, which may be NULL, has a debt of that commit or an
 * earlier one. The debt may have been resolved. */
static bool has_debt_up_to(const struct wait_queue *queue, uint64_t commit_seq)
{
    return queue != NULL && !STAILQ_EMPTY(&queue->debts) &&
           STAILQ_FIRST(&queue->debts)->commit_seq <= commit_seq;
}

/* Whether the `older` inherited debt waits for all that `debt` would. */
static bool covers(const struct debt *older,
                   const struct debt *debt,
                   const struct wait_queue *other)
{
    return older != NULL && older->number >= debt->number &&
           (older->commit_seq > debt->number ||
            older->ticket > other->last_ticket);
}

void lease_debts_observe(struct lease_debts *debts,
                         uint64_t session,
                         uint64_t ino)
{
    const struct change *change =
        HASH_ENTRY(hash_table_find(&debts->changes_by_ino, hash_u64(ino)),
                   struct change, link);
    struct debt debt = { .session = session, .is_inherited = true };
    const struct wait_queue *other;

    if (session == 0 || change == NULL || change->session == session) {
        return;
    }
    debt.other = change->session;
    debt.number = change->commit_seq;
    other = find_queue(debts, change->session);
    if (has_debt_up_to(other, change->commit_seq) &&
        !covers(find_similar(debts, &debt), &debt, other)) {
        append(debts, &debt);
    }
}

void lease_debts_change(struct lease_debts *debts,
                        uint64_t session,
                        uint64_t ino)
{
    struct change *change = malloc(sizeof *change);

    lease_debts_observe(debts, session, ino);
    if (change == NULL) {
        run_out_of_memory(debts);
        return;
    }
    *change =
        (struct change){ .session = session, .commit_seq = debts->commit_seq };
    hash_table_insert(&debts->changes_by_ino, &change->link, hash_u64(ino));
    STAILQ_INSERT_TAIL(&debts->changes, change, by_age);
}

/* ---------------------------------------------------------------- resolving */

static void free_first_debt(struct lease_debts *debts, struct wait_queue *queue)
{
    struct debt *debt = STAILQ_FIRST(&queue->debts);

    STAILQ_REMOVE_HEAD(&queue->debts, by_ticket);
    hash_table_remove(&debts->by_sessions, &debt->link);
    free(debt);
}

/* The queue whose first debt the inherited one waits for, or NULL. */
static struct wait_queue *find_awaited(const struct lease_debts *debts,
                                       const struct debt *inherited)
{
    struct wait_queue *other = find_queue(debts, inherited->other);

    return has_debt_up_to(other, inherited->number) &&
                   STAILQ_FIRST(&other->debts)->ticket < inherited->ticket
               ? other
               : NULL;
}

static bool is_resolved(const struct lease_debts *debts,
                        const struct debt *debt)
{
    const struct lease_debts_config *config = &debts->config;

    return config->is_released(config->context, debt->other, debt->number) ||
           config->mono_ms() >= debt->until_ms;
}

/* Free the resolved debts at the front of the queue, and return the next one or
 * NULL. Inherited debts lead to other queues, and `parent` leads back. */
static const struct debt *first_unresolved(struct lease_debts *debts,
                                           struct wait_queue *queue)
{
    struct wait_queue *at = queue;
    const struct debt *debt;

    while ((debt = STAILQ_FIRST(&at->debts)) != NULL) {
        struct wait_queue *awaited =
            debt->is_inherited ? find_awaited(debts, debt) : NULL;

        if (awaited != NULL) {
            awaited->parent = at;
            at = awaited;
        } else if (debt->is_inherited || is_resolved(debts, debt)) {
            free_first_debt(debts, at);
            at = at != queue ? at->parent : at;
        } else {
            break;
        }
    }
    return STAILQ_FIRST(&queue->debts);
}

bool lease_debts_is_waiting(struct lease_debts *debts,
                            uint64_t session,
                            uint64_t ticket)
{
    struct wait_queue *queue = find_queue(debts, session);
    const struct debt *debt =
        queue != NULL ? first_unresolved(debts, queue) : NULL;

    return (debt != NULL && debt->ticket < ticket) ||
           (debts->unknown_ms != 0 &&
            debts->config.mono_ms() < debts->unknown_ms);
}

static void free_queue(struct lease_debts *debts, struct wait_queue *queue)
{
    while (!STAILQ_EMPTY(&queue->debts)) {
        free_first_debt(debts, queue);
    }
    hash_table_remove(&debts->queues_by_session, &queue->link);
    LIST_REMOVE(queue, in_all);
    free(queue);
}

static void forget_changes(struct lease_debts *debts)
{
    struct change *oldest;

    while ((oldest = STAILQ_FIRST(&debts->changes)) != NULL &&
           !has_debt_up_to(find_queue(debts, oldest->session),
                           oldest->commit_seq)) {
        STAILQ_REMOVE_HEAD(&debts->changes, by_age);
        hash_table_remove(&debts->changes_by_ino, &oldest->link);
        free(oldest);
    }
}

void lease_debts_commit(struct lease_debts *debts)
{
    struct wait_queue *next = LIST_FIRST(&debts->queues);

    debts->commit_seq++;
    while (next != NULL) {
        struct wait_queue *queue = next;

        next = LIST_NEXT(queue, in_all);
        if (first_unresolved(debts, queue) == NULL) {
            free_queue(debts, queue);
        }
    }
    forget_changes(debts);
}

void lease_debts_clear(struct lease_debts *debts)
{
    HASH_TABLE_FOR_EACH (link, &debts->queues_by_session) {
        free_queue(debts, HASH_ENTRY(link, struct wait_queue, link));
    }
    forget_changes(debts);
    hash_table_close(&debts->queues_by_session);
    hash_table_close(&debts->by_sessions);
    hash_table_close(&debts->changes_by_ino);
}
