/* gabion verify: reads stored backups as a restore would, and writes nothing.
 */
#include <errno.h>
#include <stdlib.h>

#include "common/terminal/path_print.h"
#include "ctl/util/json.h"
#include "ctl/util/size_text.h"
#include "proto/snapshot/snapshot_rules.h"

#include "transfer/archive_command.h"
#include "transfer/extract/extract.h"

enum verdict {
    VERDICT_SKIPPED,
    VERDICT_PRESENT, /* its parts exist */
    VERDICT_OK,
    VERDICT_UNFINISHED,
    VERDICT_DAMAGED,
    VERDICT_WRONG_KEY,
};

static const char *const verdict_names[] = { "",        "present",
                                             "ok",      "unfinished",
                                             "damaged", "wrong-key" };

struct verification {
    const struct command_run *run; /* borrowed */
    struct command_archive source;
    enum verdict *verdicts; /* owned: for each backup */
    struct merged_tree tree;
    const struct backup *merged; /* borrowed: whose state `tree` has, or NULL */
    struct meter meter;
    json_t *backups; /* counted */
    size_t n_finished;
    size_t n_failed;
    struct errmsg first_problem;
};

static enum verdict *verdict_of(const struct verification *work,
                                const struct backup *backup)
{
    return &work->verdicts[backup - work->source.archive.backups];
}

static int read_backup(struct verification *work,
                       struct backup *backup,
                       struct errmsg *msg)
{
    struct part_reader *reader = &work->source.reader;
    bool has_plan = backup->manifest.key_id == 0 || reader->key != NULL;
    int rc = 0;

    if (backup->base == NULL || backup->base != work->merged) {
        merged_tree_close(&work->tree);
        if (has_plan && backup->base != NULL) {
            rc = extract_merge_chain(&work->tree, reader, backup->base, msg);
        }
    }
    reader->meter = &work->meter;
    if (rc == 0) {
        rc = part_reader_open(reader, backup, msg);
    }
    if (rc == 0 && has_plan) {
        rc = extract_merge_stream(&work->tree, reader->stream, msg);
    }
    if (rc == 0) {
        rc = stream_reader_verify(reader->stream);
    }
    reader->meter = NULL;
    work->merged = rc == 0 && has_plan ? backup : NULL;
    return part_reader_close(reader, rc, msg);
}

/* Returns an error only if that says nothing about the backup. */
static int examine(struct verification *work,
                   struct backup *backup,
                   struct errmsg *msg)
{
    enum verdict *verdict = verdict_of(work, backup);
    int rc = archive_check_chain(&work->source.archive, backup, msg);

    if (rc == 0 && backup->base != NULL &&
        *verdict_of(work, backup->base) >= VERDICT_DAMAGED) {
        errmsg_set(msg, "its base %s cannot be restored",
                   backup->base->manifest.name);
        *verdict = *verdict_of(work, backup->base);
    } else if (rc == 0 &&
               tree_call_option(&work->run->arguments->tree, "list") == NULL) {
        rc = read_backup(work, backup, msg);
        *verdict = VERDICT_OK;
    }
    if (rc == -EBADMSG || rc == -EIO || rc == -ENOKEY) {
        *verdict = rc == -ENOKEY ? VERDICT_WRONG_KEY : VERDICT_DAMAGED;
        return 0;
    }
    return rc;
}

static json_t *backup_json(const struct backup *backup,
                           enum verdict verdict,
                           const char *problem)
{
    const struct manifest *manifest = &backup->manifest;
    json_t *object = json_object();

    json_put(&object, "id", json_text(manifest_name(manifest->id, "").text));
    json_put(&object, "base_id",
             manifest->base.number != 0
                 ? json_text(manifest_name(manifest->base, "").text)
                 : json_null());
    json_put(&object, "path", json_text(manifest->path));
    json_put(&object, "snapshot", json_text(manifest->name));
    json_put(&object, "created_ms", json_integer(manifest->created_ms));
    json_put(&object, "stored_bytes", json_uint(manifest->size));
    json_put(&object, "encrypted", json_boolean(manifest->key_id != 0));
    json_put(&object, "state", json_text(verdict_names[verdict]));
    json_put(&object, "problem",
             problem != NULL ? json_text(problem) : json_null());
    return object;
}

#define ROW "%-17s  %-10s  %-23s  %-11s  %9s  "

