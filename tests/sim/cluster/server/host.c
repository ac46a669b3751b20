#include "tests/sim/cluster/server/host.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/server/family.h"

constexpr unsigned FIRST_PORT = 7700;
constexpr unsigned N_SEEDS = 8; /* an added node takes the next port */
constexpr unsigned WORDS_MAX = 16;
constexpr uint64_t MIB = UINT64_C(1) << 20;

constexpr int64_t POLL_NS = 100 * MILLISECOND;
constexpr int64_t RESTART_NS = 2 * SECOND;
constexpr int64_t READY_NS = 90 * SECOND;
constexpr int64_t STOP_NS = 60 * SECOND;
constexpr int64_t RELEASE_NS = 60 * SECOND;
constexpr int64_t COMMAND_NS = 300 * SECOND;

struct host sim_host;

static const char *listed[HOST_DRIVES_MAX + 2]; /* ends with NULL */
static bool is_excused; /* the current server may exit with an error */
static bool is_stopping;

static void await_power(void)
{
    while (!sim_host.machine->is_on) {
        thread_sleep(POLL_NS);
    }
}

/* -------------------------------------------------------------- the service */

static void start_server(void)
{
    char *address = sim_format("%s:%u", sim_host.machine->address, FIRST_PORT);
    const char *argv[WORDS_MAX] = { "gabion", "server", "--address",   address,
                                    "--s3",   "no",     "--dashboard", "no" };
    size_t n = 8;

    for (size_t i = 0; listed[i] != nullptr; i++) {
        argv[n++] = listed[i];
    }
    trace(TRACE_STEPS, "the server starts");
    is_excused = sim_host.may_refuse;
    is_stopping = false;
    sim_host.server = process_run(sim_host.machine, "server", "ctl_main", argv);
    free(address);
}

static void supervise(void *)
{
    for (;;) {
        struct process *server = sim_host.server;

        (void)process_wait(server, NEVER);
        trace(TRACE_STEPS, "the server has ended with status %d",
              server->status);
        if (server->status == 0 ? !is_stopping
                                : server->status > 0 && !is_excused) {
            sim_fail("server exits", "status %d: %s", server->status,
                     server->last_error);
        }
        family_kill(server);
        thread_sleep(server->status > 0 ? RESTART_NS : POLL_NS);
        await_power();
        start_server();
    }
}

/* The server has no option for the shards, and its default of 16 makes a run
 * several times as costly. So most seeds leave what an interrupted first start
 * does, with a cluster.conf of their own, and the server resumes from there. */
static void begin_creation(void)
{
    struct rng rng = rng_named("cluster id", 0);
    int64_t n_shards = choose("server.shards", 1, 3);
    int64_t dead_after_s = choose_scale("server.dead_after", 5, 600);
    char *text;
    size_t size;
    FILE *file = open_memstream(&text, &size);

    (void)fprintf(file,
                  "[cluster]\nid = %016" PRIx64 "\npolicy = copies:%u\n"
                  "shards = %" PRId64 "\ndead_after = %" PRId64 "\n",
                  rng_next(&rng), sim_host.n_drives, n_shards, dead_after_s);
    for (unsigned i = 0; i < sim_host.n_drives; i++) {
        (void)fprintf(file, "\n[node %u]\naddress = %s:%u\n", i + 1,
                      sim_host.machine->address, FIRST_PORT + i);
    }
    (void)fclose(file);
    files_write(sim_host.machine, "/srv/disk1/config/creating", "");
    files_write(sim_host.machine, "/srv/disk1/config/cluster.conf", text);
    free(text);
}

void host_start(unsigned n_drives, bool has_defaults)
{
    const struct machine *machine = sim_host.machine = machine_new("server");

    for (unsigned i = 0; i < N_SEEDS; i++) {
        char *former = sim_host.seeds;

        sim_host.seeds =
            sim_format("%s%s%s:%u", i > 0 ? former : "", i > 0 ? "," : "",
                       machine->address, FIRST_PORT + i);
        free(former);
    }
    while (sim_host.n_drives < n_drives) {
        sim_host.drives[sim_host.n_drives++] = host_new_drive(nullptr);
    }
    if (!has_defaults) {
        begin_creation();
    }
    host_list_drives();
    start_server();
    (void)thread_start(nullptr, "systemd", supervise, nullptr);
}

