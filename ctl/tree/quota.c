/* `gabion quota`. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/tree_path.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/output/usage_text.h"
#include "common/config.h"
#include "common/terminal/path_print.h"
#include "common/text/size_text.h"
#include "proto/wire.h"

/* clang-format off */
static const char help[] =
    "gabion quota set DIR|--user USER|--group GROUP [--bytes SIZE] [--files N]\n"
    "gabion quota remove DIR|--user USER|--group GROUP\n"
    "gabion quota list [DIR|--user USER|--group GROUP]\n"
    "\n"
    "Limit what is stored below a directory, or by a user or group in the whole\n"
    "filesystem, counted as by gabion du. A call that would exceed a limit fails\n"
    "with EDQUOT, and an S3 request with QuotaExceeded. Deleting always works.\n"
    "Setting a quota takes a few seconds, until all mounts and gateways obey it.\n"
    "\n"
    TREE_PATHS
    "\n"
    "  --bytes SIZE     the limit on file data, such as 500G, or none\n"
    "  --files N        the limit on files and directories, such as 50k or 1M (a\n"
    "                   million), or none. A limit that is not given stays as it is.\n"
    "  --user USER      a name or a number\n"
    "  --group GROUP    a name or a number\n"
    JSON_OPTION
    CLUSTER_OPTIONS
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n";
/* clang-format on */

/* One run of a subcommand. */
struct run {
    const struct tree_call *call; /* borrowed */
    struct usage_client client;
    bool has_subject;
    Gabion__Quota subject; /* a missing directory has the id 0 */
    struct tree_path path;
    Gabion__ListQuotasReply *list; /* owned */
};

/* ---------------------------------------------------------------- arguments */

/* Digits, optionally with k, M or G for powers of 1000. Errors: -EINVAL */
static int parse_count(const char *text, uint64_t *ret_count)
{
    static const char units[] = "kmg";
    char *end;
    double count = strtod(text, &end);
    const char *unit =
        *end != '\0' ? strchr(units, tolower((unsigned char)*end)) : nullptr;

    if (end != text + strspn(text, "0123456789.") ||
        end[unit != nullptr] != '\0') {
        return -EINVAL;
    }
    for (ptrdiff_t i = 0; unit != nullptr && i <= unit - units; i++) {
        count *= 1000;
    }
    *ret_count = count <= (double)QUOTA_AMOUNT_MAX ? (uint64_t)(count + 0.001)
                                                   : UINT64_MAX;
    return 0;
}

/* Leaves `*limit` alone if the option is not given. 0 is refused, because it
 * could mean either nothing or no limit. */
static int parse_limit(const struct tree_call *call,
                       const char *option,
                       uint64_t *limit,
                       struct errmsg *msg)
{
    const char *text = tree_call_option(call, option);
    bool is_size = strcmp(option, "bytes") == 0;

    if (text == nullptr) {
        return 0;
    }
    if (strcmp(text, "none") == 0 || strcmp(text, "unlimited") == 0) {
        *limit = 0;
        return 0;
    }
    if ((is_size ? config_parse_size : parse_count)(text, limit) != 0 ||
        *limit == 0 || *limit > QUOTA_AMOUNT_MAX) {
        errmsg_set(msg, "--%s '%s' is invalid: give %s, or none", option, text,
                   is_size ? "a size from 1 to 1E, such as 500G"
                           : "a positive number, such as 50k");
        return -EINVAL;
    }
    return 0;
}

static int parse_subject(struct run *run, struct errmsg *msg)
{
    const struct tree_call *call = run->call;
    const char *user = tree_call_option(call, "user");
    const char *group = tree_call_option(call, "group");
    const char *word = call->command->word;
    int n =
        (call->operands[0] != nullptr) + (user != nullptr) + (group != nullptr);
    int rc;

    gabion__quota__init(&run->subject);
    if (n == 0 && strcmp(word, "list") == 0) {
        return 0;
    }
    if (n != 1) {
        errmsg_set(msg, "give either a directory, or --user, or --group");
        return -EINVAL;
    }
    run->has_subject = true;
    if (call->operands[0] == nullptr) {
        run->subject.kind = user != nullptr ? GABION__QUOTA_KIND__QUOTA_USER
                                            : GABION__QUOTA_KIND__QUOTA_GROUP;
        return usage_parse_owner(run->subject.kind,
                                 user != nullptr ? user : group,
                                 &run->subject.id, msg);
    }
    rc = (strcmp(word, "remove") == 0 ? tree_path_find : tree_path_resolve)(
        call->rpc, call->map, call->operands[0], &run->path, msg);
    run->subject.id = run->path.ino;
    run->subject.path = wire_text(run->path.path);
    return rc;
}

