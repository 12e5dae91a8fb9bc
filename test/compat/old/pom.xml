<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Downloads the jars of Apache Kafka's clients alone. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>gregor.compat</groupId>
  <artifactId>oldest</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>${kafka}</version></dependency>
  </dependencies>
</project>
