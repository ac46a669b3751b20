#include "storaged/meta/jobs/busy_files.h"

#include <stdlib.h>

struct busy_file {
    struct hash_link link;
    int64_t since_ms;      /* start of the current period */
    uint64_t size;         /* at that time */
    uint64_t offset;       /* where the next compaction starts */
    uint64_t sweep_offset; /* UINT64_MAX: no sweep is in progress */
    uint64_t swept_mark;   /* of the note when the last sweep began */
    bool is_visited;       /* by the current scan */
};

static struct busy_file *find(const struct busy_files *files, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&files->by_ino, hash_u64(ino)),
                      struct busy_file, link);
}

/* Out of memory or room, a later scan adds the file. */
static void add(struct busy_files *files,
                const struct meta_rewrite_item *note,
                int64_t now_ms)
{
    struct busy_file *file = files->by_ino.n_entries < BUSY_FILES_MAX
                                 ? malloc(sizeof *file)
                                 : nullptr;

    if (file != nullptr) {
        *file = (struct busy_file){ .since_ms = now_ms,
                                    .size = note->size,
                                    .sweep_offset = UINT64_MAX,
                                    .swept_mark = UINT64_MAX,
                                    .is_visited = true };
        hash_table_insert(&files->by_ino, &file->link, hash_u64(note->ino));
    }
}

bool busy_files_track(struct busy_files *files,
                      const struct meta_rewrite_item *note,
                      int64_t now_ms)
{
    struct busy_file *file = find(files, note->ino);

    if (file == nullptr) {
        add(files, note, now_ms);
        return false;
    }
    file->is_visited = true;
    return true;
}

bool busy_files_visit(struct busy_files *files,
                      const struct meta_rewrite_item *note,
                      int64_t now_ms,
                      int64_t period_ms,
                      uint64_t *ret_offset)
{
    struct busy_file *file;
    bool has_grown;

    if (!busy_files_track(files, note, now_ms)) {
        return false;
    }
    file = find(files, note->ino);
    if (note->size < file->size) { /* truncated, as by log rotation */
        file->size = note->size;
        file->offset = 0;
    }
    if (now_ms - file->since_ms < period_ms) {
        return false;
    }
    if (file->sweep_offset == UINT64_MAX && file->swept_mark != note->mark) {
        file->sweep_offset = 0;
        file->swept_mark = note->mark;
    }
    has_grown = note->size > file->size;
    file->since_ms = now_ms;
    file->size = note->size;
    *ret_offset = file->offset;
    return has_grown;
}

/* The last extent may still be a fragment, to be merged with the next ones. */
void busy_files_advance(struct busy_files *files,
                        const struct meta_rewrite_item *note)
{
    struct busy_file *file = find(files, note->ino);

    if (file != nullptr && note->size > META_FRAGMENT_MAX) {
        file->offset = note->size - META_FRAGMENT_MAX;
    }
}

uint64_t *busy_files_sweep(struct busy_files *files, uint64_t ino)
{
    struct busy_file *file = find(files, ino);

    return file != nullptr && file->sweep_offset != UINT64_MAX
               ? &file->sweep_offset
               : nullptr;
}

void busy_files_end_scan(struct busy_files *files)
{
    HASH_TABLE_FOR_EACH (link, &files->by_ino) {
        struct busy_file *file = HASH_ENTRY(link, struct busy_file, link);

        if (file->is_visited) {
            file->is_visited = false;
        } else {
            hash_table_remove(&files->by_ino, link);
            free(file);
        }
    }
}

void busy_files_close(struct busy_files *files)
{
    HASH_TABLE_FOR_EACH (link, &files->by_ino) {
        free(HASH_ENTRY(link, struct busy_file, link));
    }
    hash_table_close(&files->by_ino);
}
