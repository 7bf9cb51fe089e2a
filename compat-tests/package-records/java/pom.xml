<?xml version="1.0" encoding="UTF-8"?>
<!-- What runs the tests without Maven. The package's own POM has the jars of Spring and Kafka. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId>
  <artifactId>records</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.junit.platform</groupId><artifactId>junit-platform-console-standalone</artifactId><version>6.1.3</version></dependency>
  </dependencies>
</project>
