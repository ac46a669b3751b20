#include "ctl/tree/tree_command.h"

#include <string.h>

#include "common/suggestion.h"
#include "ctl/tree/du.h"
#include "ctl/tree/mirror.h"
#include "ctl/tree/quota.h"
#include "ctl/tree/send.h"
#include "ctl/tree/snapshot.h"
#include "ctl/tree/trash.h"
#include "ctl/tree/verify.h"
#include "ctl/tree/volume.h"

const struct tree_group *const tree_groups[] = {
    &snapshot_group, &trash_group,   &volume_group, &du_group,     &quota_group,
    &send_group,     &receive_group, &verify_group, &mirror_group, NULL,
};

const struct tree_group *tree_group_find(const char *name)
{
    const struct tree_group *const *group = tree_groups;

    while (*group != NULL && strcmp((*group)->name, name) != 0) {
        group++;
    }
    return *group;
}

const struct tree_command *tree_command_find(const struct tree_group *group,
                                             const char *word,
                                             struct errmsg *msg)
{
    struct suggestion near = { .word = word };

    if (group->commands[0].word[0] == '\0') {
        return &group->commands[0];
    }
    if (word == NULL) {
        errmsg_set(msg, "missing subcommand: see gabion %s --help",
                   group->name);
        return NULL;
    }
    for (size_t i = 0; i < group->n_commands; i++) {
        if (strcmp(group->commands[i].word, word) == 0) {
            return &group->commands[i];
        }
        suggestion_offer(&near, group->commands[i].word);
    }
    errmsg_set(msg, "unknown subcommand '%s'%s: see gabion %s --help", word,
               near.text, group->name);
    return NULL;
}

const char *tree_call_option(const struct tree_call *call, const char *name)
{
    const char *const *options = call->command->options;
    size_t length = strlen(name);

    for (size_t i = 0; i < TREE_OPTIONS_MAX && options[i] != NULL; i++) {
        if (strcspn(options[i], "=") == length &&
            strncmp(options[i], name, length) == 0) {
            return call->values[i];
        }
    }
    return NULL;
}
