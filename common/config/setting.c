#include "common/config/setting.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/suggestion.h"

constexpr int HELP_INDENT = 27;
constexpr int HELP_WIDTH = 80 - HELP_INDENT;

const char setting_required[] = "required";

/* ------------------------------------------------------------------- tables */

const struct setting *setting_at(const struct setting_table *table,
                                 size_t index)
{
    assert(index < table->n_rows);
    return (const void *)((const char *)table->rows + index * table->row_size);
}

const struct setting *setting_find(const struct setting_table *table,
                                   const char *name,
                                   struct suggestion *near)
{
    for (size_t i = 0; i < table->n_rows; i++) {
        const struct setting *setting = setting_at(table, i);

        if (config_is_same_key(setting->name, name)) {
            return setting;
        }
        if (near != nullptr) {
            suggestion_offer(near, setting->name);
        }
    }
    return nullptr;
}

int setting_set(const struct setting *setting,
                enum setting_style style,
                void *target,
                const char *text,
                struct errmsg *msg)
{
    return setting->set(
        &(struct setting_input){ setting, text, target, msg, style, "", 0 });
}

int setting_init(const struct setting_table *table, void *target)
{
    int rc = 0;

    for (size_t i = 0; i < table->n_rows && rc == 0; i++) {
        const struct setting *setting = setting_at(table, i);

        if (setting->initial != nullptr &&
            setting->initial != setting_required) {
            rc = setting_set(setting, table->style, target, setting->initial,
                             nullptr);
        }
    }
    assert(rc == 0 || rc == -ENOMEM); /* every default is valid */
    return rc;
}

void setting_close(const struct setting_table *table, void *target)
{
    for (size_t i = 0; i < table->n_rows; i++) {
        const struct setting_input input = { .setting = setting_at(table, i),
                                             .target = target };

        if (input.setting->is_text) {
            (void)setting_reset_text(&input);
        }
    }
}

bool setting_is_flag(const struct setting *setting)
{
    return setting->type != nullptr && setting->type->is_flag;
}

const char *setting_syntax(const struct setting *setting)
{
    return setting->type != nullptr ? setting->type->syntax : setting->syntax;
}

int setting_refuse(const struct setting_input *input, const char *what)
{
    errmsg_set(input->msg,
               input->style == SETTING_STYLE_OPTION
                   ? "invalid value '%s': expected %s"
                   : "'%s' is not %s",
               input->text, what);
    return -EINVAL;
}

/* ----------------------------------------------------------------- integers */

uint64_t setting_load(const void *target, struct setting_member member)
{
    const void *field = (const char *)target + member.offset;

    return member.size == sizeof(bool)       ? *(const bool *)field
           : member.size == sizeof(uint32_t) ? *(const uint32_t *)field
                                             : *(const uint64_t *)field;
}

void setting_store(void *target, struct setting_member member, uint64_t value)
{
    void *field = (char *)target + member.offset;

    if (member.size == sizeof(bool)) {
        *(bool *)field = value != 0;
    } else if (member.size == sizeof(uint32_t)) {
        *(uint32_t *)field = (uint32_t)value;
    } else {
        assert(member.size == sizeof(uint64_t));
        *(uint64_t *)field = value;
    }
}

bool setting_is_in_range(const struct setting *setting, uint64_t value)
{
    return (value >= setting->min && value <= setting->max) ||
           (value == 0 && setting->type->off != nullptr);
}

/* Name the valid values, as in "a size from 128M to 1T". Returns whether the
 * text has a limit. */
static bool describe_range(const struct setting *setting,
                           struct errmsg *ret_range)
{
    const struct setting_type *type = setting->type;

    /* UINT32_MAX is only the limit of the member. */
    if (setting->max < type->max && setting->max != UINT32_MAX) {
        errmsg_set(ret_range,
                   type == &setting_count ? "a %s in %s..%s"
                                          : "a %s from %s to %s",
                   type->noun, type->print(setting->min).text,
                   type->print(setting->max).text);
    } else if (setting->min > 1) {
        errmsg_set(ret_range, "a %s of at least %s", type->noun,
                   type->print(setting->min).text);
    } else {
        errmsg_set(ret_range, "a %s%s", setting->min > 0 ? "positive " : "",
                   type->noun);
        return false;
    }
    return true;
}

int setting_set_number(const struct setting_input *input)
{
    const struct setting *setting = input->setting;
    struct errmsg range;
    struct errmsg what;
    uint64_t value;

    if (setting->type->parse(input->text, &value) == 0 &&
        setting_is_in_range(setting, value)) {
        setting_store(input->target, setting->member, value);
        return 0;
    }
    (void)describe_range(setting, &range);
    errmsg_set(&what, "%s%s", range.text, setting->type->hint);
    return setting_refuse(input, what.text);
}

