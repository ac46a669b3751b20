#include "fusefs/ops/snapdir.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/thread/process.h"
#include "fusefs/ops/caller.h"

struct lookup {
    uint32_t thread;
    const char *name; /* borrowed */
    struct caller_path path;
};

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

static bool is_one_of(const char *word, const char *const *list)
{
    while (*list != NULL && strcmp(word, *list) != 0) {
        list++;
    }
    return *list != NULL;
}

/* `valued` lists the program's options whose value may be the next word. */
static bool is_operand(const char *word,
                       const char *previous,
                       const char *const *valued)
{
    return word[0] != '-' && !is_one_of(previous, valued);
}

/* The last operand; an empty string if it is the only one. */
static const char *find_destination(const struct words *words,
                                    const char *const *valued)
{
    const char *previous = "";
    const char *last = NULL;
    size_t n_operands = 0;

    FOR_EACH_ARGUMENT(word, words)
    {
        if (is_operand(word, previous, valued)) {
            last = word;
            n_operands++;
        }
        previous = word;
    }
    return n_operands > 1 ? last : "";
}

static bool has_target_option(const struct words *words)
{
    FOR_EACH_ARGUMENT(word, words)
    {
        bool is_short = word[0] == '-' && word[1] != '-';

        if (starts_with(word, "--t") ||
            (is_short && strchr(word, 't') != NULL)) {
            return true;
        }
    }
    return false;
}

/* The programs of coreutils pass a source to the kernel as they were given it.
 * They find no other path to the virtual directory, which is never listed. */
