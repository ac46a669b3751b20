/* Calls back into the front end: to its cache, and about its callers. */
#include "client/fs/fs_impl.h"
#include "client/inode/inode_pages.h"
#include "client/inode/inode_size.h"

void fs_cache_invalidate_attr(const struct client *client, uint64_t ino)
{
    if (client->cache.invalidate_attr != nullptr) {
        inode_size_note_crossing(client->inodes, ino);
        (void)client->cache.invalidate_attr(client->cache.context, ino);
    }
}

void fs_cache_invalidate_data(void *context,
                              uint64_t ino,
                              uint64_t offset,
                              uint64_t length)
{
    const struct client *client = context;

    if (client->cache.invalidate_data != nullptr) {
        client->cache.invalidate_data(client->cache.context, ino, offset,
                                      length);
    }
}

void fs_cache_raise_size(void *context, uint64_t ino, uint64_t size)
{
    const struct client *client = context;

    if (client->cache.raise_size != nullptr) {
        client->cache.raise_size(client->cache.context, ino, size);
    }
}

void fs_cache_expect_growth(const struct client *client,
                            struct inode *inode,
                            uint64_t offset)
{
    if (inode_pages_end_before(inode, offset)) {
        inode_pages_drop_last(
            inode, leases_is_divided(client->leases, inode_number(inode)));
    }
}

/* The thread stays bound, so an interrupt also ends its RPCs for this wait. */
bool fs_wait_is_cancelled(const void *context, bool is_over)
{
    const struct fs_caller *caller = context;
    const struct client *client = caller->client;

    if (caller->bind_thread != nullptr) {
        caller->bind_thread(is_over ? nullptr : caller->context);
    }
    return !is_over && client->is_interrupted != nullptr &&
           client->is_interrupted();
}

struct fs_caller fs_identify(const struct fs_caller *caller)
{
    return caller->uid == FS_UNKNOWN_ID && caller->identify != nullptr
               ? caller->identify(*caller)
               : *caller;
}

bool fs_is_privileged(const struct fs_caller *caller)
{
    return fs_identify(caller).uid == 0;
}

bool fs_is_in_group(const struct fs_caller *caller, gid_t gid)
{
    return fs_identify(caller).gid == gid ||
           (caller->is_in_group != nullptr &&
            caller->is_in_group(caller->context, gid));
}
