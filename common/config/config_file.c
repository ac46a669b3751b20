/* The file reader of common/config.h. */
#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/array.h"
#include "common/config/config_document.h"
#include "common/config/setting.h"
#include "common/config/text_file.h"
#include "common/suggestion.h"

constexpr int LINE_LENGTH_MAX = 1000; /* without its comment */
constexpr unsigned SECTION_SIZE = 128;

#define SYNTAX_ERROR \
    "syntax error: expected [section], 'key = value' or '# comment'"

/* A key that has been set, to find duplicates. */
struct seen_key {
    const struct setting *key; /* borrowed */
    char suffix[SECTION_SIZE]; /* of its section */
};

struct reader {
    const struct config_format *format; /* borrowed */
    void *target;                       /* borrowed */
    struct text_file file;
    unsigned line;         /* in which the current key or header is */
    struct seen_key *seen; /* owned */
    size_t n_seen;
    char section[SECTION_SIZE]; /* the current one; "": none yet */
    struct errmsg why;          /* describes the error of a line */
};

/* ------------------------------------------------------------------ values */

/* Return the first of the `markers` that follows a blank, or the end. */
static char *find_comment(char *text, const char *markers)
{
    char *c = text;

    while (*c != '\0' && (c == text || strchr(markers, *c) == nullptr ||
                          !isblank((unsigned char)c[-1]))) {
        c++;
    }
    return c;
}

/* If only a comment follows a quoted text, return that text. Otherwise return
 * NULL and leave `value` unchanged. */
static char *unquote(char *value)
{
    static const char *const quotes[][2] = { { "\"", "\"" },
                                             { "'", "'" },
                                             { "\u201c", "\u201d" },
                                             { "\u2018", "\u2019" } };

    for (size_t i = 0; i < sizeof quotes / sizeof *quotes; i++) {
        size_t n = strlen(quotes[i][0]);
        char *end = strncmp(value, quotes[i][0], n) == 0
                        ? strstr(value + n, quotes[i][1])
                        : nullptr;

        if (end != nullptr &&
            strchr("#;", end[n + strspn(end + n, " \t")]) != nullptr) {
            *end = '\0';
            return value + n;
        }
    }
    return nullptr;
}

/* Release 0.1 took quotes and '#' for part of a value, and may have created
 * a data directory of that name. Such a value stays a path if it names a
 * directory, or a file such as "key #2.pem". Returns a copy of it, or NULL. */
static char *find_literal_path(const char *value)
{
    char *copy = strpbrk(value, "#\"'") != nullptr ? strdup(value) : nullptr;
    struct stat st;

    if (copy == nullptr) {
        return nullptr;
    }
    *find_comment(copy, ";") = '\0';
    if (stat(config_trim_in_place(copy), &st) == 0 &&
        (S_ISDIR(st.st_mode) || strstr(copy, "# ") == nullptr)) {
        return copy;
    }
    free(copy);
    return nullptr;
}

/* Remove the comment, quotes and white space from what follows the '='. */
static char *clean_value(char *text)
{
    char *quoted = unquote(text + strspn(text, " \t"));

    if (quoted != nullptr) {
        return quoted;
    }
    *find_comment(text, "#;") = '\0';
    return config_trim_in_place(text);
}

/* -------------------------------------------------------------------- keys */

/* Whether `name` is the section of a key, or one of its numbered sections.
 * `*ret_suffix` then is the number. */
static bool is_section(const char *section,
                       const char *name,
                       const char **ret_suffix)
{
    size_t length = strcspn(section, " ");

    if (strncasecmp(section, name, length) != 0) {
        return false;
    }
    *ret_suffix = name + length + strspn(name + length, " \t");
    if (section[length] == '\0') {
        return name[length] == '\0';
    }
    return **ret_suffix != '\0' && !isalpha((unsigned char)name[length]);
}

/* What stands for the suffix of a section in a message. */
static const char *show_suffix(const struct config_format *format,
                               const char *section)
{
    if (strchr(section, ' ') == nullptr) {
        return "";
    }
    return format->begin_section != nullptr ? "NAME" : "N";
}

