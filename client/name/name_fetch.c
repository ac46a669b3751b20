/* Choosing and sending the RPCs that fill the cache. Each prefetch must be paid
 * for, by lookups that it would have saved or by the use of earlier ones. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/name_filter.h"
#include "common/clock.h"
#include "common/sorted.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/inode/inode_name.h"
#include "client/name/name_impl.h"

/* A first page is fetched at the first request for the directory, until
 * USELESS_MAX of them have been useless, and then after MISSES_FIRST lookups.
 * It is not prefetched again within REST_MS, nor its subtree within
 * SUBTREE_REST_MS. */
constexpr unsigned USELESS_MAX = 16;
constexpr unsigned MISSES_FIRST = 4;
constexpr int REST_MS = 250;
constexpr int SUBTREE_REST_MS = 10000;

/* A later page needs this many lookups at the shard. HITS_PER_MISS uses of
 * prefetched entries count as one. */
constexpr unsigned MISSES_NEXT = 48;
constexpr unsigned HITS_PER_MISS = 4;

/* A lookup at a near shard costs about as much as this many entries of a page.
 */
constexpr unsigned ENTRIES_PER_MISS = 32;

/* After this wait for another thread's page, a lookup sends its own request,
 * which signals can end. */
constexpr int PAGE_PATIENCE_MS = 250;

/* The length of a run at which its first page is fetched. */
constexpr unsigned RUN_MIN = 4;

/* A leased directory with fewer names is read whole, without attributes. */
constexpr unsigned SCAN_PAGE = 4096;

/* Each range of a directory allows the next to have this many more names. A few
 * creates, or a series of numbered names, thus make the shard read little. */
constexpr unsigned RANGE_GROWTH = 256;

/* A directory of this size is listed again, which also renews its attributes.
 */
constexpr unsigned SMALL_DIR = 64;

/* A lookup follows the listing if it skips at most this many cookies. */
constexpr unsigned COOKIES_NEAR = 1024;

/* The minimum number of siblings whose attributes are checked for a batch. */
constexpr unsigned SIBLINGS_MIN = 32;

/* A ReadDir. Every one also returns the changed names. */
struct plan {
    uint64_t after;
    uint32_t limit; /* 0: send none */
    bool plus;
};

static const struct plan no_page = { 0 };
static const struct plan first_page = { 0, NAME_PAGE_FIRST, true };

static struct plan plan_update(const struct name_dir *dir)
{
    return dir->n_reported <= SMALL_DIR && dir->n_unlisted <= SMALL_DIR
               ? first_page
               : (struct plan){ NAME_COOKIE_END, 1, true };
}

static void merge_subtree_locked(struct name_cache *cache,
                                 uint32_t shard,
                                 Gabion__ReadDirReply *reply,
                                 inode_stamp stamp)
{
    while (reply->n_subtree > 0) {
        Gabion__ReadDirReply *page = reply->subtree[--reply->n_subtree];
        const Gabion__ReadDirRequest request = { .ino = page->attr->ino };
        struct name_dir *dir = name_dir_use(cache, request.ino);

        /* One page must not replace a large copy. */
        if (dir != nullptr && (page->end || dir->scanned == 0) &&
            meta_client_shard(cache->config.meta, dir->ino) == shard) {
            name_cache_merge(cache, &request, page, stamp);
            dir->usage.is_unpaid = true;
        }
        cache->budget -= MIN(cache->budget, page->n_entry + SUBTREE_DIR_COST);
        gabion__read_dir_reply__free_unpacked(page, nullptr);
    }
}

/* Complete the request, and return its stamp. */
static inode_stamp prepare(struct name_cache *cache,
                           Gabion__ReadDirRequest *request)
{
    NAME_CACHE_GUARD(cache);
    inode_stamp stamp = inode_table_now(cache->config.inodes);
    struct name_dir *dir = name_dir_use(cache, request->ino);

    request->since = dir != nullptr ? dir->version : 0;
    if (dir != nullptr && request->after == 0 && request->plus) {
        if (dir->usage.fetched_ms == 0 ||
            clock_mono_ms() - dir->usage.fetched_ms > SUBTREE_REST_MS) {
            name_walk_plan(cache, request);
        }
        dir->usage.fetched_ms = clock_mono_ms();
        dir->usage.is_unpaid = true;
    }
    return stamp;
}

