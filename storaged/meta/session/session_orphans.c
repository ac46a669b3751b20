/* Which orphans the sessions need: sessions_find_needed(). */
#include <sys/param.h>

#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/session/sessions_impl.h"

/* A running mount is heard more often than in this part of the expiry. */
constexpr int RUNNING_PART = 2;

/* Which of the sessions_find_*() functions runs. */
enum need {
    NEED_ANY,
    NEED_ESSENTIAL,
    NEED_LASTING
};

/* The orphans that sessions_find_needed() examines. */
struct portion {
    struct sessions_orphan *orphans; /* borrowed */
    size_t n;
    uint64_t ino_min;
    uint64_t ino_max;
    uint64_t number_max;
    enum need need;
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

/* Keep the orphans with numbers up to `last` that the session holds. */
static void keep_held(const struct session *session,
                      uint64_t last,
                      const struct portion *portion)
{
    for (size_t i = 0; session->n_held > 0 && i < portion->n; i++) {
        struct sessions_orphan *orphan = &portion->orphans[i];

        if (orphan->number <= last && SEARCH(session->held, session->n_held,
                                             by_u64, orphan->ino) != nullptr) {
            orphan->is_needed = true;
        }
    }
}

/* The mount has released the orphans that it has seen and has not reported. */
static void keep_for_dormant(const struct sessions *sessions,
                             const struct session *session,
                             const struct portion *portion)
{
    uint64_t last = session->orphan_active;

    if (session->next_orphan == 0 ||
        !session_has_lasted(sessions, session, SESSIONS_GRACE_ALL_PERIODS)) {
        last = UINT64_MAX;
    } else if (!session_has_lasted(sessions, session, SESSIONS_GRACE_PERIODS)) {
        last = session->next_orphan - 1;
    } else if (portion->need == NEED_ESSENTIAL) {
        return;
    }
    keep_held(session, UINT64_MAX, portion);
    (void)keep_known(session, session->orphans_seen + 1, last, portion);
}

static void keep_for_live_locked(struct sessions *sessions,
                                 const struct portion *portion)
{
    int64_t now_ms = sessions->mono_ms();
    uint64_t seen_min = UINT64_MAX;

    for (size_t i = 0; i < sessions->live.n; i++) {
        struct session *session = sessions->live.entries[i];

        if (session->has_slept) {
            keep_for_dormant(sessions, session, portion);
            continue;
        }
        if (!session_is_quiet(sessions, session, now_ms)) {
            session->orphan_active =
                MAX(session->orphan_active, portion->number_max);
        }
        /* The report may be from when the file was a draft, and an orphan
         * under a lower number. */
        if (portion->need == NEED_LASTING &&
            now_ms - session->heard_ms < sessions->expiry_ms / RUNNING_PART) {
            keep_held(session, session->orphans_seen, portion);
            continue;
        }
        keep_held(session, UINT64_MAX, portion);
        if (session_is_selective(sessions, session, now_ms)) {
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

static void find_needed(struct sessions *sessions,
                        struct sessions_orphan *orphans,
                        size_t n,
                        enum need need)
{
    struct portion portion = {
        .orphans = orphans, .n = n, .ino_min = UINT64_MAX, .need = need
    };

    for (size_t i = 0; i < n; i++) {
        orphans[i].is_needed = false;
        portion.ino_min = MIN(portion.ino_min, orphans[i].ino);
        portion.ino_max = MAX(portion.ino_max, orphans[i].ino);
        portion.number_max = MAX(portion.number_max, orphans[i].number);
    }
    LOCK_GUARD(&sessions->lock);
    keep_for_live_locked(sessions, &portion);
    for (size_t i = 0; i < sessions->graces.n; i++) {
        const struct session *grace = sessions->graces.entries[i];

        (void)keep_known(
            grace, 0,
            session_has_lasted(sessions, grace, SESSIONS_GRACE_ALL_PERIODS)
                ? grace->next_orphan - 1
                : UINT64_MAX,
            &portion);
    }
}

void sessions_find_needed(struct sessions *sessions,
                          struct sessions_orphan *orphans,
                          size_t n)
{
    find_needed(sessions, orphans, n, NEED_ANY);
}

void sessions_find_lasting(struct sessions *sessions,
                           struct sessions_orphan *orphans,
                           size_t n)
{
    find_needed(sessions, orphans, n, NEED_LASTING);
}

void sessions_find_essential(struct sessions *sessions,
                             struct sessions_orphan *orphans,
                             size_t n)
{
    find_needed(sessions, orphans, n, NEED_ESSENTIAL);
}
