#include "client/api/plaintext_search.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/array.h"
#include "common/object/policy.h"

#include "client/meta/meta_client.h"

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

/* A meta_entry_cb. */
static int add_entry(void *context, uint64_t, const Gabion__DirEntry *entry)
{
    struct search *search = context;
    Gabion__Attr attr;
    int rc;

    if (entry->attr != nullptr && entry->attr->nlink > 0) {
        return add_inode(search, entry->attr);
    }
    rc = meta_client_get_attr(search->meta, entry->ino, &attr);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return add_inode(search, &attr);
}

int plaintext_search(struct meta_client *meta,
                     const Gabion__Attr *top,
                     plaintext_search_cb *visit,
                     void *context)
{
    struct search search = { .meta = meta, .visit = visit, .context = context };
    int rc = add_inode(&search, top);

    while (rc == 0 && search.n_directories > 0) {
        rc = meta_client_list(meta, search.directories[--search.n_directories],
                              add_entry, &search);
    }
    free(search.directories);
    return rc;
}
