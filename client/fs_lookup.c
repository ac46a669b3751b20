/* Looking up names.
 *
 * A lookup tries its sources from the cheapest to the most expensive, and
 * anticipates the next ones. Applications that walk a tree look up one name of
 * a directory after another, so the directory's entries are fetched instead,
 * with their attributes (client/inode/dir_cache.h). A directory whose inode is
 * in another shard than its name needs an RPC to that shard anyway, which then
 * also fetches its entries. The result is one RPC per directory, and one for
 * each other shard that has files of it.
 *
 * Replies are cached under the leases that come with them. The kernel caches
 * hardly any names (see inode_lease.c), so most lookups end in that cache. */
#include <string.h>

#include "common/clock.h"

#include "client/fs_impl.h"

/* Attempts at a lookup whose inode disappears before its attributes arrive. */
#define ATTEMPTS_MAX 10u

/* The inode number of the root of the whole filesystem. */
#define FILESYSTEM_ROOT 1u

/* One lookup, and what is known so far. */
struct lookup {
    struct client *client; /* borrowed */
    uint64_t parent;
    const char *name;    /* borrowed */
    struct inode *inode; /* counted: the name's inode; NULL: not known yet */
    bool is_directory;   /* the inode is known to be one */
    inode_stamp stamp;   /* taken before the name was resolved */
    bool is_shared;      /* resolved under a shared lease of the directory */
    bool has_attr;
    Gabion__Attr attr; /* of the inode */
};

/* The name refers to this inode. Errors: -ENOMEM */
static int set_inode(struct lookup *lookup,
                     uint64_t ino,
                     inode_stamp stamp,
                     bool is_shared)
{
    int rc = inode_get(lookup->client->inodes, ino, &lookup->inode);

    lookup->stamp = stamp;
    lookup->is_shared = is_shared;
    lookup->has_attr = rc == 0 && fs_attr_cached(lookup->inode, &lookup->attr);
    return rc;
}

/* Use attributes that were valid during this lookup, unless a change by this
 * client was in progress. */
static void set_attr(struct lookup *lookup,
                     inode_stamp stamp,
                     const Gabion__Attr *attr)
{
    if (!lookup->has_attr && attr != NULL &&
        attr->ino == inode_number(lookup->inode) &&
        inode_is_untouched(lookup->client->inodes, attr->ino, stamp)) {
        fs_attr_update(lookup->inode, stamp, attr, &lookup->attr);
        lookup->has_attr = true;
    }
}

/* ---------------------------------------------------------------- the name */

/* Each source fills in what it can. Errors: -ENOENT there is no such name;
 * -ENOMEM; those of meta_client.h */

static int try_leases(struct lookup *lookup)
{
    struct client *client = lookup->client;
    inode_stamp when;
    uint64_t ino;
    int rc = leases_resolve(client->leases, lookup->parent, lookup->name, &ino);

    if (rc != -EREMOTE) {
        return rc != 0 ? rc : set_inode(lookup, ino, lookup->stamp, false);
    }
    if (name_hints_get_shared(client->hints, lookup->parent, lookup->name, &ino,
                              &when) &&
        inode_is_unchanged(client->inodes, lookup->parent, when)) {
        return set_inode(lookup, ino, when, true);
    }
    return 0;
}

/* `is_new`: the page was fetched for this lookup. */
static int try_page(struct lookup *lookup,
                    const struct dir_page *page,
                    bool is_new)
{
    const Gabion__DirEntry *entry = dir_page_find(page, lookup->name);
    int rc = 0;

    if (entry == NULL) {
        return lookup->inode == NULL && page->after == 0 && page->reply->end
                   ? -ENOENT
                   : 0;
    }
    if (lookup->inode == NULL) {
        rc = set_inode(lookup, entry->ino, page->request_stamp,
                       page->reply->is_shared);
    }
    lookup->is_directory = S_ISDIR(entry->mode);
    if (rc == 0 &&
        (is_new || dir_page_has_attr(page, entry, lookup->client->inodes))) {
        set_attr(lookup, page->request_stamp, entry->attr);
    }
    return rc;
}

