#include "storaged/meta/usage/quota_service.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "cluster/usage/usage_client.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/sorted.h"
#include "common/text/path.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"
#include "storaged/access/visibility.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/usage/quota_ledger.h"
#include "storaged/meta/usage/quota_sweep.h"
#include "storaged/meta/usage/usage_read.h"

constexpr int PAUSE_MS = 50;     /* between measurements */
constexpr int REFRESH_MS = 1000; /* from a change until the totals are read */

/* The largest directories are listed at most this often, and for at most a
 * twentieth of the time. */
constexpr int LARGEST_MS = 5000;
constexpr int LARGEST_PART = 20;
constexpr unsigned LARGEST_MAX = 10;

/* A mount sends a heartbeat at least this often. */
constexpr int HEARTBEAT_MS = 5500;

/* Under load the shards never run out of shares to deliver. A measurement then
 * covers the paths that change shards at most this often. */
constexpr unsigned WAVES_MAX = 6;

/* A ticket is the number of a measurement. Each term has its own range. */
constexpr int TICKET_TERM_SHIFT = 36;

struct quota_service {
    struct shard_job job;
    atomic_bool has_changed;    /* since the largest directories were listed */
    struct usage_client client; /* the worker's, like the next field */
    int64_t largest_due_ms;
    uint64_t swept; /* a key; used only by quota_service_set() */

    /* Guarded by the job's lock. */
    uint64_t term;    /* in which the ledger was loaded */
    bool is_outdated; /* the table may have changed since */
    struct quota_ledger ledger;
    uint64_t begun; /* tickets of the latest measurements */
    uint64_t ended;
    int64_t promised_ms; /* until then, a client may act on an earlier reply */
    struct usage_total *largest; /* owned */
    size_t n_largest;
};

static void promise_locked(struct quota_service *service, int64_t ms)
{
    service->promised_ms = MAX(service->promised_ms, clock_mono_ms() + ms);
}

/* A new leader waits until the allowances of the previous one have expired.
 * Clients report what they have not committed within that time. */
static void begin_term_locked(struct quota_service *service,
                              uint64_t term,
                              bool has_quotas)
{
    quota_ledger_close(&service->ledger);
    service->term = term;
    service->begun = service->ended = term << TICKET_TERM_SHIFT;
    service->ledger.closed_until_ms =
        has_quotas ? clock_mono_ms() + QUOTA_TERM_MS : 0;
    promise_locked(service, HEARTBEAT_MS);
}

/* Bring the ledger's limits up to date. Errors: those of usage_read_shard() */
static int load_locked(struct quota_service *service)
{
    Gabion__ListQuotasReply empty;
    uint64_t term = service->job.host->term;
    Gabion__ListQuotasReply *list;
    int rc;

    gabion__list_quotas_reply__init(&empty);
    if (term == 0 || (term == service->term && !service->is_outdated)) {
        return term == 0 ? -EREMCHG : 0;
    }
    list = wire_clone(&empty.base);
    if (list == nullptr) {
        return -ENOMEM;
    }
    rc = usage_read_shard(service->job.shard, usage_read_quotas,
                          &(struct usage_exchange){ nullptr, list });
    if (rc != 0) {
        gabion__list_quotas_reply__free_unpacked(list, nullptr);
        return rc;
    }
    if (term != service->term) {
        begin_term_locked(service, term, list->n_quota > 0);
    }
    rc = quota_ledger_load(&service->ledger, list);
    service->is_outdated = rc != 0;
    return rc;
}

/* Take the lock, with the ledger loaded. After an error it is not held. */
static int enter(struct quota_service *service)
{
    int rc;

    (void)pthread_mutex_lock(&service->job.lock);
    rc = load_locked(service);
    if (rc != 0) {
        (void)pthread_mutex_unlock(&service->job.lock);
    }
    return rc;
}

