<?xml version="1.0" encoding="UTF-8"?>
<!-- What the story of the maintainer client needs; ../java/build.bash compiles. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>nacre.interop</groupId>
  <artifactId>java-maintainer</artifactId>
  <version>1</version>
  <properties>
    <nacos.version>3.2.1-2026.03.30</nacos.version>
  </properties>
  <dependencies>
    <!-- For an application to look at. It must come first, because both clients have classes with the same names. -->
    <dependency>
      <groupId>com.alibaba.nacos</groupId>
      <artifactId>nacos-client</artifactId>
      <version>${nacos.version}</version>
    </dependency>
    <dependency>
      <groupId>com.alibaba.nacos</groupId>
      <artifactId>nacos-maintainer-client</artifactId>
      <version>${nacos.version}</version>
    </dependency>
    <!-- Takes the clients' log lines to a file, see story. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.13</version>
    </dependency>
  </dependencies>
</project>
