#include "client/inode/layout_cache.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <sys/stat.h>

#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/hash_table.h"
#include "common/thread/lock_guard.h"
#include "common/thread/thread_pool.h"
#include "proto/stubs.pb-c.h"

#include "client/inode/file_meta.h"

/* Approximate memory of a layout besides its encoded size, and of one that has
 * not arrived yet. */
constexpr unsigned LAYOUT_SIZE = 640;
constexpr unsigned REQUESTED_SIZE = 8192;

/* For how long after its request a reader waits for a prefetched layout. */
constexpr int AWAIT_MS = 500;

/* Slots for the files that have left the cache. */
constexpr unsigned TAKEN_MAX = 1024;

/* A prefetched layout costs one credit. One that is used earns CREDIT_USED.
 * While the cache has room, an unused one may still be used later, so each
 * request also earns CREDIT_REQUEST. That many layouts hardly slow a request.
 * Each millisecond of the round trip adds as much to the initial credit. */
constexpr unsigned CREDIT_MAX = 512;
constexpr unsigned CREDIT_USED = 3;
constexpr unsigned CREDIT_REQUEST = 16;

/* The files of a tree that one request considers. */
constexpr unsigned CANDIDATES_MAX = 512;
constexpr unsigned BATCHES_MAX = CANDIDATES_MAX / LAYOUTS_ALSO_MAX;

/* A read of the next file of the plan raises the *streak* by STREAK_NEXT, and
 * one within a reply's length by one. Any other halves it. From STREAK_MIN on,
 * the order counts as predicted. */
constexpr unsigned STREAK_NEXT = 3;
constexpr unsigned STREAK_MIN = 6;
constexpr unsigned STREAK_MAX = 32;

/* The data of at most this many files is then read ahead. */
constexpr unsigned EXPECTED_MAX = 320;

/* The read of a renamed file pays for the prefetching at this many renames. */
constexpr unsigned RENAMES_PER_READ = 16;

struct entry {
    struct hash_link link;
    TAILQ_ENTRY(entry) by_age;
    /* Owned; NULL: it has not arrived yet. */
    Gabion__GetLayoutReply *layout CACHED;
    size_t size CACHED;           /* of `layout` */
    int64_t due_ms CACHED;        /* readers wait for it until then */
    uint64_t expected_end CACHED; /* its data is read ahead up to here */
};

/* The files that may be read next, in that order. */
struct candidates {
    size_t n CACHED;
    size_t next CACHED; /* the first one that has not been used */
    uint64_t inos[CANDIDATES_MAX] CACHED;
};

struct layout_cache {
    struct layout_cache_config config CACHED;
    struct thread_pool *pool CACHED; /* owned: runs batches */
    pthread_mutex_t lock;            /* guards what follows */
    pthread_cond_t arrived;          /* a batch has ended */
    _Atomic size_t credit CACHED;
    struct hash_table by_ino CACHED;
    TAILQ_HEAD(, entry) unused CACHED; /* owned; the oldest first */
    size_t size CACHED;                /* of `unused` */
    /* By hash: files not to prefetch again yet. */
    uint64_t taken[TAKEN_MAX] CACHED;
    uint64_t
        /* By hash: files that this client has renamed. */
        renamed[TAKEN_MAX] CACHED;
    unsigned n_paid_renames CACHED;
    bool has_requested CACHED;
    /* The latest ones; `next` follows the reader. */
    struct candidates plan CACHED;
    unsigned streak CACHED;
    /* Uses before the next background requests. */
    unsigned n_until_batches CACHED;
    /* More data is read ahead once so many files or bytes have been used. */
    size_t n_until_data CACHED;
    uint64_t size_until_data CACHED;
};

/* One request, with the layouts that it prefetches. */
struct batch {
    struct pool_job job;        /* first, so that run() can cast it */
    struct layout_cache *ahead; /* borrowed */
    Gabion__GetLayoutRequest request;
    uint64_t also[LAYOUTS_ALSO_MAX];
};

/* Free the entry, which may be NULL, and hand over its layout, if any. */
static Gabion__GetLayoutReply *remove_locked(struct layout_cache *ahead,
                                             struct entry *entry)
{
    Gabion__GetLayoutReply *layout = nullptr;

