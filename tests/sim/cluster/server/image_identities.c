/* `gabion server` always uses TLS, which the simulation lacks. An authority or
 * an identity is therefore a file with a fixed text. It is written as a real
 * one is, and must be whole when it is loaded. The result is NULL, which the
 * product takes for plain text on loopback. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/tls/authority.h"
#include "common/tls/identity.h"
#include "common/tls/pem_file.h"
#include "ctl/server/server_files.h"
#include "storaged/access/identity_renewer.h"
#include "storaged/daemon_options.h"
#include "tests/sim/cluster/os/replace.h"

#define AUTHORITY "a simulated authority\n"
#define IDENTITY  "a simulated identity\n"

REPLACE(authority_create);
REPLACE(authority_load);
REPLACE(authority_issue);
REPLACE(identity_load);
REPLACE(identity_renewer_load);
REPLACE(daemon_options_read);

typeof(daemon_options_read) real_options_read __asm__(
    "__real_daemon_options_read");

static int check_file(const char *path,
                      const char *expected,
                      struct errmsg *msg)
{
    FILE *file = fopen(path, "re");
    char line[64];
    int rc;

    if (file == nullptr) {
        return server_files_describe(-errno, path, msg);
    }
    rc =
        fgets(line, sizeof line, file) != nullptr && strcmp(line, expected) == 0
            ? 0
            : -EINVAL;
    (void)fclose(file);
    return server_files_describe(rc, path, msg);
}

int sim_authority_create(const char *path, struct errmsg *msg)
{
    return server_files_describe(pem_file_write(path, AUTHORITY, false), path,
                                 msg);
}

int sim_authority_load(const char *path,
                       struct authority **ret_authority,
                       struct errmsg *msg)
{
    *ret_authority = nullptr;
    return check_file(path, AUTHORITY, msg);
}

int sim_authority_issue(const struct authority *,
                        const struct role *,
                        int64_t,
                        const char *path,
                        struct errmsg *msg)
{
    return server_files_describe(pem_file_write(path, IDENTITY, false), path,
                                 msg);
}

int sim_identity_load(const char *path,
                      struct identity **ret_identity,
                      struct errmsg *msg)
{
    *ret_identity = nullptr;
    return check_file(path, IDENTITY, msg);
}

int sim_identity_renewer_load(const char *path,
                              const char *,
                              const char *,
                              uint32_t,
                              struct identity **ret_identity,
                              struct errmsg *msg)
{
    return sim_identity_load(path, ret_identity, msg);
}

/* A node admits no others without TLS, and has no HTTP for its metrics. */
int sim_daemon_options_read(const char *path,
                            struct daemon_options *ret_options,
                            struct errmsg *msg)
{
    int rc = real_options_read(path, ret_options, msg);

    free(ret_options->authority);
    ret_options->authority = nullptr;
    ret_options->has_metrics = true;
    return rc;
}
