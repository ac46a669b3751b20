#include "storaged/backup/backup_hold.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/calls/hold_client.h"
#include "common/log.h"
#include "common/random.h"
#include "common/thread/worker.h"

constexpr int OPEN_MS = 60000;
constexpr int RENEW_MS = 5000;

struct backup_hold {
    const struct backup *backup; /* borrowed */
    uint64_t id;                 /* 0: there is no hold to change */
    struct worker renewer;
};

static int change(const struct backup_hold *hold,
                  Gabion__HoldAction action,
                  uint64_t ms,
                  struct errmsg *msg)
{
    Gabion__ChangeHold body = GABION__CHANGE_HOLD__INIT;

    body.action = action;
    body.id = hold->id;
    body.ms = ms;
    return hold->id == 0 ? 0
                         : hold_client_change(hold->backup->rpc,
                                              hold->backup->map, &body, msg);
}

/* worker_step. Sealing finds out whether a failure has mattered. */
static int64_t renew(void *context)
{
    (void)change(context, GABION__HOLD_ACTION__HOLD_RENEW, OPEN_MS, nullptr);
    return RENEW_MS;
}

static int open_hold(struct backup_hold *hold, struct errmsg *msg)
{
    int rc;

    hold->id = random_id();
    rc = change(hold, GABION__HOLD_ACTION__HOLD_OPEN, OPEN_MS, msg);
    return rc != 0 ? rc
                   : worker_start(&hold->renewer, "backup hold", renew, hold,
                                  RENEW_MS);
}

int backup_hold_new(const struct backup *backup,
                    struct backup_hold **ret_hold,
                    struct errmsg *msg)
{
    struct backup_hold *hold = calloc(1, sizeof *hold);
    int rc;

    if (hold == nullptr) {
        return -ENOMEM;
    }
    hold->backup = backup;
    rc = open_hold(hold, msg);
    if (rc != 0) {
        backup_hold_free(hold);
        return rc;
    }
    *ret_hold = hold;
    return 0;
}

int backup_hold_seal(struct backup_hold *hold, struct errmsg *msg)
{
    worker_stop(&hold->renewer);
    return change(hold, GABION__HOLD_ACTION__HOLD_SEAL,
                  (uint64_t)hold->backup->keep_s * 1000, msg);
}

void backup_hold_commit(struct backup_hold *hold, bool supersedes)
{
    struct errmsg msg = { "" };

    if (supersedes &&
        change(hold, GABION__HOLD_ACTION__HOLD_SUPERSEDE, 0, &msg) != 0) {
        log_warn("cannot release the data of earlier backups error=\"%s\"",
                 msg.text);
    }
    hold->id = 0;
}

void backup_hold_free(struct backup_hold *hold)
{
    if (hold != nullptr) {
        worker_stop(&hold->renewer);
        (void)change(hold, GABION__HOLD_ACTION__HOLD_END, 0, nullptr);
        free(hold);
    }
}