/* ------------------------------------------------------------------ quotas */

static int fetch(struct run *run, bool measures, struct errmsg *msg)
{
    int rc;

    gabion__list_quotas_reply__free_unpacked(run->list, nullptr);
    run->list = nullptr;
    rc = usage_client_list_quotas(&run->client, measures, &run->list);
    return tree_path_explain_refusal(run->call->rpc, run->call->map, "quotas",
                                     usage_describe_error(rc, msg), msg);
}

static int store(struct run *run, uint32_t *ret_wait_ms, struct errmsg *msg)
{
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    Gabion__ChangeUsageReply reply;
    int rc;

    gabion__change_usage_reply__init(&reply);
    op.action = GABION__USAGE_ACTION__USAGE_SET_QUOTA;
    op.quota = &run->subject;
    rc = usage_client_change(&run->client, 0, &op, &reply);
    *ret_wait_ms = reply.wait_ms;
    return usage_describe_error(rc, msg);
}

static bool is_subject(const struct run *run, const Gabion__Quota *quota)
{
    return quota->kind == run->subject.kind && quota->id == run->subject.id;
}

/* The current name, or the last known one. Returns whether it is of a directory
 * that has been removed. */
static bool find_name(const struct run *run,
                      const Gabion__Quota *quota,
                      struct usage_name *ret_name)
{
    struct usage_name current;
    struct errmsg why;
    int rc;

    *ret_name = usage_quota_name(quota);
    if (quota->kind != GABION__QUOTA_KIND__QUOTA_DIRECTORY) {
        return false;
    }
    rc = tree_path_of(run->call->rpc, run->call->map, quota->id, ret_name->text,
                      current.text, &why);
    if (rc == 0) {
        *ret_name = current;
    }
    return rc == -ENOENT;
}

static void print_quota(const Gabion__Quota *quota,
                        const char *name,
                        bool is_removed,
                        FILE *file)
{
    char files_max[24] = "-";

    if (quota->files_max != 0) {
        (void)snprintf(files_max, sizeof files_max, "%" PRIu64,
                       quota->files_max);
    }
    (void)fprintf(
        file, "%10s %10s %10" PRIu64 " %10s %5s  %s ",
        size_text(quota->bytes).text,
        quota->bytes_max != 0 ? size_text(quota->bytes_max).text : "-",
        quota->files, files_max, percent_text(quota_used_share(quota)).text,
        is_removed ? "removed directory" : quota_kind_name(quota->kind));
    path_print(name, file);
    (void)fputc('\n', file);
}

/* A directory selects the quotas on it and below it. */
static bool is_selected(const struct run *run,
                        const Gabion__Quota *quota,
                        const char *name)
{
    size_t length = run->path.directory_length;

    return !run->has_subject || is_subject(run, quota) ||
           (run->path.ino != 0 && quota->kind == run->subject.kind &&
            strncmp(name, run->path.path, length) == 0 && name[length] == '/');
}

static void show(const struct run *run, bool is_single)
{
    const struct tree_call *call = run->call;
    json_t *quotas = json_array();

    if (!call->json) {
        (void)fprintf(call->file, "%10s %10s %10s %10s %5s  %s\n", "size",
                      "limit", "files", "limit", "use%", "quota");
    }
    for (size_t i = 0; i < run->list->n_quota; i++) {
        const Gabion__Quota *quota = run->list->quota[i];
        struct usage_name name;
        bool is_removed;

        if (is_single && !is_subject(run, quota)) {
            continue;
        }
        is_removed = find_name(run, quota, &name);
        if (is_selected(run, quota, name.text) && call->json) {
            json_t *object = usage_quota_json(quota, name.text);

            json_put(&object, "removed", json_boolean(is_removed));
            json_append(&quotas, object);
        } else if (is_selected(run, quota, name.text)) {
            print_quota(quota, name.text, is_removed, call->file);
        }
    }
    if (call->json) {
        json_print(json_pack("{s:o}", "quotas", quotas), call->file);
    } else {
        json_decref(quotas);
    }
}

