#include "common/command_line.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/suggestion.h"

void command_line_init(struct command_line *line,
                       int argc,
                       char *const *argv,
                       const char *letters,
                       const struct option *options)
{
    assert(strlen(letters) + sizeof "-:" <= sizeof line->letters);
    *line =
        (struct command_line){ .argc = argc, .argv = argv, .options = options };
    /* '-' keeps the operands in order, and ':' suppresses error messages. */
    (void)snprintf(line->letters, sizeof line->letters, "-:%s", letters);
    optind = 0; /* unlike 1, this also resets the hidden state */
}

/* Whether `word` is "--NAME" or "--NAME=VALUE" for the full name of an option.
 */
static bool is_full_name(const struct option *options, const char *word)
{
    size_t length = strcspn(word + 2, "=");

    for (; options->name != nullptr; options++) {
        if (strlen(options->name) == length &&
            memcmp(options->name, word + 2, length) == 0) {
            return true;
        }
    }
    return false;
}

static void describe_unknown(const struct option *options,
                             const char *word,
                             struct errmsg *msg)
{
    const char *start = word + strspn(word, "-");
    char name[64];
    struct suggestion near = { .word = name };

    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(start, "="), start);
    for (; options->name != nullptr; options++) {
        char shown[sizeof name];

        (void)snprintf(shown, sizeof shown, "--%s", options->name);
        suggestion_offer_as(&near, options->name, shown);
    }
    errmsg_set(msg, "unknown option '%s'%s: see --help", word, near.text);
}

static int next_operand(struct command_line *line)
{
    if (optind >= line->argc) {
        return 0;
    }
    line->value = line->argv[optind++];
    return COMMAND_LINE_OPERAND;
}

int command_line_next(struct command_line *line, struct errmsg *msg)
{
    int index = optind > 0 ? optind : 1;
    const char *word;
    bool is_long;
    int key;

    if (index >= line->argc) {
        return 0;
    }
    if (line->is_past_options) {
        return next_operand(line);
    }
    word = line->argv[index];
    is_long = strncmp(word, "--", 2) == 0;
    key = /* NOLINTNEXTLINE(concurrency-mt-unsafe): see the header */
        getopt_long(line->argc, line->argv, line->letters, line->options,
                    nullptr);
    if (key == -1) {
        line->is_past_options = true;
        return next_operand(line);
    }
    if (key == '?' || (is_long && !is_full_name(line->options, word))) {
        describe_unknown(line->options, word, msg);
        return -EINVAL;
    }
    if (key == ':' && !is_long) {
        errmsg_set(msg, "-%c needs a value", optopt);
        return -EINVAL;
    }
    line->value = key == ':' ? "" : optarg;
    return key == ':' ? optopt : key;
}

bool command_line_has_help(int argc, char *const *argv)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            return true;
        }
    }
    return false;
}
