#include "tests/sim/cluster/workload/steps.h"

#include <stdlib.h>

#include "tests/sim/cluster/mount/trap.h"
#include "tests/sim/cluster/workload/attributes.h"
#include "tests/sim/cluster/workload/data.h"
#include "tests/sim/cluster/workload/documents.h"
#include "tests/sim/cluster/workload/filesystem.h"
#include "tests/sim/cluster/workload/locks.h"
#include "tests/sim/cluster/workload/logfile.h"
#include "tests/sim/cluster/workload/names.h"
#include "tests/sim/cluster/workload/tree.h"

constexpr unsigned PAGE_BYTES = 4096;

static unsigned permanent_percent; /* of the files that programs open */

/* -------------------------------------------------------------- open files */

static bool open_file(struct actor *actor, int flags, struct handle *ret_handle)
{
    struct place place = tree_pick_place(actor, false);

    flags |= actor_one_in(actor, 5) ? O_DIRECT : 0;
    flags |= actor_one_in(actor, 12) ? O_SYNC : 0;
    if (actor_pick(actor, 100) < permanent_percent) {
        return tree_open(actor, &tree_pick_top(actor)->file, flags & ~O_CREAT,
                         ret_handle);
    }
    return names_open(actor, &place, flags, ret_handle);
}

/* One of the files that the actor keeps open, or NULL. */
static struct handle *pick_file(struct actor *actor)
{
    struct handle *file = &actor->files[actor_pick(actor, ACTOR_FILES)];

    return file->inode != nullptr || open_file(actor, O_RDWR | O_CREAT, file)
               ? file
               : nullptr;
}

static void reopen(struct actor *actor, struct handle *file)
{
    struct place place = tree_pick_news(actor);

    (void)handle_close(actor, file);
    (void)names_open(actor, &place, O_RDWR, file);
}

static void read_some(struct actor *actor, struct handle *file)
{
    data_read(actor, file,
              actor_one_in(actor, 2) ? WHOLE_FILE : data_pick_span(actor));
}

static void write_some(struct actor *actor, struct handle *file)
{
    do {
        (void)data_write(actor, file, data_pick_span(actor));
    } while (actor_one_in(actor, 3));
}

/* As a rank of a parallel job does. */
static void write_strided(struct actor *actor, struct handle *file)
{
    unsigned stride = 2 + file->inode->tag % 2;

    for (unsigned i = actor->number % stride;
         i < RECORDS_MAX && !file->has_failed; i += stride) {
        (void)data_write(actor, file, (struct span){ i, i + 1 });
    }
}

static void sync_file(struct actor *actor, struct handle *file)
{
    if (!actor_one_in(actor, 4)) {
        write_some(actor, file);
    }
    (void)handle_sync(actor, file);
}

static void truncate_file(struct actor *actor, struct handle *file)
{
    data_truncate(actor, file, data_pick_span(actor).first);
}

static void allocate(struct actor *actor, struct handle *file)
{
    static const int modes[] = { 0, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                 FALLOC_FL_ZERO_RANGE };
    int mode = modes[actor_pick(actor, sizeof modes / sizeof *modes)];

    data_allocate(actor, file, mode, data_pick_span(actor));
}

static void seek(struct actor *actor, struct handle *file)
{
    unsigned first = data_pick_span(actor).first;

    (actor_one_in(actor, 2) ? data_seek : data_seek_hole)(actor, file, first);
}

static void copy_range(struct actor *actor, struct handle *file)
{
    struct span span =
        actor_one_in(actor, 3) ? WHOLE_FILE : data_pick_span(actor);

    for (unsigned i = 0; i < ACTOR_FILES; i++) {
        const struct inode *source = actor->files[i].inode;

        if (source != nullptr && source != file->inode &&
            source->record_size == file->inode->record_size) {
            data_copy(actor, &actor->files[i],
                      actor_pick(actor, span.first + 1), file, span);
            return;
        }
    }
}

static void link_file(struct actor *actor, struct handle *file)
{
    struct place place = tree_pick_place(actor, false);

    names_link(actor, file, &place);
}

/* Replace an open file by one without a name, which the later steps then use.
 * The old one may be such a file too, and may get a name in the end. */
