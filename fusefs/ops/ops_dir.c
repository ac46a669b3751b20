/* Directories.
 *
 * Offset 1 is behind ".", 2 behind "..", and behind an entry it is the entry's
 * cookie + 2. Cookies only grow and stay with their entries, so a reader that
 * goes on from an offset neither misses nor repeats what was there all the
 * time, whatever comes and goes meanwhile. Names that are made after its first
 * page are left out, as POSIX allows: a program that renames what it reads
 * would never come to an end.
 *
 * A handle keeps the page of entries it got last. Names from it are always good
 * enough for readdir(2), but attributes must not bring back what has
 * changed since the page was asked for: such entries go to the kernel by name
 * only, as do those whose inodes are at another shard. Pages also answer
 * the lookups that follow, and later listings (dir_ahead).
 *
 * A change of names is durable once its shard has it: fsyncdir only has to see
 * to what leases have let this mount do by itself. */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fusefs/ops/ops.h"

#define OFFSET_DOT    1u
#define OFFSET_DOTDOT 2u
#define PAGE_NEXT     2048u /* entries asked for behind DIR_AHEAD_ENTRIES */

struct dir_handle {
    struct inode *inode;  /* pinned by inode_open() */
    uint64_t parent;      /* inode number of ".." */
    uint64_t losses_told; /* for leases_sync() */
    bool is_kept;         /* what is read goes to the kernel's cache */
    pthread_mutex_t lock;
    /* Guarded by lock. */
    struct dir_page *page; /* counted; NULL: none yet */
    size_t next;           /* entry that comes next in order */
    inode_stamp begun;     /* with a page: when the first was asked for */
    uint64_t end;          /* and the first cookie made since; 0: not known */
};

static struct dir_handle *dir_of(const struct fuse_file_info *fi)
{
    return (struct dir_handle *)(uintptr_t)fi->fh;
}

static void drop_page(struct dir_handle *dir)
{
    dir_page_unref(dir->page);
    dir->page = NULL;
    dir->next = 0;
}

static void free_dir(struct dir_handle *dir)
{
    drop_page(dir);
    inode_close(dir->inode);
    (void)pthread_mutex_destroy(&dir->lock);
    free(dir);
}

static int open_dir(struct client *client,
                    struct inode *inode,
                    struct dir_handle **ret_dir)
{
    struct dir_handle *dir = calloc(1, sizeof *dir);
    struct file *none;
    Gabion__Attr attr;
    int rc;

    if (dir == NULL) {
        return -ENOMEM;
    }
    rc = inode_open(inode, false, &none);
    if (rc != 0) {
        free(dir);
        return rc;
    }
    (void)pthread_mutex_init(&dir->lock, NULL);
    dir->inode = inode;
    dir->losses_told = leases_losses_told(client->leases);
    rc = ops_get_attr(client, inode, false, &attr);
    if (rc != 0) {
        free_dir(dir);
        return rc == -ENOENT ? -ESTALE : rc;
    }
    dir->parent = inode_number(inode);
    if (dir->parent != client->root && attr.parent != 0) {
        dir->parent = attr.parent;
    }
    *ret_dir = dir;
    return 0;
}

/* Let the kernel keep the names of a directory that no other mount can change.
 * When it reads those nobody will hear. */
static void let_keep(struct client *client,
                     struct inode *inode,
                     struct fuse_file_info *fi)
{
    bool is_valid;

    fi->cache_readdir = inode_may_list(inode, &is_valid);
    fi->keep_cache = is_valid;
    dir_of(fi)->is_kept = fi->cache_readdir;
    if (is_valid) {
        (void)read_times_note(client->reads, inode);
    }
}

void ops_opendir(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    struct dir_handle *dir;
    struct inode *inode;
    int rc = inode_get(client->inodes, ops_ino(client, node), &inode);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    rc = open_dir(client, inode, &dir);
    if (rc != 0) {
        ops_reply_error(req, rc);
    } else {
        fi->fh = (uint64_t)(uintptr_t)dir;
        let_keep(client, inode, fi);
        if (fuse_reply_open(ops_end(req), fi) != 0) {
            free_dir(dir);
        }
    }
    inode_put(inode);
}

void ops_releasedir(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    (void)node;
    (void)ops_begin(req);
    ops_reply_error(req, 0);
    free_dir(dir_of(fi));
}

void ops_fsyncdir(fuse_req_t req,
                  fuse_ino_t node,
                  int datasync,
                  struct fuse_file_info *fi)
{
    (void)node;
    (void)datasync;
    ops_reply_error(
        req, leases_sync(ops_begin(req)->leases, &dir_of(fi)->losses_told));
}

/* ------------------------------------------------------------------- pages */

int ops_list(struct client *client,
             uint64_t ino,
             uint64_t after,
             struct dir_page **ret_page)
{
    Gabion__ReadDirRequest query = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *reply;
    inode_stamp asked;
    int rc = leases_settle_inode(client->leases, ino);

