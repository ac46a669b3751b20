#include "client/fs/fs_reserved.h"

#include "common/feature.h"
#include "proto/stubs.pb-c.h"

#include "client/file/file_reserved.h"
#include "client/inode/file_meta.h"

bool fs_has_reservations(struct fs_file *handle)
{
    struct client *client = handle->client;
    uint32_t shard =
        meta_client_shard(client->meta, inode_number(handle->inode));

    return session_feature_level(client->session, shard) >=
           FEATURE_LEVEL_DORMANCY;
}

static int fetch_ranges(struct fs_file *handle)
{
    struct client *client = handle->client;
    uint64_t ino = inode_number(handle->inode);
    Gabion__GetLayoutReply *reply;
    int rc =
        CALL_GET_LAYOUT(meta_to_inode(client->meta, ino), &reply, .ino = ino,
                        .offset = INT64_MAX, .limit = 1,
                        .reads_compressed = true, .lists_preallocated = true);

    if (rc != 0) {
        return fs_stale_if_missing(rc);
    }
    rc = -EPROTO;
    if (reply->attr != nullptr) {
        const struct file_attr attr = fs_data_attr(reply->attr);

        rc = file_set_ranges(handle->file, &attr, reply->preallocated,
                             reply->n_preallocated);
    }
    gabion__get_layout_reply__free_unpacked(reply, nullptr);
    return rc;
}

int fs_count_reserved(struct fs_file *handle,
                      uint64_t offset,
                      uint64_t length,
                      uint64_t *ret_size)
{
    int rc = file_count_reserved(handle->file, offset, length, ret_size);

    if (rc == -ERR_NEEDS_SHARD) {
        rc = fetch_ranges(handle);
        if (rc == 0) {
            rc = file_count_reserved(handle->file, offset, length, ret_size);
        }
    }
    if (*ret_size > 0 && !fs_has_reservations(handle)) {
        *ret_size = 0;
    }
    return rc == -ERR_NEEDS_SHARD ? 0 : rc; /* the ranges have changed again */
}
