/* Listing directories.
 *
 * The offset after "." is 1, after ".." 2, and after an entry the entry's
 * cookie + 2. Cookies only grow and stay with their entries, so a reader that
 * continues from an offset neither misses nor repeats a name that existed
 * throughout. Names created after its first page are omitted, as POSIX allows;
 * otherwise an application that renames what it reads would never finish.
 *
 * A handle keeps its last page of entries. The names in it are always good
 * enough for readdir(3). An entry gets attributes only if the cache of names
 * shows that it is still valid.
 *
 * A namespace change is durable once its shard has it, so fs_fsyncdir() only
 * has to flush the changes that were made locally under leases. */
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/thread_pool.h"

#include "client/api/fs_handover.h"
#include "client/api/fs_snapshot.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode_pages.h"
#include "client/ledger/ledger_journal.h"

constexpr unsigned OFFSET_DOT = 1;
constexpr unsigned OFFSET_DOTDOT = 2;

/* NFS and SMB servers open a directory, seek, and read about a hundred entries.
 * The first page after a seek is therefore short, and each page that continues
 * another is PAGE_GROWTH times as long. */
constexpr unsigned PAGE_ENTRIES_MIN = 128;
constexpr unsigned PAGE_GROWTH = 4;

/* About as many names as a program can examine while the kernel keeps them. */
constexpr unsigned EXAMINED_MAX = NAME_PAGE_FIRST + NAME_PAGE_MAX;

/* After this wait, a reader sends its own request, which signals can end. */
constexpr int AHEAD_PATIENCE_MS = 2000;

/* A handle that is older has been kept, and not just opened for one listing. */
constexpr int KEPT_MS = 10000;

/* The next page of a long listing, which another thread fetches. */
struct page_ahead {
    struct pool_job job CACHED;      /* first, so that it can be cast */
    struct name_cache *names CACHED; /* borrowed */
    uint64_t ino CACHED;
    uint64_t after CACHED;
    pthread_mutex_t lock;   /* held during the fetch; guards the next two */
    bool is_claimed CACHED; /* by the reader */
    Gabion__ReadDirReply *page CACHED; /* owned; NULL: not fetched */
    _Atomic unsigned n_users CACHED;
};

struct fs_dir {
    struct client *client REBUILT;     /* borrowed */
    struct inode *inode SAVED_AS(ino); /* held by inode_open() */
    uint64_t parent;                   /* inode number of ".." */
    uint64_t number SAVED_AS(number); /* of its record in the ledger; 0: none */
    uint64_t error_seq;               /* for leases_sync() */
    _Atomic bool has_loss;            /* as in struct fs_file */
    bool is_cached;                   /* the front end caches what it reads */
    bool shows_snapdir;               /* see fs_cache_show_snapdir() */
    bool is_small HINT;               /* up to EXAMINED_MAX names */
    bool is_removed TRANSIENT;        /* when it was opened */
    pthread_mutex_t lock;
    /* Guarded by lock. */
    Gabion__ReadDirReply *page CACHED; /* owned; NULL: none yet */
    uint64_t after CACHED;             /* cookie before its first entry */
    size_t next CACHED;                /* index of the next entry in it */
    inode_stamp started CACHED; /* with a page: when the first was requested */
    /* First cookie assigned since then; 0: unknown. */
    uint64_t end SAVED_AS(end_cookie);
    uint64_t inherited_end SAVED_AS(end_cookie); /* of an earlier process */
    struct page_ahead *ahead CACHED;             /* counted, or NULL */
    uint64_t n_lookups HINT;   /* in the directory, when the listing began */
    int64_t kept_from_ms HINT; /* see check_end_locked() */
};

static void release_ahead(struct page_ahead *ahead)
{
    if (ahead != nullptr && --ahead->n_users == 0) {
        gabion__read_dir_reply__free_unpacked(ahead->page, nullptr);
        (void)pthread_mutex_destroy(&ahead->lock);
        free(ahead);
    }
}

static void drop_page(struct fs_dir *dir)
{
    gabion__read_dir_reply__free_unpacked(dir->page, nullptr);
    release_ahead(dir->ahead);
    dir->ahead = nullptr;
    dir->inherited_end = 0;
    dir->page = nullptr;
    dir->next = 0;
}

void fs_closedir(struct fs_dir *dir)
{
    drop_page(dir);
    inode_close(dir->inode);
    (void)pthread_mutex_destroy(&dir->lock);
    free(dir);
}

