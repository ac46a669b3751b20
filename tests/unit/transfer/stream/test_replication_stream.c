#include <endian.h>
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/checksum.h"
#include "common/crypto/digest.h"
#include "common/mix64.h"
#include "tests/lib/stream_memory.h"
#include "tests/run_suite.h"

#include "transfer/stream/frame.h"
#include "transfer/stream/meter.h"
#include "transfer/stream/stream_file.h"
#include "transfer/stream/stream_token.h"

/* Indexes into stream_memory.ends. */
constexpr int PLAN_FRAME = 2;
constexpr int DATA_FRAME = 7;

static const struct stream_key key = { .bytes = { 1 } };
static const struct stream_key other_key = { .bytes = { 2 } };
static const struct stream_key *const keys[] = { nullptr, &key };

static struct stream_example example;
static struct stream_memory memory;
static struct errmsg msg;

static void setup(void)
{
    stream_example_init(&example);
}

static void teardown(void)
{
    stream_plan_close(&example.plan);
}

static int verify(const struct stream_key *with)
{
    struct stream_reader *reader = nullptr;
    int rc =
        stream_reader_new(stream_memory_source(&memory), with, &reader, &msg);

    if (rc == 0) {
        rc = stream_reader_verify(reader);
    }
    stream_reader_free(reader);
    return rc;
}

static void expect_refusal(const struct stream_key *with, const char *cause)
{
    ck_assert_msg(verify(with) != 0, "accepted instead of: %s", cause);
    ck_assert_msg(strstr(msg.text, cause) != nullptr, "'%s' lacks '%s'",
                  msg.text, cause);
}

/* Write the changed example, and begin with a new one. */
static void expect_invalid(const char *cause)
{
    stream_example_write(&example, nullptr, &memory);
    expect_refusal(nullptr, cause);
    teardown();
    setup();
}

static void check_path(struct stream_path path, const char *expected)
{
    ck_assert_str_eq(path.text, expected);
}

START_TEST(the_reader_returns_what_was_written)
{
    const struct stream_plan *plan;
    struct stream_reader *reader;
    struct stream_record record;

    stream_example_write(&example, keys[_i], &memory);
    ck_assert_int_eq(memmem(memory.bytes, memory.size, "user.a", 6) == nullptr,
                     _i);
    ck_assert_uint_lt(memory.ends[DATA_FRAME] - memory.ends[DATA_FRAME - 1],
                      150);
    ck_assert_int_eq(stream_reader_new(stream_memory_source(&memory), keys[_i],
                                       &reader, &msg),
                     0);
    ck_assert_str_eq(stream_reader_header(reader)->name, "two");
    ck_assert_int_eq(stream_reader_plan(reader, &plan), 0);
    check_path(stream_plan_path(plan, EXAMPLE_FILE, STREAM_BASE), "a/f");
    check_path(stream_plan_path(plan, EXAMPLE_FILE, STREAM_GOAL), "d/b/f");
    ck_assert_uint_eq(plan->nodes[EXAMPLE_MOVED].depth[STREAM_GOAL], 2);
    for (size_t i = 0; i < example.n_records; i++) {
        const struct stream_record *wanted = &example.records[i];

        ck_assert_int_eq(stream_reader_next(reader, &record), 0);
        ck_assert_int_eq(record.kind, wanted->kind);
        ck_assert_uint_eq(record.length, wanted->length);
        ck_assert_int_eq(record.inode.mtime_ns, wanted->inode.mtime_ns);
        ck_assert(wanted->data == nullptr ||
                  memcmp(record.data, wanted->data, wanted->length) == 0);
    }
    ck_assert_int_eq(stream_reader_next(reader, &record), 0);
    ck_assert_int_eq(record.kind, STREAM_END);
    stream_reader_free(reader);
}
END_TEST

