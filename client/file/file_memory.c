/* Written bytes stay in memory until they are durable (W7), so a writer is only
 * as fast as syncs free that memory. There are two ways to free it:
 *
 * - A *flush* frees all bytes of a file, but ends its object. That suits closed
 *   files, and is the only way for their pinned data.
 * - *Shedding* syncs the stripes that a file has stored so far, and lets its
 *   object grow on. Streams thus keep their large objects, however many of them
 *   share the memory.
 *
 * The background writeback does both each time a part of the memory has been
 * written, while the writers fill the rest. If it falls behind, they wait for
 * it. If it is idle or blocked, one of them sheds. Only if that frees nothing,
 * as when the nodes have lost the blocks, does it flush open files.
 *
 * A sync costs a hard disk two flushes, and a seek for each stream. If slow
 * syncs hold up the writers, they therefore get half of the read cache as a
 * *loan*, and shed only when that is full too. The nodes write to their disks
 * meanwhile. */
#include "client/file/file_memory.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/object/partial_sync.h"
#include "common/resident.h"

#include "client/file/flush_batch.h"

/* A round begins once this fraction of cache_size has been written. With the
 * parity of ec:4+2, that is a quarter of the write memory. */
constexpr int ROUND_PART = 16;

/* While the nodes keep up, larger rounds only take more fresh memory. */
constexpr uint64_t ROUND_SIZE_MAX = (uint64_t)16 << 20;

/* It also begins once so many closed files are pending, which fill messages.
 * The shards then work while the program does, and not after it. */
constexpr unsigned ROUND_FILES = 256;

/* Shedding that takes this long renews the loan, for LOAN_MS. */
constexpr int SLOW_SHED_MS = 50;
constexpr int LOAN_MS = 10000;

/* More dirty files than this are not streams, and gain nothing by a loan. */
constexpr unsigned LOAN_FILES_MAX = 64;

/* How long to wait for buffers that the network still holds. */
constexpr int RELEASE_WAIT_MS = 1000;

static bool is_round_due(const struct file_store *store)
{
    return store->written_size >=
               MIN(store->config.cache_size / ROUND_PART, ROUND_SIZE_MAX) ||
           (store->written_size > 0 && store->n_left_dirty >= ROUND_FILES);
}

void file_memory_note_write(struct file_store *store, size_t length)
{
    store->written_size += length;
    if (is_round_due(store)) {
        worker_wake(&store->writeback);
    }
}

/* ----------------------------------------------------------------- shedding */

struct objects {
    struct log_object **list; /* owned, each counted */
    size_t n;
};

/* Objects for which the list has no room are left out. */
static void add_objects(struct objects *objects, const struct pending *pending)
{
    for (size_t i = 0;
         i < pending->n_objects && ARRAY_GROW(&objects->list, objects->n) == 0;
         i++) {
        objects->list[objects->n++] = log_object_ref(pending->objects[i]);
    }
}

/* Shed the objects of more than `size` bytes. All use one mark, so they share
 * one sync of each node. A failure leaves the bytes in memory, and the file's
 * next flush deals with it. Returns whether it has shown the need for a loan.
 */
static bool shed(struct file_store *store, uint64_t size)
{
    int64_t start_ms = clock_mono_ms();
    struct file_list files = file_list_dirty(store);
    uint64_t mark = objio_mark(store->config.objio);
    struct objects objects = { .n = 0 };
    bool has_streams = files.n <= LOAN_FILES_MAX;
    int rc = 0;

    for (size_t i = 0; i < files.n; i++) {
        const struct file_view *view = file_view(files.files[i]);

        LOCK_GUARD(view->lock);
        add_objects(&objects, view->flushing);
        add_objects(&objects, view->active);
    }
    file_list_release(files);
    for (size_t i = 0; i < objects.n; i++) {
        /* After a timeout, the other objects would time out too. */
        if (!file_error_is_transient(rc) &&
            log_object_size(objects.list[i]) > size) {
            rc = log_object_shed(objects.list[i], mark);
        }
        log_object_unref(objects.list[i]);
    }
    free(objects.list);
    return rc == 0 && has_streams && clock_mono_ms() - start_ms >= SLOW_SHED_MS;
}

