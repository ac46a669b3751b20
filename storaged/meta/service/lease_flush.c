/* Mounts of all releases flush a shard before they release a recalled lease,
 * even one that they do not hold. Each holder is therefore sent the recall of a
 * *probe*: an unused inode number with the slot and realm of one of its leases.
 */
#include "storaged/meta/service/lease_flush.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/map/id_list.h"
#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/random.h"
#include "storaged/meta/query/meta_read_slots.h"
#include "storaged/meta/service/lease_service_impl.h"
#include "storaged/meta/session/session_dormancy.h"

/* The interval of checks, besides those after each release. */
constexpr int CHECK_MS = 20;

struct flush {
    struct txn_timer timer;
    struct lease_service *service; /* borrowed */
    int64_t deadline_ms;
    lease_flush_done *done;
    void *context;      /* borrowed, for done */
    uint64_t *sessions; /* owned: those that have not replied */
    uint64_t *probes;   /* owned: of each of them; 0: it is dormant */
    size_t n;
    uint32_t next_probe; /* random at first: an earlier release may be late */
    int rc;
};

static void add_holder(void *context, const struct meta_lease_conflict *lease)
{
    struct flush *flush = context;
    const struct meta_lease_conflict probe = {
        .ino = (lease->ino | ino_sequence(UINT64_MAX)) - flush->next_probe++,
        .holder = lease->holder,
        .can_wait = true,
    };

    if (ARRAY_GROW(&flush->sessions, flush->n) != 0 ||
        ARRAY_GROW(&flush->probes, flush->n) != 0) {
        flush->rc = -ENOMEM;
        return;
    }
    flush->sessions[flush->n] = probe.holder;
    if (sessions_is_dormant(flush->service->sessions, probe.holder)) {
        flush->probes[flush->n++] = 0;
    } else {
        flush->probes[flush->n++] = probe.ino;
        lease_service_block(flush->service, &probe);
    }
}

/* A mount that runs commits its writes to leased ranges soon, and a flush does
 * not cover them. A dormant one may keep them for days. */
static void add_range_holder(void *context,
                             const struct meta_lease_conflict *lease)
{
    struct flush *flush = context;

    if (sessions_is_dormant(flush->service->sessions, lease->holder) &&
        !id_list_has64(flush->sessions, flush->n, lease->holder)) {
        add_holder(flush, lease);
    }
}

static void check(struct txn_timer *timer)
{
    struct flush *flush = CONTAINER_OF(timer, struct flush, timer);
    struct lease_service *service = flush->service;
    bool is_waiting = false;
    size_t n = 0;

    for (size_t i = 0; i < flush->n && flush->rc == 0; i++) {
        uint64_t probe = flush->probes[i];
        int rc = probe != 0
                     ? lease_queue_check_released(service->source.queue, probe)
                     : -EINPROGRESS;

        if (rc != -EINPROGRESS) {
            flush->rc = rc;
            continue;
        }
        if (probe != 0) {
            lease_service_notify(service, flush->sessions[i]);
            is_waiting = true;
        }
        flush->sessions[n] = flush->sessions[i];
        flush->probes[n++] = probe;
    }
    flush->n = n;
    if (flush->rc == 0 && is_waiting && clock_mono_ms() < flush->deadline_ms) {
        txn_shard_schedule(service->timer, timer, CHECK_MS);
        return;
    }
    flush->done(flush->context, flush->rc, flush->sessions, n);
    free(flush->sessions);
    free(flush->probes);
    free(flush);
}

void lease_flush_start(struct lease_service *service,
                       int64_t timeout_ms,
                       lease_flush_done *done,
                       void *context)
{
    struct flush *flush = malloc(sizeof *flush);
    int rc;

    if (flush == nullptr) {
        done(context, -ENOMEM, nullptr, 0);
        return;
    }
    *flush = (struct flush){ .timer = { .run = check, .is_woken = true },
                             .service = service,
                             .deadline_ms = clock_mono_ms() + timeout_ms,
                             .done = done,
                             .context = context };
    random_fill(&flush->next_probe, sizeof flush->next_probe);
    rc =
        SHARD_QUERY(service->shard, meta_read_lease_holders, add_holder, flush);
    if (rc == 0) {
        rc = SHARD_QUERY(service->shard, meta_read_range_holders,
                         add_range_holder, flush);
    }
    flush->rc = rc != 0 ? rc : flush->rc;
    check(&flush->timer);
}
