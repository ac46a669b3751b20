#include "fusefs/echo/echo_backlog.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mix64.h"

/* The longest wait once a change also concerns a directory outside of the new
 * tree. */
constexpr int OUTSIDE_MS = 300;

constexpr unsigned N_MARKS = 4;
constexpr unsigned N_TEXTS = 4;

/* Only the last change that concerns an inode has it in the table. */
struct mark {
    struct hash_link link;
    uint64_t ino TRANSIENT; /* 0: not in the table */
    /* The next change of the inode, or NULL. */
    struct echo_waiting *successor TRANSIENT;
};

struct echo_waiting {
    struct echo_waiting *next TRANSIENT; /* among the heads */
    unsigned n_predecessors TRANSIENT;
    struct echo_change change TRANSIENT;
    struct mark marks[N_MARKS] TRANSIENT;
    char texts[] TRANSIENT;
};

static struct mark *find(const struct echo_backlog *backlog, uint64_t ino)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &backlog->inos, mix64(ino)) {
        struct mark *mark = HASH_ENTRY(link, struct mark, link);

        if (mark->ino == ino) {
            return mark;
        }
    }
    return nullptr;
}

static void unmark(struct echo_backlog *backlog, struct mark *mark)
{
    if (mark->ino != 0) {
        hash_table_remove(&backlog->inos, &mark->link);
        mark->ino = 0;
    }
}

bool echo_backlog_has(const struct echo_backlog *backlog, uint64_t ino)
{
    return find(backlog, ino) != nullptr;
}

bool echo_backlog_precedes(const struct echo_backlog *backlog,
                           const struct echo_change *change)
{
    return echo_backlog_has(backlog, change->ino) ||
           echo_backlog_has(backlog, change->replaced) ||
           echo_backlog_has(backlog, change->from.parent) ||
           echo_backlog_has(backlog, change->at.parent);
}

static struct echo_waiting *copy(struct echo_change change)
{
    const char **texts[N_TEXTS] = { &change.from.name, &change.from.path,
                                    &change.at.name, &change.at.path };
    struct echo_waiting *waiting;
    size_t sizes[N_TEXTS];
    size_t size = 0;

    for (size_t i = 0; i < N_TEXTS; i++) {
        sizes[i] = *texts[i] != nullptr ? strlen(*texts[i]) + 1 : 0;
        size += sizes[i];
    }
    waiting = calloc(1, sizeof *waiting + size);
    if (waiting == nullptr) {
        return nullptr;
    }
    for (size_t i = 0; i < N_TEXTS; i++) {
        if (*texts[i] != nullptr) {
            size -= sizes[i];
            *texts[i] = memcpy(waiting->texts + size, *texts[i], sizes[i]);
        }
    }
    waiting->change = change;
    return waiting;
}

static bool is_outside(const struct echo_backlog *backlog, uint64_t directory)
{
    return directory != 0 && !echo_backlog_has(backlog, directory);
}

static void insert_head(struct echo_waiting **at, struct echo_waiting *waiting)
{
    waiting->next = *at;
    *at = waiting;
}

/* The pointer to the head with this change; with NULL, the end of the list. */
static struct echo_waiting **find_head(struct echo_backlog *backlog,
                                       const struct echo_change *change)
{
    struct echo_waiting **at = &backlog->heads;

    while (*at != nullptr && &(*at)->change != change) {
        at = &(*at)->next;
    }
    return at;
}

int echo_backlog_add(struct echo_backlog *backlog,
                     const struct echo_change *change)
{
    bool arrives = (change->events & ECHO_ARRIVE) != 0;
    bool concerns_parent = arrives || !echo_backlog_has(backlog, change->ino);
    const uint64_t inos[N_MARKS] = { change->ino, change->replaced,
                                     change->from.parent,
                                     concerns_parent ? change->at.parent : 0 };
    struct echo_waiting *waiting = copy(*change);

    if (waiting == nullptr) {
        return -ENOMEM;
    }
    if (backlog->deadline_ms == 0 &&
        (is_outside(backlog, change->from.parent) ||
         (arrives && is_outside(backlog, change->at.parent) &&
          echo_backlog_precedes(backlog, change)))) {
        backlog->deadline_ms = clock_mono_ms() + OUTSIDE_MS;
    }
    for (size_t i = 0; i < N_MARKS; i++) {
        struct mark *last = find(backlog, inos[i]);

        if (last != nullptr) {
            unmark(backlog, last);
            last->successor = waiting;
            waiting->n_predecessors++;
        }
    }
    for (size_t i = 0; i < N_MARKS; i++) {
        if (inos[i] != 0 && !echo_backlog_has(backlog, inos[i])) {
            waiting->marks[i].ino = inos[i];
            hash_table_insert(&backlog->inos, &waiting->marks[i].link,
                              mix64(inos[i]));
        }
    }
    if (waiting->n_predecessors == 0) {
        insert_head(find_head(backlog, nullptr), waiting);
    }
    backlog->n++;
    return 0;
}

const struct echo_change *echo_backlog_find_due(
    const struct echo_backlog *backlog,
    struct echo_listings *listings)
{
    int64_t now_ms = clock_mono_ms();

    for (const struct echo_waiting *head = backlog->heads; head != nullptr;
         head = head->next) {
        if (echo_listing_of(listings, head->change.at.parent) <
                ECHO_LISTING_EXPECTED ||
            (backlog->deadline_ms != 0 && now_ms >= backlog->deadline_ms)) {
            return &head->change;
        }
    }
    return nullptr;
}

const struct echo_change *echo_backlog_first(const struct echo_backlog *backlog)
{
    assert(backlog->heads != nullptr);
    return &backlog->heads->change;
}

void echo_backlog_remove(struct echo_backlog *backlog,
                         const struct echo_change *change)
{
    struct echo_waiting **at = find_head(backlog, change);
    struct echo_waiting *head = *at;

    assert(head != nullptr && head->n_predecessors == 0);
    *at = head->next;
    for (size_t i = N_MARKS; i-- > 0;) {
        struct echo_waiting *successor = head->marks[i].successor;

        unmark(backlog, &head->marks[i]);
        if (successor != nullptr && --successor->n_predecessors == 0) {
            insert_head(at, successor);
        }
    }
    free(head);
    if (--backlog->n == 0) {
        assert(backlog->heads == nullptr && backlog->inos.n_entries == 0);
        backlog->deadline_ms = 0;
    }
}

void echo_backlog_close(struct echo_backlog *backlog)
{
    while (backlog->n > 0) {
        echo_backlog_remove(backlog, echo_backlog_first(backlog));
    }
    hash_table_close(&backlog->inos);
}
