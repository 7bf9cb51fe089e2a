<?xml version="1.0" encoding="UTF-8"?>
<!-- AWS's library for IAM logins to Amazon MSK, from the Maven registry. Never built. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla</groupId>
  <artifactId>msk</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>software.amazon.msk</groupId><artifactId>aws-msk-iam-auth</artifactId><version>2.4.0</version></dependency>
  </dependencies>
</project>