/* If the inode is in another shard than its name, so are probably the next ones
 * in the page. Directories are left to try_child_listing(). */
static int try_other_shard(struct lookup *lookup, struct dir_page *page)
{
    struct client *client = lookup->client;
    uint64_t ino = inode_number(lookup->inode);
    uint32_t shard = meta_client_shard(client->meta, ino);
    const struct dir_page_attrs *attrs = dir_page_attrs_of(page, shard);
    int rc;

    if (lookup->has_attr || lookup->is_directory ||
        shard == meta_client_shard(client->meta, lookup->parent)) {
        return 0;
    }
    if (attrs != NULL) {
        set_attr(lookup, attrs->request_stamp,
                 dir_page_attrs_find(attrs, ino, client->inodes));
        return 0;
    }
    rc = leases_flush_inode(client->leases, ino);
    if (rc == 0) {
        rc = dir_page_fetch_attrs(page, client->meta, client->inodes, ino,
                                  &attrs);
    }
    if (rc == 0) {
        set_attr(lookup, attrs->request_stamp, attrs->reply->attr);
    }
    return rc;
}

static int try_cached_pages(struct lookup *lookup)
{
    uint64_t ino = lookup->inode != NULL ? inode_number(lookup->inode) : 0;
    struct dir_page *page;
    int rc = dir_cache_find(lookup->client->listings, lookup->parent,
                            lookup->name, ino, &page);

    if (rc != 0) {
        return rc == -EREMOTE ? 0 : rc;
    }
    rc = try_page(lookup, page, false);
    if (rc == 0 && lookup->inode != NULL) {
        rc = try_other_shard(lookup, page);
    }
    dir_page_unref(page);
    return rc;
}

/* Whether to fetch a page of the parent's listing, and after which cookie. The
 * names of a leased directory may be known without their attributes. */
static bool choose_page(const struct lookup *lookup, uint64_t *ret_after)
{
    struct client *client = lookup->client;
    bool is_name_known = lookup->inode != NULL;
    uint64_t cookie =
        is_name_known
            ? leases_note_stat(client->leases, lookup->parent, lookup->name)
            : 0;

    if (cookie != 0) {
        *ret_after = cookie - 1;
        return true;
    }
    *ret_after = dir_cache_should_continue(client->listings, lookup->parent,
                                           is_name_known);
    return *ret_after != 0 ||
           dir_cache_should_prefetch(client->listings, lookup->parent,
                                     DIR_CACHE_NAME);
}

static int try_parent_listing(struct lookup *lookup)
{
    struct dir_page *page;
    uint64_t after;
    int rc;

    if (lookup->is_directory || !choose_page(lookup, &after)) {
        return 0;
    }
    rc = fs_fetch_dir_page(lookup->client, lookup->parent, after, &page);
    if (rc == 0) {
        rc = try_page(lookup, page, true);
        dir_page_unref(page);
    }
    return rc;
}

static int query_name(struct lookup *lookup)
{
    struct client *client = lookup->client;
    inode_stamp stamp = inode_table_now(client->inodes);
    Gabion__Attr attr;
    bool is_shared = false;
    int rc;

    if (lookup->inode != NULL) {
        return 0;
    }
    rc = leases_query(client->leases, lookup->parent, lookup->name, &attr);
    if (rc == -EREMOTE) {
        stamp = inode_table_now(client->inodes);
        rc = meta_client_find_name(client->meta, lookup->parent, lookup->name,
                                   &attr, &is_shared);
    }
    if (rc == 0) {
        lookup->is_directory = S_ISDIR(attr.mode);
        rc = set_inode(lookup, attr.ino, stamp, is_shared);
    }
    if (rc == 0 &&
        !meta_client_attr_is_partial(client->meta, lookup->parent, &attr)) {
        set_attr(lookup, stamp, &attr);
    }
    return rc;
}

/* --------------------------------------------------------------- the inode */