static int new_dir(struct client *client, uint64_t ino, struct fs_dir **ret_dir)
{
    struct fs_dir *dir = calloc(1, sizeof *dir);
    int rc = dir != nullptr
                 ? inode_hold(client->inodes, ino, nullptr, &dir->inode)
                 : -ENOMEM;

    if (rc != 0) {
        free(dir);
        return rc;
    }
    (void)pthread_mutex_init(&dir->lock, nullptr);
    dir->client = client;
    *ret_dir = dir;
    return 0;
}

int fs_opendir(struct client *client, uint64_t ino, struct fs_dir **ret_dir)
{
    struct fs_dir *dir;
    Gabion__Attr attr;
    int rc = new_dir(client, ino, &dir);

    if (rc != 0) {
        return rc;
    }
    dir->error_seq = leases_error_seq(client->leases);
    /* `sync -f` opens a mount point, also during an outage. A listing still
     * waits. */
    rc = fs_mounted_attr_get(client, dir->inode, &attr);
    if (rc != 0 || !S_ISDIR(attr.mode)) {
        fs_closedir(dir);
        return rc != 0 ? fs_stale_unless_directory(client, ino, rc) : -ENOTDIR;
    }
    dir->parent = ino != client->root && attr.parent != 0 ? attr.parent : ino;
    dir->is_small = attr.size <= EXAMINED_MAX;
    dir->is_removed = attr.nlink == 0;
    dir->kept_from_ms = clock_mono_ms() + KEPT_MS;
    *ret_dir = dir;
    return 0;
}

bool fs_cache_is_removed(const struct fs_dir *dir)
{
    return dir->is_removed;
}

bool fs_cache_is_left_behind(struct client *client,
                             uint32_t thread,
                             uint64_t ino)
{
    return !inode_info_of(client->inodes, ino).is_unlinked_here &&
           !rename_guard_has_just_found(client->renames, thread, ino);
}

/* The front end may cache the listing of a directory that no other client can
 * change. Reads from its cache do not reach the client, so it is dropped if a
 * listing would update the access time. */
struct fs_cache_mode fs_cache_opendir(struct fs_dir *dir)
{
    bool is_valid;

    inode_table_expect_lookups(dir->client->inodes);
    dir->is_cached = inode_pages_open_listing(dir->inode, &is_valid);
    is_valid =
        is_valid && !atime_writer_is_due(dir->client->atimes, dir->inode);
    return (struct fs_cache_mode){ .bypass = !dir->is_cached,
                                   .is_valid = is_valid };
}

void fs_cache_show_snapdir(struct fs_dir *dir)
{
    dir->shows_snapdir = dir->client->config.snapdir != nullptr;
}

int fs_fsyncdir(struct fs_dir *dir)
{
    int rc = leases_sync(dir->client->leases, &dir->error_seq);
    bool has_loss =
        unsaved_take_loss(&dir->client->unsaved, inode_number(dir->inode));

    ledger_shrink_journal(dir->client->config.ledger);
    return atomic_exchange(&dir->has_loss, false) || has_loss ? -EIO : rc;
}

static uint64_t end_cookie(const struct fs_dir *dir)
{
    return dir->page != nullptr ? dir->end : dir->inherited_end;
}

void fs_dir_save(const struct fs_dir *dir, Gabion__SavedHandle *saved)
{
    saved->parent = dir->parent;
    saved->error_seq = dir->error_seq;
    saved->has_loss = dir->has_loss;
    saved->bypasses_cache = !dir->is_cached;
    saved->end_cookie = end_cookie(dir);
    saved->shows_snapdir = dir->shows_snapdir;
}

void fs_dir_record(struct fs_dir *dir, uint64_t number, uint64_t opened_by)
{
    Gabion__SavedHandle saved;

    dir->number = number;
    gabion__saved_handle__init(&saved);
    fs_dir_save(dir, &saved);
    saved.number = number;
    saved.ino = inode_number(dir->inode);
    saved.is_directory = true;
    saved.opened_by = opened_by;
    ledger_put(dir->client->config.ledger,
               LEDGER_KEY(LEDGER_HANDLES, number, 0), &saved.base);
}

