/* A session's waits form a queue in the order of their tickets. Only the first
 * is examined, and removed once it is resolved, so each costs constant time. An
 * inherited wait depends only on waits with lower tickets, which rules out
 * cycles. */
#include "storaged/meta/session/recall_waits.h"

#include <stdlib.h>

#include "cluster/validate/validate.h"

struct wait {
    struct hash_link link; /* in recall_waits.by_sessions */
    STAILQ_ENTRY(wait) by_ticket;
    uint64_t ticket;
    uint64_t commit_seq; /* when it was made */
    uint64_t session;
    uint64_t other;   /* the holder; if inherited, the waiting session */
    uint64_t number;  /* of the recall; if inherited, the change's commit_seq */
    int64_t until_ms; /* when the recall times out */
    bool is_inherited;
};

/* A session that has waits. */
struct wait_queue {
    struct hash_link link;
    LIST_ENTRY(wait_queue) in_all;
    STAILQ_HEAD(, wait) waits; /* owned */
    uint64_t last_ticket;
    struct wait_queue *parent; /* borrowed: see first_unresolved() */
};

/* A change of an inode, kept while its session may have waits for it. */
struct change {
    struct hash_link link;
    STAILQ_ENTRY(change) by_age;
    uint64_t session;
    uint64_t commit_seq;
};

void recall_waits_init(struct recall_waits *waits,
                       const struct recall_waits_config *config)
{
    *waits = (struct recall_waits){ .config = *config };
    STAILQ_INIT(&waits->changes);
}

static struct wait_queue *find_queue(const struct recall_waits *waits,
                                     uint64_t session)
{
    return HASH_ENTRY(
        hash_table_find(&waits->queues_by_session, hash_u64(session)),
        struct wait_queue, link);
}

/* ------------------------------------------------------------------- adding */

/* A wait could not be recorded, so all replies are held for a lease term. */
static void run_out_of_memory(struct recall_waits *waits)
{
    waits->unknown_ms = waits->config.mono_ms() + SHARED_LEASE_TERM_MS;
}

static uint64_t hash_sessions(const struct wait *wait)
{
    return hash_u64(hash_u64(wait->session) + wait->other);
}

/* The latest wait of the same kind between the same sessions, or NULL. */
static struct wait *find_similar(const struct recall_waits *waits,
                                 const struct wait *wait)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &waits->by_sessions, hash_sessions(wait)) {
        struct wait *found = HASH_ENTRY(link, struct wait, link);

        if (found->session == wait->session && found->other == wait->other &&
            found->is_inherited == wait->is_inherited) {
            return found;
        }
    }
    return nullptr;
}

/* NULL when out of memory. */
static struct wait_queue *get_queue(struct recall_waits *waits,
                                    uint64_t session)
{
    struct wait_queue *queue = find_queue(waits, session);

    if (queue != nullptr) {
        return queue;
    }
    queue = calloc(1, sizeof *queue);
    if (queue != nullptr) {
        STAILQ_INIT(&queue->waits);
        hash_table_insert(&waits->queues_by_session, &queue->link,
                          hash_u64(session));
        LIST_INSERT_HEAD(&waits->queues, queue, in_all);
    }
    return queue;
}

static void append(struct recall_waits *waits, const struct wait *wait)
{
    struct wait_queue *queue = get_queue(waits, wait->session);
    struct wait *added = queue != nullptr ? malloc(sizeof *added) : nullptr;

    if (added == nullptr) {
        run_out_of_memory(waits);
        return;
    }
    *added = *wait;
    added->ticket = waits->ticket++;
    added->commit_seq = waits->commit_seq;
    hash_table_insert(&waits->by_sessions, &added->link, hash_sessions(added));
    STAILQ_INSERT_TAIL(&queue->waits, added, by_ticket);
    queue->last_ticket = added->ticket;
}

/* Only a wait of the current commit is extended; otherwise a waiting reply
 * could starve. */
void recall_waits_add(struct recall_waits *waits,
                      uint64_t session,
                      uint64_t holder,
                      uint64_t number,
                      int64_t until_ms)
{
    const struct wait wait = { .session = session,
                               .other = holder,
                               .number = number,
                               .until_ms = until_ms };
    struct wait *similar = find_similar(waits, &wait);

    if (similar != nullptr && similar->number >= number) {
        return;
    }
    if (similar != nullptr && similar->commit_seq == waits->commit_seq) {
        similar->number = number;
        similar->until_ms = until_ms;
    } else {
        append(waits, &wait);
    }
}

/* Whether the queue, which may be NULL, has a wait of that commit or an
 * earlier one. The wait may have been resolved. */
static bool has_wait_up_to(const struct wait_queue *queue, uint64_t commit_seq)
{
    return queue != nullptr && !STAILQ_EMPTY(&queue->waits) &&
           STAILQ_FIRST(&queue->waits)->commit_seq <= commit_seq;
}

/* Whether the `older` inherited wait includes all that `wait` would. */
static bool covers(const struct wait *older,
                   const struct wait *wait,
                   const struct wait_queue *other)
{
    return older != nullptr && older->number >= wait->number &&
           (older->commit_seq > wait->number ||
            older->ticket > other->last_ticket);
}