START_TEST(any_flipped_bit_and_any_other_length_is_found_without_the_key)
{
    stream_example_write(&example, keys[_i], &memory);
    ck_assert_int_eq(verify(nullptr), 0);
    for (size_t i = 0; i < 8 * memory.size; i++) {
        memory.bytes[i / 8] ^= (uint8_t)(1u << i % 8);
        ck_assert_int_ne(verify(nullptr), 0);
        memory.bytes[i / 8] ^= (uint8_t)(1u << i % 8);
    }
    memory.size++;
    expect_refusal(nullptr, "data follows its end");
    for (memory.size -= 2; memory.size > 0; memory.size--) {
        expect_refusal(nullptr, "truncated");
    }
    expect_refusal(nullptr, "empty");
}
END_TEST

START_TEST(frames_must_be_in_order_and_of_one_stream)
{
    static struct stream_memory other;
    size_t start;

    stream_example_write(&example, nullptr, &memory);
    stream_example_write(&example, nullptr, &other);
    start = memory.ends[PLAN_FRAME];
    memmove(memory.bytes + start, memory.bytes + memory.ends[PLAN_FRAME + 1],
            memory.size);
    expect_refusal(nullptr, "out of order");
    memcpy(memory.bytes + start, other.bytes + other.ends[PLAN_FRAME],
           other.size);
    expect_refusal(nullptr, "another stream");
    memory.bytes[FRAME_MAGIC_SIZE]++;
    expect_refusal(nullptr, "newer format version 4");
}
END_TEST

START_TEST(a_key_authenticates_the_stream)
{
    struct frame_head head;
    uint8_t *frame;

    stream_example_write(&example, nullptr, &memory);
    expect_refusal(&key, "is not encrypted");
    stream_example_write(&example, &key, &memory);
    expect_refusal(&other_key, "the key is wrong");
    frame = memory.bytes + memory.ends[DATA_FRAME - 1];
    frame[sizeof head] ^= 1;
    memcpy(&head, frame, sizeof head);
    head.payload_crc =
        htole32(checksum_crc32c(frame + sizeof head, le32toh(head.size)));
    head.head_crc =
        htole32(checksum_crc32c(&head, offsetof(struct frame_head, head_crc)));
    memcpy(frame, &head, sizeof head);
    expect_refusal(&key, "fails its authentication");
}
END_TEST

#define SECRET "0123456789abcdef0123456789abcdef"
#define FILE_OF(s)                 \
    {                              \
        s, sizeof(s) - sizeof *(s) \
    }

struct key_file {
    const void *bytes;
    size_t size;
};

static struct stream_key read_key(struct key_file file)
{
    int fd = memfd_create("key", MFD_CLOEXEC);
    struct stream_key result;
    char path[32];

    ck_assert_int_eq(write(fd, file.bytes, file.size), (ssize_t)file.size);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    ck_assert_int_eq(stream_file_read_key(path, &result, &msg), 0);
    (void)close(fd);
    return result;
}

/* The key of release 0.5.0, for a file without a final line end. */
static struct stream_key hash_of(struct key_file file)
{
    struct stream_key result = { .has_former = false };

    ck_assert_int_eq(
        digest_compute(DIGEST_SHA256, file.bytes, file.size, result.bytes), 0);
    return result;
}

static const struct key_file edited_files[] = {
    FILE_OF(SECRET " "),
    FILE_OF(SECRET "\r\n\t"),
    FILE_OF("\n " SECRET),
    FILE_OF("\u200b" SECRET "\u00a0\u202f\ufeff"),
    FILE_OF("\xef\xbb\xbf" SECRET),
    FILE_OF(u"\ufeff" SECRET "\r\n"),
};

START_TEST(an_editor_does_not_change_a_key)
{
    const struct stream_key edited = read_key(edited_files[_i]);
    const struct stream_key plain =
        read_key((struct key_file)FILE_OF(SECRET "\n"));
    const struct stream_key released =
        hash_of((struct key_file)FILE_OF(SECRET));
    const struct stream_key former = hash_of(edited_files[_i]);

    stream_example_write(&example, &released, &memory);
    ck_assert_int_eq(verify(&edited), 0);
    stream_example_write(&example, &edited, &memory);
    ck_assert_int_eq(verify(&plain), 0);
    stream_example_write(&example, &former, &memory);
    ck_assert_int_eq(verify(&edited), 0);
    expect_refusal(&plain, "the key is wrong");
    stream_example_write(&example, &other_key, &memory);
    expect_refusal(&edited, "the key is wrong");
}
END_TEST

