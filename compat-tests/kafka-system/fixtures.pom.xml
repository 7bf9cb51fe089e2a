<?xml version="1.0" encoding="UTF-8"?>
<!-- The programs of Kafka's tests, and the libraries of their KDC. Never built; the caller sets kafka.version. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla</groupId>
  <artifactId>kafka-system-fixtures</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>${kafka.version}</version><classifier>test-fixtures</classifier>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-server</artifactId><version>${kafka.version}</version><classifier>test-fixtures</classifier>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-storage</artifactId><version>${kafka.version}</version><classifier>test-fixtures</classifier>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>${kafka.version}</version><classifier>test-fixtures</classifier>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>${kafka.version}</version><classifier>test</classifier>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions></dependency>
    <dependency><groupId>org.apache.directory.api</groupId><artifactId>api-all</artifactId><version>1.0.2</version>
      <exclusions><exclusion><groupId>org.apache.mina</groupId><artifactId>mina-core</artifactId></exclusion></exclusions></dependency>
    <!-- api-all contains this jar's resources, and the KDC rejects a second copy. The scope leaves the jar out. -->
    <dependency><groupId>org.apache.directory.api</groupId><artifactId>api-ldap-schema-data</artifactId><version>1.0.0</version><scope>provided</scope></dependency>
    <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-core-api</artifactId><version>2.0.0-M24</version></dependency>
    <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-interceptor-kerberos</artifactId><version>2.0.0-M24</version></dependency>
    <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-protocol-shared</artifactId><version>2.0.0-M24</version></dependency>
    <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-protocol-kerberos</artifactId><version>2.0.0-M24</version></dependency>
    <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-protocol-ldap</artifactId><version>2.0.0-M24</version></dependency>
    <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-ldif-partition</artifactId><version>2.0.0-M24</version></dependency>
    <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-mavibot-partition</artifactId><version>2.0.0-M24</version></dependency>
    <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-jdbm-partition</artifactId><version>2.0.0-M24</version></dependency>
  </dependencies>
</project>
