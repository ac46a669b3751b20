#include "client/bulk/bulk_data.h"

#include <assert.h>
#include <elf.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/api/fs_snapshot.h"
#include "client/fs/client.h"
#include "client/inode/file_meta.h"

constexpr size_t PIECE_SIZE = (size_t)1 << 20;

constexpr unsigned LIBRARY_SIZE_MIN = 4096;

static const struct file_attr empty = { .data_version = 1 };

int bulk_file_open(struct client *client,
                   uint64_t ino,
                   uint32_t policy,
                   struct file **ret_file)
{
    int rc = file_get(client->files, ino, ret_file);

    if (rc == 0) {
        file_report_no_close(*ret_file);
        file_add_writer(*ret_file);
        file_set_policy(*ret_file, policy);
    }
    return rc;
}

int bulk_file_open_new(struct client *client,
                       uint64_t ino,
                       uint32_t policy,
                       uint64_t size,
                       struct file **ret_file)
{
    int rc = file_get(client->files, ino, ret_file);

    if (rc == 0) {
        file_created(*ret_file, &empty);
        file_report_no_close(*ret_file);
        file_add_writer(*ret_file);
        file_expect_stream(*ret_file, size);
        file_set_policy(*ret_file, policy);
    }
    return rc;
}

struct file *bulk_file_reopen(struct client *client, uint64_t ino)
{
    struct file *file = file_find(client->files, ino);

    assert(file != nullptr);
    file_add_writer(file);
    return file;
}

void bulk_file_close(struct file *file)
{
    if (file != nullptr) {
        (void)file_remove_writer(file, 0);
        file_put(file);
    }
}

int bulk_file_write(struct file *file,
                    uint64_t offset,
                    const void *data,
                    size_t size)
{
    return file_write(file, offset, size, data, false);
}

bool bulk_file_defer_attr(struct file *file, const struct bulk_attr *attr)
{
    const struct file_set set = { .valid = attr->valid,
                                  .mode = attr->mode,
                                  .uid = attr->uid,
                                  .gid = attr->gid,
                                  .atime_ns = attr->time_ns,
                                  .birth_ns = attr->birth_ns,
                                  .mtime_ns = attr->time_ns };

    /* In a commit, the mtime 0 means no change. */
    return attr->time_ns != 0 && file_defer_attr(file, &set, false);
}

int bulk_file_sync(struct file *file)
{
    return file_fsync(file);
}

/* ------------------------------------------------------ files in snapshots */

/* A file in a snapshot that is open for reading. Zeroed at first, and closed
 * also after an error. */
struct reading {
    uint64_t node;
    struct file *file; /* counted */
};

static int open_source(struct client *client,
                       struct bulk_source source,
                       struct reading *reading)
{
    struct fs_entry entry;
    struct file *file;
    int rc = fs_snapshot_get(client, source.snapshot, source.ino, &entry);

    if (rc == 0) {
        reading->node = entry.ino;
        rc = fs_snapshot_open(client, entry.ino, &file);
        reading->file = rc == 0 ? file : nullptr;
    }
    return rc;
}

static void close_source(struct client *client, const struct reading *reading)
{
    if (reading->file != nullptr) {
        file_put(reading->file);
    }
    if (reading->node != 0) {
        fs_snapshot_forget(client, reading->node, 1);
    }
}

/* Copy all but the holes. */
static int copy_bytes(const struct client *client,
                      struct file *from,
                      struct file *to)
{
    uint8_t *bytes = malloc(PIECE_SIZE);
    uint64_t offset = 0;
    uint64_t end = 0;
    int rc = bytes != nullptr ? 0 : -ENOMEM;

    while (rc == 0) {
        size_t length = 0;

        if (offset == end &&
            (rc = file_seek(from, end, SEEK_DATA, &offset)) == 0) {
            rc = file_seek(from, offset, SEEK_HOLE, &end);
        }
        if (rc == 0) {
            rc = file_read(from, offset, MIN(end - offset, PIECE_SIZE), bytes,
                           &length);
        }
        if (rc == 0) {
            rc = meta_client_is_interrupted(client->meta)
                     ? -EINTR
                     : file_write(to, offset, length, bytes, false);
        }
        offset += length;
    }
    free(bytes);
    return rc == -ENXIO ? 0 : rc;
}

