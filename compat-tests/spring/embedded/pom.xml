<?xml version="1.0" encoding="UTF-8"?>
<!-- A project with Java and Scala tests, before it follows docs/test/embedded.md. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId>
  <artifactId>embedded</artifactId>
  <version>1</version>
  <properties>
    <maven.compiler.release>25</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>
  <dependencies>
    <dependency><groupId>org.scala-lang</groupId><artifactId>scala-library</artifactId><version>2.13.18</version></dependency>
    <dependency><groupId>io.github.embeddedkafka</groupId><artifactId>embedded-kafka_2.13</artifactId><version>4.3.1</version><scope>test</scope></dependency>
    <dependency><groupId>org.scalatest</groupId><artifactId>scalatest-funsuite_2.13</artifactId><version>3.2.20</version><scope>test</scope></dependency>
    <dependency><groupId>org.junit.jupiter</groupId><artifactId>junit-jupiter</artifactId><version>6.1.3</version><scope>test</scope></dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin><artifactId>maven-resources-plugin</artifactId><version>3.5.0</version></plugin>
      <plugin><artifactId>maven-compiler-plugin</artifactId><version>3.16.0</version></plugin>
      <plugin><artifactId>maven-surefire-plugin</artifactId><version>3.6.1</version></plugin>
      <plugin>
        <groupId>net.alchim31.maven</groupId><artifactId>scala-maven-plugin</artifactId><version>4.10.0</version>
        <configuration>
          <!-- Incremental compilation would first build a compiler bridge in the home directory. -->
          <recompileMode>all</recompileMode>
          <jvmArgs><jvmArg>-XX:TieredStopAtLevel=1</jvmArg></jvmArgs>
        </configuration>
        <executions><execution><goals><goal>testCompile</goal></goals></execution></executions>
      </plugin>
      <plugin>
        <groupId>org.scalatest</groupId><artifactId>scalatest-maven-plugin</artifactId><version>2.2.0</version>
        <executions><execution><goals><goal>test</goal></goals></execution></executions>
      </plugin>
    </plugins>
  </build>
</project>
