#include "tests/sim/cluster/mount/gateway.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/mount/image_gateway.h"
#include "tests/sim/cluster/mount/life.h"
#include "tests/sim/cluster/mount/trap.h"
#include "tests/sim/cluster/run/report.h"

struct job {
    struct mount *gateway; /* borrowed */
    const char *name;      /* borrowed */
    gateway_job *run;
    struct client *client; /* borrowed */
    void *argument;        /* borrowed */
    int rc;
};

bool gateway_supervise(struct mount *mount)
{
    struct process *process = process_new(mount->machine, mount->name);
    void *symbol = process_symbol(process, "gateway_main");
    void (*run)(void *context);

    memcpy(&run, &symbol, sizeof run);
    mount->process = process;
    thread_wake_all(&mount->changed);
    (void)process_call(process, run, mount);
    return process->status == 0;
}

static void run_job(void *context)
{
    struct job *job = context;
    int rc;

    traps_note_job(job->gateway, job->name, (uintptr_t)job);
    rc = job->run(job->client, job->argument);
    traps_note_reply((uintptr_t)job, false);
    job->rc = rc;
    traps_note_reply((uintptr_t)job, true);
}

int gateway_run(struct mount *gateway, const char *name, void *argument)
{
    struct job job = {
        .gateway = gateway, .name = name, .argument = argument, .rc = -ENOTCONN
    };

    assert(gateway->kind == MOUNT_GATEWAY);
    while (gateway->life->holds_calls) {
        (void)thread_wait(&gateway->changed, NEVER);
    }
    if (gateway->is_up && gateway->process->is_alive) {
        void *symbol = process_symbol(gateway->process, name);

        assert(symbol != nullptr);
        memcpy(&job.run, &symbol, sizeof job.run);
        job.client = gateway->life->client;
        gateway->life->n_jobs++;
        (void)process_call(gateway->process, run_job, &job);
        gateway->life->n_jobs--;
    }
    while (gateway->is_up && !gateway->process->is_alive) {
        (void)thread_wait(&gateway->changed, NEVER); /* for `n_losses` */
    }
    return job.rc;
}

static int serve(struct mount *gateway,
                 const char *verb,
                 struct gateway_request request)
{
    int64_t began_ns = now_ns();
    char text[256];
    int rc;

    (void)snprintf(text, sizeof text, "gateway_do_%s", verb);
    rc = gateway_run(gateway, text, &request);
    (void)snprintf(text, sizeof text, "whole_%s %s size=%zu", verb,
                   request.path, request.size);
    mount_report_call(gateway, began_ns, rc, text);
    return rc;
}

int gateway_put(struct mount *gateway,
                const char *path,
                const void *data,
                size_t size,
                bool is_exclusive)
{
    return serve(gateway, "put",
                 (struct gateway_request){ .path = path,
                                           .data = data,
                                           .size = size,
                                           .is_exclusive = is_exclusive });
}

int gateway_get(struct mount *gateway,
                const char *path,
                void *ret_data,
                size_t size)
{
    return serve(gateway, "get",
                 (struct gateway_request){
                     .path = path, .size = size, .result = ret_data });
}

int gateway_remove(struct mount *gateway, const char *path)
{
    return serve(gateway, "remove", (struct gateway_request){ .path = path });
}

int gateway_mkdir(struct mount *gateway, const char *path)
{
    return serve(gateway, "mkdir", (struct gateway_request){ .path = path });
}

int gateway_rmdir(struct mount *gateway, const char *path)
{
    return serve(gateway, "rmdir", (struct gateway_request){ .path = path });
}

int gateway_stat(struct mount *gateway, const char *path, struct stat *ret_stat)
{
    return serve(gateway, "stat",
                 (struct gateway_request){ .path = path, .result = ret_stat });
}

int gateway_list(struct mount *gateway,
                 const char *path,
                 struct sys_entry **ret_entries)
{
    int rc;

    *ret_entries = sim_alloc(0);
    rc = serve(gateway, "list",
               (struct gateway_request){ .path = path, .result = ret_entries });
    if (rc < 0) {
        free(*ret_entries);
        *ret_entries = nullptr;
    }
    return rc;
}
