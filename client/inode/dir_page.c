#include "client/inode/dir_page.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "proto/validate.h"
#include "proto/wire.h"

/* Any order will do. */
static int compare_names(const void *a_ptr, const void *b_ptr)
{
    const ProtobufCBinaryData *a =
        &(*(const Gabion__DirEntry *const *)a_ptr)->name;
    const ProtobufCBinaryData *b =
        &(*(const Gabion__DirEntry *const *)b_ptr)->name;

    if (a->len != b->len) {
        return a->len < b->len ? -1 : 1;
    }
    return memcmp(a->data, b->data, a->len);
}

int dir_page_new(const Gabion__ReadDirRequest *query,
                 Gabion__ReadDirReply *reply,
                 inode_stamp request_stamp,
                 struct dir_page **ret_page)
{
    struct dir_page *page =
        calloc(1, sizeof *page + reply->n_entry * sizeof(Gabion__DirEntry *));
    uint64_t *inos = calloc(reply->n_entry + 1, sizeof *inos);

    if (page == NULL || inos == NULL) {
        free(page);
        free(inos);
        gabion__read_dir_reply__free_unpacked(reply, NULL);
        return -ENOMEM;
    }
    page->reply = reply;
    page->after = query->after;
    page->request_stamp = request_stamp;
    page->inos = inos;
    page->refs = 1;
    for (size_t i = 0; i < reply->n_entry; i++) {
        page->by_name[i] = reply->entry[i];
        inos[i] = reply->entry[i]->ino;
    }
    qsort(page->by_name, reply->n_entry, sizeof(Gabion__DirEntry *),
          compare_names);
    *ret_page = page;
    return 0;
}

struct dir_page *dir_page_ref(struct dir_page *page)
{
    (void)__atomic_add_fetch(&page->refs, 1, __ATOMIC_RELAXED);
    return page;
}

void dir_page_unref(struct dir_page *page)
{
    if (page != NULL &&
        __atomic_sub_fetch(&page->refs, 1, __ATOMIC_ACQ_REL) == 0) {
        while (page->others != NULL) {
            struct dir_page_attrs *attrs = page->others;

            page->others = attrs->next;
            gabion__attr_reply__free_unpacked(attrs->reply, NULL);
            free(attrs);
        }
        gabion__read_dir_reply__free_unpacked(page->reply, NULL);
        free(page->inos);
        free(page);
    }
}

const Gabion__DirEntry *dir_page_find(const struct dir_page *page,
                                      const char *name)
{
    const Gabion__DirEntry *wanted =
        &(Gabion__DirEntry){ .name = wire_text(name) };
    const Gabion__DirEntry *const *found =
        bsearch(&wanted, page->by_name, page->reply->n_entry,
                sizeof(Gabion__DirEntry *), compare_names);

    return found != NULL ? *found : NULL;
}

bool dir_page_has_attr(const struct dir_page *page,
                       const Gabion__DirEntry *entry,
                       struct inode_table *inodes)
{
    return entry->attr != NULL && entry->attr->is_shared &&
           inode_is_unchanged(inodes, entry->ino, page->request_stamp);
}

/* -------------------------------------------------- inodes of other shards */

const struct dir_page_attrs *dir_page_attrs_of(const struct dir_page *page,
                                               uint32_t shard)
{
    const struct dir_page_attrs *attrs =
        __atomic_load_n(&page->others, __ATOMIC_ACQUIRE);

    while (attrs != NULL && attrs->shard != shard) {
        attrs = attrs->next;
    }
    return attrs;
}

static int compare_inos(const void *a_ptr, const void *b_ptr)
{
    uint64_t a = *(const uint64_t *)a_ptr;
    uint64_t b = *(const uint64_t *)b_ptr;

    return (a > b) - (a < b);
}

/* List the page's inodes in the shard, ascending. Returns their number. */
static size_t list_inos(const struct dir_page *page,
                        const struct meta_client *meta,
                        uint32_t shard,
                        uint64_t ret_inos[ATTRS_ALSO_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < page->reply->n_entry && n < ATTRS_ALSO_MAX; i++) {
        ret_inos[n] = page->reply->entry[i]->ino;
        n += meta_client_shard(meta, ret_inos[n]) == shard;
    }
    qsort(ret_inos, n, sizeof ret_inos[0], compare_inos);
    return n;
}

int dir_page_fetch_attrs(struct dir_page *page,
                         struct meta_client *meta,
                         struct inode_table *inodes,
                         uint64_t ino,
                         const struct dir_page_attrs **ret_attrs)
{
    struct dir_page_attrs *attrs = malloc(sizeof *attrs);
    uint64_t *inos = calloc(ATTRS_ALSO_MAX, sizeof *inos);
    int rc = -ENOMEM;

    if (attrs != NULL && inos != NULL) {
        attrs->shard = meta_client_shard(meta, ino);
        attrs->request_stamp = inode_table_now(inodes);
        rc = meta_client_get_attrs(meta, ino, inos,
                                   list_inos(page, meta, attrs->shard, inos),
                                   &attrs->reply);
    }
    free(inos);
    if (rc != 0) {
        free(attrs);
        return rc;
    }
    attrs->next = __atomic_load_n(&page->others, __ATOMIC_ACQUIRE);
    while (!__atomic_compare_exchange_n(&page->others, &attrs->next, attrs,
                                        false, __ATOMIC_ACQ_REL,
                                        __ATOMIC_ACQUIRE)) {
    }
    *ret_attrs = attrs;
    return 0;
}

static int compare_ino_to_attr(const void *ino, const void *attr)
{
    return compare_inos(ino, &(*(const Gabion__Attr *const *)attr)->ino);
}

const Gabion__Attr *dir_page_attrs_find(const struct dir_page_attrs *attrs,
                                        uint64_t ino,
                                        struct inode_table *inodes)
{
    const Gabion__AttrReply *reply = attrs->reply;
    const Gabion__Attr *const *found =
        reply->n_also > 0 ? bsearch(&ino, reply->also, reply->n_also,
                                    sizeof(Gabion__Attr *), compare_ino_to_attr)
                          : NULL;

    return found != NULL && (*found)->is_shared &&
                   inode_is_unchanged(inodes, ino, attrs->request_stamp)
               ? *found
               : NULL;
}
