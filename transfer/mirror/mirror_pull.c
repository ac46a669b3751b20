/* The stream passes through a socket pair, so the receiver checks it like any
 * other. It has a random key, because a receiver takes a stream without one as
 * consent to store encrypted files as plaintext. */
#include "transfer/mirror/mirror_pull.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "common/tls/certificate.h"
#include "common/tls/identity.h"

#include "client/api/fs_whole.h"
#include "client/bulk/bulk.h"
#include "transfer/carry/carry_access.h"
#include "transfer/carry/carry_identities.h"
#include "transfer/carry/carry_users.h"
#include "transfer/receive/receive_lost.h"
#include "transfer/send/send.h"
#include "transfer/stream/stream_file.h"

constexpr int WATCH_MS = 200;
constexpr int BURST_MS = 1000; /* of unused bandwidth may be made up for */

struct transfer {
    const struct mirror_pull *pull; /* borrowed */
    struct stream_file output;      /* owns its descriptor, like `input` */
    struct stream_file input;
    struct stream_key key;
    struct stream_token token;
    struct receive_config receiving;
    struct receive_totals *totals; /* borrowed */
    double paced_ms; /* when the bandwidth has covered `meter.done` */

    pthread_mutex_t lock; /* guards the rest */
    struct meter meter;   /* a copy of the sender's */
    int rc;               /* the first error, which causes the others */
    struct errmsg *msg;   /* borrowed */
};

static void note_result(struct transfer *transfer, int rc, const char *text)
{
    LOCK_GUARD(&transfer->lock);
    if (rc != 0 && transfer->rc == 0) {
        transfer->rc = rc;
        errmsg_set(transfer->msg, "%s", text[0] != '\0' ? text : err_text(rc));
    }
}

/* Returns whether the receiver's end has been shut down within the time. */
static bool await_end(const struct transfer *transfer, int timeout_ms)
{
    struct pollfd hangup = { .fd = transfer->output.fd };

    return poll(&hangup, 1, timeout_ms) > 0;
}

/* send_config.pace. The link carries the blocks, not the compressed stream. */
static void pace(void *context, const struct meter *meter)
{
    struct transfer *transfer = context;
    uint64_t rate = transfer->pull->schedule->mirror->bytes_per_s;
    uint64_t size = meter->done.size - transfer->meter.done.size;

    (void)pthread_mutex_lock(&transfer->lock);
    transfer->meter = *meter;
    (void)pthread_mutex_unlock(&transfer->lock);
    if (rate == 0) {
        return;
    }
    transfer->paced_ms =
        MAX(transfer->paced_ms, (double)(clock_mono_ms() - BURST_MS)) +
        1000.0 * (double)size / (double)rate;
    for (;;) {
        int64_t left_ms = (int64_t)transfer->paced_ms - clock_mono_ms();

        if (left_ms <= 0 || await_end(transfer, (int)MIN(left_ms, WATCH_MS))) {
            return;
        }
    }
}

static int write_frame(void *context,
                       const void *data,
                       size_t size,
                       const struct stream_mark *mark,
                       struct errmsg *msg)
{
    struct transfer *transfer = context;
    const struct stream_sink sink = stream_file_sink(&transfer->output);

    return sink.write(sink.context, data, size, mark, msg);
}

/* Whether the base has arrived without the locks that can be copied now. */
static bool lacks_locks(const struct transfer *transfer)
{
    const struct mirror_pull *pull = transfer->pull;
    const Gabion__ListSnapshotsReply *list = pull->target->list;

    for (size_t i = 0; pull->plan.base != nullptr && i < list->n_snapshot;
         i++) {
        if (send_origin(list->snapshot[i], pull->target->root) ==
            send_origin(pull->plan.base, pull->source->root)) {
            return !list->snapshot[i]->has_locks &&
                   pull->plan.next->has_locks &&
                   transfer->receiving.lock_cap != RECEIVE_NO_LOCKS;
        }
    }
    return false;
}

/* A transfer that began without locks has other nodes. */
static bool can_resume(const struct transfer *transfer)
{
    const struct mirror_plan *plan = &transfer->pull->plan;
    uint64_t root = transfer->pull->source->root;

    return !lacks_locks(transfer) &&
           transfer->token.origin == send_origin(plan->next, root) &&
           transfer->token.base_origin ==
               (plan->base != nullptr ? send_origin(plan->base, root) : 0);
}

/* send_stream(), with the files that the copy of the base lacks. */
static int send_with_lost(const struct mirror_pull *pull,
                          struct send_config config,
                          struct errmsg *msg)
{
    struct receive_lost lost = { 0 };
    struct send_totals unused;
    uint64_t *resent = nullptr;
    int rc = 0;

    if (config.base != nullptr) {
        const struct diff_root copy = { pull->plan.copy->number,
                                        pull->target->root, S_IFDIR };
        const struct diff_root base = { config.base->number, config.root,
                                        S_IFDIR };

        rc = receive_lost_find(bulk_meta(pull->target->client), copy, &lost);
        if (rc == 0) {
            rc = receive_lost_resolve(&lost, bulk_meta(config.client), base,
                                      &resent, &config.n_resent);
        }
        receive_lost_clear(&lost);
    }
    config.resent = resent;
    if (rc == 0) {
        rc = send_stream(&config, &unused, msg);
    }
    free(resent);
    return rc;
}

