#include "common/thread/process.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/array.h"
#include "common/config/mountpoint_line.h"
#include "common/local_dir.h"

/* Its place in /proc/PID/stat, counted from the command name. */
constexpr int START_TIME_FIELD = 20;

/* /proc may belong to another pid namespace, where ids mean other threads. */
static bool is_proc_ours(void)
{
    char link[16] = "";

    return readlink("/proc/self", link, sizeof link - 1) > 0 &&
           strtol(link, nullptr, 10) == getpid();
}

FILE *process_open(pid_t thread, const char *name)
{
    char path[64];

    (void)snprintf(path, sizeof path, "/proc/%d/%s", thread, name);
    return thread != 0 && is_proc_ours() ? fopen(path, "re") : nullptr;
}

size_t process_read(pid_t thread, const char *name, char *ret_text, size_t size)
{
    FILE *file = process_open(thread, name);
    size_t n = 0;

    if (file != nullptr) {
        n = fread(ret_text, 1, size - 1, file);
        (void)fclose(file);
    }
    ret_text[n] = '\0';
    return n;
}

long process_status_number(const char *status, const char *key)
{
    const char *line = strstr(status, key);

    return line != nullptr ? strtol(line + strlen(key), nullptr, 10) : 0;
}

bool process_is_same(pid_t a, pid_t b)
{
    char path[64];

    if (a == b) {
        return true;
    }
    (void)snprintf(path, sizeof path, "/proc/%d/task/%d", a, b);
    return access(path, F_OK) == 0 && is_proc_ours();
}

bool process_is_gone(pid_t thread)
{
    char path[64];

    (void)snprintf(path, sizeof path, "/proc/%d", thread);
    return thread != 0 && access(path, F_OK) != 0 && is_proc_ours();
}

int process_start_time(pid_t process, uint64_t *ret_ticks)
{
    char text[512];
    const char *field;

    (void)process_read(process, "stat", text, sizeof text);
    field = strrchr(text, ')');
    if (field != nullptr && strncmp(field, ") Z", strlen(") Z")) == 0) {
        return -ESRCH;
    }
    for (int i = 0; field != nullptr && i < START_TIME_FIELD; i++) {
        field = strchr(field + 1, ' ');
    }
    if (field == nullptr) {
        return -ENOENT;
    }
    *ret_ticks = strtoull(field, nullptr, 10);
    return 0;
}

struct mapping {
    dev_t device;
    uint64_t number;
    bool is_shared;
    bool is_writable;
};

/* A line has: addresses, permissions, offset, device, inode number, path. */
static bool parse_mapping(const char *line, struct mapping *ret_mapping)
{
    char permissions[5] = "";
    char high[9] = "";
    char low[9] = "";
    char number[21] = "";
    int n = sscanf(line, "%*s %4s %*s %8[^:]:%8s %20s", permissions, high, low,
                   number);

    *ret_mapping = (struct mapping){
        .device = makedev((unsigned)strtoul(high, nullptr, 16),
                          (unsigned)strtoul(low, nullptr, 16)),
        .number = strtoull(number, nullptr, 10),
        .is_shared = permissions[3] == 's',
        .is_writable = permissions[1] == 'w',
    };
    return n == 4;
}

static bool read_mapping(FILE *file, struct mapping *ret_mapping)
{
    char line[128];

    return fscanf(file, " %127[^\n]%*[^\n]", line) == 1 &&
           parse_mapping(line, ret_mapping);
}

struct process_maps process_maps_read(pid_t thread)
{
    FILE *file = process_open(thread, "maps");
    struct process_maps maps = { .n = 0 };
    struct mapping mapping;

    if (file == nullptr) {
        maps.is_hidden = errno == EACCES || thread == 0 || !is_proc_ours();
        return maps;
    }
    while (read_mapping(file, &mapping)) {
        if (mapping.is_shared && ARRAY_GROW(&maps.numbers, maps.n) == 0) {
            maps.numbers[maps.n++] = mapping.number;
        }
    }
    (void)fclose(file);
    return maps;
}

bool process_maps_has(const struct process_maps *maps, uint64_t number)
{
    for (size_t i = 0; i < maps->n; i++) {
        if (maps->numbers[i] == number) {
            return true;
        }
    }
    return false;
}

/* In smaps, the line of each mapping is followed by lines of "Key: value". The
 * kernel walks the process's page tables for them, which is slow. */
static bool has_dirty_pages(pid_t thread, uint64_t number)
{
    FILE *file = process_open(thread, "smaps");
    struct mapping mapping = { .is_shared = false };
    bool is_dirty = false;
    char *line = nullptr;
    size_t capacity = 0;

    if (file == nullptr) {
        return false;
    }
    while (!is_dirty && getline(&line, &capacity, file) > 0) {
        if (!isupper((unsigned char)line[0])) {
            (void)parse_mapping(line, &mapping);
        } else if (mapping.is_shared && mapping.number == number) {
            const char *dirty = strstr(line, "_Dirty:");

            is_dirty = dirty != nullptr &&
                       strtoull(dirty + strlen("_Dirty:"), nullptr, 10) > 0;
        }
    }
    free(line);
    (void)fclose(file);
    return is_dirty;
}

bool process_has_stores(pid_t thread, uint64_t number)
{
    FILE *file = process_open(thread, "maps");
    struct mapping mapping;
    bool is_mapped = false;
    bool is_writable = false;

    if (file == nullptr) {
        return false;
    }
    while (!is_writable && read_mapping(file, &mapping)) {
        if (mapping.is_shared && mapping.number == number) {
            is_mapped = true;
            is_writable = mapping.is_writable;
        }
    }
    (void)fclose(file);
    /* mprotect(2) may have followed the stores. */
    return is_writable || (is_mapped && has_dirty_pages(thread, number));
}

