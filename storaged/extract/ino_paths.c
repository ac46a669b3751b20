#include "storaged/extract/ino_paths.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct entry {
    struct hash_link link; /* by inode number */
    char path[];
};

const char *ino_paths_get(const struct hash_table *paths, uint64_t ino)
{
    const struct entry *entry =
        HASH_ENTRY(hash_table_find(paths, hash_u64(ino)), struct entry, link);

    return entry != nullptr ? entry->path : nullptr;
}

int ino_paths_add(struct hash_table *paths, uint64_t ino, const char *path)
{
    size_t size = strlen(path) + 1;
    struct entry *entry = malloc(sizeof *entry + size);

    if (entry == nullptr) {
        return -ENOMEM;
    }
    memcpy(entry->path, path, size);
    hash_table_insert(paths, &entry->link, hash_u64(ino));
    return 0;
}

void ino_paths_clear(struct hash_table *paths)
{
    HASH_TABLE_FOR_EACH (link, paths) {
        free(HASH_ENTRY(link, struct entry, link));
    }
    hash_table_close(paths);
}
