#include "transfer/mirror/mirror_compare.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "cli/admin/tree_path.h"
#include "cluster/meta/property_table.h"
#include "common/config.h"
#include "common/text/path.h"
#include "common/tls/identity.h"

#include "transfer/mirror/site_rules.h"
#include "transfer/receive/receive.h"

PRINTF_LIKE(4, 5)
static void add(const struct mirror_comparison *sites,
                enum mirror_finding finding,
                const char *kind,
                const char *format,
                ...)
{
    char text[2 * PATH_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    sites->report(sites->context, finding, kind, text);
}

/* ------------------------------------------------------------------ access */

/* Get the present path of the directory to which a client is confined, or after
 * an error the recorded one. Errors: those of tree_path_of() */
static int find_top(const struct site *site,
                    const struct cluster_client_entry *client,
                    char ret_path[PATH_MAX])
{
    const char *path = client->confines.path;
    int rc;

    if (path == nullptr || path[0] == '\0') {
        (void)snprintf(ret_path, PATH_MAX, "/");
        return 0;
    }
    if (client->confines.root == 0) { /* an S3 user in a plain directory */
        (void)snprintf(ret_path, PATH_MAX, "%s", path);
        return 0;
    }
    rc = tree_path_of(site->cluster.rpc, site->map, client->confines.root, path,
                      ret_path, nullptr);
    if (rc != 0) {
        (void)snprintf(ret_path, PATH_MAX, "%s", path);
    }
    return rc;
}

static bool is_user(const struct cluster_client_entry *client)
{
    return client->s3.access_key[0] != '\0';
}

static const char *kind_of(const struct cluster_client_entry *client)
{
    return is_user(client) ? "user" : "client";
}

/* Whether the client can use any of the site's directory, which has this path.
 * `ret_top` is as for find_top(). */
static bool can_use(const struct site *site,
                    const char *path,
                    const struct cluster_client_entry *client,
                    char ret_top[PATH_MAX])
{
    return !client->is_removed && find_top(site, client, ret_top) != -ENOENT &&
           (path_is_within(path, ret_top) || path_is_within(ret_top, path));
}

static const char *squash_text(Gabion__Squash squash)
{
    return squash == GABION__SQUASH__SQUASH_NONE   ? "no --squash"
           : squash == GABION__SQUASH__SQUASH_ROOT ? "--squash root"
                                                   : "--squash all";
}

static const char *policy_of(const struct cluster_client_entry *client)
{
    return client->s3.identity != nullptr ? client->s3.identity->policy : "";
}

static size_t count_webs(const struct cluster_client_entry *client)
{
    return client->s3.identity != nullptr ? client->s3.identity->n_web : 0;
}

static void compare_identities(const struct mirror_comparison *sites,
                               const struct cluster_client_entry *client,
                               const struct cluster_client_entry *own)
{
    if (strcmp(policy_of(own), policy_of(client)) != 0) {
        add(sites, MIRROR_MISSING, "user",
            "%s has another policy at this site than at the source: see gabion "
            "s3 user policy",
            own->name);
    }
    if (count_webs(own) < count_webs(client)) {
        add(sites, MIRROR_MISSING, "key",
            "%s has fewer web identities at this site than at the source: see "
            "gabion s3 user keys",
            own->name);
    }
}

static void compare_rights(const struct mirror_comparison *sites,
                           const struct cluster_client_entry *client,
                           const struct cluster_client_entry *own)
{
    const char *kind = kind_of(client);

    if (own->confines.is_read_only != client->confines.is_read_only) {
        add(sites, MIRROR_MISSING, kind, "%s may %s", own->name,
            own->confines.is_read_only
                ? "only read at this site"
                : "write at this site, but only read at the source");
    }
    if (own->confines.squash != client->confines.squash) {
        add(sites, MIRROR_MISSING, kind,
            "%s has %s at this site, but %s at the source", own->name,
            squash_text(own->confines.squash),
            squash_text(client->confines.squash));
    }
    if (is_user(own) != is_user(client)) {
        add(sites, MIRROR_MISSING, "key", "%s has %s", own->name,
            is_user(own) ? "an S3 key only at this site"
                         : "no S3 key at this site: see gabion s3 user add");
    } else if (is_user(own) && (own->s3.uid != client->s3.uid ||
                                own->s3.gid != client->s3.gid)) {
        add(sites, MIRROR_MISSING, kind,
            "%s acts as %u:%u at this site, but as %u:%u at the source",
            own->name, own->s3.uid, own->s3.gid, client->s3.uid,
            client->s3.gid);
    }
    if (own->limits.ops != client->limits.ops ||
        own->limits.bytes != client->limits.bytes) {
        add(sites, MIRROR_DIFFERENT, "rate limit",
            "%s has --ops %u --bytes %s at the source, and --ops %u --bytes %s "
            "at this site",
            own->name, client->limits.ops,
            config_print_size(client->limits.bytes).text, own->limits.ops,
            config_print_size(own->limits.bytes).text);
    }
}

/* Compare a client of the source, which is confined to `top`, with the one of
 * its name at this site. */
static void compare_client(const struct mirror_comparison *sites,
                           const struct cluster_client_entry *client,
                           const char *top)
{
    const struct cluster_client_entry *own =
        cluster_map_find_client(sites->target->map, client->name, false);
    const char *source = sites->source->path;
    const char *kind = kind_of(client);
    bool is_inside = top[1] != '\0' && path_is_within(top, source);
    char path[2 * PATH_MAX], own_top[PATH_MAX];

    site_translate(is_inside ? top : source, source, sites->path, path);
    if (own == nullptr) {
        add(sites, MIRROR_MISSING, kind,
            "%s, which can use %s, does not exist at this site: see gabion %s "
            "add",
            client->name, path, is_user(client) ? "s3 user" : "client");
        return;
    }
    if (find_top(sites->target, own, own_top) == -ENOENT) {
        add(sites, MIRROR_MISSING, kind,
            "%s is confined to an earlier %s, which has been removed at this "
            "site: remove the %s, and add it again",
            own->name, own_top, kind);
    } else if (!path_is_within(path, own_top)) {
        add(sites, MIRROR_MISSING, kind,
            "%s is confined to %s at this site, but needs %s", own->name,
            own_top, path);
    } else if (is_inside ? strcmp(path, own_top) != 0
                         : top[1] != '\0' && own_top[1] == '\0') {
        add(sites, MIRROR_MISSING, kind,
            "%s can use all of %s at this site, but only %s at the source",
            own->name, own_top, top);
    }
    compare_rights(sites, client, own);
    compare_identities(sites, client, own);
}

/* This site may have clients of its own, but none that the source keeps out. */
static void check_own_client(const struct mirror_comparison *sites,
                             const struct cluster_client_entry *own,
                             const char *own_top)
{
    const struct site *source = sites->source;
    const struct cluster_client_entry *client =
        cluster_map_find_client(source->map, own->name, false);
    char top[PATH_MAX];

    if (client == nullptr) {
        bool is_removed =
            cluster_map_find_client(source->map, own->name, true) != nullptr;

        add(sites, is_removed ? MIRROR_MISSING : MIRROR_DIFFERENT, kind_of(own),
            "%s can use %s at this site, but %s at the source", own->name,
            own_top, is_removed ? "has been removed" : "does not exist");
    } else if (!can_use(source, source->path, client, top)) {
        add(sites, MIRROR_MISSING, kind_of(own),
            "%s can use %s at this site, but nothing in %s at the source",
            own->name, own_top, source->path);
    }
}

/* The mirror's own identity needs no counterpart. */
static void compare_access(const struct mirror_comparison *sites)
{
    const struct site *source = sites->source;
    const struct site *target = sites->target;
    struct identity *identity = nullptr;
    struct errmsg unused;
    char top[PATH_MAX];
    uint64_t own_id = 0;

    if (sites->mirror->identity[0] != '\0' &&
        identity_load(sites->mirror->identity, &identity, &unused) == 0) {
        own_id = identity_role(identity)->id;
    }
    identity_unref(identity);
    for (size_t i = 0; i < source->map->n_clients; i++) {
        const struct cluster_client_entry *client = &source->map->clients[i];

        if (client->id != own_id &&
            can_use(source, source->path, client, top)) {
            compare_client(sites, client, top);
        }
    }
    for (size_t i = 0; i < target->map->n_clients; i++) {
        if (can_use(target, sites->path, &target->map->clients[i], top)) {
            check_own_client(sites, &target->map->clients[i], top);
        }
    }
}

/* ------------------------------------------------------------------- rules */

/* A rule of the same kind and subject, if possible with the same value, or
 * NULL. */
static const struct site_rule *find_rule(const struct site_rules *rules,
                                         const struct site_rule *wanted)
{
    const struct site_rule *found = nullptr;

    for (size_t i = 0; i < rules->n; i++) {
        const struct site_rule *rule = &rules->items[i];

        if (strcmp(rule->subject, wanted->subject) == 0 &&
            strcmp(rule->kind, wanted->kind) == 0 &&
            (found == nullptr || strcmp(rule->value, wanted->value) == 0)) {
            found = rule;
        }
    }
    return found;
}

static void report_rules(const struct mirror_comparison *sites,
                         const struct site_rules *source,
                         const struct site_rules *target)
{
    for (size_t i = 0; i < source->n; i++) {
        const struct site_rule *rule = &source->items[i];
        const struct site_rule *own = find_rule(target, rule);

        if (own == nullptr) {
            add(sites, MIRROR_DIFFERENT, rule->kind,
                "%s has %s only at the source", rule->subject, rule->value);
        } else if (strcmp(own->value, rule->value) != 0) {
            add(sites, MIRROR_DIFFERENT, rule->kind,
                "%s has %s at the source, and %s at this site", rule->subject,
                rule->value, own->value);
        }
    }
    for (size_t i = 0; i < target->n; i++) {
        const struct site_rule *own = &target->items[i];

        if (!own->is_harmless && find_rule(source, own) == nullptr) {
            add(sites, MIRROR_DIFFERENT, own->kind,
                "%s has %s only at this site", own->subject, own->value);
        }
    }
}

static void compare_rules(const struct mirror_comparison *sites)
{
    struct site_rules source = { .site = sites->source,
                                 .path = sites->source->path,
                                 .shown_path = sites->path };
    struct site_rules target = { .site = sites->target,
                                 .path = sites->path,
                                 .shown_path = sites->path };
    struct errmsg why = { "" };
    int rc = site_connect(sites->source, &why);

    rc = rc != 0 ? rc : site_list(sites->source, &why);
    rc = rc != 0 ? rc : site_rules_read(&source, &why);
    rc = rc != 0 ? rc : site_list(sites->target, &why);
    rc = rc != 0 ? rc : site_rules_read(&target, &why);
    if (rc == 0) {
        report_rules(sites, &source, &target);
    } else {
        add(sites, MIRROR_MISSING, "source",
            "schedules, quotas and other rules are unchecked: %s",
            why.text[0] != '\0' ? why.text : err_text(rc));
    }
    site_disconnect(sites->source);
    site_rules_close(&source);
    site_rules_close(&target);
}

/* The protections that the mirror's own options weaken. */
static void check_options(const struct mirror_comparison *sites)
{
    const Gabion__Mirror *mirror = sites->mirror;
    const char *kind = property_name(PROPERTY_RETENTION);

    if (sites->source->map->n_keys > 0 && sites->target->map->n_keys == 0 &&
        mirror->allows_plaintext) {
        add(sites, MIRROR_MISSING, "key",
            "the source uses an encryption key and this site none, so "
            "encrypted files are plaintext here");
    }
    if (mirror->lock_cap == RECEIVE_NO_LOCKS) {
        add(sites, MIRROR_DIFFERENT, kind,
            "--max-lock 0 copies no periods and no legal holds");
    } else if (mirror->lock_cap != 0) {
        add(sites, MIRROR_DIFFERENT, kind,
            "--max-lock ends the copies after %s",
            config_print_seconds(mirror->lock_cap - 1).text);
    }
}

void mirror_compare_sites(const struct mirror_comparison *comparison)
{
    check_options(comparison);
    compare_access(comparison);
    compare_rules(comparison);
}
