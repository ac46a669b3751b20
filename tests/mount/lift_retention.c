/* A client that tries to end the retention of a file, bypassing governance, or
 * the pin of a directory. An empty IDENTITY means no TLS.
 *
 *     lift_retention ADDRESS IDENTITY INODE|/DIRECTORY
 *
 * Prints "lifted", or the name of the errno. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/api/fs.h"
#include "client/api/fs_whole.h"

static int unpin(struct client *client, const char *path)
{
    struct fs_info info = { 0 };
    uint64_t directory = 0;
    int rc =
        fs_whole_walk(client, fs_root(client), path, strlen(path), &directory);

    rc = rc != 0 ? rc : fs_whole_loosen_pin(client, directory);
    rc = rc != 0 ? rc : fs_whole_stat(client, directory, &info);
    rc = rc != 0 ? rc : fs_whole_end_pin(client, directory, info.loose_pin);
    fs_info_clear(&info);
    return rc;
}

int main(int argc, char **argv)
{
    const struct fs_retain none = { .sets_period = true,
                                    .bypasses_governance = true };
    struct client_config config = { .seeds = argv + 1,
                                    .n_seeds = 1,
                                    .subdir = "",
                                    .timeout_ms = 120000,
                                    .cache_size = 64u << 20,
                                    .manages_retention = true };
    struct fs_info file = { 0 };
    struct errmsg msg = { "" };
    struct client *client;
    int rc;

    if (argc != 4) {
        (void)fputs("usage: lift_retention ADDRESS IDENTITY INODE\n", stderr);
        return 2;
    }
    config.identity = argv[2][0] != '\0' ? argv[2] : nullptr;
    file.ino = strtoull(argv[3], nullptr, 10);
    if (fs_connect(&config, nullptr, &client, &msg) != 0) {
        (void)fprintf(stderr, "lift_retention: %s\n", msg.text);
        return 1;
    }
    rc = argv[3][0] == '/' ? unpin(client, argv[3] + 1)
                           : fs_whole_retain(client, &file, &none);
    (void)puts(rc == 0 ? "lifted" : strerrorname_np(-rc));
    (void)fs_disconnect(client);
    return 0;
}
