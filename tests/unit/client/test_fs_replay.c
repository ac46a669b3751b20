/* fs_replay(). A copy of the ledger's changes stands for a journal, which is
 * stale if the mount goes on afterwards. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/feature.h"
#include "common/mix64.h"
#include "tests/lib/fs_fixture.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

#include "client/api/fs_handover.h"
#include "client/fs/fs_impl.h"
#include "client/lease/leases_internal.h"
#include "client/ledger/ledger_changes.h"
#include "client/meta/session_marker.h"
#include "client/meta/session_promise.h"

constexpr unsigned LARGE_SIZE = 200u << 10;

struct process {
    struct client *client;
    struct ledger *ledger;
    int fd;
};

static struct process mount;
static uint64_t journal_id;
static struct arena arena;

static struct meta_client *_Atomic silenced;
static _Atomic Gabion__Op__BodyCase refused_kind; /* of a replay's ops */
static void (*before_replayed)(void);             /* runs once */

typeof(meta_client_submit) __real_meta_client_submit, __wrap_meta_client_submit;

int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    const Gabion__Op *first = submission->ops[0];

    if (client == silenced) {
        return -ETIMEDOUT;
    }
    for (size_t i = 0; first->replays != 0 && i < submission->n_ops; i++) {
        if (submission->ops[i]->body_case == refused_kind) {
            return -ENOSPC;
        }
    }
    if (first->replays != 0 && before_replayed != nullptr &&
        first->body_case != GABION__OP__BODY_GIVE_LEASES) {
        void (*action)(void) = before_replayed;

        before_replayed = nullptr;
        action();
    }
    return __real_meta_client_submit(client, submission, ret_reply);
}

/* ---------------------------------------------------------------- processes */

static struct process start_process(void)
{
    struct process process = { .fd = memfd_create("ledger", MFD_CLOEXEC) };
    struct client_config config = config_of(true);

    OK(ledger_create(process.fd, &process.ledger));
    ledger_set_journal_id(process.ledger, journal_id);
    config.ledger = process.ledger;
    config.writeback_ms = NODE_WORLD_PATIENCE_MS;
    config.dir_placement = DIR_PLACEMENT_AUTO;
    process.client = connect_with(config);
    return process;
}

/* That fails after a conflict. */
static void end_process(struct process process)
{
    (void)!fs_disconnect(process.client);
    ledger_close(process.ledger);
    OK(close(process.fd));
}

/* Create files until the mount defers that, and has stored a stripe. */
static void warm_up(void)
{
    static const uint8_t large[LARGE_SIZE];
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    struct session *session = a.client->session;
    bool is_ready = false;

    while (!is_ready) {
        struct fs_created created;

        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        OK(fs_create(&a, dir, "warm", 0644, O_WRONLY, &created));
        is_ready = session_n_deferred(session) > 0 &&
                   session_feature_level(session, 0) >= FEATURE_LEVEL_JOURNALS;
        OK(fs_write(&a, created.file, 0, large, sizeof large));
        OK(fs_fsync(created.file));
        OK(fs_close(created.file, nullptr, nullptr));
        OK(fs_unlink(a.client, dir, "warm"));
        OK(fs_sync(a.client));
    }
}

static void set_up(void)
{
    (void)begin(0);
    journal_id++;
    mount = start_process();
    a.client = mount.client;
    fs_record_session(a.client);
    dir = make_dir(dir, "own");
    warm_up();
}

static void tear_down(void)
{
    silenced = nullptr;
    end_process(mount);
    arena_close(&arena);
}

/* Save all changes so far, and no later ones in the background. */
static void hold_back(void)
{
    OK(fs_sync(a.client));
    worker_stop(&a.client->leases->writeback);
}

/* The mount loses its session, and reaches no shard until wake_mount(). */
static void stop_mount(void)
{
    silenced = mount.client->meta;
    session_close_dead(b.client->meta, session_number(mount.client->session));
}

static void wake_mount(void)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    silenced = nullptr;
    while (fs_sync(mount.client) != 0) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
    }
    ck_assert_uint_eq(session_n_lost(mount.client->session), 0);
}

