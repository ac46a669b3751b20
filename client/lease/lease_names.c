/* Fetching the names of leased directories. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "client/lease/leases_internal.h"

/* Directories with more names are not leased. */
#define NAMES_MAX 4096u

/* The names of a directory, being fetched. */
struct names {
    struct dir_page *pages[NAMES_MAX / 1024 + 2]; /* counted */
    size_t n_pages;
};

static void free_names(struct names *names)
{
    for (size_t i = 0; i < names->n_pages; i++) {
        dir_page_unref(names->pages[i]);
    }
}

/* During a recursive removal, the listing is usually cached. */
static int get_page(const struct leases *leases,
                    const Gabion__ReadDirRequest *query,
                    struct dir_page **ret_page)
{
    struct dir_cache *listings = leases->config.listings;
    Gabion__ReadDirReply *reply;
    int rc;

    *ret_page = listings != NULL
                    ? dir_cache_read(listings, query->ino, query->after)
                    : NULL;
    if (*ret_page != NULL) {
        return 0;
    }
    rc = meta_client_read_dir(leases->config.meta, query, &reply);
    return rc != 0 ? rc : dir_page_new(query, reply, 0, ret_page);
}

/* Errors: -EFBIG too many; those of meta_client_read_dir() */
static int fetch_names(const struct leases *leases,
                       uint64_t ino,
                       struct names *names)
{
    Gabion__ReadDirRequest query = GABION__READ_DIR_REQUEST__INIT;
    bool is_end = false;

    query.ino = ino;
    query.limit = 1024;
    while (!is_end) {
        const Gabion__ReadDirReply *page;
        int rc;

        if (names->n_pages == sizeof names->pages / sizeof names->pages[0]) {
            return -EFBIG;
        }
        rc = get_page(leases, &query, &names->pages[names->n_pages]);
        if (rc != 0) {
            return rc;
        }
        page = names->pages[names->n_pages++]->reply;
        is_end = page->end;
        if (page->n_entry > 0) {
            query.after = page->entry[page->n_entry - 1]->cookie;
        }
    }
    return 0;
}

static int put_names_locked(const struct leases *leases,
                            uint64_t ino,
                            const struct names *names)
{
    int rc = leased_dirs_add(leases->dirs, ino);

    for (size_t i = 0; i < names->n_pages && rc == 0; i++) {
        const Gabion__ReadDirReply *page = names->pages[i]->reply;

        for (size_t j = 0; j < page->n_entry && rc == 0; j++) {
            const Gabion__DirEntry *entry = page->entry[j];
            const struct leased_name what = {
                entry->ino,
                entry->mode & S_IFMT,
            };
            char name[NAME_LENGTH_MAX + 1];

            memcpy(name, entry->name.data, entry->name.len);
            name[entry->name.len] = '\0';
            rc = leased_dirs_put(leases->dirs, ino, name, &what);
        }
    }
    return rc;
}

bool lease_grant_is_valid(const struct leases *leases,
                          const struct lease_grant *grant)
{
    return session_is_current(leases->config.session, grant->session) &&
           inode_is_untouched(leases->config.inodes, grant->attr.ino,
                              grant->request_stamp);
}

/* Add the directory to leased_dirs and mark it as owned.
 * Errors: -EAGAIN the grant is no longer valid; -ENOMEM */
static int own_directory(const struct leases *leases,
                         const struct lease_grant *grant,
                         const struct names *names)
{
    uint64_t ino = grant->attr.ino;
    struct inode *inode;
    int rc = inode_get(leases->config.inodes, ino, &inode);

    if (rc != 0) {
        return rc;
    }
    leased_dirs_lock(leases->dirs);
    rc = lease_grant_is_valid(leases, grant)
             ? put_names_locked(leases, ino, names)
             : -EAGAIN;
    if (rc == 0) {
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
    struct names names = { .n_pages = 0 };
    int rc = grant->attr.size > NAMES_MAX ? -EFBIG : 0;

    if (rc == 0 && grant->attr.size > 0) {
        rc = fetch_names(leases, grant->attr.ino, &names);
    }
    if (rc == 0) {
        rc = own_directory(leases, grant, &names);
    }
    free_names(&names);
    return rc;
}
