/* client.conf, storaged.conf and cluster.conf as people write them. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "cluster/map/cluster_map.h"
#include "fusefs/options/options.h"
#include "storaged/daemon_options.h"
#include "tests/run_suite.h"

#define N(table) ((int)(sizeof(table) / sizeof *(table)))
constexpr int TEXT_SIZE = 8192;

#define CLIENT "[client]\n"
#define NODE   "[node]\nid = 1\ncluster = c.conf\n"
#define DATA   NODE "data = d\n"
#define ID     "[cluster]\nid = 0123456789abcdef\nshards = 1\n"
#define ONE    ID "policy = copies:1\n"
#define NODE_1 "[node 1]\naddress = a:1\n"

static char dir[64];
static char result[1024]; /* all values of the file, or the error */

static void setup(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/gabion-test-files-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    ck_assert_int_eq(chdir(dir), 0);
}

static void teardown(void)
{
    (void)unlink("file");
    ck_assert_int_eq(chdir("/"), 0);
    ck_assert_int_eq(rmdir(dir), 0);
}

static const char *or_none(const char *text)
{
    return text != nullptr ? text : "none";
}

#define PRINT(...) (void)snprintf(result, sizeof result, __VA_ARGS__)

static int read_client(struct errmsg *msg)
{
    char words[][16] = { "gabion-fusefs", "a:/", "/mnt", "-oconf=file" };
    char *argv[] = { words[0], words[1], words[2], words[3], nullptr };
    struct options options;
    int rc = options_parse(&options, 4, argv, msg);

    PRINT("timeout=%" PRId64 " hard=%d leases=%d cache=%" PRIu64
          " log=%s level=%d metrics=%s ",
          options.client.timeout_ms, options.client.hard, options.client.leases,
          options.client.cache_size, or_none(options.log_file),
          (int)options.log_level, or_none(options.metrics));
    options_clear(&options);
    return rc;
}

static int read_storaged(struct errmsg *msg)
{
    struct daemon_options options;
    int rc = daemon_options_read("file", &options, msg);

    PRINT("id=%" PRIu32 " data=%s identity=%s listen=%s reserve=%" PRIu64
          " ppm=%" PRIu32 " level=%d metrics=%d,%s ",
          options.id, or_none(options.data), or_none(options.identity),
          or_none(options.listen), options.reserve, options.reserve_ppm,
          (int)options.log_level, options.has_metrics,
          or_none(options.metrics));
    daemon_options_clear(&options);
    return rc;
}

static int read_cluster(struct errmsg *msg)
{
    struct cluster_map *map = nullptr;
    int rc = cluster_map_load("file", &map, msg);

    if (rc == 0) {
        const struct cluster_node *node = &map->nodes[0];

        PRINT("id=%" PRIx64 " policy=%u+%u dead=%" PRIu32 " scrub=%" PRIu32
              " limit=%" PRIu64 " address=%s zone=%s weight=%" PRIu32 " ",
              map->id, map->policy.k, map->policy.m, map->dead_after_s,
              map->scrub_period_s, map->repair_bytes_per_s, node->address,
              node->zone_name, node->weight);
    }
    cluster_map_unref(map);
    return rc;
}

typedef int file_reader(struct errmsg *msg);

static int read_bytes(file_reader *read_file, const char *text, size_t size)
{
    FILE *file = fopen("file", "w");
    struct errmsg msg = { "" };
    int rc;

    ck_assert_ptr_nonnull(file);
    ck_assert_uint_eq(fwrite(text, 1, size, file), size);
    ck_assert_int_eq(fclose(file), 0);
    rc = read_file(&msg);
    if (rc != 0) {
        PRINT("error: %s", msg.text);
    }
    return rc;
}

/* ------------------------------------------------------------------- values */

