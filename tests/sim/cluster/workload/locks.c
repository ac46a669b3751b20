#include "tests/sim/cluster/workload/locks.h"

#include <errno.h>
#include <sys/file.h>

#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/workload/contact.h"
#include "tests/sim/cluster/workload/data.h"
#include "tests/sim/cluster/workload/names.h"
#include "tests/sim/cluster/workload/tree.h"

/* The last part of close(2) runs in the background. */
constexpr int64_t RELEASE_NS = SECOND;

/* After a fault, a lock may remain until its session has expired. */
constexpr int64_t AFTERMATH_NS = 30 * SECOND;

/* A request for a lock. It lasts until the run ends. */
struct claim {
    const struct inode *inode; /* borrowed */
    struct call *call;         /* borrowed */
    struct handle *holder;     /* borrowed; NULL: not certainly held */
    bool is_flock;
    bool is_exclusive;
    struct span span;
    int64_t ended_ns;
    struct claim *older; /* owned */
};

static struct claim *newest;

static bool conflict(const struct claim *a, const struct claim *b)
{
    return a != b && a->inode == b->inode && a->is_flock == b->is_flock &&
           (a->is_exclusive || b->is_exclusive) &&
           a->span.first < b->span.end && b->span.first < a->span.end;
}

static bool may_have_expired(const struct claim *claim)
{
    const struct call *call = claim->call;

    return call->life != call->mount->n_losses ||
           contact_may_have_expired(call->mount, call->begin_ns);
}

static void check_grant(const struct claim *claim)
{
    for (const struct claim *other = newest; other != nullptr;
         other = other->older) {
        if (other->holder == nullptr || !conflict(claim, other) ||
            may_have_expired(claim)) {
            continue;
        }
        if (!may_have_expired(other)) {
            sim_fail("lock granted twice", "%s: %s, despite %s: %s",
                     claim->call->mount->name, claim->call->text,
                     other->call->mount->name, other->call->text);
        }
        other->holder->is_fenced = true;
        report_count("work.expired_lock");
    }
}

static void check_refusal(const struct claim *claim)
{
    const struct call *call = claim->call;

    for (const struct claim *other = newest; other != nullptr;
         other = other->older) {
        if (conflict(claim, other) &&
            other->ended_ns > call->begin_ns - RELEASE_NS) {
            return;
        }
    }
    if (!events_between(EVENT_ANY_FAULT, nullptr, call->begin_ns - AFTERMATH_NS,
                        now_ns())) {
        sim_fail("free lock refused", "%s: %s", call->mount->name, call->text);
    }
}

/* `command` and `type` are those of fcntl(2). */
static int request(struct actor *actor,
                   const struct handle *handle,
                   const struct claim *claim,
                   int command,
                   short type)
{
    int operation = type == F_UNLCK   ? LOCK_UN
                    : type == F_WRLCK ? LOCK_EX
                                      : LOCK_SH;
    struct flock lock = {
        .l_type = type,
        .l_start = claim->span.first,
        .l_len = claim->span.end - claim->span.first,
    };

    if (claim->is_flock) {
        return sys_flock(actor->program, handle->fd,
                         operation | (command == F_SETLK ? LOCK_NB : 0));
    }
    return sys_fcntl(actor->program, handle->fd, command, &lock);
}

/* `wanted` has the kind and the range. */
static struct claim *acquire(struct actor *actor,
                             struct handle *handle,
                             struct claim wanted,
                             int command)
{
    struct claim *claim = sim_alloc(sizeof *claim);
    int rc;

    *claim = wanted;
    claim->inode = handle->inode;
    handle->inode->was_locked = true;
    claim->call =
        actor_begin(actor, "%s %s #%u [%u, %u)",
                    wanted.is_exclusive ? "exclusive" : "shared",
                    wanted.is_flock ? "flock" : "lock", handle->inode->tag,
                    wanted.span.first, wanted.span.end);
    claim->call->awaits_lock = command == F_SETLKW;
    claim->ended_ns = NEVER;
    claim->older = newest;
    newest = claim;
    program_set_alarm(
        actor->program,
        now_ns() + rng_scale(&actor->rng, 100 * MILLISECOND, 60 * SECOND));
    rc = request(actor, handle, claim, command,
                 wanted.is_exclusive ? F_WRLCK : F_RDLCK);
    program_set_alarm(actor->program, NEVER);
    if (rc == -EAGAIN && command == F_SETLK) {
        check_refusal(claim);
    } else if (rc != -EINTR && actor_end(actor, claim->call, handle, rc)) {
        check_grant(claim);
        claim->holder = handle;
    }
    return claim;
}

/* Whether F_GETLK has described this claim. */
static bool is_described(const struct claim *claim, const struct flock *lock)
{
    return claim->is_exclusive == (lock->l_type == F_WRLCK) &&
           claim->span.first == lock->l_start &&
           claim->span.end == lock->l_start + lock->l_len;
}

static void check_answer(const struct claim *query, const struct flock *lock)
{
    const struct call *call = query->call;

    for (const struct claim *other = newest; other != nullptr;
         other = other->older) {
        if (!conflict(query, other)) {
            continue;
        }
        if (lock->l_type != F_UNLCK && is_described(other, lock)) {
            check_refusal(query);
            return;
        }
        if (lock->l_type == F_UNLCK && other->holder != nullptr &&
            other->call->end_ns < call->begin_ns && !may_have_expired(other) &&
            !may_have_expired(query)) {
            sim_fail("wrong F_GETLK", "%s: %s misses %s: %s", call->mount->name,
                     call->text, other->call->mount->name, other->call->text);
        }
    }
    if (lock->l_type != F_UNLCK) {
        sim_fail("wrong F_GETLK", "%s: %s finds a lock of type %d at %ld+%ld",
                 call->mount->name, call->text, lock->l_type, lock->l_start,
                 lock->l_len);
    }
}

