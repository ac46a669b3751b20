#include "transfer/stream/stream_writer.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/encoding.h"

#include "transfer/stream/frame.h"
#include "transfer/stream/record.h"

constexpr size_t HEAD_SIZE = sizeof(struct frame_head);
constexpr size_t PLAN_FRAME_SIZE = (size_t)1 << 20;

struct stream_writer {
    struct stream_sink sink;
    struct errmsg *msg; /* borrowed */
    struct stream_key key;
    bool has_key;
    struct frame_chain chain;
    uint64_t key_check; /* of the chain's key, or 0 */
    uint64_t numbering;
    uint64_t size;
    uint32_t version;
    bool is_in_spare;
    uint64_t spare_size;
};

/* A mark has these bytes in hexadecimal. The numbers are little-endian. */
struct mark_bytes {
    uint32_t version;
    uint32_t node;
    uint64_t offset;
    uint64_t numbering;
    uint64_t key_check;
    uint64_t sequence;
    uint8_t link[FRAME_LINK_SIZE];
    uint8_t header_digest[STREAM_DIGEST_SIZE];
};

static_assert(ENCODING_HEX_SIZE(sizeof(struct mark_bytes)) <=
                  sizeof(struct stream_mark),
              "a mark fits");

void stream_frame_pack(struct stream_frame *frame)
{
    if (frame->plain_size == 0 && frame->size > HEAD_SIZE &&
        !frame->has_failed) {
        frame->plain_size = frame->size - HEAD_SIZE;
        frame->size = HEAD_SIZE + frame_compress(frame->bytes + HEAD_SIZE,
                                                 frame->plain_size);
    }
}

void stream_frame_clear(struct stream_frame *frame)
{
    free(frame->bytes);
    *frame = (struct stream_frame){ 0 };
}

static int lack_memory(struct errmsg *msg)
{
    errmsg_set(msg, "cannot write the stream: %s", err_text(ENOMEM));
    return -ENOMEM;
}

int stream_writer_new(struct stream_sink sink,
                      const struct stream_key *key,
                      struct stream_writer **ret_writer,
                      struct errmsg *msg)
{
    struct stream_writer *writer = calloc(1, sizeof *writer);

    if (writer == nullptr) {
        return lack_memory(msg);
    }
    writer->sink = sink;
    writer->msg = msg;
    writer->has_key = key != nullptr;
    if (key != nullptr) {
        writer->key = *key;
    }
    *ret_writer = writer;
    return 0;
}

void stream_writer_free(struct stream_writer *writer)
{
    if (writer != nullptr) {
        explicit_bzero(writer, sizeof *writer);
        free(writer);
    }
}

uint64_t stream_writer_size(const struct stream_writer *writer)
{
    return writer->size;
}

static int emit(struct stream_writer *writer,
                const void *data,
                size_t size,
                const struct stream_position *next)
{
    struct stream_mark mark = { "" };

    if (next != nullptr) {
        struct mark_bytes bytes = { .version = htole32(writer->version),
                                    .node = htole32(next->node),
                                    .offset = htole64(next->offset),
                                    .numbering = htole64(writer->numbering),
                                    .key_check = htole64(writer->key_check),
                                    .sequence =
                                        htole64(writer->chain.sequence) };

        memcpy(bytes.link, writer->chain.link, sizeof bytes.link);
        memcpy(bytes.header_digest, writer->chain.header_digest,
               sizeof bytes.header_digest);
        encoding_to_hex(&bytes, sizeof bytes, mark.text);
    }
    writer->size += size;
    return writer->sink.write(writer->sink.context, data, size,
                              next != nullptr ? &mark : nullptr, writer->msg);
}

/* Add what lets a reader use a frame without its neighbors. Encryption replaces
 * the label. */
static void label(const struct stream_writer *writer,
                  struct frame_head *head,
                  uint32_t place,
                  bool ends_node)
{
    head->place = htole32(place);
    head->flags |= htole32((writer->is_in_spare ? FRAME_SPARE : 0u) |
                           (ends_node ? FRAME_ENDS_NODE : 0u));
    memcpy(head->seal.tag, writer->chain.header_digest, sizeof head->seal.tag);
}

int stream_writer_put(struct stream_writer *writer,
                      struct stream_frame *frame,
                      const struct stream_position *next)
{
    int rc = frame->has_failed ? lack_memory(writer->msg) : 0;

    stream_frame_pack(frame);
    assert(frame->plain_size <= STREAM_FRAME_MAX);
    if (rc == 0 && frame->plain_size > 0) {
        size_t size = frame->size - HEAD_SIZE;
        struct frame_head head = {
            .size = htole32((uint32_t)size),
            .plain_size = htole32((uint32_t)frame->plain_size),
            .flags = htole32(size < frame->plain_size ? FRAME_COMPRESSED : 0),
        };

        label(writer, &head, frame->place,
              next != nullptr && next->offset == 0);
        rc = frame_seal(&writer->chain, &head, frame->bytes + HEAD_SIZE);
        memcpy(frame->bytes, &head, HEAD_SIZE);
        rc = rc == 0 ? emit(writer, frame->bytes, frame->size, next)
                     : lack_memory(writer->msg);
    }
    stream_frame_clear(frame);
    return rc;
}

