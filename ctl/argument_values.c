#include "ctl/argument_values.h"

#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/config.h"
#include "common/object/policy.h"
#include "common/tls/join_token.h"
#include "proto/validate.h"

int argument_parse_address(const char *what,
                           const char *text,
                           char **ret_address,
                           struct errmsg *msg)
{
    struct errmsg why = { "" };
    int rc = config_parse_address(text, ret_address, &why);

    if (rc != 0) {
        errmsg_set(msg, "%s: %s", what, why.text);
    }
    return rc;
}

int argument_add_seeds(struct arguments *arguments,
                       const char *what,
                       const char *list,
                       struct errmsg *msg)
{
    struct errmsg why = { "" };
    int rc = config_parse_addresses(list, &arguments->seeds,
                                    &arguments->n_seeds, &why);

    if (rc != 0) {
        errmsg_set(msg, "%s: %s", what, why.text);
    }
    return rc;
}

int argument_parse_seconds(const char *what,
                           const char *text,
                           uint32_t max_s,
                           uint32_t *ret_seconds,
                           struct errmsg *msg)
{
    if (config_parse_seconds(text, 1, max_s, ret_seconds) != 0) {
        errmsg_set(msg,
                   "invalid %s '%s': expected a time from 1s to %s, such as "
                   "30min or 2h",
                   what, text, config_print_seconds(max_s).text);
        return -EINVAL;
    }
    return 0;
}

int argument_parse_number(const char *what,
                          const char *text,
                          uint32_t min,
                          uint32_t max,
                          uint32_t *ret_number,
                          struct errmsg *msg)
{
    uint64_t number;

    if (config_parse_uint(text, min, max, &number) != 0) {
        errmsg_set(msg,
                   "invalid %s '%s': expected a number from %" PRIu32
                   " to %" PRIu32,
                   what, text, min, max);
        return -EINVAL;
    }
    *ret_number = (uint32_t)number;
    return 0;
}

int argument_parse_subtree(const char *path,
                           struct arguments *arguments,
                           struct errmsg *msg)
{
    char *subtree = calloc(1, strlen(path) + 2);
    size_t length = 0;

    if (subtree == NULL) {
        return -ENOMEM;
    }
    free(arguments->subtree);
    arguments->subtree = subtree;
    for (const char *name = path; *name != '\0';) {
        size_t n = strcspn(name, "/");

        if (path[0] != '/' || (n == 1 && name[0] == '.') ||
            (n == 2 && name[0] == '.' && name[1] == '.')) {
            errmsg_set(msg,
                       "invalid --path '%s': expected an absolute path without "
                       ". or .., such as /home/ann",
                       path);
            return -EINVAL;
        }
        if (n > 0) {
            subtree[length++] = '/';
            memcpy(subtree + length, name, n);
            length += n;
        }
        name += n + (name[n] == '/');
    }
    return 0;
}

/* Parse a numeric id, or look up a user name on this machine. `*ret_gid` is the
 * user's primary group or, for a number, the same number. */
static bool parse_user(const char *text, uint32_t *ret_uid, uint32_t *ret_gid)
{
    const struct passwd *user;
    uint64_t id;

    if (config_parse_uint(text, 0, UINT32_MAX - 1, &id) == 0) {
        *ret_uid = *ret_gid = (uint32_t)id;
        return true;
    }
    /* cppcheck-suppress getpwnamCalled */
    user = getpwnam(text); /* NOLINT: one thread */
    if (user != NULL) {
        *ret_uid = user->pw_uid;
        *ret_gid = user->pw_gid;
    }
    return user != NULL;
}

static bool parse_group(const char *text, uint32_t *ret_gid)
{
    const struct group *group;
    uint64_t id;

    if (config_parse_uint(text, 0, UINT32_MAX - 1, &id) == 0) {
        *ret_gid = (uint32_t)id;
        return true;
    }
    /* cppcheck-suppress getgrnamCalled */
    group = getgrnam(text); /* NOLINT: one thread */
    if (group != NULL) {
        *ret_gid = group->gr_gid;
    }
    return group != NULL;
}

int argument_parse_owner(const char *text,
                         struct arguments *arguments,
                         struct errmsg *msg)
{
    const char *colon = strchrnul(text, ':');
    char *user = strndup(text, (size_t)(colon - text));