static void print_backup(const struct backup *backup,
                         enum verdict verdict,
                         const char *problem)
{
    const struct manifest *manifest = &backup->manifest;
    const struct stored_name id = manifest_name(manifest->id, "");

    if (manifest->origin == 0) {
        (void)printf("%-17s  %s\n", id.text, verdict_names[verdict]);
    } else {
        (void)printf(ROW, id.text, verdict_names[verdict],
                     snapshot_time_text(manifest->created_ms).text,
                     manifest->base.number != 0 ? "incremental" : "full",
                     size_text(manifest->size).text);
        path_print(manifest->path, stdout);
        (void)putchar('@');
        path_print(manifest->name, stdout);
        (void)puts(manifest->key_id != 0 ? " (encrypted)" : "");
    }
    if (problem != NULL) {
        (void)printf("  %s\n", problem);
    }
    (void)fflush(stdout);
}

static int verify_backup(struct verification *work, struct backup *backup)
{
    const enum verdict *verdict = verdict_of(work, backup);
    struct errmsg why = { "" };
    const char *problem;
    int rc = *verdict == VERDICT_PRESENT ? examine(work, backup, &why) : 0;

    progress_clear(work->run->progress);
    if (rc != 0 || *verdict == VERDICT_SKIPPED) {
        *work->run->msg = why;
        return rc;
    }
    problem = *verdict >= VERDICT_DAMAGED ? why.text : NULL;
    work->n_finished += *verdict != VERDICT_UNFINISHED;
    if (problem != NULL && work->n_failed++ == 0) {
        work->first_problem = why;
    }
    if (work->run->arguments->tree.json) {
        json_append(&work->backups, backup_json(backup, *verdict, problem));
    } else {
        print_backup(backup, *verdict, problem);
    }
    return 0;
}

/* Select the chain of `only`, or with NULL, all backups. */
static void select_backups(struct verification *work, const struct backup *only)
{
    const struct archive *archive = &work->source.archive;
    struct meter_amount total = { 0 };
    const struct backup *next = only;

    for (size_t i = archive->n_backups; i-- > 0;) {
        const struct backup *backup = &archive->backups[i];

        if (only != NULL ? backup != next : backup->state == BACKUP_LEFTOVER) {
            continue;
        }
        next = backup->base;
        work->verdicts[i] = backup->state == BACKUP_UNFINISHED
                                ? VERDICT_UNFINISHED
                                : VERDICT_PRESENT;
        total.size += backup->chain_length > 0 ? backup->manifest.size : 0;
    }
    meter_init(&work->meter, work->run->progress, total);
}

static int verify_selected(struct verification *work)
{
    const struct archive *archive = &work->source.archive;
    bool is_json = work->run->arguments->tree.json;
    int rc = 0;

    if (!is_json) {
        (void)printf(ROW "SNAPSHOT\n", "ID", "STATE", "TAKEN", "KIND", "SIZE");
    }
    for (size_t i = 0; rc == 0 && i < archive->n_backups; i++) {
        rc = verify_backup(work, &archive->backups[i]);
    }
    if (rc == 0 && is_json) {
        json_t *object = json_object();

        json_put(&object, "location", json_text(archive->store->location));
        json_put(&object, "ok", json_boolean(work->n_failed == 0));
        json_put(&object, "backups", json_incref(work->backups));
        json_print(object, stdout);
    }
    if (rc == 0 && work->n_failed > 0) {
        errmsg_set(work->run->msg, "%zu of %zu backups cannot be restored: %s",
                   work->n_failed, work->n_finished, work->first_problem.text);
        rc = -EBADMSG;
    }
    return rc;
}

int command_verify(const struct command_run *run)
{
    const struct tree_call *call = &run->arguments->tree;
    const char *name = tree_call_option(call, "snapshot");
    struct verification work = { .run = run, .backups = json_array() };
    struct backup *newest = NULL;
    int rc = command_archive_init(&work.source, run, call->operands[0]);

    if (rc == 0) {
        rc = archive_find(&work.source.archive, name, &newest, run->msg);
    }
    if (rc == 0) {
        work.verdicts =
            calloc(work.source.archive.n_backups, sizeof *work.verdicts);
        rc = work.verdicts != NULL ? 0 : -ENOMEM;
    }
    if (rc == 0) {
        select_backups(&work, name != NULL ? newest : NULL);
        rc = verify_selected(&work);
    }
    json_decref(work.backups);
    free(work.verdicts);
    merged_tree_close(&work.tree);
    command_archive_close(&work.source);
    return rc;
}