void process_maps_free(struct process_maps *maps)
{
    free(maps->numbers);
    *maps = (struct process_maps){ .n = 0 };
}

static const char *name_list(pid_t thread, const char *name, char ret_path[64])
{
    (void)snprintf(ret_path, 64, "/proc/%d/%s", (int)thread, name);
    return ret_path;
}

static bool is_direct(pid_t thread, const char *descriptor)
{
    char name[32];
    char text[64];

    (void)snprintf(name, sizeof name, "fdinfo/%.20s", descriptor);
    (void)process_read(thread, name, text, sizeof text);
    return sscanf(text, "pos: %*s flags: %20s", name) == 1 &&
           (strtoul(name, nullptr, 8) & O_DIRECT) != 0;
}

bool process_has_direct_io(pid_t thread)
{
    char path[64];
    LOCAL_DIR(fds, AT_FDCWD, name_list(thread, "fdinfo", path));
    bool is_found = false;

    while (!is_found && local_dir_next(&fds)) {
        is_found = is_direct(thread, fds.name);
    }
    return is_found;
}

bool process_has_file_like(pid_t thread, uint64_t size, struct timespec mtime)
{
    char path[64];
    LOCAL_DIR(fds, AT_FDCWD, name_list(thread, "fd", path));
    bool is_found = false;

    while (!is_found && local_dir_next(&fds)) {
        struct statx known;

        is_found = statx(fds.fd, fds.name, AT_STATX_DONT_SYNC,
                         STATX_TYPE | STATX_SIZE | STATX_MTIME, &known) == 0 &&
                   S_ISREG(known.stx_mode) && known.stx_size == size &&
                   known.stx_mtime.tv_sec == mtime.tv_sec &&
                   (known.stx_mtime.tv_nsec == mtime.tv_nsec ||
                    known.stx_mtime.tv_nsec == 0);
    }
    return is_found;
}

static bool is_file(int at, const char *name, dev_t device, uint64_t number)
{
    struct statx known;

    return statx(at, name, AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO,
                 &known) == 0 &&
           known.stx_ino == number &&
           (device == 0 ||
            makedev(known.stx_dev_major, known.stx_dev_minor) == device);
}

bool process_is_file(int fd, dev_t device, uint64_t number)
{
    return is_file(fd, "", device, number);
}

int process_open_file(pid_t thread, dev_t device, uint64_t number)
{
    char path[64];
    LOCAL_DIR(fds, AT_FDCWD, name_list(thread, "fd", path));
    int fd = -1;

    while (fd < 0 && local_dir_next(&fds)) {
        if (is_file(fds.fd, fds.name, device, number)) {
            fd = openat(fds.fd, fds.name, O_PATH | O_CLOEXEC);
        }
        if (fd >= 0 && !process_is_file(fd, device, number)) { /* reused */
            (void)close(fd);
            fd = -1;
        }
    }
    return fd;
}

static void add_thread(struct process_set *set, pid_t thread)
{
    for (size_t i = 0; i < set->n; i++) {
        if (set->threads[i] == thread) {
            return;
        }
    }
    if (thread > 0 && ARRAY_GROW(&set->threads, set->n) == 0) {
        set->threads[set->n++] = thread;
    }
}

static void add_children(struct process_set *set, pid_t thread)
{
    char text[32];
    FILE *file;

    (void)snprintf(text, sizeof text, "task/%d/children", (int)thread);
    file = process_open(thread, text);
    if (file == nullptr) {
        return;
    }
    while (fscanf(file, "%20s", text) == 1) {
        add_thread(set, (pid_t)strtol(text, nullptr, 10));
    }
    (void)fclose(file);
}

/* 0 if the thread is not visible. */
static pid_t find_main_thread(pid_t thread)
{
    char status[256];

    (void)process_read(thread, "status", status, sizeof status);
    return (pid_t)process_status_number(status, "\nTgid:");
}

void process_set_add_family(struct process_set *set, pid_t thread)
{
    pid_t main_thread = find_main_thread(thread);
    size_t next = set->n;

    if (main_thread == 0) {
        return;
    }
    add_thread(set, thread);
    if (main_thread != thread) {
        add_children(set, main_thread);
    }
    for (; next < set->n; next++) {
        add_children(set, set->threads[next]);
    }
}

static bool is_overlay(pid_t thread, dev_t device)
{
    MOUNTPOINT_READ_FILE(table, process_open(thread, "mountinfo"));
    struct mountpoint_line line;

    while (mountpoint_next(&table, &line)) {
        if (makedev(line.device_major, line.device_minor) == device) {
            return strcmp(line.type, "overlay") == 0;
        }
    }
    return false;
}

static bool has_mapped(pid_t process, dev_t device, uint64_t number)
{
    FILE *file = process_open(process, "maps");
    struct mapping mapping;
    bool is_found = false;

    if (file == nullptr) {
        return false;
    }
    while (!is_found && read_mapping(file, &mapping)) {
        is_found = mapping.is_shared && mapping.number == number &&
                   (device == 0 || mapping.device == device ||
                    is_overlay(process, mapping.device));
    }
    (void)fclose(file);
    return is_found;
}

void process_set_add_mappers(struct process_set *set,
                             dev_t device,
                             uint64_t number)
{
    LOCAL_DIR(processes, AT_FDCWD, "/proc");

    while (local_dir_next(&processes)) {
        pid_t process = (pid_t)strtol(processes.name, nullptr, 10);

        if (has_mapped(process, device, number)) {
            add_thread(set, process);
        }
    }
}

void process_set_free(struct process_set *set)
{
    free(set->threads);
    *set = (struct process_set){ .n = 0 };
}
