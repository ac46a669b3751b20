#include "tests/lib/host_dirs.h"

#include <stdio.h>
#include <stdlib.h>

#include <check.h>

#include "common/rpc/rpc_server.h"

char dir[64];
char addresses[HOSTS_MAX][32];

const char *data_dir(size_t host)
{
    static char paths[HOSTS_MAX][96];

    (void)snprintf(paths[host], sizeof paths[host], "%s/%zu", dir, host);
    return paths[host];
}

void run(const char *format, const char *path)
{
    char command[256];

    /* The formats are of this file. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    (void)snprintf(command, sizeof command, format, path);
#pragma GCC diagnostic pop
    ck_assert_int_eq(system(command), 0);
}

struct cluster_map *make_map(uint64_t cluster, uint32_t n, const char *policy)
{
    char path[96];
    struct cluster_map *made = NULL;
    struct errmsg msg = { "" };
    FILE *file;

    (void)snprintf(path, sizeof path, "%s/cluster.conf", dir);
    file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    (void)fprintf(file, "[cluster]\nid=%016llx\npolicy=%s\n",
                  (unsigned long long)cluster, policy);
    for (uint32_t i = 0; i < n; i++) {
        (void)fprintf(file, "[node %u]\naddress=%s\n", i + 1, addresses[i]);
    }
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &made, &msg) == 0, "%s", msg.text);
    return made;
}

/* Ports that stay ours: found by servers without methods, held together. */
static void find_addresses(size_t n)
{
    struct rpc_server *servers[HOSTS_MAX];
    struct errmsg msg = { "" };

    for (size_t i = 0; i < n; i++) {
        ck_assert_msg(
            rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" }, NULL,
                           0, 1, &servers[i], &msg) == 0,
            "%s", msg.text);
        (void)snprintf(addresses[i], sizeof addresses[i], "127.0.0.1:%d",
                       rpc_server_port(servers[i]));
    }
    for (size_t i = 0; i < n; i++) {
        rpc_server_free(servers[i]);
    }
}

void make_hosts(size_t n)
{
    (void)snprintf(dir, sizeof dir, "/tmp/gabion-test-hosts-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    find_addresses(n);
    for (size_t i = 0; i < n; i++) {
        run("mkdir %s", data_dir(i));
    }
}

void remove_hosts(void)
{
    run("rm -r %s", dir);
}
