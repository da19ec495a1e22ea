#!/usr/bin/env python3
"""Writes the manual's lists of options and policy keywords.

With --check, nothing is written, and the exit status is 1 if a page is outdated.
"""
import argparse
import pathlib
import re
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
CONFIGURATION = "deploy/avocet.conf"
KEYWORDS = re.compile(r"([a-z0-9_]+(?:, [a-z0-9_]+)*): (.*)")

OPTIONS_HEAD = """# Options

Unless an entry says otherwise:

- **The value that it shows is the default.** A default of 0 or -1 means no limit.
- **A path is only an example**, and its option is not set by default.
- **A [reload](configuration.md#reload) applies a change.**

[Configuration](configuration.md) explains the syntax and cluster-wide values.
`avocetctl config get NAME` shows the configured value, which is 0 for an automatic limit."""

# Options that few installations need. They follow the others of their section.
ADVANCED = """port bind_address bind_interface socket_domain max_qos max_topic_alias
max_topic_alias_broker proxy_protocol_v2_require_tls tls_keyform ciphers ciphers_tls1.3 dhparamfile
capath disable_client_cert_date_checks use_subject_as_username global_plugin plugin_load plugin_use
round_robin local_clientid local_cleansession try_private notifications_local_only
notification_topic bridge_bind_address bridge_receive_maximum bridge_outgoing_retain
bridge_attempt_unsubscribe bridge_capath bridge_require_ocsp bridge_identity bridge_ciphers
bridge_alpn auto_id_prefix listener_auto_id_prefix max_topic_levels max_topic_length
max_filters_per_subscribe response_information server_reference enforce_receive_maximum
max_inflight_bytes takeover_rate max_queue_head_messages delayed_expiry shared_group busy_poll
gather_interval cluster_advertise cluster_join cluster_secret_file cluster_secondary_secret_file
cluster_election_timeout cluster_heartbeat cluster_lease""".split()

# The page only names the options without effect, because avocetd's warnings explain them.
WITHOUT_EFFECT = "Mosquitto options without effect"

CLUSTER_NOTE = " Can be set cluster-wide."

POLICIES_HEAD = """# Policy keywords

[Set a policy](../guides/shared-subscriptions.md) with
`avocetctl queues set SUBSCRIPTION KEYWORD=VALUE...`. Unless an entry says otherwise, a switch is
false by default, a limit is 0 by default, and 0 turns a limit or a delay off.

| Keyword | Meaning |
|---|---|"""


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


def spelling(value: str) -> str:
    """A pattern for the value, which prose may write with a space before its unit."""
    return re.sub(r"(?<=\d)(?=[A-Z])", " ?", re.escape(value))


def option_row(text: str, examples: list[str]) -> str:
    """Leaves out what the page's introduction says of all options."""
    value = examples[0].partition(" ")[2]
    implied = "none" if re.search(r"(^| )/(etc|usr|var|run)/", value) else spelling(value)
    text = re.sub(rf" Default: {implied}( \(no limit\))?\.(?= |$)", "", text)
    text = text.removesuffix(" Reloadable.").replace(" Reloadable; can be", " Can be")
    cell = "<br>".join(f"`{line}`" for line in examples).replace("|", r"\|")
    return f"| {cell} | {markdown(text)} |"


def with_cluster_note(head: str, rows: dict[str, str]) -> tuple[str, dict[str, str]]:
    """Moves the note that many of a section's rows have to the section's head."""
    names = [f"`{name}`" for name, row in rows.items() if CLUSTER_NOTE in row]
    others = [f"`{name}`" for name, row in rows.items() if "cluster-wide." not in row.lower()]
    if len(names) < 4:
        return head, rows
    subject = ", ".join(names)
    if len(others) < len(names):
        subject = "All these options" + (f" except {', '.join(others)}" if others else "")
    return (f"{head}\n\n{subject} can be set cluster-wide.",
            {name: row.replace(CLUSTER_NOTE, "") for name, row in rows.items()})


def options() -> Iterator[str]:
    sections: list[tuple[str, dict[str, str]]] = [(OPTIONS_HEAD, {})]
    title, without_effect = "", []
    for text, examples in entries():
        if text.startswith("---- "):
            title, _, note = text.removeprefix("---- ").partition(". ")
            sections.append((f"\n## {title.rstrip('.')}\n\n{markdown(note)}".rstrip(), {}))
        elif title == WITHOUT_EFFECT or text.startswith("No effect: "):
            without_effect += [f"`{line.split()[0]}`" for line in examples]
        elif not KEYWORDS.match(text) or examples:
            sections[-1][1][examples[0].split()[0]] = option_row(text, examples)
    unknown = set(ADVANCED).difference(*(rows for _, rows in sections))
    assert not unknown, f"{CONFIGURATION} has no entry for {unknown}"
    table = "\n| Option | Meaning |\n|---|---|"
    *tables, (last_head, _) = sections
    assert title == WITHOUT_EFFECT, f"{CONFIGURATION} must end with {WITHOUT_EFFECT}"
    for head, rows in tables:
        head, rows = with_cluster_note(head, rows)
        yield from (head, table, *(row for name, row in rows.items() if name not in ADVANCED))
        if advanced := [row for name, row in rows.items() if name in ADVANCED]:
            yield from ("\n### Advanced", table, *advanced)
    yield from (last_head, "", ", ".join(without_effect))


def policies() -> Iterator[str]:
    yield POLICIES_HEAD
    for text, examples in sorted(entries()):
        if not examples and (match := KEYWORDS.match(text)):
            names = ", ".join(f"`{name}`" for name in match[1].split(", "))
            meaning = markdown(re.sub(r" Default: (false|0 \(no limit\))\.$", "", match[2]))
            yield f"| {names} | {meaning[0].upper()}{meaning[1:]} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true")
    check = parser.parse_args().check
    for render in options, policies:
        page = f"docs/reference/{render.__name__}.md"
        notice = f"<!-- Generated by deploy/man/generate_reference.py from {CONFIGURATION}. -->"
        text = "\n".join([notice, *render(), ""])
        if not check:
            (ROOT / page).write_text(text, encoding="utf-8")
        elif read(page) != text:
            sys.exit(f"{page} is outdated; run {sys.argv[0]}")


if __name__ == "__main__":
    main()
