/* Damage at every byte of a stored stream, and skipping to its nodes. Each test
 * runs for version 1 and the present one, with and without a key. */
#include <endian.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/mix64.h"
#include "tests/lib/stream_memory.h"
#include "tests/run_suite.h"

#include "transfer/stream/frame.h"
#include "transfer/stream/record.h"

/* A file has two frames. After the prefix, the header and the plan, which are
 * at these indexes of stream_memory.ends, two frames make a part. */
constexpr unsigned N_FILES = 3;
constexpr unsigned PLAN_FRAME = 2;
constexpr unsigned HALF_SIZE = 40;

static const struct stream_key secret = { .bytes = { 1 } };
static const struct stream_key *key;
static uint32_t version;
static struct stream_memory memory;
static struct errmsg msg;
static size_t n_payloads_read;

static uint8_t byte_at(uint64_t seed, uint32_t node, uint64_t offset)
{
    return (uint8_t)mix64(seed << 32 | node << 16 | offset);
}

/* The product no longer writes version 1, whose frames have no labels. */
static struct frame_chain old_chain;

static void put_old(struct stream_frame *frame, uint32_t flags)
{
    const struct stream_sink sink = stream_memory_sink(&memory);
    struct frame_head head = { .flags = htole32(flags) };

    head.size = head.plain_size =
        htole32((uint32_t)(frame->size - sizeof head));
    ck_assert_int_eq(frame_seal(&old_chain, &head, frame->bytes + sizeof head),
                     0);
    memcpy(frame->bytes, &head, sizeof head);
    ck_assert_int_eq(
        sink.write(sink.context, frame->bytes, frame->size, nullptr, &msg), 0);
    stream_frame_clear(frame);
}

static void begin_old(struct stream_header header,
                      const struct stream_plan *plan)
{
    const struct stream_sink sink = stream_memory_sink(&memory);
    uint8_t prefix[FRAME_PREFIX_SIZE] = FRAME_MAGIC;
    struct stream_frame frame = { 0 };

    prefix[FRAME_MAGIC_SIZE] = 1;
    ck_assert_int_eq(
        sink.write(sink.context, prefix, sizeof prefix, nullptr, &msg), 0);
    old_chain = (struct frame_chain){ 0 };
    header.is_encrypted = key != nullptr;
    record_put_header(&frame, &header);
    frame.size--; /* the version */
    put_old(&frame, 0);
    ck_assert(key == nullptr || frame_chain_set_key(&old_chain, key) == 0);
    record_put_node(&frame, &plan->nodes[0]);
    for (size_t i = 1; i <= N_FILES; i++) {
        record_put_node(&frame, &plan->nodes[i]);
        record_put_name(&frame, &plan->names[i - 1]);
    }
    record_put_plan_end(&frame, plan);
    put_old(&frame, 0);
}

static void end_old(void)
{
    struct stream_frame frame = { 0 };

    record_put_raw(&frame, "", 1);
    frame.size--;
    put_old(&frame, FRAME_LAST);
}

static void put_half(struct stream_writer *writer,
                     struct stream_frame *frame,
                     uint64_t seed,
                     struct stream_position at)
{
    const struct stream_position next = { at.node + (at.offset > 0),
                                          HALF_SIZE - at.offset };
    uint8_t data[HALF_SIZE];

    for (size_t i = 0; i < sizeof data; i++) {
        data[i] = byte_at(seed, at.node, at.offset + i);
    }
    stream_frame_add(frame, &(struct stream_record){
                                STREAM_DATA, at.node, .offset = at.offset,
                                .length = sizeof data, .data = data });
    if (version == 1) {
        put_old(frame, 0);
    } else {
        ck_assert_int_eq(stream_writer_put(writer, frame, &next), 0);
    }
}

static void write_stream(int variant, uint64_t seed)
{
    static const char *const names[] = { nullptr, "a", "b", "c" };
    const struct stream_header header = { .origin = 1, .name = "s" };
    struct stream_frame frame = { 0 };
    struct stream_plan plan = { 0 };
    struct stream_writer *writer;

    version = variant % 2 == 0 ? 1 : STREAM_VERSION;
    key = variant / 2 > 0 ? &secret : nullptr;
    memory.size = memory.n_ends = 0;
    for (uint32_t i = 0; i <= N_FILES; i++) {
        const struct stream_node node = { .type = i > 0 ? S_IFREG : S_IFDIR,
                                          .is_new = i > 0,
                                          .has_contents = true };
        const struct stream_name name = { .text[STREAM_GOAL] = names[i] };

        ck_assert_int_eq(stream_plan_add_node(&plan, node), 0);
        ck_assert(i == 0 || stream_plan_add_name(&plan, name) == 0);
    }
    ck_assert(stream_writer_new(stream_memory_sink(&memory), key, &writer,
                                &msg) == 0);
    if (version == 1) {
        begin_old(header, &plan);
    } else {
        ck_assert(stream_writer_header(writer, &header) == 0 &&
                  stream_writer_plan(writer, &plan) == 0);
    }
    for (uint32_t i = 0; i <= N_FILES; i++) {
        stream_frame_add(
            &frame, &(struct stream_record){
                        .node = i, .inode.size = UINT64_C(2) * HALF_SIZE });
        for (uint64_t offset = 0; i > 0 && offset <= HALF_SIZE;
             offset += HALF_SIZE) {
            put_half(writer, &frame, seed,
                     (struct stream_position){ i, offset });
        }
    }
    if (version == 1) {
        end_old();
    } else {
        ck_assert(stream_writer_spare(writer, &header, &plan) == 0 &&
                  stream_writer_end(writer) == 0);
    }
    stream_writer_free(writer);
    stream_plan_close(&plan);
}

