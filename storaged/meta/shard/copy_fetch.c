#include "storaged/meta/shard/copy_fetch.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "common/array.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/fd_io.h"
#include "common/log.h"
#include "proto/stubs.pb-c.h"
#include "storaged/convert/page_convert.h"
#include "storaged/meta/db/meta_copy.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/meta_sql.h"
#include "storaged/sql/page_scrub.h"

constexpr int PATIENCE_MS = 20000;

/* How long to wait before asking again, and how often to look whether to give
 * up. */
constexpr int PAUSE_MS = 100;

/* How often a node may begin over, or send a piece that is damaged. */
constexpr unsigned TRIES_MAX = 3;

constexpr unsigned CHECK_CACHE_KIB = 4096;

/* SQLite asks whether to go on after that many of its steps. */
constexpr int STEPS_PER_LOOK = 100000;

/* A copy in progress. */
struct take {
    const struct copy_fetch *fetch; /* borrowed */
    struct rpc_peer *peer;          /* borrowed: asked now */
    struct errmsg *msg;             /* borrowed or NULL */
    int fd;                         /* owned: of fetch->path */
    uint8_t *data;                  /* owned: one piece */

    /* The copy as the node calls it; 0: none yet. */
    uint64_t copy;
    uint64_t size;
    uint64_t applied;
    uint32_t total;

    uint64_t offset;     /* what has been written */
    uint32_t *checksums; /* owned: of the pieces written, little-endian */
    size_t capacity;     /* of checksums */

    /* For patience. */
    int64_t moved_ms; /* when the node has last got on */
    uint64_t made;    /* how far it was with making the copy */
    unsigned n_tries; /* of TRIES_MAX */
};

static bool is_cancelled(const struct take *take)
{
    return take->fetch->cancel != nullptr && atomic_load(take->fetch->cancel);
}

static int64_t stall_timeout_ms(const struct take *take)
{
    return take->fetch->stall_timeout_ms != 0 ? take->fetch->stall_timeout_ms
                                              : PATIENCE_MS;
}

/* Say what is wrong and answer `rc`. */
static int fail(const struct take *take, int rc, const char *what)
{
    errmsg_set(take->msg, "cannot fetch shard %u from %s: %s (%s)",
               take->fetch->id.shard, rpc_peer_address(take->peer), what,
               err_text(rc));
    return rc;
}

static int fail_here(const struct take *take, int rc)
{
    errmsg_set(take->msg, "cannot write %s: %s", take->fetch->path,
               err_text(rc));
    return rc;
}

static void move(struct take *take)
{
    take->moved_ms = clock_mono_ms();
}

/* ------------------------------------------------------------------ asking */

static void wait_for(struct take *take,
                     struct rpc_queue *queue,
                     struct rpc_call *call)
{
    bool is_given_up = false;

    while (!call->is_finished) {
        (void)rpc_queue_wait(queue, clock_mono_ms() + PAUSE_MS);
        if (!call->is_finished && !is_given_up && is_cancelled(take)) {
            rpc_call_cancel(call);
            is_given_up = true;
        }
    }
}

static void done(struct rpc_call *)
{
}

/* Ask for the piece at the offset. The call is cleared by the caller. Errors:
 * those of struct rpc_call */
static int ask(struct take *take, struct rpc_call *call)
{
    struct rpc_queue *queue = rpc_client_thread_queue(take->fetch->rpc);
    Gabion__FetchDatabaseRequest request =
        FETCH_DATABASE_REQUEST(.cluster = take->fetch->cluster,
                               .group = take->fetch->id.shard,
                               .copy = take->copy, .offset = take->offset,
                               .applied_min = take->fetch->applied_min);

    *call = (struct rpc_call){
        RPC_CALL(rpc_raft_fetch_database, &request),
        .lane = RPC_DATA,
        .deadline_ms = clock_mono_ms() + stall_timeout_ms(take),
        .done = done,
    };
    if (queue == nullptr) {
        return -ENOMEM;
    }
    rpc_call_start(queue, take->peer, call);
    wait_for(take, queue, call);
    return is_cancelled(take) ? -ECANCELED : call->rc;
}

/* ----------------------------------------------------------------- storing */

static int remember_checksum(struct take *take, uint32_t checksum)
{
    size_t i = (size_t)(take->offset / META_COPY_CHUNK);

    if (ARRAY_RESERVE(&take->checksums, &take->capacity, i + 1) != 0) {
        return -ENOMEM;
    }
    take->checksums[i] = htole32(checksum);
    return 0;
}

static int write_piece(struct take *take, size_t size)
{
    int rc = fd_pwrite_all(take->fd, take->data, size, take->offset);

    return rc == 0 || rc == -ENOSPC ? rc : -EIO;
}

