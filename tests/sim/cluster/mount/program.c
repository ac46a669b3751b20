#include "tests/sim/cluster/mount/program.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/conduct/calm.h"
#include "tests/sim/cluster/mount/hooks.h"
#include "tests/sim/cluster/mount/life.h"

static LIST_HEAD(, program) programs;
static uint32_t last_pid = 1000000;

struct program *program_new(struct mount *mount, uid_t uid)
{
    struct program *program = sim_alloc(sizeof *program);

    assert(mount->kind != MOUNT_GATEWAY);
    program->mount = mount;
    program->pid = ++last_pid;
    program->uid = uid;
    program->gid = uid;
    program->alarm_ns = NEVER;
    LIST_INSERT_HEAD(&programs, program, link);
    return program;
}

void program_free(struct program *program)
{
    for (int fd = 0; fd < DESCRIPTORS_MAX; fd++) {
        if (program->files[fd].knode != nullptr) {
            (void)sys_close(program, fd);
        }
    }
    LIST_REMOVE(program, link);
    free(program);
}

void program_set_user(struct program *program, uid_t uid)
{
    program->uid = uid;
}

void program_set_group(struct program *program, gid_t gid)
{
    program->gid = gid;
}

void program_peek(const struct program *program, int fd, struct stat *ret_stat)
{
    const struct fuse_attr *attr = &program->files[fd].knode->attr;

    *ret_stat = (struct stat){ .st_ino = attr->ino,
                               .st_mode = attr->mode,
                               .st_gid = attr->gid };
}

void program_set_alarm(struct program *program, int64_t at_ns)
{
    program->alarm_ns = at_ns;
}

bool programs_keep_open(const struct knode *knode, int64_t since_ns)
{
    const struct program *program;

    LIST_FOREACH (program, &programs, link) {
        for (int fd = 0; fd < DESCRIPTORS_MAX; fd++) {
            const struct open_file *file = &program->files[fd];

            if (file->knode == knode && (file->flags & O_PATH) == 0 &&
                file->opened_ns < since_ns) {
                return true;
            }
        }
    }
    return false;
}

struct system_call program_call_of(uint32_t pid)
{
    const struct program *program;

    LIST_FOREACH (program, &programs, link) {
        if (program->pid == pid) {
            return program->call;
        }
    }
    return (struct system_call){ .kind = SYSTEM_CALL_UNKNOWN };
}

/* -------------------------------------------------------------------- calls */

static bool begin(struct program *program, enum system_call_kind kind)
{
    struct mount *mount = program->mount;

    program->began_ns = now_ns();
    thread_sleep(
        MICROSECOND); /* also a call that the caches serve takes time */
    while (mount->life->holds_calls) {
        (void)thread_wait(&mount->changed, NEVER);
    }
    program->kernel = mount->life->kernel;
    program->kernel->n_users++;
    program->call = (struct system_call){ kind, program->call.hash + 1 };
    program->may_repeat = false;
    program->revalidates = false;
    program->result = -ENOTCONN;
    return mount->is_up;
}

bool syscall_tries(struct program *program, enum system_call_kind kind)
{
    if (program->n_attempts++ == 0) {
        return begin(program, kind);
    }
    while (program->n_locked > 0) {
        syscall_unlock(program);
    }
    while (program->n_held > 0) {
        knode_unref(program->held[--program->n_held]);
    }
    program->revalidates = true;
    return program->result == -ESTALE && program->may_repeat &&
           program->n_attempts == 2;
}

void mount_report_call(const struct mount *mount,
                       int64_t began_ns,
                       int64_t result,
                       const char *text)
{
    const char *outcome = result < 0 ? strerrorname_np((int)-result) : "ok";

    report_hash((uint64_t)result);
    report_count("call.%.*s.%s", (int)strcspn(text, " "), text, outcome);
    trace(TRACE_STEPS, "%s: %s = %" PRId64 " %s (from %.6f)", mount->name, text,
          result, outcome, (double)began_ns / SECOND);
    calm_check_call(began_ns, text);
}

int syscall_end(struct program *program, const char *format, ...)
{
    char text[256];
    va_list args;

    program->n_attempts = 0;
    program->kernel->n_users--;
    if (!program->kernel->is_connected && program->result < 0) {
        program->result = -ENOTCONN;
    }
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    mount_report_call(program->mount, program->began_ns, program->result, text);
    return (int)program->result;
}

struct knode *syscall_hold(struct program *program, struct knode *knode)
{
    assert(program->n_held < HELD_MAX);
    program->held[program->n_held++] = knode;
    return knode;
}

static void take_lock(struct program *program, struct knode *knode, int change)
{
    if (knode != nullptr) {
        assert(program->n_locked < LOCKED_MAX);
        program->locked[program->n_locked++] = knode;
        knode->n_lockers += change;
    }
}

void syscall_lock(struct program *program, struct knode *a, struct knode *b)
{
    while ((a != nullptr && a->n_lockers != 0) ||
           (b != nullptr && b->n_lockers != 0)) {
        (void)thread_wait(&program->kernel->unlocked, NEVER);
    }
    take_lock(program, a, -1);
    take_lock(program, b != a ? b : nullptr, -1);
}

void syscall_lock_shared(struct program *program, struct knode *knode)
{
    while (knode->n_lockers < 0) {
        (void)thread_wait(&program->kernel->unlocked, NEVER);
    }
    take_lock(program, knode, 1);
}

void syscall_unlock(struct program *program)
{
    struct knode *knode = program->locked[--program->n_locked];

    knode->n_lockers += knode->n_lockers < 0 ? 1 : -1;
    thread_wake_all(&program->kernel->unlocked);
}

int syscall_request(const struct program *program,
                    const struct knode *knode,
                    uint32_t opcode,
                    struct request *request)
{
    request->header = (struct fuse_in_header){ .opcode = opcode,
                                               .nodeid = knode->id,
                                               .uid = program->uid,
                                               .gid = program->gid,
                                               .pid = program->pid };
    return knode->is_bad ? -EIO : kernel_request(knode->kernel, request);
}

int syscall_file(struct program *program, int fd, struct open_file **ret_file)
{
    if (fd < 0 || fd >= DESCRIPTORS_MAX ||
        program->files[fd].knode == nullptr) {
        return -EBADF;
    }
    *ret_file = &program->files[fd];
    return (*ret_file)->knode->kernel->is_connected ? 0 : -ENOTCONN;
}