static size_t start_of(size_t file)
{
    return memory.ends[PLAN_FRAME + 2 * (file - 1)];
}

static int read_at(void *,
                   uint64_t offset,
                   void *data,
                   size_t size,
                   struct errmsg *)
{
    memcpy(data, memory.bytes + offset, size);
    for (size_t i = 1; i <= N_FILES; i++) {
        n_payloads_read += offset + size == start_of(i + 1);
    }
    return 0;
}

static uint64_t find_part(void *, uint64_t offset)
{
    for (size_t i = 1; i <= N_FILES; i++) {
        if (start_of(i) >= offset) {
            return start_of(i);
        }
    }
    return memory.size;
}

/* Returns the lost files as bits. All others must be complete and right. */
static unsigned read_stream(const bool *wanted, bool is_damaged)
{
    const struct stream_storage storage = { read_at, find_part, nullptr,
                                            memory.size };
    struct stream_record record = { 0 };
    size_t n_right[N_FILES + 1] = { 0 };
    const struct stream_plan *plan;
    struct stream_reader *reader;
    unsigned lost = 0;
    int rc = 0;

    ck_assert_msg(stream_reader_new_stored(storage, key, &reader, &msg) == 0 &&
                      stream_reader_plan(reader, &plan) == 0,
                  "%s", msg.text);
    stream_reader_select(reader, wanted);
    while (record.kind != STREAM_END &&
           (rc = stream_reader_next(reader, &record)) == 0) {
        lost |= (unsigned)(record.kind == STREAM_LOST) << record.node;
        for (size_t i = 0; i < record.length; i++) {
            n_right[record.node] +=
                record.data[i] == byte_at(0, record.node, record.offset + i);
        }
    }
    ck_assert_msg(rc == 0, "%s", msg.text);
    for (size_t i = 1; i <= N_FILES; i++) {
        ck_assert(
            *plan->names[i - 1].text[STREAM_GOAL] == " abc"[i] &&
            ((lost >> i & 1) != 0 || n_right[i] == (size_t)2 * HALF_SIZE));
    }
    ck_assert((*stream_reader_damage(reader)->why.text != '\0') == is_damaged);
    stream_reader_free(reader);
    return lost & ~1u;
}

static void damage_costs_only_its_files(size_t start, size_t end)
{
    static uint8_t saved[sizeof memory.bytes];
    unsigned touched = 0;

    memcpy(saved, memory.bytes, memory.size);
    for (size_t i = start; i < end; i++) {
        memory.bytes[i] ^= (uint8_t)(1 + mix64(i) % 255);
    }
    for (size_t i = 1; i <= N_FILES; i++) {
        touched |= (unsigned)(start < start_of(i + 1) && end > start_of(i))
                   << i;
    }
    ck_assert_msg((read_stream(nullptr, true) & ~touched) == 0, "at %zu",
                  start);
    memcpy(memory.bytes, saved, memory.size);
}

START_TEST(any_byte_costs_at_most_its_file)
{
    write_stream(_i, 0);
    ck_assert_uint_eq(read_stream(nullptr, false), 0);
    for (size_t i = 0; i < memory.size; i++) {
        damage_costs_only_its_files(i, i + 1);
    }
}
END_TEST

START_TEST(a_run_of_bytes_costs_at_most_its_files)
{
    write_stream(_i, 0);
    for (size_t i = version > 1 ? 0 : start_of(1); i < memory.size; i += 7) {
        damage_costs_only_its_files(i, MIN(i + 150, memory.size));
    }
}
END_TEST

/* With damage before them, they look like a file that contains a stream. */
START_TEST(frames_of_another_stream_are_not_used)
{
    static struct stream_memory other;

    write_stream(_i, 1);
    other = memory;
    write_stream(_i, 0);
    memcpy(memory.bytes + start_of(2), other.bytes + start_of(2),
           start_of(3) - start_of(2));
    ck_assert_uint_eq(read_stream(nullptr, true), 1u << 2);
    memory.bytes[start_of(2) - 1]++;
    ck_assert_uint_eq(read_stream(nullptr, true), 1u << 1 | 1u << 2);
    write_stream(_i, 0);
    memcpy(memory.bytes + start_of(3), other.bytes + start_of(3),
           memory.size - start_of(3));
    ck_assert_uint_eq(read_stream(nullptr, true), 1u << 3);
}
END_TEST

START_TEST(only_the_selected_files_are_read)
{
    write_stream(_i, 0);
    for (unsigned set = 2; set < 2u << N_FILES; set += 2) {
        const bool wanted[] = { false, set & 2, set & 4, set & 8 };

        n_payloads_read = 0;
        ck_assert_uint_eq(read_stream(wanted, false) & set, 0);
        ck_assert(version == 1 ||
                  n_payloads_read == (size_t)__builtin_popcount(set));
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("damaged_stream");
    TCase *tests = tcase_create("damaged_stream");

    tcase_set_timeout(tests, 120);
    tcase_add_loop_test(tests, any_byte_costs_at_most_its_file, 0, 4);
    tcase_add_loop_test(tests, a_run_of_bytes_costs_at_most_its_files, 0, 4);
    tcase_add_loop_test(tests, frames_of_another_stream_are_not_used, 0, 4);
    tcase_add_loop_test(tests, only_the_selected_files_are_read, 0, 4);
    suite_add_tcase(suite, tests);
    return run_suite(suite);
}
