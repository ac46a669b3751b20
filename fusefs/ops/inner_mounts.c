#include "fusefs/ops/inner_mounts.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <time.h>
#include <unistd.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/config/mountpoint_line.h"
#include "common/local_dir.h"
#include "common/text/match.h"
#include "common/thread/process.h"

#include "client/ledger/handover_marks.h"

/* A search that finds no inner mount at all stands for this many times its own
 * processor time, which bounds the cost on a machine with many processes. */
constexpr int REST_FACTOR = 10;
static _Atomic int64_t rest_until_ns HINT;

struct search {
    dev_t device;
    const char *directory;      /* borrowed */
    struct inner_mounts *found; /* borrowed */
    bool has_any;
    ino_t *namespaces; /* owned: those that have been searched */
    size_t n_namespaces;
};

/* The length of an absolute path before the slash of a further name. */
static int stem_of(const char *path)
{
    return strcmp(path, "/") == 0 ? 0 : (int)strlen(path);
}

static void check_child(struct search *search,
                        const struct mountpoint_line *own,
                        const struct mountpoint_line *child)
{
    char point[2 * PATH_MAX + 1];

    if (text_starts_with(child->path, own->path)) {
        (void)snprintf(point, sizeof point, "%.*s%s/", stem_of(own->root),
                       own->root, child->path + stem_of(own->path));
        search->has_any = true;
        search->found->is_found |=
            text_starts_with(point + 1, search->directory);
    }
}

static void check_view(const struct search *search,
                       pid_t process,
                       const struct mountpoint_line *own)
{
    struct inner_mounts *found = search->found;
    int stem = stem_of(own->root);
    bool shows =
        stem == 0 || (text_starts_with(search->directory, own->root + 1) &&
                      search->directory[stem - 1] == '/');

    if (shows && found->process == 0 &&
        snprintf(found->path, sizeof found->path, "%.*s/%s", stem_of(own->path),
                 own->path, search->directory + stem) < PATH_MAX) {
        found->process = process;
    }
}

/* A table need not list a mount before those that are attached to it. */
static void search_table(struct search *search, pid_t process)
{
    MOUNTPOINT_READ_FILE(table, process_open(process, "mountinfo"));
    struct mountpoint_line *own = nullptr;
    struct mountpoint_line line;
    size_t n = 0;

    while (mountpoint_next(&table, &line)) {
        if (makedev(line.device_major, line.device_minor) == search->device &&
            ARRAY_GROW(&own, n) == 0) {
            own[n++] = line;
            check_view(search, process, &line);
        }
    }
    while (n > 0 && mountpoint_next(&table, &line)) {
        for (size_t i = 0; i < n; i++) {
            if (line.parent_id == own[i].id) {
                check_child(search, &own[i], &line);
            }
        }
    }
    free(own);
}

/* Another user's process hides its namespace, but not its table. */
static bool is_new_namespace(struct search *search, pid_t process)
{
    struct stat namespace;
    char path[64];

    (void)snprintf(path, sizeof path, "/proc/%d/ns/mnt", process);
    if (stat(path, &namespace) != 0) {
        return true;
    }
    for (size_t i = 0; i < search->n_namespaces; i++) {
        if (search->namespaces[i] == namespace.st_ino) {
            return false;
        }
    }
    if (ARRAY_GROW(&search->namespaces, search->n_namespaces) == 0) {
        search->namespaces[search->n_namespaces++] = namespace.st_ino;
    }
    return true;
}

static void search_process(struct search *search, pid_t process)
{
    if (process > 0 && is_new_namespace(search, process)) {
        search_table(search, process);
    }
}

static int64_t processor_ns(void)
{
    struct timespec time = { 0 };

    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return time.tv_sec * INT64_C(1000000000) + time.tv_nsec;
}

/* This process comes first, because its child may use its paths. */
void inner_mounts_find(dev_t device,
                       const char *directory,
                       struct inner_mounts *ret_mounts)
{
    struct search search = { device, directory, .found = ret_mounts };
    int64_t began_ns = processor_ns();

    assert(directory[0] != '/' && directory[strlen(directory) - 1] == '/');
    *ret_mounts = (struct inner_mounts){ .is_found = false };
    if (clock_mono_ns() < rest_until_ns) {
        return;
    }
    LOCAL_DIR(processes, AT_FDCWD, "/proc");
    search_process(&search, getpid());
    while (local_dir_next(&processes)) {
        search_process(&search, (pid_t)strtol(processes.name, nullptr, 10));
    }
    free(search.namespaces);
    if (!search.has_any) {
        rest_until_ns =
            clock_mono_ns() + REST_FACTOR * (processor_ns() - began_ns);
    }
}
