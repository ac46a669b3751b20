/* Predicting what a program that walks a tree needs next. */
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/sorted.h"

#include "client/name/name_impl.h"

/* Each entry that a program uses pays for this many prefetched entries, and
 * each directory for as many per millisecond of the round trip, which take
 * about a third of that time. The budget expires when the walk pauses. */
constexpr unsigned EARNED_PER_ENTRY = 4;
constexpr unsigned EARNED_PER_MS = 32;
constexpr unsigned BUDGET_MIN = 128;

/* A program follows a listing backwards after this many lookups of files that
 * each go back by at most BACK_COOKIES. */
constexpr unsigned BACK_MIN = 4;
constexpr unsigned BACK_COOKIES = 16;

/* A lookup continues a run if it is within one cookie of its end for every
 * RUN_NAMES names of the directory, which a random lookup rarely is. */
constexpr unsigned RUN_NAMES = 1024;
constexpr unsigned RUN_COOKIES_MAX = 32;

/* The limits of one search. */
constexpr unsigned STEPS_MAX = 4096;
constexpr unsigned DEPTH_MAX = 32;

/* A sorted order is expected after this many steps in it. */
constexpr unsigned ORDERED_MIN = 3;

/* After this many, the program is taken to copy the tree. */
constexpr unsigned COPIED_MIN = 16;

/* Each step in an order pays for sorting directories of this many entries. */
constexpr unsigned SORTED_PER_STEP = 1024;

typedef const struct name_entry *entry_ref;

DEFINE_ORDER(by_cookie, entry_ref, e, (*e)->cookie);
DEFINE_ORDER(by_name, entry_ref, e, S_ISDIR((*e)->target.type), (*e)->name);
DEFINE_ORDER(by_inode, entry_ref, e, ino_to_st_ino((*e)->target.ino));

static sorted_order *const orders[NAME_ORDERS] = {
    [NAME_BY_COOKIE] = by_cookie,
    [NAME_BY_NAME] = by_name,
    [NAME_BY_INODE] = by_inode,
};

struct search {
    struct name_cache *cache; /* borrowed */
    enum name_near kind;
    uint32_t shard;
    bool is_for_listing; /* only directories that are not cached are wanted */
    size_t n_steps;
    size_t n;
    size_t max;
    uint64_t *inos; /* borrowed */
};

void name_walk_note(const struct name_entry *entry)
{
    struct name_usage *usage = &entry->dir->usage;
    bool is_back = !S_ISDIR(entry->target.type) &&
                   entry->cookie < usage->position &&
                   usage->position - entry->cookie <= BACK_COOKIES;

    if (entry->cookie != usage->position) {
        usage->n_back = is_back ? usage->n_back + 1 : 0;
        usage->position = entry->cookie;
    }
}

struct name_run *name_walk_extend_run(struct name_cache *cache,
                                      const struct name_dir *dir,
                                      uint64_t cookie)
{
    uint64_t near = MIN(1 + dir->n_reported / RUN_NAMES, RUN_COOKIES_MAX);
    struct name_run *run;

    for (run = cache->runs; run < cache->runs + NAME_RUNS; run++) {
        if (run->ino == dir->ino && cookie <= run->last + near &&
            run->last <= cookie + near) {
            run->length += cookie != run->last;
            run->last = cookie;
            return run;
        }
    }
    run = &cache->runs[cache->n_runs++ % NAME_RUNS];
    *run = (struct name_run){
        .ino = dir->ino, .first = cookie, .last = cookie, .length = 1
    };
    return run;
}

struct name_entry *name_walk_next(const struct name_entry *entry)
{
    const struct name_dir *dir = entry->dir;
    bool is_listed = name_entry_is_live(entry) && entry->cookie != 0;
    struct name_entry *next =
        is_listed ? TAILQ_NEXT(entry, by_cookie) : TAILQ_NEXT(entry, by_age);

    if (is_listed && dir->usage.n_back >= BACK_MIN) {
        next = TAILQ_PREV(entry, name_list, by_cookie);
        return next != nullptr ? next : TAILQ_LAST(&dir->listed, name_list);
    }
    if (next != nullptr || is_listed) {
        return next != nullptr ? next : TAILQ_FIRST(&dir->listed);
    }
    return TAILQ_FIRST(entry->is_pinned ? &dir->pinned : &dir->unpinned);
}

