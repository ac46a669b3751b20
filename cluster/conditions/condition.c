#include "cluster/conditions/condition.h"

#include <assert.h>

#include "cluster/conditions/finders.h"

const struct condition condition_table[CONDITIONS] = {
#define ROW(constant, name, severity, traits, text, advice) \
    { name, SEVERITY_##severity, traits, text, advice },
    CONDITION_ROWS(ROW)
#undef ROW
};

const char *severity_name(enum severity severity)
{
    static const char *const names[] = { [SEVERITY_CRITICAL] = "critical",
                                         [SEVERITY_WARNING] = "warning",
                                         [SEVERITY_INFO] = "info",
                                         [SEVERITY_GOOD] = "good" };

    return names[severity];
}

enum severity condition_severity(enum condition_id id,
                                 enum status_health health)
{
    return (condition_table[id].traits & TRAIT_ESCALATES) != 0 &&
                   health == HEALTH_AT_RISK
               ? SEVERITY_CRITICAL
               : condition_table[id].severity;
}

bool finding_is_warning(const struct finding *finding)
{
    return finding->severity <= SEVERITY_WARNING &&
           (finding->condition->traits & TRAIT_HEALTH) == 0;
}

const char *finding_text(const struct finding *finding, struct arena *arena)
{
    return arena_printf(arena, "%s%s%s", finding->problem,
                        *finding->advice != '\0' ? ": " : "", finding->advice);
}

/* ---------------------------------------------------------------- reporting */

static struct finding *insert(struct findings *findings, enum condition_id id)
{
    struct finding *finding = ARENA_NEW(findings->arena, struct finding, 1);
    struct finding **link = &findings->first;

    finding->condition = &condition_table[id];
    finding->severity = condition_severity(id, findings->status != nullptr
                                                   ? findings->status->health
                                                   : HEALTH_AT_RISK);
    finding->advice = condition_table[id].advice;
    for (size_t i = 0; i <= finding->severity; i++) {
        link = findings->last[i] != nullptr ? &findings->last[i]->next : link;
    }
    finding->next = *link;
    *link = findings->last[finding->severity] = finding;
    return finding;
}

PRINTF_LIKE(2, 0)
static const char *format_text(const struct findings *findings,
                               const char *format,
                               va_list args)
{
    char *text = arena_vprintf(findings->arena, format, args);

    err_sanitize(text);
    return text;
}

void findings_add(struct findings *findings,
                  enum condition_id id,
                  const char *format,
                  ...)
{
    size_t n = ++findings->counts[id];
    va_list args;

    findings->newest = n <= findings->n_max ? insert(findings, id) : nullptr;
    if (findings->newest != nullptr) {
        va_start(args, format);
        findings->newest->problem = format_text(findings, format, args);
        va_end(args);
    } else if (findings->n_max > 0) {
        if (findings->rest[id] == nullptr) {
            findings->rest[id] = insert(findings, id);
            findings->rest[id]->advice = "see gabion status --verbose";
        }
        findings->rest[id]->problem = arena_printf(
            findings->arena, "%zu more of this kind", n - findings->n_max);
    }
}

void findings_add_plain(struct findings *findings, enum condition_id id)
{
    findings_add(findings, id, "%s", condition_table[id].text);
}

void findings_advise(struct findings *findings, const char *format, ...)
{
    va_list args;

    if (findings->newest != nullptr) {
        va_start(args, format);
        findings->newest->advice = format_text(findings, format, args);
        va_end(args);
    }
}

void findings_suggest(struct findings *findings,
                      const char *purpose,
                      const char *format,
                      ...)
{
    struct finding *finding = findings->newest;
    va_list args;

    if (finding != nullptr) {
        assert(finding->n_commands < FINDING_COMMANDS_MAX);
        va_start(args, format);
        finding->commands[finding->n_commands].purpose = purpose;
        finding->commands[finding->n_commands++].command =
            format_text(findings, format, args);
        va_end(args);
    }
}

void conditions_find(struct findings *findings)
{
    static finder_fn *const finders[] = {
        find_shards,  find_writes, find_blocks,       find_quotas,  find_space,
        find_keys,    find_coding, find_durability,   find_classes, find_disks,
        find_slow,    find_links,  find_hosts,        find_catalog, find_confs,
        find_balance, find_clocks, find_certificates,
    };

    assert(findings->first == nullptr);
    find_nodes(findings);
    for (size_t i = 0; i < sizeof finders / sizeof *finders &&
                       findings->counts[CONDITION_UNREACHABLE] == 0;
         i++) {
        finders[i](findings);
    }
}
