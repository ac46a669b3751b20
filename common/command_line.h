/* Command-line parsing for all programs, on top of getopt_long(3).
 *
 * Options and operands are returned in the order given, and argv is never
 * permuted. Long options must be written in full, so that a new option cannot
 * break a script that abbreviates an old one. "--" ends the options.
 *
 * getopt_long() has global state: parse one command line at a time. */
#pragma once

#include <getopt.h>

#include "common/err.h"

/* What command_line_next() returns for an argument that is not an option. */
constexpr int COMMAND_LINE_OPERAND = 1;

struct command_line {
    /* Borrowed from argv: the operand, or the value of the option, that
     * command_line_next() returned last. NULL for an option without one. */
    const char *value;

    /* Private. */
    int argc;
    char *const *argv;            /* borrowed */
    const struct option *options; /* borrowed */
    char letters[32];
    bool is_past_options;
};

/* Start parsing at argv[1]. `letters` lists the short options, as in "ho:".
 * `options` lists the long ones and ends with a zeroed entry; in each, `flag`
 * is NULL and `val` is a letter or another number above COMMAND_LINE_OPERAND,
 * but neither '?' nor ':'. */
void command_line_init(struct command_line *line,
                       int argc,
                       char *const *argv,
                       const char *letters,
                       const struct option *options);

/* Return the letter or `val` of the next option, COMMAND_LINE_OPERAND, or 0 at
 * the end. A long option whose value is missing has the value "", which the
 * caller validates like any other.
 *
 * Errors, described in `msg`:
 *   -EINVAL  Unknown option, or a short option without its value. */
MUST_CHECK int command_line_next(struct command_line *line, struct errmsg *msg);

/* Whether any of argv[1] and the following arguments is "--help" or "-h", even
 * in a command line that is otherwise invalid. */
bool command_line_has_help(int argc, char *const *argv);
