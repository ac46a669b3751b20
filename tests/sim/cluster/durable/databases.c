/* A database has three files, each of which relies on the others: the main
 * file, the write-ahead log, and the seal (storaged/sql/page_seal.h).
 *
 * - A checkpoint overwrites a page only with one that the kept log has, and
 *   that the kept seal counts.
 * - The log is given up only when the main file is kept, and when the kept seal
 *   allows that. Its new header is kept before frames overwrite the old ones.
 * - The seal records only frames and pages that are kept.
 * - The main file shrinks only when nothing that is kept refers to its end.
 * - Another database takes its name only when the log cannot return.
 *
 * If one of these is broken, a power cut can damage all replicas at once. */
#include "tests/sim/cluster/durable/kept_db.h"
#include "tests/sim/cluster/durable/rules.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned SEAL_SIZE = 64;
constexpr unsigned N_PAGES_AT = 28;      /* in the first page */
constexpr unsigned GENERATION_AT = 4084; /* in each page, but not in the log */

struct seal {
    bool is_valid; /* or else it claims nothing */
    bool is_retired;
    uint64_t page;
    uint64_t generation;
    uint64_t salt;
    uint64_t n_frames;
};

static struct seal parse_seal(const uint8_t *bytes)
{
    return (struct seal){ .is_valid = little64(bytes) != 0,
                          .is_retired = (bytes[8] & 1) != 0,
                          .page = little64(bytes + 16),
                          .generation = little64(bytes + 24),
                          .salt = little64(bytes + 32),
                          .n_frames = little64(bytes + 40) };
}

static struct seal kept_seal(const struct vnode *file)
{
    const struct vnode *seal = file_beside(file, 0, "-seal");
    uint8_t bytes[SEAL_SIZE] = { 0 };

    if (seal != nullptr) {
        kept_read(seal, bytes, sizeof bytes, 0);
    }
    return parse_seal(bytes);
}

/* The main file, if `part` has this suffix, or NULL. */
static struct vnode *main_file_of(const struct vnode *part, const char *suffix)
{
    return file_has_suffix(part, suffix) && !file_has_suffix(part, "-redo-seal")
               ? file_beside(part, strlen(suffix), "")
               : nullptr;
}

static void require(bool is_true, const struct vnode *file, const char *problem)
{
    if (!is_true && !kept_db_was_damaged(file) && !kept_db_has_failed(file)) {
        sim_fail("not durable: database", "%s: %s", vnode_path(file), problem);
    }
}

static void check_checkpoint(struct vnode *file,
                             const uint8_t *page,
                             uint32_t number)
{
    static uint8_t logged[PAGE];
    const struct kept_db *db = kept_db_of(file);
    struct seal seal = kept_seal(file);
    bool is_logged = false;
    bool is_sealed = false;

    for (uint32_t frame = db->n_frames;
         !is_sealed && (frame = kept_db_find(db, number, frame, logged)) > 0;
         frame--) {
        if (memcmp(logged, page, GENERATION_AT) == 0) {
            is_logged = true;
            is_sealed = !seal.is_valid ||
                        (seal.salt == db->salt && frame <= seal.n_frames);
        }
    }
    require(is_logged, file, "a page is overwritten before its frame is kept");
    require(is_sealed, file,
            "a page is overwritten before its frame is sealed");
}

static void check_end_of_log(struct vnode *file, const struct vnode *log)
{
    struct seal seal = kept_seal(file);

    report_count("durable.checkpoints");
    require(log->size == 0 || kept_is_current(file, 0, file->size), file,
            "its log is given up before its pages are kept");
    require(seal.n_frames == 0 || seal.is_retired, file,
            "its log is given up while the kept seal needs it");
}

static void check_log_write(struct vnode *file,
                            const struct vnode *log,
                            const uint8_t *bytes,
                            size_t size,
                            uint64_t offset)
{
    uint8_t header[LOG_HEADER];

    kept_read(log, header, sizeof header, 0);
    if (big32(header) == 0) {
        return; /* there is no old log */
    }
    if (offset + size >= LOG_HEADER + FRAME_HEADER &&
        big32(bytes + LOG_HEADER - offset) != 0) {
        require(kept_is_current(log, 0, LOG_HEADER), file,
                "old frames are overwritten before the new header is kept");
    } else {
        check_end_of_log(file, log);
    }
}

static void check_seal(struct vnode *file, struct seal seal)
{
    if (!seal.is_retired && seal.n_frames > 0) {
        const struct kept_db *db = kept_db_of(file);

        require(db->salt == seal.salt && db->n_frames >= seal.n_frames, file,
                "its seal records frames that are not kept");
    }
    if (seal.page > 0) {
        uint8_t generation[sizeof seal.generation];

        kept_read(file, generation, sizeof generation,
                  (seal.page - 1) * PAGE + GENERATION_AT);
        require(little64(generation) >= seal.generation, file,
                "its seal records a page that is not kept");
    }
}

void database_check_write(struct vnode *file,
                          const uint8_t *bytes,
                          size_t size,
                          uint64_t offset)
{
    struct vnode *main_file;

    if ((main_file = main_file_of(file, "-wal")) != nullptr) {
        if (offset <= LOG_HEADER) {
            check_log_write(main_file, file, bytes, size, offset);
        }
        kept_db_note_write(main_file, offset);
    } else if ((main_file = main_file_of(file, "-seal")) != nullptr) {
        if (offset == 0 && size >= SEAL_SIZE) {
            check_seal(main_file, parse_seal(bytes));
        }
    } else if (size == PAGE && file_beside(file, 0, "-wal") != nullptr) {
        check_checkpoint(file, bytes, (uint32_t)(offset / PAGE) + 1);
    }
}

void database_check_truncate(struct vnode *file, uint64_t size)
{
    struct vnode *main_file = main_file_of(file, "-wal");

    if (main_file != nullptr && size == 0) {
        check_end_of_log(main_file, file);
    } else if (file_beside(file, 0, "-wal") != nullptr) {
        uint8_t n_pages[sizeof(uint32_t)];

        kept_read(file, n_pages, sizeof n_pages, N_PAGES_AT);
        require(big32(n_pages) <= size / PAGE &&
                    kept_seal(file).page <= size / PAGE,
                file, "it loses pages to which its kept header or seal refers");
    }
}

void database_check_unlink(struct vnode *file)
{
    struct vnode *main_file = main_file_of(file, "-wal");

    if (main_file != nullptr) {
        check_end_of_log(main_file, file);
        kept_db_of(main_file)->unlinked = file->volume->disk->version + 1;
    }
}

void database_check_replacement(const struct vnode *file)
{
    require(file->database == nullptr ||
                kept_has_version(file->parent, file->database->unlinked),
            file, "it is replaced before the removal of its log is kept");
}
