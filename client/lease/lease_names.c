/* Fetching the names of leased directories. The first page comes with the
 * lease. Other names are looked up one by one, until their number is in
 * proportion to the directory's size; then the other pages are fetched. The
 * cost of a few changes therefore does not depend on that size, and many
 * changes need a few RPCs per page. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "client/lease/leases_internal.h"

/* The request first sends the ops that are deferred for the directory. During a
 * recursive removal, the listing is usually cached. */
static int get_page(const struct leases *leases,
                    uint64_t ino,
                    uint64_t after,
                    struct dir_page **ret_page)
{
    struct dir_cache *listings = leases->config.listings;
    Gabion__ReadDirRequest query = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *reply;
    int rc;

    *ret_page = listings != NULL ? dir_cache_read(listings, ino, after) : NULL;
    if (*ret_page != NULL) {
        return 0;
    }
    query.ino = ino;
    query.after = after;
    query.limit = LEASED_PAGE_NAMES;
    rc = meta_client_read_dir(leases->config.meta, &query, &reply);
    return rc != 0 ? rc : dir_page_new(&query, reply, 0, ret_page);
}

bool lease_grant_is_valid(const struct leases *leases,
                          const struct lease_grant *grant)
{
    return session_is_current(leases->config.session, grant->session) &&
           inode_is_untouched(leases->config.inodes, grant->attr.ino,
                              grant->request_stamp);
}

/* Add the directory to leased_dirs and mark it as owned. `first` is NULL if it
 * is empty. Errors: -EAGAIN the grant is no longer valid; -ENOMEM */
static int own_directory(const struct leases *leases,
                         const struct lease_grant *grant,
                         const struct dir_page *first)
{
    uint64_t ino = grant->attr.ino;
    struct leased_scan scan;
    struct inode *inode;
    int rc = inode_get(leases->config.inodes, ino, &inode);

    if (rc != 0) {
        return rc;
    }
    leased_dirs_lock(leases->dirs);
    rc = lease_grant_is_valid(leases, grant)
             ? leased_dirs_add_unscanned(leases->dirs, ino, grant->attr.size)
             : -EAGAIN;
    if (rc == 0) {
        if (first != NULL && leased_dirs_plan_scan(leases->dirs, ino, &scan)) {
            leased_dirs_add_page(leases->dirs, &scan, first->reply);
        }
        inode_own(inode, &grant->attr);
    } else {
        (void)leased_dirs_remove(leases->dirs, ino, NULL, NULL);
    }
    leased_dirs_unlock(leases->dirs);
    inode_put(inode);
    return rc;
}

int lease_names_load(struct leases *leases, const struct lease_grant *grant)
{
    struct dir_page *first = NULL;
    int rc =
        grant->attr.size > 0 ? get_page(leases, grant->attr.ino, 0, &first) : 0;

    if (rc == 0) {
        rc = own_directory(leases, grant, first);
        lease_trim_schedule(leases);
    }
    dir_page_unref(first);
    return rc;
}

int leases_resolve(struct leases *leases,
                   uint64_t parent,
                   const char *name,
                   uint64_t *ret_ino)
{
    struct leased_scan scan;
    struct dir_page *page;
    bool has_more;
    int rc = leases_find(leases, parent, name, ret_ino);

    if (rc != -EREMOTE || !leases_are_valid(leases)) {
        return rc;
    }
    leased_dirs_lock(leases->dirs);
    has_more = leased_dirs_should_scan(leases->dirs, parent) &&
               leased_dirs_plan_scan(leases->dirs, parent, &scan);
    leased_dirs_unlock(leases->dirs);
    rc = has_more ? get_page(leases, parent, scan.after, &page) : -EREMOTE;
    if (rc != 0) {
        return file_error_is_transient(rc) ? rc : -EREMOTE;
    }
    leased_dirs_lock(leases->dirs);
    leased_dirs_add_page(leases->dirs, &scan, page->reply);
    leased_dirs_unlock(leases->dirs);
    lease_trim_schedule(leases);
    dir_page_unref(page);
    return leases_find(leases, parent, name, ret_ino);
}

