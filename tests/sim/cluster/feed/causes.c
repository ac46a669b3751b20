#include "tests/sim/cluster/feed/causes.h"

#include <string.h>

#include "common/text/path.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/workload/names.h"
#include "tests/sim/cluster/workload/work.h"

struct evidence {
    const struct notices *notices; /* borrowed */
    int64_t since_ns;
    const struct replay *tree; /* borrowed */
};

/* A shard knows no host for a session that has ended. */
static bool is_by(const struct notice *notice, const struct call *call)
{
    return strcmp(notice->host, call->mount->name) == 0 ||
           (notice->host[0] == '\0' &&
            events_between(EVENT_DELAY, nullptr, 0, notice->seen_ns));
}

/* Whether the notice gives the name an inode, or takes that away. */
static bool edits(const struct notice *notice,
                  ino_t parent,
                  const char *name,
                  bool gives)
{
    const struct notice_name *at =
        notice->kind == NOTICE_MOVE && !gives ? &notice->from : &notice->at;

    return (notice->kind == NOTICE_MOVE ||
            notice->kind == (gives ? NOTICE_CREATE : NOTICE_DELETE)) &&
           at->parent == parent && strcmp(at->name, name) == 0;
}

/* ------------------------------------------------ no notice without a cause */

static bool may_precede(const struct call *call, const struct notice *notice)
{
    return call->outcome != CALL_REFUSED && call->begin_ns < notice->seen_ns;
}

static bool may_cause(const struct call *call, const struct notice *notice)
{
    return may_precede(call, notice) && is_by(notice, call);
}

static bool has_cause_in(const struct cell *cell,
                         const struct notice *notice,
                         struct values values)
{
    for (const struct version *v = cell->newest; v->call != nullptr;
         v = v->older) {
        if (may_cause(v->call, notice) && values_meet(&v->values, &values)) {
            return true;
        }
    }
    return false;
}

static bool has_entry_cause(const struct notice *notice,
                            const struct notice_name *at,
                            struct values values)
{
    struct inode *directory = inode_by_number(at->parent);

    if (names_is_conflict(at->name)) {
        return calls_were_at_risk();
    }
    return directory == nullptr ||
           has_cause_in(inode_entry(directory, at->name), notice, values);
}

/* A close has the client that was the last to hold the file, which need not be
 * the one that has changed it. */
static bool has_close_cause(const struct notice *notice,
                            const struct inode *inode)
{
    for (unsigned i = 0; i < N_ATTRIBUTES; i++) {
        for (const struct version *v = inode->attributes[i].newest;
             v->call != nullptr; v = v->older) {
            if (may_precede(v->call, notice)) {
                return true;
            }
        }
    }
    return may_precede(inode->creation, notice);
}

/* Each change of data is also a side effect on the mtime. */
static bool has_inode_cause(const struct notice *notice,
                            const struct inode *inode)
{
    for (unsigned i = 0; i < N_ATTRIBUTES; i++) {
        for (const struct version *v = inode->attributes[i].newest;
             v->call != nullptr; v = v->older) {
            if (may_cause(v->call, notice) &&
                v->is_side_effect == (notice->kind != NOTICE_ATTRIB)) {
                return true;
            }
        }
    }
    return notice->kind == NOTICE_ATTRIB &&
           strcmp(notice->host, "gabion") == 0; /* a policy */
}

static bool has_cause(const struct notice *notice)
{
    const struct inode *inode = inode_by_number(notice->ino);
    struct values given =
        inode != nullptr ? values_of(inode->tag) : VALUES_NONZERO;

    switch (notice->kind) {
    case NOTICE_CREATE:
        return has_entry_cause(notice, &notice->at, given);
    case NOTICE_DELETE:
        return has_entry_cause(notice, &notice->at, values_of(0));
    case NOTICE_MOVE:
        return has_entry_cause(notice, &notice->at, given) &&
               has_entry_cause(notice, &notice->from, values_of(0));
    case NOTICE_CLOSE_WRITE:
        return inode == nullptr || has_close_cause(notice, inode);
    default:
        return inode == nullptr || has_inode_cause(notice, inode);
    }
}

/* ----------------------------------------------- no change without a notice */

static bool is_certain(const struct evidence *evidence, struct call *call)
{
    return call->begin_ns > evidence->since_ns && call->outcome == CALL_DONE &&
           !call->is_fenced && !call_is_at_risk(call);
}

static bool follows(const struct notice *notice, const struct call *call)
{
    return (notice->kind == NOTICE_CLOSE_WRITE || is_by(notice, call)) &&
           notice->seen_ns > call->begin_ns &&
           (notice->made_ns >= call->begin_ns ||
            events_between(EVENT_CLOCK, nullptr, 0, notice->seen_ns));
}

