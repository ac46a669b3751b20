#include "client/inode/mapped_files.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"

#include "client/inode/inode_name.h"

/* How long a file is still reported after its close; if it is shared. */
constexpr int CLOSED_MS = 60000;
constexpr int SHARED_MS = 3600000;

void mapped_files_init(struct mapped_files *mapped)
{
    *mapped = (struct mapped_files){ .lock = PTHREAD_MUTEX_INITIALIZER };
}

static bool is_open(const struct mapped_file *file)
{
    return file->until_ms == INT64_MAX;
}

/* The file's entry, or else the one whose reports end first. */
static struct mapped_file *find_locked(struct mapped_files *mapped,
                                       uint64_t ino)
{
    struct mapped_file *first = mapped->files;

    for (size_t i = 0; i < MAPPED_FILES_MAX; i++) {
        struct mapped_file *file = &mapped->files[i];

        if (file->ino == ino) {
            return file;
        }
        first = file->until_ms < first->until_ms ? file : first;
    }
    return first;
}

/* A path goes into one line of the log, between quotes. */
static void make_printable(char *text)
{
    for (; *text != '\0'; text++) {
        if ((unsigned char)*text < ' ' || *text == '"') {
            *text = '?';
        }
    }
}

void mapped_files_note_write(struct mapped_files *mapped,
                             struct inode_table *inodes,
                             uint64_t ino,
                             uint64_t opened_version)
{
    uint64_t version = inode_info_of(inodes, ino).data_version;
    LOCK_GUARD(&mapped->lock);
    struct mapped_file *file = find_locked(mapped, ino);

    if (!is_open(file)) {
        bool is_shared = file->ino == ino && file->is_shared;

        *file = (struct mapped_file){ .ino = ino,
                                      .first_version = opened_version != 0
                                                           ? opened_version
                                                           : version,
                                      .until_ms = INT64_MAX,
                                      .is_shared = is_shared };
        inode_name_path(inodes, ino, file->path, sizeof file->path);
        make_printable(file->path);
    }
    if (file->ino == ino) {
        file->last_version = MAX(file->last_version, version + 1);
    }
}

/* The mount follows the version of an open file whose pages are cached. */
static void extend(struct mapped_file *file, struct inode_table *inodes)
{
    uint64_t version = inode_info_of(inodes, file->ino).data_version;

    file->last_version = MAX(file->last_version, version);
}

static void linger(struct mapped_file *file)
{
    file->until_ms =
        clock_mono_ms() + (file->is_shared ? SHARED_MS : CLOSED_MS);
}

void mapped_files_note_close(struct mapped_files *mapped,
                             struct inode_table *inodes,
                             uint64_t ino)
{
    LOCK_GUARD(&mapped->lock);
    struct mapped_file *file = find_locked(mapped, ino);

    if (file->ino == ino) {
        extend(file, inodes);
        linger(file);
    }
}

void mapped_files_report(struct mapped_files *mapped,
                         struct inode_table *inodes,
                         Gabion__MountReport *report)
{
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&mapped->lock);
    report->mapped = mapped->list;
    report->n_mapped = 0;
    for (size_t i = 0; i < MAPPED_FILES_MAX; i++) {
        struct mapped_file *file = &mapped->files[i];
        Gabion__MappedFile *message = &mapped->messages[i];

        if (file->until_ms <= now_ms) {
            file->ino = 0;
            continue;
        }
        if (is_open(file)) {
            extend(file, inodes);
        }
        gabion__mapped_file__init(message);
        message->ino = file->ino;
        message->first_version = file->first_version;
        message->last_version = file->last_version;
        if (file->is_shared) {
            message->path =
                memcpy(mapped->paths[i], file->path, sizeof file->path);
        }
        mapped->list[report->n_mapped++] = message;
    }
}

void mapped_files_note_shared(struct mapped_files *mapped, uint64_t ino)
{
    LOCK_GUARD(&mapped->lock);
    struct mapped_file *file = find_locked(mapped, ino);

    if (file->ino != ino || file->is_shared) {
        return;
    }
    file->is_shared = true;
    if (!is_open(file)) {
        linger(file);
    }
    log_warn("two mounts change a file through shared mappings, which can lose "
             "changes; see 'gabion mounts' path=\"%s\" ino=%#llx st_ino=%llu",
             file->path, (unsigned long long)ino,
             (unsigned long long)ino_to_st_ino(ino));
}
