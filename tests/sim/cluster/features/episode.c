#include "tests/sim/cluster/features/episode.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/workload/contact.h"
#include "tests/sim/cluster/workload/errors.h"
#include "tests/sim/cluster/workload/redundancy.h"

/* How long a fault may still make calls fail, or delay background work. */
constexpr int64_t AFTERMATH_NS = 40 * SECOND;

constexpr int64_t COMMAND_NS = 300 * SECOND;
constexpr int EXIT_USAGE = 3;
constexpr int TEXT_SIZE = 1024;

/* ------------------------------------------------------------------- checks */

static void abandon(struct episode *episode)
{
    trace(TRACE_STEPS, "%s is abandoned", episode->path);
    episode->is_abandoned = true;
}

bool episode_has_faults(const struct episode *episode)
{
    return events_between(EVENT_ANY_FAULT, nullptr,
                          episode->began_ns - AFTERMATH_NS, now_ns());
}

/* durability.md, "Leased directories" and "Conflicts after a pause". */
static bool may_lack_changes(const struct episode_user *user)
{
    return user->changed_ns != NEVER &&
           (user->mount->lost_ns >= user->changed_ns ||
            contact_may_have_expired(user->mount, user->changed_ns));
}

void episode_claim(struct episode *episode,
                   bool is_true,
                   const char *check,
                   const char *format,
                   ...)
{
    char text[TEXT_SIZE];
    va_list args;

    if (is_true || episode->is_abandoned) {
        return;
    }
    if (may_lack_changes(&episode->users[0]) ||
        may_lack_changes(&episode->users[1])) {
        abandon(episode);
        return;
    }
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    sim_fail(sim_format("%s: %s", episode->feature->name, check), "%s: %s",
             episode->path, text);
}

/* mount.md: statfs and setting a policy time out even with `hard`. */
static bool may_time_out_anyway(const struct episode *episode,
                                const struct mount *mount)
{
    return (episode->feature == &feature_quota ||
            episode->feature == &feature_policy) &&
           redundancy_may_stall(episode->began_ns - AFTERMATH_NS,
                                mount->options.timeout_ns - SECOND);
}

/* Any call may report the failure of an earlier change, so the episode counts
 * as one long change. Its files are new, and have no older errors. */
static bool may_fail_on(const struct episode *episode,
                        const struct mount *mount,
                        int rc)
{
    const struct call whole = { .mount = mount,
                                .begin_ns = episode->began_ns,
                                .has_own_files = true,
                                .checks_room =
                                    episode->feature == &feature_calls,
                                .is_change = true };

    switch (rc) {
    case SHORT_WRITE:
        return error_may_be_hidden(&whole, nullptr);
    case -ENOKEY: /* policies.md: a new key needs most nodes */
        return episode->feature == &feature_policy &&
               redundancy_may_lack_nodes(episode->began_ns - AFTERMATH_NS);
    case -EAGAIN: /* failures.md, "No agreed time" */
        return mount->kind == MOUNT_GATEWAY && episode_has_faults(episode);
    default:
        return error_is_allowed(&whole, nullptr, rc) ||
               (rc == -ETIMEDOUT && may_time_out_anyway(episode, mount));
    }
}

bool episode_allows_error(const struct episode *episode, int rc)
{
    for (unsigned i = 0; i < mounts_count() && episode->uses_gateways; i++) {
        if (mounts_get(i)->kind == MOUNT_GATEWAY &&
            may_fail_on(episode, mounts_get(i), rc)) {
            return true;
        }
    }
    return may_fail_on(episode, episode->users[0].mount, rc) ||
           may_fail_on(episode, episode->users[1].mount, rc);
}

int episode_check(struct episode *episode, int rc, int wanted, const char *call)
{
    if (episode_allows_error(episode, rc)) {
        abandon(episode);
    } else if (wanted == SUCCESS ? rc < 0 : rc != wanted) {
        episode_claim(
            episode, false,
            sim_format("%.*s gives %s", (int)strcspn(call, "("), call,
                       rc < 0 ? strerrorname_np(-rc) : "a wrong result"),
            "%s = %d", call, rc);
    }
    return episode->is_abandoned ? -ECANCELED : rc;
}

bool episode_waits(struct episode *episode, int64_t since_ns, const char *check)
{
    int64_t from_ns = now_ns() - AFTERMATH_NS;

    episode_claim(episode,
                  from_ns < since_ns || events_between(EVENT_ANY_FAULT, nullptr,
                                                       from_ns, now_ns()),
                  check, "since %.3f", (double)since_ns / SECOND);
    if (!episode->is_abandoned) {
        thread_sleep(MIN(2 * SECOND + (now_ns() - since_ns) / 2, 10 * SECOND));
    }
    return !episode->is_abandoned;
}

