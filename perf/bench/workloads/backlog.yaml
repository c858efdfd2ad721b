# Consumers catch up on 4 GiB beside 50,000 records of 1 KiB a second
name: backlog
topics: 1
partitionsPerTopic: 24
messageSize: 1024
useRandomizedPayloads: true
randomBytesRatio: 0.5
randomizedPayloadPoolSize: 1000
producersPerTopic: 4
subscriptionsPerTopic: 1
consumerPerSubscription: 4
producerRate: 50000
warmupDurationMinutes: 0.5
testDurationMinutes: 1
consumerBacklogSizeGB: 4
clientConfig:
  batch.size: 131072
  receive.buffer.bytes: -1
