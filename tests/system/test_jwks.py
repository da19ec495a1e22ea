"""The JWT plugin with an identity provider's JWKS URL. Tokens are signed by the openssl
program."""
import base64
import json
import os
import re
import subprocess
import tempfile
import unittest

from harness import AVOCETD, wait_until
from test_plugins import NOT_AUTHORIZED, UNAVAILABLE, PluginTest, token
from webserver import WebServer

BAD_PASSWORD = 0x86


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*words, data=None):
    return subprocess.run(["openssl", *words], input=data, check=True, capture_output=True,
                          timeout=60).stdout


class Key:
    def __init__(self, directory, kid, kind):
        self.kid, self.kind = kid, kind
        self.path = os.path.join(directory, kid + ".key")
        size = "rsa_keygen_bits:2048" if kind == "RSA" else "ec_paramgen_curve:P-256"
        openssl("genpkey", "-algorithm", kind, "-pkeyopt", size, "-out", self.path)
        der = openssl("pkey", "-in", self.path, "-pubout", "-outform", "DER")
        self.jwk = {"kty": kind, "kid": kid, "use": "sig"}
        if kind == "RSA":
            self.jwk.update(n=encode(der[-261:-5]), e="AQAB")
        else:
            self.jwk.update(crv="P-256", x=encode(der[-64:-32]), y=encode(der[-32:]))

    def sign(self, header=(), **claims):
        header = {"alg": self.kind[0] + "S256", "kid": self.kid, "typ": "at+jwt", **dict(header)}
        header = {name: value for name, value in header.items() if value is not None}
        text = ".".join(encode(json.dumps(part).encode())
                        for part in (header, {"aud": "mqtt", "sub": "u", **claims}))
        pss = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"]
        signature = openssl("dgst", "-sha256", "-sign", self.path,
                            *(pss if header["alg"] == "PS256" else []), data=text.encode())
        if self.kind == "EC":
            parsed = openssl("asn1parse", "-inform", "DER", data=signature).decode()
            signature = b"".join(int(number, 16).to_bytes(32, "big")
                                 for number in re.findall(r"INTEGER +:(\w+)", parsed))
        return text + "." + encode(signature)


class ProviderTest(PluginTest):
    MORE = []

    @classmethod
    def options(cls):
        directory = tempfile.TemporaryDirectory(prefix="avocet-test-")
        cls.addClassCleanup(directory.cleanup)
        cls.dir = directory.name
        cls.rsa = Key(cls.dir, "rsa", "RSA")
        cls.ec = Key(cls.dir, "ec", "EC")
        cls.next = Key(cls.dir, "next", "EC")
        cls.publish(cls.rsa.jwk, cls.ec.jwk, {"kty": "OKP", "crv": "Ed25519", "x": "AA"},
                    {**cls.next.jwk, "kid": "encryption", "use": "enc"})
        cls.web = WebServer(lambda request: cls.response)
        cls.addClassCleanup(cls.web.stop)
        return ["plugin jwt", "plugin_opt_jwks_url " + cls.web.url("/keys"),
                "plugin_opt_claim aud mqtt", *cls.MORE]

    @classmethod
    def publish(cls, *keys):
        cls.response = 200, {"keys": keys}

    def login(self, key, header=(), **claims):
        return self.reason("u", key.sign(header, **claims))


class ScopeTest(ProviderTest):
    MORE = ["plugin_opt_scope mqtt", "plugin_opt_scope read  write"]

    def test_a_token_needs_every_scope(self):
        for claim in "scope", "scp":
            for value in "openid write mqtt read", ["read", "mqtt", "write"]:
                self.assertEqual(self.login(self.ec, **{claim: value}), 0, value)
            for value in ("mqtt read", "mqtt:admin read write", "MQTT read write", "", None, 1,
                          ["mqtt read write"]):
                self.assertEqual(self.login(self.ec, **{claim: value}), BAD_PASSWORD, value)
        self.assertEqual(self.login(self.ec), BAD_PASSWORD)

    def test_a_required_claim_is_still_compared_whole(self):
        self.assertEqual(self.login(self.ec, scope="mqtt read write", aud="mail mqtt"),
                         BAD_PASSWORD)

    def test_the_request_for_keys_has_a_user_agent(self):
        self.assertEqual(self.login(self.ec, scope="mqtt read write"), 0)
        self.assertRegex(self.web.seen[0].headers["User-Agent"], r"^Avocet/\d")


