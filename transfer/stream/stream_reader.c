#include "transfer/stream/stream_reader.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"

#include "transfer/stream/frame.h"
#include "transfer/stream/record.h"
#include "transfer/stream/stream_plan.h"

/* The memory that a record of the plan costs its user, without its texts. */
#define PLAN_RECORD_COST 200u

struct stream_reader {
    struct stream_source source;
    struct errmsg *msg; /* borrowed */
    uint64_t size;
    uint64_t frame_offset; /* of the current frame */
    struct frame_chain chain;
    uint8_t *payload; /* owned */
    size_t payload_capacity;
    uint8_t *plain; /* owned */
    size_t plain_capacity;
    struct record_input input; /* borrows from one of these */
    bool is_at_end;

    struct stream_header header;
    struct stream_plan plan;
    bool has_plan;
    size_t next_node; /* those below have had their attributes */
    uint64_t offset;  /* further ranges of the last node begin here or later */
    uint64_t end;     /* and end here or earlier */
    struct stream_xattr xattrs[STREAM_XATTRS_MAX];
};

static int refuse(const struct stream_reader *reader,
                  const char *state,
                  const char *fault)
{
    errmsg_set(reader->msg, "the stream is %s at byte %" PRIu64 ": %s", state,
               reader->frame_offset, fault);
    return -EBADMSG;
}

static int check(const struct stream_reader *reader, const char *fault)
{
    return fault != NULL ? refuse(reader, "invalid", fault) : 0;
}

static int describe_memory(struct errmsg *msg, int rc)
{
    if (rc == -ENOMEM) {
        errmsg_set(msg, "the stream needs more memory than this machine has");
    }
    return rc;
}

/* ------------------------------------------------------------------ frames */

static int read_bytes(struct stream_reader *reader, void *data, size_t size)
{
    for (size_t done = 0, n; done < size; done += n, reader->size += n) {
        int rc =
            reader->source.read(reader->source.context, (uint8_t *)data + done,
                                size - done, &n, reader->msg);

        if (rc != 0) {
            return rc;
        }
        if (n == 0) {
            errmsg_set(reader->msg,
                       "the stream is %s: it ends after %" PRIu64 " bytes",
                       reader->size > 0 ? "truncated" : "empty", reader->size);
            return -EBADMSG;
        }
    }
    return 0;
}

static int read_end(struct stream_reader *reader)
{
    uint8_t byte;
    size_t n;
    int rc =
        reader->source.read(reader->source.context, &byte, 1, &n, reader->msg);

    reader->is_at_end = true;
    reader->frame_offset = reader->size;
    return rc == 0 && n > 0 ? refuse(reader, "damaged", "data follows its end")
                            : rc;
}

static int read_head(struct stream_reader *reader, struct frame_head *ret_head)
{
    const char *fault;
    int rc;

    reader->frame_offset = reader->size;
    rc = read_bytes(reader, ret_head, sizeof *ret_head);
    if (rc != 0) {
        return rc;
    }
    fault = frame_check_head(&reader->chain, ret_head);
    if (fault == NULL && ((le32toh(ret_head->flags) & FRAME_ENCRYPTED) != 0) !=
                             reader->header.is_encrypted) {
        fault = "a frame is not encrypted as the header specifies";
    }
    return fault != NULL ? refuse(reader, "damaged", fault) : 0;
}

static int open_payload(struct stream_reader *reader,
                        const struct frame_head *head)
{
    int rc = frame_open(&reader->chain, head, reader->payload);

    if (rc == -ENOKEY && reader->chain.sequence == 1) {
        errmsg_set(reader->msg, "cannot decrypt the stream: the key is wrong, "
                                "or the stream has been altered");
        return rc;
    }
    if (rc == -ENOKEY) {
        return refuse(reader, "altered", "a frame fails its authentication");
    }
    return rc == -EBADMSG
               ? refuse(reader, "damaged", "a frame fails its checksum")
               : rc;
}

