#include "ctl/notify/notice_sender.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/config.h"
#include "common/fd_io.h"
#include "common/log.h"
#include "ctl/notify/notify_shell.h"

/* The state file has one line: this prefix, and the condition in decimal. */
#define STATE_PREFIX "gabion notify "
constexpr int STATE_SIZE = 32;

/* Errors: those of open(2) and read(2); -EBADMSG not a state file */
static int read_state(struct notice_sender *sender)
{
    char text[STATE_SIZE];
    ssize_t size = fd_read_file(sender->state, text, sizeof text);
    uint64_t condition;

    if (size < 0) {
        return size == -ENOENT ? 0 : (int)size;
    }
    text[strcspn(text, "\n")] = '\0';
    if (strncmp(text, STATE_PREFIX, strlen(STATE_PREFIX)) != 0 ||
        config_parse_uint(text + strlen(STATE_PREFIX), 0, UINT32_MAX,
                          &condition) != 0) {
        return -EBADMSG;
    }
    sender->delivered = (uint32_t)condition;
    return 0;
}

static void write_state(const struct notice_sender *sender)
{
    char text[STATE_SIZE];
    int rc;

    (void)snprintf(text, sizeof text, STATE_PREFIX "%" PRIu32 "\n",
                   sender->delivered);
    rc = fd_replace_file(AT_FDCWD, sender->state, text, strlen(text));
    if (rc != 0) {
        log_warn("cannot record the notification path=%s error=\"%s\"",
                 sender->state, err_text(rc));
    }
}

void notice_sender_init(struct notice_sender *sender, int64_t now_ms)
{
    int rc;

    sender->delivered = NOTICE_ALL_WELL;
    sender->delivered_ms = now_ms;
    sender->changed_ms = INT64_MAX;
    rc = sender->state != nullptr ? read_state(sender) : 0;
    if (rc != 0) {
        log_warn("ignoring the state file, so a restart repeats notifications "
                 "path=%s error=\"%s\"",
                 sender->state,
                 rc == -EBADMSG ? "gabion notify has not written it"
                                : err_text(rc));
        sender->state = nullptr;
    }
}

static bool is_due(const struct notice_sender *sender,
                   const struct notice *notice,
                   int64_t now_ms)
{
    int64_t least_ms =
        notice->is_provisional ? NOTICE_SENDER_PROVISIONAL_MS : 0;

    if (notice->condition != sender->delivered) {
        return now_ms - sender->changed_ms >= MAX(sender->delay_ms, least_ms);
    }
    return notice->needs_reminder &&
           now_ms - sender->delivered_ms >= NOTICE_SENDER_REMINDER_MS;
}

static void deliver(struct notice_sender *sender,
                    const struct notice *notice,
                    int64_t now_ms)
{
    struct errmsg msg;

    if (sender->command != nullptr &&
        notify_shell_run(sender->command, notice, NOTIFY_SHELL_TIMEOUT_MS,
                         &msg) != 0) {
        sender->pause_ms =
            MIN(2 * sender->pause_ms + NOTICE_SENDER_RETRY_MS_MIN,
                NOTICE_SENDER_RETRY_MS_MAX);
        sender->retry_ms = now_ms + sender->pause_ms;
        log_warn("%s subject=\"%s\"", msg.text, notice->subject.text);
        return;
    }
    sender->delivered = notice->condition;
    sender->delivered_ms = now_ms;
    sender->changed_ms = INT64_MAX;
    sender->pause_ms = 0;
    if (sender->file != nullptr) {
        (void)fprintf(sender->file, "%s\n", notice->subject.text);
        (void)fflush(sender->file);
    }
    if (sender->state != nullptr) {
        write_state(sender);
    }
}

void notice_sender_update(struct notice_sender *sender,
                          const struct notice *notice,
                          int64_t now_ms)
{
    sender->changed_ms = notice->condition != sender->delivered
                             ? MIN(sender->changed_ms, now_ms)
                             : INT64_MAX;
    if (now_ms >= sender->retry_ms && is_due(sender, notice, now_ms)) {
        deliver(sender, notice, now_ms);
    }
}