int stream_writer_end(struct stream_writer *writer)
{
    struct frame_head head = { .flags = htole32(FRAME_LAST) };
    uint8_t none = 0;

    label(writer, &head,
          writer->spare_size <= UINT32_MAX ? (uint32_t)writer->spare_size : 0,
          false);
    return frame_seal(&writer->chain, &head, &none) == 0
               ? emit(writer, &head, sizeof head, nullptr)
               : lack_memory(writer->msg);
}

static int derive_key(struct stream_writer *writer)
{
    if (writer->has_key &&
        (frame_chain_set_key(&writer->chain, &writer->key) != 0 ||
         cipher_key_check_value(&writer->chain.key, &writer->key_check) != 0)) {
        return lack_memory(writer->msg);
    }
    return 0;
}

static int put_header(struct stream_writer *writer,
                      const struct stream_header *header)
{
    struct stream_header copy = *header;
    struct stream_frame frame = { 0 };

    copy.version = writer->version;
    copy.is_encrypted = writer->has_key;
    record_put_header(&frame, &copy);
    return stream_writer_put(writer, &frame, nullptr);
}

int stream_writer_header(struct stream_writer *writer,
                         const struct stream_header *header)
{
    uint8_t prefix[FRAME_PREFIX_SIZE] = FRAME_MAGIC;
    int rc;

    assert(writer->chain.sequence == 0);
    writer->version = STREAM_VERSION;
    prefix[FRAME_MAGIC_SIZE] = (uint8_t)writer->version;
    rc = emit(writer, prefix, sizeof prefix, nullptr);
    if (rc == 0) {
        rc = put_header(writer, header);
    }
    return rc != 0 ? rc : derive_key(writer);
}

int stream_writer_plan(struct stream_writer *writer,
                       const struct stream_plan *plan)
{
    struct stream_frame frame = { 0 };
    size_t node = 0;
    size_t name = 0;

    writer->numbering = plan->numbering;
    while (node < plan->n_nodes || name < plan->n_names) {
        int rc = frame.size >= PLAN_FRAME_SIZE
                     ? stream_writer_put(writer, &frame, nullptr)
                     : 0;

        if (rc != 0) {
            return rc;
        }
        if (node < plan->n_nodes && plan->nodes[node].first_name == name) {
            record_put_node(&frame, &plan->nodes[node++]);
        } else {
            record_put_name(&frame, &plan->names[name++]);
        }
    }
    record_put_plan_end(&frame, plan);
    return stream_writer_put(writer, &frame, nullptr);
}

/* The key derives from the first header's digest, which is thus not encrypted.
 */
int stream_writer_spare(struct stream_writer *writer,
                        const struct stream_header *header,
                        const struct stream_plan *plan)
{
    struct stream_frame frame = { 0 };
    uint64_t start = writer->size;
    int rc;

    writer->is_in_spare = true;
    record_put_raw(&frame, writer->chain.header_digest, STREAM_DIGEST_SIZE);
    writer->chain.has_key = false;
    rc = stream_writer_put(writer, &frame, nullptr);
    writer->chain.has_key = writer->has_key;
    if (rc == 0) {
        rc = put_header(writer, header);
    }
    if (rc == 0) {
        rc = stream_writer_plan(writer, plan);
    }
    writer->is_in_spare = false;
    writer->spare_size = writer->size - start;
    return rc;
}

int stream_writer_continue(struct stream_writer *writer,
                           const struct stream_mark *mark,
                           uint64_t numbering,
                           struct stream_position *ret_next)
{
    struct mark_bytes bytes;
    int rc;

    if (encoding_from_hex(mark->text, sizeof bytes, (uint8_t *)&bytes) != 0 ||
        le32toh(bytes.version) < STREAM_VERSION_LOSSES ||
        le32toh(bytes.version) > STREAM_VERSION ||
        le64toh(bytes.numbering) != numbering) {
        errmsg_set(writer->msg, "the unfinished stream is of other snapshots, "
                                "or has another format");
        return -ESTALE;
    }
    writer->version = le32toh(bytes.version);
    writer->numbering = numbering;
    writer->chain.sequence = le64toh(bytes.sequence);
    memcpy(writer->chain.link, bytes.link, sizeof bytes.link);
    memcpy(writer->chain.header_digest, bytes.header_digest,
           sizeof bytes.header_digest);
    *ret_next =
        (struct stream_position){ le32toh(bytes.node), le64toh(bytes.offset) };
    rc = derive_key(writer);
    if (rc == 0 && writer->key_check != le64toh(bytes.key_check)) {
        errmsg_set(writer->msg, "the unfinished stream has another key");
        rc = -ESTALE;
    }
    return rc;
}
