#include "ctl/status/status_classes.h"

#include "common/object/policy.h"
#include "common/text/size_text.h"

static void print_class(const struct class_status *sum, FILE *file)
{
    const struct class_tolerance *losable = &sum->losable;
    char policy[POLICY_TEXT_SIZE];
    struct errmsg may_fail;

    errmsg_set(&may_fail, "%d node%s, %d host%s", losable->n_nodes,
               losable->n_nodes == 1 ? "" : "s", losable->n_hosts,
               losable->n_hosts == 1 ? "" : "s");
    (void)fprintf(file, "%-7s %5zu %5zu %10s %10s %10s  %-17s ", sum->name,
                  sum->n_nodes, sum->n_up, size_text(sum->total).text,
                  size_text(sum->used).text, size_text(sum->available).text,
                  may_fail.text);
    if (sum->spill != GABION__SPILL__SPILL_NONE) {
        (void)fputs("spilling to the cold tier\n", file);
    } else if (sum->policy != 0) {
        policy_print(policy_k(sum->policy), policy_m(sum->policy), policy);
        (void)fprintf(file, "%s as %s\n",
                      size_text(sum->available_for_files).text, policy);
    } else {
        (void)fputs("-\n", file);
    }
}

void status_classes_print(const struct cluster_status *status, FILE *file)
{
    struct class_list list;

    if (!status_classes_are_several(status->map)) {
        return;
    }
    list = class_status_list(status);
    (void)fprintf(file, "\n%-7s %5s %5s %10s %10s %10s  %-17s %s\n", "class",
                  "nodes", "up", "raw size", "used", "available", "may fail",
                  "room for files");
    for (size_t i = 0; i < list.n; i++) {
        print_class(&list.classes[i], file);
    }
    (void)fputs("A host counts here only with its disks of that class.\n",
                file);
}

static json_t *class_json(const struct class_status *sum)
{
    json_t *object = json_object();
    char policy[POLICY_TEXT_SIZE];

    json_put(&object, "class", json_text(sum->name));
    json_put(&object, "nodes", json_uint(sum->n_nodes));
    json_put(&object, "nodes_up", json_uint(sum->n_up));
    json_put(&object, "raw_total", json_uint(sum->total));
    json_put(&object, "raw_used", json_uint(sum->used));
    json_put(&object, "raw_available", json_uint(sum->available));
    if (sum->policy != 0) {
        policy_print_full(sum->policy, policy);
        json_put(&object, "coding", json_text(policy));
        json_put(&object, "room_for_files",
                 json_uint(sum->available_for_files));
    }
    json_put(&object, "nodes_may_fail", json_integer(sum->losable.n_nodes));
    json_put(&object, "hosts_may_fail", json_integer(sum->losable.n_hosts));
    json_put(&object, "spilling",
             json_boolean(sum->spill != GABION__SPILL__SPILL_NONE));
    return object;
}

void status_classes_put(const struct cluster_status *status, json_t **object)
{
    const struct class_list list = class_status_list(status);
    json_t *array = json_array();

    for (size_t i = 0; i < list.n; i++) {
        json_append(&array, class_json(&list.classes[i]));
    }
    json_put(object, "classes", array);
}
