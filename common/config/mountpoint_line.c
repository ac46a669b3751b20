#include "common/config/mountpoint_line.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Spaces and the like are written in octal: \040. In place. */
static void unescape(char *text)
{
    char *to = text;

    while (*text != '\0') {
        if (text[0] == '\\' && text[1] >= '0' && text[1] <= '3' &&
            text[2] >= '0' && text[2] <= '7' && text[3] >= '0' &&
            text[3] <= '7') {
            *to++ = (char)((text[1] - '0') * 64 + (text[2] - '0') * 8 +
                           (text[3] - '0'));
            text += 4;
        } else {
            *to++ = *text++;
        }
    }
    *to = '\0';
}

/* Parse "MAJOR:MINOR". */
static bool parse_device(const char *text, struct mountpoint_line *ret_line)
{
    char *end;

    ret_line->device_major = (unsigned)strtoul(text, &end, 10);
    if (end == text || *end != ':') {
        return false;
    }
    text = end + 1;
    ret_line->device_minor = (unsigned)strtoul(text, &end, 10);
    return end > text && *end == '\0';
}

bool mountpoint_is_gabion(const struct mountpoint_line *line)
{
    return strcmp(line->type, "fuse.gabion") == 0 ||
           strcmp(line->type, "fuseblk.gabion") == 0;
}

/* The source of a fuseblk mount cannot end in a slash: see
 * fusefs/system/fuseblk.h. */
static void complete_source(struct mountpoint_line *line)
{
    size_t n = strlen(line->source);

    if (mountpoint_is_gabion(line) && n > 0 && n + 1 < sizeof line->source &&
        line->source[n - 1] == ':' && strchr(line->source, '/') == NULL) {
        memcpy(line->source + n, "/", 2);
    }
}

/* The filesystem's options are the last field of `rest`. */
static pid_t parse_autofs_group(const char *type, const char *rest)
{
    const char *option = strstr(strrchr(rest, ' '), ",pgrp=");

    return option != NULL && strcmp(type, "autofs") == 0
               ? (pid_t)strtol(option + strlen(",pgrp="), NULL, 10)
               : 0;
}

/* `rest` begins at the separator. The mount's own options precede that. */
static void parse_options(const char *line,
                          const char *rest,
                          struct mountpoint_line *ret_line)
{
    const char *of_filesystem = strrchr(rest, ' ');
    const char *owner = strstr(of_filesystem, ",user_id=");
    char own[256] = "";

    (void)sscanf(line, "%*s %*s %*s %*s %*s %255s", own);
    ret_line->is_read_only = strncmp(own, "ro", 2) == 0;
    ret_line->is_idmapped = strstr(own, ",idmapped") != NULL;
    ret_line->has_read_only_filesystem = strncmp(of_filesystem, " ro", 3) == 0;
    ret_line->owner =
        owner != NULL ? (uid_t)strtoul(owner + strlen(",user_id="), NULL, 10)
                      : 0;
    ret_line->is_shared = false;
}

int mountpoint_parse_line(const char *line, struct mountpoint_line *ret_line)
{
    const char *type = strstr(line, " - ");
    char device[32];
    char *rest;

    ret_line->source[0] = '\0';
    if (type == NULL ||
        sscanf(line, "%*s %*s %31s %4095s %4095s", device, ret_line->root,
               ret_line->path) != 3 ||
        !parse_device(device, ret_line) ||
        sscanf(type, " - %63s %4095s", ret_line->type, ret_line->source) < 1) {
        return -EINVAL;
    }
    ret_line->id = (unsigned)strtoul(line, &rest, 10);
    ret_line->parent_id = (unsigned)strtoul(rest, NULL, 10);
    ret_line->autofs_group = parse_autofs_group(ret_line->type, type);
    parse_options(line, type, ret_line);
    unescape(ret_line->root);
    unescape(ret_line->path);
    unescape(ret_line->source);
    complete_source(ret_line);
    return 0;
}

bool mountpoint_read_line(FILE *table, struct mountpoint_line *ret_line)
{
    char *line = NULL;
    size_t capacity = 0;
    bool is_found = false;

    while (!is_found && getline(&line, &capacity, table) > 0) {
        is_found = mountpoint_parse_line(line, ret_line) == 0;
    }
    free(line);
    return is_found;
}
