/* The command line of `gabion extract`. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/command_line.h"
#include "common/log.h"
#include "storaged/extract/extract.h"

/* Exit statuses, as listed in --help. */
enum {
    EXIT_ALL = 0,
    EXIT_PART = 1,
    EXIT_FAILED = 2,
    EXIT_USAGE = 3,
};

/* clang-format off */
static const char usage[] =
    "gabion extract --to OUT [--only PATH]... [--keys FILE]\n"
"               [--snapshot PATH@NAME] DIR...\n"
"\n"
"Copy files out of the nodes' data directories when the cluster cannot run any\n"
"more. This is the last resort. Each DIR is a data directory (`data` in\n"
"storaged.conf) or a complete copy of one. It is never written to, may be mounted\n"
"read-only, and must not be in use by a running node. Copy a disk with read\n"
"errors to a healthy one first, for example with ddrescue(1).\n"
"\n"
"A file with 4+2 erasure coding needs the directories of any four of its six\n"
"nodes. Each metadata shard needs one replica; the most recent replica is used,\n"
"and its log is replayed. A lost block index is rebuilt from the segments, which\n"
"takes longer. If the metadata is lost too, pass a backup (see gabion backup) as\n"
"one more DIR.\n"
"\n"
"Names, data, modes, times, links, extended attributes and, when run as root,\n"
"owners are copied, as far as the filesystem of OUT supports them. All data is\n"
"verified against its checksums. Each file that cannot be recovered is reported\n"
"on one line. An incomplete file is saved as NAME.partial, with zeros in place of\n"
"the missing data. Directories whose names are lost are put in lost+found.\n"
"\n"
"Options:\n"
"  --to OUT\n"
"        a new or empty directory, which also needs temporary space for copies\n"
"        of the databases\n"
"  --only PATH\n"
"        extract only this file or directory tree; PATH starts at the root of\n"
"        the Gabion filesystem. May be repeated\n"
"  --keys FILE\n"
"        the key file for encrypted data (`keys` in storaged.conf)\n"
"  --snapshot PATH@NAME\n"
"        extract this snapshot instead of the current files. PATH is where its\n"
"        directory was when it was taken; that directory becomes OUT, and the\n"
"        root for --only. If there is no such snapshot, all are listed\n"
"  --help\n"
"        show this help\n"
"\n"
"Exit status: 0 everything was copied; 1 some data is missing; 2 failure;\n"
"3 usage error.\n"
"\n"
"Example:\n"
"  gabion extract --to /mnt/usb/saved --only /home /mnt/disk1/data /mnt/disk2/data\n";
/* clang-format on */

static int fail(int status, const char *reason)
{
    (void)fprintf(stderr, "gabion extract: %s\n", reason);
    return status;
}

/* Add a path to `only`, without trailing slashes. */
static int add_only(struct extract_options *options,
                    char **only,
                    const char *path)
{
    size_t length = strlen(path);

    if (path[0] != '/') {
        return fail(EXIT_USAGE, "--only needs an absolute path, such as /home");
    }
    while (length > 1 && path[length - 1] == '/') {
        length--;
    }
    if (length == 1) { /* the root is everything */
        return 0;
    }
    only[options->n_only] = strndup(path, length);
    if (only[options->n_only] == nullptr) {
        return fail(EXIT_FAILED, err_text(ENOMEM));
    }
    options->n_only++;
    return 0;
}

/* Fill in `options`. `dirs` and `only` must have room for `argc` elements. The
 * caller frees the elements of `only`. Returns 0 or an exit status. */
static int parse(int argc,
                 char *const *argv,
                 const char **dirs,
                 char **only,
                 struct extract_options *options)
{
    static const struct option known[] = {
        { "to", required_argument, nullptr, 't' },
        { "only", required_argument, nullptr, 'o' },
        { "keys", required_argument, nullptr, 'k' },
        { "snapshot", required_argument, nullptr, 's' },
        { 0 },
    };
    struct command_line line;
    struct errmsg msg;
    int status = 0;
    int key;

    options->dirs = dirs;
    options->only = only;
    command_line_init(&line, argc, argv, "", known);
    while (status == 0 && (key = command_line_next(&line, &msg)) != 0) {
        switch (key) {
        case 't':
            options->to = line.value;
            break;
        case 'k':
            options->keys = line.value;
            break;
        case 's':
            options->snapshot = line.value;
            break;
        case 'o':
            status = add_only(options, only, line.value);
            break;
        case COMMAND_LINE_OPERAND:
            dirs[options->n_dirs++] = line.value;
            break;
        default:
            status = fail(EXIT_USAGE, msg.text);
        }
    }
    if (status == 0 && (options->to == nullptr || *options->to == '\0' ||
                        options->n_dirs == 0)) {
        status = fail(EXIT_USAGE, "--to OUT and at least one data directory "
                                  "are required: see --help");
    }
    return status;
}

static int run(const struct extract_options *options)
{
    static const int exits[] = { [EXTRACT_ALL] = EXIT_ALL,
                                 [EXTRACT_INCOMPLETE] = EXIT_PART,
                                 [EXTRACT_FAILED] = EXIT_FAILED };
    struct errmsg msg = { "" };
    enum extract_result result = extract_run(options, stdout, stderr, &msg);

    return result == EXTRACT_FAILED ? fail(EXIT_FAILED, msg.text)
                                    : exits[result];
}

int extract_main(int argc, char *const *argv)
{
    struct extract_options options = { .to = nullptr };
    const char **dirs;
    char **only;
    int status;

    if (command_line_has_help(argc, argv)) {
        (void)fputs(usage, stdout);
        return EXIT_ALL;
    }
    log_set_level(LOG_WARN);
    dirs = calloc((size_t)argc, sizeof *dirs);
    only = calloc((size_t)argc, sizeof *only);
    status = dirs != nullptr && only != nullptr
                 ? parse(argc, argv, dirs, only, &options)
                 : fail(EXIT_FAILED, err_text(ENOMEM));
    if (status == 0) {
        status = run(&options);
    }
    for (size_t i = 0; i < options.n_only; i++) {
        free(only[i]);
    }
    free(only);
    free(dirs);
    return status;
}
