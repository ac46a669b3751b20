#include "client/lease/lease_table.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "cluster/validate/validate.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/hash_table.h"
#include "common/state_machine.h"
#include "common/thread/lock_guard.h"

#include "client/ledger/ledger.h"

/* A turn ends early when the mount pauses for as long as it took to get the
 * lease, within these bounds. */
constexpr int PAUSE_MS = 10;
constexpr int PAUSE_MAX_MS = 30;

/* The first call under a lease of locks must fetch what the previous holder has
 * written. If replies are slow, that would count as a pause or use up the turn.
 * Both thus last a multiple of the time that it took to get such a lease. */
constexpr int LOCKS_PAUSE_FACTOR = 2;
constexpr int LOCKS_TURN_FACTOR = 3;
constexpr int TAKE_MAX_MS = 100;

/* A lease is returned when it has not been used for this long, so that a mount
 * that dies blocks little. The leases of directories also keep the cache of
 * their files valid, so they stay longer while the mount uses any lease. */
constexpr int IDLE_BRIEF_MS = 2500;
constexpr int IDLE_MOUNT_MS = 10000;
constexpr int IDLE_DIRECTORY_MS = 30000;

/* Leases that are this close to being idle go with one that is, and directories
 * that have not been used for this long go with a recalled lease. */
constexpr int SLACK_MS = 1000;

/* A mount that enters a new directory is probably following this one, as a
 * recursive watcher does. For this long, new directories need no such slack. */
constexpr int FOLLOWED_MS = 10000;

/* Number of leases, of all shards, that one batch considers. */
constexpr unsigned SCAN_MAX = 8192;

enum state {
    NONE,
    TAKING,
    HELD,
    RECALLED,
    RETURNING
};

constexpr uint32_t SETTLED =
    STATE_BIT(NONE) | STATE_BIT(HELD) | STATE_BIT(RECALLED);
constexpr uint32_t BUSY = STATE_BIT(TAKING) | STATE_BIT(RETURNING);

static const struct state_machine machine = {
    "lease",
    {
        [NONE] = { "none",
                   STATE_BIT(TAKING) | STATE_BIT(HELD) | STATE_BIT(RECALLED) },
        [TAKING] = { "taking", SETTLED },
        [HELD] = { "held", BUSY | STATE_BIT(RECALLED) | STATE_BIT(NONE) },
        [RECALLED] = { "recalled", BUSY },
        [RETURNING] = { "returning", SETTLED },
    },
};

TAILQ_HEAD(entry_list, entry);

struct entry {
    struct lease lease SAVED_AS(lease);
    struct hash_link link;
    TAILQ_ENTRY(entry) in_list;
    struct entry_list *list REBUILT; /* borrowed; NULL: it is in none */
    state_id state REBUILT;
    uint32_t shard REBUILT;
    uint32_t turn_ms HINT;   /* 0: it has not been recalled */
    int64_t granted_ms HINT; /* 0: not yet */
    int64_t used_ms HINT;
    bool is_new HINT;     /* it came with the creation of its directory */
    int64_t take_ms HINT; /* how long it took to get the lease */
    struct byte_set *ranges CACHED; /* owned */
    size_t n_ranges CACHED;
    uint64_t session CACHED;     /* that holds `ranges` */
    unsigned n_writes TRANSIENT; /* in progress under them */
};

struct lease_table {
    struct ledger *ledger REBUILT; /* borrowed; may be NULL */
    uint64_t root REBUILT;
    pthread_mutex_t lock;   /* guards all below */
    pthread_cond_t settled; /* also signaled when writes have ended */
    struct hash_table entries SAVED_AS(lease); /* owned, by inode */
    int64_t used_ms HINT;                      /* of any lease */
    int64_t followed_until_ms HINT;
    /* Held leases, least recently used first. One of locks alone is ended by
     * client/lock, and is in neither list. */
    struct entry_list directories REBUILT;
    struct entry_list brief REBUILT;
    struct entry_list recalled[SHARDS_MAX] CACHED;
    size_t n_entries[SHARDS_MAX] REBUILT;
};

/* ------------------------------------------------------------------ entries */

static struct entry *find_locked(const struct lease_table *table, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&table->entries, hash_u64(ino)),
                      struct entry, link);
}

/* After a crash, the successor returns every kind of lease on the inode. */
static void record(const struct lease_table *table, uint64_t ino)
{
    Gabion__SavedLease saved = GABION__SAVED_LEASE__INIT;

    saved.ino = ino;
    saved.had_locks = true;
    ledger_put(table->ledger, LEDGER_KEY(LEDGER_LEASES, ino, 0), &saved.base);
}