    if (entry != nullptr) {
        layout = entry->layout;
        TAILQ_REMOVE(&ahead->unused, entry, by_age);
        hash_table_remove(&ahead->by_ino, &entry->link);
        ahead->size -= entry->size;
        free(entry);
    }
    return layout;
}

static void shrink_locked(struct layout_cache *ahead, size_t size)
{
    while (ahead->size > size) {
        gabion__get_layout_reply__free_unpacked(
            remove_locked(ahead, TAILQ_FIRST(&ahead->unused)), nullptr);
    }
}

static struct entry *find_locked(const struct layout_cache *ahead, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&ahead->by_ino, hash_u64(ino)),
                      struct entry, link);
}

/* The file's entry if its layout has been requested and has not arrived. */
static struct entry *find_requested_locked(const struct layout_cache *ahead,
                                           uint64_t ino)
{
    struct entry *entry = find_locked(ahead, ino);

    return entry != nullptr && entry->layout == nullptr ? entry : nullptr;
}

static Gabion__GetLayoutReply *take_locked(struct layout_cache *ahead,
                                           uint64_t ino)
{
    ahead->taken[hash_u64(ino) % TAKEN_MAX] = ino;
    return remove_locked(ahead, find_locked(ahead, ino));
}

/* Whether the layout is current. A rename by this client changes only the
 * ctime, which is then corrected. */
static bool revalidate(const struct layout_cache *ahead,
                       Gabion__Attr *fetched,
                       bool was_renamed)
{
    struct inode *inode = inode_find(ahead->config.inodes, fetched->ino);
    Gabion__Attr attr;
    bool is = inode != nullptr && inode_attr(inode, &attr) &&
              attr.data_version == fetched->data_version;

    inode_put(inode);
    if (is && was_renamed && attr.mtime_ns == fetched->mtime_ns &&
        attr.attr_version == fetched->attr_version && attr.nlink > 0) {
        fetched->ctime_ns = attr.ctime_ns;
    }
    return is && attr.ctime_ns == fetched->ctime_ns;
}

/* Returns whether the file has been renamed since it was last read. */
static bool take_renamed(struct layout_cache *ahead, uint64_t ino)
{
    LOCK_GUARD(&ahead->lock);
    uint64_t *slot = &ahead->renamed[hash_u64(ino) % TAKEN_MAX];

    if (*slot != ino) {
        return false;
    }
    *slot = 0;
    ahead->n_paid_renames = RENAMES_PER_READ;
    return true;
}

/* Record the use of a prefetched layout. */
static void follow_locked(struct layout_cache *ahead, uint64_t ino)
{
    struct candidates *plan = &ahead->plan;
    size_t end = MIN(plan->next + LAYOUTS_ALSO_MAX, plan->n);
    size_t i = plan->next - MIN(plan->next, LAYOUTS_ALSO_MAX);

    while (i < end && plan->inos[i] != ino) {
        i++;
    }
    if (i < end) {
        ahead->streak += i == plan->next ? STREAK_NEXT : 1;
        ahead->streak = MIN(ahead->streak, STREAK_MAX);
        plan->next = i + 1;
    } else {
        ahead->streak /= 2;
    }
    ahead->n_until_batches -= ahead->n_until_batches > 0;
    ahead->credit = MIN(ahead->credit + CREDIT_USED, CREDIT_MAX);
}

/* Read the data of the files after `used` ahead. That happens half a window at
 * a time, so that files which share a chunk are seen together. */
static void expect_data(struct layout_cache *ahead,
                        const Gabion__GetLayoutReply *used)
{
    uint64_t window = file_store_expected_max(ahead->config.files);
    const struct candidates *plan = &ahead->plan;
    struct file_meta_ahead data = { .n = 0 };
    uint64_t size = MIN(used->attr->size, window);
    size_t n = 0;

    LOCK_GUARD(&ahead->lock);
    ahead->n_until_data -= ahead->n_until_data > 0;
    ahead->size_until_data -= MIN(ahead->size_until_data, size);
    if (ahead->streak < STREAK_MIN ||
        (ahead->n_until_data > 0 && ahead->size_until_data > 0)) {
        return;
    }
    for (; plan->next + n < plan->n && n < EXPECTED_MAX && size < window; n++) {
        struct entry *entry = find_locked(ahead, plan->inos[plan->next + n]);

        if (entry != nullptr && entry->layout == nullptr) {
            break;
        }
        if (entry != nullptr) {
            uint64_t end = MIN(entry->layout->attr->size, window - size);

            file_meta_collect(entry->layout, entry->expected_end, end, &data);
            entry->expected_end = MAX(entry->expected_end, end);
            size += end;
        }
    }
    ahead->n_until_data = n / 2;
    ahead->size_until_data = window / 2;
    file_store_expect(ahead->config.files, data.pieces, data.n);
    free(data.pieces);
}

