#include "storaged/meta/session/mapped_uses.h"

#include <stdlib.h>
#include <string.h>

#include "common/hash_table.h"

/* All uses of a file are in one bucket, the latest first. */
constexpr unsigned N_BUCKETS = 2048;
constexpr unsigned BUCKET_SIZE = 8;

struct mapped_use {
    uint64_t ino;
    uint64_t mount;
    uint64_t first_version;
    uint64_t last_version;
};

void mapped_uses_close(struct mapped_uses *uses)
{
    free(uses->table);
}

bool mapped_uses_add(struct mapped_uses *uses,
                     uint64_t mount,
                     const Gabion__MappedFile *file)
{
    size_t replaced = BUCKET_SIZE - 1;
    struct mapped_use *bucket;
    bool overlaps = false;

    if (uses->table == nullptr) {
        uses->table = calloc(N_BUCKETS, BUCKET_SIZE * sizeof *uses->table);
    }
    if (uses->table == nullptr) {
        return false;
    }
    bucket = &uses->table[hash_u64(file->ino) % N_BUCKETS * BUCKET_SIZE];
    for (size_t i = 0; i < BUCKET_SIZE; i++) {
        if (bucket[i].ino == file->ino && bucket[i].mount == mount) {
            replaced = i;
        } else if (bucket[i].ino == file->ino) {
            overlaps |= bucket[i].first_version < file->last_version &&
                        file->first_version < bucket[i].last_version;
        }
    }
    memmove(bucket + 1, bucket, replaced * sizeof *bucket);
    *bucket = (struct mapped_use){ file->ino, mount, file->first_version,
                                   file->last_version };
    return overlaps;
}
