/* Reads and checks the frames of a stream. In a stored stream, it can also skip
 * frames, and continue after damage. Private to this folder.
 *
 * Errors, described in `msg`: those of stream_reader.h */
#pragma once

#include "transfer/stream/frame.h"
#include "transfer/stream/record.h"

/* Zero it, and set `msg` and one of the first two members. */
struct frame_reader {
    struct stream_source source;
    struct stream_storage storage;
    struct errmsg *msg; /* borrowed */
    uint32_t version;   /* these two: as in the header, once that is known */
    bool is_encrypted;
    bool repairs_payloads; /* of a stored stream, with frame_repair() */

    struct frame_chain chain;
    struct frame_head head; /* of the current frame */
    uint64_t frame_offset;  /* where that begins */
    uint64_t offset;        /* of the next byte */
    struct stream_damage damage;

    /* Private. */
    bool has_head;         /* the current one has passed its checks */
    uint32_t sequence_min; /* after that of the last intact frame */
    uint64_t limit_offset; /* of a later frame, which a search has seen */
    uint32_t limit_place;
    uint8_t *payload; /* owned */
    size_t payload_capacity;
    uint8_t *plain; /* owned */
    size_t plain_capacity;
};

void frame_reader_close(struct frame_reader *reader);

static inline bool frame_reader_is_stored(const struct frame_reader *reader)
{
    return reader->storage.read != nullptr;
}

/* Describe a fault of the current frame, and return -EBADMSG. */
int frame_reader_refuse(const struct frame_reader *reader,
                        const char *state,
                        const char *fault);

/* Clear `msg`, which becomes `damage` if it is the first. */
void frame_reader_note_damage(struct frame_reader *reader);

MUST_CHECK int frame_reader_bytes(struct frame_reader *reader,
                                  void *data,
                                  size_t size);
MUST_CHECK int frame_reader_next(struct frame_reader *reader);

/* Get the records of the current frame. They are valid until the next one. */
MUST_CHECK int frame_reader_unpack(struct frame_reader *reader,
                                   struct record_input *ret_input);

/* ------------------------------------- frame_search.c: for stored streams */

/* Go to the next frame after the plan that may be intact: from the frame that
 * has just failed, or from the start. Errors: also -ENODATA there is none */
MUST_CHECK int frame_search_resume(struct frame_reader *reader);
MUST_CHECK int frame_search_rewind(struct frame_reader *reader);

/* Skip frames that have only nodes below `node`, as far as their heads indicate
 * that. The heads are not authenticated. */
MUST_CHECK int frame_search_node(struct frame_reader *reader, uint32_t node);

/* Go to the first frame of the spare. Errors: also -EBADMSG, undescribed */
MUST_CHECK int frame_search_spare(struct frame_reader *reader);
