#include "storaged/meta/session/sessions.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "proto/session_number.h"

/* See sessions_use_quota(). */
#define RECOUNT_MS 1000

struct session {
    uint64_t id;
    int64_t heard_ms;      /* last sign of life */
    uint64_t orphans_seen; /* as of the last heartbeat */
    uint64_t *held;        /* owned: inodes open, as of the last heartbeat */
    size_t n_held;
    uint8_t *note; /* owned: see sessions_set_note() */
    size_t note_size;
    uint64_t room;      /* see sessions_set_quota() */
    int64_t recount_ms; /* no recount before this time */
    size_t n_ops;       /* submitted since `ops_since_ms` */
    int64_t ops_since_ms;
    int64_t writer_until_ms; /* see sessions_note_ops() */
    bool expired;            /* marked; waits for its CloseSession */
};

/* An expired session in its grace period. */
struct grace {
    uint64_t id;
    uint64_t next_orphan; /* see sessions_begin_grace() */
    int64_t since_ms;
    bool is_replaced; /* see sessions_replace() */
};

struct sessions {
    int64_t expiry_ms;
    int64_t (*mono_ms)(void);
    pthread_mutex_t lock;    /* guards all below */
    int64_t attended_ms;     /* sessions_detect_stall(); -1: not yet, or there
                                were no sessions to attend to */
    struct session *entries; /* owned, ascending ids */
    size_t n;
    size_t capacity;
    struct grace *graces; /* owned, in no order */
    size_t n_graces;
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

static void clear_session(struct session *session)
{
    free(session->held);
    free(session->note);
}

void sessions_free(struct sessions *sessions)
{
    if (sessions == NULL) {
        return;
    }
    for (size_t i = 0; i < sessions->n; i++) {
        clear_session(&sessions->entries[i]);
    }
    free(sessions->entries);
    free(sessions->graces);
    (void)pthread_mutex_destroy(&sessions->lock);
    free(sessions);
}

/* Index of the first session whose id is not below `id`. */
static size_t lower_bound(const struct sessions *sessions, uint64_t id)
{
    size_t low = 0;
    size_t high = sessions->n;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (sessions->entries[middle].id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct session *find_locked(struct sessions *sessions, uint64_t id)
{
    size_t index = lower_bound(sessions, id);

    if (index == sessions->n || sessions->entries[index].id != id) {
        return NULL;
    }
    return &sessions->entries[index];
}

int sessions_add(struct sessions *sessions, uint64_t id)
{
    size_t index;
    int rc;

    (void)pthread_mutex_lock(&sessions->lock);
    rc = find_locked(sessions, id) != NULL
             ? -EEXIST
             : ARRAY_RESERVE(&sessions->entries, &sessions->capacity,
                             sessions->n + 1);
    if (rc == 0) {
        index = lower_bound(sessions, id);
        memmove(&sessions->entries[index + 1], &sessions->entries[index],
                (sessions->n - index) * sizeof *sessions->entries);
        sessions->entries[index] =
            (struct session){ .id = id, .heard_ms = sessions->mono_ms() };
        sessions->n++;
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    return rc;
}

void sessions_clear(struct sessions *sessions)
{
    (void)pthread_mutex_lock(&sessions->lock);
    for (size_t i = 0; i < sessions->n; i++) {
        clear_session(&sessions->entries[i]);
    }
    sessions->n = 0;
    sessions->n_graces = 0;
    sessions->attended_ms = -1;
    (void)pthread_mutex_unlock(&sessions->lock);
}

void sessions_remove(struct sessions *sessions, uint64_t id)
{
    struct session *session;

    (void)pthread_mutex_lock(&sessions->lock);
    session = find_locked(sessions, id);
    if (session != NULL) {
        size_t index = (size_t)(session - sessions->entries);

        clear_session(session);
        sessions->n--;
        memmove(session, session + 1, (sessions->n - index) * sizeof *session);
    }
    (void)pthread_mutex_unlock(&sessions->lock);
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

    (void)pthread_mutex_lock(&sessions->lock);
    for (size_t i = 0; i < sessions->n; i++) {
        n += session_number_client(sessions->entries[i].id) == client;
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    return n;
}

void sessions_set_quota(struct sessions *sessions, uint64_t id, uint64_t n)
{
    struct session *session;

    (void)pthread_mutex_lock(&sessions->lock);
    session = find_locked(sessions, id);
    if (session != NULL) {
        session->room = n;
        session->recount_ms = sessions->mono_ms() + RECOUNT_MS;
    }
    (void)pthread_mutex_unlock(&sessions->lock);
}

int sessions_use_quota(struct sessions *sessions, uint64_t id, uint64_t n)
{
    struct session *session;
    int rc = 0;

    (void)pthread_mutex_lock(&sessions->lock);
    session = find_locked(sessions, id);
    if (session != NULL && session->room >= n) {
        session->room -= n;
    } else if (session != NULL) {
        rc = sessions->mono_ms() >= session->recount_ms ? -EAGAIN : -ENOLCK;
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    return rc;
}

void sessions_note_ops(struct sessions *sessions, uint64_t id, size_t n)
{
    int64_t now_ms = sessions->mono_ms();
    struct session *session;

    (void)pthread_mutex_lock(&sessions->lock);
    session = find_locked(sessions, id);
    if (session != NULL) {
        if (now_ms - session->ops_since_ms >= SESSIONS_WRITER_MS) {
            session->ops_since_ms = now_ms;
            session->n_ops = 0;
        }
        session->n_ops += n;
        if (session->n_ops >= SESSIONS_WRITER_OPS) {
            session->writer_until_ms = now_ms + SESSIONS_WRITER_MS;
        }
    }
    (void)pthread_mutex_unlock(&sessions->lock);
}

uint32_t sessions_count_writers(struct sessions *sessions, uint64_t except)
{
    int64_t now_ms = sessions->mono_ms();
    uint32_t n = 0;

    (void)pthread_mutex_lock(&sessions->lock);
    for (size_t i = 0; i < sessions->n; i++) {
        const struct session *session = &sessions->entries[i];

        n += session->id != except && now_ms < session->writer_until_ms;
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    return n;
}

int sessions_touch(struct sessions *sessions, uint64_t id)
{
    int rc;

    (void)pthread_mutex_lock(&sessions->lock);
    rc = touch_locked(sessions, id) != NULL ? 0 : -ESTALE;
    (void)pthread_mutex_unlock(&sessions->lock);
    return rc;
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

    (void)pthread_mutex_lock(&sessions->lock);
    session = find_locked(sessions, id);
    note = session != NULL ? realloc(session->note, size + 1) : NULL;
    if (note != NULL) {
        session->note = memcpy(note, bytes, size);
        session->note_size = size;
    }
    (void)pthread_mutex_unlock(&sessions->lock);
}

int sessions_get_note(struct sessions *sessions,
                      uint64_t id,
                      struct sessions_note *ret_note)
{
    const struct session *session;
    int rc = -ESTALE;

    (void)pthread_mutex_lock(&sessions->lock);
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
    (void)pthread_mutex_unlock(&sessions->lock);
    return rc;
}

int64_t sessions_detect_stall(struct sessions *sessions, int64_t gap_ms)
{
    int64_t now = sessions->mono_ms();
    int64_t gap;

    (void)pthread_mutex_lock(&sessions->lock);
    gap = sessions->attended_ms >= 0 ? now - sessions->attended_ms : 0;
    if (sessions->attended_ms < 0 || gap > gap_ms) {
        for (size_t i = 0; i < sessions->n; i++) {
            sessions->entries[i].heard_ms = now;
        }
        for (size_t i = 0; i < sessions->n_graces; i++) {
            sessions->graces[i].since_ms += gap;
        }
    }
    sessions->attended_ms = sessions->n + sessions->n_graces > 0 ? now : -1;
    (void)pthread_mutex_unlock(&sessions->lock);
    return gap > gap_ms ? gap : 0;
}

size_t sessions_expired(struct sessions *sessions,
                        uint64_t *ret_ids,
                        size_t max)
{
    size_t n = 0;
    int64_t now;

    (void)pthread_mutex_lock(&sessions->lock);
    now = sessions->mono_ms();
    for (size_t i = 0; i < sessions->n && n < max; i++) {
        struct session *session = &sessions->entries[i];

        if (now - session->heard_ms >= sessions->expiry_ms) {
            session->expired = true;
        }
        if (session->expired) {
            ret_ids[n++] = session->id;
        }
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    return n;
}

static struct grace *find_grace_locked(struct sessions *sessions, uint64_t id)
{
    for (size_t i = 0; i < sessions->n_graces; i++) {
        if (sessions->graces[i].id == id) {
            return &sessions->graces[i];
        }
    }
    return NULL;
}

int sessions_begin_grace(struct sessions *sessions,
                         uint64_t id,
                         uint64_t next_orphan)
{
    int rc = 0;

    (void)pthread_mutex_lock(&sessions->lock);
    if (find_grace_locked(sessions, id) == NULL) {
        rc = ARRAY_GROW(&sessions->graces, sessions->n_graces);
        if (rc == 0) {
            sessions->graces[sessions->n_graces++] =
                (struct grace){ .id = id,
                                .next_orphan = next_orphan,
                                .since_ms = sessions->mono_ms() };
        }
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    return rc;
}

void sessions_replace(struct sessions *sessions, uint64_t id, uint64_t previous)
{
    struct grace *grace;

    (void)pthread_mutex_lock(&sessions->lock);
    grace = find_grace_locked(sessions, previous);
    if (grace != NULL && find_locked(sessions, id) != NULL &&
        session_number_client(id) == session_number_client(previous)) {
        grace->is_replaced = true;
    }
    (void)pthread_mutex_unlock(&sessions->lock);
}

static bool has_lasted(const struct sessions *sessions,
                       const struct grace *grace,
                       int64_t n_periods)
{
    return sessions->mono_ms() - grace->since_ms >=
           n_periods * sessions->expiry_ms;
}

size_t sessions_grace_over(struct sessions *sessions,
                           uint64_t *ret_ids,
                           size_t max)
{
    size_t n = 0;

    (void)pthread_mutex_lock(&sessions->lock);
    for (size_t i = 0; i < sessions->n_graces && n < max; i++) {
        const struct grace *grace = &sessions->graces[i];

        if (grace->is_replaced ||
            has_lasted(sessions, grace, SESSIONS_GRACE_PERIODS)) {
            ret_ids[n++] = grace->id;
        }
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    return n;
}

void sessions_end_grace(struct sessions *sessions, uint64_t id)
{
    struct grace *grace;

    (void)pthread_mutex_lock(&sessions->lock);
    grace = find_grace_locked(sessions, id);
    if (grace != NULL) {
        *grace = sessions->graces[--sessions->n_graces];
    }
    (void)pthread_mutex_unlock(&sessions->lock);
}

static uint64_t kept_below_locked(const struct sessions *sessions)
{
    uint64_t below = 0;

    for (size_t i = 0; i < sessions->n_graces; i++) {
        const struct grace *grace = &sessions->graces[i];

        if (!has_lasted(sessions, grace, SESSIONS_GRACE_ALL_PERIODS)) {
            return UINT64_MAX;
        }
        below = grace->next_orphan > below ? grace->next_orphan : below;
    }
    return below;
}

int64_t sessions_next_expiry_ms(struct sessions *sessions)
{
    int64_t heard_ms = INT64_MAX;
    int64_t left = -1;

    (void)pthread_mutex_lock(&sessions->lock);
    for (size_t i = 0; i < sessions->n; i++) {
        if (sessions->entries[i].heard_ms < heard_ms) {
            heard_ms = sessions->entries[i].heard_ms;
        }
    }
    if (sessions->n > 0) {
        left = heard_ms + sessions->expiry_ms - sessions->mono_ms();
        left = left > 0 ? left : 0;
    } else if (sessions->n_graces > 0) {
        left = sessions->expiry_ms;
    }
    (void)pthread_mutex_unlock(&sessions->lock);
    return left;
}

static int compare_ino(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a;
    uint64_t right = *(const uint64_t *)b;

    return (left > right) - (left < right);
}

static int survey_locked(struct sessions *sessions,
                         struct sessions_survey *survey)
{
    size_t n_held = 0;

    for (size_t i = 0; i < sessions->n; i++) {
        const struct session *session = &sessions->entries[i];

        n_held += session->n_held;
        if (session->orphans_seen < survey->seen_min) {
            survey->seen_min = session->orphans_seen;
        }
    }
    if (n_held == 0) {
        return 0;
    }
    survey->held = calloc(n_held, sizeof *survey->held);
    if (survey->held == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < sessions->n; i++) {
        const struct session *session = &sessions->entries[i];

        if (session->n_held > 0) {
            memcpy(survey->held + survey->n_held, session->held,
                   session->n_held * sizeof *survey->held);
            survey->n_held += session->n_held;
        }
    }
    return 0;
}

int sessions_survey_get(struct sessions *sessions,
                        struct sessions_survey *ret_survey)
{
    struct sessions_survey survey = { .seen_min = UINT64_MAX };
    int rc;

    (void)pthread_mutex_lock(&sessions->lock);
    survey.kept_below = kept_below_locked(sessions);
    rc = survey_locked(sessions, &survey);
    (void)pthread_mutex_unlock(&sessions->lock);
    if (rc < 0) {
        return rc;
    }
    if (survey.n_held > 0) {
        qsort(survey.held, survey.n_held, sizeof *survey.held, compare_ino);
    }
    *ret_survey = survey;
    return 0;
}

void sessions_survey_clear(struct sessions_survey *survey)
{
    free(survey->held);
    *survey = (struct sessions_survey){ 0 };
}

bool sessions_survey_allows(const struct sessions_survey *survey,
                            uint64_t number,
                            uint64_t ino)
{
    if (number > survey->seen_min || number < survey->kept_below) {
        return false;
    }
    return survey->n_held == 0 || bsearch(&ino, survey->held, survey->n_held,
                                          sizeof ino, compare_ino) == NULL;
}