/* -------------------------------------------------------------- subcommands */

static int parse_limits(struct run *run, struct errmsg *msg)
{
    int rc;

    if (tree_call_option(run->call, "bytes") == nullptr &&
        tree_call_option(run->call, "files") == nullptr) {
        errmsg_set(msg, "missing limit: give --bytes, --files or both");
        return -EINVAL;
    }
    for (size_t i = 0; i < run->list->n_quota; i++) {
        if (is_subject(run, run->list->quota[i])) {
            run->subject.bytes_max = run->list->quota[i]->bytes_max;
            run->subject.files_max = run->list->quota[i]->files_max;
        }
    }
    rc = parse_limit(run->call, "bytes", &run->subject.bytes_max, msg);
    return rc != 0
               ? rc
               : parse_limit(run->call, "files", &run->subject.files_max, msg);
}

static int set_quota(struct run *run, struct errmsg *msg)
{
    uint32_t wait_ms = 0;
    int rc = parse_limits(run, msg);

    if (rc == 0) {
        rc = store(run, &wait_ms, msg);
    }
    if (rc != 0) {
        return rc;
    }
    if (run->call->progress != nullptr && wait_ms > QUOTA_TERM_MS) {
        (void)fputs("waiting until all mounts obey the quota\n",
                    run->call->progress);
    }
    (void)poll(nullptr, 0, (int)wait_ms);
    rc = fetch(run, true, msg);
    if (rc == 0) {
        show(run, true);
    }
    return rc;
}

/* This includes the quotas of removed directories that had the path. */
static int remove_quota(struct run *run, struct errmsg *msg)
{
    const struct usage_name name = usage_quota_name(&run->subject);
    uint64_t id = run->subject.id;
    size_t n = 0;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < run->list->n_quota; i++) {
        const Gabion__Quota *quota = run->list->quota[i];
        struct usage_name current;
        uint32_t wait_ms;

        if (quota->kind == run->subject.kind &&
            (quota->id == id ||
             (strcmp(usage_quota_name(quota).text, name.text) == 0 &&
              find_name(run, quota, &current)))) {
            run->subject.id = quota->id;
            rc = store(run, &wait_ms, msg);
            n++;
        }
    }
    if (n == 0) {
        errmsg_set(msg, "%s %s has no quota",
                   quota_kind_name(run->subject.kind), name.text);
        return -ENOENT;
    }
    if (rc == 0 && run->call->json) {
        json_print(json_pack("{s:o}", "removed", json_uint(n)),
                   run->call->file);
    }
    return rc;
}

static int run_quota(const struct tree_call *call, struct errmsg *msg)
{
    struct run run = { .call = call,
                       .client = { .rpc = call->rpc,
                                   .map = call->map,
                                   .timeout_ms = USAGE_TIMEOUT_MS } };
    bool is_list = tree_call_is(call, "list");
    int rc = parse_subject(&run, msg);

    if (rc == 0) {
        rc = fetch(&run, is_list, msg);
    }
    if (rc == 0 && is_list) {
        show(&run, false);
    } else if (rc == 0) {
        rc = tree_call_is(call, "set") ? set_quota(&run, msg)
                                       : remove_quota(&run, msg);
    }
    gabion__list_quotas_reply__free_unpacked(run.list, nullptr);
    return rc;
}

static const struct tree_command subcommands[] = {
    { "set", .n_optional = 1,
      .options = { "user=", "group=", "bytes=", "files=" }, .run = run_quota },
    { "remove", .n_optional = 1, .options = { "user=", "group=" },
      .run = run_quota },
    { "list", .n_optional = 1, .options = { "user=", "group=" },
      .run = run_quota },
    { 0 },
};

const struct tree_group quota_group = {
    .name = "quota",
    .summary = "limit the space and files of a directory, user or group",
    .help = help,
    .flags = TREE_ON_PATHS,
    .subcommands = subcommands,
};