static void describe_section(struct reader *reader)
{
    const struct config_format *format = reader->format;
    char word[SECTION_SIZE];
    struct suggestion near = { .word = word };

    (void)snprintf(word, sizeof word, "%.*s",
                   (int)strcspn(reader->section, " "), reader->section);
    for (size_t i = 0; format->tables[i] != nullptr; i++) {
        const char *section = format->tables[i]->section;
        char known[SECTION_SIZE], shown[SECTION_SIZE];

        (void)snprintf(known, sizeof known, "%.*s", (int)strcspn(section, " "),
                       section);
        (void)snprintf(shown, sizeof shown, "[%s%s]", section,
                       show_suffix(format, section));
        suggestion_offer_as(&near, known, shown);
    }
    errmsg_set(&reader->why, "unknown section [%s]%s", reader->section,
               near.text);
}

static void describe_unknown(struct reader *reader, const char *name)
{
    const struct config_format *format = reader->format;
    const struct setting_table *elsewhere = nullptr;
    struct suggestion near = { .word = name };
    bool has_section = false;
    const char *suffix;

    assert(format->tables[0] != nullptr);
    for (size_t i = 0; format->tables[i] != nullptr; i++) {
        const struct setting_table *table = format->tables[i];

        if (is_section(table->section, reader->section, &suffix)) {
            has_section = true;
            (void)setting_find(table, name, &near);
        } else if (setting_find(table, name, nullptr) != nullptr) {
            elsewhere = table;
        }
    }
    if (*reader->section == '\0') {
        errmsg_set(&reader->why, "key '%s' before any [section]: add [%s%s]",
                   name, format->tables[0]->section,
                   show_suffix(format, format->tables[0]->section));
    } else if (!has_section) {
        describe_section(reader);
    } else if (elsewhere != nullptr) {
        errmsg_set(&reader->why,
                   "unknown key '%s' in section [%s]: move it to [%s%s]", name,
                   reader->section, elsewhere->section,
                   show_suffix(format, elsewhere->section));
    } else {
        errmsg_set(&reader->why, "unknown key '%s' in section [%s]%s", name,
                   reader->section, near.text);
    }
}

/* Find a key of the current section, and set its style and suffix in `input`.
 */
static const struct setting *find_key(const struct reader *reader,
                                      const char *name,
                                      struct setting_input *input)
{
    for (size_t i = 0; reader->format->tables[i] != nullptr; i++) {
        const struct setting_table *table = reader->format->tables[i];
        const struct setting *key = setting_find(table, name, nullptr);

        if (key != nullptr &&
            is_section(table->section, reader->section, &input->suffix)) {
            input->style = table->style;
            return key;
        }
    }
    return nullptr;
}

static bool has_seen(const struct reader *reader,
                     const struct setting *key,
                     const char *suffix)
{
    for (size_t i = 0; i < reader->n_seen; i++) {
        if (reader->seen[i].key == key &&
            strcmp(reader->seen[i].suffix, suffix) == 0) {
            return true;
        }
    }
    return false;
}

static int take_key(struct reader *reader, const char *name, const char *value)
{
    struct errmsg why = { "" };
    struct setting_input input = { .text = value,
                                   .target = reader->target,
                                   .line = reader->line,
                                   .msg = &why };
    const struct setting *key = find_key(reader, name, &input);
    int rc;

    if (key == nullptr) {
        describe_unknown(reader, name);
        return reader->format->ignores_unknown ? 0 : -EINVAL;
    }
    if (has_seen(reader, key, input.suffix)) {
        errmsg_set(&reader->why, "key '%s' is given twice in [%s]", name,
                   reader->section);
        return -EINVAL;
    }
    rc = ARRAY_GROW(&reader->seen, reader->n_seen);
    if (rc == 0) {
        struct seen_key *seen = &reader->seen[reader->n_seen++];

        (void)snprintf(seen->suffix, sizeof seen->suffix, "%s", input.suffix);
        seen->key = input.setting = key;
        rc = key->set(&input);
    }
    if (rc != 0) {
        errmsg_set(&reader->why, "%s: %s", key->name,
                   why.text[0] != '\0' ? why.text : err_text(rc));
    }
    return rc;
}

/* ------------------------------------------------------------------- lines */

static int fail_syntax(struct reader *reader, const char *hint)
{
    errmsg_set(&reader->why, SYNTAX_ERROR "%s", hint);
    return -EINVAL;
}

static int begin_section(struct reader *reader)
{
    const struct config_format *format = reader->format;
    struct setting_input input = { .target = reader->target,
                                   .msg = &reader->why,
                                   .line = reader->line };

    reader->n_seen = 0; /* no section is repeated */
    for (size_t i = 0; format->tables[i] != nullptr; i++) {
        if (is_section(format->tables[i]->section, reader->section,
                       &input.suffix)) {
            return format->begin_section(format->tables[i], &input);
        }
    }
    describe_section(reader);
    return -EINVAL;
}

