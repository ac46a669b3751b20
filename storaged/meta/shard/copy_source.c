#include "storaged/meta/shard/copy_source.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <sys/stat.h>
#include <unistd.h>

#include <sqlite3.h>

#include "common/clock.h"
#include "common/local_dir.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "proto/raft.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/db/meta_copy.h"
#include "storaged/meta/shard/meta_reply.h"

/* A copy is kept this long after the last request. If that was for its end, it
 * soon returns its space, for which writers may be waiting. */
constexpr int IDLE_MS = 60000;
constexpr int DELIVERED_MS = 2000;

/* Maximum number of queued requests; more fail with EBUSY. */
constexpr unsigned WAITING_MAX = 256;

/* A group whose database is here, and its copy. */
struct source_group {
    uint32_t group;
    struct meta_db *db;     /* borrowed */
    bool is_leaving;        /* under the source's lock: to be removed */
    uint64_t id;            /* of the copy; 0: there is none */
    struct meta_copy *copy; /* owned or NULL: the thread's */
    int64_t expires_ms;     /* of the copy; the thread's */
    int64_t began_ms;       /* when it was begun; the thread's */
    LIST_ENTRY(source_group) link;
};

struct waiting {
    struct rpc_request *rpc; /* owned */
    STAILQ_ENTRY(waiting) link;
};

struct copy_source {
    char *dir; /* owned */
    uint64_t cluster;
    uint64_t reserve;
    int64_t idle_ms;
    uint64_t next_id; /* the thread's: never the same after a restart */

    struct worker worker;

    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t left;  /* a group has been removed */
    /* owned; while the worker runs, only it removes and frees groups */
    LIST_HEAD(, source_group) groups;
    STAILQ_HEAD(, waiting) waiting; /* owned */
    size_t n_waiting;
    bool is_running;
};

/* ---------------------------------------------------------------- copies */

static void drop_copy(struct source_group *group)
{
    meta_copy_free(group->copy);
    group->copy = nullptr;
    group->id = 0;
}

/* The bytes that the unfinished copies have yet to write. */
static uint64_t count_unwritten(struct copy_source *source)
{
    const struct source_group *group;
    uint64_t size = 0;

    LOCK_GUARD(&source->lock);
    LIST_FOREACH (group, &source->groups, link) {
        struct meta_copy_state state = { .is_ready = true };

        if (group->copy != nullptr) {
            meta_copy_get_state(group->copy, &state);
        }
        size += state.is_ready ? 0 : state.size - MIN(state.made, state.size);
    }
    return size;
}

static int make_copy(struct copy_source *source,
                     const struct source_group *group,
                     uint64_t applied_min,
                     struct meta_copy **ret_copy)
{
    char *file = sqlite3_mprintf("%s/shard-%u-%llx.copy", source->dir,
                                 group->group, source->next_id);
    int rc = -ENOMEM;

    if (file != nullptr) {
        rc = meta_copy_begin(group->db, file, applied_min,
                             source->reserve + count_unwritten(source),
                             ret_copy);
    }
    sqlite3_free(file);
    return rc;
}

/* Begin a new copy to replace the existing one, which is kept if the database
 * has not applied `applied_min`. Errors: those of meta_copy_begin() */
static int begin_copy(struct copy_source *source,
                      struct source_group *group,
                      uint64_t applied_min)
{
    struct meta_copy *copy;
    int rc = make_copy(source, group, applied_min, &copy);

    if (rc == -ENOSPC && group->copy != nullptr) {
        drop_copy(group);
        rc = make_copy(source, group, applied_min, &copy);
    }
    if (rc != 0) {
        log_warn("cannot copy metadata shard=%u error=\"%s\"", group->group,
                 err_text(rc));
        return rc;
    }
    drop_copy(group);
    group->copy = copy;
    group->id = source->next_id++;
    group->began_ms = clock_mono_ms();
    return 0;
}

/* Advance the group's copy. A failed copy is dropped; the next request begins a
 * new one. Others may have taken the room since it began. */
static void step_copy(const struct copy_source *source,
                      struct source_group *group)
{
    struct meta_copy_state state;
    int rc = meta_copy_check_space(source->dir, 0, source->reserve);

    if (rc == 0) {
        rc = meta_copy_step(group->copy);
    }
    if (rc != 0) {
        log_warn("copy of metadata failed shard=%u error=\"%s\"", group->group,
                 err_text(rc));
        drop_copy(group);
        return;
    }
    meta_copy_get_state(group->copy, &state);
    if (state.is_ready) {
        log_info("metadata copied shard=%u applied=%" PRIu64 " bytes=%" PRIu64
                 " ms=%" PRId64,
                 group->group, state.applied, state.size,
                 clock_mono_ms() - group->began_ms);
    }
}