void host_list_with_option(const char *option, const struct drive *drive)
{
    size_t n = 0;

    for (unsigned i = 0; i < sim_host.n_drives; i++) {
        if (option != nullptr && sim_host.drives[i] == drive) {
            listed[n++] = option;
        }
        listed[n++] = sim_host.drives[i]->path;
    }
    listed[n] = nullptr;
}

void host_list_drives(void)
{
    host_list_with_option(nullptr, nullptr);
}

static bool is_ready(const struct process *server)
{
    return server->is_alive && server->output != nullptr &&
           strstr(server->output, "Gabion is ready") != nullptr;
}

void host_await_ready(void)
{
    for (int64_t end_ns = now_ns() + READY_NS; !is_ready(sim_host.server);
         thread_sleep(POLL_NS)) {
        if (now_ns() > end_ns) {
            sim_fail("server does not start", "%s",
                     sim_host.server->last_error);
        }
    }
}

void host_restart(void)
{
    struct process *server = sim_host.server;

    trace(TRACE_STEPS, "the server is stopped");
    is_stopping = true;
    /* A server that has only just started does not handle signals yet. */
    if (family_control()->listener == server) {
        family_terminate();
    } else {
        family_kill(server);
    }
    if (!process_wait(server, now_ns() + STOP_NS)) {
        sim_fail("server does not stop", "%s", server->last_error);
    }
}

void host_excuse_start(void)
{
    is_excused |= !is_ready(sim_host.server);
}

/* --------------------------------------------------------------- the drives */

struct drive *host_new_drive(const char *path)
{
    static unsigned n_paths;
    struct drive *drive = sim_alloc(sizeof *drive);

    drive->path = path != nullptr ? sim_format("%s", path)
                                  : sim_format("/srv/disk%u", ++n_paths);
    trace(TRACE_STEPS, "an empty disk is mounted at %s", drive->path);
    drive->disk =
        disk_new(sim_host.machine, drive->path,
                 (uint64_t)choose_scale("server.disk_mib", 1024, 16384) * MIB);
    return drive;
}

/* server.md: "The server lets go of a disk that fails". */
void host_pull(const struct drive *drive, struct rng *rng)
{
    trace(TRACE_STEPS, "fault: %s fails", drive->path);
    host_excuse_start();
    disk_begin_fault(drive->disk, DISK_DEAD, rng);
    for (int64_t end_ns = now_ns() + RELEASE_NS;
         !disk_unmount(drive->disk, drive->path); thread_sleep(POLL_NS)) {
        host_excuse_start();
        if (now_ns() > end_ns) {
            sim_fail("server keeps a failed disk", "%s", drive->path);
        }
    }
    trace(TRACE_STEPS, "%s is unmounted", drive->path);
}

void host_plug(const struct drive *drive)
{
    trace(TRACE_STEPS, "%s is mounted again", drive->path);
    disk_end_fault(drive->disk, DISK_DEAD);
    disk_mount(drive->disk, drive->path);
}

/* ------------------------------------------------------------- the commands */

struct process *host_gabion(const char *format, ...)
{
    const char *argv[WORDS_MAX] = { "gabion" };
    struct process *command;
    va_list arguments;
    char line[256];
    size_t n = 1;

    va_start(arguments, format);
    (void)vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    await_power();
    trace(TRACE_STEPS, "gabion %s", line);
    for (char *rest = line; rest != nullptr;) {
        assert(n + 1 < WORDS_MAX);
        argv[n++] = strsep(&rest, " ");
    }
    command = process_run(sim_host.machine, "gabion", "ctl_main", argv);
    (void)gabion_wait(command, COMMAND_NS);
    return command;
}
