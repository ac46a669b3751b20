#include "ctl/server/server_https.h"

#include <stdio.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/mix64.h"
#include "common/tls/https_pair.h"

constexpr int POLL_MS = 1000;

static uint64_t stamp(const char *path)
{
    struct stat status;

    if (path == nullptr || stat(path, &status) != 0) {
        return 0;
    }
    return mix64(mix64(status.st_ino) + (uint64_t)status.st_ctim.tv_sec) +
           (uint64_t)status.st_ctim.tv_nsec;
}

static uint64_t fingerprint(const struct server_https *https)
{
    return mix64(stamp(https->certificate)) + stamp(https->key);
}

void server_https_init(struct server_https *https,
                       const char *certificate,
                       const char *key)
{
    *https = (struct server_https){ .certificate = certificate, .key = key };
    https->handled = https->seen = fingerprint(https);
}

bool server_https_is_renewed(struct server_https *https)
{
    uint64_t before = https->seen;

    if (clock_mono_ms() < https->due_ms) {
        return false;
    }
    https->due_ms = clock_mono_ms() + POLL_MS;
    https->seen = fingerprint(https);
    if (https->seen != before || https->seen == https->handled) {
        return false;
    }
    https->handled = https->seen;
    if (!https_pair_is_valid(https->certificate, https->key)) {
        (void)fprintf(stderr,
                      "warning: %s and %s are not a certificate and its key, "
                      "so the former ones stay in use\n",
                      https->certificate, https->key);
        return false;
    }
    return true;
}
