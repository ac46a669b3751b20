/* Programs on several mounts, most of them with leases, while leaders of shards
 * die and answers get lost: each call of a program must do what it would on a
 * local filesystem, as only that program uses its names.
 *
 * MOUNT_SIM_SEEDS (default 16) and MOUNT_SIM_FIRST (1) choose the seeds; a seed
 * that fails is printed and fails again with MOUNT_SIM_FIRST=n
 * MOUNT_SIM_SEEDS=1. MOUNT_SIM_VERBOSE tells what the programs do,
 * MOUNT_SIM_CALLS how much. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "common/err.h"
#include "common/mix64.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/calls_sim.h"
#include "tests/sim/mount/mount_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#define MOUNTS_MAX   2u
#define PROGRAMS_MAX 4u
#define DIRS_MAX     10u
#define NAMES_MAX    40u
#define FILES_MAX    2048u
#define PATH_SIZE    160u
#define BYTES_MAX    12000u
#define SHARED       "shared"

/* What a program has made. */
struct file {
    unsigned version; /* of its bytes */
    unsigned links;
    mode_t mode;
};

struct name {
    char path[PATH_SIZE];
    unsigned file;
};

struct program {
    pthread_t thread;
    struct mount_sim *mount; /* borrowed, as the next */
    struct mount_sim *other; /* where it looks at times; may be the same */
    unsigned id;
    unsigned n_calls;
    unsigned next_name;
    char dirs[DIRS_MAX][PATH_SIZE]; /* the first is its own, which stays */
    size_t n_dirs;
    struct name names[NAMES_MAX];
    size_t n_names;
    struct file files[FILES_MAX];
    unsigned n_files;
    char gone[PATH_SIZE]; /* a name that is not there; "": none */
    char what[3 * PATH_SIZE];
};

static bool is_verbose;
static bool is_calm; /* no more leaders die */
static bool is_over;

