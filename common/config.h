/* Configuration files, and the values of files, mount options and flags.
 *
 * A file has "[section]" and "key = value" lines. Names ignore case, and '-'
 * equals '_' in keys. A comment starts with '#' or ';', at the start of a line
 * or after a blank. Quotes around a value are removed, and protect those two
 * characters. The file is UTF-8, or UTF-16 with a byte order mark. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

struct setting_input; /* common/config/setting.h */
struct setting_table;

constexpr int CONFIG_TABLES_MAX = 4;

/* A kind of file. */
struct config_format {
    /* Borrowed; ends with NULL. Several tables may have the same section. */
    const struct setting_table *tables[CONFIG_TABLES_MAX + 1];
    bool ignores_unknown; /* skip other keys and sections */
    bool has_long_values; /* only the size of the file limits them */
    /* A value that starts with '{' or '<' is JSON or XML, and extends to the
     * line in which that ends. Lines with only a comment become empty. */
    bool has_documents;
    /* Called for each header, with its suffix and line in `input`. It must
     * refuse a repeated section. May be NULL. Errors: those of a setter */
    int (*begin_section)(const struct setting_table *table,
                         const struct setting_input *input);
};

/* Read `path` into `target`, calling the setter of each key in file order. On
 * failure `msg` has the form `path:line: reason` or `path: reason`.
 *
 * Errors: -ENOENT, -EACCES and others if the file cannot be read; -EINVAL for a
 * syntax error, an unknown section or key, a rejected value, a duplicate key in
 * one section, or a missing required key of a section without a number */
MUST_CHECK int config_read(const char *path,
                           const struct config_format *format,
                           void *target,
                           struct errmsg *msg);

/* The functions below parse the values of files, mount options and flags. They
 * ignore case and surrounding white space. A number may have up to six decimal
 * places, and a space before its unit. */

/* Parse a size such as "256M", "1.5 GiB", "1Gi" or "4096". The units K, M, G,
 * T, P and E are powers of 1024, and may be followed by "i", "iB" or "B".
 * Errors: -EINVAL, -ERANGE. */
MUST_CHECK int config_parse_size(const char *text, uint64_t *ret_bytes);

/* Parse bytes per second: a size, optionally followed by "/s". A word that
 * config_is_off() accepts, and "unlimited", give 0. Errors: -EINVAL, -ERANGE.
 */
MUST_CHECK int config_parse_rate(const char *text, uint64_t *ret_bytes_per_s);

/* Parse a share such as "5%" or "0.5 %" to millionths, at most 1,000,000.
 * Errors: -EINVAL, -ERANGE. */
MUST_CHECK int config_parse_percent(const char *text, uint32_t *ret_ppm);

/* The longest duration that is accepted, about 146 years. Adding it to a clock
 * value does not overflow, even in nanoseconds. */
constexpr int64_t CONFIG_DURATION_MS_MAX = INT64_MAX / 2000000;

/* Parse a time such as "500ms", "30sec", "10m", "2 hours", "1h 30min" or "2w"
 * to milliseconds, 0..CONFIG_DURATION_MS_MAX. A bare number is seconds, and "m"
 * is minutes. "M" is refused, because other programs read it as months.
 * Errors: -EINVAL, -ERANGE. */
MUST_CHECK int config_parse_duration(const char *text, int64_t *ret_ms);

/* Parse a duration of whole seconds in min..max. Errors: -EINVAL, -ERANGE. */
MUST_CHECK int config_parse_seconds(const char *text,
                                    uint32_t min,
                                    uint32_t max,
                                    uint32_t *ret_seconds);

/* Parse a number in min..max that has only decimal digits. Errors: -EINVAL,
 * -ERANGE. */
MUST_CHECK int config_parse_uint(const char *text,
                                 uint64_t min,
                                 uint64_t max,
                                 uint64_t *ret_number);

/* Parse "yes", "true", "on", "enabled", "y" or "1", and their opposites.
 * Errors: -EINVAL. */
MUST_CHECK int config_parse_bool(const char *text, bool *ret_value);

/* The port of a node whose address has none. */
constexpr int CONFIG_NODE_PORT = 7700;

/* Parse the address of a node, "HOST[:PORT]", to the form of
 * common/rpc_address.h. The caller frees it.
 * Errors: -EINVAL, described in `msg`; -ENOMEM */
MUST_CHECK int config_parse_address(const char *text,
                                    char **ret_address,
                                    struct errmsg *msg);

/* Parse addresses that are separated by commas or blanks, and append them to an
 * array of `*n` (ARRAY_GROW() in common/array.h). The caller frees the array
 * and its strings, also after an error. Errors: those of config_parse_address()
 */
MUST_CHECK int config_parse_addresses(const char *text,
                                      char ***addresses,
                                      size_t *n,
                                      struct errmsg *msg);

/* Parse an address to listen on, to "host:port": "HOST:PORT", also as an HTTP
 * URL; "PORT" for loopback; ":PORT" or "*:PORT" for all interfaces; or "HOST"
 * if `default_port` is not 0. The caller frees it.
 * Errors: those of config_parse_address() */
MUST_CHECK int config_parse_listen(const char *text,
                                   uint16_t default_port,
                                   char **ret_address,
                                   struct errmsg *msg);

/* Whether the text is `word`. */
bool config_is_word(const char *text, const char *word);

/* Whether the text turns a setting off: a false boolean, "none" or "never". */
bool config_is_off(const char *text);

/* Whether two keys are equal, apart from case and the choice of '-' or '_'. */
bool config_is_same_key(const char *a, const char *b);

/* Return the length of `*text` without surrounding white space, and advance
 * `*text` to its first other character. At most `length` bytes are examined.
 * White space includes the no-break and zero-width spaces of UTF-8, which text
 * copied from a web page may contain. */
size_t config_trim(const char **text, size_t length);

/* Cut off the white space after `text`, and return its first other character.
 */
char *config_trim_in_place(char *text);

/* A value in a form that the functions above parse to the same number. */
struct config_text {
    char text[40];
};

/* Such as "100MiB", or "1000" if no unit divides the size. */
struct config_text config_print_size(uint64_t bytes);

/* Such as "14d" or "1h30min". */
struct config_text config_print_seconds(uint64_t seconds);
