# One node. Build the image first (see Dockerfile), then start it:
#
#   docker compose --file conf/compose.single.yaml up --detach --wait
#
# The ports are only published on this machine, and callers from private networks need no login. Before you remove "127.0.0.1:",
# set NACOS_CORE_AUTH_ENABLED=true, because Docker may deliver the calls of any machine from a private network.

name: nacre-single

services:
  nacre:
    image: nacre
    pull_policy: never
    restart: unless-stopped
    stop_grace_period: 30s
    ports: ["127.0.0.1:8848:8848", "127.0.0.1:9848:9848"]
    environment:
      # Docker delivers the calls of this machine and of other containers from one of the private networks.
      # No other network is served without a login, even with NACOS_CORE_AUTH_ENABLED=false.
      NACRE_AUTH_ANONYMOUS_FROM: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,fc00::/7
      NACRE_BACKUP_DIR: /var/backups/nacre
    # For secrets, this file sets NACRE_SECRETS_KEY; see src/guide/installing.md.
    env_file: [{ path: secrets.env, required: false }]
    volumes: ["data:/var/lib/nacre", "backups:/var/backups/nacre"]
    healthcheck:
      test: curl --fail --silent --noproxy '*' --max-time 5 http://127.0.0.1:8848/nacos/v1/console/health/readiness
      interval: 5s
      start_period: 60s

volumes:
  data:
  backups:
