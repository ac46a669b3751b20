#include "transfer/stream/stream_reader.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "transfer/stream/frame_reader.h"
#include "transfer/stream/stream_plan.h"

/* The memory that a record of the plan costs its user, without its texts. */
constexpr unsigned PLAN_RECORD_COST = 200;

struct stream_reader {
    struct frame_reader frames;
    struct errmsg *msg;        /* borrowed */
    struct record_input input; /* borrows from `frames` */
    bool is_in_spare;
    bool is_at_end;

    struct stream_header header;
    struct stream_plan plan;
    bool has_plan;
    size_t next_node; /* those below have had their attributes */
    uint64_t offset;  /* further ranges of the last node begin here or later */
    uint64_t end;     /* and end here or earlier */
    struct stream_xattr xattrs[STREAM_XATTRS_MAX];

    struct stream_record record; /* the next one, if `has_record` */
    bool has_record;
    bool has_gap;       /* frames before it have been skipped */
    const bool *wanted; /* borrowed, by node; NULL: all */
    size_t next_wanted;
};

static int check(const struct stream_reader *reader, const char *fault)
{
    return fault != nullptr
               ? frame_reader_refuse(&reader->frames, "invalid", fault)
               : 0;
}

static int describe_memory(struct errmsg *msg, int rc)
{
    if (rc == -ENOMEM) {
        errmsg_set(msg, "the stream needs more memory than this machine has");
    }
    return rc;
}

/* Only the spare may have a frame that lacks the stream's encryption. */
static bool is_ignored(const struct stream_reader *reader)
{
    const struct frame_head *head = &reader->frames.head;

    return frame_has(head, FRAME_SPARE) &&
           (!reader->is_in_spare ||
            frame_has(head, FRAME_ENCRYPTED) != reader->frames.is_encrypted);
}

static int read_frame(struct stream_reader *reader)
{
    int rc;

    do {
        rc = frame_reader_next(&reader->frames);
        reader->is_at_end =
            rc == 0 && frame_has(&reader->frames.head, FRAME_LAST);
    } while (rc == 0 && is_ignored(reader));
    return describe_memory(reader->msg, rc);
}

/* Afterwards the input is empty only at the end. */
static int fill_input(struct stream_reader *reader)
{
    int rc;

    if (reader->input.size > 0 || reader->is_at_end) {
        return 0;
    }
    rc = read_frame(reader);
    return rc != 0 ? rc : frame_reader_unpack(&reader->frames, &reader->input);
}

/* ------------------------------------------------------------------ header */

static int check_version(const struct stream_reader *reader, uint32_t version)
{
    if (version == 0) {
        errmsg_set(reader->msg, "the input is not a stream of gabion send, or "
                                "its start is damaged");
        return -EBADMSG;
    }
    if (version > STREAM_VERSION) {
        errmsg_set(
            reader->msg,
            "the stream has the newer format version %" PRIu32
            ", but this release reads only up to version %u: upgrade Gabion",
            version, STREAM_VERSION);
        return -EPROTONOSUPPORT;
    }
    return 0;
}

/* Without the magic, the version is 0. */
static int read_prefix(struct stream_reader *reader, uint32_t *ret_version)
{
    char magic[FRAME_MAGIC_SIZE];
    uint32_t version = 0;
    int rc = frame_reader_bytes(&reader->frames, magic, sizeof magic);

    if (rc == 0) {
        rc = frame_reader_bytes(&reader->frames, &version, sizeof version);
    }
    *ret_version = rc == 0 && memcmp(magic, FRAME_MAGIC, sizeof magic) == 0
                       ? le32toh(version)
                       : 0;
    return rc;
}

static int read_header(struct stream_reader *reader,
                       struct stream_header *ret_header)
{
    int rc = fill_input(reader);

    if (rc == 0) {
        record_get_header(&reader->input, ret_header);
        rc = check(reader, reader->input.fault);
    }
    return rc;
}

/* Read the first frame of the spare: the digest of the original header. */
static int enter_spare(struct stream_reader *reader,
                       uint8_t ret_digest[STREAM_DIGEST_SIZE])
{
    struct record_input input = { 0 };
    int rc;

    frame_reader_note_damage(&reader->frames);
    reader->frames.repairs_payloads = false;
    reader->input = input;
    reader->is_in_spare = true;
    reader->is_at_end = false;
    rc = frame_search_spare(&reader->frames);
    if (rc == 0) {
        rc = frame_reader_next(&reader->frames);
    }
    if (rc == 0) {
        rc = frame_reader_unpack(&reader->frames, &input);
    }
    if (rc != 0 || input.size != STREAM_DIGEST_SIZE) {
        return rc != 0 ? rc : -EBADMSG;
    }
    memcpy(ret_digest, input.next, input.size);
    return 0;
}

/* If the spare does not help, the error is that of the original. */
static int describe_spare(const struct stream_reader *reader, int rc)
{
    if (rc == -EBADMSG) {
        *reader->msg = reader->frames.damage.why;
    }
    return rc;
}

