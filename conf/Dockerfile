# Builds an image of nacre. Run this in the root folder of the repository:
#
#   docker build --tag nacre --build-arg SOURCE_COMMIT="$(git rev-parse HEAD)" --file conf/Dockerfile .
#
# The node keeps everything in the volume /var/lib/nacre: its data in data/, and its configuration in conf/. Properties can
# also be set by environment variables.

FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
# The build has no git history, so only this argument lets the program name its commit.
ARG SOURCE_COMMIT
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --profile dist --locked && cp target/dist/nacre /usr/local/bin/

FROM debian:bookworm-slim
# Compose files for Nacos check the health of the container with curl. The commands of nacre that call a server over HTTPS
# need the certificates of the authorities, and the logs need the time zone that TZ names.
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates curl tzdata && rm -rf /var/lib/apt/lists/*
RUN useradd --uid 8848 --no-create-home --home-dir /var/lib/nacre --shell /usr/sbin/nologin nacre \
    && install --directory --owner=nacre --group=nacre /var/lib/nacre
COPY --from=build /usr/local/bin/nacre /usr/local/bin/

# Kubernetes only accepts a number here, because it can't look up the name.
USER 8848:8848
VOLUME /var/lib/nacre
# 8848 is for HTTP, and 9848 for clients of Nacos 2.x and 3.x, which use gRPC.
EXPOSE 8848 9848
STOPSIGNAL SIGTERM
# The container engine keeps the log, so the node writes no log files.
ENV NACOS_HOME=/var/lib/nacre NACRE_LOG_FILES=false
ENTRYPOINT ["nacre"]
