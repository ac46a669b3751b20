#include "gateway/events/open_changes.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"

static bool is_of_file(const Gabion__S3__OpenChange *change)
{
    return change->kind == OPEN_WRITE && !change->is_vacant;
}

void open_changes_init(struct open_changes *set)
{
    *set = (struct open_changes){ 0 };
    TAILQ_INIT(&set->by_age);
}

void open_changes_close(struct open_changes *set)
{
    HASH_TABLE_FOR_EACH (link, &set->table) {
        open_changes_remove(set, HASH_ENTRY(link, struct open_change, link));
    }
    assert(set->size == 0 && set->n_vacant == 0);
    hash_table_close(&set->table);
    hash_table_close(&set->writes);
}

int open_changes_add(struct open_changes *set,
                     const Gabion__S3__OpenChange *change)
{
    size_t size = gabion__s3__open_change__get_packed_size(change);
    struct open_change *copy = calloc(1, sizeof *copy);
    uint8_t *bytes = malloc(size + 1);

    if (copy != nullptr && bytes != nullptr) {
        copy->stored = gabion__s3__open_change__unpack(
            nullptr, gabion__s3__open_change__pack(change, bytes), bytes);
    }
    free(bytes);
    if (copy == nullptr || copy->stored == nullptr) {
        free(copy);
        return -ENOMEM;
    }
    copy->added_ms = clock_mono_ms();
    open_changes_remove(
        set, open_changes_find(set, change->kind, change->path, change->ino));
    hash_table_insert(
        &set->table, &copy->link,
        hash_buffer(change->kind, change->path.data, change->path.len));
    if (is_of_file(change)) {
        hash_table_insert(&set->writes, &copy->by_inode, hash_u64(change->ino));
    }
    TAILQ_INSERT_TAIL(&set->by_age, copy, by_age);
    set->size += size;
    set->n_vacant += change->is_vacant;
    return 0;
}

static bool is_at(const Gabion__S3__OpenChange *change,
                  Gabion__S3__OpenChange__Kind kind,
                  ProtobufCBinaryData path)
{
    return change->kind == kind && change->path.len == path.len &&
           memcmp(change->path.data, path.data, path.len) == 0;
}

struct open_change *open_changes_find(const struct open_changes *set,
                                      Gabion__S3__OpenChange__Kind kind,
                                      ProtobufCBinaryData path,
                                      uint64_t ino)
{
    uint64_t hash = hash_buffer(kind, path.data, path.len);

    HASH_TABLE_FOR_EACH_MATCH (link, &set->table, hash) {
        struct open_change *found = HASH_ENTRY(link, struct open_change, link);
        const Gabion__S3__OpenChange *stored = found->stored;

        if (is_at(stored, kind, path) && (ino == 0 || stored->ino == ino)) {
            return found;
        }
    }
    return nullptr;
}

struct open_change *open_changes_find_vacancy(const struct open_changes *set,
                                              ProtobufCBinaryData path)
{
    uint64_t hash = hash_buffer(OPEN_WRITE, path.data, path.len);

    HASH_TABLE_FOR_EACH_MATCH (link, &set->table, hash) {
        struct open_change *found = HASH_ENTRY(link, struct open_change, link);

        if (found->stored->is_vacant &&
            is_at(found->stored, OPEN_WRITE, path)) {
            return found;
        }
    }
    return nullptr;
}

struct open_change *open_changes_find_write(const struct open_changes *set,
                                            uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&set->writes, hash_u64(ino)),
                      struct open_change, by_inode);
}

void open_changes_remove(struct open_changes *set, struct open_change *change)
{
    if (change != nullptr) {
        size_t size = gabion__s3__open_change__get_packed_size(change->stored);

        assert(size <= set->size);
        set->size -= size;
        set->n_vacant -= change->stored->is_vacant;
        hash_table_remove(&set->table, &change->link);
        if (is_of_file(change->stored)) {
            hash_table_remove(&set->writes, &change->by_inode);
        }
        TAILQ_REMOVE(&set->by_age, change, by_age);
        assert(TAILQ_EMPTY(&set->by_age) == (set->table.n_entries == 0));
        gabion__s3__open_change__free_unpacked(change->stored, nullptr);
        free(change);
    }
}

void open_changes_remove_vacancies(struct open_changes *set)
{
    HASH_TABLE_FOR_EACH (link, &set->table) {
        struct open_change *change = HASH_ENTRY(link, struct open_change, link);

        open_changes_remove(set, change->stored->is_vacant ? change : nullptr);
    }
    assert(set->n_vacant == 0);
}

void open_changes_renew(struct open_changes *set, struct open_change *change)
{
    change->added_ms = clock_mono_ms();
    TAILQ_REMOVE(&set->by_age, change, by_age);
    TAILQ_INSERT_TAIL(&set->by_age, change, by_age);
}

void open_changes_list(const struct open_changes *set,
                       struct arena *arena,
                       Gabion__S3__Progress *progress)
{
    const struct open_change *change;

    progress->n_open = 0;
    progress->open =
        ARENA_NEW(arena, Gabion__S3__OpenChange *, set->table.n_entries);
    TAILQ_FOREACH (change, &set->by_age, by_age) {
        progress->open[progress->n_open++] = change->stored;
    }
    assert(progress->n_open == set->table.n_entries);
}