static bool is_wanted(const struct search *search,
                      const struct name_entry *entry)
{
    uint64_t ino = entry->target.ino;
    const struct name_dir *dir;

    if (ino == 0 ||
        meta_client_shard(search->cache->config.meta, ino) != search->shard) {
        return false;
    }
    if (search->kind == NAME_NEAR_SIBLINGS || search->kind == NAME_NEAR_FILES) {
        return !S_ISDIR(entry->target.type);
    }
    if (search->kind != NAME_NEAR_DIRECTORIES) {
        return S_ISREG(entry->target.type) && entry->attr != nullptr &&
               entry->attr->attr.size > 0;
    }
    dir = search->is_for_listing ? name_dir_find(search->cache, ino) : nullptr;
    return S_ISDIR(entry->target.type) && (dir == nullptr || dir->scanned == 0);
}

/* Returns whether the search continues. */
static bool visit(struct search *search, const struct name_entry *entry)
{
    if (search->n < search->max && is_wanted(search, entry)) {
        search->inos[search->n++] = entry->target.ino;
    }
    return ++search->n_steps < STEPS_MAX && search->n < search->max;
}

static const struct name_entry *first_below(const struct search *search,
                                            struct name_target target)
{
    const struct name_dir *dir = S_ISDIR(target.type)
                                     ? name_dir_find(search->cache, target.ino)
                                     : nullptr;

    return dir != nullptr ? TAILQ_FIRST(&dir->listed) : nullptr;
}

/* Whether to visit the directory with visit_sorted(). */
static bool is_sorted(const struct search *search, const struct name_dir *dir)
{
    const struct name_cache *cache = search->cache;

    return search->kind == NAME_NEAR_DATA && cache->order != NAME_BY_COOKIE &&
           dir->n_listed <= SORTED_PER_STEP * cache->n_ordered[cache->order];
}

/* Select the first entries that follow `start`, which may be NULL. `entries`
 * has room for twice `max`. Returns their number, at most `max`. */
static size_t select_sorted(const struct name_dir *dir,
                            entry_ref start,
                            sorted_order *order,
                            size_t max,
                            entry_ref *entries)
{
    entry_ref last = nullptr;
    entry_ref entry;
    size_t n = 0;

    TAILQ_FOREACH (entry, &dir->listed, by_cookie) {
        if ((start == nullptr || order(&entry, &start) > 0) &&
            (last == nullptr || order(&entry, &last) < 0)) {
            entries[n++] = entry;
        }
        if (n == 2 * max) {
            sorted_sort(entries, n, sizeof(entry_ref), order);
            n = max;
            last = entries[n - 1];
        }
    }
    sorted_sort(entries, n, sizeof(entry_ref), order);
    return MIN(n, max);
}

/* Visit the entries after `start` and all below them, depth first, in the
 * expected order. Returns whether the search continues.
 * NOLINTNEXTLINE(misc-no-recursion): up to DEPTH_MAX */
static bool visit_sorted(struct search *search,
                         const struct name_dir *dir,
                         entry_ref start,
                         unsigned depth)
{
    const struct name_cache *cache = search->cache;
    size_t max = MIN(dir->n_listed + 1, search->max);
    entry_ref *entries =
        is_sorted(search, dir) ? malloc(2 * max * sizeof(entry_ref)) : nullptr;
    size_t n =
        entries != nullptr
            ? select_sorted(dir, start, orders[cache->order], max, entries)
            : 0;
    bool goes_on = entries != nullptr;

    for (size_t i = 0; goes_on && i < n; i++) {
        const struct name_dir *below =
            S_ISDIR(entries[i]->target.type) && depth < DEPTH_MAX
                ? name_dir_find(cache, entries[i]->target.ino)
                : nullptr;

        goes_on = visit(search, entries[i]) &&
                  (below == nullptr ||
                   visit_sorted(search, below, nullptr, depth + 1));
    }
    free(entries);
    return goes_on && n < max;
}

