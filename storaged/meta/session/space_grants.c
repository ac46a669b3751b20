#include "storaged/meta/session/space_grants.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/thread/lock_guard.h"

/* A byte is written to the Raft log, its redo log, the WAL and the database. */
constexpr unsigned COPIES = 4;

/* A disk does not fill up between two renewals while this many times the
 * granted bytes are free. */
constexpr unsigned MARGIN = 64;

struct grant {
    uint64_t session;
    uint64_t size;
    int64_t until_ms;
};

struct space_grants {
    uint64_t reserve;
    pthread_mutex_t lock; /* guards what follows */
    struct grant *list;   /* owned */
    size_t n;
    size_t capacity;
    int64_t period;       /* in units of SPACE_BACKLOG_MS */
    uint64_t admitted[2]; /* bytes in that period, and in the one before */
};

int space_grants_new(uint64_t reserve, struct space_grants **ret_grants)
{
    struct space_grants *grants = calloc(1, sizeof *grants);

    if (grants == nullptr) {
        return -ENOMEM;
    }
    grants->reserve = reserve;
    (void)pthread_mutex_init(&grants->lock, nullptr);
    *ret_grants = grants;
    return 0;
}

void space_grants_free(struct space_grants *grants)
{
    if (grants != nullptr) {
        (void)pthread_mutex_destroy(&grants->lock);
        free(grants->list);
        free(grants);
    }
}

static void age_backlog_locked(struct space_grants *grants, int64_t now_ms)
{
    int64_t period = now_ms / SPACE_BACKLOG_MS;

    if (period > grants->period) {
        grants->admitted[1] =
            period == grants->period + 1 ? grants->admitted[0] : 0;
        grants->admitted[0] = 0;
        grants->period = period;
    }
}

void space_grants_admit(struct space_grants *grants,
                        uint64_t size,
                        int64_t now_ms)
{
    LOCK_GUARD(&grants->lock);
    age_backlog_locked(grants, now_ms);
    grants->admitted[0] += size;
}

uint64_t space_grants_backlog(struct space_grants *grants,
                              uint64_t size,
                              int64_t now_ms)
{
    LOCK_GUARD(&grants->lock);
    age_backlog_locked(grants, now_ms);
    return MIN(grants->reserve,
               COPIES * (grants->admitted[0] + grants->admitted[1] + size));
}

/* Remove the session's grant and the expired ones. Returns the sum of the rest.
 */
static uint64_t keep_others_locked(struct space_grants *grants,
                                   uint64_t session,
                                   int64_t now_ms)
{
    uint64_t sum = 0;

    for (size_t i = grants->n; i-- > 0;) {
        struct grant *grant = &grants->list[i];

        if (grant->session == session || grant->until_ms <= now_ms) {
            *grant = grants->list[--grants->n];
        } else {
            sum += grant->size;
        }
    }
    return sum;
}

/* Each session gets an equal share, and one share stays for the next session.
 * Until the others have renewed theirs, it gets half of what is left. */
uint64_t space_grants_renew(struct space_grants *grants,
                            uint64_t session,
                            uint64_t available,
                            int64_t now_ms)
{
    uint64_t backlog = space_grants_backlog(grants, 0, now_ms);
    uint64_t left = available - MIN(available, backlog);
    uint64_t pool = MIN(left, grants->reserve) / COPIES + left / MARGIN;
    uint64_t granted;
    uint64_t size = 0;

    LOCK_GUARD(&grants->lock);
    granted = keep_others_locked(grants, session, now_ms);
    if (pool > 0 &&
        ARRAY_RESERVE(&grants->list, &grants->capacity, grants->n + 1) == 0) {
        size = MIN(pool / (grants->n + 2), SPACE_GRANT_MAX);
        size = MIN(size, (pool - MIN(pool, granted)) / 2);
        grants->list[grants->n++] =
            (struct grant){ session, size, now_ms + SPACE_GRANT_MS };
    }
    return size;
}
