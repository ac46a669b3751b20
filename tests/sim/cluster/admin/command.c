#include "tests/sim/cluster/admin/command.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/cluster.h"

constexpr int LINE_SIZE = 1024;
constexpr unsigned WORDS_MAX = 32;
constexpr int64_t RETRY_NS = SECOND;

/* Fill the array `line` from the arguments of a function like printf(3). */
#define FORMAT_LINE(line, format)                               \
    do {                                                        \
        va_list arguments;                                      \
        va_start(arguments, format);                            \
        (void)vsnprintf(line, sizeof(line), format, arguments); \
        va_end(arguments);                                      \
    } while (0)

struct process *gabion_start(const char *format, ...)
{
    const char *argv[WORDS_MAX + 1] = { "gabion" };
    char *seeds = sim_format("GABION_CLUSTER=%s", sim_cluster.seeds);
    char line[LINE_SIZE];
    struct process *command;
    size_t n = 1;

    FORMAT_LINE(line, format);
    trace(TRACE_STEPS, "gabion %s", line);
    for (char *rest = line; rest != nullptr && *rest != '\0';) {
        assert(n < WORDS_MAX);
        argv[n++] = strsep(&rest, " ");
    }
    command = process_run(sim_cluster.console, "gabion", "ctl_main", argv);
    process_set_variable(command, seeds);
    free(seeds);
    return command;
}

int gabion_wait(struct process *command, int64_t limit_ns)
{
    (void)process_wait(command,
                       limit_ns == NEVER ? NEVER : now_ns() + limit_ns);
    process_kill(command);
    trace(TRACE_STEPS, "gabion %s has ended with status %d", command->argv[1],
          command->status);
    return command->status;
}

struct process *gabion_run(int64_t limit_ns, const char *format, ...)
{
    char line[LINE_SIZE];
    struct process *command;

    FORMAT_LINE(line, format);
    command = gabion_start("%s", line);
    (void)gabion_wait(command, limit_ns);
    return command;
}

struct process *gabion_require(int64_t limit_ns, const char *format, ...)
{
    int64_t until_ns = now_ns() + limit_ns;
    char line[LINE_SIZE];

    FORMAT_LINE(line, format);
    for (;;) {
        struct process *command = gabion_run(limit_ns, "%s", line);

        if (command->status == 0) {
            return command;
        }
        if (now_ns() >= until_ns) {
            sim_fail(sim_format("gabion %s fails", command->argv[1]),
                     "gabion %s: status %d: %s %s", line, command->status,
                     command->last_error, command->output);
        }
        thread_sleep(RETRY_NS);
    }
}

json_t *gabion_json(const struct process *command)
{
    assert(!command->is_alive);
    return json_loads(command->output, 0, nullptr);
}