static int read_dir(struct name_cache *cache,
                    uint64_t ino,
                    struct plan plan,
                    Gabion__ReadDirReply **ret_reply,
                    inode_stamp *ret_stamp)
{
    uint64_t also[DIRS_ALSO_MAX];
    Gabion__ReadDirRequest request =
        READ_DIR_REQUEST(.ino = ino, .after = plan.after, .limit = plan.limit,
                         .plus = plan.plus, .wants_version = true,
                         .also = also);
    int rc = cache->config.flush(cache->config.context, ino);

    if (rc != 0) {
        return rc;
    }
    *ret_stamp = prepare(cache, &request);
    rc = meta_client_read_dir(cache->config.meta, &request, ret_reply);
    if (rc == 0) {
        (void)pthread_mutex_lock(&cache->lock);
        if (request.subtree_limit > 0) {
            cache->spending_until_ms = 0;
        }
        merge_subtree_locked(cache, meta_client_shard(cache->config.meta, ino),
                             *ret_reply, *ret_stamp);
        name_cache_merge(cache, &request, *ret_reply, *ret_stamp);
        name_cache_unlock(cache);
        /* The kernel needs them for its next lookup in the directory. */
        inode_table_cache_attr(cache->config.inodes, *ret_stamp,
                               (*ret_reply)->attr);
    }
    return rc;
}

static void set_attr(struct name_query *query,
                     const Gabion__Attr *attr,
                     inode_stamp stamp)
{
    if (query != nullptr && attr != nullptr) {
        query->attr = attr_copy(attr);
        query->attr_stamp = stamp;
    }
}

/* Carry out the plan. `query`, unless NULL, gets the directory's attributes. */
static int load(struct name_cache *cache,
                uint64_t ino,
                struct plan plan,
                struct name_query *query)
{
    Gabion__ReadDirReply *reply = nullptr;
    inode_stamp stamp = 0;
    int rc = plan.limit > 0 ? read_dir(cache, ino, plan, &reply, &stamp) : 0;

