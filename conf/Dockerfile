# Builds an image of nacre. Run this in the root folder of the repository:
#
#   docker build --tag nacre --build-arg SOURCE_COMMIT="$(git rev-parse HEAD)" --file conf/Dockerfile .
#
# To skip the compiler, name a folder with a finished Linux program `nacre` instead, such as an unpacked archive:
#
#   docker build --tag nacre --build-context program=FOLDER conf
#
# The node keeps everything in the volume /var/lib/nacre: its data in data/, and its configuration in conf/. Properties can
# also be set by environment variables. The node only starts if a setting says who may call it, such as
# NACOS_CORE_AUTH_ENABLED=true, or NACRE_AUTH_ANONYMOUS_FROM with the networks that need no login.
#
# The image has no key for secrets. Pass one in NACRE_SECRETS_KEY, and keep it out of the volume, where it would be copied
# together with the secrets that it protects.

FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
# The build has no git history, so only this argument lets the program name its commit.
ARG SOURCE_COMMIT
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --profile dist --locked && cp target/dist/nacre /usr/local/bin/

# A build context of the same name replaces this stage, and the one above is then skipped.
FROM scratch AS program
COPY --from=build /usr/local/bin/nacre /nacre

FROM debian:bookworm-slim
# Compose files for Nacos check the health of the container with curl, wget or nc. The commands of nacre that call a server over
# HTTPS need the certificates of the authorities, and the logs need the time zone that TZ names.
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates curl netcat-openbsd tzdata wget \
    && rm -rf /var/lib/apt/lists/*
# A new volume takes the owner of the folder that it covers. Without that folder, it would belong to root.
RUN groupadd --gid 8848 nacre \
    && useradd --uid 8848 --gid nacre --no-create-home --home-dir /var/lib/nacre --shell /usr/sbin/nologin nacre \
    && install --directory --owner=nacre --group=nacre /var/lib/nacre /var/lib/nacre/conf /var/lib/nacre/data /var/backups/nacre
COPY --from=program --chmod=755 nacre /usr/local/bin/nacre
# A program for another processor or a later glibc fails here, and not at the first start.
RUN nacre --version

# Kubernetes only accepts a number here, because it can't look up the name.
USER 8848:8848
VOLUME /var/lib/nacre
# 8848 is for HTTP, and 9848 for clients of Nacos 2.x and 3.x, which use gRPC.
EXPOSE 8848 9848
# 5353 is for DNS, which is off unless NACOS_NAMING_DNS_ENABLED=true is set.
EXPOSE 5353/udp 5353/tcp
STOPSIGNAL SIGTERM
# The container engine keeps the log, so the node writes no log files.
ENV NACOS_HOME=/var/lib/nacre NACRE_LOG_FILES=false
# An undecided node only serves its own machine, which here is the container. It would look healthy and refuse all clients.
ENV NACRE_AUTH_REQUIRE_DECISION=true
# The health check is left to the Compose file, because settings can change its port and its path.
ENTRYPOINT ["nacre"]
