/* Tables of settings.
 *
 * A row declares the name of a setting, the struct member that holds it, its
 * type, range, default and help. Configuration files, mount options, flags,
 * --help and the man pages all work from that row:
 *
 *   #define SETTING_TARGET struct options
 *   static const struct setting rows[] = {
 *       SETTING_NUMBER("timeout", timeout_ms, setting_time, 1000, 60000, "30s",
 *                      "fail a call after this time"),
 *   };
 *
 * A row does not compile if a cell is missing, or if its member cannot hold the
 * values. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/config.h"
#include "common/err.h"

/* A kind of value that is stored as an integer. */
struct setting_type {
    const char *syntax; /* in help: "TIME" */
    const char *noun;   /* in messages, before the range: "time" */
    const char *hint;   /* after the range: ", such as 30s" */
    int (*parse)(const char *text, uint64_t *ret_value);
    struct config_text (*print)(uint64_t value); /* NULL: only for choices */
    uint64_t max;                                /* 0: only for choices */
    const char *off; /* the word for 0, which any range then allows; or NULL */
    bool is_flag;    /* the name alone means "yes" */
};

constexpr int64_t SETTING_TIME_MAX = CONFIG_DURATION_MS_MAX;
constexpr unsigned SETTING_PERIOD_MAX = 100000000;

extern const struct setting_type setting_count;
extern const struct setting_type setting_size;   /* bytes */
extern const struct setting_type setting_rate;   /* bytes/s; 0: unlimited */
extern const struct setting_type setting_time;   /* milliseconds */
extern const struct setting_type setting_period; /* seconds; 0: never */
extern const struct setting_type setting_bool;
extern const struct setting_type setting_log_level;

/* How settings are written, in help and in messages. */
enum setting_style {
    SETTING_STYLE_KEY,    /* cache_size = SIZE */
    SETTING_STYLE_MOUNT,  /* cache_size=SIZE */
    SETTING_STYLE_OPTION, /* --cache-size SIZE */
};

/* A value to store. All pointers are borrowed. */
struct setting_input {
    const struct setting *setting;
    const char *text;   /* NULL if the setting takes no value */
    void *target;       /* the SETTING_TARGET of the row */
    struct errmsg *msg; /* for the reason of a refusal, without the name */
    enum setting_style style;
    const char *suffix; /* in the section [node 3] of a file: "3" */
    unsigned line;      /* in a file: where the value starts */
};

/* Parse and store a value. Errors: -EINVAL, described in input->msg; -ENOMEM */
typedef int setting_setter(const struct setting_input *input);

struct setting_member {
    size_t offset, size;
};

/* A row. Write it with one of the macros below. */
struct setting {
    const char *name;
    setting_setter *set;
    /* The default, as a user would write it; setting_required; or NULL, which
     * leaves the member alone. */
    const char *initial;
    const char *help; /* without range and default; NULL: not listed */
    struct setting_member member;
    const struct setting_type *type; /* of an integer, otherwise NULL */
    uint64_t min, max;
    const char *syntax; /* of a value without `type`: "FILE" */
    bool is_text;       /* the member is an owned string, or NULL */
};

/* In place of a default: a file must have this key. */
extern const char setting_required[];

/* clang-format off */

/* An integer from `low` to `high`. */
#define SETTING_NUMBER(key, field, kind, low, high, preset, text)              \
    { (key), setting_set_number, (preset), (text),                             \
      SETTING_INTEGER(SETTING_TARGET, field, high),                            \
      .type = &(kind), .min = (low), .max = (high) }

/* A boolean or an enum, with all values of its type. */
#define SETTING_CHOICE(key, field, kind, preset, text)                         \
    { (key), setting_set_number, (preset), (text),                             \
      SETTING_INTEGER(SETTING_TARGET, field, 1),                               \
      .type = &(kind), .max = UINT64_MAX }

/* A mount option without a value, which stores `value`. */
#define SETTING_WORD(key, field, value, text)                                  \
    { (key), setting_set_word, nullptr, (text),                                \
      SETTING_INTEGER(SETTING_TARGET, field, value), .min = (value) }