/* They are binary, or have no bytes to spare. */
static const struct key_file exact_files[] = {
    FILE_OF(" \x01" SECRET " "),
    FILE_OF(" \xff" SECRET " "),
    FILE_OF("\xff\xfe" SECRET " "),
    FILE_OF("0123456789abcdef0123456789abcde "),
    FILE_OF("\xef\xbb\xbf"
            "0123456789abcdef0123456789abc"),
};

START_TEST(every_byte_of_another_key_counts)
{
    const struct stream_key exact = read_key(exact_files[_i]);
    const struct stream_key released = hash_of(exact_files[_i]);

    ck_assert_mem_eq(exact.bytes, released.bytes, sizeof exact.bytes);
    ck_assert(!exact.has_former);
}
END_TEST

START_TEST(no_name_leaves_the_tree)
{
    static const char *const texts[] = { "", ".", "..", "../x", "/x", "s/x" };
    static const uint32_t parents[] = { EXAMPLE_SYMLINK, EXAMPLE_REMOVED,
                                        EXAMPLE_FILE, 99 };

    for (size_t i = 0; i < 2 * (sizeof texts / sizeof *texts); i++) {
        example.plan.names[0].text[i % 2] = texts[i / 2];
        expect_invalid("contains a slash");
    }
    for (size_t i = 0; i < sizeof parents / sizeof *parents; i++) {
        example.plan.names[0].parent[STREAM_GOAL] = parents[i];
        expect_invalid("not a directory of the tree");
    }
    example.plan.names[1].parent[STREAM_GOAL] = EXAMPLE_MOVED;
    expect_invalid("cycle");
    example.plan.nodes[EXAMPLE_FILE].type = S_IFDIR;
    expect_invalid("too many names");
    example.header.base_origin = 0;
    expect_invalid("refers to an existing file");
    example.header.name[1] = '/';
    expect_invalid("name of the snapshot");
}
END_TEST

START_TEST(contents_must_match_the_plan)
{
    example.records[3] = example.records[4];
    example.records[3].node = EXAMPLE_SYMLINK;
    example.records[2].inode.size = 1000;
    expect_invalid("outside its file");
    example.records[5].length++;
    expect_invalid("outside its file");
    example.records[5].offset--;
    expect_invalid("out of order");
    example.records[1].node = EXAMPLE_MOVED;
    expect_invalid("out of order");
    example.records[3].inode.size = UINT64_MAX;
    expect_invalid("exceeds its limit");
    example.n_records = 3;
    expect_invalid("ends before its last file");
}
END_TEST

START_TEST(the_depth_is_limited)
{
    struct stream_name name = { .text = { "deep", nullptr } };

    for (unsigned depth = 1; depth <= STREAM_DEPTH_MAX + (unsigned)_i;
         depth++) {
        ck_assert_int_eq(
            stream_plan_add_node(&example.plan,
                                 (struct stream_node){ .type = S_IFDIR }),
            0);
        ck_assert_int_eq(stream_plan_add_name(&example.plan, name), 0);
        name.parent[STREAM_BASE] = EXAMPLE_FILE + depth;
    }
    stream_example_write(&example, nullptr, &memory);
    ck_assert_int_eq(verify(nullptr), _i == 0 ? 0 : -EBADMSG);
    ck_assert_int_eq(
        strncmp(stream_plan_path(&example.plan, 4000, STREAM_BASE).text,
                ".../deep/", 9),
        0);
}
END_TEST

static int continue_with(const struct stream_key *with, uint64_t numbering)
{
    struct stream_writer *writer;
    struct stream_position next;
    int rc;

    memory.size = memory.ends[DATA_FRAME];
    ck_assert_int_eq(
        stream_writer_new(stream_memory_sink(&memory), with, &writer, &msg), 0);
    rc = stream_writer_continue(writer, &memory.marks[DATA_FRAME], numbering,
                                &next);
    if (rc == 0) {
        ck_assert_uint_eq(next.offset, 400);
        stream_example_finish(&example, 5, writer);
    }
    stream_writer_free(writer);
    return rc;
}

