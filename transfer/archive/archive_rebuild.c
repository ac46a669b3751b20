#include "transfer/archive/archive_rebuild.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/sorted.h"

/* A stray name must not cost gigabytes of memory. */
constexpr uint32_t PARTS_MAX = UINT32_C(1) << 24;

struct listing {
    uint64_t *ranks; /* owned: each part's index and run, as manifest_rank() */
    size_t n_ranks;
    uint64_t size;
};

static int note_part(void *context, const char *name, uint64_t size)
{
    struct listing *listing = context;
    struct backup_id part;
    const char *suffix = manifest_parse_name(name, &part);

    if (suffix == nullptr || *suffix != '\0' || part.number >= PARTS_MAX) {
        return 0;
    }
    if (ARRAY_GROW(&listing->ranks, listing->n_ranks) != 0) {
        return -ENOMEM;
    }
    listing->ranks[listing->n_ranks++] = manifest_rank(part);
    listing->size += size;
    return 0;
}

/* A missing part joins the run of the next one.
 * Errors: also -EBADMSG there are none, or two runs have written the same */
static int find_parts(struct store *store,
                      struct manifest *manifest,
                      struct errmsg *msg)
{
    struct listing listing = { 0 };
    int rc = store->list(store, manifest_name(manifest->id, "").text, note_part,
                         &listing, msg);

    if (listing.n_ranks == 0) {
        return rc != 0 ? rc : -EBADMSG;
    }
    SORT(listing.ranks, listing.n_ranks, by_u64);
    for (size_t i = 0; rc == 0 && i < listing.n_ranks; i++) {
        uint64_t index = listing.ranks[i] >> 32;

        rc = index < manifest_n_parts(manifest) ? -EBADMSG : 0;
        while (rc == 0 && manifest_n_parts(manifest) <= index) {
            rc = manifest_add_part(manifest, (uint32_t)listing.ranks[i], 0);
        }
    }
    manifest->size = listing.size;
    free(listing.ranks);
    return rc;
}

/* Errors: -EBADMSG the archive lacks the base */
static int take_header(const struct archive *archive,
                       const struct stream_header *header,
                       struct manifest *manifest)
{
    manifest->origin = header->origin;
    manifest->created_ms = header->created_ms;
    manifest->key_id = header->is_encrypted; /* the frames check the key */
    memcpy(manifest->name, header->name, sizeof manifest->name);
    memcpy(manifest->path, header->path, sizeof manifest->path);
    for (size_t i = 0; i < archive->n_backups; i++) {
        const struct manifest *base = &archive->backups[i].manifest;

        if (archive->backups[i].state == BACKUP_COMPLETE &&
            base->id.number < manifest->id.number &&
            base->origin == header->base_origin) {
            manifest->base = base->id;
        }
    }
    return header->base_origin != 0 && manifest->base.number == 0 ? -EBADMSG
                                                                  : 0;
}

static int rebuild(const struct archive *archive,
                   struct part_reader reader,
                   struct backup *backup,
                   struct errmsg *msg)
{
    struct manifest manifest = { .id = backup->manifest.id };
    int rc = find_parts(archive->store, &manifest, msg);

    reader.is_selective = true;
    rc = rc != 0 ? rc : part_reader_open_parts(&reader, &manifest, msg);
    if (rc == 0) {
        rc = take_header(archive, stream_reader_header(reader.stream),
                         &manifest);
    }
    rc = part_reader_close(&reader, rc, msg);
    if (rc != 0) {
        manifest_close(&manifest);
        return store_is_file_error(rc) && rc != -EPROTONOSUPPORT ? 0 : rc;
    }
    manifest_close(&backup->manifest);
    backup->manifest = manifest;
    backup->state = BACKUP_COMPLETE;
    backup->is_repaired = true;
    return 0;
}

int archive_rebuild(struct archive *archive,
                    const struct part_reader *reader,
                    struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < archive->n_backups; i++) {
        if (archive->backups[i].state == BACKUP_DAMAGED) {
            rc = rebuild(archive, *reader, &archive->backups[i], msg);
        }
    }
    archive_link_chains(archive);
    return rc;
}
