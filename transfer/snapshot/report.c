#include "transfer/snapshot/report.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/output/json.h"
#include "cli/output/type_text.h"
#include "common/array.h"
#include "common/sorted.h"
#include "common/terminal/path_print.h"

const char *const report_change_names[REPORT_CHANGES] = { "removed", "added",
                                                          "renamed",
                                                          "modified" };

struct line {
    enum report_change change;
    uint32_t type;
    bool has_other_data;
    char *path;     /* owned */
    char *old_path; /* owned; NULL unless it was renamed */
};

struct report {
    const char *const *roots; /* borrowed; NULL: only count */
    struct report_counts counts;
    struct line *lines; /* owned */
    size_t n_lines;
};

static int add_line(struct report *report,
                    enum report_change change,
                    const struct diff_name *name)
{
    enum diff_side side = change == REPORT_REMOVED ? DIFF_SOURCE : DIFF_GOAL;
    struct line *line;

    report->counts.n[change]++;
    if (report->roots == nullptr) {
        return 0;
    }
    if (ARRAY_GROW(&report->lines, report->n_lines) != 0) {
        return -ENOMEM;
    }
    line = &report->lines[report->n_lines++];
    *line = (struct line){
        .change = change,
        .type = name->inode->type,
        .has_other_data = name->inode->has_other_data,
        .path = tree_name_path(name->in[side], report->roots[side]),
    };
    if (change == REPORT_RENAMED) {
        line->old_path =
            tree_name_path(name->in[DIFF_SOURCE], report->roots[DIFF_SOURCE]);
    }
    return line->path != nullptr &&
                   (change != REPORT_RENAMED || line->old_path != nullptr)
               ? 0
               : -ENOMEM;
}

/* A file has a line for each of its names. The root has no name. */
static int add_modified(struct report *report,
                        const struct tree_node *node,
                        struct diff_inode *inode)
{
    struct diff_name name = { .inode = inode, .in[DIFF_GOAL] = node->names };
    int rc;

    do {
        rc = add_line(report, REPORT_MODIFIED, &name);
    } while (rc == 0 && name.in[DIFF_GOAL] != nullptr &&
             (name.in[DIFF_GOAL] = name.in[DIFF_GOAL]->next) != nullptr);
    return rc;
}

static int add_lines(struct report *report, const struct diff *diff)
{
    const struct tree *goal = &diff->trees[DIFF_GOAL];
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < diff->n_names; i++) {
        const struct diff_name *name = &diff->names[i];
        enum report_change change =
            name->in[DIFF_GOAL] != nullptr ? REPORT_RENAMED : REPORT_REMOVED;

        if (!name->is_reused) {
            rc = add_line(
                report,
                name->in[DIFF_SOURCE] != nullptr ? change : REPORT_ADDED, name);
        }
    }
    HASH_TABLE_FOR_EACH (link, &diff->inodes) {
        struct diff_inode *inode = HASH_ENTRY(link, struct diff_inode, link);

        if (rc == 0 && inode->is_new && inode->ino == goal->root->ino) {
            rc = add_line(report, REPORT_ADDED,
                          &(struct diff_name){ .inode = inode });
        } else if (rc == 0 && (inode->is_new ? inode->is_amended
                                             : inode->has_other_data ||
                                                   inode->has_other_attr)) {
            rc = add_modified(report, tree_find(goal, inode->ino), inode);
        }
    }
    if (rc == 0 && diff->trees[DIFF_SOURCE].snapshot != 0 &&
        diff->trees[DIFF_SOURCE].root->ino != goal->root->ino) {
        struct diff_inode root = { .type = S_IFDIR };

        rc = add_line(report, REPORT_REMOVED,
                      &(struct diff_name){ .inode = &root });
    }
    return rc;
}

struct report_counts report_count(const struct diff *diff)
{
    struct report report = { 0 };

    (void)add_lines(&report, diff);
    return report.counts;
}

DEFINE_ORDER(by_path, struct line, line, line->path, line->change);

/* Tabs separate the fields, since no quoted path contains one. */
static void print_field(const char *path, uint32_t type, FILE *file)
{
    (void)fputc('\t', file);
    path_print(path, file);
    if (S_ISDIR(type) && strcmp(path, "/") != 0) {
        (void)fputc('/', file);
    }
}

static void print_text(const struct line *line, FILE *file)
{
    (void)fputc("-+RM"[line->change], file);
    if (line->old_path != nullptr) {
        print_field(line->old_path, line->type, file);
    }
    print_field(line->path, line->type, file);
    (void)fputc('\n', file);
}

/* The changes are formatted one at a time, as there may be millions. */
static int print_json(const struct report *report, FILE *file)
{
    (void)fputs("{\"changes\":[", file);
    for (size_t i = 0; i < report->n_lines; i++) {
        const struct line *line = &report->lines[i];
        json_t *change = json_pack(
            "{ss ss so}", "change", report_change_names[line->change], "type",
            type_text(line->type), "path", json_text(line->path));
        char *text;

        if (line->old_path != nullptr) {
            json_put(&change, "old_path", json_text(line->old_path));
        } else if (line->change == REPORT_MODIFIED) {
            json_put(&change, "data", json_boolean(line->has_other_data));
        }
        text = json_format(change);
        if (text == nullptr) {
            return -ENOMEM;
        }
        (void)fprintf(file, "%s%s", i > 0 ? "," : "", text);
        free(text);
    }
    (void)fputs("]}\n", file);
    return 0;
}

int report_diff(const struct diff *diff,
                const char *const roots[DIFF_SIDES],
                bool json,
                FILE *file)
{
    struct report report = { .roots = roots };
    int rc = add_lines(&report, diff);

    if (rc == 0) {
        SORT(report.lines, report.n_lines, by_path);
    }
    if (rc == 0 && json) {
        rc = print_json(&report, file);
    }
    for (size_t i = 0; i < report.n_lines; i++) {
        if (rc == 0 && !json) {
            print_text(&report.lines[i], file);
        }
        free(report.lines[i].path);
        free(report.lines[i].old_path);
    }
    free(report.lines);
    return rc;
}
