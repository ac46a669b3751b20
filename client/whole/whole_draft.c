/* Writing a draft: in memory at first, then through the file layer. That layer
 * bounds the memory of all writers, and commits their data long before nodes
 * would delete it as orphaned. */
#include <assert.h>
#include <stdlib.h>

#include "cluster/meta/ino.h"
#include "common/bounds.h"

#include "client/whole/whole_impl.h"

int fs_draft_new(struct client *client,
                 uint64_t directory,
                 struct fs_draft **ret_draft)
{
    struct fs_draft *draft;
    Gabion__Attr attr;
    int rc = whole_directory_attr(client, directory, &attr);

    if (rc != 0) {
        return rc;
    }
    draft = calloc(1, sizeof *draft);
    if (draft == nullptr) {
        return -ENOMEM;
    }
    draft->client = client;
    draft->directory = directory;
    draft->slot = ino_slot(directory);
    draft->memory.store = client->files;
    draft->memory.policy = attr.policy;
    *ret_draft = draft;
    return 0;
}

void fs_draft_free(struct fs_draft *draft)
{
    if (draft == nullptr) {
        return;
    }
    if (draft->inode != nullptr) {
        /* A published file has no pending data. */
        file_store_discard(draft->client->files, inode_number(draft->inode));
        inode_close(draft->inode);
    }
    short_object_clear(&draft->memory);
    free(draft);
}

int whole_draft_check(const struct fs_draft *draft, uint64_t size)
{
    if (draft->error != 0) {
        return draft->error;
    }
    if (draft->is_complete) {
        return -EINVAL;
    }
    return bounds_contain(INT64_MAX, draft->size, size) ? 0 : -EFBIG;
}

/* The inode is held before it exists, so that no heartbeat releases it. */
static int create_inode(struct fs_draft *draft)
{
    static const struct file_attr empty = { .data_version = 1 };
    Gabion__CreateDraft body = GABION__CREATE_DRAFT__INIT;
    Gabion__Op op = session_op(&body.base);
    int rc =
        whole_new_ino(draft->client, draft->directory, draft->slot, &body.ino);

    if (rc == 0) {
        rc = inode_hold(draft->client->inodes, body.ino, &draft->file,
                        &draft->inode);
    }
    if (rc != 0) {
        return rc;
    }
    body.policy = draft->memory.policy;
    file_created(draft->file, &empty);
    file_set_policy(draft->file, body.policy);
    file_expect_stream(draft->file, draft->expected_size);
    return whole_submit(draft->client, on_inode(body.ino), &op, nullptr);
}

int whole_draft_stage(struct fs_draft *draft)
{
    struct short_object *memory = &draft->memory;
    int rc;

    if (draft->inode != nullptr) {
        return 0;
    }
    rc = create_inode(draft);
    if (rc == 0 && memory->size > 0) {
        rc = file_write(draft->file, 0, memory->size, memory->buf->data, false);
    }
    short_object_clear(memory);
    return rc;
}

static int append_bytes(struct fs_draft *draft, const void *data, size_t size)
{
    int rc = draft->inode == nullptr
                 ? short_object_append(&draft->memory, data, size)
                 : -ENOBUFS;

    if (rc != -ENOBUFS) {
        return rc;
    }
    rc = whole_draft_stage(draft);
    return rc != 0 ? rc
                   : file_write(draft->file, draft->size, size, data, false);
}

void fs_draft_set_slot(struct fs_draft *draft, unsigned slot)
{
    assert(draft->inode == nullptr && slot < METADATA_SLOTS);
    draft->slot = slot;
}

void fs_draft_expect(struct fs_draft *draft, uint64_t size)
{
    draft->expected_size = size;
}

int fs_draft_write(struct fs_draft *draft, const void *data, size_t size)
{
    int rc = whole_draft_check(draft, size);

    if (rc != 0 || size == 0) {
        return rc;
    }
    draft->error = append_bytes(draft, data, size);
    draft->size += size;
    return draft->error;
}

uint64_t fs_draft_size(const struct fs_draft *draft)
{
    return draft->size;
}
