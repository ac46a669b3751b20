#include "fusefs/handover/replay.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include "common/log.h"
#include "common/thread/spawn.h"
#include "fusefs/process/succession.h"

#include "client/api/fs_journal.h"

/* Its arguments. */
enum {
    ARGUMENT_JOURNAL = 1,
    ARGUMENT_SOURCE,
    ARGUMENT_IDENTITY, /* "": none */
    N_ARGUMENTS
};

int replay_start(const struct options *options,
                 const char *path,
                 pid_t *ret_pid)
{
    const char *identity = options->client.identity;
    const char *const argv[N_ARGUMENTS + 1] = {
        REPLAY_NAME,
        [ARGUMENT_JOURNAL] = path,
        [ARGUMENT_SOURCE] = options->source,
        [ARGUMENT_IDENTITY] = identity != nullptr ? identity : "",
    };

    return spawn_start(&(struct spawn){ argv, "/proc/self/exe",
                                        .close_from = STDERR_FILENO + 1 },
                       ret_pid);
}

static bool is_interrupted(void)
{
    return false;
}

/* The timeout is longer than the leases of the earlier mount can last. */
static int connect_client(char **argv,
                          struct ledger *ledger,
                          struct client **ret_client,
                          struct errmsg *msg)
{
    static struct options options TRANSIENT; /* the client borrows from it */
    char list[] = "-oconf=/dev/null,soft,timeout=30s,cache_size=64M,noatime";
    char *words[] = { argv[0], argv[ARGUMENT_SOURCE], argv[ARGUMENT_JOURNAL],
                      list, nullptr };
    int rc = options_parse(&options, 4, words, msg);
    struct client_config config = options_client_config(&options);

    config.identity =
        *argv[ARGUMENT_IDENTITY] != '\0' ? argv[ARGUMENT_IDENTITY] : nullptr;
    config.ledger = ledger;
    return rc != 0 ? rc : fs_connect(&config, is_interrupted, ret_client, msg);
}

static int claim(const char *path, struct ledger **ret_ledger)
{
    struct succession succession = { .argc = 0 };
    int rc = succession_new_file(&succession, SUCCESSION_LEDGER);

    if (rc == 0) {
        rc = ledger_create(succession.fds[SUCCESSION_LEDGER], ret_ledger);
    }
    return rc != 0 ? rc : ledger_claim_journal(*ret_ledger, path);
}

static int replay(char **argv, struct errmsg *msg)
{
    struct ledger *ledger = nullptr;
    struct client *client = nullptr;
    int rc = claim(argv[ARGUMENT_JOURNAL], &ledger);

    if (rc != 0) {
        errmsg_set(msg, "%s", err_text(rc));
        return rc == -EBUSY || access(argv[ARGUMENT_JOURNAL], F_OK) != 0 ? 0
                                                                         : rc;
    }
    rc = connect_client(argv, ledger, &client, msg);
    if (rc == 0 && !fs_journal_is_own(client, ledger_journal_about(ledger))) {
        errmsg_set(msg, "it belongs to another cluster or identity");
        rc = -EPERM;
    }
    rc = rc != 0 ? rc : fs_journal_replay(client, msg);
    if (rc == 0 && fs_finish(client) != 0) {
        log_debug("the replay has ended with a conflict");
    }
    return rc;
}

[[noreturn]] void replay_run(int argc, char **argv)
{
    struct errmsg msg = { "only a mount can start this process" };
    sigset_t none;
    int rc = -EINVAL;

    (void)pthread_setname_np(pthread_self(), REPLAY_NAME);
    (void)sigemptyset(&none);
    (void)pthread_sigmask(SIG_SETMASK, &none, nullptr);
    log_set_level(LOG_ERROR);
    if (argc == N_ARGUMENTS) {
        rc = replay(argv, &msg);
    }
    if (rc != 0) {
        log_error("the changes of an earlier mount still wait journal=%s "
                  "error=\"%s\"",
                  argc > ARGUMENT_JOURNAL ? argv[ARGUMENT_JOURNAL] : "",
                  msg.text);
    }
    _exit(rc != 0);
}