/* Visit everything below a directory, depth first. */
static void descend(struct search *search, struct name_target top)
{
    const struct name_entry *next[DEPTH_MAX] = { first_below(search, top) };

    for (size_t depth = 1; depth > 0;) {
        const struct name_entry *entry = next[depth - 1];

        if (entry == nullptr) {
            depth--;
            continue;
        }
        if (!visit(search, entry)) {
            return;
        }
        next[depth - 1] = TAILQ_NEXT(entry, by_cookie);
        if (depth < DEPTH_MAX) {
            next[depth++] = first_below(search, entry->target);
        }
    }
}

/* The entry under which the inode was last looked up, or NULL. */
static const struct name_entry *find_start(const struct name_cache *cache,
                                           uint64_t ino)
{
    uint64_t hash = inode_info_of(cache->config.inodes, ino).name_hash;
    const struct name_dir *dir = name_dir_find(cache, ino);

    hash = hash == 0 && dir != nullptr ? dir->name_hash : hash;
    return HASH_ENTRY(hash_table_find(&cache->entries, hash), struct name_entry,
                      link);
}

/* Whether a program that changes `child` seems to work on all of its parent. */
static bool is_in_use(const struct name_cache *cache,
                      struct name_dir *dir,
                      uint64_t child)
{
    bool is_next = dir->usage.last_child != child &&
                   clock_mono_ms() < dir->usage.child_until_ms;

    dir->usage.last_child = child;
    dir->usage.child_until_ms = clock_mono_ms() + NAME_WALK_MS;
    return dir->cover == NAME_LEASED || is_next ||
           inode_info_of(cache->config.inodes, dir->ino).n_open > 0;
}

/* Whether the search may go on with the directory above `child`. One for files
 * follows the lease of a subdirectory, which has marked its parent. */
static bool may_climb(const struct search *search,
                      struct name_dir *dir,
                      uint64_t child)
{
    if (search->kind == NAME_NEAR_FILES) {
        return dir->cover == NAME_LEASED ||
               clock_mono_ms() < dir->usage.child_until_ms;
    }
    return search->kind != NAME_NEAR_DIRECTORIES || search->is_for_listing ||
           is_in_use(search->cache, dir, child);
}

/* A reader has gone from one entry to the other, which may be in different
 * directories by now. The order with the most steps in a row is expected. */
static void note_step(struct name_cache *cache, entry_ref from, entry_ref to)
{
    size_t *n_ordered = cache->n_ordered;

    if (from == nullptr || from->dir != to->dir) {
        return;
    }
    cache->order = NAME_BY_COOKIE;
    for (enum name_order order = 0; order < NAME_ORDERS; order++) {
        n_ordered[order] =
            orders[order](&from, &to) <= 0 ? n_ordered[order] + 1 : 0;
        if (n_ordered[order] >= ORDERED_MIN &&
            n_ordered[order] > n_ordered[cache->order]) {
            cache->order = order;
        }
    }
}

/* The number of levels above a file that its reader walks: up to the highest
 * directory that was listed, or in which it has gone from one child to another.
 */
static unsigned count_walked(struct name_cache *cache, uint64_t ino)
{
    const struct name_entry *entry = find_start(cache, ino);
    int64_t now_ms = clock_mono_ms();
    unsigned n = 1;

    for (unsigned i = 1; i <= DEPTH_MAX && entry != nullptr; i++) {
        struct name_usage *usage = &entry->dir->usage;
        bool is_step =
            usage->last_read != 0 && usage->last_read != entry->target.ino;

        if (is_step) {
            note_step(cache, find_start(cache, usage->last_read), entry);
        }
        if (is_step || now_ms < usage->walked_until_ms) {
            usage->walked_until_ms = now_ms + NAME_WALK_MS;
            n = i;
        }
        usage->last_read = entry->target.ino;
        entry = find_start(cache, entry->dir->ino);
    }
    return n;
}

bool name_cache_note_read(struct name_cache *cache, uint64_t ino)
{
    NAME_CACHE_GUARD(cache);
    enum name_order before = cache->order;

    (void)count_walked(cache, ino);
    return cache->order != before;
}