static int try_child_listing(struct lookup *lookup)
{
    uint64_t ino = inode_number(lookup->inode);
    struct dir_page *page;
    int rc;

    if (!lookup->is_directory ||
        !dir_cache_should_prefetch(lookup->client->listings, ino,
                                   DIR_CACHE_ATTR)) {
        return 0;
    }
    rc = fs_fetch_dir_page(lookup->client, ino, 0, &page);
    if (rc == 0) {
        set_attr(lookup, page->request_stamp, page->reply->attr);
        dir_page_unref(page);
    }
    return rc;
}

static int query_attr(struct lookup *lookup)
{
    int rc = fs_attr_get(lookup->client, lookup->inode, &lookup->attr);

    lookup->has_attr = rc == 0;
    return rc;
}

/* ------------------------------------------------------------- all sources */

/* Additional error: -EAGAIN the inode was removed in the meantime */
static int look_up_once(struct lookup *lookup)
{
    static int (*const cheapest_first[])(struct lookup *) = {
        try_leases, try_cached_pages,  try_parent_listing,
        query_name, try_child_listing, query_attr,
    };
    int rc = 0;

    lookup->stamp = inode_table_now(lookup->client->inodes);
    for (size_t i = 0; rc == 0 && !lookup->has_attr; i++) {
        rc = cheapest_first[i](lookup);
    }
    if (lookup->inode != NULL &&
        (rc == -ENOENT || (rc == 0 && lookup->attr.nlink == 0))) {
        inode_recall(lookup->client->inodes, lookup->parent);
        rc = -EAGAIN;
    }
    if (rc != 0) {
        inode_put(lookup->inode);
    }
    return rc;
}

static int look_up(struct client *client,
                   uint64_t parent,
                   const char *name,
                   struct lookup *ret_lookup)
{
    int rc = -EAGAIN;

    for (unsigned i = 0; i < ATTEMPTS_MAX && rc == -EAGAIN; i++) {
        *ret_lookup =
            (struct lookup){ .client = client, .parent = parent, .name = name };
        rc = look_up_once(ret_lookup);
    }
    if (rc == -ENOENT) {
        name_hints_set(client->hints, parent, name, 0, ret_lookup->stamp);
    }
    return rc;
}

/* Cache the name, and pass the result to the front end. */
static void finish(const struct lookup *lookup, struct fs_entry *ret_entry)
{
    struct client *client = lookup->client;
    int64_t name_ms = 0;

    (lookup->is_shared ? name_hints_set_shared : name_hints_set)(
        client->hints, lookup->parent, lookup->name,
        inode_number(lookup->inode), lookup->stamp);
    inode_set_found_in(lookup->inode, lookup->parent);
    inode_name_set(lookup->inode, lookup->parent, lookup->name);
    if (S_ISDIR(lookup->attr.mode)) {
        name_ms = inode_export_name(lookup->inode, lookup->parent,
                                    lookup->stamp, lookup->is_shared);
    }
    fs_grant_entry(client, lookup->inode, &lookup->attr, name_ms, ret_entry);
    inode_put(lookup->inode);
}

/* ------------------------------------------------------------ "." and ".." */

/* Additional error: -ENOENT the inode has no name and is not open here */
static int look_up_self(struct client *client,
                        uint64_t ino,
                        struct fs_entry *ret_entry)
{
    Gabion__Attr attr;
    struct inode *inode;
    int rc = inode_get(client->inodes, ino, &inode);

    if (rc != 0) {
        return rc;
    }
    rc = fs_attr_get(client, inode, &attr);
    if (rc == 0 && attr.nlink == 0 && inode_n_open(inode) == 0) {
        rc = -ENOENT;
    }
    if (rc == 0) {
        fs_grant_entry(client, inode, &attr, 0, ret_entry);
    }
    inode_put(inode);
    return rc;
}

/* Additional error: -ENOENT the path up has reached the root of the filesystem
 * without passing the client's root */
