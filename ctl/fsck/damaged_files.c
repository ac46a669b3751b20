#include "ctl/fsck/damaged_files.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/sorted.h"
#include "common/terminal/path_print.h"

/* The most ranges of a file that the text output lists. */
constexpr unsigned RANGES_PRINTED_MAX = 3;

int damaged_files_add(struct damaged_files *files,
                      const struct object_extent *extent,
                      const struct data_damage *damages,
                      size_t n_damages)
{
    uint64_t begin = extent->object_offset;
    uint64_t end = begin + extent->length;

    for (size_t i = 0; i < n_damages; i++) {
        uint64_t from = MAX(damages[i].from, begin);
        uint64_t to = MIN(damages[i].end, end);

        if (from >= to) {
            continue;
        }
        if (ARRAY_GROW(&files->ranges, files->n_ranges) != 0) {
            return -ENOMEM;
        }
        files->ranges[files->n_ranges++] =
            (struct file_range){ .ino = extent->ino,
                                 .from = extent->offset + (from - begin),
                                 .end = extent->offset + (to - begin),
                                 .state = damages[i].state };
    }
    return 0;
}

DEFINE_ORDER(by_position, struct file_range, range, range->ino, range->from);

static void join_ranges(struct damaged_files *files)
{
    size_t n = 0;

    for (size_t i = 0; i < files->n_ranges; i++) {
        const struct file_range *range = &files->ranges[i];
        struct file_range *last = n > 0 ? &files->ranges[n - 1] : nullptr;

        if (last != nullptr && last->ino == range->ino &&
            last->end == range->from && last->state == range->state) {
            last->end = range->end;
        } else {
            files->ranges[n++] = *range;
        }
    }
    files->n_ranges = n;
}

int damaged_files_group(struct damaged_files *files)
{
    if (files->n_ranges == 0) {
        return 0;
    }
    SORT(files->ranges, files->n_ranges, by_position);
    join_ranges(files);
    files->files = calloc(files->n_ranges, sizeof *files->files);
    if (files->files == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < files->n_ranges; i++) {
        struct file_range *range = &files->ranges[i];
        struct damaged_file *file = &files->files[files->n_files];

        if (i > 0 && range[-1].ino == range->ino) {
            file--;
        } else {
            files->n_files++;
            file->ino = range->ino;
            file->first = range;
        }
        file->n_ranges++;
        file->state = MAX(range->state, file->state);
    }
    return 0;
}

DEFINE_ORDER(by_ino, struct damaged_file, file, file->ino);

struct damaged_file *damaged_files_find(const struct damaged_files *files,
                                        uint64_t ino)
{
    return SEARCH(files->files, files->n_files, by_ino, .ino = ino);
}

int damaged_file_add_path(struct damaged_file *file, char *path)
{
    if (ARRAY_GROW(&file->paths, file->n_paths) != 0) {
        free(path);
        return -ENOMEM;
    }
    file->paths[file->n_paths++] = path;
    return 0;
}

void damaged_files_drop_unnamed(struct damaged_files *files)
{
    size_t n = 0;

    for (size_t i = 0; i < files->n_files; i++) {
        if (files->files[i].n_paths > 0) {
            files->files[n++] = files->files[i];
        }
    }
    files->n_files = n;
}

void damaged_files_clear(struct damaged_files *files)
{
    for (size_t i = 0; i < files->n_snapshots; i++) {
        damaged_files_clear(&files->snapshots[i].files);
        free(files->snapshots[i].name);
    }
    free(files->snapshots);
    for (size_t i = 0; i < files->n_files; i++) {
        for (size_t j = 0; j < files->files[i].n_paths; j++) {
            free(files->files[i].paths[j]);
        }
        free(files->files[i].paths);
    }
    free(files->files);
    free(files->ranges);
    *files = (struct damaged_files){ .n_files = 0 };
}

/* ---------------------------------------------------------------- printing */

const char *data_state_name(enum data_state state)
{
    static const char *const words[DATA_STATES] = {
        [DATA_INTACT] = "sound",        [DATA_UNCHECKED] = "unchecked",
        [DATA_DEGRADED] = "to_repair",  [DATA_PARITY_MISMATCH] = "at_odds",
        [DATA_UNAVAILABLE] = "away",    [DATA_LOST] = "lost",
        [DATA_ABANDONED] = "abandoned",
    };

    return words[state];
}

