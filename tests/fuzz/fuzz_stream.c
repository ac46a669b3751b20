/* Mutated replication streams: `fuzz_stream SEED SECONDS`.
 *
 * Rounds change the payloads of frames and then seal them, so that the
 * checksums do not hide the parser. What the reader returns must keep its
 * promises. */
#include <endian.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/fuzz/fuzz.h"
#include "tests/lib/stream_memory.h"

#include "transfer/stream/frame.h"

static struct stream_memory memory;

/* Most fields are small numbers or short names. */
static const uint8_t likely[] = { 0, 1, 2, 3, 4, 5, 6, 8, 9, 10, '.', '/' };

/* Whether a name leads to the root through directories. */
static bool is_inside(const struct stream_plan *plan,
                      const struct stream_name *name,
                      enum stream_side side)
{
    for (size_t n = 0; name != nullptr && n <= STREAM_DEPTH_MAX; n++) {
        const char *text = name->text[side];
        uint32_t parent = name->parent[side];

        if (strstr("..", text) != nullptr || strchr(text, '/') != nullptr ||
            parent >= plan->n_nodes || !S_ISDIR(plan->nodes[parent].type)) {
            return false;
        }
        if (parent == 0) {
            return true;
        }
        name = stream_plan_name(plan, parent, side);
    }
    return false;
}

/* Errors: -ERANGE a broken promise; those of the reader */
static int read_all(struct stream_reader *reader)
{
    const struct stream_plan *plan;
    struct stream_record record;
    uint64_t size = 0;
    int rc = stream_reader_plan(reader, &plan);

    for (size_t i = 0; rc == 0 && i < plan->n_names; i++) {
        for (enum stream_side side = 0; side < STREAM_SIDES; side++) {
            if (plan->names[i].text[side] != nullptr &&
                !is_inside(plan, &plan->names[i], side)) {
                return -ERANGE;
            }
        }
    }
    while (rc == 0 && (rc = stream_reader_next(reader, &record)) == 0 &&
           record.kind != STREAM_END) {
        if (record.node >= plan->n_nodes ||
            !plan->nodes[record.node].has_contents) {
            return -ERANGE;
        }
        if (record.kind == STREAM_INODE) {
            size =
                S_ISREG(plan->nodes[record.node].type) ? record.inode.size : 0;
        } else if (record.kind == STREAM_LOST) {
            size = 0; /* no range may follow */
        } else if (record.offset >= size ||
                   record.length > size - record.offset) {
            return -ERANGE;
        }
    }
    return rc;
}

static bool check(bool is_sound)
{
    struct stream_reader *reader = nullptr;
    struct errmsg msg = { "" };
    int rc = stream_reader_new(stream_memory_source(&memory), nullptr, &reader,
                               &msg);

    if (rc == 0) {
        rc = stream_reader_header(reader)->is_encrypted
                 ? stream_reader_verify(reader)
                 : read_all(reader);
    }
    stream_reader_free(reader);
    return rc == 0 ||
           (!is_sound && msg.text[0] != '\0' &&
            (rc == -EBADMSG || rc == -EPROTONOSUPPORT)) ||
           fuzz_fail("result %d: %s", rc, msg.text);
}

/* Append a copy of a frame, with changes before or after its compression. */
static int add_frame(struct frame_chain *chain,
                     const uint8_t *frame,
                     size_t n_changes)
{
    struct frame_head head;
    uint8_t *payload = memory.bytes + memory.size + sizeof head;
    size_t size;
    int rc = 0;

    memcpy(&head, frame, sizeof head);
    size = le32toh(head.size);
    memcpy(payload, frame + sizeof head, size);
    if (le32toh(head.flags) == FRAME_COMPRESSED && !fuzz_one_in(4)) {
        rc = frame_decompress(&head, frame + sizeof head, payload);
        size = le32toh(head.plain_size);
        head.flags = 0;
    }
    for (size_t i = 0; i < n_changes && size > 0; i++) {
        if (fuzz_one_in(2)) {
            payload[fuzz_below(size)] = likely[fuzz_below(sizeof likely)];
        } else {
            size = fuzz_mutate(payload, size, size + 1, 0);
        }
    }
    head.size = htole32((uint32_t)size);
    head.plain_size = head.flags == 0 ? head.size : head.plain_size;
    rc = rc != 0 ? rc : frame_seal(chain, &head, payload);
    memcpy(payload - sizeof head, &head, sizeof head);
    memory.size += sizeof head + size;
    return rc;
}

static bool run_round(void)
{
    static struct stream_memory sound;
    struct frame_chain chain = { 0 };
    size_t n_changes = fuzz_below(5);
    size_t victim;
    int rc = 0;

    if (sound.size == 0) {
        struct stream_example example = { 0 };

        stream_example_init(&example);
        stream_example_write(&example, nullptr, &sound);
        stream_plan_close(&example.plan);
    }
    victim =
        fuzz_one_in(2) ? 1 : fuzz_below(sound.n_ends - 1); /* 1: the plan */
    memory.size = FRAME_PREFIX_SIZE;
    memcpy(memory.bytes, sound.bytes, memory.size);
    for (size_t i = 0; rc == 0 && i + 1 < sound.n_ends; i++) {
        rc = add_frame(&chain, sound.bytes + sound.ends[i],
                       i == victim ? n_changes : 0);
    }
    return rc == 0 ? check(n_changes == 0) : fuzz_fail("cannot seal a frame");
}

static bool replay(const struct fuzz_input *input)
{
    memcpy(memory.bytes, input->data, input->size);
    memory.size = input->size;
    return check(input->is_sound);
}

static const struct fuzz_corpus corpora[] = {
    { "stream/*", replay },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}
