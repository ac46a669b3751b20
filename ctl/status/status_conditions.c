#include "ctl/status/status_conditions.h"

#include "cli/local_server.h"
#include "cli/output/usage_text.h"
#include "ctl/status/accounts_print.h"
#include "ctl/status/status_disks.h"
#include "ctl/status/status_nodes.h"

/* How many findings of one condition a list has, unless it is complete. */
constexpr unsigned FINDINGS_MAX = 50;
constexpr unsigned BRIEF_FINDINGS_MAX = 5; /* in a large cluster */

static struct errmsg name_owner(const Gabion__Quota *quota)
{
    struct errmsg name;

    errmsg_set(&name, "%.200s", usage_quota_name(quota).text);
    return name;
}

void status_conditions_find(struct findings *findings, bool is_complete)
{
    const struct cluster_status *status = findings->status;
    const struct local_server_query query = {
        .cluster = status != nullptr ? status->map->id : 0, .is_running = true
    };
    struct observer *observer = &findings->observer;
    struct arena *arena = findings->arena;

    findings->n_max = SIZE_MAX;
    observer->has_server = local_server_find(query, arena) != nullptr;
    if (status != nullptr) {
        const struct errmsg reminder = status_disks_read_reminder(status->map);
        struct disk_remedies *remedies =
            ARENA_NEW(arena, struct disk_remedies, 1);

        *remedies = status_disks_find_remedies(status);
        observer->remedies = remedies;
        observer->find_disk =
            observer->has_server ? status_disks_find : nullptr;
        observer->name_owner = name_owner;
        observer->space_advice =
            arena_strdup(arena, accounts_advise(status).text);
        if (reminder.text[0] != '\0') {
            observer->reminder = arena_strdup(arena, reminder.text);
        }
        if (!is_complete) {
            findings->n_max = status_nodes_are_many(status->map)
                                  ? BRIEF_FINDINGS_MAX
                                  : FINDINGS_MAX;
        }
    }
    conditions_find(findings);
}

void status_conditions_print_one(const struct finding *finding,
                                 bool with_commands,
                                 FILE *file)
{
    const char *heading =
        finding->severity == SEVERITY_INFO ? "note" : "warning";
    struct arena arena = { 0 };

    (void)fprintf(file, "%s: %s%s\n",
                  (finding->condition->traits & TRAIT_WRITES) != 0 ? "writes"
                                                                   : heading,
                  finding_text(finding, &arena),
                  finding->severity == SEVERITY_CRITICAL ? " (critical)" : "");
    arena_close(&arena);
    for (size_t i = 0; with_commands && i < finding->n_commands; i++) {
        (void)fprintf(file, "    %s    # %s\n", finding->commands[i].command,
                      finding->commands[i].purpose);
    }
}

void status_conditions_print(const struct findings *findings,
                             bool with_commands,
                             FILE *file)
{
    for (const struct finding *finding = findings->first; finding != nullptr;
         finding = finding->next) {
        status_conditions_print_one(finding, with_commands, file);
    }
}

static json_t *finding_json(const struct finding *finding)
{
    json_t *commands = json_array();

    for (size_t i = 0; i < finding->n_commands; i++) {
        json_append(&commands,
                    json_pack("{s:o, s:s}", "command",
                              json_text(finding->commands[i].command),
                              "purpose", finding->commands[i].purpose));
    }
    return json_pack("{s:s, s:s, s:o, s:o, s:o}", "condition",
                     finding->condition->name, "severity",
                     severity_name(finding->severity), "problem",
                     json_text(finding->problem), "action",
                     json_text(finding->advice), "commands", commands);
}

json_t *status_conditions_json(const struct findings *findings)
{
    json_t *array = json_array();

    for (const struct finding *finding = findings->first; finding != nullptr;
         finding = finding->next) {
        json_append(&array, finding_json(finding));
    }
    return array;
}