/* ----------------------------------------------------------------- journals */

static const Gabion__SavedMount *copy_journal(void)
{
    const Gabion__SavedMount *saved = ledger_read(mount.ledger, &arena);
    size_t size = gabion__saved_mount__get_packed_size(saved);
    uint8_t *packed = ARENA_NEW(&arena, uint8_t, size);

    (void)gabion__saved_mount__pack(saved, packed);
    return arena_unpack(&arena, saved->base.descriptor, packed, size);
}

static int replay(const Gabion__SavedMount *journal)
{
    struct process process = start_process();
    struct ledger *ledger = process.ledger;
    struct errmsg msg = { "" };
    int rc;

    ledger_put(ledger, LEDGER_KEY(LEDGER_SESSION, 0, 0),
               &journal->session->base);
    for (size_t i = 0; i < journal->n_op; i++) {
        const Gabion__SavedOp *op = journal->op[i];

        ledger_put(ledger, LEDGER_KEY(LEDGER_OPS, op->order, op->id),
                   &op->base);
    }
    for (size_t i = 0; i < journal->n_file; i++) {
        ledger_put(ledger, LEDGER_KEY(LEDGER_FILES, journal->file[i]->ino, 0),
                   &journal->file[i]->base);
    }
    for (size_t i = 0; i < journal->n_piece; i++) {
        const Gabion__SavedPiece *piece = journal->piece[i];

        ledger_put(ledger, LEDGER_KEY(LEDGER_PIECES, piece->ino, piece->index),
                   &piece->base);
    }
    rc = fs_replay(process.client, ledger_read(ledger, &arena), 0, &msg);
    ck_assert((msg.text[0] != '\0') == (rc != 0));
    end_process(process);
    return rc;
}

/* ------------------------------------------------------------------ helpers */

static void write_file(const struct fs_caller *caller,
                       uint64_t ino,
                       const char *text)
{
    struct fs_file *file = open_file(caller, ino, O_WRONLY);

    OK(fs_write(caller, file, 0, text, strlen(text)));
    OK(fs_close(file, nullptr, nullptr));
}

static void truncate_file(uint64_t ino, uint64_t size)
{
    const struct fs_setattr set = { .valid = FS_SET_SIZE, .size = size };
    struct fs_attr attr;

    OK(fs_setattr(&a, ino, &set, &attr));
}

static bool count_name(void *context, const struct fs_dirent *dirent)
{
    *(size_t *)context += dirent->name[0] != '.';
    return true;
}

static size_t count_names(void)
{
    struct fs_dir *opened;
    size_t n = 0;

    OK(fs_opendir(b.client, dir, &opened));
    OK(fs_readdir(opened, 0, false, count_name, &n));
    fs_closedir(opened);
    return n;
}

/* As `mv` between filesystems does, and an editor. */
static const Gabion__SavedMount *move_and_replace(void)
{
    const Gabion__SavedMount *journal;
    uint64_t source = make_file("source", "moved");

    (void)make_file("text", "old");
    hold_back();
    (void)make_file("copy", "moved");
    OK(fs_unlink(a.client, dir, "source"));
    fs_forget(a.client, source, 1);
    (void)make_file("temporary", "new");
    OK(fs_rename(&a, dir, "temporary", dir, "text", 0));
    journal = copy_journal();
    ck_assert(journal->n_op >= 4 && journal->n_file >= 1);
    return journal;
}

static void expect_moved(const char *copy)
{
    expect_file(&b, "copy", copy);
    expect_file(&b, "text", "new");
    ck_assert_uint_eq(count_names(), 2);
}

/* -------------------------------------------------------------------- tests */

