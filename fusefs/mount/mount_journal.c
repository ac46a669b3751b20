/* The mount's journal, and those that earlier mounts have left
 * (docs/design/handover.md).
 *
 * The mount command replays the latter before it attaches the filesystem, so
 * that programs find their files. The monitor then looks again now and then,
 * because a replay can fail, and another mount can die. */
#include <assert.h>
#include <errno.h>
#include <sys/wait.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "fusefs/handover/replay.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/system/path_walk.h"

#include "client/api/fs_journal.h"

/* The pause between two searches doubles from the first to the second. The
 * processes of a mount that was just killed still have their locks. */
constexpr int SEARCH_MS_MIN = 2000;
constexpr int SEARCH_MS_MAX = 300000;

/* -------------------------------------------------------------- its journal */

static const char *explain(int rc)
{
    switch (rc) {
    case -EPROTONOSUPPORT:
        return "not all nodes have been upgraded";
    case -EMEDIUMTYPE:
        return "the state directory is not on a local disk";
    case -EDEADLK:
        return "the state directory is inside the mount";
    case -ENXIO:
        return "neither HOME nor XDG_STATE_HOME names a state directory";
    default:
        return err_text(rc);
    }
}

static bool is_in_mount(const struct mount *mount, const char *folder)
{
    const Gabion__MountOrigin *origin = mount->succession->origin;

    return mount->succession->is_successor
               ? path_walk_enters(folder, makedev(origin->device_major,
                                                  origin->device_minor))
               : path_walk_passes(folder, mount->mountpoint);
}

static void begin_own(struct mount *mount)
{
    struct mount_journal *journal = &mount->journal;
    int rc = journal->rc;

    if (ledger_journal_about(mount->ledger) != nullptr) {
        rc = 0;
    } else if (journal->folder != nullptr) {
        rc = fs_journal_begin(mount->ops.client, journal->folder,
                              mount->mountpoint);
    }
    journal->rc = rc;
    mount->succession->journal_lock = ledger_journal_lock(mount->ledger);
}

/* The mount command prints nothing, because the mount is safe and only slower.
 */
static void log_own(struct mount *mount)
{
    struct mount_journal *journal = &mount->journal;

    if (journal->rc != journal->logged_rc && journal->rc != 0 &&
        !mount_is_read_only(mount)) {
        log_warn("the mount has no journal, so each change is committed before "
                 "its call or close returns reason=\"%s\"",
                 explain(journal->rc));
    }
    journal->logged_rc = journal->rc;
}

/* ----------------------------------------------------- those of other mounts
 */

/* Returns whether the replay has ended. */
static bool reap(struct mount_journal *journal, int flags)
{
    int status = 0;

    if (journal->replay != 0 &&
        TEMP_FAILURE_RETRY(waitpid(journal->replay, &status, flags)) == 0) {
        return false;
    }
    if (WIFSIGNALED(status)) {
        log_error("the replay of a journal has died signal=%s",
                  sigabbrev_np(WTERMSIG(status)));
    }
    journal->replay = 0;
    return true;
}

static void start_replay(struct mount *mount, const Gabion__SavedJournal *about)
{
    int rc;

    assert(mount->journal.replay == 0);
    log_info("saving the changes of an earlier mount journal=%s mountpoint=%s",
             about->path, about->mountpoint);
    rc = replay_start(mount->options, about->path, &mount->journal.replay);
    if (rc != 0) {
        mount->journal.replay = 0;
        log_error("cannot start " REPLAY_NAME " error=\"%s\"", err_text(rc));
    }
}

struct search {
    struct mount *mount; /* borrowed */
    bool waits;          /* for each replay; otherwise it starts only one */
    unsigned n_found;
};

/* A journal_visitor. If several replays keep failing, they take turns. */
static void examine(void *context,
                    const char *path,
                    const struct journal_dir *dir,
                    int rc)
{
    struct search *search = context;
    struct mount *mount = search->mount;
    struct mount_journal *journal = &mount->journal;

    if (!journal_dir_has_segments(path)) {
        if (rc == 0 || rc == -EBADMSG) {
            journal_dir_remove(path);
        }
        return;
    }
    if (dir == nullptr || !fs_journal_is_own(mount->ops.client, dir->about) ||
        (search->n_found++ != journal->turn && !search->waits)) {
        return;
    }
    start_replay(mount, dir->about);
    if (search->waits) {
        (void)reap(journal, 0);
    }
}

static void search_others(struct mount *mount, bool waits)
{
    struct mount_journal *journal = &mount->journal;
    struct search search = { mount, waits, 0 };

    if (journal->folder != nullptr) {
        journal_dir_visit(journal->folder, examine, &search);
    }
    journal->turn = journal->turn + 1 < search.n_found ? journal->turn + 1 : 0;
    journal->pause_ms =
        backoff_next(journal->pause_ms, SEARCH_MS_MIN, SEARCH_MS_MAX);
    journal->search_ms = clock_mono_ms() + journal->pause_ms;
}

/* --------------------------------------------------------------------- life */

void mount_journal_require(struct mount *mount)
{
    ledger_require_journal(mount->ledger);
}

void mount_journal_begin(struct mount *mount)
{
    struct mount_journal *journal = &mount->journal;

    journal->folder = fs_journal_folder(&mount->succession->arena);
    journal->rc = journal->folder == nullptr            ? -ENXIO
                  : is_in_mount(mount, journal->folder) ? -EDEADLK
                                                        : 0;
    if (journal->rc != 0) {
        journal->folder = nullptr;
    }
    if (!mount->succession->is_successor) {
        search_others(mount, true);
    }
    if (!mount->share.has_joined) {
        begin_own(mount);
    }
}

void mount_journal_check(struct mount *mount)
{
    struct mount_journal *journal = &mount->journal;
    bool is_due = clock_mono_ms() >= journal->search_ms;

    if (mount->is_upgrading || mount->is_stopping ||
        __atomic_load_n(&mount->is_over, __ATOMIC_ACQUIRE)) {
        return;
    }
    if (journal->rc != 0 && (is_due || journal->rc == -EPROTONOSUPPORT)) {
        begin_own(mount);
        if (journal->rc == 0) {
            mount_announce_again(mount);
        }
    }
    log_own(mount);
    if (reap(journal, WNOHANG) && is_due) {
        search_others(mount, false);
    }
}
