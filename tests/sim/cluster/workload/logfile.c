#include "tests/sim/cluster/workload/logfile.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/file_flags.h"
#include "tests/sim/cluster/workload/data.h"
#include "tests/sim/cluster/workload/stamp.h"
#include "tests/sim/cluster/workload/tree.h"

constexpr unsigned LINES_MAX = 256;
constexpr unsigned LOGFILE_BYTES_MAX = 256u << 10;

struct line {
    uint32_t stamp;
    struct call *call; /* borrowed */
    struct cell cell;  /* its offset plus 1; 0: it is missing */
};

static struct handle logfile;
static struct line lines[LINES_MAX];
static unsigned n_lines;
static size_t total_size;
static int64_t line_size_max;
static bool changes_flags;

void logfile_create(struct actor *actor)
{
    struct handle directory = tree_add_directory(actor, "log");

    logfile = tree_add_file(actor, &directory, "logfile");
    line_size_max = choose_scale("work.line_size", 100, 30000);
    changes_flags = choose("work.chattr", 0, 3) == 3;
}

static void append_line(struct actor *actor)
{
    size_t size = (size_t)rng_scale(&actor->rng, STAMP_SIZE_MIN, line_size_max);
    struct line *line;
    char *bytes;
    int rc;

    if (n_lines == LINES_MAX || total_size + size > LOGFILE_BYTES_MAX) {
        return;
    }
    total_size += size;
    line = &lines[n_lines];
    line->stamp = stamp_new(size);
    line->call = data_begin(actor, &actor->log, "append a line to",
                            (struct span){ n_lines, n_lines + 1 });
    cell_init(&line->cell, sim_format("the position of line %u", n_lines++));
    (void)cell_copy(&line->cell, line->call, nullptr, VALUES_NONZERO);
    bytes = sim_alloc(size);
    stamp_fill(line->stamp, bytes);
    rc = sys_pwrite(actor->program, actor->log.fd, bytes, size, 0);
    (void)data_end_write(actor, line->call, &actor->log, rc, size);
    free(bytes);
}

/* No append may be refused or lost because of this. The call itself fails with
 * EBUSY while a lease stays with data that cannot be stored. */
static void change_flags(struct actor *actor)
{
    uint32_t flags = actor_one_in(actor, 3) ? 0 : FILE_FLAG_APPEND;
    struct call *call = actor_begin(actor, "chattr %#x the logfile", flags);
    struct cell *cell = &logfile.inode->attributes[ATTRIBUTE_FLAGS];
    int rc;

    cell_set(cell, call, flags)->is_optional = true;
    rc = sys_set_flags(actor->program, actor->log.fd, flags);
    if (rc == -EBUSY) {
        call_end(call, CALL_REFUSED);
    } else {
        (void)actor_end(actor, call, &actor->log, rc);
    }
}

void logfile_append(struct actor *actor)
{
    if (actor->log.inode == nullptr &&
        !tree_open(actor, &logfile, O_WRONLY | O_APPEND, &actor->log)) {
        return;
    }
    do {
        append_line(actor);
    } while (actor_one_in(actor, 2));
    if (changes_flags && actor_one_in(actor, 4)) {
        change_flags(actor);
    }
    if (actor_one_in(actor, 5)) {
        (void)handle_sync(actor, &actor->log);
    }
    if (actor_one_in(actor, 3)) {
        (void)handle_close(actor, &actor->log);
    }
}

static void expect_lines(struct call *call, const char *bytes, size_t size)
{
    uint32_t positions[LINES_MAX] = { 0 };
    int64_t begun_ns = 0;

    for (size_t offset = 0; offset < size;) {
        uint32_t stamp = stamp_find(bytes + offset, size - offset);
        unsigned i = 0;

        while (i < n_lines && lines[i].stamp != stamp) {
            i++;
        }
        if (i == n_lines) {
            sim_fail("garbled logfile", "%s: no line begins at %zu of %zu",
                     call->mount->name, offset, size);
        }
        if (positions[i] != 0 || call_deadline_ns(lines[i].call) < begun_ns) {
            cell_fail("misplaced append", &lines[i].cell, call,
                      values_of((uint32_t)offset + 1));
        }
        positions[i] = (uint32_t)offset + 1;
        begun_ns = MAX(begun_ns, lines[i].call->begin_ns);
        offset += stamp_size(stamp);
    }
    for (unsigned i = 0; i < n_lines; i++) {
        cell_expect(&lines[i].cell, call, positions[i]);
    }
}

void logfile_read(struct actor *actor)
{
    struct handle file;
    struct call *call;
    char *bytes;
    int rc;

    if (!tree_open(actor, &logfile, O_RDONLY, &file)) {
        return;
    }
    bytes = sim_alloc(LOGFILE_BYTES_MAX);
    call = actor_begin(actor, "read the logfile");
    rc = sys_pread(actor->program, file.fd, bytes, LOGFILE_BYTES_MAX, 0);
    if (actor_end(actor, call, &file, rc)) {
        expect_lines(call, bytes, (size_t)rc);
    }
    free(bytes);
    (void)handle_close(actor, &file);
}
