#include "client/api/plaintext_search.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/array.h"
#include "common/object/policy.h"
#include "proto/stubs.pb-c.h"

#include "client/meta/meta_client.h"

#define PAGE_ENTRIES 1024u

struct search {
    struct meta_client *meta; /* borrowed */
    plaintext_search_cb *visit;
    void *context;         /* borrowed */
    uint64_t *directories; /* owned: those that are yet to be listed */
    size_t n_directories;
};

bool plaintext_search_matches(const Gabion__Attr *attr)
{
    return (S_ISREG(attr->mode) || S_ISDIR(attr->mode)) &&
           !policy_is_encrypted(attr->policy);
}

static int add_inode(struct search *search, const Gabion__Attr *attr)
{
    if (S_ISDIR(attr->mode)) {
        if (ARRAY_GROW(&search->directories, search->n_directories) != 0) {
            return -ENOMEM;
        }
        search->directories[search->n_directories++] = attr->ino;
    }
    return plaintext_search_matches(attr) ? search->visit(search->context, attr)
                                          : 0;
}

static int add_entry(struct search *search, const Gabion__DirEntry *entry)
{
    Gabion__Attr attr;
    int rc;

    if (entry->attr != NULL && entry->attr->nlink > 0) {
        return add_inode(search, entry->attr);
    }
    rc = meta_client_get_attr(search->meta, entry->ino, &attr);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return add_inode(search, &attr);
}

static int list_directory(struct search *search, uint64_t directory)
{
    Gabion__ReadDirRequest query =
        READ_DIR_REQUEST(.ino = directory, .limit = PAGE_ENTRIES, .plus = true);
    bool is_last = false;
    int rc = 0;

    while (rc == 0 && !is_last) {
        Gabion__ReadDirReply *page;

        rc = meta_client_read_dir(search->meta, &query, &page);
        if (rc != 0) {
            return rc == -ENOENT ? 0 : rc;
        }
        is_last = page->end || page->n_entry == 0;
        for (size_t i = 0; rc == 0 && i < page->n_entry; i++) {
            query.after = page->entry[i]->cookie;
            rc = add_entry(search, page->entry[i]);
        }
        gabion__read_dir_reply__free_unpacked(page, NULL);
    }
    return rc;
}

int plaintext_search(struct meta_client *meta,
                     const Gabion__Attr *top,
                     plaintext_search_cb *visit,
                     void *context)
{
    struct search search = { .meta = meta, .visit = visit, .context = context };
    int rc = add_inode(&search, top);

    while (rc == 0 && search.n_directories > 0) {
        rc =
            list_directory(&search, search.directories[--search.n_directories]);
    }
    free(search.directories);
    return rc;
}
