<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- This project has no code. It lists the jars for Shipping.java, which test/integration downloads. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>org.gregorhq</groupId>
  <artifactId>tour</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>4.4.0</version></dependency>
  </dependencies>
</project>