/* With `_i`, the mount itself returns in place of the second replay. */
START_TEST(a_journal_is_applied_once)
{
    const Gabion__SavedMount *journal = move_and_replace();

    stop_mount();
    ck_assert_uint_eq(find(&b, "copy"), 0);
    OK(replay(journal));
    expect_moved("moved");
    write_file(&b, find(&b, "copy"), "other");
    OK(fs_rename(&b, dir, "text", dir, "away", 0));
    if (_i == 0) {
        OK(replay(journal));
    } else {
        wake_mount();
        expect_file(&a, "copy", "other");
    }
    OK(fs_rename(&b, dir, "away", dir, "text", RENAME_NOREPLACE));
    expect_moved("other");
}
END_TEST

static void save_and_overwrite(void)
{
    OK(fs_sync(a.client));
    write_file(&a, find(&a, "copy"), "later");
    OK(fs_unlink(a.client, dir, "text"));
    (void)make_file("text", "new");
    OK(fs_sync(a.client));
}

/* With `_i`, that happens after the replay has fetched the marks. */
START_TEST(a_stale_journal_leaves_newer_data_of_its_mount)
{
    const Gabion__SavedMount *journal = move_and_replace();

    if (_i == 0) {
        save_and_overwrite();
    } else {
        before_replayed = save_and_overwrite;
    }
    OK(replay(journal));
    ck_assert(before_replayed == nullptr);
    expect_moved("later");
}
END_TEST

/* The open file keeps the later changes from being settled. */
START_TEST(a_file_that_the_mount_has_removed_stays_away)
{
    struct fs_file *held = open_file(&a, make_file("held", ""), O_WRONLY);
    uint64_t ino = make_file("removed", "");
    const Gabion__SavedMount *journal;

    hold_back();
    OK(fs_write(&a, held, 0, "open", 4));
    write_file(&a, ino, "data");
    journal = copy_journal();
    OK(fs_unlink(a.client, dir, "removed"));
    fs_forget(a.client, ino, 1);
    OK(session_flush(a.client->session, UINT32_MAX, UINT64_MAX));
    stop_mount();
    OK(replay(journal));
    expect_file(&b, "held", "open");
    ck_assert_uint_eq(count_names(), 1);
    silenced = nullptr;
    (void)!fs_close(held, nullptr, nullptr);
}
END_TEST

/* The shard itself makes a cut that frees this much. */
START_TEST(a_stale_journal_does_not_undo_a_truncation)
{
    static const uint8_t large[20 << 20];
    uint64_t ino = make_file("cut", "");
    struct fs_file *file = open_file(&a, ino, O_WRONLY);
    const Gabion__SavedMount *journal;

    OK(fs_write(&a, file, 0, large, sizeof large));
    OK(fs_fsync(file));
    OK(fs_write(&a, file, 0, "data", 4));
    journal = copy_journal();
    truncate_file(ino, (uint64_t)_i);
    stop_mount();
    OK(replay(journal));
    expect_file(&b, "cut", _i == 0 ? "" : "d");
    silenced = nullptr;
    (void)!fs_close(file, nullptr, nullptr);
}
END_TEST

START_TEST(a_full_cluster_stops_a_replay_before_its_removals)
{
    const Gabion__SavedMount *journal = move_and_replace();

    stop_mount();
    refused_kind =
        _i == 0 ? GABION__OP__BODY_CREATE : GABION__OP__BODY_COMMIT_WRITES;
    FAILS(replay(journal), ENOSPC);
    refused_kind = GABION__OP__BODY__NOT_SET;
    expect_file(&b, "source", "moved");
    expect_file(&b, "text", "old");
    OK(replay(journal));
    expect_moved("moved");
}
END_TEST

START_TEST(a_conflict_leaves_one_copy)
{
    uint64_t ino = make_file("shared", "");
    const Gabion__SavedMount *journal;

    hold_back();
    write_file(&a, ino, "mine");
    journal = copy_journal();
    stop_mount();
    write_file(&b, find(&b, "shared"), "theirs");
    OK(replay(journal));
    OK(replay(journal));
    wake_mount();
    expect_file(&b, "shared", "theirs");
    ck_assert_uint_eq(count_names(), 2);
}
END_TEST

