/* Spare leases, on directories that will probably be emptied next.
 *
 * A lease costs one commit, which takes as long as removing dozens of files
 * under it. So during a recursive removal, each lease request also covers the
 * directories below and after the current one, as far as they have been listed.
 * A spare lease has no local state until it is needed. Unused ones are released
 * soon. */
#include "common/clock.h"

#include "client/lease/leases_internal.h"

/* How long after an rmdir spare leases are requested, and how long they are
 * kept. */
#define SPARE_MS 2000

/* Maximum number of directories examined for one request. */
#define WALK_MAX 256u

/* With `ino` 0, find a free slot. Returns NULL if there is none. */
static struct lease_spare *find_locked(struct leases *leases, uint64_t ino)
{
    for (size_t i = 0; i < LEASE_SPARES; i++) {
        if (leases->spares[i].grant.attr.ino == ino) {
            return &leases->spares[i];
        }
    }
    return NULL;
}

/* ---------------------------------------------------------------- choosing */

void leases_note_rmdir(struct leases *leases)
{
    if (leases != NULL) {
        (void)pthread_mutex_lock(&leases->lock);
        leases->spares_until_ms = clock_mono_ms() + SPARE_MS;
        (void)pthread_mutex_unlock(&leases->lock);
    }
}

static size_t count_wanted(struct leases *leases)
{
    size_t n = 0;

    (void)pthread_mutex_lock(&leases->lock);
    for (size_t i = 0; i < LEASE_SPARES; i++) {
        n += leases->spares[i].grant.attr.ino == 0;
    }
    n = clock_mono_ms() < leases->spares_until_ms ? n : 0;
    (void)pthread_mutex_unlock(&leases->lock);
    return n;
}

static bool is_lacking(struct leases *leases, uint64_t ino)
{
    bool is_spare;

    (void)pthread_mutex_lock(&leases->lock);
    is_spare = find_locked(leases, ino) != NULL;
    (void)pthread_mutex_unlock(&leases->lock);
    return !is_spare && !session_has_deferred(leases->config.session, ino) &&
           lease_should_acquire_early(leases, ino);
}

size_t lease_spares_choose(struct leases *leases,
                           uint64_t directory,
                           uint64_t ret_inos[LEASE_SPARES])
{
    uint64_t near[WALK_MAX];
    size_t max = count_wanted(leases);
    size_t n_near = max > 0
                        ? name_cache_near(leases->config.names, directory,
                                          NAME_NEAR_DIRECTORIES, WALK_MAX, near)
                        : 0;
    size_t n = 0;

    for (size_t i = 0; i < n_near && n < max; i++) {
        if (near[i] != directory && is_lacking(leases, near[i])) {
            ret_inos[n++] = near[i];
        }
    }
    return n;
}

/* ----------------------------------------------------------------- keeping */

void lease_spares_put(struct leases *leases, const struct lease_grant *grant)
{
    struct lease_spare *spare;

    (void)pthread_mutex_lock(&leases->lock);
    spare =
        find_locked(leases, grant->attr.ino); /* old listings may repeat it */
    spare = spare != NULL ? spare : find_locked(leases, 0);
    if (spare != NULL) { /* otherwise the shard recalls it later */
        *spare = (struct lease_spare){ *grant, clock_mono_ms() + SPARE_MS };
    }
    (void)pthread_mutex_unlock(&leases->lock);
    lease_trim_schedule(leases);
}

bool lease_spares_take(struct leases *leases,
                       uint64_t ino,
                       struct lease_grant *ret_grant)
{
    struct lease_spare *spare;

    (void)pthread_mutex_lock(&leases->lock);
    spare = find_locked(leases, ino);
    if (spare != NULL) {
        *ret_grant = spare->grant;
        spare->grant.attr.ino = 0;
    }
    (void)pthread_mutex_unlock(&leases->lock);
    return spare != NULL;
}

bool lease_spares_exist(struct leases *leases)
{
    bool exist = false;

    (void)pthread_mutex_lock(&leases->lock);
    for (size_t i = 0; i < LEASE_SPARES && !exist; i++) {
        exist = leases->spares[i].grant.attr.ino != 0;
    }
    (void)pthread_mutex_unlock(&leases->lock);
    return exist;
}

size_t lease_spares_list(struct leases *leases,
                         uint32_t shard,
                         int64_t now_ms,
                         uint64_t ret_inos[LEASE_SPARES])
{
    size_t n = 0;

    (void)pthread_mutex_lock(&leases->lock);
    for (size_t i = 0; i < LEASE_SPARES; i++) {
        uint64_t ino = leases->spares[i].grant.attr.ino;

        if (ino != 0 && leases->spares[i].until_ms <= now_ms &&
            meta_client_shard(leases->config.meta, ino) == shard) {
            ret_inos[n++] = ino;
        }
    }
    (void)pthread_mutex_unlock(&leases->lock);
    return n;
}
