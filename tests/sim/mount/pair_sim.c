#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include "tests/sim/mount/pair_sim.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "tests/sim/mount/calls_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/space_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/fs/client.h"

struct mount_sim *writer;
struct mount_sim *other;

static char folder[64];

struct client *pair_client(struct mount_sim *mount)
{
    return mount_sim_begin(mount).context->client;
}

/* Create a top-level directory, and return its shard. */
static uint32_t make_directory(const char *path)
{
    uint64_t ino;

    ck_assert_int_eq(mount_sim_mkdir(writer, path), 0);
    ck_assert_int_eq(mount_sim_find(writer, path, &ino), 0);
    return meta_client_shard(pair_client(writer)->meta, ino);
}

void pair_begin(uint64_t seed, uint32_t n_shards)
{
    char far[] = "A";
    uint32_t shard;

    /* No session_marker: all simulations have the same cluster and sessions. */
    /* NOLINTBEGIN(concurrency-mt-unsafe): there is one thread. */
    (void)setenv("XDG_STATE_HOME", "/dev/null", 1);
    (void)setenv("XDG_RUNTIME_DIR", "/dev/null", 1);
    /* NOLINTEND(concurrency-mt-unsafe) */
    (void)snprintf(folder, sizeof folder, "%s/gabion-pair-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    thread_sim_begin(seed, (unsigned)(seed % 4 * 8));
    space_sim_set(SPACE_SIM_AMPLE);
    shards_sim_open(folder, n_shards);
    writer = mount_sim_new(true, n_shards);
    other = mount_sim_new(false, n_shards);
    shard = make_directory("d");
    while (make_directory(far) == shard && n_shards > 1) {
        far[0]++;
    }
    ck_assert_int_eq(mount_sim_rename(writer, far, "d/far"), 0);
    ck_assert_int_eq(mount_sim_chdir(writer, "d"), 0);
}

void pair_end(void)
{
    ck_assert_int_eq(mount_sim_free(writer), 0);
    ck_assert_int_eq(mount_sim_free(other), 0);
    shards_sim_close();
    thread_sim_end();
    ck_assert_int_eq(rmdir(folder), 0);
}

/* The caller frees the bytes. */
static uint8_t *content(char tag, size_t size)
{
    uint8_t *data = malloc(size + 1);

    ck_assert_ptr_nonnull(data);
    for (size_t i = 0; i < size; i++) {
        data[i] = (uint8_t)((size_t)tag + i % 251);
    }
    return data;
}

static int write_file(struct mount_sim *mount,
                      const char *path,
                      bool is_new,
                      char tag,
                      size_t size)
{
    uint8_t *data = content(tag, size);
    int rc = mount_sim_write(mount, path, is_new, false, data, size);

    free(data);
    return rc;
}

int pair_put(struct mount_sim *mount, const char *path, char tag, size_t size)
{
    return write_file(mount, path, true, tag, size);
}

int pair_overwrite(struct mount_sim *mount,
                   const char *path,
                   char tag,
                   size_t size)
{
    return write_file(mount, path, false, tag, size);
}

bool pair_has(const char *path, char tag, size_t size)
{
    uint8_t *expected = content(tag, size);
    uint8_t *data = content(0, size);
    size_t n = size + 1;
    char full[64];
    struct stat stat;
    bool has;

    (void)snprintf(full, sizeof full, "/d/%s", path);
    has = mount_sim_read(other, full, data, &n, &stat) == 0 && n == size &&
          memcmp(data, expected, size) == 0;
    free(expected);
    free(data);
    return has;
}

struct search {
    char path[56];
    char *name; /* in `path`: a prefix, then the entry that has it */
};

static void complete_name(void *context, const char *name)
{
    struct search *search = context;

    if (strncmp(name, search->name, strlen(search->name)) == 0) {
        (void)snprintf(search->name,
                       sizeof search->path -
                           (size_t)(search->name - search->path),
                       "%s", name);
    }
}

bool pair_has_conflict(const char *path, char tag, size_t size)
{
    bool is_far = strchr(path, '/') != nullptr;
    struct search search;

    (void)snprintf(search.path, sizeof search.path, "%s.conflict-", path);
    search.name = search.path + (is_far ? strlen("far/") : 0);
    return mount_sim_list(other, is_far ? "/d/far" : "/d", complete_name,
                          &search) == 0 &&
           pair_has(search.path, tag, size);
}

int pair_sync(void)
{
    struct errmsg msg;

    return fs_syncfs(pair_client(writer), &msg);
}

void pair_wait_s(unsigned seconds)
{
    while (seconds-- > 0) {
        thread_sim_sleep_ms(1000);
        shards_sim_keep();
    }
}

void pair_set_paused(bool is_paused)
{
    calls_sim_set_fault(pair_client(writer)->meta,
                        is_paused ? CALLS_SIM_PARTITION : CALLS_SIM_NONE);
}

void pair_set_nodes(uint32_t n, enum file_fake_mode mode)
{
    for (uint32_t node = 1; node <= n; node++) {
        file_nodes_set(mount_sim_nodes(), node, mode);
    }
}

void pair_refuse_objects(void)
{
    struct object_id id;

    session_new_object(pair_client(writer)->session, 0, &id);
    shards_sim_refuse_objects(&id);
}
