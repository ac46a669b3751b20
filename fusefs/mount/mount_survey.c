#include "fusefs/mount/mount_survey.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/text/path.h"
#include "common/thread/process.h"
#include "fusefs/ops/place_request.h"
#include "fusefs/options/sharing.h"
#include "fusefs/process/siblings.h"
#include "fusefs/system/mount_query.h"
#include "fusefs/system/scope.h"

#include "client/api/fs_known.h"
#include "client/api/mount_overlap.h"
#include "client/api/options_request.h"

/* How long a reply may take. The first exceeds the pause of a mount whose
 * client has crashed, and is for replies on which the safety of files depends.
 */
constexpr int PATIENT_MS = 10000;
constexpr int BRIEF_MS = 3000;

struct survey {
    struct mount *mount; /* borrowed */
    struct arena arena;
    const char *own;               /* in `arena`: from survey_describe() */
    const char *directory;         /* in `arena`: absolute, of the new mount */
    uint64_t ino;                  /* of that directory; 0: not known */
    const char *place_request;     /* in `arena`: for that inode */
    struct mountpoint_line *lines; /* owned: all Gabion mounts */
    size_t n_lines;
    dev_t *asked; /* owned: the filesystems that need no further request */
    size_t n_asked;
    enum survey_choice choice;
    struct survey_partner *partner; /* borrowed: the best so far */
    /* In `arena`, or NULL: a hidden client that overlaps but cannot be used. */
    const char *warning;
    /* In `arena`, or NULL: a mount in another namespace that overlaps, and
     * could be joined if another client did not overlap too. */
    const char *rival;
};

/* ---------------------------------------------------------- the description */

static uintmax_t pid_namespace(void)
{
    struct stat namespace = { 0 };

    (void)stat("/proc/self/ns/pid", &namespace);
    return namespace.st_ino;
}

const char *survey_describe(void *context, struct arena *arena)
{
    struct mount *mount = context;
    const struct fs_scope scope = fs_scope(mount->ops.client);

    mount_share_notice_writers(mount);
    return arena_printf(
        arena,
        "%scluster=%" PRIx64 "\nnode=%s\nrole=%s\nis_apart=%d\nis_shared=%d\n"
        "is_tied=%d\nis_stopping=%d\nis_failing=%d\nrefuses_changes=%d\n"
        "pid=%d\npid_namespace=%ju\ndevice=%d\nroot=%" PRIu64
        "\nfirst_directory=/%s\n",
        sharing_describe(mount->options, arena), scope.cluster, scope.node,
        scope.role, mount->share.is_apart, mount->share.is_shared,
        mount->share.is_tied, mount->is_stopping,
        mount->is_stopping || ops_has_damage(&mount->ops) || scope.is_evicted,
        mount->succession->origin->refuses_changes, (int)getpid(),
        pid_namespace(), mount->succession->fds[SUCCESSION_DEVICE],
        fs_root(mount->ops.client), mount->options->subdir);
}

static const char *get_text(struct survey *survey,
                            const char *reply,
                            const char *name)
{
    const char *value = options_request_find(reply, name);

    return value != nullptr
               ? arena_copy(&survey->arena, value, strcspn(value, "\n"))
               : "";
}

static bool has_same(struct survey *survey, const char *reply, const char *name)
{
    return options_request_is(reply, name, get_text(survey, survey->own, name));
}

static int get_number(const char *reply, const char *name)
{
    const char *value = options_request_find(reply, name);

    return value != nullptr ? (int)strtol(value, nullptr, 10) : -1;
}

static uint64_t get_ino(const char *reply, const char *name)
{
    const char *value = options_request_find(reply, name);

    return value != nullptr ? strtoull(value, nullptr, 10) : 0;
}

/* -------------------------------------------------------------- directories */