static bool is_copying(const struct source_group *group)
{
    struct meta_copy_state state;

    if (group->copy == nullptr) {
        return false;
    }
    meta_copy_get_state(group->copy, &state);
    return !state.is_ready;
}

/* The copy that is being made: one at a time, in the order of the list. */
static struct source_group *find_work(const struct copy_source *source)
{
    struct source_group *group = LIST_FIRST(&source->groups);

    while (group != nullptr && !is_copying(group)) {
        group = LIST_NEXT(group, link);
    }
    return group;
}

/* ----------------------------------------------------------------- replies */

static void answer_chunk(struct source_group *group,
                         const struct meta_copy_state *state,
                         struct rpc_request *rpc)
{
    const Gabion__FetchDatabaseRequest *request =
        (const Gabion__FetchDatabaseRequest *)rpc_request_message(rpc);
    Gabion__FetchDatabaseReply reply;
    struct buf *buf;
    size_t size = 0;
    int rc;

    if (request->offset % META_COPY_CHUNK != 0 ||
        request->offset >= state->size) {
        meta_reply_error(rpc, EINVAL, "invalid offset in the database copy");
        return;
    }
    buf = buf_new(META_COPY_CHUNK);
    if (buf == nullptr) {
        meta_reply_error(rpc, ENOMEM, nullptr);
        return;
    }
    gabion__fetch_database_reply__init(&reply);
    reply.copy = group->id;
    reply.size = state->size;
    reply.applied = state->applied;
    reply.total = state->total;
    rc = meta_copy_read(group->copy, request->offset, buf->data, &size,
                        &reply.checksum);
    if (rc != 0) {
        log_warn("copy of metadata is damaged shard=%u error=\"%s\"",
                 group->group, err_text(rc));
        drop_copy(group);
        meta_reply_error(rpc, ENOENT, "the database copy is damaged");
    } else {
        rpc_reply(rpc, &reply.base, buf, 0, size);
    }
    buf_unref(buf);
}

static void answer_progress(const struct source_group *group,
                            const struct meta_copy_state *state,
                            struct rpc_request *rpc)
{
    Gabion__FetchDatabaseReply reply;

    gabion__fetch_database_reply__init(&reply);
    reply.error = EAGAIN;
    reply.copy = group->id;
    reply.size = state->size;
    reply.made = state->made;
    reply.applied = state->applied;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

/* Find or begin the copy for the request. Errors: -ENOENT the copy that it
 * names no longer exists; those of meta_copy_begin() */
static int find_copy(struct copy_source *source,
                     struct source_group *group,
                     const Gabion__FetchDatabaseRequest *request,
                     struct meta_copy_state *ret_state)
{
    int rc;

    if (group->copy != nullptr) {
        bool is_wanted;

        meta_copy_get_state(group->copy, ret_state);
        is_wanted = request->copy == 0
                        ? ret_state->applied >= request->applied_min
                        : request->copy == group->id;
        if (is_wanted) {
            return 0;
        }
    }
    if (request->copy != 0) {
        return -ENOENT;
    }
    rc = begin_copy(source, group, request->applied_min);
    if (rc == 0) {
        meta_copy_get_state(group->copy, ret_state);
    }
    return rc;
}

static void answer(struct copy_source *source,
                   struct source_group *group,
                   struct rpc_request *rpc)
{
    const Gabion__FetchDatabaseRequest *request =
        (const Gabion__FetchDatabaseRequest *)rpc_request_message(rpc);
    struct meta_copy_state state;
    bool is_end;
    int rc;

    if (group == nullptr) {
        meta_reply_error(rpc, ENOENT, "this node has no replica of the shard");
        return;
    }
    rc = find_copy(source, group, request, &state);
    if (rc != 0) {
        meta_reply_error(rpc, -rc, nullptr);
        return;
    }
    is_end = state.is_ready && request->offset < state.size &&
             state.size - request->offset <= META_COPY_CHUNK;
    group->expires_ms = clock_mono_ms() +
                        MIN(source->idle_ms, is_end ? DELIVERED_MS : INT64_MAX);
    if (state.is_ready) {
        answer_chunk(group, &state, rpc);
    } else {
        answer_progress(group, &state, rpc);
    }
}

/* ---------------------------------------------------------------- thread */

static struct source_group *find_leaving(const struct copy_source *source)
{
    struct source_group *group = LIST_FIRST(&source->groups);