static Gabion__GetLayoutReply *take_unused(struct layout_cache *ahead,
                                           uint64_t ino)
{
    struct entry *entry;

    LOCK_GUARD(&ahead->lock);
    while ((entry = find_requested_locked(ahead, ino)) != nullptr &&
           clock_cond_wait(&ahead->arrived, &ahead->lock, entry->due_ms)) {
    }
    entry = find_locked(ahead, ino);
    if (entry != nullptr && entry->layout != nullptr) {
        follow_locked(ahead, ino);
    } else {
        ahead->streak /= 2;
        ahead->n_until_batches = 0;
        ahead->n_until_data = 0;
    }
    if (ahead->taken[hash_u64(ino) % TAKEN_MAX] == ino) {
        memset(ahead->taken, 0, sizeof ahead->taken); /* another pass begins */
    }
    return take_locked(ahead, ino);
}

/* If one layout is outdated, its neighbours probably are, and they would keep
 * newer ones from being prefetched. */
static Gabion__GetLayoutReply *take(struct layout_cache *ahead, uint64_t ino)
{
    Gabion__GetLayoutReply *layout = take_unused(ahead, ino);
    bool was_renamed = take_renamed(ahead, ino);

    if (layout == nullptr || revalidate(ahead, layout->attr, was_renamed)) {
        return layout;
    }
    gabion__get_layout_reply__free_unpacked(layout, nullptr);
    LOCK_GUARD(&ahead->lock);
    shrink_locked(ahead, 0);
    return nullptr;
}

/* They also become the plan. Files that have been opened before are left out,
 * unless they are leased: a write needs the layout of a small file whatever the
 * kernel has cached. */
static void list_candidates(struct layout_cache *ahead,
                            uint64_t ino,
                            struct candidates *ret_near)
{
    size_t n = ahead->config.near(
        ahead->config.names, ino,
        ahead->credit >= LAYOUTS_ALSO_MAX ? CANDIDATES_MAX : LAYOUTS_ALSO_MAX,
        ret_near->inos);

    ret_near->n = ret_near->next = 0;
    for (size_t i = 0; i < n; i++) {
        struct inode_info info =
            inode_info_of(ahead->config.inodes, ret_near->inos[i]);

        if (!info.was_opened || info.has_file_lease) {
            ret_near->inos[ret_near->n++] = ret_near->inos[i];
        }
    }
    LOCK_GUARD(&ahead->lock);
    ahead->plan = *ret_near;
}

/* Fill a batch from the next candidates. At least one layout is always
 * prefetched, to detect when that pays off again. */
static void choose(struct layout_cache *ahead,
                   struct candidates *near,
                   struct batch *batch)
{
    LOCK_GUARD(&ahead->lock);
    if (!ahead->has_requested) {
        ahead->credit =
            LAYOUTS_ALSO_MAX +
            CREDIT_REQUEST * meta_client_round_trip_ms(ahead->config.meta);
    }
    ahead->credit =
        MAX(ahead->credit,
            ahead->size < ahead->config.size_max / 4 * 3 ? CREDIT_REQUEST : 1);
    batch->request.also = batch->also;
    while (near->next < near->n && batch->request.n_also < LAYOUTS_ALSO_MAX &&
           ahead->credit > 0) {
        uint64_t ino = near->inos[near->next++];
        bool is_new = ahead->taken[hash_u64(ino) % TAKEN_MAX] != ino &&
                      find_locked(ahead, ino) == nullptr;
        struct entry *entry = is_new ? calloc(1, sizeof *entry) : nullptr;

        if (entry != nullptr) {
            ahead->has_requested = true;
            entry->size = REQUESTED_SIZE;
            entry->due_ms = clock_mono_ms() + AWAIT_MS;
            hash_table_insert(&ahead->by_ino, &entry->link, hash_u64(ino));
            TAILQ_INSERT_TAIL(&ahead->unused, entry, by_age);
            ahead->size += entry->size;
            batch->also[batch->request.n_also++] = ino;
            ahead->credit--;
        }
    }
}