/* The first piece of a copy says what it is of. */
static int begin_copy(struct take *take,
                      const Gabion__FetchDatabaseReply *reply)
{
    int rc;

    if (reply->copy == 0 || reply->size == 0 || reply->size > INT64_MAX) {
        return fail(take, -EPROTO, "invalid reply");
    }
    if (reply->applied < take->fetch->applied_min) {
        return fail(take, -EREMCHG, "its copy is too old");
    }
    rc = meta_copy_check_space(take->fetch->path, reply->size,
                               take->fetch->reserve);
    if (rc != 0) {
        return fail_here(take, rc);
    }
    take->copy = reply->copy;
    take->size = reply->size;
    take->applied = reply->applied;
    take->total = reply->total;
    return 0;
}

/* Take what the call has brought. Errors: -EBADMSG a damaged piece, ask again;
 * others are final. */
static int take_piece(struct take *take, const struct rpc_call *call)
{
    const Gabion__FetchDatabaseReply *reply =
        (const Gabion__FetchDatabaseReply *)call->reply;
    size_t size = rpc_call_payload_size(call);
    int rc = take->copy == 0 ? begin_copy(take, reply) : 0;
    uint64_t left = take->size - take->offset;

    if (rc != 0) {
        return rc;
    }
    if (reply->copy != take->copy || reply->size != take->size ||
        reply->applied != take->applied || reply->total != take->total ||
        size != (left < META_COPY_CHUNK ? left : META_COPY_CHUNK)) {
        return fail(take, -EPROTO, "inconsistent chunks");
    }
    rpc_call_copy_payload(call, take->data);
    if (checksum_crc32c(take->data, size) != reply->checksum) {
        return fail(take, -EBADMSG, "checksum mismatch in a chunk");
    }
    rc = remember_checksum(take, reply->checksum);
    if (rc == 0) {
        rc = write_piece(take, size);
    }
    if (rc != 0) {
        return fail_here(take, rc);
    }
    take->offset += size;
    return 0;
}

/* ------------------------------------------------------------------ a node */

static int begin_over(struct take *take)
{
    take->copy = 0;
    take->offset = 0;
    take->made = 0;
    return ftruncate(take->fd, 0) == 0 ? 0 : fail_here(take, -EIO);
}

/* Wait a moment before the same is asked again. Errors: -ECANCELED; `rc` when
 * patience has run out. */
static int pause_or_fail(struct take *take, int rc, const char *what)
{
    const struct timespec pause = { .tv_nsec = PAUSE_MS * 1000000L };

    if (clock_mono_ms() - take->moved_ms >= stall_timeout_ms(take)) {
        return fail(take, rc, what);
    }
    (void)nanosleep(&pause, nullptr);
    return is_cancelled(take) ? fail(take, -ECANCELED, "cancelled") : 0;
}

static int try_again(struct take *take, int rc)
{
    return ++take->n_tries < TRIES_MAX ? 0 : rc;
}

/* What to do about an answer that brings no piece: 0 to ask again. */
static int handle_refusal(struct take *take,
                          const Gabion__FetchDatabaseReply *reply)
{
    int rc = reply->error > 0 && reply->error < 4096 ? -reply->error : -EPROTO;

    switch (-rc) {
    case EAGAIN:
        if (reply->made != take->made) {
            take->made = reply->made;
            move(take);
        }
        return pause_or_fail(take, -ETIMEDOUT,
                             "its copy is making no progress");
    case ECANCELED: /* it is being stopped */
        return pause_or_fail(take, -EHOSTUNREACH, "it is shutting down");
    case EBUSY:
        return pause_or_fail(take, -ETIMEDOUT, "it is busy");
    case ENOENT:
        if (take->copy == 0) {
            break;
        }
        rc = try_again(
            take, fail(take, rc, "it discarded its copy during the transfer"));
        return rc != 0 ? rc : begin_over(take);
    default:
        break;
    }
    return fail(take, rc, reply->detail[0] != '\0' ? reply->detail : "refused");
}

/* A node that has answered before may be back soon. */
static bool is_worth_waiting(const struct take *take, int rc)
{
    bool has_answered = take->copy != 0 || take->made != 0;

    return rc == -EAGAIN || rc == -ETIMEDOUT ||
           (rc == -EHOSTUNREACH && has_answered);
}

/* One question and what comes of it: 0 to go on. */
static int fetch_piece(struct take *take)
{
    struct rpc_call call;
    int rc = ask(take, &call);

    if (is_worth_waiting(take, rc)) {
        rc = pause_or_fail(take, rc, "no reply");
    } else if (rc != 0) {
        rc = fail(take, rc, "no reply");
    } else if (((Gabion__FetchDatabaseReply *)call.reply)->error != 0) {
        rc = handle_refusal(take, (Gabion__FetchDatabaseReply *)call.reply);
    } else {
        rc = take_piece(take, &call);
        if (rc == -EBADMSG) {
            rc = try_again(take, rc);
        } else if (rc == 0) {
            move(take);
        }
    }
    rpc_call_clear(&call);
    return rc;
}