/* The root of a shared client may be above the mount's directory. */
static uint64_t resolve_own(struct survey *survey)
{
    struct client *client = survey->mount->ops.client;
    char *rest = arena_strdup(&survey->arena,
                              survey->mount->options->subdir +
                                  strlen(mount_subtree_top(survey->mount)));
    uint64_t ino = fs_root(client);

    ops_set_deadline(clock_mono_ms() + PATIENT_MS);
    while (rest != nullptr && ino != 0) {
        const char *name = strsep(&rest, "/");

        if (*name != '\0' && fs_known_resolve(client, ino, name, &ino) != 0) {
            ino = 0;
        }
    }
    ops_set_deadline(0);
    return ino;
}

/* As fs_find_depth(), but returns the depth, and has a time limit. */
static int find_depth(const struct survey *survey, uint64_t ino, uint64_t top)
{
    unsigned depth = 0;
    int rc = -ENODATA;

    if (ino != 0 && top != 0) {
        ops_set_deadline(clock_mono_ms() + PATIENT_MS);
        rc = fs_find_depth(survey->mount->ops.client, ino, top, &depth);
        ops_set_deadline(0);
    }
    return rc != 0 ? rc : (int)depth;
}

/* Get the path that is `n_levels` above the new mount's directory. Returns
 * false if there is none. */
static bool climb(const struct survey *survey,
                  int n_levels,
                  char ret_directory[PATH_MAX])
{
    (void)snprintf(ret_directory, PATH_MAX, "%s", survey->directory);
    for (; n_levels > 0 && ret_directory[1] != '\0'; n_levels--) {
        char *slash = strrchr(ret_directory, '/');

        slash[slash == ret_directory] = '\0';
    }
    return n_levels == 0;
}

/* Where another mount's directory is, seen from that of the new mount. */
struct place {
    bool overlaps;
    bool contains;
    char directory[PATH_MAX]; /* its absolute path, if it `contains` */
};

/* The table has the path that the directory had when the kernel last saw it. */
static void place_by_path(const struct survey *survey,
                          const struct mountpoint_line *line,
                          struct place *ret_place)
{
    ret_place->overlaps =
        mount_overlap_directory(line->source, line->root,
                                ret_place->directory) &&
        mount_overlap_is_between(survey->directory, ret_place->directory);
    ret_place->contains =
        ret_place->overlaps &&
        path_is_within(survey->directory, ret_place->directory);
}

/* Either identity may be confined, so each client searches below its own mount.
 * Errors: those of mount_query() and fs_find_depth() */
static int place_by_inode(const struct survey *survey,
                          const struct mountpoint_line *line,
                          struct place *ret_place)
{
    struct mount_query_reply reply;
    int rc = mount_query((struct mount_query_target){ line, .device = -1 },
                         survey->place_request, PATIENT_MS, &reply);
    int depth;

    if (rc != 0) {
        return rc;
    }
    depth = get_number(reply.text, "depth");
    ret_place->contains = climb(survey, depth, ret_place->directory);
    if (depth < 0) {
        depth =
            find_depth(survey, get_ino(reply.text, "directory"), survey->ino);
    }
    ret_place->overlaps = depth >= 0;
    return depth >= 0 || depth == -ENOENT ? 0 : depth;
}

/* ----------------------------------------------------------- one filesystem */

/* What the mount table and its client tell about a filesystem. The lines are
 * borrowed, and may be NULL. */
struct neighbor {
    const struct mountpoint_line *any;
    const struct mountpoint_line *overlapping;
    const struct mountpoint_line *outer;
    char outer_directory[PATH_MAX];
    char root_directory[PATH_MAX]; /* set by find_obstacle() */
    int rc;                        /* of mount_query() */
    struct mount_query_reply reply;
};

