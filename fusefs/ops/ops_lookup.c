/* Looking up names.
 *
 * What a lookup asks depends on what will be asked next. Programs that walk
 * through a tree look at one name of a directory after the other: there the
 * directory is fetched instead, with the attributes of all, and answers them
 * (dir_ahead). Of a directory at another shard than its name's, which must be
 * asked about it anyway, the entries are fetched along with the attributes.
 * That is one RPC for each directory.
 *
 * What has been asked is kept under the leases that come with it. The kernel
 * keeps hardly any names (see inode_share.c): most lookups end here. */
#include <errno.h>
#include <sys/stat.h>

#include "fusefs/ops/ops.h"

/* Times that a name is looked up when what it stands for is gone each time that
 * it is asked for. */
#define LOOKUPS_MAX 10u

static void reply_negative(fuse_req_t req)
{
    struct client *client = ops_context(req)->client;
    struct fuse_entry_param entry = { .ino = 0 };

    if (client->config.negative_ms == 0) {
        ops_reply_error(req, -ENOENT);
        return;
    }
    entry.entry_timeout = (double)client->config.negative_ms / 1000;
    (void)fuse_reply_entry(ops_end(req), &entry);
}

/* One lookup, and what is known so far. */
struct lookup {
    struct client *client; /* borrowed, as the name */
    uint64_t parent;
    const char *name;
    struct inode
        *inode;        /* counted: what the name stands for; NULL: not known */
    bool is_directory; /* that is known of it */
    inode_stamp asked; /* before the name was found out */
    bool is_shared;    /* under a shared lease of the directory */
    bool has_attr;
    Gabion__Attr attr; /* of the inode */
};

/* The name stands for that inode. Errors: -ENOMEM */
static int found(struct lookup *lookup,
                 uint64_t ino,
                 inode_stamp asked,
                 bool is_shared)
{
    int rc = inode_get(lookup->client->inodes, ino, &lookup->inode);

    lookup->asked = asked;
    lookup->is_shared = is_shared;
    lookup->has_attr = rc == 0 && ops_fresh_attr(lookup->inode, &lookup->attr);
    return rc;
}

/* Take in attributes that were true during this lookup, unless a change of this
 * mount was on its way. */
static void learn(struct lookup *lookup,
                  inode_stamp asked,
                  const Gabion__Attr *attr)
{
    if (!lookup->has_attr && attr != NULL &&
        attr->ino == inode_number(lookup->inode) &&
        inode_is_untouched(lookup->client->inodes, attr->ino, asked)) {
        ops_learn(lookup->inode, asked, attr, &lookup->attr);
        lookup->has_attr = true;
    }
}

/* ---------------------------------------------------------------- the name */

/* Each of these finds out what it can. Errors: -ENOENT there is no such name;
 * -ENOMEM; those of who asks a shard */

static int try_leases(struct lookup *lookup)
{
    struct client *client = lookup->client;
    inode_stamp when;
    uint64_t ino;
    int rc = leases_find(client->leases, lookup->parent, lookup->name, &ino);

    if (rc != -EREMOTE) {
        return rc != 0 ? rc : found(lookup, ino, lookup->asked, false);
    }
    if (name_hints_get_shared(client->hints, lookup->parent, lookup->name, &ino,
                              &when) &&
        inode_is_unchanged(client->inodes, lookup->parent, when)) {
        return found(lookup, ino, when, true);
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
        return lookup->inode == NULL && page->reply->end ? -ENOENT : 0;
    }
    if (lookup->inode == NULL) {
        rc = found(lookup, entry->ino, page->asked, page->reply->is_shared);
    }
    lookup->is_directory = S_ISDIR(entry->mode);
    if (rc == 0 &&
        (is_new || dir_page_has_attr(page, entry, lookup->client->inodes))) {
        learn(lookup, page->asked, entry->attr);
    }
    return rc;
}

static int try_kept_pages(struct lookup *lookup)
{
    uint64_t ino = lookup->inode != NULL ? inode_number(lookup->inode) : 0;
    struct dir_page *page;
    int rc = dir_ahead_find(lookup->client->ahead, lookup->parent, lookup->name,
                            ino, &page);

    if (rc != 0) {
        return rc == -EREMOTE ? 0 : rc;
    }
    rc = try_page(lookup, page, false);
    dir_page_unref(page);
    return rc;
}

