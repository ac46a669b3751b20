#include "storaged/meta/session/sessions.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/session_number.h"
#include "cluster/validate/validate.h"
#include "common/array.h"
#include "common/bisect.h"
#include "common/coarse_set.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/session/sessions_impl.h"

/* See sessions_use_quota(). */
constexpr int RECOUNT_MS = 1000;

int sessions_new(int64_t expiry_ms,
                 int64_t (*mono_ms)(void),
                 struct sessions **ret_sessions)
{
    struct sessions *sessions = calloc(1, sizeof *sessions);

    if (sessions == nullptr) {
        return -ENOMEM;
    }
    sessions->expiry_ms = expiry_ms;
    sessions->mono_ms = mono_ms;
    sessions->attended_ms = -1;
    (void)pthread_mutex_init(&sessions->lock, nullptr);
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
    *table = (struct table){ .entries = nullptr };
}

/* Index of the first session whose id is not below `id`. */
static size_t lower_bound(const struct table *table, uint64_t id)
{
    return BISECT(0, table->n, i, table->entries[i]->id < id);
}

static struct session *find(const struct table *table, uint64_t id)
{
    size_t index = lower_bound(table, id);

    return index < table->n && table->entries[index]->id == id
               ? table->entries[index]
               : nullptr;
}

/* Insert a copy of `session`. Errors: -EEXIST, -ENOMEM */
static int insert(struct table *table, const struct session *session)
{
    size_t index = lower_bound(table, session->id);
    struct session *copy;

    if (find(table, session->id) != nullptr) {
        return -EEXIST;
    }
    copy = ARRAY_GROW(&table->entries, table->n) == 0 ? malloc(sizeof *copy)
                                                      : nullptr;
    if (copy == nullptr) {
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
    if (sessions != nullptr) {
        sessions_clear(sessions);
        (void)pthread_mutex_destroy(&sessions->lock);
        mapped_uses_close(&sessions->mapped);
        free(sessions);
    }
}

struct session *sessions_find_locked(struct sessions *sessions, uint64_t id)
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
                               .is_requested = true,
                               .may_be_dormant = !is_new };

    if (!is_new) {
        mark_incomplete(&session, session.heard_ms);
    }
    LOCK_GUARD(&sessions->lock);
    if (sessions->live.n == 0 && sessions->on_change != nullptr) {
        sessions->on_change(sessions->context); /* the reaper has no timer */
    }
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
    session = sessions_find_locked(sessions, id);
    sessions->n_writers -= session != nullptr && session->writer_until_ms != 0;
    erase(&sessions->live, id);
}

/* Restart the session's timeout. NULL unless it is awake. */
static struct session *touch_locked(struct sessions *sessions, uint64_t id)
{
    struct session *session = sessions_find_locked(sessions, id);

    if (session == nullptr || session->is_barred ||
        session->state != SESSION_AWAKE) {
        return nullptr;
    }
    session->heard_ms = sessions->mono_ms();
    return session;
}

size_t sessions_count(struct sessions *sessions, uint32_t client)
{
    size_t n = 0;

    LOCK_GUARD(&sessions->lock);
    for (size_t i = 0; i < sessions->live.n; i++) {
        const struct session *session = sessions->live.entries[i];

        n += session_number_client(session->id) == client &&
             (!session->has_slept || session_is_dormant(session));
    }
    return n;
}

void sessions_set_quota(struct sessions *sessions, uint64_t id, uint64_t n)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    if (session != nullptr) {
        session->room = n;
        session->recount_ms = sessions->mono_ms() + RECOUNT_MS;
    }
}

int sessions_use_quota(struct sessions *sessions, uint64_t id, uint64_t n)
{
    struct session *session;
    int rc = 0;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    if (session != nullptr && session->room >= n) {
        session->room -= n;
    } else if (session != nullptr) {
        rc = sessions->mono_ms() >= session->recount_ms ? -EAGAIN : -ENOLCK;
    }
    return rc;
}

void sessions_note_ops(struct sessions *sessions, uint64_t id, size_t n)
{
    int64_t now_ms = sessions->mono_ms();
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    if (session != nullptr) {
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
    own = sessions_find_locked(sessions, except);
    return sessions->n_writers - (own != nullptr && own->writer_until_ms != 0);
}

int sessions_touch(struct sessions *sessions, uint64_t id)
{
    LOCK_GUARD(&sessions->lock);
    return touch_locked(sessions, id) != nullptr ? 0 : -ESTALE;
}

void sessions_bar(struct sessions *sessions, uint64_t id)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    if (session != nullptr) {
        session->is_barred = true;
    }
}