    if (rc != 0) {
        return rc;
    }
    asked = inode_table_now(client->inodes);
    query.ino = ino;
    query.after = after;
    query.limit = after == 0 ? DIR_AHEAD_ENTRIES : PAGE_NEXT;
    query.plus = true;
    rc = meta_client_read_dir(client->meta, &query, &reply);
    if (rc == 0) {
        rc = dir_page_new(&query, reply, asked, ret_page);
    }
    if (rc == 0) {
        dir_ahead_put(client->ahead, ino, *ret_page);
    }
    return rc;
}

static int fetch_page(struct client *client,
                      struct dir_handle *dir,
                      uint64_t after)
{
    uint64_t ino = inode_number(dir->inode);
    struct dir_page *page = dir_ahead_read(client->ahead, ino, after);
    int rc = page == NULL ? ops_list(client, ino, after, &page) : 0;

    if (rc != 0) {
        return rc;
    }
    if (dir->page == NULL) {
        dir->begun = page->asked;
        dir->end = page->reply->next_cookie;
    }
    drop_page(dir);
    dir->page = page;
    return 0;
}

/* Find the place behind cookie `after` in the page. False: it is elsewhere. */
static bool find_in_page(struct dir_handle *dir, uint64_t after)
{
    const Gabion__ReadDirReply *page;

    if (dir->page == NULL || after < dir->page->after) {
        return false;
    }
    page = dir->page->reply;
    if (dir->next > 0 && page->entry[dir->next - 1]->cookie > after) {
        dir->next = 0; /* seekdir(3) has gone back */
    }
    while (dir->next < page->n_entry &&
           page->entry[dir->next]->cookie <= after) {
        dir->next++;
    }
    return dir->next < page->n_entry || page->end;
}

/* The entry behind cookie `after`; NULL at the end of the directory. A
 * directory that has been removed is empty. */
static int next_entry(struct client *client,
                      struct dir_handle *dir,
                      uint64_t after,
                      const Gabion__DirEntry **ret_entry)
{
    if (!find_in_page(dir, after)) {
        int rc = fetch_page(client, dir, after);

        if (rc == -ENOENT || rc == -ESTALE) {
            *ret_entry = NULL;
            return 0;
        }
        if (rc != 0) {
            return rc;
        }
    }
    *ret_entry = dir->next < dir->page->reply->n_entry
                     ? dir->page->reply->entry[dir->next]
                     : NULL;
    if (*ret_entry != NULL && dir->end != 0 &&
        (*ret_entry)->cookie >= dir->end) {
        *ret_entry = NULL;
    }
    return 0;
}

/* ----------------------------------------------------------------- filling */

/* A reply to readdir or readdirplus in the making. */
struct listing {
    fuse_req_t req;
    struct client *client;
    struct dir_handle *dir;
    bool plus;
    bool is_urgent; /* the time of an entry runs: no shard is waited for */
    char *data;     /* owned: `size` bytes */
    size_t size;
    size_t length;     /* bytes in use */
    uint64_t *counted; /* owned: inodes whose lookup counts the reply raises */
    size_t n_counted;
};

/* Add an entry that has no more than type and number. False: it is full. */
static bool add_plain(struct listing *listing,
                      const char *name,
                      uint64_t ino,
                      uint32_t mode,
                      uint64_t offset)
{
    char *place = listing->data + listing->length;
    size_t room = listing->size - listing->length;
    struct fuse_entry_param entry = { .ino = 0 };
    size_t n;

    entry.attr.st_ino = ops_st_ino(listing->client, ino);
    entry.attr.st_mode = mode;
    n = listing->plus ? fuse_add_direntry_plus(listing->req, place, room, name,
                                               &entry, (off_t)offset)
                      : fuse_add_direntry(listing->req, place, room, name,
                                          &entry.attr, (off_t)offset);
    if (n > room) {
        return false;
    }
    listing->length += n;
    return true;
}

/* Whether what the page says of the entry's inode, and that the name stands for
 * it, is still true as far as this mount knows. */
static bool is_entry_good(const struct listing *listing,
                          const Gabion__DirEntry *entry)
{
    const struct dir_page *page = listing->dir->page;
    struct client *client = listing->client;
    uint64_t ino = inode_number(listing->dir->inode);

    return page->reply->is_shared &&
           dir_page_has_attr(page, entry, client->inodes) &&
           inode_is_unchanged(client->inodes, ino, page->asked);
}

/* Add an entry of which the kernel shall know everything, if it may keep that.
 * Counts as a lookup then. */
static bool add_plus(struct listing *listing,
                     const char *name,
                     const Gabion__DirEntry *entry,
                     struct inode *inode)
{
    struct client *client = listing->client;
    uint64_t directory = inode_number(listing->dir->inode);
    uint64_t offset = entry->cookie + OFFSET_DOTDOT;
    inode_stamp asked = listing->dir->page->asked;
    int64_t name_ms = inode_tell_name(inode, directory, asked, true);
    size_t room = listing->size - listing->length;
    struct fuse_entry_param param;
    Gabion__Attr attr;
    size_t n;