    if (reply != nullptr) {
        set_attr(query, reply->attr, stamp);
        gabion__read_dir_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

int name_fetch_leased(struct name_cache *cache, uint64_t ino)
{
    struct plan plan = { 0, SCAN_PAGE, false };
    const struct name_dir *dir;

    (void)pthread_mutex_lock(&cache->lock);
    dir = name_dir_find(cache, ino);
    if (name_dir_is_current(cache, dir, UINT64_MAX) && dir->scanned != 0) {
        plan = no_page;
    } else if (dir != nullptr && dir->version != 0 && dir->scanned != 0) {
        plan.after = NAME_COOKIE_END;
        plan.limit = 1;
    }
    name_cache_unlock(cache);
    return load(cache, ino, plan, nullptr);
}

/* ------------------------------------------------------------------- names */

/* Concurrent lookups would each fetch the same page. They wait for the first
 * one's, from begin_page_locked() to end_page(). */
static void begin_page_locked(struct name_dir *dir, struct plan plan)
{
    if (plan.limit > 1) {
        dir->usage.loading_until_ms = clock_mono_ms() + PAGE_PATIENCE_MS;
    }
}

static void end_page(struct name_cache *cache, uint64_t ino, struct plan plan)
{
    if (plan.limit > 1) {
        NAME_CACHE_GUARD(cache);
        struct name_dir *dir = name_dir_find(cache, ino);

        if (dir != nullptr) {
            dir->usage.loading_until_ms = 0;
        }
        (void)pthread_cond_broadcast(&cache->loaded);
    }
}

/* Returns whether it has waited, which releases the lock. */
static bool await_page_locked(struct name_cache *cache, uint64_t ino)
{
    const struct name_dir *dir = name_dir_find(cache, ino);
    int64_t until_ms = dir != nullptr ? dir->usage.loading_until_ms : 0;
    bool has_waited = false;

    while (dir != nullptr && dir->usage.loading_until_ms == until_ms &&
           clock_mono_ms() < until_ms) {
        (void)clock_cond_wait(&cache->loaded, &cache->lock, until_ms);
        dir = name_dir_find(cache, ino);
        has_waited = true;
    }
    return has_waited;
}

static struct plan plan_first(struct name_cache *cache, struct name_dir *dir)
{
    bool is_paid =
        dir->usage.n_misses >=
        (dir->n_reported > NAME_PAGE_FIRST ? MISSES_NEXT : MISSES_FIRST);

    if ((dir->usage.fetched_ms != 0 &&
         clock_mono_ms() - dir->usage.fetched_ms < REST_MS) ||
        (!is_paid && (cache->n_useless == USELESS_MAX ||
                      dir->n_reported > NAME_PAGE_FIRST))) {
        return no_page;
    }
    cache->n_useless += !is_paid;
    dir->usage.n_misses = 0;
    return first_page;
}

/* Lookups in no order gain from a page only by its share of the directory, and
 * nothing if it displaces other entries. They must first have cost as much as
 * all the missing entries will. */
static struct plan plan_rest(const struct name_cache *cache,
                             struct name_dir *dir)
{
    struct name_usage *usage = &dir->usage;
    uint64_t per_miss =
        ENTRIES_PER_MISS * (1 + meta_client_round_trip_ms(cache->config.meta));
    uint64_t n_missing = dir->n_reported - MIN(dir->n_reported, dir->n_listed);

    if (usage->n_misses < MAX(n_missing / per_miss, MISSES_NEXT) ||
        (dir->filter != nullptr && !name_dir_fits(cache, dir))) {
        return no_page;
    }
    usage->n_misses -= MIN(usage->n_misses, howmany(NAME_PAGE_MAX, per_miss));
    usage->n_hits = 0;
    return (struct plan){ dir->filter != nullptr ? usage->page_end
                                                 : dir->scanned,
                          NAME_PAGE_MAX, true };
}

static struct plan plan_lookup(struct name_cache *cache,
                               struct name_dir *dir,
                               const char *name)
{
    const struct name_entry *entry = name_entry_find(cache, dir->ino, name);
    struct name_usage *usage = &dir->usage;
    bool is_current = name_dir_is_current(cache, dir, UINT64_MAX);

    if (!is_current && dir->version != 0 &&
        (name_dir_lacks(dir, name) || name_entry_is_live(entry))) {
        return plan_update(dir);
    }
    if (dir->cover == NAME_LEASED && dir->scanned != NAME_COOKIE_END &&
        dir->n_reported < SCAN_PAGE) {
        return (struct plan){ dir->scanned, SCAN_PAGE, false };
    }
    usage->n_misses++;
    /* The copy has started afresh while a program follows its listing. */
    if (entry != nullptr && dir->version != 0 && usage->position != 0 &&
        entry->cookie > usage->position &&
        entry->cookie - usage->position <= COOKIES_NEAR) {
        usage->position = 0;
        return (struct plan){ entry->cookie - 1, NAME_PAGE_MAX, true };
    }
    if (dir->scanned == 0 || (!is_current && dir->version == 0)) {
        return plan_first(cache, dir);
    }
    /* A program has used the latest page up to its end. */
    if (usage->page_end != 0 && usage->position == usage->page_end &&
        usage->n_hits / HITS_PER_MISS >= MISSES_NEXT) {
        usage->n_hits = 0;
        return (struct plan){ usage->page_end, NAME_PAGE_MAX, true };
    }
    return plan_rest(cache, dir);
}

/* The page that the run of a lookup needs next, if any. */
static struct plan plan_run(struct name_cache *cache,
                            uint64_t ino,
                            uint64_t cookie,
                            struct name_run **ret_run)
{
    NAME_CACHE_GUARD(cache);
    struct name_dir *dir = name_dir_find(cache, ino);
    struct name_run *run = dir != nullptr && dir->version != 0
                               ? name_walk_extend_run(cache, dir, cookie)
                               : nullptr;
    struct plan plan = { .after = cookie, .plus = true };

    *ret_run = run;
    if (run == nullptr || run->length < RUN_MIN || run->is_fetching) {
        return no_page;
    }
    plan.limit = (uint32_t)MIN(run->length * ENTRIES_PER_MISS, NAME_PAGE_MAX);
    run->is_fetching = true;
    dir->usage.n_hits = 0;
    plan.after -= cookie < run->first ? MIN(cookie, plan.limit) : 0;
    begin_page_locked(dir, plan);
    return plan;
}

/* Prefetch after a lookup that has found the cookie. An error only ends the
 * run. */
static void follow_run(struct name_cache *cache, uint64_t ino, uint64_t cookie)
{
    struct name_run *run;
    struct plan plan = plan_run(cache, ino, cookie, &run);
    Gabion__ReadDirReply *page = nullptr;
    inode_stamp stamp;
    uint64_t last = 0;

    if (run == nullptr || plan.limit == 0) {
        return;
    }
    if (read_dir(cache, ino, plan, &page, &stamp) == 0 && !page->end) {
        last = page->entry[plan.after < cookie ? 0 : page->n_entry - 1]->cookie;
    }
    gabion__read_dir_reply__free_unpacked(page, nullptr);
    end_page(cache, ino, plan);
    NAME_CACHE_GUARD(cache);
    if (run->ino == ino && run->is_fetching) { /* else it has been replaced */
        run->ino = last != 0 ? ino : 0;
        run->last = last;
        run->length += plan.limit;
        run->is_fetching = false;
    }
}

/* Store and free the reply to a Lookup, which is NULL after -ENOENT.
 * Errors: -ENOENT */
static int learn(struct name_cache *cache,
                 struct name_query *query,
                 Gabion__AttrReply *reply)
{
    bool exists = reply != nullptr && reply->attr != nullptr;

    query->target = NAME_REMOVED;
    query->attr_stamp = 0;
    if (exists) {
        query->attr = attr_copy(reply->attr);
        query->target =
            (struct name_target){ query->attr.ino, query->attr.mode & S_IFMT };
        if (!meta_client_attr_is_partial(cache->config.meta, query->parent,
                                         &query->attr)) {
            query->attr_stamp = query->stamp;
        }
    }
    name_cache_learn(cache, query);
    if (exists && reply->cookie != 0) {
        follow_run(cache, query->parent, reply->cookie);
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return exists ? 0 : -ENOENT;
}

static int look_up(struct name_cache *cache, struct name_query *query)
{
    const Gabion__LookupRequest request =
        LOOKUP_REQUEST(.parent = query->parent, .name = wire_text(query->name));
    Gabion__AttrReply *reply;
    int rc;

    query->stamp = inode_table_now(cache->config.inodes);
    rc = meta_client_find_name(cache->config.meta, &request, &reply);
    query->is_shared = rc == 0 && reply->is_shared;
    return rc == 0 || rc == -ENOENT ? learn(cache, query, reply) : rc;
}

/* The request of probe(), which borrows `*ret_hole`. */
static Gabion__LookupRequest plan_probe(struct name_cache *cache,
                                        const struct name_query *query,
                                        struct name_bounds *ret_hole)
{
    Gabion__LookupRequest request =
        LOOKUP_REQUEST(.parent = query->parent, .name = wire_text(query->name),
                       .wants_next = true);
    NAME_CACHE_GUARD(cache);
    const struct name_dir *dir = name_dir_find(cache, query->parent);

    if (dir != nullptr && !name_dir_has_max_ranges(cache, dir) &&
        name_ranges_find_hole(&dir->ranges, query->name, ret_hole)) {
        request.range_limit =
            (uint32_t)MIN(dir->ranges.n * RANGE_GROWTH, NAME_FILTER_RANGE_MAX);
        request.range_first = wire_text(ret_hole->first);
        request.range_end = wire_text(ret_hole->end);
    }
    return request;
}

/* Look up a name of a leased directory without a flush. The names that deferred
 * ops add are pinned, and one that they remove leads to an inode with a
 * deferred op. Errors: -ERR_NEEDS_SHARD the reply is of no use */
static int probe(struct name_cache *cache,
                 struct name_query *query,
                 inode_stamp lease)
{
    struct name_bounds hole;
    const Gabion__LookupRequest request = plan_probe(cache, query, &hole);
    Gabion__AttrReply *reply;
    struct name_dir *dir;
    bool is_valid;
    bool exists;
    int rc;

    query->stamp = inode_table_now(cache->config.inodes);
    rc = meta_client_find_name(cache->config.meta, &request, &reply);
    if (rc != 0 && rc != -ENOENT) {
        return file_error_is_transient(rc) ? rc : -ERR_NEEDS_SHARD;
    }
    exists = rc == 0 && reply->attr != nullptr;
    (void)pthread_mutex_lock(&cache->lock);
    dir = name_dir_use(cache, query->parent);
    is_valid = dir != nullptr && dir->cover == NAME_LEASED &&
               dir->synced == lease &&
               (!exists || inode_is_untouched(cache->config.inodes,
                                              reply->attr->ino, query->stamp));
    if (is_valid && !exists && rc == 0) {
        name_dir_add_range(cache, dir, query->name, reply);
        dir->usage.n_misses -= dir->usage.n_misses > 0;
    }
    name_cache_unlock(cache);
    if (!is_valid) {
        gabion__attr_reply__free_unpacked(reply, nullptr);
        return -ERR_NEEDS_SHARD;
    }
    (void)learn(cache, query, reply);
    return name_cache_find(cache, query);
}

int name_fetch(struct name_cache *cache, struct name_query *query)
{
    struct plan plan = no_page;
    inode_stamp lease = 0;
    bool has_waited;
    struct name_dir *dir;
    int rc = name_cache_find(cache, query);

    if (rc != -ERR_NEEDS_SHARD) {
        return rc;
    }
    (void)pthread_mutex_lock(&cache->lock);
    has_waited = await_page_locked(cache, query->parent);
    dir = name_dir_use(cache, query->parent);
    if (dir != nullptr && (dir->cover != NAME_LEASED ||
                           name_dir_is_current(cache, dir, UINT64_MAX))) {
        plan = has_waited ? no_page : plan_lookup(cache, dir, query->name);
        begin_page_locked(dir, plan);
        lease = dir->cover == NAME_LEASED ? dir->synced : 0;
    }
    name_cache_unlock(cache);
    rc = load(cache, query->parent, plan, nullptr);
    end_page(cache, query->parent, plan);
    if (rc == 0) {
        rc = name_cache_find(cache, query);
    }
    if (rc == -ERR_NEEDS_SHARD && lease != 0) {
        rc = probe(cache, query, lease);
    }
    return rc != -ERR_NEEDS_SHARD ? rc : look_up(cache, query);
}

/* -------------------------------------------------------------- attributes */

/* The siblings whose attributes one GetAttr fetches. */
struct batch {
    inode_stamp stamp;
    size_t n;
    uint64_t inos[NAME_PAGE_MAX];
    uint64_t hashes[NAME_PAGE_MAX]; /* of their entries */
};

/* A file that keeps changing gets no batch. */
static void choose_batch(struct name_cache *cache,
                         const struct name_entry *start,
                         struct batch *batch)
{
    const struct name_cache_config *config = &cache->config;
    uint32_t shard = meta_client_shard(config->meta, start->target.ino);
    struct name_usage *usage = &start->dir->usage;
    size_t n_left = start->dir->n_listed + start->dir->n_unlisted;
    size_t max =
        usage->last_stat == 0 ||
                shard != meta_client_shard(config->meta, usage->last_stat)
            ? NAME_PAGE_FIRST
            : SIBLINGS_MIN + HITS_PER_MISS * usage->n_hits;

    n_left = usage->last_stat == start->target.ino
                 ? 0
                 : MIN(n_left, MIN(max * HITS_PER_MISS, NAME_PAGE_MAX));
    for (const struct name_entry *entry = name_walk_next(start);
         n_left-- > 0 && batch->n < max && entry != start;
         entry = name_walk_next(entry)) {
        uint64_t ino = entry->target.ino;

        if (ino != 0 && meta_client_shard(config->meta, ino) == shard &&
            !name_attr_is_valid(cache, entry->attr) &&
            inode_needs_attr(config->inodes, ino)) {
            batch->inos[batch->n] = ino;
            batch->hashes[batch->n++] = entry->link.hash;
        }
    }
    usage->last_stat = start->target.ino;
    usage->n_hits = 0;
}

static void store_batch(struct name_cache *cache,
                        const struct batch *batch,
                        const Gabion__AttrReply *reply)
{
    NAME_CACHE_GUARD(cache);
    for (size_t i = 0, next = 0; i < batch->n && next < reply->n_also; i++) {
        const Gabion__Attr *attr = reply->also[next];
        struct name_entry *entry =
            HASH_ENTRY(hash_table_find(&cache->entries, batch->hashes[i]),
                       struct name_entry, link);

        next += attr->ino == batch->inos[i];
        if (entry != nullptr && entry->target.ino == attr->ino) {
            name_entry_set_attr(cache, entry, attr, batch->stamp);
        }
    }
}

static int fetch_batch(struct name_cache *cache, struct name_query *query)
{
    const struct name_entry *entry;
    Gabion__AttrReply *reply;
    struct batch batch;
    int rc = cache->config.flush(cache->config.context, query->target.ino);

    if (rc != 0) {
        return rc;
    }
    batch.stamp = inode_table_now(cache->config.inodes);
    batch.n = 0;
    (void)pthread_mutex_lock(&cache->lock);
    entry = name_entry_find(cache, query->parent, query->name);
    if (entry != nullptr && entry->target.ino == query->target.ino) {
        choose_batch(cache, entry, &batch);
    }
    name_cache_unlock(cache);
    rc = meta_client_get_attrs(cache->config.meta, query->target.ino,
                               batch.inos, batch.n, &reply);
    if (rc == 0) {
        store_batch(cache, &batch, reply);
        set_attr(query, reply->attr, batch.stamp);
        gabion__attr_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

int name_fetch_attr(struct name_cache *cache, struct name_query *query)
{
    struct plan plan = no_page;
    struct name_dir *dir;
    bool is_current;

    if (!S_ISDIR(query->target.type)) {
        return fetch_batch(cache, query);
    }
    (void)pthread_mutex_lock(&cache->lock);
    dir = name_dir_use(cache, query->target.ino);
    is_current = name_dir_is_current(cache, dir, UINT64_MAX);
    if (dir != nullptr && !is_current && dir->version != 0) {
        plan = dir->usage.is_used ? plan_update(dir) : no_page;
    } else if (dir != nullptr && !is_current && query->name != nullptr) {
        dir->name_hash = inode_name_hash(query->parent, query->name);
        plan = plan_first(cache, dir);
    } else if (dir != nullptr && !is_current && cache->dirs.n_entries == 1) {
        plan = plan_first(cache, dir); /* the mounted directory */
    }
    name_cache_unlock(cache);
    return is_current && query->name != nullptr
               ? fetch_batch(cache, query)
               : load(cache, query->target.ino, plan, query);
}

/* ---------------------------------------------------------------- listings */

/* Returns false when out of memory. */
static bool copy_entry(Gabion__ReadDirReply *page,
                       const struct name_entry *entry)
{
    Gabion__DirEntry *copy = malloc(sizeof *copy);

    if (copy == nullptr) {
        return false;
    }
    gabion__dir_entry__init(copy);
    page->entry[page->n_entry++] = copy;
    copy->ino = entry->target.ino;
    copy->mode = entry->target.type;
    copy->cookie = entry->cookie != 0 ? entry->cookie : entry->predicted;
    copy->name = (ProtobufCBinaryData){ strlen(entry->name),
                                        (uint8_t *)strdup(entry->name) };
    return copy->name.data != nullptr;
}

/* NULL if no entry after the cookie is known, or when out of memory. */
static Gabion__ReadDirReply *copy_page(struct name_dir *dir, struct plan plan)
{
    const struct name_entry *entry = name_dir_seek(dir, plan.after);
    Gabion__ReadDirReply *page = malloc(sizeof *page);
    bool is_copied;

    if (page == nullptr) {
        return nullptr;
    }
    gabion__read_dir_reply__init(page);
    page->entry = malloc(plan.limit * sizeof(Gabion__DirEntry *));
    is_copied = page->entry != nullptr;
    while (is_copied && entry != nullptr && entry->cookie <= dir->scanned &&
           page->n_entry < plan.limit) {
        is_copied = copy_entry(page, entry);
        entry = TAILQ_NEXT(entry, by_cookie);
    }
    page->end = entry == nullptr && dir->scanned == NAME_COOKIE_END;
    page->next_cookie = dir->next_cookie;
    if (!is_copied || (page->n_entry == 0 && !page->end)) {
        gabion__read_dir_reply__free_unpacked(page, nullptr);
        return nullptr;
    }
    return page;
}

/* Listing more names than this takes much longer than a flush. */
constexpr unsigned PREDICTED_PAGE_MAX = 16384;

/* Without deferred ops, the shard's page costs only one RPC, and has the
 * attributes that prefetching needs. */
static bool should_predict(const struct name_cache *cache,
                           const struct name_dir *dir)
{
    return dir->cover == NAME_LEASED && dir->scanned == NAME_COOKIE_END &&
           dir->next_predicted != 0 && dir->n_unlisted > 0 &&
           dir->n_listed + dir->n_unlisted <= PREDICTED_PAGE_MAX &&
           name_dir_is_current(cache, dir, UINT64_MAX) &&
           !inode_is_untouched(cache->config.inodes, dir->ino, UINT64_MAX);
}

DEFINE_ORDER(by_cookie, Gabion__DirEntry *, entry, (*entry)->cookie);

/* All names in one page, so that their reader does not depend on predictions,
 * which a refused or late op makes wrong. NULL unless each name has a cookie of
 * either kind, or when out of memory. */
static Gabion__ReadDirReply *predict_page(struct name_dir *dir)
{
    const struct plan all = { .limit =
                                  (uint32_t)(dir->n_listed + dir->n_unlisted) };
    Gabion__ReadDirReply *page = copy_page(dir, all);
    bool is_copied = page != nullptr;

    for (const struct name_entry *entry = TAILQ_FIRST(&dir->pinned);
         is_copied && entry != nullptr; entry = TAILQ_NEXT(entry, by_age)) {
        if (entry->cookie == 0 && entry->predicted != 0) {
            assert(page->n_entry < all.limit);
            is_copied = copy_entry(page, entry);
        }
    }
    if (!is_copied || page->n_entry < all.limit) {
        gabion__read_dir_reply__free_unpacked(page, nullptr);
        return nullptr;
    }
    SORT(page->entry, page->n_entry, by_cookie);
    page->next_cookie = dir->next_predicted;
    return page;
}

/* The page from the cache, or NULL. `*ret_update` then may make it available.
 */
static Gabion__ReadDirReply *find_page(struct name_cache *cache,
                                       uint64_t ino,
                                       struct plan plan,
                                       inode_stamp began,
                                       struct plan *ret_update)
{
    struct name_dir *dir;

    *ret_update = no_page;
    NAME_CACHE_GUARD(cache);
    dir = name_dir_use(cache, ino);
    if (dir != nullptr && dir->filter == nullptr && plan.after < dir->scanned) {
        if (dir->n_unlisted == 0 && name_dir_is_current(cache, dir, began)) {
            return copy_page(dir, plan);
        }
        if (dir->version != 0 && plan_update(dir).after != 0 &&
            (plan.after == 0 || dir->n_unlisted == 0)) {
            *ret_update = plan_update(dir);
        }
        if (plan.after == 0 && should_predict(cache, dir)) {
            return predict_page(dir);
        }
    }
    return nullptr;
}

int name_fetch_page(struct name_cache *cache,
                    uint64_t ino,
                    uint64_t after,
                    uint32_t limit,
                    Gabion__ReadDirReply **ret_page,
                    inode_stamp *ret_stamp)
{
    const struct plan plan = { after, limit, true };
    inode_stamp began = inode_table_now(cache->config.inodes);
    struct plan update;
    Gabion__ReadDirReply *page = find_page(cache, ino, plan, began, &update);
    struct name_dir *dir;
    int rc = page == nullptr ? load(cache, ino, update, nullptr) : 0;

    *ret_stamp = began;
    if (rc == 0 && page == nullptr && update.limit > 0) {
        *ret_stamp = inode_table_now(cache->config.inodes);
        page = find_page(cache, ino, plan, began, &update);
    }
    if (rc == 0 && page == nullptr) {
        rc = read_dir(cache, ino, plan, &page, ret_stamp);
    }
    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&cache->lock);
    dir = name_dir_find(cache, ino);
    if (dir != nullptr) {
        dir->usage.is_used = true;
        dir->usage.was_listed = true;
        dir->usage.walked_until_ms = clock_mono_ms() + NAME_WALK_MS;
        name_walk_earn(cache, dir, page->n_entry);
    }
    name_cache_unlock(cache);
    *ret_page = page;
    return 0;
}
