# 10,000 records of 1 KiB a second to 8 groups for 2 minutes
name: fan-out
topics: 1
partitionsPerTopic: 12
messageSize: 1024
useRandomizedPayloads: true
randomBytesRatio: 0.5
randomizedPayloadPoolSize: 1000
producersPerTopic: 2
subscriptionsPerTopic: 8
consumerPerSubscription: 1
producerRate: 10000
warmupDurationMinutes: 1
testDurationMinutes: 2
clientConfig:
  linger.ms: 1
