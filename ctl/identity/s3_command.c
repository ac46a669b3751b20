/* The command line of `gabion s3`. The commands that read a policy or a key set
 * need the gateway's parsers, and are in transfer/identity/. */
#include <string.h>

#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "ctl/identity/s3_key.h"
#include "ctl/identity/s3_user.h"

static int read_import(struct tree_call *call, struct errmsg *msg)
{
    struct client_request *request = call->request;
    int rc;

    if (!tree_call_has(call, "import")) {
        return 0;
    }
    rc = s3_user_read_pair(&request->pair, msg);
    if (rc == 0 && request->pair.id == nullptr) {
        rc = argument_refuse("--import needs GABION_S3_ACCESS_KEY and "
                             "GABION_S3_SECRET_KEY in the environment",
                             msg);
    }
    return rc;
}

static int check_key_options(struct tree_call *call, struct errmsg *msg)
{
    int rc = s3_key_check_times(call, msg);

    return rc == 0 ? read_import(call, msg) : rc;
}

static int parse_first_name(struct tree_call *call,
                            const char *text,
                            struct errmsg *msg)
{
    return call->n_operands == 0 ? client_parse_name(call, text, msg) : 0;
}

static int check_policy(struct tree_call *call, struct errmsg *msg)
{
    return call->n_operands > 1 && tree_call_has(call, "remove")
               ? argument_refuse("give either a file or --remove", msg)
               : 0;
}

static int check_trust(struct tree_call *call, struct errmsg *msg)
{
    if (!tree_call_has(call, "issuer") || !tree_call_has(call, "audience") ||
        !tree_call_has(call, "subject")) {
        return argument_missing("--issuer, --audience or --subject", msg);
    }
    if (tree_call_has(call, "keys") && tree_call_has(call, "ca")) {
        return argument_refuse("give either --keys or --ca", msg);
    }
    return s3_key_check_times(call, msg);
}

static int check_convert(struct tree_call *call, struct errmsg *msg)
{
    const char *output = tree_call_option(call, "output");

    if (output == nullptr) {
        return argument_missing("--output", msg);
    }
    return strcmp(output, "-") == 0
               ? argument_refuse("--output needs the name of a file", msg)
               : 0;
}

/* clang-format off */
static const char help[] =
    "gabion s3 user list [--json]\n"
    "gabion s3 user add NAME [--owner USER] [--path DIR] [--mode ro|rw]\n"
    "                   [--squash root|all] [--import] [--json]\n"
    "gabion s3 user show NAME [--key ID] [--json]\n"
    "gabion s3 user rotate NAME [--key ID] [--overlap TIME] [--expires WHEN]\n"
    "                   [--import] [--json]\n"
    "gabion s3 user remove NAME\n"
    "gabion s3 user policy NAME [FILE | --remove]\n"
    "gabion s3 user keys NAME [--json]\n"
    "gabion s3 user add-key NAME [--expires WHEN] [--policy FILE] [--import] [--json]\n"
    "gabion s3 user remove-key NAME ID\n"
    "gabion s3 user trust NAME --issuer URL --audience TEXT --subject PATTERN\n"
    "                   [--claim NAME] [--keys FILE | --ca FILE] [--duration TIME]\n"
    "gabion s3 user explain NAME ACTION [BUCKET[/KEY]] [--key ID] [--policy FILE]\n"
    "                   [--from ADDRESS] [--https] [--buckets DIR] [--admin NAME]\n"
    "                   [--json]\n"
    "gabion s3 user secret\n"
    "gabion s3 apply FILE [--dry-run] [--buckets DIR]\n"
    "gabion s3 convert EXPORT... --output FILE [--root NAME]\n"
    "\n"
    "Manage the users of the S3 gateway, gabion-s3. A user is a client that has\n"
    "access keys. The client's restrictions and rate limits apply to its S3 requests\n"
    "as to its mounts, and gabion client remove revokes both. Changes reach all\n"
    "gateways within seconds.\n"
    "\n"
    "Commands:\n"
    "  list        list the users with their first keys and their restrictions\n"
    "  add         give the client NAME a key pair, and print it. If there is no\n"
    "              such client, add one\n"
    "  show        print a user's access key and secret key\n"
    "  rotate      replace a key pair, and print the new one. The old one, its\n"
    "              presigned URLs and its temporary keys stop working\n"
    "  remove      revoke a user's keys, and remove the client if s3 user add created\n"
    "              it. Its buckets stay; a new client of that name does not own them\n"
    "  policy      print, replace or remove a user's policy, in Amazon's language.\n"
    "              A policy replaces the rights that the user has as an owner\n"
    "  keys        list a user's keys and web identities, without secrets\n"
    "  add-key     give a user a further key pair, and print it\n"
    "  remove-key  revoke a key or a web identity, with its temporary keys\n"
    "  trust       add or update a web identity: the bearers of an issuer's tokens\n"
    "              get temporary keys of the user with AssumeRoleWithWebIdentity\n"
    "  explain     print whether the user may do an action such as s3:GetObject, and\n"
    "              the rule that decides it. Exits with 1 if it is refused\n"
    "  secret      print the secret with which another cluster takes over the users\n"
    "              and keys from this one's backups and mirrors\n"
    "  apply       add and change the users, keys, policies and buckets that FILE\n"
    "              describes. It removes none, and can be repeated: see s3-apply.md\n"
    "  convert     write such a file from the archives of mc admin cluster iam export\n"
    "              and mc admin cluster bucket export, and print what differs from\n"
    "              MinIO: see minio.md\n"
    "\n";

