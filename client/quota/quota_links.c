/* Finds the files that enter a quota with only some of their names. A file
 * counts towards one directory, which must be the one under the most quotas. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/sorted.h"

#include "client/quota/quotas_impl.h"

struct search {
    struct quotas *quotas; /* borrowed */
    uint64_t from;         /* the parent of a directory that moves */
    uint64_t to;
    uint64_t *directories; /* owned: those that move */
    size_t n_directories;
    struct quota_links *list; /* borrowed */
};

static int add_directory(struct search *search, uint64_t ino)
{
    int rc = ARRAY_GROW(&search->directories, search->n_directories);

    if (rc == 0) {
        search->directories[search->n_directories++] = ino;
    }
    return rc;
}

static int add_link(struct quota_links *list,
                    const Gabion__Attr *attr,
                    uint64_t directory)
{
    int rc = ARRAY_GROW(&list->links, list->n);

    if (rc == 0) {
        list->links[list->n++] =
            (struct quota_link){ attr->ino, directory, attr->nlink,
                                 quota_amount_of(attr) };
    }
    return rc;
}

/* A meta_entry_cb. No hard link leaves a volume. */
static int add_entry(void *context,
                     uint64_t directory,
                     const Gabion__DirEntry *entry)
{
    struct search *search = context;
    Gabion__Attr attr;
    int rc = 0;

    if (S_ISDIR(entry->mode)) {
        return ino_realm(entry->ino) == ino_realm(search->to)
                   ? add_directory(search, entry->ino)
                   : 0;
    }
    if (entry->attr != nullptr && entry->attr->nlink > 0) {
        attr = *entry->attr;
    } else {
        rc = meta_client_get_attr(search->quotas->config.meta, entry->ino,
                                  &attr);
    }
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return attr.nlink > 1 ? add_link(search->list, &attr, directory) : 0;
}

DEFINE_ORDER(by_ino, struct quota_link, link, link->ino);

/* List the files of a tree that also have names outside it, each once. */
static int walk(struct search *search, uint64_t top)
{
    struct quota_links *list = search->list;
    size_t n = 0;
    int rc = add_directory(search, top);

    for (size_t i = 0; rc == 0 && i < search->n_directories; i++) {
        rc = meta_client_list(search->quotas->config.meta,
                              search->directories[i], add_entry, search);
    }
    if (rc != 0 || list->n == 0) {
        return rc;
    }
    SORT(search->directories, search->n_directories, by_u64);
    SORT(list->links, list->n, by_ino);
    for (size_t first = 0, end = 0; first < list->n; first = end) {
        while (end < list->n &&
               list->links[end].ino == list->links[first].ino) {
            end++;
        }
        if (end - first < list->links[first].n_links) {
            list->links[n++] = list->links[first];
        }
    }
    list->n = n;
    return 0;
}

/* Errors: -EALREADY the file will count towards all quotas of `to` anyway;
 * -EXDEV */
static int check_file(const struct search *search, uint64_t ino)
{
    struct quota_charge gained = { 0 };
    struct quota_charge lost = { 0 };
    uint64_t place = 0;
    int rc = quotas_fetch_parent(search->quotas, ino, &place);
    bool moves = SEARCH(search->directories, search->n_directories, by_u64,
                        place) != nullptr;

    place = moves ? search->from : place;
    if (rc == 0) {
        rc = quotas_find_gained(search->quotas, place, search->to, &gained);
    }
    if (rc == 0 && gained.set.n > 0) {
        rc = quotas_find_gained(search->quotas, search->to, place, &lost);
    }
    if (rc != 0 || lost.set.n > 0) {
        return rc != 0 ? rc : -EXDEV;
    }
    return moves || gained.set.n == 0 ? -EALREADY : 0;
}

int quotas_find_links(struct quotas *quotas,
                      const Gabion__Attr *attr,
                      uint64_t to,
                      struct quota_links *list)
{
    struct search search = {
        .quotas = quotas, .from = attr->parent, .to = to, .list = list
    };
    size_t n = 0;
    int rc = leases_flush(quotas->config.leases);

    if (rc == 0) {
        rc = S_ISDIR(attr->mode) ? walk(&search, attr->ino)
                                 : add_link(list, attr, to);
    }
    for (size_t i = 0; rc == 0 && i < list->n; i++) {
        rc = check_file(&search, list->links[i].ino);
        if (rc == 0) {
            list->links[n++] = list->links[i];
        }
        rc = rc == -EALREADY ? 0 : rc;
    }
    list->n = n;
    free(search.directories);
    return rc;
}