static int copy_into(struct client *client,
                     struct file *from,
                     uint64_t ino,
                     uint32_t policy)
{
    struct inode *inode;
    struct file *to;
    int rc = inode_hold(client->inodes, ino, &to, &inode);

    if (rc != 0) {
        return rc;
    }
    file_created(to, &empty);
    file_set_policy(to, policy);
    rc = copy_bytes(client, from, to);
    if (rc == 0) {
        rc = file_fsync(to);
    }
    if (rc != 0) {
        file_store_discard(client->files, ino);
    }
    inode_close(inode);
    return rc;
}

int bulk_copy(struct client *client,
              struct bulk_source source,
              uint64_t ino,
              uint32_t policy)
{
    struct reading from = { 0 };
    int rc = open_source(client, source, &from);

    if (rc == 0) {
        rc = copy_into(client, from.file, ino, policy);
    }
    close_source(client, &from);
    return rc;
}

int bulk_copy_live(struct client *client,
                   const Gabion__Attr *source,
                   uint64_t ino)
{
    struct inode *inode;
    struct file *from;
    int rc = inode_hold(client->inodes, source->ino, &from, &inode);

    if (rc != 0) {
        return rc;
    }
    file_meta_revalidate(from, source);
    rc = copy_into(client, from, ino, source->policy);
    inode_close(inode);
    return rc;
}

/* No mount knows which of its files are mapped, so the contents decide. */
bool bulk_is_program(struct client *client,
                     uint64_t ino,
                     uint32_t mode,
                     uint64_t size)
{
    const bool is_executable = (mode & (S_IXUSR | S_IXGRP | S_IXOTH)) != 0;
    uint8_t magic[SELFMAG];
    struct inode *inode;
    struct file *file;
    size_t length = 0;

    if (size < (is_executable ? sizeof magic : LIBRARY_SIZE_MIN) ||
        inode_hold(client->inodes, ino, &file, &inode) != 0) {
        return false;
    }
    if (file_read(file, 0, sizeof magic, magic, &length) != 0) {
        length = 0;
    }
    inode_close(inode);
    return length == sizeof magic &&
           (memcmp(magic, ELFMAG, SELFMAG) == 0 ||
            (is_executable && memcmp(magic, "#!", 2) == 0));
}

/* Compare the next piece in which either file has data, and advance `*offset`.
 * Errors: -ENXIO there is none; -EILSEQ it differs; those of file_read() */
static int compare_piece(const struct reading files[2],
                         uint8_t *bytes,
                         uint64_t *offset)
{
    uint64_t starts[2] = { 0 };
    size_t lengths[2] = { 0 };
    int rc = 0;

    for (size_t side = 0; rc == 0 && side < 2; side++) {
        rc = file_seek(files[side].file, *offset, SEEK_DATA, &starts[side]);
        if (rc == -ENXIO) {
            starts[side] = UINT64_MAX;
            rc = 0;
        }
    }
    *offset = MIN(starts[0], starts[1]);
    if (rc == 0 && *offset == UINT64_MAX) {
        return -ENXIO;
    }
    for (size_t side = 0; rc == 0 && side < 2; side++) {
        rc = file_read(files[side].file, *offset, PIECE_SIZE,
                       bytes + side * PIECE_SIZE, &lengths[side]);
    }
    *offset += lengths[0];
    return rc == 0 && (lengths[0] != lengths[1] ||
                       memcmp(bytes, bytes + PIECE_SIZE, lengths[0]) != 0)
               ? -EILSEQ
               : rc;
}

bool bulk_has_same_bytes(struct client *client,
                         struct bulk_source a,
                         struct bulk_source b)
{
    struct reading files[2] = { 0 };
    uint8_t *bytes = malloc(2 * PIECE_SIZE);
    uint64_t offset = 0;
    int rc = bytes != nullptr ? open_source(client, a, &files[0]) : -ENOMEM;

    if (rc == 0) {
        rc = open_source(client, b, &files[1]);
    }
    while (rc == 0 && !meta_client_is_interrupted(client->meta)) {
        rc = compare_piece(files, bytes, &offset);
    }
    close_source(client, &files[0]);
    close_source(client, &files[1]);
    free(bytes);
    return rc == -ENXIO;
}
