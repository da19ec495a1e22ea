# docker build -f deploy/docker/Dockerfile -t avocet .
#
# Built from the Debian package. All data is stored in /var/lib/avocet. Mount your
# own configuration at /etc/avocet/avocet.conf.

FROM debian:13 AS build
WORKDIR /src
COPY deploy/apt.sh deploy/dependencies.sh deploy/libraft.sh deploy/supported.sh deploy/toolchain.sh deploy/
RUN apt-get update && deploy/dependencies.sh package
COPY . .
RUN PATH=$(deploy/toolchain.sh path) && cmake --preset release && cmake --build --preset release -j "$(nproc)" && cpack --preset release

FROM debian:13-slim
COPY --from=build /src/build/release/*.deb /tmp/package/
# The user and group ids are fixed, because volumes outlive images.
RUN groupadd --system --gid 1883 avocet && useradd --system --uid 1883 --gid 1883 --home-dir /var/lib/avocet --shell /usr/sbin/nologin avocet && apt-get update && apt-get install -y --no-install-recommends systemd-standalone-sysusers systemd-standalone-tmpfiles ca-certificates libpq5 librdkafka1 /tmp/package/*.deb && rm -rf /tmp/package /var/lib/apt/lists/*
COPY deploy/docker/single.conf /etc/avocet/avocet.conf
ENV AVOCET_ALLOW_ANONYMOUS=false
# Host names repeat between sites, so a bridge's default client id needs a suffix.
ENV AVOCET_UNIQUE_BRIDGE_IDS=true
USER 1883:1883
VOLUME /var/lib/avocet
EXPOSE 1883 18083
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["avocetctl", "status"]
ENTRYPOINT ["avocetd", "--config", "/etc/avocet/avocet.conf"]