/* Keep the answer, and return what the mount now knows about the name.
 * Errors: -ENOENT; -EREMOTE the answer is out of date */
static int add_answer(struct leases *leases,
                      uint64_t parent,
                      uint64_t version,
                      struct name_answer *answer)
{
    struct leased_name what = { .ino = 0 };
    int rc = -EREMOTE;

    leased_dirs_lock(leases->dirs);
    if (leased_dirs_add_answer(leases->dirs, parent, version, answer)) {
        rc = leased_dirs_find(leases->dirs, parent, answer->name, &what);
    }
    leased_dirs_unlock(leases->dirs);
    return what.ino == answer->what.ino && leases_are_valid(leases) ? rc
                                                                    : -EREMOTE;
}

/* The shard need not have the directory's deferred ops for this. The names that
 * they add are in the table, and one that they remove leads to an inode with a
 * deferred op. */
int leases_query(struct leases *leases,
                 uint64_t parent,
                 const char *name,
                 Gabion__Attr *ret_attr)
{
    struct name_answer answer = { .lease = 0 };
    uint64_t version;
    inode_stamp stamp;
    int rc;

    if (!leases_are_valid(leases)) {
        return -EREMOTE;
    }
    leased_dirs_lock(leases->dirs);
    version = leased_dirs_version(leases->dirs, parent);
    leased_dirs_unlock(leases->dirs);
    if (version == 0) {
        return -EREMOTE;
    }
    stamp = inode_table_now(leases->config.inodes);
    (void)snprintf(answer.name, sizeof answer.name, "%s", name);
    rc = meta_client_peek_name(leases->config.meta, parent, name, ret_attr,
                               answer.next);
    if (rc != 0 && rc != -ENOENT) {
        return file_error_is_transient(rc) ? rc : -EREMOTE;
    }
    if (rc == 0) {
        if (!inode_is_untouched(leases->config.inodes, ret_attr->ino, stamp)) {
            return -EREMOTE;
        }
        answer.what =
            (struct leased_name){ ret_attr->ino, ret_attr->mode & S_IFMT };
    }
    return add_answer(leases, parent, version, &answer);
}

uint64_t leases_note_stat(struct leases *leases,
                          uint64_t parent,
                          const char *name)
{
    uint64_t cookie = 0;

    if (leases != NULL) {
        leased_dirs_lock(leases->dirs);
        cookie = leased_dirs_note_stat(leases->dirs, parent, name);
        leased_dirs_unlock(leases->dirs);
    }
    return cookie;
}

int leases_prepare(struct leases *leases, uint64_t parent, const char *name)
{
    Gabion__Attr attr;
    uint64_t ino;
    int rc = leases_find(leases, parent, name, &ino);

    if (rc == -EREMOTE) {
        (void)leases_acquire_early(leases, parent);
        rc = leases_resolve(leases, parent, name, &ino);
    }
    if (rc == -EREMOTE) {
        rc = leases_query(leases, parent, name, &attr);
    }
    return rc == -ENOENT ? 0 : rc;
}

void leases_prepare_inode(struct leases *leases,
                          uint64_t ino,
                          uint64_t parent,
                          uint64_t new_parent)
{
    struct inode *inode =
        leases != NULL ? inode_find(leases->config.inodes, ino) : NULL;
    bool needs_lease = inode != NULL && !S_ISDIR(inode_mode(inode)) &&
                       (inode_n_links(inode) > 1 ||
                        !lease_is_same_shard(leases, ino, parent) ||
                        !lease_is_same_shard(leases, ino, new_parent));

    inode_put(inode);
    if (needs_lease) {
        (void)leases_acquire_inode(leases, ino);
    }
}
