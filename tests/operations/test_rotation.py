"""Follows docs/operations/rotation.md and the replacement of a node,
under a probe that must lose nothing."""
import unittest

import system_modules  # noqa: F401
import tier
from harness import wait_until
from runbook import PATIENCE_S, RunbookCase

NODES = (1, 2, 3)
PAGE = "operations/rotation.md"


class PackageCase(RunbookCase):
    """Each node has its own files, under the names of the Debian package."""

    def setUp(self):
        super().setUp()
        self.shell("cp -r build/quickstart/tls tls")
        for node in NODES:
            self.reloading(node, lambda: self.shell(f"""
                cd /etc/avocet
                mkdir tls conf.d
                cp ../admin-password .
                cp ../tls/ca.crt tls
                cp ../tls/node{node}.crt tls/node.crt
                cp ../tls/node{node}.key tls/node.key
                sed -i -E "s,[^ ]*/(tls/ca.crt|admin-password),$PWD/\\1,
                           s,[^ ]*/tls/node{node},$PWD/tls/node," avocet.conf
                grep ^cluster_ avocet.conf >conf.d/cluster.conf
                sed -i /^cluster_/d avocet.conf
                echo "include_dir $PWD/conf.d" >>avocet.conf
                systemctl reload avocet""", node))

    def log(self, node):
        return (self.cluster.home / f"node{node}/log").read_text()

    def reloading(self, node, action):
        before = self.log(node).count("configuration reloaded")
        action()
        wait_until(lambda: self.log(node).count("configuration reloaded") > before, PATIENCE_S,
                   f"node {node} reloads")

    def step(self, heading, node, replace=None):
        self.reloading(node, lambda: self.follow(PAGE, heading, node, replace))

    def wait_serving(self):
        for node in NODES:
            self.shell("until avocetctl status; do sleep 0.2; done", node)
        self.probe.wait_for_progress()

    def reconnect(self, node):
        """Only new connections show whether the nodes still accept each other."""
        self.shell(f"deploy/quickstart.sh kill {node}; deploy/quickstart.sh start {node}")
        self.wait_serving()

    def step_on_all(self, heading, per_node=False):
        """Node 2 reconnects while node 1 is a step ahead of it. Node 1 never restarts."""
        for node in NODES:
            self.step(heading, node, {"node1": f"node{node}"} if per_node else None)
            if node == 1:
                self.reconnect(2)

    def assert_no_peer_was_refused(self):
        for node in NODES:
            self.assertNotRegex(self.log(node), r'reason="[^"]*(certificate|secret)')

    def assert_is_refused(self, node, reason):
        self.shell(f"deploy/quickstart.sh kill {node}")
        start = len(self.log(1))
        self.shell(f"deploy/quickstart.sh start {node}")
        wait_until(lambda: reason in self.log(1)[start:], PATIENCE_S, reason)
        self.assertNotIn(f"link up peer_node={node}", self.log(1)[start:])


@tier.deep_only
class CertificateTest(PackageCase):
    def assert_presents(self, node, certificate):
        self.shell(f"openssl s_client -connect 127.0.0.1:{8882 + node} </dev/null |"
                   f"openssl x509 | cmp - <(openssl x509 -in {certificate})")

    def rotate_to_new_tls(self):
        self.step_on_all("Trust both CAs")
        self.step_on_all("Replace the certificates", per_node=True)
        self.step_on_all("Remove the old CA")
        self.reconnect(3)
        self.assert_no_peer_was_refused()
        self.assert_presents(1, "new-tls/node1.crt")

    def test_renew_a_certificate_and_rotate_the_authority(self):
        self.shell("mkdir new-tls; cp tls/ca.crt tls/ca.key new-tls")
        self.follow(PAGE, "Create the certificates", 1)
        self.step("Replace the certificates", 1)
        self.assert_presents(1, "new-tls/node1.crt")
        self.shell("rm -r new-tls")
        self.follow(PAGE, "Create the certificates", 1)
        self.rotate_to_new_tls()
        self.shell("cat tls/ca.crt >>/etc/avocet/tls/ca.crt\n"
                   "cp tls/node3.crt /etc/avocet/tls/node.crt\n"
                   "cp tls/node3.key /etc/avocet/tls/node.key", 3)
        self.assert_is_refused(3, "certificate")

    def test_move_to_an_own_authority_with_an_intermediate(self):
        self.shell("""
            openssl req -x509 -newkey rsa:2048 -noenc -keyout root.key -out root.crt -subj /CN=root
            openssl req -x509 -newkey rsa:2048 -noenc -keyout intermediate.key \\
                -out intermediate.crt -subj /CN=intermediate -CA root.crt -CAkey root.key""")
        for node in NODES:
            own = {"node1": f"node{node}"}
            self.follow(PAGE, "Request a certificate", node, {**own, "node:1": f"node:{node}"})
            self.follow(PAGE, "Sign the request", node, own)
        self.rotate_to_new_tls()