static const char options_help[] =
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "  --import         add, rotate, add-key: use the existing key pair in the\n"
    "                   variables GABION_S3_ACCESS_KEY and GABION_S3_SECRET_KEY\n"
    "  --key ID         show, rotate, explain: this access key (default: the first)\n"
    "  --overlap TIME   rotate: the old pair stays valid for this long, such as 2h\n"
    "  --expires WHEN   the new key ends after a time such as 90d, or at a date in\n"
    "                   UTC such as 2030-01-31 or 2030-01-31T12:00:00Z\n"
    "  --policy FILE    add-key: the key may do only what this policy allows too.\n"
    "                   explain: the same for a temporary key\n"
    "  --remove         policy: remove it\n"
    "\n"
    "Options of add:\n"
    "  --owner USER[:GROUP]\n"
    "                   owner of the user's files on a mount: numeric ids, or names\n"
    "                   on this machine (default: the owner of the client's own\n"
    "                   directory unless that is root or nobody, otherwise 65535,\n"
    "                   which no account has)\n"
    "  --path DIR       restrict a new client to the buckets and keys at or below\n"
    "                   DIR, such as /buckets/www. A missing DIR gets mode 0700\n"
    "  --mode ro|rw     allow read-only or read-write access (default: rw)\n"
    "  --squash root|all\n"
    "                   map the owner root, or any owner, to nobody (65534)\n"
    "\n"
    "Options of trust:\n"
    "  --issuer URL     the claim iss of the tokens\n"
    "  --audience TEXT  a value of their claim aud\n"
    "  --subject PATTERN\n"
    "                   the value of their claim sub, with * and ? as wildcards\n"
    "  --claim NAME     compare this claim with the pattern instead of sub\n"
    "  --keys FILE      the issuer's public keys, as a JSON Web Key Set (default:\n"
    "                   gateways fetch them from the issuer over HTTPS)\n"
    "  --ca FILE        the authority of the issuer's HTTPS certificate\n"
    "  --duration TIME  the longest life of the temporary keys (default: 12h)\n"
    "\n"
    "Options of explain:\n"
    "  --from ADDRESS   the IP address of the client (default: 127.0.0.1)\n"
    "  --https          the request uses HTTPS\n"
    "  --buckets DIR    as for gabion-s3 (default: /buckets)\n"
    "  --admin NAME     as for gabion-s3 (default: admin for gabion server)\n"
    "\n"
    "Options of apply and convert:\n"
    "  --dry-run        apply: print the changes, and make none\n"
    "  --buckets DIR    apply: as for gabion-s3 (default: /buckets)\n"
    "  --output FILE    convert: the new file, which will have secret keys\n"
    "  --root NAME      convert: MinIO's root user, whose service accounts become\n"
    "                   keys of the user admin\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples, with GABION_CLUSTER set:\n"
    "  export $(gabion s3 user add ann --owner 1000)\n"
    "  gabion s3 user add web --path /buckets/www --mode ro\n"
    "  gabion s3 user rotate ann --overlap 1d\n"
    "  gabion s3 user explain ann s3:PutObject photos/2030/a.jpg\n"
    "  gabion client limit web --ops 500 --bytes 20M\n";
/* clang-format on */

static void print_options(FILE *file)
{
    (void)fputs(options_help, file);
}

#define OF_USER \
    .required = { "the user name" }, .parse_operand = parse_first_name

static const struct tree_command subcommands[] = {
    { "list", .run = s3_user_list },
    { "add", OF_USER,
      .options = { "path=", "owner=", "mode=", "squash=", "import" },
      .check = read_import, .run = s3_user_add },
    { "show", OF_USER, .options = { "key=" }, .run = s3_key_show },
    { "rotate", OF_USER,
      .options = { "import", "key=", "overlap=", "expires=" },
      .check = check_key_options, .run = s3_key_rotate },
    { "remove", OF_USER, .run = s3_user_remove },
    { "keys", OF_USER, .run = s3_key_list },
    { "remove-key", .required = { "the user name", "the access key" },
      .parse_operand = parse_first_name, .run = s3_key_remove },
    { "secret", .flags = TREE_NO_JSON, .run = s3_key_print_master },
    { "policy", OF_USER, .n_optional = 1, .options = { "remove" },
      .check = check_policy },
    { "add-key", OF_USER, .options = { "import", "expires=", "policy=" },
      .check = check_key_options },
    { "trust", OF_USER,
      .options = { "issuer=", "audience=", "subject=", "claim=", "keys=", "ca=",
                   "duration=" },
      .flags = TREE_NO_JSON, .check = check_trust },
    { "explain", .required = { "the user name", "the action" }, .n_optional = 1,
      .options = { "key=", "policy=", "from=", "https", "buckets=", "admin=" },
      .parse_operand = parse_first_name },
    { "apply", .required = { "the file" }, .options = { "dry-run", "buckets=" },
      .flags = TREE_NO_INFIX | TREE_NO_JSON | TREE_READS_INPUT },
    { "convert", .required = { "an export of MinIO" }, .n_optional = 1,
      .options = { "output=", "root=" },
      .flags =
          TREE_NO_INFIX | TREE_NO_JSON | TREE_LOCAL | TREE_NO_CLUSTER_OPTIONS,
      .check = check_convert },
    { 0 },
};

const struct tree_group s3_group = {
    .name = "s3",
    .summary = "manage the users, keys and policies of the S3 gateway",
    .help = help,
    .print_help = print_options,
    .flags = TREE_PRECHECKED,
    .subcommands = subcommands,
    .infix = "user",
    .parsers = client_parsers,
    .request_size = sizeof(struct client_request),
};