/* With `may_ask`, the paths count only where the client gives no reply. */
static void compare_directories(const struct survey *survey,
                                struct neighbor *neighbor,
                                bool may_ask)
{
    neighbor->overlapping = neighbor->outer = nullptr;
    for (size_t i = 0; i < survey->n_lines && neighbor->outer == nullptr; i++) {
        const struct mountpoint_line *line = &survey->lines[i];
        struct place place;
        int rc;

        if (!mountpoint_is_same_filesystem(line, neighbor->any)) {
            continue;
        }
        rc = may_ask ? place_by_inode(survey, line, &place) : -ENODATA;
        may_ask = may_ask && rc != -ETIMEDOUT && rc != -EINTR;
        if (rc != 0) {
            place_by_path(survey, line, &place);
        }
        if (place.overlaps && neighbor->overlapping == nullptr) {
            neighbor->overlapping = line;
        }
        if (place.contains && !line->is_idmapped) {
            neighbor->outer = line;
            memcpy(neighbor->outer_directory, place.directory, PATH_MAX);
        }
    }
}

/* A client of 0.6.0 replies only at the root of its filesystem. */
static void ask(const struct survey *survey, struct neighbor *neighbor)
{
    int timeout_ms = neighbor->overlapping != nullptr ? PATIENT_MS : BRIEF_MS;

    neighbor->rc = -ENOENT;
    for (size_t i = 0; i < survey->n_lines &&
                       (neighbor->rc == -ENOENT || neighbor->rc == -ENODATA);
         i++) {
        const struct mountpoint_line *line = &survey->lines[i];

        if (mountpoint_is_same_filesystem(line, neighbor->any)) {
            int rc = mount_query(
                (struct mount_query_target){ line, .device = -1 },
                OPTIONS_REQUEST_XATTR, timeout_ms, &neighbor->reply);

            neighbor->rc = rc != -ENOENT ? rc : neighbor->rc;
        }
    }
}

static bool is_described(const struct neighbor *neighbor)
{
    return neighbor->rc == 0 &&
           options_request_find(neighbor->reply.text, "cluster") != nullptr;
}

/* Whether it is a live mount of the same cluster, and not exempt. Without a
 * description, the addresses in its source must tell. */
static bool is_concerned(struct survey *survey, const struct neighbor *neighbor)
{
    if (is_described(neighbor)) {
        return has_same(survey, neighbor->reply.text, "cluster") &&
               fs_has_node(survey->mount->ops.client,
                           get_text(survey, neighbor->reply.text, "node")) &&
               !options_request_is_set(neighbor->reply.text, "is_apart");
    }
    if (neighbor->rc == -ENOENT || neighbor->rc == -ENOTCONN ||
        (neighbor->rc == 0 &&
         !options_request_is(neighbor->reply.text, "snapshot", ""))) {
        return false;
    }
    return fs_is_cluster_of(survey->mount->ops.client, neighbor->any->source);
}

/* Returns whether its root is the new mount's directory, or above that. */
static bool find_root(const struct survey *survey, struct neighbor *neighbor)
{
    uint64_t root = get_ino(neighbor->reply.text, "root");

    if (root != fs_root(survey->mount->ops.client)) {
        return climb(survey, find_depth(survey, survey->ino, root),
                     neighbor->root_directory);
    }
    (void)snprintf(neighbor->root_directory, PATH_MAX, "/%s",
                   mount_subtree_top(survey->mount));
    return true;
}

/* Why the new mount cannot use that client, and after a colon the remedy; NULL
 * if it can. */
static const char *find_obstacle(struct survey *survey,
                                 struct neighbor *neighbor)
{
    const char *reply = neighbor->reply.text;
    const char *option;

