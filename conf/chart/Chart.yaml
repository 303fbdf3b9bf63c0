apiVersion: v2
name: nacre
description: A service registry and configuration service for Nacos clients that does not forget its instances
type: application
version: 0.9.0
appVersion: 0.9.0
keywords: [nacos, service-discovery, configuration]