static uint64_t number_from(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

/* ------------------------------------------------------------------ checking
 */

static void complain(const struct program *program, const char *format, ...)
    __attribute__((format(printf, 2, 3), noreturn));

static void complain(const struct program *program, const char *format, ...)
{
    va_list arguments;

    (void)fprintf(stderr,
                  "%.6f program %u: %s: ", (double)thread_sim_now_ns() / 1e9,
                  program->id, program->what);
    va_start(arguments, format);
    (void)vfprintf(stderr, format, arguments);
    va_end(arguments);
    (void)fprintf(stderr, "\n");
    _exit(1);
}

static void say(struct program *program, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* What the program does next. */
static void say(struct program *program, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(program->what, sizeof program->what, format, arguments);
    va_end(arguments);
    if (is_verbose) {
        (void)fprintf(stderr, "%.6f program %u: %s\n",
                      (double)thread_sim_now_ns() / 1e9, program->id,
                      program->what);
    }
}

static void must(const struct program *program, int rc)
{
    if (rc != 0) {
        complain(program, "%s", err_text(rc));
    }
}

static size_t fill(const struct program *program,
                   unsigned file,
                   uint8_t bytes[BYTES_MAX])
{
    uint64_t seed = mix64((uint64_t)program->id << 48 | (uint64_t)file << 16 |
                          program->files[file].version);
    static const size_t sizes[] = { 0, 30, 700, 5000, BYTES_MAX };
    size_t size = sizes[seed % 5];

    for (size_t i = 0; i < size; i++) {
        bytes[i] = (uint8_t)(seed >> i % 7 * 8);
    }
    return size;
}

static void check_file(struct program *program, const struct name *name)
{
    const struct file *file = &program->files[name->file];
    uint8_t wanted[BYTES_MAX];
    uint8_t found[BYTES_MAX + 1];
    size_t size = fill(program, name->file, wanted);
    size_t n = sizeof found;
    struct stat stat;

    say(program, "read %s", name->path);
    must(program, mount_sim_read(program->mount, name->path, found, &n, &stat));
    if (n != size || memcmp(found, wanted, size) != 0) {
        complain(program, "%zu bytes, equal or not, instead of %zu", n, size);
    }
    if (stat.st_nlink != file->links || (stat.st_mode & 07777) != file->mode ||
        (size_t)stat.st_size != size) {
        complain(program, "%u links, mode %o, size %zu instead of %u, %o, %zu",
                 (unsigned)stat.st_nlink, (unsigned)stat.st_mode & 07777u,
                 (size_t)stat.st_size, file->links, (unsigned)file->mode, size);
    }
}

/* Names in a directory, those that the program has there crossed out. */
struct listing {
    const struct program *program;
    const char *dir;
    bool is_seen[NAMES_MAX + DIRS_MAX];
};

/* Whether `path` is the entry `name` of the directory. */
static bool is_entry(const char *dir, const char *name, const char *path)
{
    size_t length = strlen(dir);

    return strncmp(path, dir, length) == 0 && path[length] == '/' &&
           strcmp(path + length + 1, name) == 0;
}

static bool is_in(const char *dir, const char *path)
{
    const char *last = strrchr(path, '/');

    return last != NULL && is_entry(dir, last + 1, path);
}

static void see(void *context, const char *name)
{
    struct listing *listing = context;
    const struct program *program = listing->program;
    char own[16];
    bool is_mine;

    for (size_t i = 0; i < program->n_names + program->n_dirs; i++) {
        const char *path = i < program->n_names
                               ? program->names[i].path
                               : program->dirs[i - program->n_names];

        if (is_entry(listing->dir, name, path)) {
            if (listing->is_seen[i]) {
                complain(program, "%s is there twice", name);
            }
            listing->is_seen[i] = true;
            return;
        }
    }
    (void)snprintf(own, sizeof own, "n%u.", program->id);
    is_mine = strncmp(name, own, strlen(own)) == 0;
    if (is_mine || strcmp(listing->dir, SHARED) != 0) {
        complain(program, "%s is there", name);
    }
}

static void check_dir(struct program *program,
                      struct mount_sim *mount,
                      const char *dir)
{
    struct listing listing = { .program = program, .dir = dir };

    say(program, "list %s%s", dir,
        mount != program->mount ? " on another mount" : "");
    must(program, mount_sim_list(mount, dir, see, &listing));
    for (size_t i = 0; i < program->n_names + program->n_dirs; i++) {
        const char *path = i < program->n_names
                               ? program->names[i].path
                               : program->dirs[i - program->n_names];

        if (is_in(dir, path) && !listing.is_seen[i]) {
            complain(program, "%s is not there", path);
        }
    }
}

static void check_gone(struct program *program)
{
    struct stat stat;
    int rc;

    if (program->gone[0] != '\0') {
        say(program, "look for %s, which is gone", program->gone);
        rc = mount_sim_stat(program->mount, program->gone, &stat);
        if (rc != -ENOENT) {
            complain(program, "%s", rc == 0 ? "it is there" : err_text(rc));
        }
    }
}

/* Files first: a listing brings to the shards what other mounts have kept. */
static void check_all(struct program *program, struct mount_sim *mount)
{
    program->mount = mount;
    for (size_t i = 0; i < program->n_names; i++) {
        check_file(program, &program->names[i]);
    }
    check_gone(program);
    for (size_t i = 0; i < program->n_dirs; i++) {
        check_dir(program, mount, program->dirs[i]);
    }
    check_dir(program, mount, SHARED);
}

/* ------------------------------------------------------------------ programs
 */

static size_t choose(size_t n)
{
    return (size_t)thread_sim_random(n);
}

/* In one of the program's directories, or in the shared one. */
static void new_path(struct program *program,
                     bool may_share,
                     char path[PATH_SIZE])
{
    size_t dir = choose(program->n_dirs + may_share);

    (void)snprintf(path, PATH_SIZE, "%.120s/n%u.%u",
                   dir < program->n_dirs ? program->dirs[dir] : SHARED,
                   program->id, program->next_name++);
}

static void drop_name(struct program *program, size_t i)
{
    program->files[program->names[i].file].links--;
    (void)memcpy(program->gone, program->names[i].path, PATH_SIZE);
    program->names[i] = program->names[--program->n_names];
}

static void add_name(struct program *program, const char *path, unsigned file)
{
    struct name *name = &program->names[program->n_names++];

    (void)snprintf(name->path, PATH_SIZE, "%s", path);
    name->file = file;
    program->files[file].links++;
}

static void write_file(struct program *program,
                       const char *path,
                       unsigned file,
                       bool is_new)
{
    uint8_t bytes[BYTES_MAX];
    bool sync = choose(2) == 0;
    size_t size = fill(program, file, bytes);

    say(program, "%s %s, %zu bytes%s", is_new ? "create" : "overwrite", path,
        size, sync ? ", synced" : "");
    must(program,
         mount_sim_write(program->mount, path, is_new, sync, bytes, size));
}

static void do_create(struct program *program)
{
    unsigned file = program->n_files;
    char path[PATH_SIZE];

    if (program->n_names < NAMES_MAX && file < FILES_MAX) {
        new_path(program, true, path);
        program->n_files++;
        program->files[file] = (struct file){ .version = 1, .mode = 0644 };
        write_file(program, path, file, true);
        add_name(program, path, file);
    }
}

static void do_overwrite(struct program *program)
{
    const struct name *name = &program->names[choose(program->n_names)];

    program->files[name->file].version++;
    write_file(program, name->path, name->file, false);
}

static void do_chmod(struct program *program)
{
    const struct name *name = &program->names[choose(program->n_names)];
    mode_t mode = 0600 | (mode_t)choose(64);

    say(program, "chmod %o %s", (unsigned)mode, name->path);
    must(program, mount_sim_chmod(program->mount, name->path, mode));
    program->files[name->file].mode = mode;
}

static void do_rename(struct program *program)
{
    size_t i = choose(program->n_names);
    struct name name = program->names[i];
    char path[PATH_SIZE];

    new_path(program, true, path);
    say(program, "rename %s %s", name.path, path);
    must(program, mount_sim_rename(program->mount, name.path, path));
    drop_name(program, i);
    add_name(program, path, name.file);
}

static void do_replace(struct program *program)
{
    size_t i = choose(program->n_names);
    size_t j = choose(program->n_names);
    struct name name = program->names[i];
    struct name victim = program->names[j];

    say(program, "rename %s over %s", name.path, victim.path);
    must(program, mount_sim_rename(program->mount, name.path, victim.path));
    if (name.file != victim.file) { /* else both names stay */
        program->files[victim.file].links--;
        program->files[name.file].links++;
        program->names[j].file = name.file;
        drop_name(program, i);
    }
}

/* As editors and rsync do, always with the same temporary name. */
static void do_update(struct program *program)
{
    struct name *name = &program->names[choose(program->n_names)];
    unsigned file = program->n_files;
    char path[PATH_SIZE];

    if (file < FILES_MAX) {
        (void)snprintf(path, sizeof path, "%.*s/n%u.tmp",
                       (int)(strrchr(name->path, '/') - name->path), name->path,
                       program->id);
        program->n_files++;
        program->files[file] =
            (struct file){ .version = 1, .links = 1, .mode = 0644 };
        write_file(program, path, file, true);
        say(program, "rename %s over %s", path, name->path);
        must(program, mount_sim_rename(program->mount, path, name->path));
        program->files[name->file].links--;
        name->file = file;
        (void)memcpy(program->gone, path, PATH_SIZE);
    }
}

static void do_link(struct program *program)
{
    struct name name = program->names[choose(program->n_names)];
    char path[PATH_SIZE];

    if (program->n_names < NAMES_MAX) {
        new_path(program, true, path);
        say(program, "link %s %s", name.path, path);
        must(program, mount_sim_link(program->mount, name.path, path));
        add_name(program, path, name.file);
    }
}

static void do_unlink(struct program *program)
{
    size_t i = choose(program->n_names);

    say(program, "unlink %s", program->names[i].path);
    must(program,
         mount_sim_remove(program->mount, program->names[i].path, false));
    drop_name(program, i);
}

static void do_mkdir(struct program *program)
{
    char path[PATH_SIZE];

    if (program->n_dirs < DIRS_MAX) {
        new_path(program, false, path);
        if (strlen(path) > 100) {
            return;
        }
        say(program, "mkdir %s", path);
        must(program, mount_sim_mkdir(program->mount, path));
        (void)memcpy(program->dirs[program->n_dirs++], path, PATH_SIZE);
    }
}

static bool is_empty(const struct program *program, const char *dir)
{
    for (size_t i = 0; i < program->n_names; i++) {
        if (is_in(dir, program->names[i].path)) {
            return false;
        }
    }
    for (size_t i = 0; i < program->n_dirs; i++) {
        if (is_in(dir, program->dirs[i])) {
            return false;
        }
    }
    return true;
}

static void do_rmdir(struct program *program)
{
    size_t i = choose(program->n_dirs);
    char path[PATH_SIZE];

    if (i > 0 && is_empty(program, program->dirs[i])) {
        (void)memcpy(path, program->dirs[i], PATH_SIZE);
        say(program, "rmdir %s", path);
        must(program, mount_sim_remove(program->mount, path, true));
        (void)memcpy(program->dirs[i], program->dirs[--program->n_dirs],
                     PATH_SIZE);
        (void)memcpy(program->gone, path, PATH_SIZE);
    }
}

/* `path` may be below the directory that has got another name. */
static void follow(char path[PATH_SIZE], const char *old, const char *new)
{
    size_t length = strlen(old);
    char moved[2 * PATH_SIZE];

    if (strncmp(path, old, length) == 0 &&
        (path[length] == '/' || path[length] == '\0')) {
        (void)snprintf(moved, sizeof moved, "%s%s", new, path + length);
        (void)snprintf(path, PATH_SIZE, "%.159s", moved);
    }
}

static void do_move_dir(struct program *program)
{
    size_t i = choose(program->n_dirs);
    char old[PATH_SIZE];
    char new[PATH_SIZE];
    size_t length;

    (void)memcpy(old, program->dirs[i], PATH_SIZE);
    length = strlen(old);
    new_path(program, false, new);
    if (i == 0 || strlen(new) > 60 ||
        (strncmp(new, old, length) == 0 && new[length] == '/')) {
        return;
    }
    say(program, "move %s %s", old, new);
    must(program, mount_sim_rename(program->mount, old, new));
    for (size_t j = 0; j < program->n_dirs; j++) {
        follow(program->dirs[j], old, new);
    }
    for (size_t j = 0; j < program->n_names; j++) {
        follow(program->names[j].path, old, new);
    }
    (void)memcpy(program->gone, old, PATH_SIZE);
}

static void step(struct program *program)
{
    static void (*const of_files[])(struct program *) = {
        do_overwrite, do_chmod,   do_rename, do_rename, do_replace, do_link,
        do_link,      do_replace, do_unlink, do_update, do_update,
    };
    static void (*const of_dirs[])(struct program *) = {
        do_mkdir, do_rmdir, do_move_dir, do_create, do_create, do_create,
    };
    size_t n_files =
        program->n_names > 0 ? sizeof of_files / sizeof of_files[0] : 0;
    size_t which = choose(n_files + 6);

    (which < n_files ? of_files[which] : of_dirs[which - n_files])(program);
    if (choose(4) == 0 && program->n_names > 0) {
        check_file(program, &program->names[choose(program->n_names)]);
    }
    if (choose(8) == 0) {
        check_dir(program, choose(4) == 0 ? program->other : program->mount,
                  choose(4) == 0 ? SHARED
                                 : program->dirs[choose(program->n_dirs)]);
    }
    if (choose(8) == 0) {
        check_gone(program);
    }
}

/* What it has done so far must be seen there at once, whatever that mount has
 * been told before. */
static void change_mounts(struct program *program)
{
    struct mount_sim *other = program->other;

    say(program, "go to the other mount");
    program->other = program->mount;
    check_all(program, other);
}

static void *run_program(void *argument)
{
    struct program *program = argument;

    (void)snprintf(program->dirs[0], PATH_SIZE, "p%u", program->id);
    program->n_dirs = 1;
    say(program, "mkdir %s", program->dirs[0]);
    must(program, mount_sim_mkdir(program->mount, program->dirs[0]));
    for (unsigned i = 0; i < program->n_calls; i++) {
        step(program);
        if (choose(24) == 0) {
            change_mounts(program);
        }
        if (choose(8) == 0) {
            thread_sim_sleep_ms((int64_t)choose(choose(16) == 0 ? 5000 : 100));
        }
    }
    return NULL;
}

/* ------------------------------------------------------------------- trouble
 */

/* Returns how long it lasts: at times for longer than a mount may trust its
 * leases without having heard of the shard. */
static int64_t make_trouble(uint32_t n_shards)
{
    static const size_t longest_ms[] = { 2000, 2000, 2000, 2000,
                                         2000, 9000, 9000, 20000 };
    uint32_t shard = (uint32_t)choose(n_shards);
    int64_t ms = (int64_t)choose(longest_ms[choose(8)]);
    bool is_of_all = choose(8) == 0;

    if (is_verbose) {
        (void)fprintf(stderr, "%.6f shard %u%s has no leader for %d ms\n",
                      (double)thread_sim_now_ns() / 1e9, shard,
                      is_of_all ? " and all others" : "", (int)ms);
    }
    for (uint32_t i = 0; i < n_shards; i++) {
        if (is_of_all || i == shard) {
            shards_sim_kill(i, ms);
        }
    }
    return ms;
}

static void *keep(void *argument)
{
    const uint32_t *n_shards = argument;
    int64_t quiet_until_ns = 0; /* or calls would last too long */

    while (!is_over) {
        thread_sim_sleep_ms(500);
        shards_sim_keep();
        if (!is_calm && thread_sim_now_ns() >= quiet_until_ns &&
            choose(4) == 0) {
            int64_t ms = make_trouble(*n_shards);

            quiet_until_ns = ms < 3000 ? 0
                                       : thread_sim_now_ns() +
                                             (ms + 5000) * INT64_C(1000000);
        }
    }
    return NULL;
}

/* --------------------------------------------------------------------- seeds
 */

static void run_seed(uint64_t seed, const char *folder)
{
    static struct program programs[PROGRAMS_MAX];
    struct mount_sim *mounts[MOUNTS_MAX];
    struct mount_sim *later;
    size_t n_mounts = seed % 3 == 0 ? 1 : 2;
    size_t n_programs = 1 + seed % PROGRAMS_MAX;
    uint32_t n_shards = 1 + (uint32_t)(seed % 2 * 2);
    pthread_t keeper;

    thread_sim_begin(seed, seed % 4 == 0 ? 0 : 1u << seed % 10);
    shards_sim_open(folder, n_shards);
    calls_sim_limit_pages((uint32_t)(seed / 2 % 3));
    for (size_t i = 0; i < n_mounts; i++) {
        mounts[i] = mount_sim_new(i == 0 || seed % 5 != 0, n_shards);
    }
    ck_assert_int_eq(mount_sim_mkdir(mounts[0], SHARED), 0);
    ck_assert_int_eq(pthread_create(&keeper, NULL, keep, &n_shards), 0);
    shards_sim_lose(seed % 7 == 0 ? 0 : (unsigned)(seed % 5 * 4));
    for (unsigned i = 0; i < n_programs; i++) {
        programs[i].id = i;
        programs[i].mount = mounts[i % n_mounts];
        programs[i].other = mounts[n_mounts - 1 - i % n_mounts];
        programs[i].n_calls = (unsigned)number_from("MOUNT_SIM_CALLS", 150);
        ck_assert_int_eq(pthread_create(&programs[i].thread, NULL, run_program,
                                        &programs[i]),
                         0);
    }
    for (size_t i = 0; i < n_programs; i++) {
        (void)pthread_join(programs[i].thread, NULL);
    }
    is_calm = true;
    for (size_t i = 0; i < n_programs; i++) {
        check_all(&programs[i], mounts[choose(n_mounts)]);
    }
    for (size_t i = 0; i < n_mounts; i++) {
        ck_assert_int_eq(mount_sim_free(mounts[i]), 0);
    }
    later = mount_sim_new(false, n_shards);
    for (size_t i = 0; i < n_programs; i++) {
        check_all(&programs[i], later);
    }
    ck_assert_int_eq(mount_sim_free(later), 0);
    is_over = true;
    (void)pthread_join(keeper, NULL);
    shards_sim_close();
    thread_sim_end();
}

static void run_apart(uint64_t seed, const char *folder)
{
    pid_t child = fork();
    int status = 0;

    ck_assert_int_ge(child, 0);
    if (child == 0) {
        (void)alarm(120);
        run_seed(seed, folder);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    if (status != 0) {
        (void)fprintf(stderr, "seed %" PRIu64 " fails: status %x\n", seed,
                      (unsigned)status);
    }
    ck_assert_int_eq(status, 0);
}

START_TEST(programs_see_a_local_filesystem)
{
    uint64_t first = number_from("MOUNT_SIM_FIRST", 1);
    uint64_t n = number_from("MOUNT_SIM_SEEDS", 16);
    char folder[64];

    is_verbose = getenv("MOUNT_SIM_VERBOSE") != NULL;
    (void)snprintf(folder, sizeof folder, "%s/gabion-mountsim-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    for (uint64_t seed = first; seed < first + n; seed++) {
        run_apart(seed, folder);
    }
    ck_assert_int_eq(rmdir(folder), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_sim");
    TCase *seeds = tcase_create("seeds");

    tcase_add_test(seeds, programs_see_a_local_filesystem);
    tcase_set_timeout(seeds, 100000);
    suite_add_tcase(suite, seeds);
    return run_suite(suite);
}