    if (user == NULL) {
        return -ENOMEM;
    }
    arguments->has_owner =
        parse_user(user, &arguments->uid, &arguments->gid) &&
        (*colon == '\0' || parse_group(colon + 1, &arguments->gid));
    free(user);
    if (!arguments->has_owner) {
        errmsg_set(msg,
                   "invalid --owner '%s': no such user or group on this "
                   "machine: give numeric ids, such as 1000:1000",
                   text);
        return -EINVAL;
    }
    return 0;
}

int argument_parse_mode(const char *text,
                        bool *ret_is_read_only,
                        struct errmsg *msg)
{
    *ret_is_read_only = config_is_word(text, "ro");
    if (!*ret_is_read_only && !config_is_word(text, "rw")) {
        errmsg_set(msg, "invalid --mode '%s': expected rw or ro", text);
        return -EINVAL;
    }
    return 0;
}

int argument_parse_squash(const char *text,
                          uint32_t *ret_squash,
                          struct errmsg *msg)
{
    if (config_is_word(text, "root")) {
        *ret_squash = GABION__SQUASH__SQUASH_ROOT;
    } else if (config_is_word(text, "all")) {
        *ret_squash = GABION__SQUASH__SQUASH_ALL;
    } else if (config_is_off(text)) {
        *ret_squash = GABION__SQUASH__SQUASH_NONE;
    } else {
        errmsg_set(msg, "invalid --squash '%s': expected root, all or none",
                   text);
        return -EINVAL;
    }
    return 0;
}

int argument_parse_ops(const char *text, uint32_t *ret_ops, struct errmsg *msg)
{
    uint64_t ops = 0;

    if (!config_is_off(text) && !config_is_word(text, "unlimited") &&
        config_parse_uint(text, CLIENT_OPS_MIN, UINT32_MAX, &ops) != 0) {
        errmsg_set(
            msg, "invalid --ops '%s': expected at least %u, or 0 for no limit",
            text, CLIENT_OPS_MIN);
        return -EINVAL;
    }
    *ret_ops = (uint32_t)ops;
    return 0;
}

int argument_parse_bytes(const char *text,
                         uint64_t *ret_bytes,
                         struct errmsg *msg)
{
    uint64_t bytes;

    if (config_parse_rate(text, &bytes) != 0 ||
        (bytes != 0 &&
         (bytes < CLIENT_BYTES_MIN || bytes > CLIENT_BYTES_MAX))) {
        errmsg_set(msg,
                   "invalid --bytes '%s': expected a size from 1M to 1024T, or "
                   "0 for no limit",
                   text);
        return -EINVAL;
    }
    *ret_bytes = bytes;
    return 0;
}

int argument_parse_role(const char *text,
                        struct role *ret_role,
                        struct errmsg *msg)
{
    if (role_parse(text, ret_role) != 0 || ret_role->kind == ROLE_CLIENT) {
        errmsg_set(msg, "invalid role '%s': expected node/ID or admin/NAME",
                   text);
        return -EINVAL;
    }
    return 0;
}

int argument_check_name(const char *what, const char *name, struct errmsg *msg)
{
    if (!role_is_name(name)) {
        errmsg_set(msg,
                   "invalid %s name '%s': use up to %d letters, digits, "
                   "'-', '_' and '.'",
                   what, name, ROLE_NAME_SIZE - 1);
        return -EINVAL;
    }
    return 0;
}

int argument_check_policy(const char *text, struct errmsg *msg)
{
    uint32_t suffixes;
    uint32_t k;
    uint32_t m;

    return policy_parse_full(text, &k, &m, &suffixes, msg);
}

int argument_clean_token(const char *text, char **ret_token)
{
    char *token = calloc(1, strlen(text) + 1);
    size_t n = 0;

    if (token == NULL) {
        return -ENOMEM;
    }
    for (; config_trim(&text, SIZE_MAX) > 0; text++) {
        if (strchr("\"'`", *text) == NULL) {
            token[n++] = *text;
        }
    }
    *ret_token = token;
    return 0;
}

/* ---------------------------------------------------------- hosts and disks */

/* Put `what` in front of the reason why a value is invalid. */
static int label(int rc,
                 const char *what,
                 const struct errmsg *why,
                 struct errmsg *msg)
{
    if (rc != 0) {
        errmsg_set(msg, "%s %s", what, why->text);
    }
    return rc;
}

