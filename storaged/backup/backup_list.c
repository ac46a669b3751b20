#include "storaged/backup/backup_list.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/checksum.h"
#include "storaged/meta/db/meta_copy.h"
#include "storaged/state/state_file.h"

#define NAME "backup"

char *backup_list_path(const char *dir, uint32_t shard)
{
    char *path;

    return asprintf(&path, "%s/meta/shard-%" PRIu32 ".db", dir, shard) < 0
               ? NULL
               : path;
}

/* ----------------------------------------------------------------- checksum */

/* Fill `data` as far as the file goes. Errors: -EIO */
static int read_chunk(int fd, uint8_t *data, size_t *ret_size)
{
    ssize_t n = 1;

    *ret_size = 0;
    while (*ret_size < META_COPY_CHUNK && n > 0) {
        n = read(fd, data + *ret_size, META_COPY_CHUNK - *ret_size);
        if (n < 0) {
            return -EIO;
        }
        *ret_size += (size_t)n;
    }
    return 0;
}

/* As nodes do for the copies that travel: the checksum of those of the chunks.
 */
static int sum(int fd, uint64_t *ret_size, uint32_t *ret_checksum)
{
    off_t end = lseek(fd, 0, SEEK_END);
    size_t n_chunks = end > 0 ? (size_t)((end - 1) / META_COPY_CHUNK + 1) : 0;
    uint32_t *checksums = calloc(n_chunks + 1, sizeof *checksums);
    uint8_t *data = malloc(META_COPY_CHUNK);
    int rc = checksums != NULL && data != NULL ? 0 : -ENOMEM;

    if (end < 0 || lseek(fd, 0, SEEK_SET) != 0) {
        rc = -EIO;
    }
    *ret_size = 0;
    for (size_t i = 0; i < n_chunks && rc == 0; i++) {
        size_t size;

        rc = read_chunk(fd, data, &size);
        if (rc == 0) {
            checksums[i] = htole32(checksum_crc32c(data, size));
            *ret_size += size;
        }
    }
    if (rc == 0) {
        *ret_checksum = meta_copy_total(checksums, n_chunks);
    }
    free(data);
    free(checksums);
    return rc;
}

int backup_list_sum(const char *path,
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

int backup_list_save(const char *dir, const Gabion__Backup *list)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = fd >= 0 ? state_file_save(fd, NAME, &list->base) : -errno;

    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

static bool makes_sense(const Gabion__Backup *list)
{
    return list->cluster != 0 && list->n_shard > 0 &&
           list->n_shard <= SHARDS_MAX;
}

int backup_list_load(const char *dir,
                     Gabion__Backup **ret_list,
                     struct errmsg *msg)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ProtobufCMessage *message = NULL;
    struct errmsg why = { "" };
    int rc = fd < 0 ? -errno
                    : state_file_load(fd, NAME, &gabion__backup__descriptor,
                                      &message, &why);

    if (fd >= 0) {
        (void)close(fd);
    }
    if (rc == 0 && message != NULL && !makes_sense((Gabion__Backup *)message)) {
        errmsg_set(&why, "makes no sense");
        protobuf_c_message_free_unpacked(message, NULL);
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
