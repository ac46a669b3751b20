#include "storaged/meta/service/meta_reads.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/ino.h"
#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/log.h"
#include "common/rpc/rpc_caller.h"
#include "common/thread/backoff.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/access/visibility.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_accounts.h"
#include "storaged/meta/query/meta_read_census.h"
#include "storaged/meta/query/meta_read_find.h"
#include "storaged/meta/query/meta_read_names.h"
#include "storaged/meta/query/meta_read_slots.h"
#include "storaged/meta/query/meta_read_whole.h"
#include "storaged/meta/service/master_seal.h"
#include "storaged/meta/service/meta_mounts.h"
#include "storaged/meta/session/lease_rules.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/snapshot/catalog.h"
#include "storaged/meta/snapshot/changes.h"
#include "storaged/meta/trash/trash_read.h"
#include "storaged/state/cluster_view.h"

/* How long a read waits for a transaction or a lease, and the bounds of the
 * exponential backoff between its attempts. */
constexpr int LOCK_WAIT_MS = 2000;
constexpr int PAUSE_MS_MIN = 2;
constexpr int PAUSE_MS_MAX = 64;

struct meta_reads {
    struct shard *shard;                 /* borrowed */
    struct txn_shard *txns;              /* borrowed */
    struct shared_leases *shared_leases; /* borrowed */
    struct lease_service *lease_service; /* borrowed */
    struct healer *healer;               /* borrowed, as the next */
    struct rewriter *rewriter;
    struct coding_search *codings;
    const struct data_keys *keys;    /* borrowed; may be NULL */
    const struct cluster_view *view; /* borrowed; NULL without a cluster */
};

static bool is_ino(uint64_t ino)
{
    return ino > 0 && ino <= INT64_MAX;
}

static uint32_t clamp(uint32_t limit, uint32_t max)
{
    return limit < max ? limit : max;
}

static int read_lookup(struct meta_reader *reader,
                       const Gabion__LookupRequest *request,
                       Gabion__AttrReply **ret_reply)
{
    if (!is_ino(request->parent) || request->name.len == 0 ||
        request->name.len > NAME_LENGTH_MAX) {
        return -EINVAL;
    }
    return meta_read_lookup(reader, request, ret_reply);
}

static int read_attr(struct meta_reader *reader,
                     const Gabion__GetAttrRequest *request,
                     Gabion__AttrReply **ret_reply)
{
    if (!is_ino(request->ino) || request->n_also > ATTRS_ALSO_MAX) {
        return -EINVAL;
    }
    return meta_read_attr(reader, request, ret_reply);
}

static int read_dir(struct meta_reader *reader,
                    const Gabion__ReadDirRequest *message,
                    Gabion__ReadDirReply **ret_reply)
{
    Gabion__ReadDirRequest request = *message;

    if (!is_ino(request.ino) || request.after > INT64_MAX ||
        request.limit == 0 || request.n_also > DIRS_ALSO_MAX) {
        return -EINVAL;
    }
    request.limit = clamp(request.limit, META_DIR_LIMIT);
    return meta_read_names(reader, &request, ret_reply);
}

static int read_link(struct meta_reader *reader,
                     const Gabion__ReadLinkRequest *request,
                     Gabion__ReadLinkReply **ret_reply)
{
    if (!is_ino(request->ino)) {
        return -EINVAL;
    }
    return meta_read_link(reader, request, ret_reply);
}

static int read_xattr(struct meta_reader *reader,
                      const Gabion__GetXattrRequest *request,
                      Gabion__GetXattrReply **ret_reply)
{
    if (!is_ino(request->ino) || request->name.len > NAME_LENGTH_MAX ||
        request->n_also > XATTRS_ALSO_MAX) {
        return -EINVAL;
    }
    return meta_read_xattr(reader, request, ret_reply);
}

static int read_layout(struct meta_reader *reader,
                       const Gabion__GetLayoutRequest *message,
                       Gabion__GetLayoutReply **ret_reply)
{
    Gabion__GetLayoutRequest request = *message;

    if (!is_ino(request.ino) || request.offset > INT64_MAX ||
        request.n_also > LAYOUTS_ALSO_MAX || request.limit == 0) {
        return -EINVAL;
    }
    request.limit = clamp(request.limit, META_LAYOUT_LIMIT);
    return meta_read_layout(reader, &request, ret_reply);
}

static int inspect(struct meta_reader *reader,
                   const Gabion__InspectRequest *request,
                   Gabion__InspectReply **ret_reply)
{
    int rc = validate_inspect(request, nullptr);

    return rc != 0 ? rc : meta_read_inspect(reader, request, ret_reply);
}