    while (group != nullptr && !group->is_leaving) {
        group = LIST_NEXT(group, link);
    }
    return group;
}

/* A group whose copy has expired. If there is none, returns NULL and sets
 * `*ret_delay_ms` to the time until the next expiry, or WORKER_NO_TIMER. */
static struct source_group *find_idle(const struct copy_source *source,
                                      int64_t *ret_delay_ms)
{
    int64_t now_ms = clock_mono_ms();
    struct source_group *g;

    *ret_delay_ms = WORKER_NO_TIMER;
    LIST_FOREACH (g, &source->groups, link) {
        int64_t left_ms = g->expires_ms - now_ms;

        if (g->copy == nullptr) {
            continue;
        }
        if (left_ms <= 0) {
            return g;
        }
        if (*ret_delay_ms < 0 || left_ms < *ret_delay_ms) {
            *ret_delay_ms = left_ms;
        }
    }
    return nullptr;
}

static void unlink_group_locked(struct copy_source *source,
                                struct source_group *group)
{
    LIST_REMOVE(group, link);
    free(group);
    (void)pthread_cond_broadcast(&source->left);
}

static struct waiting *take_waiting_locked(struct copy_source *source)
{
    struct waiting *waiting = STAILQ_FIRST(&source->waiting);

    if (waiting != nullptr) {
        STAILQ_REMOVE_HEAD(&source->waiting, link);
        source->n_waiting--;
    }
    return waiting;
}

static struct source_group *find_group(const struct copy_source *source,
                                       uint32_t number)
{
    struct source_group *group = LIST_FIRST(&source->groups);

    while (group != nullptr && group->group != number) {
        group = LIST_NEXT(group, link);
    }
    return group;
}

static uint32_t group_of(const struct rpc_request *rpc)
{
    const Gabion__FetchDatabaseRequest *request =
        (const Gabion__FetchDatabaseRequest *)rpc_request_message(rpc);

    return request->group;
}

/* Do one item of work, releasing the lock meanwhile. Removals come first, then
 * requests, which take a millisecond each, then a step of a copy. Groups stay
 * valid, because only this thread frees them. Returns whether there was work.
 */
static bool work_locked(struct copy_source *source, int64_t *ret_delay_ms)
{
    struct source_group *leaving = find_leaving(source);
    struct source_group *idle = find_idle(source, ret_delay_ms);
    struct source_group *work = find_work(source);
    struct source_group *asked = nullptr;
    struct waiting *waiting = nullptr;

    if (leaving == nullptr && idle == nullptr) {
        waiting = take_waiting_locked(source);
        asked = waiting != nullptr ? find_group(source, group_of(waiting->rpc))
                                   : nullptr;
        if (waiting == nullptr && work == nullptr) {
            return false;
        }
    }
    (void)pthread_mutex_unlock(&source->lock);
    if (leaving != nullptr) {
        drop_copy(leaving);
    } else if (idle != nullptr) {
        drop_copy(idle);
    } else if (waiting != nullptr) {
        answer(source, asked, waiting->rpc);
        free(waiting);
    } else {
        step_copy(source, work);
    }
    (void)pthread_mutex_lock(&source->lock);
    if (leaving != nullptr) {
        unlink_group_locked(source, leaving);
    }
    return true;
}

/* worker_step */
static int64_t run(void *context)
{
    struct copy_source *source = context;
    int64_t delay_ms;
    bool has_worked;

    (void)pthread_mutex_lock(&source->lock);
    has_worked = work_locked(source, &delay_ms);
    (void)pthread_mutex_unlock(&source->lock);
    return has_worked ? 0 : delay_ms;
}

static void handle_fetch(struct rpc_request *rpc, void *context)
{
    struct copy_source *source = context;
    struct waiting *waiting;
    int error = 0;

    if (!meta_request_is_for(rpc, source->cluster)) {
        return;
    }
    waiting = calloc(1, sizeof *waiting);
    if (waiting == nullptr) {
        meta_reply_error(rpc, ENOMEM, nullptr);
        return;
    }
    waiting->rpc = rpc;
    (void)pthread_mutex_lock(&source->lock);
    if (!source->is_running) {
        error = ECANCELED;
    } else if (source->n_waiting == WAITING_MAX) {
        error = EBUSY;
    } else {
        STAILQ_INSERT_TAIL(&source->waiting, waiting, link);
        source->n_waiting++;
        worker_wake(&source->worker);
    }
    (void)pthread_mutex_unlock(&source->lock);
    if (error != 0) {
        free(waiting);
        meta_reply_error(rpc, error, nullptr);
    }
}

/* ---------------------------------------------------------------- groups */

int copy_source_add(struct copy_source *source,
                    uint32_t group,
                    struct meta_db *db)
{
    struct source_group *added = calloc(1, sizeof *added);
    int rc = 0;

