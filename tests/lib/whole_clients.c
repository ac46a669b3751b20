#include "tests/lib/whole_clients.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/crypto/key_file.h"
#include "common/mix64.h"

/* Not a divisor of a stripe or of a chunk. */
constexpr size_t PIECE_SIZE = 60000;

struct node_world world;
struct client *one;
struct client *two;
struct fs_caller mounted;
uint64_t dir;

static struct client *connect_client(bool leases)
{
    static char *const seeds[] = { world.addresses[1] };
    const struct client_config config = { .seeds = seeds,
                                          .n_seeds = 1,
                                          .subdir = "",
                                          .timeout_ms = NODE_WORLD_PATIENCE_MS,
                                          .leases = leases,
                                          .whole_files_only = !leases,
                                          .cache_size = CACHE_SIZE,
                                          .atime = ATIME_NONE };
    struct errmsg msg = { "" };
    struct client *client = nullptr;
    int rc = fs_connect(&config, nullptr, &client, &msg);

    ck_assert_msg(rc == 0, "%s", msg.text);
    return client;
}

static void start_cluster(void)
{
    node_world_init(&world, 3, 2, "rewrite_after=1");
    for (uint32_t node = 1; node <= 3; node++) {
        OK(key_file_save(node_world_path(&world, "keys%u", node, 0),
                         "1 00112233445566778899aabbccddeeff"
                         "00112233445566778899aabbccddeeff\n",
                         nullptr));
    }
    one = connect_client(false);
    two = connect_client(false);
    mounted = (struct fs_caller){ .client = connect_client(true), .pid = 1 };
}

static void stop_cluster(void)
{
    OK(fs_disconnect(one));
    OK(fs_disconnect(two));
    OK(fs_disconnect(mounted.client));
    node_world_close(&world);
}

static void make_test_dir(void)
{
    static unsigned n_tests;
    char name[16];

    (void)snprintf(name, sizeof name, "test%u", n_tests++);
    dir = fs_root(one);
    dir = make_dir(name, 0);
}

TCase *add_whole_case(Suite *suite)
{
    TCase *calls = tcase_create("calls");

    /* All tests share the nodes, whose threads would not survive a fork. */
    (void)setenv("CK_FORK", "no", 1); /* NOLINT(concurrency-mt-unsafe) */
    tcase_add_unchecked_fixture(calls, start_cluster, stop_cluster);
    tcase_add_checked_fixture(calls, make_test_dir, nullptr);
    suite_add_tcase(suite, calls);
    return calls;
}

/* ----------------------------------------------------------------- helpers */

struct fs_name at(const char *name)
{
    return (struct fs_name){ dir, name };
}

struct fs_condition unchanged(const struct fs_info *info)
{
    return (struct fs_condition){ FS_IF_CONTENT, info->ino,
                                  info->content_version };
}

struct fs_properties noted(const char *text)
{
    return (struct fs_properties){
        .mode = 0750,
        .uid = 1000,
        .gid = 2000,
        .annotation = { (const uint8_t *)text, strlen(text) },
    };
}

void expect_note(const struct fs_info *info, const char *text)
{
    ck_assert_uint_eq(info->annotation.size, strlen(text));
    ck_assert(text[0] == '\0' ||
              memcmp(info->annotation.data, text, strlen(text)) == 0);
}

uint64_t make_dir(const char *name, uint32_t shard)
{
    const struct fs_placement placement = { .slot =
                                                shard * METADATA_SLOTS / 2 };
    const struct fs_properties properties = noted("");
    struct fs_info made;
    struct fs_info seen;

    OK(fs_whole_mkdir(one, at(name), &properties, &placement, &made));
    OK(fs_whole_stat(one, made.ino, &seen)); /* awaits the shard's migration */
    ck_assert_uint_eq(seen.shard, shard);
    return made.ino;
}

void set_policy(uint64_t ino, const char *policy)
{
    OK(fs_setxattr(&mounted, ino, "gabion.policy", policy, strlen(policy), 0));
}

void fill_pattern(unsigned seed, uint64_t offset, uint8_t *data, size_t size)
{
    for (size_t done = 0; done < size;) {
        uint64_t word = mix64((uint64_t)seed << 40 | (offset + done) / 8);
        size_t skip = (offset + done) % 8;
        size_t n = MIN(8 - skip, size - done);

        memcpy(data + done, (const uint8_t *)&word + skip, n);
        done += n;
    }
}

int write_pattern(struct fs_draft *draft, unsigned seed, size_t size)
{
    uint8_t piece[PIECE_SIZE];
    int rc = 0;

    for (size_t done = 0; rc == 0 && done < size; done += PIECE_SIZE) {
        size_t n = MIN(PIECE_SIZE, size - done);

        fill_pattern(seed, done, piece, n);
        rc = fs_draft_write(draft, piece, n);
    }
    return rc;
}

struct fs_draft *make_draft(struct client *client,
                            uint64_t directory,
                            unsigned seed,
                            size_t size)
{
    struct fs_draft *draft = nullptr;

    OK(fs_draft_new(client, directory, &draft));
    OK(write_pattern(draft, seed, size));
    return draft;
}

int publish(struct fs_draft *draft,
            struct fs_name name,
            struct fs_condition condition,
            struct fs_info *ret_info)
{
    const struct fs_properties properties = noted("");

    return fs_draft_publish(draft, name, condition, &properties, ret_info);
}

struct fs_info put(struct fs_name name, unsigned seed, size_t size)
{
    struct fs_draft *draft = make_draft(one, name.parent, seed, size);
    struct fs_info info;

    OK(publish(draft, name, ANY, &info));
    fs_draft_free(draft);
    return info;
}

struct fs_reader *open_reader(struct client *client, struct fs_name name)
{
    struct fs_reader *reader = nullptr;

    OK(fs_reader_open(client, name, FS_ANY_SPAN, &reader));
    return reader;
}

bool has_pattern(struct fs_reader *reader,
                 uint64_t offset,
                 size_t size,
                 unsigned seed,
                 uint64_t pattern_offset)
{
    uint8_t expected[PIECE_SIZE];
    uint8_t found[PIECE_SIZE];

    for (size_t done = 0; done < size; done += PIECE_SIZE) {
        size_t n = MIN(PIECE_SIZE, size - done);

        fill_pattern(seed, pattern_offset + done, expected, n);
        if (fs_reader_read(reader, offset + done, found, n) != 0 ||
            memcmp(found, expected, n) != 0) {
            return false;
        }
    }
    return true;
}

void expect_file(struct fs_name name, unsigned seed, size_t size)
{
    struct fs_reader *reader = open_reader(two, name);

    ck_assert_uint_eq(fs_reader_info(reader)->size, size);
    ck_assert(has_pattern(reader, 0, size, seed, 0));
    fs_reader_close(reader);
}

void mount_write(uint64_t ino, unsigned seed, uint64_t offset, size_t size)
{
    uint8_t *data = malloc(size);
    struct fs_file *file;

    ck_assert_ptr_nonnull(data);
    fill_pattern(seed, offset, data, size);
    OK(fs_open(&mounted, ino, O_WRONLY, &file));
    OK(fs_write(&mounted, file, offset, data, size));
    OK(fs_close(file, nullptr, nullptr));
    free(data);
}

void keep_waiting(int64_t *since_ms)
{
    *since_ms = *since_ms != 0 ? *since_ms : clock_mono_ms();
    ck_assert_int_lt(clock_mono_ms() - *since_ms, NODE_WORLD_PATIENCE_MS);
    (void)usleep(20000);
}
