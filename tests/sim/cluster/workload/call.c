#include "tests/sim/cluster/workload/call.h"

#include <assert.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/distance.h"
#include "tests/sim/cluster/admin/permit.h"
#include "tests/sim/cluster/workload/contact.h"

/* A request can outlast its call for as long as its session does. */
constexpr int64_t DOUBT_NS = 30 * SECOND;

/* How long a fault may still delay writeback after it has ended. */
constexpr int64_t AFTERMATH_NS = 20 * SECOND;

/* For a commit and a sync, beyond `writeback_time`. */
constexpr int64_t WRITEBACK_NS = 3 * SECOND;

/* A call that returns so soon has not reached a node. */
constexpr int64_t LOCAL_NS = 100 * MICROSECOND;

static struct call *newest_change;
static struct wait_queue changed[N_CHANGE_KINDS];
static const struct mount *changer;

int64_t call_tick(void)
{
    time_spend(1);
    return now_ns();
}

struct call *call_begin(const struct mount *mount, char *text)
{
    struct call *call = sim_alloc(sizeof *call);

    *call = (struct call){
        .mount = mount,
        .life = mount->n_losses,
        .begin_ns = call_tick(),
        .end_ns = NEVER,
        .mount_synced_ns = mount->synced_ns,
        .finished_ns = NEVER,
        .safe_ns = NEVER,
    };
    call->text = text;
    return call;
}

bool call_shares_mount(const struct call *a, const struct call *b)
{
    return a->mount == b->mount && a->life == b->life;
}

/* Whether `call` has left data of `file` in the mount of `other`. */
static bool is_buffered(const struct call *call,
                        const struct call *other,
                        const struct inode *file)
{
    return file != nullptr && call->file == file &&
           call->finished_ns == NEVER && call->safe_ns == NEVER &&
           call_shares_mount(call, other);
}

void call_mark_change(struct call *call)
{
    if (call->is_change) {
        return;
    }
    call->is_change = true;
    report_count("work.change");
    call->dirty_ns = call->begin_ns;
    for (const struct call *old = newest_change;
         old != nullptr && call->file != nullptr; old = old->older) {
        if (is_buffered(old, call, call->file)) {
            call->dirty_ns = old->begin_ns;
        }
    }
    call->older = newest_change;
    newest_change = call;
}

static void check_wait(const struct call *call)
{
    int64_t ns = call->end_ns - call->begin_ns;

    if (!run_is_tolerant() || call->awaits_lock) {
        return;
    }
    if (ns >= 5 * SECOND) {
        report_count("calls.tolerated_wait.%02d_s", (int)(ns / SECOND / 5 * 5));
    }
    if (ns > distance_tolerated_wait_ns()) {
        sim_fail("long wait", "%s: %s has taken %.1f s", call->mount->name,
                 call->text, (double)ns / SECOND);
    }
}

/* durability.md, "What is durable when" and "Leased directories". */
void call_end(struct call *call, enum outcome outcome)
{
    const struct mount *mount = call->mount;

    assert(call->outcome == CALL_RUNNING);
    call->outcome = outcome;
    call->end_ns = call_tick();
    check_wait(call);
    if (outcome != CALL_DONE || !call->is_change) {
        return;
    }
    if (call->file == nullptr) {
        call->finished_ns = call->end_ns;
    }
    if (mount->kind == MOUNT_GATEWAY || mount->options.sync ||
        (!mount->options.leases && call->file == nullptr)) {
        call->safe_ns = MIN(call->safe_ns, call->end_ns);
    } else if (call->end_ns - call->begin_ns < LOCAL_NS) {
        changer = mount;
        thread_wake_all(&changed[call->file != nullptr ? CHANGE_OF_DATA
                                 : call->is_removal    ? CHANGE_REMOVAL
                                                       : CHANGE_OTHER]);
    }
}

const struct mount *calls_await_change(enum change_kind kind, int64_t until_ns)
{
    return thread_wait(&changed[kind], until_ns) ? changer : nullptr;
}

int64_t call_deadline_ns(const struct call *call)
{
    return call->end_ns + (call->outcome == CALL_IN_DOUBT ? DOUBT_NS : 0);
}

/* consistency.md, "Several writers of one file": other clients stop waiting for
 * data that the cluster has refused, or whose nodes have timed out. */
static bool may_be_stuck(const struct call *call)
{
    int64_t from_ns = call->dirty_ns - AFTERMATH_NS;

    return !run_is_tolerant() && call->file != nullptr &&
           call->finished_ns == NEVER &&
           (events_between(EVENT_DISK_FULL, nullptr, from_ns, now_ns()) ||
            (now_ns() - call->dirty_ns >= call->mount->options.timeout_ns &&
             events_between(EVENT_OUTAGE | EVENT_MOUNT_PAUSED, nullptr, from_ns,
                            now_ns())));
}

bool call_is_at_risk(struct call *call)
{
    if (!call->is_at_risk && call->safe_ns == NEVER &&
        call->assessed_ns != now_ns()) {
        call->assessed_ns = now_ns();
        call->is_at_risk =
            call->life != call->mount->n_losses ||
            contact_may_have_expired(call->mount, call->begin_ns) ||
            may_be_stuck(call);
        if (call->is_at_risk) {
            report_count("work.change_at_risk");
        }
    }
    return call->is_at_risk;
}

static void set_safe(struct call *call)
{
    (void)call_is_at_risk(call);
    call->safe_ns = MIN(call->safe_ns, now_ns());
}