int fs_dir_load(struct client *client,
                const Gabion__SavedHandle *saved,
                void **ret_dir)
{
    struct fs_dir *dir;
    int rc = new_dir(client, saved->ino, &dir);

    if (rc == 0) {
        dir->parent = saved->parent;
        dir->error_seq = saved->error_seq;
        dir->has_loss = saved->has_loss;
        dir->is_cached = !saved->bypasses_cache;
        dir->inherited_end = saved->end_cookie;
        dir->shows_snapdir =
            saved->shows_snapdir && client->config.snapdir != nullptr;
        *ret_dir = dir;
    }
    return rc;
}

/* ------------------------------------------------------------------- pages */

/* How many entries to request after the cookie `after`. */
static uint32_t page_limit(const struct fs_dir *dir, uint64_t after)
{
    const Gabion__ReadDirReply *last = dir->page;

    if (after == 0) {
        return NAME_PAGE_FIRST;
    }
    if (last == nullptr || last->n_entry == 0 ||
        last->entry[last->n_entry - 1]->cookie != after) {
        return PAGE_ENTRIES_MIN;
    }
    return (uint32_t)MIN(MAX(last->n_entry * PAGE_GROWTH, PAGE_ENTRIES_MIN),
                         NAME_PAGE_MAX);
}

