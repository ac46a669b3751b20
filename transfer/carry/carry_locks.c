#include "transfer/carry/carry_locks.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/property_table.h"
#include "common/array.h"
#include "common/sorted.h"

#include "client/bulk/bulk_change.h"
#include "client/bulk/changes.h"
#include "client/bulk/inspect.h"

PROPERTY_ASSERT(RETENTION, SEND, COPY);
PROPERTY_ASSERT(LEGAL_HOLD, SEND, COPY);

bool carry_locks_is_copy(const Gabion__InodeInfo *live)
{
    return live->error == 0 && live->attr->is_retained &&
           live->retention != nullptr && live->retention->is_copy;
}

int carry_locks_put(struct op_queue *queue,
                    const Gabion__InodeInfo *live,
                    Gabion__Retention lock)
{
    const Gabion__Retention *native =
        live->attr->is_retained && !carry_locks_is_copy(live) ? live->retention
                                                              : nullptr;
    uint64_t file = live->attr->ino;
    unsigned flags = BULK_BYPASSES_GOVERNANCE; /* to become compliance */

    if (native == nullptr) {
        lock.is_copy = true;
        return bulk_set_retention(queue, file, lock, 0);
    }
    if (lock.hold == native->hold ||
        (lock.is_copy && lock.hold == GABION__LEGAL_HOLD__LEGAL_HOLD_OFF)) {
        lock.hold = GABION__LEGAL_HOLD__LEGAL_HOLD_UNSET;
    }
    lock.is_copy = false;
    if (lock.mode >= native->mode && lock.until_ms >= native->until_ms &&
        (lock.mode != native->mode || lock.until_ms != native->until_ms)) {
        flags |= BULK_SETS_PERIOD;
    } else if (lock.hold == GABION__LEGAL_HOLD__LEGAL_HOLD_UNSET) {
        return 0;
    }
    return bulk_set_retention(queue, file, lock, flags);
}

int carry_locks_lift(struct op_queue *queue, uint64_t file)
{
    Gabion__Retention none = GABION__RETENTION__INIT;

    none.is_copy = true;
    return bulk_set_retention(queue, file, none, 0);
}

int carry_locks_pin(struct op_queue *queue, uint64_t directory)
{
    return bulk_change_pin(queue, directory, GABION__PIN_CHANGE__PIN_SET);
}

/* -------------------------------------------------------------- making way */

/* A live inode that a diff changes. */
struct obstacle {
    uint64_t ino;
    uint64_t parent; /* not 0: the file only loses its name in this directory */
    bool is_pinned;  /* as found */
};

/* The entries of a pinned directory are appended, so they come after it. */
struct way {
    struct client *client;      /* borrowed */
    struct obstacle *obstacles; /* owned */
    size_t n;
    size_t first; /* that has not been examined */
    bool keeps_anchored;
};

static int note(struct way *way, uint64_t ino, uint64_t parent)
{
    int rc = ARRAY_GROW(&way->obstacles, way->n);

    if (rc == 0) {
        way->obstacles[way->n++] = (struct obstacle){ ino, parent, false };
    }
    return rc;
}

/* A pinned directory can be removed, but not renamed, nor parked to be
 * replaced. */
static int note_changes(struct way *way, const struct diff *diff)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < diff->n_names; i++) {
        const struct diff_name *name = &diff->names[i];
        const struct tree_name *from = name->in[DIFF_SOURCE];
        bool moves = name->in[DIFF_GOAL] != nullptr;

        if (from != nullptr &&
            (S_ISREG(name->inode->type) || moves || name->is_replaced)) {
            rc = note(way, name->inode->ino, moves ? 0 : from->parent->ino);
        }
    }
    HASH_TABLE_FOR_EACH (link, &diff->inodes) {
        const struct diff_inode *inode =
            HASH_ENTRY(link, struct diff_inode, link);

        if (rc == 0 && inode->has_other_data && !inode->is_new) {
            rc = note(way, inode->ino, 0);
        }
    }
    return rc;
}

/* A locked version may leave its key, since it stays in its anchor. */
static bool must_lift(const struct obstacle *file,
                      const Gabion__InodeInfo *live)
{
    return carry_locks_is_copy(live) &&
           (file->parent == 0 || live->retention->anchor == 0 ||
            live->retention->anchor == file->parent || live->attr->nlink == 1);
}

