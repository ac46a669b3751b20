/* Reading one version of a file.
 *
 * A reader keeps one page of the layout, and accepts another page only if the
 * file still has the same content version. It holds the inode, so the objects
 * of a replaced file stay. They are deleted only if a mount overwrites their
 * bytes or the shard moves them, and a fresh page shows which has happened. */
#include <stdlib.h>
#include <sys/param.h>

#include "common/bounds.h"
#include "proto/wire.h"

#include "client/file/layout_read.h"
#include "client/inode/atime_writer.h"
#include "client/whole/whole_impl.h"

/* Data may be moved repeatedly while it is being read. */
constexpr unsigned ATTEMPTS_MAX = 8;

/* The extents of an uploaded file are seldom shorter. */
constexpr uint64_t USUAL_EXTENT_SIZE = UINT64_C(4) << 20;

struct fs_reader {
    struct client *client; /* borrowed */
    struct fs_info info;   /* when it was opened */
    struct inode *inode;   /* held, unless all data is in the page */
    uint64_t page_start;   /* the page describes the file from here on */
    struct layout_cursor cursor;
};

/* Take the layout out of the result of a query for `offset`. */
static int take_page(struct fs_reader *reader,
                     Gabion__InodeInfo *info,
                     uint64_t offset)
{
    Gabion__GetLayoutReply *page = info->layout;
    int rc;

    if (page == nullptr) {
        return -EPROTO; /* no longer a regular file */
    }
    info->layout = nullptr;
    extent_map_clear(&reader->cursor.layout.extents);
    reader->cursor.layout.end = 0;
    reader->page_start = offset;
    reader->cursor.is_current = false;
    rc = file_meta_take_layout(&reader->client->file_meta, reader->info.ino,
                               page, &reader->cursor.layout);
    if (rc != 0) {
        return rc;
    }
    layout_count_page(reader->client->files, &reader->cursor.layout);
    return reader->cursor.layout.end > offset ? 0 : -EPROTO;
}

static int fetch_page(struct fs_reader *reader, uint64_t offset)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeInfo *info;
    int rc;

    query.ino = reader->info.ino;
    query.offset = offset;
    query.n_extents = offset == reader->cursor.layout.end ? LAYOUT_PAGE_LONG
                                                          : LAYOUT_PAGE_SHORT;
    rc = whole_inspect(reader->client, &query, &info);
    if (rc != 0) {
        return fs_stale_if_missing(rc);
    }
    rc = info->content_version == reader->info.content_version
             ? take_page(reader, info, offset)
             : -ESTALE;
    gabion__inode_info__free_unpacked(info, nullptr);
    return rc;
}

/* ----------------------------------------------------------------- opening */

/* Make a reader from the result of the query, and free that result. */
static int make_reader(struct client *client,
                       const Gabion__InodeQuery *query,
                       Gabion__InodeInfo *info,
                       struct fs_reader **ret_reader)
{
    struct fs_reader *reader = calloc(1, sizeof *reader);
    int rc = 0;

    if (reader == nullptr) {
        gabion__inode_info__free_unpacked(info, nullptr);
        return -ENOMEM;
    }
    reader->client = client;
    reader->info = whole_info(client, info);
    info->annotation = (ProtobufCBinaryData){ 0 }; /* the reader owns it now */
    reader->cursor.end = reader->info.size;
    if (S_ISREG(reader->info.mode)) {
        const Gabion__GetLayoutReply *page = info->layout;
        bool has_all = page != nullptr && query->offset == 0 && page->end &&
                       page->n_object == 0;

        rc = take_page(reader, info, query->offset);
        if (rc == 0 && !has_all) {
            rc = inode_hold(client->inodes, reader->info.ino, nullptr,
                            &reader->inode);
        }
    }
    gabion__inode_info__free_unpacked(info, nullptr);
    if (rc != 0) {
        fs_reader_close(reader);
        return rc;
    }
    *ret_reader = reader;
    return 0;
}

