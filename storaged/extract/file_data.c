#include "storaged/extract/file_data.h"

#include <errno.h>

#include "cluster/meta/ino.h"
#include "cluster/validate/validate.h"
#include "common/checksum.h"
#include "common/crypto/inline_cipher.h"
#include "common/fd_io.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/query/meta_read.h"

/* Extents that are read at once. */
constexpr unsigned EXTENTS = 1024;

/* An unreadable range is bisected down to this size or, if blocks are damaged
 * rather than missing, down to one checksum unit. */
constexpr unsigned PIECE_MIN = 65536;

/* A range of an object, and where it goes. */
struct piece {
    const struct object_info *object; /* borrowed */
    uint64_t from;                    /* in the object */
    uint64_t length;                  /* FILE_DATA_STEP at most */
    uint64_t offset;                  /* in the file */
    int fd;
};

static void note_lost(struct file_outcome *outcome,
                      uint64_t offset,
                      uint64_t length)
{
    if (outcome->n_lost == 0 || offset < outcome->first_lost) {
        outcome->first_lost = offset;
    }
    outcome->n_lost += length;
}

/* Copy the readable parts of a range. Recurses at most twelve levels deep. */
static int copy_piece(const struct file_data *data,
                      const struct piece *piece,
                      struct file_outcome *outcome)
{
    uint64_t n_damaged = data->io->n_damaged;
    struct piece first = *piece;
    struct piece second = *piece;
    uint64_t middle;
    int rc = objio_read(data->objio, piece->object, piece->from, piece->length,
                        data->buf);

    if (rc == 0) {
        outcome->n_copied += piece->length;
        return fd_pwrite_all(piece->fd, data->buf, piece->length,
                             piece->offset);
    }
    if (rc == -ENOMEM) {
        return rc;
    }
    if (rc == -ENOKEY) {
        outcome->needs_key = true;
        note_lost(outcome, piece->offset, piece->length);
        return 0;
    }
    middle = (piece->from + piece->length / 2) & ~(uint64_t)(CHECKSUM_UNIT - 1);
    if (middle <= piece->from ||
        (data->io->n_damaged == n_damaged && piece->length <= PIECE_MIN)) {
        note_lost(outcome, piece->offset, piece->length);
        return 0;
    }
    first.length = middle - piece->from;
    second.from = middle;
    second.length = piece->length - first.length;
    second.offset = piece->offset + first.length;
    rc = copy_piece(data, &first, outcome);
    return rc != 0 ? rc : copy_piece(data, &second, outcome);
}

static int copy_inline(const struct file_data *data,
                       uint64_t ino,
                       const Gabion__Extent *extent,
                       int fd,
                       struct file_outcome *outcome)
{
    const struct inline_position place = { extent->stream,
                                           extent->object_offset };
    int rc = inline_decrypt(data->keys, ino_realm(ino), &place,
                            extent->data.data, extent->data.len, data->buf);

    if (rc == -ENOKEY) {
        outcome->needs_key = true;
        note_lost(outcome, extent->offset, extent->length);
        return 0;
    }
    if (rc != 0) {
        return rc;
    }
    outcome->n_copied += extent->length;
    return fd_pwrite_all(fd, data->buf, extent->data.len, extent->offset);
}

static int copy_extent(const struct file_data *data,
                       const Gabion__GetLayoutReply *layout,
                       const Gabion__Extent *extent,
                       int fd,
                       struct file_outcome *outcome)
{
    const Gabion__ObjectInfo *info;
    struct object_info object;
    int rc = 0;

    if (extent->object == 0) {
        return copy_inline(data, layout->attr->ino, extent, fd, outcome);
    }
    info = layout->object[extent->object - 1];
    object = (struct object_info){
        .size = info->size, .k = info->k, .m = info->m, .unit = info->unit
    };
    object_id_decode(info->id.data, &object.id);
    for (uint64_t done = 0; done < extent->length && rc == 0;
         done += FILE_DATA_STEP) {
        uint64_t left = extent->length - done;
        struct piece piece = { &object, extent->object_offset + done,
                               left < FILE_DATA_STEP ? left : FILE_DATA_STEP,
                               extent->offset + done, fd };

        rc = copy_piece(data, &piece, outcome);
    }
    return rc;
}

/* Read the next extents. Errors: -EBADMSG that part of the shard is damaged;
 * -ENOMEM */
static int read_layout(struct meta_reader *reader,
                       const Gabion__GetLayoutRequest *request,
                       Gabion__GetLayoutReply **ret_layout)
{
    int rc = meta_read_layout(reader, request, ret_layout);

    if (rc != 0) {
        return rc == -ENOMEM ? rc : -EBADMSG;
    }
    if ((*ret_layout)->error != 0 ||
        validate_layout_reply(*ret_layout, nullptr) != 0) {
        gabion__get_layout_reply__free_unpacked(*ret_layout, nullptr);
        return -EBADMSG;
    }
    return 0;
}

int file_data_copy(const struct file_data *data,
                   struct meta_reader *reader,
                   const Gabion__Attr *attr,
                   int fd,
                   struct file_outcome *ret_outcome)
{
    Gabion__GetLayoutRequest request =
        GET_LAYOUT_REQUEST(.ino = attr->ino, .snapshot = data->snapshot,
                           .limit = EXTENTS);
    bool is_end = false;
    int rc = 0;

    *ret_outcome = (struct file_outcome){ 0 };
    while (rc == 0 && !is_end) {
        Gabion__GetLayoutReply *layout;

        rc = read_layout(reader, &request, &layout);
        if (rc == -EBADMSG && request.offset < attr->size) {
            note_lost(ret_outcome, request.offset, attr->size - request.offset);
        }
        if (rc != 0) {
            return rc == -EBADMSG ? 0 : rc;
        }
        for (size_t i = 0; i < layout->n_extent && rc == 0; i++) {
            const Gabion__Extent *extent = layout->extent[i];

            rc = copy_extent(data, layout, extent, fd, ret_outcome);
            request.offset = extent->offset + extent->length;
        }
        is_end = layout->end;
        gabion__get_layout_reply__free_unpacked(layout, nullptr);
    }
    return rc;
}
