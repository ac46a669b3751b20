#include "tests/sim/cluster/disk/damage.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/disk/journal.h"
#include "tests/sim/cluster/run/report.h"

/* Headers and the latest records are small, but matter most. */
constexpr unsigned EDGE_ONE_IN = 8;

enum file_kind file_kind_of(const char *path)
{
    static const struct {
        const char *pattern;
        enum file_kind kind;
    } rules[] = {
        { "*.seg", FILE_SEGMENT },         { "*damaged*", FILE_OTHER },
        { "*/index[.-]*", FILE_INDEX },    { "*/raft.db*", FILE_RAFT },
        { "*/shard-*", FILE_SHARD },       { "*/superblock*", FILE_IDENTITY },
        { "*/formation*", FILE_IDENTITY }, { "*/map*", FILE_IDENTITY },
    };

    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        if (fnmatch(rules[i].pattern, path, 0) == 0) {
            return rules[i].kind;
        }
    }
    return FILE_OTHER;
}

/* ---------------------------------------------------------------- its making
 */

static bool can_damage(const struct vnode *file, uint64_t offset)
{
    const struct page *page = pages_at(file, offset);

    return offset < file->stored_size && page->stored != nullptr &&
           page->newer == nullptr && !page->is_bad;
}

/* The bits of a byte that are wrong. To flip one again would repair it. */
static uint8_t find_flipped(const struct vnode *file, uint64_t offset)
{
    uint8_t bits = 0;

    for (const struct damage *d = file->volume->disk->damages; d != nullptr;
         d = d->next) {
        bits |= d->vnode == file && d->type == DAMAGE_ROT && d->offset == offset
                    ? d->bit
                    : 0;
    }
    return bits;
}

static struct damage *inflict(struct vnode *file,
                              enum damage_type type,
                              uint64_t offset)
{
    struct disk *disk = file->volume->disk;
    struct damage *damage = sim_alloc(sizeof *damage);
    uint64_t folio_size = disk->folio_pages * SECTOR_SIZE;
    uint64_t folio = offset - offset % folio_size;

    *damage = (struct damage){
        .type = type,
        .path = vnode_path(file),
        .offset = type == DAMAGE_ROT ? offset : offset - offset % SECTOR_SIZE,
        .made_ns = now_ns(),
        .read_ns = NEVER,
        .gone_ns = NEVER,
        .next = disk->damages,
        .vnode = file,
        .bit = (uint8_t)(1u << rng_below(&disk->rng, 8)),
    };
    for (int i = 0; i < 8 && (find_flipped(file, offset) & damage->bit) != 0;
         i++) {
        damage->bit = (uint8_t)(damage->bit << 1 | damage->bit >> 7);
    }
    damage->kind = file_kind_of(damage->path);
    disk->damages = damage;
    disk->harmed_kinds |= damage->kind;
    if (type == DAMAGE_ROT) {
        pages_flip(file, offset, damage->bit);
    } else {
        file->pages[offset / SECTOR_SIZE].is_bad = true;
    }
    pages_evict(file, folio, folio + folio_size);
    file->n_damages++;
    file->was_damaged = true;
    file->version = ++disk->version;
    return damage;
}

/* The offset of the `n`th page that can be damaged, or else the file's size. */
static uint64_t find_page(const struct vnode *file, uint64_t n)
{
    for (uint64_t at = 0; at < file->size; at += SECTOR_SIZE) {
        if (can_damage(file, at) && n-- == 0) {
            return at;
        }
    }
    return file->size;
}

static uint64_t choose_offset(const struct vnode *file, struct rng *rng)
{
    uint64_t n = 0;
    uint64_t at;

    for (at = 0; at < file->size; at += SECTOR_SIZE) {
        n += can_damage(file, at);
    }
    if (rng_one_in(rng, EDGE_ONE_IN)) {
        at = find_page(file, n - 1);
    } else if (rng_one_in(rng, 3)) { /* logs use mostly their beginning */
        at = find_page(file, rng_scale(rng, 1, (int64_t)n) - 1);
    } else {
        at = find_page(file, rng_below(rng, n));
    }
    n = MIN(file->stored_size - at, SECTOR_SIZE);
    return at + rng_below(rng, rng_one_in(rng, EDGE_ONE_IN) ? MIN(n, 64) : n);
}

static struct vnode *choose_file(const struct disk *disk,
                                 unsigned kind,
                                 struct rng *rng)
{
    struct vnode *chosen = nullptr;
    struct vnode *file;
    uint64_t total = 0;

    LIST_FOREACH (file, &disk->volume->vnodes, link) {
        if (file->n_links > 0 && find_page(file, 0) < file->size) {
            char *path = vnode_path(file);
            uint64_t weight = MIN(file->n_allocated, 4);

            if (file_kind_of(path) == kind) {
                total += weight;
                chosen = rng_below(rng, total) < weight ? file : chosen;
            }
            free(path);
        }
    }
    return chosen;
}

