/* `gabion trash set`. The shards record removed names while any directory keeps
 * them. Every step may be repeated, and their order is such that an interrupted
 * or concurrent command leaves recording on rather than off. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>

#include "cli/admin/cluster_time.h"
#include "cli/admin/trash_view.h"
#include "cli/consent.h"
#include "cli/output/json.h"
#include "cluster/meta/grace.h"
#include "common/clock.h"
#include "common/config.h"
#include "common/terminal/path_print.h"
#include "common/text/size_text.h"
#include "common/thread/backoff.h"
#include "ctl/tree/trash.h"

constexpr unsigned KEEP_S_MAX = 3650u * 86400u;

/* Mounts learn of the trash by their heartbeats, which are up to 5 s apart.
 * Until then they drop the data of a new file that is removed at once. */
constexpr unsigned MOUNTS_LEARN_S = 6;

constexpr int DATING_MS = 60000;
constexpr int DATING_POLL_MS = 250;

/* What to print after a valid --keep. */
static const char *implied_unit(const struct tree_call *call)
{
    const char *keep = tree_call_option(call, "keep");

    return isdigit((unsigned char)keep[strlen(keep) - 1]) ? " seconds" : "";
}

static int parse(const struct tree_call *call,
                 Gabion__TrashRule *rule,
                 struct errmsg *msg)
{
    const char *keep = tree_call_option(call, "keep");

    rule->is_set = keep != nullptr;
    if (rule->is_set == (tree_call_option(call, "off") != nullptr)) {
        errmsg_set(msg, "give either --keep TIME or --off");
        return -EINVAL;
    }
    if (keep != nullptr &&
        config_parse_seconds(keep, 0, KEEP_S_MAX, &rule->keep_s) != 0) {
        errmsg_set(
            msg,
            "--keep needs a duration from 0 to 3650d, such as 7d, not '%s'",
            keep);
        return -EINVAL;
    }
    return 0;
}

/* The end of a dated entry under the cached rules. It stays if none covers it.
 */
static int find_end(struct trash_view *view,
                    const Gabion__TrashEntry *entry,
                    int64_t *ret_until_ms)
{
    uint32_t keep_s = 0;
    int rc = entry->until_ms != 0
                 ? trash_rules_keep(&view->rules, entry, &keep_s)
                 : 0;

    *ret_until_ms =
        keep_s > 0 ? entry->since_ms + INT64_C(1000) * keep_s : entry->until_ms;
    return rc;
}

/* What a new rule would do to the entries. */
struct impact {
    uint64_t n_shortened, size;
    int64_t undated_ns; /* the latest new entry that it would shorten */
};

/* New entries after `last_ns` are ignored. */
static int assess(struct trash_view *view,
                  const Gabion__TrashRule *rule,
                  int64_t last_ns,
                  struct impact *ret_impact)
{
    int rc = trash_view_load(view);

    *ret_impact = (struct impact){ .undated_ns = INT64_MIN };
    if (rc == 0) {
        rc = trash_rules_assume(&view->rules, view->top.ino, rule);
    }
    for (size_t i = 0; rc == 0 && i < view->n_items; i++) {
        const Gabion__TrashEntry *entry = view->items[i].entry;
        int64_t until_ms;
        uint32_t keep_s;

        if (entry->until_ms == 0 && entry->removed_ns <= last_ns) {
            rc = trash_rules_keep(&view->rules, entry, &keep_s);
            if (keep_s < view->items[i].keep_s) {
                ret_impact->undated_ns =
                    MAX(ret_impact->undated_ns, entry->removed_ns);
            }
        } else if (rule->keep_s > 0) {
            rc = find_end(view, entry, &until_ms);
            if (until_ms < entry->until_ms) {
                ret_impact->n_shortened++;
                ret_impact->size += entry->attr->allocated;
            }
        }
    }
    trash_rules_close(&view->rules);
    return rc;
}

/* Wait until the shards have dated the latest removals by the old rule. */
static int assess_dated(struct trash_view *view,
                        const Gabion__TrashRule *rule,
                        struct impact *ret_impact)
{
    int rc = assess(view, rule, INT64_MAX, ret_impact);
    struct backoff backoff =
        backoff_until(clock_mono_ms() + DATING_MS, DATING_POLL_MS);

    while (rc == 0 && ret_impact->undated_ns != INT64_MIN) {
        if (backoff_wait(&backoff) != 0) {
            errmsg_set(view->msg,
                       "the shards have not examined the latest removals yet: "
                       "see gabion status, and try again");
            return -ETIMEDOUT;
        }
        rc = assess(view, rule, ret_impact->undated_ns, ret_impact);
    }
    return rc;
}