/* Find or add the entry. Returns
 * NULL when out of memory; the shard then recalls a lease when it needs it. */
static struct entry *get_locked(struct lease_table *table,
                                uint64_t ino,
                                uint32_t shard)
{
    struct entry *entry = find_locked(table, ino);

    assert(shard < SHARDS_MAX);
    if (entry != nullptr) {
        assert(table->n_entries[entry->shard] > 0);
        table->n_entries[entry->shard]--; /* the inode may have moved */
    } else {
        entry = calloc(1, sizeof *entry);
        if (entry == nullptr) {
            return nullptr;
        }
        entry->lease.ino = ino;
        hash_table_insert(&table->entries, &entry->link, hash_u64(ino));
        record(table, ino);
    }
    entry->shard = shard;
    table->n_entries[shard]++;
    return entry;
}

static void append(struct entry *entry, struct entry_list *list)
{
    if (entry->list != nullptr) {
        TAILQ_REMOVE(entry->list, entry, in_list);
    }
    entry->list = list;
    if (list != nullptr) {
        TAILQ_INSERT_TAIL(list, entry, in_list);
    }
}

/* NONE frees the entry. */
static void move_locked(struct lease_table *table,
                        struct entry *entry,
                        enum state state)
{
    struct entry_list *list = nullptr;

    state_move(&machine, &entry->state, state);
    if (state == RECALLED) {
        list = &table->recalled[entry->shard];
    } else if (state == HELD && entry->lease.kind != LEASE_NOTHING) {
        list = entry->lease.kind == LEASE_DIRECTORY ? &table->directories
                                                    : &table->brief;
    }
    append(entry, list);
    if (state == NONE) {
        assert(entry->lease.inode == nullptr && entry->lease.grant == nullptr);
        ledger_erase(table->ledger,
                     LEDGER_KEY(LEDGER_LEASES, entry->lease.ino, 0));
        hash_table_remove(&table->entries, &entry->link);
        assert(table->n_entries[entry->shard] > 0);
        table->n_entries[entry->shard]--;
        free(entry->ranges);
        free(entry);
    }
}

static void touch_locked(struct lease_table *table, struct entry *entry)
{
    table->used_ms = clock_mono_ms();
    entry->used_ms = table->used_ms;
    entry->granted_ms =
        entry->granted_ms != 0 ? entry->granted_ms : entry->used_ms;
}

static int64_t turn_end_ms(const struct lease_table *table,
                           const struct entry *entry)
{
    int64_t turn_ms = entry->turn_ms;
    int64_t pause_ms = MIN(entry->take_ms, PAUSE_MAX_MS);

    assert(entry->state == RECALLED);
    if (entry->lease.has_locks) {
        turn_ms = MAX(turn_ms, LOCKS_TURN_FACTOR * entry->take_ms);
        pause_ms = LOCKS_PAUSE_FACTOR * entry->take_ms;
    } else if (entry->lease.is_brief && entry->lease.n_changes > 0) {
        return 0;
    }
    return MIN(entry->granted_ms + turn_ms,
               table->used_ms + MAX(pause_ms, PAUSE_MS));
}

/* -------------------------------------------------------------- transitions */

static bool can_take_locked(const struct lease_table *table,
                            uint64_t ino,
                            int64_t deadline_ms)
{
    const struct entry *entry = find_locked(table, ino);

    return entry == nullptr ||
           (deadline_ms != 0 &&
            (entry->state == HELD ||
             (entry->state == RECALLED &&
              clock_mono_ms() < turn_end_ms(table, entry))));
}

static bool await_locked(struct lease_table *table,
                         uint64_t ino,
                         int64_t deadline_ms)
{
    while (!can_take_locked(table, ino, deadline_ms)) {
        if (deadline_ms == 0 ||
            !clock_cond_wait(&table->settled, &table->lock, deadline_ms)) {
            return false;
        }
    }
    return true;
}

bool lease_table_await_return(struct lease_table *table,
                              uint64_t ino,
                              int64_t deadline_ms)
{
    LOCK_GUARD(&table->lock);
    return !await_locked(table, ino, deadline_ms) ||
           find_locked(table, ino) != nullptr;
}

