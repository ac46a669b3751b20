#include "fusefs/ops/snapdir.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/thread/process.h"
#include "fusefs/ops/caller.h"

/* The words of a command line, each of which ends with a NUL. */
struct words {
    char *text; /* owned */
    size_t size;
};

#define FOR_EACH_ARGUMENT(word, words)                         \
    for (const char *(word) = strchr((words)->text, '\0') + 1; \
         (word) < (words)->text + (words)->size; (word) += strlen(word) + 1)

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* The last occurrence of `name` as a whole component, or NULL. */
static const char *find_component(const char *path, const char *name)
{
    const char *found = NULL;

    for (const char *at = path; (at = strstr(at, name)) != NULL; at++) {
        char next = at[strlen(name)];

        if ((at == path || at[-1] == '/' || at[-1] == '=') &&
            (next == '\0' || next == '/')) {
            found = at;
        }
    }
    return found;
}

static bool ends_with_name(const char *path, const char *name)
{
    const char *last = path + strlen(path);

    while (last > path && last[-1] == '/') {
        last--;
    }
    while (last > path && last[-1] != '/') {
        last--;
    }
    return find_component(last, name) == last;
}

/* The caller frees `ret_words->text`, also after a failure. */
static bool read_words(uint32_t thread, struct words *ret_words)
{
    FILE *file = process_open((pid_t)thread, "cmdline");
    FILE *copy = open_memstream(&ret_words->text, &ret_words->size);
    bool is_read = file != NULL && copy != NULL;
    char piece[4096];
    size_t n;

    while (is_read && (n = fread(piece, 1, sizeof piece, file)) > 0) {
        is_read = fwrite(piece, 1, n, copy) == n;
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    return copy != NULL && fclose(copy) == 0 && is_read;
}

/* The last operand, unless it is the only one or an option names the target. */
static const char *find_destination(const struct words *words,
                                    bool has_target_option)
{
    const char *last = NULL;
    size_t n_operands = 0;

    FOR_EACH_ARGUMENT(word, words)
    {
        bool is_short = word[0] == '-' && word[1] != '-';

        if (has_target_option && (starts_with(word, "--t") ||
                                  (is_short && strchr(word, 't') != NULL))) {
            return NULL;
        }
        last = word[0] != '-' ? word : last;
        n_operands += word[0] != '-';
    }
    return n_operands > 1 ? last : NULL;
}

/* The programs of coreutils pass a source to the kernel as they were given it.
 * They find no other path to the virtual directory, which is never listed. */
static bool coreutils_reads(const struct words *words,
                            const struct caller_path *path)
{
    const char *destination = find_destination(words, true);
    const char *previous = "";

    FOR_EACH_ARGUMENT(word, words)
    {
        if (path->is_from_cwd && word != destination &&
            strcmp(previous, "-t") != 0 && starts_with(word, path->text)) {
            return true;
        }
        previous = word;
    }
    return false;
}

static bool is_remote(const char *operand)
{
    return operand[strcspn(operand, ":/")] == ':';
}

/* Whether the word is the value of an option such as --compare-dest. */
static bool is_basis(const char *word, const char *previous)
{
    return strstr(word, "-dest=") != NULL ||
           (starts_with(previous, "--") && strstr(previous, "-dest") != NULL &&
            strchr(previous, '=') == NULL);
}

/* rsync examines each component of a path on its own, so only the role of the
 * process tells a source from a destination. The process that a user starts is
 * the sender, unless the source is remote. The receiving side forks, and reads
 * only the trees that it compares with. */
static bool rsync_reads(uint32_t thread,
                        const struct words *words,
                        const char *name)
{
    const char *destination = find_destination(words, false);
    const char *previous = "";
    bool names_source = false;
    bool may_receive = false;

    FOR_EACH_ARGUMENT(word, words)
    {
        bool has_name = find_component(word, name) != NULL;
        bool is_source = word != destination && word[0] != '-';

        if (strcmp(word, "--sender") == 0 ||
            (has_name && is_basis(word, previous))) {
            return true;
        }
        if (strcmp(word, "--daemon") == 0) {
            return !caller_has_child(thread);
        }
        may_receive |=
            strcmp(word, "--server") == 0 || (is_source && is_remote(word));
        names_source |= is_source && has_name && !is_remote(word);
        previous = word;
    }
    return (names_source || !may_receive) && !caller_is_forked(thread);
}

static bool checks_destination(uint32_t thread,
                               const struct caller_path *path,
                               const char *name)
{
    static const char *const coreutils[] = { "cp", "mv", "ln", "install" };
    char program[CALLER_PROGRAM_SIZE];
    struct words words = { .text = NULL };
    bool is_coreutils = false;
    bool checks;

    caller_program(thread, program);
    for (size_t i = 0; i < sizeof coreutils / sizeof coreutils[0]; i++) {
        is_coreutils |= strcmp(program, coreutils[i]) == 0;
    }
    if (is_coreutils) {
        checks = read_words(thread, &words) && !coreutils_reads(&words, path);
    } else {
        checks = strcmp(program, "rsync") == 0 && read_words(thread, &words) &&
                 !rsync_reads(thread, &words, name);
    }
    free(words.text);
    return checks;
}

bool snapdir_gives_way(uint32_t thread, const char *name)
{
    struct caller_path path;

    return caller_path(thread, &path) && ends_with_name(path.text, name) &&
           (path.is_created || checks_destination(thread, &path, name));
}
