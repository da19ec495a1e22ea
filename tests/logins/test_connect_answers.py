"""What each kind of client gets from a real node without a lease, beside earlier releases.

`test_connect_answers.py --record RELEASE` prints that release's lines for connect_answers.txt."""
import concurrent.futures
import contextlib
import pathlib
import sys
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from harness import Cluster, wait_until
from test_starting_node import (PATIENCE_S, WILL, add_user, restart_behind, wait_stored,
                                wait_without_quorum)
from testlib.releases import released_daemon

RECORD = pathlib.Path(__file__).with_name("connect_answers.txt")
STATES = [node + option for node in ("running", "starting", "catching-up")
          for option in ("", "+database", "+refuse")]
OPTIONS = {"": [], "database": ["user_database true"], "refuse": ["refuse_without_quorum true"]}
CLIENTS = {"clean": {}, "mqtt3": {"version": 4}, "no-id": {"client_id": ""}, "will": {"will": WILL},
           "session": {"expiry": 60}, "back": {}, "back-will": {"will": WILL}, "banned": {},
           "ban-ended": {}}
BAN_S, HELD_S = 5, 4


def answer(node, name, login):
    options = {"client_id": name, "version": 5, "timeout": HELD_S, **login, **CLIENTS[name]}
    try:
        reason = mqtt.Client(node.mqtt, **options).connack.reason
    except ConnectionRefusedError:
        return "no-port"
    except (mqtt.Closed, ConnectionError):
        return "closed"
    except (AssertionError, TimeoutError):
        return "held"
    return f"0x{reason:02X}" if reason else "local"


def ban(node, who, seconds):
    until = int(time.time() + seconds)
    status, body = node.api("/api/v5/banned", "POST",
                            {"as": "clientid", "who": who, "until": until})
    assert status < 300, body
    return until


def enter(state, node, others):
    if state == "catching-up":
        restart_behind(node)
        return
    for other in others:
        other.kill()
    if state == "starting":
        node.terminate()
        pathlib.Path(node.log).write_text("")
        node.start()
    wait_without_quorum(node)


def answers(state, program=None):
    state, _, option = state.partition("+")
    login = {"username": "ann", "password": "secret"} if option == "database" else {}
    cluster = Cluster(3, relayed=True, options=OPTIONS[option])
    for node in cluster.nodes:
        node.program = program
    with cluster, contextlib.ExitStack() as stack:
        node = cluster.followers()[0]
        others = [other for other in cluster.nodes if other is not node]
        if login:
            add_user(node, **login)
        if state == "catching-up":
            stack.callback(node.kill)
        for name in "back", "back-will":
            stack.callback(mqtt.Client(others[0].mqtt, name, **login, **CLIENTS[name]).close)
        ban(node, "banned", 3600)
        until = ban(node, "ban-ended", BAN_S)
        wait_stored(node)
        enter(state, node, others)
        time.sleep(1)  # 0.6.0 then stops listening
        wait_until(lambda: time.time() > until + 1, PATIENCE_S, "the ban ends")
        with concurrent.futures.ThreadPoolExecutor(len(CLIENTS)) as pool:
            return list(pool.map(lambda name: answer(node, name, login), CLIENTS))


@tier.deep_only
class ConnectAnswersTest(unittest.TestCase):
    def test_each_state_answers_as_in_its_last_recorded_line(self):
        rows = [line.split() for line in RECORD.read_text().splitlines() if line[:1].isalpha()]
        recorded = {state: cells for state, _, *cells in rows}
        for state in STATES:
            with self.subTest(state):
                self.assertEqual(answers(state), recorded[state])


def record(release):
    program = None if release == "current" else released_daemon(release)
    for state in STATES:
        cells = "".join(f"{cell:10}" for cell in (release, *answers(state, program)))
        print(f"{state:22}{cells}".rstrip(), flush=True)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--record"]:
        record(sys.argv[2])
    else:
        unittest.main()
