#include "transfer/command/read_hold.h"

#include <errno.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/mix64.h"
#include "common/random.h"

constexpr unsigned HOLD_S = 45;
constexpr unsigned KEEP_S = 7u * 86400u;

/* Out of step with the shards' checks for quiet. */
constexpr int RENEW_MS = 14000;

static int set_reader(const struct read_hold *hold,
                      Gabion__SnapshotReader reader,
                      uint64_t number,
                      struct errmsg *msg)
{
    char command[16];

    (void)snprintf(command, sizeof command, "%s", hold->command);
    reader.command = command;
    return SNAPSHOT_CHANGE(&hold->run->cluster, SNAPSHOT_SET_READER, msg,
                           .reader = &reader, .number = number);
}

static Gabion__SnapshotReader running_reader(const struct read_hold *hold)
{
    Gabion__SnapshotReader reader;

    gabion__snapshot_reader__init(&reader);
    reader.id = hold->id;
    reader.hold_s = HOLD_S;
    reader.keep_s = hold->path != nullptr ? KEEP_S : 0;
    return reader;
}

/* A worker_step. A hold lasts for several attempts. */
static int64_t renew(void *context)
{
    struct read_hold *hold = context;
    int64_t wait_ms = hold->renew_ms - clock_mono_ms();
    struct errmsg ignored;

    if (wait_ms > 0) {
        return wait_ms;
    }
    hold->renew_ms = clock_mono_ms() + RENEW_MS;
    (void)set_reader(hold, running_reader(hold), 0, &ignored);
    return 0;
}

/* The same in every process, and not 0. */
static uint64_t id_of_path(const char *path)
{
    uint64_t id = 0;

    for (; *path != '\0'; path++) {
        id = mix64(id + (unsigned char)*path);
    }
    return id | 1;
}

int read_hold_add(struct read_hold *hold, uint64_t number)
{
    Gabion__SnapshotReader reader = running_reader(hold);
    struct errmsg why = { "" };
    int rc;

    if (reader.id == 0) {
        reader.id =
            hold->path != nullptr ? id_of_path(hold->path) : random_id();
    }
    rc = set_reader(hold, reader, number, &why);
    if (rc == 0 && hold->id == 0) {
        hold->id = reader.id;
        hold->renew_ms = clock_mono_ms() + RENEW_MS;
        rc = worker_start(&hold->worker, "read-hold", renew, hold, 0);
    }
    if (rc == 0 || rc == -EACCES) {
        return 0;
    }
    errmsg_set(hold->run->msg, "cannot hold the snapshot: %s",
               why.text[0] != '\0' ? why.text : err_text(rc));
    return rc;
}

void read_hold_close(struct read_hold *hold, bool is_finished)
{
    Gabion__SnapshotReader reader = running_reader(hold);
    struct errmsg ignored;

    if (hold->id != 0) {
        worker_stop(&hold->worker);
        reader.hold_s = 0;
        reader.keep_s = is_finished ? 0 : reader.keep_s;
        (void)set_reader(hold, reader, 0, &ignored);
        hold->id = 0;
    }
}
