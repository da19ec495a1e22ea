"""A certificate authority for one test run, made with openssl: a server's
certificate for 127.0.0.1, a client's, and a stranger's authority."""
import os
import subprocess


class Certificates:
    CLIENT_NAME = "device-7"  # the client certificate's common name
    EC = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1")
    RSA = ("-newkey", "rsa:2048")  # all that some client programs read

    def __init__(self, directory, client_key=RSA):
        self.dir = directory
        self.authority("ca", "Test authority")
        self.authority("stranger", "Another authority")
        self.issue("server", "localhost",
                   "subjectAltName=DNS:localhost,IP:127.0.0.1\n"
                   "extendedKeyUsage=serverAuth\n")
        self.issue("client", self.CLIENT_NAME, "extendedKeyUsage=clientAuth\n",
                   key=client_key)
        self.issue("forged", self.CLIENT_NAME, "extendedKeyUsage=clientAuth\n",
                   "stranger", client_key)

    def path(self, name):
        """For example "ca.pem", "client.key"."""
        return os.path.join(self.dir, name)

    def openssl(self, *words):
        subprocess.run(["openssl", *words], check=True, capture_output=True,
                       timeout=60)

    def authority(self, name, common_name):
        self.openssl("req", "-x509", *self.EC, "-nodes", "-days", "2",
                     # Python 3.13 refuses an authority without it.
                     "-addext", "keyUsage=critical,keyCertSign,cRLSign",
                     "-subj", "/CN=" + common_name, "-keyout",
                     self.path(name + ".key"), "-out", self.path(name + ".pem"))

    def issue(self, name, common_name, extensions, authority="ca", key=EC):
        with open(self.path(name + ".ext"), "w") as f:
            f.write(extensions)
        self.openssl("req", *key, "-nodes", "-subj", "/CN=" + common_name,
                     "-keyout", self.path(name + ".key"), "-out",
                     self.path(name + ".csr"))
        self.openssl("x509", "-req", "-days", "2", "-in",
                     self.path(name + ".csr"), "-CA",
                     self.path(authority + ".pem"), "-CAkey",
                     self.path(authority + ".key"), "-CAcreateserial",
                     "-extfile", self.path(name + ".ext"), "-out",
                     self.path(name + ".pem"))

    def of_client(self):
        """A program's options."""
        return {"ca": self.path("ca.pem"), "cert": self.path("client.pem"),
                "key": self.path("client.key")}

    def listener(self, *more):
        """The lines of a TLS listener."""
        return ["cafile " + self.path("ca.pem"),
                "certfile " + self.path("server.pem"),
                "keyfile " + self.path("server.key"), *more]
