/* Writing at the end of a file (O_APPEND) that programs on other mounts may
 * append to as well: one mount at a time does. Its turn is a lock of the file,
 * of those that flock(2) takes, on a byte that it never asks for. So a mount
 * that is alone with the file leases its turns with the other locks, and they
 * cost nothing.
 *
 * The kernel sends a long write(2) as several WRITEs, and marks none as the
 * last. It does keep other writes to the file out meanwhile. So after a WRITE
 * that may continue, the turn is parked for the mount's next append to that
 * file; a timer ends it if none comes. */
#include "fusefs/ops/ops_append.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

/* A parked turn ends after this many ticks. Counting ticks instead of reading
 * the clock keeps a pause of the whole process from ending it. */
#define PARKED_TICKS 20u
#define TICK_NS      50000000L

/* A WRITE carries at most 256 pages. A direct one loses up to two of them for
 * each buffer that is not aligned: this allows for 32 buffers. */
#define FULL_WRITE_PAGES 192u

struct append_turn {
    Gabion__LockFile lock;
    struct file_lock_holder holder;
    struct inode *inode; /* held by inode_open() */
    struct file *file;   /* borrowed from inode */
    /* While it is parked; guarded by parked_lock. */
    struct append_turn *next;
    const struct handle *handle; /* that wrote last; only compared */
    bool is_replied;             /* ticks count from then on */
    unsigned n_ticks;
};

/* Guards ops_context.parked_turns and .has_turn_timer. */
static pthread_mutex_t parked_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t timer_ended = PTHREAD_COND_INITIALIZER;

/* Waits for its turn, while the keeper of the locks tries for it. */
struct turn {
    struct file_lock_wait wait;
    fuse_req_t req;
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t over;
    bool is_over;
    int rc;
    struct file_lock_view view;
};

static bool is_given_up(struct file_lock_wait *wait)
{
    (void)ops_begin(((struct turn *)wait)->req);
    return ops_is_interrupted();
}

static void wait_done(struct file_lock_wait *wait,
                      int rc,
                      const struct file_lock_view *view)
{
    struct turn *turn = (struct turn *)wait;

    (void)ops_end(turn->req);
    (void)pthread_mutex_lock(&turn->lock);
    turn->rc = rc;
    turn->view = *view;
    turn->is_over = true;
    (void)pthread_cond_signal(&turn->over);
    (void)pthread_mutex_unlock(&turn->lock);
}

static int wait_for_turn(fuse_req_t req,
                         const Gabion__LockFile *lock,
                         struct file_lock_holder *holder,
                         struct file_lock_view *ret_view)
{
    struct turn turn = { .wait = { .lock = *lock,
                                   .holder = holder,
                                   .is_given_up = is_given_up,
                                   .done = wait_done },
                         .req = req,
                         .lock = PTHREAD_MUTEX_INITIALIZER,
                         .over = PTHREAD_COND_INITIALIZER };

    file_locks_wait(ops_context(req)->client->locks, &turn.wait);
    (void)pthread_mutex_lock(&turn.lock);
    while (!turn.is_over) {
        (void)pthread_cond_wait(&turn.over, &turn.lock);
    }
    (void)pthread_mutex_unlock(&turn.lock);
    *ret_view = turn.view;
    return turn.rc;
}

/* Find the end of the file, now that no other mount can move it. Pending writes
 * are committed first, because the commit also returns the attributes. */
static int find_end(struct client *client,
                    const struct append_turn *turn,
                    const struct file_lock_view *view)
{
    struct file_attr attr;
    Gabion__Attr unused;
    int rc;

    if (view->attr.ino == 0) { /* but another mount may have truncated it */
        rc = ops_get_attr(client, turn->inode, false, &unused);
        return rc == -ENOENT ? -ESTALE : rc;
    }
    rc = file_flush(turn->file);
    if (rc == 0) {
        ops_file_attr(&view->attr, &attr);
        file_revalidate(turn->file, &attr);
    }
    return rc;
}

