<?xml version="1.0" encoding="UTF-8"?>
<!-- An application without a broker's address, so that Dev Services start one for its test. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla</groupId>
  <artifactId>containers-quarkus</artifactId>
  <version>1</version>
  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <maven.compiler.release>25</maven.compiler.release>
  </properties>
  <build>
    <plugins>
      <plugin><artifactId>maven-compiler-plugin</artifactId><version>3.16.0</version></plugin>
      <plugin><artifactId>maven-surefire-plugin</artifactId><version>3.6.1</version></plugin>
      <plugin>
        <groupId>io.quarkus</groupId><artifactId>quarkus-maven-plugin</artifactId><version>3.38.1</version>
        <executions><execution><goals><goal>generate-code-tests</goal></goals></execution></executions>
      </plugin>
    </plugins>
  </build>
  <!-- Without the BOM: it needs a .properties artifact, which not every mirror of the registry has. -->
  <dependencies>
    <dependency><groupId>io.quarkus</groupId><artifactId>quarkus-messaging-kafka</artifactId><version>3.38.1</version></dependency>
    <dependency><groupId>io.quarkus</groupId><artifactId>quarkus-junit</artifactId><version>3.38.1</version></dependency>
  </dependencies>
</project>