struct lease *lease_table_begin_take(struct lease_table *table,
                                     uint64_t ino,
                                     uint32_t shard,
                                     int64_t deadline_ms)
{
    struct entry *entry = nullptr;

    LOCK_GUARD(&table->lock);
    if (await_locked(table, ino, deadline_ms)) {
        entry = get_locked(table, ino, shard);
    }
    if (entry != nullptr) {
        move_locked(table, entry, TAKING);
        entry->used_ms = clock_mono_ms();
    }
    return entry != nullptr ? &entry->lease : nullptr;
}

struct lease *lease_table_begin_return(struct lease_table *table, uint64_t ino)
{
    struct entry *entry;

    LOCK_GUARD(&table->lock);
    while ((entry = find_locked(table, ino)) != nullptr &&
           state_is_in(entry->state, BUSY)) {
        (void)pthread_cond_wait(&table->settled, &table->lock);
    }
    if (entry != nullptr) {
        move_locked(table, entry, RETURNING);
    }
    return entry != nullptr ? &entry->lease : nullptr;
}

bool lease_table_is_returning(struct lease_table *table, uint64_t ino)
{
    LOCK_GUARD(&table->lock);
    const struct entry *entry = find_locked(table, ino);

    return entry != nullptr && entry->state == RETURNING;
}

bool lease_table_settle(struct lease_table *table,
                        struct lease *lease,
                        uint32_t shard)
{
    struct entry *entry = CONTAINER_OF(lease, struct entry, lease);
    enum state state = NONE;

    LOCK_GUARD(&table->lock);
    assert(state_is_in(entry->state, BUSY)); /* L5 */
    assert(table->n_entries[entry->shard] > 0 && shard < SHARDS_MAX);
    table->n_entries[entry->shard]--;
    entry->shard = shard;
    table->n_entries[shard]++;
    if (lease->kind != LEASE_NOTHING || lease->has_locks) {
        state = entry->turn_ms != 0 ? RECALLED : HELD;
        entry->take_ms = MIN(clock_mono_ms() - entry->used_ms, TAKE_MAX_MS);
        touch_locked(table, entry);
    }
    move_locked(table, entry, state);
    (void)pthread_cond_broadcast(&table->settled);
    return state == RECALLED;
}

void lease_table_add(struct lease_table *table, uint64_t ino, uint32_t shard)
{
    LOCK_GUARD(&table->lock);
    struct entry *entry = get_locked(table, ino, shard);

    if (entry != nullptr && entry->state == NONE) {
        entry->lease.kind = LEASE_DIRECTORY;
        entry->is_new = true;
        touch_locked(table, entry);
        move_locked(table, entry, HELD);
    }
}

void lease_table_remove(struct lease_table *table, uint64_t ino)
{
    LOCK_GUARD(&table->lock);
    struct entry *entry = find_locked(table, ino);

    if (entry != nullptr && entry->list == &table->directories) {
        move_locked(table, entry, NONE);
    }
}

/* Every path leads through the root, so lookups there do not keep its lease. */
bool lease_table_use(struct lease_table *table, uint64_t ino, bool is_change)
{
    bool is_first = false;
    LOCK_GUARD(&table->lock);
    struct entry *entry =
        is_change || ino != table->root ? find_locked(table, ino) : nullptr;

    if (entry != nullptr && state_is_in(entry->state, SETTLED)) {
        touch_locked(table, entry);
        append(entry, entry->list);
        is_first = is_change && entry->lease.n_changes++ == 0 &&
                   entry->lease.kind == LEASE_FILE;
    }
    return is_first;
}

void lease_table_recall(struct lease_table *table,
                        uint64_t ino,
                        uint32_t shard,
                        uint32_t turn_ms)
{
    LOCK_GUARD(&table->lock);
    struct entry *entry = get_locked(table, ino, shard);

    if (entry != nullptr) {
        entry->turn_ms = MAX(turn_ms, 1);
        if (entry->state == NONE || entry->state == HELD) {
            move_locked(table, entry, RECALLED);
        }
    }
}

/* ------------------------------------------------------------------- ranges */

int lease_table_add_range(struct lease_table *table,
                          struct lease *lease,
                          uint64_t session,
                          struct byte_set bytes)
{
    struct entry *entry = CONTAINER_OF(lease, struct entry, lease);

    LOCK_GUARD(&table->lock);
    assert(entry->state == TAKING);
    if (entry->session != session) {
        entry->session = session;
        entry->n_ranges = 0;
    }
    if (ARRAY_GROW(&entry->ranges, entry->n_ranges) != 0) {
        return -ENOMEM;
    }
    entry->ranges[entry->n_ranges++] = bytes;
    return 0;
}