/* Print the ranges that are in the file's worst state. */
static void print_ranges(const struct damaged_file *file, FILE *out)
{
    size_t n = 0;

    for (size_t i = 0; i < file->n_ranges; i++) {
        const struct file_range *range = &file->first[i];

        if (range->state != file->state) {
            continue;
        }
        if (n++ == RANGES_PRINTED_MAX) {
            (void)fputs(" and more", out);
            return;
        }
        (void)fprintf(out, "%s%" PRIu64 "-%" PRIu64, n == 1 ? "bytes " : ", ",
                      range->from, range->end - 1);
    }
}

static void print_state(const struct damaged_file *file, FILE *out)
{
    switch (file->state) {
    case DATA_LOST:
        print_ranges(file, out);
        (void)fputs(" are lost, the rest is readable", out);
        break;
    case DATA_UNAVAILABLE:
        print_ranges(file, out);
        (void)fputs(" are unavailable until unreachable nodes return", out);
        break;
    case DATA_ABANDONED:
        print_ranges(file, out);
        (void)fputs(" are abandoned, and readable until they are freed", out);
        break;
    case DATA_PARITY_MISMATCH:
        (void)fputs("readable, parity mismatch in ", out);
        print_ranges(file, out);
        break;
    default:
        (void)fputs("degraded, readable, being repaired", out);
        break;
    }
}

static void print_files(const struct damaged_files *files, FILE *file)
{
    for (int state = DATA_LOST; state > DATA_UNCHECKED; state--) {
        for (size_t i = 0; i < files->n_files; i++) {
            const struct damaged_file *damaged = &files->files[i];

            if (damaged->state != (enum data_state)state) {
                continue;
            }
            for (size_t j = 0; j < damaged->n_paths; j++) {
                (void)fputs("  ", file);
                path_print(damaged->paths[j], file);
                (void)fputs(": ", file);
                print_state(damaged, file);
                (void)fputc('\n', file);
            }
            if (damaged->n_paths == 0) {
                (void)fprintf(file, "  %s (inode %" PRIu64 "): ",
                              files->has_all_names ? "deleted, but open"
                                                   : "name not found",
                              ino_to_st_ino(damaged->ino));
                print_state(damaged, file);
                (void)fputc('\n', file);
            }
        }
    }
}

void damaged_files_print(const struct damaged_files *files, FILE *file)
{
    print_files(files, file);
    for (size_t i = 0; i < files->n_snapshots; i++) {
        const struct damaged_snapshot *snapshot = &files->snapshots[i];

        (void)fputs("  snapshot ", file);
        path_print(snapshot->name, file);
        (void)fputs(snapshot->files.n_files > 0
                        ? " is affected:\n"
                        : " may be affected; its files are not listed\n",
                    file);
        print_files(&snapshot->files, file);
    }
}

static json_t *file_json(const struct damaged_file *damaged)
{
    json_t *object = json_object();
    json_t *paths = json_array();
    json_t *ranges = json_array();

    for (size_t i = 0; i < damaged->n_paths; i++) {
        json_append(&paths, json_text(damaged->paths[i]));
    }
    for (size_t i = 0; i < damaged->n_ranges; i++) {
        const struct file_range *range = &damaged->first[i];

        json_append(&ranges,
                    json_pack("{s:o, s:o, s:s}", "from", json_uint(range->from),
                              "end", json_uint(range->end), "state",
                              data_state_name(range->state)));
    }
    json_put(&object, "inode", json_uint(ino_to_st_ino(damaged->ino)));
    json_put(&object, "state", json_text(data_state_name(damaged->state)));
    json_put(&object, "paths", paths);
    json_put(&object, "ranges", ranges);
    json_put(&object, "stored_inode", json_uint(damaged->ino));
    return object;
}

json_t *damaged_files_json(const struct damaged_files *files)
{
    json_t *array = json_array();

    for (int state = DATA_LOST; state > DATA_UNCHECKED; state--) {
        for (size_t i = 0; i < files->n_files; i++) {
            if (files->files[i].state == (enum data_state)state) {
                json_append(&array, file_json(&files->files[i]));
            }
        }
    }
    return array;
}

json_t *damaged_files_snapshots_json(const struct damaged_files *files)
{
    json_t *array = json_array();

    for (size_t i = 0; i < files->n_snapshots; i++) {
        const struct damaged_snapshot *snapshot = &files->snapshots[i];

        json_append(&array, json_pack("{s:o, s:b, s:o}", "snapshot",
                                      json_text(snapshot->name), "searched",
                                      snapshot->files.has_all_names, "files",
                                      damaged_files_json(&snapshot->files)));
    }
    return array;
}
