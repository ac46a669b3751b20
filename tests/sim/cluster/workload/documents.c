/* A gateway cannot give a file a tag. So each version is an inode of the model
 * with one record, and a reader recognizes it by the stamp of that. */
#include "tests/sim/cluster/workload/documents.h"

#include <errno.h>
#include <stdlib.h>

#include "tests/sim/cluster/workload/data.h"
#include "tests/sim/cluster/workload/names.h"
#include "tests/sim/cluster/workload/stamp.h"
#include "tests/sim/cluster/workload/tree.h"

constexpr unsigned N_DOCUMENTS = 3;

static struct handle directory;
static struct handle drafts;
static size_t size_max;

void documents_create(struct actor *actor)
{
    directory = tree_add_directory(actor, "documents");
    drafts = tree_add_directory(actor, "drafts");
    size_max = (size_t)choose_scale("work.document_size", 8192, STAMP_SIZE_MAX);
}

static struct place place_of(unsigned index)
{
    const char name[] = { (char)('a' + index), '\0' };

    return place_in(&directory, name);
}

static void put_whole(struct actor *actor,
                      const struct place *place,
                      size_t size,
                      bool is_exclusive)
{
    struct inode *inode = inode_new(S_IFREG, &actor->rng);
    struct call *call = actor_begin(actor, "put %s", place->cell->name);
    struct version *version = cell_set(place->cell, call, inode->tag);
    uint32_t stamp = stamp_new(size);
    char *bytes = sim_alloc(size);

    inode->creation = call;
    (void)cell_set(&inode->records[0], call, stamp);
    stamp_fill(stamp, bytes);
    if (names_end(actor, call, place,
                  gateway_put(actor->mount, place->path, bytes, size,
                              is_exclusive))) {
        cell_replace(version, is_exclusive ? values_of(0) : VALUES_ALL);
    }
    free(bytes);
}

static void write_and_rename(struct actor *actor,
                             const struct place *place,
                             size_t size,
                             bool is_exclusive)
{
    struct place draft =
        tree_private_place(actor_one_in(actor, 3) ? &drafts : &directory);
    struct handle file;

    if (!names_open(actor, &draft, O_WRONLY | O_CREAT | O_EXCL, &file)) {
        return;
    }
    file.inode->record_size = size;
    (void)data_write(actor, &file, (struct span){ 0, 1 });
    if (actor_one_in(actor, 4)) {
        (void)handle_sync(actor, &file);
    }
    if (!handle_close(actor, &file) || file.has_failed ||
        !names_rename(actor, &draft, place,
                      is_exclusive ? RENAME_NOREPLACE : 0)) {
        (void)names_remove(actor, &draft, false);
    }
}

/* Give the file its first name. To the model, this one call also writes the
 * data, so no failure may separate the two. */
static bool link_whole(struct actor *actor,
                       struct handle *file,
                       const struct place *place,
                       uint32_t stamp)
{
    struct inode *inode = file->inode;
    struct call *call =
        actor_begin(actor, "link #%u %s", inode->tag, place->cell->name);
    struct version *version = cell_set(place->cell, call, inode->tag);
    int rc;

    inode->creation = call;
    (void)cell_set(&inode->records[0], call, stamp);
    rc = sys_link(actor->program, file->path, place->path);
    if (names_refuse_plaintext(call, rc) ||
        (rc == -EEXIST ? !names_end(actor, call, place, rc)
                       : !actor_end(actor, call, file, rc))) {
        return false;
    }
    cell_replace(version, values_of(0));
    return true;
}

static void write_and_link(struct actor *actor,
                           const struct place *place,
                           size_t size,
                           bool is_exclusive)
{
    struct place first = is_exclusive ? *place : tree_private_place(&directory);
    struct inode *inode = inode_new(S_IFREG, &actor->rng);
    struct call *call = actor_begin(actor, "tmpfile #%u", inode->tag);
    uint32_t stamp = stamp_new(size);
    char *bytes = sim_alloc(size);
    struct handle file;
    int rc;

    inode->creation = call;
    stamp_fill(stamp, bytes);
    program_set_group(actor->program, inode->tag);
    rc = sys_open(actor->program,
                  actor_one_in(actor, 3) ? drafts.path : directory.path,
                  O_TMPFILE | O_WRONLY, INITIAL_MODE);
    handle_init(&file, call, rc, O_WRONLY);
    file.inode = inode;
    rc = rc < 0 ? rc : sys_pwrite(actor->program, file.fd, bytes, size, 0);
    free(bytes);
    if (actor_end(actor, call, &file, rc) && (size_t)rc == size &&
        !actor_one_in(actor, 4) && link_whole(actor, &file, &first, stamp) &&
        !is_exclusive && !names_rename(actor, &first, place, 0)) {
        (void)names_remove(actor, &first, false);
    }
    if (file.fd >= 0) {
        (void)handle_close(actor, &file);
    }
}

void documents_put(struct actor *actor)
{
    struct place place = place_of(actor_pick(actor, N_DOCUMENTS));
    size_t size = (size_t)rng_scale(&actor->rng, 256, (int64_t)size_max);
    bool is_exclusive = actor_one_in(actor, 6);

    if (actor->program == nullptr) {
        put_whole(actor, &place, size, is_exclusive);
    } else if (actor_one_in(actor, 3)) {
        write_and_link(actor, &place, size, is_exclusive);
    } else {
        write_and_rename(actor, &place, size, is_exclusive);
    }
}

static int read_whole(struct actor *actor, const char *path, char *ret_bytes)
{
    int fd;
    int rc;

    if (actor->program == nullptr) {
        return gateway_get(actor->mount, path, ret_bytes, size_max);
    }
    fd = sys_open(actor->program, path, O_RDONLY, 0);
    if (fd < 0) {
        return fd;
    }
    rc = sys_pread(actor->program, fd, ret_bytes, size_max, 0);
    (void)sys_close(actor->program, fd);
    return rc;
}

static void expect_version(const struct place *place,
                           struct call *call,
                           const char *bytes,
                           size_t size)
{
    uint32_t stamp;
    bool is_whole = stamp_parse(bytes, size, &stamp) && stamp != 0;

    for (uint32_t tag = inodes_count(); is_whole && tag > 0; tag--) {
        const struct version *record = inode_get(tag)->records[0].newest;

        if (record != nullptr && record->values.others[0] == stamp) {
            cell_expect(place->cell, call, tag);
            return;
        }
    }
    cell_fail("incomplete document", place->cell, call, (struct values){ 0 });
}

static void get(struct actor *actor, unsigned index)
{
    struct place place = place_of(index);
    struct call *call = actor_begin(actor, "get %s", place.cell->name);
    char *bytes = sim_alloc(size_max);
    int rc = read_whole(actor, place.path, bytes);
    bool is_replaced = rc == -ESTALE && actor->program == nullptr &&
                       cell_may_change(place.cell, call);

    if (!is_replaced && names_end(actor, call, &place, rc)) {
        expect_version(&place, call, bytes, (size_t)rc);
    }
    free(bytes);
}

void documents_get(struct actor *actor)
{
    get(actor, actor_pick(actor, N_DOCUMENTS));
}

void documents_get_all(struct actor *actor)
{
    for (unsigned i = 0; i < N_DOCUMENTS; i++) {
        get(actor, i);
    }
}

void documents_delete(struct actor *actor)
{
    struct place place = place_of(actor_pick(actor, N_DOCUMENTS));

    (void)names_remove(actor, &place, false);
}