bool lease_table_end_ranges(struct lease_table *table,
                            struct lease *lease,
                            int64_t deadline_ms)
{
    struct entry *entry = CONTAINER_OF(lease, struct entry, lease);

    LOCK_GUARD(&table->lock);
    assert(entry->state == RETURNING);
    entry->n_ranges = 0;
    while (entry->n_writes > 0 &&
           clock_cond_wait(&table->settled, &table->lock, deadline_ms)) {
    }
    return entry->n_writes == 0;
}

/* `entry` may be NULL, also below. */
static size_t count_ranges(const struct entry *entry, uint64_t session)
{
    return entry != nullptr && entry->session == session ? entry->n_ranges : 0;
}

static bool covers(const struct entry *entry,
                   uint64_t session,
                   struct byte_set bytes)
{
    for (size_t i = count_ranges(entry, session); i > 0; i--) {
        if (byte_set_has(entry->ranges[i - 1], bytes.first, bytes.end)) {
            return true;
        }
    }
    return false;
}

size_t lease_table_count_ranges(struct lease_table *table,
                                uint64_t ino,
                                uint64_t session)
{
    LOCK_GUARD(&table->lock);
    return count_ranges(find_locked(table, ino), session);
}

bool lease_table_covers(struct lease_table *table,
                        uint64_t ino,
                        uint64_t session,
                        struct byte_set bytes)
{
    LOCK_GUARD(&table->lock);
    return covers(find_locked(table, ino), session, bytes);
}

bool lease_table_begin_write(struct lease_table *table,
                             uint64_t ino,
                             uint64_t session,
                             struct byte_set bytes)
{
    LOCK_GUARD(&table->lock);
    struct entry *entry = find_locked(table, ino);

    if (!covers(entry, session, bytes)) {
        return false;
    }
    entry->n_writes++;
    return true;
}

/* A write that has stalled may have outlived its entry. */
void lease_table_end_write(struct lease_table *table, uint64_t ino)
{
    LOCK_GUARD(&table->lock);
    struct entry *entry = find_locked(table, ino);

    if (entry != nullptr && entry->n_writes > 0 && --entry->n_writes == 0 &&
        entry->state == RETURNING) {
        (void)pthread_cond_broadcast(&table->settled);
    }
}

/* ------------------------------------------------------------------ batches */

/* If the return fails, the shard repeats its recall. */
static void collect_locked(struct lease_table *table,
                           struct entry *entry,
                           struct lease_batch *batch)
{
    assert(batch->n < LEASE_BATCH_MAX);
    move_locked(table, entry, RETURNING);
    entry->turn_ms = 0;
    batch->leases[batch->n++] = &entry->lease;
}

/* Add the list's leases that have not been used after `until_ms`, and those of
 * new directories up to `new_until_ms`. A recall must not end the leases of
 * other files' locks. */
static void collect_unused_locked(struct lease_table *table,
                                  struct entry_list *list,
                                  int64_t until_ms,
                                  int64_t new_until_ms,
                                  struct lease_batch *batch)
{
    struct entry *next = TAILQ_FIRST(list);

    for (unsigned i = 0;
         i < SCAN_MAX && batch->n < LEASE_BATCH_MAX && next != nullptr &&
         next->used_ms <= MAX(until_ms, new_until_ms);
         i++) {
        struct entry *entry = next;

        assert(entry->state == HELD && entry->list == list);
        next = TAILQ_NEXT(entry, in_list);
        if (entry->shard == batch->shard &&
            (entry->is_new || entry->used_ms <= until_ms) &&
            (batch->n_recalled == 0 || !entry->lease.has_locks)) {
            collect_locked(table, entry, batch);
        }
    }
}

int64_t lease_table_collect_recalled(struct lease_table *table,
                                     uint32_t shard,
                                     struct lease_batch *ret_batch)
{
    int64_t now_ms = clock_mono_ms();
    int64_t next_ms = INT64_MAX;
    bool has_kind[LEASE_UNUSED + 1] = { false };
    struct entry *next;

