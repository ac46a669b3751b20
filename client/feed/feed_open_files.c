/* The files that have been changed and not closed. A new name of such a file
 * does not mean that it is complete. */
#include <stdlib.h>
#include <sys/stat.h>

#include "client/feed/feed_impl.h"
#include "client/meta/session.h"

/* Some files are never closed, such as those of a writer that has crashed. */
constexpr unsigned OPEN_FILES_MAX = 131072;

struct open_file {
    struct hash_link link;
    bool is_foreign
        CACHED; /* another client than the listener has changed it */
};

static struct open_file *find(const struct feed *feed, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&feed->open_files, hash_u64(ino)),
                      struct open_file, link);
}

static bool is_own(const struct feed *feed, const Gabion__FeedRecord *record)
{
    return feed->session != nullptr &&
           (record->client == session_writer(feed->session) ||
            record->client == session_number(feed->session));
}

/* If several clients have written a file, any of them may record its close. */
bool feed_is_own(const struct feed *feed, const Gabion__FeedRecord *record)
{
    const struct open_file *file = (record->flags & RECORD_IS_CLOSED) != 0
                                       ? find(feed, record->ino)
                                       : nullptr;

    return is_own(feed, record) && (file == nullptr || !file->is_foreign);
}

bool feed_is_open(const struct feed *feed, uint64_t ino)
{
    return find(feed, ino) != nullptr;
}

void feed_open_files_clear(struct feed *feed)
{
    HASH_TABLE_FOR_EACH (link, &feed->open_files) {
        free(HASH_ENTRY(link, struct open_file, link));
    }
    hash_table_close(&feed->open_files);
}

static struct open_file *add(struct feed *feed, uint64_t ino)
{
    struct open_file *file = calloc(1, sizeof *file);

    if (feed->open_files.n_entries >= OPEN_FILES_MAX) {
        feed_open_files_clear(feed);
    }
    if (file != nullptr) {
        hash_table_insert(&feed->open_files, &file->link, hash_u64(ino));
    }
    return file;
}

void feed_open_files_pass(struct feed *feed, const Gabion__FeedRecord *record)
{
    const bool is_closed = (record->flags & RECORD_IS_CLOSED) != 0;
    const bool is_changed =
        (record->flags & (RECORD_IS_NEW | RECORD_IS_OPEN | RECORD_HAS_DATA)) !=
        0;
    struct open_file *file = find(feed, record->ino);

    if (is_closed && file != nullptr) {
        hash_table_remove(&feed->open_files, &file->link);
        free(file);
    } else if (!is_closed && is_changed && S_ISREG(record->type)) {
        file = file != nullptr ? file : add(feed, record->ino);
        if (file != nullptr) {
            file->is_foreign |= !is_own(feed, record);
        }
    }
}

void feed_open_files_link(struct feed *feed, const Gabion__FeedRecord *record)
{
    const uint64_t ino = record->ino != 0 ? record->ino : record->old_ino;
    struct open_file *file;

    if (record->kind == GABION__RECORD_KIND__RECORD_LINK &&
        (record->flags & RECORD_IS_OPEN) != 0 && find(feed, ino) == nullptr &&
        (file = add(feed, ino)) != nullptr) {
        file->is_foreign = true;
    }
}