/* F_GETLK. `query` has the kind and the range. */
static void test_lock(struct actor *actor,
                      struct handle *handle,
                      struct claim query)
{
    struct flock lock = {
        .l_type = query.is_exclusive ? F_WRLCK : F_RDLCK,
        .l_start = query.span.first,
        .l_len = query.span.end - query.span.first,
    };

    query.is_flock = false;
    query.inode = handle->inode;
    query.call =
        actor_begin(actor, "test the lock #%u [%u, %u)", handle->inode->tag,
                    query.span.first, query.span.end);
    if (actor_end(actor, query.call, handle,
                  sys_fcntl(actor->program, handle->fd, F_GETLK, &lock))) {
        check_answer(&query, &lock);
    }
}

static bool release(struct actor *actor,
                    struct handle *handle,
                    struct claim *claim)
{
    struct call *call = actor_begin(actor, "unlock #%u", handle->inode->tag);

    claim->holder = nullptr;
    return actor_end(actor, call, handle,
                     request(actor, handle, claim, F_SETLK, F_UNLCK));
}

/* Returns the write, or NULL. */
static struct call *update(struct actor *actor,
                           struct handle *file,
                           const struct claim *claim)
{
    struct span span = claim->is_flock ? data_pick_span(actor) : claim->span;
    struct call *write;

    data_read(actor, file, span);
    thread_sleep(rng_scale(&actor->rng, 10 * MICROSECOND, 2 * SECOND));
    if (!claim->is_exclusive) {
        return nullptr;
    }
    write = data_write(actor, file, span);
    if (actor_one_in(actor, 3)) {
        (void)handle_sync(actor, file);
    }
    return write;
}

/* Close `lock`, which may be `file`, in the end. */
static void work_in_rounds(struct actor *actor,
                           struct handle *lock,
                           struct handle *file)
{
    struct claim wanted = { .is_flock = actor_one_in(actor, 2) };
    struct claim *claim;

    for (;;) {
        struct call *write;

        wanted.is_exclusive = !actor_one_in(actor, 4);
        wanted.span = wanted.is_flock ? WHOLE_FILE : data_pick_span(actor);
        if (actor_one_in(actor, 2)) {
            test_lock(actor, lock, wanted);
        }
        claim = acquire(actor, lock, wanted,
                        actor_one_in(actor, 3) ? F_SETLK : F_SETLKW);
        if (claim->holder == nullptr) {
            break;
        }
        write = update(actor, file, claim);
        if (actor_one_in(actor, 5) || !release(actor, lock, claim)) {
            break;
        }
        /* "Changes under a separate lock file survive a crash or stall of the
         * mount once the unlock has returned." */
        if (write != nullptr && lock != file) {
            call_save(write);
        }
        if (actor_one_in(actor, 3) || lock->is_fenced) {
            break;
        }
        claim->ended_ns = now_ns();
    }
    claim->holder = nullptr;
    (void)handle_close(actor, lock);
    claim->ended_ns = now_ns();
}

/* A new file is owned through its directory, until another mount comes for it,
 * or it moves. */
void locks_step_on_name(struct actor *actor)
{
    struct place place = actor_one_in(actor, 2) ? tree_pick_news(actor)
                                                : tree_pick_place(actor, false);
    struct handle file;

    if (actor_one_in(actor, 2)) {
        (void)names_remove(actor, &place, false);
    }
    if (names_open(actor, &place, O_RDWR | O_CREAT, &file)) {
        work_in_rounds(actor, &file, &file);
    }
}

void locks_step(struct actor *actor)
{
    const struct top *top =
        actor_one_in(actor, 2) ? tree_get(0) : tree_pick_top(actor);
    struct handle file;
    struct handle lock;

    if (!tree_open(actor, &top->file, O_RDWR, &file)) {
        return;
    }
    if (actor_one_in(actor, 2)) {
        work_in_rounds(actor, &file, &file);
    } else if (tree_open(actor, &top->lock, O_RDWR, &lock)) {
        work_in_rounds(actor, &lock, &file);
    }
    (void)handle_close(actor, &file);
}

static void take_both_kinds(struct actor *actor, const struct handle *permanent)
{
    struct handle handle;

    if (!tree_open(actor, permanent, O_RDWR, &handle)) {
        return;
    }
    for (unsigned i = 0; i < 2; i++) {
        struct claim wanted = { .is_flock = i == 0,
                                .is_exclusive = true,
                                .span = WHOLE_FILE };
        struct claim *claim = acquire(actor, &handle, wanted, F_SETLK);

        if (claim->holder != nullptr) {
            (void)release(actor, &handle, claim);
        } else if (claim->call->outcome == CALL_RUNNING) {
            actor_fail(actor, claim->call, nullptr, -EAGAIN);
        }
        claim->ended_ns = now_ns();
    }
    (void)handle_close(actor, &handle);
}

void locks_take_all(struct actor *actor)
{
    for (unsigned i = 0; newest != nullptr && i < tree_count(); i++) {
        take_both_kinds(actor, &tree_get(i)->file);
        take_both_kinds(actor, &tree_get(i)->lock);
    }
}
