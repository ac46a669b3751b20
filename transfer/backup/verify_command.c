/* gabion verify: reads stored backups as a restore would, and changes none. */
#include <errno.h>
#include <stdlib.h>

#include "cli/admin/snapshot_options.h"
#include "cli/output/json.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/terminal/path_print.h"
#include "common/text/size_text.h"

#include "transfer/backup/archive_command.h"
#include "transfer/backup/verify_record.h"
#include "transfer/extract/extract.h"

enum verdict {
    VERDICT_SKIPPED,
    VERDICT_PRESENT,    /* its parts exist */
    VERDICT_INCOMPLETE, /* the sender could not read some files */
    VERDICT_OK,
    VERDICT_UNFINISHED,
    VERDICT_OLDER_KEY,   /* only its checksums could be verified */
    VERDICT_UNAVAILABLE, /* it cannot be read now */
    VERDICT_DAMAGED,
    VERDICT_WRONG_KEY,
    VERDICT_SALVAGEABLE, /* damaged, but its names are known */
};

static const char *const verdict_names[] = {
    "",          "present",     "incomplete", "ok",        "unfinished",
    "older-key", "unavailable", "damaged",    "wrong-key", "damaged"
};

struct verification {
    const struct command_run *run; /* borrowed */
    struct command_archive source;
    enum verdict *verdicts; /* owned: for each backup */
    struct merged_tree tree;
    const struct backup *merged; /* borrowed: whose state `tree` has, or NULL */
    struct meter meter;
    json_t *backups;             /* counted */
    const struct backup *newest; /* borrowed: of the selected ones */
    size_t n_finished;
    size_t n_failed;
    struct verify_record record;
    struct verify_result findings; /* with the first failure */
    bool lacks_newest;             /* that the cluster has recorded */
    bool is_finished; /* all selected backups have their verdicts */
    size_t n_unavailable;
    struct errmsg first_refusal;
    struct manifest_key_ids key_ids; /* of --key-file */
    /* The number of the newest selected backup with that key, or 0. */
    uint32_t newest_with_key;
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
    struct backup *base = backup->base;
    bool has_plan = backup->manifest.key_id == 0 || reader->key != nullptr;
    int rc = 0;

    if (base == nullptr || base != work->merged) {
        merged_tree_close(&work->tree);
        if (has_plan && base != nullptr &&
            *verdict_of(work, base) == VERDICT_OK) {
            rc = extract_merge_chain(&work->tree, reader, base, msg);
        }
    }
    while (rc == 0 && has_plan &&
           work->tree.n_passes + 1 < backup->chain_length) {
        rc = extract_check_backup(
            &work->tree, reader,
            archive_chain_member(backup, work->tree.n_passes), msg);
    }
    reader->meter = &work->meter;
    reader->damage.text[0] = '\0';
    if (rc == 0) {
        rc = extract_check_backup(has_plan ? &work->tree : nullptr, reader,
                                  backup, msg);
    }
    reader->meter = nullptr;
    work->merged = rc == 0 && has_plan ? backup : nullptr;
    return rc;
}

/* This and the next two functions are merged_lost_cb. */
static void count_lost(void *n, const char *, bool)
{
    ++*(size_t *)n;
}

static void print_lost(void *file, const char *path, bool is_file)
{
    (void)fputs(is_file ? "  lost file: " : "  lost attributes: ", file);
    path_print(path, file);
    (void)fputc('\n', file);
}

static void append_lost(void *array, const char *path, bool is_file)
{
    json_append(array, json_pack("{s:o,s:b}", "path", json_text(path),
                                 "only_attributes", !is_file));
}

static int visit_lost(const struct verification *work,
                      const struct backup *backup,
                      merged_lost_cb *visit,
                      void *context)
{
    return work->merged == backup && *verdict_of(work, backup) != VERDICT_OK
               ? merged_tree_visit_lost(&work->tree, visit, context)
               : 0;
}

/* Lower the verdict of a backup that has just been read with its names. */
static int assess_losses(const struct verification *work,
                         const struct backup *backup,
                         struct errmsg *msg)
{
    const struct errmsg *damage = &work->source.reader.damage;
    enum verdict *verdict = verdict_of(work, backup);
    size_t n = 0;
    int rc = merged_tree_visit_lost(&work->tree, count_lost, &n);

    if (damage->text[0] != '\0') {
        errmsg_set(msg, "%s; lost files: %zu", damage->text, n);
        *verdict = VERDICT_SALVAGEABLE;
    } else if (n > 0 && backup->base != nullptr &&
               *verdict_of(work, backup->base) == VERDICT_SALVAGEABLE) {
        errmsg_set(msg, "its base %s is damaged; lost files: %zu",
                   backup->base->manifest.name, n);
        *verdict = VERDICT_SALVAGEABLE;
    } else if (n > 0) {
        errmsg_set(msg, "files that were unreadable when it was sent: %zu", n);
        *verdict = VERDICT_INCOMPLETE;
    }
    return rc;
}

