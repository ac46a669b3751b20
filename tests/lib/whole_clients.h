/* For tests of client/api/fs_whole.h: two such clients and one that uses
 * client/api/fs.h as a mount does, on nodes that run in this process. Each test
 * has a directory of its own. The helpers fail the test on an error. */
#pragma once

#include <check.h>

#include "tests/lib/node_world.h"

#include "client/api/fs_whole.h"

#define OK(call)           ck_assert_int_eq(call, 0)
#define FAILS(call, error) ck_assert_int_eq(call, -(error))

constexpr size_t KIB = (size_t)1 << 10;
constexpr size_t MIB = (size_t)1 << 20;

constexpr size_t CACHE_SIZE = 32 * MIB;

/* Sizes of a file that is inline, of one that is a short object, and of one
 * that is staged. A stripe has 256 KiB. */
constexpr size_t INLINE_SIZE = 4 * KIB;
constexpr size_t SHORT_SIZE = 100 * KIB;
constexpr size_t STAGED_SIZE = 3 * MIB + 17;

#define ANY    ((struct fs_condition){ .kind = FS_IF_ANY })
#define ABSENT ((struct fs_condition){ .kind = FS_IF_ABSENT })

extern struct node_world world; /* three nodes, two shards */
extern struct client *one;
extern struct client *two;
extern struct fs_caller mounted; /* the superuser; takes exclusive leases */
extern uint64_t dir;             /* the test's directory, in shard 0 */

/* Add a test case that starts the cluster and gives each test a directory. */
TCase *add_whole_case(Suite *suite);

/* A name in `dir`. */
struct fs_name at(const char *name);

struct fs_condition unchanged(const struct fs_info *info);

/* Properties whose annotation is the text, which is borrowed. */
struct fs_properties noted(const char *text);
void expect_note(const struct fs_info *info, const char *text);

/* Create a subdirectory of `dir` in the shard. */
uint64_t make_dir(const char *name, uint32_t shard);

/* Set the storage policy of an inode through the mount. */
void set_policy(uint64_t ino, const char *policy);

/* A *pattern* is an endless sequence of bytes, identified by a seed. */
void fill_pattern(unsigned seed, uint64_t offset, uint8_t *data, size_t size);

/* Append the start of a pattern. Returns the first error. */
int write_pattern(struct fs_draft *draft, unsigned seed, size_t size);

/* A draft with the start of a pattern, which the caller frees. */
struct fs_draft *make_draft(struct client *client,
                            uint64_t directory,
                            unsigned seed,
                            size_t size);

/* Publish a draft without an annotation. `ret_info` may be NULL. */
int publish(struct fs_draft *draft,
            struct fs_name name,
            struct fs_condition condition,
            struct fs_info *ret_info);

/* Publish the start of a pattern through `one`, unconditionally. */
struct fs_info put(struct fs_name name, unsigned seed, size_t size);

struct fs_reader *open_reader(struct client *client, struct fs_name name);

/* Whether `size` bytes at `offset` can be read, and are those of the pattern
 * from `pattern_offset` on. */
bool has_pattern(struct fs_reader *reader,
                 uint64_t offset,
                 size_t size,
                 unsigned seed,
                 uint64_t pattern_offset);

/* Assert through `two` that the file is the start of a pattern. */
void expect_file(struct fs_name name, unsigned seed, size_t size);

/* Write the pattern's bytes to the same range of a file, through the mount. */
void mount_write(uint64_t ino, unsigned seed, uint64_t offset, size_t size);

/* Pause between two tests of a condition. Fails the test if the condition has
 * been awaited for too long. `*since_ms` is 0 at first. */
void keep_waiting(int64_t *since_ms);
