#include "tests/sim/cluster/workload/cell.h"

#include <assert.h>
#include <sys/param.h>

constexpr unsigned VERSIONS_PRINTED = 12;

/* What one call can find in one cell. */
struct view {
    struct call *call; /* borrowed */
    int64_t begin_ns;
    int64_t end_ns;
};

static uint64_t n_visits;

static struct version *add_version(struct cell *cell,
                                   struct call *call,
                                   struct values values)
{
    struct version *version = sim_alloc(sizeof *version);

    *version = (struct version){
        .cell = cell,
        .call = call,
        .values = values,
        .confirmed_ns = call != nullptr ? NEVER : 0,
        .dead_ns = NEVER,
        .older = cell->newest,
    };
    cell->newest = version;
    return version;
}

void cell_init(struct cell *cell, char *name)
{
    cell->name = name;
    (void)add_version(cell, nullptr, values_of(0));
}

struct version *cell_set(struct cell *cell, struct call *call, uint32_t value)
{
    return cell_copy(cell, call, nullptr, values_of(value));
}

struct version *cell_copy(struct cell *cell,
                          struct call *call,
                          struct cell *source,
                          struct values values)
{
    struct version *version = add_version(cell, call, values);

    call_mark_change(call);
    version->source = source;
    return version;
}

void cell_withdraw(struct version *version)
{
    if (version->confirmed_ns != NEVER) {
        cell_fail("effect of a refused call", version->cell, version->call,
                  version->values);
    }
    version->dead_ns = 0;
}

/* ------------------------------------------------------- order of versions */

static bool is_relevant(const struct version *version,
                        int64_t begin_ns,
                        int64_t end_ns)
{
    const struct call *call = version->call;

    return version->dead_ns > begin_ns &&
           (call == nullptr ||
            (call->begin_ns < end_ns && call->outcome != CALL_REFUSED));
}

/* Add all that `call` may find in `cell`, however late it takes effect. */
static void collect(const struct cell *cell,
                    const struct call *call,
                    struct values *values)
{
    for (struct version *v = cell->newest; v != nullptr; v = v->older) {
        if (v->call == call || v->visit == n_visits ||
            !is_relevant(v, call->begin_ns, call_deadline_ns(call))) {
            continue;
        }
        v->visit = n_visits;
        if (v->source != nullptr) {
            collect(v->source, v->call, values);
        } else {
            values_add(values, &v->values);
        }
    }
}

static struct values values_now(const struct version *version)
{
    struct values values = { 0 };

    if (version->source == nullptr) {
        return version->values;
    }
    n_visits++;
    collect(version->source, version->call, &values);
    return values_common(&values, &version->values);
}

/* By when it was certainly at the nodes. */
static int64_t safe_ns(const struct version *version)
{
    return version->call == nullptr || version->is_optional
               ? version->confirmed_ns
               : MIN(version->confirmed_ns, version->call->safe_ns);
}

static bool is_certain(const struct version *version)
{
    return version->call != nullptr && version->call->outcome == CALL_DONE &&
           !version->is_optional && !call_is_at_risk(version->call);
}

/* By when it had certainly taken effect. */
static int64_t effective_ns(const struct version *version)
{
    return is_certain(version) ? MIN(safe_ns(version), version->call->end_ns)
                               : safe_ns(version);
}

/* It precedes the versions that begin after this time. That holds for a late
 * change too, which never replaces a later one (durability.md, "Conflicts after
 * a pause"). But a name may be free again, or be back, when it arrives, and
 * late data moves an mtime that another client has set. */
static int64_t position_ns(const struct version *version)
{
    int64_t ns;

    if (version->call == nullptr) {
        return 0;
    }
    if (version->is_side_effect && call_is_at_risk(version->call)) {
        return safe_ns(version);
    }
    ns = call_deadline_ns(version->call);
    if (version->cell->is_entry && call_is_at_risk(version->call)) {
        for (const struct version *v = version->cell->newest;
             v->call != nullptr; v = v->older) {
            if (v->call->outcome != CALL_REFUSED &&
                !call_shares_mount(v->call, version->call) &&
                (v->values.has_zero ||
                 values_meet(&v->values, &version->replaced))) {
                ns = MAX(ns, call_is_at_risk(v->call)
                                 ? safe_ns(v)
                                 : call_deadline_ns(v->call));
            }
        }
    }
    return MIN(ns, safe_ns(version));
}