static void leave(struct quota_service *service)
{
    if (service->ledger.wants_measurement) {
        worker_wake(&service->job.worker);
    }
    (void)pthread_mutex_unlock(&service->job.lock);
}

/* ------------------------------------------------------------------ totals */

/* Have all shards deliver their shares, until none has received further ones.
 * A shard without a leader is left out, or it would stop all writers. */
static void flush_shards(struct usage_client *client)
{
    uint64_t n_deliveries[SHARDS_MAX] = { 0 };
    bool is_quiet = false;

    for (unsigned wave = 0; wave < WAVES_MAX && !is_quiet; wave++) {
        is_quiet = wave > 0;
        for (uint32_t shard = 0; shard < client->map->n_shards; shard++) {
            Gabion__ChangeUsageReply reply;

            if (usage_client_change(client, shard, nullptr, &reply) == 0 &&
                reply.n_deliveries != n_deliveries[shard]) {
                n_deliveries[shard] = reply.n_deliveries;
                is_quiet = false;
            }
        }
    }
}

/* The totals that one step reads. Their `ino` is the quota's key. */
struct reading {
    struct usage_total *totals; /* owned */
    size_t n;
    size_t n_directories; /* they come first */
    uint64_t term;
    bool measures;
};

DEFINE_ORDER(by_ino, struct usage_total, total, total->ino);

static void add_to(struct reading *reading,
                   uint64_t key,
                   const Gabion__OwnerUsage *owner)
{
    struct usage_total *total =
        SEARCH(reading->totals, reading->n, by_ino, .ino = key);

    if (total != nullptr) {
        total->used = quota_add(
            total->used, (struct quota_amount){ owner->bytes, owner->files });
    }
}

static int read_owners(struct usage_client *client, struct reading *reading)
{
    Gabion__UsageReply *reply = nullptr;
    uint64_t root = FILESYSTEM_ROOT;
    int rc = usage_client_read(
        client, 0,
        &USAGE_REQUEST(.directory = &root, .n_directory = 1, .by_owner = true),
        &reply);

    for (size_t i = 0; rc == 0 && i < reply->directory[0]->n_owner; i++) {
        const Gabion__OwnerUsage *owner = reply->directory[0]->owner[i];

        add_to(reading, quota_key(GABION__QUOTA_KIND__QUOTA_USER, owner->uid),
               owner);
        add_to(reading, quota_key(GABION__QUOTA_KIND__QUOTA_GROUP, owner->gid),
               owner);
    }
    for (size_t i = reading->n_directories; i < reading->n; i++) {
        reading->totals[i].is_known = rc == 0;
    }
    gabion__usage_reply__free_unpacked(reply, nullptr);
    return rc;
}

static int begin_reading(struct quota_service *service, struct reading *reading)
{
    struct quota_ledger *ledger = &service->ledger;
    int rc = enter(service);

    if (rc != 0) {
        return rc;
    }
    reading->totals = calloc(ledger->n + 1, sizeof *reading->totals);
    reading->term = service->term;
    reading->measures = ledger->wants_measurement && reading->totals != nullptr;
    for (; reading->totals != nullptr && reading->n < ledger->n; reading->n++) {
        reading->totals[reading->n].ino = ledger->keys[reading->n];
        reading->n_directories +=
            quota_key_is_directory(ledger->keys[reading->n]);
    }
    if (reading->measures) {
        quota_ledger_begin_measurement(ledger);
        service->begun++;
    }
    leave(service);
    return reading->totals != nullptr ? 0 : -ENOMEM;
}

static void end_reading(struct quota_service *service,
                        const struct reading *reading)
{
    (void)pthread_mutex_lock(&service->job.lock);
    for (size_t i = 0; reading->term == service->term && i < reading->n; i++) {
        const struct usage_total *total = &reading->totals[i];

        if (total->is_known) {
            quota_ledger_set_used(&service->ledger, total->ino, total->used,
                                  reading->measures);
        }
    }
    service->ended = service->begun;
    leave(service);
}