    if (!survey->mount->share.is_shared ||
        (is_described(neighbor) &&
         !options_request_is_set(reply, "is_shared"))) {
        return "only mounts by root can share a client: use that mount, or "
               "unmount it";
    }
    if (!is_described(neighbor)) {
        return neighbor->rc == 0 || neighbor->rc == -ENODATA
                   ? "its client is too old to be shared: run 'gabion-fusefs "
                     "--upgrade' first"
                   : "its client does not respond: try again when it does";
    }
    if (!has_same(survey, reply, "role")) {
        return "it has another identity: use the same one";
    }
    option = sharing_find_difference(
        sharing_describe(survey->mount->options, &survey->arena), reply,
        &survey->arena);
    if (option != nullptr) {
        return arena_printf(&survey->arena,
                            "the option '%s' differs: give both mounts the "
                            "same options",
                            option);
    }
    if (options_request_is_set(reply, "is_failing") ||
        (options_request_is_set(reply, "refuses_changes") &&
         !mount_is_read_only(survey->mount)) ||
        !find_root(survey, neighbor)) {
        return "its client cannot serve this mount: unmount it, mount this "
               "one, and then that one again";
    }
    return nullptr;
}

static void choose(struct survey *survey, const struct neighbor *neighbor)
{
    struct survey_partner *partner = survey->partner;

    *partner = (struct survey_partner){
        .is_found = true,
        .overlaps = neighbor->overlapping != nullptr,
        .any = neighbor->overlapping != nullptr ? *neighbor->overlapping
                                                : *neighbor->any,
        .pid = has_same(survey, neighbor->reply.text, "pid_namespace")
                   ? get_number(neighbor->reply.text, "pid")
                   : 0,
        .device = get_number(neighbor->reply.text, "device"),
    };
    partner->any.has_read_only_filesystem =
        neighbor->reply.has_read_only_filesystem;
    memcpy(partner->root_directory, neighbor->root_directory, PATH_MAX);
    if (neighbor->outer != nullptr) {
        partner->outer = *neighbor->outer;
        memcpy(partner->outer_directory, neighbor->outer_directory, PATH_MAX);
    }
}

void survey_refuse(const char *other, const char *why, struct errmsg *msg)
{
    errmsg_set(msg,
               "%s shows some of the same files, which cp or mv between two "
               "clients can destroy, and %s; or ask for a separate client with "
               "the option nosharecache",
               other, why);
}

/* Returns false if the filesystem has been noted before. */
static bool note_asked(struct survey *survey, const struct mountpoint_line *any)
{
    dev_t device = makedev(any->device_major, any->device_minor);

    for (size_t i = 0; i < survey->n_asked; i++) {
        if (survey->asked[i] == device) {
            return false;
        }
    }
    if (ARRAY_GROW(&survey->asked, survey->n_asked) == 0) {
        survey->asked[survey->n_asked++] = device;
    }
    return true;
}

/* Errors: -EEXIST */
static int consider(struct survey *survey,
                    struct neighbor *neighbor,
                    struct errmsg *msg)
{
    const struct survey_partner *partner = survey->partner;
    const char *obstacle;

    compare_directories(survey, neighbor, false);
    ask(survey, neighbor);
    if (neighbor->rc != -ENOENT) {
        (void)note_asked(survey, neighbor->any);
    }
    if (!is_concerned(survey, neighbor)) {
        return 0;
    }
    if (is_described(neighbor) && survey->ino != 0) {
        compare_directories(survey, neighbor, true);
    }
    obstacle = find_obstacle(survey, neighbor);
    if (neighbor->overlapping == nullptr) {
        if (obstacle == nullptr && survey->choice == SURVEY_ANY &&
            !partner->is_found &&
            !options_request_is_set(neighbor->reply.text, "is_tied")) {
            choose(survey, neighbor);
        }
        return 0;
    }
    if (obstacle == nullptr && partner->overlaps) {
        obstacle = arena_printf(&survey->arena,
                                "%s does too, with another client: unmount one "
                                "of them, and mount it again after this one",
                                partner->any.path);
    }
    if (obstacle != nullptr) {
        survey_refuse(neighbor->overlapping->path, obstacle, msg);
        return -EEXIST;
    }
    choose(survey, neighbor);
    return 0;
}

/* ------------------------------------------------------ a hidden filesystem */

