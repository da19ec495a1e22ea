"""The access options of each way to install Avocet."""
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
ACCESS = (r'(?m)^[ "]*((?:\w*allow_anonymous|user_database|password_file|acl_file|session_owner|'
          r'plugin\w*) [^\\\n]+)')


def read(*paths):
    return "".join((ROOT / path).read_text() for path in paths)


def package():
    """As installed, it serves only its own host. The manual's first step for others is added."""
    step = re.search(r"```conf\n(.*?)```", read("docs/operations/security.md"), re.S)[1]
    return read("deploy/first.conf") + step


def container():
    default, = re.findall(r"AVOCET_ALLOW_ANONYMOUS=(\w+)", read("deploy/docker/Dockerfile"))
    text = read("deploy/docker/single.conf", "deploy/docker/conf.d/users.conf")
    return text.replace("${AVOCET_ALLOW_ANONYMOUS}", default)


INSTALLATIONS = {name: re.findall(ACCESS, text) for name, text in {
    "package": package(),
    "cluster init": read("admin/avocetctl/deploy/layout.c"),
    "Compose": read("deploy/docker/cluster.conf"),
    "container": container(),
    "chart": read("deploy/kubernetes/avocet.yaml"),
}.items()}
