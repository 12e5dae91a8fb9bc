<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- This project has no code. It lists the jars for Browse.java, which test/integration downloads. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>org.gregorhq</groupId>
  <artifactId>pgjdbc</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.postgresql</groupId><artifactId>postgresql</artifactId><version>42.7.15</version></dependency>
  </dependencies>
</project>
