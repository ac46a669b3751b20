#include "storaged/backup/backup_manifest.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/checksum.h"
#include "common/fd_io.h"
#include "common/local_dir.h"
#include "storaged/meta/db/meta_copy.h"
#include "storaged/state/state_file.h"

#define NAME "backup"

char *backup_manifest_shard_path(const char *dir, uint32_t shard)
{
    char *path;

    return asprintf(&path, "%s/meta/shard-%" PRIu32 ".db", dir, shard) < 0
               ? nullptr
               : path;
}

/* ----------------------------------------------------------------- checksum */

/* Compute the checksum of the chunks' checksums, as nodes do for database
 * copies. */
static int sum(int fd, uint64_t *ret_size, uint32_t *ret_checksum)
{
    off_t end = lseek(fd, 0, SEEK_END);
    size_t n_chunks = end > 0 ? (size_t)((end - 1) / META_COPY_CHUNK + 1) : 0;
    uint32_t *checksums = calloc(n_chunks + 1, sizeof *checksums);
    uint8_t *data = malloc(META_COPY_CHUNK);
    int rc = checksums != nullptr && data != nullptr ? 0 : -ENOMEM;

    if (end < 0 || lseek(fd, 0, SEEK_SET) != 0) {
        rc = -EIO;
    }
    *ret_size = 0;
    for (size_t i = 0; i < n_chunks && rc == 0; i++) {
        ssize_t size = fd_read_all(fd, data, META_COPY_CHUNK);

        if (size < 0) {
            rc = -EIO;
        } else {
            checksums[i] = htole32(checksum_crc32c(data, (size_t)size));
            *ret_size += (size_t)size;
        }
    }
    if (rc == 0) {
        *ret_checksum = meta_copy_total(checksums, n_chunks);
    }
    free(data);
    free(checksums);
    return rc;
}

int backup_manifest_checksum(const char *path,
                             uint64_t *ret_size,
                             uint32_t *ret_checksum)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    int rc = fd >= 0 ? sum(fd, ret_size, ret_checksum) : -errno;

    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

/* --------------------------------------------------------------------- list */

int backup_manifest_save(const char *dir, const Gabion__Backup *list)
{
    return state_file_save_in(dir, NAME, &list->base);
}

static bool is_valid(const Gabion__Backup *list)
{
    return list->cluster != 0 && list->n_shard > 0 &&
           list->n_shard <= SHARDS_MAX;
}

int backup_manifest_load(const char *dir,
                         Gabion__Backup **ret_list,
                         struct errmsg *msg)
{
    ProtobufCMessage *message = nullptr;
    struct errmsg why = { "" };
    int rc = state_file_load_in(dir, NAME, &gabion__backup__descriptor,
                                &message, &why);

    if (rc == 0 && message != nullptr && !is_valid((Gabion__Backup *)message)) {
        errmsg_set(&why, "invalid content");
        protobuf_c_message_free_unpacked(message, nullptr);
        rc = -EBADMSG;
    }
    if (rc != 0) {
        errmsg_set(msg, "%s is not a backup: %s/%s: %s", dir, dir, NAME,
                   why.text[0] != '\0' ? why.text : err_text(rc));
        return rc;
    }
    *ret_list = (Gabion__Backup *)message;
    return 0;
}

/* The manifest of a backup that belongs to `owner`, or NULL. */
static Gabion__Backup *load_owned(const char *dir, uid_t owner)
{
    Gabion__Backup *list = nullptr;
    struct errmsg unused;
    struct stat status;

    return lstat(dir, &status) == 0 && S_ISDIR(status.st_mode) &&
                   status.st_uid == owner &&
                   backup_manifest_load(dir, &list, &unused) == 0
               ? list
               : nullptr;
}

char *backup_manifest_find_later(const char *dir,
                                 const Gabion__Backup *list,
                                 int64_t before_ns,
                                 Gabion__Backup **ret_later)
{
    char real[PATH_MAX], path[PATH_MAX + NAME_MAX + 1];
    int64_t newest_ns = list->taken_ns;
    const char *parent;
    char *found = nullptr;
    struct stat own;

    *ret_later = nullptr;
    if (realpath(dir, real) == nullptr || stat(real, &own) != 0) {
        return nullptr;
    }
    parent = dirname(real); /* NOLINT: glibc's is thread-safe */
    LOCAL_DIR(siblings, AT_FDCWD, parent);

    while (local_dir_next(&siblings)) {
        Gabion__Backup *other;
        char *copy;

        (void)snprintf(path, sizeof path, "%s/%s", parent, siblings.name);
        other = load_owned(path, own.st_uid);
        if (other == nullptr || other->cluster != list->cluster ||
            other->taken_ns <= newest_ns || other->taken_ns >= before_ns ||
            (copy = strdup(path)) == nullptr) {
            gabion__backup__free_unpacked(other, nullptr);
            continue;
        }
        free(found);
        gabion__backup__free_unpacked(*ret_later, nullptr);
        found = copy;
        *ret_later = other;
        newest_ns = other->taken_ns;
    }
    return found;
}