static bool coreutils_reads(const struct words *words,
                            const struct caller_path *path)
{
    static const char *const valued[] = { "-S", "-g", "-m", "-o", NULL };
    const char *destination =
        has_target_option(words) ? "" : find_destination(words, valued);
    const char *previous = "";

    FOR_EACH_ARGUMENT(word, words)
    {
        if (path->directory == AT_FDCWD && word != destination &&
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

/* The last component of the first `size` bytes of `path`, without any "." after
 * it. Returns its length, which is 0 if there is none. */
static size_t last_component(const char *path,
                             size_t size,
                             const char **ret_start)
{
    size_t length;

    do {
        while (size > 0 && path[size - 1] == '/') {
            size--;
        }
        for (length = 0; size > 0 && path[size - 1] != '/'; size--) {
            length++;
        }
    } while (length == 1 && path[size] == '.');
    *ret_start = path + size;
    return length;
}

static bool is_within(const char *path, const char *top)
{
    size_t length = strcmp(top, "/") == 0 ? 0 : strlen(top);

    return strncmp(path, top, length) == 0 &&
           (path[length] == '\0' || path[length] == '/');
}

/* Whether the first `size` bytes of `a` end with the last component of `b`. */
static bool end_alike(const char *a, size_t size, const char *b)
{
    const char *in_a;
    const char *in_b;
    size_t length = last_component(a, size, &in_a);

    return last_component(b, strlen(b), &in_b) == length &&
           strncmp(in_a, in_b, length) == 0;
}

/* Whether the receiver is on its way along `basis`, which has the name, and not
 * in the destination, which is its working directory. */
static bool follows_basis(const struct lookup *lookup,
                          const char *basis,
                          const char *destination)
{
    const char *at = find_component(basis, lookup->name);
    char parent[PATH_MAX];
    char top[PATH_MAX];
    const char *wanted;
    size_t size;

    if (strcmp(lookup->path.text, lookup->name) != 0) {
        return false; /* an older rsync, which passes whole paths */
    }
    if (at == NULL ||
        !caller_directory(lookup->thread, lookup->path.directory, parent) ||
        !caller_directory(lookup->thread, AT_FDCWD, top) ||
        !is_within(parent, top)) {
        return true;
    }
    size = (size_t)(at - basis);
    if ((last_component(basis, size, &wanted) == 0 && basis[0] != '/') ||
        (strcmp(parent, top) == 0 && end_alike(basis, size, destination))) {
        return strcmp(parent, top) == 0;
    }
    return end_alike(basis, size, parent);
}

/* Whether the receiver has yet to enter a destination that lies in a snapshot,
 * as for a comparison with --dry-run. */
static bool follows_destination(const struct lookup *lookup,
                                const char *destination)
{
    char top[PATH_MAX];

    return find_component(destination, lookup->name) != NULL &&
           !(caller_directory(lookup->thread, AT_FDCWD, top) &&
             find_component(top, lookup->name) != NULL);
}

/* Whether the lookup is in a directory outside the destination, which is the
 * receiver's working directory. A symbolic link may have led there. */
static bool is_elsewhere(const struct lookup *lookup)
{
    char parent[PATH_MAX];
    char top[PATH_MAX];

    return caller_directory(lookup->thread, lookup->path.directory, parent) &&
           caller_directory(lookup->thread, AT_FDCWD, top) &&
           !is_within(parent, top);
}

static bool is_rsync(uint32_t thread)
{
    char program[CALLER_PROGRAM_SIZE];

    caller_program(thread, program);
    return strcmp(program, "rsync") == 0;
}

/* The receiving side forks once it has entered the destination. If
 * `began_forked`, it has itself been forked, by a local sender or a listener.
 */
static bool is_receiving(uint32_t thread, bool began_forked)
{
    return caller_has_forked_child(thread) ||
           (caller_is_forked(thread) &&
            (!began_forked ||
             (caller_is_forked(caller_parent(thread)) &&
              is_rsync(caller_parent(caller_parent(thread))))));
}

static bool has_option(const struct words *words, const char *option)
{
    FOR_EACH_ARGUMENT(word, words)
    {
        if (starts_with(word, option)) {
            return true;
        }
    }
    return false;
}

/* Whether rsync may create the name on its way to the destination. */
static bool may_make_name(const struct lookup *lookup,
                          const struct words *words,
                          const char *destination)
{
    return ends_with_name(destination, lookup->name) ||
           (has_option(words, "--mkpath") &&
            find_component(destination, lookup->name) != NULL);
}

/* rsync examines each component of a path on its own, so only the role of the
 * process tells a source from a destination. The process that a user starts is
 * the sender, unless the source is remote. The receiving side forks, and reads
 * only the trees that it compares with. */
static bool rsync_reads(const struct lookup *lookup, const struct words *words)
{
    /* Those whose values have a colon, or often follow the operands. */
    static const char *const valued[] = { "-e",           "-f",
                                          "--chown",      "--compare-dest",
                                          "--copy-as",    "--copy-dest",
                                          "--exclude",    "--exclude-from",
                                          "--files-from", "--filter",
                                          "--groupmap",   "--include",
                                          "--link-dest",  "--log-file",
                                          "--out-format", "--rsh",
                                          "--stop-at",    "--rsync-path",
                                          "--usermap",    "--address",
                                          "--backup-dir", "--log-file-format",
                                          "--suffix",     NULL };
    const char *destination = find_destination(words, valued);
    const char *previous = "";
    bool names_source = false;
    bool is_server = has_option(words, "--server");
    bool may_receive = is_server;
    bool has_basis = false;

    if (has_option(words, "--daemon")) {
        return !is_receiving(lookup->thread, !is_server) ||
               is_elsewhere(lookup);
    }
    FOR_EACH_ARGUMENT(word, words)
    {
        bool has_name = find_component(word, lookup->name) != NULL;
        bool is_source =
            word != destination && is_operand(word, previous, valued);
        const char *value = word[0] == '-' ? strchr(word, '=') : NULL;

        if (strcmp(word, "--sender") == 0 ||
            (has_name && is_basis(word, previous) &&
             follows_basis(lookup, value != NULL ? value + 1 : word,
                           destination))) {
            return true;
        }
        has_basis |= is_basis(word, previous);
        may_receive |= is_source && is_remote(word);
        names_source |= is_source && has_name && !is_remote(word);
        previous = word;
    }
    if ((names_source || !may_receive) && !caller_is_forked(lookup->thread)) {
        return true;
    }
    return !may_make_name(lookup, words, destination) &&
           (follows_destination(lookup, destination) ||
            !is_receiving(lookup->thread, !may_receive) ||
            (has_basis && is_elsewhere(lookup)));
}

static bool checks_destination(const struct lookup *lookup)
{
    static const char *const coreutils[] = { "cp", "mv", "ln", "install",
                                             NULL };
    char program[CALLER_PROGRAM_SIZE];
    struct words words = { .text = NULL };
    bool checks;

    caller_program(lookup->thread, program);
    if (is_one_of(program, coreutils)) {
        checks = read_words(lookup->thread, &words) &&
                 !coreutils_reads(&words, &lookup->path);
    } else {
        checks = strcmp(program, "rsync") == 0 &&
                 read_words(lookup->thread, &words) &&
                 !rsync_reads(lookup, &words);
    }
    free(words.text);
    return checks;
}

bool snapdir_gives_way(uint32_t thread, const char *name)
{
    struct lookup lookup = { .thread = thread, .name = name };

    return caller_path(thread, &lookup.path) &&
           ends_with_name(lookup.path.text, name) &&
           (lookup.path.is_created || checks_destination(&lookup));
}
