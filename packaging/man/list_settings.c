/* list-settings NAME: print the keys of a section for its man page. */
#include <stdlib.h>
#include <string.h>

#include "cluster/map/cluster_settings.h"
#include "fusefs/options/option_list.h"
#ifdef HAS_SERVERS
#include "storaged/daemon_options.h"
#endif

static const struct {
    const char *name;
    const char *heading;
    const struct setting_table *table;
} lists[] = {
    { "client.conf", "[client]\n\n", &option_list_conf },
#ifdef HAS_SERVERS
    { "storaged.conf", "[node]\n\n", &daemon_settings },
#endif
    { "cluster.conf", "[cluster]\n\n", &cluster_fixed_settings },
    { "cluster.conf", "", &cluster_settings },
    { "cluster.conf-node", "[node ID]\n\n", &cluster_node_settings },
};

int main(int argc, char **argv)
{
    int status = EXIT_FAILURE;

    for (size_t i = 0; argc == 2 && i < sizeof lists / sizeof *lists; i++) {
        if (strcmp(argv[1], lists[i].name) == 0) {
            (void)fputs(lists[i].heading, stdout);
            setting_print_help(lists[i].table, stdout);
            status = EXIT_SUCCESS;
        }
    }
    return status;
}