/* The kind is chosen first, or nearly all damage would go to the largest. */
struct damage *disk_damage(struct disk *disk,
                           enum damage_type type,
                           unsigned kinds,
                           struct rng *rng)
{
    static const enum file_kind lots[] = {
        FILE_SEGMENT, FILE_SEGMENT, FILE_SEGMENT, FILE_SEGMENT,  FILE_INDEX,
        FILE_RAFT,    FILE_SHARD,   FILE_SHARD,   FILE_IDENTITY, FILE_OTHER,
    };

    while ((kinds & FILE_ANY) != 0) {
        unsigned kind =
            kinds & lots[rng_below(rng, sizeof lots / sizeof *lots)];
        struct vnode *file = kind != 0 ? choose_file(disk, kind, rng) : nullptr;

        if (file != nullptr) {
            return inflict(file, type, choose_offset(file, rng));
        }
        kinds &= ~kind;
    }
    return nullptr;
}

struct damage *disk_damage_at(struct machine *machine,
                              const char *path,
                              uint64_t offset,
                              enum damage_type type)
{
    struct place place;

    return vnode_resolve(files_root(machine), path, true, &place) == 0 &&
                   place.vnode != nullptr && can_damage(place.vnode, offset)
               ? inflict(place.vnode, type, offset)
               : nullptr;
}

/* ----------------------------------------------------------------- its fate */

const struct damage *disk_damages(const struct disk *disk)
{
    return disk->damages;
}

void damage_undo(struct damage *damage)
{
    struct vnode *file = damage->vnode;

    if (file == nullptr) {
        return;
    }
    if (damage->type == DAMAGE_ROT) {
        pages_flip(file, damage->offset, damage->bit);
    } else {
        file->pages[damage->offset / SECTOR_SIZE].is_bad = false;
    }
    file->n_damages--;
    file->version = ++file->volume->disk->version;
    damage->vnode = nullptr;
    damage->gone_ns = now_ns();
}

void disk_undo_unread_damage(struct disk *disk)
{
    for (struct damage *d = disk->damages; d != nullptr; d = d->next) {
        if (d->read_ns == NEVER) {
            damage_undo(d);
        }
    }
}

static struct damage *candidates(const struct vnode *file)
{
    return file->n_damages > 0 ? file->volume->disk->damages : nullptr;
}

static uint64_t end_of(const struct damage *damage)
{
    return damage->offset + (damage->type == DAMAGE_ROT ? 1 : SECTOR_SIZE);
}

void damage_note_read(const struct vnode *file, uint64_t from, uint64_t end)
{
    for (struct damage *d = candidates(file); d != nullptr; d = d->next) {
        if (d->vnode == file && d->read_ns == NEVER && from < end_of(d) &&
            d->offset < end) {
            d->read_ns = now_ns();
            (void)snprintf(d->reader, sizeof d->reader, "%s", thread_name());
        }
    }
}

/* The damage is undone, so that a power cut cannot bring it back. */
void damage_note_write(const struct vnode *file, uint64_t from, uint64_t end)
{
    for (struct damage *d = candidates(file); d != nullptr; d = d->next) {
        if (d->vnode == file && from <= d->offset && end_of(d) <= end) {
            damage_undo(d);
        }
    }
}

/* ------------------------------------------------------------ false reports */

static bool may_have_damage(struct machine *machine, unsigned kinds)
{
    for (const struct disk *disk = files_root(machine)->volume->disk;
         disk != nullptr; disk = disk->next) {
        if ((disk->harmed_kinds & kinds) != 0) {
            return true;
        }
    }
    return false;
}

/* design/integrity.md: "a crash or a power failure does not look like damage".
 * Otherwise a power cut of all nodes could cost all replicas. */
void damage_check_log(const char *line, size_t size)
{
    static const struct {
        const char *words;
        unsigned kinds;
    } reports[] = {
        { "database is damaged file=", FILE_INDEX | FILE_RAFT | FILE_SHARD },
        { "the Raft log is damaged", FILE_RAFT },
        { "the metadata of this node is lost", FILE_RAFT },
        { "blocks are lost segment=", FILE_SEGMENT },
        { "superblock was missing or damaged", FILE_IDENTITY },
        { "damaged file of the data directory file=formation", FILE_IDENTITY },
        { "damaged file of the data directory file=map", FILE_IDENTITY },
    };

    for (size_t i = 0; i < sizeof reports / sizeof *reports; i++) {
        const char *words = reports[i].words;

        if (memmem(line, size, words, strlen(words)) != nullptr &&
            !may_have_damage(process_self()->machine, reports[i].kinds)) {
            sim_fail("damage without a cause", "%.*s", (int)size - 1, line);
        }
    }
}
