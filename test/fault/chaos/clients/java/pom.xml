<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- This project has no code. It lists the jars that the Java client of the chaos tests needs. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>gregor.chaos</groupId>
  <artifactId>client</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>4.3.1</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-nop</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
