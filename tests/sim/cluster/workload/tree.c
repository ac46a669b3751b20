#include "tests/sim/cluster/workload/tree.h"

#include <assert.h>
#include <string.h>

#include "tests/sim/cluster/workload/names.h"
#include "tests/sim/cluster/workload/work.h"

constexpr int TOPS_MAX = 5;
constexpr unsigned NEWS_MAX = 4;

static struct handle root = { .path = WORK_DIRECTORY, .fd = -1 };
static struct top tops[TOPS_MAX];
static unsigned n_tops;
static struct place news[NEWS_MAX]; /* by machine */
static unsigned n_names;
static unsigned loyalty; /* an actor moves at one of this many picks */

static struct handle make_permanent(const struct place *place,
                                    struct inode *inode)
{
    struct handle handle = { .inode = inode, .fd = -1 };

    if (inode == nullptr) {
        sim_fail("no progress", "cannot create %s", place->path);
    }
    memcpy(handle.path, place->path, sizeof handle.path);
    return handle;
}

struct handle tree_add_directory(struct actor *actor, const char *name)
{
    struct place place = place_in(&root, name);

    return make_permanent(&place, names_make(actor, &place, S_IFDIR));
}

struct handle tree_add_file(struct actor *actor,
                            const struct handle *directory,
                            const char *name)
{
    struct place place = place_in(directory, name);
    struct handle permanent;
    struct handle file;

    (void)names_open(actor, &place, O_RDWR | O_CREAT | O_EXCL, &file);
    permanent = make_permanent(&place, file.inode);
    (void)handle_close(actor, &file);
    return permanent;
}

void tree_create(struct actor *actor)
{
    root.inode = inode_new(S_IFDIR, &actor->rng);
    root.inode->creation = actor_begin(actor, "mkdir %s", root.path);
    (void)actor_end(actor, root.inode->creation, nullptr,
                    sys_mkdir(actor->program, root.path, INITIAL_MODE));
    n_tops = (unsigned)choose("work.directories", 2, TOPS_MAX);
    n_names = (unsigned)choose("work.names", 1, 3);
    loyalty = (unsigned)choose_scale("work.loyalty", 2, 30);
    for (unsigned i = 0; i < n_tops; i++) {
        const char name[] = { 't', (char)('0' + i), '\0' };

        tops[i].directory = tree_add_directory(actor, name);
        tops[i].directory.inode->is_in_tree = true;
        tops[i].file = tree_add_file(actor, &tops[i].directory, "data");
        tops[i].lock = tree_add_file(actor, &tops[i].directory, "lock");
    }
}

bool tree_open(struct actor *actor,
               const struct handle *permanent,
               int flags,
               struct handle *ret_handle)
{
    struct call *call = actor_begin(actor, "open %s", permanent->path);
    int fd = sys_open(actor->program, permanent->path, flags, 0);

    handle_init(ret_handle, call, fd, flags);
    ret_handle->inode = fd >= 0 ? permanent->inode : nullptr;
    return actor_end(actor, call, nullptr, fd);
}

unsigned tree_count(void)
{
    return n_tops;
}

const struct top *tree_get(unsigned index)
{
    assert(index < n_tops);
    return &tops[index];
}

const struct top *tree_pick_top(struct actor *actor)
{
    if (actor_one_in(actor, loyalty)) {
        actor->top = actor_pick(actor, n_tops);
    }
    return &tops[actor->top];
}

const struct handle *tree_pick_directory(struct actor *actor)
{
    return actor_one_in(actor, 3) && actor->directory.inode != nullptr
               ? &actor->directory
               : &tree_pick_top(actor)->directory;
}

struct place tree_pick_place(struct actor *actor, bool is_directory)
{
    const char name[] = {
        (char)((is_directory ? 'x' : 'a') + actor_pick(actor, n_names)), '\0'
    };

    return place_in(tree_pick_directory(actor), name);
}

void tree_note_change(const struct actor *actor, const struct place *place)
{
    if (place->is_fixed) {
        news[actor->mount->machine->number % NEWS_MAX] = *place;
    }
}

struct place tree_pick_news(struct actor *actor)
{
    const struct place *place =
        &news[mounts_get(actor_pick(actor, mounts_count()))->machine->number %
              NEWS_MAX];

    return place->cell != nullptr ? *place : tree_pick_place(actor, false);
}

struct place tree_private_place(const struct handle *directory)
{
    static unsigned n_places;
    struct place place;
    char name[16];

    (void)snprintf(name, sizeof name, "p%u", ++n_places);
    place = place_in(directory, name);
    place.is_private = true;
    return place;
}