/* Cache a prefetched layout, if it is valid and complete. */
static void keep(struct layout_cache *ahead, ProtobufCBinaryData encoded)
{
    Gabion__GetLayoutReply *layout =
        gabion__get_layout_reply__unpack(nullptr, encoded.len, encoded.data);
    bool is_valid = layout != nullptr && layout->error == 0 &&
                    layout->attr != nullptr &&
                    layout->attr->size <= INT64_MAX && layout->end &&
                    validate_layout_reply(layout, nullptr) == 0;
    LOCK_GUARD(&ahead->lock);
    struct entry *entry =
        is_valid ? find_requested_locked(ahead, layout->attr->ino) : nullptr;

    if (entry != nullptr) {
        entry->layout = layout;
        entry->size = LAYOUT_SIZE + encoded.len;
        ahead->size = ahead->size - REQUESTED_SIZE + entry->size;
    } else {
        gabion__get_layout_reply__free_unpacked(layout, nullptr);
    }
}

static int fetch(const struct batch *batch, Gabion__GetLayoutReply **ret_reply)
{
    struct layout_cache *ahead = batch->ahead;
    int rc =
        meta_client_get_layout(ahead->config.meta, &batch->request, ret_reply);

    for (size_t i = 0; rc == 0 && i < (*ret_reply)->n_also; i++) {
        keep(ahead, (*ret_reply)->also[i]);
    }
    LOCK_GUARD(&ahead->lock);
    for (size_t i = 0; i < batch->request.n_also; i++) {
        struct entry *entry = find_requested_locked(ahead, batch->also[i]);

        /* After a failure, the files may be requested again. */
        (void)(entry != nullptr && rc == 0 ? take_locked(ahead, batch->also[i])
                                           : remove_locked(ahead, entry));
    }
    shrink_locked(ahead, ahead->config.size_max);
    (void)pthread_cond_broadcast(&ahead->arrived);
    return rc;
}

static void run_batch(struct pool_job *job)
{
    struct batch *batch = (struct batch *)job;
    Gabion__GetLayoutReply *reply;

    if (batch->request.n_also > 0 && fetch(batch, &reply) == 0) {
        gabion__get_layout_reply__free_unpacked(reply, nullptr);
    }
    free(batch);
}

/* Whether to start a batch in the background, or with `is_next` another one. */
static bool claim_batch(struct layout_cache *ahead, bool is_next)
{
    LOCK_GUARD(&ahead->lock);
    bool is_due = (is_next || ahead->n_until_batches == 0) &&
                  ahead->streak >= STREAK_MIN &&
                  ahead->credit >= LAYOUTS_ALSO_MAX &&
                  ahead->size < ahead->config.size_max / 2;

    ahead->n_until_batches = is_due ? LAYOUTS_ALSO_MAX : ahead->n_until_batches;
    return is_due;
}

/* Whether the reader needs a new plan, after a change of its order or not. */
static bool must_plan(struct layout_cache *ahead, bool is_reordered)
{
    LOCK_GUARD(&ahead->lock);
    if (is_reordered) {
        ahead->n_until_data = 0;
    }
    return is_reordered || (ahead->streak >= STREAK_MIN && ahead->plan.n > 0 &&
                            ahead->plan.next == ahead->plan.n);
}

/* A request recalls the lease of its own file and flushes its changes, so that
 * is the file which is being read. */
static void start_batches(struct layout_cache *ahead,
                          uint64_t ino,
                          bool is_reordered)
{
    bool is_due = must_plan(ahead, is_reordered);
    struct candidates near;
    struct batch *batch;

    if ((!claim_batch(ahead, false) && !is_due) ||
        inode_info_of(ahead->config.inodes, ino).has_file_lease) {
        return;
    }
    list_candidates(ahead, ino, &near);
    while (near.next < near.n && claim_batch(ahead, true) &&
           (batch = malloc(sizeof *batch)) != nullptr) {
        *batch = (struct batch){ .job.run = run_batch,
                                 .ahead = ahead,
                                 .request = GET_LAYOUT_REQUEST(.ino = ino,
                                                               .limit = 1) };
        choose(ahead, &near, batch);
        thread_pool_submit(ahead->pool, &batch->job);
    }
}