bool name_walk_is_copied(const struct name_cache *cache,
                         const struct name_dir *dir)
{
    return cache->n_ordered[cache->order] >= COPIED_MIN &&
           dir->usage.was_listed && dir->usage.last_read != 0 &&
           clock_mono_ms() < dir->usage.walked_until_ms;
}

/* Visit the siblings of the inode, and for a tree those of its ancestors. The
 * walk has probably finished the subtrees of earlier siblings. */
static void search_around(struct search *search, uint64_t ino)
{
    bool is_for_leases =
        search->kind == NAME_NEAR_DIRECTORIES && !search->is_for_listing;
    bool is_tree = search->kind != NAME_NEAR_SIBLINGS;
    unsigned n_levels = search->kind == NAME_NEAR_DATA
                            ? count_walked(search->cache, ino)
                            : DEPTH_MAX;

    for (unsigned i = 0; i < (is_tree ? n_levels : 1); i++) {
        const struct name_entry *start = find_start(search->cache, ino);
        const struct name_entry *entry = start;
        size_t n_left;

        if (start == nullptr || !may_climb(search, start->dir, ino)) {
            return;
        }
        n_left = start->dir->n_listed + start->dir->n_unlisted;
        if (is_sorted(search, start->dir)) {
            n_left = 0;
            if (!visit_sorted(search, start->dir, start, 0)) {
                return;
            }
        }
        while (n_left-- > 1 && (entry = name_walk_next(entry)) != start) {
            if (!visit(search, entry)) {
                return;
            }
            if (is_tree && (is_for_leases || entry->cookie > start->cookie)) {
                descend(search, entry->target);
            }
        }
        ino = start->dir->ino;
    }
}

size_t name_cache_near(struct name_cache *cache,
                       uint64_t ino,
                       enum name_near kind,
                       size_t max,
                       uint64_t *ret_inos)
{
    struct search search = { .cache = cache, .kind = kind, .max = max };

    search.inos = ret_inos;
    search.shard = meta_client_shard(cache->config.meta, ino);
    NAME_CACHE_GUARD(cache);
    const struct name_entry *start =
        kind == NAME_NEAR_FILES ? find_start(cache, ino) : nullptr;

    if (start != nullptr) { /* its siblings come first */
        search.kind = NAME_NEAR_SIBLINGS;
        search_around(&search, ino);
        search.kind = kind;
        ino = start->dir->ino;
    }
    descend(&search, (struct name_target){ ino, S_IFDIR });
    search_around(&search, ino);
    return search.n;
}

static size_t get_budget(const struct name_cache *cache)
{
    return clock_mono_ms() - cache->earned_ms < NAME_WALK_MS ? cache->budget
                                                             : 0;
}

void name_walk_earn(struct name_cache *cache, struct name_dir *dir, size_t n)
{
    size_t budget = get_budget(cache) + n * EARNED_PER_ENTRY;

    if (dir->usage.is_unpaid) {
        dir->usage.is_unpaid = false;
        cache->n_useless -= MIN(cache->n_useless, 2);
        budget +=
            EARNED_PER_MS * (1 + meta_client_round_trip_ms(cache->config.meta));
    }
    cache->budget = MIN(budget, SUBTREE_ENTRIES_MAX);
    cache->earned_ms = clock_mono_ms();
}

void name_walk_plan(struct name_cache *cache, Gabion__ReadDirRequest *request)
{
    struct search search = { .cache = cache,
                             .kind = NAME_NEAR_DIRECTORIES,
                             .is_for_listing = true,
                             .max = DIRS_ALSO_MAX,
                             .inos = request->also };

    if (get_budget(cache) >= BUDGET_MIN &&
        clock_mono_ms() >= cache->spending_until_ms) {
        cache->spending_until_ms = clock_mono_ms() + NAME_WALK_MS;
        search.shard = meta_client_shard(cache->config.meta, request->ino);
        search_around(&search, request->ino);
        request->n_also = search.n;
        request->subtree_limit = (uint32_t)cache->budget;
    }
}
