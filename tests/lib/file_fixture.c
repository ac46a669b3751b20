#include "tests/lib/file_fixture.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static const struct objio_policy ec42 = { .k = 4,
                                          .m = 2,
                                          .unit = 256u * KIB,
                                          .min_write = 5 };

struct file_fake *fake;
uint8_t *bytes;
uint8_t *buffer;

static void start(struct file_fake_config config)
{
    config.policy = &ec42;
    config.cache_size = CACHE;
    fake = file_fake_new(&config);
    bytes = malloc(8 * MIB);
    buffer = malloc(8 * MIB);
    assert(bytes != NULL && buffer != NULL);
    for (uint32_t i = 0; i < 8 * MIB / 4; i++) {
        uint32_t word = i * 2654435761u + 1;

        memcpy(bytes + (size_t)i * 4, &word, 4);
    }
}

void setup(void)
{
    start((struct file_fake_config){ .n_shards = 1 });
}

void setup_shards(void)
{
    start((struct file_fake_config){ .n_shards = N_SHARDS });
}

void setup_without_writeback(void)
{
    start((struct file_fake_config){ .writeback_ms = INT32_MAX });
}

void setup_hard(void)
{
    start((struct file_fake_config){ .timeout_ms = HARD_TIMEOUT_MS,
                                     .is_hard = true,
                                     .writeback_ms = INT32_MAX });
}

static void teardown(void)
{
    struct file_fake_counts counts;

    file_fake_counts(fake, &counts);
    ck_assert_uint_eq(counts.n_errors, 0);
    file_fake_free(fake);
    free(bytes);
    free(buffer);
}

TCase *new_case(Suite *suite, const char *name, void (*fixture)(void))
{
    TCase *tcase = tcase_create(name);

    tcase_add_checked_fixture(tcase, fixture, teardown);
    tcase_set_timeout(tcase, 60);
    suite_add_tcase(suite, tcase);
    return tcase;
}

struct file *open_in(struct file_store *store, uint64_t ino)
{
    struct file_attr attr;
    struct file *file;

    ck_assert_int_eq(file_get(store, ino, &file), 0);
    file_fake_attr(fake, ino, &attr);
    file_revalidate(file, &attr);
    return file;
}

struct file *open_file(uint64_t ino)
{
    return open_in(file_fake_store(fake), ino);
}

struct file *create_file(uint64_t ino)
{
    struct file_attr attr = { 0 };
    struct file *file;

    ck_assert_int_eq(file_get(file_fake_store(fake), ino, &file), 0);
    file_created(file, &attr);
    return file;
}

int write_at(struct file *file, uint64_t offset, size_t length)
{
    return file_write(file, offset, length, bytes + offset % MIB, false);
}

bool reads_back(struct file *file, uint64_t offset, size_t length)
{
    size_t got = 0;

    return file_read(file, offset, length, buffer, &got) == 0 &&
           got == length && memcmp(buffer, bytes + offset % MIB, length) == 0;
}

struct file_fake_counts counts_now(void)
{
    struct file_fake_counts counts;

    file_fake_counts(fake, &counts);
    return counts;
}

struct file_attr shard_attr(uint64_t ino)
{
    struct file_attr attr;

    file_fake_attr(fake, ino, &attr);
    return attr;
}