/* A backup from before a change of the key is read as without a key. */
static int read_with_its_key(struct verification *work,
                             struct backup *backup,
                             struct errmsg *msg)
{
    struct part_reader *reader = &work->source.reader;
    const struct stream_key *key = reader->key;
    bool is_older = !manifest_has_key(&backup->manifest, work->key_ids) &&
                    backup->manifest.id.number < work->newest_with_key;
    int rc;

    reader->key = is_older ? nullptr : key;
    *verdict_of(work, backup) = is_older ? VERDICT_OLDER_KEY : VERDICT_OK;
    rc = read_backup(work, backup, msg);
    reader->key = key;
    return rc;
}

/* Returns an error only if that says nothing about the backup. */
static int examine(struct verification *work,
                   struct backup *backup,
                   struct errmsg *msg)
{
    enum verdict *verdict = verdict_of(work, backup);
    bool reads = tree_call_option(work->run->call, "list") == nullptr;
    /* Reading also finds missing parts, and names their files. */
    int rc = reads && backup->chain_length > 0
                 ? 0
                 : archive_check_chain(&work->source.archive, backup, msg);

    if (rc == 0 && backup->base != nullptr &&
        *verdict_of(work, backup->base) != VERDICT_SALVAGEABLE &&
        *verdict_of(work, backup->base) >= VERDICT_UNAVAILABLE) {
        errmsg_set(msg, "its base %s cannot be %s", backup->base->manifest.name,
                   *verdict_of(work, backup->base) == VERDICT_UNAVAILABLE
                       ? "read now"
                       : "restored");
        *verdict = *verdict_of(work, backup->base);
    } else if (rc == 0 && reads) {
        rc = read_with_its_key(work, backup, msg);
    }
    if (rc == -EBADMSG || rc == -EIO || rc == -ENOKEY) {
        *verdict = rc == -ENOKEY ? VERDICT_WRONG_KEY : VERDICT_DAMAGED;
        return 0;
    }
    if (rc == -EKEYEXPIRED ||
        (store_is_file_error(rc) && rc != -EPROTONOSUPPORT)) {
        *verdict = VERDICT_UNAVAILABLE;
        return 0;
    }
    return rc == 0 && work->merged == backup ? assess_losses(work, backup, msg)
                                             : rc;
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
             problem != nullptr ? json_text(problem) : json_null());
    return object;
}

#define ROW "%-17s  %-11s  %-23s  %-11s  %9s  "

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
        backup_print_snapshot(backup, stdout);
        (void)putchar('\n');
    }
    if (problem != nullptr) {
        (void)printf("  %s\n", problem);
    }
    (void)fflush(stdout);
}

/* Retention may run during a verification. It deletes a manifest first. */
static bool has_been_deleted(struct store *store, const struct backup *backup)
{
    struct store_buffer text = { 0 };
    int rc = store->get(
        store, manifest_name(backup->manifest.id, MANIFEST_COMPLETE).text,
        MANIFEST_SIZE_MAX, &text, nullptr);

    free(text.data);
    return rc == -ENOENT && backup->state == BACKUP_COMPLETE;
}

static int verify_backup(struct verification *work, struct backup *backup)
{
    enum verdict *verdict = verdict_of(work, backup);
    struct errmsg why = { "" };
    const char *problem;
    int rc = *verdict == VERDICT_PRESENT ? examine(work, backup, &why) : 0;

    progress_clear(work->run->progress);
    if (rc != 0 || *verdict == VERDICT_SKIPPED) {
        *work->run->msg = why;
        return rc;
    }
    if (*verdict == VERDICT_DAMAGED &&
        has_been_deleted(work->source.archive.store, backup)) {
        *verdict = VERDICT_UNAVAILABLE;
        errmsg_set(&why, "it was deleted during the verification");
    }
    problem = *verdict >= VERDICT_UNAVAILABLE || *verdict == VERDICT_INCOMPLETE
                  ? why.text
                  : nullptr;
    work->n_finished += *verdict != VERDICT_UNFINISHED;
    if (backup->is_repaired) {
        (void)fprintf(stderr,
                      "gabion: warning: the manifest of %s has altered bytes, "
                      "but is still readable\n",
                      manifest_name(backup->manifest.id, "").text);
    }
    if (*verdict == VERDICT_UNAVAILABLE && work->n_unavailable++ == 0) {
        work->first_refusal = why;
    }
    if ((*verdict >= VERDICT_DAMAGED ||
         (*verdict == VERDICT_INCOMPLETE && backup == work->newest)) &&
        work->n_failed++ == 0 && !work->lacks_newest) {
        work->findings.failure = why;
    }
    if (*verdict == VERDICT_DAMAGED || *verdict == VERDICT_SALVAGEABLE) {
        work->findings.damaged = manifest_rank(backup->manifest.id);
        backup->finding = BACKUP_FOUND_DAMAGED;
    } else if (*verdict == VERDICT_OK || *verdict == VERDICT_INCOMPLETE ||
               *verdict == VERDICT_OLDER_KEY) {
        backup->finding = BACKUP_FOUND_INTACT;
    }
    if (work->run->call->json) {
        json_t *object = backup_json(backup, *verdict, problem);
        json_t *lost = json_array();

        rc = visit_lost(work, backup, append_lost, &lost);
        json_put(&object, "lost", lost);
        json_append(&work->backups, object);
        return rc;
    }
    print_backup(backup, *verdict, problem);
    return visit_lost(work, backup, print_lost, stdout);
}

