#include "transfer/archive/archive.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/sorted.h"
#include "common/terminal/path_print.h"

constexpr unsigned BACKUPS_MAX = 100000;
#define ENCRYPTED " (encrypted)"

DEFINE_ORDER(by_rank, struct backup, b, manifest_rank(b->manifest.id));

static struct backup *find_id(const struct archive *archive,
                              struct backup_id id)
{
    for (size_t i = archive->n_backups; i-- > 0;) {
        if (manifest_rank(archive->backups[i].manifest.id) ==
            manifest_rank(id)) {
            return &archive->backups[i];
        }
    }
    return nullptr;
}

static unsigned file_of(const char *suffix)
{
    if (strcmp(suffix, MANIFEST_COMPLETE) == 0) {
        return BACKUP_HAS_MANIFEST;
    }
    if (strcmp(suffix, MANIFEST_PARTIAL) == 0) {
        return BACKUP_HAS_PARTIAL;
    }
    if (strcmp(suffix, MANIFEST_EXPIRED) == 0) {
        return BACKUP_HAS_EXPIRED;
    }
    return *suffix == '\0' ? BACKUP_HAS_FOLDER : 0;
}

static int note_file(void *context, const char *name, uint64_t)
{
    struct archive *archive = context;
    struct backup_id id;
    const char *suffix = manifest_parse_name(name, &id);
    struct backup *backup;

    if (suffix == nullptr || file_of(suffix) == 0 || id.number == 0 ||
        id.number > INT32_MAX) {
        return 0;
    }
    backup = find_id(archive, id);
    if (backup == nullptr) {
        if (archive->n_backups == BACKUPS_MAX ||
            ARRAY_GROW(&archive->backups, archive->n_backups) != 0) {
            return -ENOMEM;
        }
        backup = &archive->backups[archive->n_backups++];
        *backup = (struct backup){ .manifest.id = id, .state = BACKUP_DAMAGED };
    }
    backup->files |= file_of(suffix);
    return 0;
}

static int read_manifest(struct archive *archive,
                         struct backup *backup,
                         struct errmsg *msg)
{
    struct store *store = archive->store;
    bool is_finished = (backup->files & BACKUP_HAS_MANIFEST) != 0;
    const struct backup_id id = backup->manifest.id;
    const struct stored_name name =
        manifest_name(id, is_finished ? MANIFEST_COMPLETE : MANIFEST_PARTIAL);
    struct store_buffer text = { 0 };
    int rc = store->get(store, name.text, MANIFEST_SIZE_MAX, &text, msg);

    if (rc == 0) {
        rc = manifest_load(&text, &backup->manifest, &backup->is_repaired);
    }
    free(text.data);
    if (rc == -EPROTONOSUPPORT) {
        errmsg_set(msg, "%s/%s has a newer format: upgrade Gabion",
                   store->location, name.text);
        return rc;
    }
    if (rc != 0 && rc != -EBADMSG && rc != -EFBIG && rc != -ENOENT) {
        backup->state = is_finished ? BACKUP_UNAVAILABLE : BACKUP_UNFINISHED;
        archive->refusal = *msg;
        return store_is_file_error(rc) ? 0 : rc;
    }
    backup->state = is_finished ? BACKUP_COMPLETE : BACKUP_UNFINISHED;
    if (rc != 0 || manifest_rank(backup->manifest.id) != manifest_rank(id)) {
        manifest_close(&backup->manifest);
        backup->manifest.id = id;
        backup->state = is_finished ? BACKUP_DAMAGED : BACKUP_UNFINISHED;
    }
    return 0;
}

/* Only a finished backup becomes a base. If that appears to be unfinished, it
 * has lost its manifest. */
void archive_link_chains(struct archive *archive)
{
    for (size_t i = 0; i < archive->n_backups; i++) {
        struct backup *backup = &archive->backups[i];
        struct backup *base = find_id(archive, backup->manifest.base);

        backup->base = base;
        if (base != nullptr && !backup_is_finished(base)) {
            base->state = BACKUP_DAMAGED;
        }
        if (backup->state != BACKUP_COMPLETE) {
            continue;
        }
        if (backup->manifest.base.number == 0) {
            backup->chain_length = 1;
        } else if (base != nullptr && base->chain_length > 0) {
            backup->chain_length = base->chain_length + 1;
        }
    }
}

int archive_init(struct archive *archive,
                 struct store *store,
                 struct errmsg *msg)
{
    int rc;

    *archive = (struct archive){ .store = store };
    rc = store->list(store, "", note_file, archive, msg);
    if (rc != 0 || archive->n_backups == 0) {
        return rc;
    }
    SORT(archive->backups, archive->n_backups, by_rank);
    for (size_t i = 0; rc == 0 && i < archive->n_backups; i++) {
        struct backup *backup = &archive->backups[i];

        if ((backup->files & (BACKUP_HAS_EXPIRED | BACKUP_HAS_MANIFEST)) ==
            BACKUP_HAS_EXPIRED) {
            backup->state = BACKUP_EXPIRED;
        } else if (backup->files != BACKUP_HAS_FOLDER) {
            rc = read_manifest(archive, backup, msg);
        }
    }
    archive_link_chains(archive);
    return rc;
}

void archive_close(struct archive *archive)
{
    for (size_t i = 0; i < archive->n_backups; i++) {
        manifest_close(&archive->backups[i].manifest);
    }
    free(archive->backups);
    *archive = (struct archive){ 0 };
}

void backup_print_snapshot(const struct backup *backup, FILE *file)
{
    path_print(backup->manifest.path, file);
    (void)fputc('@', file);
    path_print(backup->manifest.name, file);
    if (backup->manifest.key_id != 0) {
        (void)fputs(ENCRYPTED, file);
    }
}

