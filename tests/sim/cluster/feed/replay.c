#include "tests/sim/cluster/feed/replay.h"

#include <stdlib.h>
#include <string.h>

#include "common/text/path.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/mount/syscall.h"
#include "tests/sim/cluster/workload/inode.h"
#include "tests/sim/cluster/workload/work.h"

/* For how long after a fault one shard's records may still lag. */
constexpr int64_t AFTERMATH_NS = 20 * SECOND;

/* A name that an inode has, or has had. */
struct link {
    struct notice_name at; /* with the path that it had at first */
    ino_t ino;
    bool is_current;
    struct link *older; /* owned */
};

struct replay {
    const char *root;
    ino_t root_ino;
    struct link *links; /* owned */
    /* Owned: directories with content that no notice has to report. */
    struct link *opaque;
};

static void add(struct link **list, struct notice_name at, ino_t ino)
{
    struct link *link = sim_alloc(sizeof *link);

    *link = (struct link){ at, ino, true, *list };
    *list = link;
}

static bool is_at(const struct notice_name *a, const struct notice_name *b)
{
    return a->parent == b->parent && strcmp(a->name, b->name) == 0;
}

static struct link *find(const struct replay *replay,
                         const struct notice_name *at)
{
    struct link *link = replay->links;

    while (link != nullptr && !(link->is_current && is_at(&link->at, at))) {
        link = link->older;
    }
    return link;
}

static ino_t look_up(const struct replay *replay, const struct notice_name *at)
{
    const struct link *link = find(replay, at);

    return link != nullptr ? link->ino : 0;
}

bool replay_has_inode(const struct replay *replay, ino_t ino)
{
    const struct link *link = replay->links;

    while (link != nullptr && !(link->is_current && link->ino == ino)) {
        link = link->older;
    }
    return link != nullptr;
}

/* ---------------------------------------------------------------- scanning */

/* Returns the directory's number, which the model learns too. */
static ino_t scan(struct replay *replay,
                  struct program *program,
                  const char *path)
{
    const char *absolute = path[0] != '\0' ? path : "/";
    struct sys_entry *entries;
    struct inode *inode;
    struct stat stat;
    int n = sys_stat(program, absolute, &stat);

    if (n != 0 || (n = sys_list(program, absolute, &entries)) < 0) {
        sim_fail("scan fails", "%s: %s", absolute, strerrorname_np(-n));
    }
    inode =
        path_is_within(path, WORK_DIRECTORY) ? inode_get(stat.st_gid) : nullptr;
    if (inode != nullptr && inode->ino == 0) {
        inode->ino = stat.st_ino;
    }
    for (int i = 0; i < n; i++) {
        char *child = sim_format("%s/%s", path, entries[i].name);

        add(&replay->links,
            (struct notice_name){ stat.st_ino, child,
                                  child + strlen(path) + 1 },
            entries[i].ino);
        if (entries[i].type == S_IFDIR) {
            (void)scan(replay, program, child);
        }
    }
    free(entries);
    return stat.st_ino;
}

struct replay *replay_new(struct mount *mount, const char *root)
{
    struct replay *replay = sim_alloc(sizeof *replay);
    struct program *program = program_new(mount, 0);

    replay->root = root;
    replay->root_ino = scan(replay, program, root);
    program_free(program);
    return replay;
}

/* ------------------------------------------------------------------- paths */

static bool is_opaque(const struct replay *replay, const char *path)
{
    const struct link *link = replay->opaque;

    while (link != nullptr && !path_is_within(path, link->at.path)) {
        link = link->older;
    }
    return link != nullptr;
}

/* Whether the first `length` bytes of `path` lead to `ino`, by current names or
 * by any. */
static bool leads_to(const struct replay *replay,
                     const char *path,
                     size_t length,
                     ino_t ino,
                     bool is_current)
{
    const char *slash = memrchr(path, '/', length);
    size_t size;

    if (length == strlen(replay->root) || slash == nullptr) {
        return ino == replay->root_ino;
    }
    size = (size_t)(path + length - slash - 1);
    for (const struct link *l = replay->links; l != nullptr; l = l->older) {
        if (l->ino == ino && (l->is_current || !is_current) &&
            strlen(l->at.name) == size &&
            memcmp(l->at.name, slash + 1, size) == 0 &&
            leads_to(replay, path, (size_t)(slash - path), l->at.parent,
                     is_current)) {
            return true;
        }
    }
    return false;
}

