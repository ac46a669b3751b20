/* The command line of `gabion extract`. */
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/config.h"
#include "common/log.h"
#include "storaged/extract/extract.h"

/* Exit statuses, as --help tells them. */
enum {
    EXIT_ALL = 0,
    EXIT_PART = 1,
    EXIT_FAILED = 2,
    EXIT_USAGE = 3,
};

/* clang-format off */
static const char usage[] =
    "gabion extract --to OUT [--only PATH]... [--keys FILE] DIR...\n"
    "\n"
    "Copy files out of the data directories of nodes when there is no cluster any\n"
    "more: the last resort. Each DIR is what `data` in a node's storaged.conf names,\n"
    "or a copy of all files in it, or a disk with it that is mounted somewhere, also\n"
    "read-only. Nothing is written there. None may be in use by a node that runs. A\n"
    "disk with read errors is best copied to a sound one first, as by ddrescue(1).\n"
    "\n"
    "Of a file with 4+2 coding the directories of any four of its six nodes are\n"
    "enough. Of the metadata one replica of each shard is needed; of several that\n"
    "which has come the farthest is taken, and the changes in its log are applied.\n"
    "A lost index of blocks is made anew from the segments, which takes longer.\n"
    "Where the metadata is lost, too, let one DIR be what gabion backup has made.\n"
    "\n"
    "OUT gets names, bytes, modes, times, links, extended attributes and, if root\n"
    "runs this, owners, as far as its filesystem takes them (that of a USB stick may\n"
    "not). Every byte has passed its checksum. What cannot be had is told, a line\n"
    "for each file; what is left of a file that is not whole is in NAME.partial, with\n"
    "zeros for what is missing. Directories whose names are missing are in\n"
    "lost+found.\n"
    "\n"
    "Options:\n"
    "  --to OUT\n"
    "        a new or empty directory. For a while it needs room for copies of the\n"
    "        databases, too\n"
    "  --only PATH\n"
    "        of the filesystem, from its root: this file, or this directory and all\n"
    "        below it. May be given again\n"
    "  --keys FILE\n"
    "        the keys of encrypted files: what `keys` in a node's storaged.conf names\n"
    "  --help\n"
    "        this text\n"
    "\n"
    "Exit status: 0 everything was copied; 1 something is missing; 2 given up;\n"
    "3 wrong usage.\n"
    "\n"
    "Example:\n"
    "  gabion extract --to /mnt/usb/saved --only /home /mnt/disk1/data /mnt/disk2/data\n";
/* clang-format on */

static int fail(int status, const char *reason)
{
    (void)fprintf(stderr, "gabion extract: %s\n", reason);
    return status;
}

/* A path of the filesystem, without a slash at its end. */
static int add_only(struct extract_options *options,
                    char **only,
                    const char *path)
{
    size_t length = strlen(path);

    if (path[0] != '/') {
        return fail(EXIT_USAGE,
                    "--only needs a path from the root, like /home");
    }
    while (length > 1 && path[length - 1] == '/') {
        length--;
    }
    if (length == 1) { /* the root is everything */
        return 0;
    }
    only[options->n_only] = strndup(path, length);
    if (only[options->n_only] == NULL) {
        return fail(EXIT_FAILED, err_text(ENOMEM));
    }
    options->n_only++;
    return 0;
}

/* Sort the words into `dirs` and `only`, which have room for all; those of
 * `only` are to be freed. */
static int parse(int argc,
                 char *const *argv,
                 char **dirs,
                 char **only,
                 struct extract_options *options)
{
    options->dirs = dirs;
    options->only = only;
    for (int i = 0; i < argc; i++) {
        const char *to = config_option_value(argc, argv, &i, "--to");
        const char *path =
            to == NULL ? config_option_value(argc, argv, &i, "--only") : NULL;
        const char *keys = to == NULL && path == NULL
                               ? config_option_value(argc, argv, &i, "--keys")
                               : NULL;

        if (to != NULL) {
            options->to = to;
        } else if (keys != NULL) {
            options->keys = keys;
        } else if (path != NULL) {
            int status = add_only(options, only, path);

            if (status != 0) {
                return status;
            }
        } else if (argv[i][0] == '-') {
            return fail(EXIT_USAGE,
                        "unknown option: see gabion extract --help");
        } else {
            dirs[options->n_dirs++] = argv[i];
        }
    }
    if (options->to == NULL || *options->to == '\0') {
        return fail(EXIT_USAGE, "where to? give --to OUT");
    }
    return options->n_dirs > 0
               ? 0
               : fail(EXIT_USAGE, "where from? give data directories of nodes");
}

static int run(const struct extract_options *options)
{
    static const int exits[] = { [EXTRACT_ALL] = EXIT_ALL,
                                 [EXTRACT_PART] = EXIT_PART,
                                 [EXTRACT_FAILED] = EXIT_FAILED };
    struct errmsg msg = { "" };
    enum extract_result result = extract_run(options, stdout, stderr, &msg);

    return result == EXTRACT_FAILED ? fail(EXIT_FAILED, msg.text)
                                    : exits[result];
}

int extract_main(int argc, char *const *argv)
{
    struct extract_options options = { .to = NULL };
    char **words;
    int status;

    for (int i = 0; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            (void)fputs(usage, stdout);
            return EXIT_ALL;
        }
    }
    words = calloc((size_t)argc * 2 + 1, sizeof *words);
    if (words == NULL) {
        return fail(EXIT_FAILED, err_text(ENOMEM));
    }
    log_set_level(LOG_WARN);
    status = parse(argc, argv, words, words + argc, &options);
    if (status == 0) {
        status = run(&options);
    }
    for (size_t i = 0; i < options.n_only; i++) {
        free(words[argc + (int)i]);
    }
    free(words);
    return status;
}
