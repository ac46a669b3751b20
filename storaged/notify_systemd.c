#include "storaged/notify_systemd.h"

#include <systemd/sd-daemon.h>

#include "common/err.h"
#include "common/log.h"

constexpr int PINGS_PER_TIMEOUT = 3;

void notify_send(const char *state)
{
    int rc = sd_notify(0, state);

    if (rc < 0) {
        log_warn("cannot notify systemd state=%s error=\"%s\"", state,
                 err_text(rc));
    }
}

int64_t notify_watchdog_ms(void)
{
    uint64_t timeout_us;

    return sd_watchdog_enabled(0, &timeout_us) > 0
               ? (int64_t)(timeout_us / 1000 / PINGS_PER_TIMEOUT)
               : 0;
}

/* worker_step */
static int64_t ping(void *)
{
    notify_send("WATCHDOG=1");
    return notify_watchdog_ms();
}

int notify_keep_alive(struct worker *worker)
{
    return notify_watchdog_ms() > 0
               ? worker_start(worker, "keep-alive", ping, nullptr, 0)
               : 0;
}
