#include "fusefs/echo/echo_backlog.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mix64.h"

/* The longest waits of a change: for a listing to begin, for it to end, and if
 * the change also concerns a directory outside of the new tree. */
#define EXPECTED_MS 3000
#define LISTING_MS  10000
#define OUTSIDE_MS  300

#define N_MARKS 4u
#define N_TEXTS 4u

/* Only the last change that concerns an inode has it in the table. */
struct mark {
    struct hash_link link;
    uint64_t ino; /* 0: not in the table */
} TRANSIENT;

struct echo_waiting {
    struct echo_waiting *next;
    struct echo_change change;
    struct mark marks[N_MARKS];
    int64_t since_ms;
    char texts[];
} TRANSIENT;

static struct mark *find(const struct echo_backlog *backlog, uint64_t ino)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &backlog->inos, mix64(ino)) {
        struct mark *mark = HASH_ENTRY(link, struct mark, link);

        if (mark->ino == ino) {
            return mark;
        }
    }
    return NULL;
}

static void unmark(struct echo_backlog *backlog, struct mark *mark)
{
    if (mark != NULL && mark->ino != 0) {
        hash_table_remove(&backlog->inos, &mark->link);
        mark->ino = 0;
    }
}

bool echo_backlog_has(const struct echo_backlog *backlog, uint64_t ino)
{
    return find(backlog, ino) != NULL;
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
        sizes[i] = *texts[i] != NULL ? strlen(*texts[i]) + 1 : 0;
        size += sizes[i];
    }
    waiting = calloc(1, sizeof *waiting + size);
    if (waiting == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < N_TEXTS; i++) {
        if (*texts[i] != NULL) {
            size -= sizes[i];
            *texts[i] = memcpy(waiting->texts + size, *texts[i], sizes[i]);
        }
    }
    waiting->change = change;
    waiting->since_ms = clock_mono_ms();
    return waiting;
}

static bool is_outside(const struct echo_backlog *backlog, uint64_t directory)
{
    return directory != 0 && !echo_backlog_has(backlog, directory);
}

int echo_backlog_add(struct echo_backlog *backlog,
                     const struct echo_change *change)
{
    bool arrives = (change->events & ECHO_ARRIVE) != 0;
    const uint64_t inos[N_MARKS] = { change->ino, change->replaced,
                                     change->from.parent,
                                     arrives ? change->at.parent : 0 };
    struct echo_waiting *waiting = copy(*change);

    if (waiting == NULL) {
        return -ENOMEM;
    }
    if (backlog->deadline_ms == 0 &&
        (is_outside(backlog, change->from.parent) ||
         (arrives && is_outside(backlog, change->at.parent) &&
          echo_backlog_precedes(backlog, change)))) {
        backlog->deadline_ms = waiting->since_ms + OUTSIDE_MS;
    }
    for (size_t i = 0; i < N_MARKS; i++) {
        if (inos[i] != 0) {
            unmark(backlog, find(backlog, inos[i]));
            waiting->marks[i].ino = inos[i];
            hash_table_insert(&backlog->inos, &waiting->marks[i].link,
                              mix64(inos[i]));
        }
    }
    *(backlog->n++ == 0 ? &backlog->first : &backlog->last->next) = waiting;
    backlog->last = waiting;
    return 0;
}

bool echo_backlog_is_due(const struct echo_backlog *backlog,
                         struct echo_changes *changes)
{
    const struct echo_waiting *first = backlog->first;
    int64_t now_ms = clock_mono_ms();
    enum echo_listing listing;

    if (first == NULL) {
        return false;
    }
    listing = echo_change_listing(changes, first->change.at.parent);
    return listing < ECHO_LISTING_EXPECTED ||
           (backlog->deadline_ms != 0 && now_ms >= backlog->deadline_ms) ||
           now_ms - first->since_ms >=
               (listing == ECHO_LISTING_RUNS ? LISTING_MS : EXPECTED_MS);
}

const struct echo_change *echo_backlog_first(const struct echo_backlog *backlog)
{
    return &backlog->first->change;
}

void echo_backlog_remove(struct echo_backlog *backlog)
{
    struct echo_waiting *first = backlog->first;

    for (size_t i = 0; i < N_MARKS; i++) {
        unmark(backlog, &first->marks[i]);
    }
    backlog->first = first->next;
    free(first);
    if (--backlog->n == 0) {
        backlog->deadline_ms = 0;
    }
}

void echo_backlog_close(struct echo_backlog *backlog)
{
    while (backlog->first != NULL) {
        echo_backlog_remove(backlog);
    }
    hash_table_close(&backlog->inos);
}