static int read_quotas(struct quota_service *service)
{
    struct reading reading = { .n = 0 };
    int owners_rc = 0;
    int rc = begin_reading(service, &reading);

    if (rc != 0) {
        return rc;
    }
    if (reading.measures) {
        flush_shards(&service->client);
    }
    rc = usage_client_totals(&service->client, reading.totals,
                             reading.n_directories);
    if (reading.n > reading.n_directories) {
        owners_rc = read_owners(&service->client, &reading);
    }
    end_reading(service, &reading);
    free(reading.totals);
    return rc != 0 ? rc : owners_rc;
}

static void read_largest(struct quota_service *service)
{
    int64_t begin_ms = clock_mono_ms();
    struct usage_total *largest = nullptr;
    size_t n = 0;

    if (begin_ms < service->largest_due_ms ||
        !atomic_exchange(&service->has_changed, false)) {
        return;
    }
    if (usage_client_children(&service->client, FILESYSTEM_ROOT, LARGEST_MAX,
                              &largest, &n) == 0) {
        (void)pthread_mutex_lock(&service->job.lock);
        free(service->largest);
        service->largest = largest;
        service->n_largest = n;
        (void)pthread_mutex_unlock(&service->job.lock);
    } else {
        atomic_store(&service->has_changed, true);
    }
    service->largest_due_ms =
        begin_ms + MAX(LARGEST_MS, LARGEST_PART * (clock_mono_ms() - begin_ms));
}

static int64_t step(void *context)
{
    struct quota_service *service = context;
    struct cluster_map *map;
    int rc;

    service->client.map = map = shard_job_map(&service->job);
    rc = read_quotas(service);
    read_largest(service);
    cluster_map_unref(map);
    if (rc != 0) {
        log_debug("cannot read the usage of all quotas error=\"%s\"",
                  err_text(rc));
        return REFRESH_MS;
    }
    return atomic_load(&service->has_changed)
               ? MAX(service->largest_due_ms - clock_mono_ms(), 0)
               : WORKER_NO_TIMER;
}

void quota_service_wake(struct quota_service *service)
{
    atomic_store(&service->has_changed, true);
    worker_wake_in(&service->job.worker, REFRESH_MS);
}

/* ---------------------------------------------------------------- requests */

bool quota_service_announce(struct quota_service *service)
{
    int rc = enter(service);
    bool has_quotas;

    if (rc != 0) {
        return true;
    }
    has_quotas = service->ledger.n > 0;
    if (!has_quotas) {
        promise_locked(service, HEARTBEAT_MS);
    }
    leave(service);
    return has_quotas;
}

/* Whether the measurement has ended. A ticket that is not of this term is
 * replaced with that of the next measurement. */
static bool redeem_locked(struct quota_service *service, uint64_t *ticket)
{
    if (*ticket >> TICKET_TERM_SHIFT != service->begun >> TICKET_TERM_SHIFT) {
        *ticket = service->begun + 1;
        service->ledger.wants_measurement = true;
    }
    return *ticket <= service->ended;
}

/* The messages of one allowance. */
struct allowance {
    Gabion__Allowance message;
    Gabion__Quota quota;
};

static int allow_locked(struct quota_service *service,
                        const Gabion__AllowanceRequest *request,
                        struct allowance *allowances,
                        Gabion__AllowanceReply *reply)
{
    struct quota_ledger *ledger = &service->ledger;

    for (size_t i = 0; i < request->n_claim; i++) {
        size_t index = quota_ledger_find(ledger, request->claim[i]->key);

        gabion__allowance__init(&allowances[i].message);
        reply->allowance[reply->n_allowance++] = &allowances[i].message;
        if (index < ledger->n) {
            allowances[i].quota = *ledger->list->quota[index];
            allowances[i].quota.path.len = 0;
            allowances[i].message.quota = &allowances[i].quota;
        }
    }
    reply->version = ledger->version;
    reply->key = ledger->keys;
    reply->n_key = request->version != ledger->version ? ledger->n : 0;
    reply->ticket = request->ticket;
    reply->is_measured =
        request->measures && redeem_locked(service, &reply->ticket);
    promise_locked(service, QUOTA_TERM_MS);
    return quota_ledger_claim(ledger, request, clock_mono_ms(), reply);
}