static void fetch_page_ahead(struct pool_job *job)
{
    struct page_ahead *ahead = (struct page_ahead *)job;
    inode_stamp stamp;

    (void)pthread_mutex_lock(&ahead->lock);
    if (ahead->is_claimed ||
        name_fetch_page(ahead->names, ahead->ino, ahead->after, NAME_PAGE_MAX,
                        &ahead->page, &stamp) != 0) {
        ahead->page = nullptr;
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    release_ahead(ahead);
}

/* A page that overlaps a change by this client does not enter the cache (N3).
 */
static void begin_ahead(struct fs_dir *dir)
{
    uint64_t ino = inode_number(dir->inode);

    assert(dir->ahead == nullptr && dir->next == 0);
    if (dir->page->n_entry == NAME_PAGE_MAX && !dir->page->end &&
        inode_is_untouched(dir->client->inodes, ino, dir->started) &&
        (dir->ahead = malloc(sizeof *dir->ahead)) != nullptr) {
        *dir->ahead = (struct page_ahead){
            .job.run = fetch_page_ahead,
            .names = dir->client->names,
            .ino = ino,
            .after = dir->page->entry[NAME_PAGE_MAX - 1]->cookie,
            .lock = PTHREAD_MUTEX_INITIALIZER,
            .n_users = 2,
        };
        thread_pool_submit(dir->client->listings, &dir->ahead->job);
    }
}

static int load_page(struct fs_dir *dir, uint64_t after)
{
    struct page_ahead *ahead = dir->ahead;
    Gabion__ReadDirReply *page = nullptr;
    inode_stamp stamp = 0;
    int rc = 0;

    assert(ahead == nullptr || dir->page != nullptr);
    if (ahead != nullptr && ahead->after == after &&
        clock_mutex_lock(&ahead->lock, clock_mono_ms() + AHEAD_PATIENCE_MS)) {
        page = ahead->page;
        ahead->page = nullptr;
        ahead->is_claimed = true;
        (void)pthread_mutex_unlock(&ahead->lock);
    }
    if (page == nullptr) {
        rc = name_fetch_page(dir->client->names, inode_number(dir->inode),
                             after, page_limit(dir, after), &page, &stamp);
    }
    if (rc != 0) {
        return rc;
    }
    if (dir->page == nullptr) {
        dir->started = stamp;
        dir->end =
            dir->inherited_end != 0 ? dir->inherited_end : page->next_cookie;
    }
    drop_page(dir);
    dir->page = page;
    dir->after = after;
    begin_ahead(dir);
    return 0;
}

/* Seek to the position after the cookie `after`. Returns false if that is not
 * in the current page. */
static bool seek_in_page(struct fs_dir *dir, uint64_t after)
{
    const Gabion__ReadDirReply *page;

    if (dir->page == nullptr || after < dir->after) {
        return false;
    }
    page = dir->page;
    assert(dir->next <= page->n_entry);
    if (dir->next > 0 && page->entry[dir->next - 1]->cookie > after) {
        dir->next = 0; /* seekdir(3) has gone back */
    }
    while (dir->next < page->n_entry &&
           page->entry[dir->next]->cookie <= after) {
        dir->next++;
    }
    return dir->next < page->n_entry || page->end;
}

/* Get the entry after the cookie `after`; NULL at the end of the directory. A
 * directory that has been removed is empty. */
static int next_entry(struct fs_dir *dir,
                      uint64_t after,
                      const Gabion__DirEntry **ret_entry)
{
    const Gabion__ReadDirReply *page;
    int rc = seek_in_page(dir, after) ? 0 : load_page(dir, after);

    *ret_entry = nullptr;
    if (rc != 0) {
        return rc == -ENOENT || rc == -ESTALE ? 0 : rc;
    }
    page = dir->page;
    if (seek_in_page(dir, after) && dir->next < page->n_entry &&
        (dir->end == 0 || page->entry[dir->next]->cookie < dir->end)) {
        *ret_entry = page->entry[dir->next];
        assert((*ret_entry)->cookie > after); /* or the listing never ends */
    }
    return 0;
}

/* ----------------------------------------------------------------- listing */

/* One call of fs_readdir(). */
struct listing {
    struct fs_dir *dir; /* borrowed */
    bool with_attr;
    bool is_first; /* call of the listing */
    fs_dirent_cb *add;
    void *context;
    bool has_entries;
};

/* Returns whether the entry was accepted. */
static bool add_dirent(struct listing *listing, const struct fs_dirent *dirent)
{
    bool is_added = listing->add(listing->context, dirent);

    listing->has_entries = listing->has_entries || is_added;
    return is_added;
}

/* Add the entry with its attributes, which counts as a lookup. They are omitted
 * for a front end with a cache in which it may not keep the name, and for a
 * directory that it would have to move (client/name/rename_guard.h), and if it
 * would drop another directory with the mounts below that. */
static bool add_with_attr(struct listing *listing,
                          struct fs_dirent dirent,
                          const struct name_query *query,
                          struct inode *inode)
{
    struct client *client = listing->dir->client;
    uint64_t parent = inode_number(listing->dir->inode);
    uint64_t known =
        inode_name_find_directory(client->inodes, parent, dirent.name);
    struct fs_entry result;
    Gabion__Attr attr;
    int64_t name_ms;

    if (!fs_attr_found(client, inode, query, &attr) ||
        inode_name_must_move(inode, parent) ||
        (known != 0 && known != attr.ino && client->cache.device != 0)) {
        return add_dirent(listing, &dirent);
    }
    name_ms = inode_export_name(inode, parent, query->stamp, query->is_shared);
    if (name_ms == 0 && client->config.entry_ms == 0 &&
        client->cache.invalidate_attr != nullptr) {
        return add_dirent(listing, &dirent);
    }
    fs_fill_entry(client, inode, &attr, name_ms, &result);
    dirent.entry = &result;
    if (!add_dirent(listing, &dirent)) {
        return false;
    }
    inode_lookup_add(inode);
    inode_name_set(inode, parent, dirent.name);
    return true;
}

/* Attributes save a lookup, but slow a listing of names alone. They come with
 * its first part, with a small directory that it has had to fetch, and for a
 * program that looks up names while it lists. */
static bool wants_attr(struct listing *listing, const struct name_query *query)
{
    struct fs_dir *dir = listing->dir;

    dir->n_lookups = listing->is_first ? query->n_lookups : dir->n_lookups;
    return listing->is_first || query->n_lookups != dir->n_lookups ||
           (dir->is_small && query->attr_stamp >= dir->started);
}

static bool add_entry(struct listing *listing, const Gabion__DirEntry *entry)
{
    struct client *client = listing->dir->client;
    char name[NAME_MAX + 1];
    const struct fs_dirent dirent = { .name = name,
                                      .st_ino = fs_st_ino(client, entry->ino),
                                      .mode = entry->mode,
                                      .offset = entry->cookie + OFFSET_DOTDOT };
    struct name_query query = { .parent = inode_number(listing->dir->inode),
                                .name = name,
                                .began = inode_table_now(client->inodes),
                                .is_listing = true };
    struct inode *inode;

    assert(entry->name.len < sizeof name);
    memcpy(name, entry->name.data, entry->name.len);
    name[entry->name.len] = '\0';
    if (listing->with_attr && name_cache_find(client->names, &query) == 0 &&
        query.target.ino == entry->ino && wants_attr(listing, &query) &&
        inode_get(client->inodes, entry->ino, &inode) == 0) {
        bool is_added = add_with_attr(listing, dirent, &query, inode);

        inode_put(inode);
        return is_added;
    }
    return add_dirent(listing, &dirent);
}

/* Add entries from `offset` until one is refused or their page ends. The next
 * page is left for the next call: the caller may not want it, and the cache
 * timeouts of the added entries are running. So is an error after the dots. */
static int list_locked(struct listing *listing, uint64_t offset)
{
    struct fs_dir *dir = listing->dir;
    uint64_t after = offset > OFFSET_DOTDOT ? offset - OFFSET_DOTDOT : 0;

    if (offset == 0) {
        drop_page(dir); /* a new listing must show the current names */
    }
    while (offset++ < OFFSET_DOTDOT) {
        uint64_t ino =
            offset == OFFSET_DOT ? inode_number(dir->inode) : dir->parent;
        struct fs_dirent dots = { .name = offset == OFFSET_DOT ? "." : "..",
                                  .st_ino = fs_st_ino(dir->client, ino),
                                  .mode = S_IFDIR,
                                  .offset = offset };

        if (offset == OFFSET_DOT && dir->shows_snapdir) {
            dots.name = dir->client->config.snapdir;
            dots.st_ino = fs_snapdir_st_ino(dir->client, ino);
        }
        if (!add_dirent(listing, &dots)) {
            return 0;
        }
    }
    do {
        const Gabion__DirEntry *entry;
        int rc = next_entry(dir, after, &entry);

        if (rc != 0) {
            return listing->has_entries ? 0 : rc;
        }
        if (entry == nullptr || !add_entry(listing, entry)) {
            return 0;
        }
        after = entry->cookie;
    } while (seek_in_page(dir, after));
    return 0;
}

/* All readers of a directory fill the one listing that the kernel caches. What
 * is good enough for a reader that began before a change is stale for later
 * ones. Dropping its first pages makes the kernel restart that listing. A
 * handle also goes on filling it after the lease has ended. */
static void invalidate_if_changed_locked(const struct fs_dir *dir)
{
    uint64_t ino = inode_number(dir->inode);

    if (dir->is_cached &&
        (!inode_pages_has_listing(dir->inode) ||
         !inode_is_untouched(dir->client->inodes, ino, dir->started))) {
        fs_cache_invalidate_data(dir->client, ino, 0, 0);
    }
}

int fs_dir_check_replaced(struct client *client, Gabion__Attr attr)
{
    int rc = 0;

    while (rc == 0 && attr.replaced == GABION__REPLACED__REPLACED_IF_PARENT &&
           attr.parent != 0 && attr.parent != attr.ino) {
        rc = fs_attr_pending(client, attr.parent, &attr);
    }
    if (rc != 0) {
        return rc == -ENOENT ? -ESTALE : rc;
    }
    return attr.replaced != GABION__REPLACED__REPLACED_NOT ? -ESTALE : 0;
}

/* A program takes the end of a listing as proof that there are no other names,
 * although they may be in a successor of the directory. Only a listing that has
 * merely overlapped with rmdir(2) ends as usual. */
static int check_end_locked(struct fs_dir *dir)
{
    bool is_kept = clock_mono_ms() >= dir->kept_from_ms;
    Gabion__Attr attr;
    int rc = fs_attr_get(dir->client, dir->inode, &attr);

    assert(dir->page == nullptr); /* a rewind must fetch the names again */
    rc = rc != 0 ? rc : fs_dir_check_replaced(dir->client, attr);
    if (rc == -ENOENT || (rc == 0 && attr.nlink == 0)) {
        return is_kept ? -ESTALE : 0;
    }
    dir->kept_from_ms = 0;
    return rc;
}

int fs_readdir(struct fs_dir *dir,
               uint64_t offset,
               bool with_attr,
               fs_dirent_cb *add,
               void *context)
{
    struct listing listing = { .dir = dir,
                               .with_attr = with_attr,
                               .is_first = offset == 0,
                               .add = add,
                               .context = context };
    uint64_t recorded_end;
    int rc;

    (void)pthread_mutex_lock(&dir->lock);
    recorded_end = end_cookie(dir);
    rc = list_locked(&listing, offset);
    invalidate_if_changed_locked(dir);
    if (rc == 0 && !listing.has_entries) {
        drop_page(dir); /* the kernel may serve a rewind from its cache */
        rc = check_end_locked(dir);
    }
    if (dir->number != 0 && end_cookie(dir) != recorded_end) {
        fs_dir_record(dir, dir->number, 0);
    }
    (void)pthread_mutex_unlock(&dir->lock);
    if (rc == 0 && offset == 0) {
        (void)atime_writer_record(dir->client->atimes, dir->inode);
    }
    return rc;
}