[[noreturn]] static void fail_call(const struct call *call,
                                   const char *event,
                                   ino_t ino)
{
    sim_fail("change without an event", "%s: %s at %.6f: no %s for inode %lu",
             call->mount->name, call->text, (double)call->begin_ns / SECOND,
             event, ino);
}

static void expect(const struct evidence *evidence,
                   const struct inode *inode,
                   const struct call *call,
                   enum notice_kind kind)
{
    const char *name = kind == NOTICE_MODIFY   ? "modify"
                       : kind == NOTICE_ATTRIB ? "attrib"
                                               : "close-write";
    const struct notice *notice;

    TAILQ_FOREACH (notice, evidence->notices, link) {
        if (notice->ino == inode->ino && notice->kind == kind &&
            follows(notice, call)) {
            report_count("feed.checked.%s", name);
            return;
        }
    }
    fail_call(call, name, inode->ino);
}

/* A truncation, an allocation or a copy may leave the file as it was. */
static bool writes_data(const struct inode *inode, const struct call *call)
{
    for (unsigned i = 0; i < RECORDS_MAX; i++) {
        for (const struct version *v = inode->records[i].newest; v != nullptr;
             v = v->older) {
            if (v->call == call && v->dead_ns != 0 && !v->values.has_zero) {
                return true;
            }
        }
    }
    return false;
}

/* Whether the call has zeroed or cut off the last data that a record had. */
static bool erases_data(const struct inode *inode, const struct call *call)
{
    for (unsigned i = 0; i < RECORDS_MAX; i++) {
        const struct version *v = inode->records[i].newest;
        const struct version *old = v->older;

        if (v->call == call && v->dead_ns != 0 && !old->values.has_zero &&
            !old->is_optional && old->dead_ns != 0 &&
            old->call->safe_ns < call->begin_ns && !old->call->is_at_risk &&
            old->older->call == nullptr) {
            return true;
        }
    }
    return false;
}

static void expect_version(const struct evidence *evidence,
                           const struct inode *inode,
                           const struct version *version)
{
    struct call *call = version->call;
    const struct call *naming = inode_naming(inode);
    bool survives = replay_has_inode(evidence->tree, inode->ino);

    /* A file without a name has no events. */
    if (!is_certain(evidence, call) ||
        (inode->is_draft &&
         (naming == nullptr || naming->safe_ns > call->begin_ns)) ||
        !(survives || call->safe_ns < inode->named_ns)) {
        return;
    }
    if (!version->is_side_effect) {
        if (!version->is_optional) {
            expect(evidence, inode, call, NOTICE_ATTRIB);
        }
    } else if (!inode->is_in_tree || writes_data(inode, call) ||
               erases_data(inode, call)) {
        expect(evidence, inode, call, NOTICE_MODIFY);
        if (survives && !version->is_optional &&
            !events_between(EVENT_DELAY, nullptr, 0, now_ns())) {
            expect(evidence, inode, call, NOTICE_CLOSE_WRITE);
        }
    }
}

/* Replaying does not miss a creation whose removal is missing too. */
static void expect_entry(const struct evidence *evidence,
                         const struct inode *directory,
                         const struct entry *entry)
{
    for (const struct version *v = entry->cell.newest; v->call != nullptr;
         v = v->older) {
        const struct notice *notice = TAILQ_FIRST(evidence->notices);

        if (v->is_optional || !is_certain(evidence, v->call)) {
            continue;
        }
        while (notice != nullptr && !(edits(notice, directory->ino, entry->name,
                                            !v->values.has_zero) &&
                                      follows(notice, v->call))) {
            notice = TAILQ_NEXT(notice, link);
        }
        if (notice == nullptr) {
            fail_call(v->call, "change of an entry", directory->ino);
        }
        report_count("feed.checked.entry");
    }
}

static void expect_inode(const struct evidence *evidence,
                         const struct inode *inode)
{
    for (unsigned i = 0; i < N_ATTRIBUTES; i++) {
        for (const struct version *v = inode->attributes[i].newest;
             v->call != nullptr; v = v->older) {
            expect_version(evidence, inode, v);
        }
    }
    for (const struct entry *e = inode->entries; e != nullptr; e = e->next) {
        expect_entry(evidence, inode, e);
    }
}

void causes_check(const struct notices *notices,
                  int64_t since_ns,
                  const struct replay *tree)
{
    const struct evidence evidence = { notices, since_ns, tree };
    const struct notice *notice;

    TAILQ_FOREACH (notice, notices, link) {
        if (notice->kind < NOTICE_GAP &&
            path_is_within(notice->at.path, WORK_DIRECTORY) &&
            !has_cause(notice)) {
            sim_fail("event without a cause", "%s", notice->line);
        }
    }
    for (uint32_t tag = 1; tag <= inodes_count(); tag++) {
        if (inode_get(tag)->ino != 0) {
            expect_inode(&evidence, inode_get(tag));
        }
    }
}