/* Read a frame, whose payload stays compressed. */
static int read_frame(struct stream_reader *reader, struct frame_head *ret_head)
{
    int rc = read_head(reader, ret_head);

    if (rc == 0) {
        rc = ARRAY_RESERVE(&reader->payload, &reader->payload_capacity,
                           le32toh(ret_head->size) + 1);
    }
    if (rc == 0) {
        rc = read_bytes(reader, reader->payload, le32toh(ret_head->size));
    }
    if (rc == 0) {
        rc = open_payload(reader, ret_head);
    }
    return rc == 0 && (le32toh(ret_head->flags) & FRAME_LAST) != 0
               ? read_end(reader)
               : describe_memory(reader->msg, rc);
}

/* Afterwards the input is empty only at the end. */
static int fill_input(struct stream_reader *reader)
{
    struct frame_head head;
    int rc;

    if (reader->input.size > 0 || reader->is_at_end) {
        return 0;
    }
    rc = read_frame(reader, &head);
    if (rc != 0) {
        return rc;
    }
    reader->input.next = reader->payload;
    reader->input.size = le32toh(head.plain_size);
    if ((le32toh(head.flags) & FRAME_COMPRESSED) != 0) {
        rc = ARRAY_RESERVE(&reader->plain, &reader->plain_capacity,
                           reader->input.size);
        reader->input.next = reader->plain;
        if (rc == 0) {
            rc = frame_decompress(&head, reader->payload, reader->plain);
        }
    }
    return rc == -EBADMSG ? check(reader, "a frame cannot be decompressed")
                          : describe_memory(reader->msg, rc);
}

/* ------------------------------------------------------------------ header */

static int read_prefix(struct stream_reader *reader)
{
    char magic[FRAME_MAGIC_SIZE];
    uint32_t version = 0;
    int rc = read_bytes(reader, magic, sizeof magic);

    if (rc == 0 && memcmp(magic, FRAME_MAGIC, sizeof magic) == 0) {
        rc = read_bytes(reader, &version, sizeof version);
    }
    if (rc == 0 && version == 0) {
        errmsg_set(reader->msg, "the input is not a stream of gabion send, or "
                                "its start is damaged");
        return -EBADMSG;
    }
    if (rc == 0 && le32toh(version) > STREAM_VERSION) {
        errmsg_set(reader->msg,
                   "the stream has the newer format version %" PRIu32
                   ", but this release reads only version %u: upgrade Gabion",
                   le32toh(version), STREAM_VERSION);
        return -EPROTONOSUPPORT;
    }
    return rc;
}

static int read_header(struct stream_reader *reader,
                       const struct stream_key *key)
{
    int rc = read_prefix(reader);

    if (rc == 0) {
        rc = fill_input(reader);
    }
    if (rc == 0) {
        record_get_header(&reader->input, &reader->header);
        rc = check(reader, reader->input.fault);
    }
    if (rc != 0 || key == NULL) {
        return rc;
    }
    if (!reader->header.is_encrypted) {
        errmsg_set(
            reader->msg,
            "the stream is not encrypted, so the key cannot authenticate "
            "it: omit --key-file if that is expected");
        return -ENOKEY;
    }
    return frame_chain_set_key(&reader->chain, key);
}

int stream_reader_new(struct stream_source source,
                      const struct stream_key *key,
                      struct stream_reader **ret_reader,
                      struct errmsg *msg)
{
    struct stream_reader *reader = calloc(1, sizeof *reader);
    int rc = -ENOMEM;

    if (reader != NULL) {
        reader->source = source;
        reader->msg = msg;
        rc = read_header(reader, key);
    }
    if (rc != 0) {
        stream_reader_free(reader);
        return describe_memory(msg, rc);
    }
    *ret_reader = reader;
    return 0;
}

void stream_reader_free(struct stream_reader *reader)
{
    if (reader != NULL) {
        cipher_key_wipe(&reader->chain.key);
        stream_plan_close(&reader->plan);
        free(reader->payload);
        free(reader->plain);
        free(reader);
    }
}

const struct stream_header *stream_reader_header(
    const struct stream_reader *reader)
{
    return &reader->header;
}

uint64_t stream_reader_size(const struct stream_reader *reader)
{
    return reader->size;
}