    if (added == nullptr) {
        return -ENOMEM;
    }
    added->group = group;
    added->db = db;
    (void)pthread_mutex_lock(&source->lock);
    if (find_group(source, group) == nullptr) {
        LIST_INSERT_HEAD(&source->groups, added, link);
    } else {
        rc = -EEXIST;
    }
    (void)pthread_mutex_unlock(&source->lock);
    if (rc != 0) {
        free(added);
    }
    return rc;
}

void copy_source_remove(struct copy_source *source, uint32_t group)
{
    struct source_group *found;

    LOCK_GUARD(&source->lock);
    while ((found = find_group(source, group)) != nullptr) {
        if (!source->is_running) {
            drop_copy(found);
            unlink_group_locked(source, found);
            break;
        }
        found->is_leaving = true;
        worker_wake(&source->worker);
        (void)pthread_cond_wait(&source->left, &source->lock);
    }
}

/* --------------------------------------------------------------- lifecycle */

/* Create the directory, or remove the copies that an earlier process left in
 * it. */
static int empty_directory(const char *path)
{
    if (mkdir(path, 0700) != 0 && errno != EEXIST) {
        return errno == ENOSPC ? -ENOSPC : -EIO;
    }
    LOCAL_DIR(dir, AT_FDCWD, path);
    if (dir.rc != 0) {
        return -EIO;
    }
    while (local_dir_next(&dir)) {
        if (strncmp(dir.name, "shard-", 6) == 0) {
            (void)unlinkat(dir.fd, dir.name, 0);
        }
    }
    return 0;
}

static struct copy_source *source_new(const struct copy_source_config *config)
{
    struct copy_source *source = calloc(1, sizeof *source);

    if (source == nullptr) {
        return nullptr;
    }
    source->cluster = config->cluster;
    source->reserve = config->reserve;
    source->idle_ms = config->idle_ms != 0 ? config->idle_ms : IDLE_MS;
    source->next_id = (uint64_t)clock_real_ns();
    STAILQ_INIT(&source->waiting);
    (void)pthread_mutex_init(&source->lock, nullptr);
    (void)pthread_cond_init(&source->left, nullptr);
    source->dir = strdup(config->dir);
    if (source->dir == nullptr) {
        copy_source_free(source);
        return nullptr;
    }
    return source;
}

int copy_source_new(const struct copy_source_config *config,
                    struct copy_source **ret_source,
                    struct errmsg *msg)
{
    int rc = empty_directory(config->dir);

    if (rc != 0) {
        errmsg_set(msg, "cannot use the directory %s: %s", config->dir,
                   err_text(rc));
        return rc;
    }
    *ret_source = source_new(config);
    if (*ret_source == nullptr) {
        errmsg_set(msg, "out of memory");
        return -ENOMEM;
    }
    return 0;
}

void copy_source_free(struct copy_source *source)
{
    if (source == nullptr) {
        return;
    }
    assert(!source->is_running && LIST_EMPTY(&source->groups));
    (void)pthread_cond_destroy(&source->left);
    (void)pthread_mutex_destroy(&source->lock);
    free(source->dir);
    free(source);
}

int copy_source_start(struct copy_source *source)
{
    int rc;

    LOCK_GUARD(&source->lock);
    rc = worker_start_shared(&source->worker, "copy_source", run, source, 0);
    source->is_running = rc == 0;
    return rc;
}

void copy_source_stop(struct copy_source *source)
{
    struct source_group *group;
    struct waiting *waiting;

    worker_stop(&source->worker);
    LOCK_GUARD(&source->lock);
    source->is_running = false;
    LIST_FOREACH (group, &source->groups, link) {
        drop_copy(group);
    }
    (void)pthread_cond_broadcast(&source->left);
    while ((waiting = take_waiting_locked(source)) != nullptr) {
        meta_reply_error(waiting->rpc, ECANCELED, nullptr);
        free(waiting);
    }
}

void copy_source_bind(struct copy_source *source, struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_COPY_SOURCE, source);
}
