/* Finds frames in a stored stream without reading those before them.
 *
 * The link to the previous head cannot be checked then, and an intact head is
 * not enough: a file in the stream may itself be a stream. A frame belongs to
 * this stream if the key opens it or, without a key, if it has the stream's
 * label. Version 1 has no labels. There, the links must lead from the frame to
 * the start of a later part, or to the end of the stream. */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "transfer/stream/frame_reader.h"

constexpr size_t HEAD_SIZE = sizeof(struct frame_head);
constexpr unsigned SCAN_SIZE = 16384;

static uint64_t find_part(const struct frame_reader *reader, uint64_t offset)
{
    return reader->storage.find_part(reader->storage.context, offset);
}

/* Errors: also -ENODATA there is no intact head */
static int peek(const struct frame_reader *reader,
                uint64_t offset,
                struct frame_head *ret_head)
{
    const struct stream_storage *storage = &reader->storage;
    int rc = offset < storage->size && storage->size - offset >= HEAD_SIZE
                 ? storage->read(storage->context, offset, ret_head, HEAD_SIZE,
                                 reader->msg)
                 : -ENODATA;

    return rc == 0 && !frame_is_intact(ret_head) ? -ENODATA : rc;
}

static void jump(struct frame_reader *reader,
                 uint64_t offset,
                 const struct frame_head *head)
{
    reader->offset = offset;
    reader->chain.sequence = le32toh(head->sequence);
    memcpy(reader->chain.link, head->link, sizeof head->link);
}

static bool relies_on_links(const struct frame_reader *reader)
{
    return reader->version < STREAM_VERSION_LOSSES && !reader->is_encrypted;
}

static int follow_links(const struct frame_reader *reader,
                        uint64_t offset,
                        struct frame_head head)
{
    int rc;

    do {
        uint8_t link[FRAME_LINK_SIZE];

        offset += HEAD_SIZE + le32toh(head.size);
        if (frame_has(&head, FRAME_LAST)) {
            return offset == reader->storage.size ? 0 : -ENODATA;
        }
        rc = frame_link(&head, link);
        if (rc == 0) {
            rc = peek(reader, offset, &head);
        }
        if (rc == 0 && memcmp(head.link, link, sizeof link) != 0) {
            rc = -ENODATA;
        }
    } while (rc == 0 && find_part(reader, offset) != offset);
    return rc;
}

/* Errors: also -ENODATA this intact head is not that of a later frame */
static int admit(const struct frame_reader *reader,
                 uint64_t offset,
                 const struct frame_head *head)
{
    bool is_plan = reader->version >= STREAM_VERSION_LOSSES &&
                   head->place == 0 &&
                   !frame_has(head, FRAME_SPARE | FRAME_LAST);

    if (is_plan || le32toh(head->sequence) < reader->sequence_min ||
        frame_has(head, FRAME_ENCRYPTED) != reader->is_encrypted) {
        return -ENODATA;
    }
    if (relies_on_links(reader)) {
        return follow_links(reader, offset, *head);
    }
    return reader->is_encrypted ||
                   memcmp(head->seal.tag, reader->chain.header_digest,
                          sizeof head->seal.tag) == 0
               ? 0
               : -ENODATA;
}

/* ------------------------------------------------------------------ damage */

static int scan(struct frame_reader *reader, uint64_t offset)
{
    const struct stream_storage *storage = &reader->storage;

    assert(reader->sequence_min > 0);
    while (offset + HEAD_SIZE <= storage->size) {
        uint8_t bytes[SCAN_SIZE];
        size_t size = MIN(sizeof bytes, storage->size - offset);
        int rc =
            storage->read(storage->context, offset, bytes, size, reader->msg);

        if (rc != 0) {
            return rc;
        }
        for (size_t i = 0; i + HEAD_SIZE <= size; i++, offset++) {
            struct frame_head head;

            memcpy(&head, bytes + i, sizeof head);
            if (frame_is_intact(&head) &&
                (rc = admit(reader, offset, &head)) != -ENODATA) {
                jump(reader, offset, &head);
                return rc;
            }
        }
    }
    return -ENODATA;
}

int frame_search_resume(struct frame_reader *reader)
{
    /* The links of another stream's last part would lead to the end. */
    bool is_foreign_part = relies_on_links(reader) && !reader->has_head &&
                           frame_is_intact(&reader->head);

    return scan(reader, is_foreign_part
                            ? find_part(reader, reader->frame_offset + 1)
                            : reader->frame_offset + reader->has_head);
}

int frame_search_rewind(struct frame_reader *reader)
{
    reader->sequence_min = 1;
    return scan(reader, 0);
}

int frame_search_spare(struct frame_reader *reader)
{
    uint64_t offset = reader->storage.size - HEAD_SIZE;
    struct frame_head head = { 0 };
    int rc = peek(reader, offset, &head);

    if (rc == 0) {
        offset -= le32toh(head.place);
        rc = peek(reader, offset, &head);
    }
    if (rc == -ENODATA || (rc == 0 && le32toh(head.flags) != FRAME_SPARE)) {
        return -EBADMSG;
    }
    jump(reader, offset, &head);
    return rc;
}

/* ------------------------------------------------------------------- nodes */

static uint32_t place_of(const struct frame_head *head)
{
    return frame_has(head, FRAME_SPARE | FRAME_LAST) ? UINT32_MAX
                                                     : le32toh(head->place);
}

static int peek_own(const struct frame_reader *reader,
                    uint64_t offset,
                    struct frame_head *ret_head)
{
    int rc = peek(reader, offset, ret_head);

    return rc != 0 ? rc : admit(reader, offset, ret_head);
}

/* Advance `*low` to the last part that begins with a frame up to `place`. The
 * next part is tried first, because the files of a subtree tend to be close. */
static int bisect_parts(struct frame_reader *reader,
                        uint32_t place,
                        uint64_t *low)
{
    uint64_t high = reader->limit_place > place ? reader->limit_offset
                                                : reader->storage.size;

    for (uint64_t middle = *low + 1; find_part(reader, *low + 1) < high;
         middle = (*low + high + 1) / 2) {
        uint64_t offset = find_part(reader, middle);
        struct frame_head head = { 0 };
        int rc = -ENODATA;

        while (offset < high &&
               (rc = peek_own(reader, offset, &head)) == -ENODATA) {
            offset = find_part(reader, offset + 1);
        }
        if (rc == -ENODATA) {
            high = middle;
        } else if (rc != 0) {
            return rc;
        } else if (place_of(&head) <= place) {
            *low = offset;
        } else {
            high = middle;
            reader->limit_offset = offset;
            reader->limit_place = place_of(&head);
        }
    }
    return 0;
}

int frame_search_node(struct frame_reader *reader, uint32_t node)
{
    uint32_t place = frame_place(node, false);
    uint64_t offset = reader->offset;
    struct frame_head head;
    int rc = reader->version >= STREAM_VERSION_LOSSES
                 ? bisect_parts(reader, place, &offset)
                 : -ENODATA;

    while (rc == 0 && (rc = peek_own(reader, offset, &head)) == 0 &&
           place_of(&head) <= place) {
        /* A frame that directly follows the last one keeps its checks. */
        if (offset != reader->offset) {
            jump(reader, offset, &head);
        }
        offset += HEAD_SIZE + le32toh(head.size);
    }
    return rc == -ENODATA ? 0 : rc;
}