static int try_listing(struct lookup *lookup)
{
    struct client *client = lookup->client;
    struct dir_page *page;
    int rc;

    if (lookup->is_directory ||
        !dir_ahead_is_wanted(client->ahead, lookup->parent, DIR_AHEAD_NAME)) {
        return 0;
    }
    rc = ops_list(client, lookup->parent, 0, &page);
    if (rc == 0) {
        rc = try_page(lookup, page, true);
        dir_page_unref(page);
    }
    return rc;
}

static int ask_name(struct lookup *lookup)
{
    struct client *client = lookup->client;
    inode_stamp asked = inode_table_now(client->inodes);
    Gabion__Attr attr;
    bool is_shared;
    int rc;

    if (lookup->inode != NULL) {
        return 0;
    }
    rc = meta_client_find_name(client->meta, lookup->parent, lookup->name,
                               &attr, &is_shared);
    if (rc == 0) {
        lookup->is_directory = S_ISDIR(attr.mode);
        rc = found(lookup, attr.ino, asked, is_shared);
    }
    if (rc == 0 &&
        !meta_client_is_hearsay(client->meta, lookup->parent, &attr)) {
        learn(lookup, asked, &attr);
    }
    return rc;
}

/* --------------------------------------------------------------- the inode */

static int try_own_listing(struct lookup *lookup)
{
    uint64_t ino = inode_number(lookup->inode);
    struct dir_page *page;
    int rc;

    if (!lookup->is_directory ||
        !dir_ahead_is_wanted(lookup->client->ahead, ino, DIR_AHEAD_ATTR)) {
        return 0;
    }
    rc = ops_list(lookup->client, ino, 0, &page);
    if (rc == 0) {
        learn(lookup, page->asked, page->reply->attr);
        dir_page_unref(page);
    }
    return rc;
}

static int ask_inode(struct lookup *lookup)
{
    int rc = ops_get_attr(lookup->client, lookup->inode, false, &lookup->attr);

    lookup->has_attr = rc == 0;
    return rc;
}

/* -------------------------------------------------------------------- both */

/* Errors also: -EAGAIN what the name stood for has gone meanwhile */
static int look_up_once(struct lookup *lookup)
{
    static int (*const cheapest_first[])(struct lookup *) = {
        try_leases, try_kept_pages,  try_listing,
        ask_name,   try_own_listing, ask_inode,
    };
    int rc = 0;

    lookup->asked = inode_table_now(lookup->client->inodes);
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

    for (unsigned i = 0; i < LOOKUPS_MAX && rc == -EAGAIN; i++) {
        *ret_lookup =
            (struct lookup){ .client = client, .parent = parent, .name = name };
        rc = look_up_once(ret_lookup);
    }
    if (rc == -ENOENT) {
        name_hints_set(client->hints, parent, name, 0, ret_lookup->asked);
    }
    return rc;
}

static void reply_found(fuse_req_t req, const struct lookup *lookup)
{
    struct client *client = lookup->client;
    int64_t name_ms = 0;

    (lookup->is_shared ? name_hints_set_shared : name_hints_set)(
        client->hints, lookup->parent, lookup->name,
        inode_number(lookup->inode), lookup->asked);
    inode_set_found_in(lookup->inode, lookup->parent);
    if (S_ISDIR(lookup->attr.mode)) {
        name_ms = inode_tell_name(lookup->inode, lookup->parent, lookup->asked,
                                  lookup->is_shared);
    }
    ops_reply_entry(req, lookup->inode, &lookup->attr, name_ms);
}

void ops_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct client *client = ops_begin(req);
    struct lookup lookup;
    int rc = ops_check_name(name);

    if (ops_is_dots(name)) {
        ops_look_up_dots(req, parent, name);
        return;
    }
    if (rc == 0) {
        rc = look_up(client, ops_ino(client, parent), name, &lookup);
    }
    if (rc == -ENOENT) {
        reply_negative(req);
    } else if (rc != 0) {
        ops_reply_error(req, rc);
    } else {
        reply_found(req, &lookup);
        inode_put(lookup.inode);
    }
}
