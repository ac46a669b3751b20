#include "tests/lib/file_fake.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/object/objio_impl.h"
#include "common/object/placement.h"
#include "common/object/policy.h"
#include "tests/lib/file_shard.h"

static struct file_store *open_mount(struct file_fake *fake, unsigned index)
{
    struct fake_mount *mount = &fake->mounts[index];
    struct file_store_config config = { .objio = fake->objio,
                                        .meta = &mount->meta,
                                        .session = (struct session *)mount,
                                        .policy = *fake->config.policy,
                                        .cache_size = fake->config.cache_size };

    if (mount->store != NULL) {
        return mount->store;
    }
    config.writeback_ms = fake->config.writeback_ms;
    mount->fake = fake;
    mount->session = index + 1;
    file_shard_connect(&mount->meta);
    if (file_store_new(&config, &mount->store) != 0) {
        abort();
    }
    return mount->store;
}

struct file_fake *file_fake_new(const struct file_fake_config *config)
{
    struct file_fake *fake = calloc(1, sizeof *fake);
    struct placement_node nodes[FAKE_FILE_NODES];
    struct objio_config objio = { 0 };
    int rc;

    assert(fake != NULL);
    fake->config = *config;
    fake->page = 8192;
    fake->nodes = file_nodes_new(config->discard);
    (void)pthread_mutex_init(&fake->meta_lock, NULL);
    for (uint32_t i = 0; i < FAKE_FILE_NODES; i++) {
        nodes[i].id = i + 1;
        nodes[i].zone = 0;
        nodes[i].weight = 100;
    }
    rc = placement_new(nodes, FAKE_FILE_NODES, FAKE_FILE_NODES,
                       &fake->placement);
    assert(rc == 0);
    objio.io = file_nodes_io(fake->nodes);
    objio.placement = fake->placement;
    objio.layout = LAYOUT;
    objio.timeout_ms = config->timeout_ms != 0 ? config->timeout_ms : 20000;
    objio.is_hard = config->is_hard;
    rc = objio_new(&objio, &fake->objio);
    assert(rc == 0);
    (void)open_mount(fake, 0);
    return fake;
}

void file_fake_free(struct file_fake *fake)
{
    for (unsigned i = 0; i < 2; i++) {
        file_store_free(fake->mounts[i].store);
    }
    objio_free(fake->objio);
    placement_unref(fake->placement);
    file_nodes_free(fake->nodes);
    for (size_t i = 0; i < INO_MAX; i++) {
        for (size_t j = 0; j < fake->inodes[i].n; j++) {
            free(fake->inodes[i].extents[j].data);
        }
        free(fake->inodes[i].extents);
    }
    (void)pthread_mutex_destroy(&fake->meta_lock);
    free(fake);
}

struct file_store *file_fake_store(struct file_fake *fake)
{
    return fake->mounts[0].store;
}

struct file_store *file_fake_second_store(struct file_fake *fake)
{
    return open_mount(fake, 1);
}

void file_fake_set_node(struct file_fake *fake,
                        uint32_t node,
                        enum file_fake_mode mode)
{
    file_nodes_set(fake->nodes, node, mode);
}

void file_fake_set_delay(struct file_fake *fake, int64_t delay_ms)
{
    file_nodes_set_delay(fake->nodes, delay_ms);
}

void file_fake_allow_narrowing(struct file_fake *fake)
{
    write_outage_allow_narrowing(fake->objio, true);
}

void file_fake_set_timeout(struct file_fake *fake, int64_t timeout_ms)
{
    __atomic_store_n(&fake->objio->config.timeout_ms, timeout_ms,
                     __ATOMIC_RELAXED);
}

int64_t file_fake_take_waited_ms(struct file_fake *fake)
{
    return file_nodes_take_waited_ms(fake->nodes);
}

