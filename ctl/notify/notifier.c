#include "ctl/notify/notifier.h"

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
#define STATE_SIZE   32

/* Errors: those of open(2) and read(2); -EBADMSG not a state file */
static int read_state(struct notifier *notifier)
{
    char text[STATE_SIZE] = "";
    uint64_t condition;
    ssize_t size;
    int fd = open(notifier->state, O_RDONLY | O_CLOEXEC);

    if (fd < 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    size = fd_read_all(fd, text, sizeof text - 1);
    (void)close(fd);
    if (size < 0) {
        return (int)size;
    }
    text[strcspn(text, "\n")] = '\0';
    if (strncmp(text, STATE_PREFIX, strlen(STATE_PREFIX)) != 0 ||
        config_parse_uint(text + strlen(STATE_PREFIX), 0, UINT32_MAX,
                          &condition) != 0) {
        return -EBADMSG;
    }
    notifier->delivered = (uint32_t)condition;
    return 0;
}

static void write_state(const struct notifier *notifier)
{
    char text[STATE_SIZE];
    int rc;

    (void)snprintf(text, sizeof text, STATE_PREFIX "%" PRIu32 "\n",
                   notifier->delivered);
    rc = fd_replace_file(AT_FDCWD, notifier->state, text, strlen(text));
    if (rc != 0) {
        log_warn("cannot record the notification path=%s error=\"%s\"",
                 notifier->state, err_text(rc));
    }
}

void notifier_init(struct notifier *notifier, int64_t now_ms)
{
    int rc;

    notifier->delivered = NOTICE_ALL_WELL;
    notifier->delivered_ms = now_ms;
    notifier->changed_ms = INT64_MAX;
    rc = notifier->state != NULL ? read_state(notifier) : 0;
    if (rc != 0) {
        log_warn("ignoring the state file, so a restart repeats notifications "
                 "path=%s error=\"%s\"",
                 notifier->state,
                 rc == -EBADMSG ? "gabion notify has not written it"
                                : err_text(rc));
        notifier->state = NULL;
    }
}

static bool is_due(const struct notifier *notifier,
                   const struct notice *notice,
                   int64_t now_ms)
{
    int64_t least_ms = notice->is_provisional ? NOTIFIER_PROVISIONAL_MS : 0;

    if (notice->condition != notifier->delivered) {
        return now_ms - notifier->changed_ms >=
               MAX(notifier->delay_ms, least_ms);
    }
    return notice->needs_reminder &&
           now_ms - notifier->delivered_ms >= NOTIFIER_REMINDER_MS;
}

static void deliver(struct notifier *notifier,
                    const struct notice *notice,
                    int64_t now_ms)
{
    struct errmsg msg;

    if (notifier->command != NULL &&
        notify_shell_run(notifier->command, notice, NOTIFY_SHELL_TIMEOUT_MS,
                         &msg) != 0) {
        notifier->pause_ms = MIN(2 * notifier->pause_ms + NOTIFIER_RETRY_MS_MIN,
                                 NOTIFIER_RETRY_MS_MAX);
        notifier->retry_ms = now_ms + notifier->pause_ms;
        log_warn("%s subject=\"%s\"", msg.text, notice->subject.text);
        return;
    }
    notifier->delivered = notice->condition;
    notifier->delivered_ms = now_ms;
    notifier->changed_ms = INT64_MAX;
    notifier->pause_ms = 0;
    if (notifier->file != NULL) {
        (void)fprintf(notifier->file, "%s\n", notice->subject.text);
        (void)fflush(notifier->file);
    }
    if (notifier->state != NULL) {
        write_state(notifier);
    }
}

void notifier_update(struct notifier *notifier,
                     const struct notice *notice,
                     int64_t now_ms)
{
    notifier->changed_ms = notice->condition != notifier->delivered
                               ? MIN(notifier->changed_ms, now_ms)
                               : INT64_MAX;
    if (now_ms >= notifier->retry_ms && is_due(notifier, notice, now_ms)) {
        deliver(notifier, notice, now_ms);
    }
}