static int examine_chunk(void *context, size_t first, size_t n)
{
    const struct way *way = context;
    struct obstacle *obstacles = &way->obstacles[way->first + first];
    struct op_queue queue = { .client = way->client };
    struct inspection live = { .n = n };
    int rc;

    for (size_t i = 0; i < n; i++) {
        live.inos[i] = obstacles[i].ino;
    }
    rc = inspect_all(bulk_meta(way->client), &live);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        const Gabion__InodeInfo *info = live.infos[i];

        if (info->error == 0 && S_ISDIR(info->attr->mode)) {
            obstacles[i].is_pinned =
                info->attr->is_retained || info->attr->loose_pin != 0;
        } else if (must_lift(&obstacles[i], info) &&
                   !(way->keeps_anchored && info->retention->anchor != 0)) {
            rc = carry_locks_lift(&queue, obstacles[i].ino);
        }
    }
    inspect_clear(&live);
    return op_queue_finish(&queue, rc);
}

/* A tree_visit_cb. */
static int note_entry(void *way, const struct tree_entry *entry)
{
    return note(way, entry->ino, 0);
}

static int note_entries(struct way *way, uint64_t directory)
{
    struct tree live;
    int rc = tree_init(&live, bulk_meta(way->client), 0, directory);

    rc = rc != 0 ? rc : tree_list(&live, &live.root, 1, note_entry, way);
    tree_close(&live);
    return rc;
}

/* The shard keeps the pin if a native lock needs it. */
static int end_pin(struct client *client, uint64_t directory)
{
    struct op_queue queue = { .client = client };
    Gabion__Attr attr;
    int rc = op_queue_finish(
        &queue,
        bulk_change_pin(&queue, directory, GABION__PIN_CHANGE__PIN_LOOSEN));

    rc = rc != 0 ? rc : bulk_get_attr(bulk_meta(client), directory, &attr);
    if (rc == 0) {
        rc = op_queue_finish(&queue,
                             bulk_end_pin(&queue, directory, attr.loose_pin));
    }
    return rc;
}

int carry_locks_make_way(struct client *client,
                         const struct diff *diff,
                         bool keeps_anchored)
{
    struct way way = { .client = client, .keeps_anchored = keeps_anchored };
    int rc = note_changes(&way, diff);

    while (rc == 0 && way.first < way.n) {
        size_t end = way.n;

        rc = parallel_for_chunks(PARALLEL_THREADS, end - way.first,
                                 examine_chunk, &way);
        for (; rc == 0 && way.first < end; way.first++) {
            if (way.obstacles[way.first].is_pinned) {
                rc = note_entries(&way, way.obstacles[way.first].ino);
            }
        }
    }
    for (size_t i = way.n; rc == 0 && i-- > 0;) {
        rc = way.obstacles[i].is_pinned ? end_pin(client, way.obstacles[i].ino)
                                        : 0;
    }
    free(way.obstacles);
    return rc;
}

/* ------------------------------------------- passing locks between the sites
 */

struct locked_files {
    uint64_t *inos; /* owned; ascending */
    size_t n;
};

/* A change of each lock in a tree. */
struct sweep {
    struct client *client; /* borrowed */
    int (*change)(const struct sweep *sweep,
                  struct op_queue *queue,
                  const Gabion__InodeInfo *live);
    op_queue_failed_cb *failed;
    unsigned n_threads;
    const struct carry_yield *yield; /* borrowed, or NULL */
    struct tree tree;
    struct locked_files files; /* all of the cluster that have a lock */
    struct locked_files skipped;
};

static int list_locks(struct client *client,
                      uint64_t older,
                      uint64_t newer,
                      Gabion__ChangeScope scope,
                      struct locked_files *files)
{
    struct changes locks = { 0 };
    int rc = changes_fetch(bulk_meta(client), older, newer, scope, &locks);

    for (size_t i = 0; i < locks.n_pages; i++) {
        for (size_t j = 0; rc == 0 && j < locks.pages[i]->n_inode; j++) {
            rc = ARRAY_GROW(&files->inos, files->n);
            if (rc == 0) {
                files->inos[files->n++] = locks.pages[i]->inode[j]->ino;
            }
        }
    }
    changes_clear(&locks);
    SORT(files->inos, files->n, by_u64);
    return rc;
}

static bool is_listed(const struct locked_files *files, uint64_t ino)
{
    return SEARCH(files->inos, files->n, by_u64, ino) != nullptr;
}

static int sweep_chunk(void *context, size_t first, size_t n)
{
    const struct sweep *sweep = context;
    struct op_queue queue = { .client = sweep->client,
                              .failed = sweep->failed };
    struct inspection live = { .n = 0 };
    int rc;

    for (size_t i = first; i < first + n; i++) {
        uint64_t ino = sweep->files.inos[i];

        if (tree_find(&sweep->tree, ino) != nullptr &&
            !is_listed(&sweep->skipped, ino)) {
            live.inos[live.n++] = ino;
        }
    }
    rc = inspect_all(bulk_meta(sweep->client), &live);
    for (size_t i = 0; rc == 0 && i < live.n; i++) {
        rc = sweep->change(sweep, &queue, live.infos[i]);
    }
    inspect_clear(&live);
    return op_queue_finish(&queue, rc);
}