int layout_cache_get(struct layout_cache *ahead,
                     uint64_t ino,
                     uint64_t offset,
                     uint32_t limit,
                     Gabion__GetLayoutReply **ret_reply)
{
    struct batch batch = { .ahead = ahead,
                           .request =
                               GET_LAYOUT_REQUEST(.ino = ino, .offset = offset,
                                                  .limit = limit) };
    Gabion__GetLayoutReply *reply = nullptr;
    struct candidates near;

    if (offset == 0) {
        bool is_reordered = ahead->config.note_read(ahead->config.names, ino);

        reply = take(ahead, ino);
        if (reply == nullptr) {
            list_candidates(ahead, ino, &near);
            choose(ahead, &near, &batch);
        }
        start_batches(ahead, ino, is_reordered);
    }
    if (reply == nullptr) {
        inode_stamp stamp = inode_table_now(ahead->config.inodes);
        int rc = fetch(&batch, &reply);

        if (rc != 0) {
            return rc;
        }
        inode_table_cache_attr(ahead->config.inodes, stamp, reply->attr);
    }
    if (offset == 0) {
        expect_data(ahead, reply);
    }
    *ret_reply = reply;
    return 0;
}

/* Returns whether to fetch the file's layout. */
static bool note_rename(struct layout_cache *ahead, uint64_t ino)
{
    LOCK_GUARD(&ahead->lock);
    ahead->renamed[hash_u64(ino) % TAKEN_MAX] = ino;
    if (ahead->n_paid_renames == 0) {
        return false;
    }
    ahead->n_paid_renames--;
    return find_locked(ahead, ino) == nullptr &&
           ahead->taken[hash_u64(ino) % TAKEN_MAX] != ino;
}

void layout_cache_prepare_rename(struct layout_cache *ahead, uint64_t ino)
{
    struct inode_info info = inode_info_of(ahead->config.inodes, ino);
    struct batch batch = { .ahead = ahead,
                           .request =
                               GET_LAYOUT_REQUEST(.ino = ino, .limit = 1) };
    Gabion__GetLayoutReply *reply;
    struct candidates near;

    if (!S_ISREG(info.mode) || info.was_opened || !note_rename(ahead, ino)) {
        return;
    }
    near = (struct candidates){ .n = 1, .inos = { ino } };
    choose(ahead, &near, &batch);
    list_candidates(ahead, ino, &near);
    choose(ahead, &near, &batch);
    if (fetch(&batch, &reply) == 0) {
        gabion__get_layout_reply__free_unpacked(reply, nullptr);
    }
}

int layout_cache_new(const struct layout_cache_config *config,
                     struct layout_cache **ret_ahead)
{
    struct layout_cache *ahead = calloc(1, sizeof *ahead);
    int rc;

    if (ahead == nullptr) {
        return -ENOMEM;
    }
    ahead->config = *config;
    ahead->credit = LAYOUTS_ALSO_MAX;
    TAILQ_INIT(&ahead->unused);
    (void)pthread_mutex_init(&ahead->lock, nullptr);
    clock_cond_init(&ahead->arrived);
    rc = thread_pool_new_resizable("layouts", BATCHES_MAX, &ahead->pool);
    if (rc != 0) {
        layout_cache_free(ahead);
        return rc;
    }
    thread_pool_resize(ahead->pool, BATCHES_MAX);
    *ret_ahead = ahead;
    return 0;
}

void layout_cache_stop(struct layout_cache *ahead)
{
    if (ahead != nullptr) {
        thread_pool_free(ahead->pool);
        ahead->pool = nullptr;
    }
}

void layout_cache_free(struct layout_cache *ahead)
{
    if (ahead == nullptr) {
        return;
    }
    shrink_locked(ahead, 0);
    hash_table_close(&ahead->by_ino);
    (void)pthread_cond_destroy(&ahead->arrived);
    (void)pthread_mutex_destroy(&ahead->lock);
    free(ahead);
}
