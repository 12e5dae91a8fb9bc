<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Downloads the jars of Spring Boot and Spring for Apache Kafka. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>gregor.compat</groupId>
  <artifactId>spring</artifactId>
  <version>1</version>
  <properties><spring.version>4.2.0</spring.version></properties>
  <dependencies>
    <dependency>
      <groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-kafka</artifactId><version>${spring.version}</version>
    </dependency>
  </dependencies>
</project>
