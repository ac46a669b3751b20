#include "storaged/block/service/get_request.h"

#include <errno.h>

#include "cluster/validate/validate.h"
#include "proto/block.pb-c.h"
#include "storaged/block/block_span.h"
#include "storaged/block/direct_io.h"
#include "storaged/block/disk_scheduler.h"
#include "storaged/block/service/block_service_state.h"
#include "storaged/block/service/more_ranges.h"
#include "storaged/block/service/read_ahead.h"
#include "storaged/block/service/request_job.h"

/* A fast disk delivers a small get in about the time that it takes to pass the
 * request to another thread. */
constexpr unsigned SPIN_LENGTH_MAX = 16u << 10;
constexpr int SPIN_NS = 200000;

struct attempt {
    struct block_service *service; /* borrowed */
    struct rpc_request *request;   /* owned until an attempt succeeds */
};

int get_request_verify(struct block_service *service,
                       const struct block_key *key)
{
    int rc = block_store_verify(service->store, key);

    if ((rc == -EBADMSG || rc == -EIO) && service->damaged != nullptr) {
        service->damaged(service->damaged_context);
    }
    return rc;
}

static int check_get(const struct block_service *service,
                     const Gabion__GetBlockRequest *message,
                     struct block_key *ret_key,
                     struct errmsg *msg)
{
    int rc = block_service_check_cluster(service, message->cluster, msg);

    if (rc == 0) {
        rc = validate_block_key(message->key, ret_key, msg);
    }
    return rc != 0 ? rc : more_ranges_check(message, msg);
}

static int get_piece(struct block_service *service,
                     const Gabion__GetBlockRequest *message,
                     const struct block_key *key,
                     bool cached,
                     struct block_piece *ret_piece,
                     struct errmsg *msg)
{
    int rc;

    if (!message->keeper &&
        direct_io_suits_get(service->store, message->length)) {
        if (cached) {
            return -EAGAIN;
        }
        if (block_span_get_direct(service->store, key, message->offset,
                                  message->length, ret_piece) == 0) {
            return 0;
        }
    }
    rc = block_store_get(service->store, key, message->offset, message->length,
                         cached, ret_piece);
    if (rc == -EINVAL) {
        errmsg_set(msg, "offset %u, length %u is outside the block",
                   message->offset, message->length);
    } else if (rc == -EBADMSG || rc == -EIO) {
        (void)get_request_verify(service, key);
    } else if (rc == 0 && message->keeper) {
        disk_scheduler_note_repair_read(block_store_scheduler(service->store),
                                        ret_piece->length);
    }
    return rc;
}

static void reply_get(struct block_service *service,
                      struct rpc_request *request,
                      struct outcome *outcome,
                      struct block_piece *piece,
                      struct more_ranges *more)
{
    Gabion__GetBlockReply reply;

    gabion__get_block_reply__init(&reply);
    reply.error = block_outcome_error(service, request, outcome);
    reply.detail = block_outcome_detail(outcome);
    if (outcome->rc == 0) {
        reply.block_length = piece->block_length;
        reply.offset = piece->offset;
        reply.n_checksum = checksum_units(piece->length);
        reply.checksum = piece->checksums;
    }
    reply.n_more = more->n;
    reply.more = more->replies;
    rpc_reply(request, &reply.base, piece->buf, piece->start,
              piece->buf != nullptr ? piece->length : 0);
}

/* Reply to a GetBlock. With `cached`, return false instead of blocking on the
 * disk. */
static bool try_get(struct block_service *service,
                    struct rpc_request *request,
                    bool cached)
{
    const Gabion__GetBlockRequest *message =
        (const void *)rpc_request_message(request);
    struct outcome outcome = { 0, { "" } };
    struct block_piece piece = { .buf = nullptr };
    struct more_ranges more; /* big: only what is used is set */
    struct block_key key;
    bool is_read = true;

    more.n = 0;
    outcome.rc = check_get(service, message, &key, &outcome.msg);
    if (outcome.rc == 0) {
        outcome.rc =
            get_piece(service, message, &key, cached, &piece, &outcome.msg);
        is_read = more_ranges_read(&more, service->store, message, cached) &&
                  !(cached && outcome.rc == -EAGAIN);
    }
    if (is_read) {
        reply_get(service, request, &outcome, &piece, &more);
    }
    buf_unref(piece.buf);
    more_ranges_close(&more);
    return is_read;
}

void get_request_serve(struct rpc_request *request, void *context)
{
    (void)try_get(context, request, false);
}

void get_request_finish(void *context, void *request, struct block_piece *piece)
{
    struct block_service *service = context;
    struct outcome outcome = { 0, { "" } };
    struct more_ranges more;

    if (piece == nullptr) {
        (void)request_job_submit(service->transfers, request, get_request_serve,
                                 service);
        return;
    }
    more.n = 0;
    reply_get(service, request, &outcome, piece, &more);
    buf_unref(piece->buf);
}

static bool try_again(void *context)
{
    const struct attempt *attempt = context;

    return try_get(attempt->service, attempt->request, true);
}

/* Reply without sleeping, or return false. The first attempt has the kernel
 * read what the page cache lacks. */
static bool try_quickly(struct block_service *service,
                        struct rpc_request *request,
                        uint32_t length)
{
    return try_get(service, request, true) ||
           (length > 0 && length <= SPIN_LENGTH_MAX &&
            spin_until(&service->disk_spin, SPIN_NS, try_again,
                       &(struct attempt){ service, request }));
}

void get_request_start(struct block_service *service,
                       struct rpc_request *request)
{
    const Gabion__GetBlockRequest *message =
        (const void *)rpc_request_message(request);
    struct ahead_get get = { .offset = message->offset, .request = request };
    struct block_piece piece;
    struct errmsg msg;
    int rc = -ENOENT;

    if (message->n_more == 0 &&
        check_get(service, message, &get.key, &msg) == 0) {
        get.length = message->length;
        rc = read_ahead_get(service->ahead, &get, &piece);
    }
    if (rc == 0) {
        get_request_finish(service, request, &piece);
    } else if (rc == -ENOENT &&
               (read_ahead_would_overtake(service->ahead, &get) ||
                !try_quickly(service, request, get.length)) &&
               !read_ahead_note_miss(service->ahead, &get)) {
        get_request_finish(service, request, nullptr);
    }
}