/* Whether the call finds the version or a later one. For a snapshot, see
 * snapshots.md, "What a snapshot contains". */
static bool is_included(const struct version *version, const struct view *view)
{
    const struct moment *moment = view->call->moment;

    if (moment == nullptr || version->call == nullptr) {
        return effective_ns(version) < view->begin_ns;
    }
    return safe_ns(version) < view->begin_ns ||
           ((version->call->snapshots & moment->bit) != 0 &&
            !version->is_optional) ||
           (!moment->lacks_mounts && is_certain(version) &&
            version->call->finished_ns < view->begin_ns);
}

static bool precedes(const struct version *a,
                     int64_t a_position_ns,
                     const struct version *b)
{
    return a->successor == b || a_position_ns < b->call->begin_ns ||
           (a->call != nullptr && call_shares_mount(a->call, b->call) &&
            call_deadline_ns(a->call) < b->call->begin_ns) ||
           effective_ns(a) < b->current_ns;
}

/* Whether the call can find the version. */
static bool is_visible(struct version *version, const struct view *view)
{
    const struct call *call = version->call;
    bool is_replaced = false;
    int64_t ns;

    if (call == view->call ||
        !is_relevant(version, view->begin_ns, view->end_ns) ||
        (call != nullptr && call->is_fenced &&
         !call_shares_mount(call, view->call))) {
        return false;
    }
    ns = position_ns(version);
    for (const struct version *v = version->cell->newest; v->call != nullptr;
         v = v->older) {
        if (v == version || !is_relevant(v, 0, view->end_ns) ||
            !is_included(v, view) || !precedes(version, ns, v)) {
            continue;
        }
        is_replaced = true;
        /* Only a name that is at risk can return. */
        if (safe_ns(v) < view->begin_ns &&
            (!version->cell->is_entry || safe_ns(version) != NEVER ||
             call_shares_mount(call, v->call))) {
            version->dead_ns = view->begin_ns;
            break;
        }
    }
    return !is_replaced;
}

/* ------------------------------------------------------------ observations */

static struct view view_of(struct call *call)
{
    const struct moment *moment = call->moment;

    return (struct view){
        .call = call,
        .begin_ns = moment != nullptr ? moment->begin_ns : call->begin_ns,
        .end_ns = moment != nullptr ? moment->end_ns : call->end_ns,
    };
}

struct values cell_possible(struct cell *cell, struct call *call)
{
    struct view view = view_of(call);
    struct values possible = { 0 };

    for (struct version *v = cell->newest; v != nullptr; v = v->older) {
        if (is_visible(v, &view)) {
            struct values values = values_now(v);

            values_add(&possible, &values);
        }
    }
    return possible;
}

bool cell_may_change(const struct cell *cell, const struct call *call)
{
    for (const struct version *v = cell->newest; v != nullptr; v = v->older) {
        if (is_relevant(v, call->begin_ns, call->end_ns) &&
            effective_ns(v) > call->begin_ns) {
            return true;
        }
    }
    return false;
}

void cell_resolve(struct version *version)
{
    struct values found = cell_possible(version->source, version->call);

    if (!values_meet(&found, &version->values)) {
        cell_fail("impossible result", version->source, version->call,
                  version->values);
    }
    version->values = values_common(&found, &version->values);
    version->source = nullptr;
}

/* Whether the call could not have found `values` if the version were still in
 * its mount. Only then does it show that mount's progress. */
static bool is_evidence(const struct version *version,
                        const struct view *view,
                        const struct values *values)
{
    for (const struct version *v = version->cell->newest; v != nullptr;
         v = v->older) {
        if (v != version && v->call != view->call &&
            is_relevant(v, version->call->begin_ns, view->end_ns) &&
            values_meet(&v->values, values)) {
            return false;
        }
    }
    return true;
}