static int list_by_name(struct meta_reader *reader,
                        const Gabion__ListByNameRequest *request,
                        Gabion__ListByNameReply **ret_reply)
{
    int rc = validate_list_by_name(request, nullptr);

    return rc != 0 ? rc : meta_read_list_by_name(reader, request, ret_reply);
}

static int find_lock(struct meta_reader *reader,
                     const Gabion__FindLockRequest *request,
                     Gabion__FindLockReply **ret_reply)
{
    int rc = request->lock != nullptr ? validate_lock(request->lock, nullptr)
                                      : -EINVAL;

    return rc != 0 ? rc : meta_read_file_lock(reader, request, ret_reply);
}

static int list_objects(struct meta_reader *reader,
                        const Gabion__ListObjectsRequest *message,
                        Gabion__ListObjectsReply **ret_reply)
{
    Gabion__ListObjectsRequest request = *message;

    if (request.limit == 0 ||
        (request.after.len != 0 && request.after.len != OBJECT_ID_SIZE)) {
        return -EINVAL;
    }
    request.limit = clamp(request.limit, FIND_MAX);
    return meta_read_objects_list(reader, &request, ret_reply);
}

static int find_extents(struct meta_reader *reader,
                        const Gabion__FindExtentsRequest *request,
                        Gabion__FindExtentsReply **ret_reply)
{
    int rc = validate_find_extents(request, nullptr);

    return rc != 0 ? rc : meta_read_find_extents(reader, request, ret_reply);
}

static int find_names(struct meta_reader *reader,
                      const Gabion__FindNamesRequest *request,
                      Gabion__FindNamesReply **ret_reply)
{
    int rc = validate_find_names(request, nullptr);

    return rc != 0 ? rc : meta_read_find_names(reader, request, ret_reply);
}

/* When out of memory the list stays empty, as for an unknown membership. */
static void add_members(const struct raft_members *members,
                        Gabion__ShardStatsReply *reply)
{
    reply->member = calloc(members->n, sizeof *reply->member);
    for (size_t i = 0; i < members->n && reply->member != nullptr; i++) {
        reply->member[reply->n_member++] = members->member[i].id;
        reply->n_voters += members->member[i].role == MEMBER_VOTER;
    }
}

/* Add the state of the Raft group to the reply. */
static void add_view(struct shard *shard, Gabion__ShardStatsReply *reply)
{
    struct raft_view view;

    if (shard_view(shard, &view) == 0) {
        reply->term = view.term;
        reply->leader = view.leader_node;
        reply->leads = view.is_leader;
        reply->committed = view.is_leader ? view.read_index : 0;
        reply->catching_up = reply->applied < view.catch_up_index;
        reply->behind = view.behind;
        reply->settled = view.can_change_members;
        add_members(&view.members, reply);
    } else {
        /* The replica has failed, as on a full disk, and awaits its restart.
         * Its database is readable, but it is no part of the quorum. */
        reply->catching_up = true;
    }
}

static void add_speeds(const struct meta_reads *reads,
                       Gabion__ShardStatsReply *reply)
{
    healer_get_rate(reads->healer, &reply->repair_bytes_per_s,
                    &reply->repair_objects_per_hour);
    reply->n_passes = healer_n_passes(reads->healer);
    reply->rewrite_bytes_per_s = rewriter_get_rate(reads->rewriter);
}

/* Have the handler validate the request and read its reply, which is allocated
 * on the heap. Errors: -EINVAL invalid request; those of meta_read.h */
