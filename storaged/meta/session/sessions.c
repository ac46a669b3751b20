#include "storaged/meta/session/sessions.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/session_number.h"
#include "cluster/validate/validate.h"
#include "common/array.h"
#include "common/coarse_set.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/session/mapped_uses.h"

/* See sessions_use_quota(). */
#define RECOUNT_MS 1000

/* A session is quiet after this part of the expiry. */
#define QUIET_PART 3

/* A live session, or an expired one in its grace period. */
struct session {
    uint64_t id;
    int64_t heard_ms; /* last sign of life, or the start of the grace period */
    struct coarse_set known;
    bool is_complete;   /* `known` has all inodes that the mount may hold */
    bool is_requested;  /* see sessions_request_known() */
    int64_t request_ms; /* no such request before this time */

    /* While it lives. */
    int64_t active_ms;     /* of its last read or op */
    uint64_t orphan_kept;  /* the highest that was kept because it is known */
    uint64_t orphans_seen; /* as of the last heartbeat */
    uint64_t *held; /* owned, ascending: inodes open, as of that heartbeat */
    size_t n_held;
    uint8_t *note; /* owned: see sessions_set_note() */
    size_t note_size;
    uint64_t room;      /* see sessions_set_quota() */
    int64_t recount_ms; /* no recount before this time */
    size_t n_ops;       /* submitted since `ops_since_ms` */
    int64_t ops_since_ms;
    int64_t writer_until_ms; /* see sessions_note_ops(); 0: not counted */
    uint64_t previous;       /* see sessions_replace() */
    bool expired;            /* marked; waits for its CloseSession */

    /* In its grace period. */
    uint64_t next_orphan; /* see sessions_begin_grace() */
    bool is_replaced;     /* see sessions_replace() */
};

struct table {
    struct session **entries; /* owned, ascending ids */
    size_t n;
};

struct sessions {
    int64_t expiry_ms;
    int64_t (*mono_ms)(void);
    pthread_mutex_t lock; /* guards all below */
    int64_t attended_ms;  /* sessions_detect_stall(); -1: not yet, or there
                             were no sessions to attend to */
    struct table live;
    struct table graces;
    struct mapped_uses mapped;
    uint32_t n_writers;
    int64_t writers_until_ms; /* `n_writers` needs no recount before */
};

int sessions_new(int64_t expiry_ms,
                 int64_t (*mono_ms)(void),
                 struct sessions **ret_sessions)
{
    struct sessions *sessions = calloc(1, sizeof *sessions);

    if (sessions == NULL) {
        return -ENOMEM;
    }
    sessions->expiry_ms = expiry_ms;
    sessions->mono_ms = mono_ms;
    sessions->attended_ms = -1;
    (void)pthread_mutex_init(&sessions->lock, NULL);
    *ret_sessions = sessions;
    return 0;
}

/* ------------------------------------------------------------------- tables */

static void free_session(struct session *session)
{
    coarse_set_close(&session->known);
    free(session->held);
    free(session->note);
    free(session);
}

static void clear_table(struct table *table)
{
    for (size_t i = 0; i < table->n; i++) {
        free_session(table->entries[i]);
    }
    free(table->entries);
    *table = (struct table){ .entries = NULL };
}