/* A name that the source has used before gets a suffix. */
static void *run_sender(void *context)
{
    struct transfer *transfer = context;
    const struct mirror_pull *pull = transfer->pull;
    Gabion__Snapshot snapshot = *pull->plan.next;
    const struct send_config config = {
        .client = pull->source->client,
        .root = pull->source->root,
        .path = pull->schedule->mirror->path,
        .sink = { write_frame, transfer },
        .snapshot = &snapshot,
        .base = pull->plan.base,
        .key = &transfer->key,
        .sends_all_locks = lacks_locks(transfer),
        .resume = can_resume(transfer) ? &transfer->token : nullptr,
        .pace = pace,
        .bytes_per_s = pull->schedule->mirror->bytes_per_s,
    };
    struct errmsg msg = { "" };
    char name[NAME_MAX + 1];

    if (snapshot_list_find(pull->target->list, pull->target->root,
                           snapshot.name) != nullptr) {
        (void)snprintf(name, sizeof name, "%.240s-%08" PRIx32, snapshot.name,
                       (uint32_t)snapshot.id);
        snapshot.name = name;
    }
    note_result(transfer, send_with_lost(pull, config, &msg), msg.text);
    (void)shutdown(transfer->output.fd, SHUT_WR);
    return nullptr;
}

static uint64_t recovery_number(const Gabion__ListSnapshotsReply *list,
                                uint64_t root)
{
    const Gabion__Snapshot *point = mirror_plan_recovery_point(list, root);

    return point != nullptr && point->origin != 0 ? point->number : 0;
}

/* An outdated plan could receive an older snapshot after a newer one. */
static int check_plan(const struct mirror_pull *pull, struct errmsg *msg)
{
    const struct site *target = pull->target;
    Gabion__ListSnapshotsReply *list = nullptr;
    int rc = snapshot_client_list(&target->cluster, false, &list, msg);

    if (rc == 0 && recovery_number(list, target->root) >
                       recovery_number(target->list, target->root)) {
        rc = -EALREADY;
    }
    snapshot_list_free(list);
    return rc;
}

/* receive_config.admit. A promotion sets `is_ending` before it takes the
 * receiver's mutex, so no transfer can follow it. */
static int admit(const struct receive_config *config, struct errmsg *msg)
{
    const Gabion__SnapshotSchedule *schedule;
    Gabion__ListSnapshotsReply *list;
    int rc = snapshot_client_list(config->cluster, true, &list, msg);

    if (rc != 0) {
        return rc;
    }
    schedule = mirror_plan_find(list, config->root);
    if (schedule == nullptr || schedule->mirror->is_ending) {
        errmsg_set(msg, "%s is no longer a mirror", config->path);
        rc = -ECANCELED;
    }
    snapshot_list_free(list);
    return rc != 0 ? rc : check_plan(config->context, msg);
}

static void *run_receiver(void *context)
{
    struct transfer *transfer = context;
    struct stream_reader *reader = nullptr;
    struct errmsg msg = { "" };
    int rc = stream_reader_new(stream_file_source(&transfer->input),
                               &transfer->key, &reader, &msg);

    if (rc == 0) {
        rc = receive_stream(&transfer->receiving, reader, transfer->totals,
                            &msg);
    }
    note_result(transfer, rc, msg.text);
    (void)shutdown(transfer->input.fd, SHUT_RDWR);
    stream_reader_free(reader);
    return nullptr;
}

static void watch(struct transfer *transfer)
{
    while (!await_end(transfer, WATCH_MS)) {
        struct meter_text progress = { "comparing" };

        (void)pthread_mutex_lock(&transfer->lock);
        if (transfer->meter.total.n_files > 0) {
            progress = meter_describe(&transfer->meter, clock_mono_ms());
        }
        (void)pthread_mutex_unlock(&transfer->lock);
        if (!transfer->pull->watch(transfer->pull->context, progress.text)) {
            note_result(transfer, -ECANCELED, "the transfer was interrupted");
            return;
        }
    }
}

static void run_threads(struct transfer *transfer)
{
    void *(*const bodies[])(void *) = { run_sender, run_receiver };
    pthread_t threads[2];
    size_t n = 0;

    while (n < 2 &&
           pthread_create(&threads[n], nullptr, bodies[n], transfer) == 0) {
        n++;
    }
    if (n == 2) {
        watch(transfer);
    } else {
        note_result(transfer, -EAGAIN, "cannot start a thread");
    }
    (void)shutdown(transfer->input.fd, SHUT_RDWR);
    while (n > 0) {
        (void)pthread_join(threads[--n], nullptr);
    }
}

/* A full transfer continues as one. A base with leftovers is not the same tree
 * as its original. */
