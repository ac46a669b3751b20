/* Damaged Raft logs: `fuzz_raft_log SEED SECONDS`.
 *
 * The bytes of a log on disk are changed here and there. It is then refused, or
 * each replica in it is: what is given out is what was written, to the last
 * entry, since a replica that guesses could vote or acknowledge wrongly. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"
#include "storaged/raft/log/raft_log.h"
#include "tests/fuzz/fuzz.h"

#define CLUSTER      0x77u
#define N_GROUPS     3u
#define N_ENTRIES    20u
#define LOG_SIZE_MAX (1u << 20)

static char dir[64];
static char path[96];
static uint8_t sound[LOG_SIZE_MAX]; /* the bytes of the log as it was written */
static size_t sound_size;

/* --------------------------------------------------------------- the sound one
 */

/* What entry `index` of a group has: no other one has the same. */
static struct buf *make_data(uint32_t group, uint64_t index)
{
    struct buf *data = buf_new(16 + (size_t)index * 7);

    if (data != NULL) {
        memset(data->data, (int)(group * 50 + index), data->size);
    }
    return data;
}

static int write_group(struct raft_log *log, uint32_t group)
{
    struct raft_members members = { .n = 1 };
    struct raft_saved first = { 0 };
    int rc;

    members.member[0] = (struct raft_member){ 11 + group, 1, MEMBER_VOTER };
    rc = raft_saved_bootstrap(11 + group, &members, &first);
    if (rc == 0) {
        rc = raft_log_add(log, group, &first);
    }
    raft_saved_close(&first);
    for (uint64_t i = 2; i <= N_ENTRIES && rc == 0; i++) {
        struct log_entry entry = { .index = i,
                                   .term = 1,
                                   .kind = ENTRY_OPS,
                                   .data = make_data(group, i) };
        struct raft_write write = { .serial = i - 1,
                                    .entries = &entry,
                                    .n_entries = 1 };

        rc = entry.data != NULL ? raft_log_write(log, group, &write) : -ENOMEM;
        buf_unref(entry.data);
    }
    return rc;
}

static int make_log(struct errmsg *msg)
{
    struct raft_log *log = NULL;
    int rc = raft_log_create(path, CLUSTER, msg);

    if (rc == 0) {
        rc = raft_log_open(path, CLUSTER, &log, msg);
    }
    if (rc == 0) {
        rc = raft_log_begin(log);
    }
    for (uint32_t i = 0; i < N_GROUPS && rc == 0; i++) {
        rc = write_group(log, i);
    }
    if (rc == 0) {
        rc = raft_log_commit(log);
    }
    raft_log_close(log);
    return rc;
}

/* --------------------------------------------------------------------- files
 */

static void remove_log(void)
{
    static const char *const suffixes[] = { "", "-wal", "-shm", "-journal" };
    char name[128];

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        (void)snprintf(name, sizeof name, "%s%s", path, suffixes[i]);
        (void)unlink(name);
    }
}

static bool put_bytes(const uint8_t *bytes, size_t size)
{
    FILE *file;
    bool is_good;

    remove_log();
    file = fopen(path, "we");
    is_good = file != NULL && fwrite(bytes, 1, size, file) == size;
    if (file != NULL) {
        is_good = fclose(file) == 0 && is_good;
    }
    return is_good || fuzz_fail("%s: %s", path, err_text(errno));
}

static bool get_bytes(void)
{
    FILE *file = fopen(path, "re");

    if (file != NULL) {
        sound_size = fread(sound, 1, sizeof sound, file);
        (void)fclose(file);
    }
    return sound_size > 0 && sound_size < sizeof sound;
}

/* ------------------------------------------------------------------- checking
 */

static bool is_documented(int rc)
{
    return rc == -EBADMSG || rc == -EINVAL || rc == -ESTALE || rc == -EIO ||
           rc == -ENOENT;
}

/* Whether the entries are those that were written. Some at the end may be gone
 * only with what says that they were there. */
static bool is_as_written(uint32_t group, const struct raft_saved *saved)
{
    for (size_t i = 0; i < saved->n_entries; i++) {
        const struct log_entry *entry = &saved->entries[i];
        struct buf *wanted = make_data(group, entry->index);
        bool is_equal =
            entry->kind == ENTRY_CHANGE ||
            (wanted != NULL && entry->data->size == wanted->size &&
             memcmp(entry->data->data, wanted->data, wanted->size) == 0);

        buf_unref(wanted);
        if (!is_equal) {
            return fuzz_fail("entry %zu of group %u has changed", i + 1, group);
        }
    }
    return saved->replica == 11 + group || fuzz_fail("another replica");
}

static bool check_group(struct raft_log *log, uint32_t group, bool is_sound)
{
    struct raft_saved saved = { 0 };
    struct errmsg msg = { "" };
    int rc = raft_log_load(log, group, &saved, &msg);
    bool is_good = rc == 0 ? is_as_written(group, &saved)
                           : (!is_sound && is_documented(rc)) ||
                                 fuzz_fail("load: %d", -rc);

    raft_saved_close(&saved);
    return is_good;
}

static bool check(bool is_sound)
{
    struct raft_log *log = NULL;
    struct errmsg msg = { "" };
    int rc = raft_log_open(path, CLUSTER, &log, &msg);
    bool is_good = true;

    if (rc != 0) {
        return (!is_sound && is_documented(rc) && msg.text[0] != '\0') ||
               fuzz_fail("open: %d '%s'", -rc, msg.text);
    }
    for (uint32_t i = 0; i < N_GROUPS && is_good; i++) {
        is_good = check_group(log, i, is_sound);
    }
    raft_log_close(log);
    return is_good;
}

static bool run_round(void)
{
    static uint8_t bytes[LOG_SIZE_MAX];
    size_t size = sound_size;

    memcpy(bytes, sound, size);
    for (size_t n = fuzz_below(4); n > 0; n--) {
        if (size == 0 || fuzz_one_in(4)) {
            size = fuzz_mutate(bytes, size, sizeof bytes, 200);
        } else { /* within a page: SQLite does not see all of that */
            bytes[fuzz_below(size)] = fuzz_byte();
        }
    }
    return put_bytes(bytes, size) && check(false);
}

static bool replay_log(const struct fuzz_input *input)
{
    return put_bytes(input->data, input->size) && check(input->is_sound);
}

static const struct fuzz_corpus corpora[] = {
    { "raft_log/*", replay_log },
    { NULL, NULL },
};

int main(int argc, char **argv)
{
    struct errmsg msg = { "" };
    int status = 1;

    log_set_level(LOG_ERROR);
    (void)snprintf(dir, sizeof dir, "/tmp/gabion-fuzz-log-XXXXXX");
    if (mkdtemp(dir) == NULL) {
        perror(dir);
        return 1;
    }
    (void)snprintf(path, sizeof path, "%s/raft.db", dir);
    if (make_log(&msg) == 0 && get_bytes()) {
        status = fuzz_main(argc, argv, run_round, corpora);
    } else {
        (void)fprintf(stderr, "no log: %s\n", msg.text);
    }
    remove_log();
    (void)rmdir(dir);
    return status;
}