static const struct {
    file_reader *read;
    const char *text;
    const char *gives; /* a part of the result */
} cases[] = {
    { read_client, CLIENT "log_file = m.log # rotate weekly", "log=m.log " },
    { read_client, CLIENT "log_file = m#1.log", "log=m#1.log " },
    { read_client, CLIENT "log_file = \"a # b ; c\" # d", "log=a # b ; c " },
    { read_client, CLIENT "timeout = 45s # default", "timeout=45000 " },
    { read_client, CLIENT "timeout = 10m", "timeout=600000 " },
    { read_client, CLIENT "timeout = 45sec", "timeout=45000 " },
    { read_client, CLIENT "timeout = \"45s\"", "timeout=45000 " },
    { read_client, CLIENT "Timeout = 45s", "timeout=45000 " },
    { read_client, "[Client]\ntimeout = 45s", "timeout=45000 " },
    { read_client, CLIENT "cache_size = 1Gi", "cache=1073741824 " },
    { read_client, CLIENT "cache-size = 1G", "cache=1073741824 " },
    { read_client, CLIENT "hard", "hard=1 " },
    { read_client, CLIENT "Hard # as on NFS", "hard=1 " },
    { read_client, CLIENT "metrics = 9100", "metrics=127.0.0.1:9100 " },
    { read_client, CLIENT "log_file", "file:2: syntax error" },
    { read_client, CLIENT "hrad", "did you mean 'hard'" },
    { read_client, CLIENT "timout = 1s", "did you mean 'timeout'" },
    { read_client, CLIENT "cache = 1G", "did you mean 'cache_size'" },
    { read_client, "[clients]\nhard", "did you mean '[client]'" },
    { read_client, CLIENT "hard\nHARD = no", "given twice" },
    { read_storaged, "[node]\nid = 7  # checked\ndata = d\ncluster = c",
      "id=7 " },
    { read_storaged, DATA "log_level = INFO", "level=2 " },
    { read_storaged, DATA "log_level = warning", "level=1 " },
    { read_storaged, DATA "metrics = off", "metrics=1,none " },
    { read_storaged, DATA "reserve = 5%", "ppm=50000 " },
    { read_storaged, DATA "reserve = 101%", "'101%' is not a size" },
    { read_storaged, DATA "listen = a", "listen=a:7700 " },
    { read_storaged, DATA "listen = :7701", "listen=0.0.0.0:7701 " },
    { read_cluster, ONE "dead_after = 11m\n" NODE_1, "dead=660 " },
    { read_cluster, ONE "dead_after = 601s\n" NODE_1, "dead=601 " },
    { read_cluster, ONE "dead_after = never\n" NODE_1, "dead=0 " },
    { read_cluster, ONE "dead_after = 500ms\n" NODE_1, "in whole seconds" },
    { read_cluster, ONE "scrub_period = 15d\n" NODE_1, "scrub=1296000 " },
    { read_cluster, ONE "repair_limit = 2 MiB/s\n" NODE_1, "limit=2097152 " },
    { read_cluster, ONE "repair_limit = 100Mb/s\n" NODE_1, "rate in bytes" },
    { read_cluster, ONE "[node 1]\naddress = a", "address=a:7700 " },
    { read_cluster, ONE "[Node1]\naddress = [::1]", "address=[::1]:7700 " },
    { read_cluster, ONE NODE_1 "zone = rack1", "zone=rack1 " },
    { read_cluster, ONE NODE_1 "weight = 4T", "weight=4096 " },
    { read_cluster, ID "policy = 1+0\n" NODE_1, "policy=1+0 " },
    { read_cluster, ONE NODE_1 "dead_after = 1h", "move it to [cluster]" },
    { read_cluster, ONE "[node 1]\naddress = a\n[node 2]\naddress = a:7700",
      "already has the address" },
};

START_TEST(a_file_gives_what_its_author_means)
{
    (void)read_bytes(cases[_i].read, cases[_i].text, strlen(cases[_i].text));
    ck_assert_msg(strstr(result, cases[_i].gives) != nullptr, "%s", result);
}
END_TEST

/* Release 92a8e1c has stored the node's data under the name with the comment.
 */
START_TEST(a_data_directory_keeps_the_name_that_it_has)
{
    static const char text[] = NODE "data = d # ssd\n";

    ck_assert_int_eq(read_bytes(read_storaged, text, sizeof text - 1), 0);
    ck_assert_msg(strstr(result, "data=d identity") != nullptr, "%s", result);
    ck_assert_int_eq(mkdir("d # ssd", 0700), 0);
    ck_assert_int_eq(read_bytes(read_storaged, text, sizeof text - 1), 0);
    ck_assert_int_eq(rmdir("d # ssd"), 0);
    ck_assert_msg(strstr(result, "data=d # ssd ") != nullptr, "%s", result);
}
END_TEST

/* ----------------------------------------------------------------- variants */