    ret_batch->shard = shard;
    ret_batch->n = 0;
    LOCK_GUARD(&table->lock);
    next = TAILQ_FIRST(&table->recalled[shard]);
    while (next != nullptr) {
        struct entry *entry = next;

        next = TAILQ_NEXT(entry, in_list);
        if (turn_end_ms(table, entry) <= now_ms &&
            ret_batch->n < LEASE_BATCH_MAX) {
            has_kind[entry->lease.kind] = true;
            if (entry->is_new) {
                table->followed_until_ms = now_ms + FOLLOWED_MS;
            }
            collect_locked(table, entry, ret_batch);
        } else {
            next_ms = MIN(next_ms, turn_end_ms(table, entry));
        }
    }
    ret_batch->n_recalled = ret_batch->n;
    if (has_kind[LEASE_FILE] || has_kind[LEASE_UNUSED]) {
        collect_unused_locked(table, &table->brief, now_ms - PAUSE_MS, 0,
                              ret_batch);
    }
    if (has_kind[LEASE_DIRECTORY]) {
        collect_unused_locked(
            table, &table->directories, now_ms - SLACK_MS,
            now_ms < table->followed_until_ms ? now_ms - PAUSE_MAX_MS : 0,
            ret_batch);
    }
    return next_ms;
}

/* Begin an empty batch with `first`, if that is held and has not been used
 * after `until_ms`. `first` may be NULL. Returns whether it has begun. */
static bool begin_batch_locked(struct lease_table *table,
                               struct entry *first,
                               int64_t until_ms,
                               struct lease_batch *batch)
{
    if (batch->n > 0 || first == nullptr || first->state != HELD ||
        first->used_ms > until_ms) {
        return false;
    }
    batch->shard = first->shard;
    collect_locked(table, first, batch);
    return true;
}

bool lease_table_collect_idle(struct lease_table *table,
                              bool needs_room,
                              struct lease_batch *ret_batch)
{
    int64_t now_ms = clock_mono_ms();
    int64_t until_ms = now_ms - IDLE_BRIEF_MS;

    ret_batch->n = 0;
    ret_batch->n_recalled = 0;
    LOCK_GUARD(&table->lock);
    if (begin_batch_locked(table, TAILQ_FIRST(&table->brief), until_ms,
                           ret_batch)) {
        collect_unused_locked(table, &table->brief, until_ms + SLACK_MS, 0,
                              ret_batch);
    }
    (void)begin_batch_locked(table, find_locked(table, table->root), until_ms,
                             ret_batch);
    until_ms =
        now_ms -
        (now_ms - table->used_ms < IDLE_MOUNT_MS ? IDLE_DIRECTORY_MS : 0);
    if (begin_batch_locked(table, TAILQ_FIRST(&table->directories),
                           needs_room ? INT64_MAX : until_ms, ret_batch)) {
        collect_unused_locked(table, &table->directories, until_ms + SLACK_MS,
                              0, ret_batch);
    }
    return !TAILQ_EMPTY(&table->brief) || !TAILQ_EMPTY(&table->directories);
}

int lease_table_visit(struct lease_table *table,
                      void (*visit)(void *context, const struct lease *lease),
                      void *context)
{
    LOCK_GUARD(&table->lock);
    HASH_TABLE_FOR_EACH (link, &table->entries) {
        const struct entry *entry = HASH_ENTRY(link, struct entry, link);

        if (state_is_in(entry->state, BUSY)) {
            return -EAGAIN;
        }
        visit(context, &entry->lease);
    }
    return 0;
}

size_t lease_table_count(struct lease_table *table, uint32_t shard)
{
    LOCK_GUARD(&table->lock);
    return table->n_entries[shard];
}

/* ---------------------------------------------------------------- lifecycle */

int lease_table_new(uint64_t root,
                    struct ledger *ledger,
                    struct lease_table **ret_table)
{
    struct lease_table *table = calloc(1, sizeof *table);

    if (table == nullptr) {
        return -ENOMEM;
    }
    table->root = root;
    table->ledger = ledger;
    TAILQ_INIT(&table->directories);
    TAILQ_INIT(&table->brief);
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        TAILQ_INIT(&table->recalled[i]);
    }
    (void)pthread_mutex_init(&table->lock, nullptr);
    clock_cond_init(&table->settled);
    *ret_table = table;
    return 0;
}

void lease_table_free(struct lease_table *table)
{
    if (table == nullptr) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &table->entries) {
        struct entry *entry = HASH_ENTRY(link, struct entry, link);

        hash_table_remove(&table->entries, link);
        inode_put(entry->lease.inode);
        free(entry->lease.grant);
        free(entry->ranges);
        free(entry);
    }
    hash_table_close(&table->entries);
    (void)pthread_cond_destroy(&table->settled);
    (void)pthread_mutex_destroy(&table->lock);
    free(table);
}
