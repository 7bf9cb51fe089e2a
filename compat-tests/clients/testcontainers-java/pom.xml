<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars of Scenarios.java. Never built. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla</groupId>
  <artifactId>containers-java</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.testcontainers</groupId><artifactId>testcontainers-kafka</artifactId><version>2.0.5</version></dependency>
    <dependency><groupId>org.testcontainers</groupId><artifactId>testcontainers-redpanda</artifactId><version>2.0.5</version></dependency>
    <dependency>
      <groupId>io.strimzi</groupId><artifactId>strimzi-test-container</artifactId><version>0.117.0</version>
      <!-- It brings a docker-java that is too old for this Testcontainers, and a second logger. -->
      <exclusions>
        <exclusion><groupId>com.github.docker-java</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>org.apache.logging.log4j</groupId><artifactId>*</artifactId></exclusion>
      </exclusions>
    </dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>4.4.0</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