static const struct {
    file_reader *read;
    const char *lines[10][2]; /* a section, or a key and its value */
} files[] = {
    { read_client,
      { { "client" },
        { "timeout", "45s" },
        { "leases", "no" },
        { "cache_size", "1G" },
        { "log_file", "/var/log/My Mount.log" },
        { "log_level", "debug" },
        { "metrics", "[::1]:9100" } } },
    { read_storaged,
      { { "node" },
        { "id", "3" },
        { "data", "/srv/Disk 3" },
        { "cluster", "/etc/gabion/cluster.conf" },
        { "identity", "none" },
        { "reserve", "2G" },
        { "log_level", "warn" } } },
    { read_cluster,
      { { "cluster" },
        { "id", "0123456789abcdef" },
        { "policy", "copies:1" },
        { "shards", "1" },
        { "dead_after", "30min" },
        { "node 1" },
        { "address", "host1:7701" },
        { "zone", "rack1" },
        { "weight", "250" } } },
};

/* How a file is written. The first style is the clean one. */
static const struct style {
    const char *start;          /* of the file */
    const char *indent, *inner; /* before a line; inside its brackets */
    const char *equals;         /* between key and value */
    const char *open, *close;   /* around a value */
    const char *end;            /* of a line */
    bool is_upper, has_dashes, is_utf16, has_long_comment;
} styles[] = {
    { .end = "\n" },
    { .end = "\r\n" },
    { .end = "\r" },
    { .end = "\n\n \n" },
    { .end = " \t\n" },
    { .end = "\xc2\xa0\n" },
    { .end = " # why\n" },
    { .end = "\t#why; it's \"so\"\r\n" },
    { .end = " ; why\n# key = value\n; [other]\n" },
    { .start = "\xef\xbb\xbf" },
    { .indent = "\t  ", .inner = " " },
    { .equals = "=" },
    { .equals = "\t=   " },
    { .equals = ": " },
    { .open = "\"", .close = "\"" },
    { .open = "'", .close = "'", .end = " # it's quoted\r\n" },
    { .open = "\u201c", .close = "\u201d" },
    { .is_upper = true },
    { .has_dashes = true },
    { .has_long_comment = true },
    { .is_utf16 = true, .end = "\r\n" },
};

static void put(FILE *file, const char *text, const char *otherwise)
{
    (void)fputs(text != nullptr ? text : otherwise, file);
}

static void put_name(FILE *file, const char *name, const struct style *style)
{
    for (; *name != '\0'; name++) {
        int c = *name == '_' && style->has_dashes ? '-' : *name;

        (void)fputc(style->is_upper ? toupper(c) : c, file);
    }
}

static void put_line(FILE *file,
                     const char *const line[2],
                     const struct style *style)
{
    const struct style value_style = {
        .is_upper = style->is_upper && line[1] != nullptr &&
                    line[1][0] != '/' && strcmp(line[0], "address") != 0
    };

    put(file, style->indent, "");
    if (line[1] == nullptr) {
        (void)fputc('[', file);
        put(file, style->inner, "");
        put_name(file, line[0], style);
        put(file, style->inner, "");
        (void)fputc(']', file);
    } else {
        put_name(file, line[0], style);
        put(file, style->equals, " = ");
        put(file, style->open, "");
        put_name(file, line[1], &value_style);
        put(file, style->close, "");
    }
    if (style->has_long_comment) {
        (void)fprintf(file, " # %0500d", 0);
    }
    put(file, style->end, "\n");
}

static void read_styled(int index, const struct style *style)
{
    char text[TEXT_SIZE];
    char wide[2 * TEXT_SIZE] = "\xff\xfe";
    FILE *file = fmemopen(text, sizeof text, "w");
    size_t size;
    int rc;

    put(file, style->start, "");
    for (size_t i = 0; files[index].lines[i][0] != nullptr; i++) {
        put_line(file, files[index].lines[i], style);
    }
    ck_assert_int_eq(fclose(file), 0);
    size = strlen(text);
    for (size_t i = 0; i < size && style->is_utf16; i++) {
        wide[2 + 2 * i] = text[i];
    }
    rc = style->is_utf16 ? read_bytes(files[index].read, wide, 2 + 2 * size)
                         : read_bytes(files[index].read, text, size);
    ck_assert_msg(rc == 0, "%s", result);
}

START_TEST(a_variant_gives_the_result_of_the_clean_file)
{
    for (int i = 0; i < N(files); i++) {
        char clean[sizeof result];

        read_styled(i, &styles[0]);
        memcpy(clean, result, sizeof clean);
        read_styled(i, &styles[_i]);
        ck_assert_str_eq(result, clean);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("config_files");
    TCase *tcase = tcase_create("config_files");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, a_file_gives_what_its_author_means, 0, N(cases));
    tcase_add_test(tcase, a_data_directory_keeps_the_name_that_it_has);
    tcase_add_loop_test(tcase, a_variant_gives_the_result_of_the_clean_file, 1,
                        N(styles));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