static void open_nameless(struct actor *actor)
{
    struct handle *file = &actor->files[actor_pick(actor, ACTOR_FILES)];
    const struct handle *directory = &tree_pick_top(actor)->directory;

    if (file->inode != nullptr) {
        read_some(actor, file);
        (actor_one_in(actor, 2) ? sync_file : attributes_stat)(actor, file);
        link_file(actor, file);
        (void)handle_close(actor, file);
    }
    if (actor_one_in(actor, 3)) {
        struct place place = tree_private_place(directory);

        (void)names_open(actor, &place, O_RDWR | O_CREAT | O_EXCL, file);
        (void)names_remove(actor, &place, false);
    } else {
        (void)names_open_draft(actor, directory, file);
    }
    if (file->inode != nullptr) {
        write_some(actor, file);
    }
}

static void use_attributes(struct actor *actor, struct handle *file)
{
    struct handle directory = *tree_pick_directory(actor);
    struct handle *handle = actor_one_in(actor, 4) ? &directory : file;

    (actor_one_in(actor, 2) ? attributes_change : attributes_stat)(actor,
                                                                   handle);
}

static void use_xattrs(struct actor *actor, struct handle *file)
{
    struct handle directory = *tree_pick_directory(actor);
    struct handle *handle = actor_one_in(actor, 4) ? &directory : file;

    (actor_one_in(actor, 2) ? attributes_change_xattr
                            : attributes_read_xattrs)(actor, handle);
}

/* ------------------------------------------------------------------- names */

static void stat_name(struct actor *actor)
{
    struct place place = tree_pick_place(actor, actor_one_in(actor, 4));
    struct stat stat;

    (void)names_stat(actor, &place, &stat);
}

static void list(struct actor *actor)
{
    struct sys_entry *entries;

    (void)names_list(actor, tree_pick_directory(actor), &entries);
    free(entries);
}

static void unlink_name(struct actor *actor)
{
    struct place place = tree_pick_place(actor, false);

    if (names_remove(actor, &place, false)) {
        tree_note_change(actor, &place);
    }
}

/* Files cannot be opened under that name meanwhile, so it is often brief. */
static void make_special(struct actor *actor, mode_t type)
{
    struct place place = tree_pick_place(actor, false);
    struct stat stat;

    if (actor_one_in(actor, 2)) {
        (void)names_remove(actor, &place, false);
    }
    if (names_make(actor, &place, type) != nullptr && !actor_one_in(actor, 3)) {
        (void)names_stat(actor, &place, &stat);
        (void)names_remove(actor, &place, false);
    }
}

static void make_symlink(struct actor *actor)
{
    make_special(actor, S_IFLNK);
}

static void make_fifo(struct actor *actor)
{
    make_special(actor, S_IFIFO);
}

static void rename_any(struct actor *actor, bool is_directory)
{
    static const unsigned flags[] = { 0, 0, RENAME_NOREPLACE, RENAME_EXCHANGE };
    struct place from = tree_pick_place(actor, is_directory);
    struct place to = tree_pick_place(actor, is_directory);

    while (to.cell == from.cell) {
        to = tree_pick_place(actor, is_directory);
    }
    if (names_rename(actor, &from, &to,
                     flags[actor_pick(actor, sizeof flags / sizeof *flags)]) &&
        !is_directory) {
        tree_note_change(actor, &to);
    }
}

static void rename_file(struct actor *actor)
{
    rename_any(actor, false);
}

static void use_directories(struct actor *actor)
{
    struct place place = tree_pick_place(actor, true);
    struct handle entered;

    switch (actor_pick(actor, 5)) {
    case 0:
        (void)names_make(actor, &place, S_IFDIR);
        break;
    case 1:
        (void)names_remove(actor, &place, true);
        break;
    case 2:
        (void)names_open(actor, &place, O_RDONLY | O_DIRECTORY, &entered);
        (void)handle_close(actor, &actor->directory);
        actor->directory = entered;
        break;
    default:
        rename_any(actor, true);
    }
}

