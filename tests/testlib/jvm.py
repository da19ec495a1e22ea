"""Builds Java programs for the tests into build/java, unless they are up to date."""
import contextlib
import fcntl
import functools
import hashlib
import os
import pathlib
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]
LIBRARY = ROOT / "clients/java"
OUT = ROOT / "build/java"
SHORT_LIVED = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]  # these save CPU time


def run(*words, **options):
    result = subprocess.run(words, capture_output=True, text=True, timeout=1500, **options)
    assert result.returncode == 0, (result.stdout + result.stderr)[-6000:]
    return result.stdout


def maven(pom, *words):
    options = " ".join([*SHORT_LIVED, os.environ.get("MAVEN_OPTS", "")])
    return run("mvn", "--batch-mode", "--no-transfer-progress", "--file", pom, *words,
               env={**os.environ, "MAVEN_OPTS": options})


@contextlib.contextmanager
def outdated(folder, *sources):
    """Yields whether the folder must be built from the sources. Other tests wait meanwhile."""
    folder.mkdir(parents=True, exist_ok=True)
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in sorted(sources))).hexdigest()
    with open(folder / "built-from", "a+") as stamp:
        fcntl.flock(stamp, fcntl.LOCK_EX)
        stamp.seek(0)
        stale = stamp.read() != digest
        stamp.truncate(0)
        yield stale
        stamp.write(digest)


def dependencies(pom):
    """Returns the class path of a Maven project's dependencies."""
    file = OUT / pom.parent.name / "class-path"
    with outdated(file.parent, pom) as stale:
        if stale:
            maven(pom, "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath",
                  f"-Dmdep.outputFile={file}")
    return file.read_text()


def compiled(name, class_path, *sources):
    """Returns the class path with these sources added."""
    with outdated(OUT / name, *sources) as stale:
        if stale:
            run("javac", *("-J" + flag for flag in SHORT_LIVED), "--release", "25", "-proc:none",
                "-Xlint:all,-classfile,-path", "-Werror", "-cp", class_path, "-d", OUT / name,
                *sources)
    return f"{OUT / name}:{class_path}"


@functools.cache
def library():
    return compiled("library", dependencies(LIBRARY / "pom.xml"), *LIBRARY.glob("src/**/*.java"))


def command(source, class_path=None, flags=("-ea:avocet...", *SHORT_LIVED)):
    """The command that runs a program of one file, by default with clients/java."""
    class_path = compiled(source.stem, class_path or library(), source)
    return ["java", *flags, "-cp", class_path, source.stem]