/* Index of the first session whose id is not below `id`. */
static size_t lower_bound(const struct table *table, uint64_t id)
{
    size_t low = 0;
    size_t high = table->n;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (table->entries[middle]->id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct session *find(const struct table *table, uint64_t id)
{
    size_t index = lower_bound(table, id);

    return index < table->n && table->entries[index]->id == id
               ? table->entries[index]
               : NULL;
}

/* Insert a copy of `session`. Errors: -EEXIST, -ENOMEM */
static int insert(struct table *table, const struct session *session)
{
    size_t index = lower_bound(table, session->id);
    struct session *copy;

    if (find(table, session->id) != NULL) {
        return -EEXIST;
    }
    copy = ARRAY_GROW(&table->entries, table->n) == 0 ? malloc(sizeof *copy)
                                                      : NULL;
    if (copy == NULL) {
        return -ENOMEM;
    }
    *copy = *session;
    memmove(&table->entries[index + 1], &table->entries[index],
            (table->n++ - index) * sizeof(struct session *));
    table->entries[index] = copy;
    return 0;
}

static void erase(struct table *table, uint64_t id)
{
    size_t index = lower_bound(table, id);

    if (index < table->n && table->entries[index]->id == id) {
        free_session(table->entries[index]);
        memmove(&table->entries[index], &table->entries[index + 1],
                (--table->n - index) * sizeof(struct session *));
    }
}

/* ------------------------------------------------------------ live sessions */

void sessions_free(struct sessions *sessions)
{
    if (sessions != NULL) {
        sessions_clear(sessions);
        (void)pthread_mutex_destroy(&sessions->lock);
        mapped_uses_close(&sessions->mapped);
        free(sessions);
    }
}

static struct session *find_locked(struct sessions *sessions, uint64_t id)
{
    return find(&sessions->live, id);
}

/* The mount may still use leases of an earlier leader for one term, and so get
 * hold of further inodes without a request. Its report must come later. */
static void mark_incomplete(struct session *session, int64_t now_ms)
{
    session->is_complete = false;
    session->is_requested = false;
    session->request_ms = now_ms + SHARED_LEASE_TERM_MS;
}

static int add(struct sessions *sessions, uint64_t id, bool is_new)
{
    struct session session = { .id = id,
                               .heard_ms = sessions->mono_ms(),
                               .active_ms = sessions->mono_ms(),
                               .is_requested = true };

    if (!is_new) {
        mark_incomplete(&session, session.heard_ms);
    }
    LOCK_GUARD(&sessions->lock);
    return insert(&sessions->live, &session);
}

int sessions_add(struct sessions *sessions, uint64_t id)
{
    return add(sessions, id, false);
}

int sessions_add_new(struct sessions *sessions, uint64_t id)
{
    return add(sessions, id, true);
}

void sessions_clear(struct sessions *sessions)
{
    LOCK_GUARD(&sessions->lock);
    clear_table(&sessions->live);
    clear_table(&sessions->graces);
    sessions->n_writers = 0;
    sessions->attended_ms = -1;
}

void sessions_remove(struct sessions *sessions, uint64_t id)
{
    const struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    sessions->n_writers -= session != NULL && session->writer_until_ms != 0;
    erase(&sessions->live, id);
}

/* Restart the session's timeout. NULL if it is unknown or has expired. */
static struct session *touch_locked(struct sessions *sessions, uint64_t id)
{
    struct session *session = find_locked(sessions, id);

    if (session == NULL || session->expired) {
        return NULL;
    }
    session->heard_ms = sessions->mono_ms();
    return session;
}

size_t sessions_count(struct sessions *sessions, uint32_t client)
{
    size_t n = 0;

    LOCK_GUARD(&sessions->lock);
    for (size_t i = 0; i < sessions->live.n; i++) {
        n += session_number_client(sessions->live.entries[i]->id) == client;
    }
    return n;
}

void sessions_set_quota(struct sessions *sessions, uint64_t id, uint64_t n)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    if (session != NULL) {
        session->room = n;
        session->recount_ms = sessions->mono_ms() + RECOUNT_MS;
    }
}

int sessions_use_quota(struct sessions *sessions, uint64_t id, uint64_t n)
{
    struct session *session;
    int rc = 0;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    if (session != NULL && session->room >= n) {
        session->room -= n;
    } else if (session != NULL) {
        rc = sessions->mono_ms() >= session->recount_ms ? -EAGAIN : -ENOLCK;
    }
    return rc;
}

void sessions_note_ops(struct sessions *sessions, uint64_t id, size_t n)
{
    int64_t now_ms = sessions->mono_ms();
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    if (session != NULL) {
        session->active_ms = now_ms;
        if (now_ms - session->ops_since_ms >= SESSIONS_WRITER_MS) {
            session->ops_since_ms = now_ms;
            session->n_ops = 0;
        }
        session->n_ops += n;
        if (session->n_ops >= SESSIONS_WRITER_OPS) {
            sessions->n_writers += session->writer_until_ms == 0;
            session->writer_until_ms = now_ms + SESSIONS_WRITER_MS;
        }
    }
}

static void recount_writers_locked(struct sessions *sessions, int64_t now_ms)
{
    sessions->writers_until_ms = now_ms + SESSIONS_WRITER_MS;
    for (size_t i = 0; i < sessions->live.n; i++) {
        struct session *session = sessions->live.entries[i];

        if (session->writer_until_ms > now_ms) {
            sessions->writers_until_ms =
                MIN(sessions->writers_until_ms, session->writer_until_ms);
        } else if (session->writer_until_ms != 0) {
            session->writer_until_ms = 0;
            sessions->n_writers--;
        }
    }
}

uint32_t sessions_count_writers(struct sessions *sessions, uint64_t except)
{
    int64_t now_ms = sessions->mono_ms();
    const struct session *own;

    LOCK_GUARD(&sessions->lock);
    if (now_ms >= sessions->writers_until_ms) {
        recount_writers_locked(sessions, now_ms);
    }
    own = find_locked(sessions, except);
    return sessions->n_writers - (own != NULL && own->writer_until_ms != 0);
}

int sessions_touch(struct sessions *sessions, uint64_t id)
{
    LOCK_GUARD(&sessions->lock);
    return touch_locked(sessions, id) != NULL ? 0 : -ESTALE;
}

int sessions_heartbeat(struct sessions *sessions,
                       uint64_t id,
                       uint64_t orphans_seen,
                       const uint64_t *held,
                       size_t n_held)
{
    struct session *session;
    uint64_t *copy = NULL;

    if (n_held > 0) {
        copy = malloc(n_held * sizeof *copy);
        if (copy == NULL) {
            return -ENOMEM;
        }
        memcpy(copy, held, n_held * sizeof *copy);
        SORT(copy, n_held, by_u64);
    }
    (void)pthread_mutex_lock(&sessions->lock);
    session = touch_locked(sessions, id);
    if (session != NULL) {
        uint64_t *old = session->held;

        session->orphans_seen = orphans_seen;
        session->held = copy;
        session->n_held = n_held;
        copy = old;
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    free(copy);
    return session != NULL ? 0 : -ESTALE;
}

void sessions_set_note(struct sessions *sessions,
                       uint64_t id,
                       const uint8_t *bytes,
                       size_t size)
{
    struct session *session;
    uint8_t *note;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    note = session != NULL ? realloc(session->note, size + 1) : NULL;
    if (note != NULL) {
        session->note = memcpy(note, bytes, size);
        session->note_size = size;
    }
}

bool sessions_note_mapped(struct sessions *sessions,
                          uint64_t mount,
                          const Gabion__MappedFile *file)
{
    LOCK_GUARD(&sessions->lock);
    return mapped_uses_add(&sessions->mapped, mount, file);
}

int sessions_get_note(struct sessions *sessions,
                      uint64_t id,
                      struct sessions_note *ret_note)
{
    const struct session *session;
    int rc = -ESTALE;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    if (session != NULL) {
        ret_note->idle_ms = sessions->mono_ms() - session->heard_ms;
        ret_note->size = session->note_size;
        ret_note->bytes = malloc(session->note_size + 1);
        rc = ret_note->bytes != NULL ? 0 : -ENOMEM;
    }
    if (rc == 0 && session->note != NULL) {
        memcpy(ret_note->bytes, session->note, session->note_size);
    }
    return rc;
}

/* ------------------------------------------------------------- known inodes */

void sessions_note_read(struct sessions *sessions, uint64_t id)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    if (session != NULL) {
        session->active_ms = sessions->mono_ms();
    }
}

/* Whether the session needs only the orphans that it knows. */
static bool is_selective(const struct sessions *sessions,
                         const struct session *session,
                         int64_t now_ms)
{
    return session->is_complete &&
           now_ms - session->active_ms >= sessions->expiry_ms / QUIET_PART;
}

bool sessions_must_see_orphans(struct sessions *sessions, uint64_t id)
{
    const struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    return session == NULL || session->orphan_kept > session->orphans_seen ||
           !is_selective(sessions, session, sessions->mono_ms());
}

void sessions_disclose(struct sessions *sessions, uint64_t id, uint64_t ino)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = find(&sessions->graces, id);
    session = session != NULL ? session : find_locked(sessions, id);
    if (session != NULL) {
        coarse_set_add(&session->known, ino);
    }
}