int whole_reader_open(struct client *client,
                      uint64_t ino,
                      const char *name,
                      struct fs_span expected,
                      struct fs_reader **ret_reader)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeInfo *info;
    struct fs_reader *reader;
    int rc;

    query.ino = ino;
    query.name = wire_text(name);
    query.offset = expected.offset;
    query.n_extents =
        expected.length == 0
            ? LAYOUT_PAGE_SHORT
            : (uint32_t)MIN(expected.length / USUAL_EXTENT_SIZE + 4,
                            LAYOUT_PAGE_SHORT);
    rc = whole_inspect_cached(client, &query, &info);
    if (rc == 0) {
        rc = make_reader(client, &query, info, &reader);
    }
    if (rc != 0) {
        return rc;
    }
    /* The query is repeated if the file has more extents than usual, since it
     * may change before a second page. Or it may have lost its name between the
     * reply and the hold, and a heartbeat may have released it. */
    if (reader->inode != nullptr &&
        reader->cursor.layout.n_extents < LAYOUT_PAGE_SHORT &&
        reader->cursor.layout.end - expected.offset < expected.length) {
        query.n_extents = LAYOUT_PAGE_SHORT;
    } else if (reader->inode == nullptr ||
               inode_info(reader->inode).may_open_orphan) {
        *ret_reader = reader;
        return 0;
    }
    rc = whole_inspect(client, &query, &info);
    if (rc == 0) {
        rc = make_reader(client, &query, info, ret_reader);
    }
    fs_reader_close(reader);
    return rc;
}

int fs_reader_open(struct client *client,
                   struct fs_name name,
                   struct fs_span expected,
                   struct fs_reader **ret_reader)
{
    int rc = fs_check_name(name.name);

    return rc != 0 ? rc
                   : whole_reader_open(client, name.parent, name.name, expected,
                                       ret_reader);
}

void fs_reader_close(struct fs_reader *reader)
{
    if (reader == nullptr) {
        return;
    }
    if (reader->inode != nullptr) {
        inode_close(reader->inode);
    }
    layout_cursor_close(reader->client->files, &reader->cursor);
    fs_info_clear(&reader->info);
    free(reader);
}

const struct fs_info *fs_reader_info(const struct fs_reader *reader)
{
    return &reader->info;
}

void fs_reader_set_end(struct fs_reader *reader, uint64_t end)
{
    reader->cursor.end = MIN(end, reader->info.size);
}

/* ----------------------------------------------------------------- reading */

/* An object was unreadable. Returns 0 if the read should be repeated. */
static int recover(struct fs_reader *reader, uint64_t offset)
{
    struct layout_cursor *cursor = &reader->cursor;
    uint64_t data_version = cursor->layout.attr.data_version;
    bool was_current = cursor->is_current;
    int rc = fetch_page(reader, offset);

    if (rc != 0) {
        return rc;
    }
    cursor->is_current = cursor->layout.attr.data_version == data_version;
    return was_current && cursor->is_current ? -EIO : 0;
}

/* Read the start of a range, as far as one page describes it. `*size` is the
 * size of the range, and on return that of the part. */
static int read_part(struct fs_reader *reader,
                     uint64_t offset,
                     uint8_t *data,
                     size_t *size)
{
    struct layout_cursor *cursor = &reader->cursor;
    int rc = 0;

    if (offset < reader->page_start || offset >= cursor->layout.end) {
        rc = fetch_page(reader, offset);
    }
    for (unsigned i = 0; rc == 0 && i < ATTEMPTS_MAX; i++) {
        /* Search all nodes at least once, even if the data keeps moving. */
        cursor->is_current |= i + 1 == ATTEMPTS_MAX;
        *size = MIN(*size, cursor->layout.end - offset);
        rc = layout_read(reader->client->files, cursor, offset, *size, data);
        if (rc != -EIO) {
            return rc;
        }
        rc = recover(reader, offset);
    }
    return rc != 0 ? rc : -EIO;
}

int fs_reader_read(struct fs_reader *reader,
                   uint64_t offset,
                   void *data,
                   size_t size)
{
    int rc = 0;

    if (!S_ISREG(reader->info.mode) ||
        !bounds_contain(reader->info.size, offset, size)) {
        return -EINVAL;
    }
    if (reader->inode != nullptr) {
        Gabion__Attr attr = GABION__ATTR__INIT;

        attr.policy = reader->info.policy;
        attr.size = reader->info.size;
        atime_writer_record_use(reader->client->atimes, reader->inode, &attr,
                                (struct file_access){ offset, size, true });
    }
    for (size_t done = 0; rc == 0 && done < size;) {
        size_t n = size - done;

        rc = read_part(reader, offset + done, (uint8_t *)data + done, &n);
        done += n;
    }
    return rc;
}
