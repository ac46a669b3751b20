/* Part of the image: the ids of journals, and the process that replays one. */
#include <assert.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/log.h"
#include "fusefs/options/options.h"
#include "tests/sim/cluster/mount/hooks.h"
#include "tests/sim/cluster/os/replace.h"

#include "client/api/fs_handover.h"
#include "client/ledger/ledger_changes.h"

int replay_main(int argc, char **argv);

REPLACE(ledger_create);
REPLACE(ledger_open);
typeof(ledger_create) real_create __asm__("__real_ledger_create");
typeof(ledger_open) real_open __asm__("__real_ledger_open");

/* The inode number of a ledger serves as the id of its journal. */
static int set_id(int rc, int fd, struct ledger *const *ledger)
{
    struct stat file;

    if (rc == 0 && fstat(fd, &file) == 0) {
        ledger_set_journal_id(*ledger, file.st_ino);
    }
    return rc;
}

int sim_ledger_create(int fd, struct ledger **ret_ledger)
{
    return set_id(real_create(fd, ret_ledger), fd, ret_ledger);
}

int sim_ledger_open(int fd, struct ledger **ret_ledger)
{
    return set_id(real_open(fd, ret_ledger), fd, ret_ledger);
}

static bool is_interrupted(void)
{
    return false;
}

/* The arguments are the source and the journal's id. */
int replay_main(int argc, char **argv)
{
    char list[] = "-osoft,timeout=30s,cache_size=64M,noatime";
    char *words[] = { argv[0], argv[1], argv[0], list, nullptr };
    Gabion__SavedMount journal = GABION__SAVED_MOUNT__INIT;
    struct arena arena = { 0 };
    struct errmsg msg = { "" };
    const Gabion__SavedMount *saved;
    struct client_config config;
    struct options options;
    struct client *client;
    int rc = options_parse(&options, 4, words, &msg);

    assert(argc == 3 && rc == 0);
    config = options_client_config(&options);
    rc = real_open(REPLAY_LEDGER_FD, &config.ledger);
    assert(rc == 0 && ledger_damage(config.ledger) == nullptr);
    ledger_set_journal_id(config.ledger, strtoull(argv[2], nullptr, 10));
    saved = ledger_read(config.ledger, &arena);
    if (saved->n_op + saved->n_file == 0) {
        return REPLAY_EMPTY;
    }
    journal.session = saved->session;
    journal.op = saved->op;
    journal.n_op = saved->n_op;
    journal.file = saved->file;
    journal.n_file = saved->n_file;
    journal.piece = saved->piece;
    journal.n_piece = saved->n_piece;
    rc = fs_connect(&config, is_interrupted, &client, &msg);
    if (rc == 0) {
        rc = fs_replay(client, &journal, 0, &msg);
        (void)!fs_finish(client);
    }
    if (rc != 0) {
        log_error("%s", msg.text);
    }
    return rc == 0 ? REPLAY_SAVED : REPLAY_FAILED;
}
