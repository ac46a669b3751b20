/* Maps damage in objects to the affected files. Pure; not thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "cli/output/json.h"
#include "common/err.h"
#include "ctl/fsck/object_check.h"

/* A byte range of a file whose state is not DATA_INTACT. */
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
    char **paths; /* owned, including the strings */
    size_t n_paths;
};

/* Zero-initialise it. */
struct damaged_files {
    struct file_range *ranges; /* owned */
    size_t n_ranges;
    struct damaged_file *files; /* owned, by inode number */
    size_t n_files;
    bool has_all_names; /* false: some paths may not have been found */
    struct damaged_snapshot *snapshots; /* owned, newest first */
    size_t n_snapshots;
};

struct damaged_snapshot {
    char *name; /* owned: DIR@NAME */
    /* Each has a path. Without `has_all_names`, others may be damaged too. */
    struct damaged_files files;
};

/* An extent: where bytes of an object are in a file. */
struct object_extent {
    uint64_t ino;
    uint64_t offset; /* in the file */
    uint64_t length;
    uint64_t object_offset;
};

/* Add the ranges of the extent's file that `damages` of its object affect.
 * Errors: -ENOMEM */
MUST_CHECK int damaged_files_add(struct damaged_files *files,
                                 const struct object_extent *extent,
                                 const struct data_damage *damages,
                                 size_t n_damages);

/* Merge the ranges and group them by file. Call this after the last extent.
 * Errors: -ENOMEM */
MUST_CHECK int damaged_files_group(struct damaged_files *files);

/* The file, or NULL. */
struct damaged_file *damaged_files_find(const struct damaged_files *files,
                                        uint64_t ino);

/* Add a path. Takes ownership of `path`, also on failure. Errors: -ENOMEM */
MUST_CHECK int damaged_file_add_path(struct damaged_file *file, char *path);

/* Remove the files that have no path. */
void damaged_files_drop_unnamed(struct damaged_files *files);

void damaged_files_clear(struct damaged_files *files);

/* Print the files, worst first, with one line per path; then the snapshots. */
void damaged_files_print(const struct damaged_files *files, FILE *file);

/* Create a JSON array of the files, worst first. */
json_t *damaged_files_json(const struct damaged_files *files);

/* Create a JSON array of the snapshots, each with its files. */
json_t *damaged_files_snapshots_json(const struct damaged_files *files);

/* The state's name in JSON output, such as "to_repair". Static. */
const char *data_state_name(enum data_state state);