static int choose_base(struct mirror_pull *pull,
                       const struct stream_token *token)
{
    struct mirror_plan *plan = &pull->plan;

    if (token->origin == send_origin(plan->next, pull->source->root) &&
        token->base_origin == 0) {
        plan->base = nullptr;
    }
    while (plan->base != nullptr && plan->copy->origin == 0) {
        int64_t n;
        int rc = receive_count_leftovers(pull->source->client, plan->base, &n);

        if (rc != 0 || n == 0) {
            return rc;
        }
        mirror_plan_step_back(plan, pull->source, pull->target);
    }
    return 0;
}

int mirror_pull_discard(const struct mirror_pull *pull, struct errmsg *msg)
{
    const struct receive_config config = { .client = pull->target->client,
                                           .cluster = &pull->target->cluster,
                                           .root = pull->target->root,
                                           .path = pull->schedule->path,
                                           .admit = admit,
                                           .context = pull,
                                           .find_fallback =
                                               mirror_plan_recovery_point };
    struct receive_totals unused;

    return receive_abort(&config, &unused, msg);
}

/* 0: the site has no TLS, or its identity cannot be read. */
static uint64_t find_authority(const struct site *site)
{
    struct identity *identity;
    struct errmsg unused;
    uint64_t authority = 0;

    if (site->address.identity != nullptr &&
        identity_load(site->address.identity, &identity, &unused) == 0) {
        authority = certificate_authority_id(identity_certificate(identity));
        identity_unref(identity);
    }
    return authority;
}

/* Sites with one authority admit each other's identities. They are compared
 * here, because a stream could name any authority. */
static int revoke_identities(const struct mirror_pull *pull,
                             const struct cluster_map *source,
                             const struct carry_access_target *target,
                             Gabion__Carried *carried,
                             struct arena *arena)
{
    uint64_t authority = find_authority(pull->source);

    if (authority == 0 || authority != find_authority(pull->target)) {
        return 0;
    }
    carried->access = carry_access_read(source, authority, arena);
    carried->access->n_client = 0;
    return carry_access_apply(target, carried);
}

/* A failure does not hold up the files. The next transfer tries again. */
static void repeat_revocations(const struct mirror_pull *pull)
{
    struct cluster_map *source = fs_whole_map(pull->source->client);
    struct tree_call call = { .rpc = pull->target->cluster.rpc,
                              .map = fs_whole_map(pull->target->client) };
    Gabion__Carried carried = GABION__CARRIED__INIT;
    struct arena arena = { 0 };
    struct errmsg why = { "" };
    int rc = 0;

    carry_users_read(source, &arena, &carried);
    if (source->id != call.map->id) {
        rc = revoke_identities(
            pull, source,
            &(struct carry_access_target){ call.rpc, call.map, &why }, &carried,
            &arena);
    }
    if (rc == 0 && source->removed_copies != nullptr) {
        carried.identities = carry_identities_read(source, &arena);
        rc = carry_identities_apply(
            &call, &carried,
            CARRY_IS_QUIET | CARRY_IS_TRUSTED | CARRY_ONLY_REVOKES, &why);
    }
    if (rc != 0) {
        (void)fprintf(stderr,
                      "gabion: warning: cannot repeat the revocations of the "
                      "source: %s\n",
                      why.text);
    }
    arena_close(&arena);
    cluster_map_unref(call.map);
    cluster_map_unref(source);
}

int mirror_pull_run(struct mirror_pull *pull,
                    struct receive_totals *ret_totals,
                    struct errmsg *msg)
{
    struct transfer transfer = {
        .pull = pull,
        .receiving = { .client = pull->target->client,
                       .cluster = &pull->target->cluster,
                       .root = pull->target->root,
                       .path = pull->schedule->path,
                       .is_forced = true,
                       .lock_cap = pull->schedule->mirror->lock_cap,
                       .allows_plaintext =
                           pull->schedule->mirror->allows_plaintext,
                       .admit = admit,
                       .context = pull,
                       .find_fallback = pull->plan.copy != nullptr
                                            ? mirror_plan_recovery_point
                                            : nullptr },
        .totals = ret_totals,
        .paced_ms = (double)clock_mono_ms(),
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .msg = msg,
    };
    int fds[2] = { -1, -1 };
    int rc = receive_get_token(&transfer.receiving, &transfer.token);

    *ret_totals = (struct receive_totals){ 0 };
    if (rc == 0) {
        repeat_revocations(pull);
        rc = choose_base(pull, &transfer.token);
    }
    transfer.receiving.keeps_locks =
        mirror_plan_recovery_point(pull->target->list, pull->target->root) !=
        (pull->plan.base != nullptr ? pull->plan.copy : nullptr);
    if (rc == 0 &&
        (getrandom(transfer.key.bytes, sizeof transfer.key.bytes, 0) < 0 ||
         socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) != 0)) {
        rc = -errno;
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot begin the transfer: %s", err_text(rc));
        return rc;
    }
    transfer.output.fd = fds[0];
    transfer.input.fd = fds[1];
    run_threads(&transfer);
    (void)close(fds[0]);
    (void)close(fds[1]);
    return transfer.rc;
}