void file_fake_set_all(struct file_fake *fake, enum file_fake_mode mode)
{
    for (uint32_t i = 1; i <= FAKE_FILE_NODES; i++) {
        file_nodes_set(fake->nodes, i, mode);
    }
}

void file_fake_restart_all(struct file_fake *fake, bool lose)
{
    file_nodes_restart(fake->nodes, lose);
}

void file_fake_replace_session(struct file_fake *fake)
{
    file_store_session_lost(file_fake_store(fake));
    fake->mounts[0].session += 100;
}

void file_fake_fail_commits(struct file_fake *fake,
                            unsigned n,
                            int rc,
                            bool applied)
{
    (void)pthread_mutex_lock(&fake->meta_lock);
    fake->n_failures = n;
    fake->failure_rc = rc;
    fake->failure_applied = applied;
    (void)pthread_mutex_unlock(&fake->meta_lock);
}

void file_fake_set_clone_error(struct file_fake *fake, int rc)
{
    (void)pthread_mutex_lock(&fake->meta_lock);
    fake->clone_error = rc;
    (void)pthread_mutex_unlock(&fake->meta_lock);
}

void file_fake_set_reaping(struct file_fake *fake, bool reaping)
{
    (void)pthread_mutex_lock(&fake->meta_lock);
    fake->reaping = reaping;
    (void)pthread_mutex_unlock(&fake->meta_lock);
}

void file_fake_change_name(struct file_fake *fake)
{
    (void)__atomic_add_fetch(&fake->now, 1, __ATOMIC_SEQ_CST);
}

void file_fake_unlink(struct file_fake *fake, uint64_t ino)
{
    (void)pthread_mutex_lock(&fake->meta_lock);
    fake->inodes[ino].is_gone = true;
    (void)pthread_mutex_unlock(&fake->meta_lock);
}

void file_fake_set_page(struct file_fake *fake, size_t n_extents)
{
    (void)pthread_mutex_lock(&fake->meta_lock);
    fake->page = n_extents;
    (void)pthread_mutex_unlock(&fake->meta_lock);
}

void file_fake_attr(struct file_fake *fake,
                    uint64_t ino,
                    struct file_attr *ret_attr)
{
    (void)pthread_mutex_lock(&fake->meta_lock);
    *ret_attr = fake->inodes[ino].attr;
    (void)pthread_mutex_unlock(&fake->meta_lock);
}

void file_fake_set(struct file_fake *fake,
                   uint64_t ino,
                   struct file_set *ret_set)
{
    (void)pthread_mutex_lock(&fake->meta_lock);
    *ret_set = fake->inodes[ino].set;
    (void)pthread_mutex_unlock(&fake->meta_lock);
}

size_t file_fake_extents(struct file_fake *fake, uint64_t ino)
{
    size_t n;

    (void)pthread_mutex_lock(&fake->meta_lock);
    n = fake->inodes[ino].n;
    (void)pthread_mutex_unlock(&fake->meta_lock);
    return n;
}

uint32_t file_fake_policy(struct file_fake *fake, uint64_t ino)
{
    const struct fake_inode *inode = &fake->inodes[ino];
    uint32_t policy = 0;

    (void)pthread_mutex_lock(&fake->meta_lock);
    for (size_t i = 0; i < inode->n; i++) {
        uint32_t object = inode->extents[i].object;
        const struct object_info *info = &fake->objects[object].info;
        uint32_t this = object != 0 ? policy_pack(info->k, info->m) : 0;

        if (i > 0 && this != policy) {
            policy = 0;
            break;
        }
        policy = this;
    }
    (void)pthread_mutex_unlock(&fake->meta_lock);
    return policy;
}

void file_fake_counts(struct file_fake *fake, struct file_fake_counts *ret)
{
    (void)pthread_mutex_lock(&fake->meta_lock);
    *ret = fake->counts;
    ret->inline_size = fake->objects[0].live;
    (void)pthread_mutex_unlock(&fake->meta_lock);
    file_nodes_count(fake->nodes, ret);
}
