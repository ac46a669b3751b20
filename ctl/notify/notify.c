#include "ctl/notify/notify.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/memory/arena.h"
#include "common/supervisor.h"
#include "common/thread/signal_set.h"
#include "ctl/notify/notice_sender.h"
#include "ctl/notify/notify_shell.h"

constexpr unsigned PAUSE_S_MAX = 10; /* between samples */

/* Searched after PATH, which often lacks them. */
#define MAILER_DIRS "/usr/sbin:/usr/lib"

/* A word with one of these is more than the name of a program. */
#define SHELL_SPECIAL "\"'\\$`<>(){}[]*?~=#!"

struct watch {
    struct sampler sampler;
    struct sample *last; /* owned; NULL: none yet */
};

static void watch_init(struct watch *watch,
                       const struct notify_options *options)
{
    *watch = (struct watch){ .sampler = { .seeds = options->seeds,
                                          .n_seeds = options->n_seeds,
                                          .identity = options->identity } };
    (void)signal(SIGCHLD, SIG_DFL);
    (void)signal(SIGPIPE, SIG_IGN);
}

static void watch_close(struct watch *watch)
{
    sample_free(watch->last);
    sampler_close(&watch->sampler);
}

static struct notice observe(struct watch *watch)
{
    struct errmsg why = { "out of memory" };
    struct sample *now = nullptr;

    if (sample_take(&watch->sampler, watch->last, &now, &why) != 0) {
        return notice_unreachable(why.text);
    }
    sample_free(watch->last);
    watch->last = now;
    return notice_of_sample(now);
}

int notify_check_shell(struct errmsg *msg)
{
    if (access(NOTIFY_SHELL, X_OK) != 0) {
        errmsg_set(msg, "a notification command needs " NOTIFY_SHELL
                        ": in a container, let the host read the output of "
                        "'gabion notify' instead");
        return -EINVAL;
    }
    return 0;
}

static bool is_installed(const char *program)
{
    const char *path = getenv("PATH"); /* NOLINT: no thread sets any */
    struct arena arena = { 0 };
    char *rest = arena_printf(&arena, "%s:" MAILER_DIRS, path ? path : "");
    bool is_found = false;

    while (rest != nullptr && !is_found) {
        const char *dir = strsep(&rest, ":");

        is_found =
            dir[0] == '/' &&
            access(arena_printf(&arena, "%s/%s", dir, program), X_OK) == 0;
    }
    arena_close(&arena);
    return is_found;
}

const char *notify_find_mailer(void)
{
    if (access(NOTIFY_SHELL, X_OK) != 0) {
        return nullptr;
    }
    if (is_installed("sendmail")) {
        return "{ printf 'To: root\\nSubject: %s\\nContent-Type: text/plain; "
               "charset=UTF-8\\n\\n' \"$GABION_SUBJECT\"; cat; } | "
               "PATH=$PATH:" MAILER_DIRS " sendmail -i root";
    }
    return is_installed("mail") ? "PATH=$PATH:" MAILER_DIRS
                                  " mail -s \"$GABION_SUBJECT\" root"
                                : nullptr;
}

/* `word` has no special character. Only the shell knows its own commands. */
static int find_program(const char *word)
{
    const struct notice none = { .health = "" };
    char query[PATH_MAX + sizeof "command -v  >/dev/null"];
    struct errmsg unused;
    struct stat status;

    if (strchr(word, '/') == nullptr) {
        (void)snprintf(query, sizeof query, "command -v %s >/dev/null", word);
        return notify_shell_run(query, &none, NOTIFY_SHELL_TIMEOUT_MS,
                                &unused) == -EIO
                   ? -ENOENT
                   : 0;
    }
    if (stat(word, &status) != 0 || access(word, X_OK) != 0) {
        return -errno;
    }
    return S_ISDIR(status.st_mode) ? -EISDIR : 0;
}

void notify_warn_if_missing(const char *command)
{
    const char *start = command + strspn(command, " \t\n");
    size_t length = strcspn(start, " \t\n;|&");
    char word[PATH_MAX];
    int rc;

    if (length == 0 || length >= sizeof word ||
        strcspn(start, SHELL_SPECIAL) < length) {
        return;
    }
    (void)snprintf(word, sizeof word, "%.*s", (int)length, start);
    rc = find_program(word);
    if (rc != 0) {
        (void)fprintf(
            stderr,
            "gabion: warning: notifications will fail: cannot run %s: %s\n",
            word, strerrordesc_np(-rc));
    }
}

void notify_watch(const struct notify_options *options, FILE *file)
{
    const struct timespec pause = { .tv_sec =
                                        MIN(options->delay_s, PAUSE_S_MAX) };
    struct notice_sender sender = { .command = options->command,
                                    .state = options->state,
                                    .file = file,
                                    .delay_ms =
                                        options->delay_s * INT64_C(1000) };
    struct watch watch;
    const sigset_t signals = SIGNAL_SET_BLOCKED(SIGINT, SIGTERM);

    watch_init(&watch, options);
    notice_sender_init(&sender, clock_mono_ms());
    if (!supervisor_report(SUPERVISOR_READY)) {
        (void)fputs("watching the cluster\n", stderr);
    }
    do {
        struct notice notice = observe(&watch);

        notice_sender_update(&sender, &notice, clock_mono_ms());
        notice_close(&notice);
    } while (sigtimedwait(&signals, nullptr, &pause) < 0);
    watch_close(&watch);
}

int notify_test(const struct notify_options *options,
                FILE *file,
                struct errmsg *msg)
{
    struct notice notice;
    struct watch watch;
    int rc = 0;

    watch_init(&watch, options);
    notice = observe(&watch);
    if (options->command != nullptr) {
        rc = notify_shell_run(options->command, &notice,
                              NOTIFY_SHELL_TIMEOUT_MS, msg);
    }
    if (rc == 0) {
        (void)fprintf(file, "%s\n", notice.subject.text);
    }
    notice_close(&notice);
    watch_close(&watch);
    return rc;
}

void notify_failure(const char *command, const char *state, const char *reason)
{
    struct notice_sender sender = { .command = command, .state = state };
    struct notice notice = notice_unreachable(reason);

    notice_sender_init(&sender, clock_mono_ms());
    notice_sender_update(&sender, &notice, clock_mono_ms());
    notice_close(&notice);
}
