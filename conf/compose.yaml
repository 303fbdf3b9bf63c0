# Three nodes that form a cluster on one machine. Build the image first (see Dockerfile), then start them:
#
#   docker compose --file conf/compose.yaml up --detach --wait
#
# Applications on this machine use the addresses 127.0.0.1:8841, 127.0.0.1:8842 and 127.0.0.1:8843. Clients of Nacos 2.x and
# 3.x add 1000 to these ports, so each node has a second one.
#
# The ports are only published on this machine, and callers from private networks need no login. Before you remove "127.0.0.1:",
# set NACOS_CORE_AUTH_ENABLED=true, because Docker may deliver the calls of any machine from a private network.
# The members then need the same token key and server identity; see src/guide/clustering.md.
#
# A new cluster can start with the configurations in a folder, a ZIP file or an SQL dump (`nacre --preload`). Name its absolute
# path. All users must be able to read it, because the nodes don't run as root:
#
#   PRELOAD=$PWD/config.sql docker compose --file conf/compose.yaml up --detach --wait

name: nacre

x-preload: &preload ${PRELOAD:-/dev/null}:/preload:ro

x-node: &node
  image: nacre
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 30s
  environment:
    # Each node finds itself in this list by its host name. Other properties can be set here too, such as
    # NACRE_STORE_DURABILITY.
    NACOS_MEMBER_LIST: nacre-1:8848,nacre-2:8848,nacre-3:8848
    # Docker delivers the calls of this machine and of other containers from one of the private networks.
    # No other network is served without a login, even with NACOS_CORE_AUTH_ENABLED=false.
    NACRE_AUTH_ANONYMOUS_FROM: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,fc00::/7
    NACRE_PRELOAD: ${PRELOAD:+/preload}
  # For secrets, this file gives all nodes the same NACRE_SECRETS_KEY; see src/guide/installing.md.
  env_file: [{ path: secrets.env, required: false }]
  healthcheck:
    # Docker may pass the variable http_proxy into the container.
    test: curl --fail --silent --noproxy '*' --max-time 5 http://127.0.0.1:8848/nacos/v1/console/health/readiness
    interval: 5s

services:
  nacre-1:
    <<: *node
    hostname: nacre-1
    ports: ["127.0.0.1:8841:8848", "127.0.0.1:9841:9848"]
    volumes: ["data-1:/var/lib/nacre", *preload]
  nacre-2:
    <<: *node
    hostname: nacre-2
    ports: ["127.0.0.1:8842:8848", "127.0.0.1:9842:9848"]
    volumes: ["data-2:/var/lib/nacre", *preload]
  nacre-3:
    <<: *node
    hostname: nacre-3
    ports: ["127.0.0.1:8843:8848", "127.0.0.1:9843:9848"]
    volumes: ["data-3:/var/lib/nacre", *preload]

volumes:
  data-1:
  data-2:
  data-3:
