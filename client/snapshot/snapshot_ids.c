/* In the directory, a group is a symbolic link, because that is created
 * atomically. Its name is the group's number, and its target has the fields,
 * all in hex. NFS clients hold ids across upgrades, so the hash and the layout
 * of an id must not change. */
#include "client/snapshot/snapshot_ids.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"
#include "common/thread/lock_guard.h"

#include "client/api/snapshot_find.h"
#include "client/api/snapshot_id.h"

/* The bits of an id that come from the inode number. */
constexpr uint64_t LOW_MASK = (UINT64_C(1) << 24) - 1;

constexpr unsigned HEX_SIZE = 17;
constexpr int LOG_PERIOD_MS = 60000;

enum field {
    SNAPSHOT,
    HIGH_BITS,
    TOP,
    FLAGS,
    N_FIELDS
};

enum flag {
    IS_MASKED = 1,
    IS_TOP = 2, /* instead of TOP, or each directory would need a group */
    VARIANT = 4 /* the unit of a number in the remaining bits */
};

struct group {
    struct hash_link link;
    uint64_t number REBUILT; /* an id without its low bits */
    uint64_t fields[N_FIELDS] REBUILT;
    bool is_saved REBUILT;
};

static uint64_t number_of(const struct group *group)
{
    uint64_t hash = N_FIELDS;

    for (size_t i = 0; i < N_FIELDS; i++) {
        hash = mix64(hash ^ group->fields[i]);
    }
    return (hash & INT64_MAX & ~LOW_MASK) | ino_in_realm(0, INO_REALM_RESERVED);
}

static void name_of(uint64_t number, char ret_name[HEX_SIZE])
{
    (void)snprintf(ret_name, HEX_SIZE, "%016" PRIx64, number);
}

/* Returns the table's copy, or NULL when out of memory. */
static struct group *add_locked(struct snapshot_ids *ids,
                                const struct group *group)
{
    struct group *added = malloc(sizeof *added);

    if (added != nullptr) {
        *added = *group;
        hash_table_insert(&ids->groups, &added->link, hash_u64(added->number));
    }
    return added;
}

/* Returns NULL if the link is missing or damaged. */
static struct group *load_locked(struct snapshot_ids *ids, uint64_t number)
{
    struct group group = { .number = number, .is_saved = true };
    char text[N_FIELDS * HEX_SIZE] = "";
    char name[HEX_SIZE];
    char *rest = text;

    name_of(number, name);
    if (readlinkat(dirfd(ids->dir), name, text, sizeof text - 1) <= 0) {
        return nullptr;
    }
    for (size_t i = 0; i < N_FIELDS; i++) {
        group.fields[i] = strtoull(rest, &rest, 16);
    }
    if (number_of(&group) != number) {
        (void)unlinkat(dirfd(ids->dir), name, 0);
        return nullptr;
    }
    return add_locked(ids, &group);
}

/* A failure of the local disk must not make snapshots unreadable. */
static void save_locked(struct snapshot_ids *ids, struct group *group)
{
    static struct log_limit limit;
    char text[N_FIELDS * HEX_SIZE];
    char name[HEX_SIZE];
    uint64_t dropped;
    int error;

    name_of(group->number, name);
    (void)snprintf(text, sizeof text,
                   "%" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64,
                   group->fields[SNAPSHOT], group->fields[HIGH_BITS],
                   group->fields[TOP], group->fields[FLAGS]);
    group->is_saved =
        (symlinkat(text, dirfd(ids->dir), name) == 0 || errno == EEXIST) &&
        fsync(dirfd(ids->dir)) == 0;
    error = errno;
    if (!group->is_saved && log_limit_allow(&limit, LOG_PERIOD_MS, &dropped)) {
        log_warn("file handles in snapshots will not outlast this process "
                 "error=\"%s\"",
                 err_text(error));
    }
}

/* During an upgrade, the old process still adds groups to the directory. */
static struct group *find_locked(struct snapshot_ids *ids, uint64_t number)
{
    struct group *group = HASH_ENTRY(
        hash_table_find(&ids->groups, hash_u64(number)), struct group, link);

    return group == nullptr && ids->dir != nullptr ? load_locked(ids, number)
                                                   : group;
}

void snapshot_ids_init(struct snapshot_ids *ids)
{
    *ids = (struct snapshot_ids){ .dir = nullptr };
    (void)pthread_mutex_init(&ids->lock, nullptr);
}

void snapshot_ids_close(struct snapshot_ids *ids)
{
    HASH_TABLE_FOR_EACH (link, &ids->groups) {
        free(HASH_ENTRY(link, struct group, link));
    }
    hash_table_close(&ids->groups);
    if (ids->dir != nullptr) {
        (void)closedir(ids->dir);
    }
    (void)pthread_mutex_destroy(&ids->lock);
}

/* All groups are loaded, so that pruning finds them. */
void snapshot_ids_keep(struct snapshot_ids *ids, DIR *dir)
{
    const struct dirent *entry;

    LOCK_GUARD(&ids->lock);
    assert(ids->dir == nullptr);
    ids->dir = dir;
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): the lock guards the stream */
    while ((entry = readdir(dir)) != nullptr) {
        (void)find_locked(ids, strtoull(entry->d_name, nullptr, 16));
    }
}

int snapshot_ids_encode(struct snapshot_ids *ids,
                        const struct snapshot_key *key,
                        unsigned variant,
                        uint64_t *ret_id)
{
    bool is_top = key->top == key->ino;
    struct group wanted = { .is_saved = false };
    struct group *group;

    wanted.fields[SNAPSHOT] = key->snapshot;
    wanted.fields[HIGH_BITS] = key->ino & ~LOW_MASK;
    wanted.fields[TOP] = is_top ? 0 : key->top;
    wanted.fields[FLAGS] = (uint64_t)variant * VARIANT |
                           (is_top ? IS_TOP : 0u) |
                           (key->is_masked ? IS_MASKED : 0u);
    wanted.number = number_of(&wanted);
    LOCK_GUARD(&ids->lock);
    group = find_locked(ids, wanted.number);
    group = group != nullptr ? group : add_locked(ids, &wanted);
    if (group == nullptr) {
        return -ENOMEM;
    }
    if (memcmp(group->fields, wanted.fields, sizeof wanted.fields) != 0) {
        return -EEXIST;
    }
    if (ids->dir != nullptr && !group->is_saved) {
        save_locked(ids, group);
    }
    *ret_id = group->number | (key->ino & LOW_MASK);
    assert(fs_is_snapshot(*ret_id));
    return 0;
}

int snapshot_ids_decode(struct snapshot_ids *ids,
                        uint64_t id,
                        struct snapshot_key *ret_key)
{
    LOCK_GUARD(&ids->lock);
    const struct group *group = find_locked(ids, id & ~LOW_MASK);

    if (group == nullptr) {
        return -ESTALE;
    }
    ret_key->snapshot = group->fields[SNAPSHOT];
    ret_key->ino = group->fields[HIGH_BITS] | (id & LOW_MASK);
    ret_key->top = (group->fields[FLAGS] & IS_TOP) != 0 ? ret_key->ino
                                                        : group->fields[TOP];
    ret_key->is_masked = (group->fields[FLAGS] & IS_MASKED) != 0;
    return 0;
}

void snapshot_ids_prune(struct snapshot_ids *ids,
                        const Gabion__ListSnapshotsReply *list)
{
    LOCK_GUARD(&ids->lock);
    HASH_TABLE_FOR_EACH (link, &ids->groups) {
        struct group *group = HASH_ENTRY(link, struct group, link);
        char name[HEX_SIZE];

        if (group->fields[SNAPSHOT] == 0 ||
            snapshot_find_number(list, group->fields[SNAPSHOT]) != nullptr) {
            continue;
        }
        if (ids->dir != nullptr) {
            name_of(group->number, name);
            (void)unlinkat(dirfd(ids->dir), name, 0);
        }
        hash_table_remove(&ids->groups, link);
        free(group);
    }
}