static int call_handler(struct meta_reader *reader,
                        const struct rpc_request *rpc,
                        ProtobufCMessage **ret_reply)
{
#define READ(name, handler, request)                                         \
    case name##_ID: {                                                        \
        name##_REPLY *reply = nullptr;                                       \
        int rc = handler(reader, (const name##_REQUEST *)(request), &reply); \
        *ret_reply = (ProtobufCMessage *)reply;                              \
        return rc;                                                           \
    }

    switch (rpc_request_method(rpc)->id) {
        RPCS_OF_META_READS(READ, rpc_request_message(rpc))
    default:
        return -EINVAL;
    }
}

/* A read that waits for the leadership check, or for a transaction or a lease
 * to end. */
struct pending {
    struct shard_read read;
    struct txn_timer timer;
    struct rpc_request *rpc;  /* owned */
    struct meta_reads *reads; /* borrowed */
    int64_t deadline_ms;      /* no retry after this time */
    int64_t pause_ms;         /* before the next try */
};

/* A confined client sees only a part of the trash. */
static int read_visible_trash(struct meta_reader *reader,
                              const struct pending *pending,
                              ProtobufCMessage **ret_reply)
{
    const struct cluster_view *view = pending->reads->view;
    struct cluster_map *map = view->map(view->context);
    const struct visibility visibility = visibility_of(pending->rpc, map);
    Gabion__ReadTrashReply *reply = nullptr;
    int rc = trash_read_visible(reader,
                                (const void *)rpc_request_message(pending->rpc),
                                &visibility, &reply);

    cluster_map_unref(map);
    *ret_reply = (ProtobufCMessage *)reply;
    return rc;
}

static void hide_secret_in(const struct rpc_request *rpc,
                           Gabion__InodeInfo *info)
{
    struct rpc_caller caller;

    if (info != nullptr && info->attr != nullptr &&
        info->attr->ino == FILESYSTEM_ROOT &&
        rpc_request_caller(rpc, &caller) == 0 &&
        caller.role.kind == ROLE_CLIENT) {
        info->attr->has_annotation = info->annotation.len > 0;
        free(info->annotation.data);
        info->annotation = (ProtobufCBinaryData){ 0 };
    }
}

/* The root's annotation is the master secret of S3, in snapshots too. No entry
 * refers to the root, so only these two replies can have it. */
static void hide_secret(const struct rpc_request *rpc,
                        ProtobufCMessage *message)
{
    if (message->descriptor == &gabion__inspect_reply__descriptor) {
        const Gabion__InspectReply *reply = (Gabion__InspectReply *)message;

        for (size_t i = 0; i < reply->n_info; i++) {
            hide_secret_in(rpc, reply->info[i]);
        }
    } else if (message->descriptor == &gabion__list_by_name_reply__descriptor) {
        hide_secret_in(rpc, ((Gabion__ListByNameReply *)message)->directory);
    }
}

/* Run the call on the last commit. `*ret_reply` is to be freed after 0. */
static int run(struct pending *pending,
               ProtobufCMessage **ret_reply,
               struct meta_lease_conflict *ret_conflict)
{
    struct shard *shard = pending->reads->shard;
    struct meta_reader *reader;
    int rc = shard_reader_take(shard, &reader);

    if (rc == 0) {
        if (rpc_request_method(pending->rpc) == &rpc_meta_read_trash &&
            pending->reads->view != nullptr) {
            rc = read_visible_trash(reader, pending, ret_reply);
        } else {
            rc = call_handler(reader, pending->rpc, ret_reply);
        }
        *ret_conflict = meta_reader_take_conflict(reader);
        shard_reader_release(shard, reader);
    }
    return rc;
}

/* Put the read in the queue of the lease that blocks it, or whose turn it
 * awaits. The queue then sets the error of the reply. */
static void enqueue(struct pending *pending,
                    struct meta_lease_conflict *conflict,
                    ProtobufCMessage *reply)
{
    struct lease_service *leases = pending->reads->lease_service;
    const Gabion__GetAttrRequest *request =
        (const void *)rpc_request_message(pending->rpc);
    Gabion__AttrReply *attr = (Gabion__AttrReply *)reply;

    if (rpc_request_method(pending->rpc) == &rpc_meta_get_attr &&
        request->awaits_turn) {
        if (clock_mono_ms() >= pending->deadline_ms) {
            attr->error = EBUSY;
        } else if (attr->error == 0 || conflict->ino != 0) {
            attr->error = -lease_service_await_turn(
                leases, request, conflict->holder, &pending->pause_ms);
        }
    } else if (conflict->ino != 0) {
        conflict->waiter = meta_mounts_session(pending->rpc);
        conflict->is_read = true;
        conflict->is_woken = true;
        lease_service_block(leases, conflict);
    }
}

/* A lock of a dormant session is not reported: the session ends instead. */
static void claim_lock(const struct pending *pending, ProtobufCMessage *message)
{
    Gabion__FindLockReply *reply = (Gabion__FindLockReply *)message;

    if (message->descriptor == &gabion__find_lock_reply__descriptor &&
        reply->lock != nullptr &&
        reply->session != meta_mounts_session(pending->rpc) &&
        lease_service_claim(pending->reads->lease_service, reply->session)) {
        reply->error = EINPROGRESS;
    }
}

static void reply_failure(struct rpc_request *rpc, int rc)
{
    static struct log_limit limit;
    uint64_t dropped;

    if (rc != -EREMCHG && rc != -EINVAL && rc != -ERR_SLOT_MOVED &&
        log_limit_allow(&limit, 60000, &dropped)) {
        log_error("metadata read failed method=%s error=\"%s\"",
                  rpc_request_method(rpc)->path, err_text(rc));
    }
    /* If the disk has failed, another replica will soon take over. */
    if (rc == -EREMCHG || rc == -EIO) {
        meta_reply_not_leader(rpc, 0);
        return;
    }
    meta_reply_error(
        rpc, -rc, rc == -EINVAL ? "a request field is out of range" : nullptr);
}

/* Consumes request and reply. `commit_seq`: as in lease_rules_read() */
static void answer(const struct meta_reads *reads,
                   uint64_t commit_seq,
                   struct rpc_request *rpc,
                   ProtobufCMessage *reply)
{
    uint64_t session = lease_rules_read(reads->shared_leases, commit_seq,
                                        rpc_request_message(rpc), reply);

    master_seal_open_reply(reads->keys, reply);
    lease_service_reply(reads->lease_service, session, rpc, reply);
    protobuf_c_message_free_unpacked(reply, nullptr);
}

/* Retry a blocked read, starting with the leadership check. */
static void retry(struct txn_timer *timer)
{
    struct pending *pending = CONTAINER_OF(timer, struct pending, timer);

    shard_read(pending->reads->shard, &pending->read);
}

static void wait(struct pending *pending)
{
    int64_t pause_ms = pending->pause_ms;

    pending->pause_ms = backoff_next(pause_ms, 0, PAUSE_MS_MAX);
    txn_shard_schedule(pending->reads->txns, &pending->timer, pause_ms);
}

/* The first inode of a valid read that programs cause, or 0. */
static uint64_t first_inode(const struct rpc_request *rpc)
{
    const struct rpc_method *method = rpc_request_method(rpc);
    const void *request = rpc_request_message(rpc);

    if (method == &rpc_meta_lookup) {
        return ((const Gabion__LookupRequest *)request)->parent;
    }
    if (method == &rpc_meta_get_attr) {
        return ((const Gabion__GetAttrRequest *)request)->ino;
    }
    if (method == &rpc_meta_get_layout) {
        return ((const Gabion__GetLayoutRequest *)request)->ino;
    }
    if (method == &rpc_meta_read_dir) {
        return ((const Gabion__ReadDirRequest *)request)->ino;
    }
    if (method == &rpc_meta_list_by_name) {
        return ((const Gabion__ListByNameRequest *)request)->ino;
    }
    return method == &rpc_meta_inspect
               ? ((const Gabion__InspectRequest *)request)->query[0]->ino
               : 0;
}

static void read_ready(struct shard_read *read, int rc)
{
    struct pending *pending = CONTAINER_OF(read, struct pending, read);
    struct meta_reads *reads = pending->reads;
    uint64_t commit_seq = shared_leases_commit_seq(reads->shared_leases);
    struct meta_lease_conflict conflict;
    ProtobufCMessage *reply = nullptr;

    if (rc != 0) {
        meta_reply_not_leader(pending->rpc, shard_leader_node(reads->shard));
        free(pending);
        return;
    }
    rc = run(pending, &reply, &conflict);
    if (rc == 0) {
        enqueue(pending, &conflict, reply);
        claim_lock(pending, reply);
        hide_secret(pending->rpc, reply);
    }
    if (rc == 0 && meta_reply_get_error(reply) == EINPROGRESS) {
        protobuf_c_message_free_unpacked(reply, nullptr);
        if (clock_mono_ms() < pending->deadline_ms) {
            wait(pending);
            return;
        }
        rc = -EREMCHG; /* the client retries */
    } else if (rc == 0) {
        shard_count_request(reads->shard, first_inode(pending->rpc));
        answer(reads, commit_seq, pending->rpc, reply);
    }
    if (rc != 0) {
        reply_failure(pending->rpc, rc);
    }
    free(pending);
}

/* A replica below the floor is old or new, and has no numbers to report yet.
 * Errors: -ENOMEM */
static int get_early_stats(struct shard *shard,
                           Gabion__ShardStatsReply **ret_reply)
{
    Gabion__ShardStatsReply *reply = malloc(sizeof *reply);

    if (reply == nullptr) {
        return -ENOMEM;
    }
    gabion__shard_stats_reply__init(reply);
    reply->applied = shard_applied(shard);
    add_view(shard, reply);
    reply->leads = false;
    reply->catching_up = true;
    *ret_reply = reply;
    return 0;
}

int meta_reads_get_stats(struct meta_reads *reads,
                         Gabion__ShardStatsReply **ret_reply)
{
    bool is_assessing = healer_is_assessing(reads->healer);
    size_t n_verified;
    uint64_t *verified = healer_list_verified(reads->healer, &n_verified);
    struct meta_reader *reader;
    int rc = shard_reader_take(reads->shard, &reader);

    if (rc == 0 && meta_reader_is_old(reader)) {
        shard_reader_release(reads->shard, reader);
        free(verified);
        return get_early_stats(reads->shard, ret_reply);
    }
    if (rc == 0) {
        rc = meta_read_stats(reader, ret_reply);
        if (rc == 0) {
            catalog_add_stats(reader, *ret_reply);
            rc = trash_read_stats(reader, *ret_reply);
            if (rc != 0) {
                gabion__shard_stats_reply__free_unpacked(*ret_reply, nullptr);
            }
        }
        shard_reader_release(reads->shard, reader);
    }
    if (rc == 0) {
        add_view(reads->shard, *ret_reply);
        add_speeds(reads, *ret_reply);
        (*ret_reply)->assesses_damage =
            is_assessing && (*ret_reply)->n_repair > 0;
        (*ret_reply)->verifies = true;
        (*ret_reply)->verified = verified;
        (*ret_reply)->n_verified = n_verified;
    } else {
        free(verified);
    }
    return rc;
}

/* Errors: -ENOMEM */
static int add_requests(const struct shard *shard,
                        Gabion__ShardStatsReply *reply)
{
    reply->slot_requests = calloc(METADATA_SLOTS, sizeof *reply->slot_requests);
    if (reply->slot_requests == nullptr) {
        return -ENOMEM;
    }
    reply->n_slot_requests = METADATA_SLOTS;
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        reply->slot_requests[slot] = shard_slot_requests(shard, slot);
    }
    return 0;
}

