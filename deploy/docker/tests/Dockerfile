# The image in which deploy/container.sh runs the tests: Debian 13 with their two runtimes.
FROM docker.io/library/python:3.15-trixie
COPY --from=docker.io/library/node:26-trixie-slim /usr/local /usr/local
