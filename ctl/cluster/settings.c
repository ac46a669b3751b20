/* `gabion config`: the settings of the running cluster. */
#include <errno.h>
#include <string.h>

#include "cli/admin/map_change.h"
#include "cli/command_list.h"
#include "cli/consent.h"
#include "cli/help_options.h"
#include "cli/output/json.h"
#include "cluster/map/cluster_settings.h"
#include "common/object/policy.h"
#include "ctl/policy/cluster_policy.h"

constexpr unsigned LINE_SIZE = 256;

/* A host may need this long to reboot. */
constexpr unsigned REBOOT_S = 120;

/* Times are seconds and rates are bytes per second, which `set` accepts too. */
static void put_json(json_t **object, Gabion__Setting setting, uint64_t value)
{
    json_put(object, cluster_setting_name(setting),
             setting == GABION__SETTING__SETTING_POLICY
                 ? json_text(cluster_setting_print(setting, value).text)
                 : json_uint(value));
}

static void print_line(Gabion__Setting setting, uint64_t value, FILE *file)
{
    (void)fprintf(file, "%s = %s\n", cluster_setting_name(setting),
                  cluster_setting_print(setting, value).text);
}

/* Print the settings that the operands name, or all, as "name = value" lines.
 * Of a single setting only the value is printed. Errors: -EINVAL no such
 * setting, described in `msg` */
static int settings_get(const struct tree_call *call, struct errmsg *msg)
{
    bool is_named[CLUSTER_SETTING_LAST + 1] = { false };
    json_t *object;

    for (size_t i = 0; i < call->n_operands; i++) {
        Gabion__Setting setting;
        int rc = cluster_setting_find(call->operands[i], &setting, msg);

        if (rc != 0) {
            return rc;
        }
        is_named[setting] = true;
    }
    object = call->json ? json_object() : nullptr;
    for (int i = CLUSTER_SETTING_FIRST; i <= CLUSTER_SETTING_LAST; i++) {
        Gabion__Setting setting = (Gabion__Setting)i;
        uint64_t value = cluster_setting_get(call->map, setting);

        if (call->n_operands > 0 && !is_named[i]) {
            continue;
        }
        if (call->json) {
            put_json(&object, setting, value);
        } else if (call->n_operands == 1) {
            (void)fprintf(call->file, "%s\n",
                          cluster_setting_print(setting, value).text);
        } else {
            print_line(setting, value, call->file);
        }
    }
    if (call->json) {
        json_print(object, call->file);
    }
    return 0;
}

static int join_words(const struct tree_call *call,
                      char line[LINE_SIZE],
                      struct errmsg *msg)
{
    size_t length = 0;

    for (size_t i = 0; i < call->n_operands; i++) {
        length += (size_t)snprintf(line + length, LINE_SIZE - length, "%s%s",
                                   i > 0 ? " " : "", call->operands[i]);
        if (length >= LINE_SIZE) {
            errmsg_set(msg, "the setting is longer than %u characters",
                       LINE_SIZE - 1);
            return -EINVAL;
        }
    }
    return 0;
}

/* `line` is modified. */
static int parse_line(char *line,
                      Gabion__SetSetting *ret_change,
                      struct errmsg *msg)
{
    char *end = line + strcspn(line, " =");
    const char *value = end + strspn(end, " =");
    struct errmsg why = { "" };
    int rc;

    *end = '\0';
    rc = cluster_setting_find(line, &ret_change->setting, msg);
    if (rc != 0) {
        return rc;
    }
    if (*value == '\0') {
        errmsg_set(msg, "missing argument: the value of %s", line);
        return -EINVAL;
    }
    rc = cluster_setting_parse(ret_change->setting, value, &ret_change->value,
                               &why);
    if (rc != 0) {
        errmsg_set(msg, "%s: %s", line, why.text);
    }
    return rc;
}

/* Warn if the value endangers data. Errors: those of consent_ask() */
static int confirm(const Gabion__SetSetting *change,
                   bool yes,
                   struct errmsg *msg)
{
    const struct config_text value =
        cluster_setting_print(change->setting, change->value);
    struct errmsg warning;

    if (change->setting == GABION__SETTING__SETTING_POLICY &&
        policy_m((uint32_t)change->value) == 0) {
        errmsg_set(&warning,
                   "%s has no redundancy: new data is lost when a "
                   "single disk fails",
                   value.text);
    } else if (change->setting == GABION__SETTING__SETTING_DEAD_AFTER &&
               change->value > 0 && change->value < REBOOT_S) {
        errmsg_set(
            &warning,
            "a node that is down for %s, as in a reboot, will be declared "
            "dead, and all its data will be rebuilt on the other nodes",
            value.text);
    } else {
        return 0;
    }
    return consent_ask(warning.text, yes, msg);
}

/* Change a setting and print it. The operands are "NAME VALUE" or
 * "NAME = VALUE", split into words in any way.
 * Errors, described in `msg`: -EINVAL, -ENOSPC; those of
 * map_change_administer() */
static int settings_set(const struct tree_call *call, struct errmsg *msg)
{
    Gabion__SetSetting change = GABION__SET_SETTING__INIT;
    char line[LINE_SIZE] = "";
    int rc = join_words(call, line, msg);

    if (rc == 0) {
        rc = parse_line(line, &change, msg);
    }
    if (rc == 0 && change.setting == GABION__SETTING__SETTING_POLICY) {
        rc = cluster_policy_check_default(call, (uint32_t)change.value, msg);
    }
    if (rc == 0) {
        rc = confirm(&change, tree_call_has(call, "yes"), msg);
    }
    if (rc == 0) {
        rc = ADMINISTER(call->rpc, call->map, msg, SETTING, .setting = &change);
    }
    if (rc == 0 && call->json) {
        json_t *object = json_object();

        put_json(&object, change.setting, change.value);
        json_print(object, call->file);
    } else if (rc == 0) {
        print_line(change.setting, change.value, call->file);
    }
    return rc;
}

/* clang-format off */
static const char help[] =
    "gabion config get [NAME...] [--json]\n"
    "gabion config set NAME VALUE [--json] [--yes]\n"
    "\n"
    "Show or change the settings of the running cluster. A change reaches all nodes\n"
    "and mounts within seconds, and survives restarts. cluster.conf gives only the\n"
    "first values: later edits of the file have no effect.\n"
    "\n"
    "Settings:\n";

static const char help_end[] =
    "\n"
    "A time is written as 90s, 10min, 2h or 14d, or as never.\n"
    "\n"
    "A policy without redundancy, or a dead_after below 2min, gets a warning and, on\n"
    "a terminal, a question.\n"
    "\n"
    "Options:\n"
    "  --yes            do not ask\n"
    CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion config get --cluster host1\n"
    "  gabion config set dead_after 30min --cluster host1\n"
    "  gabion config set repair_limit 100MiB/s --cluster host1\n";
/* clang-format on */

static void print_help(FILE *file)
{
    setting_print_help(&cluster_settings, file);
    (void)fputs(help_end, file);
}

static const struct tree_command subcommands[] = {
    { "get", .n_optional = TREE_ANY_NUMBER, .run = settings_get },
    { "set", .required = { "a setting and its value" },
      .n_optional = TREE_ANY_NUMBER, .options = { "yes" },
      .run = settings_set },
    { 0 },
};

const struct tree_group config_group = {
    .name = "config",
    .summary = "show or change the cluster's settings",
    .help = help,
    .print_help = print_help,
    .subcommands = subcommands,
};
