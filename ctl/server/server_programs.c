#include "ctl/server/server_programs.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/supervisor.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_state.h"
#include "ctl/server/server_tasks.h"
#include "ctl/util/program.h"

constexpr unsigned DESCRIPTORS_MAX = 65536; /* as in gabion-storaged@.service */
constexpr unsigned WORDS_MAX = HOST_DISKS_MAX + 4;

struct command {
    struct arena arena;
    char *words[WORDS_MAX]; /* in the arena */
    size_t n;
};

/* Append `prefix` and `value` as one word, unless `value` is NULL. */
static void add_word(struct command *command,
                     const char *prefix,
                     const char *value)
{
    assert(command->n < WORDS_MAX - 1);
    if (value != nullptr) {
        command->words[command->n++] =
            arena_printf(&command->arena, "%s%s", prefix, value);
    }
}

static int execute(struct command *command, const char *folder)
{
    static const char *const withheld[] = { "GABION_S3_SECRET_KEY",
                                            "GABION_MOUNT_RECORD",
                                            "NOTIFY_SOCKET" };
    struct rlimit limit;

    for (size_t i = 0; i < sizeof withheld / sizeof *withheld; i++) {
        (void)unsetenv(withheld[i]); /* NOLINT: one thread */
    }
    (void)setenv(SUPERVISOR_VARIABLE, "1", 1); /* NOLINT: one thread */
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur =
            limit.rlim_max < DESCRIPTORS_MAX ? limit.rlim_max : DESCRIPTORS_MAX;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
    program_exec(folder, command->words[0], command->words);
    (void)fprintf(
        stderr, "cannot run %s: install it beside gabion, or add it to PATH\n",
        command->words[0]);
    arena_close(&command->arena);
    return EXIT_FAILURE;
}

int server_programs_exec_node(const struct server_disks *disks,
                              const struct server_disk *disk)
{
    struct command command = { 0 };
    const char *ids = "";

    assert(disk->node != 0);
    for (size_t i = 0; i < disks->n; i++) {
        if (disks->list[i].node != 0) {
            ids = arena_printf(&command.arena, "%s%s%" PRIu32, ids,
                               ids[0] != '\0' ? "," : "", disks->list[i].node);
        }
    }
    add_word(&command, "", "gabion-storaged");
    add_word(&command,
             "--config=", server_files_node_conf(&command.arena, disk));
    add_word(&command, "--local-nodes=", ids);
    return execute(&command, "storaged");
}

/* ---------------------------------------------------------------- services */

static void add_cluster_words(struct command *command,
                              struct server_disks *disks)
{
    add_word(command, "--cluster=", disks->seeds);
    add_word(command, "--identity=",
             server_files_path(disks, disks->files, "admin.pem"));
}

static void add_service_words(struct command *command,
                              struct server_disks *disks,
                              const char *listen)
{
    const struct dashboard_options *web = &disks->options->dashboard;

    add_cluster_words(command, disks);
    add_word(command, "--listen=", listen);
    add_word(command, "--tls-certificate=", web->tls_certificate);
    add_word(command, "--tls-key=", web->tls_key);
}

/* An empty variable leaves the setting to --s3-config. */
static void add_variable(struct command *command,
                         const char *prefix,
                         const char *name)
{
    const char *value = getenv(name); /* NOLINT: one thread */

    add_word(command, prefix,
             value != nullptr && *value != '\0' ? value : nullptr);
}

static int run_gateway(const struct child *child)
{
    struct server_disks *disks = child->context;
    struct command command = { 0 };

    add_word(&command, "", "gabion-s3");
    add_service_words(&command, disks, disks->options->s3);
    add_word(&command, "--config=", disks->options->s3_config);
    add_word(&command, "--admin=", SERVER_S3_USER);
    add_variable(&command, "--create-buckets=", "GABION_S3_CREATE_BUCKETS");
    add_variable(&command, "--default-origins=", "GABION_S3_DEFAULT_ORIGINS");
    add_variable(&command, "--trusted-proxies=", "GABION_S3_TRUSTED_PROXIES");
    return execute(&command, "gateway");
}

static int run_dashboard(const struct child *child)
{
    struct server_disks *disks = child->context;
    struct command command = { 0 };

    /* All users can read a command line. NOLINTNEXTLINE: one thread */
    if (setenv(DASHBOARD_TOKEN_VARIABLE, disks->options->dashboard.token, 1) !=
        0) {
        return EXIT_FAILURE;
    }
    add_word(&command, "", "gabion");
    add_word(&command, "", "dashboard");
    add_service_words(&command, disks, disks->options->dashboard.listen);
    add_word(&command, "--login=", disks->options->dashboard.login);
    return execute(&command, "ctl");
}

static int run_notifier(const struct child *child)
{
    struct server_disks *disks = child->context;
    struct command command = { 0 };

    add_word(&command, "", "gabion");
    add_word(&command, "", "notify");
    add_cluster_words(&command, disks);
    add_word(&command, "--state=", server_state_notified(disks));
    add_word(&command, "", disks->options->notify);
    return execute(&command, "ctl");
}

struct child server_programs_gateway(struct server_disks *disks)
{
    return (
        struct child){ .name = "s3", .main = run_gateway, .context = disks };
}

struct child server_programs_dashboard(struct server_disks *disks)
{
    return (struct child){ .name = "dashboard",
                           .main = run_dashboard,
                           .context = disks };
}

struct child server_programs_notifier(struct server_disks *disks)
{
    return (struct child){ .name = "notify",
                           .main = run_notifier,
                           .context = disks };
}

/* ------------------------------------------------------------------- tools */

[[noreturn]] static void exec_tool(const char *const *words,
                                   int output,
                                   int errors)
{
    struct command command = { 0 };

    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    (void)dup2(output >= 0 ? output : open("/dev/null", O_WRONLY | O_CLOEXEC),
               STDOUT_FILENO);
    (void)dup2(errors, STDERR_FILENO);
    add_word(&command, "", "gabion-storaged");
    for (; *words != nullptr; words++) {
        add_word(&command, "", *words);
    }
    _exit(execute(&command, "storaged"));
}

/* Read `fd` to its end, and close it. */
static void read_last_line(int fd, struct errmsg *ret_line)
{
    FILE *file = fdopen(fd, "r");
    char line[2 * sizeof ret_line->text];

    if (file == nullptr) {
        (void)close(fd);
        return;
    }
    while (fgets(line, sizeof line, file) != nullptr) {
        errmsg_set(ret_line, "%.*s", (int)strcspn(line, "\n"), line);
    }
    (void)fclose(file);
}

int server_programs_run_tool(const char *const *words,
                             int output,
                             struct errmsg *msg)
{
    struct errmsg why = { "gabion-storaged has failed to run" };
    int status = -1;
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) == 0) {
        pid_t pid = fork();

        if (pid == 0) {
            exec_tool(words, output, ends[1]);
        }
        (void)close(ends[1]);
        read_last_line(ends[0], &why);
        if (pid > 0) {
            (void)waitpid(pid, &status, 0);
        }
    }
    if (status != 0) {
        *msg = why;
    }
    return status == 0 ? 0 : -ECHILD;
}
