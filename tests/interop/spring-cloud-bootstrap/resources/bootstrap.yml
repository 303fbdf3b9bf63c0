spring:
  application:
    name: orders
  profiles:
    active: prod
  cloud:
    nacos:
      config:
        server-addr: 127.0.0.1:${story.port}
        namespace: interop
        file-extension: yaml
        shared-configs:
          - data-id: common.yaml
            group: SHARED_GROUP
            refresh: true
          # Without `refresh`, the application only reads this one at its start.
          - data-id: database.properties
            group: SHARED_GROUP
        extension-configs:
          - data-id: payments.yaml
            group: TEAM_GROUP
            refresh: true