/* Fetch everything from the node that is asked now. */
static int fetch_all(struct take *take)
{
    int rc = begin_over(take);

    take->n_tries = 0;
    move(take);
    while (rc == 0 && (take->copy == 0 || take->offset < take->size)) {
        rc = fetch_piece(take);
        if (rc == 0 && take->copy != 0 && take->fetch->progress != nullptr) {
            take->fetch->progress(take->fetch->context, take->offset,
                                  take->size);
        }
    }
    if (rc == 0 && meta_copy_total(take->checksums,
                                   (size_t)((take->size - 1) / META_COPY_CHUNK +
                                            1)) != take->total) {
        return fail(take, -EBADMSG, "checksum mismatch in the complete copy");
    }
    return rc;
}

/* ---------------------------------------------------------------- checking */

static int look(void *context)
{
    return is_cancelled(context);
}

static int check_content(struct take *take, struct meta_sql *sql)
{
    const struct copy_fetch *fetch = take->fetch;
    struct errmsg why = { "" };
    int64_t applied = 0;
    int rc = page_convert_shard_copy(fetch->path);

    if (rc == 0) {
        rc = meta_sql_open(fetch->path, nullptr, CHECK_CACHE_KIB, sql, &why);
    }
    if (rc == 0) {
        rc = meta_schema_check(sql, fetch->path, fetch->cluster, &fetch->id,
                               &why);
    }
    if (rc == 0) {
        rc = page_scrub_run(fetch->path, UINT_MAX);
    }
    if (rc == 0) {
        sqlite3_progress_handler(sql->handle, STEPS_PER_LOOK, look, take);
        rc = meta_sql_check(sql);
    }
    if (rc == 0) {
        rc = meta_sql_integer(sql, "SELECT applied FROM counter", &applied);
        rc = meta_migrate_classify(sql, rc);
    }
    if (rc == 0 && (uint64_t)applied != take->applied) {
        rc = -EBADMSG;
    }
    if (is_cancelled(take)) {
        rc = -ECANCELED;
    }
    if (rc != 0 && why.text[0] == '\0') {
        errmsg_set(&why, "its database %s",
                   rc == -EBADMSG ? "is damaged" : "cannot be checked");
    }
    return rc == 0 ? 0 : fail(take, rc, why.text);
}

/* The file is closed while SQLite has it open: closing it would drop SQLite's
 * locks. What SQLite may have changed is synced, too. */
static int check(struct take *take)
{
    struct meta_sql sql = { 0 };
    int rc;

    (void)close(take->fd);
    take->fd = -1;
    rc = check_content(take, &sql);
    meta_sql_close(&sql);
    if (rc != 0) {
        meta_create_remove(take->fetch->path);
    }
    take->fd = open(take->fetch->path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (take->fd < 0 || (rc == 0 && fsync(take->fd) != 0)) {
        return fail_here(take, errno == ENOSPC ? -ENOSPC : -EIO);
    }
    return rc;
}

/* ------------------------------------------------------------------- all */

/* No other node can help if the file could not be opened again. */
static bool is_final(const struct take *take, int rc)
{
    return rc == 0 || take->fd < 0 || is_cancelled(take);
}

static int try_peers(struct take *take)
{
    int rc = -EINVAL;

    for (size_t i = 0; i < take->fetch->n_peers; i++) {
        take->peer = take->fetch->peers[i];
        rc = fetch_all(take);
        if (rc == 0) {
            rc = check(take);
        }
        if (is_final(take, rc)) {
            return rc;
        }
        log_warn(
            "cannot fetch a metadata replica shard=%u node=%s error=\"%s\"",
            take->fetch->id.shard, rpc_peer_address(take->peer), err_text(rc));
    }
    return rc;
}

static int begin(struct take *take)
{
    const struct copy_fetch *fetch = take->fetch;

    if (fetch->n_peers == 0) {
        errmsg_set(take->msg, "there is no node to fetch shard %u from",
                   fetch->id.shard);
        return -EINVAL;
    }
    take->data = malloc(META_COPY_CHUNK);
    if (take->data == nullptr) {
        return -ENOMEM;
    }
    meta_create_remove(fetch->path);
    take->fd = open(fetch->path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    return take->fd >= 0 ? 0
                         : fail_here(take, errno == ENOSPC ? -ENOSPC : -EIO);
}

int copy_fetch_run(const struct copy_fetch *fetch,
                   uint64_t *ret_applied,
                   struct errmsg *msg)
{
    struct take take = { .fetch = fetch, .msg = msg, .fd = -1 };
    int rc = begin(&take);

    if (rc == 0) {
        rc = try_peers(&take);
    }
    if (take.fd >= 0) {
        (void)close(take.fd);
    }
    if (rc == 0) {
        *ret_applied = take.applied;
    } else {
        meta_create_remove(fetch->path);
    }
    free(take.checksums);
    free(take.data);
    return rc;
}