/* The mount has learnt of a loss only after the journal's end. */
START_TEST(a_cancelled_removal_stays_cancelled)
{
    const Gabion__SavedMount *journal;
    uint64_t other = make_file("other", "");

    (void)make_file("source", "moved");
    hold_back();
    write_file(&a, other, "data");
    OK(fs_unlink(a.client, dir, "source"));
    journal = copy_journal();
    session_promise_broken(a.client->session, 0, -EIO, false);
    (void)!fs_sync(a.client);
    stop_mount();
    OK(replay(journal));
    expect_file(&b, "source", "moved");
}
END_TEST

/* ----------------------------------------------------------- random changes */

constexpr unsigned N_NAMES = 4;
constexpr unsigned N_STEPS = 40;
constexpr unsigned N_JOURNALS = 4;

static const char *const names[N_NAMES] = { "a", "b", "c", "d" };

static struct model {
    uint64_t ino; /* 0: the name does not exist */
    char text[16];
} models[N_NAMES];

static void change_at_random(uint64_t random, unsigned step)
{
    size_t from = random % N_NAMES;
    size_t to = (random >> 8) % N_NAMES;
    struct model *model = &models[from];
    unsigned kind = (random >> 16) % 8;

    if (model->ino == 0 || kind < 3) {
        (void)snprintf(model->text, sizeof model->text, "step %03u", step);
        if (model->ino == 0) {
            model->ino = make_file(names[from], model->text);
        } else {
            write_file(&a, model->ino, model->text);
        }
    } else if (kind < 5 && to != from) {
        OK(fs_rename(&a, dir, names[from], dir, names[to], 0));
        models[to] = *model;
        model->ino = 0;
    } else if (kind == 5) {
        OK(fs_unlink(a.client, dir, names[from]));
        fs_forget(a.client, model->ino, 1);
        model->ino = 0;
    } else if (kind == 6) {
        truncate_file(model->ino, 2);
        model->text[2] = '\0';
    } else {
        struct fs_file *file = open_file(&a, model->ino, O_WRONLY);

        OK(fs_fsync(file));
        OK(fs_close(file, nullptr, nullptr));
    }
}

static void expect_models(void)
{
    size_t n = 0;

    for (size_t i = 0; i < N_NAMES; i++) {
        ck_assert_uint_eq(find(&b, names[i]), models[i].ino);
        if (models[i].ino != 0) {
            expect_file(&b, names[i], models[i].text);
            n++;
        }
    }
    ck_assert_uint_eq(count_names(), n);
}

START_TEST(journals_of_any_age_lead_to_the_last_state)
{
    const Gabion__SavedMount *journals[N_JOURNALS];
    uint64_t random = mix64((uint64_t)_i + 1);

    memset(models, 0, sizeof models);
    for (unsigned step = 0; step < N_STEPS; step++) {
        random = mix64(random);
        change_at_random(random, step);
        journals[step < N_STEPS - 1 ? (random >> 32) % (N_JOURNALS - 1)
                                    : N_JOURNALS - 1] = copy_journal();
        for (size_t i = 1; step == 0 && i < N_JOURNALS; i++) {
            journals[0] = journals[i] = copy_journal();
        }
    }
    stop_mount();
    for (size_t i = 0; i < N_JOURNALS; i++) {
        OK(replay(journals[i]));
    }
    expect_models();
    OK(replay(journals[0]));
    wake_mount();
    expect_models();
}
END_TEST

int main(void)
{
    const TTest *const twice[] = {
        a_journal_is_applied_once,
        a_stale_journal_leaves_newer_data_of_its_mount,
        a_stale_journal_does_not_undo_a_truncation,
        a_full_cluster_stops_a_replay_before_its_removals,
        nullptr,
    };
    Suite *suite = suite_create("fs_replay");
    TCase *tests = add_fs_tests(suite, twice);

    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_file_that_the_mount_has_removed_stays_away);
    tcase_add_test(tests, a_conflict_leaves_one_copy);
    tcase_add_test(tests, a_cancelled_removal_stays_cancelled);
    tcase_add_loop_test(tests, journals_of_any_age_lead_to_the_last_state, 0,
                        8);
    return run_suite(suite);
}