void call_save(struct call *call)
{
    if (call->outcome == CALL_DONE && !call_is_at_risk(call)) {
        set_safe(call);
    }
}

/* consistency.md, "Handing work to another machine". */
static bool is_implied(const struct call *old, const struct call *seen)
{
    return call_shares_mount(old, seen) && old->outcome == CALL_DONE &&
           old->finished_ns < seen->begin_ns &&
           (old->is_unopposed ||
            !contact_may_have_expired(old->mount, old->begin_ns)) &&
           (seen->destroys_data ||
            !contact_may_have_skipped(old->mount, old->begin_ns));
}

void call_reveal(struct call *call, const struct moment *moment)
{
    for (struct call *old = call; old != nullptr; old = old->older) {
        bool is_known = moment != nullptr ? (old->snapshots & moment->bit) != 0
                                          : old->safe_ns != NEVER;

        if (is_known ||
            (old == call ? call->file != nullptr : !is_implied(old, call))) {
            continue;
        }
        if (moment != nullptr) {
            old->snapshots |= moment->bit;
        } else {
            set_safe(old);
        }
    }
}

/* Data that may have been stuck may also have been discarded, with an error for
 * another descriptor. */
void calls_close(const struct call *close, const struct inode *file)
{
    for (struct call *old = newest_change; old != nullptr; old = old->older) {
        if (!is_buffered(old, close, file) || old->end_ns > close->begin_ns) {
            continue;
        }
        if (old->is_unopposed) {
            old->is_at_risk = false;
        }
        if (old->is_unopposed || !call_is_at_risk(old)) {
            old->finished_ns = now_ns();
        }
        if (!close->mount->options.leases) {
            call_save(old);
        }
    }
}

/* durability.md, "Leased directories" and "Errors of writeback". */
void calls_sync(const struct call *sync,
                const struct inode *inode,
                int64_t clean_ns)
{
    for (struct call *old = newest_change; old != nullptr; old = old->older) {
        if (!call_shares_mount(old, sync) || old->outcome != CALL_DONE ||
            old->end_ns > sync->begin_ns) {
            continue;
        }
        if (old->file == inode && old->begin_ns > clean_ns) {
            set_safe(old);
        } else if (old->file == inode) {
            call_save(old);
        } else if (old->safe_ns == NEVER && old->finished_ns < sync->begin_ns &&
                   !contact_may_have_skipped(sync->mount, sync->begin_ns)) {
            call_save(old);
            if (old->file == nullptr && old->begin_ns > clean_ns) {
                set_safe(old);
            }
        }
    }
}

/* mount.md, "`sync` and `syncfs`". */
void calls_sync_mount(const struct call *sync)
{
    for (struct call *old = newest_change; old != nullptr; old = old->older) {
        if (call_shares_mount(old, sync) && old->end_ns < sync->begin_ns &&
            old->safe_ns == NEVER) {
            call_save(old);
        }
    }
}

void calls_fail(const struct call *failed, const struct inode *file)
{
    for (struct call *old = newest_change; old != nullptr; old = old->older) {
        if (is_buffered(old, failed, file)) {
            old->is_at_risk = true;
            old->is_unopposed = false;
        }
    }
}

void calls_age(void)
{
    if (events_between(EVENT_DELAY, nullptr, now_ns() - AFTERMATH_NS,
                       now_ns())) {
        return;
    }
    for (struct call *old = newest_change; old != nullptr; old = old->older) {
        if (old->end_ns <
            now_ns() - old->mount->options.writeback_ns - WRITEBACK_NS) {
            call_save(old);
        }
    }
}

bool calls_were_at_risk(void)
{
    for (struct call *old = newest_change; old != nullptr; old = old->older) {
        if (call_is_at_risk(old)) {
            return true;
        }
    }
    return false;
}

int64_t calls_unreported_ns(const struct call *call,
                            const struct inode *file,
                            int64_t synced_ns)
{
    int64_t ns = call->begin_ns;

    for (const struct call *old = newest_change; old != nullptr;
         old = old->older) {
        if (old->file == file && call_shares_mount(old, call) &&
            (old->is_at_risk || old->safe_ns > call->begin_ns)) {
            ns = MIN(ns, MAX(old->begin_ns, synced_ns));
        }
    }
    return ns;
}

bool calls_were_held_up(const struct call *call,
                        const struct inode *file,
                        int64_t limit_ns)
{
    for (struct call *old = newest_change; old != nullptr; old = old->older) {
        if (old->file != nullptr && call_shares_mount(old, call) &&
            (file == nullptr || old->file == file) &&
            (call_is_at_risk(old) ||
             MIN(old->safe_ns, now_ns()) - old->dirty_ns >= limit_ns)) {
            return true;
        }
    }
    return false;
}

void call_print_time(const char *label, int64_t ns, FILE *file)
{
    if (ns != NEVER) {
        (void)fprintf(file, "%s%.6f", label, (double)ns / SECOND);
    }
}

void call_print(struct call *call, FILE *file)
{
    static const char *const outcomes[] = { ", running", "", ", refused",
                                            ", in doubt" };

    call_print_time("", call->begin_ns, file);
    call_print_time("-", call->end_ns, file);
    (void)fprintf(file, " %s: %s", call->mount->name, call->text);
    if (call->is_change) {
        (void)fprintf(file, "%s%s", outcomes[call->outcome],
                      call_is_at_risk(call) ? ", at risk" : "");
        call_print_time(", closed ",
                        call->file != nullptr ? call->finished_ns : NEVER,
                        file);
        call_print_time(", safe ", call->safe_ns, file);
    }
}
