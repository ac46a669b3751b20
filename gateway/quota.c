#include "gateway/quota.h"

#include <assert.h>

#include "common/clock.h"

#include "gateway/auth/users.h"
#include "gateway/http/connection.h"

constexpr uint64_t ANONYMOUS = 0;

/* How often a waiting request checks for stalled ones. */
constexpr int CHECK_PERIOD_MS = 100;

/* In the arena of its request. */
struct claim {
    struct quota *quota;           /* borrowed */
    struct connection *connection; /* borrowed; may be NULL */
    uint64_t user;                 /* an id, or ANONYMOUS */
    uint64_t size;
    bool is_granted; /* guarded by the quota's lock */
    pthread_cond_t granted;
    TAILQ_ENTRY(claim) link; /* guarded by the quota's lock */
};

void quota_init(struct quota *quota, uint64_t size, int64_t wait_ms)
{
    *quota = (struct quota){ .size = size, .wait_ms = wait_ms };
    pthread_mutex_init(&quota->lock, nullptr);
    TAILQ_INIT(&quota->granted);
    TAILQ_INIT(&quota->waiting);
}

void quota_close(struct quota *quota)
{
    assert(quota->used == 0 && TAILQ_EMPTY(&quota->waiting));
    pthread_mutex_destroy(&quota->lock);
}

static bool fits_share_locked(const struct claim *claim)
{
    const struct quota *quota = claim->quota;
    uint64_t share =
        claim->user == ANONYMOUS ? quota->size / 4 : quota->size / 8 * 7;
    const struct claim *other;
    uint64_t used = 0;

    TAILQ_FOREACH (other, &quota->granted, link) {
        used += other->user == claim->user ? other->size : 0;
    }
    return used == 0 || used + claim->size <= share;
}

static void try_grant_locked(struct claim *claim)
{
    struct quota *quota = claim->quota;

    assert(!claim->is_granted);
    if (quota->used + claim->size <= quota->size && fits_share_locked(claim)) {
        TAILQ_REMOVE(&quota->waiting, claim, link);
        TAILQ_INSERT_TAIL(&quota->granted, claim, link);
        quota->used += claim->size;
        claim->is_granted = true;
        pthread_cond_signal(&claim->granted);
    }
}

static void release(void *context)
{
    struct claim *claim = context;
    struct quota *quota = claim->quota;
    struct claim *next;

    pthread_mutex_lock(&quota->lock);
    TAILQ_REMOVE(&quota->granted, claim, link);
    quota->used -= claim->size;
    for (claim = TAILQ_FIRST(&quota->waiting); claim != nullptr; claim = next) {
        next = TAILQ_NEXT(claim, link);
        try_grant_locked(claim);
    }
    pthread_mutex_unlock(&quota->lock);
}

/* Cut stalled requests that hold as much as `claim` needs. */
static void make_room_locked(const struct claim *claim)
{
    bool may_cut_others = claim->user != ANONYMOUS && fits_share_locked(claim);
    const struct claim *other;
    uint64_t freed = 0;

    TAILQ_FOREACH (other, &claim->quota->granted, link) {
        if (freed < claim->size &&
            (may_cut_others || other->user == claim->user) &&
            other->connection != nullptr &&
            connection_cut_if_stalled(other->connection)) {
            freed += other->size;
        }
    }
}

static void wait_locked(struct claim *claim)
{
    struct quota *quota = claim->quota;
    int64_t until_ms = clock_mono_ms() + quota->wait_ms;

    while (!claim->is_granted) {
        if (clock_mono_ms() >= until_ms ||
            (claim->connection != nullptr &&
             connection_should_yield(claim->connection))) {
            TAILQ_REMOVE(&quota->waiting, claim, link);
            return;
        }
        make_room_locked(claim);
        (void)clock_cond_wait(&claim->granted, &quota->lock,
                              clock_mono_ms() + CHECK_PERIOD_MS);
    }
}

bool quota_claim(struct quota *quota, struct s3_request *request, uint64_t size)
{
    struct claim *claim = ARENA_NEW(request->arena, struct claim, 1);

    assert(size > 0 && size <= quota->size);
    claim->quota = quota;
    claim->connection = request->http->connection;
    claim->user = request->user != nullptr ? request->user->id : ANONYMOUS;
    claim->size = size;
    clock_cond_init(&claim->granted);

    pthread_mutex_lock(&quota->lock);
    TAILQ_INSERT_TAIL(&quota->waiting, claim, link);
    try_grant_locked(claim);
    wait_locked(claim);
    pthread_mutex_unlock(&quota->lock);

    pthread_cond_destroy(&claim->granted);
    if (claim->is_granted) {
        arena_defer(request->arena, release, claim);
    }
    return claim->is_granted;
}
