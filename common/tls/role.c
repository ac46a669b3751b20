#include "common/tls/role.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config.h"

constexpr int ID_DIGITS = 16;

static const char *const kinds[] = { [ROLE_NODE] = "node/",
                                     [ROLE_CLIENT] = "client/",
                                     [ROLE_ADMIN] = "admin/" };

bool role_is_name(const char *text)
{
    size_t n = 0;

    while (isalnum((unsigned char)text[n]) ||
           (n > 0 && text[n] != '\0' && strchr("-_.", text[n]) != nullptr)) {
        n++;
    }
    return n > 0 && n < ROLE_NAME_SIZE && text[n] == '\0';
}

static int take_name(const char *text, size_t length, struct role *role)
{
    if (length >= sizeof role->name) {
        return -EINVAL;
    }
    memcpy(role->name, text, length);
    role->name[length] = '\0';
    return role_is_name(role->name) ? 0 : -EINVAL;
}

static int parse_client(const char *text, struct role *role)
{
    size_t length = strcspn(text, "/");
    const char *id = text + length + (text[length] == '/');

    if (strlen(id) != ID_DIGITS ||
        strspn(id, "0123456789abcdef") != ID_DIGITS) {
        return -EINVAL;
    }
    role->id = strtoull(id, nullptr, 16);
    return role->id != 0 ? take_name(text, length, role) : -EINVAL;
}

int role_parse(const char *text, struct role *ret_role)
{
    struct role role = { .kind = ROLE_NODE };
    size_t n_kinds = sizeof kinds / sizeof *kinds;
    size_t i = 0;
    int rc;

    while (i < n_kinds && strncmp(text, kinds[i], strlen(kinds[i])) != 0) {
        i++;
    }
    if (i == n_kinds) {
        return -EINVAL;
    }
    text += strlen(kinds[i]);
    role.kind = (enum role_kind)i;
    if (role.kind == ROLE_NODE) {
        rc = config_parse_uint(text, 1, UINT16_MAX, &role.id);
    } else if (role.kind == ROLE_CLIENT) {
        rc = parse_client(text, &role);
    } else {
        rc = take_name(text, strlen(text), &role);
    }
    if (rc != 0) {
        return -EINVAL;
    }
    *ret_role = role;
    return 0;
}

void role_print(const struct role *role, char *text)
{
    const char *kind = kinds[role->kind];

    if (role->kind == ROLE_NODE) {
        (void)snprintf(text, ROLE_TEXT_SIZE, "%s%" PRIu64, kind, role->id);
    } else if (role->kind == ROLE_CLIENT) {
        (void)snprintf(text, ROLE_TEXT_SIZE, "%s%s/%016" PRIx64, kind,
                       role->name, role->id);
    } else {
        (void)snprintf(text, ROLE_TEXT_SIZE, "%s%s", kind, role->name);
    }
}
