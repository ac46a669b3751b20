/* Keeps the pages of mapped files coherent, at locks, syncs and seeks. */
#include <semaphore.h>
#include <stdlib.h>

#include "common/sorted.h"
#include "common/thread/process.h"

#include "client/fs/fs_impl.h"
#include "client/inode/inode_pages.h"
#include "client/inode/inode_size.h"
#include "client/inode/inode_stores.h"

int fs_cache_revalidate(struct client *client, struct inode *inode)
{
    Gabion__Attr attr = GABION__ATTR__INIT;
    int rc = inode_cover(inode) == INODE_COVERED
                 ? 0
                 : fs_attr_get(client, inode, &attr);

    if (rc == 0) {
        (void)fs_attr_is_in_cache(inode, &attr);
    }
    return rc;
}

/* After an error, each inode's own revalidation tries again. */
void fs_cache_prefetch_attrs(void *context, uint64_t *inos, size_t n)
{
    struct client *client = context;
    inode_stamp stamp = inode_table_now(client->inodes);
    Gabion__AttrReply *reply;

    SORT(inos, n, by_u64);
    if (meta_client_get_attrs(client->meta, inos[0], inos + 1, n - 1, &reply) !=
        0) {
        return;
    }
    for (size_t i = 0; i <= reply->n_also; i++) {
        const Gabion__Attr *attr = i == 0 ? reply->attr : reply->also[i - 1];
        struct inode *inode = inode_find(client->inodes, attr->ino);

        if (inode != nullptr) {
            fs_attr_update(inode, stamp, attr, &(Gabion__Attr){ .ino = 0 });
        }
        inode_put(inode);
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
}

/* After an error all pages go, and the next access reports it. */
void fs_cache_check_pages(struct client *client, struct inode *inode)
{
    if (inode_pages_are_in_use(inode) &&
        fs_cache_revalidate(client, inode) != 0) {
        inode_pages_mark_stale(inode, 0);
    }
}

bool fs_cache_lower_size(const struct client *client,
                         struct inode *inode,
                         uint32_t thread)
{
    const uint32_t stamp = inode_size_stamp(inode);
    const struct fs_shrunk_file shrunk = {
        .thread = thread,
        .device = client->cache.device,
        .number = fs_st_ino(client, inode_number(inode)),
        .size = fs_attr_last(inode).size,
    };
    const bool has_shrunk = inode_size_has_shrunk(inode, shrunk.size);
    enum fs_lowering result;

    if (client->cache.lower_size == nullptr ||
        (!has_shrunk && !inode_size_was_larger(inode, shrunk.size))) {
        return false;
    }
    inode_size_begin_lowering(inode);
    result = client->cache.lower_size(&shrunk);
    inode_size_end_lowering(
        inode, result == FS_LOWERING_DONE ? shrunk.size : UINT64_MAX, stamp);
    return result == FS_LOWERING_BY_REPLY && has_shrunk;
}

struct refresh {
    struct inode_table *table; /* borrowed */
    uint64_t *inos; /* owned: the files whose stale pages are yet to go */
    size_t n;
    fs_done_cb *done;
    void *context;
};

/* Keep the files that the thread's process has mapped, and check their pages.
 * Any other file must not delay it. */
static void check_mapped(struct client *client,
                         pid_t thread,
                         struct refresh *refresh)
{
    struct process_maps maps = process_maps_read(thread);
    size_t n = refresh->n;

    refresh->n = 0;
    for (size_t i = 0; i < n; i++) {
        uint64_t ino = refresh->inos[i];
        struct inode *inode = process_maps_has(&maps, fs_st_ino(client, ino))
                                  ? inode_find(client->inodes, ino)
                                  : nullptr;

        if (inode != nullptr) {
            fs_cache_check_pages(client, inode);
            refresh->inos[refresh->n++] = ino;
        }
        inode_put(inode);
    }
    process_maps_free(&maps);
}

static void refresh_next(const void *argument)
{
    struct refresh refresh = *(const struct refresh *)argument;

    while (refresh.n > 0) {
        struct inode *inode =
            inode_find(refresh.table, refresh.inos[--refresh.n]);
        bool is_stale = inode != nullptr && !inode_pages_check(inode, 0);

        if (is_stale) {
            inode_pages_sync(inode, refresh_next, &refresh, sizeof refresh);
        }
        inode_put(inode);
        if (is_stale) {
            return;
        }
    }
    free(refresh.inos);
    refresh.done(refresh.context, 0);
}

void fs_cache_refresh_mapped(struct client *client,
                             struct inode *locked,
                             pid_t thread,
                             fs_done_cb *done,
                             void *context)
{
    struct refresh refresh = { .table = client->inodes,
                               .done = done,
                               .context = context };

    if (thread != 0) {
        refresh.n = inode_pages_list_doubtful(locked, &refresh.inos);
    }
    if (refresh.n > 0) {
        check_mapped(client, thread, &refresh);
    }
    inode_pages_sync(locked, refresh_next, &refresh, sizeof refresh);
}

void fs_cache_write_mapped(struct client *client,
                           uint64_t ino,
                           void (*done)(const void *argument),
                           const void *argument,
                           size_t size)
{
    struct inode *inode = inode_find(client->inodes, ino);

    if (inode != nullptr && inode_pages_mark_mapped(inode)) {
        inode_pages_sync(inode, done, argument, size);
    } else {
        done(argument);
    }
    inode_put(inode);
}

void fs_cache_note_attr(struct client *client,
                        uint64_t ino,
                        const struct stat *stat)
{
    struct inode *inode =
        S_ISREG(stat->st_mode) ? inode_find(client->inodes, ino) : nullptr;

    if (inode != nullptr) {
        inode_stores_note_attr(inode, stat);
    }
    inode_put(inode);
}

void fs_cache_miss_truncation(struct client *client, uint64_t ino)
{
    struct inode *inode = inode_find(client->inodes, ino);

    if (inode != nullptr) {
        inode_pages_mark_stale(inode, 0);
    }
    inode_put(inode);
}

bool fs_cache_may_be_mapped(struct client *client, uint64_t ino)
{
    struct inode *inode;
    bool may_be_mapped;

    if (ino == 0) {
        return inode_pages_may_any_be_mapped(client->inodes);
    }
    inode = inode_find(client->inodes, ino);
    may_be_mapped = inode != nullptr && inode_pages_may_be_mapped(inode);
    inode_put(inode);
    return may_be_mapped;
}

bool fs_cache_may_be_dirty(struct fs_file *file, uint64_t offset)
{
    return inode_stores_are_possible(file->inode) &&
           offset < fs_attr_last(file->inode).size;
}

bool fs_cache_may_be_filling(struct fs_file *file, uint64_t *ret_size)
{
    Gabion__Attr attr = fs_attr_last(file->inode);

    *ret_size = attr.size;
    return inode_stores_may_be_direct(file->inode, file->client->cache.device,
                                      fs_st_ino(file->client, attr.ino));
}

static void post_written(const void *argument)
{
    (void)sem_post(*(void *const *)argument);
}

int fs_cache_write_all_mapped(struct client *client)
{
    sem_t written;
    void *argument = &written;
    uint64_t *inos;
    size_t n;
    int rc = inode_pages_list_mapped(client->inodes, &inos, &n);

    (void)sem_init(&written, 0, 0);
    for (size_t i = 0; i < n; i++) {
        fs_cache_write_mapped(client, inos[i], post_written, &argument,
                              sizeof argument);
        while (sem_wait(&written) != 0) {
        }
    }
    (void)sem_destroy(&written);
    free(inos);
    return rc;
}

int fs_cache_list_stored(struct client *client,
                         uint64_t **ret_inos,
                         size_t *ret_n)
{
    return inode_pages_list_mapped(client->inodes, ret_inos, ret_n);
}
