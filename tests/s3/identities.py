"""What the tests of policies, keys and web identities share."""
import base64
import collections
import json
import subprocess
import tempfile
import time

import boto3
import botocore.config
import botocore.exceptions

import s3test

Key = collections.namedtuple("Key", "name access_key secret_key token", defaults=[None])
ISSUER, AUDIENCE = "https://issuer.invalid", "gabion"


def statement(effect, actions, *resources, **more):
    return dict(Effect=effect, Action=actions,
                Resource=[f"arn:aws:s3:::{resource}" for resource in resources], **more)


def allow(actions, *resources, **more):
    return statement("Allow", actions, *resources, **more)


def deny(actions, *resources, **more):
    return statement("Deny", actions, *resources, **more)


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, indent=1)


def command(*arguments, text=None, build=s3test.BUILD):
    """Run `gabion s3 user`, which may fail. The word FILE stands for a file with `text`."""
    with tempfile.NamedTemporaryFile("w", newline="") as file:
        file.write(text or "")
        file.flush()
        words = [file.name if word == "FILE" else str(word) for word in arguments]
        return subprocess.run([build / "ctl/gabion", "s3", "user", *words], text=True,
                              capture_output=True, timeout=s3test.TIMEOUT)


def user_command(*arguments, text=None):
    result = command(*arguments, text=text)
    assert result.returncode == 0, result.stderr
    return result.stdout


def key_command(*arguments, text=None):
    """Run a subcommand that prints a key."""
    keys = json.loads(user_command(*arguments, "--json", text=text))
    return Key(keys["name"], keys["access_key"], keys["secret_key"])


def user_with(*statements, options=()):
    """A user with a policy. Its key is newer than that, so no gateway knows it without."""
    name = s3test.new_user(*options).name
    user_command("policy", name, "FILE", text=policy(*statements))
    return key_command("rotate", name)


def narrowed(user, *statements):
    return key_command("add-key", user.name, "--policy", "FILE", text=policy(*statements))


def connect(key, service="s3", endpoint=s3test.ENDPOINT, **config):
    settings = dict(retries={"total_max_attempts": 1}, read_timeout=s3test.TIMEOUT,
                    s3={"addressing_style": "path"}, parameter_validation=False)
    return boto3.client(service, region_name=s3test.REGION, endpoint_url=endpoint,
                        aws_access_key_id=key.access_key, aws_secret_access_key=key.secret_key,
                        aws_session_token=getattr(key, "token", None),
                        config=botocore.config.Config(**settings | config))


def key_of(name, reply):
    keys = reply["Credentials"]
    return Key(name, keys["AccessKeyId"], keys["SecretAccessKey"], keys["SessionToken"])


def role(name):
    return f"arn:aws:iam::000000000000:role/{name}"


def assume(key, RoleArn=None, **arguments):
    return key_of(key.name, connect(key, "sts").assume_role(
        RoleArn=RoleArn or role(key.name), RoleSessionName="test", **arguments))


def exchange(name, token, endpoint=s3test.ENDPOINT, **arguments):
    """AssumeRoleWithWebIdentity, which clients do not sign."""
    sts = connect(Key(name, "none", "none"), "sts", endpoint)
    return key_of(name, sts.assume_role_with_web_identity(
        RoleArn=role(name), RoleSessionName="test", WebIdentityToken=token, **arguments))


def outcome(call, *arguments, **keywords):
    """The code of a call's error, or "OK"."""
    try:
        call(*arguments, **keywords)
        return "OK"
    except botocore.exceptions.ClientError as error:
        return error.response["Error"]["Code"]


def encode(value):
    data = value if isinstance(value, bytes) else json.dumps(value).encode()
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Signer:
    """An issuer's RSA key."""

    def __init__(self, kid="one", bits=2048):
        self.kid = kid
        self._file = tempfile.NamedTemporaryFile()
        s3test.run("openssl", "genrsa", "-out", self._file.name, bits)
        modulus = s3test.run("openssl", "rsa", "-in", self._file.name, "-noout", "-modulus")
        self.jwk = dict(kty="RSA", kid=kid, e="AQAB",
                        n=encode(bytes.fromhex(modulus.partition("=")[2])))
        self.key_set = json.dumps({"keys": [self.jwk]})

    def token(self, header=None, **changes):
        """A valid token, apart from the changes. A claim that is None is left out."""
        claims = dict(iss=ISSUER, aud=[AUDIENCE], sub="job:a", exp=time.time() + 3600) | changes
        text = encode(dict(alg="RS256", kid=self.kid) | (header or {})) + "." + encode(
            {name: value for name, value in claims.items() if value is not None})
        signature = subprocess.run(["openssl", "dgst", "-sha256", "-sign", self._file.name],
                                   input=text.encode(), capture_output=True, check=True).stdout
        return text + "." + encode(signature)

    def trust(self, name, *options):
        user_command("trust", name, "--issuer", ISSUER, "--audience", AUDIENCE, "--subject",
                     "job:*", "--keys", "FILE", *options, text=self.key_set)
