<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- This project has no code. It lists the jars of Spark with Iceberg, which test/integration downloads. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>org.gregorhq</groupId>
  <artifactId>spark</artifactId>
  <version>1</version>
  <dependencies>
    <!-- The Hadoop of Spark 4.1 does not run on Java 25. -->
    <dependency><groupId>org.apache.hadoop</groupId><artifactId>hadoop-client-api</artifactId><version>3.5.0</version></dependency>
    <dependency><groupId>org.apache.hadoop</groupId><artifactId>hadoop-client-runtime</artifactId><version>3.5.0</version></dependency>
    <dependency><groupId>org.apache.spark</groupId><artifactId>spark-sql_2.13</artifactId><version>4.1.3</version></dependency>
    <dependency><groupId>org.apache.iceberg</groupId><artifactId>iceberg-spark-runtime-4.1_2.13</artifactId><version>1.12.0</version></dependency>
    <dependency><groupId>org.apache.iceberg</groupId><artifactId>iceberg-aws-bundle</artifactId><version>1.12.0</version></dependency>
  </dependencies>
</project>