START_TEST(another_writer_continues_after_a_mark)
{
    stream_example_write(&example, keys[_i], &memory);
    ck_assert_int_eq(continue_with(keys[_i], 78), -ESTALE);
    ck_assert_int_eq(continue_with(keys[1 - _i], 77), -ESTALE);
    ck_assert_int_eq(continue_with(&other_key, 77), -ESTALE);
    ck_assert_int_eq(continue_with(keys[_i], 77), 0);
    ck_assert_int_eq(verify(keys[_i]), 0);
}
END_TEST

/* A mark begins with the version, in little-endian hexadecimal. */
START_TEST(a_mark_of_version_2_is_continued_but_none_of_version_1)
{
    stream_example_write(&example, nullptr, &memory);
    memory.marks[DATA_FRAME].text[1] = '1';
    ck_assert_int_eq(continue_with(nullptr, 77), -ESTALE);
    memory.marks[DATA_FRAME].text[1] = '2';
    ck_assert_int_eq(continue_with(nullptr, 77), 0);
}
END_TEST

START_TEST(a_long_frame_is_compressed_if_a_part_of_it_shrinks)
{
    static uint64_t words[1u << 17];

    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        words[i] = mix64(i);
    }
    ck_assert_uint_eq(frame_compress((uint8_t *)words, sizeof words),
                      sizeof words);
    memset(&words[100000], 0, sizeof words / 8);
    ck_assert_uint_lt(frame_compress((uint8_t *)words, sizeof words),
                      sizeof words / 10 * 9);
}
END_TEST

START_TEST(a_mistyped_token_is_refused)
{
    struct stream_token_text text =
        stream_token_print(&(struct stream_token){ 1, 2, 3, { 4, 5 } });
    struct stream_token token;

    ck_assert_int_eq(stream_token_parse(text.text, &token), 0);
    ck_assert_uint_eq(token.next.offset, 5);
    text.text[50] = '9';
    ck_assert_int_eq(stream_token_parse(text.text, &token), -EINVAL);
}
END_TEST

static void check_meter(struct meter_text shown, const char *expected)
{
    ck_assert_str_eq(shown.text, expected);
}

START_TEST(the_meter_shows_rate_and_time_left)
{
    struct meter meter = { .total.size = 400u << 20, .done.size = 100u << 20 };

    check_meter(meter_describe(&meter, 1000),
                "100 MiB of 400 MiB, 100 MiB/s, 3 s left");
    check_meter(meter_describe(&meter, 200000),
                "100 MiB of 400 MiB, 512 KiB/s, 10 min left");
    meter.older = (struct meter_sample){ { 50u << 20, 0 }, 199500 };
    check_meter(meter_describe(&meter, 200000),
                "100 MiB of 400 MiB, 100 MiB/s, 3 s left");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replication_stream");
    TCase *tc = tcase_create("replication_stream");

    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, the_reader_returns_what_was_written, 0, 2);
    tcase_add_loop_test(
        tc, any_flipped_bit_and_any_other_length_is_found_without_the_key, 0,
        2);
    tcase_add_test(tc, frames_must_be_in_order_and_of_one_stream);
    tcase_add_test(tc, a_key_authenticates_the_stream);
    tcase_add_loop_test(tc, an_editor_does_not_change_a_key, 0,
                        sizeof edited_files / sizeof *edited_files);
    tcase_add_loop_test(tc, every_byte_of_another_key_counts, 0,
                        sizeof exact_files / sizeof *exact_files);
    tcase_add_test(tc, no_name_leaves_the_tree);
    tcase_add_test(tc, contents_must_match_the_plan);
    tcase_add_loop_test(tc, the_depth_is_limited, 0, 2);
    tcase_add_loop_test(tc, another_writer_continues_after_a_mark, 0, 2);
    tcase_add_test(tc, a_mark_of_version_2_is_continued_but_none_of_version_1);
    tcase_add_test(tc, a_long_frame_is_compressed_if_a_part_of_it_shrinks);
    tcase_add_test(tc, a_mistyped_token_is_refused);
    tcase_add_test(tc, the_meter_shows_rate_and_time_left);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
