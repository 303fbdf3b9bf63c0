<?xml version="1.0" encoding="UTF-8"?>
<!-- The dependencies of the story of Sentinel. ../java/build.bash compiles it. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>nacre.interop</groupId>
  <artifactId>sentinel</artifactId>
  <version>1</version>
  <dependencies>
    <!-- This brings nacos-client 1.4.2, which uses HTTP. -->
    <dependency>
      <groupId>com.alibaba.csp</groupId>
      <artifactId>sentinel-datasource-nacos</artifactId>
      <version>1.8.9</version>
    </dependency>
    <!-- This writes the client's log to standard error, where the story reads it. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
