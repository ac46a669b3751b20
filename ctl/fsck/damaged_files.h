/* Which files damage of objects is in. Pure; for one thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "ctl/fsck/object_check.h"

/* Bytes of a file that are not sound. */
struct file_range {
    uint64_t ino;
    uint64_t from, end;
    enum data_state state;
};

struct damaged_file {
    uint64_t ino;
    enum data_state state;    /* the worst */
    struct file_range *first; /* borrowed from the list: n_ranges of them */
    size_t n_ranges;
    char **paths; /* owned, each too */
    size_t n_paths;
};

/* Zero-initialise it. */
struct damaged_files {
    struct file_range *ranges; /* owned */
    size_t n_ranges;
    struct damaged_file *files; /* owned, by inode number */
    size_t n_files;
    bool has_all_names; /* false: some may have names that were not found */
};

/* An extent: where bytes of an object are in a file. */
struct object_extent {
    uint64_t ino;
    uint64_t offset; /* in the file */
    uint64_t length;
    uint64_t object_offset;
};

/* Add what damage of the extent's object does to its file. Errors: -ENOMEM */
MUST_CHECK int damaged_files_add(struct damaged_files *files,
                                 const struct object_extent *extent,
                                 const struct data_damage *damages,
                                 size_t n_damages);

/* After the last extent: put together what belongs together. Errors: -ENOMEM */
MUST_CHECK int damaged_files_gather(struct damaged_files *files);

/* The file, or NULL. */
struct damaged_file *damaged_files_find(const struct damaged_files *files,
                                        uint64_t ino);

/* Add a path, which is taken over also on failure. Errors: -ENOMEM */
MUST_CHECK int damaged_file_add_path(struct damaged_file *file, char *path);

void damaged_files_clear(struct damaged_files *files);

/* One line per path for people, or JSON objects with commas between them: the
 * worst first. */
void damaged_files_print(const struct damaged_files *files, FILE *file);
void damaged_files_print_json(const struct damaged_files *files, FILE *file);

/* In a word, as JSON has it: "to_repair". Static. */
const char *data_state_word(enum data_state state);