int quota_service_allow(struct quota_service *service, struct rpc_request *rpc)
{
    const Gabion__AllowanceRequest *request =
        (const Gabion__AllowanceRequest *)rpc_request_message(rpc);
    Gabion__AllowanceReply reply;
    struct allowance *allowances;
    int rc;

    gabion__allowance_reply__init(&reply);
    if (request->n_claim > 2 * (size_t)QUOTAS_MAX) {
        return -EINVAL;
    }
    allowances = calloc(request->n_claim + 1, sizeof *allowances);
    reply.allowance = calloc(request->n_claim + 1, sizeof(Gabion__Allowance *));
    rc = allowances != nullptr && reply.allowance != nullptr ? enter(service)
                                                             : -ENOMEM;
    if (rc == 0) {
        rc = allow_locked(service, request, allowances, &reply);
        if (rc == 0) {
            rpc_reply(rpc, &reply.base, nullptr, 0, 0);
        }
        leave(service);
    }
    if (reply.n_allowance > 0) {
        worker_wake_in(&service->job.worker, REFRESH_MS);
    }
    free(reply.allowance);
    free(allowances);
    return rc;
}

/* NULL when out of memory. */
static Gabion__ListQuotasReply *figures_locked(struct quota_service *service)
{
    Gabion__ListQuotasReply figures = *service->ledger.list;
    Gabion__DirectoryUsage largest[LARGEST_MAX];
    Gabion__DirectoryUsage *pointers[LARGEST_MAX];

    quota_ledger_expire(&service->ledger, clock_mono_ms());
    for (size_t i = 0; i < service->n_largest; i++) {
        gabion__directory_usage__init(&largest[i]);
        largest[i].ino = service->largest[i].ino;
        largest[i].name = wire_text(service->largest[i].name);
        largest[i].bytes = service->largest[i].used.bytes;
        largest[i].files = service->largest[i].used.files;
        pointers[i] = &largest[i];
    }
    figures.largest = pointers;
    figures.n_largest = service->n_largest;
    return wire_clone(&figures.base);
}

Gabion__ListQuotasReply *quota_service_figures(struct quota_service *service)
{
    Gabion__ListQuotasReply *figures = nullptr;

    if (enter(service) == 0) {
        figures = figures_locked(service);
        leave(service);
    }
    return figures;
}

/* The stored path may be from before a move into the client's directory. A
 * quota that has such a path and no files may be that of a removed directory of
 * an earlier realm with the same number. */
static bool confine_quota(const struct visibility *visibility,
                          Gabion__Quota *quota)
{
    char path[PATH_MAX];

    if (quota->kind != GABION__QUOTA_KIND__QUOTA_DIRECTORY ||
        !visibility_has(visibility, quota->id)) {
        return false;
    }
    (void)snprintf(path, sizeof path, "%.*s", (int)quota->path.len,
                   quota->path.len > 0 ? (const char *)quota->path.data : "");
    if (path_is_within(path, visibility->path)) {
        return true;
    }
    quota->path.len = 0;
    return quota->id == visibility->root || quota->files > 0;
}

/* Remove what the caller may not see. The figures of users and groups, and the
 * largest directories, cover the whole filesystem. */
