/* Each thread goes through all pending records, and skips those that are
 * locked: by another thread, or by the call that is creating the claim. */
#include "csi/store/remover.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/log.h"

#include "csi/store/claim.h"
#include "csi/store/ids.h"

constexpr int PAUSE_MS = 200;
constexpr int BUSY_MS = 2000;  /* after a locked record */
constexpr int IDLE_MS = 30000; /* also after a failure */

static int purge(const struct driver *driver, const char *name)
{
    struct call call;
    const char *id;
    int rc;

    call_init(&call, driver);
    id = arena_copy(&call.arena, name, strcspn(name, "."));
    rc = id_is_claim(id) ? call_enter(&call) : -ENOENT;
    if (rc == 0) {
        rc = call_lock(&call, id, false);
    }
    if (rc == 0) {
        rc = claim_purge(&call, id);
    }
    if (rc != 0 && rc != -EAGAIN && rc != -ENOENT) {
        log_warn("cannot remove a claim yet: %s id=%s", call.msg.text, id);
    }
    call_close(&call);
    return rc;
}

/* Release 0.6.0 let all users search the parents of its claims. */
static void close_claims(struct call *call)
{
    int fd = call_open(call, CLAIMS);
    struct stat st;

    if (fd >= 0 && fstat(fd, &st) == 0 && (st.st_mode & ALLPERMS) == 0711 &&
        fchmod(fd, 0700) != 0) {
        log_warn("cannot make the claims private yet: %s", err_text(errno));
    }
}

static int64_t step(void *context)
{
    const struct remover_thread *thread = context;
    struct dirent **entries = nullptr;
    int64_t delay_ms = IDLE_MS;
    struct call call;
    int n = 0;

    call_init(&call, thread->driver);
    if (call_enter(&call) == 0) {
        close_claims(&call);
        n = scandirat(call.directory, CLAIMS_PENDING, &entries, nullptr,
                      nullptr);
    }
    call_close(&call);
    for (int i = 0; i < n; i++) {
        if (purge(thread->driver, entries[i]->d_name) == -EAGAIN) {
            delay_ms = BUSY_MS;
        }
        free(entries[i]);
    }
    free(entries);
    return delay_ms;
}

int remover_start(struct remover *remover, const struct driver *driver)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < REMOVER_THREADS; i++) {
        struct remover_thread *thread = &remover->threads[i];

        thread->driver = driver;
        rc = worker_start(&thread->worker, "remover", step, thread, PAUSE_MS);
    }
    return rc;
}

void remover_wake(struct remover *remover)
{
    for (size_t i = 0; i < REMOVER_THREADS; i++) {
        worker_wake(&remover->threads[i].worker);
    }
}
