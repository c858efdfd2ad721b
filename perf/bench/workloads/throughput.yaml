# Records of 1 KiB in large batches at the maximum rate for 1 minute
name: throughput
topics: 1
partitionsPerTopic: 24
messageSize: 1024
useRandomizedPayloads: true
randomBytesRatio: 0.5
randomizedPayloadPoolSize: 1000
producersPerTopic: 4
subscriptionsPerTopic: 1
consumerPerSubscription: 4
producerRate: 0
warmupDurationMinutes: 0.5
testDurationMinutes: 1
clientConfig:
  batch.size: 262144
  linger.ms: 10
  send.buffer.bytes: -1
  receive.buffer.bytes: -1