/* A turn that has not begun; end_turn() frees it. Errors: -ENOMEM */
static int new_turn(struct inode *inode, struct append_turn **ret_turn)
{
    struct append_turn *turn = calloc(1, sizeof *turn);
    int rc = turn != NULL ? inode_open(inode, true, &turn->file) : -ENOMEM;

    if (rc != 0) {
        free(turn);
        return rc;
    }
    turn->inode = inode;
    turn->holder.is_idle = true;
    gabion__lock_file__init(&turn->lock);
    turn->lock.ino = inode_number(inode);
    turn->lock.owner = (uintptr_t)turn; /* nobody else's while this lasts */
    turn->lock.whole = true;
    turn->lock.type = FILE_LOCK_EXCLUSIVE;
    turn->lock.first = OPS_APPEND_BYTE;
    turn->lock.last = OPS_APPEND_BYTE;
    *ret_turn = turn;
    return 0;
}

static int begin_turn(fuse_req_t req, struct append_turn *turn)
{
    struct client *client = ops_context(req)->client;
    struct file_lock_view view = { .attr.ino = 0 };
    int rc = file_locks_set(client->locks, &turn->lock, &turn->holder, &view);

    if (rc == -EBUSY) {
        rc = wait_for_turn(req, &turn->lock, &turn->holder, &view);
    }
    return rc != 0 ? rc : find_end(client, turn, &view);
}

/* The next one must see what was written, unless he is of this mount. `commit`
 * is file_flush(), or file_show() if no program is there to get its error. */
static int end_turn(struct client *client,
                    struct append_turn *turn,
                    int (*commit)(struct file *file))
{
    int rc;

    turn->lock.type = FILE_LOCK_NONE;
    rc = file_locks_set_own(client->locks, &turn->lock, &turn->holder);
    if (rc == -EREMOTE) {
        rc = commit(turn->file);
    }
    (void)file_locks_begin_close(client->locks, turn->lock.ino, &turn->holder);
    file_locks_close(client->locks, turn->lock.ino, &turn->holder, false);
    inode_close(turn->inode);
    free(turn);
    return rc;
}

/* ------------------------------------------------------------ parked turns */

/* The parked turn of the file, or NULL. If `handle` is not NULL, only a turn
 * that it has parked. */
static struct append_turn *unpark(struct ops_context *context,
                                  const struct inode *inode,
                                  const struct handle *handle)
{
    struct append_turn **link = &context->parked_turns;
    struct append_turn *turn;

    (void)pthread_mutex_lock(&parked_lock);
    while (
        (turn = *link) != NULL &&
        (turn->inode != inode || (handle != NULL && turn->handle != handle))) {
        link = &turn->next;
    }
    if (turn != NULL) {
        *link = turn->next;
    }
    (void)pthread_mutex_unlock(&parked_lock);
    return turn;
}

/* Count a tick. Returns the list of turns that it ends. */
static struct append_turn *tick_locked(struct ops_context *context)
{
    struct append_turn **link = &context->parked_turns;
    struct append_turn *expired = NULL;

    while (*link != NULL) {
        struct append_turn *turn = *link;

        if (!turn->is_replied || ++turn->n_ticks < PARKED_TICKS) {
            link = &turn->next;
        } else {
            *link = turn->next;
            turn->next = expired;
            expired = turn;
        }
    }
    return expired;
}

static void end_turns(struct client *client, struct append_turn *turn)
{
    while (turn != NULL) {
        struct append_turn *next = turn->next;

        (void)end_turn(client, turn, file_show);
        turn = next;
    }
}

static void *run_timer(void *argument)
{
    struct ops_context *context = argument;

    (void)pthread_mutex_lock(&parked_lock);
    while (context->parked_turns != NULL) {
        struct append_turn *expired = tick_locked(context);

        (void)pthread_mutex_unlock(&parked_lock);
        end_turns(context->client, expired);
        (void)nanosleep(&(struct timespec){ .tv_nsec = TICK_NS }, NULL);
        (void)pthread_mutex_lock(&parked_lock);
    }
    context->has_turn_timer = false;
    (void)pthread_cond_broadcast(&timer_ended);
    (void)pthread_mutex_unlock(&parked_lock);
    return NULL;
}

