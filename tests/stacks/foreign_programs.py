"""Builds the programs that use other projects' MQTT clients, and returns their commands."""
import functools
import json
import os
import shutil

import system_modules  # noqa: F401
import pypi
from testlib import jvm

HERE = jvm.ROOT / "tests/stacks"
TELEGRAF_VERSION = "v1.37.2"
TELEGRAF_TAGS = "custom,inputs.mqtt_consumer,outputs.file,parsers.influx,serializers.influx"


@functools.cache
def class_path():
    folder = HERE / "mqtt_clients"
    return jvm.compiled("mqtt_workers", jvm.dependencies(folder / "pom.xml"),
                        *folder.glob("*.java"))


def java(main_class):
    return ["java", *jvm.SHORT_LIVED, "-cp", class_path(), main_class]


def python_consumer(library):
    folder = HERE / "asyncio_clients"
    return [pypi.program("python", folder / "requirements.txt", "asyncio_clients"),
            folder / "consumer.py", library]


def nestjs_folder():
    """Its node_modules also has mqtt.js 5."""
    folder = jvm.ROOT / "build/nestjs"
    with jvm.outdated(folder, *(HERE / "nestjs").iterdir()) as stale:
        if stale:
            shutil.copytree(HERE / "nestjs", folder, dirs_exist_ok=True)
            jvm.run("npm", "ci", "--ignore-scripts", "--no-audit", cwd=folder)
    return folder


def nestjs():
    return ["node", nestjs_folder() / "worker.js"]


@functools.cache
def telegraf():
    """Telegraf's own program, with only the plugins that the tests use."""
    program = jvm.ROOT / "build/telegraf" / TELEGRAF_VERSION / "telegraf"
    with jvm.outdated(program.parent, HERE / "foreign_programs.py") as stale:
        if stale:
            module = json.loads(jvm.run("go", "mod", "download", "-json",
                                        "github.com/influxdata/telegraf@" + TELEGRAF_VERSION))
            jvm.run("go", "build", "-buildvcs=false", "-o", program, "-tags", TELEGRAF_TAGS,
                    "./cmd/telegraf", cwd=module["Dir"], env={**os.environ, "CGO_ENABLED": "0"})
    return [program]


def dapr(program):
    folder = jvm.ROOT / "build/dapr"
    with jvm.outdated(folder, *(HERE / "dapr").rglob("*.*")) as stale:
        if stale:
            jvm.run("go", "build", "-buildvcs=false", "-o", folder, "./...", cwd=HERE / "dapr",
                    env={**os.environ, "CGO_ENABLED": "0"})
    return [folder / program]


def quarkus(properties):
    folder = jvm.ROOT / "build/quarkus"
    with jvm.outdated(folder, *(HERE / "quarkus").iterdir()) as stale:
        if stale:
            shutil.copytree(HERE / "quarkus", folder, dirs_exist_ok=True)
            jvm.maven(folder / "pom.xml", "-Dquarkus.analytics.disabled=true", "compile",
                      "quarkus:build")
    return ["java", *jvm.SHORT_LIVED, *("-D" + line for line in properties),
            "-jar", folder / "target/quarkus-app/quarkus-run.jar"]
