#include "transfer/minio/export.h"

#include <errno.h>
#include <minizip/unzip.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr unsigned NAME_SIZE = 4096;

#define DAMAGED "the archive is damaged: export it again"

struct archive {
    unzFile zip;
    char *buffer;    /* owned: EXPORT_SIZE_MAX + 1 bytes */
    unsigned n_left; /* bytes that may still be unpacked */
};

/* Reduce a name to "FOLDER/FILE". An archive that was unpacked and packed again
 * may have further folders above these, and backslashes from Windows. Returns
 * NULL for a folder, and for the files that macOS adds. */
static const char *shorten(char *name)
{
    const char *start = name, *file = name;

    for (char *c = name; (c = strpbrk(c, "/\\")) != nullptr; c++) {
        *c = '/';
        start = file;
        file = c + 1;
    }
    return *file == '\0' || *file == '.' ? nullptr : start;
}

/* Returns the reason of a failure, or NULL. The sizes that the archive declares
 * are not trusted. */
static const char *read_file(struct archive *archive, json_t *files)
{
    char path[NAME_SIZE] = "";
    unz_file_info64 info;
    const char *name;
    int size;

    if (unzGetCurrentFileInfo64(archive->zip, &info, path, sizeof path - 1,
                                nullptr, 0, nullptr, 0) != UNZ_OK ||
        info.size_filename >= sizeof path ||
        unzOpenCurrentFile(archive->zip) != UNZ_OK) {
        return DAMAGED;
    }
    size =
        unzReadCurrentFile(archive->zip, archive->buffer, archive->n_left + 1);
    if (unzCloseCurrentFile(archive->zip) != UNZ_OK || size < 0) {
        return DAMAGED;
    }
    if ((unsigned)size > archive->n_left) {
        return "the archive has more than 16 MiB when it is unpacked";
    }
    archive->n_left -= (unsigned)size;
    name = shorten(path);
    if (name == nullptr) {
        return nullptr;
    }
    if (strstr(name, ".zip") != nullptr &&
        strchr(strstr(name, ".zip"), '/') == nullptr) {
        return "it contains another archive: give the file that mc has written";
    }
    if (strchr(name, '/') == nullptr &&
        (strstr(name, ".json") != nullptr || strstr(name, ".xml") != nullptr)) {
        return "its files have lost their folders: give the file that mc has "
               "written";
    }
    if (json_object_get(files, name) != nullptr) {
        return "it repeats a file: give one export of each kind";
    }
    return json_object_set_new_nocheck(
               files, name,
               json_stringn_nocheck(archive->buffer, (size_t)size)) != 0
               ? "out of memory"
               : nullptr;
}

static const char *read_files(struct archive *archive, json_t *files)
{
    const char *reason = nullptr;
    unz_global_info64 info;

    if (unzGetGlobalInfo64(archive->zip, &info) != UNZ_OK) {
        return DAMAGED;
    }
    if (info.number_entry > EXPORT_FILES_MAX) {
        return "the archive has more than 100,000 files";
    }
    for (size_t i = 0; i < info.number_entry && reason == nullptr; i++) {
        int rc = i == 0 ? unzGoToFirstFile(archive->zip)
                        : unzGoToNextFile(archive->zip);

        reason = rc == UNZ_OK ? read_file(archive, files) : DAMAGED;
    }
    return reason;
}

/* Minizip takes an archive without files, which is the export of a server
 * without buckets, for no archive. */
static bool is_empty_archive(const char *path)
{
    FILE *file = fopen(path, "re");
    char bytes[23];
    bool is_empty = file != nullptr &&
                    fread(bytes, 1, sizeof bytes, file) == 22 &&
                    memcmp(bytes, "PK\5\6\0\0\0\0\0\0\0\0", 12) == 0;

    if (file != nullptr) {
        (void)fclose(file);
    }
    return is_empty;
}

int export_read(const char *path, json_t *files, struct errmsg *msg)
{
    struct archive archive = { .n_left = EXPORT_SIZE_MAX };
    const char *reason =
        "it is not a complete ZIP archive: give the file that mc has written";

    if (access(path, R_OK) != 0) {
        int rc = -errno;

        errmsg_set(msg, "cannot read %s: %s", path, err_text(rc));
        return rc;
    }
    archive.zip = unzOpen64(path);
    if (archive.zip != nullptr) {
        archive.buffer = malloc(EXPORT_SIZE_MAX + 1);
        reason = archive.buffer != nullptr ? read_files(&archive, files)
                                           : "out of memory";
        free(archive.buffer);
        (void)unzClose(archive.zip);
    } else if (is_empty_archive(path)) {
        return 0;
    }
    if (reason != nullptr) {
        errmsg_set(msg, "%s: %s", path, reason);
    }
    return reason != nullptr ? -EINVAL : 0;
}