bool sessions_request_known(struct sessions *sessions, uint64_t id)
{
    struct session *session;
    bool is_requested;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    is_requested = session != NULL && !session->is_complete &&
                   sessions->mono_ms() >= session->request_ms;
    if (is_requested) {
        session->is_requested = true;
    }
    return is_requested;
}

void sessions_complete_known(struct sessions *sessions,
                             uint64_t id,
                             const uint64_t *keys,
                             size_t n_keys,
                             unsigned shift)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    if (session != NULL && session->is_requested) {
        coarse_set_merge(&session->known, keys, n_keys, shift);
        session->is_requested = false;
        session->is_complete = true;
    }
}

void sessions_forget_known(struct sessions *sessions)
{
    int64_t now_ms = sessions->mono_ms();

    LOCK_GUARD(&sessions->lock);
    for (size_t i = 0; i < sessions->live.n; i++) {
        mark_incomplete(sessions->live.entries[i], now_ms);
    }
    for (size_t i = 0; i < sessions->graces.n; i++) {
        mark_incomplete(sessions->graces.entries[i], now_ms);
    }
}

/* ------------------------------------------------------------------- expiry */

int64_t sessions_detect_stall(struct sessions *sessions, int64_t gap_ms)
{
    int64_t now = sessions->mono_ms();
    int64_t gap;

    (void)pthread_mutex_lock(&sessions->lock);
    gap = sessions->attended_ms >= 0 ? now - sessions->attended_ms : 0;
    if (sessions->attended_ms < 0 || gap > gap_ms) {
        for (size_t i = 0; i < sessions->live.n; i++) {
            sessions->live.entries[i]->heard_ms = now;
        }
        for (size_t i = 0; i < sessions->graces.n; i++) {
            sessions->graces.entries[i]->heard_ms += gap;
        }
    }
    sessions->attended_ms =
        sessions->live.n + sessions->graces.n > 0 ? now : -1;
    (void)pthread_mutex_unlock(&sessions->lock);
    return gap > gap_ms ? gap : 0;
}