/* A string that `setter` checks and stores. */
#define SETTING_TEXT(key, field, setter, form, preset, text)                   \
    { (key), (setter), (preset), (text),                                       \
      { offsetof(SETTING_TARGET, field), sizeof(char *) }, .syntax = (form),   \
      .is_text = _Generic(((SETTING_TARGET *)0)->field,                        \
                          char *: true, const char *: true) }

/* A value that `setter` stores in its own way. */
#define SETTING_OTHER(key, setter, form, preset, text)                         \
    { (key), (setter), (preset), (text), .syntax = (form) }

/* The struct setting_member of an integer. The size of the array is negative if
 * the integer cannot hold `high`. */
#define SETTING_INTEGER(target, field, high)                                   \
    { offsetof(target, field),                                                 \
      sizeof(char[(uint64_t)(high) <= _Generic(((target *)0)->field,           \
                      bool: 1, int32_t: INT32_MAX, uint32_t: UINT32_MAX,       \
                      int64_t: INT64_MAX, uint64_t: UINT64_MAX)                \
                  ? (int)sizeof(((target *)0)->field) : -1]) }

/* `rows` is an array of struct setting, or of structs that begin with one. */
#define SETTING_TABLE(section, style, rows)                                    \
    { (section), (style), (rows), sizeof *(rows), sizeof(rows) / sizeof *(rows) }

/* clang-format on */

struct setting_table {
    /* In a file: the exact name, or a prefix ending in ' ' for numbered
     * sections, such as "node " for [node 3]. */
    const char *section;
    enum setting_style style;
    const void *rows; /* borrowed */
    size_t row_size, n_rows;
};

const struct setting *setting_at(const struct setting_table *table,
                                 size_t index);

struct suggestion;

/* Find a row as config_is_same_key() does, or return NULL. The other names are
 * offered to `near`, which may be NULL. */
const struct setting *setting_find(const struct setting_table *table,
                                   const char *name,
                                   struct suggestion *near);

/* Store the defaults in a zeroed `target`. The caller frees its strings with
 * setting_close(), also after an error. Errors: -ENOMEM */
MUST_CHECK int setting_init(const struct setting_table *table, void *target);
void setting_close(const struct setting_table *table, void *target);

/* Store a value. Errors: those of a setting_setter */
MUST_CHECK int setting_set(const struct setting *setting,
                           enum setting_style style,
                           void *target,
                           const char *text,
                           struct errmsg *msg);

/* Whether the name alone means "yes". */
bool setting_is_flag(const struct setting *setting);

/* The form of the value, such as "TIME". NULL: the setting takes none. */
const char *setting_syntax(const struct setting *setting);

/* The name with '-' for '_'. */
struct config_text setting_option_name(const struct setting *setting);

/* List the settings with their help, ranges and defaults, in 80 columns. */
void setting_print_help(const struct setting_table *table, FILE *file);

/* ----------------------------------------------------------------- integers */

bool setting_is_in_range(const struct setting *setting, uint64_t value);

/* Read or write a member of `target`. The value must fit. */
uint64_t setting_load(const void *target, struct setting_member member);
void setting_store(void *target, struct setting_member member, uint64_t value);

/* ------------------------------------------------------------------ setters */

setting_setter setting_set_number, setting_set_word; /* for the macros above */
setting_setter setting_set_text;                     /* any text */
setting_setter setting_set_file;                     /* any text but "" */
setting_setter setting_set_metrics; /* an address to listen on; "no": NULL */

/* As setting_set_file(), for the path of `what`, such as "a directory". */
MUST_CHECK int setting_set_path(const struct setting_input *input,
                                const char *what);

/* Store the path `dir`/text. Errors: -ENOMEM */
MUST_CHECK int setting_set_below(const struct setting_input *input,
                                 const char *dir);

/* The member of a text setting. */
char **setting_text(const struct setting_input *input);

/* Free the string of a text setting, and return its member, which is NULL. */
char **setting_reset_text(const struct setting_input *input);

/* Report that the value is not `what`, such as "a name". Returns -EINVAL. */
int setting_refuse(const struct setting_input *input, const char *what);