/* Whether `text` is what backup_print_snapshot() prints, or its PATH@NAME. */
static bool is_listed_as(const struct backup *backup, const char *text)
{
    size_t length = strlen(text);
    char *listed = nullptr;
    size_t size = 0;
    FILE *file = open_memstream(&listed, &size);
    bool is_equal;

    if (file == nullptr) {
        return false;
    }
    backup_print_snapshot(backup, file);
    is_equal = fclose(file) == 0 && strncmp(listed, text, length) == 0 &&
               (size == length || (backup->manifest.key_id != 0 &&
                                   strcmp(listed + length, ENCRYPTED) == 0));
    free(listed);
    return is_equal;
}

/* Neither an id nor the name of a snapshot has an '@'. */
static bool is_called(const struct backup *backup, const char *name)
{
    if (strchr(name, '@') != nullptr) {
        return backup->manifest.origin != 0 && is_listed_as(backup, name);
    }
    return strcmp(name, backup->manifest.name) == 0 ||
           strcmp(name, manifest_name(backup->manifest.id, "").text) == 0;
}

int archive_find(const struct archive *archive,
                 const char *name,
                 struct backup **ret_backup,
                 struct errmsg *msg)
{
    for (size_t i = archive->n_backups; i-- > 0;) {
        struct backup *backup = &archive->backups[i];

        if (backup_is_finished(backup) &&
            (name == nullptr || is_called(backup, name))) {
            *ret_backup = backup;
            return 0;
        }
    }
    if (name != nullptr && *archive->refusal.text != '\0') {
        errmsg_set(msg, "no backup of '%s' can be read now: %s", name,
                   archive->refusal.text);
    } else if (name != nullptr) {
        errmsg_set(
            msg,
            "%s has no backup of a snapshot '%s': see gabion verify --list",
            archive->store->location, name);
    } else {
        errmsg_set(msg, "%s has no finished backup of gabion send --to",
                   archive->store->location);
    }
    return -ENOENT;
}

bool archive_expect(struct archive *archive, uint64_t rank)
{
    bool is_found = rank == 0;

    for (size_t i = 0; i < archive->n_backups; i++) {
        struct backup *backup = &archive->backups[i];
        bool is_expected = manifest_rank(backup->manifest.id) == rank;

        is_found |= backup_is_finished(backup) &&
                    (is_expected || backup->manifest.id.number > rank >> 32);
        if (is_expected && backup->state == BACKUP_UNFINISHED) {
            backup->state = BACKUP_DAMAGED;
        }
    }
    return is_found;
}

struct backup *archive_newest_complete(const struct archive *archive)
{
    for (size_t i = archive->n_backups; i-- > 0;) {
        if (archive->backups[i].state == BACKUP_COMPLETE) {
            return &archive->backups[i];
        }
    }
    return nullptr;
}

struct backup *archive_chain_member(struct backup *last, size_t index)
{
    assert(index < last->chain_length);
    while (last->chain_length > index + 1) {
        last = last->base;
    }
    return last;
}

struct census {
    const struct manifest *manifest; /* borrowed */
    uint32_t n_parts;
    uint64_t size;
};

static int count_part(void *context, const char *name, uint64_t size)
{
    struct census *census = context;

    if (manifest_has_part(census->manifest, name)) {
        census->n_parts++;
        census->size += size;
    }
    return 0;
}

int archive_check_parts(const struct archive *archive,
                        struct backup *backup,
                        struct errmsg *msg)
{
    const struct manifest *manifest = &backup->manifest;
    const struct stored_name folder = manifest_name(manifest->id, "");
    uint32_t n_parts = manifest_n_parts(manifest);
    struct census census = { .manifest = manifest };
    struct store *store = archive->store;
    int rc;

    if (backup->has_all_parts) {
        return 0;
    }
    rc = store->list(store, folder.text, count_part, &census, msg);
    if (rc == 0 && census.n_parts != n_parts) {
        errmsg_set(msg,
                   "parts of the backup of %s are missing: %s/%s has %" PRIu32
                   " of %" PRIu32,
                   manifest->name, store->location, folder.text, census.n_parts,
                   n_parts);
        rc = -EBADMSG;
    } else if (rc == 0 && census.size != manifest->size) {
        errmsg_set(msg,
                   "a part of the backup of %s is truncated or altered: %s/%s "
                   "has %" PRIu64 " bytes instead of %" PRIu64,
                   manifest->name, store->location, folder.text, census.size,
                   manifest->size);
        rc = -EBADMSG;
    }
    backup->has_all_parts = rc == 0;
    return rc;
}

int archive_check_chain(const struct archive *archive,
                        struct backup *backup,
                        struct errmsg *msg)
{
    struct backup_id id = backup->manifest.id;

    while (backup != nullptr && backup->state == BACKUP_COMPLETE) {
        int rc = archive_check_parts(archive, backup, msg);

        id = backup->manifest.base;
        if (rc != 0 || id.number == 0) {
            return rc != -EBADMSG && store_is_file_error(rc) ? -ENOMEDIUM : rc;
        }
        backup = backup->base;
    }
    if (backup != nullptr && backup->state == BACKUP_UNAVAILABLE) {
        errmsg_set(msg, "the backup %s cannot be read now: %s",
                   manifest_name(id, "").text, archive->refusal.text);
        return -ENOMEDIUM;
    }
    errmsg_set(msg, "%s/%s is %s", archive->store->location,
               manifest_name(id, MANIFEST_COMPLETE).text,
               backup != nullptr && (backup->files & BACKUP_HAS_MANIFEST) != 0
                   ? "damaged"
                   : "missing");
    return -EBADMSG;
}