void recall_waits_observe(struct recall_waits *waits,
                          uint64_t session,
                          uint64_t ino)
{
    const struct change *change =
        HASH_ENTRY(hash_table_find(&waits->changes_by_ino, hash_u64(ino)),
                   struct change, link);
    struct wait wait = { .session = session, .is_inherited = true };
    const struct wait_queue *other;

    if (session == 0 || change == nullptr || change->session == session) {
        return;
    }
    wait.other = change->session;
    wait.number = change->commit_seq;
    other = find_queue(waits, change->session);
    if (has_wait_up_to(other, change->commit_seq) &&
        !covers(find_similar(waits, &wait), &wait, other)) {
        append(waits, &wait);
    }
}

void recall_waits_change(struct recall_waits *waits,
                         uint64_t session,
                         uint64_t ino)
{
    struct change *change = malloc(sizeof *change);

    recall_waits_observe(waits, session, ino);
    if (change == nullptr) {
        run_out_of_memory(waits);
        return;
    }
    *change =
        (struct change){ .session = session, .commit_seq = waits->commit_seq };
    hash_table_insert(&waits->changes_by_ino, &change->link, hash_u64(ino));
    STAILQ_INSERT_TAIL(&waits->changes, change, by_age);
}

/* ---------------------------------------------------------------- resolving */

static void free_first_wait(struct recall_waits *waits,
                            struct wait_queue *queue)
{
    struct wait *wait = STAILQ_FIRST(&queue->waits);

    STAILQ_REMOVE_HEAD(&queue->waits, by_ticket);
    hash_table_remove(&waits->by_sessions, &wait->link);
    free(wait);
}

/* The queue whose first wait the inherited one depends on, or NULL. */
static struct wait_queue *find_awaited(const struct recall_waits *waits,
                                       const struct wait *inherited)
{
    struct wait_queue *other = find_queue(waits, inherited->other);

    return has_wait_up_to(other, inherited->number) &&
                   STAILQ_FIRST(&other->waits)->ticket < inherited->ticket
               ? other
               : nullptr;
}

static bool is_resolved(const struct recall_waits *waits,
                        const struct wait *wait)
{
    const struct recall_waits_config *config = &waits->config;

    return config->is_released(config->context, wait->other, wait->number) ||
           config->mono_ms() >= wait->until_ms;
}

/* Free the resolved waits at the front of the queue, and return the next one or
 * NULL. Inherited waits lead to other queues, and `parent` leads back. */
static const struct wait *first_unresolved(struct recall_waits *waits,
                                           struct wait_queue *queue)
{
    struct wait_queue *at = queue;
    const struct wait *wait;

    while ((wait = STAILQ_FIRST(&at->waits)) != nullptr) {
        struct wait_queue *awaited =
            wait->is_inherited ? find_awaited(waits, wait) : nullptr;

        if (awaited != nullptr) {
            awaited->parent = at;
            at = awaited;
        } else if (wait->is_inherited || is_resolved(waits, wait)) {
            free_first_wait(waits, at);
            at = at != queue ? at->parent : at;
        } else {
            break;
        }
    }
    return STAILQ_FIRST(&queue->waits);
}

/* `queue` may be NULL. */
static bool is_waiting(struct recall_waits *waits,
                       struct wait_queue *queue,
                       uint64_t ticket)
{
    const struct wait *wait =
        queue != nullptr ? first_unresolved(waits, queue) : nullptr;

    return (wait != nullptr && wait->ticket < ticket) ||
           (waits->unknown_ms != 0 &&
            waits->config.mono_ms() < waits->unknown_ms);
}

bool recall_waits_is_waiting(struct recall_waits *waits,
                             uint64_t session,
                             uint64_t ticket)
{
    return is_waiting(waits, find_queue(waits, session), ticket);
}

bool recall_waits_has_any(struct recall_waits *waits, uint64_t ticket)
{
    struct wait_queue *queue = LIST_FIRST(&waits->queues);

    while (queue != nullptr && !is_waiting(waits, queue, ticket)) {
        queue = LIST_NEXT(queue, in_all);
    }
    return is_waiting(waits, queue, ticket);
}

static void free_queue(struct recall_waits *waits, struct wait_queue *queue)
{
    while (!STAILQ_EMPTY(&queue->waits)) {
        free_first_wait(waits, queue);
    }
    hash_table_remove(&waits->queues_by_session, &queue->link);
    LIST_REMOVE(queue, in_all);
    free(queue);
}

static void forget_changes(struct recall_waits *waits)
{
    struct change *oldest;

    while ((oldest = STAILQ_FIRST(&waits->changes)) != nullptr &&
           !has_wait_up_to(find_queue(waits, oldest->session),
                           oldest->commit_seq)) {
        STAILQ_REMOVE_HEAD(&waits->changes, by_age);
        hash_table_remove(&waits->changes_by_ino, &oldest->link);
        free(oldest);
    }
}

void recall_waits_commit(struct recall_waits *waits)
{
    struct wait_queue *next = LIST_FIRST(&waits->queues);

    waits->commit_seq++;
    while (next != nullptr) {
        struct wait_queue *queue = next;

        next = LIST_NEXT(queue, in_all);
        if (first_unresolved(waits, queue) == nullptr) {
            free_queue(waits, queue);
        }
    }
    forget_changes(waits);
}

void recall_waits_clear(struct recall_waits *waits)
{
    HASH_TABLE_FOR_EACH (link, &waits->queues_by_session) {
        free_queue(waits, HASH_ENTRY(link, struct wait_queue, link));
    }
    forget_changes(waits);
    hash_table_close(&waits->queues_by_session);
    hash_table_close(&waits->by_sessions);
    hash_table_close(&waits->changes_by_ino);
}