/* `*ret_grace_ms` is the time before which no entry may end early. */
static int confirm(struct trash_view *view,
                   const Gabion__TrashRule *rule,
                   int64_t *ret_grace_ms)
{
    const struct tree_call *call = view->call;
    struct errmsg warning;
    struct impact impact;
    int rc = assess_dated(view, rule, &impact);

    *ret_grace_ms = INT64_MAX;
    if (rc != 0 || impact.n_shortened == 0) {
        return rc;
    }
    if (cluster_time_adopt(call->rpc, call->map, view->msg) != 0) {
        errmsg_set(view->msg, "cannot shorten the period, because there is no "
                              "agreed time: see gabion status");
        return -ERR_NO_AGREED_TIME;
    }
    errmsg_set(
        &warning,
        "a period of %s%s deletes %" PRIu64
        " %s of %s early. Set a longer one within a day to take this back",
        tree_call_option(call, "keep"), implied_unit(call), impact.n_shortened,
        impact.n_shortened == 1 ? "entry" : "entries",
        size_text(impact.size).text);
    rc = consent_ask(warning.text, tree_call_option(call, "yes") != nullptr,
                     view->msg);
    *ret_grace_ms = clock_real_ns() / 1000000 + RETENTION_GRACE_MS;
    return rc;
}

/* Apply the present periods to what is in the trash already. */
static int date_entries(struct trash_view *view, int64_t grace_ms)
{
    int rc = trash_view_load(view);

    for (size_t i = 0; rc == 0 && i < view->n_items; i++) {
        struct trash_item *item = &view->items[i];
        int64_t until_ms;

        rc = find_end(view, item->entry, &until_ms);
        until_ms = MAX(until_ms, MIN(item->entry->until_ms, grace_ms));
        item->is_chosen = item->entry->until_ms != until_ms;
        item->entry->until_ms = until_ms;
    }
    return rc != 0 ? rc : trash_view_store(view);
}

static int set(struct trash_view *view, const Gabion__TrashRule *rule)
{
    bool was_on = false;
    int64_t grace_ms;
    int rc = confirm(view, rule, &grace_ms);

    if (rc == 0) {
        rc = trash_find_any_rule(view, &was_on);
    }
    if (rc == 0 && rule->keep_s > 0) {
        rc = trash_set_recording(view, true);
    }
    if (rc == 0) {
        rc = trash_put_rule(view, view->top.ino, rule);
    }
    if (rc == 0) {
        rc = trash_follow_rules(view);
    }
    if (rc == 0 && rule->keep_s > 0) {
        rc = date_entries(view, grace_ms);
    }
    if (rc == 0 && rule->keep_s > 0 && !was_on) {
        const struct timespec pause = { .tv_sec = MOUNTS_LEARN_S };

        (void)nanosleep(&pause, nullptr);
    }
    return trash_view_fail(view, rc);
}

static void print(const struct tree_call *call,
                  const char *path,
                  const Gabion__TrashRule *rule)
{
    if (call->json) {
        json_print(
            json_pack("{so so}", "path", json_text(path), "keep_s",
                      rule->is_set ? json_uint(rule->keep_s) : json_null()),
            call->file);
        return;
    }
    path_print(path, call->file);
    if (rule->keep_s > 0) {
        (void)fprintf(call->file, ": removed files are kept for %s%s\n",
                      tree_call_option(call, "keep"), implied_unit(call));
    } else {
        (void)fputs(rule->is_set ? ": removed files are not kept\n"
                                 : ": removed files are kept only if a "
                                   "directory above it has a trash\n",
                    call->file);
    }
}

int trash_set(const struct tree_call *call, struct errmsg *msg)
{
    Gabion__TrashRule rule = GABION__TRASH_RULE__INIT;
    struct trash_view view;
    int rc = parse(call, &rule, msg);

    if (rc != 0) {
        return rc;
    }
    rc = trash_view_open(&view, call, msg);
    if (rc == 0 && !S_ISDIR(view.top.type)) {
        errmsg_set(msg, "%s %s", view.top.path,
                   view.top.ino == 0 ? "does not exist in the Gabion filesystem"
                                     : "is not a directory");
        rc = -ENOTDIR;
    }
    if (rc == 0) {
        rc = set(&view, &rule);
    }
    if (rc == 0) {
        print(call, view.top.path, &rule);
    }
    trash_view_close(&view);
    return rc;
}