int setting_set_word(const struct setting_input *input)
{
    setting_store(input->target, input->setting->member, input->setting->min);
    return 0;
}

/* ------------------------------------------------------------------ strings */

char **setting_text(const struct setting_input *input)
{
    assert(input->setting->is_text);
    return (void *)((char *)input->target + input->setting->member.offset);
}

char **setting_reset_text(const struct setting_input *input)
{
    char **field = setting_text(input);

    free(*field);
    *field = nullptr;
    return field;
}

int setting_set_text(const struct setting_input *input)
{
    char **field = setting_reset_text(input);

    *field = strdup(input->text);
    return *field != nullptr ? 0 : -ENOMEM;
}

int setting_set_path(const struct setting_input *input, const char *what)
{
    if (*input->text == '\0') {
        errmsg_set(input->msg, "the path of %s is missing", what);
        return -EINVAL;
    }
    return setting_set_text(input);
}

int setting_set_file(const struct setting_input *input)
{
    return setting_set_path(input, "a file");
}

int setting_set_below(const struct setting_input *input, const char *dir)
{
    char *path;

    if (asprintf(&path, "%s/%s", dir, input->text) < 0) {
        return -ENOMEM;
    }
    *setting_reset_text(input) = path;
    return 0;
}

int setting_set_metrics(const struct setting_input *input)
{
    char **address = setting_reset_text(input);
    int rc;

    if (config_is_off(input->text)) {
        return 0;
    }
    /* "1" means "yes" rather than that port. */
    rc = config_is_word(input->text, "1")
             ? -EINVAL
             : config_parse_listen(input->text, 0, address, nullptr);
    if (rc == -EINVAL) {
        errmsg_set(input->msg,
                   "invalid address '%s': expected host:port, such as "
                   "127.0.0.1:9700, or 'no'",
                   input->text);
    }
    return rc;
}

/* --------------------------------------------------------------------- help */

struct config_text setting_option_name(const struct setting *setting)
{
    struct config_text name;

    assert(strlen(setting->name) < sizeof name.text);
    (void)snprintf(name.text, sizeof name.text, "%s", setting->name);
    for (char *c = strchr(name.text, '_'); c != nullptr; c = strchr(c, '_')) {
        *c = '-';
    }
    return name;
}

/* Print `text` in the right column. The first line has `used` characters. */
static void print_wrapped(const char *text, int used, FILE *file)
{
    if (used > HELP_INDENT - 2) {
        (void)fputc('\n', file);
        used = 0;
    }
    for (; *text != '\0'; used = 0) {
        size_t length = strlen(text);
        const char *blank =
            length > HELP_WIDTH ? memrchr(text, ' ', HELP_WIDTH + 1) : nullptr;

        length = blank != nullptr ? (size_t)(blank - text) : length;
        (void)fprintf(file, "%*s%.*s\n", HELP_INDENT - used, "", (int)length,
                      text);
        text += length + (blank != nullptr);
    }
}

static void print_row(const struct setting *setting,
                      enum setting_style style,
                      FILE *file)
{
    const char *syntax = setting_syntax(setting);
    struct errmsg range;
    struct errmsg notes = { "" };
    bool has_range =
        setting->type != nullptr && describe_range(setting, &range);
    char text[2048];
    int used;

    if (syntax == nullptr) {
        used = fprintf(file, "  %s", setting->name);
    } else if (style == SETTING_STYLE_OPTION) {
        used = fprintf(file, "  --%s %s", setting_option_name(setting).text,
                       syntax);
    } else {
        used = fprintf(file, "  %s%s%s", setting->name,
                       style == SETTING_STYLE_KEY ? " = " : "=", syntax);
    }
    if (setting->initial != nullptr) {
        errmsg_set(&notes, " (%s%s%s%s)", has_range ? range.text : "",
                   has_range ? "; " : "",
                   setting->initial != setting_required ? "default: " : "",
                   setting->initial);
    } else if (has_range) {
        errmsg_set(&notes, " (%s)", range.text);
    }
    (void)snprintf(text, sizeof text, "%s%s", setting->help, notes.text);
    print_wrapped(text, used, file);
}

void setting_print_help(const struct setting_table *table, FILE *file)
{
    for (size_t i = 0; i < table->n_rows; i++) {
        if (setting_at(table, i)->help != nullptr) {
            print_row(setting_at(table, i), table->style, file);
        }
    }
}