static void sync_directory(struct actor *actor)
{
    struct handle directory;

    if (tree_open(actor, &tree_pick_top(actor)->directory,
                  O_RDONLY | O_DIRECTORY, &directory)) {
        (void)handle_sync(actor, &directory);
        (void)handle_close(actor, &directory);
    }
}

/* ------------------------------------------------------------------ idioms */

/* Write an empty file from its start, and close it. */
static bool fill(struct actor *actor, struct handle *file)
{
    unsigned n_records = data_pick_span(actor).end;

    for (struct span span = { 0, 0 };
         span.end < n_records && !file->has_failed;) {
        span.first = span.end;
        span.end += 1 + actor_pick(actor, n_records - span.first);
        (void)data_write(actor, file, span);
    }
    if (actor_one_in(actor, 6)) {
        (void)handle_sync(actor, file);
    }
    if (actor_one_in(actor, 6)) {
        attributes_change(actor, file);
    }
    return handle_close(actor, file) && !file->has_failed;
}

static bool write_new(struct actor *actor, const struct place *place)
{
    struct handle file;
    struct inode *inode;

    if (!names_open(actor, place, O_WRONLY | O_CREAT | O_EXCL, &file)) {
        return false;
    }
    inode = file.inode;
    if (!fill(actor, &file)) {
        return false;
    }
    inode->is_promised = place->is_fixed;
    return true;
}

static void create(struct actor *actor)
{
    struct place place = tree_pick_place(actor, false);

    if (write_new(actor, &place)) {
        tree_note_change(actor, &place);
    }
}

static void read_whole(struct actor *actor)
{
    struct handle file = tree_pick_top(actor)->file;

    if (actor->program == nullptr) {
        data_read(actor, &file, WHOLE_FILE);
    } else if (open_file(actor, O_RDONLY, &file)) {
        data_read(actor, &file, WHOLE_FILE);
        (void)handle_close(actor, &file);
    }
}

/* As an editor does that saves in place. */
static void edit(struct actor *actor)
{
    struct place place = tree_pick_news(actor);
    struct handle file;

    if (names_open(actor, &place, O_RDWR | O_CREAT, &file)) {
        data_read(actor, &file, WHOLE_FILE);
        thread_sleep(rng_scale(&actor->rng, 30 * MILLISECOND, 2 * SECOND));
        write_some(actor, &file);
        (void)handle_sync(actor, &file);
        (void)handle_close(actor, &file);
    }
}

static void rewrite(struct actor *actor)
{
    struct handle file;

    if (data_open_empty(actor, &tree_pick_top(actor)->file, &file)) {
        (void)fill(actor, &file);
    }
}

static void append(struct actor *actor)
{
    struct handle file;

    if (open_file(actor, O_WRONLY | O_APPEND | O_CREAT, &file) &&
        PAGE_BYTES % file.inode->record_size == 0) {
        data_append(actor, &file);
    }
    (void)handle_close(actor, &file);
}

static void write_and_rename(struct actor *actor)
{
    struct place draft = tree_private_place(&tree_pick_top(actor)->directory);
    struct place place = tree_pick_place(actor, false);

    if (!write_new(actor, &draft) || !names_rename(actor, &draft, &place, 0)) {
        (void)names_remove(actor, &draft, false);
    } else {
        tree_note_change(actor, &place);
    }
}

/* Write a new private file, and remove the one that it supersedes. */
static bool supersede(struct actor *actor,
                      struct place *old,
                      const struct top *top)
{
    struct place place = tree_private_place(&top->directory);

    if (!write_new(actor, &place)) {
        (void)names_remove(actor, &place, false);
        return false;
    }
    if (old->cell != nullptr) {
        (void)names_remove(actor, old, false);
    }
    *old = place;
    return true;
}

/* As gzip(1) does. */
static void convert(struct actor *actor)
{
    struct handle original;

    if (actor->result.cell != nullptr &&
        names_open(actor, &actor->result, O_RDONLY, &original)) {
        data_read(actor, &original, WHOLE_FILE);
        (void)handle_close(actor, &original);
    }
    (void)supersede(actor, &actor->result, tree_pick_top(actor));
}

static void work_and_announce(struct actor *actor)
{
    if (supersede(actor, &actor->result, tree_pick_top(actor))) {
        (void)supersede(actor, &actor->marker, tree_get(0));
    }
}