/* Returns false if there is no thread for the timer. */
static bool park(struct ops_context *context,
                 struct append_turn *turn,
                 const struct handle *handle)
{
    pthread_t timer;
    bool is_parked;

    (void)pthread_mutex_lock(&parked_lock);
    if (!context->has_turn_timer &&
        pthread_create(&timer, NULL, run_timer, context) == 0) {
        (void)pthread_detach(timer);
        context->has_turn_timer = true;
    }
    is_parked = context->has_turn_timer;
    if (is_parked) {
        turn->handle = handle;
        turn->is_replied = false;
        turn->n_ticks = 0;
        turn->next = context->parked_turns;
        context->parked_turns = turn;
    }
    (void)pthread_mutex_unlock(&parked_lock);
    return is_parked;
}

void ops_append_replying(struct ops_context *context,
                         const struct handle *handle)
{
    (void)pthread_mutex_lock(&parked_lock);
    for (struct append_turn *turn = context->parked_turns; turn != NULL;
         turn = turn->next) {
        turn->is_replied = turn->is_replied || turn->handle == handle;
    }
    (void)pthread_mutex_unlock(&parked_lock);
}

void ops_append_close(struct ops_context *context, const struct handle *handle)
{
    struct append_turn *turn =
        handle->is_writable ? unpark(context, handle->inode, handle) : NULL;

    if (turn != NULL) {
        (void)end_turn(context->client, turn, file_show);
    }
}

void ops_append_stop(struct ops_context *context)
{
    (void)pthread_mutex_lock(&parked_lock);
    while (context->has_turn_timer) {
        (void)pthread_cond_wait(&timer_ended, &parked_lock);
    }
    (void)pthread_mutex_unlock(&parked_lock);
}

/* ----------------------------------------------------------------- appends */

/* The kernel ends a WRITE when it is full. It also ends a cached one after a
 * first page that it has filled only in part. */
bool ops_append_may_continue(uint64_t offset, size_t size, bool is_cached)
{
    size_t page_size = (size_t)sysconf(_SC_PAGESIZE);
    bool is_full = size >= FULL_WRITE_PAGES * page_size;

    if (!is_cached) {
        return is_full;
    }
    return (offset + size) % page_size == 0 && (is_full || size < page_size);
}

static bool is_lost(const struct append_turn *turn)
{
    return __atomic_load_n(&turn->holder.is_lost, __ATOMIC_SEQ_CST);
}

/* Continue the file's parked turn `*turn`, or begin one if that is NULL. A turn
 * that has expired with the session is replaced: no program relies on it. The
 * caller ends `*turn`, unless it is NULL, also after an error. */
static int take_turn(fuse_req_t req,
                     struct inode *inode,
                     struct append_turn **turn)
{
    struct client *client = ops_context(req)->client;

    for (;;) {
        int rc = 0;

        if (*turn == NULL) {
            rc = new_turn(inode, turn);
            rc = rc != 0 ? rc : begin_turn(req, *turn);
        }
        if (rc != 0) {
            return rc;
        }
        rc = file_locks_check(client->locks, (*turn)->lock.ino,
                              &(*turn)->holder);
        if (!is_lost(*turn)) {
            return rc;
        }
        (void)end_turn(client, *turn, file_show);
        *turn = NULL;
    }
}

/* Only a turn that expires during the write fences the file. Earlier appends
 * are late data like any other: see file_store_lose(). */
static int write_in_turn(struct append_turn *turn,
                         const uint8_t *data,
                         size_t size)
{
    int rc;

    __atomic_store_n(&turn->holder.is_idle, false, __ATOMIC_SEQ_CST);
    rc = is_lost(turn) ? -EIO : file_write(turn->file, 0, size, data, true);
    __atomic_store_n(&turn->holder.is_idle, true, __ATOMIC_SEQ_CST);
    return rc;
}

int ops_append(fuse_req_t req,
               struct handle *handle,
               const uint8_t *data,
               size_t size,
               bool may_continue)
{
    struct ops_context *context = ops_context(req);
    struct append_turn *turn = unpark(context, handle->inode, NULL);
    int end_rc;
    int rc;

    if (turn == NULL && !may_continue && inode_is_own(handle->inode)) {
        return file_write(handle->file, 0, size, data, true);
    }
    rc = take_turn(req, handle->inode, &turn);
    if (rc == 0) {
        rc = write_in_turn(turn, data, size);
    }
    if (turn == NULL ||
        (rc == 0 && may_continue && park(context, turn, handle))) {
        return rc;
    }
    end_rc = end_turn(context->client, turn, file_flush);
    return rc != 0 ? rc : end_rc;
}
