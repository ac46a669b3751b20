/* Ending the local state of a lease. The shard has the lease until it is
 * returned, and so keeps other clients from the buffered data of the files that
 * were owned. Data that is still buffered then gets a range lease (W6). */
#include "common/array.h"

#include "client/lease/leases_internal.h"

static int add(struct uncovered_files *files, uint64_t ino)
{
    int rc;

    LOCK_GUARD(&files->lock);
    rc = ARRAY_GROW(&files->inos, files->n);
    if (rc == 0) {
        files->inos[files->n++] = ino;
    }
    return rc;
}

/* Promised data is never left behind (W1). */
void leases_note_uncovered(struct leases *leases, uint64_t ino)
{
    struct file_store *store = leases->config.files;

    if (!file_store_has_buffered(store, ino) ||
        file_store_has_promise(store, ino) ||
        add(&leases->uncovered, ino) != 0) {
        file_store_disowned(store, ino);
    }
}

void leases_uncover(struct leases *leases, uint64_t ino)
{
    const struct leases_config *config = &leases->config;

    if (!name_cache_is_leased(config->names, ino) &&
        !inode_info_of(config->inodes, ino).has_file_lease &&
        inode_disown(config->inodes, ino)) {
        leases_note_uncovered(leases, ino);
    }
}

static void uncover_child(void *leases, uint64_t ino)
{
    leases_uncover(leases, ino);
}

void leases_disown_locked(struct leases *leases, uint64_t ino)
{
    name_cache_release(leases->config.names, ino, uncover_child, leases);
    (void)inode_disown(leases->config.inodes, ino);
}

void leases_forget_locked(struct leases *leases, uint64_t ino)
{
    leases_disown_locked(leases, ino);
    /* Also if the lease only covered its locks. */
    file_store_disowned(leases->config.files, ino);
}

/* Remove the file `done` from the list, and return another one of the shard or
 * 0. A file stays listed while it is being covered, so that no other thread
 * returns its directory's lease meanwhile. */
static uint64_t next(struct leases *leases, uint32_t shard, uint64_t done)
{
    struct uncovered_files *files = &leases->uncovered;
    uint64_t found = 0;

    LOCK_GUARD(&files->lock);
    for (size_t i = files->n; i-- > 0 && (done != 0 || found == 0);) {
        if (files->inos[i] == done) {
            files->inos[i] = files->inos[--files->n];
            done = 0;
        } else if (meta_client_shard(leases->config.meta, files->inos[i]) ==
                   shard) {
            found = files->inos[i];
        }
    }
    return found;
}

void leases_cover_left_behind(struct leases *leases, uint32_t shard)
{
    struct file_store *store = leases->config.files;
    struct lease_wish wish = { .kind = LEASE_RANGES, .bytes = BYTE_SET_ALL };

    while ((wish.ino = next(leases, shard, wish.ino)) != 0) {
        struct file *file = file_find(store, wish.ino);

        if (file != nullptr && file_store_has_buffered(store, wish.ino) &&
            lease_take_range(leases, &wish, false) != 0) {
            file_set_late(file);
        }
        file_put(file);
    }
}
