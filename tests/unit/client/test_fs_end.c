/* A program goes on after its client has ended with unsaved changes. */
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/fs_fixture.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

static struct node_world world;

static bool has_thread(const char *line)
{
    bool is_found = false;
    glob_t paths;

    /* NOLINTNEXTLINE(concurrency-mt-unsafe) */
    OK(glob("/proc/self/task/*/comm", 0, nullptr, &paths));
    for (size_t i = 0; i < paths.gl_pathc; i++) {
        FILE *file = fopen(paths.gl_pathv[i], "re");
        char name[32];

        if (file != nullptr) {
            is_found |= fgets(name, sizeof name, file) != nullptr &&
                        strcmp(name, line) == 0;
            (void)fclose(file);
        }
    }
    globfree(&paths);
    return is_found;
}

START_TEST(a_failed_disconnect_ends_the_writeback)
{
    static char *const seeds[] = { world.addresses[1] };
    static const char data[100000];
    struct client_config config = config_of(false);
    struct fs_file *file;

    node_world_init(&world, 3, 1, "");
    config.seeds = seeds;
    config.timeout_ms = 4000;
    config.writeback_ms = 600000;
    a = (struct fs_caller){ .client = connect_with(config), .pid = 1 };
    dir = fs_root(a.client);
    file = open_file(&a, make_file("file", "old"), O_WRONLY);
    OK(fs_write(&a, file, 0, data, sizeof data));
    ck_assert(has_thread("data-writeback\n"));

    for (uint32_t node = 1; node <= 3; node++) {
        node_world_stop(&world, node);
    }
    ck_assert_int_ne(fs_close(file, nullptr, nullptr), 0);
    ck_assert_int_ne(fs_disconnect(a.client), 0);
    node_world_close(&world);
    ck_assert(!has_thread("data-writeback\n"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fs_end");
    TCase *tcase = tcase_create("fs_end");

    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase, a_failed_disconnect_ends_the_writeback);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