class SecretTest(PackageCase):
    @tier.deep_only
    def test_rotate_the_cluster_secret(self):
        self.shell("(umask 077; openssl rand -base64 96 >old-secret)")  # two lines
        for node in NODES:
            self.shell("systemctl stop avocet\n"
                       "cp -p old-secret /etc/avocet/cluster-secret\n"
                       "sed -i -E '/^cluster_(cert|key|ca)file/d' /etc/avocet/conf.d/cluster.conf\n"
                       "echo cluster_secret_file /etc/avocet/cluster-secret "
                       ">>/etc/avocet/conf.d/cluster.conf", node)
        self.shell("for node in 1 2 3; do deploy/quickstart.sh start $node & done; wait\n"
                   "deploy/quickstart.sh status")
        self.wait_serving()
        self.follow(PAGE, "Create the secret", 1)
        for heading in ("Accept the new secret", "Use the new secret", "Remove the old secret"):
            self.step_on_all(heading)
        self.reconnect(3)
        self.assert_no_peer_was_refused()
        self.assertRegex(self.log(1), "(?s)accepted=2.*accepted=2.*accepted=1")
        self.shell("cp old-secret /etc/avocet/cluster-secret", 3)
        self.assert_is_refused(3, "the cluster secret differs")

    @tier.deep_only
    def test_change_the_administrator_password(self):
        self.shell("openssl rand -hex 12 >new-password")
        for node in NODES:
            self.step("Change the administrator password", node)
            self.shell("until avocetctl --password-file new-password nodes; do sleep 1; done\n"
                       "if avocetctl nodes; then exit 1; fi", node)


class ReplacementTest(PackageCase):
    def replace(self, node):
        self.follow("operations/clustering.md", "Replace a node", node,
                    {"10.0.0.3:7880": f"127.0.0.1:{17880 + node}",
                     "10.0.0.9:7880": "127.0.0.1:17884"})

    def assert_votes_at_the_new_address(self, other):
        self.shell("avocetctl cluster status | grep 127.0.0.1:17884 | grep -w active")
        self.shell(f"deploy/quickstart.sh kill {other}")
        self.probe.wait_for_progress()

    def test_replace_a_node(self):
        self.shell("deploy/quickstart.sh kill 3")
        self.replace(3)
        self.assert_votes_at_the_new_address(other=2)

    @tier.deep_only
    def test_move_a_stopped_node_that_keeps_its_data(self):
        self.shell("systemctl stop avocet\n"
                   "sed -i s/127.0.0.1:17883/127.0.0.1:17884/ /etc/avocet/conf.d/cluster.conf", 3)
        self.shell("until avocetctl cluster move 3 127.0.0.1:17884; do sleep 0.5; done\n"
                   "deploy/quickstart.sh start 3")
        self.wait_serving()
        self.assert_votes_at_the_new_address(other=2)

    @tier.deep_only
    def test_join_refuses_the_id_of_a_member_that_is_down(self):
        self.shell("deploy/quickstart.sh kill 3\n"
                   "until avocetctl alarms | grep 'node_down.*unreachable'; do sleep 0.5; done")
        said = self.shell("if avocetctl cluster join 3 127.0.0.1:17884 --once; then exit 1; fi")
        self.assertRegex(said, "already exists.*cluster move")
        self.shell("if avocetctl cluster move 4 127.0.0.1:17884; then exit 1; fi\n"
                   "avocetctl cluster status | grep 127.0.0.1:17883")

    def move_as_the_alarm_suggests(self, edit):
        refused = self.shell("if avocetctl cluster move 3 127.0.0.1:17884; then exit 1; fi")
        self.assertIn("to change its address, stop it first", refused)
        self.shell(f"""
            deploy/quickstart.sh kill 3
            rm -r /var/lib/avocet
            sed -i '/^cluster_listener/s/127.0.0.1:17883/127.0.0.1:17884/; {edit}' \\
                /etc/avocet/conf.d/cluster.conf
            systemctl start avocet
            until avocetctl alarms | grep 'cluster move 3 ADDRESS'; do sleep 0.5; done""", 3)
        self.shell("until avocetctl cluster move 3 127.0.0.1:17884; do sleep 0.5; done")
        self.wait_serving()
        self.assert_votes_at_the_new_address(other=2)

    @tier.deep_only
    def test_move_a_node_that_lists_its_old_address(self):
        self.move_as_the_alarm_suggests("")

    @tier.deep_only
    def test_move_a_node_that_has_no_member_list(self):
        self.move_as_the_alarm_suggests("s/^cluster_node 3.*/cluster_join true/; /^cluster_node/d")


if __name__ == "__main__":
    unittest.main(verbosity=2)