/* ----------------------------------------------------------------- the loan */

/* Only the thread that makes room may call this. */
static bool set_loan(struct file_store *store, bool is_lent)
{
    uint64_t own = store->config.cache_size / READ_CACHE_PART;
    uint64_t loan = is_lent ? own / 2 : 0;

    if (!write_memory_set_loan(store->memory, loan)) {
        return false;
    }
    read_cache_set_limit(store->cache, own - loan);
    /* The buffers of one side do not fit the holes that the other has left. */
    if (is_lent != (store->loan_until_ms != 0)) {
        (void)resident_trim(0);
    }
    store->loan_until_ms = is_lent ? clock_mono_ms() + LOAN_MS : 0;
    return true;
}

/* Each shedding of a loan frees most of the memory, and the buffers of reads
 * then split the holes in the heap. */
static void trim_for_loan(const struct file_store *store)
{
    if (store->loan_until_ms != 0) {
        (void)resident_trim(store->config.cache_size);
    }
}

bool file_memory_repay(struct file_store *store, bool is_idle)
{
    bool is_repaid = store->loan_until_ms == 0;

    if (!is_repaid && (is_idle || clock_mono_ms() >= store->loan_until_ms) &&
        write_memory_begin_room(store->memory)) {
        is_repaid = set_loan(store, false);
        write_memory_made_room(store->memory);
    }
    return is_repaid;
}

/* ----------------------------------------------------------------- flushing */

/* The latest closed file is left out, because its program may be about to set
 * its attributes or rename it, and would have to wait for the flush. */
static struct flush_result commit_closed(struct file_store *store)
{
    const struct file_selection wanted = { .shard = UINT32_MAX,
                                           .held_before = store->closed_since,
                                           .omits_stuck = true };

    return flush_list(store, file_list_collect(store, wanted), HOW_COMMIT,
                      LOG_WAIT_BRIEF);
}

struct flush_result file_memory_write_behind(struct file_store *store)
{
    struct flush_result result = { .outcome = FLUSH_OK };

    if (!is_round_due(store)) {
        return result;
    }
    store->written_size = 0;
    if (store->promised > 0) {
        result = commit_closed(store);
    }
    trim_for_loan(store);
    if (store->loan_until_ms == 0 && write_memory_begin_room(store->memory)) {
        uint64_t n_overflows = write_memory_overflows(store->memory);
        /* A close can promise a small file only while all of it is in memory.
         */
        uint64_t kept =
            write_memory_is_scarce(store->memory) ? 0 : LOG_KEPT_MAX;

        if (shed(store, kept) &&
            write_memory_overflows(store->memory) != n_overflows) {
            (void)set_loan(store, true);
        }
        write_memory_made_room(store->memory);
    }
    return result;
}

/* Flush a batch of the oldest files. `*ret_n` is their number. */
static int commit_oldest(struct file_store *store, size_t *ret_n)
{
    const struct file_selection wanted = { .shard = UINT32_MAX,
                                           .before_ms = INT64_MAX,
                                           .max = FLUSH_FILES_MAX };
    struct file_list list = file_list_collect(store, wanted);

    *ret_n = list.n;
    return flush_list(store, list, HOW_COMMIT, LOG_WAIT_FULL).error;
}

int file_memory_wait(struct file_store *store, uint64_t changes)
{
    uint64_t before = write_memory_used(store->memory);
    size_t n = 1;
    bool is_slow;
    int rc = 0;

    if (write_memory_wait(store->memory, changes)) {
        return 0;
    }
    trim_for_loan(store);
    is_slow = shed(store, 0);
    if (write_memory_changes(store->memory) == changes) {
        rc = commit_oldest(store, &n);
    } else if (is_slow) {
        (void)set_loan(store, true);
    }
    write_memory_made_room(store->memory);
    if (n == 0) {
        write_memory_wait_release(store->memory, RELEASE_WAIT_MS);
    }
    return write_memory_used(store->memory) < before ? 0 : rc;
}
