#include "ctl/settings.h"

#include <errno.h>
#include <string.h>

#include "common/object/policy.h"
#include "ctl/util/consent.h"
#include "ctl/util/json.h"
#include "ctl/util/map_change.h"
#include "proto/cluster_settings.h"

#define LINE_SIZE 256u

/* A host may need this long to reboot. */
#define REBOOT_S 120u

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

int settings_get(const struct invocation *invocation, struct errmsg *msg)
{
    const struct arguments *arguments = invocation->arguments;
    bool is_named[CLUSTER_SETTING_LAST + 1] = { false };
    json_t *object;

    for (size_t i = 0; i < arguments->n_words; i++) {
        Gabion__Setting setting;
        int rc = cluster_setting_find(arguments->words[i], &setting, msg);

        if (rc != 0) {
            return rc;
        }
        is_named[setting] = true;
    }
    object = arguments->json ? json_object() : NULL;
    for (int i = CLUSTER_SETTING_FIRST; i <= CLUSTER_SETTING_LAST; i++) {
        Gabion__Setting setting = (Gabion__Setting)i;
        uint64_t value = cluster_setting_get(invocation->map, setting);

        if (arguments->n_words > 0 && !is_named[i]) {
            continue;
        }
        if (arguments->json) {
            put_json(&object, setting, value);
        } else if (arguments->n_words == 1) {
            (void)fprintf(invocation->file, "%s\n",
                          cluster_setting_print(setting, value).text);
        } else {
            print_line(setting, value, invocation->file);
        }
    }
    if (arguments->json) {
        json_print(object, invocation->file);
    }
    return 0;
}

static int join_words(const struct arguments *arguments,
                      char line[LINE_SIZE],
                      struct errmsg *msg)
{
    size_t length = 0;

    for (size_t i = 0; i < arguments->n_words; i++) {
        length += (size_t)snprintf(line + length, LINE_SIZE - length, "%s%s",
                                   i > 0 ? " " : "", arguments->words[i]);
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

int settings_set(const struct invocation *invocation, struct errmsg *msg)
{
    Gabion__AdministerRequest request = GABION__ADMINISTER_REQUEST__INIT;
    Gabion__SetSetting change = GABION__SET_SETTING__INIT;
    char line[LINE_SIZE] = "";
    int rc = join_words(invocation->arguments, line, msg);

    request.body_case = GABION__ADMINISTER_REQUEST__BODY_SETTING;
    request.setting = &change;
    if (rc == 0) {
        rc = parse_line(line, &change, msg);
    }
    if (rc == 0) {
        rc = confirm(&change, invocation->arguments->yes, msg);
    }
    if (rc == 0) {
        rc = map_change_administer(invocation->rpc, invocation->map, &request,
                                   msg);
    }
    if (rc == 0 && invocation->arguments->json) {
        json_t *object = json_object();

        put_json(&object, change.setting, change.value);
        json_print(object, invocation->file);
    } else if (rc == 0) {
        print_line(change.setting, change.value, invocation->file);
    }
    return rc;
}