    if (name_ms == 0 && client->config.entry_ms == 0) {
        return add_plain(listing, name, entry->ino, entry->mode, offset);
    }
    ops_learn(inode, asked, entry->attr, &attr);
    ops_fill_entry(client, inode, &attr, name_ms, &param);
    n = fuse_add_direntry_plus(listing->req, listing->data + listing->length,
                               room, name, &param, (off_t)offset);
    if (n <= room) {
        listing->length += n;
        listing->is_urgent = true;
        inode_lookup_add(inode);
        listing->counted[listing->n_counted++] = entry->ino;
        inode_set_found_in(inode, directory);
        name_hints_set_shared(client->hints, directory, name, entry->ino,
                              asked);
    }
    return n <= room;
}

static bool add_entry(struct listing *listing, const Gabion__DirEntry *entry)
{
    uint64_t offset = entry->cookie + OFFSET_DOTDOT;
    struct inode *inode;
    char name[256];

    memcpy(name, entry->name.data, entry->name.len);
    name[entry->name.len] = '\0';
    if (listing->plus && is_entry_good(listing, entry) &&
        inode_get(listing->client->inodes, entry->ino, &inode) == 0) {
        bool is_added = add_plus(listing, name, entry, inode);

        inode_put(inode);
        return is_added;
    }
    return add_plain(listing, name, entry->ino, entry->mode, offset);
}

/* Fill from `offset` until the reply is full or the directory ends. An error
 * behind the first entries waits for the next call. */
static int fill_listing(struct listing *listing, uint64_t offset)
{
    struct dir_handle *dir = listing->dir;
    const Gabion__DirEntry *entry;
    int rc;

    if (offset < OFFSET_DOT) {
        if (!add_plain(listing, ".", inode_number(dir->inode), S_IFDIR,
                       OFFSET_DOT)) {
            return 0;
        }
        offset = OFFSET_DOT;
        drop_page(dir); /* the program wants to see what is there now */
    }
    if (offset < OFFSET_DOTDOT) {
        if (!add_plain(listing, "..", dir->parent, S_IFDIR, OFFSET_DOTDOT)) {
            return 0;
        }
        offset = OFFSET_DOTDOT;
    }
    while (!listing->is_urgent || find_in_page(dir, offset - OFFSET_DOTDOT)) {
        rc = next_entry(listing->client, dir, offset - OFFSET_DOTDOT, &entry);
        if (rc != 0) {
            return listing->length > 0 ? 0 : rc;
        }
        if (entry == NULL || !add_entry(listing, entry)) {
            return 0;
        }
        offset = entry->cookie + OFFSET_DOTDOT;
    }
    return 0;
}

/* All readers of a directory fill the one listing that the kernel keeps. What
 * is good enough for one who began before a change is not for those to come:
 * without its first pages the kernel begins that listing anew. */
static void spoil_if_outdated(const struct listing *listing)
{
    const struct dir_handle *dir = listing->dir;
    struct client *client = listing->client;
    uint64_t ino = inode_number(dir->inode);

    if (dir->is_kept && !inode_is_untouched(client->inodes, ino, dir->begun)) {
        (void)fuse_lowlevel_notify_inval_inode(
            ops_context(listing->req)->session, ops_node(client, ino), 0, 0);
    }
}

static void reply_listing(struct listing *listing, int rc)
{
    if (rc != 0) {
        ops_reply_error(listing->req, rc);
    } else if (fuse_reply_buf(ops_end(listing->req), listing->data,
                              listing->length) != 0) {
        for (size_t i = 0; i < listing->n_counted; i++) {
            inode_forget(listing->client->inodes, listing->counted[i], 1);
        }
    }
}

static void list(fuse_req_t req,
                 size_t size,
                 off_t offset,
                 struct fuse_file_info *fi,
                 bool plus)
{
    struct listing listing = {
        .req = req,
        .client = ops_begin(req),
        .dir = dir_of(fi),
        .plus = plus,
        .data = malloc(size),
        .size = size,
        .counted = malloc(size), /* an entry is larger than its number */
    };
    int rc = -ENOMEM;

    if (listing.data != NULL && listing.counted != NULL) {
        (void)pthread_mutex_lock(&listing.dir->lock);
        rc = fill_listing(&listing, (uint64_t)offset);
        spoil_if_outdated(&listing);
        if (rc == 0 && listing.length == 0) {
            drop_page(listing.dir); /* the kernel may not tell of a rewind */
        }
        (void)pthread_mutex_unlock(&listing.dir->lock);
    }
    if (rc == 0 && offset == 0) {
        (void)read_times_note(listing.client->reads, listing.dir->inode);
    }
    reply_listing(&listing, rc);
    free(listing.counted);
    free(listing.data);
}

void ops_readdir(fuse_req_t req,
                 fuse_ino_t node,
                 size_t size,
                 off_t offset,
                 struct fuse_file_info *fi)
{
    (void)node;
    list(req, size, offset, fi, false);
}

void ops_readdirplus(fuse_req_t req,
                     fuse_ino_t node,
                     size_t size,
                     off_t offset,
                     struct fuse_file_info *fi)
{
    (void)node;
    list(req, size, offset, fi, true);
}