static bool leads_to_parent(const struct replay *replay,
                            const struct notice_name *at,
                            bool is_current)
{
    return leads_to(replay, at->path, (size_t)(at->name - at->path - 1),
                    at->parent, is_current);
}

static void check_paths(const struct replay *replay,
                        const struct notice *notice,
                        bool is_current)
{
    const struct notice_name *at = &notice->at;
    bool is_right =
        notice->kind >= NOTICE_MODIFY
            ? leads_to(replay, at->path, strlen(at->path), notice->ino,
                       is_current)
            : leads_to_parent(replay, at, is_current) &&
                  (notice->kind != NOTICE_MOVE ||
                   leads_to_parent(replay, &notice->from, is_current));

    if (!is_right) {
        sim_fail("wrong path of an event", "at %.3f: %s",
                 (double)notice->seen_ns / SECOND, notice->line);
    }
}

/* watch.md, "Order": while a shard lags, a path may be an earlier or later one.
 */
static bool may_lag(const struct notice *notice)
{
    return events_between(EVENT_OUTAGE | EVENT_LISTENER, nullptr,
                          notice->seen_ns - AFTERMATH_NS, notice->seen_ns);
}

/* --------------------------------------------------------------- replaying */

static void replace(struct replay *replay,
                    const struct notice *notice,
                    const struct notice_name *at,
                    ino_t old,
                    ino_t new)
{
    struct link *link = find(replay, at);

    if (look_up(replay, at) != old) {
        sim_fail("event does not fit the tree", "%s is inode %lu before %s",
                 at->path, look_up(replay, at), notice->line);
    }
    if (link != nullptr) {
        link->is_current = false;
    }
    if (new != 0) {
        add(&replay->links, *at, new);
    }
}

/* An episode may bring a whole tree, for example from the trash. Its directory,
 * which is at the second level, is then left out. */
static bool skips(struct replay *replay, const struct notice *notice)
{
    const char *path = notice->at.path;

    if (notice->kind == NOTICE_CREATE && notice->is_directory &&
        notice->is_complete && !path_is_within(path, WORK_DIRECTORY) &&
        !replay_has_inode(replay, notice->ino)) {
        const char *end = strchrnul(path + 1, '/');

        end = *end == '/' ? strchrnul(end + 1, '/') : end;
        add(&replay->opaque,
            (struct notice_name){
                .path = sim_format("%.*s", (int)(end - path), path) },
            0);
    }
    return notice->kind >= NOTICE_GAP || is_opaque(replay, path);
}

static void apply(struct replay *replay, const struct notice *notice)
{
    if (!may_lag(notice)) {
        check_paths(replay, notice, true);
        report_count("feed.checked.current_path");
    }
    if (notice->kind == NOTICE_DELETE || notice->kind == NOTICE_MOVE) {
        replace(replay, notice,
                notice->kind == NOTICE_MOVE ? &notice->from : &notice->at,
                notice->ino, 0);
    }
    if (notice->kind == NOTICE_CREATE || notice->kind == NOTICE_MOVE) {
        replace(replay, notice, &notice->at, notice->replaced, notice->ino);
    }
}

/* The entries of a directory that has left the tree do not count. */
static void compare(const struct replay *replay,
                    const struct replay *scanned,
                    const struct link *links)
{
    for (const struct link *l = links; l != nullptr; l = l->older) {
        if (l->is_current &&
            look_up(replay, &l->at) != look_up(scanned, &l->at) &&
            !is_opaque(replay, l->at.path) &&
            (l->at.parent == scanned->root_ino ||
             replay_has_inode(scanned, l->at.parent))) {
            sim_fail("events give a wrong tree",
                     "%s is inode %lu, but %lu by the events", l->at.path,
                     look_up(scanned, &l->at), look_up(replay, &l->at));
        }
    }
}

void replay_check(struct replay *replay,
                  const struct notices *notices,
                  const struct replay *scanned)
{
    const struct notice *notice;

    TAILQ_FOREACH (notice, notices, link) {
        if (!skips(replay, notice)) {
            apply(replay, notice);
        }
    }
    TAILQ_FOREACH (notice, notices, link) {
        if (notice->kind < NOTICE_GAP && !is_opaque(replay, notice->at.path)) {
            check_paths(replay, notice, false);
        }
    }
    compare(replay, scanned, replay->links);
    compare(replay, scanned, scanned->links);
}