/* Add the state of moves and the requested scans to the reply, or free it. */
static int add_details(struct meta_reads *reads,
                       struct rpc_request *rpc,
                       Gabion__ShardStatsReply *reply)
{
    const Gabion__ShardStatsRequest *request =
        (const Gabion__ShardStatsRequest *)rpc_request_message(rpc);
    struct meta_reader *reader;
    int rc = shard_reader_take(reads->shard, &reader);

    if (rc == 0) {
        rc = meta_reader_is_old(reader)
                 ? 0
                 : meta_read_slot_stats(reader, request, reply);
        if (rc == 0 && request->requests) {
            rc = add_requests(reads->shard, reply);
        }
        if (rc == 0 && request->margin_groups && reply->leads) {
            healer_report_margins(reads->healer, reader, reply);
            rc = coding_search_report(reads->codings, reader, reply);
        }
        shard_reader_release(reads->shard, reader);
    }
    if (rc != 0) {
        gabion__shard_stats_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

void meta_reads_serve_stats(struct meta_reads *reads, struct rpc_request *rpc)
{
    Gabion__ShardStatsReply *reply;
    int rc = meta_reads_get_stats(reads, &reply);

    if (rc == 0) {
        rc = add_details(reads, rpc, reply);
    }
    if (rc == 0) {
        answer(reads, 0, rpc, &reply->base);
    } else {
        reply_failure(rpc, rc);
    }
}

void meta_reads_set_jobs(struct meta_reads *reads,
                         struct healer *healer,
                         struct rewriter *rewriter,
                         struct coding_search *codings,
                         const struct data_keys *keys)
{
    reads->healer = healer;
    reads->rewriter = rewriter;
    reads->codings = codings;
    reads->keys = keys;
}

void meta_reads_serve(struct meta_reads *reads, struct rpc_request *rpc)
{
    struct pending *pending = calloc(1, sizeof *pending);

    if (pending == nullptr) {
        meta_reply_error(rpc, ENOMEM, nullptr);
        return;
    }
    pending->rpc = rpc;
    pending->reads = reads;
    pending->deadline_ms = clock_mono_ms() + LOCK_WAIT_MS;
    pending->read.ready = read_ready;
    pending->pause_ms = PAUSE_MS_MIN;
    pending->timer.run = retry;
    pending->timer.is_woken = true;
    shard_read(reads->shard, &pending->read);
}

int meta_reads_new(struct shard *shard,
                   struct txn_shard *txns,
                   struct shared_leases *shared_leases,
                   struct lease_service *lease_service,
                   const struct cluster_view *view,
                   struct meta_reads **ret_reads)
{
    struct meta_reads *reads = calloc(1, sizeof *reads);

    if (reads == nullptr) {
        return -ENOMEM;
    }
    reads->shard = shard;
    reads->txns = txns;
    reads->shared_leases = shared_leases;
    reads->lease_service = lease_service;
    reads->view = view;
    *ret_reads = reads;
    return 0;
}

void meta_reads_free(struct meta_reads *reads)
{
    free(reads);
}
