#!/usr/bin/env python3
"""Every client library over every transport and URL scheme that it knows;
certificates on both sides; user names and passwords."""
import os
import unittest

from interop import Certificates, HERE, LIBRARIES, PROGRAMS, Program
from transports import USER, WORD, Transports


def setUpModule():
    global TRANSPORTS
    TRANSPORTS = Transports()


def tearDownModule():
    TRANSPORTS.stop()
    PROGRAMS.remove()


class Cases:
    """What is asked of each library; its class is made below."""
    library = None

    def program(self, transport, scheme=None, version="3.1.1", **options):
        scheme = scheme or self.library.schemes.get(transport, ("",))[0]
        url = TRANSPORTS.url(scheme, transport)
        if transport == "unix" and self.library.relative_sockets:
            url = "unix://mqtt.sock"
        options.setdefault("id", "%s-%s-%s" % (self.library, scheme, version))
        program = Program(self.library, url, version, cwd=TRANSPORTS.dir,
                          **options)
        self.addCleanup(program.stop)
        return program

    def check(self, program, topic):
        """A small and a large message go to the node and back."""
        program.expect("connected")
        program.subscribe(topic, 2)
        for payload in ("small", "0123456789abcdef" * 4000):
            program.publish(topic, payload, 2)
            self.assertEqual(program.message(), (topic, "2", "0", payload))

    def refused(self, program):
        self.assertIn(program.expect_end(), ("refused", "failed", "ended"))

    def certificate_options(self, transport):
        if transport in ("tls", "wss"):
            return {"ca": TRANSPORTS.certificates.path("ca.pem")}
        return {}

    def test_every_scheme_reaches_its_listener_in_every_version(self):
        running = {}
        for transport, schemes in self.library.schemes.items():
            for version in self.library.versions:
                for scheme in schemes if version == "3.1.1" else schemes[:1]:
                    running[scheme, version] = self.program(
                        transport, scheme, version,
                        **self.certificate_options(transport))
        for (scheme, version), program in running.items():
            with self.subTest(scheme=scheme, version=version):
                self.check(program, "transports/%s/%s/%s" % (
                    self.library, scheme, version))

    def test_a_server_that_the_authority_did_not_sign_is_refused(self):
        stranger = TRANSPORTS.certificates.path("stranger.pem")
        for transport in ("tls", "wss"):
            if transport in self.library.schemes:
                self.refused(self.program(transport, ca=stranger))

    def test_a_client_certificate_names_the_user(self):
        scheme = self.library.schemes["tls"][0]
        for version in self.library.versions:
            name = "certified-%s-%s" % (self.library, version)
            program = self.program("mutual", scheme, version, id=name,
                                   **TRANSPORTS.certificates.of_client())
            program.expect("connected")
            self.assertEqual(TRANSPORTS.user_of(name),
                             Certificates.CLIENT_NAME)
            program.disconnect()

    def test_no_certificate_and_a_stranger_s_are_refused(self):
        certificates = TRANSPORTS.certificates
        scheme = self.library.schemes["tls"][0]
        for own in ({}, {"cert": certificates.path("forged.pem"),
                         "key": certificates.path("forged.key")}):
            self.refused(self.program("mutual", scheme,
                                      ca=certificates.path("ca.pem"), **own))

    def test_the_right_password_is_let_in_and_a_wrong_one_is_not(self):
        for version in self.library.versions:
            name = "login-%s" % self.library
            program = self.program("tcp", version=version, id=name, user=USER,
                                   password=WORD)
            program.expect("connected")
            self.assertEqual(TRANSPORTS.user_of(name), USER)
            program.disconnect()
            self.refused(self.program("tcp", version=version, user=USER,
                                      password="another"))


for library in LIBRARIES:
    name = "".join(c for c in library.name.title() if c.isalnum()) + "Test"
    globals()[name] = type(name, (Cases, unittest.TestCase),
                           {"library": library, "__module__": __name__})
del library, name


class TableTest(unittest.TestCase):
    def test_the_manual_lists_the_schemes_that_are_run(self):
        with open(os.path.join(HERE, "../../docs/reference/compatibility.md")) as f:
            section = f.read().split("\n## Tested libraries\n")[1].split("\n## ")[0]
        rows = [[cell.strip() for cell in line.strip("|").split("|")]
                for line in section.splitlines() if line.startswith("| ")]
        first = next(i for i, row in enumerate(rows) if row[0] == "Library")

        def cell(library, *transports):
            return " ".join(scheme for transport in transports for scheme in
                            library.schemes.get(transport, ())) or "-"
        self.assertEqual([row[2:] for row in rows[first + 1:]], [
            [cell(each, "tcp"), cell(each, "tls"), cell(each, "ws", "wss"),
             cell(each, "unix")] for each in LIBRARIES])


if __name__ == "__main__":
    unittest.main(verbosity=2)