class TokenTest(ProviderTest):
    def test_tokens_of_the_provider_are_accepted_without_a_request(self):
        requests = len(self.web.seen)
        for key, header in ((self.rsa, {}), (self.ec, {}), (self.rsa, {"alg": "PS256"}),
                            (self.ec, {"kid": None}), (self.ec, {"typ": "JWT"}),
                            (self.ec, {"typ": None}), (self.ec, {"typ": "application/at+JWT"})):
            with self.subTest(key=key.kid, **header):
                self.assertEqual(self.login(key, header), 0)
        self.assertEqual(len(self.web.seen), requests)

    def test_other_tokens_are_rejected(self):
        self.assertEqual(self.login(self.ec, aud="mail"), BAD_PASSWORD)
        self.assertEqual(self.login(self.ec, exp=1), BAD_PASSWORD)
        self.assertEqual(self.login(self.ec, {"typ": "logout+jwt"}), BAD_PASSWORD)
        self.assertEqual(self.login(self.ec, {"crit": ["b64"]}), BAD_PASSWORD)
        self.assertEqual(self.login(self.next, {"kid": "ec"}), BAD_PASSWORD)
        self.assertEqual(self.login(self.next, {"kid": "encryption"}), BAD_PASSWORD)
        self.assertEqual(self.reason("u", token(aud="mqtt")), BAD_PASSWORD)

    def test_conditions_in_the_acl_claim_are_enforced_or_rejected(self):
        def rule(topic, **condition):
            return {"permission": "allow", "action": "all", "topic": topic, **condition}
        client = self.client("u", self.ec.sign(acl=[
            rule("here", ipaddr="127.0.0.0/8"), rule("there", ipaddr="192.0.2.0/24"),
            rule("admin", username_re="^admin$")]))
        self.assertEqual(client.subscribe(["here", "there", "admin"]),
                         [0, NOT_AUTHORIZED, NOT_AUTHORIZED])
        self.assertEqual(self.login(self.ec, acl=[rule("#", zone="a")]), BAD_PASSWORD)

    def test_the_configuration_test_checks_the_published_keys(self):
        config = os.path.join(self.dir, "test.conf")
        for response, valid, message in (
                ((200, {"keys": [{"kty": "OKP", "kid": "ed"}]}), False, "kty is not RSA or EC"),
                ((200, {"jwks_uri": "x"}), True, "use the jwks_uri"),
                ((503, b""), True, "HTTP status 503")):
            server = WebServer(lambda request: response)
            self.addCleanup(server.stop)
            with open(config, "w") as f:
                f.write("persistence_location %s\nplugin jwt\nplugin_opt_jwks_url %s\n"
                        % (self.dir, server.url("/")))
            result = subprocess.run([AVOCETD, "--config", config, "--test-config"],
                                    capture_output=True, text=True, timeout=30)
            self.assertEqual(result.returncode == 0, valid, result.stderr)
            self.assertIn(message, result.stderr)


class RotationTest(ProviderTest):
    def test_a_new_key_works_at_once_and_survives_an_outage_and_a_reload(self):
        self.publish(self.next.jwk)
        self.assertEqual(self.login(self.next), 0)
        type(self).response = 503, b""
        self.reload()
        wait_until(lambda: self.count("jwt_jwks_errors"), 10, "a fetch fails")
        self.assertEqual(self.login(self.next), 0)
        requests = len(self.web.seen)
        unknown = self.ec.sign()
        for _ in range(10):
            self.assertEqual(self.reason("u", unknown), UNAVAILABLE)
        self.assertLessEqual(len(self.web.seen), requests + 3)


class RefreshTest(ProviderTest):
    MORE = ["plugin_opt_jwks_refresh 1"]

    def test_a_withdrawn_key_stops_working(self):
        self.assertEqual(self.login(self.ec), 0)
        self.publish(self.rsa.jwk)
        requests = len(self.web.seen)
        wait_until(lambda: len(self.web.seen) >= requests + 2, 10, "the keys are refreshed")
        self.assertEqual(self.login(self.ec), BAD_PASSWORD)
        self.assertEqual(self.login(self.rsa), 0)


if __name__ == "__main__":
    unittest.main()