/* No other version explains what the call has found. */
static void learn(struct version *version,
                  const struct view *view,
                  const struct values *values)
{
    const struct moment *moment = view->call->moment;
    struct call *call = version->call;

    /* The parts of a write set some cells more than once. */
    if (call == nullptr ||
        (call->file != nullptr && call->end_ns > view->begin_ns)) {
        return;
    }
    if (moment != nullptr) {
        if (!is_included(version, view) && is_evidence(version, view, values)) {
            call_reveal(call, moment);
        }
        return;
    }
    version->values = values_common(&version->values, values);
    version->current_ns = MAX(version->current_ns, view->begin_ns);
    if (version->confirmed_ns == NEVER &&
        !call_shares_mount(call, view->call)) {
        version->confirmed_ns = now_ns();
        if (is_evidence(version, view, values)) {
            call_reveal(call, nullptr);
        }
    }
}

/* `successor` is NULL, or has replaced what the call has found. */
static void observe(struct cell *cell,
                    struct call *call,
                    const struct values *values,
                    struct version *successor)
{
    struct view view = view_of(call);
    struct version *match = nullptr;
    unsigned n_matches = 0;

    for (struct version *v = cell->newest; v != nullptr; v = v->older) {
        struct values offered;

        if (!is_visible(v, &view) ||
            (successor != nullptr && is_certain(successor) &&
             v->successor != nullptr && is_certain(v->successor))) {
            continue;
        }
        offered = values_now(v);
        if (values_meet(&offered, values)) {
            match = v;
            n_matches++;
        }
    }
    if (match == nullptr) {
        cell_fail(call->moment != nullptr ? "wrong snapshot"
                  : cell->is_entry        ? "wrong name"
                                          : "wrong content",
                  cell, call, *values);
    }
    if (n_matches == 1) {
        learn(match, &view, values);
        match->successor = successor != nullptr ? successor : match->successor;
    }
}

void cell_expect_any(struct cell *cell, struct call *call, struct values values)
{
    observe(cell, call, &values, nullptr);
}

void cell_expect(struct cell *cell, struct call *call, uint32_t value)
{
    cell_expect_any(cell, call, values_of(value));
}

void cell_replace(struct version *version, struct values values)
{
    struct values found = cell_possible(version->cell, version->call);

    assert(version->call->outcome == CALL_DONE);
    version->replaced = values_common(&found, &values);
    observe(version->cell, version->call, &values, version);
}

bool cell_may_replace(struct version *version, uint32_t value)
{
    struct values values = version->replaced;

    if (version->call->outcome == CALL_RUNNING ||
        version->call->outcome == CALL_IN_DOUBT) {
        n_visits++;
        collect(version->cell, version->call, &values);
    }
    return values_have(&values, value);
}

void cell_fail(const char *check,
               struct cell *cell,
               struct call *call,
               struct values found)
{
    struct view view = view_of(call);
    struct values possible = cell_possible(cell, call);
    unsigned n_printed = 0;
    char *text;
    size_t size;
    FILE *file = open_memstream(&text, &size);

    assert(file != nullptr);
    call_print(call, file);
    (void)fprintf(file, ": %s is ", cell->name);
    values_print(&found, file);
    (void)fputs(", expected ", file);
    values_print(&possible, file);
    for (const struct version *v = cell->newest;
         v != nullptr && v->call != nullptr && n_printed < VERSIONS_PRINTED;
         v = v->older) {
        if (is_relevant(v, 0, view.end_ns)) {
            (void)fputs("\n    ", file);
            values_print(&v->values, file);
            (void)fputs(v->is_optional ? " perhaps by " : " by ", file);
            call_print(v->call, file);
            call_print_time(", seen ", v->confirmed_ns, file);
            n_printed++;
        }
    }
    (void)fclose(file);
    sim_fail(check, "%s", text);
}