/* Whether the table of its own namespace has an overlapping mount of it. */
static bool overlaps_elsewhere(struct survey *survey,
                               const struct sibling *sibling,
                               bool may_ask)
{
    MOUNTPOINT_READ_FILE(table, process_open(sibling->pid, "mountinfo"));
    struct place place = { .overlaps = false };
    struct mountpoint_line line;

    while (!place.overlaps && mountpoint_next(&table, &line)) {
        int rc;

        if (!mountpoint_is_same_filesystem(&line, &sibling->mount)) {
            continue;
        }
        (void)snprintf(line.path, sizeof line.path, "%s",
                       arena_printf(&survey->arena, "/proc/%d/root%s",
                                    sibling->pid, line.path));
        rc = may_ask ? place_by_inode(survey, &line, &place) : -ENODATA;
        may_ask = may_ask && rc != -ETIMEDOUT && rc != -EINTR;
        if (rc != 0) {
            place_by_path(survey, &line, &place);
        }
    }
    return place.overlaps;
}

/* A user may have detached the mount because it hangs, or because the nodes
 * refuse it. An outage that affects the new client too is no such reason, and
 * one may begin during the first request. */
static bool is_stuck(const struct survey *survey,
                     struct mount_query_target target)
{
    static const int timeouts_ms[] = { PATIENT_MS, BRIEF_MS };
    uint64_t root = fs_root(survey->mount->ops.client);
    struct mount_query_reply reply;

    for (size_t i = 0; i < sizeof timeouts_ms / sizeof *timeouts_ms; i++) {
        if (find_depth(survey, survey->ino, root) < 0 ||
            mount_query(target, survey->place_request, timeouts_ms[i],
                        &reply) == 0) {
            return false;
        }
    }
    return true;
}

/* As find_obstacle(), which has found none. A service would take its client
 * from the new mount when it stops. */
static const char *prepare_hidden(const struct survey *survey,
                                  const struct sibling *sibling,
                                  struct mount_query_target target,
                                  const char *reply)
{
    if (is_stuck(survey, target)) {
        return "its client cannot use the cluster";
    }
    if (!sibling->shares_table && !options_request_is_set(reply, "is_tied") &&
        scope_move_out_of_service(siblings_find_top(sibling),
                                  survey->mount->mountpoint) != 0) {
        return "its client cannot leave its service";
    }
    return nullptr;
}

/* A sibling_visitor. No table shows a detached mount, so any directory of the
 * client may be in use. */
static void consider_hidden(void *context, struct sibling *sibling)
{
    struct survey *survey = context;
    const struct mount_query_target target = {
        &sibling->mount, sibling->device, survey->mount->options->mount_flags
    };
    struct neighbor neighbor = { .any = &sibling->mount };
    const char *reply = neighbor.reply.text;
    /* It is to be joined even if no overlap is known. */
    bool is_wanted = sibling->shares_table && !survey->partner->is_found;
    const char *obstacle;
    bool is_listed;
    bool overlaps;

    if (!note_asked(survey, neighbor.any)) {
        return;
    }
    is_listed = overlaps_elsewhere(survey, sibling, false);
    overlaps = is_listed ||
               strcmp(sibling->mount.path, survey->mount->mountpoint) == 0;
    neighbor.rc = mount_query(target, OPTIONS_REQUEST_XATTR,
                              overlaps || is_wanted ? PATIENT_MS : BRIEF_MS,
                              &neighbor.reply);
    if (neighbor.rc == -ENOTCONN ||
        (neighbor.rc == 0 && (options_request_is_set(reply, "is_stopping") ||
                              !is_concerned(survey, &neighbor)))) {
        return;
    }
    if (is_described(&neighbor)) {
        is_listed = overlaps_elsewhere(survey, sibling, survey->ino != 0);
        overlaps = is_listed || mount_overlap_is_between(
                                    survey->directory,
                                    get_text(survey, reply, "first_directory"));
    }
    if (!overlaps && (!is_wanted || options_request_is_set(reply, "is_tied"))) {
        return;
    }
    obstacle = find_obstacle(survey, &neighbor);
    if (obstacle == nullptr && survey->partner->overlaps) {
        obstacle = "another client shows some of these files too";
        survey->rival = is_listed && !sibling->shares_table
                            ? arena_printf(&survey->arena,
                                           "%s in the mount namespace of "
                                           "process %d",
                                           sibling->mount.path, sibling->pid)
                            : survey->rival;
    }
    obstacle = obstacle != nullptr
                   ? obstacle
                   : prepare_hidden(survey, sibling, target, reply);
    if (obstacle == nullptr) {
        choose(survey, &neighbor);
        survey->partner->overlaps = overlaps;
        survey->partner->is_hidden = true;
    } else if (overlaps && !siblings_has_ended(sibling)) {
        survey->warning =
            arena_printf(&survey->arena, "other=%s pid=%d reason=\"%.*s\"",
                         sibling->mount.path, sibling->pid,
                         (int)strcspn(obstacle, ":"), obstacle);
    }
}