int sessions_heartbeat(struct sessions *sessions,
                       uint64_t id,
                       uint64_t orphans_seen,
                       const uint64_t *held,
                       size_t n_held)
{
    struct session *session;
    uint64_t *copy = nullptr;

    if (n_held > 0) {
        copy = malloc(n_held * sizeof *copy);
        if (copy == nullptr) {
            return -ENOMEM;
        }
        memcpy(copy, held, n_held * sizeof *copy);
        SORT(copy, n_held, by_u64);
    }
    (void)pthread_mutex_lock(&sessions->lock);
    session = touch_locked(sessions, id);
    if (session != nullptr) {
        uint64_t *old = session->held;

        session->orphans_seen = orphans_seen;
        session->held = copy;
        session->n_held = n_held;
        copy = old;
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    free(copy);
    return session != nullptr ? 0 : -ESTALE;
}

void sessions_set_note(struct sessions *sessions,
                       uint64_t id,
                       const uint8_t *bytes,
                       size_t size)
{
    struct session *session;
    uint8_t *note;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    note = session != nullptr ? realloc(session->note, size + 1) : nullptr;
    if (note != nullptr) {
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
    session = sessions_find_locked(sessions, id);
    if (session != nullptr) {
        ret_note->idle_ms = sessions->mono_ms() - session->heard_ms;
        ret_note->is_dormant = session->has_slept;
        ret_note->size = session->note_size;
        ret_note->bytes = malloc(session->note_size + 1);
        rc = ret_note->bytes != nullptr ? 0 : -ENOMEM;
    }
    if (rc == 0 && session->note != nullptr) {
        memcpy(ret_note->bytes, session->note, session->note_size);
    }
    return rc;
}

/* ------------------------------------------------------------- known inodes */

void sessions_note_read(struct sessions *sessions, uint64_t id)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    if (session != nullptr) {
        session->active_ms = sessions->mono_ms();
    }
}

bool sessions_must_see_orphans(struct sessions *sessions, uint64_t id)
{
    const struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    return session == nullptr || session->orphan_kept > session->orphans_seen ||
           !session_is_selective(sessions, session, sessions->mono_ms());
}

void sessions_disclose(struct sessions *sessions, uint64_t id, uint64_t ino)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = find(&sessions->graces, id);
    session = session != nullptr ? session : sessions_find_locked(sessions, id);
    if (session != nullptr) {
        coarse_set_add(&session->known, ino);
    }
}

bool sessions_request_known(struct sessions *sessions, uint64_t id)
{
    struct session *session;
    bool is_requested;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    is_requested = session != nullptr && !session->is_complete &&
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
    session = sessions_find_locked(sessions, id);
    if (session != nullptr && session->is_requested) {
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
            struct session *session = sessions->live.entries[i];

            if (session->has_slept) {
                session->expired_ms += gap;
            } else {
                session->heard_ms = now;
            }
        }
        for (size_t i = 0; i < sessions->graces.n; i++) {
            sessions->graces.entries[i]->expired_ms += gap;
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

        if (session->state == SESSION_AWAKE &&
            now - session->heard_ms >= sessions->expiry_ms) {
            session_enter_locked(sessions, session,
                                 sessions->has_dormancy &&
                                         session->may_be_dormant
                                     ? SESSION_DOZING
                                     : SESSION_EXPIRED);
        } else if (session->state == SESSION_DORMANT &&
                   now - session->expired_ms >= SESSIONS_DORMANT_MS_MAX) {
            session_enter_locked(sessions, session, SESSION_CLAIMED);
        }
        if (session->state == SESSION_EXPIRED) {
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
        if (!session_is_dormant(sessions->live.entries[i])) {
            heard_ms = MIN(heard_ms, sessions->live.entries[i]->heard_ms);
        }
    }
    if (heard_ms != INT64_MAX) {
        left = heard_ms + sessions->expiry_ms - sessions->mono_ms();
        left = left > 0 ? left : 0;
    } else if (sessions->live.n + sessions->graces.n > 0) {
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
                             .expired_ms = sessions->mono_ms(),
                             .next_orphan = next_orphan };
    struct session *live;
    int rc;

    (void)pthread_mutex_lock(&sessions->lock);
    live = sessions_find_locked(sessions, id);
    if (live != nullptr) {
        grace.known = live->known;
        grace.is_complete = live->is_complete;
    }
    if (live != nullptr && live->has_slept && live->next_orphan != 0) {
        grace.expired_ms = live->expired_ms;
        grace.next_orphan = live->next_orphan;
    }
    rc = insert(&sessions->graces, &grace);
    if (rc == 0 && live != nullptr) {
        live->known = (struct coarse_set){ .keys = nullptr };
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    return rc == -EEXIST ? 0 : rc;
}

void sessions_replace(struct sessions *sessions, uint64_t id, uint64_t previous)
{
    struct session *session;
    struct session *lost;
    struct session *grace;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    lost = sessions_find_locked(sessions, previous);
    grace = find(&sessions->graces, previous);
    if (session != nullptr && previous != 0 && session->previous != previous) {
        session->previous = previous;
        mark_incomplete(session, sessions->mono_ms());
    }
    if (session == nullptr ||
        session_number_client(id) != session_number_client(previous)) {
        return;
    }
    if (grace != nullptr) {
        grace->is_replaced = true;
    }
    /* A late heartbeat of the lost session names the newer one. */
    if (sessions->has_dormancy && lost != nullptr && previous < id &&
        lost->state < SESSION_CLAIMED) {
        session_enter_locked(sessions, lost, SESSION_CLAIMED);
    }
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
            session_has_lasted(sessions, grace, SESSIONS_GRACE_PERIODS)) {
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
