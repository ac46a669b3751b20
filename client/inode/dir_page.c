#include "client/inode/dir_page.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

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

    if (page == NULL) {
        gabion__read_dir_reply__free_unpacked(reply, NULL);
        return -ENOMEM;
    }
    page->reply = reply;
    page->after = query->after;
    page->request_stamp = request_stamp;
    page->refs = 1;
    for (size_t i = 0; i < reply->n_entry; i++) {
        page->by_name[i] = reply->entry[i];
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
        gabion__read_dir_reply__free_unpacked(page->reply, NULL);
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
