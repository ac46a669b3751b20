#include "ctl/util/backup_figures.h"

#include "cli/output/mirror_figures.h"
#include "cluster/snapshot/backup_job.h"
#include "common/terminal/path_print.h"

void backup_figures_print(const Gabion__ListSnapshotsReply *list, FILE *file)
{
    for (size_t i = 0; list != nullptr && i < list->n_backup; i++) {
        const Gabion__BackupJob *job = list->backup[i];
        uint64_t stored_ms = backup_job_age_ms(job, job->stored, list->now_ms);
        uint64_t verified_ms =
            backup_job_age_ms(job, job->verified, list->now_ms);

        (void)fputs("backup of ", file);
        path_print(job->path, file);
        (void)fputs(" in ", file);
        path_print(job->location, file);
        if (job->stored->time_ms == 0) {
            (void)fputs(": none yet\n", file);
        } else if (job->verified->time_ms == 0) {
            (void)fprintf(file, ": %s old, never verified\n",
                          mirror_age_text(stored_ms).text);
        } else {
            (void)fprintf(file, ": %s old, verified %s ago\n",
                          mirror_age_text(stored_ms).text,
                          mirror_age_text(verified_ms).text);
        }
    }
}

static json_t *text_or_null(const char *text)
{
    return *text != '\0' ? json_text(text) : json_null();
}

static json_t *job_json(const Gabion__BackupJob *job, int64_t now_ms)
{
    static const char *const keys[][3] = {
        { "age_ms", "late", "failure" },
        { "verified_age_ms", "verify_late", "verify_failure" },
    };
    json_t *object = json_object();

    json_put(&object, "path", json_text(job->path));
    json_put(&object, "location", json_text(job->location));
    json_put(&object, "snapshot", text_or_null(job->stored->snapshot));
    json_put(&object, "in_cluster", json_boolean(job->stored->is_in_cluster));
    for (size_t i = 0; i < 2; i++) {
        const Gabion__BackupReport *report =
            i == 0 ? job->stored : job->verified;

        json_put(&object, keys[i][0],
                 report->time_ms != 0
                     ? json_uint(backup_job_age_ms(job, report, now_ms))
                     : json_null());
        json_put(&object, keys[i][1],
                 json_boolean(backup_job_is_late(job, report, now_ms)));
        json_put(&object, keys[i][2], text_or_null(report->failure));
    }
    return object;
}

void backup_figures_put(const Gabion__ListSnapshotsReply *list, json_t **object)
{
    if (list != nullptr && list->n_backup > 0) {
        json_t *backups = json_array();

        for (size_t i = 0; i < list->n_backup; i++) {
            json_append(&backups, job_json(list->backup[i], list->now_ms));
        }
        json_put(object, "backups", backups);
    }
}
