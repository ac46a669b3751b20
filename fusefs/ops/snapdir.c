#include "fusefs/ops/snapdir.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/text/match.h"
#include "common/thread/lock_guard.h"
#include "common/thread/process.h"
#include "fusefs/ops/caller.h"

#include "client/ledger/handover_marks.h"

/* An rsync has up to 20 trees to compare with. */
constexpr int PASSAGES_MAX = 256;

/* A process has passed through the virtual directory of `parent`. */
struct passage {
    uint32_t process HINT;
    uint64_t started HINT; /* process_start_time() */
    uint64_t parent HINT;
};

static pthread_mutex_t passages_lock = PTHREAD_MUTEX_INITIALIZER;
static struct passage passages[PASSAGES_MAX] HINT; /* the latest first */

struct lookup {
    uint32_t thread;
    uint64_t parent;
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

/* The last occurrence of `name` as a whole component, or NULL. */
static const char *find_component(const char *path, const char *name)
{
    const char *found = nullptr;

    for (const char *at = path; (at = strstr(at, name)) != nullptr; at++) {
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
    bool is_read = file != nullptr && copy != nullptr;
    char piece[4096];
    size_t n;

    while (is_read && (n = fread(piece, 1, sizeof piece, file)) > 0) {
        is_read = fwrite(piece, 1, n, copy) == n;
    }
    if (file != nullptr) {
        (void)fclose(file);
    }
    return copy != nullptr && fclose(copy) == 0 && is_read;
}

/* `valued` lists the program's options whose value may be the next word. */
static bool is_operand(const char *word,
                       const char *previous,
                       const char *const *valued)
{
    return word[0] != '-' && !text_is_among(previous, valued);
}

/* The last operand; an empty string if it is the only one. */
static const char *find_destination(const struct words *words,
                                    const char *const *valued)
{
    const char *previous = "";
    const char *last = nullptr;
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

        if (text_starts_with(word, "--t") ||
            (is_short && strchr(word, 't') != nullptr)) {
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
    static const char *const valued[] = { "-S", "-g", "-m", "-o", nullptr };
    const char *destination =
        has_target_option(words) ? "" : find_destination(words, valued);
    const char *previous = "";

    FOR_EACH_ARGUMENT(word, words)
    {
        if (path->directory == AT_FDCWD && word != destination &&
            strcmp(previous, "-t") != 0 && text_starts_with(word, path->text)) {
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

/* Whether the process has passed through the directory of the lookup.
 * `is_passing`: it does so now. */
static bool has_passed(const struct lookup *lookup,
                       uint32_t process,
                       bool is_passing)
{
    struct passage wanted = { .process = process, .parent = lookup->parent };
    bool is_found = false;
    size_t n = 0;

    if (process_start_time((pid_t)process, &wanted.started) != 0) {
        return false;
    }
    LOCK_GUARD(&passages_lock);
    for (; !is_found && n < PASSAGES_MAX; n++) {
        is_found = passages[n].process == wanted.process &&
                   passages[n].started == wanted.started &&
                   passages[n].parent == wanted.parent;
    }
    if (is_found || is_passing) {
        memmove(passages + 1, passages, (n - 1) * sizeof *passages);
        passages[0] = wanted;
    }
    return is_found;
}

/* Whether the directory leads the receiving side to a tree that it compares
 * with, as for --link-dest. It has checked the whole path of each such tree
 * before it forked. */
static bool follows_basis(const struct lookup *lookup)
{
    return has_passed(lookup,
                      caller_has_forked_child(lookup->thread)
                          ? lookup->thread
                          : caller_parent(lookup->thread),
                      false);
}

static bool works_in_snapshot(const struct lookup *lookup)
{
    char top[PATH_MAX];

    return caller_directory(lookup->thread, top) &&
           find_component(top, lookup->name) != nullptr;
}

/* Whether the receiver has yet to enter a destination that lies in a snapshot,
 * as for a comparison with --dry-run. */
static bool follows_destination(const struct lookup *lookup,
                                const char *destination)
{
    return find_component(destination, lookup->name) != nullptr &&
           !works_in_snapshot(lookup);
}

static bool runs(uint32_t thread, const char *wanted)
{
    char program[CALLER_PROGRAM_SIZE];

    caller_program(thread, program);
    return strcmp(program, wanted) == 0;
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
              runs(caller_parent(caller_parent(thread)), "rsync"))));
}

static bool has_option(const struct words *words, const char *option)
{
    FOR_EACH_ARGUMENT(word, words)
    {
        if (text_starts_with(word, option)) {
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
            find_component(destination, lookup->name) != nullptr);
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
                                          "--suffix",     nullptr };
    const char *destination = find_destination(words, valued);
    const char *previous = "";
    bool names_source = false;
    bool is_server = has_option(words, "--server");
    bool may_receive = is_server;

    if (has_option(words, "--daemon")) {
        return !is_receiving(lookup->thread, !is_server) ||
               follows_basis(lookup);
    }
    FOR_EACH_ARGUMENT(word, words)
    {
        bool has_name = find_component(word, lookup->name) != nullptr;
        bool is_source =
            word != destination && is_operand(word, previous, valued);

        if (strcmp(word, "--sender") == 0) {
            return true;
        }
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
            follows_basis(lookup));
}

/* Whether the operand has the name, unless the component before that shows
 * that it is in another directory than the lookup's. */
static bool may_name_it(const struct lookup *lookup, const char *operand)
{
    const char *at = find_component(operand, lookup->name);
    const char *found = find_component(lookup->path.text, lookup->name);
    size_t length;

    if (at == nullptr || at == operand || at[-1] != '/') {
        return at != nullptr;
    }
    for (length = 1; at - length > operand && *(at - length - 1) != '/';) {
        length++;
    }
    return strspn(at - length, "./") >= length ||
           memchr(at - length, ':', length) != nullptr ||
           memchr(at - length, '=', length) != nullptr ||
           ((size_t)(found - lookup->path.text) >= length &&
            memcmp(found - length, at - length, length) == 0);
}

/* rclone passes whole paths, and checks only the directory that it needs. So it
 * reads a snapshot only if its working directory or an operand has the name. */
static bool rclone_reads(const struct lookup *lookup, const struct words *words)
{
    static const char *const valued[] = { nullptr };
    static const char *const copiers[] = { "copy",   "copyto", "move",
                                           "moveto", "sync",   nullptr };
    const char *destination = find_destination(words, valued);
    bool is_copy = false;

    FOR_EACH_ARGUMENT(word, words)
    {
        is_copy |= text_is_among(word, copiers);
        if (may_name_it(lookup, word) &&
            !(word == destination && ends_with_name(word, lookup->name))) {
            return true;
        }
    }
    return !is_copy || works_in_snapshot(lookup);
}

static bool checks_destination(const struct lookup *lookup)
{
    static const char *const coreutils[] = { "cp", "mv", "ln", "install",
                                             nullptr };
    char program[CALLER_PROGRAM_SIZE];
    struct words words = { .text = nullptr };
    bool checks;

    caller_program(lookup->thread, program);
    if (text_is_among(program, coreutils)) {
        checks = read_words(lookup->thread, &words) &&
                 !coreutils_reads(&words, &lookup->path);
    } else if (strcmp(program, "rsync") == 0) {
        checks =
            read_words(lookup->thread, &words) && !rsync_reads(lookup, &words);
    } else if (strcmp(program, "rclone") == 0) {
        checks =
            read_words(lookup->thread, &words) && !rclone_reads(lookup, &words);
    } else if (strcmp(program, "git") == 0) {
        /* It makes other paths absolute before it examines their parts. */
        checks = lookup->path.text[0] != '/';
    } else {
        checks = strcmp(program, "unzip") == 0;
    }
    free(words.text);
    return checks;
}

bool snapdir_is_rsync_receiving(uint32_t thread, const char *name)
{
    return runs(thread, "rsync") && checks_destination(&(struct lookup){
                                        .thread = thread, .name = name });
}

bool snapdir_gives_way(uint32_t thread, uint64_t parent, const char *name)
{
    struct lookup lookup = { .thread = thread, .parent = parent, .name = name };

    if (!caller_path(thread, &lookup.path)) {
        return false;
    }
    if (ends_with_name(lookup.path.text, name)) {
        return lookup.path.is_created || checks_destination(&lookup);
    }
    if (runs(thread, "rsync") && !caller_has_forked_child(thread)) {
        (void)has_passed(&lookup, thread, true);
    }
    return find_component(lookup.path.text, name) != nullptr &&
           ((lookup.path.is_created && runs(thread, "tar")) ||
            (runs(thread, "rclone") && checks_destination(&lookup)));
}