static int take_section(struct reader *reader, char *line)
{
    char *end = strchr(line, ']');

    if (end == nullptr) {
        return fail_syntax(reader, "");
    }
    *end = '\0';
    (void)snprintf(reader->section, sizeof reader->section, "%s",
                   config_trim_in_place(line + 1));
    if (reader->format->begin_section == nullptr) {
        return 0;
    }
    return strchr("#;", *config_trim_in_place(end + 1)) != nullptr
               ? begin_section(reader)
               : fail_syntax(reader, "");
}

static int take_flag(struct reader *reader, const char *name)
{
    struct suggestion near = { .word = name };

    for (size_t i = 0; reader->format->tables[i] != nullptr; i++) {
        const struct setting_table *table = reader->format->tables[i];

        for (size_t j = 0; j < table->n_rows; j++) {
            const struct setting *key = setting_at(table, j);

            if (!setting_is_flag(key)) {
                continue;
            }
            if (config_is_same_key(key->name, name)) {
                return take_key(reader, name, "yes");
            }
            suggestion_offer(&near, key->name);
        }
    }
    return fail_syntax(reader, near.text);
}

static int take_document(struct reader *reader,
                         const char *name,
                         const char *start)
{
    char *text = nullptr;
    int rc = config_document_read(&reader->file, start, &text, &reader->why);

    if (rc == 0) {
        rc = take_key(reader, name, text);
    }
    free(text);
    return rc;
}

static int take_setting(struct reader *reader, char *line)
{
    char *separator = line + strcspn(line, "=:");
    char *comment = find_comment(line, "#;");
    const char *value;
    char *path;
    int rc;

    if (comment <= separator) {
        *comment = '\0';
        return take_flag(reader, config_trim_in_place(line));
    }
    *separator++ = '\0';
    value = separator;
    if (reader->format->has_documents &&
        config_trim(&value, strlen(value)) > 0 &&
        strchr("{<", *value) != nullptr) {
        return take_document(reader, config_trim_in_place(line), value);
    }
    path = find_literal_path(separator + strspn(separator, " \t"));
    value = path != nullptr ? path : clean_value(separator);
    if (strlen(value) > LINE_LENGTH_MAX && !reader->format->has_long_values) {
        errmsg_set(&reader->why, "the line is longer than %d characters",
                   LINE_LENGTH_MAX);
        rc = -EINVAL;
    } else {
        rc = take_key(reader, config_trim_in_place(line), value);
    }
    free(path);
    return rc;
}

static int take_lines(struct reader *reader)
{
    struct text_file *file = &reader->file;
    char *line;
    int rc = 0;

    while (rc == 0 && (line = text_file_next_line(file)) != nullptr) {
        reader->line = file->line_number;
        if (file->line_has_nul) {
            errmsg_set(&reader->why, "the line contains a NUL byte");
            return -EINVAL;
        }
        line = config_trim_in_place(line);
        if (*line == '[') {
            rc = take_section(reader, line);
        } else if (strchr("#;", *line) == nullptr) {
            rc = take_setting(reader, line);
        }
    }
    return rc;
}

static int check_required(const struct reader *reader,
                          const struct setting_table *table,
                          const char *path,
                          struct errmsg *msg)
{
    bool is_numbered = strchr(table->section, ' ') != nullptr;

    for (size_t i = 0; i < table->n_rows && !is_numbered; i++) {
        const struct setting *key = setting_at(table, i);

        if (key->initial == setting_required && !has_seen(reader, key, "")) {
            errmsg_set(msg, "%s: section [%s] has no %s", path, table->section,
                       key->name);
            return -EINVAL;
        }
    }
    return 0;
}

int config_read(const char *path,
                const struct config_format *format,
                void *target,
                struct errmsg *msg)
{
    struct reader reader = { .format = format, .target = target };
    int rc = text_file_read(path, &reader.file);

    if (rc != 0) {
        errmsg_set(msg, "%s: cannot be read: %s", path, err_text(rc));
        return rc;
    }
    rc = take_lines(&reader);
    if (rc != 0) {
        errmsg_set(msg, "%s:%u: %s", path, reader.line, reader.why.text);
    }
    for (size_t i = 0; rc == 0 && format->tables[i] != nullptr; i++) {
        rc = check_required(&reader, format->tables[i], path, msg);
    }
    free(reader.seen);
    text_file_close(&reader.file);
    return rc;
}
