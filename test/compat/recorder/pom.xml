<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- The dependencies of the recorder. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>org.gregorhq</groupId>
  <artifactId>record-streams</artifactId>
  <version>1</version>
  <properties><kafka.version>4.4.0</kafka.version></properties>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams-test-utils</artifactId><version>${kafka.version}</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-nop</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
