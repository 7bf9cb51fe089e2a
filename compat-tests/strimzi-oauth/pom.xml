<?xml version="1.0" encoding="UTF-8"?>
<!-- Strimzi's OAuth classes, which the suite `security` gives to Apache Kafka. Never built; its jars are copied into the cache. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla</groupId>
  <artifactId>strimzi-oauth</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>io.strimzi</groupId><artifactId>kafka-oauth-server</artifactId><version>0.18.1</version></dependency>
    <dependency><groupId>io.strimzi</groupId><artifactId>kafka-oauth-client</artifactId><version>0.18.1</version></dependency>
  </dependencies>
</project>
