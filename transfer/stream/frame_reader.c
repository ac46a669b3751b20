#include "transfer/stream/frame_reader.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"

void frame_reader_close(struct frame_reader *reader)
{
    cipher_key_wipe(&reader->chain.key);
    free(reader->payload);
    free(reader->plain);
}

int frame_reader_refuse(const struct frame_reader *reader,
                        const char *state,
                        const char *fault)
{
    errmsg_set(reader->msg, "the stream is %s at byte %" PRIu64 ": %s", state,
               reader->frame_offset, fault);
    return -EBADMSG;
}

void frame_reader_note_damage(struct frame_reader *reader)
{
    if (reader->damage.why.text[0] == '\0') {
        reader->damage =
            (struct stream_damage){ reader->frame_offset, *reader->msg };
    }
    reader->msg->text[0] = '\0';
}

static void tolerate(struct frame_reader *reader, const char *fault)
{
    (void)frame_reader_refuse(reader, "damaged", fault);
    frame_reader_note_damage(reader);
}

static int read_some(struct frame_reader *reader,
                     void *data,
                     size_t size,
                     size_t *ret_size)
{
    const struct stream_storage *storage = &reader->storage;

    if (!frame_reader_is_stored(reader)) {
        return reader->source.read(reader->source.context, data, size, ret_size,
                                   reader->msg);
    }
    *ret_size = MIN(size, storage->size - reader->offset);
    return storage->read(storage->context, reader->offset, data, *ret_size,
                         reader->msg);
}

int frame_reader_bytes(struct frame_reader *reader, void *data, size_t size)
{
    for (size_t done = 0, n; done < size; done += n, reader->offset += n) {
        int rc = read_some(reader, (uint8_t *)data + done, size - done, &n);

        if (rc != 0) {
            return rc;
        }
        if (n == 0) {
            errmsg_set(reader->msg,
                       "the stream is %s: it ends after %" PRIu64 " bytes",
                       reader->offset > 0 ? "truncated" : "empty",
                       reader->offset);
            return -EBADMSG;
        }
    }
    return 0;
}

static int read_end(struct frame_reader *reader)
{
    uint8_t byte;
    size_t n;
    int rc = read_some(reader, &byte, 1, &n);

    reader->frame_offset = reader->offset;
    return rc == 0 && n > 0
               ? frame_reader_refuse(reader, "damaged", "data follows its end")
               : rc;
}

static int read_head(struct frame_reader *reader)
{
    struct frame_head *head = &reader->head;
    const char *fault;
    int rc;

    reader->frame_offset = reader->offset;
    reader->has_head = false;
    rc = frame_reader_bytes(reader, head, sizeof *head);
    if (rc != 0) {
        return rc;
    }
    if (frame_reader_is_stored(reader) &&
        frame_repair(head, offsetof(struct frame_head, head_crc),
                     &head->head_crc)) {
        tolerate(reader, "the checksum of a frame's head has corrected a byte");
    }
    fault = frame_check_head(&reader->chain, head);
    if (fault == nullptr && le32toh(head->flags) != FRAME_SPARE &&
        frame_has(head, FRAME_ENCRYPTED) != reader->is_encrypted) {
        fault = "a frame is not encrypted as the header specifies";
    }
    reader->has_head = fault == nullptr;
    return fault != nullptr ? frame_reader_refuse(reader, "damaged", fault) : 0;
}

static int open_payload(struct frame_reader *reader)
{
    uint32_t crc = reader->head.payload_crc;
    int rc;

    if (reader->repairs_payloads &&
        frame_repair(reader->payload, le32toh(reader->head.size), &crc) &&
        crc == reader->head.payload_crc) {
        tolerate(reader, "the checksum of the names has corrected a byte");
    }
    rc = frame_open(&reader->chain, &reader->head, reader->payload);
    if (rc == -ENOKEY && reader->chain.sequence == 1) {
        errmsg_set(reader->msg, "cannot decrypt the stream: the key is wrong, "
                                "or the stream has been altered");
        return rc;
    }
    if (rc == -ENOKEY) {
        return frame_reader_refuse(reader, "altered",
                                   "a frame fails its authentication");
    }
    return rc == -EBADMSG ? frame_reader_refuse(reader, "damaged",
                                                "a frame fails its checksum")
                          : rc;
}

int frame_reader_next(struct frame_reader *reader)
{
    int rc = read_head(reader);
    size_t size = le32toh(reader->head.size);

    if (rc == 0) {
        rc = ARRAY_RESERVE(&reader->payload, &reader->payload_capacity,
                           size + 1);
    }
    if (rc == 0) {
        rc = frame_reader_bytes(reader, reader->payload, size);
    }
    if (rc == 0) {
        rc = open_payload(reader);
    }
    if (rc != 0) {
        return rc;
    }
    reader->sequence_min = (uint32_t)reader->chain.sequence;
    return frame_has(&reader->head, FRAME_LAST) ? read_end(reader) : 0;
}

int frame_reader_unpack(struct frame_reader *reader,
                        struct record_input *ret_input)
{
    int rc = 0;

    *ret_input =
        (struct record_input){ .next = reader->payload,
                               .size = le32toh(reader->head.plain_size) };
    if (frame_has(&reader->head, FRAME_COMPRESSED)) {
        rc = ARRAY_RESERVE(&reader->plain, &reader->plain_capacity,
                           ret_input->size);
        ret_input->next = reader->plain;
        if (rc == 0) {
            rc =
                frame_decompress(&reader->head, reader->payload, reader->plain);
        }
    }
    return rc == -EBADMSG
               ? frame_reader_refuse(reader, "invalid",
                                     "a frame cannot be decompressed")
               : rc;
}
