#include "ctl/notify/notice.h"

#include <ctype.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/checksum.h"
#include "ctl/dashboard/advice.h"
#include "ctl/status/status_space.h"
#include "ctl/util/backup_figures.h"

struct warnings {
    size_t n;
    uint32_t checksum; /* of their letters, in any order of the warnings */
    struct errmsg first;
};

/* A status_warning_cb. */
static void add_warning(const char *text, void *context)
{
    struct warnings *warnings = context;
    uint32_t checksum = 0;

    if (warnings->n++ == 0) {
        errmsg_set(&warnings->first, "%s", text);
    }
    for (; *text != '\0'; text++) {
        if (isalpha((unsigned char)*text)) {
            checksum = checksum_extend_crc32c(checksum, text, 1);
        }
    }
    warnings->checksum += checksum;
}

static uint32_t compute_condition(const struct cluster_status *status,
                                  const struct warnings *warnings)
{
    uint32_t checksum = warnings->checksum;

    if (status->health != HEALTH_GOOD) {
        const char *name = status_health_name(status->health);

        checksum = checksum_extend_crc32c(checksum, name, strlen(name));
    }
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];

        if (!node->up) {
            checksum =
                checksum_extend_crc32c(checksum, &node->id, sizeof node->id);
        }
    }
    return checksum;
}

/* The subject may quote a path, and becomes a header of a mail or of HTTP. */
static void set_subject(struct notice *notice,
                        const char *separator,
                        const char *reason)
{
    char host[HOST_NAME_MAX + 1] = "";

    (void)gethostname(host, sizeof host);
    errmsg_set(&notice->subject, "Gabion on %s: %s%s%s", host, notice->health,
               separator, reason);
}

static const char *get_text(const json_t *object, const char *key)
{
    return json_string_value(json_object_get(object, key));
}

/* Items without an action are warnings, which the status has too. */
static void print_advice(const json_t *item, FILE *file)
{
    const json_t *commands = json_object_get(item, "commands");

    if (*get_text(item, "action") == '\0') {
        return;
    }
    (void)fprintf(file, "%s: %s\n", get_text(item, "problem"),
                  get_text(item, "action"));
    for (size_t i = 0; i < json_array_size(commands); i++) {
        const json_t *command = json_array_get(commands, i);
        const char *purpose = get_text(command, "purpose");

        (void)fprintf(file, "    %s%s%s\n", get_text(command, "command"),
                      *purpose != '\0' ? "    # " : "", purpose);
    }
    (void)fputc('\n', file);
}

static char *format_details(const struct sample *sample)
{
    const struct history no_history = { 0 };
    json_t *advice = advice_list(sample, &no_history);
    char *text = NULL;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);

    if (file != NULL) {
        for (size_t i = 0; i < json_array_size(advice); i++) {
            print_advice(json_array_get(advice, i), file);
        }
        status_print(&sample->status, false, file);
        (void)fclose(file);
    }
    json_decref(advice);
    return text;
}

static struct notice summarize(const struct cluster_status *status)
{
    const struct space_status space = status_space_get(status);
    struct notice notice = { .health = status_health_name(status->health) };
    bool has_fault = status->health >= HEALTH_DEGRADED;
    struct warnings backups = { 0 };
    struct warnings all = { 0 };
    struct errmsg reasons;

    backup_figures_warn(status->schedules, add_warning, &backups);
    status_space_warn(&space, add_warning, &all);
    status_find_warnings(status, false, add_warning, &all);
    notice.condition = compute_condition(status, &all);
    notice.is_provisional = status->health == HEALTH_UNKNOWN && backups.n == 0;
    notice.needs_reminder = has_fault || backups.n > 0;
    if (has_fault || all.n == 0) {
        status_describe_health(status, &reasons);
        set_subject(&notice, ": ", reasons.text);
    } else {
        set_subject(&notice, ", but ",
                    backups.n > 0 ? backups.first.text : all.first.text);
    }
    return notice;
}

struct notice notice_of_sample(const struct sample *sample)
{
    struct notice notice = sample->n_up > 0
                               ? summarize(&sample->status)
                               : notice_unreachable("no node replies");

    notice.details = format_details(sample);
    return notice;
}

struct notice notice_unreachable(const char *reason)
{
    struct notice notice = { .health = "unreachable", .needs_reminder = true };

    notice.condition =
        checksum_extend_crc32c(0, notice.health, strlen(notice.health));
    set_subject(&notice, ": ", reason);
    return notice;
}

void notice_close(struct notice *notice)
{
    free(notice->details);
    notice->details = NULL;
}