/* ------------------------------------------------------------------ clients */

const char *episode_path(const struct episode *episode, const char *format, ...)
{
    char text[TEXT_SIZE];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    return sim_format("%s/%s", episode->path, text);
}

struct program *episode_writer(struct episode *episode, unsigned user)
{
    episode->users[user].changed_ns =
        MIN(episode->users[user].changed_ns, now_ns());
    return episode->users[user].program;
}

struct program *episode_reader(struct episode *episode)
{
    return episode->users[rng_below(&episode->rng, EPISODE_USERS)].program;
}

/* A mount does not wait for a shard without a quorum (consistency.md). */
static void sync_user(struct episode *episode, struct episode_user *user)
{
    int64_t began_ns = now_ns();
    int fd = MUST(episode, sys_open(user->program, episode->path, O_RDONLY, 0));

    MUST(episode, sys_fsync(user->program, fd));
    MUST(episode, sys_close(user->program, fd));
    if (may_lack_changes(user) ||
        contact_may_have_skipped(user->mount, began_ns)) {
        abandon(episode);
    }
    user->changed_ns = NEVER;
}

void episode_sync(struct episode *episode)
{
    for (unsigned i = 0; i < EPISODE_USERS && !episode->is_abandoned; i++) {
        if (episode->users[i].changed_ns != NEVER) {
            sync_user(episode, &episode->users[i]);
        }
    }
}

struct mount *episode_gateway(struct episode *episode)
{
    struct mount *chosen = nullptr;
    unsigned n = 0;

    for (unsigned i = 0; i < mounts_count(); i++) {
        if (mounts_get(i)->kind == MOUNT_GATEWAY &&
            rng_one_in(&episode->rng, ++n)) {
            chosen = mounts_get(i);
        }
    }
    episode->uses_gateways = chosen != nullptr;
    return chosen;
}

struct helper {
    struct episode *episode; /* borrowed */
    void (*run)(struct episode *episode, unsigned user, void *context);
    void *context; /* borrowed */
    bool has_ended;
    struct wait_queue ended;
};

static void help(void *context)
{
    struct helper *helper = context;

    helper->run(helper->episode, 1, helper->context);
    helper->has_ended = true;
    thread_wake_all(&helper->ended);
}

void episode_share(struct episode *episode,
                   void (*run)(struct episode *episode,
                               unsigned user,
                               void *context),
                   void *context)
{
    struct helper helper = { .episode = episode,
                             .run = run,
                             .context = context };

    (void)thread_start(nullptr, thread_name(), help, &helper);
    run(episode, 0, context);
    while (!helper.has_ended) {
        (void)thread_wait(&helper.ended, NEVER);
    }
}

const char *episode_gabion(struct episode *episode,
                           int status,
                           const char *format,
                           ...)
{
    const struct process *command;
    char line[TEXT_SIZE];
    va_list args;

    if (episode->is_abandoned) {
        return "";
    }
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    command = gabion_run(COMMAND_NS, "%s", line);
    if (command->status != status && command->status > 0 &&
        command->status < EXIT_USAGE && episode_has_faults(episode)) {
        abandon(episode);
    }
    episode_claim(episode, command->status == status, "wrong exit status",
                  "gabion %s: %d: %s %s", line, command->status,
                  command->last_error, command->output);
    return command->output;
}

/* -------------------------------------------------------------------- files */

uint8_t *episode_bytes(struct episode *episode, size_t size)
{
    size_t period = rng_one_in(&episode->rng, 2) ? MIN(size, 1021) : size;
    uint8_t *bytes = sim_alloc(size);

    rng_fill(&episode->rng, bytes, period);
    for (size_t i = period; i < size; i += period) {
        memcpy(bytes + i, bytes, MIN(period, size - i));
    }
    return bytes;
}

int write_whole(struct program *program,
                int fd,
                const void *bytes,
                size_t size,
                uint64_t offset)
{
    int n = sys_pwrite(program, fd, bytes, size, offset);

    return n >= 0 && (size_t)n < size ? SHORT_WRITE : n;
}

void episode_write(struct episode *episode,
                   struct program *program,
                   const char *path,
                   size_t size,
                   uint64_t offset)
{
    uint8_t *bytes = episode_bytes(episode, size);
    int fd = MUST(episode, sys_open(program, path, O_WRONLY | O_CREAT, 0644));

    MUST(episode, write_whole(program, fd, bytes, size, offset));
    MUST(episode, sys_fsync(program, fd));
    MUST(episode, sys_close(program, fd));
    free(bytes);
}