static int find_parent(struct client *client,
                       uint64_t ino,
                       uint64_t *ret_parent)
{
    Gabion__Attr attr;
    int rc = leases_flush_inode(client->leases, ino);

    if (rc == 0) {
        rc = meta_client_lookup(client->meta, ino, "..", &attr);
    }
    if (rc != 0) {
        return rc;
    }
    if (attr.ino == FILESYSTEM_ROOT && client->root != FILESYSTEM_ROOT) {
        return -ENOENT;
    }
    *ret_parent = attr.ino;
    return 0;
}

/* For open_by_handle_at(2) the kernel looks up "." in an inode that it has
 * forgotten, and climbs from a directory by ".." to one that it knows. Inode
 * numbers are never reused, so no generations are needed. But a file handle
 * comes from an application, and may hold any number. */
static int look_up_dots(struct client *client,
                        uint64_t ino,
                        const char *name,
                        struct fs_entry *ret_entry)
{
    int rc = ino <= INT64_MAX ? 0 : -ESTALE;

    if (rc == 0 && strcmp(name, "..") == 0 && ino != client->root) {
        rc = find_parent(client, ino, &ino);
    }
    if (rc == 0) {
        rc = look_up_self(client, ino, ret_entry);
    }
    return fs_stale_if_missing(rc);
}

int fs_lookup(struct client *client,
              uint64_t parent,
              const char *name,
              struct fs_entry *ret_entry)
{
    struct lookup lookup;
    int rc;

    if (fs_is_dots(name)) {
        return look_up_dots(client, parent, name, ret_entry);
    }
    rc = fs_check_name(name);
    if (rc == 0) {
        rc = look_up(client, parent, name, &lookup);
    }
    if (rc == 0) {
        finish(&lookup, ret_entry);
    } else {
        ret_entry->cache_ms = client->config.negative_ms;
    }
    return rc;
}

/* ---------------------------------------------------------- for the kernel */

/* A rename_guard_has_name. */
static bool has_name(void *client,
                     uint64_t parent,
                     const char *name,
                     uint64_t ino)
{
    struct lookup lookup;

    if (look_up(client, parent, name, &lookup) != 0) {
        return false;
    }
    inode_put(lookup.inode);
    return lookup.attr.ino == ino;
}

/* `rc` is the result of the lookup. */
static enum rename_guard_verdict check_rename(const struct lookup *lookup,
                                              int rc,
                                              uint32_t thread,
                                              int64_t began_ms)
{
    const struct rename_guard_lookup checked = {
        .thread = thread,
        .parent = lookup->parent,
        .name = lookup->name,
        .began_ms = began_ms,
        .stamp = lookup->stamp,
        .inode = rc == 0 ? lookup->inode : NULL,
        .attr = &lookup->attr,
        .has_name = has_name,
        .context = lookup->client,
    };

    return rename_guard_check(lookup->client->renames, &checked);
}

int fs_cache_lookup(struct client *client,
                    uint32_t thread,
                    uint64_t parent,
                    const char *name,
                    struct fs_entry *ret_entry,
                    bool *ret_is_alias)
{
    int64_t began_ms = clock_mono_ms();
    enum rename_guard_verdict verdict;
    struct lookup lookup;
    int rc;

    *ret_is_alias = false;
    if (fs_check_name(name) != 0) {
        return fs_lookup(client, parent, name, ret_entry);
    }
    rc = look_up(client, parent, name, &lookup);
    verdict = check_rename(&lookup, rc, thread, began_ms);
    if (rc != 0) {
        ret_entry->cache_ms = client->config.negative_ms;
        return rc;
    }
    if (verdict == RENAME_GUARD_REFUSE) {
        inode_put(lookup.inode);
        return -ESTALE;
    }
    finish(&lookup, ret_entry);
    if (verdict == RENAME_GUARD_ALIAS) {
        *ret_is_alias = true;
        ret_entry->cache_ms = 0;
        ret_entry->attr.cache_ms = 0;
    }
    return 0;
}

void fs_cache_note_getattr(struct client *client, uint32_t thread)
{
    rename_guard_note_getattr(client->renames, thread);
}