static int read_spare_header(struct stream_reader *reader,
                             const struct stream_key *key)
{
    struct frame_chain *chain = &reader->frames.chain;
    int rc = enter_spare(reader, chain->header_digest);

    reader->frames.is_encrypted = key != nullptr;
    if (rc == 0 && key != nullptr) {
        rc = frame_chain_set_key(chain, key);
    }
    return describe_spare(reader,
                          rc != 0 ? rc : read_header(reader, &reader->header));
}

/* The prefix has no checksum, so in a stored stream the header overrides it. */
static int read_start(struct stream_reader *reader,
                      const struct stream_key *key)
{
    struct frame_reader *frames = &reader->frames;
    bool is_stored = frame_reader_is_stored(frames);
    uint32_t version;
    int rc = read_prefix(reader, &version);

    if (rc == 0 && !is_stored) {
        rc = check_version(reader, version);
    }
    frames->repairs_payloads = is_stored && version == 1;
    if (rc == 0) {
        rc = read_header(reader, &reader->header);
    }
    if (rc == -EBADMSG && is_stored) {
        rc = read_spare_header(reader, key);
    }
    if (rc == -EBADMSG && version > STREAM_VERSION) {
        return check_version(reader, version);
    }
    if (rc == 0 && version != reader->header.version) {
        rc = frame_reader_refuse(frames, "damaged",
                                 "its first bytes do not match its header");
        if (is_stored) {
            frame_reader_note_damage(frames);
            rc = 0;
        }
    }
    frames->version = reader->header.version;
    frames->is_encrypted = reader->header.is_encrypted;
    return rc;
}

static int set_key(struct stream_reader *reader, const struct stream_key *key)
{
    if (!reader->header.is_encrypted) {
        errmsg_set(
            reader->msg,
            "the stream is not encrypted, so the key cannot authenticate "
            "it: omit --key-file if that is expected");
        return -ENOKEY;
    }
    return frame_chain_set_key(&reader->frames.chain, key);
}

static int new_reader(const struct frame_reader *frames,
                      const struct stream_key *key,
                      struct stream_reader **ret_reader)
{
    struct stream_reader *reader = calloc(1, sizeof *reader);
    int rc = -ENOMEM;

    if (reader != nullptr) {
        reader->frames = *frames;
        reader->msg = frames->msg;
        rc = read_start(reader, key);
    }
    if (rc == 0 && key != nullptr) {
        rc = set_key(reader, key);
    }
    if (rc != 0) {
        stream_reader_free(reader);
        return describe_memory(frames->msg, rc);
    }
    *ret_reader = reader;
    return 0;
}

int stream_reader_new(struct stream_source source,
                      const struct stream_key *key,
                      struct stream_reader **ret_reader,
                      struct errmsg *msg)
{
    return new_reader(&(struct frame_reader){ .source = source, .msg = msg },
                      key, ret_reader);
}

int stream_reader_new_stored(struct stream_storage storage,
                             const struct stream_key *key,
                             struct stream_reader **ret_reader,
                             struct errmsg *msg)
{
    return new_reader(&(struct frame_reader){ .storage = storage, .msg = msg },
                      key, ret_reader);
}