/* ---------------------------------------------------------------- the table */

static struct kind {
    const char *name;
    unsigned weight;
    bool suits_gateway;
    void (*take)(struct actor *actor);
    void (*take_on_file)(struct actor *actor, struct handle *file);
} kinds[] = {
    { "reopen", 4, .take_on_file = reopen },
    { "read", 6, .take_on_file = read_some },
    { "write", 6, .take_on_file = write_some },
    { "write_strided", 1, .take_on_file = write_strided },
    { "fsync", 3, .take_on_file = sync_file },
    { "truncate", 2, .take_on_file = truncate_file },
    { "allocate", 1, .take_on_file = allocate },
    { "seek", 1, .take_on_file = seek },
    { "copy_range", 2, .take_on_file = copy_range },
    { "link", 2, .take_on_file = link_file },
    { "attributes", 3, .take_on_file = use_attributes },
    { "xattrs", 2, .take_on_file = use_xattrs },
    { "statx", 1, .take_on_file = attributes_statx },
    { "flags", 1, .take_on_file = attributes_use_flags },
    { "nameless", 5, .take = open_nameless },
    { "statfs", 1, .take = filesystem_stat },
    { "syncfs", 1, .take = filesystem_sync },
    { "mknod", 1, .take = make_fifo },
    { "stat", 3, .take = stat_name },
    { "list", 4, .take = list, .suits_gateway = true },
    { "unlink", 3, .take = unlink_name, .suits_gateway = true },
    { "symlink", 1, .take = make_symlink },
    { "rename", 3, .take = rename_file },
    { "directories", 6, .take = use_directories },
    { "fsync_directory", 1, .take = sync_directory },
    { "create", 3, .take = create },
    { "read_whole", 3, .take = read_whole, .suits_gateway = true },
    { "edit", 3, .take = edit },
    { "rewrite", 1, .take = rewrite },
    { "append", 2, .take = append },
    { "write_and_rename", 3, .take = write_and_rename },
    { "convert", 2, .take = convert },
    { "announce", 2, .take = work_and_announce },
    { "lock", 2, .take = locks_step },
    { "lock_name", 1, .take = locks_step_on_name },
    { "logfile_append", 2, .take = logfile_append },
    { "logfile_read", 1, .take = logfile_read },
    { "put", 2, .take = documents_put, .suits_gateway = true },
    { "get", 2, .take = documents_get, .suits_gateway = true },
    { "delete", 1, .take = documents_delete, .suits_gateway = true },
};

static unsigned total_weight;

void steps_choose(void)
{
    unsigned percent =
        (unsigned)choose("work.variety", traps_are_used() ? 75 : 30, 90);

    permanent_percent = (unsigned)choose_scale("work.permanent_percent", 5, 90);
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        char *name = sim_format("op.%s", kinds[i].name);
        struct rng rng = rng_named(name, 1);

        kinds[i].weight *=
            choose_flag(name, percent) ? (unsigned)rng_scale(&rng, 1, 6) : 0;
        total_weight += kinds[i].weight;
        free(name);
    }
}

void steps_close(struct actor *actor)
{
    for (unsigned i = 0; i < ACTOR_FILES; i++) {
        (void)handle_close(actor, &actor->files[i]);
    }
    (void)handle_close(actor, &actor->directory);
    (void)handle_close(actor, &actor->log);
}

void steps_take(struct actor *actor)
{
    const struct kind *kind = kinds;
    struct handle *file;

    if (total_weight == 0) {
        return;
    }
    for (unsigned n = actor_pick(actor, total_weight); n >= kind->weight;
         kind++) {
        n -= kind->weight;
    }
    if (actor->program == nullptr && !kind->suits_gateway) {
        return;
    }
    if (kind->take != nullptr) {
        kind->take(actor);
    } else if ((file = pick_file(actor)) != nullptr) {
        kind->take_on_file(actor, file);
    }
    /* A program that ends lets its mount be unmounted, or recover. */
    if (actor_one_in(actor, actor->failed != nullptr ? 3 : 40)) {
        steps_close(actor);
    }
}