static void confine_figures(const struct quota_service *service,
                            const struct rpc_request *rpc,
                            Gabion__ListQuotasReply *reply)
{
    struct cluster_map *map = shard_job_map(&service->job);
    const struct visibility visibility = visibility_of(rpc, map);
    size_t n = 0;

    for (size_t i = 0; i < reply->n_quota; i++) {
        if (!visibility.is_confined ||
            confine_quota(&visibility, reply->quota[i])) {
            reply->quota[n++] = reply->quota[i];
        } else {
            gabion__quota__free_unpacked(reply->quota[i], nullptr);
        }
    }
    reply->n_quota = n;
    while (visibility.is_confined && reply->n_largest > 0) {
        gabion__directory_usage__free_unpacked(
            reply->largest[--reply->n_largest], nullptr);
    }
    cluster_map_unref(map);
}

int quota_service_list(struct quota_service *service, struct rpc_request *rpc)
{
    const Gabion__ListQuotasRequest *request =
        (const Gabion__ListQuotasRequest *)rpc_request_message(rpc);
    uint64_t ticket = request->ticket;
    Gabion__ListQuotasReply *reply;
    bool is_measured;
    int rc = enter(service);

    if (rc != 0) {
        return rc;
    }
    is_measured = request->measures && redeem_locked(service, &ticket);
    reply = figures_locked(service);
    leave(service);
    if (reply == nullptr) {
        return -ENOMEM;
    }
    confine_figures(service, rpc, reply);
    reply->ticket = ticket;
    reply->is_measured = is_measured;
    rpc_reply(rpc, &reply->base, nullptr, 0, 0);
    gabion__list_quotas_reply__free_unpacked(reply, nullptr);
    return 0;
}

static void sweep_if_new(struct quota_service *service,
                         const Gabion__Quota *quota)
{
    const struct quota_ledger *ledger = &service->ledger;
    uint64_t *keys = nullptr;
    size_t n;

    if (enter(service) != 0) {
        return;
    }
    n = ledger->n;
    if (n >= QUOTA_SWEEP_MIN &&
        quota_ledger_find(ledger, quota_key(quota->kind, quota->id)) == n) {
        keys = calloc(n, sizeof *keys);
    }
    if (keys != nullptr) {
        memcpy(keys, ledger->keys, n * sizeof *keys);
    }
    leave(service);
    if (keys != nullptr) {
        quota_sweep(&service->job, keys, n, &service->swept);
        free(keys);
        (void)pthread_mutex_lock(&service->job.lock);
        service->is_outdated = true;
        leave(service);
    }
}

/* Errors: -EUSERS; those of enter() */
static int check_room(struct quota_service *service, const Gabion__Quota *quota)
{
    int rc = enter(service);

    if (rc != 0) {
        return rc;
    }
    if (quota_ledger_find(&service->ledger,
                          quota_key(quota->kind, quota->id)) >= QUOTAS_MAX) {
        rc = -EUSERS;
    }
    leave(service);
    return rc;
}

int quota_service_set(struct quota_service *service,
                      Gabion__ChangeUsage *op,
                      uint32_t *ret_wait_ms)
{
    int rc;

    sweep_if_new(service, op->quota);
    rc = check_room(service, op->quota);
    if (rc == 0) {
        rc =
            shard_run_op(service->job.shard, GABION__OP__BODY_CHANGE_USAGE, op);
    }
    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&service->job.lock);
    service->is_outdated = true;
    rc = load_locked(service);
    *ret_wait_ms = (uint32_t)MAX(service->promised_ms - clock_mono_ms(), 0);
    leave(service);
    return rc;
}

/* --------------------------------------------------------------- lifecycle */

static int init_job(void *state)
{
    struct quota_service *service = state;

    service->client =
        (struct usage_client){ .rpc = service->job.host->rpc,
                               .timeout_ms = USAGE_CALL_MS,
                               .should_abort = shard_job_should_abort,
                               .context = service };
    return 0;
}

static void close_job(void *state)
{
    struct quota_service *service = state;

    quota_ledger_close(&service->ledger);
    free(service->largest);
}

const struct shard_job_type quota_service_job = {
    .name = "quotas",
    .size = sizeof(struct quota_service),
    .pause_ms = PAUSE_MS,
    .lead = step,
    .init = init_job,
    .close = close_job,
};