void stream_reader_free(struct stream_reader *reader)
{
    if (reader != nullptr) {
        frame_reader_close(&reader->frames);
        stream_plan_close(&reader->plan);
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
    return reader->frames.offset;
}

const struct stream_damage *stream_reader_damage(
    const struct stream_reader *reader)
{
    return &reader->frames.damage;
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

static int read_spare_plan(struct stream_reader *reader)
{
    uint8_t digest[STREAM_DIGEST_SIZE];
    struct stream_header unused;
    int rc = enter_spare(reader, digest);

    stream_plan_close(&reader->plan);
    if (rc == 0) {
        rc = memcmp(digest, reader->frames.chain.header_digest,
                    sizeof digest) == 0
                 ? read_header(reader, &unused)
                 : -EBADMSG;
    }
    return describe_spare(reader, rc != 0 ? rc : read_plan(reader));
}

/* Take the result of a search for the next frame. */
static int pass_gap(struct stream_reader *reader, int rc)
{
    reader->input.size = 0;
    reader->has_gap = true;
    reader->is_at_end = rc == -ENODATA;
    return reader->is_at_end ? 0 : rc;
}

static int find_plan(struct stream_reader *reader)
{
    int rc = read_plan(reader);

    if (rc == -EBADMSG && frame_reader_is_stored(&reader->frames) &&
        !reader->has_plan && !reader->is_in_spare) {
        rc = read_spare_plan(reader);
    }
    if (rc == 0 && reader->is_in_spare) {
        reader->is_in_spare = false;
        rc = pass_gap(reader, frame_search_rewind(&reader->frames));
    }
    reader->frames.repairs_payloads = false;
    return rc;
}

static bool lacks_key(const struct stream_reader *reader)
{
    return reader->header.is_encrypted && !reader->frames.chain.has_key;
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
    return reader->has_plan ? 0 : find_plan(reader);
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

/* Whether the last node may have further ranges. */
static bool is_in_file(const struct stream_reader *reader)
{
    return reader->offset < reader->end;
}

static const char *check_order(struct stream_reader *reader,
                               const struct stream_record *record)
{
    const struct stream_position *start = &reader->header.start;

    if (record->kind == STREAM_END) {
        return due_node(reader) < reader->plan.n_nodes
                   ? "it ends before its last file"
                   : nullptr;
    }
    if (record->kind == STREAM_LOST && record->node + 1 == reader->next_node &&
        is_in_file(reader)) {
        reader->end = 0;
        return nullptr;
    }
    if (!stream_is_range(record)) {
        if (record->node != due_node(reader) ||
            record->node == reader->plan.n_nodes) {
            return "a file is missing, repeated or out of order";
        }
        reader->next_node = record->node + 1;
        reader->offset = record->node == start->node ? start->offset : 0;
        reader->end = S_ISREG(reader->plan.nodes[record->node].type)
                          ? record->inode.size
                          : 0;
        return nullptr;
    }
    if (record->node + 1 != reader->next_node ||
        record->offset < reader->offset) {
        return "a range of a file is out of order";
    }
    return ckd_add(&reader->offset, record->offset, record->length) ||
                   reader->offset > reader->end
               ? "a range is outside its file"
               : nullptr;
}

void stream_reader_select(struct stream_reader *reader, const bool *wanted)
{
    assert(frame_reader_is_stored(&reader->frames));
    reader->wanted = wanted;
}

static int skip_unwanted(struct stream_reader *reader)
{
    uint64_t offset = reader->frames.offset;
    size_t *node = &reader->next_wanted;
    int rc = 0;

    if (is_in_file(reader) && reader->wanted[reader->next_node - 1]) {
        return 0;
    }
    while (*node < reader->plan.n_nodes &&
           (*node < reader->next_node || !reader->wanted[*node])) {
        ++*node;
    }
    if (*node == reader->plan.n_nodes) {
        return pass_gap(reader, -ENODATA);
    }
    if (is_in_file(reader) || *node != due_node(reader)) {
        rc = frame_search_node(&reader->frames, (uint32_t)*node);
    }
    reader->has_gap |= reader->frames.offset != offset;
    return rc;
}

static int fill_contents(struct stream_reader *reader)
{
    struct frame_reader *frames = &reader->frames;
    int rc = 0;

    if (frame_has(&frames->head, FRAME_ENDS_NODE)) {
        reader->end = 0;
    }
    if (reader->wanted != nullptr) {
        rc = skip_unwanted(reader);
    }
    while (rc == 0 && (rc = fill_input(reader)) == -EBADMSG &&
           frame_reader_is_stored(frames)) {
        frame_reader_note_damage(frames);
        rc = pass_gap(reader, frame_search_resume(frames));
    }
    return describe_memory(reader->msg, rc);
}

static int read_record(struct stream_reader *reader)
{
    int rc = reader->input.size == 0 && !reader->is_at_end
                 ? fill_contents(reader)
                 : 0;

    reader->has_record = true;
    if (rc != 0 || reader->is_at_end) {
        reader->record = (struct stream_record){ .kind = STREAM_END };
        return rc;
    }
    record_get_contents(&reader->input, reader->xattrs, &reader->record);
    return check(reader, reader->input.fault);
}

/* Find the next node of which the gap may have had a record. */
static bool find_lost(const struct stream_reader *reader, uint32_t *ret_node)
{
    const struct stream_record *next = &reader->record;

    *ret_node = (uint32_t)(is_in_file(reader) ? reader->next_node - 1
                                              : due_node(reader));
    return is_in_file(reader) ||
           (*ret_node < reader->plan.n_nodes &&
            (next->kind == STREAM_END ||
             *ret_node < next->node + stream_is_range(next)));
}

int stream_reader_next(struct stream_reader *reader,
                       struct stream_record *ret_record)
{
    const struct stream_record *next = &reader->record;

    assert(reader->has_plan);
    do {
        int rc = reader->has_record ? 0 : read_record(reader);
        uint32_t node;

        if (rc != 0) {
            return rc;
        }
        if (reader->has_gap && find_lost(reader, &node)) {
            *ret_record =
                (struct stream_record){ .kind = STREAM_LOST, .node = node };
            break;
        }
        /* The remaining records of a lost node are part of the gap. */
        reader->has_gap &=
            next->kind != STREAM_END && next->node < reader->next_node;
        reader->has_record = false;
        *ret_record = *next;
    } while (reader->has_gap);
    return check(reader, check_order(reader, ret_record));
}

int stream_reader_verify(struct stream_reader *reader)
{
    const struct stream_plan *plan;
    int rc = lacks_key(reader) ? 0 : stream_reader_plan(reader, &plan);

    reader->frames.repairs_payloads = false;
    while (rc == 0 && !reader->is_at_end) {
        struct stream_record record;

        rc = lacks_key(reader) ? read_frame(reader)
                               : stream_reader_next(reader, &record);
    }
    if (rc == 0 && reader->frames.damage.why.text[0] != '\0') {
        *reader->msg = reader->frames.damage.why;
        rc = -EBADMSG;
    }
    return rc;
}
