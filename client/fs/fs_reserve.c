#include "client/fs/fs_reserve.h"

#include <sys/param.h>

#include "common/feature.h"
#include "common/object/policy.h"
#include "common/thread/backoff.h"
#include "proto/stubs.pb-c.h"

#include "client/file/file_reserved.h"
#include "client/fs/fs_reserved.h"
#include "client/inode/file_meta.h"

/* The nodes learn within this time that a commit has reduced a reservation. */
constexpr int RELEASE_MS = 500;

/* A call waits at most this often for that. */
constexpr unsigned WAITS_MAX = 8;

/* The holes in the range that are not reserved. */
static int count_needed(struct fs_file *handle,
                        uint64_t offset,
                        uint64_t length,
                        uint64_t *ret_size)
{
    uint64_t reserved = 0;
    Gabion__Attr attr;
    int rc = fs_stale_if_missing(
        fs_attr_pending(handle->client, inode_number(handle->inode), &attr));

    *ret_size = length;
    if (rc == 0 && offset < attr.size) {
        rc = file_count_holes(handle->file, offset, length, ret_size);
    }
    if (rc == 0) {
        rc = fs_count_reserved(handle, offset, length, &reserved);
    }
    *ret_size -= MIN(*ret_size, reserved);
    return rc;
}

/* Data that fills a reservation takes its space twice until it is committed. So
 * commit it, have dead bytes freed, and wait while the room grows.
 * Errors: -ENOSPC, -EINTR, -ETIMEDOUT */
static int await_room(struct client *client,
                      uint32_t policy,
                      uint64_t size,
                      uint64_t room)
{
    struct backoff backoff = backoff_until(INT64_MAX, RELEASE_MS);
    uint64_t before = 0;
    int rc;

    /* Each file reports its own error. */
    if (file_store_commit(client->files, UINT32_MAX) == -EINTR) {
        return -EINTR;
    }
    rc = file_store_make_room(client->files, policy, size);
    if (rc != 0) {
        return rc;
    }
    for (unsigned i = 0;
         i < WAITS_MAX && room < size && (i == 0 || room > before); i++) {
        if (backoff_wait(&backoff) != 0 ||
            meta_client_is_interrupted(client->meta)) {
            return -EINTR;
        }
        before = room;
        room = statfs_cache_room(&client->statfs, policy, size);
    }
    return size <= room ? 0 : -ENOSPC;
}

int fs_reserve_claim(struct client *client,
                     uint64_t ino,
                     uint32_t policy,
                     uint64_t size)
{
    return CALL_RESERVE(meta_to_inode(client->meta, ino), nullptr,
                        .session = session_number(client->session), .ino = ino,
                        .size = size, .policy = policy);
}

int fs_reserve_begin(struct fs_file *handle,
                     uint64_t offset,
                     uint64_t length,
                     struct fs_reservation *reservation)
{
    struct client *client = handle->client;
    uint32_t policy = fs_last_known_policy(client, inode_number(handle->inode));
    uint64_t room;
    int rc = fs_charge_write(handle, offset, length, UINT64_MAX,
                             &reservation->charge);

    if (rc != 0) {
        return rc;
    }
    room = statfs_cache_room(&client->statfs, policy, length);
    if (statfs_cache_may_defer(&client->statfs, length, room)) {
        return 0;
    }
    rc = count_needed(handle, offset, length, &length);
    if (rc != 0 || length == 0 || !fs_has_reservations(handle)) {
        return rc == 0 && length > room ? -ENOSPC : rc;
    }
    rc = length > room ? await_room(client, policy, length, room) : 0;
    if (rc == 0) {
        rc = fs_reserve_claim(client, inode_number(handle->inode), policy,
                              length);
        reservation->is_claimed = rc == 0;
    }
    return rc == -EAGAIN ? 0 : rc; /* the shard has too many claims */
}

/* If the preallocation cannot be committed now, its claim is left to expire. */
void fs_reserve_end(struct fs_file *handle, struct fs_reservation *reservation)
{
    if (reservation->is_claimed && file_flush_keep_errors(handle->file) == 0) {
        (void)fs_reserve_claim(handle->client, inode_number(handle->inode), 0,
                               0);
    }
    quota_charge_end(&reservation->charge);
}

/* A reservation's space is in the cold tier. */
uint64_t fs_reserve_count_uncovered(const Gabion__Attr *attr,
                                    uint32_t policy,
                                    uint32_t usual)
{
    uint32_t from = policy_cold(attr->policy != 0 ? attr->policy : usual);
    uint32_t to = policy_cold(policy != 0 ? policy : usual);
    uint64_t size = MIN(attr->reserved, UINT64_MAX / EC_BLOCKS_MAX / EC_K_MAX);
    uint64_t covered = size * (policy_k(from) + policy_m(from)) * policy_k(to) /
                       policy_k(from) / (policy_k(to) + policy_m(to));

    return policy_class(from) == policy_class(to) ? size - MIN(size, covered)
                                                  : size;
}

int fs_reserve_begin_policy(struct client *client,
                            struct inode *inode,
                            uint32_t policy,
                            struct fs_reservation *reservation)
{
    uint64_t ino = inode_number(inode);
    uint32_t shard = meta_client_shard(client->meta, ino);
    Gabion__Attr attr;
    uint64_t size;
    uint64_t room;
    int rc = fs_attr_pending(client, ino, &attr);

    if (rc != 0 || attr.reserved == 0 ||
        session_feature_level(client->session, shard) <
            FEATURE_LEVEL_DORMANCY) {
        return rc;
    }
    size = fs_reserve_count_uncovered(&attr, policy,
                                      policies_get_default(&client->policies));
    if (size == 0) {
        return 0;
    }
    room = statfs_cache_room(&client->statfs, policy, size);
    if (statfs_cache_may_defer(&client->statfs, size, room)) {
        return 0;
    }
    rc = size > room ? await_room(client, policy, size, room) : 0;
    if (rc == 0) {
        rc = fs_reserve_claim(client, ino, policy, size);
        reservation->is_claimed = rc == 0;
    }
    return rc == -EAGAIN ? 0 : rc; /* the shard has too many claims */
}

void fs_reserve_end_policy(struct client *client,
                           struct inode *inode,
                           const struct fs_reservation *reservation)
{
    if (reservation->is_claimed && session_flush_all(client->session) == 0) {
        (void)fs_reserve_claim(client, inode_number(inode), 0, 0);
    }
}
