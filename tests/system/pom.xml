<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars of one Kafka release. releases.py chooses the profiles, and only copies the dependencies. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>peer</groupId><artifactId>system-tests</artifactId><version>1</version><packaging>pom</packaging>
  <profiles>
    <!-- The broker, the clients and the tools. -->
    <profile><id>release</id><dependencies>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_${scala}</artifactId><version>${kafka}</version></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>${kafka}</version></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>${kafka}</version></dependency>
    </dependencies></profile>
    <!-- Streams' test programs, LocalTieredStorage, and MiniKdc with its directory server. -->
    <profile><id>current</id><dependencies>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-server</artifactId><version>${kafka}</version></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>${kafka}</version></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>${kafka}</version><classifier>test</classifier></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>${kafka}</version><classifier>test-fixtures</classifier></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>${kafka}</version><classifier>test-fixtures</classifier></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-server</artifactId><version>${kafka}</version><classifier>test-fixtures</classifier></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-storage</artifactId><version>${kafka}</version><classifier>test-fixtures</classifier></dependency>
      <dependency><groupId>org.apache.directory.api</groupId><artifactId>api-all</artifactId><version>1.0.2</version></dependency>
      <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-core-api</artifactId><version>2.0.0-M24</version></dependency>
      <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-interceptor-kerberos</artifactId><version>2.0.0-M24</version></dependency>
      <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-protocol-shared</artifactId><version>2.0.0-M24</version></dependency>
      <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-protocol-kerberos</artifactId><version>2.0.0-M24</version></dependency>
      <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-protocol-ldap</artifactId><version>2.0.0-M24</version></dependency>
      <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-ldif-partition</artifactId><version>2.0.0-M24</version></dependency>
      <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-mavibot-partition</artifactId><version>2.0.0-M24</version></dependency>
      <dependency><groupId>org.apache.directory.server</groupId><artifactId>apacheds-jdbm-partition</artifactId><version>2.0.0-M24</version></dependency>
    </dependencies></profile>
    <!-- Trogdor, and Connect with the connectors that the tests run. -->
    <profile><id>workers</id><dependencies>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>${kafka}</version></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>trogdor</artifactId><version>${kafka}</version></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-runtime</artifactId><version>${kafka}</version></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-file</artifactId><version>${kafka}</version></dependency>
      <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-test-plugins</artifactId><version>${kafka}</version></dependency>
      <dependency><groupId>com.fasterxml.jackson.dataformat</groupId><artifactId>jackson-dataformat-yaml</artifactId><version>2.21.2</version></dependency>
    </dependencies></profile>
    <!-- Kafka's poms name no logging back end. From 4.0 on it is this one. -->
    <profile><id>log4j2</id><dependencies>
      <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-api</artifactId><version>2.0.17</version></dependency>
      <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-api</artifactId><version>2.26.1</version></dependency>
      <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-core</artifactId><version>2.26.1</version></dependency>
      <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-slf4j2-impl</artifactId><version>2.26.1</version></dependency>
    </dependencies></profile>
    <!-- Before 4.0. -->
    <profile><id>reload4j</id><dependencies>
      <dependency><groupId>ch.qos.reload4j</groupId><artifactId>reload4j</artifactId><version>1.2.26</version></dependency>
      <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-reload4j</artifactId><version>1.7.36</version></dependency>
    </dependencies></profile>
  </profiles>
</project>
