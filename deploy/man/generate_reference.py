#!/usr/bin/env python3
"""Writes the manual's lists of options, policy keywords and alarms.

With --check, nothing is written, and the exit status is 1 if a page is outdated.
"""
import argparse
import pathlib
import re
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
CONFIGURATION = "deploy/avocet.conf"
ALARMS = "admin/http/monitoring/findings/kinds.c"
KEYWORDS = re.compile(r"([a-z0-9_]+(?:, [a-z0-9_]+)*): (.*)")

OPTIONS_HEAD = """# Options

Unless an entry says otherwise:

- **The value that it shows is the default.** A default of 0 or -1 means no limit.
- **A [reload](configuration.md#reload) applies a change.**

[Configuration](configuration.md) explains the syntax and cluster-wide values.
`avocetctl config get NAME` shows the configured value, which is 0 for an automatic limit."""

# Options that few installations need. They follow the others of their section.
ADVANCED = """port bind_address bind_interface socket_domain max_qos max_topic_alias
max_topic_alias_broker proxy_protocol_v2_require_tls tls_keyform ciphers ciphers_tls1.3 dhparamfile
capath disable_client_cert_date_checks use_subject_as_username round_robin local_clientid
local_cleansession try_private notifications_local_only notification_topic bridge_bind_address
bridge_receive_maximum bridge_outgoing_retain bridge_attempt_unsubscribe bridge_capath
bridge_require_ocsp bridge_identity bridge_ciphers bridge_alpn start_type local_username
bridge_tcp_keepalive bridge_max_topic_alias auto_id_prefix listener_auto_id_prefix max_topic_levels
max_topic_length max_filters_per_subscribe response_information server_reference
enforce_receive_maximum max_inflight_bytes takeover_rate max_queue_head_messages delayed_expiry
busy_poll gather_interval cluster_advertise cluster_join cluster_secret_file
cluster_secondary_secret_file cluster_election_timeout cluster_heartbeat cluster_lease""".split()

POLICIES_HEAD = """# Policy keywords

[Set a policy](../guides/shared-subscriptions.md) with
`avocetctl queues set SUBSCRIPTION KEYWORD=VALUE...`. Where an entry gives 0 no other meaning,
0 turns a limit or a delay off.

| Keyword | Meaning |
|---|---|"""

ALARMS_HEAD = """# Alarms

Each name links to the alarm's cause and remedy. The alarms are grouped by their usual
[severity](../operations/monitoring.md#alarms), which can change with the situation."""


def read(name: str) -> str:
    return (ROOT / name).read_text(encoding="utf-8")


def markdown(text: str) -> str:
    """Links the manual's pages, and sets words with special characters as code."""
    def mark(match: re.Match[str]) -> str:
        word = match[0]
        if word.endswith(".md"):
            return f"[{word}](../{word})"
        return f"`{word}`" if re.search(r"[_$*<=|\\]", word) else word
    return re.sub(r"""[^\s(",;']*[^\s()",;:.']""", mark, text).replace("|", r"\|")


def entries() -> Iterator[tuple[str, list[str]]]:
    """Yields the text and the example lines of each paragraph after the file's introduction."""
    for paragraph in read(CONFIGURATION).split("\n\n")[1:]:
        lines = paragraph.splitlines()
        yield (" ".join(line[2:] for line in lines if line.startswith("# ")),
               [line.lstrip("#") for line in lines if re.match(r"#?\w", line)])


def option_row(text: str, examples: list[str]) -> str:
    """Leaves out what the page's introduction says of all options."""
    shown = re.escape(examples[0].partition(" ")[2])
    text = re.sub(rf" Default: {shown}( \(no limit\))?\.(?= |$)", "", text)
    text = text.removesuffix(" Reloadable.").replace(" Reloadable; can be", " Can be")
    cell = "<br>".join(f"`{line}`" for line in examples).replace("|", r"\|")
    return f"| {cell} | {markdown(text)} |"


def options() -> Iterator[str]:
    sections: list[tuple[str, dict[str, str]]] = [(OPTIONS_HEAD, {})]
    for text, examples in entries():
        if text.startswith("---- "):
            title, _, note = text.removeprefix("---- ").partition(". ")
            sections.append((f"\n## {title.rstrip('.')}\n\n{markdown(note)}".rstrip(), {}))
        elif not KEYWORDS.match(text) or examples:
            sections[-1][1][examples[0].split()[0]] = option_row(text, examples)
    unknown = set(ADVANCED).difference(*(rows for _, rows in sections))
    assert not unknown, f"{CONFIGURATION} has no entry for {unknown}"
    table = "\n| Option | Meaning |\n|---|---|"
    for head, rows in sections:
        yield from (head, table, *(row for name, row in rows.items() if name not in ADVANCED))
        if advanced := [row for name, row in rows.items() if name in ADVANCED]:
            yield from ("\n### Advanced", table, *advanced)


def policies() -> Iterator[str]:
    yield POLICIES_HEAD
    for text, examples in sorted(entries()):
        if not examples and (match := KEYWORDS.match(text)):
            names = ", ".join(f"`{name}`" for name in match[1].split(", "))
            meaning = markdown(match[2])
            yield f"| {names} | {meaning[0].upper()}{meaning[1:]} |"


def alarms() -> Iterator[str]:
    yield ALARMS_HEAD
    titles = dict(re.findall(r'"alarm\.(\w+)": "(.*)"', read("admin/dashboard/texts/en.js")))
    rows = re.findall(r'\{"(\w+)",\s+SEVERITY_(\w+)', read(ALARMS))
    assert len(rows) == read(ALARMS).count("    [ALARM_"), f"cannot read a row of {ALARMS}"
    for severity in "CRITICAL", "WARNING", "NOTICE":
        yield f"\n## {severity.capitalize()}\n\n| Alarm | Title in the dashboard |\n|---|---|"
        for name in sorted(name for name, usual in rows if usual == severity):
            yield f"| [`{name}`](../operations/troubleshooting.md#{name}) | {titles[name]} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true")
    check = parser.parse_args().check
    for render, source in (options, CONFIGURATION), (policies, CONFIGURATION), (alarms, ALARMS):
        page = f"docs/reference/{render.__name__}.md"
        notice = f"<!-- Generated by deploy/man/generate_reference.py from {source}. -->"
        text = "\n".join([notice, *render(), ""])
        if not check:
            (ROOT / page).write_text(text, encoding="utf-8")
        elif read(page) != text:
            sys.exit(f"{page} is outdated; run {sys.argv[0]}")


if __name__ == "__main__":
    main()