/* -------------------------------------------------------------------- plan */

static const char *check_plan(struct stream_reader *reader)
{
    struct stream_plan *plan = &reader->plan;

    if (reader->header.start.node > plan->n_nodes) {
        return "it resumes beyond its end";
    }
    for (size_t i = 1; i < plan->n_nodes; i++) {
        if (reader->header.base_origin == 0 && !plan->nodes[i].is_new) {
            return "a full stream refers to an existing file";
        }
    }
    return stream_plan_check(plan);
}

/* A short stream can expand to a huge plan. It gets half of the memory. */
static int read_plan(struct stream_reader *reader)
{
    int64_t room = (int64_t)sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE) / 2;
    struct record_input *input = &reader->input;
    int rc = 0;

    while (rc == 0 && !reader->has_plan && (rc = fill_input(reader)) == 0) {
        size_t size = input->size;

        rc = record_get_plan(input, &reader->plan, &reader->has_plan);
        room -= (int64_t)(PLAN_RECORD_COST + 2 * (size - input->size));
        if (rc == 0) {
            rc = room > 0 ? check(reader, input->fault) : -ENOMEM;
        }
    }
    reader->next_node = reader->header.start.node;
    return rc != 0 ? describe_memory(reader->msg, rc)
                   : check(reader, check_plan(reader));
}

static bool lacks_key(const struct stream_reader *reader)
{
    return reader->header.is_encrypted && !reader->chain.has_key;
}

int stream_reader_plan(struct stream_reader *reader,
                       const struct stream_plan **ret_plan)
{
    if (lacks_key(reader)) {
        errmsg_set(reader->msg,
                   "the stream is encrypted: give its key with --key-file");
        return -ENOKEY;
    }
    *ret_plan = &reader->plan;
    return reader->has_plan ? 0 : read_plan(reader);
}

/* ---------------------------------------------------------------- contents */

/* The node whose attributes are due, or the number of nodes. */
static size_t due_node(const struct stream_reader *reader)
{
    size_t node = reader->next_node;

    while (node < reader->plan.n_nodes &&
           !reader->plan.nodes[node].has_contents) {
        node++;
    }
    return node;
}

static const char *check_order(struct stream_reader *reader,
                               const struct stream_record *record)
{
    const struct stream_position *start = &reader->header.start;

    if (record->kind == STREAM_INODE) {
        if (record->node != due_node(reader) ||
            record->node == reader->plan.n_nodes) {
            return "a file is missing, repeated or out of order";
        }
        reader->next_node = record->node + 1;
        reader->offset = record->node == start->node ? start->offset : 0;
        reader->end = S_ISREG(reader->plan.nodes[record->node].type)
                          ? record->inode.size
                          : 0;
        return NULL;
    }
    if (record->node + 1 != reader->next_node ||
        record->offset < reader->offset) {
        return "a range of a file is out of order";
    }
    reader->offset = record->offset + record->length;
    return reader->offset > reader->end ? "a range is outside its file" : NULL;
}

int stream_reader_next(struct stream_reader *reader,
                       struct stream_record *ret_record)
{
    int rc = fill_input(reader);

    assert(reader->has_plan);
    if (rc != 0) {
        return rc;
    }
    if (reader->is_at_end) {
        *ret_record = (struct stream_record){ .kind = STREAM_END };
        return due_node(reader) < reader->plan.n_nodes
                   ? check(reader, "it ends before its last file")
                   : 0;
    }
    record_get_contents(&reader->input, reader->xattrs, ret_record);
    return check(reader, reader->input.fault != NULL
                             ? reader->input.fault
                             : check_order(reader, ret_record));
}

int stream_reader_verify(struct stream_reader *reader)
{
    const struct stream_plan *plan;
    int rc = lacks_key(reader) ? 0 : stream_reader_plan(reader, &plan);

    while (rc == 0 && !reader->is_at_end) {
        struct stream_record record;
        struct frame_head head;

        rc = lacks_key(reader) ? read_frame(reader, &head)
                               : stream_reader_next(reader, &record);
    }
    return rc;
}
