#include "ctl/notify/notice.h"

#include <ctype.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/checksum.h"
#include "ctl/status/status_conditions.h"

struct warnings {
    size_t n;
    uint32_t checksum; /* of their letters, in any order of the warnings */
    struct errmsg first;
};

/* The advice does not count, because it follows the accounts of space. */
static void add_warning(struct warnings *warnings,
                        const struct finding *finding)
{
    uint32_t checksum = 0;

    if (warnings->n++ == 0) {
        errmsg_set(&warnings->first, "%s", finding->problem);
    }
    for (const char *text = finding->problem; *text != '\0'; text++) {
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

static char *format_details(const struct sample *sample)
{
    char *text = nullptr;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);

    if (file != nullptr) {
        status_print(&sample->status, false, file);
        (void)fclose(file);
    }
    return text;
}

static struct notice summarize(const struct cluster_status *status)
{
    struct arena arena = { 0 };
    struct findings findings = { .status = status, .arena = &arena };
    struct notice notice = { .health = status_health_name(status->health) };
    bool has_fault = status->health >= HEALTH_DEGRADED;
    struct warnings backups = { 0 };
    struct warnings all = { 0 };
    struct errmsg reasons;

    status_conditions_find(&findings, true);
    for (const struct finding *finding = findings.first; finding != nullptr;
         finding = finding->next) {
        if (finding_is_warning(finding)) {
            add_warning(&all, finding);
        }
        if ((finding->condition->traits & TRAIT_BACKUP) != 0) {
            add_warning(&backups, finding);
        }
    }
    arena_close(&arena);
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
    notice->details = nullptr;
}