/* Other refusals would leave the user nothing to unmount. Errors: -EEXIST */
static int consider_all_hidden(struct survey *survey, struct errmsg *msg)
{
    siblings_visit(fs_scope(survey->mount->ops.client).cluster, consider_hidden,
                   survey);
    if (survey->rival != nullptr) {
        survey_refuse(survey->rival,
                      arena_printf(&survey->arena,
                                   "%s does too, with another client: unmount "
                                   "one of them, and mount it again after this "
                                   "one",
                                   survey->partner->any.path),
                      msg);
        return -EEXIST;
    }
    if (survey->warning != nullptr) {
        log_warn("another client still serves a mount that is detached or in "
                 "another namespace; do not use cp or mv between it and this "
                 "one %s",
                 survey->warning);
    }
    return 0;
}

/* ---------------------------------------------------------- all filesystems */

static bool is_first_of_filesystem(const struct survey *survey, size_t index)
{
    for (size_t i = 0; i < index; i++) {
        if (mountpoint_is_same_filesystem(&survey->lines[i],
                                          &survey->lines[index])) {
            return false;
        }
    }
    return true;
}

/* No user can keep root, or another user, from mounting. */
int survey_run(struct mount *mount,
               enum survey_choice choice,
               struct survey_partner *ret_partner,
               struct errmsg *msg)
{
    struct survey survey = { .mount = mount,
                             .choice = choice,
                             .partner = ret_partner };
    int rc = mountpoint_list(nullptr, &survey.lines, &survey.n_lines);

    assert(!mount->share.is_apart);
    *ret_partner = (struct survey_partner){ .is_found = false };
    survey.own = survey_describe(mount, &survey.arena);
    survey.directory =
        arena_printf(&survey.arena, "/%s", mount->options->subdir);
    survey.ino = resolve_own(&survey);
    survey.place_request =
        arena_printf(&survey.arena, PLACE_REQUEST_XATTR "%" PRIu64, survey.ino);
    if (rc == -ENOMEM) {
        errmsg_set(msg, "out of memory");
    }
    rc = rc == -ENOMEM ? rc : 0; /* without /proc, no mount is known */
    for (size_t i = 0; rc == 0 && i < survey.n_lines; i++) {
        struct neighbor neighbor = { .any = &survey.lines[i] };

        if ((neighbor.any->owner == 0 || neighbor.any->owner == geteuid()) &&
            is_first_of_filesystem(&survey, i)) {
            rc = consider(&survey, &neighbor, msg);
        }
    }
    if (rc == 0 && choice != SURVEY_VISIBLE) {
        rc = consider_all_hidden(&survey, msg);
    }
    free(survey.asked);
    free(survey.lines);
    arena_close(&survey.arena);
    return rc;
}