/* Select the chain of `only`, or with NULL, all backups. */
static void select_backups(struct verification *work, const struct backup *only)
{
    const struct archive *archive = &work->source.archive;
    struct meter_amount total = { 0 };
    const struct backup *next = only;

    for (size_t i = archive->n_backups; i-- > 0;) {
        const struct backup *backup = &archive->backups[i];

        if (only != nullptr ? backup != next
                            : backup->state == BACKUP_EXPIRED) {
            continue;
        }
        next = backup->base;
        if (work->newest_with_key == 0 && work->key_ids.current != 0 &&
            manifest_has_key(&backup->manifest, work->key_ids)) {
            work->newest_with_key = backup->manifest.id.number;
        }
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
    bool is_json = work->run->call->json;
    int rc = 0;

    if (!is_json) {
        (void)printf(ROW "SNAPSHOT\n", "ID", "STATE", "TAKEN", "KIND", "SIZE");
    }
    for (size_t i = 0; rc == 0 && i < archive->n_backups; i++) {
        rc = verify_backup(work, &archive->backups[i]);
    }
    work->is_finished = rc == 0;
    if (rc == 0 && is_json) {
        json_t *object = json_object();

        json_put(&object, "location", json_text(archive->store->location));
        json_put(&object, "ok",
                 json_boolean(work->n_failed + work->n_unavailable == 0 &&
                              !work->lacks_newest));
        json_put(&object, "backups", json_incref(work->backups));
        json_print(object, stdout);
    }
    if (rc == 0 && work->lacks_newest) {
        *work->run->msg = work->findings.failure;
        rc = -ENOENT;
    } else if (rc == 0 && work->n_failed > 0) {
        errmsg_set(
            work->run->msg, "%zu of %zu backups cannot be restored intact: %s",
            work->n_failed, work->n_finished, work->findings.failure.text);
        rc = -EBADMSG;
    } else if (rc == 0 && work->n_unavailable > 0) {
        errmsg_set(work->run->msg, "%zu of %zu backups cannot be read now: %s",
                   work->n_unavailable, work->n_finished,
                   work->first_refusal.text);
        rc = -EHOSTUNREACH;
    }
    return rc;
}

static int verify(struct verification *work)
{
    const struct command_run *run = work->run;
    const char *name = tree_call_option(run->call, "snapshot");
    const char *location = run->call->operands[0];
    struct archive *archive = &work->source.archive;
    struct backup *newest = nullptr;
    int rc = snapshot_option_seconds(run->call, "max-age", SNAPSHOT_EVERY_S_MAX,
                                     &work->findings.max_age_s, run->msg);

    if (rc == 0) {
        rc = command_archive_init(&work->source, run, location);
    }
    work->record.address =
        command_store_address(run, location, work->source.reader.store);
    if (rc == 0) {
        rc = manifest_key_ids(work->source.reader.key, &work->key_ids);
    }
    if (rc == 0) {
        work->lacks_newest =
            name == nullptr &&
            verify_record_compare(&work->record, archive,
                                  &work->findings.failure) != 0;
        rc = archive_find(archive, name, &newest, run->msg);
    }
    if (rc != 0) {
        return rc;
    }
    work->verdicts = calloc(archive->n_backups, sizeof *work->verdicts);
    if (work->verdicts == nullptr) {
        return -ENOMEM;
    }
    work->newest = newest;
    select_backups(work, name != nullptr ? newest : nullptr);
    return verify_selected(work);
}

/* Every run ends here. With --list or --snapshot, it reports only what it has
 * found to be wrong. Older backups in cold storage do not prevent a success. */
static void report(struct verification *work, int rc)
{
    const struct command_run *run = work->run;

    if (work->n_failed == 0 && !work->lacks_newest) {
        if (tree_call_has(run->call, "snapshot") ||
            tree_call_has(run->call, "list")) {
            return;
        }
        if (!work->is_finished ||
            *verdict_of(work, work->newest) != VERDICT_OK) {
            errmsg_set(&work->findings.failure, "%s",
                       *run->msg->text != '\0' ? run->msg->text : err_text(rc));
        }
    }
    verify_record_report(&work->record, &work->source.archive, work->findings);
}

int command_verify(const struct command_run *run)
{
    struct verification work = { .run = run, .backups = json_array() };
    int rc;

    verify_record_init(&work.record, run->call);
    rc = verify(&work);
    report(&work, rc);
    verify_record_close(&work.record);
    json_decref(work.backups);
    free(work.verdicts);
    merged_tree_close(&work.tree);
    command_archive_close(&work.source);
    return rc;
}