int argument_parse_zone(const char *what,
                        const char *text,
                        struct zone *ret_zone,
                        struct errmsg *msg)
{
    struct errmsg why = { "" };

    return label(zone_parse(text, ret_zone, &why), what, &why, msg);
}

int argument_parse_weight(const char *what,
                          const char *text,
                          struct weight *ret_weight,
                          struct errmsg *msg)
{
    struct errmsg why = { "" };

    return label(weight_parse(text, ret_weight, &why), what, &why, msg);
}

int argument_parse_node_range(const char *text,
                              struct arguments *arguments,
                              struct errmsg *msg)
{
    const char *dash = text[0] != '\0' ? strchrnul(text + 1, '-') : text;
    char *first = strndup(text, (size_t)(dash - text));
    uint32_t last;
    int rc = first != NULL
                 ? argument_parse_number("node id", first, 1, UINT16_MAX,
                                         &arguments->node, msg)
                 : -ENOMEM;

    free(first);
    last = arguments->node;
    if (rc == 0 && *dash != '\0') {
        uint32_t most = arguments->node + JOIN_TOKEN_NODES_MAX - 1;

        rc = argument_parse_number("last node id", dash + 1, arguments->node,
                                   most < UINT16_MAX ? most : UINT16_MAX, &last,
                                   msg);
    }
    arguments->n_disks = last - arguments->node + 1;
    return rc;
}

/* Give the seeds that have no host yet a copy of `host`. */
static int extend_hosts(struct arguments *arguments, struct create_host host)
{
    while (arguments->n_hosts < arguments->n_seeds) {
        if (ARRAY_GROW(&arguments->hosts, arguments->n_hosts) != 0) {
            return -ENOMEM;
        }
        host.address = arguments->seeds[arguments->n_hosts];
        arguments->hosts[arguments->n_hosts++] = host;
    }
    return 0;
}

static int take_host_word(struct arguments *arguments,
                          char *word,
                          struct create_host *host,
                          struct errmsg *msg)
{
    char *value = strchr(word, '=');

    if (value == NULL) {
        return argument_add_seeds(arguments, "cluster create", word, msg);
    }
    *value++ = '\0';
    if (config_is_word(word, "disks")) {
        return argument_parse_number("number of disks", value, 1,
                                     HOST_DISKS_MAX, &host->n_disks, msg);
    }
    if (config_is_word(word, "zone")) {
        return argument_parse_zone("zone", value, &host->zone, msg);
    }
    errmsg_set(msg,
               "unknown property '%s' of a host: expected disks=N or zone=NAME",
               word);
    return -EINVAL;
}

int argument_add_hosts(struct arguments *arguments,
                       const char *text,
                       struct errmsg *msg)
{
    struct create_host host = { 0 };
    char *copy = strdup(text);
    char *rest = copy;
    int rc = copy != NULL ? extend_hosts(arguments, host) : -ENOMEM;

    if (rc == 0 && strchr(text, '=') == NULL) {
        rc = argument_add_seeds(arguments, "cluster create", text, msg);
        rest = NULL;
    }
    while (rc == 0 && rest != NULL) {
        rc = take_host_word(arguments, strsep(&rest, ","), &host, msg);
    }
    free(copy);
    if (rc == 0 && arguments->n_hosts == arguments->n_seeds) {
        errmsg_set(msg, "'%s' has no address: write it as host1,%s", text,
                   text);
        rc = -EINVAL;
    }
    return rc == 0 ? extend_hosts(arguments, host) : rc;
}

int argument_complete_hosts(struct arguments *arguments)
{
    uint32_t n_local = (uint32_t)arguments->disks.n;
    uint32_t n_usual = arguments->n_disks != 0 ? arguments->n_disks
                       : n_local != 0          ? n_local
                                               : 1;
    int rc = extend_hosts(arguments, (struct create_host){ 0 });

    for (size_t i = 0; i < arguments->n_hosts; i++) {
        struct create_host *host = &arguments->hosts[i];

        if (host->n_disks == 0) {
            host->n_disks = i == 0 && n_local != 0 ? n_local : n_usual;
        }
        if (host->zone.number == 0) {
            host->zone = arguments->zone;
        }
    }
    return rc;
}
