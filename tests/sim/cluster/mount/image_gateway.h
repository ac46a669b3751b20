/* The image's side of gateway.h. */
#pragma once

#include "tests/sim/cluster/mount/gateway.h"

/* The body of the process, which exits on SIGTERM. It takes its struct mount.
 */
void gateway_main(void *context);

struct gateway_request {
    const char *path; /* borrowed */
    const void *data; /* borrowed */
    size_t size;
    bool is_exclusive;
    void *result; /* borrowed: the `ret_` parameter */
};

gateway_job gateway_do_put, gateway_do_get, gateway_do_remove, gateway_do_mkdir,
    gateway_do_rmdir, gateway_do_stat, gateway_do_list;

struct fs_name;

/* Find the directory of an absolute path. The name borrows the path. */
int gateway_resolve(struct client *client,
                    const char *path,
                    struct fs_name *ret_name);