/* Change the locks of the files that the snapshot has below `root`. */
static int run_sweep(struct sweep sweep, uint64_t snapshot, uint64_t root)
{
    struct tree_node *unused;
    int rc = tree_init(&sweep.tree, bulk_meta(sweep.client), snapshot, root);

    if (rc == 0) {
        rc = list_locks(sweep.client, snapshot, snapshot,
                        GABION__CHANGE_SCOPE__SCOPE_ALL_LOCKS, &sweep.files);
    }
    if (rc == 0 && sweep.files.n > 0 && sweep.yield != nullptr &&
        sweep.yield->present != 0) {
        rc = list_locks(sweep.client, snapshot, sweep.yield->present,
                        sweep.yield->numbers_locks
                            ? GABION__CHANGE_SCOPE__SCOPE_SET_LOCKS
                            : GABION__CHANGE_SCOPE__SCOPE_CHANGED_LOCKS,
                        &sweep.skipped);
    }
    for (size_t i = 0; rc == 0 && i < sweep.files.n; i++) {
        rc = tree_want(&sweep.tree, sweep.files.inos[i], &unused);
    }
    rc = rc != 0 ? rc : tree_locate(&sweep.tree);
    if (rc == 0) {
        rc = parallel_for_chunks(sweep.n_threads, sweep.files.n, sweep_chunk,
                                 &sweep);
    }
    tree_close(&sweep.tree);
    free(sweep.files.inos);
    free(sweep.skipped.inos);
    return rc;
}

/* A native hold that is off would, in a failback, end one that the source has
 * set again after its last transfer. */
static bool must_adopt(const Gabion__InodeInfo *live)
{
    return carry_locks_is_copy(live) &&
           live->retention->mode ==
               GABION__RETENTION_MODE__RETENTION_COMPLIANCE &&
           live->retention->hold != GABION__LEGAL_HOLD__LEGAL_HOLD_OFF;
}

static int adopt(const struct sweep *,
                 struct op_queue *queue,
                 const Gabion__InodeInfo *live)
{
    Gabion__Retention lock;

    if (!must_adopt(live)) {
        return 0;
    }
    lock = *live->retention;
    lock.is_copy = false;
    return bulk_set_retention(queue, live->attr->ino, lock, 0);
}

int carry_locks_adopt(struct client *client, uint64_t snapshot, uint64_t root)
{
    const struct sweep sweep = { .client = client,
                                 .change = adopt,
                                 .n_threads = PARALLEL_THREADS };

    return run_sweep(sweep, snapshot, root);
}

static bool can_yield(const struct carry_yield *yield,
                      const Gabion__InodeInfo *live)
{
    const Gabion__Retention *lock = live->retention;

    return live->error == 0 && live->attr->is_retained && lock != nullptr &&
           !lock->is_copy &&
           (lock->until_ms <= yield->now_ms ||
            (yield->has_whole_periods &&
             lock->mode == GABION__RETENTION_MODE__RETENTION_GOVERNANCE));
}

/* No copy replaces a native lock (R7), so that ends first. Both ops are in one
 * log entry, because a chunk fits a message and no other one is in flight. */
static int yield_lock(const struct sweep *sweep,
                      struct op_queue *queue,
                      const Gabion__InodeInfo *live)
{
    Gabion__Retention lock = GABION__RETENTION__INIT;
    int rc;

    static_assert(2 * PARALLEL_CHUNK_MAX <= OP_QUEUE_MAX, "a chunk fits");
    if (!can_yield(sweep->yield, live)) {
        return 0;
    }
    lock.hold = GABION__LEGAL_HOLD__LEGAL_HOLD_OFF;
    rc = bulk_set_retention(queue, live->attr->ino, lock,
                            BULK_SETS_PERIOD | BULK_BYPASSES_GOVERNANCE);
    lock = *live->retention;
    lock.is_copy = true;
    return rc != 0 ? rc : bulk_set_retention(queue, live->attr->ino, lock, 0);
}

/* An op_queue_failed_cb. By the agreed time, a compliance period may still run.
 */
static int keep_running(void *, const void *, int rc)
{
    return rc == -EPERM ? 0 : rc;
}

int carry_locks_yield(struct client *client, const struct carry_yield *yield)
{
    const struct sweep sweep = { .client = client,
                                 .change = yield_lock,
                                 .failed = keep_running,
                                 .n_threads = 1,
                                 .yield = yield };

    return run_sweep(sweep, yield->snapshot, yield->root);
}