size_t sessions_expired(struct sessions *sessions,
                        uint64_t *ret_ids,
                        size_t max)
{
    size_t n = 0;
    int64_t now;

    LOCK_GUARD(&sessions->lock);
    now = sessions->mono_ms();
    for (size_t i = 0; i < sessions->live.n && n < max; i++) {
        struct session *session = sessions->live.entries[i];

        if (now - session->heard_ms >= sessions->expiry_ms) {
            session->expired = true;
        }
        if (session->expired) {
            ret_ids[n++] = session->id;
        }
    }
    return n;
}

int64_t sessions_next_expiry_ms(struct sessions *sessions)
{
    int64_t heard_ms = INT64_MAX;
    int64_t left = -1;

    LOCK_GUARD(&sessions->lock);
    for (size_t i = 0; i < sessions->live.n; i++) {
        heard_ms = MIN(heard_ms, sessions->live.entries[i]->heard_ms);
    }
    if (sessions->live.n > 0) {
        left = heard_ms + sessions->expiry_ms - sessions->mono_ms();
        left = left > 0 ? left : 0;
    } else if (sessions->graces.n > 0) {
        left = sessions->expiry_ms;
    }
    return left;
}

/* ------------------------------------------------------------ grace periods */

int sessions_begin_grace(struct sessions *sessions,
                         uint64_t id,
                         uint64_t next_orphan)
{
    struct session grace = { .id = id,
                             .heard_ms = sessions->mono_ms(),
                             .next_orphan = next_orphan };
    struct session *live;
    int rc;

    (void)pthread_mutex_lock(&sessions->lock);
    live = find_locked(sessions, id);
    if (live != NULL) {
        grace.known = live->known;
        grace.is_complete = live->is_complete;
    }
    rc = insert(&sessions->graces, &grace);
    if (rc == 0 && live != NULL) {
        live->known = (struct coarse_set){ .keys = NULL };
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    return rc == -EEXIST ? 0 : rc;
}

void sessions_replace(struct sessions *sessions, uint64_t id, uint64_t previous)
{
    struct session *session;
    struct session *grace;

    LOCK_GUARD(&sessions->lock);
    session = find_locked(sessions, id);
    grace = find(&sessions->graces, previous);
    if (session != NULL && previous != 0 && session->previous != previous) {
        session->previous = previous;
        mark_incomplete(session, sessions->mono_ms());
    }
    if (session != NULL && grace != NULL &&
        session_number_client(id) == session_number_client(previous)) {
        grace->is_replaced = true;
    }
}

static bool has_lasted(const struct sessions *sessions,
                       const struct session *grace,
                       int64_t n_periods)
{
    return sessions->mono_ms() - grace->heard_ms >=
           n_periods * sessions->expiry_ms;
}

size_t sessions_grace_over(struct sessions *sessions,
                           uint64_t *ret_ids,
                           size_t max)
{
    size_t n = 0;

    LOCK_GUARD(&sessions->lock);
    for (size_t i = 0; i < sessions->graces.n && n < max; i++) {
        const struct session *grace = sessions->graces.entries[i];

        if (grace->is_replaced ||
            has_lasted(sessions, grace, SESSIONS_GRACE_PERIODS)) {
            ret_ids[n++] = grace->id;
        }
    }
    return n;
}

void sessions_end_grace(struct sessions *sessions, uint64_t id)
{
    LOCK_GUARD(&sessions->lock);
    erase(&sessions->graces, id);
}

/* ------------------------------------------------------------------ orphans */

/* The orphans that sessions_find_needed() examines. */
struct portion {
    struct sessions_orphan *orphans; /* borrowed */
    size_t n;
    uint64_t ino_min;
    uint64_t ino_max;
};

/* Keep the orphans with numbers from `first` to `last` that the session may
 * know. Returns the highest of those numbers, or 0. */
static uint64_t keep_known(const struct session *session,
                           uint64_t first,
                           uint64_t last,
                           const struct portion *portion)
{
    uint64_t highest = 0;

    if (session->is_complete &&
        !coarse_set_may_overlap(&session->known, portion->ino_min,
                                portion->ino_max)) {
        return 0;
    }
    for (size_t i = 0; i < portion->n; i++) {
        struct sessions_orphan *orphan = &portion->orphans[i];

        if (orphan->number >= first && orphan->number <= last &&
            (!session->is_complete ||
             coarse_set_may_contain(&session->known, orphan->ino))) {
            orphan->is_needed = true;
            highest = MAX(highest, orphan->number);
        }
    }
    return highest;
}

static void keep_held(const struct session *session,
                      const struct portion *portion)
{
    for (size_t i = 0; session->n_held > 0 && i < portion->n; i++) {
        struct sessions_orphan *orphan = &portion->orphans[i];

        if (SEARCH(session->held, session->n_held, by_u64, orphan->ino) !=
            NULL) {
            orphan->is_needed = true;
        }
    }
}

static void keep_for_live_locked(struct sessions *sessions,
                                 const struct portion *portion)
{
    int64_t now_ms = sessions->mono_ms();
    uint64_t seen_min = UINT64_MAX;

    for (size_t i = 0; i < sessions->live.n; i++) {
        struct session *session = sessions->live.entries[i];

        keep_held(session, portion);
        if (is_selective(sessions, session, now_ms)) {
            uint64_t highest = keep_known(session, session->orphans_seen + 1,
                                          UINT64_MAX, portion);

            session->orphan_kept = MAX(session->orphan_kept, highest);
        } else {
            seen_min = MIN(seen_min, session->orphans_seen);
        }
    }
    for (size_t i = 0; i < portion->n; i++) {
        portion->orphans[i].is_needed |= portion->orphans[i].number > seen_min;
    }
}

void sessions_find_needed(struct sessions *sessions,
                          struct sessions_orphan *orphans,
                          size_t n)
{
    struct portion portion = { orphans, n, UINT64_MAX, 0 };

    for (size_t i = 0; i < n; i++) {
        orphans[i].is_needed = false;
        portion.ino_min = MIN(portion.ino_min, orphans[i].ino);
        portion.ino_max = MAX(portion.ino_max, orphans[i].ino);
    }
    LOCK_GUARD(&sessions->lock);
    keep_for_live_locked(sessions, &portion);
    for (size_t i = 0; i < sessions->graces.n; i++) {
        const struct session *grace = sessions->graces.entries[i];

        (void)keep_known(grace, 0,
                         has_lasted(sessions, grace, SESSIONS_GRACE_ALL_PERIODS)
                             ? grace->next_orphan - 1
                             : UINT64_MAX,
                         &portion);
    }
}
